//! Execution of point plans: statements that find all of their rows by key.
//!
//! Nearly all are evaluated inline on the node's thread, with a budget of a millisecond or two. A plan that
//! exceeds the budget is evaluated again on a worker, with a query's limits: first its keys, if they were the
//! slow part, then its rows, under its latches. The statement can be cancelled until it is proposed.

use std::collections::VecDeque;

use phantom_base::panics::contain;
use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, Set, Timestamp, sqlstate};
use phantom_catalog::Table;
use phantom_executor::point::{PointPlan, TouchedKeys};
use phantom_executor::{RowWrite, Seen, StoredRow, concurrent_update};
use phantom_ir::bound::{Command, Insert, RowLock};
use phantom_memory::Meter;
use phantom_mvcc::{LockTable, Mode, Overlay, Reads, RequestId};
use phantom_statement::Planned;
use phantom_types::{Datum, EvalContext, SideEffects, VolatileState};

use super::active::{Active, Answer, Blocker, Job, Stage, Task, TaskOutput};
use super::commit::USUAL_ENTRY_BYTES_MAX;
use super::newer_parents::has_newer_parent;
use super::query_inputs::{generate_row_ids, read_parameters, use_local_names};
use super::rows::{Checks, INLINE_BYTES_MAX, rows_for};
use super::sequences::{Calls, refresh_sequences};
use super::shared::stale_schema;
use super::steps::StepsJob;
use super::storage::{storage_key, storage_key_of};
use super::transactions::Transactions;
use super::transactions::locks::{mode_of, mode_of_write};
use super::transactions::schema::{SchemaLocks, schema_key_in};
use super::work::{Call, Level, Query};
use super::{Context, GroupLeader, large_rows, pieces};

/// The size limit of a point statement's plan and parameters, and of its rows. It leaves an eighth of
/// `USUAL_ENTRY_BYTES_MAX` for the rest of the log entry.
const POINT_BYTES_MAX: usize = USUAL_ENTRY_BYTES_MAX / 8 * 7;
/// Stands for the primary key where an arbiter of ON CONFLICT is named by the OID of its index.
const PRIMARY_KEY_ARBITER: u32 = 0;

/// A point plan with its parameters and the keys that it touches.
#[derive(Clone)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub struct PointJob {
    planned: Arc<Planned>,
    parameters: Arc<[Datum]>,
    eval: EvalContext,
    /// The generated row IDs for new rows of a table without a primary key.
    row_ids: Vec<[u8; 12]>,
    touched: TouchedKeys,
    /// Whether the gateway is on this node, so that rows need no encoding.
    is_local: bool,
    /// Whether foreign key checks may be deferred to the commit.
    defers_checks: bool,
    effort: InlineCost,
    /// Whether the job may lack a full lock on one of its keys, because it expects a row to exist there. See
    /// `expect_rows` and `release_unneeded`.
    expects_rows: bool,
    /// For an INSERT with a snapshot: whether one of the keys to insert belongs to a row that is newer than
    /// the snapshot.
    meets_newer_row: bool,
    /// For an INSERT with a snapshot: the storage keys of the rows that its foreign keys refer to, but that
    /// do not exist.
    missing_parents: Vec<Vec<u8>>,
    /// The statement's foreign key violation, while the missing parents are looked up in the
    /// snapshot.
    violation: Option<Error>,
    /// The size of the statement's only row, once that row has turned out to be large; otherwise 0.
    pub large_row_bytes: usize,
    /// The volatile state from before the computation of the keys took values from sequences. A restart in
    /// steps begins from it.
    initial_volatile_state: Option<Box<VolatileState>>,
}

/// Whether a point plan is cheap enough for the node's thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum InlineCost {
    Cheap,
    /// Too expensive, and a worker has yet to compute the keys.
    TooMuchForKeys,
    /// Too expensive, but the keys are known.
    TooMuch,
}

