//! The commit path: proposes a request's writes as a log entry, and replies when the outcome is
//! known.

use std::borrow::Cow;

use phantom_base::sync::Arc;
use phantom_base::{Error, Timestamp, mutant, sqlstate};
use phantom_catalog::{NO_COLOCATION, Table};
use phantom_executor::{RowWrite, Seen, StoredRow, concurrent_update};
use phantom_groups::entry::{BoundTable, NewEntry, TxnId};
use phantom_groups::pieces::reference;
use phantom_lsm::{Batch, Keyspace};
use phantom_mvcc::key::{DATA, ROW_FLAGS, RelationId};
use phantom_mvcc::{BufferedRow, COVERED, IntentStatus, Mode, RequestId, intents};
use phantom_raft::Outcome;
use phantom_types::FIRST_USER_OID;

use super::active::{Active, Answer, Job, Stage};
use super::pieces::LoggedValues;
use super::rows::INLINE_BYTES_MAX;
use super::shards::{guard_key, guarded_reads};
use super::storage::storage_key;
use super::transactions::locks::lost_locks;
use super::transactions::schema::{is_schema_key, schema_key_in};
use super::work::{Grant, Level};
use super::{Context, Effect, GroupLeader};
use crate::catalog::bound_table;

/// The size limit of the writes in one entry, in bytes: the largest row, and a full buffer beside it.
pub const ENTRY_BYTES_MAX: usize = 72 << 20;
/// Only very large rows make an entry larger than this.
pub const USUAL_ENTRY_BYTES_MAX: usize = 4 << 20;

/// A row to write or delete, with its storage key.
pub struct Put<'a> {
    pub key: Vec<u8>,
    pub row: Option<Cow<'a, [u8]>>,
}

impl<'a> Put<'a> {
    pub fn of(write: &'a RowWrite) -> Self {
        let row = write.row.as_deref().map(Cow::Borrowed);
        Self { key: storage_key(write), row }
    }
}

/// Adds a row or its tombstone to an entry, with one copy of the row.
pub fn add_version(ops: &mut Batch, key: &[u8], at: Timestamp, row: Option<&[u8]>) {
    match row {
        Some(row) => ops.put_parts_at(Keyspace(DATA), [key, &[]], at.0, [&ROW_FLAGS, row]),
        None => _ = ops.delete_at(Keyspace(DATA), key, at.0),
    }
}

/// The large rows of an entry. The entry holds only a reference to a row that was already logged in pieces.
/// Any other large row is copied only once, into the finished entry.
pub struct LargeRows<'a> {
    logged: LoggedValues,
    has_references: bool,
    /// The rows to copy, with their offsets.
    copied: Vec<(usize, &'a [u8])>,
}

impl<'a> LargeRows<'a> {
    pub fn of(active: &mut Active) -> Self {
        Self { logged: active.pieces.take_logged(), has_references: false, copied: Vec::new() }
    }

    /// Like `add_version`, but leaves the bytes of a large row to `insert_into`.
    pub fn add_version(
        &mut self,
        ops: &mut Batch,
        key: &[u8],
        at: Timestamp,
        row: Option<&'a [u8]>,
    ) {
        if let Some(id) = row.and_then(|row| self.logged.id_of(row)) {
            ops.put_at(Keyspace(DATA), key, at.0, &reference(id));
            self.has_references = true;
            return;
        }
        let Some(large) = row.filter(|row| row.len() > INLINE_BYTES_MAX) else {
            return add_version(ops, key, at, row);
        };
        ops.put_head_at(Keyspace(DATA), key, at.0, &ROW_FLAGS, large.len());
        self.copied.push((ops.buffer_bytes(), large));
    }

    pub fn insert_into(self, entry: &mut NewEntry) {
        entry.insert(&self.copied);
        if self.has_references {
            entry.set_has_references();
        }
    }
}

/// Whether a write is a delete or a catalog write, like those of DROP and TRUNCATE.
pub fn adds_no_row(key: &[u8], has_row: bool) -> bool {
    !has_row || RelationId::parse(key).is_some_and(|(relation, _)| relation.number < FIRST_USER_OID)
}

/// The tables of a statement whose schema keys are stored in the group that runs it, in the form in which an
/// entry records them.
pub fn bound_to(tables: &[Arc<Table>]) -> Vec<BoundTable> {
    let is_in_shard = tables.iter().any(|table| table.is_distributed());
    let stored = tables.iter().filter(|table| table.colocation != NO_COLOCATION);
    let in_this_group = stored.filter(|table| table.is_distributed() == is_in_shard);
    in_this_group.map(|table| bound_table(table)).collect()
}

/// A write as its storage key, its new row and the version that it replaces.
pub type KeyedWrite<'a> = (Vec<u8>, Option<&'a [u8]>, Timestamp);

