//! Runs a statement in one go, if its earlier executions were short.
//!
//! Such an attempt has no effects, so it may be given up at any point. It reports no error either: the ordinary
//! execution that follows does.

use phantom_base::panics::contain;
use phantom_base::sync::{Arc, AtomicU32, Mutex, Ordering, RwLock};
use phantom_base::{Result, sqlstate};
use phantom_catalog::statistics::TableEstimate;
use phantom_catalog::{NO_COLOCATION, Table};
use phantom_functions::aggregates::{AGGREGATES, Function};
use phantom_ir::bound::{Aggregate, Command, Expr, ExprKind, Query};
use phantom_memory::{Meter, QueryMemory};
use phantom_types::{Batch, Datum};

use crate::build::kept::{GenericPlans, KeptUse};
use crate::fragment::{Finished, Fragment, FragmentInput, IdleFragment, Step, StepBudget};
use crate::storage::{RowWrite, Storage};

/// The limits on a statement, which bound the time to plan it: its nodes, its scans, and the size of its parameters.
const NODES_MAX: usize = 600;
const SCANS_MAX: usize = 6;
const PARAMETER_BYTES_MAX: usize = 16 << 10;
/// The limits on an attempt: the rows that it reads, its steps, its memory, and the size of its rows and writes.
const ROWS_MAX: u32 = 512;
const STEPS_MAX: usize = 12;
const STEP: StepBudget = StepBudget { rows: 1_024 };
const MEMORY_BYTES: usize = 2 << 20;
const RESULT_BYTES_MAX: usize = 128 << 10;
/// A kept plan may read twice as many rows as plans for known values have read, plus this many.
const SPARE_READS: u32 = 32;
/// The limit on the idle fragments of a statement. Each thread that runs it at the same time needs one.
const IDLE_MAX: usize = 4;

/// The history of a statement's executions on this node, and its kept plan.
pub struct ShortRuns {
    is_eligible: bool,
    is_nested: bool,
    /// The parameters that its operators compile as constants; `None` if each execution needs new operators.
    compiled_parameters: Option<Vec<usize>>,
    attempts: Credit,
    kept_uses: Credit,
    /// The most rows that a short execution has read by a plan for its own values.
    rows_read: AtomicU32,
    /// The kept plan, with the version of the catalog whose statistics it rests on.
    kept: RwLock<(u64, Arc<ReusableParts>)>,
}

/// The parts of executions that later ones reuse.
#[derive(Default)]
struct ReusableParts {
    plans: Arc<GenericPlans>,
    /// Each has the values of `ShortRuns::compiled_parameters` that it was built for.
    idle: Mutex<Vec<(Vec<Datum>, IdleFragment)>>,
}

/// The whole result of an attempt.
pub struct ShortResult {
    /// The returned rows.
    pub batches: Vec<Batch>,
    /// The count, the writes and the locks.
    pub finished: Finished,
    /// See `Fragment::rows_read`.
    pub rows_read: u64,
    /// Whether it ran by a plan that an earlier execution had made.
    pub has_reused_plan: bool,
}

/// Allows something as long as at most about one try in eight fails. Concurrent updates may be lost.
struct Credit(AtomicU32);

impl Credit {
    const FAILURE: u32 = 8;
    const MAX: u32 = 4 * Self::FAILURE;

    /// A credit that needs so many successes first.
    fn after(successes: u32) -> Self {
        Self(AtomicU32::new(Self::FAILURE - successes))
    }

    fn is_enough(&self) -> bool {
        self.0.load(Ordering::Relaxed) >= Self::FAILURE
    }

    fn note(&self, is_success: bool) {
        let old = self.0.load(Ordering::Relaxed);
        let new =
            if is_success { Self::MAX.min(old + 1) } else { old.saturating_sub(Self::FAILURE) };
        // In a steady state, threads only read it.
        if new != old {
            self.0.store(new, Ordering::Relaxed);
        }
    }
}