/// The answer and the writes of an evaluated point plan.
pub struct Evaluated {
    answer: Answer,
    pub writes: Vec<RowWrite>,
    /// The positions, among the statement's keys, of those under which a row was found.
    found: Vec<usize>,
}

fn written_bytes(evaluated: &Result<Evaluated>) -> usize {
    evaluated
        .iter()
        .flat_map(|evaluated_plan| &evaluated_plan.writes)
        .map(RowWrite::size_bytes)
        .sum()
}

impl PointJob {
    fn new(
        planned: Arc<Planned>,
        parameters: Arc<[Datum]>,
        eval: EvalContext,
        hidden_keys: Vec<[u8; 12]>,
        (is_local, defers): (bool, bool),
    ) -> Self {
        let eval = EvalContext { meter: Meter::brief(), ..eval };
        Self {
            planned,
            parameters,
            eval,
            row_ids: hidden_keys,
            touched: TouchedKeys::default(),
            is_local,
            defers_checks: defers,
            effort: InlineCost::Cheap,
            expects_rows: false,
            meets_newer_row: false,
            missing_parents: Vec::new(),
            violation: None,
            large_row_bytes: 0,
            initial_volatile_state: None,
        }
    }

    fn plan(&self) -> &PointPlan {
        self.planned.point.as_ref().expect("a point job has a point plan")
    }

    /// Whether the statement locks its rows, to write them or for a locking clause.
    pub fn takes_locks(&self) -> bool {
        self.planned.takes_locks()
    }

    /// The statement's locking clause, such as FOR UPDATE.
    pub fn lock(&self) -> Option<RowLock> {
        self.planned.locks.first().copied()
    }

    /// The mode in which the statement locks its rows.
    pub fn mode(&self) -> Mode {
        match (&self.planned.query.command, self.lock()) {
            (Command::Update { .. }, _) => Mode::NoKeyUpdate,
            (Command::Select, Some(lock)) => mode_of(lock.strength),
            _ => Mode::Update,
        }
    }

    pub fn is_insert(&self) -> bool {
        matches!(self.planned.query.command, Command::Insert(_))
    }

    /// Whether the statement touches only the row IDs that were just generated for its new rows.
    pub fn has_only_new_keys(&self) -> bool {
        let plan = self.plan();
        self.is_insert()
            && plan.table.as_ref().is_some_and(|table| table.primary_key.is_empty())
            && plan.places(&self.touched).count() == self.keys().len()
    }

    /// The tables that the plan is bound to.
    pub fn tables(&self) -> &[Arc<Table>] {
        &self.planned.tables
    }

    /// Whether the statement is a SELECT without a locking clause that calls `phantom.lock_token()`.
    pub fn watches_locks(&self) -> bool {
        self.plan().watches_locks
    }

    /// The state that the statement's functions read.
    pub fn draws_mut(&mut self) -> &mut VolatileState {
        &mut self.eval.volatile_state
    }

    /// Whether the keys are still to be found by a worker.
    pub fn wants_keys(&self) -> bool {
        self.effort == InlineCost::TooMuchForKeys
    }

    /// The keys that the statement touches, without their table prefix.
    pub fn keys(&self) -> &[Vec<u8>] {
        self.touched.keys()
    }

    /// The storage keys, in the order of `keys`.
    pub fn storage_keys(&self) -> Vec<Vec<u8>> {
        self.latched_keys().into_iter().map(|(key, _)| key).collect()
    }

    /// The storage keys with their lock modes. Parents of foreign keys are locked in `KeyShare` mode.
    pub fn latched_keys(&self) -> Vec<(Vec<u8>, Mode)> {
        let row_mode = self.mode();
        let touched_keys = self.plan().places(&self.touched);
        let with_mode = |(table, key, is_parent): (&Arc<Table>, &Vec<u8>, bool)| {
            (storage_key_of(table, key), if is_parent { Mode::KeyShare } else { row_mode })
        };
        touched_keys.map(with_mode).collect()
    }

