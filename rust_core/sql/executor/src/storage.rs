//! The interface between the executor and the node: the rows that a query reads, and the writes and
//! locks that it returns.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Set, Timestamp};
use phantom_catalog::Table;
use phantom_ir::bound::{LockStrength, WaitPolicy};
use phantom_optimizer::path::Place;
use phantom_types::{Batch, TypeId};

use crate::report::PlanReport;

/// One snapshot of the rows of a group's tables. Keys are encoded key columns, without the table.
pub trait Storage: Send + Sync {
    /// The row of a key, waiting for a disk if need be.
    fn get(&self, table: &Table, key: &[u8]) -> Result<Option<StoredRow>>;

    /// Passes the row of a key to `take`, if there is one. Unlike `get`, it need not copy the row.
    fn visit(
        &self,
        table: &Table,
        key: &[u8],
        take: &mut dyn FnMut(&ScannedRow<'_>),
    ) -> Result<()> {
        if let Some(row) = self.get(table, key)? {
            take(&ScannedRow { key, bytes: &row.bytes, version: row.version });
        }
        Ok(())
    }

    /// The newest state, if this is a snapshot of the past. Uniqueness and references must be
    /// checked against it.
    fn newest(&self) -> Option<&dyn Storage> {
        None
    }

    /// Set if these rows are a statement's view, which may lack later changes.
    fn since_view(&self) -> Option<SinceView<'_>> {
        None
    }

    /// The row of a key, if it can be read without waiting for a disk.
    fn get_cached(&self, table: &Table, key: &[u8]) -> Result<Fetch>;

    /// For DO NOTHING: whether another transaction may have been deleting a key when the statement began. A
    /// lock on the empty key stands for all keys of a large transaction that are not listed singly.
    fn may_be_removed(&self, table: &Table, key: &[u8]) -> bool {
        [key, &[]].iter().any(|key| self.is_taken(table, key, LockStrength::KeyShare))
    }

    /// Whether another transaction held a conflicting lock on a row when the statement began.
    fn is_taken(&self, _table: &Table, _key: &[u8], _strength: LockStrength) -> bool {
        false
    }

    /// Whether each key that is read can cause a serialization failure, so that no read should pass other rows.
    fn records_reads(&self) -> bool {
        false
    }

    /// Whether the snapshot is at least as new as a table's descriptor. An older one lacks the
    /// entries of later indexes.
    fn is_as_new_as(&self, _table: &Table) -> Result<bool> {
        Ok(true)
    }

    /// The keys that the transaction has written in a table so far; `None` if they are not all
    /// known.
    fn written(&self, _table: &Table) -> Option<Vec<Vec<u8>>> {
        Some(Vec::new())
    }

    /// The row of a key before the transaction wrote it. Only for keys that `written` returns.
    fn before(&self, table: &Table, key: &[u8]) -> Result<Option<StoredRow>> {
        self.get(table, key)
    }

    /// Whether the transaction itself has written a version.
    fn is_own(&self, _version: Timestamp) -> bool {
        false
    }

    /// The approximate stored size of a span, including old versions.
    fn size_bytes(&self, _table: &Table, _span: KeySpan<'_>) -> Result<u64> {
        Ok(0)
    }

    /// Sorted keys that split a span into at most `pieces` parts of about equal size; empty if that
    /// is unknown.
    fn keys_between(
        &self,
        _table: &Table,
        _span: KeySpan<'_>,
        _pieces: usize,
    ) -> Result<Vec<Vec<u8>>> {
        Ok(Vec::new())
    }

    /// All rows from `start`, included, to `end`, not included; `None` is unbounded. In key order.
    fn scan(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>>;

    /// Whether reads are local and wait for the disk, so that it pays to compute keys just for `prefetch`.
    fn is_disk_bound(&self) -> bool {
        false
    }

    /// Announces that these places will be read in turn, so that the disk or remote shards can answer together.
    fn prefetch(&self, _table: &Table, _places: &[Place]) -> Result<()> {
        Ok(())
    }

    /// The same rows in any order, which may be cheaper.
    fn scan_unordered(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        self.scan(table, start, end)
    }

    /// Some rows of a span: at least one, unless it has none.
    fn scan_some(&self, table: &Table, (start, end): KeySpan<'_>) -> Result<Box<dyn RowSource>> {
        self.scan(table, start, end)
    }

    /// Searches an `hnsw` index. `None` if the index cannot serve this snapshot, as while it is being built.
    fn nearest(&self, _table: &Table, _search: VectorSearch<'_>) -> Option<Neighbours> {
        None
    }

    /// The connection to the other parts of a distributed plan, if the query is a part of one.
    fn exchange(&self) -> Option<&dyn Exchange> {
        None
    }

    /// Like `scan`, in descending key order.
    fn scan_back(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>>;
}

/// The states that a write needs beside its statement's view.
#[derive(Clone, Copy)]
pub struct SinceView<'a> {
    /// The same snapshot with all writes of the transaction, if the view lacks some.
    pub current: Option<&'a dyn Storage>,
    /// The OIDs of the tables that the statement's routines and triggers have written.
    pub written_by_routines: &'a Set<u32>,
    /// Whether a foreign key may reference a parent that was committed after the view.
    pub sees_newer_parents: bool,
}

/// Rows from one key, included, to another, not included; `None` is unbounded.
pub type KeySpan<'a> = (Option<&'a [u8]>, Option<&'a [u8]>);

/// A row as it is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredRow {
    /// Its bytes, in the row codec.
    pub bytes: Vec<u8>,
    /// When it was written.
    pub version: Timestamp,
}

