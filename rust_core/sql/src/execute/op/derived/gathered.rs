//! The leaf through which a query reads the rows of its fragments, which run elsewhere.
//!
//! The leaf never blocks a worker. Without rows it yields, and the node parks the query until some
//! arrive. Its rows are not kept, so a plan puts it only where it is read once.

use phantom_base::{Error, Result};
use phantom_types::{Batch, TypeId};

use crate::execute::explain::PlanReport;
use crate::execute::op::{Operator, Progress, StepContext};

/// A query's connection to the other parts of its distributed plan.
pub trait Exchange: Send + Sync {
    /// Takes the next rows of a fragment, whose columns have these types.
    ///
    /// # Errors
    /// The error with which one of the fragment's tasks has ended.
    fn take(&self, fragment: u16, types: &[TypeId]) -> Result<Gathered>;

    /// Whether the last `take` found no rows, and nothing has arrived since.
    fn is_starved(&self) -> bool;

    /// Describes the distributed plan for EXPLAIN.
    fn report(&self) -> PlanReport;

    /// Takes the plan of a task that ran under EXPLAIN ANALYZE, formatted and with its measurements.
    fn keep_task_plan(&self, lines: Vec<String>);
}

/// The result of `Exchange::take`.
pub enum Gathered {
    /// At least one row.
    Rows(Batch),
    /// No rows have arrived yet.
    Pending,
    /// All tasks have ended.
    End,
}

/// See the module.
pub(in crate::execute) struct GatheredRows {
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
