//! How a table is spread over shards, and which shard holds a key.
//!
//! A shard is a set of its own: set `n` is Raft group `n + 1`. The 16 high bits of a hash choose the shard
//! (`shard_map`). Routing is a pure function of the key:
//!
//! ```text
//! row with a primary key                     the hash of the distribution column inside the key
//! row without one                            the hash bits, which are appended to the hidden row id
//! index with the distribution column         the hash of that column inside the entry's key
//! other index, not unique                    as the row key behind the index columns
//! inverted index                             as the row key behind the position and the item
//! other index, unique (a *global* index)     the hash of the entry's whole key
//! ```
//!
//! So every entry lies in the shard of its row, except those of a global index.
//!
//! A table in a *home* has one shard and no distribution column. Its keys are those of a local table.

mod sets;
mod shard_map;
#[cfg(test)]
mod tests;

use std::ops::Range;

use minicbor::{Decode, Encode};
use phantom_base::cbor::{self, Malformed, Read, ensure};
use phantom_base::sync::Arc;
use phantom_base::{Set, mutant};
use phantom_types::codec::key;
use phantom_types::{Datum, TypeId};

pub use self::sets::Sets;
pub use self::shard_map::{Shard, ShardMap, Split};
use super::{CatalogSnapshot, ForeignKey, Index, Table, Term};
use crate::equality::same_keys;

/// The first set that holds a shard.
pub const FIRST_SHARD_SET: u32 = 2;
/// The most shards of one table.
pub const SHARD_COUNT_MAX: u32 = 256;
/// The id of a shard is its table's OID times this, plus its number.
pub const SHARD_ID_FACTOR: i64 = 1_000;
/// The sets at which a run of shards may begin.
const SHARD_SETS: Range<u32> = FIRST_SHARD_SET..u32::MAX - SHARD_COUNT_MAX;

const HIDDEN_PREFIX: &str = "........pg.rows.";

/// Where the rows of a table are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Distribution {
    /// In the set of its descriptor.
    #[default]
    Local,
    /// The same, marked by `create_reference_table`. Every node has a replica of that set.
    Reference,
    /// A local table with referencing tables in homes. Those lock its rows as they would a reference table's;
    /// users see no difference.
    Proxied,
    /// Spread over shards by the hash of a column, or whole in a home.
    Hash(Sharding),
}

/// The shards of a distributed table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sharding {
    /// The number of the distribution column; 0 in a home.
    pub column: u16,
    /// The shards, of which there are 1 to `SHARD_COUNT_MAX`.
    pub map: ShardMap,
    /// In the relation of an index, which has no columns: how its keys are routed.
    entries: Option<EntryRoute>,
    /// In the descriptor of one relation of a running query: the only sets that it reads, sorted.
    narrowed: Option<Arc<[u32]>>,
}

/// How the entries of an index are routed.
#[derive(Clone, Debug, PartialEq, Eq)]
enum EntryRoute {
    /// By the last of these leading columns.
    Column(Arc<[TypeId]>),
    /// By the hash bits of the hidden row id at the end.
    HiddenId,
    /// By the entry's entire key. The types are those of the index columns.
    Global(Arc<[TypeId]>),
}

impl Sharding {
    /// `count` shards from `first_set` on, by the column of this number.
    pub fn new(column: u16, first_set: u32, count: u32) -> Self {
        Self { column, map: ShardMap::even(first_set, count), entries: None, narrowed: None }
    }

    /// The hash bits of a value of the distribution column.
    pub fn bits_of_value(value: &Datum) -> u16 {
        high_bits(key::hash(value))
    }

    /// The set that holds rows with this value in the distribution column. The value must have the column's
    /// type, or one with the same keys (any integer for an integer).
    pub fn set_of_value(&self, value: &Datum) -> u32 {
        self.map.set_of_bits(Self::bits_of_value(value))
    }

    /// The set that holds rows with this text in the distribution column.
    pub fn set_of_text(&self, text: &str) -> u32 {
        self.set_of_value(&Datum::text(text))
    }
}

impl Distribution {
    /// A whole table in one set.
    pub fn home(set: u32) -> Self {
        Self::Hash(Sharding::new(0, set, 1))
    }

