//! Storage for system relations: generated rows, layered over the storage of user tables.
//!
//! A generated row's key is its position, by which a transient index finds it again.

mod generate;
mod restrictions;

use phantom_base::sync::Arc;
use phantom_base::{Map, Result, Timestamp};
use phantom_catalog::{NO_COLOCATION, Table};
use phantom_ir::bound::{LockStrength, Query};
use phantom_ir::program::Compiler;
use phantom_optimizer::path::Place;
use phantom_types::EncodedRows;

use crate::memory::Memory;
use crate::storage::{
    Fetch, Neighbours, RowSource, ScannedRow, SinceView, Storage, StoredRow, VectorSearch,
};

const KEY_BYTES: usize = size_of::<usize>();

/// The rows for each of a query's scans of a system relation. They are fixed while it runs.
#[derive(Default)]
pub(crate) struct SystemRows(Map<u32, EncodedRows>);

impl SystemRows {
    /// Generates the rows from the catalog that the query sees, and reserves their memory.
    ///
    /// Two scans of one relation may need different rows. So each gets a descriptor of its own in
    /// `tables`, whose storage id is its position there.
    ///
    /// # Errors
    /// Errors from `CatalogView::rows`; `53200` if the rows exceed the query's memory.
    pub fn of(
        query: &Query,
        tables: &mut [Arc<Table>],
        compiler: Compiler<'_>,
        memory: &mut Memory,
    ) -> Result<Self> {
        let scans = restrictions::of_scans(query, tables, compiler);
        let mut all = Map::new();
        for (scan, rows) in generate::rows(scans, tables, compiler, memory)? {
            Arc::make_mut(&mut tables[usize::from(scan)]).storage_id = scan.into();
            all.insert(scan.into(), rows);
        }
        Ok(Self(all))
    }

    fn get(&self, table: &Table) -> Option<&EncodedRows> {
        self.0.get(&table.storage_id).filter(|_| table.colocation == NO_COLOCATION)
    }

    /// Whether the query reads no system relation.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Layers these rows over the stored ones.
    pub(crate) fn layered_over<'a>(&'a self, stored: &'a dyn Storage) -> SystemStorage<'a> {
        SystemStorage { system: self, stored }
    }
}

/// A storage that has both the system relations and the stored tables.
pub(crate) struct SystemStorage<'a> {
    system: &'a SystemRows,
    stored: &'a dyn Storage,
}

impl Storage for SystemStorage<'_> {
    fn get(&self, table: &Table, key: &[u8]) -> Result<Option<StoredRow>> {
        let Some(rows) = self.system.get(table) else { return self.stored.get(table, key) };
        let position = usize::from_be_bytes(key.try_into().expect("a scan has made the key"));
        let stored = |bytes: &Vec<u8>| StoredRow { bytes: bytes.clone(), version: Timestamp::MIN };
        Ok(rows.get(position).map(stored))
    }

    fn newest(&self) -> Option<&dyn Storage> {
        self.stored.newest()
    }

    fn since_view(&self) -> Option<SinceView<'_>> {
        self.stored.since_view()
    }

    fn get_cached(&self, table: &Table, key: &[u8]) -> Result<Fetch> {
        assert_ne!(table.colocation, NO_COLOCATION, "{} has no keys", table.name);
        self.stored.get_cached(table, key)
    }

    fn is_as_new_as(&self, table: &Table) -> Result<bool> {
        self.stored.is_as_new_as(table)
    }

    fn is_disk_bound(&self) -> bool {
        self.stored.is_disk_bound()
    }

    fn prefetch(&self, table: &Table, places: &[Place]) -> Result<()> {
        if table.colocation == NO_COLOCATION { Ok(()) } else { self.stored.prefetch(table, places) }
    }

    fn nearest(&self, table: &Table, search: VectorSearch<'_>) -> Option<Neighbours> {
        self.stored.nearest(table, search)
    }

    fn may_be_removed(&self, table: &Table, key: &[u8]) -> bool {
        self.stored.may_be_removed(table, key)
    }

    fn is_taken(&self, table: &Table, key: &[u8], strength: LockStrength) -> bool {
        self.stored.is_taken(table, key, strength)
    }

    fn scan(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        match self.system.get(table) {
            Some(rows) => {
                Ok(Box::new(Scan { rows: Arc::clone(rows), next: 0, key: [0; KEY_BYTES] }))
            }
            None => self.stored.scan(table, start, end),
        }
    }

    fn scan_back(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        assert_ne!(table.colocation, NO_COLOCATION, "{} has no keys", table.name);
        self.stored.scan_back(table, start, end)
    }
}

struct Scan {
    rows: EncodedRows,
    next: usize,
    key: [u8; KEY_BYTES],
}

impl RowSource for Scan {
    fn next(&mut self) -> Result<Option<ScannedRow<'_>>> {
        let row = self.rows.get(self.next);
        self.key = self.next.to_be_bytes();
        self.next += 1;
        Ok(row.map(|bytes| ScannedRow { key: &self.key, bytes, version: Timestamp::MIN }))
    }
}
