//! Recently written keys, against which serializable transactions validate their reads.
//!
//! Recording starts with the first statement of such a transaction, because its snapshot may be taken long
//! before the leader learns the timestamp. The history is bounded, and a transaction with an older snapshot
//! is refused. In a cluster with shards a snapshot may predate the transaction's first statement in this
//! group, so the last few seconds are always kept.

use std::collections::VecDeque;

use phantom_base::Timestamp;
use phantom_mvcc::key::RelationId;

use super::reads::ReadSet;
use crate::leader::shared::Shared;

/// The limit on remembered keys.
const KEYS_MAX: usize = 64 << 10;
/// A commit of so few keys is recorded without consulting the catalog.
const UNFILTERED_MAX: usize = 4;

/// Written keys, by commit timestamp.
#[derive(Default)]
pub struct RecentWrites {
    /// The newest commit timestamp proposed.
    last: Timestamp,
    /// The history is complete after this timestamp. `None` while recording is off.
    since: Option<Timestamp>,
    writes: VecDeque<(Timestamp, Vec<Vec<u8>>)>,
    keys: usize,
    /// Whether writes are remembered even while no serializable transaction is known.
    is_always_kept: bool,
}

impl RecentWrites {
    /// Starts recording, unless it is on already.
    pub fn begin(&mut self) {
        self.since.get_or_insert(self.last);
    }

    /// The newest commit that was proposed.
    pub fn last(&self) -> Timestamp {
        self.last
    }

    /// Whether writes are remembered only for the known serializable transactions.
    pub fn is_kept_for_transactions(&self) -> bool {
        self.since.is_some() && !self.is_always_kept
    }

    /// Keeps recording on, even without serializable transactions.
    pub fn keep_always(&mut self) {
        self.begin();
        self.is_always_kept = true;
    }

    /// Whether any remembered writes will be dropped only by `forget`.
    pub fn needs_trimming(&self) -> bool {
        self.is_always_kept && !self.writes.is_empty()
    }

    /// Marks the writes up to `newest` as unknown, because former leaders proposed them.
    pub fn restart(&mut self, newest: Timestamp) {
        self.last = self.last.max(newest);
        self.since = self.since.map(|since| since.max(newest));
    }

    /// Stops recording and drops the history.
    pub fn stop(&mut self) {
        *self = Self { last: self.last, ..Self::default() };
    }

    /// Records the keys of a proposed commit, except the entries of inverted indexes. A few hundred
    /// documents would fill the history with those, and a search is recorded as a read of its table.
    pub fn wrote<'a>(
        &mut self,
        commit: Timestamp,
        keys: impl ExactSizeIterator<Item = &'a Vec<u8>>,
        shared: &Shared,
    ) {
        // A commit across groups may lie below earlier entries.
        self.last = self.last.max(commit);
        let Some(since) = &mut self.since else { return };
        let catalog = (keys.len() > UNFILTERED_MAX).then(|| shared.catalog.snapshot());
        let is_entry = |key: &[u8]| {
            let relation = catalog.as_ref().and_then(|it| Some((it, RelationId::parse(key)?.0)));
            relation.is_some_and(|(catalog, relation)| catalog.is_inverted(relation.number))
        };
        let keys: Vec<Vec<u8>> = keys.filter(|key| !is_entry(key)).cloned().collect();
        self.keys += keys.len();
        self.writes.push_back((commit, keys));
        while self.keys > KEYS_MAX {
            let Some((commit, keys)) = self.writes.pop_front() else { return };
            self.keys -= keys.len();
            *since = commit.max(*since);
        }
    }

    /// Records a commit with too many keys to remember. Reads at earlier snapshots then fail validation.
    pub fn wrote_much(&mut self, commit: Timestamp) {
        let last = self.last.max(commit);
        let (since, is_always_kept) = (self.since.map(|_| last), self.is_always_kept);
        *self = Self { last, since, is_always_kept, ..Self::default() };
    }

    /// Drops the writes at or below the oldest snapshot. Stops recording if there is no snapshot.
    pub fn forget(&mut self, oldest: Option<Timestamp>) {
        let Some(oldest) = oldest else { return self.stop() };
        while self.writes.front().is_some_and(|(commit, _)| *commit <= oldest) {
            let (commit, keys) = self.writes.pop_front().expect("the queue is not empty");
            self.keys -= keys.len();
            self.since = self.since.max(Some(commit));
        }
    }

    /// Whether the history reaches back to `snapshot` and shows no later write to `reads`.
    pub fn leaves(&self, reads: &ReadSet, snapshot: Timestamp) -> bool {
        let later = self.writes.iter().filter(|(commit, _)| *commit > snapshot);
        self.since.is_some_and(|since| since <= snapshot)
            && !later.flat_map(|(_, keys)| keys).any(|key| reads.has(key))
    }
}
