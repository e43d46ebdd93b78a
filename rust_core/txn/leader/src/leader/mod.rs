//! The leader of one group: admits, executes, commits and answers requests.
//!
//! This is a state machine: `step` takes one input and queues effects. The driver carries out the effects
//! on replication and the workers, and feeds the results back as inputs. The leader never proposes, sends
//! or waits by itself, so it cannot bypass replication. State common to all groups of a node is in
//! `Shared`.
//!
//! Each request is a numbered `Active`, in one `Stage` at a time. Workers receive immutable values and
//! return their results. A read barrier confirms that this node still leads, and yields a timestamp. Each
//! of these rules has a script in `tests/scripts`:
//!
//! - A read waits for a barrier, reads at the barrier's timestamp, waits for proposals in flight below
//!   that timestamp, and checks the term before its first row.
//! - A write by key takes its latches before it reads. A write that scans takes them afterwards, and runs
//!   again if the version of a row has changed.
//! - Rows read under latches are valid only in the term in which the latches were taken. If leadership was
//!   lost and regained while a worker had the request, the request starts again, and nothing of its first
//!   run is proposed or returned.
//! - A write that fails or writes nothing is answered only after a barrier, because it may have read the
//!   stale state of a deposed leader.
//! - Memory that a request holds beyond one turn of the node's thread counts against the node's budget.
//! - A query bound to a newer catalog than this node has applied waits for that catalog: binding it again
//!   would change nothing.
//! - A commit is acknowledged only after its entry is applied here. If leadership is lost while the entry
//!   is in flight, the outcome is reported as unknown (40003), never as failed.
//! - A request is answered over the link that it arrived on, or not at all.
//! - A read that tolerates staleness runs on any replica, at the last commit applied there, and needs no
//!   term.
//!
//! ```text
//! work       requests and replies             admit         barriers, latches, lookups
//! active     the state of one request         point         statements by key
//! shared     state common to all groups       steps         statements run in steps on workers
//! leadership leader changes, cancellation     commit        proposing writes, reporting the outcome
//! sequences  values for `nextval`             transactions  locks, snapshots, read sets
//! inputs     inputs and effects               shards        statements and commits that span groups
//! rows       row lookups and system rows      storage       the executor's view of the rows
//! claims     turns for SKIP LOCKED            absence       the check of a bulk load's keys
//! requests   the table of active requests     lease_reads   reads by key on session threads
//! throttle   writes that wait for compactions  pieces       large rows that precede their entry
//! ```

mod absence;
mod active;
mod admit;
mod claims;
mod commit;
mod free_space;
mod inputs;
mod large_rows;
mod leadership;
mod lease_reads;
mod leased_storage;
mod load;
mod newer_parents;
mod pieces;
mod point;
pub mod proxies;
mod query_inputs;
mod refusals;
mod requests;
mod rows;
mod samples;
mod sequences;
mod shards;
mod shared;
mod steps;
mod storage;
mod throttle;
mod transactions;
pub mod work;
mod worker_results;

use std::collections::VecDeque;

use phantom_base::read_gate::Gate;
use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Map, Nanos, NodeId, Set, Term, Timestamp, mutant};
use phantom_groups::entry::TxnId;
use phantom_mvcc::LockTable;
use phantom_raft::Outcome;

