//! Each system relation's rows must match its descriptor, and list the objects that users
//! create.

use phantom_catalog::{Column, system};
use phantom_functions::catalog::{built_in_view, default_format};
use phantom_memory::{Meter, QueryMemory};
use phantom_types::{CatalogKey, ColumnFilter, Datum, FIRST_USER_OID, Relations, VolatileState};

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

fn rows_of(catalog: &CatalogSnapshot, relation: u32, filters: &[ColumnFilter]) -> EncodedRows {
    let eval = EvalContext {
        transaction_time: 0,
        statement_time: 0,
        format: Arc::new(default_format()),
        database: "postgres".into(),
        server_version: "".into(),
        meter: Meter::folding(),
        volatile_state: VolatileState::default(),
    };
    rows(
        catalog,
        RowRequest { relation, filters, eval: &eval, memory: &QueryMemory::alone(1 << 30) },
    )
    .unwrap()
}

/// The values of one column of a relation.
fn column(catalog: &CatalogSnapshot, relation: &str, name: &str) -> Vec<Datum> {
    let found = named("pg_catalog", relation).expect("it is there");
    let at = usize::from(found.table.attnum(name).expect("it has the column")) - 1;
    let rows = rows_of(catalog, found.table.oid, &[]);
    let value = |row: &Vec<u8>| found.layout.open(row).unwrap().column(at).unwrap().unwrap();
    rows.iter().map(value).collect()
}

#[test]
fn each_relation_has_rows_that_are_read_again() {
    let catalog = catalog();
    // The views in SQL need a session, and are read by `tests/sql/test_system_views.py`.
    for relation in
        system::all().filter(|relation| !relation.table.is_view() && !is_live(&relation.table))
    {
        let defaults = vec![Datum::Null; relation.table.columns.len()];
        for row in rows_of(&catalog, relation.table.oid, &[]).iter() {
            let values = relation.layout.open(row).unwrap().values(&defaults).unwrap();
            for (value, column) in values.iter().zip(&relation.table.columns) {
                let is_missing = column.not_null && value.is_null();
                assert!(!is_missing, "{}.{} is NULL", relation.table.name, column.name);
            }
        }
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
    let definition =
        |brief| catalog.definition(Definition::Index { oid, brief }, &built_in_view()).unwrap();
    assert_eq!(
        definition(false),
        "CREATE UNIQUE INDEX \"its key\" ON public.\"all types\" USING btree (int4)"
    );
    assert!(definition(true).contains(" ON \"all types\" "));
    assert_eq!(catalog.name(oid + 1), None);
}

#[test]
fn a_filter_leaves_out_the_other_rows() {
    let by_name = ColumnFilter { column: 1, keys: [CatalogKey::Name("its key".into())].into() };
    assert_eq!(rows_of(&catalog(), numbers::CLASSES, &[by_name]).len(), 1);
}
