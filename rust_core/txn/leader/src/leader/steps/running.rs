//! Execution of a query on a worker, one step at a time.

use phantom_base::panics::contain;
use phantom_base::sync::{Arc, AtomicBool, Ordering};
use phantom_base::{GroupId, Result};
use phantom_executor::{
    CallResults, ChangedRow, Exchange, Finished, Fragment, FragmentInput, Pause, RowWrite, Step,
    StepBudget, Storage,
};
use phantom_mvcc::Reader;
use phantom_mvcc::run::Run;
use phantom_types::SessionFormat;

use super::build::{encode_run, run_bytes};
use super::pinned::check_parents;
use super::tally::Tally;
use crate::admission::Ticket;
use crate::leader::leadership::cancelled;
use crate::leader::rows::rows_for;
use crate::leader::transactions::snapshots::StorageCheck;
use crate::leader::work::{RowCounts, Rows};

/// The size of one part of a statement's writes, in bytes. The node's thread can lock and validate that
/// much in a few milliseconds.
pub(super) const PART_BYTES: usize = 512 << 10;

/// A small batch is usually a query's last. So after each of its first small batches, the worker runs a
/// step of this many rows to find the end, which saves the query a second trip to the workers.
const PEEK_ROWS: u32 = 128;
const PEEK_BYTES: usize = 64 << 10;
const PEEKS_MAX: u32 = 4;

/// The steps that a worker runs ahead of a query's owner.
#[derive(Default)]
pub(super) struct LookaheadSteps {
    count: u32,
    /// The result of the next step, if it has run already.
    next: Option<Result<Progress>>,
}

/// The execution state of a query.
pub struct Running {
    /// A check to run on the snapshot before the first step.
    pub(super) check: Option<(StorageCheck, Reader)>,
    /// The input from which the first step builds `fragment`.
    pub(super) input: Option<Box<FragmentInput>>,
    pub(super) fragment: Option<Box<Fragment>>,
    /// Set if the fragment only enforces foreign keys on these rows.
    pub unchecked: Option<Arc<[ChangedRow]>>,
    /// Writes still to be handed over in parts, when they are too large to buffer at the gateway.
    pub(super) writes: std::vec::IntoIter<RowWrite>,
    /// The rest of the result, held until all writes are handed over.
    pub(super) finished: Option<Finished>,
    pub(super) storage: Arc<dyn Storage>,
    pub(super) budget: StepBudget,
    /// The size in bytes beyond which writes are handed over in parts.
    pub(super) intents_from_bytes: usize,
    /// The size of those parts.
    pub(super) part_bytes: usize,
    /// Whether the query builds an index, and so hands its entries over as sorted runs.
    pub(super) is_build: bool,
    /// Whether the statement's gateway is on this node.
    pub is_local: bool,
    /// Whether the query runs in a shard. No leader then validates its parents in reference tables, so the
    /// worker checks them.
    pub(super) is_pinned: bool,
    pub(super) is_cancelled: Arc<AtomicBool>,
    pub(super) ticket: Ticket,
    pub(super) lookahead: LookaheadSteps,
    /// How many more steps may end without a result, before each returns an empty list of rows.
    pub yields_left: Option<u32>,
    pub(super) tally: Option<Tally>,
}

/// A query returned by a worker after a step.
pub struct Stepped {
    /// The query.
    pub running: Box<Running>,
    /// The result of the step.
    pub result: Result<Progress>,
}

impl Stepped {
    /// The rows that the query has scanned, if there are any and this step has ended it.
    pub fn rows_read(&self) -> Option<u64> {
        let has_ended = matches!(self.result, Ok(Progress::Done(_)) | Err(_));
        self.running
            .fragment
            .as_ref()
            .map(|fragment| fragment.rows_read())
            .filter(|count| has_ended && *count > 0)
    }

    /// The counts so far of a bulk statement that has not finished. `group` is the group in which this part
    /// of the statement runs.
    pub fn counts(&self, group: GroupId) -> Option<RowCounts> {
        let goes_on = match &self.result {
            Ok(Progress::Writes(_) | Progress::Run(_)) => true,
            Ok(Progress::Rows(rows)) => rows.is_empty(),
            Ok(Progress::Done(_) | Progress::Paused(_)) | Err(_) => false,
        };
        let Tally { scanned, written, .. } = *self.running.tally.as_ref().filter(|_| goes_on)?;
        Some(RowCounts { group: group.0, scanned, written })
    }
}

