//! The state that all frames share during one turn: the session, the code that is bound, and the budget.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result};
use phantom_catalog::Routine;
use phantom_ir::bound::{Expr, ExprKind};
use phantom_ir::scalar::{NoColumns, Scope};
use phantom_memory::Meter;
use phantom_statement::routine::staged::{Firing, WatchedTable};
use phantom_statement::routine::{Binding, Callee, Fields, Shape};
use phantom_statement::{Body, LiteralReading, Prepared};
use phantom_types::{Datum, EvalContext, RowEvent, TypeId};

use crate::code::Code;
use crate::host::{Action, Host, PausedQuery};
use crate::large_cast::{LARGE_BYTES, LargeCast};
use crate::rows::{Continuation, Rows};
use crate::shortcut::Shortcut;

/// The limit on the entries of each map of the cache. A full one is emptied.
const ENTRIES_MAX: usize = 2_048;
/// The operations that a machine runs before other sessions get their turn: about half a millisecond.
const OPERATIONS_A_TURN: usize = 4_096;
/// The size of a computed value that counts as one further operation.
const BYTES_AN_OPERATION: usize = 16;

/// A hash of the catalog version and of the settings that binding depends on.
pub(crate) type BindingKey = u64;

/// A bound text of a routine.
#[derive(Debug)]
pub(crate) struct Plan {
    pub statement: Arc<Prepared>,
    /// The columns of its result.
    pub fields: Fields,
    pub binding_key: BindingKey,
    /// The shapes that it assumes for the variables that have no declared type.
    pub assumed: Vec<(usize, Shape)>,
    pub is_inline: bool,
    pub shortcut: Option<Shortcut>,
}

/// The routines, plans and casts that a session has bound. It is emptied when the catalog changes.
#[derive(Debug, Default)]
pub struct Cache {
    catalog_version: u64,
    pub(crate) routines: Map<(BindingKey, u128), Arc<Code>>,
    /// By the key of the callee, and the number of the text in it.
    pub(crate) plans: Map<(BindingKey, u128, usize), Arc<Plan>>,
    pub(crate) casts: Map<(TypeId, TypeId, i32), Arc<Expr>>,
    /// The readings of literals in PL/pgSQL, by callee and text. They outlast the plans, until the routine changes.
    readings: Map<(u128, usize), (Arc<Routine>, Arc<LiteralReading>)>,
    /// The large casts of the running instruction.
    pub(crate) large_casts: Vec<Arc<LargeCast>>,
}

impl Cache {
    /// Drops the entries of older catalogs, and of maps that are full.
    fn tidy(&mut self, catalog_version: u64) {
        if self.catalog_version != catalog_version {
            let large_casts = std::mem::take(&mut self.large_casts);
            let readings = std::mem::take(&mut self.readings);
            *self = Self { catalog_version, readings, large_casts, ..Self::default() };
        }
        if self.routines.len().max(self.plans.len()) > ENTRIES_MAX {
            self.routines.clear();
            self.plans.clear();
        }
        if self.readings.len() > ENTRIES_MAX {
            self.readings.clear();
        }
    }

    /// The session's reading of the literals in a routine's text with this number.
    pub(crate) fn reading(&self, callee: &Callee, number: usize) -> Option<&Arc<LiteralReading>> {
        let (routine, reading) = self.readings.get(&(callee.key, number))?;
        (callee.routine() == Some(routine)).then_some(reading)
    }

    /// Keeps the plan of a text for later calls.
    pub(crate) fn keep_plan(&mut self, code: &Code, number: usize, plan: &Arc<Plan>) {
        let callee = &code.loaded.callee;
        match (&plan.statement.literals, callee.routine().filter(|_| !code.loaded.is_sql)) {
            // A DO block and a body in SQL read `'now'` again in each call.
            (Some(_), None) if plan.statement.is_single_use => return,
            (Some(new), Some(routine)) => {
                let old = self
                    .readings
                    .insert((callee.key, number), (Arc::clone(routine), Arc::clone(new)));
                if old.is_some_and(|(_, old)| !Arc::ptr_eq(&old, new)) {
                    // The plans for other settings have the former values.
                    self.plans.retain(|(_, key, at), _| (*key, *at) != (callee.key, number));
                }
            }
            _ => {}
        }
        self.plans.insert((plan.binding_key, callee.key, number), Arc::clone(plan));
    }
}

