//! Steps: internal statements that run after a schema change, as part of it.
//!
//! Steps see the change's effects, and the client gets a single result. The change fails if a step
//! fails or returns a violating row. A commit has steps too: deferred constraints (`due`), then ON
//! COMMIT actions (`on_commit`).

mod call;
mod due;
mod on_commit;

use std::collections::VecDeque;

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_settings::Settings;
use phantom_statement::routine::{Binding, Bound, NestedUse, Usage};
use phantom_statement::schema::{NamespaceChange, SchemaChange, Step, emptied_table_error};
use phantom_statement::{Body, Prepared};
use phantom_types::{Batch, Datum, TypeId, quoted};

pub use self::due::note_retry;
pub(super) use self::due::refusal_of_check;
use super::activity::Activity;
use super::deadline;
use super::message::{Outcome, Request};
use super::session::PgSession;
use super::transaction::Block;
pub(super) use call::SplitCall;
pub use call::note_call;
pub(super) use on_commit::OnCommitActions;

/// The remaining steps of a schema change.
#[derive(Debug, Default)]
pub(super) struct Steps {
    /// The most rows that a step has written.
    rows: u64,
    left: VecDeque<Step>,
    /// The steps of the running change, which may be a step itself. They go before the others once it has ended.
    added: Vec<Step>,
    /// The settings to restore after a step that runs as another role.
    replaced: Option<Box<Settings>>,
    /// The activity to resume after the last step.
    resumed_activity: Activity,
    notices: Vec<Error>,
    /// Whether the change is a call of a function, whose result is one value.
    is_call: bool,
    /// That value, unless it is void.
    result: Option<(TypeId, Datum)>,
    /// See `SchemaChange::reads_newest_rows`.
    reads_newest: bool,
    /// Whether their transaction has nothing else, not even an idempotency key, so that `Step::commits` applies.
    are_alone: bool,
    /// In a routine: the origins and the values of the variables that the steps can read.
    variables: Option<(Arc<NestedUse>, Vec<Datum>)>,
}

/// Whether a session runs the internal steps of its client's statement.
pub fn runs_steps(session: &PgSession) -> bool {
    session.steps.is_some()
}

/// Whether a session runs a routine that an owner's maintenance step has called. Such a routine is built in, and its
/// statements see the same rows as the step.
pub fn runs_owners_maintenance(session: &PgSession) -> bool {
    let steps = session.calls.calling_steps().filter(|steps| steps.replaced.is_some());
    steps
        .and_then(|steps| steps.left.front())
        .is_some_and(|step| step.owners_purpose.covers_all_rows())
}

impl Steps {
    /// The steps of a statement, if it is a schema change that may have some.
    fn of_change(statement: &Prepared, parameters: &[Datum]) -> Option<Box<Self>> {
        let Body::Schema(change) = &statement.body else { return None };
        // The steps of a call, of ALTER SEQUENCE, of DROP OWNED, of DROP ROLE and of a rename of `public` are not known yet.
        let has_some = matches!(
            change,
            SchemaChange::Distribution(_) | SchemaChange::AlterSequence(_)
        ) || matches!(change, SchemaChange::Delegated(delegated) if !delegated.dropped_owners.is_empty() || !delegated.dropped_roles.is_empty())
            || matches!(change, SchemaChange::Namespace(NamespaceChange::Rename(names))
                    if names.iter().any(|name| name == "public"))
            || !change.steps().is_empty()
            || statement.partition_steps.is_some();
        has_some.then(|| {
            Box::new(Self {
                added: change.steps().to_vec(),
                is_call: statement.returns_rows(),
                reads_newest: change.reads_newest_rows(),
                variables: statement.nested.clone().map(|nested| (nested, parameters.to_vec())),
                ..Self::default()
            })
        })
    }

    /// Enters the next step under its role, and returns the request that binds it. Returns `None` after the last.
    fn begin_next(&mut self, settings: &mut Settings) -> Option<Request> {
        while let Some(step) = self.added.pop() {
            self.left.push_front(step);
        }
        let next = self.left.front()?;
        if let Some(owner) = &next.owner {
            self.replaced = Some(Box::new(settings.clone()));
            settings.enter_restricted(owner);
            if let Some((name, oid)) = &next.database {
                settings.enter_database(name, *oid);
            }
        } else if let Some(schema) = &next.element_of {
            self.replaced = Some(Box::new(settings.clone()));
            let path: Vec<String> = [&schema.name]
                .into_iter()
                .chain(settings.path().iter())
                .map(String::as_str)
                .map(quoted)
                .collect();
            let clauses = [("search_path".to_owned(), path.join(", "))];
            settings
                .enter_routine(schema.owner.as_deref(), &clauses)
                .expect("quoted names are a valid path");
        }
        Some(self.binding(next))
    }

    /// Whether the current step, which has run, must still commit.
    fn take_commit(&mut self) -> bool {
        self.are_alone
            && self.left.front_mut().is_some_and(|step| std::mem::take(&mut step.commits))
    }

