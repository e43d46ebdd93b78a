//! A fragment: a bound query that runs over one snapshot in budgeted steps.

use phantom_base::sync::Arc;
use phantom_base::{Clock, Error, Map, Result};
use phantom_catalog::statistics::TableEstimate;
use phantom_catalog::{NO_COLOCATION, Table};
use phantom_ir::bound::{Expr, ExprKind, IndexFormulas, Query, SubqueryKind, membership};
use phantom_ir::program::{Compiler, Failures};
use phantom_memory::QueryMemory;
use phantom_types::{
    BATCH_ROWS, Batch, Datum, EvalContext, SequenceValues, SessionFormat, SideEffects,
};

use crate::brief::allows_brief_steps;
use crate::build::kept::KeptUse;
use crate::build::lock::watching_subqueries;
use crate::build::{Builder, Inputs, SessionLink};
use crate::explain::Analyzed;
use crate::foreign::ForeignKeyChecks;
use crate::lowering::lowered;
use crate::memory::{Memory, Reservation};
use crate::op::{Chunk, LockedRows, References};
use crate::operator::{IdleWriter, NextRun, Operator, Progress, StepContext, Writer};
use crate::pause::{CallQueue, CallRequest, CallResults, Pause};
use crate::row_store::value_bytes;
use crate::run::SortedRun;
use crate::statement_writes::{ChangedRow, EarlierWrites};
use crate::storage::{LockedRow, RowWrite, Storage};
use crate::system_rows::SystemRows;

/// The maximum size of a result batch, unless a single row is larger.
const RESULT_BYTES: usize = 256 << 10;

/// An incremental statement pauses to hand its writes over once they have this size.
const HANDED_BYTES: usize = 1 << 20;

/// The rows in memory that a brief step may examine.
const BRIEF_ROWS: u32 = 64;

/// The inputs of a fragment.
#[derive(Clone)]
pub struct FragmentInput {
    /// The query.
    pub query: Arc<Query>,
    /// The tables of its range table, in its order.
    pub tables: Vec<Arc<Table>>,
    /// A value for each parameter.
    pub parameters: Arc<[Datum]>,
    /// The context of its expressions. Its meter is set to the fragment's memory.
    pub eval: EvalContext,
    /// Row ids for an INSERT into a table without a primary key, one per row.
    pub hidden_keys: Vec<[u8; 12]>,
    /// Its memory limit, beyond which it fails with 53200.
    pub memory: QueryMemory,
    /// Whether deferred foreign keys are left to the commit, because the transaction has more than
    /// this statement.
    pub defers: bool,
    /// The clock, which only EXPLAIN ANALYZE uses.
    pub clock: Option<Arc<dyn Clock>>,
    /// The size estimate of each table; may be empty.
    pub known: Vec<Option<TableEstimate>>,
}

/// The result of one step.
pub enum Step {
    /// Rows of the result (of a write: of RETURNING), visible targets only; step again.
    Batch(Batch),
    /// The budget is used up; step again.
    Yield,
    /// The query waits for its session; call `Fragment::resume`, and step again.
    Paused(Pause),
    /// The fragment has finished.
    Done(Finished),
}

/// The outcome of a finished fragment.
#[derive(Debug)]
pub struct Finished {
    /// Rows returned by SELECT, else rows written.
    pub count: u64,
    /// The rows to write, in any order. Each key occurs once, with the state that was read there.
    pub writes: Vec<RowWrite>,
    /// Rows to be locked, each once, in no order.
    pub locks: Vec<LockedRow>,
    /// Whether the result relies on the absence of referencing rows. It is valid only if no such
    /// row is written between that check and the acquisition of its locks.
    pub looked_for_children: bool,
    /// Values of sequences that the fragment was given and did not use.
    pub unused: Vec<SequenceValues>,
    /// Its side effects, such as the allocation of sequence values.
    pub side_effects: SideEffects,
    /// The rows of an incremental statement that still need `Fragment::enforcing_keys`. All its writes are then in
    /// the transaction.
    pub unchecked: Vec<ChangedRow>,
}

/// The rows that a fragment works on.
enum Subject<'a> {
    Query,
    Kept(KeptUse),
    Chunk(Arc<dyn Chunk>),
    Changes(&'a [ChangedRow]),
}

