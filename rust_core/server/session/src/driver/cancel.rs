//! Cancellation of statements, by a client's request or by a timeout.
//!
//! A read ends at once, because it has no effects. A write may be past the point of no return, which only
//! its leader knows. The leader is asked to cancel, and its reply decides the result: the cancellation
//! error if nothing was done, otherwise the real outcome. If no reply comes within two seconds, as when a
//! disk hangs or the leader is gone, the outcome is reported as unknown (40003).

use phantom_base::{Error, Nanos, Severity, sqlstate};
use phantom_gateway::{Input, Owner};

use super::signals::interruption;
use super::state::{Running, Stage};
use super::{SessionId, Sessions, TxnServices, deferred_termination};
use crate::pg::{Identity, Outcome, ReplicationMode, note_cancel_request};

/// How long a cancelled write waits for its leader to report the outcome.
pub(super) const CANCEL_OUTCOME_WAIT_NS: Nanos = 2_000_000_000;

impl Sessions {
    /// Ends the running statement with an error; a FATAL one ends the session.
    pub fn cancel(&mut self, services: &mut TxnServices<'_>, id: SessionId, error: Error) {
        let Some(session) = self.live.get_mut(id) else { return };
        if error.severity != Severity::Fatal {
            // The control plane's reply decides the result of a change of a slot.
            if self.senders.changes_slot(session) {
                let until = services.now + CANCEL_OUTCOME_WAIT_NS;
                self.senders.limit_wait(id, until, &mut self.deadlines);
                return self.senders.interrupt(session, &mut self.next_event);
            }
            // The end of a stream would discard its pending status updates.
            if session.pg.replication == ReplicationMode::Streaming {
                self.senders.interrupt(session, &mut self.next_event);
            }
        }
        // A repeated cancel request does not extend the wait.
        let was_cancelled_before =
            session.running.as_ref().is_some_and(|running| running.cancelled.is_some());
        if error.severity != Severity::Fatal
            && let Some(running) = session.running.as_mut()
            && let owner = Owner::Session(id, running.number)
            && (running.procedure.is_two_phase()
                || running.stage.has_request() && services.gateway.is_write_at_leader(owner)
                || running.awaits_commit(services, owner))
        {
            services.send(Input::AskToCancel(owner));
            session.pg.interrupt_routines(&error);
            // It may be too late to cancel, so the leader's reply decides the result.
            running.cancelled.get_or_insert(error);
            if !was_cancelled_before {
                let until = services.now + CANCEL_OUTCOME_WAIT_NS;
                if let Some(deadline) = running.deadline.replace(until) {
                    self.deadlines.remove(&(deadline, id));
                }
                self.deadlines.insert((until, id));
            }
            return;
        }
        if error.severity != Severity::Fatal
            && session.running.as_ref().is_some_and(Running::has_committed)
        {
            return;
        }
        // A schema change that has committed is reported as committed.
        if error.severity != Severity::Fatal && self.report_commit(services, id) {
            self.live
                .get_mut(id)
                .into_iter()
                .for_each(|session| session.pg.interrupt_routines(&error));
            return;
        }
        let Some(session) = self.live.get_mut(id) else { return };
        session.cancel(error);
        self.advance(services, id);
    }

    /// Ends a session with 57P01 if it is in no transaction, or if the grace period is over.
    pub fn drain(&mut self, services: &mut TxnServices<'_>, id: SessionId, is_grace_over: bool) {
        let Some(session) = self.live.get_mut(id) else { return };
        session.is_leaving = true;
        if is_grace_over {
            session.withheld.stop_waiting();
        }
        let is_streaming = session.pg.replication == ReplicationMode::Streaming;
        if is_grace_over || is_streaming || session.pg.is_idle() && !session.pg.is_in_block() {
            let message = "terminating connection due to administrator command";
            let error = Error::new(sqlstate::ADMIN_SHUTDOWN, message);
            self.cancel(services, id, error.with_severity(Severity::Fatal));
        }
    }

    /// Ends the running statement of a session of this front, if the secret is right.
    pub(super) fn cancel_by_key(&mut self, services: &mut TxnServices<'_>, wanted: Identity) {
        let Some(id) = self.live.id_of_pid(wanted.pid) else { return };
        if self.live.get(id).is_some_and(|session| session.pg.identity() == wanted) {
            cancel_for_user(self, services, id);
        }
    }

    /// Fails a cancelled write with 40003, because its outcome was not reported in time.
    fn fail_with_unknown_outcome(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        why: &Error,
    ) {
        phantom_base::mark!("a_cancelled_write_was_not_told");
        let message = format!("{}, and its outcome is unknown", why.message);
        let error = Error::new(sqlstate::STATEMENT_COMPLETION_UNKNOWN, message)
            .with_hint("Check whether it took effect before you send it again.");
        let Some(session) = self.live.get_mut(id) else { return };
        session.cancel(error);
        self.advance(services, id);
    }

    /// The earliest time at which a timeout expires, a sleep ends or the slow statement log is due.
    pub fn next_deadline(&self) -> Option<Nanos> {
        let deadline = self.deadlines.first().map(|(deadline, _)| *deadline);
        let wakes = self.wakes.first().map(|(at, _)| *at);
        let slow = self.metrics.slow.wakes_at();
        [deadline, wakes, slow, self.temporary.wakes_at, self.terminations.wakes_at]
            .into_iter()
            .flatten()
            .min()
    }

