//! Runs staged statements: those that call routines or fire triggers.
//!
//! A *machine* is an interpreter (`phantom_plpgsql::Machine`) that runs one staged statement. To the rest of
//! the session, a machine looks like the driver: it takes a `Run`, and answers it and each `More`. To the
//! driver, the machine's nested statements look like any others of the session's transaction.
//!
//! A nested schema change may have steps that are staged themselves, so machines form a stack.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_plpgsql::{
    Action, COUNT_ALL, Cache, Finished, Input, Machine, Rows, SeededRandom, StatementShare,
    TextSettings,
};
use phantom_settings::Settings;
use phantom_statement::needs;
use phantom_statement::routine::Bound;
use phantom_statement::routine::view::{CursorStep, OpenView, ViewUse};
use phantom_statement::{Body, Discard, Prepared, Utility, output_settings};
use phantom_types::{Datum, RowEvent, TypeId};

use super::activity::{Activity, After};
use super::conversion::{LARGE_BYTES, convert};
use super::deadline;
use super::message::{Outcome, Request};
use super::portals::{ByName, FetchCommand, Lifetime, Origin, Portal, Portals, move_cursor};
use super::routine_host::RoutineHost;
use super::savepoints::Savepoints;
use super::session::PgSession;
use super::steps::Steps;
use super::transaction::Block;

/// The limit on machines inside each other.
const MACHINES_MAX: usize = 32;

/// A session's running machines, and the code that they have bound.
#[derive(Default)]
pub(super) struct Calls {
    running: Vec<Call>,
    cache: Cache,
    /// The changed rows that the running statement has reported.
    pub events: Vec<RowEvent>,
    /// The share of a COPY that the next machine runs, and the events of the batches before.
    pub copy: Option<(StatementShare, Vec<RowEvent>)>,
    /// A cancellation that has come too late for a nested statement.
    interrupt: Option<Error>,
    /// Whether the session gives up its turn.
    pub is_yielding: bool,
    views: ViewNumbers,
    /// The number of cursor names that the session has generated.
    cursor_names: u64,
    random: Option<SeededRandom>,
}

/// Numbers the views at which a session's machines read.
#[derive(Default)]
pub(super) struct ViewNumbers {
    /// The number of the newest view.
    last_view: u64,
    /// The number of the view that the batches of a COPY share.
    copy_view: u64,
}

impl ViewNumbers {
    /// The number of the view for a new machine.
    pub fn view_for(&mut self, share: StatementShare) -> u64 {
        self.last_view += 1;
        match share {
            StatementShare::Whole => self.last_view,
            StatementShare::Batch { is_first } | StatementShare::End { is_first } => {
                if is_first {
                    self.copy_view = self.last_view;
                }
                self.copy_view
            }
        }
    }
}

/// A machine, and the work that waits for its statement.
struct Call {
    machine: Machine,
    types: Vec<TypeId>,
    /// Whether its statement is a COPY that goes on after it.
    is_batch: bool,
    /// The foreign keys that such a batch leaves to the end of its COPY. Its triggers must still check them.
    untouched: Vec<u32>,
    caller: Activity,
    steps: Option<Box<Steps>>,
    /// The rows of the nested statement so far, and the number that suffices.
    rows: Rows,
    rows_max: usize,
    /// The cursor that takes those rows, if the nested statement is a DECLARE.
    cursor: Option<(String, Portal)>,
    /// The relation of the nested statement to the innermost view.
    view: ViewUse,
    /// The session's portals, which a procedure's COMMIT must not close.
    portals: Option<Portals>,
}

fn after_cast(session: &mut PgSession, (): (), status: Result<()>) {
    let done = |()| Outcome::Done { rows: 0, notices: Vec::new() };
    session.answer_later(status.map_or_else(Outcome::Failed, done), Activity::Resuming);
}

impl Calls {
    /// Refuses a statement that may not run under the schema changes that have made the running calls.
    pub(super) fn check_under_steps(
        &self,
        statement: &Prepared,
        settings: &Settings,
    ) -> Result<()> {
        super::restricted::check(statement, settings)?;
        let mut changes = self.running.iter().filter_map(|call| call.steps.as_ref());
        changes.try_for_each(|steps| steps.check_nested(statement, settings))
    }

