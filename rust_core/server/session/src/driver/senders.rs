//! The replication connections for which the control plane may hold slots.
//!
//! When such a session's command or stream is cancelled, the control plane gets an `interrupt` request, which it
//! does not answer. The request carries the status updates that have arrived since the stream's last request.
//! When the session ends, a `release` request follows, which the control plane answers once the slots are free.

use phantom_base::cbor::named::Bytes;
use phantom_base::{Map, Nanos, Set};

use super::decisions::RequestBody;
use super::state::Session;
use super::{SessionEvent, SessionId};
use crate::pg::take_status_updates;

/// The ids of a session's requests.
#[derive(Default)]
struct Sender {
    /// Its latest command that creates or drops a slot.
    slot_change: Option<u64>,
    /// The latest such command that was cancelled, with the end of the wait for its result.
    cancelled: Option<(u64, Nanos)>,
    /// Its `release` request, once it has ended.
    release: Option<u64>,
}

/// The sessions of a front that have sent a replication command, until their slots are released.
#[derive(Default)]
pub struct Senders {
    sessions: Map<SessionId, Sender>,
    requests: Vec<(SessionId, SessionEvent)>,
}

impl Senders {
    /// Records that a session sends a command to the control plane.
    pub(super) fn add(&mut self, id: SessionId) {
        self.sessions.entry(id).or_default();
    }

    /// Whether a session may hold a slot.
    pub(super) fn contains(&self, id: SessionId) -> bool {
        self.sessions.contains_key(&id)
    }

    /// Records that an event is a command which creates or drops a slot.
    pub(super) fn note_slot_change(&mut self, id: SessionId, event: u64) {
        self.sessions.entry(id).or_default().slot_change = Some(event);
    }

    /// Whether the control plane runs a command that creates or drops a slot for a session. Only the control
    /// plane knows whether the command can still be cancelled.
    pub(super) fn changes_slot(&self, session: &Session) -> bool {
        let change = self.sessions.get(&session.id).and_then(|sender| sender.slot_change);
        change.is_some() && change == session.asked && session.event.is_none()
    }

    /// Limits the wait for the result of such a command, which was cancelled. A repeated request does not extend it.
    pub(super) fn limit_wait(
        &mut self,
        id: SessionId,
        until: Nanos,
        deadlines: &mut Set<(Nanos, SessionId)>,
    ) {
        let Some(Sender { slot_change: Some(command), cancelled, .. }) = self.sessions.get_mut(&id)
        else {
            return;
        };
        if cancelled.is_some_and(|(former, _)| former == *command) {
            return;
        }
        if let Some((_, former)) = cancelled.replace((*command, until)) {
            deadlines.remove(&(former, id));
        }
        deadlines.insert((until, id));
    }

    /// The command whose wait ends at a deadline, if any. It may have been answered since.
    pub(super) fn take_overdue(&mut self, id: SessionId, deadline: Nanos) -> Option<u64> {
        let cancelled = &mut self.sessions.get_mut(&id)?.cancelled;
        cancelled.take_if(|(_, until)| *until == deadline).map(|(command, _)| command)
    }

    /// Reports a cancellation, if the session may run a command or a stream. That uses up an event id.
    pub(super) fn interrupt(&mut self, session: &mut Session, next_event: &mut u64) {
        if self.sessions.get(&session.id).is_none_or(|sender| sender.release.is_some()) {
            return;
        }
        let updates = take_status_updates(&mut session.pg);
        let status_updates = updates.into_iter().map(Bytes).collect();
        let body = RequestBody::Interrupt { status_updates }.encode();
        self.requests.push((session.id, SessionEvent { id: *next_event, kind: "interrupt", body }));
        *next_event += 1;
    }

    /// Requests the release of an ended session's slots, if it may hold any. That uses up an event id.
    pub(super) fn on_session_closed(&mut self, id: SessionId, next_event: &mut u64) {
        let Some(sender) = self.sessions.get_mut(&id) else { return };
        sender.release = Some(*next_event);
        self.requests
            .push((id, SessionEvent { id: *next_event, kind: "release", body: Vec::new() }));
        *next_event += 1;
    }

    /// Forgets a session if `event` is its `release` request, which the control plane has answered.
    pub(super) fn on_answer(&mut self, id: SessionId, event: u64) {
        if self.sessions.get(&id).is_some_and(|sender| sender.release == Some(event)) {
            self.sessions.remove(&id);
        }
    }

    /// Takes the requests for the control plane.
    pub fn take_requests(&mut self) -> Vec<(SessionId, SessionEvent)> {
        std::mem::take(&mut self.requests)
    }
}
