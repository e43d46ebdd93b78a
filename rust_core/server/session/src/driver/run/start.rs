//! The start of a statement: its settings, its privileges, and the check that its plan is current.

use phantom_base::sync::Arc;
use phantom_pg_catalog::progress::Progress;
use phantom_settings::Settings;
use phantom_statement::schema::StepKind;
use phantom_statement::{Body, Prepared};
use phantom_types::Datum;

use crate::driver::catalogs::SessionCatalogs;
use crate::driver::decisions::replication;
use crate::driver::slow::Wait;
use crate::driver::state::{PendingStatement, Running, Session};
use crate::driver::transaction::IMPORT_CHECK;
use crate::driver::transaction::key_changes::lists_keys;
use crate::driver::{SessionId, Sessions, TxnServices, plans, progress};
use crate::pg::Outcome;

/// Starts a statement that has its view and its partitions.
pub(super) fn begin_chosen(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    mut pending: PendingStatement,
) {
    // Apply the session's settings, and make it the running statement.
    let session = &mut sessions.live[id];
    let chosen = pending.chosen.take();
    let PendingStatement { statement, parameters, is_part, rebound, .. } = pending;
    let plan = chosen.as_ref().unwrap_or(&statement);
    let lacks_partitions = plan.query().is_some_and(|planned| planned.choice.is_some());
    let is_current = !lacks_partitions && plans::is_current(plan, &sessions.catalogs.of(session));
    session.timing.wait(services.now, None);
    if sessions.metrics.is_tracked(session) {
        session.timing.track(&statement);
    }
    let mut extended = parameters.clone();
    let (mut to_run, failed) =
        match sessions.with_settings(services, id, (plan, &mut extended), is_part) {
            Ok(to_run) => (to_run, None),
            Err(error) => (statement.clone(), Some(error)),
        };
    let session = &mut sessions.live[id];
    to_run = to_run.switched(session.pg.settings().constraints()).map_or(to_run, Arc::new);
    let views = session.transaction.as_mut().map(|transaction| &mut transaction.views);
    let view = views.and_then(|views| views.begin_read(&to_run, services.gateway.next_flow()));
    let running = Running::new(Some(to_run.clone()), extended.clone(), is_part);
    let original = (chosen.is_some() || extended.len() > parameters.len())
        .then(|| (statement.clone(), parameters.clone()));
    let progress = first_progress(session, &mut sessions.catalogs, &to_run).map(Box::new);
    sessions.run_next(services, id, Running { rebound, original, progress, view, ..running });

    // Check privileges, and bind the statement again if it is out of date.
    let session = &mut sessions.live[id];
    let allowed = match failed {
        Some(error) if [Settings::ROLE_CHECK, IMPORT_CHECK].contains(&&*error.place.routine) => {
            Err(error)
        }
        Some(error) => return sessions.fail_running(services, id, error),
        None => session.check_needs(&mut sessions.catalogs, &plan.needs),
    };
    let allowed = allowed.and_then(|()| {
        if !is_current {
            return Ok(());
        }
        if plan.asks_settings() {
            to_run.body.check_sequences(&sessions.catalogs.of(session))?;
        }
        replication::check_identities(session, &mut sessions.catalogs, plan)
    });
    if let Err(error) = allowed {
        if rebound > 0 {
            return sessions.fail_running(services, id, error);
        }
        // A role or privilege granted through another node may not be applied here yet.
        session.rebinding = Some(PendingStatement { statement, parameters, rebound: 1, ..pending });
        session.timing.wait(services.now, Some(Wait::Text));
        return sessions.wait_for_catalog(id, plans::Awaited::Text(plans::PreparePurpose::Again));
    }
    if !is_current {
        session.rebinding = Some(PendingStatement { statement, parameters, ..pending });
        session.timing.wait(services.now, Some(Wait::Text));
        return sessions.prepare_again(services, id);
    }

    begin_checked(sessions, services, id, &to_run, &parameters, pending.values);
}

/// Starts the running statement, which is current and permitted. `parameters` are those that its sender gave.
fn begin_checked(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    statement: &Arc<Prepared>,
    parameters: &Arc<[Datum]>,
    values: Vec<Datum>,
) {
    let session = &mut sessions.live[id];
    let running = session.running.as_ref().expect("a statement is running");
    let extended = Arc::clone(&running.parameters);
    if let Some(planned) =
        statement.query().filter(|_| running.is_part && statement.step_kind().is_none())
    {
        let committed = sessions.catalogs.committed(session);
        if let Err(error) = session.note_unlocked_uses(services, planned, &committed) {
            return sessions.fail_running(services, id, error);
        }
    }
    if let Some(planned) = statement.query().filter(|planned| lists_keys(planned)) {
        let now = services.leaders.hlc();
        session.transaction(services).key_changes.note_listing(planned, now);
    }
    match &statement.body {
        Body::Query(_) if session.has_internal_requests(statement) => {
            sessions.begin_internal_requests(services, id, values);
        }
        Body::Query(planned) => sessions.begin_query(services, id, planned, &extended),
        Body::Staged(_) => sessions.return_staged(id, statement.clone(), parameters),
        Body::Schema(_) => sessions.begin_change(services, id),
        Body::Lock(lock) => sessions.begin_locking(services, id, lock),
        // The statement's object has disappeared since the session requested the run.
        Body::Empty => {
            sessions.end_running(services, id, Outcome::Done { rows: 0, notices: Vec::new() });
        }
        Body::Copy(_) | Body::Declare(_) | Body::Utility(_) => {
            unreachable!("the protocol layer runs these statements")
        }
    }
}

/// The progress with which a statement starts, if it is a long operation.
fn first_progress(
    session: &mut Session,
    catalogs: &mut SessionCatalogs,
    statement: &Prepared,
) -> Option<Progress> {
    match &statement.body {
        Body::Schema(change) => progress::of_change(change, &catalogs.of(session)),
        Body::Query(planned) if statement.step_kind() == Some(StepKind::Copy) => {
            progress::of_copy_step(planned, &catalogs.applied)
        }
        Body::Query(planned) if statement.is_analysis() => progress::of_analysis(planned),
        _ => None,
    }
}