enum Root {
    Read(Box<dyn Operator>),
    Write(Box<dyn Writer>),
}

impl Root {
    fn operator(&mut self) -> &mut dyn Operator {
        match self {
            Self::Read(root) => &mut **root,
            Self::Write(root) => &mut **root,
        }
    }
}

/// A running query. It may move to another thread between steps.
pub struct Fragment {
    root: Root,
    eval: EvalContext,
    /// The rows of the system relations that it reads.
    system: SystemRows,
    memory: Memory,
    /// The columns that are sent, if some are not.
    visible: Option<Vec<usize>>,
    /// A batch that is returned in parts, and the number of rows already returned.
    pending: Option<(Batch, usize)>,
    /// The reservation for the pending batch, which outlives a step.
    pending_reservation: Reservation,
    locked: LockedRows,
    session: Option<SessionLink>,
    earlier: EarlierWrites,
    /// The reservation for the three fields above.
    state_reservation: Reservation,
    /// The outcome, during the last pause.
    finished: Option<Box<Finished>>,
    returned: u64,
    rows_read: u64,
    /// The measurements, under EXPLAIN ANALYZE.
    analyzed: Option<Box<Analyzed>>,
    has_ended: bool,
    /// Whether its programs hold memory for computed constants.
    has_constants: bool,
    kept_write: Option<Box<KeptWrite>>,
}

/// The statement and tables of a kept writer. Its foreign keys are enforced by a new operator each time.
struct KeptWrite {
    query: Arc<Query>,
    tables: Arc<[Arc<Table>]>,
    formulas: Arc<[IndexFormulas]>,
}

enum IdleRoot {
    Read(Box<dyn Operator>),
    Write(Box<dyn IdleWriter>, Box<KeptWrite>),
}

/// The rewound operators of a statement with a kept plan, with their compiled expressions and buffers.
pub(crate) struct IdleFragment {
    root: IdleRoot,
    visible: Option<Vec<usize>>,
    locked: LockedRows,
    earlier: EarlierWrites,
}

impl IdleFragment {
    /// `None` if the operators of this finished fragment cannot run again.
    pub fn of(fragment: Fragment) -> Option<Self> {
        let Fragment { root, visible, locked, earlier, has_constants, kept_write, .. } = fragment;
        let root = match root {
            Root::Read(_) if has_constants => return None,
            Root::Read(mut root) => {
                root.rewind()?;
                IdleRoot::Read(root)
            }
            Root::Write(root) => {
                let mut writer = root.into_idle()?;
                writer.rewind().then_some(IdleRoot::Write(writer, kept_write?))?
            }
        };
        Some(Self { root, visible, locked, earlier })
    }

    /// Whether it can run over these descriptors. A writer maintains the indexes of those that it was built for.
    pub fn fits(&self, tables: &[Arc<Table>]) -> bool {
        let IdleRoot::Write(_, kept) = &self.root else { return true };
        kept.tables.iter().map(Arc::as_ptr).eq(tables.iter().map(Arc::as_ptr))
    }

    /// Begins another execution of the same statement.
    pub fn start(self, input: FragmentInput, reads_max: u32) -> Result<Fragment> {
        let Self { root, visible, locked, earlier } = self;
        let FragmentInput { parameters, eval, hidden_keys, .. } = input;
        let mut memory = Memory::new(&input.memory);
        let (root, kept_write) = match root {
            IdleRoot::Read(mut root) => {
                root.rewind().expect("idle operators can be rewound").bind(&parameters, reads_max);
                (Root::Read(root), None)
            }
            IdleRoot::Write(idle, kept) => {
                eval.meter.begin(memory.free());
                let mut writer =
                    idle.start(NextRun { parameters, eval: &eval, hidden_keys, reads_max })?;
                memory.resize(&mut Reservation::new("Constants"), eval.meter.held())?;

                let KeptWrite { query, tables, formulas } = &*kept;
                if ForeignKeyChecks::of_statement(query, tables).any() {
                    let how = (locked.clone(), input.defers);
                    writer =
                        Box::new(References::new(Some(writer), query, (tables, formulas), how));
                }
                (Root::Write(writer), Some(kept))
            }
        };
        Ok(Fragment {
            visible,
            kept_write,
            ..Fragment::with_root(root, eval, memory, locked, earlier)
        })
    }
}