    /// Offers the statement's keys to a sampler.
    pub(super) fn sample(&self, sampler: &super::samples::Sampler) {
        for (table, key, _) in self.plan().places(&self.touched) {
            sampler.note(table, table.bits_of_key(key));
        }
    }

    /// Whether the statement touches a key of a distributed table outside the shard `set`.
    pub fn is_outside(&self, set: u32) -> bool {
        self.plan()
            .places(&self.touched)
            .any(|(table, key, _)| table.is_distributed() && table.set_of(key) != set)
    }

    /// The mode in which an INSERT locks a conflicting row.
    fn mode_of_conflict(&self) -> Option<Mode> {
        let Command::Insert(insert) = &self.planned.query.command else { return None };
        Some(if insert.update.is_some() { Mode::NoKeyUpdate } else { Mode::KeyShare })
    }

    /// Computes the keys that the statement touches.
    pub fn find_keys(&self) -> Result<TouchedKeys> {
        contain("computation of keys", || {
            self.plan().run(&self.parameters, &self.eval).touches(&self.row_ids, self.defers_checks)
        })
    }

    /// Computes the keys inline, or leaves that to a worker if it takes long.
    ///
    /// If the computation fails in a statement that uses sequences, a worker repeats it too. The job is then
    /// part of a request, which can report the sequence values that were used up.
    fn try_keys(&mut self) -> Result<()> {
        let saved_state =
            (!self.planned.sequences.is_empty()).then(|| self.eval.volatile_state.clone());
        let touched = self.find_keys();
        if self.eval.meter.ran_out() || touched.is_err() && saved_state.is_some() {
            self.effort = InlineCost::TooMuchForKeys;
            if let Some(saved_state) = saved_state {
                self.eval.volatile_state = saved_state;
            }
        } else {
            self.touched = touched?;
            self.initial_volatile_state = saved_state.map(Box::new);
        }
        Ok(())
    }

    /// Evaluates the plan inline. Returns `None`, and uses up no sequence values, if that takes long or
    /// yields large rows.
    fn try_evaluate(&mut self, stored_rows: &[Option<StoredRow>]) -> Option<Result<Evaluated>> {
        let saved_state =
            (!self.planned.sequences.is_empty()).then(|| self.eval.volatile_state.clone());
        self.eval.meter = Meter::brief();
        let evaluated = self.evaluate(stored_rows);
        if !self.eval.meter.ran_out() && written_bytes(&evaluated) <= POINT_BYTES_MAX {
            return Some(evaluated);
        }
        self.effort = InlineCost::TooMuch;
        if let Some(saved_state) = saved_state {
            self.eval.volatile_state = saved_state;
        }
        None
    }

    /// The values of sequences that the statement uses up, even if it fails.
    pub fn allocated_values(&self) -> SideEffects {
        self.eval.volatile_state.side_effects_if_used_up()
    }

    /// The size of the new rows that the job holds until they are written.
    pub fn size_bytes(&self) -> usize {
        self.touched.size_bytes()
    }

    /// Computes the answer and the writes from the rows found under the keys.
    pub fn evaluate(&self, found: &[Option<StoredRow>]) -> Result<Evaluated> {
        contain("point plan", || {
            let run = self.plan().run(&self.parameters, &self.eval);
            let effect = run.effect(&self.touched, found)?;
            let rows = rows_for(self.is_local, effect.rows);
            let locks_rows =
                self.lock().is_some() && effect.count > 0 || effect.has_read_dependencies;
            let allocated =
                self.touched.side_effects().clone().then(self.eval.volatile_state.side_effects());
            let side_effects = SideEffects { events: effect.events, ..allocated };
            let answer = Answer {
                rows,
                count: effect.count,
                writes_to_buffer: Vec::new(),
                locks_rows,
                side_effects,
            };
            Ok(Evaluated { answer, writes: effect.writes, found: effect.found_positions })
        })
    }

