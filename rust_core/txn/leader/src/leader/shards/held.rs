//! Held parts: the share of one group in a client's PREPARE TRANSACTION.
//!
//! A held part is validated and logged like any prepared part, but has no vote. It may wait for days, so it
//! delays only the transactions that conflict with it:
//!
//! - Reads, fences and frontiers pass it, and recovery ignores it.
//! - Its record lists all its locks and reads, so a new leader protects no more and no less than those.
//! - A serializable one guards its reads. A writer waits for its *guard key*, or fails if it may not wait.
//!
//! A status query makes it vote, at a new timestamp and without validation. Only a coordinator sends one, and none
//! exists before the decision to commit (`phantomdb/control/transactions/prepared`).

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, mutant, sqlstate};
use phantom_groups::entry::{NewEntry, TxnId};
use phantom_mvcc::key::RelationId;
use phantom_mvcc::{LockOutcome, Mode, RequestId};

use super::vote::blocks_all_reads;
use crate::commit_records::{Hold, Record};
use crate::leader::active::{Answer, Stage};
use crate::leader::work::Level;
use crate::leader::{Context, Effect, GroupLeader, Shared};

/// The key that a serializable held part locks, so that the writers of its reads can wait for it.
pub fn guard_key(txn: TxnId) -> Vec<u8> {
    RelationId::INTENTS.key(&txn)
}

/// The error for a writer that cannot wait for a guard key.
pub fn guarded_reads() -> Error {
    let message = "could not serialize access due to read/write dependencies among transactions";
    Error::new(sqlstate::SERIALIZATION_FAILURE, message)
        .with_detail("A prepared serializable transaction has read data that this one writes.")
        .with_hint("Retry once that transaction has ended; pg_prepared_xacts lists it.")
}

/// Separates the transaction of a Prepare request from its session, and returns the state to log with it.
///
/// # Errors
/// `0A000` if both hold one advisory lock, since they would then conflict.
pub(super) fn detach(leader: &mut GroupLeader, request: RequestId) -> Result<Hold> {
    let active = &leader.active[request];
    let (txn, owner) = (active.scope.txn, active.scope.owner);
    let session_locks = leader.advisory_locks_of(active.scope.session_locks);
    if session_locks.iter().any(|(key, _)| leader.lock_table.holds(owner, key, Mode::KeyShare)) {
        let message = "cannot PREPARE while holding both session-level and transaction-level \
                       locks on the same object";
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
    }
    leader.lock_table.detach(owner);

    if active.scope.level == Level::Serializable {
        let locked = leader.lock_table.lock(request, owner, vec![(guard_key(txn), Mode::Update)]);
        assert_eq!(locked, LockOutcome::Held, "a new guard key cannot be locked already");
    }
    Ok(Hold {
        has_voted: false,
        reads: leader.transactions.reads_of(txn).into_iter().collect(),
        intent_keys: active.intent_keys.under(&[]),
        removals: leader.lock_table.removals.deleted_by(owner),
    })
}

/// Limits the memory of a node's held parts. They are not charged to the statements' account, which the statements
/// that end them need.
///
/// # Errors
/// `53200` for a held part that does not fit.
pub(super) fn check_memory(shared: &Shared, record: &Record) -> Result<()> {
    let bytes = record.held_bytes();
    let limit = shared.memory.account.as_ref().map_or(usize::MAX, |account| account.limit());
    if bytes == 0 || shared.records.held_bytes() + bytes <= limit {
        return Ok(());
    }
    let message =
        format!("out of memory: a node's prepared transactions would exceed {limit} bytes");
    Err(Error::new(sqlstate::OUT_OF_MEMORY, message)
        .with_hint("End some of those in pg_prepared_xacts, or raise --sql-memory."))
}

/// Logs the vote of a held part. Neither a full disk nor a lack of memory refuses it.
pub(super) fn vote(
    leader: &mut GroupLeader,
    context: &mut Context<'_>,
    request: RequestId,
    txn: TxnId,
) {
    let Some(now) = context.next_timestamp_with_parity(1) else {
        return leader.return_to_gateway(context, request);
    };
    let group = leader.group;
    let mut prepared = leader.shards.prepared.remove(txn).expect("the part is held");
    let vote =
        if mutant!("vote_at_the_time_of_the_hold") { prepared.record.timestamp } else { now };
    prepared.record = Arc::new(Record { timestamp: vote, ..with_vote(&prepared.record, true) });
    let entry = NewEntry::vote(txn, &[], |ops| prepared.record.put(group, txn, ops));

    // Reads wait for the part from now on, while its entry is still in flight.
    let blocks_reads = blocks_all_reads(prepared.part());
    if !mutant!("reader_passes_a_vote") {
        leader.lock_table.mark_proposed(prepared.owner, vote, blocks_reads);
    }
    prepared.raised_keys = leader.raise_keys(prepared.keys(), blocks_reads);
    prepared.is_in_flight = true;
    leader.shards.prepared.insert(txn, prepared);

    let active = &mut leader.active[request];
    active.latched_in = leader.term;
    active.stage = Stage::Proposed(Answer { count: 1, ..Answer::default() }, vote);
    let entry = NewEntry { is_removal: true, ..entry };
    context.effects.push_back(Effect::Propose(group, request, entry));
}

/// Notes the end of a vote's entry. If that was not logged, the part is held again.
pub(super) fn note_vote(leader: &mut GroupLeader, txn: TxnId, is_logged: bool) {
    let Some(mut prepared) = leader.shards.prepared.remove(txn) else { return };
    prepared.is_in_flight = false;
    if !is_logged {
        prepared.record = Arc::new(with_vote(&prepared.record, false));
        prepared.raised_keys = None;
        leader.resumable.extend(leader.lock_table.withdraw(prepared.owner));
        leader.resumable.extend(std::mem::take(&mut leader.shards.parked));
    }
    leader.shards.prepared.insert(txn, prepared);
}

fn with_vote(record: &Record, has_voted: bool) -> Record {
    let mut record = record.clone();
    let hold = record.part.as_mut().and_then(|part| part.hold.as_mut());
    hold.expect("the part was held").has_voted = has_voted;
    record
}