impl Fragment {
    /// Validates a query and builds its operators, without reading rows. Call it on a worker: it
    /// recurses as deep as the query nests, and evaluating LIMIT and OFFSET may take long.
    ///
    /// # Errors
    /// `XX000` for a query that the binder would not produce; `54001` if it joins too many tables;
    /// `2201W`, `2201X` and other errors of LIMIT and OFFSET.
    pub fn new(input: FragmentInput) -> Result<Self> {
        Self::build(input, &Subject::Query)
    }

    /// Like `new`, by the statement's kept plan if it can have one.
    pub(crate) fn kept(input: FragmentInput, kept: KeptUse) -> Result<Self> {
        Self::build(input, &Subject::Kept(kept))
    }

    /// Like `new`, for an INSERT of one row that is repeated for each row of a chunk. The values of
    /// that row replace the first parameters.
    ///
    /// # Errors
    /// As `new`.
    pub fn loading(input: FragmentInput, chunk: Arc<dyn Chunk>) -> Result<Self> {
        Self::build(input, &Subject::Chunk(chunk))
    }

    /// Enforces a statement's foreign keys on its `Finished::unchecked`. Unlike the statement, this can run again.
    ///
    /// # Errors
    /// As `new`.
    pub fn enforcing_keys(mut input: FragmentInput, changes: &[ChangedRow]) -> Result<Self> {
        input.query = Arc::new(Query { analysis: None, calls: None, ..Query::clone(&input.query) });
        Self::build(input, &Subject::Changes(changes))
    }

    fn build(input: FragmentInput, subject: &Subject<'_>) -> Result<Self> {
        let FragmentInput { mut query, mut tables, parameters, mut eval, .. } = input;
        let FragmentInput { hidden_keys, memory, defers, clock, known, .. } = input;
        let is_bound = tables.len() == query.relations.len()
            && tables
                .iter()
                .zip(&query.relations)
                .all(|(table, relation)| table.oid == relation.table);
        if !is_bound {
            return Err(Error::internal("tables do not match the query's relations"));
        }
        let mut reserved = Memory::new(&memory);
        let system = system_rows(&query, &mut tables, &parameters, &mut eval, &mut reserved)?;
        let (tables, known): (Arc<[_]>, Arc<[_]>) = (tables.into(), known.into());
        query = lowered(&query)?.map_or(query, Arc::new);
        let mut analyzed = None;
        if query.analysis.is_some() {
            let clock = clock.ok_or_else(|| Error::internal("EXPLAIN ANALYZE needs a clock"))?;
            let new =
                Analyzed::new(&query, (tables.clone(), known.clone()), parameters.clone(), clock);
            query = Arc::clone(&new.query);
            analyzed = Some(Box::new(new));
        }
        let inputs = Inputs {
            defers,
            counts: analyzed.as_ref().map(|analyzed| analyzed.counts.clone()),
            statistics: known,
            chunk: if let Subject::Chunk(chunk) = subject { Some(Arc::clone(chunk)) } else { None },
            kept: if let Subject::Kept(kept) = subject { Some(kept.clone()) } else { None },
            ..inputs_of(&query, tables, parameters, memory)
        };
        let mut memory = reserved;
        eval.meter.begin(memory.free());
        let builder = Builder { query: &query, inputs: &inputs, eval: &eval };
        let root = if let Subject::Changes(changes) = subject {
            let tables = (&*inputs.tables, &inputs.formulas);
            let keys = References::new(None, &query, tables, (inputs.locked.clone(), defers));
            Root::Write(Box::new(keys.after(changes)))
        } else if query.is_write() {
            Root::Write(builder.write(&query, hidden_keys)?)
        } else {
            Root::Read(watching_subqueries(&inputs, builder.select()?))
        };
        let visible = builder.visible();
        let visible = (visible.len() < query.targets.len()).then_some(visible);
        if let Some(analyzed) = &mut analyzed {
            analyzed.mark_planned();
        }
        // The constants of the fragment's programs live as long as the fragment.
        memory.resize(&mut Reservation::new("Constants"), eval.meter.held())?;
        let kept_write = builder.keeps_writer().then(|| {
            Box::new(KeptWrite { query, tables: inputs.tables, formulas: inputs.formulas })
        });
        Ok(Self {
            system,
            kept_write,
            visible,
            session: inputs.session,
            analyzed,
            has_constants: eval.meter.held() > 0,
            ..Self::with_root(root, eval, memory, inputs.locked, inputs.earlier)
        })
    }