use active::{Active, Answer, Job, Stage};
pub use active::{CREDIT_BYTES, Task, TaskOutput, Turn};
pub use commit::{ENTRY_BYTES_MAX, overlay_entry_of, unknown_outcome};
pub use free_space::{FullDisk, NoSpace};
pub use inputs::{Context, Effect, Input, Refusal, Replica};
pub use leadership::cancelled;
pub use lease_reads::{KEY_SLOTS, LeaseReads, ReadClock};
pub use load::{KeyCount, KeyCounts, Load};
pub use query_inputs::{generate_row_ids, read_parameters, use_local_names};
pub use refusals::snapshot_too_old;
use requests::Requests;
pub use samples::HashSamples;
use shards::Shards;
pub use shards::lost_registration;
pub use shared::{PLAN_BYTES_MAX, Shared, is_stale_schema, stale_schema};
pub use steps::short::QueryCounts;
pub use steps::{
    Progress, Restarts, Running, Stepped, encode_run, has_left_its_shard, leaves_its_shard,
    removal_locks, run_bytes, too_much_returned, write_modes,
};
pub use storage::{GroupStorage, TakenRows, storage_key_of, storage_span};
use transactions::advisory::lost_advisory_locks;
use transactions::commits::CommitStatus;
pub use transactions::commits::Commits;
pub use transactions::exclusive::{
    UnlockedReads, changed_since_use, holder_mark, holders_writes_mark, key_changes_mark, mark_key,
    readers_key,
};
use transactions::gates::Gates;
use transactions::intents::AbandonedIntents;
pub use transactions::listings::reuse_mark;
pub use transactions::locks::{lost_locks, mode_of};
pub use transactions::outcomes::expired_upto as expired_outcomes;
pub use transactions::repeated_reads::RepeatedReads;
use transactions::schema::SchemaLocks;
pub use transactions::schema::{WRITER, schema_key_in};
pub use transactions::snapshots::{StorageCheck, changed_reads, is_snapshot_conflict};
use transactions::watches::Watches;
use transactions::{OWNERS, RecentWrites, Scope, Transactions};
use work::{
    ANY_TERM, Finish, Fragment, Level, Origin, Reply, ShardWork, UncommittedResult, Visit, Work,
};

/// Identifies a request on this node. Also serves as the request's token in replication.
use phantom_mvcc::RequestId;

/// The token of a new leader's first barrier. All request ids are smaller.
pub const READY: RequestId = 1 << 62;

/// The token of entries that abort intents.
pub const ABORTS: RequestId = READY + 1;
/// The token of entries that only delete outcomes. No request waits for them.
pub const FORGETS: RequestId = READY + 2;
/// The token of entries that drop unused pieces.
const VALUES_IN_USE: RequestId = READY + 3;

/// The leader state of one group. It outlives a term of leadership, because a proposal in flight holds its
/// latches until its outcome is known.
pub struct GroupLeader {
    group: GroupId,
    /// The term in which this node leads; `None` while it does not.
    term: Option<Term>,
    /// Whether all entries of former leaders are applied here.
    is_ready: bool,
    /// Writes that wait for `is_ready`.
    unready: Vec<RequestId>,
    lock_table: LockTable,
    transactions: Transactions,
    recent: RecentWrites,
    watches: Watches,
    gates: Gates,
    /// Until this time, requests that would open a transaction are refused (`Input::TurnAway`).
    turns_away_until: Nanos,
    active: Requests,
    by_origin: Map<Origin, RequestId>,
    /// Requests whose wait has ended, queued to resume.
    resumable: VecDeque<RequestId>,
    /// Latched writes that wait until the clock can issue a timestamp.
    awaiting_timestamp: Vec<RequestId>,
    /// The deadlines of lock waits.
    deadlines: Set<(Nanos, RequestId)>,
    /// Requests that wait for values, by sequence.
    awaiting_values: Map<u32, Vec<RequestId>>,
    claims: claims::Claims,
    abandoned: AbandonedIntents,
    /// Whether the replicas may hold pieces of large rows that no entry has used or dropped.
    may_have_pieces: bool,
    shards: Shards,
    /// The gate through which session threads read under the lease (`lease_reads`). Set from the first term
    /// on, if the node has such threads.
    read_gate: Option<Arc<Gate>>,
    /// The requests and key reads that this leader has served.
    pub load: Load,
}

