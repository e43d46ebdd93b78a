//! Gives a nested statement the view of the statement around it (`transaction::views`).

use phantom_base::Error;
use phantom_base::sync::Arc;
use phantom_distsql::Request;
use phantom_leader::is_snapshot_conflict;
use phantom_mvcc::ReadGuard;
use phantom_statement::Prepared;
use phantom_statement::routine::view::outdated;

use crate::driver::state::{PendingStatement, Procedure, Running, Stage};
use crate::driver::transaction::{Renewal, Snapshot, has_stored_table};
use crate::driver::{SessionId, Sessions, TxnServices};
use crate::pg::cursor_step;

/// Opens and closes a session's views before a statement. Returns the statement, unless it must wait for their snapshot.
pub(super) fn enter(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    pending: PendingStatement,
) -> Option<PendingStatement> {
    let session = sessions.live.get_mut(id)?;
    let (open, usage) = session.pg.views();
    if open.is_empty() && session.transaction.is_none() {
        return Some(pending);
    }
    let is_read_committed = session.pg.settings().isolation().is_read_committed();
    let step = cursor_step(&session.pg);
    let transaction = session.transaction(services);
    transaction.update_views(&open, usage);
    transaction.update_listings(step);
    if !(is_read_committed
        && transaction.views.lacks_snapshot()
        && reads_or_waits(&pending.statement))
    {
        return Some(pending);
    }

    session.timing.begin(services.now, &pending.statement.text);
    let procedure = Procedure::ViewSnapshot(Box::new(pending), sessions.snapshot());
    sessions.run_next(
        services,
        id,
        Running { procedure, ..Running::new(None, Arc::from([]), true) },
    );
    let strict_in = sessions.live[id].pg.settings().strict_order_in();
    sessions.live[id].submit_job(services, Request::Snapshot { strict_in }, Stage::Submitted);
    None
}

/// Whether a statement could reveal that a snapshot was taken after it, and not before.
fn reads_or_waits(statement: &Prepared) -> bool {
    statement.query().is_none_or(|planned| {
        has_stored_table(planned)
            || planned.has_internal_requests
            || planned.query.pauses_for_effects()
    })
}

/// Starts the statement that has waited for the snapshot of its views.
pub(super) fn on_snapshot(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    reading: ReadGuard,
) {
    let Some(running) = sessions.live.running_mut(id) else {
        return;
    };
    running.stage = Stage::Local;
    let Procedure::ViewSnapshot(pending, catalog) = running.procedure.take() else {
        unreachable!("no statement waits for the snapshot of a view")
    };
    if let Some(error) = running.cancelled.take() {
        return sessions.fail_running(services, id, error);
    }
    sessions.live[id].transaction(services).views.set_snapshot(&Snapshot { reading, catalog });
    sessions.begin(services, id, *pending);
}

/// Gives the running query's view a new timestamp, if `error` reports a change since the present one.
/// Everything that has read at the view then runs again. Returns whether the error was handled.
pub(super) fn renew_for(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    error: &Error,
) -> bool {
    let Some(running) = sessions.live.running_mut(id) else {
        return false;
    };
    let is_outdated = running.view_snapshot().is_some() && is_snapshot_conflict(error);
    let Some(statement) = running.statement.clone().filter(|_| is_outdated) else { return false };
    running.stage = Stage::Local;
    let pending = running.take_pending(statement);
    if let Some(reason) = running.cancelled.take() {
        sessions.fail_running(services, id, reason);
        return true;
    }
    match sessions.live[id].transaction(services).views.renew(pending.statement.takes_locks()) {
        Renewal::Query => sessions.begin(services, id, pending),
        Renewal::Statement => sessions.fail_running(services, id, outdated(error.clone())),
        Renewal::Refused => sessions.fail_running(services, id, error.clone()),
    }
    true
}
