//! PREPARE TRANSACTION, COMMIT PREPARED and ROLLBACK PREPARED, which the control plane coordinates
//! (`phantomdb/control/transactions/prepared`).
//!
//! PREPARE TRANSACTION needs two events, because the session sends the rows: `prepare` reserves the name, and `held`
//! or `refused` reports the participants' replies. The control plane cleans up after a session that ends in between.
//!
//! ```text
//! event   [step, name, role, is superuser, database, transaction, its number, [participant..]]
//! answer  as for a call; after `commit`, one row with the commit timestamp
//! ```

use phantom_base::cbor::named::Bytes;
use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Result, Severity, Timestamp, sqlstate};
use phantom_gateway::commit::Commit;
use phantom_gateway::{Input, Owner};
use phantom_groups::entry::TxnId;
use phantom_leader::lost_registration;
use phantom_statement::{Body, TwoPhaseVerb};
use phantom_types::is_temporary;

use crate::driver::decisions::RequestBody;
use crate::driver::roles::rights::role_of;
use crate::driver::slow::Wait;
use crate::driver::state::{AfterFlush, Procedure, Running, Session, Stage};
use crate::driver::{SessionId, Sessions, TxnServices};
use crate::pg::{Outcome, Request, cannot_prepare};

/// The state of a PREPARE TRANSACTION, COMMIT PREPARED or ROLLBACK PREPARED.
#[derive(Default)]
pub struct TwoPhase {
    name: String,
    role: u32,
    is_superuser: bool,
    database: u32,
    txn: TxnId,
    number: i64,
    participants: Vec<GroupId>,
    /// The error of a participant, which is reported once the other parts are discarded.
    refusal: Option<Error>,
}

/// Records that a statement of a transaction uses the session's temporary objects, if it does.
pub fn note_request(session: &mut Session, services: &mut TxnServices<'_>, request: &Request) {
    let (Request::Run { statement, is_part: true, .. } | Request::Load { insert: statement, .. }) =
        request
    else {
        return;
    };
    let is_used = match &statement.body {
        Body::Schema(change) => change.names().iter().any(|(schema, _)| is_temporary(schema)),
        _ if !session.pg.settings().uses_temporary() => false,
        Body::Query(planned) => planned.tables.iter().any(|table| is_temporary(&table.schema)),
        Body::Lock(lock) => lock.tables.iter().any(|table| is_temporary(&table.schema)),
        _ => false,
    };
    if is_used {
        session.transaction(services).uses_temporary = true;
    }
}

/// Starts one of the statements.
pub fn begin(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    verb: TwoPhaseVerb,
    name: String,
) {
    let catalog = sessions.snapshot();
    let session = &mut sessions.live[id];
    session.paused.clear(services, id);
    let Some(database) = catalog.database_named(session.pg.database()).map(|database| database.oid)
    else {
        let message = format!("database \"{}\" does not exist", session.pg.database());
        let error = Error::new(sqlstate::INVALID_CATALOG_NAME, message);
        return sessions.resume(id, Outcome::Failed(error));
    };
    let role = role_of(&catalog, session.pg.settings().role());
    let is_superuser = catalog.is_superuser(role);
    let mut state = TwoPhase { name, role, is_superuser, database, ..TwoPhase::default() };
    if verb == TwoPhaseVerb::Prepare
        && let Err(error) = describe_transaction(session, services, &mut state)
    {
        return sessions.resume(id, Outcome::Failed(error));
    }

    let unflushed = session
        .transaction
        .as_ref()
        .and_then(|transaction| transaction.group_to_flush(services.gateway, session.held()));
    if let (TwoPhaseVerb::Prepare, Some(group)) = (verb, unflushed) {
        return sessions.flush(services, id, group, AfterFlush::Prepare(state.name));
    }

    if verb == TwoPhaseVerb::Prepare {
        match super::commit::group_to_check(sessions, services, id) {
            Ok(None) => {}
            Ok(Some(group)) => {
                return sessions.flush(services, id, group, AfterFlush::Prepare(state.name));
            }
            Err(error) => return sessions.resume(id, Outcome::Failed(error)),
        }
    }

    let procedure = Procedure::TwoPhase(Box::new(state));
    let running = Running { procedure, ..Running::new(None, Arc::from([]), true) };
    sessions.run_next(services, id, running);
    let step = match verb {
        TwoPhaseVerb::Prepare => "prepare",
        TwoPhaseVerb::Commit => "commit",
        TwoPhaseVerb::Rollback => "rollback",
    };
    ask(sessions, services, id, step);
}

