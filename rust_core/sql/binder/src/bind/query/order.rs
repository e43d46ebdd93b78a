//! The direction of an item of ORDER BY.

use pg_query::protobuf::{SortBy, SortByDir, SortByNulls};
use phantom_base::{Error, Result, sqlstate};
use phantom_ir::bound::SortKey;

use crate::bind::strings_of;

/// The sort key for an ORDER BY item on a target.
///
/// # Errors
/// `42809` for USING with a comparison that is no order, `0A000` for one that is not the type's default.
pub(in crate::bind) fn order_of(by: &SortBy, target: u16) -> Result<SortKey> {
    let operator = strings_of(&by.use_op);
    let descending = match operator.strip_prefix(&["pg_catalog"]).unwrap_or(&operator) {
        [] => by.sortby_dir() == SortByDir::SortbyDesc,
        ["<"] => false,
        [">"] => true,
        [name @ ("=" | "<>" | "<=" | ">=")] => {
            let message = format!("operator {name} is not a valid ordering operator");
            return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message).with_hint("Use < or >."));
        }
        other => return Err(Error::unsupported(format!("ORDER BY USING {}", other.join(".")))),
    };
    let nulls_first = match by.sortby_nulls() {
        SortByNulls::SortbyNullsFirst => true,
        SortByNulls::SortbyNullsLast => false,
        _ => descending,
    };
    Ok(SortKey { target, descending, nulls_first })
}
