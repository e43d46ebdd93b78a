//! Executes a statement that spans several groups on the gateway.
//!
//! Each *run* opens a snapshot, computes rows and writes on a SQL worker, and sends the writes to
//! their leaders, which lock and validate them. At READ COMMITTED a changed row discards the run
//! and keeps its locks, and the statement runs again at a new snapshot. Higher levels get `40001`.
//!
//! - `INSERT .. VALUES` first runs without a snapshot, because the leaders validate all of its
//!   reads. An error or a skipped row may come from a stale replica, so it runs again with one.
//! - A statement that checks for child rows only takes locks in its first run, and then runs again:
//!   once the parents are locked, no child can be added unseen.
//! - Intents cannot be discarded while their locks are kept. A statement that has written some
//!   and must run again is undone; if that repeats, or it checks for child rows, it locks its tables.
//! - A statement does not wait while it holds the locks of a discarded run, which could deadlock. It
//!   releases them and runs again.
//! - At the timestamp of a statement's view, a changed row ends the job. The locks stay, and the session
//!   renews the view.
//! - A run that meets a damaged file is repeated, until the node reads that group from another copy.
//! - A run may pause for its session's calls. If those have effects, each pause first moves the run's writes into the
//!   transaction, and only the session can then start the statement again. Its foreign keys get a run of their own.

mod pauses;

use phantom_base::sync::{Arc, AtomicBool, Ordering};
use phantom_base::{Error, GroupId, Map, Nanos, Result, Timestamp, mark, sqlstate};
use phantom_catalog::NO_COLOCATION;
use phantom_executor::{Finished, Storage, concurrent_update};
use phantom_gateway::{DAMAGED_AGAIN_NS, FlowEvent, LEADER_WAIT_NS, Owner, SpanResult};
use phantom_ir::bound::Command;
use phantom_leader::work::{
    Apply, ApplyAction, FlowId, Rows, ShardReply, UncommittedResult, Verdict,
};
use phantom_leader::{
    CREDIT_BYTES, Progress, Restarts, Running, Stepped, generate_row_ids, is_snapshot_conflict,
    lost_locks, removal_locks,
};
use phantom_mvcc::Mode;
use phantom_mvcc::damage::is_damaged_copy;
use phantom_types::{SequenceValues, has_used_up_values};

use super::demand::Demand;
use super::fragments::{Gather, TaskEvent};
use super::run::{
    Run, UncheckedRun, applies_of, delivery_of, input_of, is_plain_insert, part_bytes_of,
    table_locks,
};
use super::snapshot::{Fences, check_schemas};
use super::writes::{Applying, empty};
use super::{Flows, Query, TableLocking, Wait};

/// A statement that has ended this many deadlocks by running again reports the next one.
const YIELDS_MAX: u32 = 8;

/// The stage at which a statement is waiting.
enum Stage {
    /// Waiting for sequence values.
    Values,
    /// Waiting for a whole copy to take over from a damaged one.
    Failover,
    /// Waiting for a clock round.
    Clock,
    /// Waiting for fence replies, then for the local replicas, then for timestamps for row ids.
    Fences(Fences),
    /// A worker is running a step.
    Working,
    /// Waiting for the client to consume rows, for fragments to deliver rows, or for admission.
    Credit,
    /// Waiting for the leaders to accept writes. Holds the run's result if these are its last writes.
    Applying(Applying, ApplyAction, Option<Finished>),
    /// Waiting for the session's calls.
    Paused,
    /// Waiting for the locks of distributed tables.
    Locking(TableLocking),
    /// Returning unused sequence values to their leader.
    Returning(Finished),
}

