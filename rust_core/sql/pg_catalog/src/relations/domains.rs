//! Domains in `pg_type` and `pg_constraint`.

use phantom_base::Result;
use phantom_catalog::system::rows::{Cell, Rows};
use phantom_catalog::{CatalogSnapshot, Check, Column, UserType};

use super::constraints;
use super::selection::Selection;

/// Each domain, with the column definition that holds its base type.
fn all<'c>(catalog: &Selection<'c>) -> impl Iterator<Item = (&'c UserType, &'c Column)> {
    catalog.user_types().filter_map(|domain| Some((&**domain, domain.base()?)))
}

fn checks<'c>(catalog: &Selection<'c>) -> impl Iterator<Item = (&'c UserType, &'c Check)> {
    all(catalog).flat_map(|(domain, _)| domain.checks.iter().map(move |check| (domain, check)))
}

/// The columns of `pg_type` in which a domain differs from its base type. `base` describes the domain's
/// values as a column, and `default` is the text of that column's default.
pub(super) fn of_type<'a>(
    base: &Column,
    default: Option<&'a String>,
) -> [(&'static str, Cell<'a>); 12] {
    let [input_function, receive_function] = phantom_types::postgres::DOMAIN_READERS;
    [
        ("typinput", input_function.into()),
        ("typreceive", receive_function.into()),
        ("typtype", "d".into()),
        ("typispreferred", false.into()),
        ("typrelid", 0.into()),
        ("typnotnull", base.not_null.into()),
        // A domain over a domain names that domain, and otherwise the base type's OID as clients see it.
        ("typbasetype", base.domain.unwrap_or(base.ty.shown_oid()).into()),
        ("typtypmod", base.domain.map_or(base.typmod, |_| -1).into()),
        ("typndims", i32::from(base.ty.is_array()).into()),
        ("typcollation", super::types::collation_of(base.ty, base.collation).into()),
        ("typdefaultbin", default.into()),
        ("typdefault", default.into()),
    ]
}

pub fn pg_constraint(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    constraints::pg_constraint(catalog, rows)?;
    let is_brief = false;
    checks(catalog).try_for_each(|(domain, check)| {
        rows.add(&[
            ("oid", check.oid.into()),
            ("conname", (&check.name).into()),
            ("connamespace", catalog.schema_oid(&domain.schema).unwrap_or_default().into()),
            ("contype", "c".into()),
            ("convalidated", (!check.is_not_valid).into()),
            ("conrelid", 0.into()),
            ("contypid", domain.oid.into()),
            ("conindid", 0.into()),
            ("connoinherit", false.into()),
            ("conbin", (&check.text_over("VALUE", is_brief)).into()),
        ])
    })
}

/// The definition of a domain's constraint, as `pg_get_constraintdef` returns it.
pub(super) fn check_definition(catalog: &CatalogSnapshot, oid: u32, brief: bool) -> Option<String> {
    let domain = catalog.user_type_by_oid(catalog.container_of(oid))?;
    let check = domain.checks.iter().find(|check| check.oid == oid)?;
    let not_valid = if check.is_not_valid { " NOT VALID" } else { "" };
    Some(format!("CHECK ({}){not_valid}", check.text_over("VALUE", brief)))
}
