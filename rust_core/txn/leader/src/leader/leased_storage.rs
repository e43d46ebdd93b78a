//! The rows that a session thread's query reads under a lease (`lease_reads`).

use phantom_base::read_gate::{KeyTable, Version};
use phantom_base::sync::{Arc, AtomicBool, Ordering};
use phantom_base::{Error, Result};
use phantom_catalog::Table;
use phantom_executor::{
    Fetch, Neighbours, RowSource, ScannedRow, Storage, StoredRow, VectorSearch,
};
use phantom_lsm::brief;
use phantom_mvcc::View;

use super::storage::{GroupStorage, TakenRows, relation_in};

/// A snapshot that ends its `brief` read at the first key or relation of which it may lack a commit. The query's
/// tables must be current.
pub(super) struct LeasedStorage<'a> {
    set: u32,
    rows: GroupStorage,
    keys: &'a KeyTable,
    version: Version,
    has_refused: AtomicBool,
}

impl<'a> LeasedStorage<'a> {
    /// `view` was taken after `version`.
    pub fn new(set: u32, view: View, keys: &'a KeyTable, version: Version) -> Self {
        let rows =
            GroupStorage::over(set, (view, None), TakenRows::new(), Arc::default(), (false, None));
        Self { set, rows, keys, version, has_refused: AtomicBool::new(false) }
    }

    /// Whether a read has met a commit in flight, which would not stop the leader.
    pub fn has_refused(&self) -> bool {
        self.has_refused.load(Ordering::Relaxed)
    }

    /// The rows, if they are current under a key. The empty key stands for the whole relation.
    fn current(&self, table: &Table, key: &[u8]) -> Result<&GroupStorage> {
        if self.keys.is_current(&relation_in(self.set, table).inline_key(key), self.version) {
            return Ok(&self.rows);
        }
        self.has_refused.store(true, Ordering::Relaxed);
        Err(Error::new(brief::refuse().sqlstate(), "a commit is in flight"))
    }
}

impl Storage for LeasedStorage<'_> {
    fn get(&self, table: &Table, key: &[u8]) -> Result<Option<StoredRow>> {
        self.current(table, key)?.get(table, key)
    }

    fn visit(
        &self,
        table: &Table,
        key: &[u8],
        take: &mut dyn FnMut(&ScannedRow<'_>),
    ) -> Result<()> {
        self.current(table, key)?.visit(table, key, take)
    }

    fn get_cached(&self, table: &Table, key: &[u8]) -> Result<Fetch> {
        self.current(table, key)?.get_cached(table, key)
    }

    fn nearest(&self, table: &Table, search: VectorSearch<'_>) -> Option<Neighbours> {
        self.rows.nearest(table, search)
    }

    fn scan(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        self.current(table, &[])?.scan(table, start, end)
    }

    fn scan_back(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        self.current(table, &[])?.scan_back(table, start, end)
    }
}
