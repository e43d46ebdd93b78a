//! The distribution of tables as security labels, which is how `pg_dump` learns of it.
//!
//! A dump has each label as a statement of its own, before the table's rows. `--no-security-labels` leaves
//! them out, so that the tables are restored as local ones, or into PostgreSQL.

use phantom_base::{Map, Result};
use phantom_catalog::system::numbers::{CLASSES, SCHEMAS};
use phantom_catalog::system::rows::Rows;
use phantom_catalog::{CatalogSnapshot, Distribution, Table, Term};

use phantom_statement::schema::labels::{HOME, Label, PROVIDER, colocations, is_at_home};

/// The tables that are not local, each with its label.
fn labels(catalog: &CatalogSnapshot) -> impl Iterator<Item = (&Table, String)> {
    let mut by_count: Map<u32, Vec<&Table>> = Map::new();
    catalog.tables_with(Term::NotLocal).filter(|table| !is_at_home(catalog, table)).filter_map(
        move |table| {
            let Some(sharding) = table.sharding() else {
                return (table.distribution == Distribution::Reference)
                    .then(|| (&**table, Label::Reference.to_string()));
            };
            let firsts = by_count
                .entry(sharding.map.count())
                .or_insert_with(|| colocations(catalog, sharding.map.count()));
            let colocation =
                1 + firsts.iter().position(|first| first.shard_map() == table.shard_map())?;
            let (count, column) = (
                u16::try_from(sharding.map.count()).ok()?,
                table.column(sharding.column).map_or("", |column| &column.name),
            );
            Some((&**table, Label::Hash { count, colocation, column }.to_string()))
        },
    )
}

pub(crate) fn pg_seclabel(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let schemas = catalog.homes().filter(|(oid, _)| catalog.namespace_by_oid(*oid).is_some());
    let schemas = schemas.map(|(oid, _)| (oid, SCHEMAS, HOME.to_owned()));
    let tables = labels(catalog).map(|(table, label)| (table.oid, CLASSES, label));
    schemas.chain(tables).try_for_each(|(oid, class, label)| {
        rows.add(&[
            ("objoid", oid.into()),
            ("classoid", class.into()),
            ("objsubid", 0.into()),
            ("provider", PROVIDER.into()),
            ("label", (&label).into()),
        ])
    })
}
