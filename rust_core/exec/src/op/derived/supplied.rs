//! Runs subqueries over rows that an operator supplies: the pairs of an outer join, the rows of
//! RETURNING, or the two rows of a conflict.

use phantom_base::sync::{Arc, JobMutex};
use phantom_base::{Error, Result};
use phantom_types::Batch;

use crate::operator::{Operator, Progress, StepContext};

/// The input of the subqueries' operators: one batch at a time.
#[derive(Clone, Default)]
pub(crate) struct Slot(Arc<JobMutex<Option<Batch>>>);

impl Operator for Slot {
    fn step(&mut self, _: &mut StepContext<'_>) -> Result<Progress> {
        let batch = self.0.lock().take().map(Progress::Batch);
        batch.ok_or_else(|| Error::internal("subqueries have no input batch"))
    }
}

/// Appends the values of subqueries to each batch that is supplied.
pub(crate) struct SubqueryValues {
    slot: Slot,
    output: Box<dyn Operator>,
}

impl SubqueryValues {
    /// An input for `new`.
    pub fn slot() -> Slot {
        Slot::default()
    }

    /// `output` appends columns to the rows of `slot`.
    pub fn new(slot: Slot, output: Box<dyn Operator>) -> Self {
        Self { slot, output }
    }

    /// Supplies a batch with at least one row. The one before has been returned.
    pub fn supply(&mut self, batch: Batch) {
        *self.slot.0.lock() = Some(batch);
    }

    /// The supplied batch with the values; `None` if the step ends before they are known.
    ///
    /// # Errors
    /// Errors from storage and memory. A subquery's own error is raised where its value is read.
    pub fn poll(&mut self, cx: &mut StepContext<'_>) -> Result<Option<Batch>> {
        match self.output.step(cx)? {
            Progress::Batch(batch) => Ok(Some(batch)),
            Progress::Yield => Ok(None),
            Progress::Done => Err(Error::internal("subqueries ended before their input")),
        }
    }
}
