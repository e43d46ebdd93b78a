//! A leader's share of statements and commits that span groups.
//!
//! ```text
//! prepared  the parts that have voted and are not resolved     vote   Prepare, Resolve, Status
//! apply     locks and compares rows computed at a gateway      waits  lock waits, for deadlock detection
//! read      pages for nodes without a replica                changes  pages for backups and change feeds
//! decided   parts whose locks are released before they are resolved
//! forget    outcomes that wait for their deletion
//! held      the parts of clients' prepared transactions, which vote later
//! inserts   the new rows of a bulk load
//! ```

mod apply;
mod changes;
mod decided;
mod forget;
mod held;
mod inserts;
mod prepared;
mod read;
mod vote;
mod waits;

use phantom_base::{Nanos, Timestamp, mutant};
use phantom_mvcc::{Reads, RequestId};

pub use self::changes::OpenChanges;
use self::decided::Resolutions;
use self::forget::ForgetQueue;
pub use self::held::{guard_key, guarded_reads};
pub use self::inserts::BulkAdmission;
pub use self::prepared::PreparedParts;
pub use self::read::OpenRead;
pub use self::vote::lost_registration;
use self::waits::WaitAlarms;
use super::active::{Job, Stage, Task};
use super::transactions::repeated_reads::check_marks;
use super::work::{Fence, Reply, ShardReply, ShardWork};
use super::{Context, Effect, GroupLeader, WRITER};

/// The time between two rounds of housekeeping, while there is any.
const TIDY_EVERY_NS: Nanos = 250_000_000;
/// Written keys are remembered for this long, in milliseconds, so that a serializable transaction
/// can come to this group that long after its snapshot.
const RECENT_MS: u64 = 10_000;

/// A leader's state for work that spans groups.
#[derive(Default)]
pub struct Shards {
    pub prepared: PreparedParts,
    pub resolutions: Resolutions,
    /// The greatest commit timestamp that a gateway has sent in this term.
    pub newest_decision: Timestamp,
    /// Requests that go on when a prepared part is decided or resolved.
    pub parked: Vec<RequestId>,
    /// How many requests have locked proxies in order to remove parents (`leader::proxies`).
    pub removals: u64,
    pub forgettable: ForgetQueue,
    pub alarms: WaitAlarms,
    tidy_at: Option<Nanos>,
    /// `Resolutions::due_at` as of the last step: a deadline must not change between steps.
    resolve_at: Option<Nanos>,
}

impl Shards {
    /// The earliest timer deadline.
    pub fn next_deadline(&self) -> Option<Nanos> {
        let alarm = self.alarms.next_deadline();
        [alarm, self.tidy_at, self.resolve_at].into_iter().flatten().min()
    }
}

impl ShardWork {
    /// The timestamp that a fence or a read must make safe.
    pub(in crate::leader) fn read_ts(&self) -> Option<Timestamp> {
        match self {
            Self::Fence(fence) => Some(fence.at),
            Self::Read(read) => Some(read.at),
            Self::Changes(read, _) => Some(read.to),
            _ => None,
        }
    }
}

impl Fence {
    /// One span over all of its tables.
    pub(super) fn span(&self) -> Reads {
        match (self.reads.first(), self.reads.last()) {
            (Some((start, _)), Some((_, end))) => Reads::Span(start.clone(), end.clone()),
            _ => Reads::Keys(Vec::new()),
        }
    }
}

impl GroupLeader {
    /// Starts a request of a spanning statement or commit.
    pub(super) fn begin_shard_work(&mut self, context: &mut Context<'_>, request: RequestId) {
        let Job::Shard(work) = &self.active[request].job else {
            unreachable!("the job is shard work")
        };
        match work {
            // The barrier's timestamp then lies above the fence, and so do the commits of later leaders.
            _ if work.read_ts().is_some_and(|at| context.replica.observe(at)) => {
                self.ask_barrier(context, request, Stage::Barrier);
            }
            ShardWork::Newest(after, _) if context.replica.observe(*after) => {
                self.ask_barrier(context, request, Stage::Barrier);
            }
            ShardWork::Fence(_)
            | ShardWork::Newest(..)
            | ShardWork::Read(_)
            | ShardWork::Changes(..) => {
                self.return_to_gateway(context, request);
            }
            ShardWork::Apply(..) | ShardWork::Run(_) => self.latch(context, request),
            ShardWork::Draw(..) => self.allocate_values(context, request),
            &ShardWork::Resolve(txn, how) => self.resolve(context, request, txn, how),
            ShardWork::Waits => self.end_with(context, request, ShardReply::Waits(self.waits())),
            &ShardWork::BreakDeadlock(txn, victim) => {
                self.break_deadlock(context, txn, victim);
                self.end_with(context, request, ShardReply::Waits(Vec::new()));
            }
            ShardWork::Prepare(_) => unreachable!("Prepare runs as a commit job"),
        }
    }