impl std::fmt::Debug for ShortRuns {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ShortRuns").finish_non_exhaustive()
    }
}

impl ShortRuns {
    /// The empty history of a query over the tables of its range table.
    pub fn new(query: &Query, tables: &[Arc<Table>]) -> Self {
        let is_eligible = !matches!(query.command, Command::Enforce(_) | Command::Analyze(_))
            && query.analysis.is_none()
            && !query.pauses()
            && tables.iter().all(|table| table.colocation != NO_COLOCATION)
            && query.size() <= NODES_MAX
            && is_metered(query)
            && query.parameters.len() <= NODES_MAX
            && query.scanned().len() <= SCANS_MAX;
        Self {
            is_eligible,
            is_nested: query.is_nested(),
            compiled_parameters: is_eligible.then(|| compiled_parameters(query)).flatten(),
            attempts: Credit::after(2),
            kept_uses: Credit::after(0),
            rows_read: AtomicU32::new(0),
            kept: RwLock::new((0, Arc::default())),
        }
    }

    /// Whether an attempt is likely to succeed.
    pub fn is_promising(&self, parameters: &[Datum]) -> bool {
        self.is_eligible
            && self.attempts.is_enough()
            && parameters.iter().map(Datum::heap_bytes).sum::<usize>() <= PARAMETER_BYTES_MAX
    }

    /// Records an ordinary execution, which has read so many rows.
    pub fn note_execution(&self, rows_read: u64) {
        let rows = u32::try_from(rows_read).ok().filter(|count| *count <= ROWS_MAX);
        self.rows_read.fetch_max(rows.unwrap_or(0), Ordering::Relaxed);
        self.attempts.note(rows.is_some());
    }

    /// Records whether an attempt's result could be used.
    pub fn note_attempt(&self, is_used: bool) {
        self.attempts.note(is_used);
    }

    /// Runs the statement to its end, or gives up. The caller bounds the reads of `storage`. `known` is called only for planning.
    pub fn attempt(
        &self,
        mut input: FragmentInput,
        storage: &dyn Storage,
        catalog_version: u64,
        known: impl FnOnce() -> Vec<Option<TableEstimate>>,
    ) -> Option<ShortResult> {
        input.memory = QueryMemory::alone(MEMORY_BYTES.min(input.memory.bytes));
        input.eval.meter = Meter::brief();
        let slot = self.kept_uses.is_enough().then(|| self.plan_slot(catalog_version));
        let has_plan = || slot.as_ref().is_some_and(|reused| reused.plans.has_any());
        // An INSERT of values has no plan but its writer.
        let has_reused_plan =
            has_plan() || slot.as_ref().is_some_and(|reused| !reused.idle.lock().is_empty());
        if !has_reused_plan || self.is_nested {
            input.known = known();
        }

        let run = || match &slot {
            Some(reused) => self.run_kept(reused, input, storage),
            None => run_whole(&mut Fragment::new(input)?, storage),
        };
        let result = contain("executor", run);

        // A read that storage has refused says nothing about the plan.
        let has_plan_failed = has_plan()
            && result.as_ref().is_err_and(|error| error.sqlstate == sqlstate::INTERNAL_ERROR);
        self.kept_uses.note(!has_plan_failed);
        if has_plan_failed && !self.kept_uses.is_enough() {
            // The tables may have grown since it was made.
            self.kept.write().1 = Arc::default();
        }
        result.ok()?.map(|result| ShortResult { has_reused_plan, ..result })
    }

