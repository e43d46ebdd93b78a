//! Internal sessions: those of the control plane and of the Redis protocol's fast path.
//!
//! Such a session has no connection and no login, and does not count as a client session. It runs
//! one call at a time (`crate::caller`), with the privileges of its role. Closing it rolls
//! back its transaction.
//!
//! ```text
//! control  the control plane's commands for its sessions, as CBOR
//! ```

mod control;

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, NumberIndex, Result, sqlstate};
use phantom_catalog::{FIRST_DATABASE, POSTGRES};
use phantom_functions::catalog::view_of;

use super::{Protocol, SessionEvent, SessionId, Sessions, TxnServices, awaits_releases};
use crate::caller::{CallOutcome, Caller};

/// The default statement timeout. An endless wait would hold the statement's locks and block its caller.
const TIMEOUT_MS: u64 = 10_000;
/// The number of output bytes taken at once.
const TAKE_BYTES: usize = 256 << 10;

/// The recipient of a call's result.
#[derive(Clone, Copy, Debug)]
pub enum Recipient {
    /// The control plane, under a token. The session then closes.
    Statement(u64),
    /// The control plane, under a token.
    Control(u64),
    /// A connection, which fetches it with `take_called`.
    Connection,
}

/// The client side of one internal session.
#[derive(Debug, Default)]
struct InternalClient {
    caller: Caller,
    /// Set while a call runs.
    recipient: Option<Recipient>,
    called: Option<CallOutcome>,
}

/// All internal sessions.
#[derive(Default)]
pub(super) struct InternalSessions {
    open: NumberIndex<Box<InternalClient>>,
    /// The control plane's sessions, by the numbers that it has chosen.
    by_handle: Map<u64, SessionId>,
}

impl InternalSessions {
    pub fn len(&self) -> usize {
        self.open.len()
    }
}

/// The output of internal sessions.
#[derive(Debug, Default)]
pub struct InternalOutput {
    /// Events that need a decision.
    pub asked: Vec<(SessionId, SessionEvent)>,
    /// The outcomes of `run_internal`: the token and CBOR.
    pub ended: Vec<(u64, Vec<u8>)>,
    /// The results of the control plane's calls: the token and CBOR.
    pub results: Vec<(u64, Vec<u8>)>,
    /// Sessions with a result for their connection.
    pub called: Vec<SessionId>,
    /// Whether any session has advanced, which may have created other work.
    pub has_moved: bool,
}

impl Sessions {
    /// Opens an internal session in the first database. An empty `role` is the bootstrap superuser.
    pub fn open_internal(&mut self, role: &str, timeout_ms: Option<u64>) -> SessionId {
        let id = self.add(Protocol::Pg, "", 0);
        let catalog = self.snapshot();
        let first = catalog.role_by_oid(POSTGRES).filter(|_| role.is_empty());
        let role = first.map_or(role, |role| role.name.as_str());
        let session = &mut self.live[id];
        session.pg.serve_as(role, &timeout_ms.unwrap_or(TIMEOUT_MS).to_string());
        session.list_role(&self.directory);
        self.own.open.insert(id, Box::default());
        id
    }

    /// Sets the `lock_timeout` of an internal session.
    pub fn limit_lock_waits(&mut self, id: SessionId, timeout: &str) {
        if let Some(session) = self.live.get_mut(id) {
            session.pg.limit_lock_waits(timeout);
        }
    }

    /// Moves a new internal session to another database.
    fn set_internal_database(&mut self, id: SessionId, database: &str) -> Result<()> {
        let Some(oid) = self.snapshot().database_named(database).map(|entry| entry.oid) else {
            let message = format!("database \"{database}\" does not exist");
            return Err(Error::new(sqlstate::INVALID_CATALOG_NAME, message));
        };
        let catalog = self.catalog.in_database(Some(oid).filter(|oid| *oid != FIRST_DATABASE));
        let session = &mut self.live[id];
        session.pg.set_catalog_view(view_of(Arc::new(catalog)));
        session.pg.serve_in(database, oid);
        Ok(())
    }

