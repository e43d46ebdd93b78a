//! A transient hash index, for a subquery that compares columns without an index to outer values.
//!
//! Such a subquery would scan its table, or a large part of it, once for each outer row. Once its runs
//! have discarded more rows than that would cost, one more scan maps the compared values to row keys,
//! and later runs of the statement read only those rows. If the map does not fit in memory, one is
//! built for the values of each batch of outer rows.
#![expect(clippy::cast_precision_loss, reason = "costs are estimates")]

use phantom_base::sync::{Arc, JobMutex};
use phantom_base::{Map, Result};
use phantom_catalog::Table;
use phantom_ir::key_table::{KeyTable, row_key};
use phantom_memory::QueryMemory;
use phantom_optimizer::path::{Access, GET, Path, Ranges};
use phantom_types::{Batch, ValueRef};

use super::PathScan;
use crate::memory::{Memory, Reservation};
use crate::op::ScanParts;
use crate::operator::{KeyUse, Operator, Progress, StepContext};

/// The index is built once runs have wasted so many times the cost of its scan.
const WASTE_BEFORE: f64 = 2.0;
/// A value in more than this fraction (one in N) of the rows is found sooner by a scan.
const COMMON_PART: usize = 8;

/// The transient indexes of a statement, by relation and compared columns.
pub(crate) type TransientIndexes = Arc<JobMutex<Map<(u16, Vec<usize>), TransientIndex>>>;

/// One run's comparison of columns with outer values.
pub(crate) struct Correlated<'a> {
    /// The relation and the compared columns.
    pub name: (u16, Vec<usize>),
    /// The encoded values of those columns.
    pub value: Vec<u8>,
    /// Gives the paths that have the rows of all runs.
    pub all_rows: &'a dyn Fn() -> Access,
    /// Gives the values of the runs for the current batch of outer rows.
    pub upcoming: &'a dyn Fn() -> Vec<Vec<u8>>,
}

/// A hash index from compared values to row keys, for one statement.
pub(crate) struct TransientIndex {
    table: Arc<Table>,
    all_rows: Access,
    /// The cost of the rows that runs without the index have discarded, less that of a lookup each.
    wasted: f64,
    /// The scan that fills it, until that has ended.
    filling: Option<PathScan>,
    /// `None` before it is built, and if the entries did not fit in memory.
    entries: Option<Entries>,
    is_too_large: bool,
    /// The values that the index is restricted to, if a full index is too large.
    restricted_to: Option<KeyTable>,
    /// The index outlives the runs, and so has its own account.
    memory: Memory,
    reservation: Reservation,
}

#[derive(Default)]
struct Entries {
    values: KeyTable,
    /// The keys of all rows with values.
    rows: KeyTable,
    /// The numbers of the rows with each value.
    rows_of: Vec<Vec<u32>>,
    /// The rows that were read to fill it.
    scanned: usize,
}

impl Entries {
    /// Adds a batch of the compared columns, followed by keys and versions. `restricted_to` lists the
    /// values to keep.
    fn add(&mut self, batch: &Batch, only: Option<&KeyTable>) {
        let [compared @ .., keys, _] = batch.columns() else {
            unreachable!("rows end with key and version")
        };
        let mut value = Vec::new();
        for row in 0..batch.rows() {
            let ValueRef::Bytes(key) = keys.value(row) else { unreachable!("keys are bytea") };
            self.scanned += 1;
            let has_null = row_key(compared, row, &mut value);
            if !has_null && only.is_none_or(|only| only.find(&value).is_some()) {
                let (at, _) = self.values.insert(&value);
                self.rows_of.resize_with(self.values.len(), Vec::new);
                let rows = self.rows_of.get_mut(at as usize).expect("the list was resized");
                rows.push(self.rows.insert(key).0);
            }
        }
    }

    fn size_bytes(&self) -> usize {
        let lists = self.rows_of.len() * 2 * size_of::<Vec<u32>>() + self.rows.len() * 8;
        self.values.size_bytes() + self.rows.size_bytes() + lists
    }

    /// The keys of the rows with a value, unless they are many.
    fn keys_of(&self, value: &[u8]) -> Option<Vec<Vec<u8>>> {
        let rows = self.values.find(value).and_then(|at| self.rows_of.get(at as usize));
        let rows = rows.map_or(&[][..], Vec::as_slice);
        let keys = rows.iter().map(|row| self.rows.key(*row as usize).to_vec());
        (rows.len() <= self.scanned / COMMON_PART).then(|| keys.collect())
    }
}

