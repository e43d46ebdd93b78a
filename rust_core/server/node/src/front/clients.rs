//! The calls with which connections open, feed and close their sessions.

use phantom_base::{Error, Random};
use phantom_session::pg::{Admission, Identity, PgSession};
use phantom_session::{Protocol, SessionEvent, SessionId, SessionOut, awaits_releases};

use super::Front;

impl Front<'_> {
    /// Opens a session of the given protocol for a client at address `from`.
    ///
    /// # Errors
    /// `53300` beyond the limit, `57P03` while the node lacks the catalog and so the roles.
    pub fn open_session(&mut self, protocol: Protocol, from: &str) -> Result<SessionId, Error> {
        if self.host.is_installing_catalog() {
            let message = "the node is installing a snapshot of the catalog";
            let error = Error::new(phantom_base::sqlstate::CANNOT_CONNECT_NOW, message);
            return Err(
                error.with_hint("Connect to another node, or wait until this one is ready.")
            );
        }
        let secret = (self.state.resources.random.next_u64() >> 32) as u32;
        self.state.sessions.open(protocol, from, secret)
    }

    /// Restricts the roles that a new session may log in as; without this call there is no
    /// restriction.
    pub fn admit_to_session(
        &mut self,
        id: SessionId,
        admission: Admission,
        transport: phantom_pg_catalog::Transport,
    ) {
        self.state.sessions.admit(id, admission, transport);
    }

    /// Starts processing a client's bytes, and returns how many were consumed. The next `poll`
    /// sends the work of all clients to the groups together.
    pub fn feed_session(&mut self, id: SessionId, bytes: &[u8]) -> usize {
        // The node may have slept, and a statement without tables reads the clock at once.
        self.host.cluster().clock_now();
        let (sessions, mut services) = self.split(self.now());
        sessions.feed(&mut services, id, bytes)
    }

    /// Bytes for a client.
    pub fn take_session_out(&mut self, id: SessionId, max: usize) -> Option<SessionOut> {
        let out = self.state.sessions.take_out(&self.state.gateway, id, max)?;
        if out.goes_on {
            let (sessions, mut services) = self.split(self.now());
            sessions.go_on(&mut services, id);
        }
        Some(out)
    }

    /// Whether a session's connection must stay open until other nodes have released its locks.
    pub fn session_awaits_releases(&self, id: SessionId) -> bool {
        awaits_releases(&self.state.sessions, &self.state.gateway, id)
    }

    /// Whether a connection is to be closed once its output is sent.
    pub fn session_is_closing(&self, id: SessionId) -> bool {
        self.state.sessions.is_closing(id)
    }

    /// Whether a bad message has ended a session.
    pub fn session_has_refused_input(&self, id: SessionId) -> bool {
        self.state.sessions.protocol(id).is_some_and(|pg| pg.has_refused_input)
    }

    /// Whether a session's client has not authenticated yet.
    pub fn session_is_starting(&self, id: SessionId) -> bool {
        self.state.sessions.protocol(id).is_some_and(PgSession::is_starting)
    }

    /// Takes the next event of a session that needs a decision.
    pub fn next_session_event(&mut self, id: SessionId) -> Option<SessionEvent> {
        self.state.sessions.next_event(id)
    }

    /// Ends a session with 57P01 if it is in no transaction, or if the grace period is over.
    pub fn drain_session(&mut self, id: SessionId, is_grace_over: bool) {
        let (sessions, mut services) = self.split(self.now());
        sessions.drain(&mut services, id, is_grace_over);
    }

    /// Ends the running statement of a session of this node, if the secret is right.
    pub fn cancel_by_key(&mut self, pid: u32, secret: u32) {
        self.state.sessions.signals.post_cancel(Identity { pid, secret });
    }

    /// Closes a session and drops its running work.
    pub fn close_session(&mut self, id: SessionId) {
        let (sessions, mut services) = self.split(self.now());
        sessions.close(&mut services, id);
    }
}