/// The state of a statement that spans groups and executes on this node.
#[expect(clippy::struct_excessive_bools, reason = "each is an independent fact")]
pub struct Statement {
    query: Query,
    stage: Stage,
    run: Run,
    /// Whether this run reads the replicas without a snapshot.
    is_unfenced: bool,
    /// Set while it fences only the shards that it needs.
    demand: Option<Demand>,
    /// The values of sequences that each run starts with.
    values: Vec<SequenceValues>,
    /// The size of the next request for sequence values, as a multiple of one row's needs.
    values_factor: u64,
    restarts: Restarts,
    /// How often it has released its locks to end a deadlock.
    yields: u32,
    /// The time that it has spent in `Stage::Failover`.
    failover_ns: Nanos,
    has_tables: bool,
    /// Whether it holds row locks of discarded runs.
    has_former_locks: bool,
    /// The lock grants of discarded runs, by group.
    grants: Vec<(GroupId, UncommittedResult)>,
    /// The first flow of the statement, and the first that is undone when it runs again.
    first_flows: (FlowId, FlowId),
    /// Bytes of rows that may still be sent.
    credit: i64,
    has_sent_rows: bool,
    /// Whether the session has taken writes or made calls that a new run would repeat.
    has_effects: bool,
    unchecked: Option<Box<UncheckedRun>>,
    is_cancelled: Arc<AtomicBool>,
}

impl Drop for Statement {
    fn drop(&mut self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }
}

impl Statement {
    /// Creates a statement without starting it. Its flows will begin with `first_flow`.
    pub fn new(mut query: Query, first_flow: FlowId) -> Self {
        let first_flow = query.former_locks.unwrap_or(first_flow);
        Self {
            has_former_locks: query.former_locks.is_some(),
            values: std::mem::take(&mut query.values),
            is_unfenced: is_plain_insert(&query),
            query,
            demand: None,
            stage: Stage::Values,
            run: Run::default(),
            values_factor: 1,
            restarts: Restarts::default(),
            yields: 0,
            failover_ns: 0,
            has_tables: false,
            grants: Vec::new(),
            first_flows: (first_flow, first_flow),
            credit: CREDIT_BYTES,
            has_sent_rows: false,
            has_effects: false,
            unchecked: None,
            is_cancelled: Arc::default(),
        }
    }

    /// The first flow that the statement may have sent.
    pub fn first_flow(&self) -> FlowId {
        self.first_flows.0
    }

    /// Starts the statement.
    pub fn start(&mut self, flows: &mut Flows<'_, '_>) -> Result<()> {
        self.demand = Demand::of(&self.query);
        if self.query.planned.sequences.is_empty() || !self.values.is_empty() {
            return self.begin_run(flows);
        }
        self.request_values(flows);
        Ok(())
    }

    fn request_values(&mut self, flows: &mut Flows<'_, '_>) {
        let calls = self.query.planned.sequences.iter();
        let calls = calls.map(|(oid, count)| (*oid, u64::from(*count) * self.values_factor));
        flows.request_values(calls.collect());
        self.stage = Stage::Values;
    }

    fn begin_run(&mut self, flows: &mut Flows<'_, '_>) -> Result<()> {
        self.run = Run::default();
        if self.has_effects {
            flows.end(FlowEvent::Failed(concurrent_update()));
            return Ok(());
        }
        if self.is_unfenced {
            self.stage = Stage::Fences(Fences::none(flows.context));
        } else if let Some(fences) = Fences::of_gateway(&self.query, flows.context) {
            self.stage = Stage::Fences(fences);
        } else if self.query.read_ts().is_some() && !self.query.planned.query.is_write() {
            self.stage = Stage::Fences(Demand::fence(self.demand.as_ref(), &self.query, flows));
        } else {
            self.run.has_round = true;
            self.stage = Stage::Clock;
            flows.await_clock_round();
            return Ok(());
        }
        self.resume(flows)
    }

