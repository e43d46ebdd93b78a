//! Queries that run in bounded steps on SQL workers. Rows are sent as the gateway consumes them, and writes
//! are validated against the versions that the query read.
//!
//! A step that uses up its budget without producing a row requeues itself. Only rows and the final result
//! return to the node's thread, where the query waits for flow control credit.
//!
//! ```text
//! running  a query on its worker     checked  validation of its writes, and restarts
//! pinned   a query in a shard        tally    the progress of a bulk statement
//! build    a query that fills a new index with runs
//! restarts the limits that end its restarts
//! short    a query that needs no worker
//! ```

mod build;
mod checked;
mod pinned;
mod restarts;
mod running;
pub(super) mod short;
mod tally;

use std::cell::LazyCell;

pub use build::{encode_run, run_bytes};
use phantom_base::panics::contain;
use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Set, Term, Timestamp, sqlstate};
use phantom_catalog::Table;
use phantom_executor::{
    Finished, FragmentInput, LockedRow, RowWrite, Seen, Storage, concurrent_update,
};
use phantom_ir::bound::Command;
use phantom_ir::scalar::Scope;
use phantom_memory::{Meter, QueryMemory};
use phantom_mvcc::run::Run;
use phantom_mvcc::{Mode, Reader, Reads, RequestId, View};
use phantom_statement::Planned;
use phantom_types::{Datum, EvalContext, SequenceValues, SideEffects, has_used_up_values};
pub use pinned::{has_left_its_shard, leaves_its_shard};
pub use restarts::{Restarts, removal_locks};
use running::PART_BYTES;
pub use running::{Progress, Running, Stepped};

use super::active::{Active, Answer, Job, Stage, Task};
use super::rows::rows_for;
use super::sequences::Calls;
use super::storage::{GroupStorage, relation_in, storage_key, storage_key_of};
use super::transactions::locks::{LOCK_BYTES, lost_locks, mode_of, mode_of_write};
use super::transactions::snapshots::StorageCheck;
use super::work::{KeyRange, Reply, Rows};
use super::{Context, GroupLeader};

/// A query with its parameters and its progress.
#[expect(clippy::struct_excessive_bools, reason = "each is an independent fact")]
pub struct StepsJob {
    planned: Arc<Planned>,
    parameters: Arc<[Datum]>,
    eval: EvalContext,
    /// The generated row IDs for new rows of a table without a primary key.
    row_ids: Vec<[u8; 12]>,
    /// Whether the gateway is on this node, so that rows need no encoding.
    is_local: bool,
    /// Whether foreign key checks may be deferred to the commit.
    defers_checks: bool,
    /// Whether a session thread has already found that the query is too long to run inline.
    pub(in crate::leader) needs_worker: bool,
    /// The execution state, between two steps.
    parked: Option<Box<Running>>,
    /// The storage that the running query reads.
    storage: Option<Arc<GroupStorage>>,
    /// RETURNING rows, held back until the commit.
    held_back_rows: Vec<Rows>,
    /// The writes to validate: all of them once the query has finished, or else one part (a batch that is
    /// stored while the query goes on).
    finished: Option<Arc<Finished>>,
    /// The values that the query's last attempt has taken from sequences.
    pub(in crate::leader) allocated_values: SideEffects,
    /// The timestamp at which the query read.
    read_at: Timestamp,
    /// Set while the query repeats its search for the children or parents of foreign keys: the term in which
    /// the first search took its locks.
    row_locks_term: Option<Term>,
    pub(in crate::leader) restarts: Restarts,
    /// Whether the query holds locks of discarded attempts, which the current attempt may not need.
    has_former_locks: bool,
    /// Set if the query locks whole tables, because its row locks do not let it finish.
    table_locks: Option<TableLockStage>,
    /// The multiplier for sequence values, doubled whenever the query runs out of them.
    values_factor: u64,
    /// Set if the query runs in a shard.
    pin: Option<pinned::Pin>,
    /// Whether the query builds indexes whose descriptor is not written yet.
    is_build: bool,
    /// The sorted run of index entries that such a build is writing.
    run: Option<Run>,
}