/// The reason why a frame does not continue.
pub(crate) enum Stop {
    /// It waits for the session.
    Ask(Action),
    /// It waits for a routine, in a new frame.
    Call(Box<Invocation>),
    /// It waits for a statement, and needs at most so many rows. With `OPEN`, it asks for them later.
    Run(Arc<Prepared>, Vec<Datum>, usize),
    /// It waits for its paused query, which gets these results.
    Resume(u64, phantom_executor::CallResults),
    /// It waits for at least so many further rows of a cursor.
    Fetch(Continuation, usize),
    /// It has the rows that were fetched, and leaves the stack until the next fetch.
    Suspend(Rows),
    /// It has opened or moved a cursor that may outlive it, which counts as an effect.
    CountEffect,
    /// It waits for the lines of the call stack.
    Trace,
    /// It has ended.
    Return(Rows),
    /// It has failed.
    Fail(Error),
    /// It raises an error again, whose context is complete.
    Reraise(Error),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Fail(error)
    }
}

/// The result of an operation that may have to wait. It is repeated after the wait.
pub(crate) type Step<T = ()> = std::result::Result<T, Stop>;

/// The answer that a frame has waited for.
pub(crate) enum Reply {
    None,
    Bound(phantom_statement::routine::Bound),
    Compiled(String),
    /// Rows, and the changed rows that a statement has reported.
    Rows(Rows, Vec<RowEvent>),
    Paused(Rows, PausedQuery),
    Trace(String),
}

/// A call of a routine.
pub(crate) struct Invocation {
    pub callee: Arc<Callee>,
    /// See `Callee::parameters`.
    pub arguments: Vec<Datum>,
    pub trigger: Option<TriggerData>,
}

/// The inputs of a trigger function, or of a WHEN.
#[derive(Clone, Default)]
pub(crate) struct TriggerData {
    /// The values of `Firing::VARIABLES`.
    pub variables: Arc<[Datum]>,
    pub old: Option<Vec<Datum>>,
    pub new: Option<Vec<Datum>>,
    /// The transition tables: name, columns, and packed rows.
    pub tables: Vec<(String, Fields, Datum)>,
}

impl TriggerData {
    /// The inputs for a row, or for a statement if it has neither an old nor a new one.
    pub fn of(
        firing: &Firing,
        watched: &WatchedTable,
        old: Option<Vec<Datum>>,
        new: Option<Vec<Datum>>,
    ) -> Self {
        Self { variables: firing.variables(watched), old, new, tables: Vec::new() }
    }

    /// Calls a trigger's function or its WHEN with these inputs.
    pub fn call(self, callee: &Arc<Callee>) -> Stop {
        Stop::Call(Box::new(Invocation {
            callee: Arc::clone(callee),
            arguments: Vec::new(),
            trigger: Some(self),
        }))
    }
}

/// One turn of a machine.
pub(crate) struct Context<'a> {
    pub host: &'a mut dyn Host,
    pub cache: &'a mut Cache,
    pub eval: EvalContext,
    pub binding_key: BindingKey,
    /// Whether the top frame may end the transaction.
    pub may_commit: bool,
    /// Whether the top frame runs inside a block with handlers of an outer frame.
    pub is_protected: bool,
    operations: usize,
    /// The parameters of an inline evaluation, kept for their allocation.
    pub scratch: Vec<Datum>,
}

impl<'a> Context<'a> {
    pub fn new(host: &'a mut dyn Host, cache: &'a mut Cache) -> Self {
        cache.tidy(host.catalog_version());
        let (eval, binding_key) =
            (EvalContext { meter: Meter::brief(), ..host.eval() }, binding_key_of(host));
        let (operations, scratch) = (OPERATIONS_A_TURN, Vec::new());
        Self {
            host,
            cache,
            eval,
            binding_key,
            may_commit: false,
            is_protected: false,
            operations,
            scratch,
        }
    }

