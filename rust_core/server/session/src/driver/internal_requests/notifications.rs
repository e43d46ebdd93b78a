//! Passes the notifications of committed transactions to the sessions of this node that listen, and
//! queues them for the other nodes (`core/effects/notifications.rs`).

use phantom_base::Set;
use phantom_base::sync::Arc;

use crate::driver::directory::FrontMessage;
use crate::driver::{SessionId, Sessions};
use crate::pg::Notified;

/// The sessions that listen on some channel, and the notifications for other nodes.
#[derive(Default)]
pub struct Listeners {
    sessions: Set<SessionId>,
    outgoing: Vec<Arc<Notified>>,
}

impl Listeners {
    /// Records whether a session listens on any channel.
    pub fn set(&mut self, id: SessionId, listens: bool) {
        if listens {
            self.sessions.insert(id);
        } else {
            self.sessions.remove(&id);
        }
    }

    /// Whether notifications wait to be sent to other nodes.
    pub fn has_outgoing(&self) -> bool {
        !self.outgoing.is_empty()
    }
}

impl Sessions {
    /// Publishes a session's notifications to all other sessions. The sender has already kept its own copy.
    pub(in crate::driver) fn publish(&mut self, from: SessionId, notified: Arc<Notified>) {
        self.deliver(&notified, Some(from));
        self.listeners.outgoing.push(notified);
    }

    /// Passes notifications to the sessions of all fronts that listen, except their sender.
    pub fn deliver(&mut self, notified: &Arc<Notified>, from: Option<SessionId>) {
        if self.directory.fronts() == 1 {
            return self.deliver_here(notified, from);
        }
        self.directory.post_to_all(|| FrontMessage::Notified(Arc::clone(notified), from));
    }

    pub(in crate::driver) fn deliver_here(&mut self, notified: &Notified, from: Option<SessionId>) {
        for id in self.listeners.sessions.iter().filter(|id| Some(**id) != from) {
            if self.live.get_mut(*id).is_some_and(|session| session.pg.receive(notified)) {
                self.ready.insert(*id);
            }
        }
    }

    /// Warns the sessions of all fronts that listen that notifications were lost.
    pub fn miss_notifications(&mut self) {
        if self.directory.fronts() == 1 {
            return self.warn_listeners();
        }
        self.directory.post_to_all(|| FrontMessage::Missed);
    }

    pub(in crate::driver) fn warn_listeners(&mut self) {
        for id in &self.listeners.sessions {
            if let Some(session) = self.live.get_mut(*id) {
                session.pg.miss_notifications();
                self.ready.insert(*id);
            }
        }
    }

    /// Takes the notifications to send to the other nodes.
    pub fn take_notifications(&mut self) -> Vec<Arc<Notified>> {
        std::mem::take(&mut self.listeners.outgoing)
    }
}