    /// The INSERT, if it is one with ON CONFLICT.
    fn on_conflict(&self) -> Option<&Insert> {
        let Command::Insert(insert) = &self.planned.query.command else { return None };
        (insert.skip_conflicts || insert.update.is_some()).then_some(insert)
    }

    /// The stored rows that conflict on an arbiter of ON CONFLICT.
    fn conflicting_rows<'a>(&self, stored_rows: &'a [Option<StoredRow>]) -> Vec<&'a StoredRow> {
        let Some(insert) = self.on_conflict() else { return Vec::new() };
        let target_oid = self.tables().first().map(|table| table.oid);
        let is_arbiter = |(table, _, is_parent): (&Arc<Table>, &Vec<u8>, bool)| {
            let index = if target_oid == Some(table.oid) { PRIMARY_KEY_ARBITER } else { table.oid };
            !is_parent && (insert.arbiters.is_empty() || insert.arbiters.contains(&index))
        };
        let arbiters = self.plan().places(&self.touched).map(is_arbiter);
        let rows = arbiters.zip(stored_rows).filter(|(is_arbiter, _)| *is_arbiter);
        rows.filter_map(|(_, row)| row.as_ref()).collect()
    }

    /// The total size of rows beyond which the statement starts again (`large_rows`); `usize::MAX` if it
    /// never does.
    pub fn restart_threshold_bytes(&self) -> usize {
        let restarts = match self.keys().len() {
            0 => false,
            1 => self.planned.query.is_write() && self.large_row_bytes == 0,
            _ => !self.plan().is_required,
        };
        if restarts { POINT_BYTES_MAX } else { usize::MAX }
    }

    /// Like `restart_threshold_bytes`, for the rows that the statement looks up. A statement with a single
    /// key restarts only if it rewrites that row.
    pub fn lookup_restart_threshold_bytes(&self) -> usize {
        let rewrites = match &self.planned.query.command {
            Command::Insert(insert) => insert.update.is_some(),
            command => matches!(command, Command::Update { .. }),
        };
        let may_restart = self.violation.is_none() && (rewrites || self.keys().len() > 1);
        if may_restart { self.restart_threshold_bytes() } else { usize::MAX }
    }

    /// The same statement as a job for the general executor, which runs it in steps (`steps`).
    pub fn to_steps_job(&self) -> StepsJob {
        let volatile_state =
            self.initial_volatile_state.as_deref().unwrap_or(&self.eval.volatile_state).clone();
        StepsJob::new(
            self.planned.clone(),
            self.parameters.clone(),
            EvalContext { volatile_state, ..self.eval.clone() },
            self.row_ids.clone(),
            (self.is_local, self.defers_checks),
        )
    }

    /// Copies the job for a worker, with a query's meter in place of the brief one.
    fn for_worker(&self, meter: Meter) -> Box<Self> {
        let mut job = Box::new(self.clone());
        job.eval.meter = meter;
        job
    }
}

