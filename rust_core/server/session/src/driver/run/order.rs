//! Real-time order across shards for writes without a snapshot (`phantom.strict_order`).
//!
//! The first write of a transaction waits for a strict snapshot, and discards it. That advances this node's clock,
//! which its requests carry, beyond every acknowledged commit.

use phantom_base::sync::Arc;
use phantom_distsql::Request;

use crate::driver::state::{PendingStatement, Procedure, Running, Session, Stage};
use crate::driver::{SessionId, Sessions, TxnServices};

/// Whether a statement must wait for a clock round.
pub(super) fn lacks_round(
    session: &Session,
    services: &TxnServices<'_>,
    pending: &PendingStatement,
) -> bool {
    let settings = session.pg.settings();
    settings.strict_order_in().is_some()
        && (settings.isolation().is_read_committed() || !pending.is_part)
        && services.leaders.has_shards()
        && pending.statement.is_write()
        && pending.resumes.is_none()
        && !pending.is_ordered
        && !session.transaction.as_ref().is_some_and(|transaction| transaction.is_ordered)
}

/// Requests the clock round, and holds the statement back until it ends.
pub(super) fn await_round(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    pending: PendingStatement,
) {
    sessions.live[id].timing.begin(services.now, &pending.statement.text);
    let running = Running::new(None, Arc::from([]), pending.is_part);
    sessions.run_next(
        services,
        id,
        Running { procedure: Procedure::ClockRound(Box::new(pending)), ..running },
    );
    let strict_in = sessions.live[id].pg.settings().strict_order_in();
    sessions.live[id].submit_job(services, Request::Snapshot { strict_in }, Stage::Submitted);
}

/// Starts the statement that has waited for the clock round.
pub(super) fn on_round(sessions: &mut Sessions, services: &mut TxnServices<'_>, id: SessionId) {
    let running = sessions.live.running_mut(id).expect("a statement is running");
    running.stage = Stage::Local;
    let Procedure::ClockRound(pending) = running.procedure.take() else {
        unreachable!("the caller matched the procedure")
    };
    if let Some(error) = running.cancelled.take() {
        return sessions.fail_running(services, id, error);
    }
    if pending.is_part {
        sessions.live[id].transaction(services).is_ordered = true;
    }
    sessions.begin(services, id, PendingStatement { is_ordered: true, ..*pending });
}
