//! Domains in `pg_type` and `pg_constraint`.

use phantom_base::Result;
use phantom_catalog::system::rows::{Cell, Rows};
use phantom_catalog::{CatalogSnapshot, Check, Column, UserType};

use super::constraints;
use super::selection::Selection;

fn all<'c>(catalog: &Selection<'c>) -> impl Iterator<Item = (&'c UserType, &'c Column)> {
    catalog.user_types().filter_map(|of| Some((&**of, of.base()?)))
}

fn checks<'c>(catalog: &Selection<'c>) -> impl Iterator<Item = (&'c UserType, &'c Check)> {
    all(catalog).flat_map(|(of, _)| of.checks.iter().map(move |check| (of, check)))
}

/// The columns of `pg_type` in which a domain differs from its base type. `default` is that of `base`.
pub(super) fn of_type<'a>(
    base: &Column,
    default: Option<&'a String>,
) -> [(&'static str, Cell<'a>); 12] {
    let [of_text, of_binary] = phantom_types::postgres::DOMAIN_READERS;
    [
        ("typinput", of_text.into()),
        ("typreceive", of_binary.into()),
        ("typtype", "d".into()),
        ("typispreferred", false.into()),
        ("typrelid", 0.into()),
        ("typnotnull", base.not_null.into()),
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
    checks(catalog).try_for_each(|(of, check)| {
        rows.add(&[
            ("oid", check.oid.into()),
            ("conname", (&check.name).into()),
            ("connamespace", catalog.schema_oid(&of.schema).unwrap_or_default().into()),
            ("contype", "c".into()),
            ("convalidated", (!check.is_not_valid).into()),
            ("conrelid", 0.into()),
            ("contypid", of.oid.into()),
            ("conindid", 0.into()),
            ("connoinherit", false.into()),
            ("conbin", (&check.text_over("VALUE", false)).into()),
        ])
    })
}

/// The definition of a domain's constraint, as `pg_get_constraintdef` returns it.
pub(super) fn check_definition(catalog: &CatalogSnapshot, oid: u32, brief: bool) -> Option<String> {
    let domain = catalog.user_type_by_oid(catalog.container_of(oid))?;
    let check = domain.checks.iter().find(|check| check.oid == oid)?;
    let unproven = if check.is_not_valid { " NOT VALID" } else { "" };
    Some(format!("CHECK ({}){unproven}", check.text_over("VALUE", brief)))
}
