//! The session object: its state, and the loop that turns messages into answers.

use std::collections::VecDeque;

use phantom_base::sync::Arc;
use phantom_base::{Error, Severity, SqlState, sqlstate};
use phantom_pg_catalog::Usage;
use phantom_protocol::pg::codec;
use phantom_protocol::pg::codec::Frontend;
use phantom_settings::Settings;
use phantom_statement::LastValues;
use phantom_types::{CatalogView, EvalContext};

use super::activity::{Activity, DeferredWrite, Phase};
use super::buffers::{InputBuffer, Output};
use super::calls::Calls;
use super::conversion::{self, Conversion, LARGE_BYTES};
use super::copy::Incoming;
use super::function_call;
use super::message::{Outcome, Progress, Request};
use super::portals::{ByName, Portals, Statements, cursor_bound};
use super::replication::{self, ReplicationMode};
use super::requests::Requests;
use super::restart::unless_restarted;
use super::startup::{Admission, Authentication};
use super::steps::{OnCommitActions, Steps};
use super::transaction::{Standby, Transaction};
use super::utility::Notifications;

/// Output beyond which a step stops until some is taken, in bytes.
const OUT_BYTES_MAX: usize = 256 << 10;
/// Output of an unfinished statement that may leave early, in bytes.
const EARLY_BYTES: usize = 64 << 10;
/// The most messages per step, for fairness between sessions.
const MESSAGES_PER_STEP_MAX: u32 = 64;

/// The key with which a client can cancel a session's statement (BackendKeyData).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Identifies the node and the session.
    pub pid: u32,
    /// Authenticates a cancel request.
    pub secret: u32,
}

/// A session's clock readings, in microseconds since 2000-01-01 UTC.
#[derive(Clone, Copy, Default)]
pub(super) struct Times {
    /// The time of the last step.
    pub now: i64,
    /// When the current message arrived.
    pub statement: i64,
    /// When the current transaction's first message arrived.
    pub transaction: Option<i64>,
}

impl Times {
    /// The evaluation context for the next statement's expressions.
    pub fn eval(self, settings: &Settings) -> EvalContext {
        EvalContext {
            transaction_time: self.transaction.unwrap_or(self.now),
            statement_time: self.statement,
            format: Arc::clone(settings.format()),
            database: Arc::clone(settings.database()),
            server_version: phantom_settings::version_text(),
            meter: phantom_memory::Meter::default(),
            volatile_state: phantom_types::VolatileState::default(),
        }
    }
}

/// One client's session.
#[expect(clippy::struct_excessive_bools, reason = "each is an independent fact")]
pub struct PgSession {
    pub(super) identity: Identity,
    pub(super) admission: Admission,
    pub(super) phase: Phase,
    /// Its part in replication.
    pub replication: ReplicationMode,
    /// The startup parameters and SCRAM state, during authentication.
    pub(super) entering: Option<Box<Authentication>>,
    pub(super) role: String,
    pub(super) settings: Settings,
    pub(super) input: InputBuffer,
    pub(super) out: Output,
    pub(super) activity: Activity,
    /// The remaining steps of the running schema change.
    pub(super) steps: Option<Box<Steps>>,
    /// The routines that are running.
    pub(super) calls: Calls,
    /// The ON COMMIT actions of temporary tables.
    pub(super) on_commit: OnCommitActions,
    pub(super) requests: Requests,
    pub(super) conversion: Option<Conversion>,
    /// Whether a request waits for its outcome.
    awaiting: bool,
    outcome: Option<Outcome>,
    /// Whether messages are skipped until Sync, after an error.
    pub(super) skipping: bool,
    /// Whether a bad message has ended the session. The client may still be sending it.
    pub has_refused_input: bool,
    /// Whether it is about to end, and so handles no further message.
    pub stops_reading: bool,
    /// A user's cancel request that has not taken effect. If it came too late for a commit, it fails the next
    /// statement or step of the same message.
    pub(super) pending_cancel: Option<Error>,
    /// When the latest statement of several parts times out, in microseconds since 2000-01-01 UTC.
    pub(super) deadline: Option<i64>,
    /// An Execute of a write that waits for its Sync, and the messages after it.
    pub(super) deferred: Option<DeferredWrite>,
    pub(super) replay: VecDeque<Frontend>,
    pub(super) statements: Statements,
    /// The newest version of the catalog, as the driver has it.
    pub(super) catalog_version: u64,
    /// Whether the latest statement is an EXECUTE, whose result must keep the columns that it was prepared with.
    pub(super) is_execute: bool,
    /// The characters of a query string that precede its running statement, for error positions.
    pub(super) piece_offset: u32,
    /// Whether that query string has several statements, so that each runs in a block.
    pub(super) is_script: bool,
    pub(super) portals: Portals,
    /// The text of the client's query string, or of the portal that it has started last.
    pub command: Option<Arc<str>>,
    /// The values of `currval` and `lastval`.
    pub(super) last_values: LastValues,
    /// The COPY FROM STDIN in progress.
    pub(super) incoming: Option<Box<Incoming>>,
    cancelled: Option<Error>,
    pub(super) times: Times,
    pub(super) transaction: Transaction,
    pub(super) standby: Standby,
    pub(super) notifications: Notifications,
    /// The session's transaction counters.
    pub(super) usage: Usage,
    /// Codes of the errors that it has written, until they are taken.
    pub(super) errors: Vec<SqlState>,
}

