//! LOCK TABLE: takes locks on schema keys at the leader, one after the other.
//!
//! The locks travel as advisory locks of the transaction do. So they end with it or with a savepoint, take no
//! snapshot, and fail its commit if the leader has lost them.
//!
//! Two of PostgreSQL's conflicts do not fit into the four modes of one key, and use a second key that only
//! LOCK TABLE takes. The result is PostgreSQL's conflict table, except that SHARE conflicts with itself.

use phantom_base::sync::Arc;
use phantom_base::{Error, sqlstate};
use phantom_catalog::{NO_COLOCATION, Table};
use phantom_distsql::{Request, TableLocking};
use phantom_gateway::SpanResult;
use phantom_leader::work::{Advisory, AdvisoryAsk, Work};
use phantom_leader::{WRITER, readers_key, schema_key_in};
use phantom_mvcc::Mode;
use phantom_mvcc::key::group_of_set;
use phantom_statement::{Body, LockTables, TableLockMode};

use crate::driver::plans::{Awaited, is_current};
use crate::driver::state::{PendingStatement, Procedure, Session, Stage};
use crate::driver::transaction::sets_with_readers;
use crate::driver::{SessionId, Sessions, TxnServices};
use crate::pg::Outcome;

/// The locks that a LOCK TABLE does not hold yet. The last one is requested next.
pub type PendingLocks = Vec<(Arc<Table>, PendingLock)>;

/// One request of a LOCK TABLE.
#[derive(Clone)]
pub enum PendingLock {
    /// A lock in one set.
    Key(u32, AdvisoryAsk),
    /// The schema keys of a distributed table in all its groups.
    Everywhere(Mode),
}

/// The modes of the schema key and of the second key.
fn key_modes(mode: TableLockMode) -> (Mode, Option<Mode>) {
    match mode {
        TableLockMode::AccessShare => (Mode::KeyShare, None),
        TableLockMode::RowShare => (Mode::KeyShare, Some(Mode::KeyShare)),
        TableLockMode::RowExclusive => (Mode::Share, None),
        TableLockMode::ShareUpdateExclusive => (Mode::Share, Some(Mode::NoKeyUpdate)),
        TableLockMode::Share | TableLockMode::ShareRowExclusive => (Mode::NoKeyUpdate, None),
        TableLockMode::Exclusive => (Mode::NoKeyUpdate, Some(Mode::Update)),
        TableLockMode::AccessExclusive => (Mode::Update, None),
    }
}

impl Session {
    /// Starts the job that locks tables in all their groups, for the session's statement.
    pub(in crate::driver) fn lock_in_all_groups(
        &mut self,
        services: &mut TxnServices<'_>,
        locking: TableLocking,
    ) {
        let caller = self.caller(services);
        self.submit_job(services, Request::Tables(caller, locking), Stage::Submitted);
    }
}

impl Sessions {
    /// Starts a session's LOCK TABLE.
    pub(in crate::driver) fn begin_locking(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        lock: &LockTables,
    ) {
        let (schema_key_mode, second_key_mode) = key_modes(lock.mode);
        let mut pending = PendingLocks::new();
        for table in lock.tables.iter().filter(|table| table.colocation != NO_COLOCATION) {
            let take = |set, suffix: &[u8], mode| {
                let key = [&schema_key_in(set, table.oid), suffix].concat();
                let ask = AdvisoryAsk::Take { key, mode, waits: lock.waits };
                (Arc::clone(table), PendingLock::Key(set, ask))
            };
            // Writers of a distributed table lock it only in the shards that they write.
            let needs_shards = table.is_distributed() && schema_key_mode.conflicts(WRITER);
            if needs_shards && lock.waits {
                pending.push((Arc::clone(table), PendingLock::Everywhere(schema_key_mode)));
            } else {
                pending.push(take(table.colocation, &[], schema_key_mode));
                pending.extend(
                    table
                        .sets()
                        .filter(|_| needs_shards)
                        .map(|set| take(set, &[], schema_key_mode)),
                );
            }
            pending.extend(second_key_mode.map(|mode| take(table.colocation, &[0], mode)));
            for set in
                sets_with_readers(table).into_iter().filter(|_| schema_key_mode == Mode::Update)
            {
                let ask = AdvisoryAsk::Take {
                    key: readers_key(set, table.oid),
                    mode: schema_key_mode,
                    waits: lock.waits,
                };
                pending.push((Arc::clone(table), PendingLock::Key(set, ask)));
            }
        }
        pending.reverse();
        if lock.mode == TableLockMode::AccessExclusive {
            self.live[id]
                .transaction(services)
                .exclusive
                .extend(lock.tables.iter().map(|table| table.oid));
        }
        self.request_table_lock(services, id, pending);
    }

    fn request_table_lock(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        pending: PendingLocks,
    ) {
        let Some((table, lock)) = pending.last().cloned() else {
            // The previous holder may have renamed or dropped a table.
            return self.wait_for_catalog(id, Awaited::TableLocks);
        };
        let session = &mut self.live[id];
        session.running.as_mut().expect("a statement is running").procedure =
            Procedure::LockTables(pending);
        match lock {
            PendingLock::Key(set, ask) => {
                let work = Work::Advisory(Advisory { sibling_txn: None, ask });
                self.send_work(services, id, group_of_set(set), work);
            }
            PendingLock::Everywhere(mode) => {
                let locking = TableLocking::of([&table].into_iter(), mode);
                session.lock_in_all_groups(services, locking.expect("the table is distributed"));
            }
        }
    }

    /// Handles the leaders' answers to a lock request.
    pub(in crate::driver) fn on_table_lock(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        answers: SpanResult,
    ) {
        let session = &mut self.live[id];
        let running = session.running.as_mut().expect("a statement is running");
        running.stage = Stage::Local;
        let Procedure::LockTables(mut pending) = running.procedure.take() else {
            unreachable!("a table lock is pending")
        };
        let (table, ..) = pending.pop().expect("a lock was requested");
        match session.keep_spanned(answers) {
            Outcome::Failed(error) => self.fail_running(services, id, error),
            Outcome::Done { rows: 0, .. } => {
                let message = format!("could not obtain lock on relation \"{}\"", table.name);
                self.fail_running(services, id, Error::new(sqlstate::LOCK_NOT_AVAILABLE, message));
            }
            _ => self.request_table_lock(services, id, pending),
        }
    }

    /// Ends a LOCK TABLE that holds its locks, or binds it again if its tables have changed meanwhile.
    pub(in crate::driver) fn end_locking(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        let session = &mut self.live[id];
        let catalog = self.catalogs.of(session);
        let Some(running) = &session.running else { return };
        let statement =
            running.statement.clone().filter(|statement| matches!(statement.body, Body::Lock(_)));
        let Some(statement) = statement else { return };
        if is_current(&statement, &catalog) {
            return self.end_running(services, id, Outcome::Done { rows: 0, notices: Vec::new() });
        }
        let (parameters, rebound, values) = (Arc::from([]), running.rebound, Vec::new());
        session.rebinding = Some(PendingStatement {
            rebound,
            values,
            ..PendingStatement::new(statement, parameters, true)
        });
        self.prepare_again(services, id);
    }
}