/// Makes the job of a query; `None` if the gateway has to send its plan first.
pub(super) fn query_job(
    context: &mut Context<'_>,
    query: Query,
    overlay: &Overlay,
    locks: SchemaLocks<'_>,
) -> Result<Option<Job>> {
    let Query { call, eval, defers_checks, values, indexed_table, needs_worker, .. } = query;
    let mut is_point = query.is_point && call.size_bytes() <= POINT_BYTES_MAX;

    // Give the statement this node's randomness, clock and names.
    let volatile_state = VolatileState::seeded_from(&mut context.shared.random)
        .with_cluster_time(context.replica.clock_ms());
    let volatile_state = volatile_state.with_clock(context.shared.clock.clone());
    let mut eval = EvalContext { volatile_state, ..eval };
    let database = eval.format.names.database();
    if matches!(call, Call::Remote { .. }) {
        use_local_names(&context.shared.catalog, &mut eval, overlay)?;
    }

    // An index build has its own job. Any other statement needs its plan.
    if let Some(table) = &indexed_table {
        let job = StepsJob::building(&call, eval, table, locks.set())?;
        return Ok(job.map(|job| Job::Steps(Box::new(job))));
    }
    let Some(planned) = context.shared.planned(&call, overlay, database)? else { return Ok(None) };
    // A point plan in a shard cannot read the parents of foreign keys in reference tables. Only the general
    // executor can.
    is_point &= !planned.mixes_shards_and_references();
    // A statement that scans locks its rows only afterwards. If another transaction has locked one of its
    // tables, the statement must wait now, so that the scan sees that transaction's rows.
    let scans_first = !is_point && planned.takes_locks();
    let locked_table =
        planned.tables.iter().find(|table| scans_first && locks.blocks_writers(table.oid));
    let blocker = match locked_table {
        Some(table) => Some(Blocker::Schema(schema_key_in(locks.set(), table.oid))),
        None if !values.is_empty() => None,
        None => refresh_sequences(context.shared, &planned.sequences, &[], overlay, locks)?,
    };
    let node = context.shared.node();
    let keys = || {
        generate_row_ids(node, || context.replica.next_timestamp(), &planned).ok_or(Blocker::Clock)
    };
    let row_ids = match blocker.map_or_else(keys, Err) {
        Ok(keys) => keys,
        Err(blocker) => {
            let query =
                Query { defers_checks, values, indexed_table, ..Query::new(call, eval, is_point) };
            return Ok(Some(Job::Blocked(Box::new(query), blocker)));
        }
    };

    // Allocate the sequence values, or wait for a new reservation.
    if !values.is_empty() {
        eval.volatile_state.add(values);
    } else if !planned.sequences.is_empty() {
        let calls =
            planned.sequences.iter().map(|(sequence, count)| (*sequence, u64::from(*count)));
        let calls: Calls = calls.collect();
        let Some(is_enough) =
            context.shared.sequences(locks.set()).allocate_into(&calls, &eval.volatile_state)
        else {
            let query =
                Query { defers_checks, values, indexed_table, ..Query::new(call, eval, is_point) };
            return Ok(Some(Job::WantsValues(Box::new(query), calls)));
        };
        // If the values may not suffice, run in steps: that execution can ask for more.
        is_point &= is_enough;
    }

    // Choose between the executor and the point plan.
    let (parameters, is_local) = match call {
        Call::Local { parameters, .. } => (parameters, true),
        Call::Remote { parameters, .. } => (read_parameters(&planned, &parameters)?.into(), false),
    };
    if !is_point {
        let mut job = StepsJob::new(planned, parameters, eval, row_ids, (is_local, defers_checks));
        job.needs_worker = needs_worker;
        return Ok(Some(Job::Steps(Box::new(job.in_set(locks.set())))));
    }
    if planned.point.is_none() {
        return Err(Error::internal("query has no point plan"));
    }
    let mut job = PointJob::new(planned, parameters, eval, row_ids, (is_local, defers_checks));
    job.try_keys()?;
    Ok(Some(Job::Point(job)))
}

impl Active {
    fn point_job(&mut self) -> &mut PointJob {
        match &mut self.job {
            Job::Point(job) => job,
            _ => unreachable!("the caller matched the job"),
        }
    }

    fn point_for_worker(&mut self, context: &Context<'_>) -> Box<PointJob> {
        let is_cancelled = self.cancellation_flag();
        self.point_job().for_worker(Meter::of_query(&context.shared.memory, is_cancelled))
    }

    /// Weakens an INSERT's locks on keys that others hold in a weak mode, so that it does not wait for a
    /// conflicting row that will stay anyway. Such locks last long only on existing rows. If no row is found
    /// after all, the INSERT takes the full lock (`needs_stronger_lock`).
    pub(super) fn expect_rows(&mut self, lock_table: &LockTable, wanted: &mut [(Vec<u8>, Mode)]) {
        let owner = self.scope.owner;
        let Job::Point(job) = &mut self.job else { return };
        let Some(mode) = job.mode_of_conflict().filter(|_| !job.expects_rows) else { return };
        for (key, wanted) in wanted.iter_mut().filter(|(_, wanted)| *wanted == Mode::Update) {
            let is_taken = |mode| lock_table.is_taken(owner, key, mode);
            if is_taken(Mode::Update) && !is_taken(mode) {
                *wanted = mode;
                job.expects_rows = true;
            }
        }
    }

