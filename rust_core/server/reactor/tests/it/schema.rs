//! Schema changes, as a control plane decides them for its sessions: each is decided at once, from
//! the descriptors in the request. Supports CREATE and DROP of tables and indexes, ADD COLUMN,
//! DROP COLUMN, moves into a home and out of it, and the split of a shard.

use minicbor::data::Type;
use minicbor::{Decoder, Encoder};
use phantom_base::{Error, sqlstate};
use phantom_catalog::{
    Column, Distribution, FIRST_SHARD_SET, Index, IndexKey, Namespace, Object, Split, Table,
};
use phantom_node::control::encode_unanswered;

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

    /// Answers a session's request for a schema change. The first existing descriptor is of the changed object,
    /// and none of the other names may be taken.
    pub fn decide(&mut self, body: &[u8]) -> Vec<u8> {
        let request = Value(body);
        let existing = request.field("existing").elements();
        let (kind, change) = request.field("change").variant();
        if kind == "split_shard" {
            return split_shard(change.field("split"), &existing);
        }
        if kind == "distribute" {
            return self.move_home(change, &existing);
        }
        let (there, others) = existing.split_first().expect("a change names something");
        if others.iter().any(|other| other.bytes().is_some()) {
            return refused(sqlstate::DUPLICATE_TABLE, "another is there");
        }

        match (kind, there.table()) {
            ("create_table", None) => {
                let table = self.numbered(change.field("table").table().unwrap());
                decided(table.oid, Some(&table))
            }
            ("create_table", Some(_)) => refused(sqlstate::DUPLICATE_TABLE, "it is there"),
            (_, None) => refused(sqlstate::UNDEFINED_TABLE, "it is not there"),
            ("drop", Some(table)) => decided(table.oid, None),
            (kind, Some(mut table)) => {
                match kind {
                    "drop_index" => {
                        let name = change.field("names").elements()[0].text();
                        table.indexes.retain(|index| index.name != name);
                    }
                    "create_index" => self.add_index(change.field("index"), &mut table),
                    "alter_table" => alter(change, &mut table),
                    _ => panic!("a schema change of kind {kind}"),
                }
                table.version += 1;
                decided(table.oid, Some(&table))
            }
        }
    }

    /// Moves relations into the first set of the shards, or out of it.
    fn move_home(&mut self, change: Value<'_>, existing: &[Value<'_>]) -> Vec<u8> {
        let home = (!change.field("target").is_null()).then_some(FIRST_SHARD_SET);
        let mut objects: Vec<Object> = Vec::new();
        for (how, old) in change.field("moves").elements().into_iter().zip(existing) {
            let old = old.table().unwrap();
            assert!(old.indexes.is_empty(), "{} has indexes", old.name);
            let oid = self.next_oid;
            self.next_oid += 2;
            if !how.field("hidden").is_null() {
                let name = how.field("hidden").text().to_owned();
                let primary_key_name =
                    if old.sequence.is_some() { String::new() } else { format!("{oid}_pkey") };
                objects
                    .push(Table { oid, version: 1, name, primary_key_name, ..old.clone() }.into());
            }
            let distribution = home.map_or(Distribution::Local, Distribution::home);
            objects.push(
                Table { version: old.version + 1, storage_id: oid + 1, distribution, ..old }.into(),
            );
        }
        if let Some(Ok(Object::Namespace(old))) = change.field("schema").bytes().map(Object::decode)
        {
            objects.push(Namespace { version: old.version + 1, home, ..old }.into());
        }
        all_decided(objects.iter().map(|object| (object.oid(), Some(object.encode()))).collect())
    }

    fn add_index(&mut self, index: Value<'_>, table: &mut Table) {
        let oid = self.next_oid;
        self.next_oid += 2;
        let name = index.field("name").text().to_owned();
        let key = |key: Value<'_>| {
            let column = place(table, key.field("column").text()) as u16 + 1;
            IndexKey::of(column)
        };
        let keys = index.field("keys").elements().into_iter().map(key).collect();
        let is_unique = index.field("is_unique").read();
        let storage_id = oid + 1;
        table.indexes.push(Index { oid, storage_id, name, keys, is_unique, ..Index::default() });
    }

    /// Gives a new table its OID, storage and distribution.
    fn numbered(&mut self, table: Table) -> Table {
        let oid = self.next_oid;
        self.next_oid += 2;
        let distribution = distribution(self.shards);
        Table { oid, version: 1, storage_id: oid + 1, colocation: 1, distribution, ..table }
    }
}

/// The CBOR value at the start of some bytes.
#[derive(Clone, Copy)]
pub struct Value<'a>(pub &'a [u8]);

