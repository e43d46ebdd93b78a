//! Starts an index build or a change of distribution again if it has lost a leader.
//!
//! A new leader aborts the intents that such a change has written, so the change or its commit fails with `40001`.
//! Nothing has happened then. If the change was its whole transaction, the session can simply repeat it.

use phantom_base::sync::Arc;
use phantom_base::{mark, sqlstate};
use phantom_statement::schema::SchemaChange;
use phantom_statement::{Body, Prepared};
use phantom_types::Datum;

use super::activity::Activity;
use super::message::{Outcome, Request};
use super::session::PgSession;

/// How often one statement starts again.
const RESTARTS_MAX: u32 = 5;

/// A change that is the only statement of its transaction.
#[derive(Debug)]
pub(super) struct LoneChange {
    statement: Arc<Prepared>,
    parameters: Vec<Datum>,
    restarts: u32,
}

/// Notes a statement that is about to run, unless it is a step of another.
pub(super) fn note_statement(
    session: &mut PgSession,
    statement: &Arc<Prepared>,
    parameters: &[Datum],
    is_last: bool,
) {
    if session.steps.is_some() || session.calls.is_running() {
        return;
    }
    let is_long = matches!(
        &statement.body,
        Body::Schema(change) if change.is_index_build() || matches!(change, SchemaChange::Distribution(_))
    );
    let is_alone = is_last && !session.transaction.is_known_to_driver && !session.is_in_block();
    session.transaction.lone_change = (is_long && is_alone).then(|| LoneChange {
        statement: Arc::clone(statement),
        parameters: parameters.to_vec(),
        restarts: 0,
    });
}

/// Repeats the change if `outcome` calls for that. Otherwise returns the activity, which must take the outcome.
pub(super) fn unless_restarted(
    session: &mut PgSession,
    activity: Activity,
    outcome: &Outcome,
) -> Option<Activity> {
    let is_lost = matches!(outcome, Outcome::Failed(error) if error.sqlstate == sqlstate::SERIALIZATION_FAILURE)
        && !session.calls.is_running();
    let change =
        session.transaction.lone_change.take_if(|change| is_lost && change.restarts < RESTARTS_MAX);
    let Some(change) = change else { return Some(activity) };

    mark!("a_lone_schema_change_starts_again");
    let activity = match activity {
        Activity::Committing { tag, after } | Activity::PreCommit { tag, after } => {
            // The commit then starts with its own steps again.
            session.transaction.is_firing = true;
            Activity::PreCommit { tag, after }
        }
        running => running,
    };
    if std::mem::take(&mut session.transaction.is_known_to_driver) {
        session.requests.send(Request::Rollback);
    }
    let request =
        session.run_request(Arc::clone(&change.statement), change.parameters.clone(), false);
    session.transaction.lone_change = Some(LoneChange { restarts: change.restarts + 1, ..change });
    session.ask(request, activity);
    None
}
