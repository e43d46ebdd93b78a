//! Fills the new storage of a schema change before its descriptors are written.
//!
//! Rows and entries are written as intents of the change's transaction, so a failure leaves nothing
//! behind. The job ends with the tables locked and the new storage complete.
//!
//! ```text
//! blocking   lock, build
//! online     copy and build at a snapshot, catch up until few changes are left, lock, catch up
//! ```
//!
//! - Before its lock, an online job holds nothing that another session could wait for. If a table
//!   changes meanwhile, the lock step notices that, and the statement starts again. Rows of a newer schema
//!   may not decode, or may break the old rules. So the job reports a bad row only once that step has found the tables unchanged.
//! - The last snapshot is taken under the lock, so it has every write. The commit fails if a leader
//!   has lost that lock.
//!
//! ```text
//! pass    one read of a table's rows or changes      outbox  requests that wait for their turn
//! switch  the attempts to lock the tables
//! ```

mod outbox;
mod pass;
mod switch;

use std::collections::VecDeque;

use phantom_base::panics::contain;
use phantom_base::sync::{Arc, AtomicBool, Ordering};
use phantom_base::{Error, GroupId, Map, Result, Timestamp, mutant, sqlstate};
use phantom_binder::bind::index_formulas;
use phantom_catalog::CatalogSnapshot;
use phantom_executor::{CatchUp, Fill, RowCopy};
use phantom_gateway::{FillPhase, FlowEvent, SpanResult};
use phantom_leader::work::{
    Call, FlowId, Level, Query, RowCounts, ShardReply, ShardWork, UncommittedResult, Verdict, Work,
};
use phantom_leader::{run_bytes, snapshot_too_old};
use phantom_memory::Meter;
use phantom_mvcc::ReadGuard;
use phantom_mvcc::key::{RelationId, group_of_set};
use phantom_runtime::Pool;
use phantom_statement::Planned;
use phantom_types::EvalContext;

use self::outbox::Outbox;
use self::pass::Pass;
pub use self::switch::Switch;
use self::switch::Switching;
use super::{Flows, Wait};

/// An online job locks its tables once a round of catching up has found no more changes than this,
const CHANGES_FEW: u64 = 1_000;
/// or after this many rounds, since writers may be as fast as the job.
const ROUNDS_MAX: u32 = 10;
/// The class of the errors that an expression raises for a value.
const DATA_EXCEPTIONS: &str = "22";

/// A step of the job. Those with a number work on the fill at that position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Binds the expressions of a moved table's indexes.
    Bind(usize),
    /// Takes the next snapshot.
    Snapshot,
    /// Copies the snapshot's rows, and fills the global indexes.
    Copy(usize),
    /// Has each shard build its other indexes.
    Build(usize),
    /// Applies the changes between the last two snapshots.
    CatchUp(usize),
    /// Decides between another round of catching up and the lock.
    ChooseNextRound,
    /// Waits for the other answers of a step that has met a bad row.
    Drain,
    Lock,
}

/// The result of a job's work on a SQL worker.
pub enum TaskOutput {
    /// A fill with its formulas.
    Bound(Result<Fill>),
    /// A pass that has consumed its pages, and the requests that it has made of them.
    Passed(Box<Pass>, Result<Vec<(GroupId, Work)>>),
}

/// The job.
pub struct Backfill {
    fills: Vec<Fill>,
    catalog: Arc<CatalogSnapshot>,
    eval: EvalContext,
    switch: Switch,
    /// The running step, then those that follow.
    steps: VecDeque<Step>,
    pass: Option<Box<Pass>>,
    outbox: Outbox,
    /// The timestamps of the last two snapshots.
    window: (Timestamp, Timestamp),
    /// Keeps the row versions since the older snapshot.
    pins: VecDeque<ReadGuard>,
    rounds: u32,
    /// The rows that the passes have read since the last snapshot.
    rows: u64,
    /// The intents and the first grant of each group.
    kept: Map<GroupId, UncommittedResult>,
    /// The error of a row that was read before the lock.
    row_error: Option<Error>,
    first_flow: FlowId,
    is_cancelled: Arc<AtomicBool>,
}