impl<'a> Value<'a> {
    /// Decodes the value.
    pub fn read<T: minicbor::Decode<'a, ()>>(self) -> T {
        minicbor::decode(self.0).unwrap()
    }

    /// A field of a map.
    pub fn field(self, name: &str) -> Self {
        let mut input = Decoder::new(self.0);
        for _ in 0..input.map().unwrap().unwrap() {
            if input.str().unwrap() == name {
                return Self(&self.0[input.position()..]);
            }
            input.skip().unwrap();
        }
        panic!("the message has no field {name}")
    }

    fn variant(self) -> (&'a str, Self) {
        (self.field("kind").text(), self.field("fields"))
    }

    fn elements(self) -> Vec<Self> {
        let mut input = Decoder::new(self.0);
        let mut elements = Vec::new();
        for _ in 0..input.array().unwrap().unwrap() {
            elements.push(Self(&self.0[input.position()..]));
            input.skip().unwrap();
        }
        elements
    }

    fn text(self) -> &'a str {
        Decoder::new(self.0).str().unwrap()
    }

    fn bytes(self) -> Option<&'a [u8]> {
        (!self.is_null()).then(|| Decoder::new(self.0).bytes().unwrap())
    }

    fn is_null(self) -> bool {
        Decoder::new(self.0).datatype().unwrap() == Type::Null
    }

    fn table(self) -> Option<Table> {
        self.bytes().map(|bytes| Table::decode(bytes).expect("a descriptor"))
    }
}

fn place(table: &Table, column: &str) -> usize {
    let is_it = |candidate: &Column| candidate.name == column && !candidate.is_dropped;
    table.columns.iter().position(is_it).expect("a column of the table")
}

/// ALTER TABLE that adds or drops one column.
fn alter(change: Value<'_>, table: &mut Table) {
    let actions = change.field("actions").elements();
    assert_eq!(actions.len(), 1, "one action at a time");
    let (kind, action) = actions[0].variant();
    if kind == "drop_column" {
        let at = place(table, action.field("name").text());
        let column = &mut table.columns[at];
        column.name = format!("........pg.dropped.{}........", at + 1);
        (column.not_null, column.default, column.is_dropped) = (false, None, true);
        return;
    }

    // Columns are read as parts of tables.
    let mut descriptor = Vec::new();
    let mut out = Encoder::new(&mut descriptor);
    out.array(11).unwrap().u32(1).unwrap();
    out.u32(0).unwrap().u32(0).unwrap().u32(0).unwrap().u32(0).unwrap();
    out.u8(0).unwrap().str("").unwrap().str("").unwrap().array(1).unwrap();
    descriptor.extend_from_slice(action.field("column").bytes().unwrap());
    Encoder::new(&mut descriptor).array(0).unwrap().str("").unwrap();
    let mut column = Table::decode(&descriptor).expect("a descriptor").columns.remove(0);
    column.missing = action.field("missing").bytes().map(<[u8]>::to_vec);
    table.columns.push(column);
}

/// Gives the children the sets that follow all former ones of the tables.
fn split_shard(request: Value<'_>, existing: &[Value<'_>]) -> Vec<u8> {
    let mut tables: Vec<Table> = existing.iter().map(|object| object.table().unwrap()).collect();
    for table in &mut tables {
        let Distribution::Hash(sharding) = &mut table.distribution else {
            panic!("{} has no shards", table.name)
        };
        let split = Split {
            parent: request.field("parent").read(),
            first_set: FIRST_SHARD_SET + sharding.map.next_number(),
            points: request.field("points").read(),
        };
        sharding.map = sharding.map.with_splits(vec![split]).unwrap();
        table.version += 1;
    }
    all_decided(tables.iter().map(|table| (table.oid, Some(table.encode()))).collect())
}

fn decided(oid: u32, table: Option<&Table>) -> Vec<u8> {
    all_decided(vec![(oid, table.map(Table::encode))])
}

fn all_decided(descriptors: Vec<(u32, Option<Vec<u8>>)>) -> Vec<u8> {
    let mut answer = Vec::new();
    let mut out = Encoder::new(&mut answer);
    out.array(3).unwrap().u8(1).unwrap().array(descriptors.len() as u64).unwrap();
    for (oid, descriptor) in descriptors {
        out.array(2).unwrap().u32(oid).unwrap();
        match descriptor {
            Some(encoded) => out.bytes(&encoded).unwrap(),
            None => out.null().unwrap(),
        };
    }
    out.array(0).unwrap();
    answer
}

fn refused(code: phantom_base::SqlState, message: &str) -> Vec<u8> {
    encode_unanswered(&Error::new(code, message))
}