    /// Closes an internal session. A call in progress gets no result.
    pub fn close_internal(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        if self.own.open.remove(&id).is_some() {
            self.remove(services, id);
        }
    }

    /// Starts a call, whose messages `write` makes.
    ///
    /// # Errors
    /// `08006` if the session has ended or is busy. Nothing was done.
    pub fn call(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        recipient: Recipient,
        write: impl FnOnce(&mut Caller),
    ) -> Result<()> {
        let is_open = !self.is_closing(id);
        let own = self.own.open.get_mut(&id).filter(|own| is_open && own.recipient.is_none());
        let own = own.ok_or_else(has_ended)?;
        write(&mut own.caller);
        own.recipient = Some(recipient);
        self.feed_internal(services, id);
        Ok(())
    }

    /// Takes the result of a connection's call, if it has ended.
    pub fn take_called(&mut self, id: SessionId) -> Option<CallOutcome> {
        self.own.open.get_mut(&id)?.called.take()
    }

    /// Starts a statement as the bootstrap superuser, in a session that ends with it.
    pub fn run_internal(&mut self, services: &mut TxnServices<'_>, token: u64, text: &str) {
        let id = self.open_internal("", None);
        let started =
            self.call(services, id, Recipient::Statement(token), |caller| caller.query(text));
        started.expect("the session is new");
    }

    /// Gives a session as much of its call as it accepts; returns whether that was anything.
    fn feed_internal(&mut self, services: &mut TxnServices<'_>, id: SessionId) -> bool {
        let (Some(own), Some(session)) = (self.own.open.get_mut(&id), self.live.get_mut(id)) else {
            return false;
        };
        if own.caller.unsent().is_empty() {
            return false;
        }
        let taken = session.pg.feed(own.caller.unsent());
        own.caller.mark_sent(taken);
        session.hold_arriving(services.gateway.memory());
        self.advance(services, id);
        taken > 0
    }

    /// Collects the events and results of the internal sessions that have advanced.
    pub fn take_internal_output(&mut self, services: &mut TxnServices<'_>) -> InternalOutput {
        let mut output = InternalOutput::default();
        while self.own.len() > 0 {
            let is_own = |id: &SessionId| self.own.open.contains_key(id);
            let ids: Vec<SessionId> = self.notify.iter().copied().filter(is_own).collect();
            if ids.is_empty() {
                break;
            }
            for id in ids {
                self.serve_internal(services, id, &mut output);
                self.notify.remove(&id);
            }
        }
        output
    }

    fn serve_internal(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        output: &mut InternalOutput,
    ) {
        // Exchange bytes with the session until no input is left.
        let mut called = None;
        loop {
            while let Some(out) = self.take_out(services.gateway, id, TAKE_BYTES) {
                let own = self.own.open.get_mut(&id).expect("the session is open");
                called = own.caller.receive(out.bytes).or(called);
                if out.goes_on {
                    self.go_on(services, id);
                    output.has_moved = true;
                }
            }
            if !self.feed_internal(services, id) {
                break;
            }
            output.has_moved = true;
        }

        // A call ends with its reply, or when the session closes.
        output.asked.extend(self.next_event(id).map(|event| (id, event)));
        let is_closing = self.is_closing(id) && !awaits_releases(self, services.gateway, id);
        let own = self.own.open.get_mut(&id).expect("the session is open");
        let called = called.or_else(|| is_closing.then(|| own.caller.abandon()));
        let Some(called) = called else { return };

        match own.recipient.take() {
            Some(Recipient::Statement(token)) => {
                output.ended.push((token, control::encode_outcome(&called)));
                self.close_internal(services, id);
                output.has_moved = true;
            }
            Some(Recipient::Control(token)) => {
                output.results.push((token, control::encode(&called)));
            }
            Some(Recipient::Connection) => {
                own.called = Some(called);
                output.called.push(id);
            }
            None => {}
        }
    }
}

fn has_ended() -> Error {
    Error::new(sqlstate::CONNECTION_FAILURE, "the internal session has ended")
}
