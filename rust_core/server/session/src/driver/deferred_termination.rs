//! The end of a session that is committing when it is terminated, or when its connection breaks.
//!
//! As in PostgreSQL, the commit ends first. Otherwise its notifications would be lost, and its effects could appear
//! after the session was reported as ended. The session reads no further message meanwhile.

use phantom_base::{Error, Severity, sqlstate};
use phantom_gateway::{Input, Owner};

use super::cancel::CANCEL_OUTCOME_WAIT_NS;
use super::signals::interruption;
use super::state::Session;
use super::{SessionEvent, SessionId, Sessions, TxnServices};
use crate::pg::{Request, has_unreported_success};

/// The owner of a session's statement, if that has yet to report the outcome of a commit, or is a statement of
/// two-phase commit.
fn committing_owner(session: &Session, services: &TxnServices<'_>) -> Option<Owner> {
    let running = session.running.as_ref()?;
    let owner = Owner::Session(session.id, running.number);
    let is_committing = running.procedure.is_two_phase()
        || running
            .procedure
            .change()
            .is_some_and(|change| change.may_have_committed(running.is_part))
        || running.awaits_commit(services, owner)
        || running.has_committed();
    is_committing.then_some(owner)
}

/// Lets a session end after its commit. Returns false if it has none in progress.
fn defer(sessions: &mut Sessions, services: &mut TxnServices<'_>, id: SessionId) -> bool {
    let session = &mut sessions.live[id];
    let owner = committing_owner(session, services);
    if session.closing || owner.is_none() && !has_unreported_success(&session.pg) {
        return false;
    }
    if session.terminates_at.is_none() {
        let deadline = services.now + CANCEL_OUTCOME_WAIT_NS;
        session.terminates_at = Some(deadline);
        session.pg.stops_reading = true;
        sessions.deadlines.insert((deadline, id));
        // The write may still be running, or waiting for a lock.
        if let Some(owner) = owner {
            services.send(Input::AskToCancel(owner));
        }
    }
    sessions.ready.insert(id);
    true
}

/// Terminates a session, at once unless it is committing.
pub(super) fn request(sessions: &mut Sessions, services: &mut TxnServices<'_>, id: SessionId) {
    if !defer(sessions, services, id) {
        carry_out(sessions, services, id);
    }
}

/// Keeps a session whose connection has closed, if it is committing. Returns whether it did.
pub(super) fn keep_disconnected(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
) -> bool {
    defer(sessions, services, id) && sessions.disconnected.insert(id)
}

/// Stands in for the closed connections of committing sessions: removes the sessions that have ended, and
/// returns the others' events for the control plane.
pub fn serve_disconnected(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
) -> Vec<(SessionId, SessionEvent)> {
    let mut events = Vec::new();
    for id in std::mem::take(&mut sessions.disconnected) {
        if sessions.is_closing(id) {
            sessions.remove(services, id);
        } else {
            events.extend(sessions.next_event(id).map(|event| (id, event)));
            sessions.disconnected.insert(id);
        }
    }
    events
}

/// The error that ends a session.
fn reason(sessions: &Sessions, id: SessionId) -> Error {
    if !sessions.disconnected.contains(&id) {
        return interruption(true);
    }
    Error::new(sqlstate::CONNECTION_FAILURE, "connection to client lost")
        .with_severity(Severity::Fatal)
}

/// Ends a session now, whatever its statement does.
pub(super) fn carry_out(sessions: &mut Sessions, services: &mut TxnServices<'_>, id: SessionId) {
    clear_deadline(sessions, id);
    sessions.cancel(services, id, reason(sessions, id));
}

/// Carries out a deferred termination if the commit has ended, and returns whether it did. Call it after a step of
/// the session, which has then reported the commit, and before its requests begin another statement.
pub(super) fn after_step(
    sessions: &mut Sessions,
    services: &TxnServices<'_>,
    id: SessionId,
) -> bool {
    if committing_owner(&sessions.live[id], services).is_some() {
        // Rows that no client reads must not hold the session up.
        if sessions.disconnected.contains(&id)
            && sessions.live[id].pg.take_out(usize::MAX).is_some()
        {
            sessions.ready.insert(id);
        }
        return false;
    }
    clear_deadline(sessions, id);
    while let Some(request) = sessions.live[id].pg.next_request() {
        if let Request::Notify(notified) = request {
            sessions.publish(id, notified);
        }
    }
    let reason = reason(sessions, id);
    sessions.live[id].cancel(reason);
    true
}

/// Forgets a deferred termination.
pub(super) fn clear_deadline(sessions: &mut Sessions, id: SessionId) {
    if let Some(deadline) = sessions.live[id].terminates_at.take() {
        sessions.deadlines.remove(&(deadline, id));
    }
}
