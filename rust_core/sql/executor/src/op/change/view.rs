//! The operators of writes through views.

use phantom_base::sync::Arc;
use phantom_base::{Result, sqlstate};
use phantom_catalog::Table;
use phantom_ir::program::{Program, narrow};

use crate::errors::shown_row;
use crate::op::Project;
use crate::operator::{Operator, Progress, StepContext, Writer};
use crate::storage::RowWrite;

/// WITH CHECK OPTION: fails at the first written row that a view would not show.
pub(crate) struct CheckOptions {
    pub input: Box<dyn Operator>,
    pub table: Arc<Table>,
    /// The input positions of the table's columns.
    pub columns: Vec<usize>,
    /// The views' conditions. A false one raises the error itself.
    pub conditions: Vec<Program>,
}

impl Operator for CheckOptions {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let batch = match self.input.step(cx)? {
            Progress::Batch(batch) => batch,
            other => return Ok(other),
        };
        for row in 0..batch.rows() {
            let columns: Vec<_> =
                batch.columns().iter().map(|column| column.slice(row..row + 1)).collect();
            let Err(error) = narrow(&mut self.conditions, &columns, 1, cx.eval) else { continue };
            if error.sqlstate != sqlstate::WITH_CHECK_OPTION_VIOLATION {
                return Err(error);
            }
            let values: Vec<_> =
                self.columns.iter().map(|at| batch.column(*at).datum(row)).collect();
            let shown = shown_row(&self.table, &values, &cx.eval.format);
            return Err(error
                .with_detail(format!("Failing row contains ({shown})."))
                .with_table(&self.table.schema, &self.table.name));
        }
        Ok(Progress::Batch(batch))
    }
}

/// The writer of a view whose triggers do the writing. It only counts their rows.
pub(crate) struct ViewWrite {
    returning: Project,
    count: u64,
}

impl ViewWrite {
    pub fn new(returning: Project) -> Self {
        Self { returning, count: 0 }
    }
}

impl Operator for ViewWrite {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let progress = self.returning.step(cx)?;
        let Progress::Batch(batch) = &progress else { return Ok(progress) };
        self.count += batch.rows() as u64;
        Ok(if batch.columns().is_empty() { Progress::Yield } else { progress })
    }
}

impl Writer for ViewWrite {
    fn written_bytes(&self) -> usize {
        0
    }

    fn take_writes(&mut self) -> Vec<RowWrite> {
        Vec::new()
    }

    fn finish(&mut self) -> (u64, Vec<RowWrite>) {
        (self.count, Vec::new())
    }
}
