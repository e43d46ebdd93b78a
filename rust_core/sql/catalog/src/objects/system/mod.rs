//! The descriptors of system relations.
//!
//! Views that derive from other relations are SQL (`views`). `relations.txt` defines the rest: a line with
//! schema, name, OID and kind, then the columns as `name:type`. A `?` after the type makes a table's
//! column nullable. A default value follows `=`, with `~` for a blank. The first line may end with lookup
//! columns, as `kind=column` (`Lookup`), or with `empty` if no object of that kind can exist.
//!
//! Columns and OIDs are those of PostgreSQL 15. An unsupported type is replaced by one with the
//! same text form: a domain's base type, `oid` for `xid`, `text` for `pg_node_tree`.

pub mod numbers;
pub mod rows;
mod views;

use std::sync::OnceLock;

use phantom_base::Map;
use phantom_base::sync::Arc;
use phantom_types::codec::row::RowLayout;
use phantom_types::{Datum, TypeId};

use crate::objects::{Column, Table, View, layout_of};
use rows::Cell;

const TEXT: &str = include_str!("relations.txt");

/// The OID of `pg_locks`.
pub const LOCKS: u32 = 12_073;

/// The colocation set of system relations, whose rows no group stores.
pub const NO_COLOCATION: u32 = 0;
/// The version of all system descriptors. A release that changes a column increments it, so that
/// nodes of different releases reject each other's plans.
const VERSION: u32 = 1;

/// How the value in a column leads to the descriptors from which its rows are generated. Kinds that
/// lead to fewer descriptors come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lookup {
    /// `oid`: the OID of the object, or of a part of it.
    Oid,
    /// `oid?`: the same, but 0 in the rows of other objects.
    OptionalOid,
    /// `name`: the name of the object, or of one of its indexes or constraints.
    Name,
    /// `reference`: like `oid`, for the object itself or one that it depends on.
    Reference,
    /// `schema`: the OID or the name of the object's schema.
    Schema,
}

impl Lookup {
    fn parse(word: &str) -> Option<Self> {
        Some(match word {
            "oid" => Self::Oid,
            "oid?" => Self::OptionalOid,
            "name" => Self::Name,
            "reference" => Self::Reference,
            "schema" => Self::Schema,
            _ => return None,
        })
    }
}

/// A system relation.
pub struct Relation {
    /// Its descriptor.
    pub table: Arc<Table>,
    /// Whether it is a view in PostgreSQL.
    pub is_view: bool,
    /// Whether it is declared to have no rows.
    pub is_empty: bool,
    /// The default value of each column.
    pub defaults: Vec<Datum>,
    /// Its row layout.
    pub layout: RowLayout,
    /// The columns by which rows are found without generating all of them, by position.
    pub lookups: Map<usize, Lookup>,
}

impl Relation {
    fn new(table: Table) -> Self {
        Self {
            is_view: table.is_view(),
            is_empty: false,
            defaults: Vec::new(),
            layout: layout_of(&table),
            lookups: Map::new(),
            table: Arc::new(table),
        }
    }

    /// Whether it only serves other views, and is not listed in `pg_class`.
    pub fn is_internal(&self) -> bool {
        self.table.name.starts_with('_')
    }
}

#[derive(Default)]
struct Relations {
    by_oid: Map<u32, Relation>,
    by_name: Map<(&'static str, &'static str), u32>,
}

impl Relations {
    fn add(&mut self, name: (&'static str, &'static str), relation: Relation) {
        let oid = relation.table.oid;
        assert!(self.by_name.insert(name, oid).is_none(), "{name:?} is defined twice");
        assert!(self.by_oid.insert(oid, relation).is_none(), "two system relations have OID {oid}");
    }

    fn add_view(&mut self, view: &views::Definition) {
        let columns = match view.filtered_relation() {
            Some(other) => self.by_oid[&self.by_name[&(view.schema, other)]].table.columns.clone(),
            None => view.columns().map(|(name, ty)| typed_column(name, ty)).collect(),
        };
        let query = View { text: view.query.to_owned(), tables: Vec::new(), types: Vec::new() };
        let table =
            Table { view: Some(query), ..descriptor(view.schema, view.name, view.oid, columns) };
        self.add((view.schema, view.name), Relation::new(table));
    }
}

fn relations() -> &'static Relations {
    static ALL: OnceLock<Relations> = OnceLock::new();
    ALL.get_or_init(|| {
        let mut all = Relations::default();
        for paragraph in paragraphs() {
            let (name, relation) = read(&paragraph);
            all.add(name, relation);
        }
        views::all().for_each(|view| all.add_view(&view));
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
    const FORM: &str = "the built-in list is well-formed";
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
        let column = Column { not_null: !is_nullable, ..typed_column(column, ty) };
        let default = default.map(|text| text.replace('~', " "));
        defaults.push(default.map_or(Datum::Null, |text| Cell::read(column.ty, &text)));
        columns.push(column);
    }
    let table = descriptor(schema, name, oid.parse().expect(FORM), columns);

    let is_empty = head.clone().eq(["empty"]);
    let lookup = |word: &str| {
        let (kind, column) = word.split_once('=')?;
        Some((usize::from(table.attnum(column)?) - 1, Lookup::parse(kind)?))
    };
    let lookups = head.filter(|_| !is_empty).map(|word| lookup(word).expect(FORM)).collect();
    ((schema, name), Relation { is_view, is_empty, defaults, lookups, ..Relation::new(table) })
}

/// A column whose type is written with its name in `pg_type`, as in `int4`, `varchar(3)` or `text[]`.
fn typed_column(name: &str, written: &str) -> Column {
    let parse = || {
        let mut parts = written.trim_matches(['"', ')']).split('(');
        let ty = parts.next()?;
        let ty = match ty.strip_suffix("[]") {
            Some(element) => TypeId::from_name(element)?.array()?,
            None => TypeId::from_name(ty)?,
        };
        let modifier = parts.next().map(str::parse).transpose().ok()?;
        Some(Column { typmod: ty.pack_typmod(modifier.as_slice()).ok()?, ..Column::new(name, ty) })
    };
    parse().unwrap_or_else(|| panic!("system column {name} has the unknown type {written}"))
}

fn descriptor(schema: &str, name: &str, oid: u32, columns: Vec<Column>) -> Table {
    Table {
        oid,
        version: VERSION,
        storage_id: oid,
        colocation: NO_COLOCATION,
        schema: schema.to_owned(),
        name: name.to_owned(),
        columns,
        ..Table::default()
    }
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
