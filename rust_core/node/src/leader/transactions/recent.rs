//! Keys that were written lately, so that a serializable transaction can tell whether what it has read
//! still stands.
//!
//! They are remembered from the first statement of such a transaction on, for its snapshot may be of a
//! moment long before that is known here, and up to a bound: one whose snapshot is older is refused. In a cluster
//! with shards a snapshot may be older than its first statement here, so some seconds are always remembered.

use std::collections::VecDeque;

use phantom_base::Timestamp;

use super::reads::ReadSet;

/// So many keys are remembered.
const KEYS_MAX: usize = 64 << 10;

/// Keys by when their writes commit.
#[derive(Default)]
pub struct Recent {
    /// The newest commit of all.
    last: Timestamp,
    /// All that commits after it is here; `None` while nobody asks.
    since: Option<Timestamp>,
    writes: VecDeque<(Timestamp, Vec<Vec<u8>>)>,
    keys: usize,
    /// Whether it remembers writes also while no serializable transaction is known.
    is_always_kept: bool,
}

impl Recent {
    /// Remembers what is proposed from now on.
    pub fn begin(&mut self) {
        self.since.get_or_insert(self.last);
    }

    /// The newest commit that was proposed.
    pub fn last(&self) -> Timestamp {
        self.last
    }

    /// Whether it remembers writes only for the serializable transactions that are known.
    pub fn is_kept_for_transactions(&self) -> bool {
        self.since.is_some() && !self.is_always_kept
    }

    /// Remembers writes from now on, whoever asks.
    pub fn keep_always(&mut self) {
        self.begin();
        self.is_always_kept = true;
    }

    /// Whether it remembers writes that only `forget` will drop.
    pub fn needs_trimming(&self) -> bool {
        self.is_always_kept && !self.writes.is_empty()
    }

    /// A new leader knows nothing of the writes up to `newest`.
    pub fn restart(&mut self, newest: Timestamp) {
        self.last = self.last.max(newest);
        self.since = self.since.map(|since| since.max(newest));
    }

    /// The leadership has ended.
    pub fn stop(&mut self) {
        *self = Self { last: self.last, ..Self::default() };
    }

    /// Notes what is proposed.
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

    /// Notes that more is proposed than can be remembered: what was read before stands no more.
    pub fn wrote_much(&mut self, commit: Timestamp) {
        let last = self.last.max(commit);
        let (since, is_always_kept) = (self.since.map(|_| last), self.is_always_kept);
        *self = Self { last, since, is_always_kept, ..Self::default() };
    }

    /// Forgets what no snapshot is older than; all of it if there is none.
    pub fn forget(&mut self, oldest: Option<Timestamp>) {
        let Some(oldest) = oldest else { return self.stop() };
        while self.writes.front().is_some_and(|(commit, _)| *commit <= oldest) {
            let (commit, keys) = self.writes.pop_front().expect("just seen");
            self.keys -= keys.len();
            self.since = self.since.max(Some(commit));
        }
    }

    /// Whether all of it still stands as it did in a snapshot.
    pub fn leaves(&self, reads: &ReadSet, snapshot: Timestamp) -> bool {
        let later = self.writes.iter().filter(|(commit, _)| *commit > snapshot);
        self.since.is_some_and(|since| since <= snapshot)
            && !later.flat_map(|(_, keys)| keys).any(|key| reads.has(key))
    }
}