/// The result of a step.
pub enum Progress {
    /// Rows to return.
    Rows(Vec<Rows>),
    /// A part of the query's writes.
    Writes(Vec<RowWrite>),
    /// A part of the entries of a build.
    Run(Run),
    /// The query waits for its session.
    Paused(Pause),
    /// The query has finished.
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
        ticket: Ticket,
    ) -> Box<Self> {
        Box::new(Self {
            check,
            tally: Tally::of(&input),
            input: Some(Box::new(input)),
            fragment: None,
            unchecked: None,
            writes: Vec::new().into_iter(),
            finished: None,
            storage,
            budget: StepBudget::WORKER,
            intents_from_bytes,
            part_bytes: intents_from_bytes,
            is_build: false,
            is_local: true,
            is_pinned: false,
            is_cancelled,
            ticket,
            lookahead: LookaheadSteps::default(),
            yields_left: None,
        })
    }

    /// Runs one step on a worker. Returns the query as `Err` if the budget ran out before any result.
    pub fn step(mut self: Box<Self>) -> std::result::Result<Stepped, Box<Self>> {
        let progress = if self.is_cancelled.load(Ordering::Relaxed) {
            Err(cancelled())
        } else if let Some(next) = self.lookahead.next.take() {
            next.map(Some)
        } else {
            contain("executor", || self.progress(self.budget))
        };
        match progress.transpose() {
            Some(result) => {
                self.ticket.pause();
                if let (Some(tally), Some(fragment)) = (&mut self.tally, &self.fragment) {
                    tally.scanned = fragment.rows_read();
                    if let Ok(Progress::Writes(writes)) = &result {
                        tally.add(writes);
                    }
                }
                Ok(Stepped { running: self, result })
            }
            None => Err(self),
        }
    }

    /// Ends a pause.
    pub fn resume(&mut self, results: CallResults, format: &Arc<SessionFormat>) {
        self.fragment.as_mut().expect("a paused query has a fragment").resume(results, format);
        // The next rows are probably followed by another pause.
        self.lookahead.count = 0;
    }

    /// Replaces the storage with one that has the transaction's newer writes.
    pub fn set_storage(&mut self, storage: Arc<dyn Storage>) {
        self.storage = storage;
    }

    /// The values that the query has taken from sequences so far.
    pub fn allocated_values(&self) -> phantom_types::SideEffects {
        self.fragment.as_ref().map_or_default(|fragment| fragment.drawn())
    }

    /// Tries to compute, on this thread, the next result of a query that pauses for calls to its session.
    pub fn step_briefly(&mut self) {
        if self.lookahead.next.is_none()
            && self.fragment.as_ref().is_some_and(|fragment| fragment.allows_brief_steps())
        {
            self.look_ahead(StepBudget::BRIEF);
        }
    }

    /// Whether the next `step` only returns a stored result, and so needs no worker.
    pub fn has_next_result(&self) -> bool {
        self.lookahead.next.is_some()
    }

    fn peek(&mut self) {
        self.lookahead.count += 1;
        self.look_ahead(StepBudget { rows: PEEK_ROWS });
    }

    fn look_ahead(&mut self, budget: StepBudget) {
        let next = contain("executor", || self.progress(budget)).transpose();
        // Do not keep an empty batch: it stands for a wait, which may be over by the next step.
        self.lookahead.next = next
            .filter(|progress| !matches!(progress, Ok(Progress::Rows(rows)) if rows.is_empty()));
    }

    /// Advances the query to its next result; `None` if the budget was used up first.
    fn progress(&mut self, budget: StepBudget) -> Result<Option<Progress>> {
        // The first step validates the storage and builds the fragment.
        if let Some((check, snapshot)) = self.check.take() {
            check.run(&snapshot)?;
        }
        if let Some(input) = self.input.take() {
            let fragment = match self.unchecked.take() {
                Some(changes) => Fragment::enforcing_keys(*input, &changes)?,
                None => Fragment::new(*input)?,
            };
            let fragment = self.fragment.insert(Box::new(fragment));
            if self.is_build {
                fragment.write_runs(run_bytes(self.intents_from_bytes));
            }
        }

        // Hand over pending writes before producing more.
        if let Some(part) = self.next_part() {
            return Ok(Some(part));
        }

        // Run one step, once the query is admitted.
        let fragment = self.fragment.as_mut().expect("the fragment was built");
        let Some(budget) = self.ticket.begin_step(fragment.demand_bytes(), budget) else {
            // The node's thread parks the query until it is admitted.
            return Ok(Some(Progress::Rows(Vec::new())));
        };
        fragment.set_precedence(self.ticket.has_slot());
        let step = fragment.step(&*self.storage, budget)?;
        if let Some(run) = fragment.take_run() {
            self.tally.iter_mut().for_each(|tally| tally.written += run.rows);
            return Ok(Some(Progress::Run(encode_run(run))));
        }

        Ok(match step {
            Step::Batch(batch) => {
                let is_small = batch.rows() < PEEK_ROWS as usize && batch.size_bytes() < PEEK_BYTES;
                if is_small && budget.rows > PEEK_ROWS && self.lookahead.count < PEEKS_MAX {
                    self.peek();
                }
                Some(Progress::Rows(rows_for(self.is_local, batch)))
            }
            Step::Yield if fragment.written_bytes() > self.intents_from_bytes => {
                self.writes = fragment.take_writes().into_iter();
                self.next_part()
            }
            // The node's thread parks the query until its remote fragments deliver rows.
            Step::Yield if self.storage.exchange().is_some_and(Exchange::is_starved) => {
                Some(Progress::Rows(Vec::new()))
            }
            // The node's thread reports the counts, and resumes the query.
            Step::Yield
                if self.tally.as_ref().is_some_and(|tally| tally.is_due(fragment.rows_read())) =>
            {
                Some(Progress::Rows(Vec::new()))
            }
            Step::Yield => self.note_yield(),
            Step::Paused(pause) => Some(Progress::Paused(pause)),
            Step::Done(mut finished) => {
                if self.is_pinned {
                    check_parents(&*self.storage, &finished)?;
                }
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

    fn note_yield(&mut self) -> Option<Progress> {
        let left = self.yields_left.as_mut()?;
        *left = left.saturating_sub(1);
        (*left == 0).then(|| Progress::Rows(Vec::new()))
    }

    /// The next part of the writes or, after the last part, the final result.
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