    /// Continues after a clock round, or rechecks the replicas and the clock.
    pub fn resume(&mut self, flows: &mut Flows<'_, '_>) -> Result<()> {
        match self.stage {
            Stage::Clock => {
                // After a partial round, any leader may still raise the timestamp.
                self.demand.take_if(|_| {
                    flows.has_partial_round()
                        && !phantom_base::mutant!("demand_after_a_partial_round")
                });
                self.stage = Stage::Fences(Demand::fence(self.demand.as_ref(), &self.query, flows));
            }
            Stage::Failover => return self.run_again(flows),
            _ => {}
        }
        let Stage::Fences(fences) = &mut self.stage else { return Ok(()) };
        if flows.is_waiting() || fences.awaits_peers() {
            return Ok(());
        }
        if fences.is_outdated(flows.context) {
            return self.begin_run(flows);
        }
        if std::mem::take(&mut self.run.has_round) && flows.has_partial_round() {
            // The replies have carried the leaders' clocks, which cover the commits of their groups.
            mark!("a_partial_clock_round_is_fenced_twice");
            *fences = Fences::send(&self.query, flows);
            return self.resume(flows);
        }
        let tables = &self.query.planned.tables;
        let closed = fences.closed_groups(tables);
        if !closed.is_empty() && !self.has_effects {
            // The statement must see the commit of the transaction that holds the table.
            let applies =
                closed.into_iter().map(|group| (group, empty(tables, group, ApplyAction::Hold)));
            self.apply(applies.collect(), ApplyAction::Hold, None, flows);
            return Ok(());
        }
        if let Some(wait) = fences.catch_up(flows.context)? {
            flows.wait(wait);
            return Ok(());
        }
        let cluster = &mut *flows.context.cluster;
        let Some(keys) = generate_row_ids(cluster.node(), || cluster.tick(), &self.query.planned)
        else {
            flows.wait(Wait::Timestamps);
            return Ok(());
        };
        let Stage::Fences(fences) = std::mem::replace(&mut self.stage, Stage::Working) else {
            unreachable!("matched above")
        };
        if !self.has_effects {
            return self.open(fences, keys, flows);
        }
        self.run.reopen(&self.query, fences, flows)?;
        self.send_rows(Vec::new(), flows)
    }

    /// Opens the snapshot and gives the run to a worker.
    fn open(
        &mut self,
        fences: Fences,
        row_ids: Vec<[u8; 12]>,
        flows: &mut Flows<'_, '_>,
    ) -> Result<()> {
        if !self.is_unfenced {
            check_schemas(&self.query, &fences, flows.context)?;
        }
        let snapshot = self.query.read_ts().filter(|_| !self.is_unfenced);
        let read_ts = snapshot.unwrap_or(fences.at());
        let indexes = fences.indexes();
        let (storage, check) = fences.open(&self.query, snapshot, None, flows.context)?;
        let is_incremental =
            self.query.planned.query.pauses_for_effects() && self.unchecked.is_none();
        self.run.fences = (is_incremental || storage.misses.is_some()).then_some(fences);
        let input = input_of(&self.query, row_ids, self.values.clone(), &self.is_cancelled, flows);
        let storage = Arc::clone(self.run.storage.insert(Arc::new(storage)));
        let cancelled = Arc::clone(&self.is_cancelled);

        let part_bytes = part_bytes_of(is_incremental, flows);
        let mut rows: Arc<dyn Storage> = storage.clone();
        if let Some(pushdown) = &self.query.pushdown {
            let (gather, gathered) =
                Gather::start((&self.query, pushdown), &input, (&storage, read_ts, indexes), flows);
            (self.run.gather, rows) = (Some(Box::new(gather)), gathered);
        }
        let mut running =
            Running::spanning(input, rows, check, part_bytes, cancelled, flows.ticket());
        running.is_local = !matches!(flows.job.owner, Owner::Peer(..));
        running.yields_left = storage.misses.as_ref().map(|_| super::demand::YIELDS_MAX);
        running.unchecked = self.unchecked.as_ref().map(|run| Arc::clone(&run.changes));
        flows.work(running, &storage);
        Ok(())
    }

