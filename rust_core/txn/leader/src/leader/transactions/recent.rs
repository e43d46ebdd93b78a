//! Recently written keys, against which serializable transactions validate their reads.
//!
//! Recording starts with the first statement of such a transaction, because its snapshot may be taken long
//! before the leader learns the timestamp. The history is bounded: of older and of very large commits, only
//! one span for each relation remains.
//!
//! A snapshot that a gateway takes may predate the transaction's first statement in this group. So the last few
//! seconds are always kept in a cluster with shards, and in any group that has received such a snapshot.

use std::collections::VecDeque;

use phantom_base::{Map, Timestamp, mutant};
use phantom_mvcc::KeySpans;
use phantom_mvcc::key::RelationId;

use super::schema::is_schema_key;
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
    /// The writes that are not in `writes`.
    summaries: Summaries,
    /// Whether writes are remembered even while no serializable transaction is known.
    is_always_kept: bool,
}

/// For each relation, a span over some written keys, and the newest of their commits. Each schema key has its own.
#[derive(Default)]
struct Summaries(Map<(Option<RelationId>, Vec<u8>), Summary>);

struct Summary {
    newest: Timestamp,
    start: Vec<u8>,
    end: Vec<u8>,
}

impl Summaries {
    /// Adds the keys from `first` to `last`, both included.
    fn add(&mut self, commit: Timestamp, first: &[u8], last: &[u8]) {
        let relation = RelationId::parse(first).map(|(relation, _)| relation);
        let table = if is_schema_key(first) { first.to_vec() } else { Vec::new() };
        let summary = self.0.entry((relation, table)).or_insert_with(|| Summary {
            newest: commit,
            start: first.to_vec(),
            end: Vec::new(),
        });
        summary.newest = summary.newest.max(commit);
        if first < summary.start.as_slice() {
            summary.start = first.to_vec();
        }
        if last >= summary.end.as_slice() {
            summary.end = [last, &[0]].concat();
        }
    }
}

impl RecentWrites {
    /// Starts recording, unless it is on already. Returns the timestamp after which the history is complete.
    pub fn begin(&mut self) -> Timestamp {
        *self.since.get_or_insert(self.last)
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
        self.is_always_kept && !(self.writes.is_empty() && self.summaries.0.is_empty())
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

    /// Records the keys of a proposed commit. The entries of inverted indexes are only summarised, because a few
    /// hundred documents would fill the history with them.
    pub fn record_keys<'a>(
        &mut self,
        commit: Timestamp,
        keys: impl ExactSizeIterator<Item = &'a Vec<u8>>,
        shared: &Shared,
    ) {
        // A commit across groups may lie below earlier entries.
        self.last = self.last.max(commit);
        if self.since.is_none() {
            return;
        }
        let catalog = (keys.len() > UNFILTERED_MAX).then(|| shared.catalog.snapshot());
        let is_entry = |key: &[u8]| {
            let relation =
                catalog.as_ref().and_then(|catalog| Some((catalog, RelationId::parse(key)?.0)));
            relation.is_some_and(|(catalog, relation)| catalog.is_inverted(relation.number))
        };
        let is_large = keys.len() > KEYS_MAX / 8;
        let mut exact = Vec::new();
        for key in keys {
            if is_large || is_entry(key) {
                self.summaries.add(commit, key, key);
            } else {
                exact.push(key.clone());
            }
        }
        if mutant!("index_entries_not_compared") {
            exact.truncate(1);
        }
        self.keys += exact.len();
        self.writes.push_back((commit, exact));

        while self.keys > KEYS_MAX
            && let Some((commit, keys)) = self.writes.pop_front()
        {
            self.keys -= keys.len();
            for key in &keys {
                self.summaries.add(commit, key, key);
            }
        }
    }

    /// Records the intents of a commit that `record_keys` has recorded.
    pub fn record_spans(&mut self, commit: Timestamp, spans: &KeySpans) {
        if mutant!("large_commit_fails_all_readers") {
            self.summaries.add(commit, &[], &[u8::MAX]);
        }
        if self.since.is_some() && !mutant!("large_commit_not_compared") {
            for (start, end) in spans.under(&[]) {
                self.summaries.add(commit, &start, &end);
            }
        }
    }

    /// Drops the writes at or below the oldest snapshot. Stops recording if there is no snapshot.
    pub fn forget(&mut self, oldest: Option<Timestamp>) {
        let Some(oldest) = oldest else { return self.stop() };
        while self.writes.front().is_some_and(|(commit, _)| *commit <= oldest) {
            let (commit, keys) = self.writes.pop_front().expect("the queue is not empty");
            self.keys -= keys.len();
            self.since = self.since.max(Some(commit));
        }
        let dropped = self
            .summaries
            .0
            .values()
            .map(|summary| summary.newest)
            .filter(|newest| *newest <= oldest);
        self.since = self.since.max(dropped.max());
        self.summaries.0.retain(|_, summary| summary.newest > oldest);
    }

    /// Whether the history reaches back to `snapshot` and shows no later write to `reads`.
    pub fn are_reads_unchanged(&self, reads: &KeySpans, snapshot: Timestamp) -> bool {
        let later = self.writes.iter().filter(|(commit, _)| *commit > snapshot);
        self.since.is_some_and(|since| since <= snapshot)
            && !later.flat_map(|(_, keys)| keys).any(|key| reads.has(key))
            && !self.summaries.0.values().any(|summary| {
                summary.newest > snapshot && reads.has_any(&summary.start, &summary.end)
            })
    }
}