impl GroupLeader {
    /// Creates the state for a group that this node does not lead yet.
    pub fn new(group: GroupId) -> Self {
        Self {
            group,
            term: None,
            is_ready: false,
            unready: Vec::new(),
            lock_table: LockTable::default(),
            transactions: Transactions::new(group),
            recent: RecentWrites::default(),
            watches: Watches::default(),
            gates: Gates::default(),
            turns_away_until: 0,
            active: Requests::default(),
            by_origin: Map::new(),
            resumable: VecDeque::new(),
            awaiting_timestamp: Vec::new(),
            deadlines: Set::new(),
            awaiting_values: Map::new(),
            claims: claims::Claims::default(),
            abandoned: AbandonedIntents::default(),
            may_have_pieces: false,
            shards: Shards::default(),
            read_gate: None,
            load: Load::default(),
        }
    }

    /// Whether this node leads the group.
    pub fn leads(&self) -> bool {
        self.term.is_some()
    }

    /// The id of the set whose rows this group holds.
    fn set(&self) -> u32 {
        phantom_mvcc::key::set_of_group(self.group)
    }

    /// Whether this node neither leads the group nor has requests in it, so the state can be dropped.
    #[inline]
    pub fn is_idle(&self) -> bool {
        self.term.is_none() && self.active.is_empty()
    }

    /// The number of active requests.
    pub fn count(&self) -> usize {
        self.active.len()
    }

    /// The number of keys in the lock table.
    #[cfg(test)]
    pub(crate) fn locked_keys(&self) -> usize {
        self.lock_table.list_locks(|_| true).iter().map(|(key, ..)| key).collect::<Set<_>>().len()
    }

    /// Whether a request from this origin is active.
    pub fn has(&self, origin: Origin) -> bool {
        self.by_origin.contains_key(&origin)
    }

    /// Handles one input, then resumes the requests that it unblocked.
    pub fn step(&mut self, input: Input, context: &mut Context<'_>) {
        match input {
            Input::Run(origin, fragment) => self.run(context, origin, fragment),
            Input::Credit(origin, bytes) => self.credit(context, origin, bytes),
            Input::Queued(request, is_queued) => self.on_queued(context, request, is_queued),
            Input::Cancel(origin) => self.cancel(context, origin),
            Input::End(txn) => self.end_transaction(txn),
            Input::Leave(txn, locks) => self.release_advisory_locks(txn, &locks),
            Input::Undo(txn, from) => self.undo(txn, from),
            Input::Forget(txn) => {
                if self.leads() {
                    self.shards.forgettable.push(context, self.group, txn);
                }
            }
            Input::Hurry => self.shards.hurry_prepared(context, self.group),
            Input::GatewayGone(gateway) => self.gateway_gone(context, gateway),
            Input::Led(term) => self.on_became_leader(context, term),
            Input::Lost => self.on_lost_leadership(context),
            Input::TurnAway(until) => self.turns_away_until = until,
            Input::Open(READY, _, term) => self.became_ready(context, term),
            Input::Ended(ABORTS, outcome) => {
                self.abandoned.aborts_ended(context, self.group, outcome == Outcome::Committed);
            }
            Input::Refused(ABORTS, _) => self.abandoned.aborts_ended(context, self.group, false),
            Input::Ended(token, outcome) if self.shards.resolutions.is_proposed(token) => {
                self.resolution_ended(context, token, outcome);
            }
            Input::Refused(VALUES_IN_USE, _) => self.may_have_pieces = true,
            Input::TimestampsAvailable => {
                self.resumable.extend(std::mem::take(&mut self.awaiting_timestamp));
            }
            Input::Time(now) => {
                self.expire_lock_waits(context, now);
                self.tidy(context, now);
            }
            Input::Open(request, ..)
            | Input::Ended(request, _)
            | Input::Refused(request, _)
            | Input::CatalogIsNew(request, _)
            | Input::References(request, _)
            | Input::WriteAdmitted(request)
            | Input::Worked(request, _)
                if !self.active.contains(request) => {} // It was ended meanwhile.
            Input::Open(request, timestamp, term) => {
                self.barrier_opened(context, request, timestamp, term);
            }
            Input::Ended(request, outcome) if self.active[request].pieces.are_being_sent() => {
                pieces::ended(self, context, request, outcome);
            }
            Input::WriteAdmitted(request) if self.active[request].pieces.are_being_sent() => {
                pieces::send_next(self, context, request);
            }
            Input::Ended(request, outcome) => self.proposal_ended(context, request, outcome),
            Input::Refused(request, refusal) => self.refused(context, request, refusal),
            Input::CatalogIsNew(request, result) => self.start_query(context, request, result),
            Input::References(request, at) => self.references_are_ready(context, request, at),
            Input::WriteAdmitted(request) => {
                let is_waiting = matches!(self.active[request].stage, Stage::Throttled);
                assert!(is_waiting, "an admitted write was not waiting");
                self.latch(context, request);
            }
            Input::Worked(request, worked) => self.on_task_output(context, request, worked),
        }
        self.resume_freed(context);
        self.schedule_housekeeping(context);
    }