    fn with_root(
        root: Root,
        eval: EvalContext,
        memory: Memory,
        locked: LockedRows,
        earlier: EarlierWrites,
    ) -> Self {
        Self {
            root,
            eval,
            system: SystemRows::default(),
            memory,
            visible: None,
            pending: None,
            pending_reservation: Reservation::new("The result"),
            locked,
            session: None,
            earlier,
            state_reservation: Reservation::new("LockRows"),
            finished: None,
            returned: 0,
            rows_read: 0,
            analyzed: None,
            has_ended: false,
            has_constants: false,
            kept_write: None,
        }
    }

    /// Runs until rows are ready, the budget is spent, or the query ends. It must not be called
    /// again after the end or an error.
    ///
    /// # Errors
    /// Errors from expressions and storage; `53200` if it exceeds its memory.
    pub fn step(&mut self, storage: &dyn Storage, budget: StepBudget) -> Result<Step> {
        // Return the rest of the previous batch first.
        if let Some(batch) = self.next_part() {
            self.reserve_pending()?;
            return Ok(Step::Batch(batch));
        }

        if let Some(finished) = self.finished.take() {
            return Ok(Step::Done(*finished));
        }
        if let Some(pause) = self.next_pause() {
            return Ok(Step::Paused(pause));
        }

        // Run the root operator for one budget of rows.
        assert!(!self.has_ended, "stepped a finished fragment");
        self.eval.meter.begin(self.memory.free());
        let before;
        let storage = if self.system.is_empty() {
            storage
        } else {
            before = self.system.layered_over(storage);
            &before
        };
        let is_brief = budget == StepBudget::BRIEF;
        let mut cx = StepContext {
            storage,
            eval: &self.eval,
            memory: &mut self.memory,
            rows: if is_brief { BRIEF_ROWS } else { budget.rows },
            is_brief,
            rows_read: 0,
        };
        let progress = match (&mut self.analyzed, &mut self.root) {
            (Some(analyzed), root) => analyzed.step(root.operator(), &mut cx),
            (None, root) => root.operator().step(&mut cx),
        };
        self.rows_read += cx.rows_read;
        // Expression values do not outlive a step. Anything that does has a reservation.
        self.eval.meter.begin(0);
        let state_bytes = self.locked.size_bytes()
            + self.earlier.size_bytes()
            + self.session.as_ref().map_or(0, |session| session.queue.size_bytes());
        self.memory
            .resize(&mut self.state_reservation, state_bytes)
            .inspect_err(|_| self.has_ended = true)?;

        // Return the rows, or the statement's effects once it has ended.
        match progress.inspect_err(|_| self.has_ended = true)? {
            Progress::Yield => Ok(self.next_pause().map_or(Step::Yield, Step::Paused)),
            Progress::Batch(batch) => {
                self.returned += batch.rows() as u64;
                let is_plan =
                    self.analyzed.as_ref().is_some_and(|analyzed| analyzed.has_returned_plan);
                let batch = if is_plan { batch } else { self.without_hidden_columns(batch) };
                self.pending = Some((batch, 0));
                let part = self.next_part();
                self.reserve_pending().inspect_err(|_| self.has_ended = true)?;
                Ok(part.map_or(Step::Yield, Step::Batch))
            }
            Progress::Done => Ok(self.end()),
        }
    }

    /// See `QueryMemory::set_precedence`.
    pub fn set_precedence(&self, has_precedence: bool) {
        self.memory.of_query().set_precedence(has_precedence);
    }