    /// The distribution of the relation that holds the entries of an index.
    pub(super) fn of_index(index: &Index, table: &Table) -> Self {
        let Some(sharding) = table.hashing() else { return table.distribution.clone() };
        let types = index.parts().map(|(key, expression)| {
            expression.map_or_else(|| table.column_type(key.column), |expression| expression.ty)
        });
        let own = index.columns().position(|column| column == sharding.column);
        let (types, own) = match index.method.inverted() {
            Some(_) => (vec![TypeId::INT2, TypeId::BYTEA], None),
            None => (types.collect(), own),
        };
        let types = types.into_iter();
        let route = match own {
            Some(at) => EntryRoute::Column(types.take(at + 1).collect()),
            None if index.is_unique => EntryRoute::Global(types.collect()),
            None if table.primary_key.is_empty() => EntryRoute::HiddenId,
            None => EntryRoute::Column(types.chain(table.routing_types(sharding)).collect()),
        };
        Self::Hash(Sharding { entries: Some(route), ..sharding.clone() })
    }

    fn stored(&self) -> Option<StoredDistribution> {
        Some(match self {
            Self::Local => return None,
            Self::Reference => StoredDistribution::Reference {},
            Self::Proxied => StoredDistribution::Proxied {},
            Self::Hash(Sharding { column: 0, map, .. }) => {
                StoredDistribution::Home(map.sets().first())
            }
            Self::Hash(Sharding { column, map, .. }) => {
                let sets = map.initial_sets();
                let count = sets.end - sets.start;
                if map.is_split() {
                    StoredDistribution::SplitHash(*column, sets.start, count, map.split_fields())
                } else {
                    StoredDistribution::Hash(*column, sets.start, count)
                }
            }
        })
    }

    /// The table checks the column.
    fn of_stored(stored: Option<StoredDistribution>) -> Read<Self> {
        let (column, first_set, count, splits) = match stored {
            None => return Ok(Self::Local),
            Some(StoredDistribution::Reference {}) => return Ok(Self::Reference),
            Some(StoredDistribution::Proxied {}) => return Ok(Self::Proxied),
            Some(StoredDistribution::Home(set)) => {
                return check_home(Some(set)).map(|()| Self::home(set));
            }
            Some(StoredDistribution::Hash(column, first, count)) => (column, first, count, vec![]),
            Some(StoredDistribution::SplitHash(column, first, count, splits)) => {
                (column, first, count, splits)
            }
        };
        let is_valid = (1..=SHARD_COUNT_MAX).contains(&count) && SHARD_SETS.contains(&first_set);
        ensure(column != 0 && is_valid, "invalid sharding")?;

        let even = Sharding::new(column, first_set, count);
        let split = |(parent, first_set, points)| Split { parent, first_set, points };
        let map = even.map.with_splits(splits.into_iter().map(split).collect());
        let map = map.ok_or_else(|| Malformed::message("invalid splits"))?;
        Ok(Self::Hash(Sharding { map, ..even }))
    }
}

impl CatalogSnapshot {
    /// The OID and the set of each schema and database with a home.
    pub fn homes(&self) -> impl Iterator<Item = (u32, u32)> {
        self.find(Term::HasHome).filter_map(|oid| {
            let of_schema = self.namespace_by_oid(oid).and_then(|schema| schema.home);
            Some((oid, of_schema.or_else(|| self.database_by_oid(oid)?.home)?))
        })
    }

    /// Like `homes`, and once more for each other set that has only sequences, or only a database's locks.
    pub fn homes_in_use(&self) -> Vec<(u32, u32)> {
        let mut homes: Vec<_> = self.homes().collect();
        let mut sets: Set<u32> = homes.iter().map(|(_, set)| *set).collect();
        let of_locks = self
            .find(Term::HasHome)
            .filter_map(|oid| Some((oid, self.database_by_oid(oid)?.first_home?)));
        let of_sequences = self
            .tables_with(Term::HomeSequence)
            .filter_map(|sequence| Some((sequence.oid, sequence.home()?)));
        homes.extend(of_locks.chain(of_sequences).filter(|(_, set)| sets.insert(*set)));
        homes
    }

    /// The tables whose shards split together with those of this table, which may be among them.
    pub fn splitting_with<'a>(&'a self, table: &'a Table) -> impl Iterator<Item = &'a Arc<Table>> {
        let hashed_type = |of: &Table| of.hashing().map(|hashing| of.column_type(hashing.column));
        self.tables_with(Term::NotLocal).filter(move |other| {
            other.may_split()
                && other.shard_map() == table.shard_map()
                && hashed_type(other)
                    .zip(hashed_type(table))
                    .is_some_and(|(one, another)| same_keys(one, another))
        })
    }