    fn run_kept(
        &self,
        reused: &ReusableParts,
        input: FragmentInput,
        storage: &dyn Storage,
    ) -> Result<Option<ShortResult>> {
        let reads_max = 2 * self.rows_read.load(Ordering::Relaxed) + SPARE_READS;
        let constants: Option<Vec<Datum>> = self
            .compiled_parameters
            .as_ref()
            .and_then(|all| all.iter().map(|at| input.parameters.get(*at).cloned()).collect());
        let idle = constants.as_ref().and_then(|wanted| {
            reused
                .idle
                .lock()
                .pop()
                .filter(|(built_for, idle)| built_for == wanted && idle.fits(&input.tables))
        });
        let mut fragment = if let Some((_, idle)) = idle {
            idle.start(input, reads_max)?
        } else {
            let reads_left = Arc::new(AtomicU32::new(reads_max));
            let keeps_writer = constants.is_some() && input.query.is_write();
            Fragment::kept(
                input,
                KeptUse { plans: Arc::clone(&reused.plans), reads_left, keeps_writer },
            )?
        };

        let result = run_whole(&mut fragment, storage)?;
        if let Some(constants) = constants.filter(|_| result.is_some())
            && let Some(fragment) = IdleFragment::of(fragment)
        {
            let mut idle = reused.idle.lock();
            if idle.len() < IDLE_MAX {
                idle.push((constants, fragment));
            }
        }
        Ok(result)
    }

    fn plan_slot(&self, catalog_version: u64) -> Arc<ReusableParts> {
        let (version, slot) = self.kept.read().clone();
        if version == catalog_version {
            return slot;
        }
        let slot = Arc::default();
        *self.kept.write() = (catalog_version, Arc::clone(&slot));
        slot
    }
}

/// `None` if the fragment is not short.
fn run_whole(fragment: &mut Fragment, storage: &dyn Storage) -> Result<Option<ShortResult>> {
    let mut batches = Vec::new();
    for _ in 0..STEPS_MAX {
        match fragment.step(storage, STEP)? {
            Step::Batch(batch) => batches.push(batch),
            Step::Yield => {}
            Step::Paused(_) => break,
            Step::Done(finished) => {
                let sizes = batches
                    .iter()
                    .map(Batch::size_bytes)
                    .chain(finished.writes.iter().map(RowWrite::size_bytes));
                let is_short =
                    !fragment.has_exhausted_meter() && sizes.sum::<usize>() <= RESULT_BYTES_MAX;
                return Ok(is_short.then(|| ShortResult {
                    batches,
                    finished,
                    rows_read: fragment.rows_read(),
                    has_reused_plan: false,
                }));
            }
        }
    }
    Ok(None)
}

/// Whether the budgets cover all its work. They do not cover recursion, window frames, or the squares of long numbers.
fn is_metered(query: &Query) -> bool {
    let takes_squares = |call: &Aggregate| {
        AGGREGATES.iter().any(|aggregate| {
            aggregate.oid == call.procedure && matches!(aggregate.function, Function::Spread(_))
        })
    };
    let mut is_all = query.windows.is_empty()
        && query.with.iter().all(|cte| cte.recursion.is_none())
        && !query.grouping.iter().flat_map(|grouping| &grouping.aggregates).any(takes_squares);
    query.for_each_query(&mut |inside| is_all = is_all && is_metered(inside));
    is_all
}

/// See `ShortRuns::compiled_parameters`. Compiling also evaluates stable calls such as `now()`, which do not last.
fn compiled_parameters(query: &Query) -> Option<Vec<usize>> {
    if query.is_nested() {
        return None;
    }
    if query.is_write() {
        // A writer compiles such expressions again by itself.
        return (query.with.is_empty() && !query.is_merge()).then(Vec::new);
    }
    let above = Query { from: Vec::new(), filter: None, ..query.clone() };
    let mut parameters = Vec::new();
    let mut is_transient = |node: &Expr| match node.kind {
        ExprKind::Param(at) => {
            parameters.push(usize::from(at));
            // Equal values of other types may differ, as `1.0` and `1.00` do.
            !node.ty.is_integer()
        }
        ExprKind::Steps(_) => !node.is_immutable(),
        ExprKind::CastByText(_) => !node.reads_columns(),
        _ => !node.reads_columns() && !node.is_immutable(),
    };
    let mut found = false;
    above.for_each_expr(&mut |expr| found |= expr.any(&mut is_transient));
    (!found).then_some(parameters)
}