    fn end(&mut self) -> Step {
        self.has_ended = true;
        let (count, mut writes) = match &mut self.root {
            Root::Read(_) => (self.returned, Vec::new()),
            Root::Write(root) => root.finish(),
        };
        writes.append(&mut self.earlier.take());
        let mut finished = Finished {
            count,
            writes,
            looked_for_children: self.locked.looked_for_children(),
            locks: self.locked.take(),
            unused: self.eval.volatile_state.unused(),
            side_effects: self.eval.volatile_state.side_effects(),
            unchecked: self.earlier.take_changes(),
        };
        if finished.unchecked.is_empty() {
            return Step::Done(finished);
        }

        // Foreign keys need all rows in the transaction.
        let writes = std::mem::take(&mut finished.writes);
        let locks = std::mem::take(&mut finished.locks);
        self.finished = Some(Box::new(finished));
        Step::Paused(Pause { request: CallRequest::default(), writes, locks })
    }

    /// The pause for a posted call, or for the writes that have piled up without one.
    fn next_pause(&mut self) -> Option<Pause> {
        let posted = self.session.as_ref()?.queue.next_request();
        let request = posted
            .or_else(|| (self.earlier.write_bytes() > HANDED_BYTES).then(CallRequest::default))?;
        let locks = if self.earlier.is_incremental { self.locked.take() } else { Vec::new() };
        Some(Pause { request, writes: self.earlier.take(), locks })
    }

    /// Whether it can be stepped with `StepBudget::BRIEF`.
    pub fn allows_brief_steps(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.allows_brief_steps)
    }

    /// Ends a pause. The calls may have changed the session's `format`, which aggregates and constraints then follow.
    pub fn resume(&mut self, results: CallResults, format: &Arc<SessionFormat>) {
        if !Arc::ptr_eq(&self.eval.format, format) {
            let current = Arc::make_mut(&mut self.eval.format);
            *current =
                SessionFormat { names: current.names.clone(), ..SessionFormat::clone(format) };
        }
        self.session.as_ref().expect("only a query with calls pauses").queue.answer(results);
    }

    /// Whether its meter has refused something, even if a handler has caught that error.
    pub(crate) fn has_exhausted_meter(&self) -> bool {
        self.eval.meter.ran_out()
    }

    /// How many rows of tables it has read so far, before any condition.
    pub fn rows_read(&self) -> u64 {
        self.rows_read
    }

    /// The memory that its statement has needed so far (`QueryMemory::demand_bytes`).
    pub fn demand_bytes(&self) -> usize {
        self.memory.demand_bytes()
    }

    /// The size of its writes so far, so that the caller can enforce a limit early.
    pub fn written_bytes(&self) -> usize {
        match &self.root {
            Root::Read(_) => 0,
            Root::Write(root) => root.written_bytes(),
        }
    }

    /// The values that the fragment has allocated from sequences so far.
    pub fn drawn(&self) -> SideEffects {
        self.eval.volatile_state.side_effects().only_allocated()
    }

    /// Takes the writes that can no longer change. The rest are returned at the end.
    pub fn take_writes(&mut self) -> Vec<RowWrite> {
        match &mut self.root {
            Root::Read(_) => Vec::new(),
            Root::Write(root) => root.take_writes(),
        }
    }

    /// Makes an index build hand its entries over as runs that expand to at most `run_bytes`. The caller
    /// must then call `take_run` after each step.
    pub fn write_runs(&mut self, run_bytes: usize) {
        if let Root::Write(root) = &mut self.root {
            root.write_runs(run_bytes);
        }
    }

    /// Takes the run that the last step has completed.
    pub fn take_run(&mut self) -> Option<SortedRun> {
        match &mut self.root {
            Root::Read(_) => None,
            Root::Write(root) => root.take_run(),
        }
    }

    fn reserve_pending(&mut self) -> Result<()> {
        let bytes = self.pending.as_ref().map_or(0, |(batch, _)| batch.size_bytes());
        self.memory.resize(&mut self.pending_reservation, bytes)
    }

    /// The batch without hidden columns.
    fn without_hidden_columns(&self, batch: Batch) -> Batch {
        let Some(visible) = &self.visible else { return batch };
        let rows = batch.rows();
        let is_shown = |(at, column)| visible.contains(&at).then_some(column);
        let columns = batch.into_columns().into_iter().enumerate().filter_map(is_shown).collect();
        Batch::new(columns, rows)
    }

    /// Takes the next part of the pending batch.
    fn next_part(&mut self) -> Option<Batch> {
        let (batch, start) = self.pending.take()?;
        let rows = batch.rows();
        if start == 0 && rows <= BATCH_ROWS && batch.size_bytes() <= RESULT_BYTES {
            return Some(batch);
        }
        let (mut end, mut bytes) = (start, 0);
        while end < rows && end - start < BATCH_ROWS {
            bytes +=
                batch.columns().iter().map(|values| value_bytes(values.value(end))).sum::<usize>();
            if bytes > RESULT_BYTES && end > start {
                break;
            }
            end += 1;
        }
        let columns = batch.columns().iter().map(|column| column.slice(start..end)).collect();
        if end < rows {
            self.pending = Some((batch, end));
        }
        Some(Batch::new(columns, end - start))
    }
}