/// The progress of a statement that locks whole tables, with the term in which it requested the locks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TableLockStage {
    /// Waiting for the table locks.
    Requested(Option<Term>),
    /// The table locks have been held since before the read.
    Granted(Option<Term>),
}

impl StepsJob {
    pub fn new(
        planned: Arc<Planned>,
        parameters: Arc<[Datum]>,
        eval: EvalContext,
        hidden_keys: Vec<[u8; 12]>,
        (is_local, defers): (bool, bool),
    ) -> Self {
        Self {
            planned,
            parameters,
            eval,
            row_ids: hidden_keys,
            is_local,
            defers_checks: defers,
            needs_worker: false,
            parked: None,
            storage: None,
            held_back_rows: Vec::new(),
            finished: None,
            allocated_values: SideEffects::default(),
            read_at: Timestamp::MIN,
            row_locks_term: None,
            restarts: Restarts::default(),
            has_former_locks: false,
            table_locks: None,
            values_factor: 1,
            pin: None,
            is_build: false,
            run: None,
        }
    }

    /// If the query has distributed tables, pins it to the shard `set`: it must then read and write no other
    /// shard (`pinned`).
    #[must_use]
    pub fn in_set(self, set: u32) -> Self {
        Self { pin: pinned::Pin::of(&self.planned, set), ..self }
    }

    /// Whether one of the query's distributed tables has no shard in `set`.
    pub fn is_outside(&self, set: u32) -> bool {
        self.tables().iter().any(|table| table.is_distributed() && !table.sets().contains(&set))
    }

    /// The timestamp at which a pinned query reads local and reference tables, once that is chosen.
    pub fn references_at(&self) -> Option<Timestamp> {
        self.pin.as_ref()?.references_at
    }

    /// The additional sequence values to request. The counts grow with each restart.
    pub fn wanted_sequence_values(&self) -> Calls {
        let calls = self.planned.sequences.iter();
        calls.map(|(sequence, count)| (*sequence, u64::from(*count) * self.values_factor)).collect()
    }

    /// Adds sequence values for the next attempt.
    pub fn add_sequence_values(&mut self, values: Vec<SequenceValues>) {
        self.eval.volatile_state.add(values);
    }

    /// The tables that the plan is bound to.
    pub fn tables(&self) -> &[Arc<Table>] {
        &self.planned.tables
    }

    /// The tables whose schema keys must still have the versions that the plan was bound to.
    pub fn checked_tables(&self) -> &[Arc<Table>] {
        if self.is_build { &[] } else { self.tables() }
    }

    /// The query's plan.
    pub fn planned(&self) -> &Planned {
        &self.planned
    }

    /// One span over all rows that the query may read in its group.
    pub fn reads(&self) -> Reads {
        let relation = |table: &Arc<Table>| match &self.pin {
            Some(pin) => table.is_distributed().then(|| relation_in(pin.set, table)),
            None => Some(relation_in(table.colocation, table)),
        };
        if let Some((start, end)) = self.range_of_prefixes()
            && let Some(relation) = self.tables().first().and_then(relation)
        {
            return Reads::Span(relation.key(&start), relation.key(&end));
        }
        let mut relations: Vec<_> = self.tables().iter().filter_map(relation).collect();
        relations.sort_unstable();
        match (relations.first(), relations.last()) {
            (Some(first), Some(last)) => Reads::Span(first.prefix().to_vec(), last.end().to_vec()),
            _ => Reads::Keys(Vec::new()),
        }
    }

    /// The keys to which the filter confines the query's only table, if they are cheap to compute.
    fn range_of_prefixes(&self) -> Option<KeyRange> {
        let prefixes = self.planned.prefixes.as_ref()?;
        let eval = EvalContext { meter: Meter::brief(), ..self.eval.clone() };
        let range = || Ok(prefixes.range(&Scope::new(&self.parameters, &eval)));
        contain("computation of keys", range).ok()?
    }

