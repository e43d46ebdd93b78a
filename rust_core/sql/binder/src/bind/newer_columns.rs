//! The columns that PostgreSQL 16 and 17 have added to the system catalogs. They can be named, but `*` leaves them out.

use phantom_functions::catalog::MEMBERSHIP_OPTION;
use phantom_ir::bound::{Expr, Test};
use phantom_types::TypeId;

use super::expr::{not, text};
use super::scope::FromItem;

/// The value of such a column of an item.
pub(super) fn value(item: &FromItem, name: &str) -> Option<Expr> {
    let table = item.table.as_ref().filter(|table| table.schema == "pg_catalog")?;
    let column = |name| Some(item.column(name).ok()??.expr);
    // An outer join may have found no row.
    let constant = |value: Expr| Some(value.only_if(not(column("oid")?.is(Test::Null))));

    match (table.name.as_str(), name) {
        ("pg_database", "datlocale") => column("daticulocale"),
        ("pg_collation", "colllocale") => column("colliculocale"),
        ("pg_database", "daticurules") | ("pg_collation", "collicurules") => {
            Some(Expr::null(TypeId::TEXT))
        }
        ("pg_database", "dathasloginevt") | ("pg_subscription", "subfailover") => {
            constant(Expr::truth(false))
        }
        ("pg_subscription", "subpasswordrequired" | "subrunasowner") => constant(Expr::truth(true)),
        ("pg_subscription", "suborigin") => constant(text("any")),
        ("pg_auth_members", "inherit_option" | "set_option") => {
            let arguments =
                vec![column("member")?, column("roleid")?, text(name.trim_end_matches("_option"))];
            Some(Expr::call(MEMBERSHIP_OPTION, arguments, TypeId::BOOL))
        }
        _ => None,
    }
}
