//! From writes to an entry, and from its end to an answer.

use std::borrow::Cow;

use phantom_base::sync::Arc;
use phantom_base::{Error, Timestamp, mutant, sqlstate};
use phantom_lsm::{Batch, Keyspace};
use phantom_mvcc::key::{DATA, RelationId, value_of};
use phantom_mvcc::{COVERED, Fate, Own, intents};
use phantom_raft::Outcome;
use phantom_sql::catalog::{FIRST_USER_OID, Table};
use phantom_sql::execute::{RowWrite, Seen, StoredRow, concurrent_update};

use super::active::{Answer, Job, Stage};
use super::storage::whole_key;
use super::transactions::locks::lost_locks;
use super::work::Grant;
use super::{Context, Effect, GroupLeader, RequestId};

use super::transactions::schema::schema_key_in;
use crate::replication::entry::{BoundTable, NewEntry};
use phantom_sql::system::NOBODYS;

/// The largest entry of a transaction that is one entry, in bytes.
pub const ENTRY_BYTES_MAX: usize = 4 << 20;

/// A row to be written, under its whole key.
pub struct Put<'a> {
    pub key: Vec<u8>,
    pub row: Option<Cow<'a, [u8]>>,
}

impl<'a> Put<'a> {
    pub fn of(write: &'a RowWrite) -> Self {
        let row = write.row.as_deref().map(Cow::Borrowed);
        Self { key: whole_key(write), row }
    }
}

/// Whether a write deletes, or goes to the catalog as those of DROP and TRUNCATE do.
pub fn adds_no_row(key: &[u8], has_row: bool) -> bool {
    !has_row || RelationId::parse(key).is_some_and(|(of, _)| of.number < FIRST_USER_OID)
}

/// The stored tables that writes were bound to, as an entry names them.
pub fn bound_to(tables: &[Arc<Table>]) -> Vec<BoundTable> {
    let stored = tables.iter().filter(|table| table.colocation != NOBODYS);
    stored.map(|table| BoundTable::of(table)).collect()
}

/// A write as its whole key, its row and the version that it was written over.
pub type KeyedWrite<'a> = (Vec<u8>, Option<&'a [u8]>, Timestamp);

/// A write under its whole key.
pub fn keyed(write: &RowWrite) -> KeyedWrite<'_> {
    let seen = match write.seen {
        Seen::Nothing => Timestamp::MIN,
        Seen::Version(version) => version,
        Seen::Covered => COVERED,
    };
    (whole_key(write), write.row.as_deref(), seen)
}

/// A row as its transaction keeps it, under its whole key.
pub fn own_of(write: &RowWrite) -> (Vec<u8>, Own) {
    let (key, row, seen) = keyed(write);
    (key, Own { row: row.map(Arc::from), seen })
}

/// What nobody knows of a write whose leader was lost.
pub fn unknown_outcome() -> Error {
    let message = "the statement may have committed or not: its leader changed meanwhile";
    Error::new(sqlstate::STATEMENT_COMPLETION_UNKNOWN, message)
        .with_hint("Look whether it took effect before you send it again.")
}

/// The tables that a transaction has written are no longer what they were.
fn changed_schema() -> Error {
    let message = "could not serialize access due to a concurrent change of the schema";
    Error::new(sqlstate::SERIALIZATION_FAILURE, message).with_hint("Nothing was done; try again.")
}

/// Whether rows of so many bytes can go together: those of a statement by key, or a single one.
///
/// # Errors
/// `54000` beyond the largest entry.
pub fn check_write_bytes(bytes: usize) -> Result<(), Error> {
    if bytes <= ENTRY_BYTES_MAX {
        return Ok(());
    }
    let message = format!("{bytes} bytes are to be written at once; at most {ENTRY_BYTES_MAX} can");
    Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message)
        .with_detail("A row is written at once, and so are those that a statement finds by key.")
        .with_hint("Write smaller rows."))
}