    /// Whether the query enforces a new constraint or index on existing rows.
    fn enforces(&self) -> bool {
        matches!(self.planned.query.command, Command::Enforce(_))
    }

    /// Whether the query continues after its present writes, which therefore become intents.
    pub fn is_storing_a_part(&self) -> bool {
        self.parked.is_some()
    }

    /// What the query is about to store: a sorted run if it is an index build, or else its writes.
    pub fn to_store(&self) -> (Option<&Run>, &[RowWrite]) {
        (self.run.as_ref(), self.finished.as_ref().map_or(&[], |finished| &finished.writes))
    }

    /// The size of the writes or the sorted run that the query is about to store.
    pub fn written_bytes(&self) -> usize {
        let writes = self.finished.iter().flat_map(|finished| &finished.writes);
        writes.map(RowWrite::size_bytes).chain(self.run.as_ref().map(|run| run.0.len())).sum()
    }

    /// The rows that the finished query locks without writing them.
    pub fn locks(&self) -> &[LockedRow] {
        self.finished.as_ref().map_or(&[], |finished| &finished.locks)
    }

    /// The storage keys of the query's writes, in order, then those of its row locks, each with its lock
    /// mode.
    pub fn latched_keys(&self) -> Vec<(Vec<u8>, Mode)> {
        let writes = self.finished.as_ref().map_or(&[][..], |finished| &finished.writes);
        let writes = writes.iter().zip(write_modes(self.tables(), writes));
        let writes = writes.filter(|(write, _)| write.seen != Seen::Covered);
        let locks = self.locks().iter();
        let locks = locks.map(|row| (storage_key_of(&row.table, &row.key), mode_of(row.strength)));
        writes.map(|(write, mode)| (storage_key(write), mode)).chain(locks).collect()
    }

    /// The stand-in keys that the finished query locks in place of its parents in reference tables
    /// (`proxies`).
    pub fn proxies(&self) -> &[(Vec<u8>, Mode)] {
        self.pin.as_ref().map_or(&[], |pin| &pin.proxies)
    }

    /// Records the locks on parents that this attempt needs, for the next attempt. Returns whether the query
    /// has held them all since before it read.
    fn record_parent_locks(&mut self, term: Option<Term>) -> bool {
        if std::mem::replace(&mut self.row_locks_term, term) != term {
            self.restarts.forget_parents();
        }
        let writes = self.finished.as_ref().map_or(&[][..], |finished| &finished.writes);
        let proxies = self.pin.iter().flat_map(|pin| pin.proxies.iter().cloned());
        !self.restarts.add_parents(removal_locks(&self.planned.tables, writes).chain(proxies))
    }

    /// Takes back the RETURNING rows of a commit that was postponed.
    pub fn restore_held_back_rows(&mut self, rows: Vec<Rows>) {
        self.held_back_rows = rows;
    }

    /// Whether the query is running again on the newest rows, now that it holds its locks.
    pub fn is_rereading_under_locks(&self) -> bool {
        self.row_locks_term.is_some()
            || matches!(self.table_locks, Some(TableLockStage::Granted(_)))
    }

    /// Whether the query holds or waits for exclusive locks on its tables.
    pub fn takes_tables(&self) -> bool {
        self.table_locks.is_some()
    }

    /// The executor's input, without statistics and a clock.
    fn input(&self, tables: Vec<Arc<Table>>, memory: QueryMemory) -> FragmentInput {
        FragmentInput {
            query: self.planned.query.clone(),
            tables,
            parameters: self.parameters.clone(),
            eval: self.eval.clone(),
            hidden_keys: self.row_ids.clone(),
            memory,
            defers: self.defers_checks,
            clock: None,
            known: Vec::new(),
        }
    }

