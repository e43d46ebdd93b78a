//! Partitions in descriptors. A partitioned table has a key and no rows; a partition is a table with a bound.
//!
//! Columns, constraints and triggers of a partition correspond to its parent's by name, and indexes by definition.

use minicbor::data::Type;
use minicbor::decode::Error as DecodeError;
use minicbor::encode::{Error as EncodeError, Write};
use minicbor::{Decode, Decoder, Encode, Encoder};
use phantom_base::cbor::array_length;
use phantom_base::sync::Arc;
use phantom_types::{Datum, NO_TYPMOD, TypeId, format};

use super::codec::skip;
use super::{CatalogSnapshot, ForeignKey, Hint, Index, KeyExpression, Table};

/// How rows are assigned to partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strategy {
    /// PARTITION BY RANGE.
    Range,
    /// PARTITION BY LIST.
    List,
    /// PARTITION BY HASH.
    Hash,
}

impl Strategy {
    pub(super) const ALL: [Self; 3] = [Self::Range, Self::List, Self::Hash];

    /// Its keyword, in lower case.
    pub fn name(self) -> &'static str {
        match self {
            Self::Range => "range",
            Self::List => "list",
            Self::Hash => "hash",
        }
    }
}

/// The key and the partitions of a partitioned table.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Partitioning {
    /// The strategy.
    #[n(0)]
    pub strategy: Strategy,
    /// The parts of the key. The formula of a plain column is only its reference.
    #[n(1)]
    pub keys: Vec<KeyExpression>,
    /// The OIDs of its direct partitions.
    #[n(2)]
    pub partitions: Vec<u32>,
}

/// The place of a partition in its parent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// The parent's OID.
    pub parent: u32,
    /// The keys that it holds.
    pub bound: PartitionBound,
}

/// FOR VALUES.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PartitionBound {
    /// All keys that no other partition holds.
    Default,
    /// IN.
    List(Vec<BoundValue>),
    /// FROM and TO.
    Range(Vec<BoundValue>, Vec<BoundValue>),
    /// MODULUS and REMAINDER.
    Hash(u32, u32),
}

/// A value in a bound.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BoundValue {
    /// MINVALUE.
    Min,
    /// MAXVALUE.
    Max,
    /// NULL.
    Null,
    /// A value in PostgreSQL's binary format.
    Binary(Vec<u8>),
}

impl BoundValue {
    /// The value, given the type of its key; NULL for MINVALUE and MAXVALUE.
    pub fn datum(&self, ty: TypeId) -> Datum {
        let Self::Binary(bytes) = self else { return Datum::Null };
        format::read_binary(ty, NO_TYPMOD, bytes, 1)
            .expect("the type of a partition key never changes")
    }
}

// The CBOR type tells the variants apart, which a derived codec cannot do.
impl<C> Encode<C> for BoundValue {
    fn encode<W: Write>(
        &self,
        out: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), EncodeError<W::Error>> {
        match self {
            Self::Min | Self::Max => out.bool(*self == Self::Max),
            Self::Null => out.null(),
            Self::Binary(bytes) => out.bytes(bytes),
        }
        .map(drop)
    }
}

impl<C> Decode<'_, C> for BoundValue {
    fn decode(input: &mut Decoder<'_>, _: &mut C) -> Result<Self, DecodeError> {
        match input.datatype()? {
            Type::Bool => Ok(if input.bool()? { Self::Max } else { Self::Min }),
            Type::Null => input.null().map(|()| Self::Null),
            _ => Ok(Self::Binary(input.bytes()?.to_vec())),
        }
    }
}

impl KeyExpression {
    /// The column's number, if this part of a partition key is a plain column.
    pub fn column(&self) -> Option<u16> {
        self.formula.text.strip_prefix('$')?.parse().ok()
    }
}

// [parent, kind, the fields of the bound..]. A derived codec would nest the bound, and number its kinds.
impl<C> Encode<C> for Partition {
    fn encode<W: Write>(
        &self,
        out: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), EncodeError<W::Error>> {
        let parent = self.parent;
        match &self.bound {
            PartitionBound::Default => out.encode((parent, "default")),
            PartitionBound::Hash(modulus, rest) => out.encode((parent, "hash", modulus, rest)),
            PartitionBound::List(values) => out.encode((parent, "list", values)),
            PartitionBound::Range(from, to) => out.encode((parent, "range", from, to)),
        }
        .map(drop)
    }
}

impl<C> Decode<'_, C> for Partition {
    fn decode(input: &mut Decoder<'_>, _: &mut C) -> Result<Self, DecodeError> {
        let (fields, parent) = (array_length(input)?, input.u32()?);
        let (bound, known) = match input.str()? {
            "default" => (PartitionBound::Default, 2),
            "hash" => (PartitionBound::Hash(input.u32()?, input.u32()?), 4),
            "list" => (PartitionBound::List(input.decode()?), 3),
            "range" => (PartitionBound::Range(input.decode()?, input.decode()?), 4),
            _ => return Err(DecodeError::message("unknown kind of partition bound")),
        };
        skip(input, fields.saturating_sub(known)).map(|()| Self { parent, bound })
    }
}

impl Table {
    /// The number of the column that has the name of a column of `other`.
    pub fn column_like(&self, other: &Self, attnum: u16) -> Option<u16> {
        self.attnum(&other.column(attnum)?.name)
    }

