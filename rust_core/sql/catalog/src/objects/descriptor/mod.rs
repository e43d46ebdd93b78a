//! A table's descriptor, which is stored as a catalog row, and its CBOR form.
//!
//! The form is an array that begins with a format number. Each format appends fields to those of
//! the one before, and a node skips fields that it does not know. Python reads the same bytes
//! (`phantomdb/control/catalog/descriptors.py`).

mod column;
mod hints;
mod hnsw;
mod method;
mod prefixes;
mod statistics_object;

use std::sync::Arc;

use minicbor::encode::Write;
use minicbor::{Decode, Decoder, Encode, Encoder};
use phantom_base::cbor::{self, Malformed, Read, Written, ensure, field};
use phantom_base::{Error, Set, sqlstate};
use phantom_types::codec::row::RowLayout;
use phantom_types::{STORED_TYPE_SCHEMA, TypeId};

use super::codec::{Header, read_format, read_kind};
use super::{
    Access, Check, Comment, Distribution, ForeignKey, Index, Inheritance, Partition, Partitioning,
    Policy, RowSecurity, Sequence, Trigger, View,
};
pub use column::{Column, ColumnDefault, Identity};
pub use hints::Hint;
pub use hnsw::Hnsw;
pub use method::{Inverted, Kind as InvertedKind, Method, NamedClass, class_refuses};
pub use prefixes::KeyPrefixes;
pub use statistics_object::StatisticsObject;

/// The format that is written. It is also the newest that the previous release reads.
const FORMAT: u32 = 14;
/// The fewest fields of each format, from 1 on. `docs/internals/formats.md` lists what each adds.
const FIELDS_MIN: [u64; FORMAT as usize] = [11, 16, 16, 20, 21, 22, 22, 24, 24, 25, 27, 28, 29, 30];

/// The kind tag of a table's descriptor.
const TABLE: u8 = 0;
/// The kind tag that release 0.1 left on dropped tables. No schema key has their version, so they
/// are never used.
const DROPPED: u8 = 1;
const SEQUENCE: u8 = 2;
const VIEW: u8 = 4;

/// The OIDs of the enum types that a stored expression references.
pub fn types_in(text: &str) -> impl Iterator<Item = u32> {
    let mut pieces = text.split(STORED_TYPE_SCHEMA);
    pieces.next();
    pieces.filter_map(|piece| piece.strip_prefix(".\"")?.split('"').next()?.parse().ok())
}