impl Drop for Backfill {
    fn drop(&mut self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }
}

impl Backfill {
    /// A job for these fills. Unless its switch is online, the fills may only have indexes that are not
    /// global.
    pub fn new(
        fills: Vec<Fill>,
        switch: Switch,
        catalog: Arc<CatalogSnapshot>,
        eval: EvalContext,
    ) -> Self {
        let each = |step: fn(usize) -> Step| (0..fills.len()).map(step);
        let steps = if switch.is_online() {
            let first = each(Step::Bind).chain([Step::Snapshot]).chain(each(Step::Copy));
            first.chain(each(Step::Build)).chain([Step::ChooseNextRound]).collect()
        } else {
            [Step::Lock].into_iter().chain(each(Step::Build)).collect()
        };
        Self {
            fills,
            catalog,
            eval,
            switch,
            steps,
            pass: None,
            outbox: Outbox::default(),
            window: (Timestamp::MIN, Timestamp::MIN),
            pins: VecDeque::new(),
            rounds: 0,
            rows: 0,
            kept: Map::new(),
            row_error: None,
            first_flow: 0,
            is_cancelled: Arc::default(),
        }
    }

    /// The first flow that the job may have sent.
    pub(super) fn first_flow(&self) -> FlowId {
        self.first_flow
    }

    pub(super) fn start(&mut self, flows: &mut Flows<'_, '_>) {
        self.first_flow = flows.next_flow();
        self.begin_step(flows);
    }

    /// Goes on to the next step.
    pub(super) fn end_step(&mut self, flows: &mut Flows<'_, '_>) {
        self.steps.pop_front();
        self.begin_step(flows);
    }

    /// Starts the first step that has something to do, or ends the job.
    fn begin_step(&mut self, flows: &mut Flows<'_, '_>) {
        while let Some(step) = self.steps.front().copied() {
            read_at(flows, None);
            let has_begun = match step {
                Step::Bind(fill) => self.bind(fill, flows),
                Step::Snapshot => self.request_snapshot(flows),
                Step::Copy(fill) => self.copy(fill, flows),
                Step::Build(fill) => self.build(fill, flows),
                Step::CatchUp(fill) => self.catch_up(fill, flows),
                Step::ChooseNextRound => {
                    self.choose_next_round();
                    false
                }
                Step::Drain => flows.is_waiting(),
                Step::Lock => {
                    self.switch.start(flows);
                    true
                }
            };
            if has_begun {
                return self.report(step, flows);
            }
            self.steps.pop_front();
        }
        let kept = std::mem::take(&mut self.kept).into_iter().collect();
        flows.end(FlowEvent::Spanned(Box::new(SpanResult { count: 0, accepted_writes: kept })));
    }

    /// Reports a step that has begun to the session.
    fn report(&self, step: Step, flows: &mut Flows<'_, '_>) {
        let (phase, fill) = match step {
            Step::Bind(_) | Step::Snapshot | Step::ChooseNextRound | Step::Drain => return,
            Step::Copy(fill) => (FillPhase::Copying, fill),
            Step::Build(fill) => (FillPhase::Building, fill),
            Step::CatchUp(fill) => (FillPhase::CatchingUp, fill),
            Step::Lock => (FillPhase::Locking, 0),
        };
        flows.notify(FlowEvent::Filling(phase, Box::new(self.fills[fill].clone())));
    }

    fn add_round(&mut self) {
        self.rounds += 1;
        self.steps.push_back(Step::Snapshot);
        self.steps.extend((0..self.fills.len()).map(Step::CatchUp));
    }