    /// Whether one of its indexes, by its number in hints, waits for ALTER INDEX .. ATTACH PARTITION from `other`.
    fn awaits(&self, index: u32, other: &Self) -> bool {
        !self.hints.is_empty() && self.hint((index, 0), &Hint::unattached(other.oid)).is_some()
    }

    /// The index that has the definition of an index of `other`. Equal indexes pair up in order.
    pub fn index_like(&self, other: &Self, index: &Index) -> Option<&Index> {
        let definition = |table: &Self, index: &Index| {
            let columns = index.columns().chain(index.included.iter().copied());
            let names: Vec<_> =
                columns.map(|at| table.column(at).map(|column| column.name.clone())).collect();
            let formulas: Vec<_> =
                index.formulas().map(|formula| formula.text(table, false)).collect();
            (
                names,
                formulas,
                index.keys.iter().map(|key| (key.collation, key.pattern_class)).collect::<Vec<_>>(),
                index.method.clone(),
                index.is_unique,
                index.is_constraint,
                index.nulls_are_equal,
                index.deferrable,
                index.exclusion.clone(),
            )
        };
        let wanted = definition(other, index);
        let position = other
            .indexes
            .iter()
            .filter(|candidate| {
                definition(other, candidate) == wanted && !other.awaits(candidate.oid, self)
            })
            .position(|candidate| candidate.oid == index.oid)?;
        self.indexes
            .iter()
            .filter(|candidate| {
                definition(self, candidate) == wanted && !self.awaits(candidate.oid, other)
            })
            .nth(position)
    }

    /// The foreign key that has the definition of one of `other`. Equal keys pair up by name, or else in order.
    pub fn foreign_key_like(&self, other: &Self, key: &ForeignKey) -> Option<&ForeignKey> {
        let definition = |table: &Self, key: &ForeignKey| {
            let columns = key.columns.iter().chain(&key.set_columns);
            let names: Vec<_> =
                columns.map(|at| table.column(*at).map(|column| column.name.clone())).collect();
            (
                names,
                key.parent,
                key.parent_columns.clone(),
                key.on_delete,
                key.on_update,
                key.deferral,
                key.is_full,
            )
        };
        let wanted = definition(other, key);
        let own = || self.declared_keys().filter(|candidate| definition(self, candidate) == wanted);
        let others =
            || other.declared_keys().filter(|candidate| definition(other, candidate) == wanted);
        own().find(|candidate| candidate.name == key.name).or_else(|| {
            let position = others()
                .filter(|candidate| own().all(|own| own.name != candidate.name))
                .position(|candidate| candidate.name == key.name)?;
            own()
                .filter(|candidate| others().all(|other| other.name != candidate.name))
                .nth(position)
        })
    }

    /// Whether both tables have a primary key, and it has the same columns.
    pub fn has_key_like(&self, other: &Self) -> bool {
        let columns = other.primary_key.iter().map(|attnum| self.column_like(other, *attnum));
        !self.primary_key.is_empty()
            && columns.eq(self.primary_key.iter().copied().map(Some))
            && !self.awaits(Hint::PRIMARY_KEY, other)
            && !other.awaits(Hint::PRIMARY_KEY, self)
    }

    /// The name of the index or constraint that corresponds to a named one of `other`.
    pub fn name_like<'t>(&'t self, other: &Self, name: &'t str) -> Option<&'t str> {
        match other.indexes.iter().find(|index| index.name == name) {
            Some(index) => self.index_like(other, index).map(|index| index.name.as_str()),
            None if other.primary_key_name == name => {
                self.has_key_like(other).then_some(&self.primary_key_name)
            }
            None if let Some(key) = other.foreign_keys.iter().find(|key| key.name == name) => {
                self.foreign_key_like(other, key).map(|key| key.name.as_str())
            }
            None => [self, other]
                .iter()
                .all(|table| table.checks.iter().any(|check| check.name == name))
                .then_some(name),
        }
    }
}

impl CatalogSnapshot {
    /// Whether all partitions of a table have one of its indexes.
    pub fn is_index_complete(&self, table: &Table, index: &str) -> bool {
        self.partitions(table).iter().all(|partition| {
            partition
                .name_like(table, index)
                .is_some_and(|own| self.is_index_complete(partition, own))
        })
    }

    /// The table of which this one is a partition.
    pub fn parent_of(&self, table: &Table) -> Option<&Arc<Table>> {
        self.table_by_oid(table.partition.as_ref()?.parent)
    }

    /// A table's parent, the parent of that, and so on.
    pub fn ancestors(&self, table: &Table) -> impl Iterator<Item = &Arc<Table>> + use<'_> {
        std::iter::successors(self.parent_of(table), |ancestor| self.parent_of(ancestor))
    }

    /// The direct partitions of a table.
    pub fn partitions(&self, table: &Table) -> Vec<&Arc<Table>> {
        table
            .partitioning
            .iter()
            .flat_map(|partitioning| &partitioning.partitions)
            .filter_map(|oid| self.table_by_oid(*oid))
            .collect()
    }

    /// A table and its partitions at all levels, each after its parent.
    pub fn partition_tree<'c>(&'c self, table: &'c Arc<Table>) -> Vec<&'c Arc<Table>> {
        let (mut all, mut next) = (vec![table], 0);
        while let Some(table) = all.get(next).copied() {
            all.extend(self.partitions(table));
            next += 1;
        }
        all
    }
}
