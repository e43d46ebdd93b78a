//! Queries that wait for their session's calls. They are set aside, because routines run statements of their own.

use phantom_base::{Error, Map};
use phantom_exec::{CallRequest, CallResults};
use phantom_txn::gateway::{Input, Owner};
use phantom_txn::leader::work::FlowId;
use phantom_txn::span::Resumption;
use phantom_wire::pg::{Outcome, PausedQuery};

use super::LocalQuery;
use crate::session::slow::Wait;
use crate::session::state::{PendingStatement, Running, Session, Stage};
use crate::session::{SessionId, Sessions, TxnServices};

/// A session's paused queries, by their numbers. A later one runs inside a call of an earlier one.
#[derive(Default)]
pub struct PausedQueries(Map<u64, Box<Parked>>);

struct Parked {
    running: Running,
    /// The query's state, unless a job holds it.
    local: Option<Box<LocalQuery>>,
    /// See `Views::locks_from`.
    locks_from: FlowId,
}

impl PausedQueries {
    /// Aborts the queries from a number on.
    pub fn abandon(&mut self, services: &mut TxnServices<'_>, id: SessionId, from: u64) {
        for number in self.0.split_off(&from).into_keys() {
            services.send(Input::Cancel(Owner::Session(id, number)));
        }
    }
}

/// Sets the running query aside, and asks its session for calls.
pub(super) fn park(session: &mut Session, request: CallRequest, local: Option<Box<LocalQuery>>) {
    let mut running = session.running.take().expect("a statement is running");
    running.has_effects = running.query().is_some_and(|it| it.query.pauses_for_effects());
    let number = running.number;
    let locks_from = session.transaction.as_ref().map_or(0, |it| it.views.locks_from);
    session.paused.0.insert(number, Box::new(Parked { running, local, locks_from }));
    session.pg.resume(Outcome::Paused(PausedQuery { number, request }));
}

/// Takes the results of a query's calls. Like any statement, it may have to wait for a flush first.
pub(in crate::session) fn request_resume(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    number: u64,
    results: CallResults,
) {
    let Running { statement, parameters, .. } = &sessions.live[id].paused.0[&number].running;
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
    let parked = sessions.live[id].paused.0.remove(&number).expect("the query is paused");
    let Parked { running, local, locks_from } = *parked;
    sessions.run_next(services, id, running);
    let session = &mut sessions.live[id];
    let running = session.running.as_mut().expect("a statement is running");
    running.number = number;

    if let Some(mut query) = local {
        query.resume(results);
        running.stage = Stage::Queued(query);
        return sessions.resume_here(services.now, id, number);
    }

    // A job that writes or locks must see what the calls have written.
    running.stage = Stage::Submitted;
    session.timing.wait(services.now, Some(Wait::Worker));
    let planned = running.query().filter(|_| running.has_effects);
    let view = planned
        .zip(session.transaction.as_mut())
        .and_then(|(planned, it)| it.views.resume(planned, locks_from));
    let transaction = view.map(|view| (session.caller(services), view));
    if !services.spans.resume(Owner::Session(id, number), Resumption { results, transaction }) {
        sessions.fail_running(services, id, Error::internal("a paused query has lost its job"));
    }
}