    fn choose_next_round(&mut self) {
        if self.rounds == 0 || self.rows > CHANGES_FEW && self.rounds < ROUNDS_MAX {
            self.add_round();
            self.steps.push_back(Step::ChooseNextRound);
        } else {
            self.steps.push_back(Step::Lock);
        }
    }

    fn bind(&self, fill: usize, flows: &mut Flows<'_, '_>) -> bool {
        let (fill, catalog) = (self.fills[fill].clone(), Arc::clone(&self.catalog));
        let is_needed = fill.moves_rows() && !fill.indexes.is_empty() && fill.source.has_formulas();
        if is_needed {
            work(flows, move || {
                let formulas = contain("binder", || index_formulas(&catalog, &fill.source));
                TaskOutput::Bound(formulas.map(|formulas| Fill { formulas, ..fill }))
            });
        }
        is_needed
    }

    /// Asks the leaders of the sources for timestamps above all their commits.
    fn request_snapshot(&mut self, flows: &mut Flows<'_, '_>) -> bool {
        (self.window.0, self.rows) = (self.window.1, 0);
        let sets =
            self.fills.iter().flat_map(|fill| fill.source.read_sets().map(move |set| (set, fill)));
        for (set, fill) in sets.collect::<Map<_, _>>() {
            let relation = RelationId { set, number: fill.source.storage_id };
            let range = (relation.prefix().to_vec(), relation.end().to_vec());
            flows.send(group_of_set(set), Work::Shard(ShardWork::Newest(self.window.0, range)));
        }
        true
    }

    fn pin(&mut self, flows: &Flows<'_, '_>) -> Result<()> {
        let pin = flows.context.node.horizon.read(GroupId::ROWS, self.window.1, &Arc::default());
        self.pins.push_back(pin.ok_or_else(phantom_executor::concurrent_update)?);
        if self.pins.len() > 2 {
            self.pins.pop_front();
        }
        Ok(())
    }

    fn worker_eval(&self, flows: &Flows<'_, '_>) -> EvalContext {
        let meter = Meter::of_query(&flows.context.node.memory, Arc::clone(&self.is_cancelled));
        EvalContext { meter, ..self.eval.clone() }
    }

    fn copy(&mut self, fill: usize, flows: &mut Flows<'_, '_>) -> bool {
        let (fill, node) = (&self.fills[fill], &flows.context.node);
        if !fill.moves_rows() && !fill.filled_indexes().any(|index| index.is_global(&fill.target)) {
            return false;
        }
        let part_bytes = node.intents_from_bytes;
        let copy = RowCopy::new(
            fill.clone(),
            self.worker_eval(flows),
            &node.memory,
            run_bytes(part_bytes),
        );
        self.pass = Some(Box::new(Pass::copying(copy, &fill.source, self.window.1, part_bytes)));
        self.read_pages(flows)
    }

    fn catch_up(&mut self, fill: usize, flows: &mut Flows<'_, '_>) -> bool {
        let (fill, node) = (&self.fills[fill], &flows.context.node);
        let catch_up = CatchUp::new(fill.clone(), self.worker_eval(flows), &node.memory);
        let pass = Pass::catching_up(catch_up, &fill.source, self.window, node.intents_from_bytes);
        self.pass = Some(Box::new(pass));
        self.read_pages(flows)
    }

    /// Requests the pages that the pass needs, and returns whether it needs any.
    fn read_pages(&self, flows: &mut Flows<'_, '_>) -> bool {
        let reads = self.pass.as_ref().map_or_default(|pass| pass.reads());
        for (group, read) in reads {
            flows.send(group, Work::Shard(ShardWork::Changes(Box::new(read), false)));
        }
        flows.is_waiting()
    }