    /// Handles the completion of one of the statement's flows.
    pub fn answered(
        &mut self,
        group: GroupId,
        result: FlowEvent,
        flows: &mut Flows<'_, '_>,
    ) -> Result<()> {
        if matches!(&result, FlowEvent::Failed(error) if error.sqlstate == sqlstate::DEADLOCK_DETECTED)
            && self.can_yield(flows)
        {
            self.yields += 1;
            self.release_locks(flows);
            return self.run_again(flows);
        }
        match (result, &mut self.stage) {
            (FlowEvent::Failed(error), _) => Err(error),
            (FlowEvent::Shard(ShardReply::Values(values)), Stage::Values) => {
                self.values.extend(values);
                if flows.is_waiting() { Ok(()) } else { self.begin_run(flows) }
            }
            (FlowEvent::Shard(ShardReply::Fenced(index, taken)), Stage::Fences(fences)) => {
                fences.note(group, index, taken, flows.context.now);
                self.resume(flows)
            }
            (result, Stage::Locking(locking)) => match locking.answered(group, result, flows)? {
                Some(kept) => {
                    self.run.kept = kept;
                    self.on_tables_locked(flows)
                }
                None => Ok(()),
            },
            (FlowEvent::Uncommitted(kept), Stage::Applying(applying, ..)) => {
                match applying.answered(group, *kept, flows) {
                    Some((verdict, kept)) => self.applied(verdict, kept, flows),
                    None => Ok(()),
                }
            }
            (_, Stage::Returning(_)) if flows.is_waiting() => Ok(()),
            (FlowEvent::Shard(ShardReply::Values(_)), Stage::Returning(_)) => {
                let stage = std::mem::replace(&mut self.stage, Stage::Working);
                let Stage::Returning(finished) = stage else { unreachable!("matched above") };
                self.end(finished, flows);
                Ok(())
            }
            _ => Err(Error::internal("a leader's reply does not match the statement's stage")),
        }
    }

    /// Whether the statement can end a deadlock by releasing its locks, because its session has no others.
    fn can_yield(&self, flows: &Flows<'_, '_>) -> bool {
        let has_other_locks = self.query.caller.has_locks() || self.has_tables;
        !has_other_locks && !flows.is_waiting() && self.yields < YIELDS_MAX
    }

    fn can_fail_over(&self) -> bool {
        !self.has_sent_rows && !self.has_effects && self.failover_ns < LEADER_WAIT_NS
    }

    /// Handles the result of a worker's step.
    pub fn stepped(&mut self, stepped: Stepped, flows: &mut Flows<'_, '_>) -> Result<()> {
        let needed =
            self.demand.as_mut().map(|demand| demand.grow(&self.query, &self.run, &stepped.result));
        if let Some(groups) = needed.filter(|groups| !groups.is_empty()) {
            let mut fences =
                std::mem::take(&mut self.run).fences.expect("the run has kept its fences");
            fences.demand(groups, &self.query, flows);
            self.stage = Stage::Fences(fences);
            return self.resume(flows);
        }

        flows.report_rows_read(stepped.rows_read());
        if let Some(counts) = stepped.counts(GroupId(0)) {
            flows.notify(FlowEvent::Progress(counts));
        }
        match stepped.result {
            Ok(Progress::Rows(rows)) => {
                self.run.parked = Some(stepped.running);
                self.send_rows(rows, flows)
            }
            Ok(Progress::Writes(writes)) => {
                self.run.parked = Some(stepped.running);
                self.run.check_snapshot(&self.query, &writes)?;
                let how = (ApplyAction::WriteIntents, true);
                let applies = applies_of(&self.query, (&writes, &[]), how, flows);
                self.run.reserve(&applies, flows)?;
                self.apply(applies, ApplyAction::WriteIntents, None, flows);
                Ok(())
            }
            Ok(Progress::Paused(pause)) => {
                self.run.parked = Some(stepped.running);
                self.pause(pause, flows)
            }
            Ok(Progress::Run(_)) => unreachable!("only leaders run builds"),
            Ok(Progress::Done(finished)) => {
                flows.report_sequences(stepped.running.allocated_values());
                drop(stepped.running);
                self.computed(finished, flows)
            }
            Err(error) if has_used_up_values(&error) => {
                self.values_factor *= 2;
                self.discard_run(flows);
                self.request_values(flows);
                Ok(())
            }
            Err(error) if is_damaged_copy(&error) && self.can_fail_over() => {
                self.discard_run(flows);
                self.failover_ns += DAMAGED_AGAIN_NS;
                self.stage = Stage::Failover;
                flows.wait(Wait::Until(flows.context.now + DAMAGED_AGAIN_NS));
                Ok(())
            }
            Err(_) if !self.has_sent_rows && self.run.may_gather_again(&mut self.query) => {
                self.run_again(flows)
            }
            Err(_) if self.is_unfenced => self.run_again(flows),
            Err(error) => {
                flows.report_sequences(stepped.running.allocated_values());
                if self.demand.is_some() && !self.query.planned.takes_locks() {
                    self.run.release_rows(flows);
                }
                Err(self.run.conflict_or(&self.query, error))
            }
        }
    }

