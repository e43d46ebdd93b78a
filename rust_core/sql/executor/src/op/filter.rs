//! Filter keeps the rows for which conditions are true, and Gate keeps all or none; Project computes columns.

use phantom_base::Result;
use phantom_ir::program::{LaterError, Program};
use phantom_types::{Batch, Column};

use crate::operator::{Operator, Progress, RewoundSource, StepContext};

/// WHERE above a join, and HAVING.
pub(crate) struct Filter {
    input: Box<dyn Operator>,
    conditions: Vec<Program>,
    error: LaterError,
}

impl Filter {
    /// The rows of `input` for which all conditions are true.
    pub fn new(input: Box<dyn Operator>, conditions: Vec<Program>) -> Self {
        Self { input, conditions, error: LaterError::default() }
    }
}

impl Operator for Filter {
    fn rewind(&mut self) -> Option<&mut dyn RewoundSource> {
        self.error = LaterError::default();
        self.input.rewind()
    }

    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let is_never = |condition: &Program| {
            condition.constant().is_some_and(|value| value.as_bool() != Some(true))
        };
        if self.conditions.iter().any(is_never) {
            return Ok(Progress::Done);
        }
        let metered_bytes = cx.eval.meter.held();
        loop {
            self.error.raise()?;
            cx.eval.meter.settle(metered_bytes);
            let mut batch = match self.input.step(cx)? {
                Progress::Batch(batch) => batch,
                other => return Ok(other),
            };
            let rows = (batch.columns(), batch.rows());
            if let Some(kept) = self.error.narrow(&mut self.conditions, rows, cx.eval)? {
                batch.select(kept);
                batch = batch.compact();
            }
            if batch.rows() > 0 {
                return Ok(Progress::Batch(batch));
            }
        }
    }
}

/// A one-time filter: conditions that read no column.
pub(crate) struct Gate {
    /// An operator that has a row if the conditions hold. `None` once it has returned that row.
    check: Option<Box<dyn Operator>>,
    input: Box<dyn Operator>,
}

impl Gate {
    /// The rows of `input`, which runs only if `check` has a row.
    pub fn new(check: Box<dyn Operator>, input: Box<dyn Operator>) -> Self {
        Self { check: Some(check), input }
    }
}

impl Operator for Gate {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        if let Some(check) = &mut self.check {
            match check.step(cx)? {
                Progress::Batch(_) => self.check = None,
                other => return Ok(other),
            }
        }
        self.input.step(cx)
    }
}

/// The select list.
pub(crate) struct Project {
    input: Box<dyn Operator>,
    exprs: Vec<Program>,
    /// Whether they are the first columns of the input, in their order.
    is_prefix: bool,
    error: LaterError,
}

impl Project {
    /// A column for each program.
    pub fn new(input: Box<dyn Operator>, exprs: Vec<Program>) -> Self {
        let is_prefix = exprs.iter().enumerate().all(|(at, program)| program.is_column(at));
        Self { input, exprs, is_prefix, error: LaterError::default() }
    }
}

impl Operator for Project {
    fn rewind(&mut self) -> Option<&mut dyn RewoundSource> {
        self.error = LaterError::default();
        self.input.rewind()
    }

    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        self.error.raise()?;
        let metered_bytes = cx.eval.meter.held();
        let batch = match self.input.step(cx)? {
            Progress::Batch(batch) => batch,
            other => return Ok(other),
        };
        if self.is_prefix
            && batch.len() == batch.rows()
            && batch.columns().iter().map(Column::ty).eq(self.exprs.iter().map(Program::ty))
        {
            return Ok(Progress::Batch(batch));
        }

        let with_input = cx.eval.meter.held();
        let (columns, rows) =
            self.error.project(&mut self.exprs, (batch.columns(), batch.rows()), cx.eval)?;
        if rows == 0 {
            self.error.raise()?;
        }
        cx.eval.meter.settle(metered_bytes + cx.eval.meter.held() - with_input);
        Ok(Progress::Batch(Batch::new(columns, rows)))
    }
}
