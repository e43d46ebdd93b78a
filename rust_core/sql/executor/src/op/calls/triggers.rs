//! Fires BEFORE ROW triggers: in the session, or here if they are pure.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_ir::bound::PureTrigger;
use phantom_ir::program::{Program, narrow};
use phantom_ir::scalar::fire_pure;
use phantom_types::{Batch, Column, Datum, EvalContext};

use crate::operator::{Operator, Progress, StepContext};
use crate::pause::{CallQueue, PendingCalls};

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

/// Like `BeforeRowTriggers`, for pure triggers and whole batches.
pub(crate) struct PureTriggers {
    pub input: Box<dyn Operator>,
    pub triggers: Vec<Arc<PureTrigger>>,
    /// See `TriggerParts`.
    pub old: Vec<usize>,
    pub new: Vec<usize>,
    /// The error of a row. The earlier rows are passed on first, since their errors come first.
    pub failed: Option<Error>,
}

impl PureTriggers {
    /// Fires all triggers for the columns of OLD and NEW. Returns false if one skips the row.
    fn fire(&self, row: &mut [Datum], eval: &EvalContext) -> Result<bool> {
        for trigger in &self.triggers {
            if !fire_pure(trigger, row, eval)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The rows of a batch that the triggers return.
    fn returned(&mut self, mut batch: Batch, eval: &EvalContext) -> Batch {
        let types: Vec<_> = self.new.iter().map(|at| batch.column(*at).ty()).collect();
        let mut new_rows = Batch::with_types(&types);
        let mut kept = Vec::with_capacity(batch.rows());
        let mut row = Vec::new();
        for number in 0..batch.rows() {
            row.clear();
            row.extend(self.old.iter().chain(&self.new).map(|at| batch.column(*at).datum(number)));
            match self.fire(&mut row, eval) {
                Ok(true) => {
                    kept.push(number as u32);
                    new_rows.push_row(row.split_at(self.old.len()).1);
                }
                Ok(false) => {}
                Err(error) => {
                    self.failed = Some(error);
                    break;
                }
            }
        }

        // Replace the columns of NEW.
        let count = kept.len();
        if count < batch.rows() {
            batch.select(kept);
        }
        let mut columns = batch.compact().into_columns();
        for (at, column) in self.new.iter().zip(new_rows.into_columns()) {
            *columns.get_mut(*at).expect("the input has the new row") = column;
        }
        Batch::new(columns, count)
    }
}

impl Operator for PureTriggers {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let metered_bytes = cx.eval.meter.held();
        loop {
            if let Some(error) = self.failed.take() {
                return Err(error);
            }
            let rows = match self.input.step(cx)? {
                Progress::Batch(batch) => self.returned(batch.compact(), cx.eval),
                other => return Ok(other),
            };
            if rows.rows() > 0 {
                return Ok(Progress::Batch(rows));
            }
            cx.eval.meter.settle(metered_bytes);
        }
    }
}
