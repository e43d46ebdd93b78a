//! A participant of a commit across groups.
//!
//! - *Prepare* makes the checks of a one-group commit, never waits, and logs one record with the
//!   rows and locks. The record's timestamp is the vote, unless the part is only to be held (`held`).
//! - *Resolve* writes the rows at the commit timestamp and leaves an outcome, or deletes the record.
//!   If the client does not wait for that, the locks are released first (`decided`).
//! - *Status* reports the record. Without one, the leader first drops the transaction, so that a
//!   late Prepare is refused, and then proves by a log entry that it still leads. A lease would
//!   make that answer depend on clocks.
//! - *Forget* deletes the outcome, together with a later entry.
//!
//! A new leader restores the prepared parts and their locks before it serves anything. A part with
//! too many locks for its record lists none, and keeps a new leader from locking or reading anything.

use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Set, Timestamp, mark, mutant, sqlstate};
use phantom_groups::entry::{BoundTable, NewEntry, TxnId};
use phantom_mvcc::{LockOutcome, LockTable, Mode, Owner, RequestId};
use phantom_raft::Outcome;

use super::forget::Forgotten;
use super::held::{self, guarded_reads};
use super::prepared::{Prepared, PreparedParts};
use crate::commit_records::{PreparedPart, Record, write_resolution};
use crate::leader::active::{Active, Answer, Job, Stage};
use crate::leader::commit::{adds_no_row, check_write_bytes, unknown_outcome};
use crate::leader::transactions::OWNERS;
use crate::leader::transactions::schema::is_schema_key;
use crate::leader::transactions::snapshots::changed_reads;
use crate::leader::work::{Level, PartState, Resolution, ShardReply, ShardWork};
use crate::leader::{Context, Effect, GroupLeader};

impl GroupLeader {
    /// Logs a part that has passed the checks of a commit.
    pub(in crate::leader) fn prepare(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        tables: &[BoundTable],
    ) {
        if !self.is_in_its_term(request) {
            return self.retry_after_lost_term(context, request);
        }
        if let Err(error) = check_readers(&self.shards.prepared, &self.active[request]) {
            return self.fail(context, request, error);
        }

        // A vote is odd, while the intents that are written beside a prepared part get even timestamps. A
        // commit at the same timestamp as some intents would share their status.
        let Some(vote) = context.next_timestamp_with_parity(1) else {
            return self.await_timestamp(context, request, None);
        };

        let is_held = self.active[request].prepare.as_ref().is_some_and(|prepare| prepare.is_held);
        let hold = match is_held.then(|| held::detach(self, request)).transpose() {
            Ok(hold) => hold,
            Err(error) => return self.fail(context, request, error),
        };

        // Log the rows together with their locks, so that the next leader can restore both.
        let active = &self.active[request];
        let (txn, owner) = (active.scope.txn, active.scope.owner);
        let part = PreparedPart {
            is_serializable: active.scope.level == Level::Serializable,
            rows: active
                .overlay
                .iter()
                .map(|(key, write)| (key.clone(), write.row.clone()))
                .collect(),
            locks: listed_locks(&self.lock_table, context, owner, is_held),
            intents: active.intents.clone(),
            hold,
        };
        let is_removal = part.rows.iter().all(|(key, row)| adds_no_row(key, row.is_some()));
        let blocks_reads = blocks_all_reads(&part);
        let participants =
            active.prepare.as_ref().expect("the request is a Prepare").participants.clone();
        let record = Arc::new(Record { timestamp: vote, participants, part: Some(part) });
        let group = self.group;
        let mut entry = NewEntry::vote(txn, tables, |ops| record.put(group, txn, ops));
        entry.is_removal = is_removal;
        let (active, bytes) = (&mut self.active[request], entry.body_bytes());
        if let Err(error) = check_write_bytes(bytes)
            .and_then(|()| held::check_memory(context.shared, &record))
            .and_then(|()| active.result_memory.grow(bytes))
        {
            return self.fail(context, request, error);
        }

        // The part counts as prepared from now on, while its entry is still in flight.
        active.stage = Stage::Proposed(Answer::default(), vote);
        if !is_held {
            self.lock_table.mark_proposed(owner, vote, blocks_reads);
        }
        let reads = Some(self.transactions.reads_of(txn));
        let intent_keys = Some(active.intent_keys.clone());
        let mut prepared = Prepared { intent_keys, ..Prepared::new(owner, record, reads) };
        if !is_held && !mutant!("gate_open_for_a_prepared_part") {
            prepared.raised_keys = self.raise_keys(prepared.keys(), blocks_reads);
        }
        self.shards.prepared.insert(txn, prepared);
        context.effects.push_back(Effect::Propose(group, request, entry));
    }

