//! Domains in `pg_type`, `pg_constraint` and `information_schema`.

use phantom_base::Result;
use phantom_query::catalog::system::rows::{Cell, Rows};
use phantom_query::catalog::{CatalogSnapshot, Check, Column, Enumeration};

use super::viewer::Viewer;
use super::{constraints, information, sequences};

fn all(catalog: &CatalogSnapshot) -> impl Iterator<Item = (&Enumeration, &Column)> {
    catalog.enumerations().filter_map(|of| Some((&**of, of.base()?)))
}

fn checks(catalog: &CatalogSnapshot) -> impl Iterator<Item = (&Enumeration, &Check)> {
    all(catalog).flat_map(|(of, _)| of.checks.iter().map(move |check| (of, check)))
}

/// The columns of `pg_type` in which a domain differs from its base type. `default` is that of `base`.
pub(super) fn of_type<'a>(
    domain: &Enumeration,
    base: &Column,
    default: Option<&'a String>,
) -> [(&'static str, Cell<'a>); 13] {
    [
        ("oid", domain.oid.into()),
        ("typtype", "d".into()),
        ("typispreferred", false.into()),
        ("typrelid", 0.into()),
        ("typelem", 0.into()),
        ("typarray", 0.into()),
        ("typnotnull", base.not_null.into()),
        ("typbasetype", base.ty.into()),
        ("typtypmod", base.typmod.into()),
        ("typndims", i32::from(base.ty.is_array()).into()),
        ("typcollation", super::types::collation_of(base.ty, base.collation).into()),
        ("typdefaultbin", default.into()),
        ("typdefault", default.into()),
    ]
}

pub fn pg_constraint(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    constraints::pg_constraint(catalog, rows)?;
    checks(catalog).try_for_each(|(of, check)| {
        rows.add(&[
            ("oid", check.oid.into()),
            ("conname", (&check.name).into()),
            ("connamespace", catalog.schema_oid(&of.schema).unwrap_or_default().into()),
            ("contype", "c".into()),
            ("convalidated", (!check.is_unproven).into()),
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
    let (_, check) = checks(catalog).find(|(_, check)| check.oid == oid)?;
    let unproven = if check.is_unproven { " NOT VALID" } else { "" };
    Some(format!("CHECK ({}){unproven}", check.text_over("VALUE", brief)))
}

/// The columns by which `information_schema` names a domain.
pub(super) fn named<'a>(
    catalog: &'a CatalogSnapshot,
    of: &'a Enumeration,
) -> [(&'static str, Cell<'a>); 3] {
    [
        ("domain_catalog", (&catalog.database().name).into()),
        ("domain_schema", (&of.schema).into()),
        ("domain_name", (&of.name).into()),
    ]
}

pub fn domains(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    for (of, base) in all(catalog) {
        let default = sequences::default(base).map(|it| rows.expression(&it));
        let declared = phantom_query::catalog::Declared::Scalar(base.ty);
        let [data_type, schema, name] = super::routines::described(catalog, declared);
        let values = [
            ("data_type", (&data_type).into()),
            ("domain_default", default.as_ref().into()),
            ("udt_catalog", (&catalog.database().name).into()),
            ("udt_schema", (&schema).into()),
            ("udt_name", (&name).into()),
            ("dtd_identifier", "1".into()),
        ];
        let values = named(catalog, of).into_iter().chain(values).chain(information::sizes(base));
        rows.add(&values.collect::<Vec<_>>())?;
    }
    Ok(())
}

pub fn domain_constraints(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    checks(catalog).try_for_each(|(of, check)| {
        let values = [
            ("constraint_catalog", (&catalog.database().name).into()),
            ("constraint_schema", (&of.schema).into()),
            ("constraint_name", (&check.name).into()),
            ("is_deferrable", "NO".into()),
            ("initially_deferred", "NO".into()),
        ];
        rows.add(&values.into_iter().chain(named(catalog, of)).collect::<Vec<_>>())
    })
}

pub fn column_domain_usage(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let viewer = Viewer::of(catalog, rows);
    for table in catalog.tables() {
        for column in &table.columns {
            let domain = column.domain.and_then(|oid| catalog.enumeration_by_oid(oid));
            let Some(of) = domain.filter(|it| viewer.owns(&it.access)) else {
                continue;
            };
            let values =
                named(catalog, of).into_iter().chain(information::of_table(catalog, table));
            rows.add(&values.chain([("column_name", (&column.name).into())]).collect::<Vec<_>>())?;
        }
    }
    Ok(())
}
