//! The prepared parts of one group, in its leader's memory.
//!
//! A part counts as prepared from the proposal of its record until its resolution is applied. Until
//! it is decided it holds its locks, and a serializable one also protects its read set.
//! Parts without a vote (`held`) are kept apart, since reads and requests that never wait for locks ignore
//! them.

use std::borrow::Cow;

use phantom_base::read_gate::Raised;
use phantom_base::sync::Arc;
use phantom_base::{Map, Set, Timestamp, mark, mutant};
use phantom_groups::entry::TxnId;
use phantom_ir::bound::WaitPolicy;
use phantom_mvcc::{DecidedRows, KeySpans, LockTable, Mode, Owner, View};

use crate::commit_records::{PreparedPart, Record};
use crate::leader::active::{Active, Job};
use crate::leader::work::{Advisory, AdvisoryAsk, KeyRange, ShardWork};

/// One prepared part.
pub struct Prepared {
    /// The holder of its locks.
    pub owner: Owner,
    pub record: Arc<Record>,
    /// The part's read set; `None` after a change of leader, when it may have read anything.
    pub reads: Option<KeySpans>,
    /// The keys of its intents; `None` if a former leader has written some.
    pub intent_keys: Option<KeySpans>,
    /// Whether its record or its resolution is being logged.
    pub is_in_flight: bool,
    /// The commit timestamp, once the part is decided (`decided`).
    pub commit: Option<Timestamp>,
    /// Whether a reader of a replica waits for its resolution.
    pub is_awaited: bool,
    /// The part's keys, which session threads must not read until it is resolved.
    pub raised_keys: Option<Raised>,
}

impl Prepared {
    /// An undecided part. `reads` is `None` if a former leader has logged it.
    pub fn new(owner: Owner, record: Arc<Record>, reads: Option<KeySpans>) -> Self {
        let is_in_flight = reads.is_some();
        let hold = record.part.as_ref().and_then(|part| part.hold.as_ref());
        let reads = match hold {
            Some(_) if mutant!("reads_not_restored") => reads.or(Some(KeySpans::default())),
            Some(hold) => reads.or_else(|| Some(spans_of(&hold.reads))),
            None => reads,
        };
        let intent_keys = match hold {
            Some(hold) => Some(spans_of(&hold.intent_keys)),
            None => record.part.iter().all(|part| part.intents.is_empty()).then(KeySpans::default),
        };
        Self {
            owner,
            record,
            reads,
            intent_keys,
            is_in_flight,
            commit: None,
            is_awaited: false,
            raised_keys: None,
        }
    }

    /// The keys of the rows in its record.
    pub fn keys(&self) -> impl ExactSizeIterator<Item = &Vec<u8>> {
        self.part().rows.iter().map(|(key, _)| key)
    }

    pub fn part(&self) -> &PreparedPart {
        self.record.part.as_ref().expect("a prepared record has a part")
    }

    /// Whether its record has a row in `start..end`.
    fn has_row_in(&self, start: &[u8], end: &[u8]) -> bool {
        let rows = &self.part().rows;
        let first = rows.get(rows.partition_point(|(key, _)| key.as_slice() < start));
        first.is_some_and(|(key, _)| key.as_slice() < end)
    }

    /// Whether the part is serializable, and has read one of `keys` or a key within `intent_keys`.
    fn has_read<'a>(
        &self,
        mut keys: impl Iterator<Item = &'a Vec<u8>>,
        intent_keys: &KeySpans,
    ) -> bool {
        match &self.reads {
            _ if !self.part().is_serializable => false,
            Some(reads) if reads.is_empty() => false,
            Some(reads) => reads.overlaps(intent_keys) || keys.any(|key| reads.has(key)),
            None => !intent_keys.is_empty() || keys.next().is_some(),
        }
    }
}

fn spans_of(ranges: &[KeyRange]) -> KeySpans {
    let mut spans = KeySpans::default();
    spans.extend(ranges.iter().cloned());
    spans
}

/// The prepared parts of one group, by transaction.
#[derive(Default)]
pub struct PreparedParts {
    voted: Map<TxnId, Prepared>,
    held: Map<TxnId, Prepared>,
    held_owners: Set<Owner>,
}

