//! `pg_publication`, and the relations that list the tables and schemas of publications.

use phantom_base::Result;
use phantom_catalog::CatalogSnapshot;
use phantom_catalog::system::rows::{Cell, Rows};

/// The OID of `pg_publication`.
pub const RELATION: u32 = 6104;

pub fn pg_publication(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    catalog.database().publications.iter().try_for_each(|it| {
        rows.add(&[
            ("oid", it.oid.into()),
            ("pubname", (&it.name).into()),
            ("pubowner", it.owner.into()),
            ("puballtables", it.has_all_tables.into()),
            ("pubinsert", it.actions.contains('I').into()),
            ("pubupdate", it.actions.contains('U').into()),
            ("pubdelete", it.actions.contains('D').into()),
            ("pubtruncate", it.actions.contains('T').into()),
            ("pubviaroot", it.is_via_root.into()),
        ])
    })
}

pub fn pg_publication_rel(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    for publication in &catalog.database().publications {
        for &(table, oid) in publication.tables.iter().filter(|it| catalog.has_object(it.0)) {
            rows.add(&[
                ("oid", oid.into()),
                ("prpubid", publication.oid.into()),
                ("prrelid", table.into()),
            ])?;
        }
    }
    Ok(())
}

pub fn pg_publication_namespace(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    for publication in &catalog.database().publications {
        let existing = publication.schemas.iter().filter(|it| catalog.schema_name(it.0).is_some());
        for &(schema, oid) in existing {
            rows.add(&[
                ("oid", oid.into()),
                ("pnpubid", publication.oid.into()),
                ("pnnspid", schema.into()),
            ])?;
        }
    }
    Ok(())
}

pub fn pg_publication_tables(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    for publication in &catalog.database().publications {
        for table in publication.published(catalog) {
            let columns = table.columns.iter().filter(|it| !it.is_dropped);
            let names: Vec<_> = columns.map(|it| it.name.as_str()).collect();
            rows.add(&[
                ("pubname", (&publication.name).into()),
                ("schemaname", (&table.schema).into()),
                ("tablename", (&table.name).into()),
                ("attnames", if names.is_empty() { Cell::Null } else { Cell::Texts(names) }),
            ])?;
        }
    }
    Ok(())
}