/// Adds the session's transaction to `state`, or refuses to prepare it.
fn describe_transaction(
    session: &mut Session,
    services: &mut TxnServices<'_>,
    state: &mut TwoPhase,
) -> Result<()> {
    let held = session.held();
    state.number = session.transaction_number(services, true);
    let transaction = session.transaction(services);
    if transaction.uses_temporary {
        return Err(cannot_prepare("operated on temporary objects"));
    }
    if transaction.exported.is_some() {
        return Err(cannot_prepare("exported snapshots"));
    }
    if transaction.changes_catalog {
        return Err(Error::unsupported("PREPARE TRANSACTION after a schema change")
            .with_hint("Run DDL, TRUNCATE and ANALYZE in a transaction of their own."));
    }
    transaction.leave_unused_keys();
    state.txn = transaction.id();
    state.participants = transaction.participants(services.gateway, held);
    // The tables that it has only read stay locked too.
    state.participants.extend(&transaction.checked_groups);
    state.participants.sort_unstable();
    state.participants.dedup();
    Ok(())
}

fn state_of(running: &mut Option<Running>) -> &mut TwoPhase {
    match running.as_mut().map(|running| &mut running.procedure) {
        Some(Procedure::TwoPhase(state)) => state,
        _ => unreachable!("the caller matched the procedure"),
    }
}

fn ask(sessions: &mut Sessions, services: &TxnServices<'_>, id: SessionId, step: &str) {
    let session = &mut sessions.live[id];
    session.timing.wait(services.now, Some(Wait::Decision));
    let state = &*state_of(&mut session.running);
    let request = RequestBody::TwoPhase {
        step,
        name: &state.name,
        role: state.role,
        is_superuser: state.is_superuser,
        database: state.database,
        transaction: Bytes(state.txn),
        number: state.number,
        participants: &state.participants,
    };
    let event = request.encode();
    sessions.ask(id, "two_phase", event);
}

/// Continues with the control plane's answer.
pub fn on_answer(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    rows: &[Vec<Option<String>>],
) {
    let session = &mut sessions.live[id];
    let state = state_of(&mut session.running);
    if session.transaction.as_ref().is_some_and(|transaction| transaction.id() == state.txn) {
        let participants = state.participants.clone();
        return hold(sessions, services, id, &participants);
    }

    // The session's follower reads must see the commit.
    let commit = rows.iter().flatten().flatten().find_map(|text| text.parse().ok());
    session.last_seen = session.last_seen.max(Timestamp(commit.unwrap_or_default()));
    match state.refusal.take() {
        Some(error) if error.severity == Severity::Fatal => {
            sessions.cancel(services, id, error);
        }
        Some(error) => sessions.fail_running(services, id, error),
        None => sessions.end_running(services, id, Outcome::Done { rows: 0, notices: Vec::new() }),
    }
}

/// Sends each participant its part to hold.
fn hold(
    sessions: &mut Sessions,
    services: &mut TxnServices<'_>,
    id: SessionId,
    participants: &[GroupId],
) {
    let session = &mut sessions.live[id];
    let mut transaction =
        session.take_transaction(&sessions.catalog).expect("a transaction is open");
    transaction.add_marks(&sessions.catalogs.committed(session));
    let txn = transaction.id();
    session.end_outside(services, &transaction, participants);
    if participants.is_empty() {
        return on_held(sessions, services, id, None);
    }
    let Some(prepares) = transaction.prepares(session, services.gateway, participants, true) else {
        services.send(Input::End(txn));
        return on_held(sessions, services, id, Some(lost_registration()));
    };

    let running = session.running.as_mut().expect("a statement is running");
    running.stage = Stage::Submitted;
    let client = Owner::Session(id, running.number);
    let memory = std::mem::take(&mut transaction.memory);
    let commit = Commit { client, txn, prepares, is_strict: true, memory };
    let context = phantom_gateway::Context { leaders: services.leaders, now: services.now };
    services.commits.begin(commit, services.gateway, context);
}

/// Reports to the control plane that all parts are held, or that one was refused.
pub fn on_held(
    sessions: &mut Sessions,
    services: &TxnServices<'_>,
    id: SessionId,
    refusal: Option<Error>,
) {
    let running = &mut sessions.live[id].running;
    let step = if refusal.is_some() { "refused" } else { "held" };
    state_of(running).refusal = refusal;
    running.as_mut().expect("a statement is running").stage = Stage::Local;
    ask(sessions, services, id, step);
}
