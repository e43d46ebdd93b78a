//! The interface between connections and their sessions: opening, input, output, events and closing.

use phantom_base::sync::Arc;
use phantom_base::{Error, Severity, sqlstate};
use phantom_functions::catalog::view_of;
use phantom_gateway::Gateway;
use phantom_pg_catalog::{Transport, Usage};

use super::directory::DirectoryEntry;
use super::roles::logins::PendingLogin;
use super::signals::pid_of;
use super::state::Session;
use super::{Protocol, SessionEvent, SessionId, SessionOut, Sessions, TxnServices};
use crate::pg::{Admission, Identity, PgSession};

impl Sessions {
    /// Opens a session for a client at address `from`. `secret` authenticates cancel requests.
    ///
    /// # Errors
    /// `53300` beyond the limit.
    pub fn open(
        &mut self,
        protocol: Protocol,
        from: &str,
        secret: u32,
    ) -> Result<SessionId, Error> {
        if !self.directory.admit_client(self.limit) {
            let message = "sorry, too many clients already";
            return Err(
                Error::new(sqlstate::TOO_MANY_CONNECTIONS, message).with_severity(Severity::Fatal)
            );
        }
        Ok(self.add(protocol, from, secret))
    }

    /// Allocates an id and a pid, and adds a session with them.
    pub(super) fn add(&mut self, protocol: Protocol, from: &str, secret: u32) -> SessionId {
        // Slots wrap around, so skip pids that long-lived sessions still use.
        while self.live.id_of_pid(pid_of(self.node, self.next)).is_some() {
            self.front.take(&mut self.next);
        }
        let id = self.front.take(&mut self.next);
        let pid = pid_of(self.node, id);
        self.directory.by_pid.lock().insert(pid, DirectoryEntry { id, role: None, claim: None });
        let mut session = Session::new(id, protocol, from, Identity { pid, secret });
        session.pg.set_catalog_view(view_of(Arc::new(self.catalog.clone())));
        session.pg.keep_temporary_in(self.temporary.schema_of(id).into());
        session.pg.show_sessions_max(self.limit);
        self.live.insert(session);
        id
    }

    /// Sets the rules under which a session's client is authenticated.
    pub fn admit(&mut self, id: SessionId, admission: Admission, transport: Transport) {
        if let Some(session) = self.live.get_mut(id) {
            session.pg.admit(admission);
            session.transport = transport;
        }
    }

    /// Processes bytes from a client. Returns how many were consumed.
    pub fn feed(&mut self, services: &mut TxnServices<'_>, id: SessionId, bytes: &[u8]) -> usize {
        let Some(session) = self.live.get_mut(id) else { return bytes.len() };
        if let Some(end) = session.idle_until.take() {
            self.deadlines.remove(&(end, id));
        }
        session.began.get_or_insert(services.wall_us);
        let taken = session.pg.feed(bytes);
        session.leaves_input = taken < bytes.len();
        session.hold_arriving(services.gateway.memory());
        self.advance(services, id);
        taken
    }

    /// Takes up to `max` bytes of output for the client.
    pub fn take_out(&mut self, gateway: &Gateway, id: SessionId, max: usize) -> Option<SessionOut> {
        let Session { pg, withheld, is_flooded, .. } = self.live.get_mut(id)?;
        withheld.take(gateway, pg.identity().pid, || {
            Some(SessionOut { bytes: pg.take_out(max)?, goes_on: std::mem::take(is_flooded) })
        })
    }

    /// Resumes a session that had paused because its output buffer was full.
    pub fn go_on(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        self.advance(services, id);
    }

    /// Whether a connection is to be closed once its output is sent.
    pub fn is_closing(&self, id: SessionId) -> bool {
        self.live.get(id).is_none_or(|session| session.closing)
    }

    /// The state of a session's protocol.
    pub fn protocol(&self, id: SessionId) -> Option<&PgSession> {
        self.live.get(id).map(|session| &session.pg)
    }

    /// Takes a session's pending event for the control plane.
    pub fn next_event(&mut self, id: SessionId) -> Option<SessionEvent> {
        self.live.get_mut(id)?.event.take()
    }

    /// Takes the sessions that have advanced since the last call and need their connection's
    /// attention.
    pub fn take_notified(&mut self) -> Vec<SessionId> {
        let mut advanced = std::mem::take(&mut self.notify);
        advanced.retain(|id| self.live.get(*id).is_some_and(Session::needs_attention));
        advanced.into_iter().collect()
    }

    /// Closes a client's session: stops its statement, rolls back its transaction and releases its locks.
    /// A commit in progress ends first.
    pub fn close(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        if self.live.get(id).is_some() {
            self.directory.client_left();
            if !super::deferred_termination::keep_disconnected(self, services, id) {
                self.remove(services, id);
            }
        }
    }

    /// Closes a session of any kind.
    pub(super) fn remove(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        if let Some(session) = self.live.get_mut(id) {
            session.timing.fail(sqlstate::CONNECTION_FAILURE);
        }
        end_session(self, services, id);
        if let Some(mut session) = self.live.remove(id) {
            let pending_login = session.pending_login.as_ref().and_then(PendingLogin::waits_until);
            let transaction_deadline = session.transaction_deadline.map(|deadline| deadline.at);
            for end in
                session.idle_until.into_iter().chain(pending_login).chain(transaction_deadline)
            {
                self.deadlines.remove(&(end, id));
            }

            // Add the session's counters to the front's totals, which outlive it.
            session.pg.give_up();
            self.metrics.tally.follow(&mut session.pg, &mut session.counted);
            if let Some(database) = self.snapshot().database_named(session.pg.database())
                && !session.pg.role().is_empty()
            {
                *self.usage.entry(database.oid).or_default() +=
                    Usage { open: 0, ..session.pg.usage() };
            }
        }
        self.ready.remove(&id);
        self.notify.remove(&id);
        self.listeners.set(id, false);
    }
}

/// Ends a session, unless it has ended: stops its statement, rolls back its transaction, and gives up its
/// locks, its temporary schema and its replication slots. This cannot wait until the connection closes, since
/// a client may never read the last output.
pub(super) fn end_session(sessions: &mut Sessions, services: &mut TxnServices<'_>, id: SessionId) {
    if sessions.live.get(id).is_none_or(|session| session.closing) {
        return;
    }
    sessions.stop(services, id);
    super::deferred_termination::clear_deadline(sessions, id);
    let session = &mut sessions.live[id];
    session.closing = true;
    session.roll_back(services, &sessions.catalog);
    sessions.temporary.adopt_locks(session, services.now);
    session.leave_locks(services);
    sessions.temporary.on_session_closed(session);
    sessions.senders.on_session_closed(id, &mut sessions.next_event);
    sessions.directory.by_pid.lock().remove(&session.pg.identity().pid);
    super::terminations::on_session_closed(sessions, services.gateway, id);
}