    /// Drops the steps of a table that an outcome shows to be locked or gone, if they allow it. Returns whether it did.
    fn skip_table(&mut self, outcome: &Outcome) -> bool {
        let Some(skip) = self.left.front().and_then(|step| step.skip.clone()) else { return false };
        let is_locked = match outcome {
            Outcome::Failed(error)
                if skip.tries_lock && error.sqlstate == sqlstate::LOCK_NOT_AVAILABLE =>
            {
                true
            }
            Outcome::Prepared(statement, _) if matches!(statement.body, Body::Empty) => false,
            _ => return false,
        };
        self.notices.extend(skip.warning(is_locked));
        while self
            .left
            .front()
            .and_then(|step| step.skip.as_ref())
            .is_some_and(|next| next.table == skip.table)
        {
            self.left.pop_front();
        }
        true
    }

    /// Refuses a statement that a routine may not run while the current step calls it.
    pub(super) fn check_nested(&self, statement: &Prepared, settings: &Settings) -> Result<()> {
        let Some(step) = self.left.front() else { return Ok(()) };
        if statement
            .exemptions
            .as_ref()
            .is_some_and(|exemptions| exemptions.emptied == step.emptied)
        {
            // The statement is a part of the step itself.
            return Ok(());
        }
        let Some(oid) = step.emptied else { return Ok(()) };
        let changed =
            if let Body::Schema(change) = &statement.body { change.names() } else { Vec::new() };
        let is_used = statement
            .query()
            .is_some_and(|planned| planned.tables.iter().any(|table| table.oid == oid));
        match settings.format().names.schema_and_name(oid) {
            Some(name) if is_used || changed.contains(&name) => Err(emptied_table_error(&name.1)),
            _ => Ok(()),
        }
    }

    /// Ends a step that ran as another role, whose routines must not leave settings behind.
    fn restore_role(&mut self, settings: &mut Settings) {
        if let Some(replaced) = self.replaced.take() {
            let names = settings.format().names.clone();
            settings.go_back(*replaced);
            settings.see(names);
        }
    }

    /// The request that binds a step.
    fn binding(&self, step: &Step) -> Request {
        let text = Arc::from(step.text.as_str());
        if let Some(exemptions) = step.exemptions(self.reads_newest) {
            return Request::PrepareStep(text, Arc::new(exemptions));
        }
        match self.variables.as_ref().and_then(|(nested, _)| nested.environment.clone()) {
            Some(environment) => {
                Request::Bind(Arc::new(Binding::Sql(text, Usage::Statement, environment)))
            }
            None => Request::Prepare { text, parameter_types: Vec::new() },
        }
    }

    /// The values of the variables that a step reads.
    fn parameters_of(&self, step: &Prepared) -> Vec<Datum> {
        let (Some((all, values)), Some(step_use)) = (&self.variables, &step.nested) else {
            return Vec::new();
        };
        let value = |source| {
            all.sources
                .iter()
                .position(|candidate| candidate == source)
                .map(|at| values[at].clone())
        };
        step_use.sources.iter().filter_map(value).collect()
    }

    /// The error for a step that has returned rows.
    fn refusal_for(&mut self, rows: &Batch) -> Error {
        let refusal = self.left.pop_front().and_then(|step| step.refusal);
        let refusal = refusal.unwrap_or_else(|| Error::internal("a step returns no rows"));
        match rows.to_rows().first().and_then(|row| row.first()) {
            Some(Datum::Text(detail)) => refusal.with_detail(detail.to_string()),
            _ => refusal,
        }
    }

    /// The error for a failed step. A duplicate key is reworded in terms of the schema change.
    fn failure(&self, error: &Error) -> Error {
        let step = self.left.front();
        let fills = |step: &Step| step.is_copy || step.owner.is_some() && step.refusal.is_none();
        if step.is_some_and(fills) && error.sqlstate == sqlstate::UNIQUE_VIOLATION {
            let message = format!("could not create unique index \"{}\"", error.constraint);
            return Error::new(error.sqlstate, message)
                .with_detail(error.detail.replace("already exists.", "is duplicated."))
                .with_table(&error.schema, &error.table)
                .with_constraint(&error.constraint);
        }
        let refusal = step.and_then(|step| step.refusal.as_ref());
        match refusal.filter(|refusal| refusal.sqlstate == error.sqlstate) {
            Some(refusal) => refusal.clone().with_detail(error.detail.clone()),
            None => error.clone().with_position(0),
        }
    }
}

/// Checks the step that an outcome has bound, if any.
fn check_bound(session: &PgSession, outcome: &Outcome) -> Result<()> {
    let Outcome::Prepared(step, _) = outcome else { return Ok(()) };
    session.calls.check_under_steps(step, &session.settings)?;
    check_concurrent(session, step)
}

