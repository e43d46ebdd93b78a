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
use phantom_mvcc::{Admissions, Mode, Overlay, Reads, RequestId};
use phantom_statement::Planned;
use phantom_types::{Datum, EvalContext, SideEffects, VolatileState};

use super::active::{Active, Answer, Blocker, Job, Stage, Task, TaskOutput};
use super::commit::USUAL_ENTRY_BYTES_MAX;
use super::query_inputs::{hidden_keys, read_parameters, use_local_names};
use super::rows::{Checks, HERE_BYTES_MAX, rows_for};
use super::sequences::{Calls, see_sequences};
use super::shared::stale_schema;
use super::steps::StepsJob;
use super::storage::{whole_key, whole_key_of};
use super::transactions::Transactions;
use super::transactions::locks::{mode_of, mode_of_write};
use super::transactions::schema::{SchemaLocks, schema_key_in};
use super::work::{Call, Level, Query};
use super::{Context, GroupLeader, large_rows, pieces};

/// The size up to which a call and its rows surely fit a usual entry.
const POINT_BYTES_MAX: usize = USUAL_ENTRY_BYTES_MAX / 8 * 7;

/// A point plan with its parameters and the keys that it touches.
#[derive(Clone)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub struct PointJob {
    planned: Arc<Planned>,
    parameters: Arc<[Datum]>,
    eval: EvalContext,
    hidden_keys: Vec<[u8; 12]>,
    touched: TouchedKeys,
    /// Whether the gateway is on this node, so that rows need no encoding.
    is_local: bool,
    /// See `Query::defers`.
    defers: bool,
    effort: Effort,
    /// Whether it took weaker locks on keys that others hold, assuming that rows exist under them.
    expects_rows: bool,
    /// For an INSERT with a snapshot: whether a row newer than the snapshot has one of its keys.
    meets_newer_row: bool,
    /// For an INSERT with a snapshot: the whole keys of parents that do not exist.
    missing_parents: Vec<Vec<u8>>,
    /// The statement's foreign key violation, while the missing parents are looked up in the
    /// snapshot.
    violation: Option<Error>,
    /// The size of its only row, once that has turned out to be large; otherwise 0.
    pub large_row_bytes: usize,
    /// The state of its sequences before the keys drew from them.
    first_draws: Option<Box<VolatileState>>,
}

/// Whether a point plan is cheap enough for the node's thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effort {
    Little,
    /// Too expensive, and a worker has yet to compute the keys.
    TooMuchForKeys,
    /// Too expensive, but the keys are known.
    TooMuch,
}

/// The answer and the writes of an evaluated point plan.
pub struct Evaluated {
    answer: Answer,
    pub writes: Vec<RowWrite>,
    /// See `Effect::found`.
    found: Vec<usize>,
}