impl TransientIndex {
    fn new(table: &Arc<Table>, all_rows: Access, memory: &QueryMemory) -> Self {
        Self {
            table: Arc::clone(table),
            all_rows,
            wasted: 0.0,
            filling: None,
            entries: None,
            is_too_large: false,
            restricted_to: None,
            memory: Memory::new(memory),
            reservation: Reservation::new("Transient index"),
        }
    }

    /// Begins to build the index for a run, if that pays and it lacks the run's value.
    fn prepare(&mut self, run: &Correlated<'_>) {
        let has_value = match &self.restricted_to {
            Some(only) => only.find(&run.value).is_some(),
            None => self.entries.is_some(),
        };
        if has_value || self.wasted < WASTE_BEFORE * self.all_rows.cost {
            return;
        }
        if self.is_too_large {
            let mut only = KeyTable::default();
            for value in (run.upcoming)().iter().chain([&run.value]) {
                only.insert(value);
            }
            self.restricted_to = Some(only);
        }
        let (table, output) = (Arc::clone(&self.table), run.name.1.clone());
        let parts = ScanParts { table, conditions: Vec::new(), output, with_identity: true };
        self.release();
        self.filling = Some(PathScan::of(parts, self.all_rows.clone(), None));
        self.entries = Some(Entries::default());
    }

    fn release(&mut self) {
        (self.filling, self.entries) = (None, None);
        self.reservation = Reservation::new("Transient index");
        self.memory.forget();
    }

    /// Continues filling the index, and returns whether that has ended.
    fn fill(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        while let (Some(scan), Some(entries)) = (&mut self.filling, &mut self.entries) {
            match cx.within(&mut self.memory, |cx| scan.step(cx))? {
                Progress::Batch(batch) => entries.add(&batch, self.restricted_to.as_ref()),
                Progress::Yield => return Ok(false),
                Progress::Done => break,
            }
            if !self.memory.try_resize(&mut self.reservation, entries.size_bytes())? {
                self.is_too_large = true;
                self.release();
            }
        }
        self.filling = None;
        Ok(true)
    }

    /// The keys of the rows with a value, if it knows them and they are few.
    fn keys_of(&self, value: &[u8]) -> Option<Vec<Vec<u8>>> {
        let has_value = self.restricted_to.as_ref().is_none_or(|only| only.find(value).is_some());
        let mut keys = self.entries.as_ref().filter(|_| has_value)?.keys_of(value)?;
        keys.sort_unstable();
        Some(keys)
    }
}

/// One run's scan of a table whose compared columns must equal a value.
pub(crate) struct TransientScan {
    scan: PathScan,
    indexes: TransientIndexes,
    name: (u16, Vec<usize>),
    /// The run's value, until the scan starts.
    value: Option<Vec<u8>>,
    /// The cost of each row that the scan's own path reads; 0 if the index has replaced that path.
    row_cost: f64,
    removed: u64,
}

impl TransientScan {
    /// Wraps a scan that has not begun, and whose first path is `first`.
    pub fn new(
        (scan, first): (PathScan, &Path),
        table: &Arc<Table>,
        run: Correlated<'_>,
        (indexes, memory): (&TransientIndexes, &QueryMemory),
    ) -> Self {
        let new = || TransientIndex::new(table, (run.all_rows)(), memory);
        indexes.lock().entry(run.name.clone()).or_insert_with(new).prepare(&run);
        let row_cost = if first.of_table().is_some() { 1.0 } else { GET };
        let (indexes, Correlated { name, value, .. }) = (Arc::clone(indexes), run);
        Self { scan, indexes, name, value: Some(value), row_cost, removed: 0 }
    }
}

impl Operator for TransientScan {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        if let Some(value) = &self.value {
            let mut indexes = self.indexes.lock();
            let index = indexes.get_mut(&self.name).expect("the transient index was built");
            if !index.fill(cx)? {
                return Ok(Progress::Yield);
            }
            if let Some(keys) = index.keys_of(value) {
                self.scan.start(vec![Path::of(Ranges::of_keys(&index.table, keys))], Vec::new());
                self.row_cost = 0.0;
            } else if index.entries.is_none() && !index.is_too_large {
                index.wasted = (index.wasted - GET).max(0.0);
            }
            self.value = None;
        }
        let progress = self.scan.step(cx)?;
        let removed =
            self.scan.removed() - std::mem::replace(&mut self.removed, self.scan.removed());
        if let Some(index) = self.indexes.lock().get_mut(&self.name) {
            index.wasted += removed as f64 * self.row_cost;
        }
        Ok(progress)
    }

    fn removed(&self) -> u64 {
        self.scan.removed()
    }

    fn key_use(&self) -> KeyUse {
        self.scan.key_use()
    }
}