/// Converts a write to a `KeyedWrite`.
pub fn keyed(write: &RowWrite) -> KeyedWrite<'_> {
    let seen = match write.seen {
        Seen::Nothing => Timestamp::MIN,
        Seen::Version(version) => version,
        Seen::Covered => COVERED,
    };
    (storage_key(write), write.row.as_deref(), seen)
}

/// Converts a write to its storage key and its entry in the transaction's overlay.
pub fn overlay_entry_of(write: &RowWrite) -> (Vec<u8>, BufferedRow) {
    let (key, row, seen) = keyed(write);
    (key, BufferedRow { row: row.map(Arc::from), seen })
}

/// The error (40003) for a write whose outcome is unknown because its leader was lost.
pub fn unknown_outcome() -> Error {
    let message = "the statement may or may not have committed: its leader changed meanwhile";
    Error::new(sqlstate::STATEMENT_COMPLETION_UNKNOWN, message)
        .with_hint("Check whether it took effect before you send it again.")
}

/// The error for a concurrent schema change to a table that the transaction wrote.
fn changed_schema() -> Error {
    let message = "could not serialize access due to a concurrent change of the schema";
    Error::new(sqlstate::SERIALIZATION_FAILURE, message).with_hint("Nothing was done; try again.")
}

/// Checks the size of writes that must share one entry.
///
/// # Errors
/// `54000` beyond the largest entry.
pub fn check_write_bytes(bytes: usize) -> Result<(), Error> {
    if bytes <= ENTRY_BYTES_MAX {
        return Ok(());
    }
    let message = format!("cannot write {bytes} bytes at once; the limit is {ENTRY_BYTES_MAX}");
    Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message)
        .with_detail("The limit applies to a row with its index entries.")
        .with_hint("Write smaller rows."))
}

/// Makes a write wait for a prepared part (this group's share of a two-phase commit) that has read the
/// write's keys.
///
/// `guard` is that part's transaction if a client has prepared it with PREPARE TRANSACTION. Such a wait may
/// be long, so a serializable writer fails instead.
fn yield_to_reader(
    leader: &mut GroupLeader,
    context: &mut Context<'_>,
    request: RequestId,
    guard: Option<TxnId>,
) {
    match guard {
        None => leader.shards.parked.push(request),
        Some(_) if leader.active[request].scope.level == Level::Serializable => {
            leader.fail(context, request, guarded_reads());
        }
        Some(txn) => _ = leader.wait_for(context, request, vec![(guard_key(txn), Mode::KeyShare)]),
    }
}

/// The statement's *guard*: a transaction that a client has prepared, and that has read a key which the
/// statement writes.
///
/// Only a statement of an open transaction below SERIALIZABLE has a guard. The statement waits for it now,
/// because a later commit across groups cannot wait and would fail.
pub(super) fn guard_of_statement(
    leader: &GroupLeader,
    request: RequestId,
    keys: impl Iterator<Item = Vec<u8>>,
) -> Option<TxnId> {
    let Active { scope, intent_keys, .. } = &leader.active[request];
    let prepared = &leader.shards.prepared;
    if !scope.stays_open() || scope.level == Level::Serializable || !prepared.has_guards() {
        return None;
    }
    prepared.guard_of(&keys.collect::<Vec<_>>().iter(), intent_keys)
}

/// Makes a statement wait for its `guard_of_statement`, and then read its rows again.
pub(super) fn await_guard(
    leader: &mut GroupLeader,
    context: &mut Context<'_>,
    request: RequestId,
    guard: TxnId,
    answer: Option<Answer>,
) {
    leader.reread_on_resume(request, answer);
    yield_to_reader(leader, context, request, Some(guard));
}

impl Active {
    /// Names the target of a write for error messages.
    pub(super) fn target(&self) -> String {
        let table = self.job.tables().first();
        table.map_or_else(|| "the catalog".to_owned(), |table| format!("table \"{}\"", table.name))
    }
}

