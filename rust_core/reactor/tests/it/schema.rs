//! Schema changes, as a control plane decides them for its sessions: each is decided at once, from
//! the descriptors in the request. Supports CREATE and DROP of tables and indexes, ADD COLUMN and
//! DROP COLUMN.

use minicbor::data::Type;
use minicbor::{Decoder, Encoder};
use phantom_base::{Error, sqlstate};
use phantom_node::control::encode_unanswered;
use phantom_query::catalog::{Column, Index, IndexKey, Table};

use crate::shards::distribution;

const FIRST_OID: u32 = 1 << 20;
/// The most tables that one incarnation of a node creates.
const TABLES_MAX: u32 = 1_000;

/// The schema changes of one node.
pub struct Changes {
    next_oid: u32,
    /// New tables are distributed over this many shards.
    shards: u32,
}

impl Changes {
    /// Creates the state for one incarnation of a node. No other incarnation assigns the same OIDs.
    pub fn new(node: usize, incarnation: u32, shards: u32) -> Self {
        let life = incarnation * 8 + node as u32;
        Self { next_oid: FIRST_OID + life * 2 * TABLES_MAX, shards }
    }

    /// Answers a session's schema change request: [change, [descriptor | null..]..]. The first
    /// descriptor is of the changed object, and none of the other names may be taken.
    pub fn decide(&mut self, body: &[u8]) -> Vec<u8> {
        let mut input = Decoder::new(body);
        input.array().unwrap();
        let change = input.position();
        input.skip().unwrap();
        let names = input.array().unwrap().expect("as many as are named");
        let found = (0..names).map(|_| {
            let is_there = input.datatype().unwrap() != Type::Null;
            if is_there {
                return Some(Table::decode(input.bytes().unwrap()).expect("a descriptor"));
            }
            input.null().unwrap();
            None
        });
        let mut found = found.collect::<Vec<_>>().into_iter();
        let there = found.next().expect("a change names something");
        if found.any(|other| other.is_some()) {
            return refused(sqlstate::DUPLICATE_TABLE, "another is there");
        }
        let mut input = Decoder::new(&body[change..]);
        input.array().unwrap();
        match (input.str().unwrap(), there) {
            ("create_table", None) => {
                let table = self.table(&mut input, &body[change..]);
                decided(table.oid, Some(&table))
            }
            ("create_table", Some(_)) => refused(sqlstate::DUPLICATE_TABLE, "it is there"),
            (_, None) => refused(sqlstate::UNDEFINED_TABLE, "it is not there"),
            ("drop", Some(table)) if input.str().unwrap() == "table" => decided(table.oid, None),
            (kind, Some(mut table)) => {
                match kind {
                    "drop" => {
                        input.array().unwrap();
                        let name = input.str().unwrap();
                        table.indexes.retain(|index| index.name != name);
                    }
                    "create_index" => self.add_index(&mut input, &mut table),
                    "alter_table" => alter(&mut input, &body[change..], &mut table),
                    _ => panic!("a schema change of kind {kind}"),
                }
                table.version += 1;
                decided(table.oid, Some(&table))
            }
        }
    }

    /// Adds an index: [name, [[column, flags]..], unique..] behind the table's name.
    fn add_index(&mut self, input: &mut Decoder<'_>, table: &mut Table) {
        let oid = self.next_oid;
        self.next_oid += 2;
        input.skip().unwrap();
        input.array().unwrap();
        let name = input.str().unwrap().to_owned();
        let columns = input.array().unwrap().expect("as many as it has");
        let key = |_| {
            input.array().unwrap();
            let column = place(table, input.str().unwrap()) as u16 + 1;
            input.skip().unwrap();
            IndexKey { column, descending: false, nulls_first: false }
        };
        let keys = (0..columns).map(key).collect();
        let (storage_id, is_unique) = (oid + 1, input.bool().unwrap());
        table.indexes.push(Index { oid, storage_id, name, keys, is_unique, ..Index::default() });
    }

    /// Builds the descriptor of the table that a session asks to create.
    fn table(&mut self, input: &mut Decoder<'_>, body: &[u8]) -> Table {
        let oid = self.next_oid;
        self.next_oid += 2;
        let mut descriptor = Vec::new();
        let mut out = Encoder::new(&mut descriptor);
        out.array(11).unwrap().u32(1).unwrap();
        out.u32(oid).unwrap().u32(1).unwrap().u32(oid + 1).unwrap().u32(1).unwrap();
        out.u8(0).unwrap();
        // Schema, name, columns, key and the key's name are written as they were asked for.
        let begin = input.position();
        (0..5).for_each(|_| input.skip().unwrap());
        descriptor.extend_from_slice(&body[begin..input.position()]);
        let table = Table::decode(&descriptor).expect("a descriptor");
        Table { distribution: distribution(self.shards), ..table }
    }
}

fn place(table: &Table, column: &str) -> usize {
    let is_it = |it: &Column| it.name == column && !it.is_dropped;
    table.columns.iter().position(is_it).expect("a column of the table")
}

/// ALTER TABLE with one action: `["add_column", column, value for older rows..]` or
/// `["drop_column", name..]`.
fn alter(input: &mut Decoder<'_>, body: &[u8], table: &mut Table) {
    input.skip().unwrap();
    assert_eq!(input.array().unwrap(), Some(1), "one action at a time");
    input.array().unwrap();
    if input.str().unwrap() == "drop_column" {
        let at = place(table, input.str().unwrap());
        let column = &mut table.columns[at];
        column.name = format!("........pg.dropped.{}........", at + 1);
        (column.not_null, column.default, column.is_dropped) = (false, None, true);
        return;
    }
    let begin = input.position();
    input.skip().unwrap();
    // Columns are read as parts of tables.
    let mut descriptor = Vec::new();
    let mut out = Encoder::new(&mut descriptor);
    out.array(11).unwrap().u32(1).unwrap();
    out.u32(0).unwrap().u32(0).unwrap().u32(0).unwrap().u32(0).unwrap();
    out.u8(0).unwrap().str("").unwrap().str("").unwrap().array(1).unwrap();
    descriptor.extend_from_slice(&body[begin..input.position()]);
    Encoder::new(&mut descriptor).array(0).unwrap().str("").unwrap();
    let mut column = Table::decode(&descriptor).expect("a descriptor").columns.remove(0);
    if input.datatype().unwrap() != Type::Null {
        column.missing = Some(input.bytes().unwrap().to_vec());
    }
    table.columns.push(column);
}

fn decided(oid: u32, table: Option<&Table>) -> Vec<u8> {
    let mut answer = Vec::new();
    let mut out = Encoder::new(&mut answer);
    out.array(3).unwrap().u8(1).unwrap().array(1).unwrap().array(2).unwrap().u32(oid).unwrap();
    match table {
        Some(table) => out.bytes(&table.encode()).unwrap(),
        None => out.null().unwrap(),
    };
    out.array(0).unwrap();
    answer
}

fn refused(code: phantom_base::SqlState, message: &str) -> Vec<u8> {
    encode_unanswered(&Error::new(code, message))
}
