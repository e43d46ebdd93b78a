//! Lookup join: for each batch of outer rows, the inner table is read by that batch's keys.
//!
//! It returns its first rows without reading either side to the end, and keeps the order of the outer
//! rows. Each batch is a small hash join. Once the lookups have cost as much as reading the inner
//! table, that is hashed whole for the remaining outer rows.
#![expect(clippy::cast_precision_loss, reason = "costs are estimates")]

use phantom_base::Result;
use phantom_base::sync::{Arc, JobMutex};
use phantom_ir::program::Program;
use phantom_optimizer::plan::RuntimeFilter;
use phantom_types::Batch;

use super::{HashJoin, JoinParts, OneRow};
use crate::memory::Reservation;
use crate::operator::{KeyUse, Operator, Progress, StepContext};

/// The operator of a lookup join.
pub(crate) struct LookupJoin {
    /// The join of the current batch.
    join: HashJoin,
    is_joining: bool,
    can_spill: bool,
    /// The outer side; `None` once `join` reads the rest of it.
    outer: Option<Box<dyn Operator>>,
    inner: Inner,
    /// The join keys over the outer rows, and the feed that takes them to the inner scan.
    keys: Vec<Program>,
    feed: Arc<RuntimeFilter>,
    /// The cost of the lookups so far.
    spent: f64,
    reservation: Reservation,
}

/// The inner side, which starts anew after each end (`FedScan`).
#[derive(Clone)]
struct Inner(Arc<JobMutex<Box<dyn Operator>>>);

/// One batch of outer rows, and then perhaps all others.
struct Outer {
    first: Option<Batch>,
    rest: Option<Box<dyn Operator>>,
}

impl LookupJoin {
    /// The left side of `parts` is the outer one, and `keys` are a second copy of its keys.
    pub fn new(mut parts: JoinParts, keys: Vec<Program>, feed: Arc<RuntimeFilter>) -> Self {
        let outer = std::mem::replace(&mut parts.left, Box::new(OneRow::default()));
        let inner = std::mem::replace(&mut parts.right, Box::new(OneRow::default()));
        Self {
            can_spill: parts.can_spill,
            join: HashJoin::new(parts),
            is_joining: false,
            outer: Some(outer),
            inner: Inner(Arc::new(JobMutex::new(inner))),
            keys,
            feed,
            spent: 0.0,
            reservation: Reservation::new("Nested Loop"),
        }
    }

    fn begin(&mut self, batch: Batch, cx: &mut StepContext<'_>) -> Result<()> {
        let run = |program: &mut Program| program.run(batch.columns(), batch.selection(), cx.eval);
        let values = self.keys.iter_mut().map(run).collect::<Result<Vec<_>>>()?;
        let mut keys = self.feed.begin();
        self.feed.add(&mut keys, &values, batch.rows());
        cx.memory.resize(&mut self.reservation, batch.size_bytes() + keys.size_bytes())?;
        let count = self.feed.publish(keys).map(|count| count as f64);
        let cost =
            count.zip(self.feed.lookup.as_ref()).map(|(count, lookup)| count * lookup.key_cost);
        self.spent += cost.unwrap_or(f64::INFINITY);
        let mut outer = Outer { first: Some(batch), rest: None };
        if self.spent > self.feed.scan_cost {
            *self.feed.keys.lock() = None;
            outer.rest = self.outer.take();
        }
        self.join.restart((Box::new(outer), Box::new(self.inner.clone())), self.can_spill);
        self.is_joining = true;
        Ok(())
    }
}

impl Operator for LookupJoin {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let metered_bytes = cx.eval.meter.held();
        loop {
            cx.eval.meter.settle(metered_bytes);
            if self.is_joining {
                match self.join.step(cx)? {
                    Progress::Done => self.is_joining = false,
                    other => return Ok(other),
                }
            }
            let Some(outer) = &mut self.outer else { return Ok(Progress::Done) };
            match outer.step(cx)? {
                Progress::Batch(batch) => self.begin(batch, cx)?,
                other => return Ok(other),
            }
        }
    }

    fn key_use(&self) -> KeyUse {
        KeyUse { has_hashed: self.outer.is_none(), ..KeyUse::default() }
    }
}

impl Operator for Inner {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        self.0.lock().step(cx)
    }
}

impl Operator for Outer {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        match (self.first.take(), &mut self.rest) {
            (Some(batch), _) => Ok(Progress::Batch(batch)),
            (None, Some(rest)) => rest.step(cx),
            (None, None) => Ok(Progress::Done),
        }
    }
}
