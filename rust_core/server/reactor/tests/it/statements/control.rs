//! The rows that make a table and remove it, as the control plane writes them.

use minicbor::Encoder;
use phantom_catalog::{Column, Namespace, Object, Table};
use phantom_types::TypeId;

pub use crate::control::{counter, is_ok};

const NODES: u64 = 1;
const TABLES: u64 = 1 << 32 | 2;
const NAMES: u64 = 1 << 32 | 5;
const SCHEMA: u64 = 1 << 32 | 4;
const FIRST_OID: u32 = 16_384;

/// The `n`th table of a database: its columns are name and type, the first is the primary key.
pub fn table(n: u32, name: &str, columns: &[(&str, TypeId, i32)]) -> Table {
    let column = |(i, (name, ty, typmod)): (usize, &(&str, TypeId, i32))| Column {
        name: (*name).to_owned(),
        ty: *ty,
        typmod: *typmod,
        not_null: i == 0,
        collation: phantom_catalog::Collation::Default,
        default: None,
        missing: None,
        is_dropped: false,
        generated: None,
        domain: None,
    };
    Table {
        oid: FIRST_OID + 2 * n,
        version: 1,
        storage_id: FIRST_OID + 2 * n + 1,
        colocation: 1,
        schema: "public".to_owned(),
        name: name.to_owned(),
        columns: columns.iter().enumerate().map(column).collect(),
        primary_key: vec![1],
        primary_key_name: format!("{name}_pkey"),
        ..Table::default()
    }
}

/// The write that makes a table.
pub fn creation(table: &Table) -> Vec<u8> {
    rows_of(table, Some(0))
}

/// The write that gives a shard the schema key of a new table.
pub fn creation_in_shard(table: &Table, set: u32) -> Vec<u8> {
    let relation = u64::from(set) << 32 | SCHEMA & 0xFFFF_FFFF;
    let schema = [table.version.to_be_bytes(), table.oid.to_be_bytes()].concat();
    writes(&[(relation, &|out| numbered(out, table.oid), Some(&schema))], Some(0))
}

/// The write that makes a schema.
pub fn schema_creation(schema: &Namespace) -> Vec<u8> {
    let version = [schema.version.to_be_bytes(), schema.oid.to_be_bytes()].concat();
    let oid = |out: &mut Encoder<&mut Vec<u8>>| numbered(out, schema.oid);
    let descriptor = Object::from(schema.clone()).encode();
    writes(&[(SCHEMA, &oid, Some(&version)), (TABLES, &oid, Some(&descriptor))], Some(0))
}

/// The write that replaces a table's descriptor.
pub fn change(table: &Table) -> Vec<u8> {
    rows_of(table, None)
}

/// The write that drops a table.
pub fn drop(table: &Table) -> Vec<u8> {
    let oid = |out: &mut Encoder<&mut Vec<u8>>| numbered(out, table.oid);
    let name = |out: &mut Encoder<&mut Vec<u8>>| named(out, table);
    writes(&[(SCHEMA, &oid, None), (NAMES, &name, None), (TABLES, &oid, None)], None)
}

/// The write that assigns a table's rows to a descriptor version that does not exist.
pub fn change_of_nothing(table: &Table) -> Vec<u8> {
    let schema = [(table.version + 1).to_be_bytes(), table.oid.to_be_bytes()].concat();
    writes(&[(SCHEMA, &|out| numbered(out, table.oid), Some(&schema))], None)
}

fn numbered(out: &mut Encoder<&mut Vec<u8>>, number: u32) {
    out.array(1).unwrap().u32(number).unwrap();
}

fn named(out: &mut Encoder<&mut Vec<u8>>, table: &Table) {
    out.array(2).unwrap().str(&table.schema).unwrap().str(&table.name).unwrap();
}

fn rows_of(table: &Table, seen: Option<u64>) -> Vec<u8> {
    let schema = [table.version.to_be_bytes(), table.oid.to_be_bytes()].concat();
    let number = u64::from(table.oid).to_be_bytes();
    let oid = |out: &mut Encoder<&mut Vec<u8>>| numbered(out, table.oid);
    let name = |out: &mut Encoder<&mut Vec<u8>>| named(out, table);
    let descriptor = table.encode();
    let rows: [(u64, Key<'_>, Option<&[u8]>); 3] = [
        (SCHEMA, &oid, Some(&schema)),
        (NAMES, &name, Some(&number)),
        (TABLES, &oid, Some(&descriptor)),
    ];
    writes(&rows, seen)
}

/// The write with which a node publishes the addresses of its listeners.
pub fn row_of_a_node(id: u32, row: &[u8]) -> Vec<u8> {
    writes(&[(NODES, &|out| numbered(out, id), Some(row))], Some(0))
}

type Key<'a> = &'a dyn Fn(&mut Encoder<&mut Vec<u8>>);

/// Encodes writes that expect the version `seen`, or any version if it is `None`. A write without a
/// value deletes the row.
fn writes(puts: &[(u64, Key<'_>, Option<&[u8]>)], seen: Option<u64>) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut out = Encoder::new(&mut bytes);
    out.array(puts.len() as u64).unwrap();
    for (relation, key, value) in puts {
        out.array(4).unwrap().u64(*relation).unwrap();
        key(&mut out);
        match value {
            Some(value) => out.bytes(value).unwrap(),
            None => out.null().unwrap(),
        };
        out.encode(seen).unwrap();
    }
    bytes
}