    /// Returns a run's error, unless it only means that the view is outdated. The job then ends and keeps its locks.
    pub fn on_error(&mut self, error: Error, flows: &mut Flows<'_, '_>) -> Result<()> {
        let Query { planned, renewals, .. } = &self.query;
        if !(self.query.has_view_timestamp()
            && planned.takes_locks()
            && is_snapshot_conflict(&error))
        {
            return Err(error);
        }
        let is_limit = Restarts::is_limit(*renewals, self.run.has_intents);
        if is_limit && !self.has_tables && planned.queue().is_none() {
            self.lock_tables(flows);
        } else {
            self.discard_run(flows);
            flows.end(FlowEvent::Failed(error));
        }
        Ok(())
    }

    /// Handles an event from a fragment's task.
    pub fn on_task(&mut self, event: TaskEvent, flows: &mut Flows<'_, '_>) -> Result<()> {
        if let Stage::Fences(fences) = &mut self.stage {
            return if fences.on_event(event, flows) { self.resume(flows) } else { Ok(()) };
        }
        if let Some(gather) = &mut self.run.gather {
            gather.on_event(event, flows);
        }
        self.add_credit(0, flows);
        Ok(())
    }

    fn send_rows(&mut self, rows: Vec<Rows>, flows: &mut Flows<'_, '_>) -> Result<()> {
        let planned = &self.query.planned;
        let may_run_again = planned.takes_locks()
            || !planned.sequences.is_empty()
            || self.run.storage.as_ref().is_some_and(|storage| storage.misses.is_some());
        for rows in rows {
            let delivery = delivery_of(rows, flows)?;
            if may_run_again {
                self.run.hold(delivery, flows.context.node.memory.bytes)?;
            } else {
                self.credit = self.credit.saturating_sub_unsigned(delivery.credit as u64);
                self.has_sent_rows = true;
                flows.notify(FlowEvent::Rows(delivery));
            }
        }
        self.stage = Stage::Credit;
        self.add_credit(0, flows);
        Ok(())
    }

    /// Adds credit after the client has consumed this many bytes of rows.
    pub fn add_credit(&mut self, bytes: usize, flows: &mut Flows<'_, '_>) {
        self.credit = self.credit.saturating_add_unsigned(bytes as u64);
        let is_starved = self.run.gather.as_mut().is_some_and(|gather| {
            gather.return_credit(flows);
            gather.is_starved()
        });
        flows
            .report_queued(self.run.gather.as_ref().is_some_and(|gather| gather.has_queued_task()));
        if self.credit > 0
            && !is_starved
            && !flows.is_queued()
            && matches!(self.stage, Stage::Credit)
        {
            self.next_step(flows);
        }
    }