impl GroupLeader {
    /// Proposes the writes of a request that holds their latches and has validated their versions.
    pub(super) fn propose(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        tables: &[BoundTable],
        puts: &[Put<'_>],
        answer: Answer,
    ) {
        // The write is valid only in the term of its latches, and under the schema that it was bound to.
        if !self.is_in_its_term(request) {
            self.retry_after_lost_term(context, request);
            return;
        }
        if let Err(error) = self.check_schema(context.shared, request, tables) {
            self.confirm_and_reply(context, request, true, Err(error));
            return;
        }

        // Yield to prepared parts that have read one of the keys.
        let active = &mut self.active[request];
        let keys = puts.iter().map(|put| &put.key);
        let guard = self.shards.prepared.guard_of(&keys, &active.intent_keys);
        if guard.is_some() || self.shards.prepared.has_reader_of(&keys, &active.intent_keys) {
            // The prepared part may commit at a later timestamp than this write, and its reads must stay
            // valid until then.
            self.reread_on_resume(request, Some(answer));
            return yield_to_reader(self, context, request, guard);
        }

        // Take the commit timestamp and build the entry. A commit of intents also deletes the status records
        // of earlier intents that are no longer needed.
        let Some(commit) = context.replica.next_timestamp() else {
            self.await_timestamp(context, request, Some(answer));
            return;
        };
        let group = self.group;
        let has_intents = !active.intents.is_empty();
        let settled =
            if has_intents { context.shared.horizon.take_settled(group) } else { Vec::new() };
        let settled_upto =
            if has_intents { context.shared.horizon.forgotten_upto(group) } else { Timestamp::MIN };
        let mut large_rows = LargeRows::of(active);
        let write = |ops: &mut Batch| {
            intents::forget_committed(group, &settled, settled_upto, ops);
            for at in &active.intents {
                IntentStatus::Committed(commit).write(group, *at, ops);
            }
            for put in puts {
                large_rows.add_version(ops, &put.key, commit, put.row.as_deref());
            }
        };

        let mut entry = if has_intents {
            NewEntry::intents(active.scope.txn, tables, write)
        } else {
            NewEntry::batch(active.scope.txn, tables, write)
        };
        large_rows.insert_into(&mut entry);
        entry.is_removal = puts.iter().all(|put| adds_no_row(&put.key, put.row.is_some()));

        // Charge the entry to the memory budget, and replace the write queue's estimate with its real size.
        let bytes = entry.body_bytes();
        let reserved = check_write_bytes(bytes).and_then(|()| active.result_memory.grow(bytes));
        if let Err(error) = reserved {
            self.fail(context, request, error);
            return;
        }
        if let Some(ticket) = &active.write_ticket {
            context.shared.writes.correct(ticket, bytes as u64, context.replica.now());
        }

        // Announce the commit to readers: in the lock table, at the gate of lease reads (`lease_reads`), and
        // in the history that serializable transactions validate against.
        active.stage = Stage::Proposed(answer, commit);
        let owner = active.scope.owner;
        self.lock_table.mark_proposed(owner, commit, has_intents);
        if self.read_gate.is_some() && !mutant!("gate_open_for_a_commit") {
            let changes_schema = keys.clone().any(|key| is_schema_key(key))
                && !mutant!("gate_open_for_a_schema_change");
            self.active[request].raised_keys = self.raise_keys(keys, has_intents || changes_schema);
        }
        if !(mutant!("removed_keys_not_compared") && entry.is_removal) {
            self.recent.record_keys(commit, puts.iter().map(|put| &put.key), context.shared);
        }
        if has_intents {
            self.recent.record_spans(commit, &self.active[request].intent_keys);
        }
        context.effects.push_back(Effect::Propose(group, request, entry));
    }

    /// Commits a statement's writes, or adds them to its transaction if that continues.
    pub(super) fn write(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        tables: &[Arc<Table>],
        writes: &[RowWrite],
        mut answer: Answer,
    ) {
        if let Some(guard) = guard_of_statement(self, request, writes.iter().map(storage_key)) {
            return await_guard(self, context, request, guard, Some(answer));
        }
        let tables = &bound_to(tables);
        let active = &mut self.active[request];
        let (stays_open, has_intents) = (active.scope.stays_open(), !active.intents.is_empty());
        if !stays_open && writes.is_empty() && !has_intents {
            // The statement locked rows, and may have waited for a transaction that truncated their
            // table.
            let checked = self.check_schema(context.shared, request, tables);
            self.confirm_and_reply(context, request, true, checked.map(|()| answer));
            return;
        }

        // A statement outside a transaction commits now.
        if !stays_open {
            let puts: Vec<Put<'_>> = writes.iter().map(Put::of).collect();
            self.propose(context, request, tables, &puts, answer);
            return;
        }

        // A large transaction stores its writes as intents.
        if !writes.is_empty() && active.writes_intents(context, writes) {
            self.write_intents(context, request, tables, writes.iter().map(keyed), Some(answer));
            return;
        }

        // Otherwise the writes return to the gateway, which holds them until COMMIT.
        if let Err(error) = self.check_schema(context.shared, request, tables) {
            self.confirm_and_reply(context, request, true, Err(error));
            return;
        }
        answer.writes_to_buffer = writes.iter().map(overlay_entry_of).collect();
        self.active[request].note_removals(&mut self.lock_table, &answer.writes_to_buffer);
        // Confirm leadership: a deposed leader may have read stale rows.
        self.ask_barrier(context, request, Stage::Confirm(Ok(answer)));
    }

    /// Checks that the rows still have the versions that the transaction read, then proposes or
    /// prepares the commit.
    pub(super) fn commit_checked(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        found: &[Option<StoredRow>],
    ) {
        let set = self.set();
        let active = &mut self.active[request];
        let overlay = Arc::clone(&active.overlay);
        let current_grant = active.latched_in.map(|term| Grant { term, owner: active.scope.owner });
        let has_intents = !active.intents.is_empty();
        let has_lost_locks = active.scope.grant.is_some_and(|grant| current_grant != Some(grant))
            && !mutant!("lost_locks_trusted");
        let Job::Commit(bound) = &active.job else { unreachable!("the job is a commit") };
        // Schema keys that the transaction has written itself are left out here: their versions are compared
        // like those of rows.
        let is_unchanged_by_transaction =
            |table: &BoundTable| overlay.get(&schema_key_in(set, table.oid)).is_none();
        let tables: Vec<BoundTable> =
            bound.iter().copied().filter(is_unchanged_by_transaction).collect();
        let is_prepare = active.prepare.is_some();
        // `tables` becomes `None` if the schema of one of them has changed.
        let tables = self.check_schema(context.shared, request, &tables).is_ok().then_some(tables);

        // Validate the locks, the overwritten versions, the schema and the read set.
        let version =
            |row: &Option<StoredRow>| row.as_ref().map_or(Timestamp::MIN, |row| row.version);
        let mut rows = overlay.writes_to_check().zip(found);
        let checked = match tables {
            _ if has_lost_locks => Err(lost_locks()),
            _ if !mutant!("update_over_a_newer_version")
                && rows.any(|((_, buffered), found)| buffered.seen != version(found)) =>
            {
                Err(concurrent_update())
            }
            None => Err(changed_schema()),
            // The transaction only locked rows, and still holds the locks.
            Some(_) if overlay.is_empty() && !has_intents && !is_prepare => {
                self.confirm_and_reply(context, request, true, Ok(Answer::default()));
                return;
            }
            Some(tables) if is_prepare && mutant!("reads_not_checked_at_prepare") => Ok(tables),
            Some(tables) => self.check_reads(request).map(|()| tables),
        };

        // Vote in a commit across shards, or else propose all writes as one entry.
        match checked {
            Ok(tables) if is_prepare => self.prepare(context, request, &tables),
            Ok(tables) => {
                let puts: Vec<Put<'_>> = overlay
                    .iter()
                    .map(|(key, buffered)| Put {
                        key: key.clone(),
                        row: buffered.row.as_deref().map(Cow::Borrowed),
                    })
                    .collect();
                self.propose(context, request, &tables, &puts, Answer::default());
            }
            Err(error) => self.fail(context, request, error),
        }
    }

    /// Parks a write that cannot get a timestamp. The clock issues timestamps only below an upper bound that
    /// is in the log, and may have passed that bound, for example during a pause of the process.
    ///
    /// The write keeps its latches. Once the log has advanced, it reads its rows and computes its answer
    /// again.
    pub(super) fn await_timestamp(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        answer: Option<Answer>,
    ) {
        phantom_base::mark!("a_write_waits_for_a_stamp");
        self.reread_on_resume(request, answer);
        self.awaiting_timestamp.push(request);
        context.shared.awaits_timestamps = true;
    }

    /// Makes a write keep its latches and read its rows again when it resumes.
    fn reread_on_resume(&mut self, request: RequestId, answer: Option<Answer>) {
        assert!(self.is_in_its_term(request), "the latches are from an earlier term");
        let active = &mut self.active[request];
        active.stage = Stage::Latches;
        if let (Job::Steps(job), Some(answer)) = (&mut active.job, answer) {
            job.restore_held_back_rows(answer.rows);
        }
    }

    /// Handles the outcome of a request's proposal.
    pub(super) fn proposal_ended(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        outcome: Outcome,
    ) {
        if self.vote_ended(context, request, outcome) {
            return;
        }
        let active = &mut self.active[request];
        let stage = std::mem::replace(&mut active.stage, Stage::Working);
        let (answer, commit) = match stage {
            Stage::Proposed(answer, commit) => (answer, commit),
            Stage::Writing(written, then) => {
                return self.intents_written(context, request, (written, then), outcome);
            }
            _ => panic!("a proposal ended that was not in flight"),
        };
        // Either the intents are committed now, or the next leader decides their status.
        active.intents.clear();

        // Reply to the gateway.
        match outcome {
            Outcome::Committed => {
                active.update_reservations(context, self.group);
                self.answer(context, request, Ok(answer), commit);
            }
            // Another entry took its index, so the write certainly did not commit and can be
            // retried.
            Outcome::Superseded => self.return_to_gateway(context, request),
            Outcome::Unknown => {
                self.answer(context, request, Err(unknown_outcome()), Timestamp::MIN);
            }
        }
    }
}
