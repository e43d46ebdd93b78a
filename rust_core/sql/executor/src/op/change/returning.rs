//! RETURNING after subqueries or check options. Subqueries read the statement's snapshot, and so do not see its writes.

use phantom_base::sync::Arc;
use phantom_base::{Map, Result};
use phantom_ir::program::Program;
use phantom_types::Batch;

use crate::op::SubqueryValues;
use crate::operator::{Operator, Progress, StepContext, TableKey, Writer};
use crate::storage::RowWrite;

/// Computes RETURNING over the columns that a writer returns.
pub(crate) struct Returning {
    writer: Box<dyn Writer>,
    subqueries: SubqueryValues,
    /// Over the writer's columns and those that `subqueries` appends.
    targets: Vec<Program>,
    is_supplied: bool,
}

impl Returning {
    /// Creates the operator.
    pub fn new(writer: Box<dyn Writer>, subqueries: SubqueryValues, targets: Vec<Program>) -> Self {
        Self { writer, subqueries, targets, is_supplied: false }
    }
}

impl Operator for Returning {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        if !self.is_supplied {
            match self.writer.step(cx)? {
                Progress::Batch(batch) => self.subqueries.supply(batch),
                other => return Ok(other),
            }
        }
        let batch = self.subqueries.poll(cx)?;
        self.is_supplied = batch.is_none();
        let Some(batch) = batch.filter(|_| !self.targets.is_empty()) else {
            return Ok(Progress::Yield);
        };
        let run = |target: &mut Program| target.run(batch.columns(), batch.selection(), cx.eval);
        let columns = self.targets.iter_mut().map(run).collect::<Result<_>>()?;
        Ok(Progress::Batch(Batch::new(columns, batch.rows())))
    }
}

impl Writer for Returning {
    fn written_bytes(&self) -> usize {
        self.writer.written_bytes()
    }

    fn take_writes(&mut self) -> Vec<RowWrite> {
        self.writer.take_writes()
    }

    fn finish(&mut self) -> (u64, Vec<RowWrite>) {
        self.writer.finish()
    }

    fn moved(&mut self) -> Map<TableKey, Arc<[u8]>> {
        self.writer.moved()
    }
}