impl PgSession {
    /// A session that waits for its startup packet.
    pub fn new(identity: Identity) -> Self {
        Self {
            identity,
            admission: Admission::Anyone,
            phase: Phase::Startup,
            replication: ReplicationMode::Off,
            entering: None,
            role: String::new(),
            settings: Settings::new(""),
            input: InputBuffer::default(),
            out: Output::default(),
            activity: Activity::None,
            steps: None,
            calls: Calls::default(),
            on_commit: OnCommitActions::default(),
            requests: Requests::default(),
            conversion: None,
            awaiting: false,
            outcome: None,
            skipping: false,
            has_refused_input: false,
            stops_reading: false,
            pending_cancel: None,
            deadline: None,
            deferred: None,
            replay: VecDeque::new(),
            statements: Statements::new(),
            catalog_version: 0,
            is_execute: false,
            piece_offset: 0,
            is_script: false,
            command: None,
            portals: ByName::new(),
            last_values: LastValues::default(),
            incoming: None,
            cancelled: None,
            times: Times::default(),
            transaction: Transaction::default(),
            standby: Standby::default(),
            notifications: Notifications::default(),
            usage: Usage::default(),
            errors: Vec::new(),
        }
    }

    /// Sets how the client must authenticate.
    pub fn admit(&mut self, admission: Admission) {
        self.admission = admission;
    }

    /// The session's key for cancel requests.
    pub fn identity(&self) -> Identity {
        self.identity
    }

    /// The role that it runs as; empty before it has begun.
    pub fn role(&self) -> &str {
        &self.role
    }

    /// The database that it works in.
    pub fn database(&self) -> &str {
        self.settings.database()
    }

    /// Its settings.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Sets the value that `max_connections` shows.
    pub fn show_sessions_max(&mut self, limit: usize) {
        self.settings.show_sessions_max(limit);
    }

    /// Sets the schema for the session's temporary tables.
    pub fn keep_temporary_in(&mut self, schema: Arc<str>) {
        self.settings.keep_temporary_in(schema);
    }

    /// Includes the temporary schema in name resolution from now on.
    pub fn use_temporary(&mut self) {
        self.settings.use_temporary();
    }

    /// Starts an internal session without a client or authentication, with a `statement_timeout`.
    pub fn serve_as(&mut self, role: &str, timeout: &str) {
        self.begin_as(role);
        let set = self.settings.set_at_startup("statement_timeout", timeout);
        set.expect("internal sessions have a valid timeout");
        // Redis and search must work while the shards of other tables are lost.
        self.settings.set_at_startup("phantom.strict_order", "off").expect("the value is valid");
        self.phase = Phase::Ready;
    }

    /// Resets the settings to those of a new session of `role`.
    pub(super) fn begin_as(&mut self, role: &str) {
        let names = self.settings.format().names.clone();
        let temporary = Arc::clone(self.settings.temporary_schema());
        let sessions_max = self.settings.sessions_max();
        self.settings = Settings::new(role);
        self.settings.show_sessions_max(sessions_max);
        self.settings.keep_temporary_in(temporary);
        self.settings.see(names);
    }

    /// Buffers input, and returns the number of bytes accepted. If that is not all, call `step` and
    /// feed the rest. Empty input means EOF: earlier messages are answered, then the session ends.
    pub fn feed(&mut self, input: &[u8]) -> usize {
        self.input.feed(input, self.phase)
    }

