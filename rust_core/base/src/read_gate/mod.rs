//! Tells other threads when a snapshot of the engine has a leader's newest version of a key.
//!
//! One thread runs the leaders. It *raises* the keys of each commit before the commit can be logged,
//! and *lowers* them once it is applied. Keys share slots by their hashes. A slot holds `RAISED`, or
//! the *version* of the table at which it was last lowered.
//!
//! A reader notes the table's version, and then takes its timestamp and its snapshot. A slot at or
//! below that version has had no commit in flight since, and all its earlier commits are in the
//! snapshot. So a snapshot serves any number of reads, and readers write only a sampled count here.
//!
//! Each group has a `Gate`, with the end of its lease and one slot that stands for all of its keys.

#[cfg(feature = "model")]
use loom::sync::atomic::{AtomicU32, AtomicU64, Ordering};
#[cfg(not(feature = "model"))]
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use xxhash_rust::xxh3::xxh3_64;

use crate::sync::Arc;
use crate::{Timestamp, mutant};

/// Greater than every version.
const RAISED: u64 = u64::MAX;

/// A version of a `KeyTable`: the number of times that its slots have been lowered.
#[derive(Clone, Copy, Debug)]
pub struct Version(u64);

#[derive(Debug, Default)]
struct Slot {
    /// `RAISED`, or the oldest version whose snapshots have all commits of the slot.
    current_from: AtomicU64,
    /// The commits in flight. Only the leaders' thread uses this.
    commits: AtomicU32,
}

impl Slot {
    fn raise(&self) {
        self.commits.store(self.commits.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
        self.current_from.store(RAISED, Ordering::Release);
    }

    fn lower(&self, version: Version) {
        self.commits.store(self.commits.load(Ordering::Relaxed) - 1, Ordering::Relaxed);
        self.outdate_before(version);
    }

    fn outdate_before(&self, version: Version) {
        if self.commits.load(Ordering::Relaxed) == 0 {
            let from = if mutant!("gate_admits_an_older_snapshot") { 0 } else { version.0 };
            self.current_from.store(from, Ordering::Release);
        }
    }

    fn is_current(&self, version: Version) -> bool {
        self.current_from.load(Ordering::Acquire) <= version.0
    }
}

/// The keys with commits in flight, in all groups that a node leads.
#[derive(Debug)]
pub struct KeyTable {
    slots: Box<[Slot]>,
    version: AtomicU64,
}

impl KeyTable {
    /// A table with no raised key.
    pub fn new(slots: usize) -> Arc<Self> {
        let slots = (0..slots).map(|_| Slot::default()).collect();
        Arc::new(Self { slots, version: AtomicU64::new(0) })
    }

    /// The version for a snapshot that is about to be taken.
    pub fn version(&self) -> Version {
        Version(self.version.load(Ordering::Acquire))
    }

    /// Whether a snapshot that was taken after `version` has the newest version of a key, given that
    /// its group's gate admits the read.
    pub fn is_current(&self, key: &[u8], version: Version) -> bool {
        self.slots[self.slot_index(key)].is_current(version)
    }

    fn slot_index(&self, key: &[u8]) -> usize {
        xxh3_64(key) as usize % self.slots.len()
    }

    /// Starts a new version, which `change` gives to the slots that it lowers.
    fn advance(&self, change: impl FnOnce(Version)) {
        let next = self.version.load(Ordering::Relaxed) + 1;
        change(Version(next));
        self.version.store(next, Ordering::Release);
    }
}

/// One group's permission for other threads to read. It starts closed.
#[derive(Debug)]
pub struct Gate {
    table: Arc<KeyTable>,
    /// Reads need a clock below this timestamp; 0 while the gate is closed.
    until: AtomicU64,
    all_keys: Slot,
    /// An estimate of the reads that have passed.
    pub reads: AtomicU64,
}

impl Gate {
    /// A closed gate.
    pub fn new(table: &Arc<KeyTable>) -> Arc<Self> {
        let (table, all_keys) = (Arc::clone(table), Slot::default());
        Arc::new(Self { table, until: AtomicU64::new(0), all_keys, reads: AtomicU64::new(0) })
    }

    /// Admits reads while the clock is below `until`. All commits that are not applied must be raised.
    pub fn open(&self, until: Timestamp) {
        if self.until() == Timestamp::MIN && !mutant!("gate_reopened_for_older_snapshots") {
            // Another leader may have committed rows since the gate was closed.
            self.table.advance(|version| self.all_keys.outdate_before(version));
        }
        self.until.store(until.0, Ordering::Release);
    }

    /// Admits no further reads. Call before another node can learn that the lease has ended.
    pub fn close(&self) {
        self.until.store(0, Ordering::Release);
    }

    /// The end of the lease, as far as readers may use it.
    pub fn until(&self) -> Timestamp {
        Timestamp(self.until.load(Ordering::Acquire))
    }

    /// Whether a snapshot that was taken after `version` may serve a read. `now` is a reading of the
    /// clock from after the read's arrival.
    pub fn admits(&self, now: Timestamp, version: Version) -> bool {
        // The lease comes first: whoever sees it reopened also sees the slot's new version.
        let until = self.until();
        let has_lease = now < until || mutant!("gate_outlasts_its_lease") && until > Timestamp::MIN;
        has_lease && self.all_keys.is_current(version)
    }

    /// Raises the keys of a commit. With `has_intents`, raises every key of the group.
    pub fn raise<'k>(
        self: &Arc<Self>,
        keys: impl Iterator<Item = &'k [u8]>,
        has_intents: bool,
    ) -> Raised {
        let has_intents = has_intents && !mutant!("gate_open_for_a_wide_commit");
        let places = keys.map(|key| self.table.slot_index(key)).collect();
        let raised = Raised { gate: Arc::clone(self), slot_indexes: places, has_intents };
        raised.slots().for_each(Slot::raise);
        raised
    }
}

/// The keys of one commit in flight. Dropping it lowers them, on the leaders' thread.
#[derive(Debug)]
#[must_use = "the keys are lowered when this is dropped"]
pub struct Raised {
    gate: Arc<Gate>,
    slot_indexes: Vec<usize>,
    has_intents: bool,
}

impl Raised {
    fn slots(&self) -> impl Iterator<Item = &Slot> {
        let keys = self.slot_indexes.iter().map(|place| &self.gate.table.slots[*place]);
        keys.chain(self.has_intents.then_some(&self.gate.all_keys))
    }
}

impl Drop for Raised {
    fn drop(&mut self) {
        self.gate.table.advance(|version| self.slots().for_each(|slot| slot.lower(version)));
    }
}

#[cfg(test)]
mod tests;