impl GroupLeader {
    /// Proposes the writes of a request that holds the latches of their keys and has seen that
    /// they are what it takes them for.
    pub(super) fn propose(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        tables: &[BoundTable],
        puts: &[Put<'_>],
        answer: Answer,
    ) {
        if !self.is_in_its_term(request) {
            self.outlived(context, request);
            return;
        }
        if let Err(error) = self.check_schema(context.shared, request, tables) {
            self.prove(context, request, true, Err(error));
            return;
        }
        let has_intents = !self.get(request).intents.is_empty();
        if self.shards.prepared.has_reader_of(puts.iter().map(|put| &put.key), has_intents) {
            // That part may commit above this write, and its reads must hold until then.
            self.look_again_later(request, Some(answer));
            return self.shards.parked.push(request);
        }
        let Some(commit) = context.replica.tick() else {
            self.await_stamp(context, request, Some(answer));
            return;
        };
        let group = self.group;
        let active = self.get(request);
        let is_wide = !active.intents.is_empty();
        let settled = if is_wide { context.shared.horizon.take_settled(group) } else { Vec::new() };
        let write = |ops: &mut Batch| {
            for at in &settled {
                intents::forget(group, *at, ops);
            }
            for at in &active.intents {
                Fate::Committed(commit).write(group, *at, ops);
            }
            for put in puts {
                match &put.row {
                    Some(row) => ops.put_at(Keyspace(DATA), &put.key, commit.0, &value_of(row)),
                    None => ops.delete_at(Keyspace(DATA), &put.key, commit.0),
                };
            }
        };

        let mut entry = if is_wide {
            NewEntry::intents(active.scope.txn, tables, write)
        } else {
            NewEntry::batch(active.scope.txn, tables, write)
        };
        entry.is_removal = puts.iter().all(|put| adds_no_row(&put.key, put.row.is_some()));
        let bytes = entry.body_bytes();
        let held = check_write_bytes(bytes).and_then(|()| active.held.grow(bytes));
        if let Err(error) = held {
            self.fail(context, request, error);
            return;
        }
        active.stage = Stage::Proposed(answer, commit);
        let owner = active.scope.owner;
        self.admissions.proposed(owner, commit, is_wide);
        if is_wide {
            self.recent.wrote_much(commit);
        } else {
            self.recent.wrote(commit, puts.iter().map(|put| &put.key));
        }
        context.effects.push_back(Effect::Propose(group, request, entry));
    }

    /// Commits what a statement writes, or leaves it to its transaction.
    pub(super) fn write(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        tables: &[Arc<Table>],
        writes: &[RowWrite],
        mut answer: Answer,
    ) {
        let tables = &bound_to(tables);
        let active = self.get(request);
        let (keeps, has_intents) = (active.scope.keeps(), !active.intents.is_empty());
        if !keeps && writes.is_empty() && !has_intents {
            // It has locked rows, and may have waited for who has emptied their table.
            let checked = self.check_schema(context.shared, request, tables);
            self.prove(context, request, true, checked.map(|()| answer));
            return;
        }
        if !keeps {
            let puts: Vec<Put<'_>> = writes.iter().map(Put::of).collect();
            self.propose(context, request, tables, &puts, answer);
            return;
        }
        if !writes.is_empty() && self.writes_intents(context, request, writes) {
            self.write_intents(context, request, tables, writes.iter().map(keyed), Some(answer));
            return;
        }
        if let Err(error) = self.check_schema(context.shared, request, tables) {
            self.prove(context, request, true, Err(error));
            return;
        }
        answer.kept = writes.iter().map(own_of).collect();
        // What it saw may have been a deposed leader's.
        self.ask_barrier(context, request, Stage::Confirm(Ok(answer)));
    }

    /// What stands under the rows of a transaction now is known: is it what it has seen?
    pub(super) fn commit_checked(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        found: &[Option<StoredRow>],
    ) {
        let set = self.set();
        let active = self.get(request);
        let overlay = Arc::clone(&active.overlay);
        let here = active.latched_in.map(|term| Grant { term, owner: active.scope.owner });
        let has_intents = !active.intents.is_empty();
        let has_lost_locks = active.scope.grant.is_some_and(|grant| here != Some(grant))
            && !mutant!("lost_locks_trusted");
        let Job::Commit(bound) = &active.job else { unreachable!("the caller matched the job") };
        // The versions of schema keys that it has written itself are compared like those of rows.
        let is_foreign = |table: &BoundTable| overlay.get(&schema_key_in(set, table.oid)).is_none();
        let tables: Vec<BoundTable> = bound.iter().copied().filter(is_foreign).collect();
        let is_prepare = active.prepare.is_some();
        let tables = self.check_schema(context.shared, request, &tables).is_ok().then_some(tables);
        let version =
            |row: &Option<StoredRow>| row.as_ref().map_or(Timestamp::MIN, |row| row.version);
        let mut rows = overlay.compared().zip(found);
        let checked = match tables {
            _ if has_lost_locks => Err(lost_locks()),
            _ if !mutant!("update_over_a_newer_version")
                && rows.any(|((_, own), found)| own.seen != version(found)) =>
            {
                Err(concurrent_update())
            }
            None => Err(changed_schema()),
            // It only locked, and holds them still.
            Some(_) if overlay.is_empty() && !has_intents && !is_prepare => {
                self.prove(context, request, true, Ok(Answer::default()));
                return;
            }
            Some(tables) if is_prepare && mutant!("reads_not_checked_at_prepare") => Ok(tables),
            Some(tables) => self.check_reads(request).map(|()| tables),
        };
        match checked {
            Ok(tables) if is_prepare => self.prepare(context, request, &tables),
            Ok(tables) => {
                let puts: Vec<Put<'_>> = overlay
                    .iter()
                    .map(|(key, own)| Put {
                        key: key.clone(),
                        row: own.row.as_deref().map(Cow::Borrowed),
                    })
                    .collect();
                self.propose(context, request, &tables, &puts, Answer::default());
            }
            Err(error) => self.fail(context, request, error),
        }
    }

    /// The clock's bound is not durable yet, as after a pause: the write looks again under the same
    /// latches when the log has moved. What it has to answer is found again.
    pub(super) fn await_stamp(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        answer: Option<Answer>,
    ) {
        phantom_base::mark!("a_write_waits_for_a_stamp");
        self.look_again_later(request, answer);
        self.unstamped.push(request);
        context.shared.awaits_stamps = true;
    }

    /// Lets a write keep its latches, and look at its rows again when it is freed.
    fn look_again_later(&mut self, request: RequestId, answer: Option<Answer>) {
        assert!(self.is_in_its_term(request), "latches are good for one leadership");
        let active = self.get(request);
        active.stage = Stage::Latches;
        if let (Job::Steps(job), Some(answer)) = (&mut active.job, answer) {
            job.hold_again(answer.rows);
        }
    }

    /// What a request writes to, in words.
    pub(super) fn target(&mut self, request: RequestId) -> String {
        let table = self.get(request).job.tables().first();
        table.map_or_else(|| "the catalog".to_owned(), |table| format!("table \"{}\"", table.name))
    }

    /// An entry has come to its end: the request is answered.
    pub(super) fn proposal_ended(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        outcome: Outcome,
    ) {
        if self.vote_ended(context, request, outcome) {
            return;
        }
        let stage = std::mem::replace(&mut self.get(request).stage, Stage::Working);
        let (answer, commit) = match stage {
            Stage::Proposed(answer, commit) => (answer, commit),
            Stage::Writing(keys, then) => {
                return self.intents_written(context, request, (keys, then), outcome);
            }
            _ => panic!("a proposal ended that was not in flight"),
        };
        // They are committed, or whoever leads next decides.
        self.get(request).intents.clear();
        match outcome {
            Outcome::Committed => {
                self.is_set_aside(context, request);
                self.answer(context, request, Ok(answer), commit);
            }
            // Another entry stands at its index: it is lost for certain and may be sent again.
            Outcome::Superseded => self.send_away(context, request),
            Outcome::Unknown => {
                self.answer(context, request, Err(unknown_outcome()), Timestamp::MIN);
            }
        }
    }
}