    /// Discards the state of an attempt before a restart.
    fn reset(&mut self) {
        self.row_locks_term = None;
        self.parked = None;
        self.storage = None;
        self.held_back_rows.clear();
        self.finished = None;
        if let Some(pin) = &mut self.pin {
            pin.references_at = None;
            pin.proxies.clear();
        }
    }
}

impl Active {
    fn steps_job(&mut self) -> &mut StepsJob {
        match &mut self.job {
            Job::Steps(job) => job,
            _ => unreachable!("the caller matched the job"),
        }
    }

    /// A view of the newest rows, if the request reads at an older snapshot.
    fn newest_view(&self, context: &Context<'_>, group: GroupId) -> Option<View> {
        // Without a read timestamp the request has no older snapshot, and needs no second view.
        self.scope.read_ts?;
        // Open intents are waited for later, when the rows are validated.
        let (visibility, _) = context.shared.horizon.newest(group, &self.scope.intents);
        let newest = Reader::newest(Arc::clone(&context.shared.engine), visibility);
        Some(View::new(newest, &self.overlay))
    }

    /// Runs the request's query on this thread if the query is short, and holds its rows back. Returns `None`
    /// if a worker must run it.
    fn run_short(
        &mut self,
        context: &mut Context<'_>,
        tables: &[Arc<Table>],
        storage: &dyn Storage,
    ) -> Option<Finished> {
        let Job::Steps(job) = &mut self.job else { return None };
        if job.needs_worker || !short::is_promising(&job.planned, &job.parameters) {
            return None;
        }
        let shared = &mut *context.shared;
        let input = job.input(tables.to_vec(), QueryMemory::alone(shared.memory.bytes));
        let result = short::attempt(&job.planned, input, storage, &shared.catalog, &self.overlay)
            .filter(|attempt| {
                attempt.finished.writes.iter().map(RowWrite::size_bytes).sum::<usize>()
                    <= shared.intents_from_bytes
            })
            .filter(|attempt| {
                self.result_memory
                    .grow(attempt.batches.iter().map(phantom_types::Batch::size_bytes).sum())
                    .is_ok()
            });
        job.planned.short_runs.note_attempt(result.is_some());

        let result = result?;
        phantom_base::mark!("a_short_query_needs_no_worker");
        shared.queries.add_short(&result);
        if result.rows_read > 0 {
            context.reply(self.origin, Reply::RowsRead(result.rows_read));
        }
        job.storage = None;
        job.allocated_values = result.finished.side_effects.clone().only_allocated();
        job.held_back_rows
            .extend(result.batches.into_iter().flat_map(|batch| rows_for(job.is_local, batch)));
        Some(result.finished)
    }

    fn report_counts(&self, context: &mut Context<'_>, group: GroupId, stepped: &Stepped) {
        if let Some(count) = stepped.rows_read() {
            context.reply(self.origin, Reply::RowsRead(count));
        }
        if let Some(counts) = stepped.counts(group) {
            context.reply(self.origin, Reply::Progress(counts));
        }
    }
}

