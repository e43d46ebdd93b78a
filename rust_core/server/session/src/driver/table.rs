//! The open sessions of a front, by id and by pid.
//!
//! Use `get` for an id that comes with a message, since its session may have closed meanwhile. A session
//! never closes while one of its own requests is handled, so those handlers index the table.

use std::ops::{Index, IndexMut};

use phantom_base::{Map, NumberIndex};

use super::SessionId;
use super::state::{Running, Session};

/// The open sessions of a front.
#[derive(Default)]
pub(super) struct SessionTable {
    by_id: NumberIndex<Box<Session>>,
    by_pid: Map<u32, SessionId>,
}

impl SessionTable {
    pub fn insert(&mut self, session: Session) {
        self.by_pid.insert(session.pg.identity().pid, session.id);
        self.by_id.insert(session.id, Box::new(session));
    }

    pub fn remove(&mut self, id: SessionId) -> Option<Box<Session>> {
        let session = self.by_id.remove(&id)?;
        self.by_pid.remove(&session.pg.identity().pid);
        Some(session)
    }

    pub fn get(&self, id: SessionId) -> Option<&Session> {
        self.by_id.get(&id).map(Box::as_ref)
    }

    pub fn get_mut(&mut self, id: SessionId) -> Option<&mut Session> {
        self.by_id.get_mut(&id).map(Box::as_mut)
    }

    pub fn id_of_pid(&self, pid: u32) -> Option<SessionId> {
        self.by_pid.get(&pid).copied()
    }

    /// The running statement of a session, if the session is open and has one.
    pub fn running(&self, id: SessionId) -> Option<&Running> {
        self.get(id)?.running.as_ref()
    }

    pub fn running_mut(&mut self, id: SessionId) -> Option<&mut Running> {
        self.get_mut(id)?.running.as_mut()
    }

    pub fn values(&self) -> impl Iterator<Item = &Session> {
        self.by_id.values().map(Box::as_ref)
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut Session> {
        self.by_id.values_mut().map(Box::as_mut)
    }
}

impl Index<SessionId> for SessionTable {
    type Output = Session;

    #[track_caller]
    fn index(&self, id: SessionId) -> &Session {
        self.get(id).expect("the session is open")
    }
}

impl IndexMut<SessionId> for SessionTable {
    #[track_caller]
    fn index_mut(&mut self, id: SessionId) -> &mut Session {
        self.get_mut(id).expect("the session is open")
    }
}