    /// The steps of the schema change that has made the innermost call, if one has.
    pub(super) fn calling_steps(&self) -> Option<&Steps> {
        self.running.last()?.steps.as_deref()
    }

    /// The memory that the machines hold, in bytes.
    pub fn size_bytes(&self) -> usize {
        self.running.iter().map(|call| call.rows.size_bytes() + call.machine.size_bytes()).sum()
    }

    /// Adds rows to the result of the nested statement.
    pub fn add_row(&mut self, row: &phantom_types::Batch) {
        self.running.last_mut().into_iter().for_each(|call| call.rows.push_batch(row));
    }

    /// The innermost call, if it waits for the query of a cursor that ends with its transaction.
    fn declaring(&mut self) -> Option<&mut Call> {
        self.running.last_mut().filter(|call| {
            call.cursor.as_ref().is_some_and(|(_, portal)| portal.lifetime == Lifetime::Transaction)
        })
    }

    /// Whether a routine is running.
    pub fn is_running(&self) -> bool {
        !self.running.is_empty()
    }
}

/// See `Machine::cursor_step`.
pub fn cursor_step(session: &PgSession) -> Option<CursorStep> {
    session.calls.running.last()?.machine.cursor_step()
}

/// The cancellation or the timeout that replaces a routine's next input, if any.
fn take_interruption(session: &mut PgSession) -> Option<Error> {
    if let Some(error) = session.calls.interrupt.take() {
        session.pending_cancel = None;
        return Some(error);
    }
    deadline::expiry(session)
}

impl PgSession {
    /// The number of trigger functions that are running.
    pub fn trigger_depth(&self) -> usize {
        self.calls.running.iter().map(|call| call.machine.trigger_depth()).sum()
    }

    /// The open views, outermost first, and the running statement's relation to the last one.
    pub fn views(&self) -> (Vec<OpenView>, ViewUse) {
        let calls = &self.calls.running;
        let open = calls.iter().flat_map(|call| call.machine.open_views());
        (open.collect(), calls.last().map_or_default(|call| call.view))
    }

    /// Ends the running routines with an error as soon as their nested statement has ended.
    pub fn interrupt_routines(&mut self, error: &Error) {
        self.calls.interrupt = self.calls.is_running().then(|| error.clone());
    }

    /// Serves a request that is not for the driver. Returns any other request, and its activity.
    pub(super) fn serve_call(
        &mut self,
        request: Request,
        activity: Activity,
    ) -> Option<(Request, Activity)> {
        match request {
            // The driver refuses a statement without its privileges, once it is sure of the catalog.
            Request::Run { statement, parameters, .. }
                if matches!(statement.body, Body::Staged(_))
                    && needs::check(&statement.needs, &self.settings.format().names).is_ok() =>
            {
                self.begin_call(statement, parameters, activity);
            }
            Request::More if self.requests.call_result.is_some() => self.deliver(activity),
            request => return Some((request, activity)),
        }
        None
    }

