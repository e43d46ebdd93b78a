//! Each system relation's rows must match its descriptor, and list the objects that users
//! create.

use phantom_exec::SystemRows;
use phantom_query::catalog::{Column, FIRST_USER_OID, system};
use phantom_types::{CatalogView, Datum, Relations};

use super::*;

/// A table with a column of each type, the first of which is its key.
fn catalog() -> CatalogSnapshot {
    let columns = phantom_types::TypeId::ALL.into_iter().map(|ty| Column::new(ty.name(), ty));
    let table = Table {
        oid: FIRST_USER_OID,
        version: 1,
        storage_id: FIRST_USER_OID + 1,
        colocation: 1,
        schema: "public".into(),
        name: "all types".into(),
        columns: columns.collect(),
        primary_key: vec![1],
        primary_key_name: "its key".into(),
        ..Table::default()
    };
    CatalogSnapshot::default().with(1, vec![(table.oid, Some(table))])
}

/// The values of one column of a relation.
fn column(catalog: &CatalogSnapshot, relation: &str, name: &str) -> Vec<Datum> {
    let found = named("pg_catalog", relation).expect("it is there");
    let at = usize::from(found.table.attnum(name).expect("it has the column")) - 1;
    let rows = rows(catalog, found.table.oid, &phantom_types::SessionFormat::default())
        .expect("rows are short");
    let value = |row: &Vec<u8>| found.layout.open(row).unwrap().column(at).unwrap().unwrap();
    rows.iter().map(value).collect()
}

#[test]
fn each_relation_has_rows_that_are_read_again() {
    let catalog = catalog();
    for relation in system::all() {
        let defaults = vec![Datum::Null; relation.table.columns.len()];
        for row in rows(&catalog, relation.table.oid, &phantom_types::SessionFormat::default())
            .unwrap()
            .iter()
        {
            let values = relation.layout.open(row).unwrap().values(&defaults).unwrap();
            for (value, column) in values.iter().zip(&relation.table.columns) {
                let is_missing = column.not_null && value.is_null();
                assert!(!is_missing, "{}.{} is NULL", relation.table.name, column.name);
            }
        }
    }
}

#[test]
fn each_row_generator_names_a_relation() {
    for (name, _) in MAKERS {
        let is_known = |schema| named(schema, name).is_some();
        assert!(is_known("pg_catalog") || is_known("information_schema"), "{name}");
    }
}

#[test]
fn numbers_are_those_of_one_thing() {
    let catalog = catalog();
    for relation in ["pg_class", "pg_type", "pg_proc", "pg_operator", "pg_constraint"] {
        let mut oids: Vec<u32> = column(&catalog, relation, "oid")
            .iter()
            .map(|oid| match oid {
                Datum::Oid(oid) => *oid,
                other => panic!("{other:?} is no OID"),
            })
            .collect();
        let count = oids.len();
        oids.sort_unstable();
        oids.dedup();
        assert_eq!(oids.len(), count, "{relation}");
    }
}

#[test]
fn a_key_is_a_relation_with_a_name() {
    let catalog = catalog();
    let catalog = SystemCatalog(&catalog);
    let oid = catalog.oid("public", "its key").expect("it has a number");
    assert_eq!(catalog.name(oid), Some(("public".into(), "its key".into())));
    assert!(column(catalog.0, "pg_class", "oid").contains(&Datum::Oid(oid)));
    let definition = |brief| {
        catalog.definition(Definition::Index { oid, brief }, &CatalogView::default()).unwrap()
    };
    assert_eq!(
        definition(false),
        "CREATE UNIQUE INDEX \"its key\" ON public.\"all types\" USING btree (int4)"
    );
    assert!(definition(true).contains(" ON \"all types\" "));
    assert_eq!(catalog.name(oid + 1), None);
}

#[test]
fn a_query_sees_one_catalog_as_long_as_it_runs() {
    let seen = catalog_view(Arc::new(catalog()));
    let tables = ["pg_class", "pg_class", "pg_type"];
    let tables = tables.map(|name| Arc::clone(&named("pg_catalog", name).unwrap().table));
    let format = phantom_types::SessionFormat { names: seen.fixed(), ..Default::default() };
    let rows = SystemRows::of(&tables, &format).unwrap();
    assert!(!rows.is_empty() && rows.size_bytes() > 0);
}