    /// Starts a request from a gateway.
    fn run(&mut self, context: &mut Context<'_>, origin: Origin, fragment: Fragment) {
        let staleness = fragment.staleness.as_deref().copied().filter(|_| !self.leads());
        if !self.leads() && staleness.is_none() {
            return self.not_leader(context, origin);
        }
        *self.load.requests.entry(origin.gateway).or_default() += 1;
        if self.try_answer_at_once(context, origin, &fragment) {
            return;
        }
        if let Some(error) = self.lost_state(&fragment) {
            return context.reply(origin, Reply::Failed(error));
        }
        let prepare = fragment.work.as_prepare().cloned().map(Box::new);

        // Find the transaction's buffered writes, and create the job.
        let Some(overlay) = self.transactions.written_before(&fragment) else {
            return context.reply(origin, Reply::NeedPlan);
        };
        let request = context.shared.next_request();
        let scope = Scope::of(&fragment, request | OWNERS, staleness);
        let Scope { txn, owner, level, finish, .. } = scope;
        let Fragment { lock_timeout_ms, visit, overlay_revision, budget, mut work, .. } = fragment;
        if let Work::Query(query) = &mut work {
            // Execution in steps checks row versions before it writes, to the overlay or as intents.
            let is_small = overlay.size_bytes() <= context.shared.intents_from_bytes / 2;
            query.is_point &= is_small || level == Level::ReadCommitted;
            query.defers_checks = finish == Finish::Keep;
        }
        let repeated_reads = work.take_repeated_reads();
        let catalog_version = fragment.catalog_version;
        let mut statement = context.shared.memory.share();
        let is_overlay_copied =
            overlay_revision.is_none() && !context.shared.is_here(origin.gateway);
        let overlay_bytes = if is_overlay_copied { overlay.size_bytes() } else { 0 };
        let holder = self.transactions.owner_of(txn).unwrap_or(owner);
        let locks = SchemaLocks::new(&self.lock_table, self.group, holder);
        let job = match statement.resize(work.copied_bytes() + overlay_bytes) {
            Ok(()) => Job::of(context, work, catalog_version, &overlay, locks),
            Err(error) => Err(error),
        };
        let job = match job {
            Ok(Some(job)) => job,
            Ok(None) => return context.reply(origin, Reply::NeedPlan),
            Err(error) => return context.reply(origin, Reply::Failed(error)),
        };

        // Attach the request to its transaction, and start it.
        let commits = matches!(job, Job::Commit(_));
        let committed = if commits {
            self.transactions.take_intents(&mut self.abandoned, txn, &scope.intents)
        } else {
            Default::default()
        };
        let wants_receipt =
            visit == Visit::First || visit == Visit::Again && !self.transactions.contains(txn);
        let Self { transactions, lock_table: admissions, recent, .. } = self;
        let scope = transactions.enter(admissions, recent, scope, origin, commits, visit);
        transactions.read_set(&scope).inspect(|read_set| read_set.add(fragment.reads));
        if let Some(receipt) =
            transactions.receipt_of(self.term, txn).filter(|_| wants_receipt && !commits)
        {
            context.reply(origin, Reply::Registered(receipt));
        }
        let memory = &context.shared.memory;
        let mut active = Active::new(origin, scope, overlay, job, budget, statement, memory);
        (active.lock_timeout_ms, (active.intents, active.intent_keys), active.prepare) =
            (lock_timeout_ms, committed, prepare);
        active.unlocked_reads = fragment.unlocked_reads;
        active.repeated_reads = repeated_reads;
        self.active.insert(request, active);
        self.by_origin.insert(origin, request);
        self.begin(context, request);
    }

