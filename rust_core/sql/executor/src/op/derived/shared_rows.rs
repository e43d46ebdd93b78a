//! The materialised rows of a WITH query, computed once on demand and shared by all references.
//!
//! Readers can be created and dropped repeatedly, for example in a subquery. The rows therefore
//! belong to no operator, and have their own memory account.

use phantom_base::sync::{Arc, JobMutex};
use phantom_base::{Error, Result};
use phantom_memory::QueryMemory;
use phantom_types::{BATCH_ROWS, Batch, TypeId};

use crate::memory::Memory;
use crate::operator::{Operator, Progress, StepContext};
use crate::spill::Spool;

/// The rows of a WITH query, computed on demand.
pub(crate) struct CteRows(JobMutex<CteState>);

struct CteState {
    /// The producer of the remaining rows.
    input: Option<Box<dyn Operator>>,
    /// The error that ended the producer. A subquery may discard it, so each reader gets it after the last row.
    failure: Option<Error>,
    rows: Spool,
    memory: Memory,
}

impl CteRows {
    /// The rows of `input`, whose columns have these types.
    pub fn new(input: Box<dyn Operator>, types: &[TypeId], memory: &QueryMemory) -> Arc<Self> {
        let cte = Self::empty(types, memory);
        cte.0.lock().input = Some(input);
        cte
    }

    /// The rows of a write or of a round of a recursion, which appends all of them before any is read.
    pub fn empty(types: &[TypeId], memory: &QueryMemory) -> Arc<Self> {
        let rows = Spool::new(types, "WITH");
        let memory = Memory::new(memory);
        Arc::new(Self(JobMutex::new(CteState { input: None, failure: None, rows, memory })))
    }

    /// Appends rows to a set that was made with `empty`.
    ///
    /// # Errors
    /// Errors from the memory account and the disk.
    pub fn append(&self, batch: Batch) -> Result<()> {
        let mut state = self.0.lock();
        let CteState { rows, memory, .. } = &mut *state;
        let count = batch.rows();
        let columns = batch.into_columns().into_iter().zip(rows.types());
        let columns = columns.map(|(column, ty)| column.relabel(*ty)).collect();
        rows.push(&Batch::new(columns, count), memory)
    }

    /// Whether it has no rows so far.
    pub fn is_empty(&self) -> bool {
        self.0.lock().rows.len() == 0
    }
}

/// An operator that reads the rows of a WITH query.
pub(crate) struct CteReader {
    cte: Arc<CteRows>,
    next: usize,
}

impl CteReader {
    /// A reader that starts at the first row.
    pub fn new(cte: Arc<CteRows>) -> Self {
        Self { cte, next: 0 }
    }
}

impl Operator for CteReader {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let metered_bytes = cx.eval.meter.held();
        // The lock is uncontended: a statement runs on one thread at a time, and no query reads
        // itself.
        let mut state = self.cte.0.lock();
        let CteState { input, failure, rows, memory } = &mut *state;
        while self.next == rows.len() {
            cx.eval.meter.settle(metered_bytes);
            let Some(source) = input else {
                return failure.clone().map_or(Ok(Progress::Done), Err);
            };
            match cx.within(memory, |cx| source.step(cx)) {
                Ok(Progress::Batch(batch)) => rows.push(&batch, memory)?,
                Ok(Progress::Yield) => return Ok(Progress::Yield),
                Ok(Progress::Done) => *input = None,
                Err(error) => (*input, *failure) = (None, Some(error)),
            }
        }
        let wanted = cx.take((rows.len() - self.next).min(BATCH_ROWS));
        if wanted == 0 {
            return Ok(Progress::Yield);
        }
        let (columns, found) = rows.read(self.next..self.next + wanted)?;
        cx.give_back(wanted - found.len());
        self.next += found.len();
        let columns = columns.iter().map(|column| column.slice(found.clone())).collect();
        Ok(Progress::Batch(Batch::new(columns, found.len())))
    }
}