    /// Takes note that the session's settings have changed.
    pub fn refresh(&mut self) {
        self.eval.format = Arc::clone(self.host.settings().format());
        self.binding_key = binding_key_of(self.host);
        self.cache.large_casts.clear();
    }

    /// Counts an operation, and ends the turn after the last one.
    #[inline]
    pub fn tick(&mut self) -> Step {
        if self.operations == 0 {
            return Err(Stop::Ask(Action::Yield));
        }
        self.operations -= 1;
        Ok(())
    }

    /// Evaluates a statement for which `Prepared::is_inline` holds, and passes each value of its row to `keep`.
    /// Returns whether it has a row, or `None` if the work is too much for this thread.
    #[inline]
    pub fn evaluate(
        &mut self,
        statement: &Prepared,
        parameters: &[Datum],
        keep: &mut impl FnMut(Datum),
    ) -> Result<Option<bool>> {
        let Body::Query(planned) = &statement.body else {
            unreachable!("an inline statement is a query")
        };
        let (query, scope) = (&planned.query, Scope::new(parameters, &self.eval));
        let mut bytes = 0;
        let mut run = || -> Result<bool> {
            if let Some(filter) = &query.filter
                && !scope.is_true(filter, &NoColumns)?
            {
                return Ok(false);
            }
            for target in &query.targets {
                let value = scope.value(&target.expr, &NoColumns)?;
                // Reading a variable copies nothing.
                if !matches!(target.expr.kind, ExprKind::Param(_)) {
                    bytes += value.heap_bytes();
                }
                keep(value);
            }
            Ok(true)
        };
        let found = run();
        self.operations = self.operations.saturating_sub(bytes / BYTES_AN_OPERATION);
        self.eval.meter.settle(0);
        if self.eval.meter.ran_out() {
            self.eval.meter = Meter::brief();
            return Ok(None);
        }
        found.map(Some)
    }

    /// Evaluates a part of an inline statement; `None` if that fails or is too much work.
    pub fn try_value(&mut self, expr: &Expr, parameters: &[Datum]) -> Option<Datum> {
        let value = Scope::new(parameters, &self.eval).value(expr, &NoColumns).ok();
        let bytes = value.as_ref().map_or(0, Datum::heap_bytes);
        self.operations = self.operations.saturating_sub(1 + bytes / BYTES_AN_OPERATION);
        self.eval.meter.settle(0);
        value
    }

    /// Converts a value as an assignment in PL/pgSQL does.
    #[inline]
    pub fn convert(
        &mut self,
        value: Datum,
        from: TypeId,
        (ty, typmod): (TypeId, i32),
    ) -> Step<Datum> {
        if from == ty && typmod < 0 {
            return Ok(value);
        }
        let Some(cast) = self.cache.casts.get(&(from, ty, typmod)) else {
            return Err(Stop::Ask(Action::Bind(Arc::new(Binding::Cast(from, (ty, typmod))))));
        };
        let cast = Arc::clone(cast);
        if value.heap_bytes() < LARGE_BYTES {
            return self.cast(value, &cast);
        }
        if let Some(result) =
            self.cache.large_casts.iter().find_map(|pending| pending.result_for(&value, &cast))
        {
            return Ok(result?);
        }
        let large = Arc::new(LargeCast::new(value, cast));
        self.cache.large_casts.push(Arc::clone(&large));
        Err(Stop::Ask(Action::Convert(large)))
    }

    /// Evaluates an expression of one parameter.
    pub fn cast(&mut self, value: Datum, cast: &Expr) -> Step<Datum> {
        // A cast takes time in proportion to its value, which is in memory already.
        let brief = std::mem::take(&mut self.eval.meter);
        let converted = Scope::new(&[value], &self.eval).value(cast, &NoColumns);
        self.eval.meter = brief;
        Ok(converted?)
    }

    /// A value as text.
    pub fn text_of(&self, value: &Datum) -> String {
        let mut text = String::new();
        phantom_types::format::write_text(value, &self.eval.format, &mut text);
        text
    }
}

fn binding_key_of(host: &dyn Host) -> BindingKey {
    let key = host.settings().plan_key();
    xxhash_rust::xxh3::xxh3_64_with_seed(key.as_bytes(), host.catalog_version())
}
