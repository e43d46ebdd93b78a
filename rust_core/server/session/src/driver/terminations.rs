//! `pg_terminate_backend` with a timeout, which waits until its target has ended.
//!
//! The caller sleeps for the timeout. The target's front terminates the target and watches it, and its reply
//! ends that sleep early. A session has ended once its locks and replication slots are free, and its temporary
//! tables are gone.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Nanos, sqlstate};
use phantom_gateway::Gateway;
use phantom_statement::internal_requests::InternalRequest;
use phantom_types::{Datum, SignalTargets};

use super::internal_requests::activity::signal_targets;
use super::senders::Senders;
use super::state::{Session, Stage};
use super::temporary::TemporarySchemas;
use super::{SessionId, Sessions, TxnServices};

/// The interval between checks of the watched sessions.
const LOOK_AGAIN_NS: Nanos = 2_000_000;
const MS: Nanos = 1_000_000;

/// One call of `pg_terminate_backend` with a timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TerminationCall {
    /// The pid of the session to terminate.
    pub target: u32,
    /// The pid of the session that waits.
    pub caller: u32,
    /// The end of the wait on the caller's clock, which also identifies this call.
    pub until: Nanos,
}

/// The result of a call, as the target's node reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TerminationOutcome {
    /// The target has ended.
    Ended,
    /// No session has the target's pid.
    NoSession,
}

/// A message between the fronts of a caller and its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TerminationMessage {
    /// For the target's front.
    Request(TerminationCall),
    /// Like `Request`, for a pid that is no longer listed. It sends no signal, since a session that has
    /// got the pid meanwhile may be one that the caller must not terminate.
    Wait(TerminationCall),
    /// For the caller's front.
    Reply(TerminationCall, TerminationOutcome),
}

impl TerminationMessage {
    /// The pid that names the receiving node and front.
    pub fn addressee(self) -> u32 {
        match self {
            Self::Request(call) | Self::Wait(call) => call.target,
            Self::Reply(call, _) => call.caller,
        }
    }
}

/// A call that waits for the end of a session of this front.
struct Watch {
    id: SessionId,
    call: TerminationCall,
    /// Whether the last check found the session ended. The reply waits for the next check, so that it follows
    /// this front's messages that release the locks.
    has_ended: bool,
    /// Whether the drop of its temporary schema was requested again.
    has_requested_drop: bool,
}

/// The sessions of a front that are ending, and the calls that wait for them.
#[derive(Default)]
pub(super) struct Terminations {
    /// By pid, the sessions that are no longer listed, but still had locks, temporary tables or slots when
    /// they closed.
    ending: Map<u32, SessionId>,
    /// The size of `ending` at which those that have ended since are removed.
    pruned_at: usize,
    watches: Vec<Watch>,
    /// The time of the next `report_ended`, while calls wait.
    pub wakes_at: Option<Nanos>,
}

/// Whether a session that has closed still has locks, temporary tables or replication slots.
fn has_remains(
    temporary: &TemporarySchemas,
    senders: &Senders,
    gateway: &Gateway,
    pid: u32,
    id: SessionId,
) -> bool {
    gateway.releases().oldest_unconfirmed(pid).is_some()
        || temporary.has_remains_of(id)
        || senders.contains(id)
}

/// Remembers a session that is being unlisted, so that a call can still wait for its remains.
pub(super) fn on_session_closed(sessions: &mut Sessions, gateway: &Gateway, id: SessionId) {
    let Sessions { terminations, temporary, senders, live, .. } = sessions;
    let Terminations { ending, pruned_at, .. } = terminations;
    let pg = &live[id].pg;
    let pid = pg.identity().pid;
    let has_locks = gateway.releases().oldest_unconfirmed(pid).is_some();
    if !(has_locks || pg.settings().uses_temporary() || senders.contains(id)) {
        return;
    }
    if ending.len() >= *pruned_at {
        ending.retain(|pid, id| has_remains(temporary, senders, gateway, *pid, *id));
        *pruned_at = 2 * ending.len() + 16;
    }
    ending.insert(pid, id);
}

