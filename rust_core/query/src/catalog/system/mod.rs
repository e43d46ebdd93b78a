//! The descriptors of system relations.
//!
//! `relations.txt` defines each: a line with schema, name, OID and kind, then its columns as
//! `name:type`. A `?` after the type makes a table's column nullable. A default value follows `=`,
//! with `~` for a blank.
//!
//! Columns and OIDs are those of PostgreSQL 15. An unsupported type is replaced by one with the
//! same text form: a domain's base type, `oid` for `xid`, `text` for `pg_node_tree`.

pub mod numbers;
pub mod rows;

use std::sync::OnceLock;

use phantom_base::Map;
use phantom_base::sync::Arc;
use phantom_types::codec::row::RowLayout;
use phantom_types::{Datum, TypeId};

use crate::catalog::{Column, Table, layout_of};
use rows::Cell;

const TEXT: &str = include_str!("relations.txt");

/// The OID of `pg_stats`, which hides the tables that the current role may not read.
pub const STATS: u32 = 12_053;
/// The OID of `pg_locks`.
pub const LOCKS: u32 = 12_073;

/// The colocation set of system relations, whose rows no group stores.
pub const NO_COLOCATION: u32 = 0;
/// The version of all system descriptors. A release that changes a column increments it, so that
/// nodes of different releases reject each other's plans.
const VERSION: u32 = 1;

/// A system relation.
pub struct Relation {
    /// Its descriptor.
    pub table: Arc<Table>,
    /// Whether it is a view in PostgreSQL.
    pub is_view: bool,
    /// The default value of each column.
    pub defaults: Vec<Datum>,
    /// Its row layout.
    pub layout: RowLayout,
}

#[derive(Default)]
struct Relations {
    by_oid: Map<u32, Relation>,
    by_name: Map<(&'static str, &'static str), u32>,
}

fn relations() -> &'static Relations {
    static ALL: OnceLock<Relations> = OnceLock::new();
    ALL.get_or_init(|| {
        let mut all = Relations::default();
        for paragraph in paragraphs() {
            let (name, relation) = read(&paragraph);
            let oid = relation.table.oid;
            all.by_name.insert(name, oid);
            all.by_oid.insert(oid, relation);
        }
        all
    })
}

/// The lines of each relation.
fn paragraphs() -> Vec<Vec<&'static str>> {
    let mut paragraphs: Vec<Vec<&str>> = Vec::new();
    for line in TEXT.lines() {
        match paragraphs.last_mut() {
            Some(last) if line.starts_with(' ') => last.push(line),
            _ => paragraphs.push(vec![line]),
        }
    }
    paragraphs
}

fn read(lines: &[&'static str]) -> ((&'static str, &'static str), Relation) {
    const FORM: &str = "the list has this form";
    let (head, rest) = lines.split_first().expect(FORM);
    let mut head = head.split(' ');
    let mut word = || head.next().expect(FORM);
    let (schema, name, oid, kind) = (word(), word(), word(), word());
    let is_view = kind == "view";
    let (mut columns, mut defaults) = (Vec::new(), Vec::new());
    for column in rest.iter().flat_map(|line| line.split_whitespace()) {
        let (column, default) =
            column.split_once('=').map_or((column, None), |(a, b)| (a, Some(b)));
        let (column, ty) = column.split_once(':').expect(FORM);
        let (ty, is_nullable) = ty.strip_suffix('?').map_or((ty, is_view), |ty| (ty, true));
        let (ty, modifier) = ty.split_once('(').map_or((ty, None), |(ty, it)| (ty, Some(it)));
        let ty = TypeId::from_name(ty).expect("a type of this release");
        let modifier = modifier.map(|it| it.trim_end_matches(')').parse().expect(FORM));
        let default = default.map(|text| text.replace('~', " "));
        defaults.push(default.map_or(Datum::Null, |text| Cell::read(ty, &text)));
        let typmod = ty.pack_typmod(modifier.as_slice()).expect(FORM);
        columns.push(Column { typmod, not_null: !is_nullable, ..Column::new(column, ty) });
    }
    let oid = oid.parse().expect(FORM);
    let table = Table {
        oid,
        version: VERSION,
        storage_id: oid,
        colocation: NO_COLOCATION,
        schema: schema.to_owned(),
        name: name.to_owned(),
        columns,
        ..Table::default()
    };
    let layout = layout_of(&table);
    ((schema, name), Relation { table: Arc::new(table), is_view, defaults, layout })
}

/// The relation of this OID.
pub fn relation(oid: u32) -> Option<&'static Relation> {
    relations().by_oid.get(&oid)
}

/// The relation of this name.
pub fn named(schema: &str, name: &str) -> Option<&'static Relation> {
    let all = relations();
    all.by_oid.get(all.by_name.get(&(schema, name))?)
}

/// All system relations, in OID order.
pub fn all() -> impl Iterator<Item = &'static Relation> {
    relations().by_oid.values()
}