    fn next_step(&mut self, flows: &mut Flows<'_, '_>) {
        self.stage = Stage::Working;
        let running = self.run.parked.take().expect("a run is parked between its steps");
        flows.work(running, self.run.storage.as_ref().expect("a run has its storage"));
    }

    /// The executor has finished: sends the remaining writes and locks.
    fn computed(&mut self, mut finished: Finished, flows: &mut Flows<'_, '_>) -> Result<()> {
        if !finished.unchecked.is_empty() {
            return self.enforce_keys(finished, flows);
        }
        let planned = Arc::clone(&self.query.planned);
        if let Command::Insert(insert) = &planned.query.command
            && self.is_unfenced
            && finished.count < insert.rows.len() as u64
        {
            return self.run_again(flows);
        }
        let (writes, locks) =
            (std::mem::take(&mut finished.writes), std::mem::take(&mut finished.locks));
        self.run.check_snapshot(&self.query, &writes)?;
        if finished.looked_for_children && !self.has_tables {
            let has_new = self.restarts.add_parents(removal_locks(&planned.tables, &writes));
            if self.run.has_intents || has_new && self.restarts.needs_tables() {
                self.lock_tables(flows);
                return Ok(());
            }
            if has_new {
                mark!("a_spanning_statement_looks_for_children_again");
                let applies =
                    applies_of(&self.query, (&writes, &locks), (ApplyAction::Hold, true), flows);
                self.apply(applies, ApplyAction::Hold, None, flows);
                return Ok(());
            }
        }
        let then = self.run.action_for(&self.query, &writes, flows);
        let how = (then, finished.looked_for_children);
        let applies = applies_of(&self.query, (&writes, &locks), how, flows);
        if applies.is_empty() {
            self.finish(finished, flows);
        } else {
            self.run.reserve(&applies, flows)?;
            self.apply(applies, then, Some(finished), flows);
        }
        Ok(())
    }

    fn apply(
        &mut self,
        applies: Map<GroupId, Apply>,
        then: ApplyAction,
        end: Option<Finished>,
        flows: &mut Flows<'_, '_>,
    ) {
        let may_wait = !self.has_former_locks || self.run.has_intents;
        self.stage = Stage::Applying(Applying::start(applies, may_wait, flows), then, end);
    }

    fn lock_tables(&mut self, flows: &mut Flows<'_, '_>) {
        mark!("a_spanning_statement_locks_its_tables");
        // The writers that it will wait for may be waiting for its rows.
        self.discard_run(flows);
        self.release_locks(flows);
        let stored =
            self.query.planned.tables.iter().filter(|table| table.colocation != NO_COLOCATION);
        if let Some(mut locking) = TableLocking::of(stored, Mode::Update) {
            locking.start(flows);
            self.stage = Stage::Locking(locking);
            return;
        }
        self.apply(table_locks(&self.query), ApplyAction::HoldTables, None, flows);
    }

    fn on_tables_locked(&mut self, flows: &mut Flows<'_, '_>) -> Result<()> {
        self.has_tables = true;
        self.restarts = Restarts::default();
        self.first_flows.1 = flows.next_flow();
        self.run_again(flows)
    }

    /// Releases the row locks and intents of all runs so far.
    fn release_locks(&mut self, flows: &mut Flows<'_, '_>) {
        flows.undo(self.first_flows.1);
        self.restarts.forget_parents();
        self.has_former_locks = false;
    }