impl PreparedParts {
    /// Whether no part has voted.
    pub fn is_empty(&self) -> bool {
        self.voted.is_empty()
    }

    pub fn insert(&mut self, txn: TxnId, prepared: Prepared) {
        let parts = if prepared.record.is_held() {
            self.held_owners.insert(prepared.owner);
            &mut self.held
        } else {
            &mut self.voted
        };
        assert!(parts.insert(txn, prepared).is_none(), "a transaction is prepared once");
    }

    pub fn get_mut(&mut self, txn: TxnId) -> Option<&mut Prepared> {
        self.voted.get_mut(&txn).or_else(|| self.held.get_mut(&txn))
    }

    pub fn remove(&mut self, txn: TxnId) -> Option<Prepared> {
        let prepared = self.voted.remove(&txn).or_else(|| self.held.remove(&txn))?;
        self.held_owners.remove(&prepared.owner);
        Some(prepared)
    }

    pub fn mark_all_awaited(&mut self) {
        self.voted.values_mut().for_each(|prepared| prepared.is_awaited = true);
    }

    fn undecided(&self) -> impl Iterator<Item = &Prepared> {
        self.voted.values().filter(|prepared| prepared.commit.is_none())
    }

    /// The decided parts, with their commit timestamps.
    fn decided(&self) -> impl Iterator<Item = (Timestamp, &Prepared)> {
        self.voted.values().filter_map(|prepared| Some((prepared.commit?, prepared)))
    }

    /// The lock owners of the undecided and the held parts.
    pub fn owners(&self) -> impl Iterator<Item = Owner> {
        self.undecided().map(|prepared| prepared.owner).chain(self.held_owners.iter().copied())
    }

    /// Whether an owner is one of `owners`.
    pub fn has_owner(&self, owner: Owner) -> bool {
        self.held_owners.contains(&owner)
            || self.undecided().any(|prepared| prepared.owner == owner)
    }

    /// The oldest commit whose rows are not stored yet.
    pub fn oldest_decision(&self) -> Option<Timestamp> {
        self.decided().map(|(commit, _)| commit).min()
    }

    /// The keys that decided parts write.
    pub fn decided_keys(&self) -> impl Iterator<Item = &Vec<u8>> {
        self.decided().flat_map(|(_, prepared)| prepared.keys())
    }

    /// Whether a decided part writes a key.
    pub fn has_decided(&self, key: &[u8]) -> bool {
        self.decided().any(|(_, prepared)| prepared.part().write_of(key).is_some())
    }

    /// Whether a decided part that commits after `at` deletes a key.
    pub fn has_deletion_after(&self, key: &[u8], at: Timestamp) -> bool {
        let later = self.decided().filter(|(commit, _)| *commit > at);
        later
            .filter_map(|(_, prepared)| prepared.part().write_of(key))
            .any(|(_, row)| row.is_none())
    }

    /// Whether a decided part with a vote up to `upto` writes a key in `start..end`.
    pub fn has_decided_in(&self, start: &[u8], end: &[u8], upto: Timestamp) -> bool {
        self.decided()
            .filter(|(_, prepared)| prepared.record.timestamp <= upto)
            .any(|(_, prepared)| prepared.has_row_in(start, end))
    }