impl GroupLeader {
    pub(super) fn start_steps(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        (view, check): (View, StorageCheck),
        at: Timestamp,
    ) {
        // A new constraint is validated under exclusive table locks, which may have been lost.
        let active = &mut self.active[request];
        let job = active.steps_job();
        let is_build = job.is_build;
        if job.enforces() && !is_build && !active.has_exclusive_tables(&self.lock_table) {
            self.fail(context, request, lost_locks());
            return;
        }

        // Open the storage, and try to finish without a worker.
        let mut tables = active.job.tables().to_vec();
        let check = (!check.is_empty()).then(|| (check, view.stored().clone()));
        active.steps_job().read_at = at;
        let rows = match open_storage(self, context, request, view, &mut tables) {
            Ok(rows) => rows,
            Err(error) => return self.fail(context, request, error),
        };
        let active = &mut self.active[request];
        if check.is_none()
            && let Some(finished) = active.run_short(context, &tables, &*rows)
        {
            return self.steps_done(context, request, finished);
        }

        // A worker builds the fragment and runs its first step.
        context.shared.queries.on_workers += 1;
        let (is_cancelled, budget) = (active.cancellation_flag(), active.budget);
        let mut input = active.steps_job().input(tables, context.shared.memory.for_fragments());
        input.eval.meter = Meter::of_query(&input.memory, Arc::clone(&is_cancelled));
        input.clock.clone_from(&context.shared.clock);
        if active.steps_job().planned.needs_statistics() {
            input.known =
                context.shared.catalog.planner_statistics(active.job.tables(), &active.overlay);
        }
        let job = active.steps_job();
        let (is_local, is_pinned) = (job.is_local, job.pin.is_some());
        let running = Box::new(Running {
            check,
            tally: tally::Tally::of(&input),
            input: Some(Box::new(input)),
            fragment: None,
            unchecked: None,
            writes: Vec::new().into_iter(),
            finished: None,
            storage: rows,
            budget,
            intents_from_bytes: context.shared.intents_from_bytes,
            part_bytes: PART_BYTES,
            is_build,
            is_local,
            is_pinned,
            is_cancelled,
            ticket: context.shared.ticket(self.group, request),
            lookahead: running::LookaheadSteps::default(),
            yields_left: None,
        });
        self.give_to_worker(context, request, Task::Step(running));
    }

    /// Resumes a query after a part of its writes has been stored.
    pub(super) fn part_written(&mut self, context: &mut Context<'_>, request: RequestId) {
        let active = &mut self.active[request];
        active.write_ticket = None;
        let job = active.steps_job();
        (job.finished, job.run) = (None, None);
        let rows = job.held_back_rows.iter().map(Rows::size_bytes).sum();
        match active.result_memory.resize(rows) {
            Ok(()) => self.next_step(context, request),
            Err(error) => self.fail(context, request, error),
        }
    }

    /// Gives the next step to a worker, unless the query waits for admission.
    fn next_step(&mut self, context: &mut Context<'_>, request: RequestId) {
        let parked = &mut self.active[request].steps_job().parked;
        assert!(parked.is_some(), "a query is parked between steps");
        match parked.take_if(|parked_query| !parked_query.ticket.is_queued()) {
            Some(running) => self.give_to_worker(context, request, Task::Step(running)),
            None => self.active[request].stage = Stage::Credit,
        }
    }

    /// Reports a heavy query's wait for admission to its gateway, and resumes it afterwards.
    pub(super) fn on_queued(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        is_queued: bool,
    ) {
        let Some(origin) = self.active.get(request).map(|active| active.origin) else { return };
        context.reply(origin, Reply::Queued(is_queued));
        // No credit is added: this only resumes the query if it can go on.
        self.credit(context, origin, 0);
    }

    /// Adds flow control credit, and resumes the query if it was waiting for some.
    pub(super) fn credit(&mut self, context: &mut Context<'_>, origin: super::Origin, bytes: u64) {
        let Some(request) = self.by_origin.get(&origin).copied() else { return };
        let active = &mut self.active[request];
        active.credit = active.credit.saturating_add_unsigned(bytes);
        if active.credit > 0 && matches!(active.stage, Stage::Credit) {
            self.next_step(context, request);
        }
    }

