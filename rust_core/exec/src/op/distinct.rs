//! DISTINCT and DISTINCT ON: streams the first row of each key.

use phantom_base::Result;

use crate::operator::{Operator, Progress, StepContext};
use crate::spill::SeenRows;

/// Distinct over some columns; the others are carried along.
pub(crate) struct Distinct {
    /// `None` once it has ended.
    input: Option<Box<dyn Operator>>,
    seen: SeenRows,
}

impl Distinct {
    /// Compares the columns at `over`. If it spills, the order of rows changes.
    pub fn new(input: Box<dyn Operator>, over: Vec<usize>) -> Self {
        Self { input: Some(input), seen: SeenRows::new(over, true) }
    }

    /// Like `new`, but keeps the order, and so cannot spill.
    pub fn in_order(input: Box<dyn Operator>, over: Vec<usize>) -> Self {
        Self { input: Some(input), seen: SeenRows::new(over, false) }
    }
}

impl Operator for Distinct {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let held = cx.eval.meter.held();
        while let Some(input) = &mut self.input {
            cx.eval.meter.settle(held);
            match input.step(cx)? {
                Progress::Batch(mut batch) => {
                    let kept =
                        self.seen.first_rows(batch.columns(), batch.selection(), cx.memory)?;
                    if !kept.is_empty() {
                        batch.select(kept);
                        return Ok(Progress::Batch(batch.compact()));
                    }
                }
                Progress::Yield => return Ok(Progress::Yield),
                Progress::Done => self.input = None,
            }
        }
        self.seen.rest(cx)
    }
}