    /// INSERT .. ON CONFLICT locks all of its keys as for new rows. This narrows the locks that its
    /// transaction keeps to those that the actual writes need.
    fn release_unneeded(
        &mut self,
        lock_table: &mut LockTable,
        freed: &mut VecDeque<RequestId>,
        writes: &[RowWrite],
    ) {
        let Job::Point(job) = &mut self.job else { return };
        if !self.scope.stays_open() || job.on_conflict().is_none() {
            return;
        }
        // The narrowed locks may not suffice if the statement reads again. This flag makes
        // `needs_stronger_lock` check for that.
        job.expects_rows = true;
        let of_parents = |(key, mode)| (key, (mode == Mode::KeyShare).then_some(mode));
        let of_write = |write: &RowWrite| {
            let was_there = matches!(write.seen, Seen::Version(_));
            (storage_key(write), Some(mode_of_write(was_there, write.row.is_some())))
        };
        let mut needed: Map<Vec<u8>, Option<Mode>> = Map::new();
        for (key, mode) in
            job.latched_keys().into_iter().map(of_parents).chain(writes.iter().map(of_write))
        {
            let strongest = needed.entry(key).or_default();
            *strongest = mode.max(*strongest);
        }
        // `narrow` only weakens locks, so the strongest mode leaves those on other keys as they are.
        let needed = |key: &[u8]| needed.get(key).copied().unwrap_or(Some(Mode::Update));
        freed.extend(lock_table.narrow(self.scope.owner, self.scope.mark, needed));
    }

    /// A statement with a list of keys locks them all before it reads. This releases the keys under which it
    /// has found no row, so that others may insert them. `found_positions` are the sorted positions of the
    /// other keys.
    fn release_unfound(
        &self,
        lock_table: &mut LockTable,
        freed: &mut VecDeque<RequestId>,
        found_positions: &[usize],
    ) {
        let Job::Point(job) = &self.job else { return };
        if !self.scope.stays_open()
            || found_positions.is_empty()
            || found_positions.len() == job.keys().len()
        {
            return;
        }
        let keys = job.storage_keys().into_iter().enumerate();
        let unfound: Set<Vec<u8>> = keys
            .filter(|(position, _)| found_positions.binary_search(position).is_err())
            .map(|(_, key)| key)
            .collect();
        // `narrow` only weakens locks, so the strongest mode leaves a lock as it is.
        let needed = |key: &[u8]| (!unfound.contains(key)).then_some(Mode::Update);
        freed.extend(lock_table.narrow(self.scope.owner, self.scope.mark, needed));
    }

    /// Whether a request needs a stronger lock, because a row that it expected is missing.
    fn needs_stronger_lock(&self, lock_table: &LockTable, found: &[Option<StoredRow>]) -> bool {
        let Job::Point(job) = &self.job else { return false };
        if !job.expects_rows {
            return false;
        }
        let mut keys_with_rows = job.latched_keys().into_iter().zip(found);
        keys_with_rows.any(|((key, mode), row)| {
            row.is_none() && !lock_table.holds(self.scope.owner, &key, mode)
        })
    }

    /// Reserves memory for the rows that a worker evaluates.
    fn reserve_for_fetched_rows(&mut self, context: &Context<'_>, bytes: usize) -> Result<()> {
        let mut reservation = context.shared.memory.share();
        self.fetch_memory.release();
        reservation.resize(bytes)?;
        self.fetch_memory = reservation;
        Ok(())
    }