    pub(super) fn stepped(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        stepped: Stepped,
    ) {
        let active = &mut self.active[request];
        active.steps_job().allocated_values = stepped.running.allocated_values();
        active.report_counts(context, self.group, &stepped);
        if matches!(stepped.result, Ok(Progress::Done(_))) {
            active.steps_job().planned.short_runs.note_execution(stepped.rows_read().unwrap_or(0));
        }
        match stepped.result {
            Ok(Progress::Rows(rows)) => {
                active.steps_job().parked = Some(stepped.running);
                self.step_rows(context, request, rows);
            }
            Ok(Progress::Writes(writes)) => {
                self.store_part(context, request, stepped.running, writes);
            }
            Ok(Progress::Paused(_)) => unreachable!("only queries at a gateway pause"),
            Ok(Progress::Run(run)) => {
                self.active[request].steps_job().run = Some(run);
                self.store_part(context, request, stepped.running, Vec::new());
            }
            Ok(Progress::Done(finished)) => {
                // From here on, the request accounts for the memory that the query held.
                drop(stepped.running);
                self.active[request].steps_job().storage = None;
                self.steps_done(context, request, finished);
            }
            Err(error) if has_used_up_values(&error) => {
                self.active[request].steps_job().values_factor *= 2;
                self.allocate_values(context, request);
            }
            Err(error)
                if error.sqlstate == sqlstate::FOREIGN_KEY_VIOLATION
                    && self.active[request]
                        .steps_job()
                        .storage
                        .as_ref()
                        .is_some_and(|storage| storage.has_missed_deleted_row()) =>
            {
                self.fail(context, request, concurrent_update());
            }
            Err(error)
                if self.active[request]
                    .steps_job()
                    .storage
                    .as_ref()
                    .is_some_and(|storage| storage.has_met_newer_row()) =>
            {
                let error = self.serialization_failure_or(request, error);
                self.fail(context, request, error);
            }
            Err(error) => self.fail(context, request, error),
        }
    }

    /// Parks a query until a part of its writes is stored.
    fn store_part(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        running: Box<Running>,
        writes: Vec<RowWrite>,
    ) {
        self.active[request].steps_job().parked = Some(running);
        let (locks, unused, side_effects) = Default::default();
        let part = Finished {
            unchecked: Vec::new(),
            count: 0,
            writes,
            locks,
            looked_for_children: false,
            unused,
            side_effects,
        };
        self.latch_writes(context, request, part);
    }

    fn step_rows(&mut self, context: &mut Context<'_>, request: RequestId, rows: Vec<Rows>) {
        let bytes_max = context.shared.memory.bytes;
        let active = &mut self.active[request];
        let job = active.steps_job();
        if job.planned.takes_locks() || !job.planned.sequences.is_empty() {
            // Hold rows back until the commit, until they are locked, or while the query may still restart
            // for lack of sequence values.
            let bytes = rows.iter().map(Rows::size_bytes).sum();
            job.held_back_rows.extend(rows);
            let reservation = &mut active.result_memory;
            match reservation.grow(bytes) {
                Ok(()) if reservation.held() > bytes_max => {
                    self.fail(context, request, too_much_returned(bytes_max));
                }
                Ok(()) => self.next_step(context, request),
                Err(error) => self.fail(context, request, error),
            }
            return;
        }
        let active = &mut self.active[request];
        let origin = active.origin;
        for rows in rows {
            active.credit -= i64::try_from(rows.size_bytes()).unwrap_or(i64::MAX);
            context.reply(origin, Reply::Rows(rows));
        }
        if active.credit > 0 {
            self.next_step(context, request);
        } else {
            active.stage = Stage::Credit;
        }
    }

    fn steps_done(&mut self, context: &mut Context<'_>, request: RequestId, finished: Finished) {
        context
            .shared
            .sequences(phantom_mvcc::key::set_of_group(self.group))
            .give_back(&finished.unused);
        let active = &mut self.active[request];
        let has_intents = !active.intents.is_empty();
        let job = active.steps_job();
        let has_no_effect = finished.writes.is_empty() && finished.locks.is_empty();
        if has_no_effect && !has_intents && !job.enforces() {
            // The query's barrier has already confirmed its reads.
            let rows = std::mem::take(&mut job.held_back_rows);
            let Finished { count, side_effects, .. } = finished;
            let answer = Answer { rows, count, side_effects, ..Answer::default() };
            self.answer(context, request, Ok(answer), Timestamp::MIN);
            return;
        }
        self.latch_writes(context, request, finished);
    }

