//! Runs a call, or a subquery with calls, only for the rows whose expression reaches it.

use phantom_base::Result;
use phantom_ir::program::{Program, narrow};
use phantom_types::{Batch, Column, TypeId};

use crate::op::SubqueryValues;
use crate::operator::{Operator, Progress, StepContext};

/// Appends the columns that `inner` computes. They are NULL in rows that fail a guard.
pub(crate) struct Guarded {
    input: Box<dyn Operator>,
    guards: Vec<Program>,
    inner: SubqueryValues,
    /// The types of the appended columns.
    types: Vec<TypeId>,
    /// The current batch, and its rows that `inner` has received.
    waiting: Option<(Batch, Vec<u32>)>,
}

impl Guarded {
    pub fn new(
        input: Box<dyn Operator>,
        guards: Vec<Program>,
        inner: SubqueryValues,
        types: Vec<TypeId>,
    ) -> Self {
        Self { input, guards, inner, types, waiting: None }
    }

    fn begin(&mut self, batch: Batch, cx: &StepContext<'_>) -> Result<(Batch, Vec<u32>)> {
        let reached = narrow(&mut self.guards, batch.columns(), batch.rows(), cx.eval)?;
        let reached = reached.unwrap_or_else(|| (0..batch.rows() as u32).collect());
        if !reached.is_empty() {
            let columns = batch.columns().iter().map(|column| column.gather(&reached)).collect();
            self.inner.supply(Batch::new(columns, reached.len()));
        }
        Ok((batch, reached))
    }
}

impl Operator for Guarded {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let (batch, reached) = match self.waiting.take() {
            Some(waiting) => waiting,
            None => match self.input.step(cx)? {
                Progress::Batch(batch) => self.begin(batch, cx)?,
                other => return Ok(other),
            },
        };
        let computed =
            if reached.is_empty() { Some(Batch::with_types(&[])) } else { self.inner.poll(cx)? };
        let Some(computed) = computed else {
            self.waiting = Some((batch, reached));
            return Ok(Progress::Yield);
        };

        // Spread the computed values over the whole batch.
        let rows = batch.rows();
        let mut columns = batch.into_columns();
        for ty in &self.types {
            let mut column = Column::with_capacity(*ty, rows);
            for row in 0..rows as u32 {
                match reached.binary_search(&row) {
                    Ok(at) => column.push(&computed.column(columns.len()).datum(at)),
                    Err(_) => column.push_null(),
                }
            }
            columns.push(column);
        }
        Ok(Progress::Batch(Batch::new(columns, rows)))
    }
}