    /// All leaders have answered a batch of `Apply` requests.
    fn applied(
        &mut self,
        verdict: Verdict,
        kept: Vec<(GroupId, UncommittedResult)>,
        flows: &mut Flows<'_, '_>,
    ) -> Result<()> {
        let Stage::Applying(_, then, end) = std::mem::replace(&mut self.stage, Stage::Working)
        else {
            unreachable!("the caller matched the stage")
        };
        self.run.keep(kept);
        if let Some(request) = self.run.take_failed_attempt(verdict) {
            self.report_pause(request, flows);
            return Ok(());
        }
        match (verdict, then, end) {
            // A run without storage has waited for a table, and must see its holder's commit.
            _ if self.query.has_view_timestamp()
                && (verdict == Verdict::Changed
                    || then == ApplyAction::Hold && self.run.storage.is_none()) =>
            {
                self.on_error(concurrent_update(), flows)
            }
            (Verdict::Changed, ..) if self.query.read_ts().is_some() && !self.is_unfenced => {
                Err(concurrent_update())
            }
            (Verdict::Applied, ApplyAction::Keep | ApplyAction::WriteIntents, Some(finished)) => {
                self.finish(finished, flows);
                Ok(())
            }
            (Verdict::Applied, ApplyAction::Keep | ApplyAction::WriteIntents, None) => {
                match self.run.request.take() {
                    Some(request) => self.report_pause(request, flows),
                    None => self.next_step(flows),
                }
                Ok(())
            }
            (Verdict::Applied, ApplyAction::HoldTables, _) => self.on_tables_locked(flows),
            (Verdict::Applied, ..) => {
                self.has_former_locks |= self.run.storage.is_some();
                self.run_again(flows)
            }
            (Verdict::Skipped, ..) => {
                // Other transactions take rows from the same queue, so this run's locks must be
                // released.
                self.release_locks(flows);
                self.run_again(flows)
            }
            (Verdict::Changed | Verdict::Busy, ..) => {
                mark!("a_row_changed_under_a_spanning_statement");
                self.restarts.note_conflict(self.run.has_intents);
                if verdict == Verdict::Busy {
                    self.release_locks(flows);
                } else {
                    self.has_former_locks = true;
                }
                // A queue's worker may lose any number of races, since another one wins each.
                if !self.restarts.needs_tables() || self.query.planned.queue().is_some() {
                    return self.run_again(flows);
                }
                if self.has_tables {
                    return Err(lost_locks());
                }
                self.lock_tables(flows);
                Ok(())
            }
        }
    }

    fn run_again(&mut self, flows: &mut Flows<'_, '_>) -> Result<()> {
        flows.context.node.repeats += 1;
        self.is_unfenced = false;
        self.discard_run(flows);
        self.begin_run(flows)
    }

    /// Discards a run's rows. Its locks stay, unless it has written intents.
    fn discard_run(&mut self, flows: &mut Flows<'_, '_>) {
        let run = std::mem::take(&mut self.run);
        if run.has_intents {
            self.release_locks(flows);
        }
        self.grants.extend(run.into_grants());
    }

    /// The run is final: returns the values of sequences that it has not used, then ends.
    fn finish(&mut self, mut finished: Finished, flows: &mut Flows<'_, '_>) {
        let mut unused = std::mem::take(&mut finished.unused);
        unused.retain(|values| values.left > 0);
        if unused.is_empty() {
            return self.end(finished, flows);
        }
        flows.give_back(unused);
        self.stage = Stage::Returning(finished);
    }

    fn end(&mut self, mut finished: Finished, flows: &mut Flows<'_, '_>) {
        let mut run = std::mem::take(&mut self.run);
        if let Some(first) = self.unchecked.take() {
            (run.held, finished) = first.completed_by(finished);
        }
        if let Some(gather) = &run.gather {
            gather.finish(flows.job.owner);
        }
        run.release_rows(flows);
        if !finished.side_effects.is_empty() {
            flows.notify(FlowEvent::Sequences(finished.side_effects));
        }
        let mut kept = std::mem::take(&mut self.grants);
        kept.extend(run.kept);
        flows.end(match self.query.caller.transaction {
            Some(_) => FlowEvent::Spanned(Box::new(SpanResult {
                count: finished.count,
                accepted_writes: kept,
            })),
            None => FlowEvent::Finished(finished.count, Timestamp::MIN),
        });
    }
}