    /// Reports the state of a part, or logs its end.
    pub(in crate::leader) fn resolve(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        txn: TxnId,
        how: Resolution,
    ) {
        let group = self.group;
        let is_ending = self.transactions.is_ending(txn);
        let prepared = self.shards.prepared.get_mut(txn);
        // The gateway asks again in a moment.
        if !self.is_ready || is_ending || prepared.as_ref().is_some_and(|part| part.is_in_flight) {
            return self.return_to_gateway(context, request);
        }

        let is_held = prepared.as_ref().is_some_and(|part| part.record.is_held());
        if is_held && how == Resolution::Status {
            return held::vote(self, context, request, txn);
        }

        // Some decisions take effect before they are logged.
        let is_early = prepared.as_ref().is_some_and(|part| match how {
            Resolution::Status | Resolution::DiscardHeld => false,
            Resolution::Decided(_) => !is_held && !blocks_all_reads(part.part()),
            Resolution::Commit(_) | Resolution::Abort => part.commit.is_some(),
        });
        if is_early {
            return self.decide(context, request, txn, how);
        }

        // Reply at once if the request changes nothing.
        let record = prepared.map(|prepared| Arc::clone(&prepared.record));
        let known_state = match (&record, how) {
            (Some(_), Resolution::Abort) => None,
            (Some(_), Resolution::DiscardHeld) if is_held => None,
            (Some(_), Resolution::Commit(_) | Resolution::Decided(_)) if !is_held => None,
            (Some(record), _) => Some(state_of(record)),
            (None, _) => context.shared.records.get(group, txn).as_deref().map(state_of),
        };
        if let Some(state) = known_state {
            return self.end_with(context, request, ShardReply::Part(state));
        }

        // Advance the clock past the commit timestamp.
        let commit = match (&record, how) {
            (Some(_), Resolution::Commit(at) | Resolution::Decided(at)) => Some(at),
            _ => None,
        };
        let is_observed = commit.is_none_or(|at| context.replica.observe(at));
        let Some(now) = context.replica.next_timestamp().filter(|_| is_observed) else {
            return self.return_to_gateway(context, request);
        };
        self.shards.newest_decision = self.shards.newest_decision.max(commit.unwrap_or_default());

        // Build the entry, and record its writes for serializable checks.
        let forgotten = self.shards.forgettable.take(context, self.group);
        let entry = resolution((group, txn), record.as_deref(), commit, &forgotten);
        match (self.shards.prepared.get_mut(txn), commit) {
            (None, _) => self.end_transaction(txn),
            (Some(prepared), commit) => {
                prepared.is_in_flight = true;
                match (commit, &prepared.intent_keys) {
                    (Some(at), Some(spans)) => {
                        self.recent.record_keys(at, prepared.keys(), context.shared);
                        self.recent.record_spans(at, spans);
                    }
                    (Some(at), None) => self.recent.restart(at),
                    (None, _) => mark!("a_prepared_part_is_aborted"),
                }
            }
        }

        // Propose the entry.
        let term = self.term;
        let active = &mut self.active[request];
        let answer = Answer { count: commit.is_some().into(), ..Answer::default() };
        (active.latched_in, active.stage) = (term, Stage::Proposed(answer, commit.unwrap_or(now)));
        context.effects.push_back(Effect::Propose(group, request, entry));
    }

    /// Ends a Prepare or Resolve whose entry has ended. Returns false for any other request.
    pub(in crate::leader) fn vote_ended(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        outcome: Outcome,
    ) -> bool {
        let active = &mut self.active[request];
        let state = match (&active.job, &active.stage) {
            (_, Stage::Proposed(..))
                if active.prepare.as_ref().is_some_and(|prepare| prepare.is_held) =>
            {
                PartState::Held
            }
            (_, Stage::Proposed(_, vote)) if active.prepare.is_some() || is_late_vote(active) => {
                PartState::Prepared(*vote)
            }
            (Job::Shard(ShardWork::Resolve(..)), Stage::Proposed(answer, at)) => {
                if answer.count > 0 { PartState::Committed(*at) } else { PartState::Never(*at) }
            }
            _ => return false,
        };
        // The intents now belong to the prepared part, or the next leader decides their outcome.
        active.intents.clear();
        self.note_logged(request, outcome == Outcome::Committed);
        match outcome {
            Outcome::Committed => self.end_with(context, request, ShardReply::Part(state)),
            Outcome::Superseded => self.return_to_gateway(context, request),
            Outcome::Unknown => self.fail(context, request, unknown_outcome()),
        }
        true
    }

    /// Notes whether the entry of a Prepare or Resolve has been applied, if the request is one.
    pub(in crate::leader) fn note_logged(&mut self, request: RequestId, is_logged: bool) {
        let term = self.term;
        let active = &mut self.active[request];
        let (txn, is_prepared) = match active.job {
            // A later term has restored its parts from the records.
            _ if active.latched_in != term || term.is_none() => return,
            Job::Shard(ShardWork::Resolve(txn, _)) if is_late_vote(active) => {
                return held::note_vote(self, txn, is_logged);
            }
            Job::Shard(ShardWork::Resolve(txn, _)) => (txn, !is_logged),
            _ if active.prepare.is_some() => (active.scope.txn, is_logged),
            _ => return,
        };
        match self.shards.prepared.get_mut(txn) {
            Some(prepared) if is_prepared => prepared.is_in_flight = false,
            _ => self.drop_prepared(txn),
        }
    }

