//! `pg_publication`, and the relations that list the tables and schemas of publications.

use phantom_base::Result;
use phantom_catalog::CatalogSnapshot;
use phantom_catalog::system::rows::{Cell, Rows};

/// The OID of `pg_publication`.
pub const RELATION: u32 = 6104;

pub fn pg_publication(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    catalog.database().publications.iter().try_for_each(|publication| {
        rows.add(&[
            ("oid", publication.oid.into()),
            ("pubname", (&publication.name).into()),
            ("pubowner", publication.owner.into()),
            ("puballtables", publication.has_all_tables.into()),
            ("pubinsert", publication.actions.contains('I').into()),
            ("pubupdate", publication.actions.contains('U').into()),
            ("pubdelete", publication.actions.contains('D').into()),
            ("pubtruncate", publication.actions.contains('T').into()),
            ("pubviaroot", publication.is_via_root.into()),
        ])
    })
}

pub fn pg_publication_rel(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    for publication in &catalog.database().publications {
        for &(table, oid) in publication.tables.iter().filter(|member| catalog.has_object(member.0))
        {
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
        let existing =
            publication.schemas.iter().filter(|member| catalog.schema_name(member.0).is_some());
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
            let columns = table.columns.iter().filter(|column| !column.is_dropped);
            let names: Vec<_> = columns.map(|column| column.name.as_str()).collect();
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