    /// The size of the unprocessed input, or 0 while it is within every session's normal allowance.
    pub fn arriving_bytes(&self) -> usize {
        self.input.arriving_bytes()
    }

    /// Sets the newest catalog version. Older statements are revalidated before they are used.
    pub fn set_catalog_version(&mut self, version: u64) {
        self.catalog_version = version;
        self.settings.follow_catalog(version);
    }

    /// Sets the catalog view that resolves the names of relations.
    pub fn set_catalog_view(&mut self, names: CatalogView) {
        self.settings.see(names);
    }

    /// The evaluation context for the next statement's expressions.
    pub fn eval(&self) -> EvalContext {
        self.times.eval(&self.settings)
    }

    /// Runs until the session needs input, an outcome or output buffer space, or has used its
    /// message budget. `now` is the wall clock in microseconds since 2000-01-01 UTC.
    pub fn step(&mut self, now: i64) -> Progress {
        self.times.now = now;
        for _ in 0..MESSAGES_PER_STEP_MAX {
            if self.phase == Phase::Closing {
                self.out.flush();
                return Progress::Closing;
            }
            if self.conversion.is_some() {
                if conversion::finish(self) {
                    continue;
                }
                return Progress::Waiting;
            }
            // This precedes pending rows too, so a client that does not read gets no more.
            if self.out.pending_bytes() > OUT_BYTES_MAX {
                self.out.flush();
                return Progress::Flooded;
            }
            if std::mem::take(&mut self.calls.is_yielding) {
                return Progress::Meanwhile;
            }
            if self.awaiting {
                match self.outcome.take() {
                    None if self.incoming.is_some() && !self.requests.is_empty() => {
                        return Progress::Meanwhile;
                    }
                    None if self.copy_ahead() => continue,
                    None => return Progress::Waiting,
                    Some(outcome) => {
                        self.awaiting = false;
                        self.outcome(outcome);
                        continue;
                    }
                }
            }
            if self.stops_reading {
                return Progress::Idle;
            }
            match self.next_message() {
                Ok(true) => {}
                Ok(false) if self.input.has_ended => self.phase = Phase::Closing,
                Ok(false)
                    if self.is_between_transactions()
                        && self.notifications.write(&self.settings, &mut self.out) =>
                {
                    self.out.flush();
                }
                Ok(false) => return Progress::Idle,
                Err(error) => {
                    self.has_refused_input = true;
                    self.end(&error);
                }
            }
        }
        Progress::More
    }

    /// Handles the next message, if one is whole. Errors end the session.
    fn next_message(&mut self) -> Result<bool, Error> {
        if self.phase == Phase::Startup {
            let Some((startup, length)) = codec::read_startup(self.input.unread())? else {
                return Ok(false);
            };
            self.input.consume(length);
            let plaintext_follows = !self.input.unread().is_empty();
            self.startup(startup, plaintext_follows)?;
            return Ok(true);
        }
        if self.phase == Phase::Entering {
            let Some((response, length)) = codec::read_response(self.input.unread())? else {
                return Ok(false);
            };
            self.input.consume(length);
            self.sasl_response(&response)?;
            return Ok(true);
        }
        if self.replication == ReplicationMode::Streaming {
            return replication::continue_stream(self).map(|()| true);
        }
        if let Some(message) = self.replay.pop_front() {
            self.message(message);
            return Ok(true);
        }
        if conversion::read_large_message(self) {
            return Ok(true);
        }
        let read = codec::read_message(self.input.unread(), self.settings.client_encoding())?;
        let Some((message, length)) = read else { return Ok(false) };
        self.input.consume(length);
        self.message(message);
        Ok(true)
    }

