//! Splits batches into single rows, so that the operators above lock a row, or call routines for it, only
//! when that row is requested.

use std::collections::VecDeque;

use phantom_base::Result;
use phantom_types::Batch;

use crate::memory::Reservation;
use crate::operator::{Operator, Progress, StepContext};

/// Returns the rows of its input in batches of one.
pub(crate) struct RowByRow {
    input: Box<dyn Operator>,
    /// Whether it reads the whole input before it returns a row.
    reads_ahead: bool,
    is_input_exhausted: bool,
    /// The number of rows that may still be returned in larger batches.
    unsplit: usize,
    batches: VecDeque<Batch>,
    bytes: usize,
    /// The next row of the first batch.
    row: usize,
    reservation: Reservation,
}

impl RowByRow {
    pub fn new(input: Box<dyn Operator>) -> Self {
        let reservation = Reservation::new("Row buffer");
        Self {
            input,
            reads_ahead: false,
            is_input_exhausted: false,
            unsplit: 0,
            batches: VecDeque::new(),
            bytes: 0,
            row: 0,
            reservation,
        }
    }

    /// Splits only the rows after the first `unsplit`.
    pub fn after(input: Box<dyn Operator>, unsplit: u64) -> Self {
        Self { unsplit: usize::try_from(unsplit).unwrap_or(usize::MAX), ..Self::new(input) }
    }

    /// Reads the whole input first. Above `LockRows`, all rows are then locked before the first has an effect.
    pub fn reading_ahead(input: Box<dyn Operator>) -> Self {
        Self { reads_ahead: true, ..Self::new(input) }
    }
}

impl Operator for RowByRow {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let metered_bytes = cx.eval.meter.held();
        while !self.is_input_exhausted && (self.reads_ahead || self.batches.is_empty()) {
            match self.input.step(cx)? {
                Progress::Batch(batch)
                    if self.reads_ahead || self.unsplit > 0 || batch.rows() > 1 =>
                {
                    self.bytes += batch.size_bytes();
                    self.batches.push_back(batch);
                    cx.memory.resize(&mut self.reservation, self.bytes)?;
                    // The reservation now covers the batch, so release it from the meter of expression
                    // values.
                    cx.eval.meter.settle(metered_bytes);
                }
                Progress::Done if self.reads_ahead => self.is_input_exhausted = true,
                other => return Ok(other),
            }
        }

        let Some(batch) = self.batches.front() else { return Ok(Progress::Done) };
        // Each buffered row uses one row of the step's budget. Yield once that is spent.
        if self.reads_ahead && cx.take(1) == 0 {
            return Ok(Progress::Yield);
        }
        let count = self.unsplit.min(batch.rows() - self.row).max(1);
        self.unsplit = self.unsplit.saturating_sub(count);
        let columns =
            batch.columns().iter().map(|column| column.slice(self.row..self.row + count)).collect();
        self.row += count;
        if self.row == batch.rows() {
            self.row = 0;
            self.bytes -= batch.size_bytes();
            self.batches.pop_front();
            cx.memory.resize(&mut self.reservation, self.bytes)?;
        }
        Ok(Progress::Batch(Batch::new(columns, count)))
    }
}
