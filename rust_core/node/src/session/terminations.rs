//! `pg_terminate_backend` with a timeout, which waits until its target has ended.
//!
//! The caller sleeps for the timeout. The target's front terminates the target and watches it, and its reply
//! ends that sleep early. A session has ended once its locks are free and its temporary tables are gone.

use phantom_base::{Error, Nanos, sqlstate};
use phantom_sql::statement::internal_requests::InternalRequest;
use phantom_types::Datum;

use super::internal_requests::activity::signal_targets;
use super::state::{Session, Stage};
use super::{SessionId, Sessions, TxnServices};

/// The interval between checks of the watched sessions.
const LOOK_AGAIN_NS: Nanos = 2_000_000;
const MS: Nanos = 1_000_000;

/// One call of the function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TerminationCall {
    /// The pid of the session to terminate.
    pub target: u32,
    /// The pid of the session that waits.
    pub caller: u32,
    /// The end of the wait on the caller's clock, which tells it from the caller's other waits.
    pub until: Nanos,
}

/// What became of a call's target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TerminationOutcome {
    /// It has ended.
    Ended,
    /// No session has its pid.
    NoSession,
    /// It was signalled, but its node runs a release that does not report its end.
    Unwatched,
}

/// A message between the fronts of a caller and its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TerminationMessage {
    /// For the target's front.
    Request(TerminationCall),
    /// For the caller's front.
    Reply(TerminationCall, TerminationOutcome),
}

impl TerminationMessage {
    /// The pid that names the receiving node and front.
    pub fn addressee(self) -> u32 {
        match self {
            Self::Request(call) => call.target,
            Self::Reply(call, _) => call.caller,
        }
    }
}

/// A terminated session for whose end a caller waits.
struct Watched {
    id: SessionId,
    call: TerminationCall,
    /// Whether the last check found it ended. The reply waits for the next one, so that it follows this
    /// front's messages that release the locks.
    has_ended: bool,
}

/// The sessions that a front watches.
#[derive(Default)]
pub(super) struct Terminations {
    watched: Vec<Watched>,
    /// The time of the next `report_ended`, while any are watched.
    pub wakes_at: Option<Nanos>,
}

/// Begins a call. Returns its result, unless it must wait or has failed the statement.
pub(super) fn begin(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    target: u32,
    timeout_ms: i64,
) -> Option<Datum> {
    let result = signal(sessions, services, id, target, timeout_ms);
    result.unwrap_or_else(|error| {
        sessions.fail_running(services, id, error);
        None
    })
}

fn signal(
    sessions: &mut Sessions,
    services: &TxnServices<'_>,
    id: SessionId,
    target: u32,
    timeout_ms: i64,
) -> Result<Option<Datum>, Error> {
    let timeout_ms = u64::try_from(timeout_ms).map_err(|_| {
        Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, "\"timeout\" must not be negative")
            .with_routine("pg_terminate_backend")
    })?;
    let targets = signal_targets(sessions, id);
    targets.check_permission(target, true)?;

    let session = &mut sessions.live[id];
    let caller = session.pg.identity().pid;
    if timeout_ms == 0 || target == caller || !targets.has(target) {
        sessions.signals.send(session, &[(target, true)])?;
        return Ok(Some(Datum::Bool(targets.has(target))));
    }

    let until = services.now.saturating_add(timeout_ms.saturating_mul(MS));
    let call = TerminationCall { target, caller, until };
    sessions.signals.send_termination(TerminationMessage::Request(call));
    sessions.sleep_until(id, until);
    Ok(None)
}

/// The result of a call whose timeout has passed.
pub(super) fn time_out(session: &mut Session, target: u32, timeout_ms: i64) -> Datum {
    let unit = if timeout_ms == 1 { "millisecond" } else { "milliseconds" };
    let pid = target.cast_signed();
    session.warn(format!("backend with PID {pid} did not terminate within {timeout_ms} {unit}"));
    Datum::Bool(false)
}

/// Handles a message for this front.
pub(super) fn receive(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    message: TerminationMessage,
) {
    match message {
        TerminationMessage::Request(call) => watch(sessions, services, call),
        TerminationMessage::Reply(call, outcome) => finish(sessions, services, call, outcome),
    }
}

fn watch(sessions: &mut Sessions, services: &mut TxnServices<'_>, call: TerminationCall) {
    let Some(id) = sessions.live.id_of_pid(call.target) else {
        let reply = TerminationMessage::Reply(call, TerminationOutcome::NoSession);
        return sessions.signals.send_termination(reply);
    };
    sessions.signal(services, call.target, true);
    let Terminations { watched, wakes_at } = &mut sessions.terminations;
    watched.push(Watched { id, call, has_ended: false });
    wakes_at.get_or_insert(services.now);
}

/// Replies to the callers whose targets have ended.
pub(super) fn report_ended(sessions: &mut Sessions, services: &TxnServices<'_>) {
    let Sessions { terminations, live, temporary, signals, .. } = sessions;
    if terminations.wakes_at.is_none_or(|at| at > services.now) {
        return;
    }
    terminations.watched.retain_mut(|Watched { id, call, has_ended }| {
        let had_ended = *has_ended;
        *has_ended = live.get(*id).is_none_or(|session| session.closing)
            && !temporary.has_remains_of(*id)
            && services.gateway.releases().oldest_unconfirmed(call.target).is_none();
        let is_over = had_ended && *has_ended;
        if is_over {
            signals.send_termination(TerminationMessage::Reply(*call, TerminationOutcome::Ended));
        }
        !is_over
    });
    terminations.wakes_at =
        (!terminations.watched.is_empty()).then_some(services.now + LOOK_AGAIN_NS);
}

/// Resumes a caller, unless it has stopped waiting.
fn finish(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    call: TerminationCall,
    outcome: TerminationOutcome,
) {
    let Some(id) = sessions.live.id_of_pid(call.caller) else { return };
    let session = &mut sessions.live[id];
    let Some(running) = &session.running else { return };
    let is_waiting = matches!(running.stage, Stage::Sleeping(until) if until == call.until)
        && matches!(
            running.internal_request(),
            Some(InternalRequest::Terminate { pid, .. }) if *pid == call.target
        );
    if !is_waiting {
        return;
    }

    let pid = call.target.cast_signed();
    match outcome {
        TerminationOutcome::Ended => {}
        TerminationOutcome::NoSession => super::signals::warn_of_no_session(session, call.target),
        TerminationOutcome::Unwatched => session.warn(format!(
            "did not wait for the backend with PID {pid}, because its node runs an older release"
        )),
    }
    sessions.wakes.remove(&(call.until, id));
    let result = Datum::Bool(outcome != TerminationOutcome::NoSession);
    super::internal_requests::end_sleep(sessions, services, id, result);
}
