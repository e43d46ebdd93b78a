//! Runs subqueries over rows that an operator supplies: the pairs of an outer join, the rows of
//! RETURNING, or the two rows of a conflict.

use phantom_base::Result;
use phantom_base::sync::{Arc, JobMutex};
use phantom_types::Batch;

use crate::operator::{Operator, Progress, StepContext};

/// The input of the subqueries' operators: one batch at a time.
#[derive(Clone, Default)]
pub(crate) struct Slot(Arc<JobMutex<Supplied>>);

#[derive(Default)]
struct Supplied {
    batch: Option<Batch>,
    /// Whether the reader has requested more rows since it took the batch.
    is_drained: bool,
}

impl Operator for Slot {
    fn step(&mut self, _: &mut StepContext<'_>) -> Result<Progress> {
        let mut supplied = self.0.lock();
        supplied.is_drained = supplied.batch.is_none();
        Ok(supplied.batch.take().map_or(Progress::Yield, Progress::Batch))
    }
}

/// Appends the values of subqueries to each batch that is supplied.
pub(crate) struct SubqueryValues {
    slot: Slot,
    output: Box<dyn Operator>,
    /// The number of rows that were supplied.
    rows: usize,
    /// The output so far. Calls may return it row by row.
    returned: Option<Batch>,
}

impl SubqueryValues {
    /// An input for `new`.
    pub fn slot() -> Slot {
        Slot::default()
    }

    /// `output` appends columns to the rows of `slot`, and may drop rows.
    pub fn new(slot: Slot, output: Box<dyn Operator>) -> Self {
        Self { slot, output, rows: 0, returned: None }
    }

    /// Supplies a batch with at least one row. The one before has been returned.
    pub fn supply(&mut self, batch: Batch) {
        self.rows = batch.rows();
        *self.slot.0.lock() = Supplied { batch: Some(batch), is_drained: false };
    }

    /// The supplied batch with the values; `None` if the step ends before they are known.
    ///
    /// # Errors
    /// Errors from storage and memory. A subquery's own error is raised where its value is read.
    pub fn poll(&mut self, cx: &mut StepContext<'_>) -> Result<Option<Batch>> {
        while self.returned.as_ref().is_none_or(|output| output.rows() < self.rows) {
            match (self.output.step(cx)?, &mut self.returned) {
                (Progress::Batch(batch), None) => self.returned = Some(batch),
                (Progress::Batch(batch), Some(returned)) => {
                    (0..batch.rows()).for_each(|row| returned.push_row(&batch.row(row)));
                }
                (Progress::Yield, _) if !self.slot.0.lock().is_drained => return Ok(None),
                (Progress::Yield | Progress::Done, _) => break,
            }
        }
        Ok(Some(self.returned.take().unwrap_or_else(|| Batch::with_types(&[]))))
    }
}
