//! A query on its worker: a step at a time, and what that comes home with.

use phantom_base::Result;
use phantom_base::sync::{Arc, AtomicBool, Ordering};
use phantom_mvcc::Reader;
use phantom_sql::execute::{Finished, Fragment, FragmentInput, RowWrite, Step, StepBudget};

use crate::leader::rows::rows_for;
use crate::leader::transactions::snapshots::StorageCheck;
use crate::leader::turns::cancelled;
use crate::leader::work::Rows;
use phantom_sql::execute::Storage;

/// So much of what a statement writes is handed over at once, in bytes: the node's thread locks and
/// compares it in some milliseconds.
pub(super) const PART_BYTES: usize = 512 << 10;

/// A query that runs.
pub struct Running {
    /// Run on its snapshot before the first step.
    pub(super) check: Option<(StorageCheck, Reader)>,
    /// Until the first step makes it a fragment.
    pub(super) input: Option<Box<FragmentInput>>,
    pub(super) fragment: Option<Box<Fragment>>,
    /// What it writes and has not handed over, once that is too much for its gateway.
    pub(super) writes: std::vec::IntoIter<RowWrite>,
    /// What else it has come to.
    pub(super) finished: Option<Finished>,
    pub(super) storage: Arc<dyn Storage>,
    pub(super) budget: StepBudget,
    /// How much it writes before it hands that over in parts, in bytes.
    pub(super) intents_from_bytes: usize,
    /// The size of those parts.
    pub(super) part_bytes: usize,
    pub(super) is_local: bool,
    pub(super) is_cancelled: Arc<AtomicBool>,
}

/// A query that has come home from its worker.
pub struct Stepped {
    /// The query.
    pub running: Box<Running>,
    /// What its step has come to.
    pub result: Result<Progress>,
}

/// The result of a step.
pub enum Progress {
    /// Rows to return.
    Rows(Vec<Rows>),
    /// Some of what it writes.
    Writes(Vec<RowWrite>),
    /// Its end.
    Done(Finished),
}

impl Running {
    /// A query that runs at its gateway. Its writes are split among groups, so it hands over larger parts.
    pub fn spanning(
        input: FragmentInput,
        storage: Arc<dyn Storage>,
        check: Option<(StorageCheck, Reader)>,
        intents_from_bytes: usize,
        is_cancelled: Arc<AtomicBool>,
    ) -> Box<Self> {
        Box::new(Self {
            check,
            input: Some(Box::new(input)),
            fragment: None,
            writes: Vec::new().into_iter(),
            finished: None,
            storage,
            budget: StepBudget::WORKER,
            intents_from_bytes,
            part_bytes: intents_from_bytes,
            is_local: true,
            is_cancelled,
        })
    }

    /// Takes a step, on a worker; itself if that has come to nothing yet.
    pub fn step(mut self: Box<Self>) -> std::result::Result<Stepped, Box<Self>> {
        let progress = if self.is_cancelled.load(Ordering::Relaxed) {
            Err(cancelled())
        } else {
            self.progress()
        };
        match progress.transpose() {
            Some(result) => Ok(Stepped { running: self, result }),
            None => Err(self),
        }
    }

    /// `None` where the budget was used up.
    fn progress(&mut self) -> Result<Option<Progress>> {
        if let Some((check, snapshot)) = self.check.take() {
            check.run(&snapshot)?;
        }
        if let Some(input) = self.input.take() {
            self.fragment = Some(Box::new(Fragment::new(*input)?));
        }
        if let Some(part) = self.next_part() {
            return Ok(Some(part));
        }
        let fragment = self.fragment.as_mut().expect("the first step makes it");
        let step = fragment.step(&*self.storage, self.budget)?;
        Ok(match step {
            Step::Batch(batch) => Some(Progress::Rows(rows_for(self.is_local, batch))),
            Step::Yield if fragment.written_bytes() > self.intents_from_bytes => {
                self.writes = fragment.take_writes().into_iter();
                self.next_part()
            }
            Step::Yield => None,
            Step::Done(mut finished) => {
                let bytes: usize = finished.writes.iter().map(RowWrite::size_bytes).sum();
                if bytes <= self.intents_from_bytes {
                    return Ok(Some(Progress::Done(finished)));
                }
                self.writes = std::mem::take(&mut finished.writes).into_iter();
                self.finished = Some(finished);
                self.next_part()
            }
        })
    }

    /// The next of what it hands over: a part of its writes, or its end.
    fn next_part(&mut self) -> Option<Progress> {
        if self.writes.as_slice().is_empty() {
            return self.finished.take().map(Progress::Done);
        }
        let mut bytes = 0;
        let is_in_part = |write: &&RowWrite| {
            let is_first = bytes == 0;
            bytes += write.size_bytes();
            is_first || bytes <= self.part_bytes
        };
        let count = self.writes.as_slice().iter().take_while(is_in_part).count();
        Some(Progress::Writes(self.writes.by_ref().take(count).collect()))
    }
}
