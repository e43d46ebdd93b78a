//! Recently written keys, against which serializable transactions validate their reads.
//!
//! Recording starts with the first statement of such a transaction, because its snapshot may be taken long
//! before the leader learns the timestamp. The history is bounded, and a transaction with an older snapshot
//! is refused. In a cluster with shards a snapshot may predate the transaction's first statement in this
//! group, so the last few seconds are always kept.

use std::collections::VecDeque;

use phantom_base::Timestamp;

use super::reads::ReadSet;

/// The limit on remembered keys.
const KEYS_MAX: usize = 64 << 10;

/// Written keys, by commit timestamp.
#[derive(Default)]
pub struct Recent {
    /// The newest commit timestamp proposed.
    last: Timestamp,
    /// The history is complete after this timestamp. `None` while recording is off.
    since: Option<Timestamp>,
    writes: VecDeque<(Timestamp, Vec<Vec<u8>>)>,
    keys: usize,
    /// Whether writes are remembered even while no serializable transaction is known.
    is_always_kept: bool,
}

impl Recent {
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

    /// Records the keys of a proposed commit.
    pub fn wrote<'a>(&mut self, commit: Timestamp, keys: impl Iterator<Item = &'a Vec<u8>>) {
        // A commit across groups may lie below earlier entries.
        self.last = self.last.max(commit);
        let Some(since) = &mut self.since else { return };
        let keys: Vec<Vec<u8>> = keys.cloned().collect();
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
            let (commit, keys) = self.writes.pop_front().expect("just seen");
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