    /// Remembers the rows that may make an INSERT with a snapshot violate a constraint.
    fn note_obstacles(&mut self, transactions: &Transactions, found: &[Option<StoredRow>]) {
        if !self.scope.has_snapshot() || !self.point_job().is_insert() {
            return;
        }
        let (mut conflicting_rows, mut missing_parents) = (Vec::new(), Vec::new());
        for ((key, mode), row) in self.point_job().latched_keys().into_iter().zip(found) {
            match (mode, row) {
                (Mode::KeyShare, None) => missing_parents.push(key),
                (Mode::Update, Some(row)) => conflicting_rows.push(row),
                _ => {}
            }
        }
        let meets_newer_row = transactions.is_beyond_snapshot(self, conflicting_rows.into_iter());
        let job = self.point_job();
        (job.meets_newer_row, job.missing_parents) = (meets_newer_row, missing_parents);
    }

    /// Notes the keys of a serializable INSERT as read. This follows its evaluation: a duplicate key is a
    /// serialization failure only if earlier statements have read something that has changed.
    fn note_inserted_keys(&mut self, transactions: &mut Transactions) {
        let is_serializable = self.scope.level == Level::Serializable;
        let job = self.point_job();
        if is_serializable && job.is_insert() {
            let reads = Reads::Keys(job.storage_keys());
            transactions.note_reads(self, &reads);
        }
    }
}

impl GroupLeader {
    /// Has a worker compute the keys of a request that has not started.
    pub(super) fn find_keys(&mut self, context: &mut Context<'_>, request: RequestId) {
        let task = Task::Keys(self.active[request].point_for_worker(context));
        self.give_to_worker(context, request, task);
    }

    /// Starts a request whose keys a worker has computed, unless it needs a leader and leadership was lost.
    pub(super) fn keys_found(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        touched: Result<TouchedKeys>,
    ) {
        match touched {
            Err(error) => self.fail(context, request, error),
            Ok(_) if !self.leads() && self.active[request].scope.staleness.is_none() => {
                self.return_to_gateway(context, request);
            }
            Ok(touched) => {
                let job = self.active[request].point_job();
                (job.touched, job.effort) = (touched, InlineCost::TooMuch);
                self.begin(context, request);
            }
        }
    }

    /// Evaluates a point plan on the fetched rows, inline or on a worker.
    pub(super) fn point_found(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        found: Vec<Option<StoredRow>>,
    ) {
        let active = &mut self.active[request];
        if let Some(violation) = active.point_job().violation.take() {
            // If the snapshot still has the parent, a concurrent transaction has deleted it.
            let was_there = found.iter().any(Option::is_some);
            let error = if was_there { concurrent_update() } else { violation };
            return self.confirm_and_reply(context, request, true, Err(error));
        }
        if active.needs_stronger_lock(&self.lock_table, &found) {
            // Release before locking again: two requests that upgrade the same lock would deadlock.
            self.release(request);
            self.latch(context, request);
            return;
        }

        // Fail on a conflicting row that is newer than the snapshot.
        let active = &mut self.active[request];
        let conflicting_rows = active.point_job().conflicting_rows(&found);
        if self.transactions.is_beyond_snapshot(active, conflicting_rows.into_iter()) {
            self.fail(context, request, concurrent_update());
            return;
        }
        if has_newer_parent(active, &self.transactions, &found) {
            return large_rows::restart_in_steps(self, context, request);
        }
        active.note_obstacles(&self.transactions, &found);

        // Evaluate a cheap plan on this thread.
        let job = active.point_job();
        let bytes = found.iter().flatten().map(|row| row.bytes.len()).sum();
        if job.effort == InlineCost::Cheap
            && bytes <= INLINE_BYTES_MAX
            && let Some(evaluated) = job.try_evaluate(&found)
        {
            return self.point_evaluated(context, request, evaluated);
        }

        // Give an expensive plan to a worker.
        if let Err(error) = active.reserve_for_fetched_rows(context, bytes) {
            self.fail(context, request, error);
            return;
        }
        let task = Task::Evaluate(active.point_for_worker(context), found);
        self.give_to_worker(context, request, task);
    }