    pub(super) fn message(&mut self, message: Frontend) {
        self.pending_cancel = None;
        let is_work = matches!(
            message,
            Frontend::Query(_)
                | Frontend::Parse { .. }
                | Frontend::Bind(_)
                | Frontend::FunctionCall(..)
                | Frontend::Execute { .. }
        );
        if is_work && !self.skipping {
            self.times.statement = self.times.now;
            self.begin_transaction();
        }
        match message {
            Frontend::Terminate => self.phase = Phase::Closing,
            message if self.incoming.is_some() => self.copy_message(message),
            Frontend::Sync if self.deferred.is_some() => self.run_deferred(message),
            Frontend::Sync => self.sync(),
            // This message ends the skipping, like any Sync.
            Frontend::Wrong { error, is_sync: true, .. } => self.wrong(&error, false),
            _ if self.skipping => {}
            Frontend::Wrong { error, is_extended, .. } => self.wrong(&error, is_extended),
            message if self.deferred.is_some() => self.hold(message),
            Frontend::Query(text) if self.replication != ReplicationMode::Off => {
                replication::query(self, text);
            }
            Frontend::Query(text) => self.simple_query(text),
            Frontend::Parse { name, text, parameter_types } => {
                self.parse_message(name, text, parameter_types);
            }
            Frontend::Bind(bind) => self.bind_message(bind),
            Frontend::FunctionCall(oid, arguments) => function_call::begin(self, oid, arguments),
            Frontend::Describe(target, name) => self.describe(target, &name),
            Frontend::Execute { portal, rows_max } => self.execute(portal, rows_max),
            Frontend::Close(target, name) => self.close(target, &name),
            Frontend::Flush => self.out.flush(),
            // PostgreSQL ignores COPY messages outside of COPY, which a client sends after an error.
            Frontend::CopyData(_) | Frontend::CopyDone | Frontend::CopyFail(_) => {}
        }
    }

    /// Delivers the outcome of the pending request.
    pub fn resume(&mut self, outcome: Outcome) {
        if !self.awaiting {
            return; // The session gave the statement up in the meantime.
        }
        assert!(self.outcome.is_none(), "a request is answered once");
        self.outcome = Some(outcome);
    }

    fn outcome(&mut self, outcome: Outcome) {
        // A cancellation replaces the result.
        let outcome = match self.cancelled.take() {
            Some(error) => Outcome::Failed(error),
            None => outcome,
        };
        if matches!(&outcome, Outcome::Failed(error) if error.sqlstate == sqlstate::QUERY_CANCELED)
        {
            self.pending_cancel = None;
        }
        if let Outcome::EncodedRows(job) = outcome {
            return conversion::convert(
                self,
                LARGE_BYTES,
                move || job.run(),
                |session, batch, status| {
                    let batch =
                        status.and(batch).inspect_err(|_| session.requests.send(Request::Stop));
                    session.outcome(batch.map_or_else(Outcome::Failed, Outcome::Rows));
                },
            );
        }
        let activity = std::mem::replace(&mut self.activity, Activity::None);
        if let Outcome::Staged(statement, parameters) = outcome {
            return self.begin_call(statement, parameters, activity);
        }
        let Some((activity, outcome)) = self.after_steps(activity, outcome) else { return };
        let Some(activity) = unless_restarted(self, activity, &outcome) else { return };

        // Continue the activity that made the request.
        match activity {
            Activity::None | Activity::Stepping => {
                unreachable!("an outcome belongs to an activity")
            }
            Activity::Entering => self.login_outcome(outcome),
            Activity::Calling => self.call_outcome(outcome, true),
            Activity::Resuming => self.call_outcome(outcome, false),
            activity @ (Activity::Splitting
            | Activity::Preparing { .. }
            | Activity::Running { .. }) => self.simple_outcome(activity, outcome),
            Activity::Parsing { name } => self.parse_outcome(name, outcome),
            Activity::FunctionCall(call) => function_call::on_outcome(self, call, outcome),
            Activity::Opening(fetch) => cursor_bound(self, fetch, outcome),
            Activity::Renewing { name, then } => self.renew_outcome(&name, then, outcome),
            Activity::Naming { name, after } => self.prepare_outcome(name, after, outcome),
            Activity::Executing(fetch) => self.fetch_outcome(fetch, outcome),
            Activity::Keeping { portal, then } => self.keep_outcome(portal, then, outcome),
            Activity::Replicating { is_last } => replication::on_outcome(self, outcome, is_last),
            Activity::CopyingIn => self.copying_in_outcome(outcome),
            Activity::CopyingOut(outgoing) => self.copying_out_outcome(outgoing, outcome),
            Activity::PreCommit { tag, after } => self.pre_commit_outcome(tag, after, outcome),
            Activity::Committing { tag, after } => self.commit_outcome(&tag, after, outcome),
        }

        // Send a large output without waiting for Sync.
        if self.out.pending_bytes() > EARLY_BYTES {
            self.out.flush();
        }
    }

    /// Issues a request, and waits for its outcome in `activity`.
    pub(super) fn ask(&mut self, request: Request, activity: Activity) {
        assert!(!self.awaiting, "a request is already pending");
        let Some((request, activity)) = self.serve_call(request, activity) else { return };
        self.awaiting = true;
        self.activity = activity;
        self.requests.send(request);
    }