    fn build(&mut self, fill: usize, flows: &mut Flows<'_, '_>) -> bool {
        let fill = &self.fills[fill];
        let local_indexes = fill.filled_indexes().filter(|index| !index.is_global(&fill.target));
        let indexes: Vec<u32> = local_indexes.map(|index| index.oid).collect();
        if indexes.is_empty() {
            return false;
        }
        // A moved table has just the snapshot's rows, and a locked one does not change.
        let has_snapshot = self.switch.is_online() && !fill.moves_rows();
        read_at(flows, has_snapshot.then_some(self.window.1));
        let tables = vec![Arc::clone(&fill.target)];
        let planned = Arc::new(Planned::enforcing(tables, indexes, fill.formulas.clone()));
        for set in fill.target.sets() {
            let call = Call::Local { planned: Arc::clone(&planned), parameters: Arc::from([]) };
            let query = Query::new(call, self.eval.clone(), false);
            let query = Query { indexed_table: Some(Arc::clone(&fill.target)), ..query };
            self.outbox.push(group_of_set(set), Work::Query(Box::new(query)));
        }
        self.outbox.send(flows);
        true
    }

    /// Takes a leader's answer.
    pub(super) fn answered(
        &mut self,
        group: GroupId,
        event: FlowEvent,
        flows: &mut Flows<'_, '_>,
    ) -> Result<()> {
        match (self.steps.front().copied(), event) {
            (Some(Step::Lock), event) => return self.on_lock_answer(group, event, flows),
            (Some(Step::Drain), FlowEvent::Failed(_) | FlowEvent::Shard(_)) => {}
            // A leader has restarted, or has not heard of the pin in time. Unlike a feed, the job can start again.
            (_, FlowEvent::Failed(error)) if error.sqlstate == sqlstate::SNAPSHOT_TOO_OLD => {
                return Err(snapshot_too_old());
            }
            (_, FlowEvent::Failed(error)) => return self.on_error(error, flows),
            (Some(Step::Snapshot), FlowEvent::Shard(ShardReply::Newest(_, at))) => {
                self.window.1 = self.window.1.max(at);
                if !flows.is_waiting() {
                    self.pin(flows)?;
                }
            }
            (_, FlowEvent::Shard(ShardReply::Changes(page))) => {
                self.pass.as_mut().expect("a pass is active").add_page(group, *page);
                if !flows.is_waiting() {
                    self.run_pass(flows);
                }
                return Ok(());
            }
            (Some(Step::CatchUp(fill)), FlowEvent::Uncommitted(kept))
                if Verdict::of(kept.count) != Verdict::Applied =>
            {
                return self.on_error(CatchUp::conflict(&self.fills[fill]), flows);
            }
            (_, FlowEvent::Uncommitted(kept)) => self.keep(group, *kept, flows),
            _ => {
                return Err(Error::internal("unexpected reply to a backfill request"));
            }
        }
        self.go_on(flows);
        Ok(())
    }

    /// Returns the error of a read, unless a concurrent schema change may be its cause.
    fn on_error(&mut self, error: Error, flows: &mut Flows<'_, '_>) -> Result<()> {
        let is_before_lock = self.steps.back() == Some(&Step::ChooseNextRound);
        let is_of_row = [sqlstate::DATA_CORRUPTED, sqlstate::UNIQUE_VIOLATION]
            .contains(&error.sqlstate)
            || error.sqlstate.as_str().starts_with(DATA_EXCEPTIONS);
        if !(is_of_row && is_before_lock) {
            return Err(error);
        }
        self.row_error = Some(error);
        self.pass = None;
        self.outbox = Outbox::default();
        self.steps = [Step::Drain, Step::Lock].into();
        self.begin_step(flows);
        Ok(())
    }

    fn on_lock_answer(
        &mut self,
        group: GroupId,
        event: FlowEvent,
        flows: &mut Flows<'_, '_>,
    ) -> Result<()> {
        match self.switch.answered(group, event, flows)? {
            Switching::Waiting => {}
            Switching::Locked(kept) => {
                if let Some(error) = self.row_error.take() {
                    return Err(error);
                }
                for (group, kept) in kept {
                    self.keep(group, kept, flows);
                }
                if self.switch.is_online() && !mutant!("switch_without_a_last_catch_up") {
                    self.add_round();
                }
                self.end_step(flows);
            }
            Switching::GaveWay(until) => {
                self.rounds = 0;
                self.steps.push_back(if self.row_error.is_some() {
                    Step::Lock
                } else {
                    Step::ChooseNextRound
                });
                flows.wait(Wait::Until(until));
            }
        }
        Ok(())
    }