/// Refuses a step of REINDEX CONCURRENTLY that could not commit by itself.
fn check_concurrent(session: &PgSession, step: &Prepared) -> Result<()> {
    let Body::Schema(change) = &step.body else { return Ok(()) };
    if change.reindex().is_some_and(|reindex| reindex.is_concurrent)
        && (session.transaction.block != Block::None || session.calls.is_running())
    {
        let message = "REINDEX CONCURRENTLY cannot run inside a transaction block";
        return Err(Error::new(sqlstate::ACTIVE_SQL_TRANSACTION, message));
    }
    Ok(())
}

impl PgSession {
    /// Runs steps in order, then resumes `activity`.
    pub(super) fn run_steps(&mut self, steps: &[Step], activity: Activity) {
        let left = steps.iter().cloned().collect();
        let are_alone = !self.transaction.is_known_to_driver
            && !self.is_in_block()
            && self.settings.idempotency_key().is_none();
        let steps = Steps { left, are_alone, ..Steps::default() };
        if matches!(activity, Activity::PreCommit { .. }) {
            deadline::start_unlimited(self);
        } else {
            deadline::start(self);
        }
        self.steps = Some(Box::new(steps));
        self.answer_later(Outcome::Done { rows: 0, notices: Vec::new() }, activity);
    }

    /// Records the steps of a statement that is about to run; returns whether more work follows it.
    pub(super) fn note_steps(&mut self, statement: &Prepared, parameters: &[Datum]) -> bool {
        if self.steps.is_some() {
            // The statement is itself a step. ANALYZE commits each table on its own.
            return !statement.is_analysis();
        }
        let Some(steps) = Steps::of_change(statement, parameters) else { return false };
        deadline::start(self);
        self.steps = Some(steps);
        true
    }

    /// Advances the steps. Returns the activity to resume and its outcome, or `None` while a step
    /// runs.
    pub(super) fn after_steps(
        &mut self,
        activity: Activity,
        outcome: Outcome,
    ) -> Option<(Activity, Outcome)> {
        let Some(mut steps) = self.steps.take() else { return Some((activity, outcome)) };

        let is_step = matches!(activity, Activity::Stepping);
        let outcome = match outcome {
            Outcome::Bound(Bound::Statement(statement)) if is_step => {
                Outcome::Prepared(statement, 0)
            }
            outcome => outcome,
        };
        let outcome = check_bound(self, &outcome).map_or_else(Outcome::Failed, |()| outcome);
        if is_step && steps.skip_table(&outcome) {
            return self.next_step(steps, 0);
        }
        let failure = match outcome {
            Outcome::Failed(error) if is_step => steps.failure(&error),
            Outcome::Done { rows, notices } => {
                if is_step && steps.take_commit() {
                    self.steps = Some(steps);
                    self.ask(Request::Commit, Activity::Stepping);
                    return None;
                }
                if is_step {
                    steps.left.pop_front();
                } else {
                    (steps.resumed_activity, steps.notices) = (activity, notices);
                }
                return self.next_step(steps, rows);
            }
            Outcome::Prepared(statement, _) if statement.plan_error.is_some() => {
                statement.plan_error.clone().expect("planning failed")
            }
            Outcome::Prepared(statement, _) => {
                let parameters = steps.parameters_of(&statement);
                self.steps = Some(steps);
                let is_last = statement.is_analysis()
                    && self.transaction.block == Block::None
                    && !self.calls.is_running();
                let request = self.run_request(statement, parameters, is_last);
                self.ask(request, Activity::Stepping);
                return None;
            }
            Outcome::Rows(rows) if is_step => {
                self.requests.send(Request::Stop);
                steps.refusal_for(&rows)
            }
            outcome => return Some((activity, outcome)),
        };
        steps.restore_role(&mut self.settings);
        Some((steps.resumed_activity, Outcome::Failed(failure)))
    }

    /// Binds the next step, or ends the steps with their row count.
    fn next_step(&mut self, mut steps: Box<Steps>, rows: u64) -> Option<(Activity, Outcome)> {
        steps.rows = steps.rows.max(rows);
        // A routine that a step calls would otherwise save the step's role, which a rollback would then restore.
        steps.restore_role(&mut self.settings);
        if steps
            .added
            .first()
            .or(steps.left.front())
            .is_some_and(|step| step.owner.is_some() || step.element_of.is_some())
        {
            self.transaction.save_settings(&self.settings);
        }
        let Some(request) = steps.begin_next(&mut self.settings) else {
            if steps.is_call {
                self.return_call_row(&steps.resumed_activity, steps.result.take());
            }
            return Some((
                steps.resumed_activity,
                Outcome::Done {
                    rows: if steps.is_call { rows } else { steps.rows },
                    notices: steps.notices,
                },
            ));
        };
        self.steps = Some(steps);
        match self.pending_cancel.take().or_else(|| deadline::expiry(self)) {
            Some(error) => self.answer_later(Outcome::Failed(error), Activity::Stepping),
            None => self.ask(request, Activity::Stepping),
        }
        None
    }
}