    /// A view that also has the decided rows under these keys, as far as its timestamp sees them.
    ///
    /// No stored version is newer than a decided one. The entry of such a version would follow the part's
    /// resolution in the log, and its writer holds the key until it has learned of both entries.
    pub fn with_decided_rows<'v>(&self, view: &'v View, keys: &[Vec<u8>]) -> Cow<'v, View> {
        let at = Timestamp(view.stored().visibility().at);
        let mut rows = DecidedRows::new();
        for (commit, prepared) in self.decided().filter(|(commit, _)| *commit <= at) {
            for (key, row) in keys.iter().filter_map(|key| prepared.part().write_of(key)) {
                if rows.get(key).is_none_or(|(other, _)| *other < commit) {
                    rows.insert(key.clone(), (commit, row.clone()));
                }
            }
        }
        if rows.is_empty() || mutant!("decided_rows_unseen") {
            return Cow::Borrowed(view);
        }
        mark!("a_decided_row_is_read");
        Cow::Owned(view.with_decided(rows))
    }

    /// Whether a part may hold any lock: a former leader has prepared it without listing them.
    pub fn has_unknown_locks(&self) -> bool {
        self.undecided()
            .any(|prepared| prepared.reads.is_none() && prepared.part().has_unlisted_locks())
            && !mutant!("unlisted_locks_lost")
    }

    /// The undecided parts that clients have prepared, with or without a vote.
    fn of_clients(&self) -> impl Iterator<Item = (&TxnId, &Prepared)> {
        let committing = self
            .voted
            .iter()
            .filter(|(_, prepared)| prepared.part().hold.is_some() && prepared.commit.is_none());
        self.held.iter().chain(committing)
    }

    /// Whether `guard_of` may find a part.
    pub fn has_guards(&self) -> bool {
        self.of_clients().next().is_some()
    }

    /// Whether an undecided part writes into a read set.
    pub fn writes_into(&self, reads: &KeySpans) -> bool {
        // The cost follows the read set, because a large part may be held for long.
        let spans = std::cell::LazyCell::new(|| reads.under(&[]));
        let held = self.held.values().filter(|_| !mutant!("validation_passes_held_rows"));
        self.undecided().chain(held).any(|prepared| {
            prepared.intent_keys.as_ref().is_none_or(|keys| keys.overlaps(reads))
                || spans.iter().any(|(start, end)| prepared.has_row_in(start, end))
        })
    }

    /// Whether a serializable part with a vote has read one of `keys` or a key within `intent_keys`.
    pub fn has_reader_of<'a>(
        &self,
        keys: &(impl Iterator<Item = &'a Vec<u8>> + Clone),
        intent_keys: &KeySpans,
    ) -> bool {
        self.undecided().any(|prepared| prepared.has_read(keys.clone(), intent_keys))
    }

    /// Like `has_reader_of`, for the transactions that clients have prepared. Returns one of them.
    pub fn guard_of<'a>(
        &self,
        keys: &(impl Iterator<Item = &'a Vec<u8>> + Clone),
        intent_keys: &KeySpans,
    ) -> Option<TxnId> {
        let found =
            self.of_clients().find(|(_, prepared)| prepared.has_read(keys.clone(), intent_keys));
        found.map(|(txn, _)| *txn)
    }

    /// Whether a request that normally does not wait for locks is blocked by a prepared part. The
    /// request then waits anyway: the part's client may have seen the commit acknowledged, and
    /// expects the locks to be released. A part whose locks are unknown blocks every request.
    pub fn is_blocking(&self, active: &Active, lock_table: &LockTable) -> bool {
        if self.is_empty() {
            return false;
        }
        let is_impatient = match &active.job {
            Job::Advisory(Advisory { ask: AdvisoryAsk::Take { waits, .. }, .. }) => !waits,
            Job::Shard(ShardWork::Apply(apply, waits)) => {
                !waits || apply.locks.iter().any(|lock| lock.wait_policy > WaitPolicy::Wait)
            }
            _ => active.contended_row(lock_table).is_some(),
        };
        self.has_unknown_locks()
            || is_impatient
                && self.has_lock_on_any(lock_table, &active.job.latched_keys(&active.overlay))
    }

    /// Whether a part with a vote holds one of these keys.
    fn has_lock_on_any(&self, lock_table: &LockTable, keys: &[(Vec<u8>, Mode)]) -> bool {
        self.undecided().any(|prepared| {
            keys.iter().any(|(key, _)| lock_table.holds(prepared.owner, key, Mode::KeyShare))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commit_records::Hold;

    #[test]
    fn a_statement_meets_a_guard_as_long_as_its_commit_would() {
        for has_voted in [false, true] {
            let hold = Hold { has_voted, reads: vec![(vec![1; 9], vec![2; 9])], ..Hold::default() };
            let (rows, locks, intents) = Default::default();
            let part =
                PreparedPart { is_serializable: true, rows, locks, intents, hold: Some(hold) };
            let record =
                Record { timestamp: Timestamp(1), participants: Vec::new(), part: Some(part) };
            let mut parts = PreparedParts::default();
            parts.insert(TxnId::default(), Prepared::new(1, Arc::new(record), None));

            assert!(parts.guard_of(&[vec![1; 9]].iter(), &KeySpans::default()).is_some());
            assert!(parts.has_guards(), "has_voted = {has_voted}");
        }
    }
}