    /// The home of a schema's new tables and sequences.
    pub fn home_in(&self, schema: &str) -> Option<u32> {
        self.namespace(schema).and_then(|namespace| namespace.home).or(self.database().home)
    }
}

impl Index {
    /// Whether its entries may lie in other shards than their rows: it is unique, the table is distributed, and
    /// the distribution column is none of its key columns.
    pub fn is_global(&self, table: &Table) -> bool {
        let lacks = |sharding: &Sharding| self.columns().all(|column| column != sharding.column);
        self.is_unique && table.hashing().is_some_and(lacks)
    }
}

/// All of these also work on the relation of an index (`Index::relation`).
impl Table {
    /// Whether another version of the table keeps its rows in the same place.
    pub fn shares_storage_with(&self, other: &Self) -> bool {
        self.storage_id == other.storage_id
            && self.colocation == other.colocation
            && self.shard_map() == other.shard_map()
    }

    /// The map of its shards, if it is distributed.
    pub fn shard_map(&self) -> Option<&ShardMap> {
        self.sharding().map(|sharding| &sharding.map)
    }

    /// Whether one of its shards was split.
    pub fn is_split(&self) -> bool {
        self.shard_map().is_some_and(ShardMap::is_split)
    }

    /// Whether its shards can be split. The keys of a search index depend on their count.
    pub fn may_split(&self) -> bool {
        self.hashing().is_some() && (self.search_mapping.is_none() || mutant!("search_index_split"))
    }

    /// The number of its shard in one of its sets.
    pub fn shard_number(&self, set: u32) -> u32 {
        self.shard_map().and_then(|map| map.shard_in(set)).map_or(0, |shard| shard.number)
    }

    /// The id that Citus's views give its shard of this number.
    pub fn shard_id(&self, number: u32) -> i64 {
        i64::from(self.oid) * SHARD_ID_FACTOR + i64::from(number)
    }

    /// Its shards, if it is distributed.
    pub fn sharding(&self) -> Option<&Sharding> {
        match &self.distribution {
            Distribution::Hash(sharding) => Some(sharding),
            Distribution::Local | Distribution::Reference | Distribution::Proxied => None,
        }
    }

    /// Its shards, if it has a distribution column.
    pub fn hashing(&self) -> Option<&Sharding> {
        self.sharding().filter(|sharding| sharding.column != 0)
    }

    /// The set that holds the whole table, if it is in a home.
    pub fn home(&self) -> Option<u32> {
        self.sharding()
            .filter(|sharding| sharding.column == 0)
            .map(|sharding| sharding.map.initial_sets().start)
    }

    /// Whether it is local or in a home, so that none of the rules for shards and reference tables apply.
    pub fn is_plain(&self) -> bool {
        self.hashing().is_none() && !self.is_reference()
    }

    /// Whether its rows are in shards or in a home. Those of a reference table are not.
    pub fn is_distributed(&self) -> bool {
        self.sharding().is_some()
    }

    /// Whether one of its indexes is global.
    pub fn has_global_index(&self) -> bool {
        self.indexes.iter().any(|index| index.is_global(self))
    }

    /// Whether this is the relation of a global index.
    pub fn is_global_index(&self) -> bool {
        self.sharding()
            .is_some_and(|sharding| matches!(sharding.entries, Some(EntryRoute::Global(_))))
    }

    /// Whether each row lies in the shard of its parent under one of its foreign keys.
    pub fn is_colocated_by(&self, key: &ForeignKey, parent: &Self) -> bool {
        if self.home().is_some() {
            return self.home() == parent.home();
        }
        self.hashing().zip(parent.hashing()).is_some_and(|(own, other)| {
            let mut pairs = key.columns.iter().zip(&key.parent_columns);
            own.map == other.map
                && same_keys(self.column_type(own.column), parent.column_type(other.column))
                && pairs.any(|pair| pair == (&own.column, &other.column))
        })
    }

    /// Whether it is a reference table.
    pub fn is_reference(&self) -> bool {
        self.distribution == Distribution::Reference
    }

    /// Whether it is neither distributed nor a reference table.
    pub fn is_local(&self) -> bool {
        matches!(self.distribution, Distribution::Local | Distribution::Proxied)
    }

    /// Whether its children in shards lock its rows by proxy.
    pub fn has_proxies(&self) -> bool {
        matches!(self.distribution, Distribution::Reference | Distribution::Proxied)
    }