/// A table, or a sequence. Column numbers (`attnum`) are 1-based positions in `columns`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Table {
    /// Its OID; never reused.
    #[n(1)]
    pub oid: u32,
    /// Incremented by each change. A write batch names the version that it was bound to.
    #[n(2)]
    pub version: u32,
    /// The relation number in its data keys. It is separate from the OID, because TRUNCATE changes
    /// it.
    #[n(3)]
    pub storage_id: u32,
    /// The set of its descriptor and first schema key, and of its rows unless it is distributed.
    #[n(4)]
    pub colocation: u32,
    /// The schema that it is in.
    #[n(6)]
    pub schema: String,
    /// Its name.
    #[n(7)]
    pub name: String,
    /// Its columns in order.
    #[cbor(n(8), with = "field")]
    pub columns: Vec<Column>,
    /// Column numbers of the primary key in key order; empty: a hidden row id is the key.
    #[n(9)]
    pub primary_key: Vec<u16>,
    /// The name of the primary key's constraint; empty without one.
    #[n(10)]
    pub primary_key_name: String,
    /// Set if this is a sequence, which has no columns.
    #[cbor(n(11), with = "field")]
    pub sequence: Option<Sequence>,
    /// Its indexes other than the primary key.
    #[cbor(n(12), with = "field", default)]
    pub indexes: Vec<Index>,
    /// Its CHECK constraints.
    #[cbor(n(13), with = "field", default)]
    pub checks: Vec<Check>,
    /// Its foreign keys.
    #[cbor(n(14), with = "field", default)]
    pub foreign_keys: Vec<ForeignKey>,
    /// The distinct OIDs of the tables with foreign keys to this one, possibly including itself.
    #[cbor(n(15), default)]
    pub referenced_by: Vec<u32>,
    /// The comments on the table and its parts.
    #[cbor(n(16), default)]
    pub comments: Vec<Comment>,
    /// The query of a view or a materialized view.
    #[n(17)]
    pub view: Option<View>,
    /// Its owner and grants.
    #[cbor(n(18), encode_with = "encode_access", decode_with = "decode_access", default)]
    pub access: Access,
    /// Whether its rows are spread over shards.
    #[cbor(n(19), with = "field", default)]
    pub distribution: Distribution,
    /// The keys of the Redis protocol that are bound to its rows.
    #[cbor(n(20), with = "field", default)]
    pub prefixes: KeyPrefixes,
    /// The option `phantom.search_mapping`: JSON that defines the search index of its rows.
    #[cbor(n(21), with = "field")]
    pub search_mapping: Option<Arc<str>>,
    /// The hints on the table, its columns and its indexes.
    #[cbor(n(22), default)]
    pub hints: Vec<Hint>,
    /// Its triggers, sorted by name.
    #[cbor(n(23), with = "field", default)]
    pub triggers: Vec<Trigger>,
    /// Its row security.
    #[cbor(n(24), default)]
    pub security: RowSecurity,
    /// Set if it is partitioned.
    #[n(25)]
    pub partitioning: Option<Partitioning>,
    /// Set if it is a partition.
    #[n(26)]
    pub partition: Option<Partition>,
    /// Set if it is a materialized view: whether it has been filled.
    #[n(27)]
    pub is_populated: Option<bool>,
    /// Its parents and children.
    #[cbor(n(28), default)]
    pub inheritance: Inheritance,
    /// Its statistics objects.
    #[cbor(n(29), default)]
    pub statistics: Vec<StatisticsObject>,
}