    /// Starts a machine for a staged statement.
    pub(super) fn begin_call(
        &mut self,
        statement: Arc<Prepared>,
        parameters: Vec<Datum>,
        caller: Activity,
    ) {
        if self.calls.running.len() >= MACHINES_MAX {
            let error = Error::new(sqlstate::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded")
                .with_routine("check_stack_depth");
            return self.answer_later(Outcome::Failed(error), caller);
        }
        self.begin_implicit_transaction();

        deadline::start(self);
        let is_outermost = !self.calls.is_running();
        if is_outermost {
            self.calls.interrupt = None;
        }

        let is_alone =
            is_outermost && self.transaction.block == Block::None && self.steps.is_none();
        let share = self.calls.copy.take().filter(|_| matches!(caller, Activity::CopyingIn));
        let mut texts = TextSettings::default();
        if let Some(incoming) = self
            .incoming
            .as_mut()
            .filter(|_| matches!(share, Some((StatementShare::Batch { .. }, _))))
        {
            texts.of_input.clone_from(&incoming.fixed_settings);
            // The INSERT may have been bound again, with triggers that are new.
            incoming.last_insert = Some(Arc::clone(&statement));
        }

        // Push an interpreter, which starts at the session's next step.
        let types = statement.row_types();
        let (share, events) = share.unwrap_or((StatementShare::Whole, Vec::new()));
        let view = self.calls.views.view_for(share);
        let mut machine = Machine::new(statement, parameters, (share, events), is_alone, view);
        if is_outermost {
            let names = types.iter().flat_map(|ty| output_settings(*ty));
            texts.of_result = names.map(|name| (*name).to_owned()).collect();
        }
        machine.guard_settings(texts);
        if let Some((rest, wanted)) = self.portals.fetched_by(&caller) {
            machine.fetch(wanted, rest.continuation.take());
        } else if self.calls.declaring().is_some() {
            machine.fetch(0, None);
        }
        let steps = self.steps.take();
        self.calls.running.push(Call {
            machine,
            types,
            is_batch: matches!(share, StatementShare::Batch { .. }),
            untouched: self.settings.constraints().untouched().to_vec(),
            caller,
            steps,
            rows: Rows::default(),
            rows_max: 0,
            cursor: None,
            view: ViewUse::Independent,
            portals: None,
        });
        self.answer_later(Outcome::Done { rows: 0, notices: Vec::new() }, Activity::Resuming);
    }

    /// Passes the next rows of a machine's result, or its end, to the activity that waits for them.
    fn deliver(&mut self, activity: Activity) {
        let (rows, types) = self.requests.call_result.as_mut().expect("a result is open");
        let outcome = match rows.pop_batch(types) {
            Some(batch) => Outcome::Rows(batch),
            None => Outcome::Done { rows: rows.count, notices: Vec::new() },
        };
        if matches!(outcome, Outcome::Done { .. }) {
            self.requests.call_result = None;
        }
        self.answer_later(outcome, activity);
    }

    /// Handles the outcome of a machine's request. `is_run` says whether the request ran a nested statement.
    pub(super) fn call_outcome(&mut self, outcome: Outcome, is_run: bool) {
        let call = self.calls.running.last_mut().expect("a routine is running");
        let input = match outcome {
            Outcome::Rows(batch) => {
                if call.rows_max != COUNT_ALL || call.rows.len() < 2 {
                    call.rows.push_batch(&batch);
                }
                if call.rows.len() < call.rows_max {
                    return self.ask(Request::More, Activity::Calling);
                }
                call.rows.count = call.rows.len() as u64;
                let rows = std::mem::take(&mut call.rows);
                self.requests.send(Request::Stop);
                Input::Ran(rows, Vec::new())
            }
            Outcome::Done { rows: count, notices } if is_run => {
                call.rows.count = count;
                let rows = std::mem::take(&mut call.rows);
                let cursor = call.cursor.take();
                self.notices(&notices);
                match cursor {
                    Some((name, portal)) => self
                        .portals
                        .add(
                            &mut self.requests,
                            self.transaction.depth(),
                            &name,
                            portal.filled(rows),
                        )
                        .map_or_else(Input::Failed, |()| Input::Ran(Rows::default(), Vec::new())),
                    None => Input::Ran(rows, std::mem::take(&mut self.calls.events)),
                }
            }
            Outcome::Paused(query) => Input::Paused(std::mem::take(&mut call.rows), query),
            Outcome::Done { .. } => Input::Go,
            Outcome::Bound(bound) => Input::Bound(bound),
            Outcome::Prepared(statement, _) => Input::Bound(Bound::Statement(statement)),
            Outcome::Compiled(program) => Input::Compiled(program),
            Outcome::Failed(error) => Input::Failed(error),
            outcome => panic!("a routine was answered with {outcome:?}"),
        };
        self.resume_machine(input);
    }

    fn resume_machine(&mut self, input: Input) {
        let input = take_interruption(self).map_or(input, Input::Failed);

        // Run the interpreter until it needs the driver.
        let call = self.calls.running.last_mut().expect("a routine is running");
        call.rows = Rows::default();
        call.cursor = None;
        self.calls.events.clear();
        let savepoints = Savepoints {
            transaction: &mut self.transaction,
            settings: &mut self.settings,
            notifications: &mut self.notifications,
            portals: &mut self.portals,
            requests: &mut self.requests,
        };
        let mut host = RoutineHost {
            savepoints,
            out: &mut self.out,
            views: &mut self.calls.views,
            cursor_names: &mut self.calls.cursor_names,
            random: &mut self.calls.random,
            last_values: &mut self.last_values,
            times: self.times,
            catalog_version: self.catalog_version,
        };
        let action = call.machine.resume(input, &mut host, &mut self.calls.cache);
        call.view = match action {
            Action::Run { view, .. } | Action::Resume { view, .. } => view,
            _ => ViewUse::Independent,
        };
        if call.is_batch {
            let keys =
                if call.machine.is_in_routine() { Vec::new() } else { call.untouched.clone() };
            self.settings.leave_untouched(keys);
        }

        // Perform the action at which it stopped.
        match action {
            Action::Bind(binding) => self.ask(Request::Bind(binding), Activity::Resuming),
            Action::Compile(source) => self.ask(Request::Compile(source), Activity::Resuming),
            Action::Renew(statement) => self.ask(Request::Renew(statement), Activity::Resuming),
            Action::Run { statement, parameters, rows_max, .. } => {
                if let Err(error) = self.run_nested(statement, parameters, rows_max) {
                    self.answer_later(Outcome::Failed(error), Activity::Calling);
                }
            }
            Action::Resume { query, results, .. } => {
                call.rows_max = usize::MAX;
                self.ask(Request::Resume(query, results), Activity::Calling);
            }
            Action::Fetch(fetch) => {
                move_cursor(self, &fetch, None, FetchCommand::Routine { is_move: fetch.is_move });
            }
            Action::EndTransaction { commits, chain } => self.end_in_procedure(commits, chain),
            Action::Convert(cast) => {
                let eval = self.eval();
                convert(self, LARGE_BYTES, move || cast.run(&eval), after_cast);
            }
            Action::Yield => {
                self.calls.is_yielding = true;
                self.answer_later(
                    Outcome::Done { rows: 0, notices: Vec::new() },
                    Activity::Resuming,
                );
            }
            Action::Done(result) => self.end_call(result),
        }
    }

    fn end_call(&mut self, result: Result<Finished>) {
        let Call { types, caller, steps, is_batch, .. } =
            self.calls.running.pop().expect("a routine is running");
        self.steps = steps;
        if !self.calls.is_running() && !is_batch {
            self.requests.send(Request::CloseViews);
        }
        match result {
            Ok(Finished { mut rows, events }) => {
                if let Some((rest, _)) = self.portals.fetched_by(&caller) {
                    rest.continuation = rows.rest.take();
                } else if let Some(call) = self.calls.declaring() {
                    call.rows.rest = rows.rest.take();
                }
                if let Some(incoming) =
                    self.incoming.as_mut().filter(|_| matches!(caller, Activity::CopyingIn))
                {
                    incoming.events.extend(events);
                }
                self.requests.call_result = Some((rows, types));
                self.deliver(caller);
            }
            Err(error) => self.answer_later(Outcome::Failed(error), caller),
        }
    }

    /// Starts a statement of a routine.
    fn run_nested(
        &mut self,
        statement: Arc<Prepared>,
        parameters: Vec<Datum>,
        rows_max: usize,
    ) -> Result<()> {
        self.calls.check_under_steps(&statement, &self.settings)?;
        check_nested(&statement)?;
        if let Body::Declare(declare) = &statement.body {
            let call = self.calls.running.last_mut().expect("a routine is running");
            let origin =
                Origin { command: Some(Arc::clone(&statement.text)), time: self.times.statement };
            call.cursor = Some((
                declare.name.clone(),
                Portal::of_cursor(declare, origin, &self.settings, &self.last_values),
            ));
            return self.run_nested(Arc::clone(&declare.query), parameters, usize::MAX);
        }

        // LOCK TABLE needs no transaction block inside a routine.
        let applies = |error: &Error| error.sqlstate != sqlstate::NO_ACTIVE_SQL_TRANSACTION;
        if let Some(error) =
            self.refusal(&statement).filter(applies).or_else(|| statement.plan_error.clone())
        {
            return Err(error);
        }

        // Only a query without side effects may stop at the row limit.
        let is_pure = statement.query().is_some_and(|planned| {
            !planned.takes_locks() && !planned.query.may_be_volatile() && planned.point.is_none()
        });
        let call = self.calls.running.last_mut().expect("a routine is running");
        call.rows_max = if is_pure { rows_max } else { usize::MAX };

        // Run session commands here, and request everything else from the node.
        let done = |rows| Outcome::Done { rows, notices: Vec::new() };
        match &statement.body {
            Body::Empty => self.answer_later(done(0), Activity::Calling),
            Body::Utility(Utility::Fetch(fetch)) => {
                move_cursor(self, fetch, None, FetchCommand::Routine { is_move: fetch.is_move });
            }
            Body::Utility(Utility::Prepare { name, text, types }) => {
                self.statements.check_new(name)?;
                self.prepare(name, text, types, After::Procedure);
            }
            Body::Utility(Utility::Close(name)) => {
                self.portals.close_inactive(name.as_deref())?;
                self.answer_later(done(0), Activity::Calling);
            }
            Body::Utility(utility) => {
                let (rows, steps) = (
                    self.run_utility(utility)?,
                    self.transaction.steps_of(&self.settings, utility),
                );
                let call = self.calls.running.last_mut().expect("a routine is running");
                for row in &rows {
                    call.rows.push(row.iter().map(|text| Datum::text(text)).collect());
                }
                if steps.is_empty() {
                    self.answer_later(done(rows.len() as u64), Activity::Calling);
                } else {
                    self.run_steps(&steps, Activity::Calling);
                }
            }
            _ => {
                let request = self.run_request(statement, parameters, false);
                self.ask(request, Activity::Calling);
            }
        }
        Ok(())
    }

    /// Runs a procedure's COMMIT or ROLLBACK.
    fn end_in_procedure(&mut self, commits: bool, chain: bool) {
        self.portals.close_in_procedure();
        let portals = std::mem::replace(&mut self.portals, ByName::new());
        self.calls.running.last_mut().expect("a routine is running").portals = Some(portals);
        self.transaction.chains = chain;
        if commits {
            return self.commit(String::new(), After::Procedure);
        }
        self.roll_back();
        self.end_transaction();
        self.continue_procedure(None);
    }

    /// Begins a procedure's next transaction, and passes it the error of the last one.
    pub(super) fn continue_procedure(&mut self, error: Option<&Error>) {
        if error.is_some() {
            self.roll_back();
            self.end_transaction();
            // No handler can enclose a COMMIT, so its error ends the call. A cancellation must not hide an unknown
            // outcome.
            (self.calls.interrupt, self.deadline) = (None, None);
        }
        let call = self.calls.running.last_mut().expect("a routine is running");
        self.portals = call.portals.take().expect("the portals were saved");
        self.transaction.block = Block::None;
        self.begin_transaction();
        self.begin_implicit_transaction();
        let outcome =
            error.cloned().map_or(Outcome::Done { rows: 0, notices: Vec::new() }, Outcome::Failed);
        self.answer_later(outcome, Activity::Resuming);
    }
}

/// Refuses the statements that a routine cannot run.
fn check_nested(statement: &Prepared) -> Result<()> {
    let (code, message) = match &statement.body {
        Body::Copy(_) => {
            (sqlstate::FEATURE_NOT_SUPPORTED, "cannot COPY to/from client in PL/pgSQL".to_owned())
        }
        Body::Utility(Utility::Transaction(_)) => (
            sqlstate::FEATURE_NOT_SUPPORTED,
            "unsupported transaction command in PL/pgSQL".to_owned(),
        ),
        Body::Utility(Utility::Execute { .. }) => {
            return Err(Error::unsupported("EXECUTE in a routine in SQL"));
        }

        Body::Utility(Utility::Vacuum { tag: "VACUUM", .. } | Utility::Discard(Discard::All)) => (
            sqlstate::ACTIVE_SQL_TRANSACTION,
            format!("{} cannot be executed from a function", statement.tag(0)),
        ),
        _ => {
            let Some(name) = super::transaction::lone_command(statement) else { return Ok(()) };
            (sqlstate::ACTIVE_SQL_TRANSACTION, format!("{name} cannot be executed from a function"))
        }
    };
    Err(Error::new(code, message))
}
