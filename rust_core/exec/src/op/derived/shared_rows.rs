//! The materialised rows of a WITH query, computed once on demand and shared by all references.
//!
//! Readers can be created and dropped repeatedly, for example in a subquery. The rows therefore
//! belong to no operator, and have their own memory account.

use phantom_base::Result;
use phantom_base::sync::{Arc, JobMutex};
use phantom_types::{BATCH_ROWS, Batch, QueryMemory, TypeId};

use crate::memory::{Memory, Reservation};
use crate::operator::{Operator, Progress, StepContext};
use crate::row_store::RowStore;

/// The rows of a WITH query, computed on demand.
pub(crate) struct CommonRows(JobMutex<State>);

struct State {
    /// The producer of the remaining rows.
    input: Option<Box<dyn Operator>>,
    rows: RowStore,
    memory: Memory,
    held: Reservation,
}

impl CommonRows {
    /// The rows of `input`, whose columns have these types.
    pub fn new(input: Box<dyn Operator>, types: &[TypeId], memory: &QueryMemory) -> Arc<Self> {
        Arc::new(Self(JobMutex::new(State {
            input: Some(input),
            rows: RowStore::new(types),
            memory: Memory::new(memory),
            held: Reservation::new("WITH"),
        })))
    }

    /// The rows of a write, which appends all of them before any is read.
    pub fn empty(types: &[TypeId], memory: &QueryMemory) -> Arc<Self> {
        let (memory, held) = (Memory::new(memory), Reservation::new("WITH"));
        Arc::new(Self(JobMutex::new(State {
            input: None,
            rows: RowStore::new(types),
            memory,
            held,
        })))
    }

    /// Appends rows of such a write.
    ///
    /// # Errors
    /// `53200` if they exceed the query's memory.
    pub fn append(&self, batch: Batch) -> Result<()> {
        let mut state = self.0.lock();
        let State { rows, memory, held, .. } = &mut *state;
        let (count, columns) = (batch.rows(), batch.into_columns().into_iter().zip(rows.types()));
        rows.push(&Batch::new(columns.map(|(column, ty)| column.relabel(ty)).collect(), count));
        memory.resize(held, rows.size_bytes())
    }

    /// Wraps rows that are already complete.
    ///
    /// # Errors
    /// `53200` if they exceed the query's memory.
    pub fn known(rows: RowStore, memory: &QueryMemory) -> Result<Arc<Self>> {
        let (mut memory, mut held) = (Memory::new(memory), Reservation::new("WITH RECURSIVE"));
        memory.resize(&mut held, rows.size_bytes())?;
        Ok(Arc::new(Self(JobMutex::new(State { input: None, rows, memory, held }))))
    }
}

/// An operator that reads the rows of a WITH query.
pub(crate) struct CommonReader {
    common: Arc<CommonRows>,
    next: usize,
}

impl CommonReader {
    /// A reader that starts at the first row.
    pub fn new(common: Arc<CommonRows>) -> Self {
        Self { common, next: 0 }
    }
}

impl Operator for CommonReader {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let held = cx.eval.meter.held();
        // The lock is uncontended: a statement runs on one thread at a time, and no query reads
        // itself.
        let mut state = self.common.0.lock();
        let State { input, rows, memory, held: kept } = &mut *state;
        while self.next == rows.len() {
            cx.eval.meter.settle(held);
            let Some(source) = input else { return Ok(Progress::Done) };
            match cx.within(memory, |cx| source.step(cx))? {
                Progress::Batch(batch) => {
                    rows.push(&batch);
                    memory.resize(kept, rows.size_bytes())?;
                }
                Progress::Yield => return Ok(Progress::Yield),
                Progress::Done => *input = None,
            }
        }
        let wanted = cx.take((rows.len() - self.next).min(BATCH_ROWS));
        if wanted == 0 {
            return Ok(Progress::Yield);
        }
        let batch = rows.slice(self.next..self.next + wanted);
        self.next += wanted;
        Ok(Progress::Batch(batch))
    }
}