    /// Latches a query's writes, or a part of them, so that they can be validated.
    fn latch_writes(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        mut finished: Finished,
    ) {
        let locks = finished.locks.len();
        let active = &mut self.active[request];
        if active.steps_job().pin.as_mut().is_some_and(|pin| !pin.confine_locks(&mut finished)) {
            return self.fail(context, request, leaves_its_shard());
        }
        let row = |write: &RowWrite| write.row.as_ref().map_or(0, Vec::len);
        let written: usize = finished.writes.iter().map(|write| write.key.len() + row(write)).sum();
        // A query that goes on still has its own memory reservation for the writes.
        let bytes =
            if active.steps_job().is_storing_a_part() { 0 } else { written + locks * LOCK_BYTES };
        active.steps_job().finished = Some(Arc::new(finished));
        match active.result_memory.grow(bytes) {
            Ok(()) => self.latch(context, request),
            Err(error) => self.fail(context, request, error),
        }
    }
}

/// Opens the storage that a request's query reads. For a pinned query, also restricts `tables` to its shard.
fn open_storage(
    leader: &mut GroupLeader,
    context: &Context<'_>,
    request: RequestId,
    view: View,
    tables: &mut [Arc<Table>],
) -> Result<Arc<dyn Storage>, Error> {
    let set = leader.set();
    let active = &mut leader.active[request];
    let planned = Arc::clone(&active.steps_job().planned);
    let rows_locked_by_others =
        active.rows_locked_by_others(leader.group, &leader.lock_table, &planned);
    let newest =
        planned.query.is_write().then(|| active.newest_view(context, leader.group)).flatten();
    let checks_deferred_constraints = matches!(planned.query.command, Command::Settle(_));
    let snapshot = checks_deferred_constraints
        .then(|| leader.transactions.snapshot_view(context, active))
        .flatten();
    let scope = &active.scope;
    let reads = leader.transactions.read_set(scope).cloned();
    let storage = GroupStorage::over(
        set,
        (view, newest),
        rows_locked_by_others,
        Arc::clone(&scope.intents),
        (scope.has_snapshot(), snapshot),
    );
    let storage = Arc::new(storage.of_request(context.shared, request).recording(reads));
    active.steps_job().storage = Some(Arc::clone(&storage));
    active.confine_to_shard(context, &storage, tables)
}

/// The mode in which each of a statement's writes locks its row.
///
/// A row that gets a new value in a unique index counts as changing its key, because a foreign key could
/// refer to the old value. Such rows are found through the new index entries, whose values are the keys of
/// their rows.
pub fn write_modes<'a>(
    tables: &'a [Arc<Table>],
    writes: &'a [RowWrite],
) -> impl Iterator<Item = Mode> + 'a {
    let rekeyed = LazyCell::new(move || {
        let mut rows = Set::new();
        for table in tables {
            for index in table.indexes.iter().filter(|index| index.is_referenceable()) {
                let entries = writes.iter().filter(|write| write.table.oid == index.oid);
                rows.extend(entries.filter_map(|entry| Some((table.oid, entry.row.as_ref()?))));
            }
        }
        rows
    });
    writes.iter().map(move |write| {
        let mode = mode_of_write(write.seen != Seen::Nothing, write.row.is_some());
        let keeps_keys = mode < Mode::Update && !rekeyed.contains(&(write.table.oid, &write.key));
        if keeps_keys { mode } else { Mode::Update }
    })
}

/// The writes that are latched and validated. The others are index entries that the write of their row
/// covers.
fn validated_writes(writes: &[RowWrite]) -> impl Iterator<Item = &RowWrite> {
    writes.iter().filter(|write| write.seen != Seen::Covered)
}

/// The error for more returned rows than a statement may hold back.
pub fn too_much_returned(bytes_max: usize) -> Error {
    Error::new(sqlstate::OUT_OF_MEMORY, "out of memory")
        .with_detail(format!("The rows to return take over {bytes_max} bytes."))
        .with_hint("Return fewer rows or columns, or change fewer rows at once.")
}