/// Begins a call. Returns its result, unless it must wait or has failed the statement.
pub(super) fn begin(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    target: u32,
    timeout_ms: i64,
) -> Option<Datum> {
    let scope = sessions.live[id].activity_scope();
    let poll = sessions.poll_sessions(id, scope, Sessions::go_on_internal_requests)?;
    let targets = Arc::new(signal_targets(sessions, id, &poll));
    sessions.live.running_mut(id)?.signal_targets = Some(Arc::clone(&targets));

    let result = signal(sessions, services, id, &targets, target, timeout_ms);
    result.unwrap_or_else(|error| {
        sessions.fail_running(services, id, error);
        None
    })
}

fn signal(
    sessions: &mut Sessions,
    services: &TxnServices<'_>,
    id: SessionId,
    targets: &SignalTargets,
    target: u32,
    timeout_ms: i64,
) -> Result<Option<Datum>, Error> {
    let timeout_ms = u64::try_from(timeout_ms).map_err(|_| {
        Error::new(sqlstate::NUMERIC_VALUE_OUT_OF_RANGE, "\"timeout\" must not be negative")
            .with_routine("pg_terminate_backend")
    })?;
    targets.check_permission(target, true)?;

    let session = &mut sessions.live[id];
    let caller = session.pg.identity().pid;
    if timeout_ms == 0 || target == caller {
        sessions.signals.send(session, &[(target, true)])?;
        return Ok(Some(Datum::Bool(targets.has(target))));
    }

    let until = services.now.saturating_add(timeout_ms.saturating_mul(MS));
    let call = TerminationCall { target, caller, until };
    let message = if targets.has(target) {
        TerminationMessage::Request(call)
    } else {
        TerminationMessage::Wait(call)
    };
    sessions.signals.send_termination(message);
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
        TerminationMessage::Request(call) => {
            let open = sessions.live.id_of_pid(call.target);
            sessions.signal(services, call.target, true);
            watch(sessions, services, call, open);
        }
        TerminationMessage::Wait(call) => watch(sessions, services, call, None),
        TerminationMessage::Reply(call, outcome) => finish(sessions, services, call, outcome),
    }
}

/// Makes a call wait for its target, which is the open session `open`, or else one that has closed.
fn watch(
    sessions: &mut Sessions,
    services: &TxnServices<'_>,
    call: TerminationCall,
    open: Option<SessionId>,
) {
    let Sessions { terminations, temporary, senders, .. } = sessions;
    let Terminations { ending, watches, wakes_at, .. } = terminations;
    let closed = ending.get(&call.target).copied();
    let closed =
        closed.filter(|id| has_remains(temporary, senders, services.gateway, call.target, *id));
    let Some(id) = open.or(closed) else {
        let reply = TerminationMessage::Reply(call, TerminationOutcome::NoSession);
        return sessions.signals.send_termination(reply);
    };
    watches.push(Watch { id, call, has_ended: false, has_requested_drop: false });
    wakes_at.get_or_insert(services.now);
}

/// Replies to the callers whose targets have ended.
pub(super) fn report_ended(sessions: &mut Sessions, services: &TxnServices<'_>) {
    let Sessions { terminations, live, temporary, senders, signals, .. } = sessions;
    if terminations.wakes_at.is_none_or(|at| at > services.now) {
        return;
    }
    terminations.watches.retain_mut(|Watch { id, call, has_ended, has_requested_drop }| {
        let is_closed = live.get(*id).is_none_or(|session| session.closing);
        // A schema that was being created may have appeared after the search for orphans.
        if is_closed && !*has_requested_drop {
            *has_requested_drop = temporary.request_drop(*id);
        }
        let had_ended = *has_ended;
        *has_ended =
            is_closed && !has_remains(temporary, senders, services.gateway, call.target, *id);
        let is_over = had_ended && *has_ended;
        if is_over {
            signals.send_termination(TerminationMessage::Reply(*call, TerminationOutcome::Ended));
        }
        !is_over
    });
    terminations.wakes_at =
        (!terminations.watches.is_empty()).then_some(services.now + LOOK_AGAIN_NS);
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

    if outcome == TerminationOutcome::NoSession {
        super::signals::warn_of_no_session(session, call.target);
    }
    sessions.wakes.remove(&(call.until, id));
    let result = Datum::Bool(outcome != TerminationOutcome::NoSession);
    super::internal_requests::end_sleep(sessions, services, id, result);
}
