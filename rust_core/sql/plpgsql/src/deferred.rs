//! The firings of constraint triggers that wait for the commit, or for SET CONSTRAINTS.
//!
//! PostgreSQL checks a deferred key for each row, between those firings. Here one check covers all rows, so it takes
//! its turn after the last write that may have violated the key. An earlier turn could refuse a valid transaction.

use phantom_base::{Map, Set};
use phantom_types::RowEvent;

/// A changed row, and the OID of a trigger that it fires.
#[derive(Clone, Debug)]
pub(crate) struct DeferredFiring {
    /// Its position among the firings of the transaction.
    pub number: usize,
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
    /// For each unchecked key, by OID: the number of the first firing that follows its check.
    key_turns: Map<u32, usize>,
    /// The turns that were taken. A rollback restores them like `fired`.
    checked: Vec<(u32, usize)>,
    size_bytes: usize,
}

/// The state of `DeferredTriggers` at a savepoint.
#[derive(Clone, Copy, Debug)]
pub struct DeferredMark {
    added: usize,
    fired: usize,
    checked: usize,
    size_bytes: usize,
}

impl DeferredTriggers {
    pub(crate) fn add(&mut self, trigger: u32, event: &RowEvent) {
        self.size_bytes += size_of::<DeferredFiring>() + event.size_bytes();
        let number = self.next_number();
        self.pending.insert(number, DeferredFiring { number, trigger, event: event.clone() });
    }

    /// The number that the next firing gets.
    pub fn next_number(&self) -> usize {
        self.pending.len() + self.fired.len()
    }

    /// Makes the check of a key wait for the firings whose numbers are below `turn`.
    pub fn delay_key(&mut self, key: u32, turn: usize) {
        let latest = self.key_turns.entry(key).or_default();
        *latest = turn.max(*latest);
    }

    /// Takes those of the `wanted` keys whose checks precede the firing with this number.
    pub(crate) fn take_keys(&mut self, wanted: &Set<u32>, number: usize) -> Set<u32> {
        let first = self.checked.len();
        self.key_turns.retain(|key, turn| {
            let is_due = *turn <= number && wanted.contains(key);
            self.checked.extend(is_due.then_some((*key, *turn)));
            !is_due
        });
        self.checked[first..].iter().map(|(key, _)| *key).collect()
    }

    /// Takes the pending firings of some triggers, in their order.
    pub(crate) fn take(&mut self, triggers: &Set<u32>) -> Vec<DeferredFiring> {
        let first = self.fired.len();
        let (due, others): (Map<_, _>, _) = std::mem::take(&mut self.pending)
            .into_iter()
            .partition(|(_, firing)| triggers.contains(&firing.trigger));
        self.pending = others;
        self.fired.extend(due);
        self.fired[first..].iter().map(|(_, firing)| firing.clone()).collect()
    }

    /// The OIDs of the triggers that have pending firings.
    pub fn triggers(&self) -> Set<u32> {
        self.pending.values().map(|firing| firing.trigger).collect()
    }

    /// The OIDs of their tables.
    pub fn tables(&self) -> Set<u32> {
        self.pending.values().map(|firing| firing.event.table).collect()
    }

    /// The memory that the firings hold, in bytes.
    pub fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    /// The present state, for `roll_back_to`.
    pub fn mark(&self) -> DeferredMark {
        DeferredMark {
            added: self.next_number(),
            fired: self.fired.len(),
            checked: self.checked.len(),
            size_bytes: self.size_bytes,
        }
    }

    /// Forgets the firings that were added since a mark, and restores those that have run since.
    pub fn roll_back_to(&mut self, mark: DeferredMark) {
        self.pending.extend(self.fired.drain(mark.fired..));
        drop(self.pending.split_off(&mark.added));
        self.size_bytes = mark.size_bytes;

        for (key, turn) in self.checked.split_off(mark.checked) {
            self.delay_key(key, turn);
        }
        for turn in self.key_turns.values_mut() {
            *turn = mark.added.min(*turn);
        }
    }
}