    /// Answers a fence or serves a read, once no proposal below its timestamp is in flight.
    pub(super) fn answer_fence_or_read(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        at: Timestamp,
    ) {
        let active = &mut self.active[request];
        let fence = match &active.job {
            Job::Shard(ShardWork::Fence(fence)) => fence,
            Job::Shard(ShardWork::Newest(..)) => {
                let reply = ShardReply::Newest(context.replica.applied(self.group), at);
                context.effects.push_back(Effect::Hurry(self.group));
                return self.end_with(context, request, reply);
            }
            Job::Shard(ShardWork::Read(read)) => {
                let read = (**read).clone();
                return self.serve_read(context, request, read);
            }
            Job::Shard(ShardWork::Changes(read, is_compressed)) => {
                let (read, is_compressed) = ((**read).clone(), *is_compressed);
                return self.serve_changes(context, request, read, is_compressed);
            }
            _ => unreachable!("no other shard work reads"),
        };

        // List the keys that the statement must skip or wait for: closed gates, locked rows, and rows that
        // others are deleting.
        let (owner, Fence { reads, skips, conflicts, .. }) =
            (active.scope.owner, Fence::clone(fence));
        for (start, end) in reads {
            self.transactions.note_reads(active, &Reads::Span(start, end));
        }
        let taken =
            skips.iter().flat_map(|(start, end)| self.lock_table.contended_keys(owner, start, end));
        let is_listed =
            |key: &&Vec<u8>| skips.iter().any(|(start, end)| start <= *key && *key < end);
        let gated = self
            .gates
            .closed_to(active, &self.lock_table)
            .filter(is_listed)
            .map(|key| (key.clone(), WRITER));
        let removed = active.removed_rows(
            phantom_mvcc::key::set_of_group(self.group),
            &self.lock_table,
            conflicts.into_iter(),
        );
        let taken = gated.chain(taken).chain(removed).collect();
        // The gateway waits for its own replica next.
        context.effects.push_back(Effect::Hurry(self.group));
        let reply = ShardReply::Fenced(context.replica.applied(self.group), taken);
        let marks = check_marks(self, context, request);
        if marks.is_empty() {
            self.end_with(context, request, reply);
        } else {
            self.give_to_worker(context, request, Task::Marks(Box::new((marks, reply))));
        }
    }

    /// The newest timestamp up to which all commits are applied here and no more can follow, given a
    /// timestamp that this leader has just issued under its lease.
    pub fn frontier(&self, leased: Timestamp) -> Option<Timestamp> {
        let decided = self.shards.prepared.oldest_decision();
        let decided = decided.filter(|_| !mutant!("frontier_passes_a_decided_part"));
        let oldest = self.lock_table.oldest_proposed().into_iter().chain(decided).min();
        self.is_ready
            .then(|| oldest.map_or(leased, |oldest_commit| oldest_commit.previous().min(leased)))
    }

    /// Ends a request with its reply.
    pub(super) fn end_with(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        reply: ShardReply,
    ) {
        let active = self.end(request);
        context.reply(active.origin, Reply::Shard(reply));
    }

    /// Starts remembering written keys once the cluster has shards, and schedules housekeeping.
    pub(super) fn schedule_housekeeping(&mut self, context: &Context<'_>) {
        self.shards.resolve_at = self.shards.resolutions.due_at();
        if !self.leads() || self.shards.tidy_at.is_some() {
            return;
        }
        if context.replica.has_shards() {
            self.recent.keep_always();
        }
        if !self.shards.forgettable.is_empty()
            || self.recent.needs_trimming()
            || self.may_have_pieces
        {
            self.shards.tidy_at = Some(context.replica.now() + TIDY_EVERY_NS);
        }
    }

    /// Reports long waits, logs the resolutions and deletes the outcomes that no entry has taken along,
    /// and forgets old keys and unused pieces.
    pub(super) fn tidy(&mut self, context: &mut Context<'_>, now: Nanos) {
        self.shards.alarms.report_long_waits(context, &self.lock_table, now);
        if self.shards.resolutions.take_due(now) {
            context.effects.push_back(Effect::Resolve(self.group));
        }
        if self.shards.tidy_at.take_if(|at| *at <= now).is_none() {
            return;
        }
        self.shards.forgettable.propose_all(context, self.group);
        if self.may_have_pieces {
            self.may_have_pieces = super::pieces::drop_unused(&self.active, context, self.group);
        }
        if let Some(timestamp) = context.replica.next_timestamp() {
            let old = Timestamp::from_ms(timestamp.ms().saturating_sub(RECENT_MS));
            let oldest =
                self.transactions.oldest_serializable().map_or(old, |snapshot| snapshot.min(old));
            self.recent.forget(Some(oldest));
        }
    }
}
