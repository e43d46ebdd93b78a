//! Queries that wait for their session's calls. They are set aside, because routines run statements of their own.

use std::sync::Weak;

use phantom_base::{Error, Map, sqlstate};
use phantom_distsql::Resumption;
use phantom_executor::{CallRequest, CallResults};
use phantom_gateway::{Input, Owner};
use phantom_leader::work::FlowId;
use phantom_plpgsql::PausedQuery;
use phantom_statement::routine::view::Suspension;

use super::LocalQuery;
use crate::driver::slow::Wait;
use crate::driver::state::{PendingStatement, Running, Session, Stage};
use crate::driver::{SessionId, Sessions, TxnServices};
use crate::pg::Outcome;

/// A session's paused queries.
#[derive(Default)]
pub struct PausedQueries {
    /// By their numbers. Apart from cursors, a later one runs inside a call of an earlier one.
    parked: Map<u64, Box<Parked>>,
    /// The lease of each cursor's query (`Suspension`).
    leases: Map<u64, Weak<()>>,
}

struct Parked {
    running: Running,
    /// The query's state, unless a job holds it.
    local: Option<Box<LocalQuery>>,
    /// See `Views::locks_from`.
    locks_from: FlowId,
}

impl PausedQueries {
    /// Aborts the queries from a number on, except those of open cursors, and those of all closed cursors.
    pub fn abandon(&mut self, services: &mut TxnServices<'_>, id: SessionId, from: u64) {
        self.parked.retain(|number, _| {
            let stays =
                self.leases.get(number).map_or(*number < from, |lease| lease.strong_count() > 0);
            if !stays {
                services.send(Input::Cancel(Owner::Session(id, *number)));
            }
            stays
        });
        self.leases.retain(|_, lease| lease.strong_count() > 0);
    }

    /// Aborts all queries, at the end of their transaction.
    pub fn clear(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        self.leases.clear();
        self.abandon(services, id, 0);
    }
}

/// Keeps a cursor's query and view, and drops those of the cursors that have been closed.
pub(in crate::driver) fn suspend(
    session: &mut Session,
    services: &mut TxnServices<'_>,
    suspension: Suspension,
) {
    session.transaction(services).views.lease(&suspension);
    session.paused.leases.insert(suspension.query, suspension.lease);
    session.paused.abandon(services, session.id, u64::MAX);
}

/// Sets the running query aside, and asks its session for calls.
pub(super) fn park(session: &mut Session, request: CallRequest, local: Option<Box<LocalQuery>>) {
    let mut running = session.running.take().expect("a statement is running");
    running.has_effects = running.query().is_some_and(|planned| planned.query.pauses_for_effects());
    let number = running.number;
    let locks_from =
        session.transaction.as_ref().map_or(0, |transaction| transaction.views.locks_from);
    session.paused.parked.insert(number, Box::new(Parked { running, local, locks_from }));
    session.pg.resume(Outcome::Paused(PausedQuery { number, request }));
}

/// Takes the results of a query's calls. Like any statement, it may have to wait for a flush first.
pub(in crate::driver) fn request_resume(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    number: u64,
    results: CallResults,
) {
    let Some(parked) = sessions.live[id].paused.parked.get(&number) else {
        let error =
            Error::new(sqlstate::INVALID_CURSOR_STATE, "the cursor's transaction has ended");
        return sessions.resume(id, Outcome::Failed(error));
    };
    let Running { statement, parameters, .. } = &parked.running;
    let statement = statement.clone().expect("a paused statement is a query");
    let pending = PendingStatement::new(statement, parameters.clone(), true);
    sessions.begin(services, id, PendingStatement { resumes: Some((number, results)), ..pending });
}

/// Makes a paused query the running one again.
pub(super) fn resume(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    number: u64,
    results: CallResults,
) {
    let parked = sessions.live[id].paused.parked.remove(&number).expect("the query is paused");
    let Parked { running, local, locks_from } = *parked;
    sessions.run_next(services, id, running);
    let session = &mut sessions.live[id];
    let running = session.running.as_mut().expect("a statement is running");
    running.number = number;
    let format = session.pg.settings().format().clone();

    if let Some(mut query) = local {
        query.resume(results, &format);
        running.stage = Stage::Queued(query);
        return sessions.resume_here(services.now, id, number);
    }

    // A job that writes or locks must see what the calls have written.
    running.stage = Stage::Submitted;
    session.timing.wait(services.now, Some(Wait::Worker));
    let planned = running.query().filter(|_| running.has_effects);
    let view = planned
        .zip(session.transaction.as_mut())
        .and_then(|(planned, transaction)| transaction.views.resume(planned, locks_from));
    let transaction = view.map(|view| (session.caller(services), view));
    let resumption = Resumption {
        results,
        format,
        transaction,
        is_cursor: session.paused.leases.contains_key(&number),
    };
    if !services.spans.resume(Owner::Session(id, number), resumption) {
        sessions.fail_running(services, id, Error::internal("a paused query has lost its job"));
    }
}
