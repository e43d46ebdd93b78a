//! Internal requests that a session completes before its statement runs, such as advisory lock calls. They
//! run one at a time, at the leader that has the session's locks, and the statement then uses their results.
//!
//! A session with advisory locks runs a statement only after a leader has confirmed the locks (`Held`). A
//! statement that would run on this node alone asks the leader first.
//!
//! ```text
//! locks          a session's advisory locks and their counts
//! activity       `pg_stat_activity`, `pg_locks`, and signals between sessions
//! tables         LOCK TABLE
//! messages       `pg_logical_emit_message`
//! role_holds     `phantom.hold_role`
//! notifications  LISTEN and NOTIFY
//! keys           idempotency keys, which a transaction takes before it reads rows
//! ```

pub mod activity;
mod keys;
pub mod locks;
pub mod messages;
pub mod notifications;
mod role_holds;
pub mod tables;

use phantom_base::sync::Arc;
use phantom_base::{Error, Nanos, Severity, sqlstate};
use phantom_catalog::NO_COLOCATION;
use phantom_leader::work::UncommittedResult;
use phantom_statement::internal_requests::InternalRequest;
use phantom_statement::{Body, Prepared};
use phantom_types::{Datum, FIRST_USER_OID};

use super::state::{Procedure, Running, Session, Stage};
use super::{SessionId, Sessions, TxnServices, terminations};

/// The internal requests of a running statement.
pub struct InternalRequests {
    /// The requests in order; `None` is a call with a NULL argument.
    all: Vec<Option<InternalRequest>>,
    /// The results of the requests completed so far.
    pub values: Vec<Datum>,
    /// Whether a leader's reply has confirmed the session's locks.
    are_locks_confirmed: bool,
    /// The listing of locks, if the statement needs one.
    pub lock_listing: Option<Vec<(Vec<u8>, u64)>>,
}

impl Running {
    /// The internal request that is next or in progress, unless it is a call with a NULL argument.
    pub(super) fn internal_request(&self) -> Option<&InternalRequest> {
        let requests = self.procedure.internal_requests()?;
        requests.all.get(requests.values.len())?.as_ref()
    }

    /// Whether its internal request writes or locks a system row.
    pub(super) fn writes_system_row(&self) -> bool {
        matches!(
            self.internal_request(),
            Some(InternalRequest::Emit(_) | InternalRequest::HoldRole(_))
        )
    }

    /// The wait of an internal request, as the wait event type and name of `pg_stat_activity`.
    pub(super) fn internal_wait(&self) -> Option<(&'static str, &'static str)> {
        match (self.internal_request()?, &self.stage) {
            (InternalRequest::Sleep(_), _) => Some(("Timeout", "PgSleep")),
            (InternalRequest::Terminate { .. }, _) => Some(("IPC", "BackendTermination")),
            (_, Stage::InternalRequest) => Some(("Lock", "advisory")),
            _ => None,
        }
    }

    /// Whether an outstanding request may change session-level locks, so that abandoning it leaves their
    /// state unknown.
    pub(super) fn may_change_session_locks(&self) -> bool {
        matches!(self.stage, Stage::InternalRequest)
            && self.internal_request().is_some_and(|request| {
                !matches!(request, InternalRequest::Lock { is_transaction_level: true, .. })
            })
    }
}

impl Session {
    /// Whether a statement needs internal requests before it runs.
    pub(super) fn has_internal_requests(&self, statement: &Prepared) -> bool {
        let has_locks = self.held().is_some();
        let is_local = |statement: &Prepared| {
            let tables = statement.query().map(|planned| &planned.tables);
            tables
                .is_some_and(|tables| tables.iter().all(|table| table.colocation == NO_COLOCATION))
        };
        statement.has_internal_requests() || has_locks && is_local(statement)
    }

    /// Sends a warning to the session's client. The statement continues.
    pub(super) fn warn(&mut self, message: String) {
        let warning = Error::new(sqlstate::WARNING, message).with_severity(Severity::Warning);
        self.pg.notices(&[warning]);
    }
}

impl Sessions {
    /// Starts the internal requests of the running statement. `values` holds the results of those that were
    /// completed before a schema change made it bind again.
    pub(super) fn begin_internal_requests(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        values: Vec<Datum>,
    ) {
        let session = &mut self.live[id];
        let eval = session.pg.eval();
        let running = session.running.as_mut().expect("a statement is running");
        let statement = running.statement.as_ref().expect("a statement is bound");
        match statement.internal_requests(&running.parameters, &eval) {
            Ok(all) => {
                running.procedure = Procedure::InternalRequests(Box::new(InternalRequests {
                    all,
                    values,
                    are_locks_confirmed: false,
                    lock_listing: None,
                }));
                self.go_on_internal_requests(services, id);
            }
            Err(error) => self.fail_running(services, id, error),
        }
    }

