//! Fills new storage from a table's rows: a new index, the table under another distribution, the children of a
//! split shard, or the table's copy in a new database.
//!
//! Nobody else can see that storage yet, so it is written without reading or locking it. The first
//! fill yields *runs*, each with sorted rows of one relation in one shard.
//!
//! ```text
//! sorter   sorts keys, and spills them if necessary     entries   sorted index entries as runs
//! copy     a snapshot's rows as runs                    catch_up  later changes as writes
//! expected the entries that stored rows should have
//! ```

mod catch_up;
mod copy;
mod entries;
mod expected;
mod sorter;

use std::borrow::Cow;

use phantom_base::sorted::SortedWriter;
use phantom_base::sync::Arc;
use phantom_base::{Result, Set, mutant};
use phantom_catalog::{Index, Table, layout_of};
use phantom_ir::bound::IndexFormulas;
use phantom_types::Datum;
use phantom_types::codec::row::RowLayout;

pub use catch_up::CatchUp;
pub use copy::{CopyStep, RowCopy};
use entries::duplicated;
pub(crate) use entries::{DrainStep, SortedEntries};
pub use expected::ExpectedEntries;

use crate::entries::Indexes;
use crate::run::SortedRun;

/// The bytes that a replica needs for a row of a run, apart from its key and its value.
const ROW_OVERHEAD_BYTES: usize = 32;

/// The storage to fill for one table.
#[derive(Clone, Debug)]
pub struct Fill {
    /// The table as it is. Only its `read_sets` are read.
    pub source: Arc<Table>,
    /// The table as it will be. If its storage differs, the rows move there.
    pub target: Arc<Table>,
    /// The OIDs of the target's indexes to fill.
    pub indexes: Vec<u32>,
    /// Their expressions and predicates.
    pub formulas: Vec<IndexFormulas>,
}

impl Fill {
    /// The fills of a split. Each index is copied like a table and routed by its own keys, because the entries of a
    /// global index belong to rows of other shards.
    pub fn of_split(old: &Table, new: &Table) -> Vec<Self> {
        let indexes = old.indexes.iter().filter(|index| {
            index.method.has_entries()
                && !(mutant!("split_without_global_entries") && index.is_global(old))
        });
        let relations = indexes.map(|index| (index.relation(old), index.relation(new)));
        let fill = |(source, target): (Table, Table)| Self {
            source: Arc::new(source.narrowed(|set| !new.sets().contains(&set))),
            target: Arc::new(target.narrowed(|set| !old.sets().contains(&set))),
            indexes: Vec::new(),
            formulas: Vec::new(),
        };
        [(old.clone(), new.clone())].into_iter().chain(relations).map(fill).collect()
    }

    /// The fills of a table's copy, which has other OIDs. Rows and entries keep their bytes, so no expression runs.
    pub fn of_copy(original: &Table, copy: &Table) -> Vec<Self> {
        let indexes = original
            .indexes
            .iter()
            .zip(&copy.indexes)
            .filter(|(index, _)| index.method.has_entries());
        let relations = indexes.map(|(old, new)| (old.relation(original), new.relation(copy)));
        let fill = |(source, target): (Table, Table)| Self {
            source: Arc::new(source),
            target: Arc::new(target),
            indexes: Vec::new(),
            formulas: Vec::new(),
        };
        [(original.clone(), copy.clone())].into_iter().chain(relations).map(fill).collect()
    }

    /// Whether the rows move to new storage, or to new shards.
    pub fn moves_rows(&self) -> bool {
        !self.source.shares_storage_with(&self.target)
    }

    /// Whether rows get other keys. Only a row ID can change, because it ends with hash bits.
    fn changes_keys(&self) -> bool {
        self.target.primary_key.is_empty()
            && self.source.storage_id != self.target.storage_id
            && self.source.oid == self.target.oid
    }

    /// The indexes to fill.
    pub fn filled_indexes(&self) -> impl Iterator<Item = &Index> {
        self.target.indexes.iter().filter(|index| self.indexes.contains(&index.oid))
    }
}

/// Collects the rows of one run.
#[derive(Default)]
struct RunWriter {
    pairs: SortedWriter,
    rows: u64,
    /// The size of the rows once a replica has expanded them.
    expanded_bytes: usize,
}

impl RunWriter {
    fn is_empty(&self) -> bool {
        self.rows == 0
    }

    /// Adds a row, unless the run has some and would then exceed `limit_bytes`.
    #[inline]
    fn try_push(&mut self, key: &[u8], value: &[u8], limit_bytes: usize) -> bool {
        let bytes = self.expanded_bytes + ROW_OVERHEAD_BYTES + key.len() + value.len();
        let fits = self.is_empty() || bytes <= limit_bytes;
        if fits {
            (self.rows, self.expanded_bytes) = (self.rows + 1, bytes);
            self.pairs.push(key, value);
        }
        fits
    }

    fn take(&mut self, relation: &Arc<Table>, set: u32) -> SortedRun {
        let Self { mut pairs, rows, .. } = std::mem::take(self);
        SortedRun { relation: Arc::clone(relation), set, rows, pairs: pairs.take() }
    }
}

/// Derives a source row's key in the target, and the values that some indexes read.
struct RowMapping {
    fill: Fill,
    layout: RowLayout,
    /// The positions of the columns that are decoded.
    columns: Set<usize>,
}

impl RowMapping {
    fn new(fill: Fill, indexes: &Indexes) -> Self {
        let sharding = fill.target.hashing().filter(|_| fill.changes_keys());
        let read = indexes.iter().flat_map(|maintained| maintained.index.reads());
        let read = read.chain(sharding.map(|hashing| hashing.column));
        let columns = read.map(|attnum| usize::from(attnum) - 1).collect();
        Self { layout: layout_of(&fill.target), fill, columns }
    }

    /// A row's values. Those that nothing reads are NULL, and without any the list is empty.
    fn values(&self, row: &[u8]) -> Result<Vec<Datum>> {
        if self.columns.is_empty() {
            return Ok(Vec::new());
        }
        let (row, defaults) = (self.layout.open(row)?, self.layout.defaults());
        let mut values = vec![Datum::Null; defaults.len()];
        for at in self.columns.iter().copied() {
            values[at] = row.column(at)?.unwrap_or_else(|| defaults[at].clone());
        }
        Ok(values)
    }

    /// A row's key in the target.
    fn key<'k>(&self, key: &'k [u8], values: &[Datum]) -> Cow<'k, [u8]> {
        let Fill { source, target, .. } = &self.fill;
        if !self.fill.changes_keys() {
            return key.into();
        }
        // In a distributed table, the last two bytes of a row ID are its hash bits.
        let id = key.split_last_chunk::<2>().filter(|_| source.hashing().is_some());
        target.row_id_key(id.map_or(key, |(id, _)| id).to_vec(), values).into()
    }
}

/// The part number under which a `Sorter` keeps a key: its shard in bits 16 to 30, and the position of its
/// relation in the low 16 bits.
#[inline]
fn part_of(relation: &Table, position: usize, key: &[u8]) -> u32 {
    position_of_set(relation, relation.set_of(key)) << 16 | position as u32
}

#[inline]
fn position_of_set(relation: &Table, set: u32) -> u32 {
    relation.sets().position_of(set).expect("a key is routed to a set of its relation")
}

/// The shard and the position that make up a part.
#[inline]
fn split_part(part: u32) -> (u32, usize) {
    (part >> 16 & 0x7FFF, (part & 0xFFFF) as usize)
}
