//! The leaf through which a query reads the rows of its fragments, which run elsewhere.
//!
//! The leaf never blocks a worker. Without rows it yields, and the node parks the query until some
//! arrive. Its rows are not kept, so a plan puts it only where it is read once.

use phantom_base::{Error, Result};
use phantom_types::TypeId;

use crate::operator::{Operator, Progress, StepContext};
use crate::storage::Gathered;

/// The operator that reads the rows of a fragment from the exchange.
pub(crate) struct GatheredRows {
    pub fragment: u16,
    pub types: Vec<TypeId>,
}

impl Operator for GatheredRows {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let exchange = cx.storage.exchange();
        let exchange = exchange.ok_or_else(|| Error::internal("a query has no fragments"))?;
        if cx.rows == 0 {
            return Ok(Progress::Yield);
        }
        Ok(match exchange.take(self.fragment, &self.types)? {
            Gathered::Rows(batch) => {
                cx.take(batch.rows());
                Progress::Batch(batch)
            }
            Gathered::Pending => {
                cx.rows = 0;
                Progress::Yield
            }
            Gathered::End => Progress::Done,
        })
    }
}
