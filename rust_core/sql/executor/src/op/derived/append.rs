//! UNION ALL: the rows of one input after the other, under common types.

use phantom_base::Result;
use phantom_types::{Batch, TypeId};

use crate::operator::{Operator, Progress, StepContext};

/// Concatenates the leading columns of several inputs.
pub(crate) struct Append {
    /// The remaining inputs, in reverse order.
    inputs: Vec<Box<dyn Operator>>,
    types: Vec<TypeId>,
}

impl Append {
    /// The leading columns of each input must have these types, or types with the same
    /// representation.
    pub fn new(mut inputs: Vec<Box<dyn Operator>>, types: Vec<TypeId>) -> Self {
        inputs.reverse();
        Self { inputs, types }
    }
}

impl Operator for Append {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        while let Some(input) = self.inputs.last_mut() {
            match input.step(cx)? {
                Progress::Batch(batch) => return Ok(Progress::Batch(shaped(batch, &self.types))),
                Progress::Yield => return Ok(Progress::Yield),
                Progress::Done => {
                    self.inputs.pop();
                }
            }
        }
        Ok(Progress::Done)
    }
}

/// The first columns of a batch, under these types.
fn shaped(batch: Batch, types: &[TypeId]) -> Batch {
    let rows = batch.rows();
    let columns = batch.into_columns().into_iter().zip(types);
    let columns =
        columns.map(|(column, ty)| if column.ty() == *ty { column } else { column.relabel(*ty) });
    Batch::new(columns.collect(), rows)
}
