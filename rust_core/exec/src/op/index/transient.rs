//! A transient hash index, for a subquery that compares a column without an index to outer values.
//!
//! Such a subquery would scan its table once for each outer row. After a few runs, one more scan
//! maps the compared values to row keys, and later runs of the statement read only those rows. If
//! the map does not fit in memory, they keep scanning.

use phantom_base::sync::{Arc, JobMutex};
use phantom_base::{Map, Result};
use phantom_types::{BATCH_ROWS, Batch, QueryMemory, ValueRef};

use super::{Access, scan_rows};
use crate::key_table::{KeyTable, row_key};
use crate::memory::{Memory, Reservation};
use crate::op::{Scan, ScanParts};
use crate::operator::{Operator, Progress, StepContext};

/// The runs that scan before the index is built, which costs about as much as they do.
const SCANS_BEFORE: u32 = 3;
/// A value in more than this fraction (one in N) of the rows is found sooner by a scan.
const COMMON_PART: usize = 8;

/// The transient indexes of a statement, by relation and compared columns.
pub(crate) type TransientIndexes = Arc<JobMutex<Map<(u16, Vec<usize>), TransientIndex>>>;

/// A hash index from compared values to row keys, for one statement.
pub(crate) struct TransientIndex {
    runs: u32,
    /// The scan that fills it, until that has ended.
    filling: Option<Scan>,
    /// `None` if the entries did not fit in memory.
    entries: Option<Entries>,
    /// It outlives the runs, and so has its own account.
    memory: Memory,
    held: Reservation,
}

#[derive(Default)]
struct Entries {
    values: KeyTable,
    /// The keys of all rows with values, numbered in key order.
    rows: KeyTable,
    /// The numbers of the rows with each value.
    rows_of: Vec<Vec<u32>>,
}

impl Entries {
    /// Adds a batch of the compared columns, followed by keys and versions.
    fn add(&mut self, batch: &Batch) {
        let [compared @ .., keys, _] = batch.columns() else { unreachable!("it has identities") };
        let mut value = Vec::new();
        for row in 0..batch.rows() {
            let ValueRef::Bytes(key) = keys.value(row) else { unreachable!("keys are bytea") };
            if !row_key(compared, row, &mut value) {
                let (at, _) = self.values.insert(&value);
                self.rows_of.resize_with(self.values.len(), Vec::new);
                let rows = self.rows_of.get_mut(at as usize).expect("it was resized");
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
        (rows.len() <= self.rows.len() / COMMON_PART).then(|| keys.collect())
    }
}

impl TransientIndex {
    fn new(of: &ScanParts, columns: Vec<usize>, memory: &QueryMemory) -> Self {
        let filling = Scan::new(ScanParts {
            table: Arc::clone(&of.table),
            access: Access::Range { start: None, end: None },
            key_filters: Vec::new(),
            conditions: Vec::new(),
            output: columns,
            first_rows: BATCH_ROWS,
            with_identity: true,
        });
        Self {
            runs: 0,
            filling: Some(filling),
            entries: Some(Entries::default()),
            memory: Memory::new(memory),
            held: Reservation::new("Transient index"),
        }
    }

    /// Continues filling the index, and returns whether that has ended.
    fn fill(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        while let (Some(scan), Some(entries)) = (&mut self.filling, &mut self.entries) {
            match cx.within(&mut self.memory, |cx| scan.step(cx))? {
                Progress::Batch(batch) => entries.add(&batch),
                Progress::Yield => return Ok(false),
                Progress::Done => break,
            }
            if !self.memory.try_resize(&mut self.held, entries.size_bytes())? {
                self.entries = None;
                self.memory.forget();
            }
        }
        self.filling = None;
        Ok(true)
    }
}

/// One run's scan of a table whose `columns` must equal `value`.
pub(crate) struct TransientScan {
    parts: Option<ScanParts>,
    indexes: TransientIndexes,
    /// The relation and the compared columns.
    name: (u16, Vec<usize>),
    /// The encoded values of those columns.
    value: Vec<u8>,
    scan: Option<Box<dyn Operator>>,
}

impl TransientScan {
    /// Counts a run, and returns its scan.
    pub fn of_run(
        parts: ScanParts,
        name: (u16, Vec<usize>),
        value: Vec<u8>,
        (indexes, memory): (&TransientIndexes, &QueryMemory),
    ) -> Box<dyn Operator> {
        let mut all = indexes.lock();
        let new = || TransientIndex::new(&parts, name.1.clone(), memory);
        let index = all.entry(name.clone()).or_insert_with(new);
        if index.runs < SCANS_BEFORE {
            index.runs += 1;
            return scan_rows(parts, None);
        }
        Box::new(Self { parts: Some(parts), indexes: Arc::clone(indexes), name, value, scan: None })
    }
}

impl Operator for TransientScan {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        if self.scan.is_none() {
            let mut all = self.indexes.lock();
            let index = all.get_mut(&self.name).expect("the run was counted");
            if !index.fill(cx)? {
                return Ok(Progress::Yield);
            }
            let mut parts = self.parts.take().expect("it is opened once");
            if let Some(keys) = index.entries.as_ref().and_then(|it| it.keys_of(&self.value)) {
                parts.access = Access::Keys(keys);
            }
            self.scan = Some(scan_rows(parts, None));
        }
        self.scan.as_mut().expect("it was opened").step(cx)
    }

    fn removed(&self) -> u64 {
        self.scan.as_ref().map_or(0, |scan| scan.removed())
    }
}