    /// The name of the hidden relation that keeps its old storage during a move.
    pub fn hidden_name(&self) -> String {
        format!("{HIDDEN_PREFIX}{}........", self.oid)
    }

    /// If this is such a relation, the OID of the moved one.
    pub fn moved_oid(&self) -> Option<u32> {
        self.name.strip_prefix(HIDDEN_PREFIX)?.trim_end_matches('.').parse().ok()
    }

    /// Whether a foreign key refers to the primary key of this reference table, so that shards lock its
    /// rows by proxy.
    pub fn has_proxies_for(&self, key: &ForeignKey) -> bool {
        self.has_proxies()
            && key.parent_columns.len() == self.primary_key.len()
            && key.parent_columns.iter().all(|column| self.primary_key.contains(column))
    }

    /// The sets that hold its rows.
    #[inline]
    pub fn sets(&self) -> Sets {
        self.shard_map().map_or_else(|| Sets::one(self.colocation), ShardMap::sets)
    }

    /// Whether a query reads this set of it: all of `sets`, unless the descriptor is `narrowed`.
    pub fn reads_set(&self, set: u32) -> bool {
        let narrowed = self.sharding().and_then(|sharding| sharding.narrowed.as_ref());
        narrowed.map_or_else(|| self.sets().contains(&set), |sets| sets.binary_search(&set).is_ok())
    }

    /// The sets that a query reads of it, ascending.
    pub fn read_sets(&self) -> impl Iterator<Item = u32> {
        self.sets().filter(|set| self.reads_set(*set))
    }

    /// A copy for a query that reads only those of its sets for which `is_read` holds. Global indexes
    /// are left out, because their entries lie in other shards than their rows.
    #[must_use]
    pub fn narrowed(&self, is_read: impl Fn(u32) -> bool) -> Self {
        let mut table = self.clone();
        if let Distribution::Hash(sharding) = &mut table.distribution {
            sharding.narrowed = Some(self.read_sets().filter(|set| is_read(*set)).collect());
            table.indexes.retain(|index| !index.is_global(self));
        }
        table
    }

    /// The set that holds a key. Bytes that are no key of it get some set of the table.
    pub fn set_of(&self, key: &[u8]) -> u32 {
        let routed = self.shard_map().zip(self.bits_of_key(key));
        routed.map_or_else(|| self.sets().first(), |(map, bits)| map.set_of_bits(bits))
    }

    /// The hash bits of a key, if the table has a distribution column.
    #[inline]
    pub fn bits_of_key(&self, key: &[u8]) -> Option<u16> {
        let sharding = self.hashing()?;
        let is_hidden = match &sharding.entries {
            None => self.primary_key.is_empty(),
            Some(route) => *route == EntryRoute::HiddenId,
        };
        if is_hidden {
            return Some(key.last_chunk().map_or(0, |bytes| u16::from_be_bytes(*bytes)));
        }
        let column = self.routing_column(sharding, key).and_then(|column| key.get(column));
        Some(high_bits(key::hash_encoded(column.unwrap_or(key))))
    }

    /// The sets that may hold keys from `start`, included, to `end`, not included: one if all of those keys
    /// have the same distribution value, else all.
    pub fn sets_of_span(&self, start: Option<&[u8]>, end: Option<&[u8]>) -> Sets {
        let routed = self.shard_map().zip(self.bits_of_span(start, end));
        routed.map_or_else(|| self.sets(), |(map, bits)| Sets::one(map.set_of_bits(bits)))
    }

    /// The hash bits of all keys of such a span, if they have the same distribution value.
    pub fn bits_of_span(&self, start: Option<&[u8]>, end: Option<&[u8]>) -> Option<u16> {
        let (sharding, start, end) = (self.hashing()?, start?, end?);
        let hashed = match &sharding.entries {
            Some(EntryRoute::Global(types)) => 0..unique_key_len(types, start)?,
            _ => self.routing_column(sharding, start)?,
        };
        let is_within = ends_within(start.get(..hashed.end)?, end);
        is_within.then_some(high_bits(key::hash_encoded(start.get(hashed)?)))
    }

    /// Whether assigning a column may give a row another key.
    pub fn is_key_column(&self, attnum: u16) -> bool {
        self.primary_key.contains(&attnum)
            || self.hashing().is_some_and(|hashing| hashing.column == attnum)
    }

