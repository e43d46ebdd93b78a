//! Idempotency keys. A transaction that writes under a key also writes a row for the key, in the same commit.
//!
//! - The key's row is written first: before any write, and before any read of rows in a transaction block. A
//!   repeated transaction therefore sees no effects of the first run, neither in its reads nor in
//!   `RETURNING`.
//! - The rest follows from ordinary row semantics. Two transactions with one key wait for each other, and the
//!   second fails with PH010 if the first committed. A commit whose leader was lost is either visible to the
//!   next leader or never happens.
//! - A transaction that writes nothing else leaves the key unused.

use phantom_base::sync::Arc;
use phantom_catalog::NO_COLOCATION;
use phantom_leader::catalog::Catalog;
use phantom_leader::work::{Expected, RowPut, UncommittedResult, Work};
use phantom_mvcc::key::{RelationId, set_of_group};
use phantom_statement::Body;
use phantom_types::{Datum, codec};

use crate::driver::state::{PendingStatement, Procedure, Running, Session, Stage};
use crate::driver::{SessionId, Sessions, TxnServices};
use crate::pg::Outcome;

/// The encoded key columns of an idempotency key's row.
fn columns_of(key: &str) -> Vec<u8> {
    let mut columns = Vec::new();
    codec::key::encode_column(&Datum::text(key), &mut columns);
    columns
}

impl Session {
    /// Whether a statement must wait until its transaction has taken the session's idempotency key.
    pub(in crate::driver) fn lacks_key(
        &self,
        catalog: &Catalog,
        pending: &PendingStatement,
    ) -> bool {
        let settings = self.pg.settings();
        let Some(key) = settings.idempotency_key() else { return false };
        let looks_at_rows = match &pending.statement.body {
            Body::Query(planned) if planned.query.is_write() => true,
            Body::Query(planned) => {
                let has_rows = planned.tables.iter().any(|table| table.colocation != NO_COLOCATION);
                has_rows && self.pg.is_in_block()
            }
            Body::Schema(_) => true,
            _ => false,
        };
        let has_key = || {
            let group = catalog.lock_group(settings.other_database());
            let key = RelationId::outcomes(set_of_group(group)).key(&columns_of(key));
            self.transaction.as_ref().is_some_and(|transaction| transaction.has_written_at(&key))
        };
        looks_at_rows && pending.is_part && !settings.is_read_only() && !has_key()
    }
}

impl Sessions {
    /// Writes the transaction's idempotency key at the leader, and holds a statement back until that is done.
    pub(in crate::driver) fn take_key(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        pending: PendingStatement,
    ) {
        let session = &mut self.live[id];
        session.timing.begin(services.now, &pending.statement.text);
        let key = session.pg.settings().idempotency_key().expect("the key is set");
        let group = self.catalog.lock_group(session.pg.settings().other_database());
        let RelationId { set, number } = RelationId::outcomes(set_of_group(group));
        let put = RowPut {
            relation: u64::from(set) << 32 | u64::from(number),
            key: columns_of(key),
            value: Some(Vec::new()),
            expected: Expected::Unused,
        };
        let running = Running::new(None, Arc::from([]), true);
        let procedure = Procedure::IdempotencyKey(Box::new(pending));
        self.run_next(services, id, Running { procedure, ..running });
        self.send_work(services, id, group, Work::WriteRows(vec![put]));
    }

    /// Starts the statement that waited for its transaction's idempotency key.
    pub(in crate::driver) fn key_taken(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        result: UncommittedResult,
    ) {
        let session = &mut self.live[id];
        let running = session.running.as_mut().expect("a statement is running");
        running.stage = Stage::Local;
        let Procedure::IdempotencyKey(pending) = running.procedure.take() else {
            unreachable!("a key check is pending")
        };
        match session.keep_writes(result) {
            Outcome::Failed(error) => self.fail_running(services, id, error),
            _ => self.begin(services, id, *pending),
        }
    }
}