/// The answer of a look-up that must not wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fetch {
    /// The row, or `None` if there is none.
    Found(Option<StoredRow>),
    /// The lookup needs a disk read, and must be repeated where waiting is allowed.
    WouldWait,
}

/// A scan.
pub trait RowSource: Send {
    /// The next row.
    fn next(&mut self) -> Result<Option<ScannedRow<'_>>>;

    /// The deleted keys and other versions that it has stepped over.
    fn skipped(&self) -> u64 {
        0
    }

    /// Passes rows to `take` until it returns false. Returns whether the rows ended first.
    ///
    /// This is faster than `next`, whose result each layer of sources copies.
    fn visit(&mut self, take: &mut dyn FnMut(&ScannedRow<'_>) -> bool) -> Result<bool> {
        while let Some(row) = self.next()? {
            if !take(&row) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// A row that a scan returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScannedRow<'a> {
    /// Its encoded key columns.
    pub key: &'a [u8],
    /// Its bytes, in the row codec.
    pub bytes: &'a [u8],
    /// When it was written.
    pub version: Timestamp,
}

/// A write that a statement requests.
#[derive(Clone, Debug)]
pub struct RowWrite {
    /// The table, or the relation of an index.
    pub table: Arc<Table>,
    /// The encoded key columns.
    pub key: Vec<u8>,
    /// The new row; `None` removes it.
    pub row: Option<Vec<u8>>,
    /// The state of the key when the statement read it.
    pub seen: Seen,
}

impl RowWrite {
    /// The approximate overhead of a write, apart from its key and its row.
    pub const OWN_BYTES: usize = 64;

    /// Its size, including that overhead.
    pub fn size_bytes(&self) -> usize {
        Self::OWN_BYTES + self.key.len() + self.row.as_ref().map_or(0, Vec::len)
    }
}

/// A row lock that a statement requests.
#[derive(Clone, Debug)]
pub struct LockedRow {
    /// The table.
    pub table: Arc<Table>,
    /// The encoded key columns.
    pub key: Arc<[u8]>,
    /// The version that the statement read; `None` if the row only has to exist.
    pub version: Option<Timestamp>,
    /// The lock mode.
    pub strength: LockStrength,
    /// The action if another transaction holds the lock.
    pub taken: WaitPolicy,
}

/// The state of a key when the statement that writes it read it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Seen {
    /// No row.
    Nothing,
    /// A row of this version.
    Version(Timestamp),
    /// The key was not read. It is protected by a row that the statement also writes, as for a
    /// non-unique index entry.
    Covered,
}

/// A search of an `hnsw` index.
#[derive(Clone, Copy)]
pub struct VectorSearch<'a> {
    /// The storage id of the index.
    pub index: u32,
    /// The vector whose neighbours are wanted.
    pub vector: &'a [f32],
    /// The number of wanted neighbours.
    pub count: usize,
    /// If present, only the rows with these sorted keys are ranked, exactly.
    pub among: Option<&'a [Vec<u8>]>,
}

/// The result of a `VectorSearch`.
#[derive(Debug, Default)]
pub struct Neighbours {
    /// The keys of the nearest rows, by an ascending measure of their distance. No such key is in `changed`.
    pub ranked: Vec<(f32, Vec<u8>)>,
    /// The keys whose rows may differ between the index and the snapshot.
    pub changed: Vec<Vec<u8>>,
    /// Whether a search for more neighbours may find more.
    pub has_more: bool,
    /// The number of rows in the index.
    pub rows: usize,
}

impl Neighbours {
    /// Adds the result of another shard, and keeps the `count` nearest.
    pub fn merge(&mut self, other: Self, count: usize) {
        self.ranked.extend(other.ranked);
        self.ranked.sort_by(|a, b| a.0.total_cmp(&b.0));
        self.has_more |= other.has_more || self.ranked.len() > count;
        self.ranked.truncate(count);
        self.changed.extend(other.changed);
        self.rows += other.rows;
    }
}

/// A query's connection to the other parts of its distributed plan.
pub trait Exchange: Send + Sync {
    /// Takes the next rows of a fragment, whose columns have these types.
    ///
    /// # Errors
    /// The error with which one of the fragment's tasks has ended.
    fn take(&self, fragment: u16, types: &[TypeId]) -> Result<Gathered>;

    /// Whether the last `take` found no rows, and nothing has arrived since.
    fn is_starved(&self) -> bool;

    /// Describes the distributed plan for EXPLAIN.
    fn report(&self) -> PlanReport;

    /// Takes the plan of a task that ran under EXPLAIN ANALYZE, formatted and with its measurements.
    fn keep_task_plan(&self, lines: Vec<String>);
}

/// The result of `Exchange::take`.
pub enum Gathered {
    /// At least one row.
    Rows(Batch),
    /// No rows have arrived yet.
    Pending,
    /// All tasks have ended.
    End,
}

/// The storage of a query that reads no stored row.
pub struct NoStorage;

impl Storage for NoStorage {
    fn get(&self, table: &Table, _key: &[u8]) -> Result<Option<StoredRow>> {
        Err(Error::internal(format!("table {} was read without storage", table.name)))
    }

    fn get_cached(&self, table: &Table, key: &[u8]) -> Result<Fetch> {
        self.get(table, key).map(Fetch::Found)
    }

    fn scan(
        &self,
        table: &Table,
        _start: Option<&[u8]>,
        _end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        Err(Error::internal(format!("table {} was read without storage", table.name)))
    }

    fn scan_back(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        self.scan(table, start, end)
    }
}