    /// Completes requests locally until one must wait. Runs the statement when none is left.
    pub(super) fn go_on_internal_requests(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
    ) {
        loop {
            let session = &mut self.live[id];
            let has_locks = session.held().is_some();
            let running = session.running.as_mut().expect("a statement is running");
            let internal_requests =
                running.procedure.internal_requests_mut().expect("requests are pending");
            let Some(next) = internal_requests.all.get(internal_requests.values.len()).cloned()
            else {
                let statement = running.statement.as_ref().expect("a statement is bound");
                if has_locks && !internal_requests.are_locks_confirmed {
                    session.ask_for_locks(services, &self.catalog);
                } else if internal_requests.lock_listing.is_none() && statement.asks_for_locks() {
                    session.request_lock_listing(services);
                } else {
                    self.run_after_internal_requests(services, id);
                }
                return;
            };
            let value = match next {
                None => Some(Datum::Null),
                Some(InternalRequest::Emit(message)) => {
                    return messages::emit(self, services, id, &message);
                }
                // A built-in role cannot be dropped.
                Some(InternalRequest::HoldRole(role)) if role >= FIRST_USER_OID => {
                    return role_holds::hold(self, services, id, role);
                }
                Some(InternalRequest::Sleep(us)) if us > 0 => {
                    let until = services.now.saturating_add(us.saturating_mul(1_000));
                    return self.sleep_until(id, until);
                }
                Some(InternalRequest::Terminate { pid, timeout_ms }) => {
                    terminations::begin(self, services, id, pid, timeout_ms)
                }
                Some(internal_request @ InternalRequest::Sleep(_)) => {
                    Some(internal_request.value(true))
                }
                Some(internal_request) => {
                    session.run_internal_request(services, &self.catalog, &internal_request)
                }
            };
            let running = self.live.running_mut(id);
            let internal_requests =
                running.and_then(|running| running.procedure.internal_requests_mut());
            match (value, internal_requests) {
                (Some(value), Some(internal_requests)) => internal_requests.values.push(value),
                _ => return,
            }
        }
    }

    /// Stores the leaders' listing of locks, and resumes the statement.
    pub(super) fn locks_shown(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        locks: Vec<(Vec<u8>, u64)>,
    ) {
        let session = &mut self.live[id];
        let running = session.running.as_mut().expect("a statement is running");
        running.stage = Stage::Local;
        let internal_requests =
            running.procedure.internal_requests_mut().expect("requests are pending");
        internal_requests.lock_listing = Some(locks);
        self.go_on_internal_requests(services, id);
    }

    /// Suspends a session, without blocking others.
    pub(super) fn sleep_until(&mut self, id: SessionId, at: Nanos) {
        let session = &mut self.live[id];
        let running = session.running.as_mut().expect("a statement is running");
        running.stage = Stage::Sleeping(at);
        self.wakes.insert((at, id));
    }

    /// Resumes the sessions whose sleep has ended.
    pub(super) fn wake(&mut self, services: &mut TxnServices<'_>) {
        while let Some((at, id)) = self.wakes.first().copied().filter(|(at, _)| *at <= services.now)
        {
            self.wakes.remove(&(at, id));
            // A cancelled session may be running its next statement by now.
            let is_asleep =
                |running: &&Running| matches!(running.stage, Stage::Sleeping(end) if end == at);
            let Some(running) = self.live.running(id).filter(is_asleep) else { continue };
            let result = match running.internal_request() {
                Some(&InternalRequest::Terminate { pid, timeout_ms }) => {
                    terminations::time_out(&mut self.live[id], pid, timeout_ms)
                }
                _ => InternalRequest::Sleep(0).value(true),
            };
            end_sleep(self, services, id, result);
        }
    }

    /// Handles a leader's reply to an internal request.
    pub(super) fn internal_request_done(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        result: UncommittedResult,
    ) {
        let is_done = result.count > 0;
        let session = &mut self.live[id];
        let running = session.running.as_mut().expect("a statement is running");
        running.stage = Stage::Local;
        let internal_requests =
            running.procedure.internal_requests_mut().expect("requests are pending");
        internal_requests.are_locks_confirmed = true;
        let internal_request =
            internal_requests.all.get(internal_requests.values.len()).cloned().flatten();
        if let Some(internal_request) = &internal_request {
            internal_requests.values.push(internal_request.value(is_done));
        }
        if let Some(why) = running.cancelled.take() {
            if internal_request.is_none() {
                return self.fail_running(services, id, why);
            }
            // The cancellation came too late, and the client must learn that it holds the lock.
            if let Some(deadline) = running.deadline.take() {
                self.deadlines.remove(&(deadline, id));
            }
        }
        match session.note_locks(services, internal_request.as_ref(), result) {
            Ok(()) => self.go_on_internal_requests(services, id),
            Err(error) => self.fail_running(services, id, error),
        }
    }

    /// Runs the statement with the results of its internal requests.
    fn run_after_internal_requests(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        let session = &mut self.live[id];
        let running = session.running.as_mut().expect("a statement is running");
        let internal_requests =
            running.procedure.internal_requests().expect("requests are pending");
        let statement = running.statement.as_ref().expect("a statement is bound");
        let statement = Arc::new(statement.with_values(&internal_requests.values));
        running.statement = Some(Arc::clone(&statement));
        let parameters = Arc::clone(&running.parameters);
        let Body::Query(planned) = &statement.body else {
            unreachable!("only queries have internal requests")
        };
        self.begin_query(services, id, planned, &parameters);
    }
}

/// Completes the request for which a session sleeps, and resumes its statement.
pub(super) fn end_sleep(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    result: Datum,
) {
    let running = sessions.live.running_mut(id).expect("a statement is running");
    running.stage = Stage::Local;
    let internal_requests = running.procedure.internal_requests_mut().expect("a sleep is pending");
    internal_requests.values.push(result);
    sessions.go_on_internal_requests(services, id);
}

/// Continues a statement whose system row is written or locked. `kept` is absent if the row has committed by itself.
pub(super) fn on_row_written(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    kept: Option<UncommittedResult>,
) {
    let session = &mut sessions.live[id];
    let running = session.running.as_mut().expect("a statement is running");
    running.stage = Stage::Local;
    let value = running.internal_request().map(|request| request.value(true));
    running.procedure.internal_requests_mut().expect("requests are pending").values.extend(value);
    let (group, cancelled) = (running.group, running.cancelled.take());
    let failure = kept.and_then(|kept| session.transaction(services).keep(group, &[], kept).err());
    match failure.or(cancelled) {
        Some(error) => sessions.fail_running(services, id, error),
        None => sessions.go_on_internal_requests(services, id),
    }
}
