//! Empties a full write buffer into intents, so that small statements are buffered again.
//!
//! Otherwise each further statement would wait for a log entry of its own, and lengthen the list of intents that
//! every request carries. The leader checks the rows as a commit would. The buffer changes only once it has answered.
//!
//! A flush belongs to the innermost savepoint that has writes. A rollback to that savepoint brings the rows back.
//!
//! A very large row is also flushed before a commit across groups. Its intent passes through the log once and in pieces,
//! while a prepared part would be logged whole, and again when it is resolved. A flush also carries the check of plain reads (`unlocked`).

use phantom_base::GroupId;
use phantom_base::sync::Arc;
use phantom_gateway::{Input, LARGE_BYTES, Start, TransactionPart};
use phantom_groups::entry::BoundTable;
use phantom_leader::schema_key_in;
use phantom_leader::work::{Apply, ShardWork, UncommittedResult, Verdict, Work};
use phantom_mvcc::BufferedRow;
use phantom_mvcc::key::{RelationId, set_of_group};
use phantom_statement::TwoPhaseVerb;
use phantom_types::FIRST_USER_OID;

use super::Transaction;
use crate::driver::slow::Wait;
use crate::driver::state::{AfterFlush, PendingStatement, Procedure, Running, Stage};
use crate::driver::{SessionId, Sessions, TxnServices};

/// A statement of more rows is worth a log entry of its own.
const SMALL_ROWS_MAX: u64 = 64;
/// A smaller buffer is not the reason why a statement has written intents.
const FULL_BYTES_MIN: usize = 1 << 20;
/// A flush waits until its savepoint has this many entries of intents. Otherwise a loop whose savepoints are rolled
/// back would flush the same rows in each round.
const ENTRIES_UNDER_SAVEPOINT: usize = 16;

/// Whether a key belongs to a table or an index. Other rows, such as idempotency keys, stay in the buffer.
fn is_of_table(key: &[u8]) -> bool {
    RelationId::parse(key).is_some_and(|(relation, _)| relation.number >= FIRST_USER_OID)
}

fn is_large_row(key: &[u8], write: &BufferedRow) -> bool {
    is_of_table(key) && write.size_bytes(key) > LARGE_BYTES
}

impl Transaction {
    /// Takes note that a statement of `rows` rows has written intents.
    pub(super) fn note_intents(&mut self, rows: u64) {
        if rows <= SMALL_ROWS_MAX && self.state.size_bytes() >= FULL_BYTES_MIN {
            let groups =
                self.state.groups.iter().filter(|(_, written)| !written.overlay.is_empty());
            self.to_flush = groups.map(|(group, _)| *group).collect();
        }
    }

    /// A group whose buffer has a very large row.
    pub(super) fn group_with_large_row(&self) -> Option<GroupId> {
        let mut groups = self
            .state
            .groups
            .iter()
            .filter(|(_, written)| written.overlay.size_bytes() > LARGE_BYTES);
        groups
            .find(|(_, written)| written.overlay.iter().any(|(key, own)| is_large_row(key, own)))
            .map(|(group, _)| *group)
    }

    /// Takes a group whose buffer must be flushed before a statement.
    pub(in crate::driver) fn next_flush(&mut self, pending: &PendingStatement) -> Option<GroupId> {
        let is_worthwhile = !self.to_flush.is_empty()
            && self
                .entries_under_savepoint()
                .is_none_or(|entries| entries >= ENTRIES_UNDER_SAVEPOINT);
        self.to_flush.pop_if(|_| is_worthwhile && pending.is_part && pending.statement.is_write())
    }
}

impl Sessions {
    /// Sends the buffered rows of a group to its leader, and holds `then` back until they are intents.
    pub(in crate::driver) fn flush(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        group: GroupId,
        then: AfterFlush,
    ) {
        let session = &mut self.live[id];
        let transaction = session.transaction(services);
        let mut part = transaction.state.part(group);
        part.unlocked_reads = transaction.read_checks.remove(&group);
        let checks_reads = part.unlocked_reads.as_ref().is_some_and(|reads| !reads.read.is_empty());
        transaction.checked_groups.extend(checks_reads.then_some(group));

        // The transaction holds the tables whose schemas it has changed, so their versions need no check.
        let is_unchanged = |table: &BoundTable| {
            part.overlay.get(&schema_key_in(set_of_group(group), table.oid)).is_none()
        };
        let tables = transaction
            .tables
            .iter()
            .filter(|(table_group, _)| *table_group == group)
            .map(|entry| entry.1);
        let tables = tables.filter(is_unchanged).collect();

        let rows = part.overlay.iter().filter(|(key, write)| match then {
            AfterFlush::Statement(_) => part.unlocked_reads.is_none() && is_of_table(key),
            AfterFlush::Commit | AfterFlush::Prepare(_) => is_large_row(key, write),
        });
        let rows: Vec<_> = rows.map(|(key, write)| (key.clone(), write.clone())).collect();
        let mut rest = (*part.overlay).clone();
        for (key, _) in &rows {
            rest.undo_write(key.clone(), None);
        }
        let (apply, overlay) = (Arc::new(Apply::of_buffered(tables, rows)), Arc::new(rest));
        if let AfterFlush::Statement(begun) = &then {
            session.timing.begin(services.now, &begun.statement.text);
        }
        session.timing.wait(services.now, Some(Wait::Leader));
        let procedure = Procedure::Flush(Box::new(then), Arc::clone(&overlay));
        let running = Running::new(None, Arc::from([]), true);
        self.run_next(
            services,
            id,
            Running { procedure, group, stage: Stage::Submitted, ..running },
        );
        let session = &self.live[id];
        let request = session.request(group, Work::Shard(ShardWork::Apply(apply, true)));
        services.send(Input::Start(Start {
            part: Some(TransactionPart { overlay, ..part }),
            ..request
        }));
    }

    /// Starts the statement or the commit that has waited for a flush.
    pub(in crate::driver) fn flushed(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        kept: UncommittedResult,
    ) {
        let session = &mut self.live[id];
        let running = session.running.as_mut().expect("a statement is running");
        running.stage = Stage::Local;
        let Procedure::Flush(then, rest) = running.procedure.take() else {
            unreachable!("a flush is pending")
        };
        let (group, has_changed) = (running.group, Verdict::of(kept.count) != Verdict::Applied);
        if let Some(error) = running
            .cancelled
            .take()
            .or_else(|| has_changed.then(phantom_executor::concurrent_update))
        {
            return self.fail_running(services, id, error);
        }
        match session.transaction(services).keep_flushed(
            group,
            rest,
            kept,
            services.gateway.next_flow(),
        ) {
            Ok(()) => match *then {
                AfterFlush::Statement(begun) => self.begin(services, id, *begun),
                AfterFlush::Commit => self.commit(services, id),
                AfterFlush::Prepare(name) => {
                    super::two_phase::begin(self, services, id, TwoPhaseVerb::Prepare, name);
                }
            },
            Err(error) => self.fail_running(services, id, error),
        }
    }
}