    /// Records a request's intents and grant, and adds them to the job's later requests.
    fn keep(&mut self, group: GroupId, mut kept: UncommittedResult, flows: &mut Flows<'_, '_>) {
        assert!(kept.writes.is_empty(), "a backfill writes only intents");
        let transaction = flows.job.caller.transaction.as_mut().expect("a transaction is open");
        let written = transaction.groups.entry(group).or_default();
        written.grant = written.grant.or(kept.grant);
        let new = kept.intents.iter().map(|at| at.0);
        written.intents = written.intents.iter().copied().chain(new).collect();
        if let Some(mut earlier) = self.kept.remove(&group) {
            earlier.intents.append(&mut kept.intents);
            (kept.intents, kept.grant) = (earlier.intents, earlier.grant.or(kept.grant));
        }
        self.kept.insert(group, UncommittedResult { read_ts: Timestamp::MIN, ..kept });
    }

    /// Sends the waiting requests. Once all are answered, continues the pass or ends the step.
    fn go_on(&mut self, flows: &mut Flows<'_, '_>) {
        self.outbox.send(flows);
        if flows.is_waiting() {
            return;
        }
        if let Some(pass) = self.pass.take_if(|pass| pass.is_done()) {
            self.rows += pass.rows();
            flows.report_rows_read(Some(pass.rows()));
        }
        if self.pass.is_none() {
            self.end_step(flows);
        } else if !self.read_pages(flows) {
            self.run_pass(flows);
        }
    }

    fn run_pass(&mut self, flows: &mut Flows<'_, '_>) {
        let mut pass = self.pass.take().expect("a pass is active");
        work(flows, move || {
            let requests = contain("executor", || pass.run());
            TaskOutput::Passed(pass, requests)
        });
    }

    /// Takes a worker's result.
    pub(super) fn on_task_output(
        &mut self,
        worked: TaskOutput,
        flows: &mut Flows<'_, '_>,
    ) -> Result<()> {
        match (worked, self.steps.front()) {
            (TaskOutput::Bound(bound), Some(Step::Bind(fill))) => self.fills[*fill] = bound?,
            (TaskOutput::Bound(_), _) => unreachable!("a step waits for its worker"),
            (TaskOutput::Passed(_, Err(error)), _) => return self.on_error(error, flows),
            (TaskOutput::Passed(pass, Ok(requests)), _) => {
                let rows = pass.rows();
                flows.notify(FlowEvent::Progress(RowCounts {
                    group: 0,
                    scanned: rows,
                    written: rows,
                }));
                self.pass = Some(pass);
                for (group, request) in requests {
                    self.outbox.push(group, request);
                }
            }
        }
        self.go_on(flows);
        Ok(())
    }
}

/// Makes the job's next requests read a snapshot, or else the newest rows.
fn read_at(flows: &mut Flows<'_, '_>, snapshot: Option<Timestamp>) {
    let transaction = flows.job.caller.transaction.as_mut().expect("a transaction is open");
    transaction.level = snapshot.map_or(Level::ReadCommitted, |_| Level::RepeatableRead);
    transaction.read_ts = snapshot;
}

/// Runs a task on a SQL worker, and passes its result to `Backfill::on_task_output`.
fn work(flows: &Flows<'_, '_>, task: impl FnOnce() -> TaskOutput + Send + 'static) {
    let (id, results) = (flows.id, flows.queues.backfilled.clone());
    flows.context.node.runtime.submit(Pool::Sql, Box::new(move || results.post((id, task()))));
}
