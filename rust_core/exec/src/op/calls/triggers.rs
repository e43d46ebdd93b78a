//! Has the session fire BEFORE ROW triggers.

use phantom_base::Result;
use phantom_types::{Batch, Column};

use crate::operator::{Operator, Progress, StepContext};
use crate::pause::{CallQueue, PendingCalls};
use crate::program::{Program, narrow};

/// The configuration of a `BeforeRowTriggers`.
pub(crate) struct TriggerParts {
    /// Yields one row at a time.
    pub input: Box<dyn Operator>,
    pub queue: CallQueue,
    pub number: u32,
    /// A row that fails one of these conditions passes without a call.
    pub conditions: Vec<Program>,
    /// The input positions of the columns of OLD; empty for INSERT.
    pub old: Vec<usize>,
    /// The same for NEW; empty for DELETE.
    pub new: Vec<usize>,
}

/// Replaces NEW with the row that the triggers return, and drops the rows that they skip.
pub(crate) struct BeforeRowTriggers {
    parts: TriggerParts,
    waiting: Option<(Batch, PendingCalls)>,
}

impl BeforeRowTriggers {
    pub fn new(parts: TriggerParts) -> Self {
        Self { parts, waiting: None }
    }
}

impl Operator for BeforeRowTriggers {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let TriggerParts { input, queue, number, conditions, old, new } = &mut self.parts;
        loop {
            // Complete the row whose triggers have been requested.
            if let Some((row, pending)) = self.waiting.take() {
                let Some(results) = pending.poll(cx) else {
                    self.waiting = Some((row, pending));
                    return Ok(Progress::Yield);
                };
                if let Some(returned) = results.into_iter().flatten().next() {
                    let mut columns = row.into_columns();
                    for (at, value) in new.iter().zip(returned) {
                        let column = columns.get_mut(*at).expect("the input has the new row");
                        *column = Column::from_datums(column.ty(), &[value]);
                    }
                    return Ok(Progress::Batch(Batch::new(columns, 1)));
                }
            }

            // Request those of the next row.
            let row = match input.step(cx)? {
                Progress::Batch(row) => row,
                other => return Ok(other),
            };
            assert_eq!(row.rows(), 1, "triggers receive one row at a time");
            if narrow(conditions, row.columns(), 1, cx.eval)?.is_some_and(|kept| kept.is_empty()) {
                return Ok(Progress::Batch(row));
            }
            let arguments = old.iter().chain(&*new).map(|at| row.column(*at).datum(0)).collect();
            self.waiting = Some((row, queue.post(*number, vec![arguments])));
        }
    }
}
