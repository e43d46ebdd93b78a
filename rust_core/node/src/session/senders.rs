//! The replication connections for which the control plane may hold slots.
//!
//! When such a session's command or stream is cancelled, the control plane gets an `interrupt` request, which it
//! does not answer. When the session ends, the control plane gets a `release` request, and answers once the slots are free.
//! The request carries the status updates that have arrived since the stream's last request.

use minicbor::bytes::ByteVec;
use phantom_base::Map;
use phantom_wire::pg::take_status_updates;

use super::decisions::WRITES;
use super::state::Session;
use super::{SessionEvent, SessionId};

/// The sessions of a front that have sent a replication command, until their slots are released.
#[derive(Default)]
pub(crate) struct Senders {
    /// For a session that has ended, the value is the id of its `release` request.
    sessions: Map<SessionId, Option<u64>>,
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

    /// Reports a cancellation, if the session may run a command or a stream. That uses up an event id.
    pub(super) fn on_cancelled(&mut self, id: SessionId, next_event: &mut u64) {
        if self.contains(id) {
            let event = SessionEvent { id: *next_event, kind: "interrupt", body: Vec::new() };
            *next_event += 1;
            self.requests.push((id, event));
        }
    }

    /// Requests the release of an ended session's slots, if it may hold any. That uses up an event id.
    pub(super) fn on_session_closed(&mut self, session: &mut Session, next_event: &mut u64) {
        let Some(request) = self.sessions.get_mut(&session.id) else { return };
        let updates = take_status_updates(&mut session.pg);
        let updates: Vec<_> = updates.into_iter().map(ByteVec::from).collect();
        let mut body = Vec::new();
        minicbor::encode(updates, &mut body).expect(WRITES);

        let event = SessionEvent { id: *next_event, kind: "release", body };
        *next_event += 1;
        *request = Some(event.id);
        // An interruption would end the stream before the control plane has seen these updates.
        self.requests.retain(|(id, _)| *id != session.id);
        self.requests.push((session.id, event));
    }

    /// Forgets a session if `event` is its `release` request, which the control plane has answered.
    pub(super) fn on_answer(&mut self, id: SessionId, event: u64) {
        if self.sessions.get(&id) == Some(&Some(event)) {
            self.sessions.remove(&id);
        }
    }

    /// Takes the requests for the control plane.
    pub(crate) fn take_requests(&mut self) -> Vec<(SessionId, SessionEvent)> {
        std::mem::take(&mut self.requests)
    }
}