    /// The storage key of a new row of a table without a primary key: its row ID, and the hash bits if the
    /// table is distributed.
    #[inline]
    pub fn row_id_key(&self, mut id: Vec<u8>, row: &[Datum]) -> Vec<u8> {
        if let Some(sharding) = self.hashing() {
            let value = row.get(usize::from(sharding.column) - 1).expect("a row has all columns");
            id.extend(high_bits(key::hash(value)).to_be_bytes());
        }
        id
    }

    /// The storage key of such a row after an update: the same row ID, with the hash bits of the new values.
    #[inline]
    pub fn updated_row_id_key(&self, key: &[u8], row: &[Datum]) -> Vec<u8> {
        let id = key.split_last_chunk::<2>().filter(|_| self.hashing().is_some());
        self.row_id_key(id.map_or(key, |(id, _)| id).to_vec(), row)
    }

    /// Where the distribution column lies in a key, if keys have it and this one is long enough.
    fn routing_column(&self, sharding: &Sharding, key: &[u8]) -> Option<Range<usize>> {
        match &sharding.entries {
            None => last_column(self.routing_types(sharding), key),
            Some(EntryRoute::Column(types)) => last_column(types.iter().copied(), key),
            Some(EntryRoute::HiddenId | EntryRoute::Global(_)) => None,
        }
    }

    /// The types of the primary key's columns, through the distribution column.
    fn routing_types(&self, sharding: &Sharding) -> impl Iterator<Item = TypeId> {
        let at = self.primary_key.iter().position(|column| *column == sharding.column);
        let columns = self.primary_key.iter().take(at.map_or(0, |at| at + 1));
        columns.map(|column| self.column_type(*column))
    }

    fn column_type(&self, attnum: u16) -> TypeId {
        self.column(attnum).expect("a descriptor's keys name its columns").ty
    }
}

/// The home that holds all of these tables, if there is one.
pub fn only_home(tables: &[Arc<Table>]) -> Option<u32> {
    tables.first()?.home().filter(|set| tables.iter().all(|table| table.home() == Some(*set)))
}

/// Checks the home of a decoded object, if it has one.
pub(super) fn check_home(home: Option<u32>) -> Read<()> {
    ensure(home.is_none_or(|set| SHARD_SETS.contains(&set)), "invalid home")
}

/// The stored form of a distribution other than `Local`. A variant without braces would not skip appended fields.
#[derive(Encode, Decode)]
#[cbor(flat)]
enum StoredDistribution {
    #[n(1)]
    Reference {},
    /// The column, the first set and the number of shards.
    #[n(2)]
    Hash(#[n(0)] u16, #[n(1)] u32, #[n(2)] u32),
    #[n(3)]
    Home(#[n(0)] u32),
    /// Like `Hash`, with `ShardMap::split_fields`.
    #[n(4)]
    SplitHash(#[n(0)] u16, #[n(1)] u32, #[n(2)] u32, #[n(3)] Vec<(u32, u32, Vec<u32>)>),
    #[n(5)]
    Proxied {},
}

cbor::converted!(
    Distribution as Option<StoredDistribution>,
    Distribution::stored,
    Distribution::of_stored
);

fn high_bits(hash: u64) -> u16 {
    (hash >> 48) as u16
}

/// Where the last of a key's leading columns lies.
fn last_column(types: impl Iterator<Item = TypeId>, key: &[u8]) -> Option<Range<usize>> {
    let mut last: Option<Range<usize>> = None;
    for ty in types {
        let start = last.map_or(0, |last| last.end);
        last = Some(start..start + key::column_len(ty, key.get(start..)?)?);
    }
    last
}

/// The length of the index columns in a key of a unique index. `None` with a NULL, since a row key may follow.
fn unique_key_len(types: &[TypeId], key: &[u8]) -> Option<usize> {
    types.iter().try_fold(0, |start, ty| {
        let end = start + key::column_len(*ty, key.get(start..)?)?;
        (!key::is_null(key.get(start..end)?)).then_some(end)
    })
}

/// Whether `end` is at most the first key after all that begin with `prefix`.
fn ends_within(prefix: &[u8], end: &[u8]) -> bool {
    let Some(last) = prefix.iter().rposition(|byte| *byte != 0xFF) else { return true };
    let (kept, raised) = prefix.split_at(last);
    let after = kept.iter().copied().chain(raised.first().map(|byte| byte + 1));
    end.iter().copied().le(after)
}