    /// The error for a request that relies on locks, intents or a registration that this leader lacks.
    fn lost_state(&self, fragment: &Fragment) -> Option<phantom_base::Error> {
        match &fragment.work {
            _ if !self.transactions.has_locks_of(self.term, fragment.session_locks) => {
                Some(lost_advisory_locks())
            }
            _ if self.transactions.has_lost_intents(fragment) => Some(lost_locks()),
            Work::Shard(ShardWork::Prepare(prepare)) => {
                (self.transactions.receipt_of(self.term, fragment.txn) != Some(prepare.receipt))
                    .then(lost_registration)
            }
            _ => None,
        }
    }

    /// Answers work that needs no `Active`. Returns whether the work was answered.
    fn try_answer_at_once(
        &self,
        context: &mut Context<'_>,
        origin: Origin,
        fragment: &Fragment,
    ) -> bool {
        // The request was in transit while leadership was lost and regained: its gateway has abandoned it.
        let is_given_up = fragment.in_term > ANY_TERM && self.term != Some(fragment.in_term);
        match fragment.work {
            _ if is_given_up && !mutant!("writes_of_a_former_term") => {
                self.not_leader(context, origin);
            }
            _ if self.is_turned_away(context, fragment) => self.not_leader(context, origin),
            Work::Ask(term) => self.report_outcome(context, origin, fragment.txn, term),
            Work::Locks => {
                let locks = self.transactions.shown_locks(&self.active, &self.lock_table);
                context.reply(origin, Reply::SystemRows(vec![locks]));
            }
            _ => return false,
        }
        true
    }

    /// Reports whether a transaction sent to the leader of term `sent_in` has committed. Refuses until
    /// the entries of former leaders are applied, and while the transaction has a request here.
    fn report_outcome(&self, context: &mut Context<'_>, origin: Origin, txn: TxnId, sent_in: Term) {
        let is_open = self.active.values().any(|active| active.scope.txn == txn);
        if !self.is_ready || self.term < Some(sent_in) || is_open {
            return self.not_leader(context, origin);
        }
        let commit = match context.shared.commits.ended(self.group, txn) {
            CommitStatus::Committed(commit) => commit,
            CommitStatus::NotCommitted => Timestamp::MIN,
            CommitStatus::Unknown => {
                return context.reply(origin, Reply::Failed(unknown_outcome()));
            }
        };
        context.reply(origin, Reply::Finished { count: 0, commit });
    }

    fn fail(&mut self, context: &mut Context<'_>, request: RequestId, error: Error) {
        for waiting in self.take_value_waiters(request) {
            self.fail(context, waiting, error.clone());
        }
        self.release(request);
        let active = self.end(request);
        reply_failed(context, self.set(), &active, error);
    }

    /// Returns a request unexecuted to its gateway, which then looks for the leader.
    fn return_to_gateway(&mut self, context: &mut Context<'_>, request: RequestId) {
        for waiting in self.take_value_waiters(request) {
            self.return_to_gateway(context, waiting);
        }
        let active = self.end(request);
        self.not_leader(context, active.origin);
    }

    fn not_leader(&self, context: &mut Context<'_>, origin: Origin) {
        context.not_leader(self.group, origin);
    }

