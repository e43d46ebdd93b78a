//! The firings of constraint triggers that wait for the commit, or for SET CONSTRAINTS.

use phantom_base::{Map, Set};
use phantom_types::RowEvent;

/// A changed row, and the OID of a trigger that it fires.
#[derive(Clone, Debug)]
pub(crate) struct DeferredFiring {
    pub trigger: u32,
    pub event: RowEvent,
}

/// A transaction's deferred firings.
#[derive(Debug, Default)]
pub struct DeferredTriggers {
    /// The firings that wait, numbered in their order.
    pending: Map<usize, DeferredFiring>,
    /// The firings that have run. A rollback to a savepoint may make them wait again.
    fired: Vec<(usize, DeferredFiring)>,
    size_bytes: usize,
}

/// The state of `DeferredTriggers` at a savepoint.
#[derive(Clone, Copy, Debug)]
pub struct DeferredMark {
    added: usize,
    fired: usize,
    size_bytes: usize,
}

impl DeferredTriggers {
    pub(crate) fn add(&mut self, trigger: u32, event: &RowEvent) {
        self.size_bytes += size_of::<DeferredFiring>() + event.size_bytes();
        self.pending.insert(self.mark().added, DeferredFiring { trigger, event: event.clone() });
    }

    /// Takes the pending firings of some triggers, in their order.
    pub(crate) fn take(&mut self, triggers: &Set<u32>) -> Vec<DeferredFiring> {
        let first = self.fired.len();
        let (due, others): (Map<_, _>, _) = std::mem::take(&mut self.pending)
            .into_iter()
            .partition(|(_, it)| triggers.contains(&it.trigger));
        self.pending = others;
        self.fired.extend(due);
        self.fired[first..].iter().map(|(_, it)| it.clone()).collect()
    }

    /// The OIDs of the triggers that have pending firings.
    pub fn triggers(&self) -> Set<u32> {
        self.pending.values().map(|it| it.trigger).collect()
    }

    /// The OIDs of their tables.
    pub fn tables(&self) -> Set<u32> {
        self.pending.values().map(|it| it.event.table).collect()
    }

    /// The memory that the firings hold, in bytes.
    pub fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    /// The present state, for `roll_back_to`.
    pub fn mark(&self) -> DeferredMark {
        let fired = self.fired.len();
        DeferredMark { added: self.pending.len() + fired, fired, size_bytes: self.size_bytes }
    }

    /// Forgets the firings that were added since a mark, and restores those that have run since.
    pub fn roll_back_to(&mut self, mark: DeferredMark) {
        self.pending.extend(self.fired.drain(mark.fired..));
        drop(self.pending.split_off(&mark.added));
        self.size_bytes = mark.size_bytes;
    }
}