    pub(super) fn drop_prepared(&mut self, txn: TxnId) {
        if let Some(prepared) = self.shards.prepared.remove(txn) {
            self.release_locks(prepared.owner);
            self.resumable.extend(std::mem::take(&mut self.shards.parked));
        }
    }

    /// Drops the in-memory shard state of this term of leadership.
    pub(in crate::leader) fn drop_shard_state(&mut self) {
        let state = std::mem::take(&mut self.shards);
        for owner in state.prepared.owners() {
            self.release_locks(owner);
        }
    }

    /// Takes the locks of the parts that former leaders have prepared. Returns their intents.
    pub(in crate::leader) fn restore_prepared(
        &mut self,
        context: &mut Context<'_>,
    ) -> Set<Timestamp> {
        let records = context.shared.records.prepared(self.group);
        if !records.is_empty() {
            mark!("a_new_leader_restores_prepared_parts");
            // Requests of an earlier term may still hold latches. They can no longer write.
            let earlier = self.active.values().filter(|active| active.latched_in.is_some());
            for owner in earlier.map(|active| active.scope.owner).collect::<Set<_>>() {
                self.release_locks(owner);
            }
        }
        let mut intents = Set::new();
        for (txn, record) in records {
            let request = context.shared.next_request();
            let mut prepared = Prepared::new(request | OWNERS, record, None);
            let (owner, part) = (prepared.owner, prepared.part());
            let locks =
                if mutant!("prepared_locks_lost") { Vec::new() } else { part.locks.clone() };
            let locked = self.lock_table.lock(request, owner, locks);
            assert_eq!(locked, LockOutcome::Held, "prepared parts do not conflict with each other");
            let blocks_reads = blocks_all_reads(part) || part.has_unlisted_locks();
            let has_voted = !prepared.record.is_held();
            if has_voted {
                self.lock_table.mark_proposed(owner, prepared.record.timestamp, blocks_reads);
            }
            for key in part.hold.iter().flat_map(|hold| &hold.removals) {
                self.lock_table.removals.add(owner, key);
            }
            intents.extend(&part.intents);
            if has_voted && !mutant!("gate_open_for_a_restored_part") {
                prepared.raised_keys = self.raise_keys(prepared.keys(), blocks_reads);
            }
            self.shards.prepared.insert(txn, prepared);
        }
        intents
    }
}

/// Refuses a part that overwrites guarded reads: those of a client's prepared transaction, or, if the part is
/// serializable, those of any other part.
fn check_readers(parts: &PreparedParts, active: &Active) -> Result<(), Error> {
    let keys = active.overlay.iter().map(|(key, _)| key).collect::<Vec<_>>().into_iter();
    if parts.guard_of(&keys, &active.intent_keys).is_some() {
        return Err(guarded_reads());
    }
    if active.scope.level == Level::Serializable && parts.has_reader_of(&keys, &active.intent_keys)
    {
        return Err(changed_reads());
    }
    Ok(())
}

/// Whether a request has proposed the vote of a held part.
fn is_late_vote(active: &Active) -> bool {
    matches!(active.job, Job::Shard(ShardWork::Resolve(_, Resolution::Status)))
        && matches!(&active.stage, Stage::Proposed(answer, _) if answer.count > 0)
}

fn state_of(record: &Record) -> PartState {
    match record.part {
        Some(_) if record.is_held() => PartState::Held,
        Some(_) => PartState::Prepared(record.timestamp),
        None => PartState::Committed(record.timestamp),
    }
}

/// The entry that commits or aborts a part. It also deletes the `forgotten` records.
pub(super) fn resolution(
    (group, txn): (GroupId, TxnId),
    record: Option<&Record>,
    commit: Option<Timestamp>,
    forgotten: &Forgotten,
) -> NewEntry {
    let entry = NewEntry::vote(txn, &[], |ops| {
        write_resolution((group, txn), record, commit, ops);
        forgotten.write(group, ops);
    });
    NewEntry { is_removal: true, ..entry }
}

/// Whether every read must wait for a part, because its locks do not cover all of its changes.
pub(super) fn blocks_all_reads(part: &PreparedPart) -> bool {
    !part.intents.is_empty() || part.rows.iter().any(|(key, _)| is_schema_key(key))
}

/// The error for a Prepare whose transaction the leader no longer has.
pub fn lost_registration() -> Error {
    let message = "could not serialize access: a shard of the transaction has changed its leader";
    Error::new(sqlstate::SERIALIZATION_FAILURE, message)
        .with_hint("Nothing was committed; the transaction might succeed if retried.")
}

/// The locks of an owner as its record lists them. A held part lists all.
fn listed_locks(
    lock_table: &LockTable,
    context: &Context<'_>,
    owner: Owner,
    is_held: bool,
) -> Vec<(Vec<u8>, Mode)> {
    let mut locks = lock_table.held_by(owner);
    let bytes: usize = locks.iter().map(|(key, _)| key.len()).sum();
    if !is_held && bytes > context.shared.intents_from_bytes / 2 {
        locks.retain(|(key, _)| is_schema_key(key));
        locks.push(PreparedPart::UNLISTED_LOCKS);
    }
    locks
}