fn written_bytes(evaluated: &Result<Evaluated>) -> usize {
    evaluated.iter().flat_map(|it| &it.writes).map(RowWrite::size_bytes).sum()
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
            hidden_keys,
            touched: TouchedKeys::default(),
            is_local,
            defers,
            effort: Effort::Little,
            expects_rows: false,
            meets_newer_row: false,
            missing_parents: Vec::new(),
            violation: None,
            large_row_bytes: 0,
            first_draws: None,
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

    /// Whether it touches only the hidden keys that were just drawn for its new rows.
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

    /// See `PointPlan::watches_locks`.
    pub fn watches_locks(&self) -> bool {
        self.plan().watches_locks
    }

    /// The state that the statement's functions read.
    pub fn draws_mut(&mut self) -> &mut VolatileState {
        &mut self.eval.draws
    }

    /// Whether the keys are still to be found by a worker.
    pub fn wants_keys(&self) -> bool {
        self.effort == Effort::TooMuchForKeys
    }

    /// The keys that the statement touches, without their table prefix.
    pub fn keys(&self) -> &[Vec<u8>] {
        self.touched.keys()
    }

    /// The full storage keys, in the order of `keys`.
    pub fn full_keys(&self) -> Vec<Vec<u8>> {
        self.latched_keys().into_iter().map(|(key, _)| key).collect()
    }

    /// The full keys with their lock modes. Parents of foreign keys are locked in `KeyShare` mode.
    pub fn latched_keys(&self) -> Vec<(Vec<u8>, Mode)> {
        let own = self.mode();
        let places = self.plan().places(&self.touched);
        let locked = |(table, key, refers): (&Arc<Table>, &Vec<u8>, bool)| {
            (whole_key_of(table, key), if refers { Mode::KeyShare } else { own })
        };
        places.map(locked).collect()
    }

    /// Offers its keys to a sampler.
    pub(super) fn sample(&self, sampler: &super::samples::Sampler) {
        for (table, key, _) in self.plan().places(&self.touched) {
            sampler.note(table, table.bits_of_key(key));
        }
    }

    /// Whether the statement touches a key of a distributed table outside `set`.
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
            self.plan().run(&self.parameters, &self.eval).touches(&self.hidden_keys, self.defers)
        })
    }

    /// Computes the keys inline, or leaves that to a worker if it takes long. A worker also repeats a failure of
    /// a statement that draws from sequences, since only a request can report the values drawn.
    fn try_keys(&mut self) -> Result<()> {
        let draws = (!self.planned.sequences.is_empty()).then(|| self.eval.draws.clone());
        let touched = self.find_keys();
        if self.eval.meter.ran_out() || touched.is_err() && draws.is_some() {
            self.effort = Effort::TooMuchForKeys;
            if let Some(draws) = draws {
                self.eval.draws = draws;
            }
        } else {
            self.touched = touched?;
            self.first_draws = draws.map(Box::new);
        }
        Ok(())
    }

    /// Evaluates the plan inline. Returns `None`, and draws no values, if that takes long or yields large rows.
    fn try_evaluate(&mut self, found: &[Option<StoredRow>]) -> Option<Result<Evaluated>> {
        let draws = (!self.planned.sequences.is_empty()).then(|| self.eval.draws.clone());
        self.eval.meter = Meter::brief();
        let evaluated = self.evaluate(found);
        if !self.eval.meter.ran_out() && written_bytes(&evaluated) <= POINT_BYTES_MAX {
            return Some(evaluated);
        }
        self.effort = Effort::TooMuch;
        if let Some(draws) = draws {
            self.eval.draws = draws;
        }
        None
    }

    /// The values of sequences that the statement uses up, even if it fails.
    pub fn drawn(&self) -> SideEffects {
        self.eval.draws.side_effects_if_used_up()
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
            let locks_rows = self.lock().is_some() && effect.count > 0 || effect.refers;
            let drawn = self.touched.side_effects().clone().then(self.eval.draws.side_effects());
            let side_effects = SideEffects { events: effect.events, ..drawn };
            let answer =
                Answer { rows, count: effect.count, kept: Vec::new(), locks_rows, side_effects };
            Ok(Evaluated { answer, writes: effect.writes, found: effect.found })
        })
    }

    /// The INSERT, if it is one with ON CONFLICT.
    fn on_conflict(&self) -> Option<&Insert> {
        let Command::Insert(insert) = &self.planned.query.command else { return None };
        (insert.skip_conflicts || insert.update.is_some()).then_some(insert)
    }

    /// The rows of `found` that conflict on an arbiter of ON CONFLICT.
    fn in_conflict<'a>(&self, found: &'a [Option<StoredRow>]) -> Vec<&'a StoredRow> {
        let Some(insert) = self.on_conflict() else { return Vec::new() };
        let own = self.tables().first().map(|table| table.oid);
        let is_arbiter = |(table, _, refers): (&Arc<Table>, &Vec<u8>, bool)| {
            let index = if own == Some(table.oid) { 0 } else { table.oid };
            !refers && (insert.arbiters.is_empty() || insert.arbiters.contains(&index))
        };
        let arbiters = self.plan().places(&self.touched).map(is_arbiter);
        let rows = arbiters.zip(found).filter(|(is_arbiter, _)| *is_arbiter);
        rows.filter_map(|(_, row)| row.as_ref()).collect()
    }

    /// The size of its rows beyond which the statement starts again (`large_rows`).
    pub fn restarts_from_bytes(&self) -> usize {
        let restarts = match self.keys().len() {
            0 => false,
            1 => self.planned.query.is_write() && self.large_row_bytes == 0,
            _ => !self.plan().is_required,
        };
        if restarts { POINT_BYTES_MAX } else { usize::MAX }
    }

    /// Like `restarts_from_bytes`, for the rows that it looks up. Those of one key count only if they are rewritten.
    pub fn lookup_restarts_from_bytes(&self) -> usize {
        let rewrites = match &self.planned.query.command {
            Command::Insert(insert) => insert.update.is_some(),
            command => matches!(command, Command::Update { .. }),
        };
        let may_restart = self.violation.is_none() && (rewrites || self.keys().len() > 1);
        if may_restart { self.restarts_from_bytes() } else { usize::MAX }
    }

    /// The same statement for the executor.
    pub fn in_steps(&self) -> StepsJob {
        let draws = self.first_draws.as_deref().unwrap_or(&self.eval.draws).clone();
        StepsJob::new(
            self.planned.clone(),
            self.parameters.clone(),
            EvalContext { draws, ..self.eval.clone() },
            self.hidden_keys.clone(),
            (self.is_local, self.defers),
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
    own: &Overlay,
    locks: SchemaLocks<'_>,
) -> Result<Option<Job>> {
    let Query { mut is_point, call, eval, defers, values, built, needs_worker, .. } = query;
    is_point &= call.size_bytes() <= POINT_BYTES_MAX;

    // Give the statement this node's randomness, clock and names.
    let draws = VolatileState::of(&mut context.shared.random).at(context.replica.clock_ms());
    let draws = draws.with_clock(context.shared.clock.clone());
    let mut eval = EvalContext { draws, ..eval };
    let database = eval.format.names.database();
    if matches!(call, Call::Remote { .. }) {
        use_local_names(&context.shared.catalog, &mut eval, own)?;
    }

    // An index build has its own job. Any other statement needs its plan.
    if let Some(table) = &built {
        let job = StepsJob::building(&call, eval, table, locks.set())?;
        return Ok(job.map(|job| Job::Steps(Box::new(job))));
    }
    let Some(planned) = context.shared.planned(&call, own, database)? else { return Ok(None) };
    // Only the executor reads the parents in reference tables from a shard.
    is_point &= !planned.mixes_shards_and_references();
    // A statement that scans locks its rows afterwards, but must see the rows of the transaction
    // that holds its table.
    let scans_first = !is_point && planned.takes_locks();
    let closed = planned.tables.iter().find(|table| scans_first && locks.is_closed(table.oid));
    let blocker = match closed {
        Some(table) => Some(Blocker::Schema(schema_key_in(locks.set(), table.oid))),
        None if !values.is_empty() => None,
        None => see_sequences(context.shared, &planned.sequences, &[], own, locks)?,
    };
    let node = context.shared.node();
    let keys = || hidden_keys(node, || context.replica.tick(), &planned).ok_or(Blocker::Clock);
    let hidden_keys = match blocker.map_or_else(keys, Err) {
        Ok(keys) => keys,
        Err(blocker) => {
            let query = Query { defers, values, built, ..Query::new(call, eval, is_point) };
            return Ok(Some(Job::Blocked(Box::new(query), blocker)));
        }
    };

    // Draw the sequence values, or wait for a new reservation.
    if !values.is_empty() {
        eval.draws.add(values);
    } else if !planned.sequences.is_empty() {
        let calls = planned.sequences.iter().map(|(of, count)| (*of, u64::from(*count)));
        let calls: Calls = calls.collect();
        let Some(is_enough) = context.shared.sequences(locks.set()).draw(&calls, &eval.draws)
        else {
            let query = Query { defers, values, built, ..Query::new(call, eval, is_point) };
            return Ok(Some(Job::WantsValues(Box::new(query), calls)));
        };
        // Execution in steps can draw more values.
        is_point &= is_enough;
    }

    // Choose between the executor and the point plan.
    let (parameters, is_local) = match call {
        Call::Local { parameters, .. } => (parameters, true),
        Call::Remote { parameters, .. } => (read_parameters(&planned, &parameters)?.into(), false),
    };
    if !is_point {
        let mut job = StepsJob::new(planned, parameters, eval, hidden_keys, (is_local, defers));
        job.needs_worker = needs_worker;
        return Ok(Some(Job::Steps(Box::new(job.in_set(locks.set())))));
    }
    if planned.point.is_none() {
        return Err(Error::internal("query has no point plan"));
    }
    let mut job = PointJob::new(planned, parameters, eval, hidden_keys, (is_local, defers));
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
        let flag = self.flag();
        self.point_job().for_worker(Meter::of_query(&context.shared.memory, flag))
    }

    /// Weakens an INSERT's locks on keys that others hold in a weak mode, so that it does not wait for a
    /// conflicting row that will stay anyway. Such locks last long only on existing rows. If no row is found
    /// after all, the INSERT takes the full lock (`needs_stronger_lock`).
    pub(super) fn expect_rows(&mut self, admissions: &Admissions, wanted: &mut [(Vec<u8>, Mode)]) {
        let owner = self.scope.owner;
        let Job::Point(job) = &mut self.job else { return };
        let Some(mode) = job.mode_of_conflict().filter(|_| !job.expects_rows) else { return };
        for (key, wanted) in wanted.iter_mut().filter(|(_, wanted)| *wanted == Mode::Update) {
            let is_taken = |mode| admissions.is_taken(owner, key, mode);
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
        admissions: &mut Admissions,
        freed: &mut VecDeque<RequestId>,
        writes: &[RowWrite],
    ) {
        let Job::Point(job) = &mut self.job else { return };
        if !self.scope.keeps() || job.on_conflict().is_none() {
            return;
        }
        // If the statement reads again, it requests the missing locks then.
        job.expects_rows = true;
        let of_parents = |(key, mode)| (key, (mode == Mode::KeyShare).then_some(mode));
        let of_write = |write: &RowWrite| {
            let was_there = matches!(write.seen, Seen::Version(_));
            (whole_key(write), Some(mode_of_write(was_there, write.row.is_some())))
        };
        let mut needed: Map<Vec<u8>, Option<Mode>> = Map::new();
        for (key, mode) in
            job.latched_keys().into_iter().map(of_parents).chain(writes.iter().map(of_write))
        {
            let most = needed.entry(key).or_default();
            *most = mode.max(*most);
        }
        let needed = |key: &[u8]| needed.get(key).copied().unwrap_or(Some(Mode::Update));
        freed.extend(admissions.narrow(self.scope.owner, self.scope.mark, needed));
    }

    /// A statement with a list of keys locks them all before it reads. This releases those under which it
    /// has found no row, so that others may insert them.
    fn release_unfound(
        &self,
        admissions: &mut Admissions,
        freed: &mut VecDeque<RequestId>,
        found: &[usize],
    ) {
        let Job::Point(job) = &self.job else { return };
        if !self.scope.keeps() || found.is_empty() || found.len() == job.keys().len() {
            return;
        }
        let keys = job.full_keys().into_iter().enumerate();
        let unfound: Set<Vec<u8>> =
            keys.filter(|(at, _)| found.binary_search(at).is_err()).map(|(_, key)| key).collect();
        let needed = |key: &[u8]| (!unfound.contains(key)).then_some(Mode::Update);
        freed.extend(admissions.narrow(self.scope.owner, self.scope.mark, needed));
    }

    /// Whether a request needs a stronger lock, because a row that it expected is missing.
    fn needs_stronger_lock(&self, admissions: &Admissions, found: &[Option<StoredRow>]) -> bool {
        let Job::Point(job) = &self.job else { return false };
        if !job.expects_rows {
            return false;
        }
        let mut places = job.latched_keys().into_iter().zip(found);
        places.any(|((key, mode), row)| {
            row.is_none() && !admissions.holds(self.scope.owner, &key, mode)
        })
    }

    /// Reserves memory for the rows that a worker evaluates.
    fn hold_found(&mut self, context: &Context<'_>, bytes: usize) -> Result<()> {
        let mut found = context.shared.memory.share();
        self.found.release();
        found.resize(bytes)?;
        self.found = found;
        Ok(())
    }

    /// Remembers the rows that may make an INSERT with a snapshot violate a constraint.
    fn note_obstacles(&mut self, transactions: &Transactions, found: &[Option<StoredRow>]) {
        if !self.scope.has_snapshot() || !self.point_job().is_insert() {
            return;
        }
        let (mut taken, mut missing) = (Vec::new(), Vec::new());
        for ((key, mode), row) in self.point_job().latched_keys().into_iter().zip(found) {
            match (mode, row) {
                (Mode::KeyShare, None) => missing.push(key),
                (Mode::Update, Some(row)) => taken.push(row),
                _ => {}
            }
        }
        let meets_newer_row = transactions.is_beyond_snapshot(self, taken.into_iter());
        let job = self.point_job();
        (job.meets_newer_row, job.missing_parents) = (meets_newer_row, missing);
    }

    /// Notes the keys of a serializable INSERT as read. This follows its evaluation: a duplicate key is a
    /// serialization failure only if earlier statements have read something that has changed.
    fn note_inserted_keys(&mut self, transactions: &mut Transactions) {
        let is_serializable = self.scope.level == Level::Serializable;
        let job = self.point_job();
        if is_serializable && job.is_insert() {
            let reads = Reads::Keys(job.full_keys());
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
                (job.touched, job.effort) = (touched, Effort::TooMuch);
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
            // A parent that the snapshot has was deleted by a concurrent transaction.
            let was_there = found.iter().any(Option::is_some);
            let error = if was_there { concurrent_update() } else { violation };
            return self.prove(context, request, true, Err(error));
        }
        if active.needs_stronger_lock(&self.admissions, &found) {
            // Release before locking again: two requests that upgrade the same lock would deadlock.
            self.release(request);
            self.latch(context, request);
            return;
        }

        // Fail on a conflicting row that is newer than the snapshot.
        let active = &mut self.active[request];
        let in_conflict = active.point_job().in_conflict(&found);
        if self.transactions.is_beyond_snapshot(active, in_conflict.into_iter()) {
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
        if job.effort == Effort::Little
            && bytes <= HERE_BYTES_MAX
            && let Some(evaluated) = job.try_evaluate(&found)
        {
            return self.point_evaluated(context, request, evaluated);
        }

        // Give an expensive plan to a worker.
        if let Err(error) = active.hold_found(context, bytes) {
            self.fail(context, request, error);
            return;
        }
        let task = Task::Evaluate(active.point_for_worker(context), found);
        self.give_to_worker(context, request, task);
    }

    /// Finishes an evaluated point plan: passes on its writes, or replies through `prove`.
    pub(super) fn point_evaluated(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        evaluated: Result<Evaluated>,
    ) {
        let job = self.active[request].point_job();
        let written = written_bytes(&evaluated);
        if written > job.restarts_from_bytes() {
            return large_rows::restart(self, context, request, written);
        }
        if evaluated
            .as_ref()
            .is_ok_and(|it| pieces::are_due(&self.active[request], context, &it.writes))
        {
            let active = &mut self.active[request];
            active.found.release();
            return match active.held.resize(written) {
                Ok(()) => pieces::begin(self, context, request, TaskOutput::Evaluated(evaluated)),
                Err(error) => self.fail(context, request, error),
            };
        }
        let job = self.active[request].point_job();
        let (takes_locks, made) = (job.takes_locks(), job.size_bytes());
        let planned = job.planned.clone();
        let evaluated = match evaluated {
            Err(error) if job.meets_newer_row => Err(self.conflict_or(request, error)),
            evaluated => evaluated,
        };

        // Replace the reservation for the rows found by one for the result.
        let active = &mut self.active[request];
        active.note_inserted_keys(&mut self.transactions);
        active.found.release();
        // The rows of a read are sent at once and need no reservation.
        let evaluated = evaluated.and_then(|evaluated| {
            let bytes = if takes_locks { evaluated.answer.size_bytes() } else { 0 };
            active.held.resize(made + bytes).map(|()| evaluated)
        });

        // Write the rows. Without writes, reply once the result is confirmed.
        let result = match evaluated {
            Ok(Evaluated { answer, writes, found }) if !writes.is_empty() || answer.locks_rows => {
                active.release_unneeded(&mut self.admissions, &mut self.freed, &writes);
                active.release_unfound(&mut self.admissions, &mut self.freed, &found);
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
        self.prove(context, request, takes_locks, result);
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
            _ => self.prove(context, request, true, Err(error)),
        }
    }

    /// Answers a plain read at once. For a request that took locks but wrote nothing, first confirms with a
    /// barrier that this node was the leader when it read.
    pub(super) fn prove(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        takes_locks: bool,
        result: Result<Answer>,
    ) {
        if takes_locks && !self.is_in_its_term(request) {
            self.outlived(context, request);
        } else if takes_locks {
            self.ask_barrier(context, request, Stage::Confirm(result));
            // Nothing is written, so the latches can be released before the barrier opens.
            self.release(request);
        } else {
            self.answer(context, request, result, Timestamp::MIN);
        }
    }
}

/// Whether an INSERT has found a parent that has changed since its snapshot. The snapshot may lack that row, which
/// only execution in steps finds out.
fn has_newer_parent(
    active: &Active,
    transactions: &Transactions,
    found: &[Option<StoredRow>],
) -> bool {
    let Job::Point(job) = &active.job else { return false };
    if !active.scope.has_snapshot() || !job.is_insert() {
        return false;
    }
    let parents =
        job.latched_keys().into_iter().zip(found).filter(|((_, mode), _)| *mode == Mode::KeyShare);
    transactions.is_beyond_snapshot(active, parents.filter_map(|(_, row)| row.as_ref()))
}