    /// Schedules an outcome that is already known, as if the driver had delivered it.
    pub(super) fn answer_later(&mut self, outcome: Outcome, activity: Activity) {
        assert!(!self.awaiting && self.outcome.is_none(), "a reply is already pending");
        (self.awaiting, self.activity, self.outcome) = (true, activity, Some(outcome));
    }

    /// The next request of the session.
    pub fn next_request(&mut self) -> Option<Request> {
        self.requests.pop()
    }

    /// Whether there is output that may be sent.
    pub fn has_out(&self) -> bool {
        self.out.has_sendable()
    }

    /// Takes up to `bytes_max` bytes of output that may be sent.
    pub fn take_out(&mut self, bytes_max: usize) -> Option<Vec<u8>> {
        self.out.take(bytes_max)
    }

    /// Whether startup or authentication is still in progress.
    pub fn is_starting(&self) -> bool {
        matches!(self.phase, Phase::Startup | Phase::Entering)
    }

    /// Whether no statement runs and none has been begun.
    pub fn is_idle(&self) -> bool {
        let is_waiting = self.awaiting
            || self.deferred.is_some()
            || self.incoming.is_some()
            || self.replication == ReplicationMode::Streaming;
        matches!(self.activity, Activity::None) && !is_waiting && self.conversion.is_none()
    }

    /// Whether the session is ready and idle outside any transaction.
    pub fn is_between_transactions(&self) -> bool {
        self.phase == Phase::Ready && self.times.transaction.is_none() && self.is_idle()
    }

    /// Ends the running statement with an error (57014, 57P01); without one it does nothing, but a
    /// FATAL error ends the session in any case.
    pub fn cancel(&mut self, error: Error) {
        if error.severity == Severity::Fatal {
            self.end(&error);
        } else if let Some(conversion) = &mut self.conversion {
            conversion.cancelled.get_or_insert(error);
        } else if has_committed(self) {
            // Only the reply is left.
        } else if self.awaiting {
            self.requests.send(Request::Stop);
            self.outcome = Some(Outcome::Failed(error.clone()));
            self.cancelled = Some(error);
        } else if self.incoming.is_some() {
            self.fail_copy(&error);
        } else if self.replication == ReplicationMode::Streaming && self.phase == Phase::Ready {
            // The stream has paused, because its client does not read.
            self.requests.send(Request::Stop);
            replication::on_outcome(self, Outcome::Failed(error), false);
        }
    }

    /// Writes a FATAL error and ends the session. Later calls do nothing.
    pub(super) fn end(&mut self, error: &Error) {
        if self.phase == Phase::Closing {
            return;
        }
        let fatal = error.clone().with_severity(Severity::Fatal);
        self.write_error(&fatal);
        let runs = matches!(
            self.activity,
            Activity::Running { .. }
                | Activity::Stepping
                | Activity::FunctionCall(_)
                | Activity::Calling
                | Activity::Resuming
                | Activity::Executing(_)
                | Activity::Keeping { .. }
                | Activity::CopyingIn
                | Activity::CopyingOut(_)
                | Activity::Replicating { .. }
                | Activity::Committing { .. }
        );
        if self.conversion.take().is_some() || runs {
            self.requests.send(Request::Stop);
        }
        self.awaiting = false;
        self.activity = Activity::None;
        self.phase = Phase::Closing;
        self.out.flush();
    }
}

/// Records a user's cancel request, before it is applied to the running statement.
pub fn note_cancel_request(session: &mut PgSession, error: &Error) {
    if session.awaiting {
        session.pending_cancel = Some(error.clone());
    }
}

/// Whether a session's request has succeeded, and its next step will act on that.
pub fn has_unreported_success(session: &PgSession) -> bool {
    matches!(session.outcome, Some(Outcome::Done { .. }))
}

/// Whether a session has yet to report a commit, because its client is still reading rows.
fn has_committed(session: &PgSession) -> bool {
    let is_commit = match session.activity {
        Activity::Running { .. } | Activity::Executing(_) | Activity::CopyingOut(_) => {
            !session.transaction.is_known_to_driver
        }
        Activity::Committing { .. } => !session.calls.is_running(),
        _ => false,
    };
    is_commit && session.steps.is_none() && has_unreported_success(session)
}

#[cfg(test)]
pub(super) mod tests;