    /// Finishes an evaluated point plan: passes on its writes, or replies through `confirm_and_reply`.
    pub(super) fn point_evaluated(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        evaluated: Result<Evaluated>,
    ) {
        let job = self.active[request].point_job();
        let write_bytes = written_bytes(&evaluated);
        if write_bytes > job.restart_threshold_bytes() {
            return large_rows::restart(self, context, request, write_bytes);
        }
        if evaluated.as_ref().is_ok_and(|evaluated_plan| {
            pieces::are_due(&self.active[request], context, &evaluated_plan.writes)
        }) {
            let active = &mut self.active[request];
            active.fetch_memory.release();
            return match active.result_memory.resize(write_bytes) {
                Ok(()) => pieces::begin(self, context, request, TaskOutput::Evaluated(evaluated)),
                Err(error) => self.fail(context, request, error),
            };
        }
        let job = self.active[request].point_job();
        let (takes_locks, new_row_bytes) = (job.takes_locks(), job.size_bytes());
        let planned = job.planned.clone();
        let evaluated = match evaluated {
            Err(error) if job.meets_newer_row => Err(self.serialization_failure_or(request, error)),
            evaluated => evaluated,
        };

        // Replace the reservation for the rows found by one for the result.
        let active = &mut self.active[request];
        active.note_inserted_keys(&mut self.transactions);
        active.fetch_memory.release();
        // The rows of a read are sent at once and need no reservation.
        let evaluated = evaluated.and_then(|evaluated| {
            let bytes = if takes_locks { evaluated.answer.size_bytes() } else { 0 };
            active.result_memory.resize(new_row_bytes + bytes).map(|()| evaluated)
        });

        // Write the rows. Without writes, reply once the result is confirmed.
        let result = match evaluated {
            Ok(Evaluated { answer, writes, found }) if !writes.is_empty() || answer.locks_rows => {
                active.release_unneeded(&mut self.lock_table, &mut self.resumable, &writes);
                active.release_unfound(&mut self.lock_table, &mut self.resumable, &found);
                return self.write(context, request, &planned.tables, &writes, answer);
            }
            // The statement may have waited for a schema change, which makes its rows and constraints stale.
            _ if takes_locks && !active.has_current_schema(context.shared, self.group) => {
                Err(stale_schema())
            }
            Err(error) if error.sqlstate == sqlstate::FOREIGN_KEY_VIOLATION => {
                return self.parent_is_missing(context, request, error);
            }
            evaluated => evaluated.map(|evaluated| evaluated.answer),
        };
        self.confirm_and_reply(context, request, takes_locks, result);
    }

    /// Reports a foreign key violation, after looking whether the transaction's snapshot still has the parent.
    fn parent_is_missing(&mut self, context: &mut Context<'_>, request: RequestId, error: Error) {
        let active = &mut self.active[request];
        let missing = std::mem::take(&mut active.point_job().missing_parents);
        match self.transactions.snapshot_view(context, active) {
            Some(snapshot) if !missing.is_empty() => {
                active.point_job().violation = Some(error);
                self.fetch(context, request, &snapshot, missing, Checks::default());
            }
            _ => self.confirm_and_reply(context, request, true, Err(error)),
        }
    }

    /// Answers a plain read at once. For a request that took locks but wrote nothing, first confirms with a
    /// barrier that this node was the leader when it read.
    pub(super) fn confirm_and_reply(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        takes_locks: bool,
        result: Result<Answer>,
    ) {
        if takes_locks && !self.is_in_its_term(request) {
            self.retry_after_lost_term(context, request);
        } else if takes_locks {
            self.ask_barrier(context, request, Stage::Confirm(result));
            // Nothing is written, so the latches can be released before the barrier opens.
            self.release(request);
        } else {
            self.answer(context, request, result, Timestamp::MIN);
        }
    }
}
