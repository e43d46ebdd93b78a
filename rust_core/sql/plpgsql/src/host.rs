//! The interface between the machine and its session.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_executor::{CallRequest, CallResults};
use phantom_settings::{SavedSettings, Settings};
use phantom_statement::routine::view::{Suspension, ViewUse};
use phantom_statement::routine::{Binding, Bound, Fields};
use phantom_statement::{FetchRows, LastValues, Prepared};
use phantom_types::{Datum, EvalContext, RowEvent};

use crate::current_row::{CurrentRow, LoopRows};
use crate::deferred::DeferredTriggers;
use crate::early_effects::EarlyCursors;
use crate::rows::Rows;

/// The operations of a session that complete at once.
pub trait Host {
    /// The session's settings.
    fn settings(&self) -> &Settings;
    /// The values that the session has most recently allocated from sequences.
    fn last_values(&self) -> &LastValues;
    /// The context for evaluating expressions.
    fn eval(&self) -> EvalContext;
    /// The version of the catalog that the session sees.
    fn catalog_version(&self) -> u64;
    /// Sends a notice to the client.
    fn notice(&mut self, notice: Error);
    /// A number that no earlier view of the session has.
    fn next_view(&mut self) -> u64;
    /// The transaction's deferred triggers.
    fn deferred_triggers(&mut self) -> &mut DeferredTriggers;
    /// The transaction's open large objects.
    fn descriptors(&mut self) -> &mut crate::descriptors::Descriptors;
    /// Calls `DeferredTriggers::delay_key` for the deferred keys that a statement may violate.
    fn delay_keys(&mut self, statement: &Prepared, turn: usize);
    /// Creates a savepoint.
    fn savepoint(&mut self) -> Result<()>;
    /// Creates a savepoint from which a statement can start again. A rollback to it releases no lock.
    fn restart_point(&mut self) -> Result<()>;
    /// Ends the innermost savepoint. Unless it `keeps` the changes since, they are rolled back.
    fn end_savepoint(&mut self, keeps: bool);
    /// Ends a paused query that will not be resumed.
    fn abandon(&mut self, query: u64);
    /// Keeps a paused query for a later FETCH.
    fn suspend(&mut self, suspension: Suspension);
    /// The transaction's cursors with early calls, and the number of its savepoints.
    fn early_cursors(&mut self) -> (&mut EarlyCursors, usize);
    /// Adds a cursor to the session, and returns its name.
    fn open_cursor(&mut self, cursor: OpenedCursor) -> Result<String>;
    /// The columns of one of the session's cursors.
    fn cursor_fields(&self, name: &str) -> Result<Fields>;
    /// The row on which one of the session's cursors stands.
    fn current_row(&self, name: &str) -> Result<CurrentRow>;
    /// The same for the transaction's loops over cursors.
    fn loop_rows(&mut self) -> &mut LoopRows;
    /// The channels on which the session listens.
    fn channels(&self) -> Vec<Arc<str>>;
    /// Makes `random()` follow a generator from now on.
    fn set_seed(&mut self, seed: f64);
    /// The next value of that generator, if there is one.
    fn seeded_random(&mut self) -> Option<f64>;
    /// Closes one of the session's cursors.
    fn close_cursor(&mut self, name: &str) -> Result<()>;
    /// Records that no variable has the generated name of a cursor any longer.
    fn orphan_cursor(&mut self, name: &str);
    /// Deals with the changes since the innermost restart point that a rollback does not undo. It restores the state of
    /// `currval` and `random()`, and fails the cursors that have moved.
    fn prepare_restart(&mut self);
    /// See `Settings::enter_routine`.
    fn enter(
        &mut self,
        definer: Option<&str>,
        clauses: &[(String, String)],
    ) -> Result<SavedSettings>;
    /// See `Settings::leave_routine`.
    fn leave(&mut self, replaced: SavedSettings);
}

/// The result of OPEN.
pub struct OpenedCursor {
    /// Its name; `None` if the session chooses one.
    pub name: Option<String>,
    /// Its query.
    pub statement: Arc<Prepared>,
    /// The rows so far.
    pub rows: Rows,
    /// True for SCROLL, and false for NO SCROLL.
    pub scroll: Option<bool>,
}

/// The next step that the machine needs. The session answers with an `Input`, or with `Input::Failed`.
#[derive(Debug)]
pub enum Action {
    /// Ask the binder; answered with `Input::Bound`.
    Bind(Arc<Binding>),
    /// Compile the body of a DO; answered with `Input::Compiled`.
    Compile(Arc<str>),
    /// Bind the client's statement again; answered with `Input::Bound`.
    Renew(Arc<Prepared>),
    /// Run a statement in the session's transaction; answered with `Input::Ran` or `Input::Paused`.
    Run {
        /// The statement, which is not staged.
        statement: Arc<Prepared>,
        /// Its parameters.
        parameters: Vec<Datum>,
        /// The number of rows after which a query without effects may be stopped.
        rows_max: usize,
        /// Its relation to the last of `Machine::open_views`.
        view: ViewUse,
    },
    /// Move a cursor; answered with `Input::Ran`.
    Fetch(FetchRows),
    /// Continue a paused query; answered like `Run`.
    Resume {
        /// See `PausedQuery::number`.
        query: u64,
        /// The results of its calls.
        results: CallResults,
        /// As in `Run`.
        view: ViewUse,
    },
    /// End the transaction and begin the next; answered with `Input::Go`.
    EndTransaction {
        /// COMMIT, not ROLLBACK.
        commits: bool,
        /// AND CHAIN.
        chain: bool,
    },
    /// Run a cast on a worker; answered with `Input::Go`.
    Convert(Arc<crate::LargeCast>),
    /// Let other sessions run; answered with `Input::Go`.
    Yield,
    /// The statement has ended. All savepoints and settings of its routines are gone.
    Done(Result<Finished>),
}

/// The result of a staged statement.
#[derive(Debug)]
pub struct Finished {
    /// Its rows and their count.
    pub rows: Rows,
    /// The changed rows whose AFTER triggers are still to fire, for a batch of a COPY.
    pub events: Vec<RowEvent>,
}

/// The answer to an `Action`.
#[derive(Debug)]
pub enum Input {
    /// The machine may begin or continue.
    Go,
    /// The binder's answer.
    Bound(Bound),
    /// The program of a DO.
    Compiled(String),
    /// The result of a statement, and the changed rows that it has reported.
    Ran(Rows, Vec<RowEvent>),
    /// The next rows of a query, which now waits for calls.
    Paused(Rows, PausedQuery),
    /// The action has failed, or the statement is cancelled.
    Failed(Error),
}

/// A query that waits for its session.
#[derive(Clone, Debug)]
pub struct PausedQuery {
    /// Identifies it in its session.
    pub number: u64,
    /// The calls that it waits for.
    pub request: CallRequest,
}