    /// Starts the idle timeout of a session that waits for its client: the idle-in-transaction timeout
    /// inside a transaction block, the idle session timeout between transactions.
    pub(super) fn watch_idleness(&mut self, now: Nanos, id: SessionId) {
        let Some(session) = self.live.get_mut(id) else { return };
        let (pg, settings) = (&session.pg, session.pg.settings());
        let timeout = if pg.is_in_block() && pg.is_idle() {
            settings.idle_in_transaction_timeout_ms()
        } else if pg.is_between_transactions() {
            settings.idle_session_timeout_ms()
        } else {
            0
        };
        if timeout == 0 || session.idle_until.is_some() {
            return;
        }
        let end = now + timeout * 1_000_000;
        session.idle_until = Some(end);
        self.deadlines.insert((end, id));
    }

    fn end_idle(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        let Some(session) = self.live.get_mut(id) else { return };
        let (code, what) = if session.pg.is_in_block() {
            (sqlstate::IDLE_IN_TRANSACTION_TIMEOUT, "idle-in-transaction")
        } else {
            (sqlstate::IDLE_SESSION_TIMEOUT, "idle-session")
        };
        let error = Error::new(code, format!("terminating connection due to {what} timeout"));
        session.idle_until = None;
        session.cancel(error.with_severity(Severity::Fatal).with_routine("ProcessInterrupts"));
        self.advance(services, id);
    }

    pub(super) fn pass_deadlines(&mut self, services: &mut TxnServices<'_>) {
        self.metrics.slow.pass(services.now);
        self.temporary.release_locks(services);
        super::terminations::report_ended(self, services);
        self.wake(services);
        while let Some((deadline, id)) = self.deadlines.first().copied() {
            if deadline > services.now {
                break;
            }
            self.deadlines.remove(&(deadline, id));
            if self.live.get(id).is_some_and(|session| session.terminates_at == Some(deadline)) {
                deferred_termination::carry_out(self, services, id);
                continue;
            }
            if let Some(command) = self.senders.take_overdue(id, deadline) {
                if self.live.get(id).is_some_and(|session| session.asked == Some(command)) {
                    self.fail_with_unknown_outcome(services, id, &interruption(false));
                }
                continue;
            }
            if self.resume_login(id, deadline) {
                continue;
            }
            if self.live.get(id).is_some_and(|session| session.idle_until == Some(deadline)) {
                self.end_idle(services, id);
                continue;
            }
            if self
                .live
                .get(id)
                .and_then(|session| session.transaction_deadline)
                .is_some_and(|timeout| timeout.at == deadline)
            {
                let message = "terminating connection due to transaction timeout";
                let error = Error::new(sqlstate::TRANSACTION_TIMEOUT, message);
                self.cancel(services, id, error.with_severity(Severity::Fatal));
                continue;
            }
            let running = self.live.running(id);
            if let Some(running) = running
                && let Some(why) = running.cancelled.clone()
            {
                if !services.commits.hurry_answer(Owner::Session(id, running.number)) {
                    self.fail_with_unknown_outcome(services, id, &why);
                }
                continue;
            }
            let message = "canceling statement due to statement timeout";
            let error = Error::new(sqlstate::QUERY_CANCELED, message);
            self.cancel(services, id, error.with_routine("ProcessInterrupts"));
        }
    }
}

/// Carries out a user's cancel request. Unlike a timeout, it may end the statement after the running one.
pub(super) fn cancel_for_user(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
) {
    let error = interruption(false);
    note_cancel_request(&mut sessions.live[id].pg, &error);
    sessions.cancel(services, id, error);
}

impl Running {
    /// Whether the statement has sent a request that commits, and has not been told the outcome. The outcome
    /// may already have reached the gateway.
    pub(super) fn awaits_commit(&self, services: &TxnServices<'_>, owner: Owner) -> bool {
        // A COMMIT runs without a statement.
        let ends_transaction =
            self.statement.as_ref().is_none_or(|statement| !self.is_part && statement.is_write());
        let TxnServices { gateway, commits, .. } = services;
        let is_pending = || gateway.is_write_at_leader(owner) || gateway.has_unreported_end(owner);
        self.stage.has_request() && (ends_transaction && is_pending() || commits.has_client(owner))
    }

    /// Whether the statement has committed in autocommit mode, and only its rows and its outcome are still to
    /// be sent.
    pub(super) fn has_committed(&self) -> bool {
        !self.is_part
            && self.statement.as_ref().is_some_and(|statement| statement.is_write())
            && matches!(self.stage, Stage::Ended(Outcome::Done { .. }))
    }

    /// The error to report for a failure. If a cancellation took effect, its reason replaces the generic
    /// error.
    pub(super) fn failure(&mut self, error: Error) -> Error {
        match self.cancelled.take() {
            Some(why) if error.sqlstate == sqlstate::QUERY_CANCELED => why,
            _ => error,
        }
    }
}

#[cfg(test)]
mod tests {
    use phantom_base::SeededRandom;
    use phantom_base::sync::Arc;
    use phantom_runtime::Runtime;
    use phantom_runtime::real::RealSpawner;

    use crate::driver::{Protocol, SLOTS};

    #[test]
    fn a_session_keeps_its_pid_for_itself_when_pids_come_round() {
        let runtime = Runtime::inline(Arc::new(RealSpawner), SeededRandom::new(1));
        let mut sessions = crate::driver::tests::only_front(Arc::new(runtime));
        let first = sessions.open(Protocol::Pg, "local", 7).expect("there is space");
        sessions.next = first + SLOTS as u64;
        let second = sessions.open(Protocol::Pg, "local", 7).expect("there is space");
        let pid = |id| sessions.live.get(id).expect("it is open").pg.identity().pid;
        assert_ne!(pid(first), pid(second));
        for id in [first, second] {
            assert_eq!(sessions.live.id_of_pid(pid(id)), Some(id));
        }
    }
}
