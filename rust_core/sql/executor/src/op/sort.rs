//! ORDER BY: a full sort, or a top-n sort under a LIMIT.
//!
//! The sort is stable, and can span many steps. A top-n sort holds at most 2 n rows plus two
//! batches, then sorts and keeps the first n. Afterwards it accepts only rows that sort before the
//! last of these, which preserves stability.
//!
//! Rows that exceed the memory are sorted and written as a run, and all runs are merged at the end.

use std::cmp::Ordering;

use phantom_base::Result;
use phantom_ir::bound::SortKey;
use phantom_types::{BATCH_ROWS, Batch, Column, TypeId};

use crate::memory::Reservation;
use crate::merge_sort::MergeSort;
use crate::operator::{Operator, Progress, RewoundSource, StepContext};
use crate::row_store::{RowStore, compare_across};
use crate::spill::SortedRuns;

/// The size that a returned batch should not exceed by much, in bytes.
const BATCH_BYTES: usize = 1 << 20;

/// Sorts the rows of `input`; a key's target is a column.
pub(crate) struct Sort {
    input: Box<dyn Operator>,
    keys: Vec<SortKey>,
    /// The maximum number of rows needed.
    bound: Option<usize>,
    rows: RowStore,
    /// The row at position `bound`, once there are that many. Later rows must sort before it.
    last: Option<usize>,
    is_input_exhausted: bool,
    /// The sort in progress.
    sorting: Option<MergeSort>,
    /// The numbers of the rows in order, while they are returned or written as a run.
    order: Option<Vec<u32>>,
    emitted: usize,
    /// Whether the rows have exceeded the memory, and must be written as a run.
    is_full: bool,
    runs: Option<SortedRuns>,
    reservation: Reservation,
}

impl Sort {
    /// Sorts rows of these types. With a bound, only that many rows are returned.
    pub fn new(
        input: Box<dyn Operator>,
        types: &[TypeId],
        keys: Vec<SortKey>,
        bound: Option<usize>,
    ) -> Self {
        assert!(
            keys.iter().all(|key| usize::from(key.target) < types.len()),
            "sort key is out of range"
        );
        let reservation = Reservation::new(if bound.is_some() { "TopN" } else { "Sort" });
        Self {
            input,
            keys,
            bound,
            rows: RowStore::new(types),
            last: None,
            is_input_exhausted: false,
            sorting: None,
            order: None,
            emitted: 0,
            is_full: false,
            runs: None,
            reservation,
        }
    }

    /// Buffers the rows of a batch that may be among the first `bound`.
    fn take(&mut self, mut batch: Batch) {
        if let Some(last) = self.last {
            let (columns, keys) = (self.rows.columns(), &self.keys);
            let is_before = |row: &u32| {
                compare_across(keys, (batch.columns(), *row as usize), (columns, last)).is_lt()
            };
            let before: Vec<u32> = (0..batch.rows() as u32).filter(is_before).collect();
            batch.select(before);
            batch = batch.compact();
        }
        self.rows.push(&batch);
    }

    /// Whether enough surplus rows have accumulated to discard them.
    fn has_too_many(&self) -> bool {
        let most = |bound: usize| bound.saturating_mul(2).saturating_add(BATCH_ROWS);
        self.bound.is_some_and(|bound| self.rows.len() > most(bound))
    }

    /// Continues sorting, and returns whether the sort is complete.
    fn sort(&mut self, cx: &mut StepContext<'_>) -> bool {
        let Some(sorting) = &mut self.sorting else { return true };
        let (columns, keys) = (self.rows.columns(), &self.keys);
        let compare = |a: u32, b: u32| compare(columns, keys, a as usize, b as usize);
        if !sorting.step(cx, compare) {
            return false;
        }
        let mut order = self.sorting.take().map_or_default(MergeSort::into_order);
        order.truncate(self.bound.unwrap_or(usize::MAX));
        if self.is_input_exhausted || self.is_full {
            self.order = Some(order);
        } else {
            self.rows.retain(&order);
            self.last = order.len().checked_sub(1);
        }
        true
    }

    /// Continues reading and sorting, and returns whether sorted rows are ready.
    fn read(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        let metered_bytes = cx.eval.meter.held();
        while self.sort(cx) {
            if self.order.is_some() {
                return Ok(true);
            }
            match self.input.step(cx)? {
                Progress::Batch(batch) => {
                    self.take(batch);
                    let bytes = self.rows.size_bytes() + self.rows.len() * MergeSort::BYTES;
                    self.is_full = !cx.memory.try_resize(&mut self.reservation, bytes)?;
                    cx.eval.meter.settle(metered_bytes);
                }
                Progress::Yield => break,
                Progress::Done => self.is_input_exhausted = true,
            }
            if self.is_full && self.runs.is_none() {
                self.runs = Some(SortedRuns::new(self.rows.types(), cx.memory)?);
            }
            if self.is_input_exhausted || self.is_full || self.has_too_many() {
                self.sorting = Some(MergeSort::new(self.rows.len()));
            }
        }
        Ok(false)
    }

    /// The next rows in order, at most `rows_max`. After the last, all are dropped.
    fn emit(&mut self, rows_max: usize, cx: &mut StepContext<'_>) -> Result<Progress> {
        let order = self.order.as_deref().unwrap_or_default();
        let left = order.get(self.emitted..).unwrap_or_default();
        if left.is_empty() {
            self.rows = RowStore::new(&self.rows.types());
            (self.order, self.emitted, self.last, self.is_full) = (None, 0, None, false);
            cx.memory.resize(&mut self.reservation, 0)?;
            return Ok(Progress::Done);
        }
        let rows = cx.take(left.len().min(rows_max));
        if rows == 0 {
            return Ok(Progress::Yield);
        }
        self.emitted += rows;
        Ok(Progress::Batch(self.rows.gather(left.get(..rows).unwrap_or_default())))
    }
}

impl Operator for Sort {
    fn rewind(&mut self) -> Option<&mut dyn RewoundSource> {
        if self.rows.len() > 0 {
            self.rows = RowStore::new(&self.rows.types());
        }
        self.last = None;
        self.is_input_exhausted = false;
        self.sorting = None;
        self.order = None;
        self.emitted = 0;
        self.reservation.forget();
        self.input.rewind().filter(|_| self.runs.is_none())
    }

    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        if cx.is_brief {
            return Ok(Progress::Yield);
        }
        loop {
            let is_plain_values =
                self.is_input_exhausted && self.sorting.is_none() && self.order.is_none();
            if let Some(runs) = self.runs.as_mut().filter(|_| is_plain_values) {
                return runs.step(&self.keys, cx);
            }
            if !self.read(cx)? {
                return Ok(Progress::Yield);
            }
            let row_bytes = self.rows.row_bytes();
            if self.runs.is_none() {
                return self.emit((BATCH_BYTES / (row_bytes + 1)).clamp(1, BATCH_ROWS), cx);
            }
            let progress = self.emit(SortedRuns::block_rows(row_bytes), cx)?;
            let runs = self.runs.as_mut().expect("the sort has spilled");
            match progress {
                Progress::Batch(batch) => runs.push(&batch, cx.memory)?,
                Progress::Yield => return Ok(Progress::Yield),
                Progress::Done => runs.end_run(cx.memory)?,
            }
        }
    }
}

/// The order of two rows.
pub(super) fn compare(columns: &[Column], keys: &[SortKey], a: usize, b: usize) -> Ordering {
    compare_across(keys, (columns, a), (columns, b))
}