    /// Sends the result of a finished request and removes the request.
    fn answer(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        result: Result<Answer, Error>,
        commit: Timestamp,
    ) {
        let locks_rows = result.as_ref().is_ok_and(|answer| answer.locks_rows);
        let active = &mut self.active[request];
        let intents =
            if result.is_ok() { self.transactions.keep_intents(active) } else { Vec::new() };
        let has_locks = locks_rows || !intents.is_empty();
        let grant = if has_locks {
            self.transactions.grant(context.shared, active, &self.lock_table)
        } else {
            None
        };
        let mut active = self.end(request);
        match result {
            Ok(Answer { rows, count, writes_to_buffer: mut kept, side_effects, .. }) => {
                kept.append(&mut active.writes_to_buffer);
                for rows in rows {
                    context.reply(active.origin, Reply::Rows(rows));
                }
                for part in side_effects.into_parts() {
                    context.reply(active.origin, Reply::Sequences(part));
                }
                let origin = active.origin;
                let end = if active.scope.stays_open() {
                    let read_ts = active.scope.read_ts.unwrap_or_default();
                    self.transactions.keep_written(context.shared, *active, &kept);
                    let result = UncommittedResult { count, read_ts, writes: kept, grant, intents };
                    Reply::Uncommitted(Box::new(result))
                } else {
                    // A follower read reports the timestamp that it read at.
                    let read = active.scope.read_ts.filter(|_| active.scope.staleness.is_some());
                    Reply::Finished { count, commit: read.unwrap_or(commit) }
                };
                context.reply(origin, end);
            }
            Err(error) => reply_failed(context, self.set(), &active, error),
        }
    }

    /// Removes a request, releases its latches and queues their waiters.
    fn end(&mut self, request: RequestId) -> Box<Active> {
        let waiting = self.take_value_waiters(request);
        self.resumable.extend(waiting);
        let active = self.active.remove(request);
        // A request whose link closed is not in `by_origin`: its flow id may have been reused.
        if active.origin.gateway != NodeId::NONE {
            self.by_origin.remove(&active.origin);
        }
        self.lock_table.forget_read(request);
        self.give_up_intents(active.intents.iter().copied());
        let Scope { owner, txn, .. } = active.scope;
        self.lock_table.unlatch_bulk(request, owner);
        if active.scope.stays_open() {
            if self.transactions.is_latest(&active) {
                self.resumable.extend(self.lock_table.cancel_wait(owner));
            }
        } else {
            if let Job::Commit(_) = active.job {
                self.transactions.commit_ended(txn);
            }
            self.release_locks(owner);
        }
        active
    }

    /// Resumes requests whose wait for latches or proposals has ended. A finishing request only queues its
    /// waiters, so that a long chain of them cannot overflow the stack.
    fn resume_freed(&mut self, context: &mut Context<'_>) {
        loop {
            self.abandoned.abort(context, self.group);
            let stage = |request| self.active.get(request).map(|active| &active.stage);
            let next = self.resumable.pop_front().or_else(|| self.claims.next(stage));
            let Some(next) = next else { return };
            let Some(active) = self.active.get(next) else { continue };
            match active.stage {
                Stage::Latches => self.latched(context, next),
                Stage::Intents(at) => self.resume_after_intents(context, next, at),
                Stage::InFlight(timestamp, term) => {
                    self.resume_read(context, next, timestamp, term);
                }
                Stage::Turn => self.ask_barrier(context, next, Stage::Barrier),
                Stage::Prepared | Stage::Tables => self.latch(context, next),
                Stage::Blocked => self.unblocked(context, next),
                Stage::Gate(_) => self.pass_gate(context, next),
                Stage::Values => self.allocate_values(context, next),
                _ => {}
            }
        }
    }
}

/// Reports a failure. First reports the values that the statement has taken from sequences, because `currval`
/// keeps those.
fn reply_failed(context: &mut Context<'_>, set: u32, active: &Active, error: Error) {
    let loss = if is_stale_schema(&error) { context.shared.catalog.loss_of(set) } else { None };
    let error = loss.unwrap_or(error);
    if let Some(allocated) = active.job.allocated_values().filter(|allocated| !allocated.is_empty())
    {
        context.reply(active.origin, Reply::Sequences(allocated));
    }
    context.reply(active.origin, Reply::Failed(error));
}
