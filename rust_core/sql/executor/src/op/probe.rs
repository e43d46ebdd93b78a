//! Row counts and timings for EXPLAIN ANALYZE. Only then is each operator wrapped in a probe.

use phantom_base::sync::{Arc, JobMutex};
use phantom_base::{Clock, Map, Nanos, Result};
use phantom_optimizer::plan::Role;

use crate::operator::{KeyUse, Operator, Progress, StepContext};
use crate::storage::Exchange;

/// The measurements of an operator, over all its runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Count {
    /// The number of runs.
    pub loops: u64,
    pub rows: u64,
    /// Rows that its own conditions have left out.
    pub removed: u64,
    /// The time until the first row, summed over all runs.
    pub first_ns: Nanos,
    pub total_ns: Nanos,
    /// The keys that a scan has read.
    pub keys_read: u64,
    /// The use of keys in the last run.
    pub key_use: KeyUse,
    /// Bytes that it and the operators below it have written to spill files.
    pub spilled_bytes: u64,
}

/// The counts of a statement, by the number of the query and the role in it.
#[derive(Clone)]
pub(crate) struct Counts {
    clock: Arc<dyn Clock>,
    by_step: Arc<JobMutex<Map<(u32, Role), Count>>>,
}

impl Counts {
    /// An empty set of measurements.
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, by_step: Arc::default() }
    }

    /// The monotonic time.
    pub fn now_ns(&self) -> Nanos {
        self.clock.monotonic_ns()
    }

    /// The measurements of a step; zeros if it never ran.
    pub fn get(&self, query: u32, role: Role) -> Count {
        self.by_step.lock().get(&(query, role)).copied().unwrap_or_default()
    }
}

/// Measures one run of an operator.
pub(crate) struct Watch {
    step: (u32, Role),
    counts: Counts,
    has_begun: bool,
    has_rows: bool,
    /// The number of removed rows that have already been counted.
    removed: u64,
    /// The number of read keys that have already been counted.
    keys_read: u64,
    /// Since when it has waited for the rows of a fragment. That time counts as its own.
    starved_at: Option<Nanos>,
}

impl Watch {
    /// Starts measuring one run of a step.
    pub fn new(step: (u32, Role), counts: Counts) -> Self {
        let (has_begun, has_rows) = (false, false);
        Self { step, counts, has_begun, has_rows, removed: 0, keys_read: 0, starved_at: None }
    }

    /// Steps the operator, and records its rows and time.
    ///
    /// # Errors
    /// Errors from the operator.
    pub fn step(
        &mut self,
        operator: &mut dyn Operator,
        cx: &mut StepContext<'_>,
    ) -> Result<Progress> {
        // Time spent waiting for the exchange between steps counts as the operator's time.
        let start = self.starved_at.take().unwrap_or_else(|| self.counts.now_ns());
        let spilled_before = cx.memory.spilled_bytes();
        let progress = operator.step(cx)?;
        let took = self.counts.now_ns() - start;
        let is_starved = cx.storage.exchange().is_some_and(Exchange::is_starved);
        self.starved_at =
            (is_starved && matches!(progress, Progress::Yield)).then_some(start + took);

        // The operator's counters are cumulative, so add only their growth.
        let removed = operator.removed();
        let mut counts = self.counts.by_step.lock();
        let count = counts.entry(self.step).or_default();
        count.loops += u64::from(!self.has_begun);
        count.total_ns += took;
        count.key_use = operator.key_use();
        count.keys_read += count.key_use.read.saturating_sub(self.keys_read);
        self.keys_read = count.key_use.read;
        count.spilled_bytes += cx.memory.spilled_bytes() - spilled_before;
        count.removed += removed - self.removed;
        if !self.has_rows {
            count.first_ns += took;
        }
        if let Progress::Batch(batch) = &progress {
            count.rows += batch.rows() as u64;
            self.has_rows = true;
        }

        (self.has_begun, self.removed) = (true, removed);
        Ok(progress)
    }
}

/// An operator that measures its input.
pub(crate) struct Probe {
    pub input: Box<dyn Operator>,
    pub watch: Watch,
}

impl Operator for Probe {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        self.watch.step(&mut *self.input, cx)
    }
}