impl Table {
    /// The SQL word for its kind, such as "table".
    pub fn kind(&self) -> &'static str {
        match (&self.sequence, &self.view) {
            (Some(_), _) => "sequence",
            (_, Some(_)) if self.is_materialized() => "materialized view",
            (_, Some(_)) => "view",
            _ => "table",
        }
    }

    /// Whether it is a plain view, which has columns but no rows.
    pub fn is_view(&self) -> bool {
        self.view.is_some() && !self.is_materialized()
    }

    /// Whether it is a materialized view.
    pub fn is_materialized(&self) -> bool {
        self.is_populated.is_some()
    }

    /// Whether it is partitioned, or a partition.
    pub fn is_in_partition_tree(&self) -> bool {
        self.partitioning.is_some() || self.partition.is_some()
    }

    /// The queries of its view and of its policies.
    pub fn stored_queries(&self) -> impl Iterator<Item = &View> {
        self.view.iter().chain(self.security.policies.iter().flat_map(Policy::queries))
    }

    /// The column of a 1-based number.
    #[inline]
    pub fn column(&self, attnum: u16) -> Option<&Column> {
        self.columns.get(usize::from(attnum).checked_sub(1)?)
    }

    /// The 1-based number of a named column.
    pub fn attnum(&self, name: &str) -> Option<u16> {
        let is_it = |column: &Column| column.name == name && !column.is_dropped;
        let at = self.columns.iter().position(is_it)?;
        u16::try_from(at + 1).ok()
    }

    /// The user-defined types that it depends on through its columns, its stored expressions or its view.
    pub fn user_types(&self) -> Set<u32> {
        let columns = self.columns.iter().filter(|column| !column.is_dropped);
        let of_columns = columns
            .flat_map(|column| [column.ty, column.declared_type()])
            .filter_map(|ty| Some(ty.user_type()?.0));
        let of_view = self.stored_queries().flat_map(|view| &view.types).map(|ty| ty.oid);
        of_columns
            .chain(self.stored_expressions().flat_map(types_in))
            .chain(of_view)
            .chain(self.of_type())
            .collect()
    }

    /// Its CBOR form.
    pub fn encode(&self) -> Vec<u8> {
        let header = Header {
            format: FORMAT,
            oid: self.oid,
            version: self.version,
            storage_id: self.storage_id,
            colocation: self.colocation,
            kind: self.kind_tag(),
            schema: &self.schema,
            name: &self.name,
        };
        header.over(&cbor::encode(self), u64::MAX)
    }

    fn kind_tag(&self) -> u8 {
        match (&self.sequence, &self.view) {
            (Some(_), _) => SEQUENCE,
            (_, Some(_)) => VIEW,
            _ => TABLE,
        }
    }

    /// Whether it has an expression index or a partial index.
    pub fn has_formulas(&self) -> bool {
        !self.indexes.iter().all(Index::is_plain)
    }

    /// Reads the CBOR form.
    ///
    /// # Errors
    /// `0A000` for a newer format, `XX001` for bytes that are not a descriptor.
    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        let damaged = |error| {
            let message = format!("table descriptor does not decode: {error}");
            Error::new(sqlstate::DATA_CORRUPTED, message)
        };
        let (fields, format) = read_format(bytes).map_err(damaged)?;
        if format > FORMAT {
            let what = format!("table descriptor of format {format} (this release reads {FORMAT})");
            return Err(Error::unsupported(what));
        }
        Self::read(bytes, fields, format).map_err(damaged)
    }

    fn read(bytes: &[u8], fields: u64, format: u32) -> Read<Self> {
        let fields_min = FIELDS_MIN[format.saturating_sub(1) as usize];
        ensure(fields >= fields_min, "table has too few fields")?;
        let mut table: Self = minicbor::decode(bytes)?;
        table.triggers.sort_by(|one, other| one.name.cmp(&other.name));

        // Only a view has a query, and the kind must agree with the fields.
        let kind = match read_kind(bytes)? {
            DROPPED => TABLE,
            kind => kind,
        };
        table.view.take_if(|_| kind != VIEW);
        if kind != table.kind_tag() {
            return Err(Malformed::message(format!("invalid table of kind {kind}")));
        }
        table.check_columns()?;
        Ok(table)
    }

    /// Checks that the columns exist that its parts name.
    fn check_columns(&self) -> Read<()> {
        let exists = |column: u16| self.column(column).is_some();
        ensure(self.primary_key.iter().copied().all(exists), "primary key names a missing column")?;

        let of_checks = self.checks.iter().flat_map(Check::columns);
        let of_indexes =
            self.indexes.iter().flat_map(|index| [index.reads(), index.included.clone()].concat());
        let of_keys = self.foreign_keys.iter().flat_map(|key| &key.columns).copied();
        let mut of_constraints = of_indexes.chain(of_keys).chain(of_checks);
        ensure(of_constraints.all(exists), "a constraint names a missing column")?;

        let mut of_triggers = self.triggers.iter().flat_map(Trigger::column_numbers);
        ensure(of_triggers.all(exists), "a trigger names a missing column")?;

        let is_in_key = |column| self.primary_key.is_empty() || self.primary_key.contains(&column);
        let hashed = self.sharding().map(|sharding| sharding.column).filter(|column| *column != 0);
        ensure(hashed.is_none_or(|column| exists(column) && is_in_key(column)), "invalid sharding")
    }
}

/// The default access is stored as null.
fn encode_access<C, W: Write>(access: &Access, out: &mut Encoder<W>, _: &mut C) -> Written<W> {
    out.encode((*access != Access::default()).then_some(access))?.ok()
}

fn decode_access<C>(input: &mut Decoder<'_>, _: &mut C) -> Read<Access> {
    input.decode().map(Option::unwrap_or_default)
}

/// The row layout of a table.
pub fn layout_of(table: &Table) -> RowLayout {
    let types: Vec<TypeId> = table.columns.iter().map(|column| column.ty).collect();
    RowLayout::new(&types).with_defaults(table.columns.iter().map(Column::missing_value).collect())
}

#[cfg(test)]
pub(crate) mod tests;