/// The state with which the queries of a statement begin.
fn inputs_of(
    query: &Arc<Query>,
    tables: Arc<[Arc<Table>]>,
    parameters: Arc<[Datum]>,
    memory: QueryMemory,
) -> Inputs {
    let session = query.calls.clone().map(|calls| SessionLink {
        calls,
        queue: CallQueue::default(),
        may_stop_early: may_stop_early(query),
        allows_brief_steps: allows_brief_steps(query),
    });
    let earlier = if query.pauses_for_effects() {
        EarlierWrites::incremental(ForeignKeyChecks::of_statement(query, &tables).any())
    } else {
        EarlierWrites::default()
    };
    let locks_first = earlier.is_incremental && query.locks_before_calls();
    Inputs {
        tables,
        formulas: query.indexes.as_slice().into(),
        parameters,
        memory,
        ctes: Map::new(),
        failures: Failures::default(),
        locked: LockedRows::default(),
        defers: false,
        counts: None,
        statistics: Arc::default(),
        first_outer: None,
        outer_batch: None,
        transient: Arc::default(),
        invariants: std::sync::Weak::new(),
        has_effects_in_with: query.has_effects_in_with(),
        locks_first,
        locks_row_by_row: !locks_first && query.has_locks() && query.may_leave_subquery_unread(),
        chunk: None,
        session,
        earlier,
        statement: Arc::clone(query),
        partition_feeds: Arc::default(),
        merged_partition: None,
        merge: None,
        kept: None,
    }
}

/// See `SessionLink::may_stop_early`.
fn may_stop_early(query: &Query) -> bool {
    let mut is_partly_read = |expr: &Expr| matches!(&expr.kind, ExprKind::Subquery(subquery) if subquery.kind != SubqueryKind::Scalar && membership(subquery).is_none() && subquery.nested.query.has_call());
    let mut found = query.limit.is_some();
    query.for_each_expr(&mut |expr| found = found || expr.any(&mut is_partly_read));
    query.for_each_query(&mut |inside| found = found || may_stop_early(inside));
    found
}

/// The rows of the system relations among `tables`.
fn system_rows(
    query: &Query,
    tables: &mut [Arc<Table>],
    parameters: &[Datum],
    eval: &mut EvalContext,
    memory: &mut Memory,
) -> Result<SystemRows> {
    if tables.iter().all(|table| table.colocation != NO_COLOCATION) {
        return Ok(SystemRows::default());
    }
    // All system relations and catalog functions must see the same snapshot.
    let format = Arc::make_mut(&mut eval.format);
    format.names = format.names.fixed();
    eval.meter.begin(memory.free());
    SystemRows::of(query, tables, Compiler { parameters, eval, failures: None }, memory)
}

/// The number of rows that a step may examine before it yields. It is a count and not a time, so
/// that simulations replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StepBudget {
    /// The number of rows.
    pub rows: u32,
}

impl StepBudget {
    /// The budget that a SQL worker gives a fragment before it runs the next one.
    pub const WORKER: Self = Self { rows: 8_192 };
    /// The budget on a session's thread, where no stored row is read. It needs `Fragment::allows_brief_steps`.
    pub const BRIEF: Self = Self { rows: 0 };
}
