//! The leader of one group: requests admitted, run, committed, answered.
//!
//! A machine: `step` takes one input and leaves effects; what it asks of replication and of workers is
//! carried out by whoever drives it, and comes back as further inputs. It never proposes, sends or
//! waits by itself, so nothing in it can pass replication by. What all groups of a node share stands in
//! `Shared`.
//!
//! Every request is one `Active` with a number, in one `Stage` at a time. Workers get values that
//! nobody changes and give back what they found. Rules, each a script in `tests/scripts/leader`:
//!
//! - A read waits for a barrier, takes the barrier's stamp as its timestamp, waits for proposals in
//!   flight below it, and compares the term before its first row.
//! - A write by key holds its latches before it looks; a write that scanned takes them afterwards
//!   and runs again if a version is no longer the one it saw.
//! - What a write saw under its latches holds in the term in which it got them. If its leader fell and
//!   rose while a worker had it, nothing of it is proposed or answered: it is begun again.
//! - A write that turns out to write nothing, or to fail, is answered only after a barrier: what it
//!   saw may have been a deposed leader's.
//! - Whatever a request keeps beyond a turn of the node's thread has a share of the node's memory.
//! - A query that a gateway has bound to a newer catalog than this node has applied waits for that
//!   catalog: binding it once more would change nothing.
//! - Nothing is answered as committed before its entry is applied here. What leadership took away
//!   while it was in flight is unknown (40003), never failed.
//! - What came over a link is answered over that link or not at all.
//! - A read that need not see the newest runs on any replica, at the last commit that is applied there; it
//!   needs no term.
//!
//! ```text
//! work      what is given and answered      admit    barriers, latches, look-ups
//! active    one request                     point    statements by key
//! shared    what groups share               steps    statements in steps, on workers
//! turns     leadership and gateways that    commit   from writes to an entry, and its end
//!           come and go                     rows     rows and system rows; storage reads them
//! sequences what `nextval` returns          transactions  locks, snapshots, what was read
//! inputs    what goes in and comes out      shards   statements and commits that span groups
//! ```

mod active;
mod admit;
mod commit;
mod inputs;
mod point;
mod room;
mod rows;
mod sequences;
mod shards;
mod shared;
mod steps;
mod storage;
mod transactions;
mod turns;
pub mod work;

use std::collections::VecDeque;

use phantom_base::{Error, GroupId, Map, Nanos, NodeId, NumberIndex, Set, Term, Timestamp, mutant};
use phantom_mvcc::Admissions;
use phantom_raft::Outcome;

use crate::replication::entry::TxnId;
pub(crate) use active::CREDIT_BYTES;
use active::{Active, Answer, Job, Stage};
pub use active::{Task, Turn, Worked};
pub(crate) use commit::own_of;
pub use commit::{ENTRY_BYTES_MAX, unknown_outcome};
pub use inputs::{Context, Effect, Input, Refusal, Replica};
pub(crate) use point::hidden_keys;
pub use room::{FullDisk, NoRoom};
use shards::Shards;
pub(crate) use shards::lost_registration;
pub(crate) use shared::stale_schema;
pub use shared::{PLAN_BYTES_MAX, Shared, is_stale_schema};
pub(crate) use steps::{Progress, REPEATS_MAX, Running, Stepped, too_much_returned, write_modes};
pub(crate) use storage::{GroupStorage, TakenRows, whole_key_of};
use transactions::advisory::lost_advisory_locks;
pub use transactions::commits::Commits;
use transactions::commits::Ended;
use transactions::intents::GivenUp;
use transactions::locks::lost_locks;
pub(crate) use transactions::locks::mode_of;
pub use transactions::outcomes::expired as expired_outcomes;
pub(crate) use transactions::schema::WRITER;
pub use transactions::schema::schema_key_in;
pub(crate) use transactions::snapshots::{StorageCheck, changed_reads};
use transactions::{OWNERS, Recent, Scope, Transaction};
pub use turns::cancelled;
use work::{ANY_TERM, Finish, Fragment, Kept, Level, Origin, Reply, Work};
use work::{ShardWork, Visit};

/// The number of a request, which no other request of this node has; its token in replication.
pub use phantom_mvcc::RequestId;

/// What the barrier of a new leader is asked for with; requests have their numbers below.
pub const READY: RequestId = 1 << 62;

/// What the aborts of intents are proposed with.
pub const ABORTS: RequestId = READY + 1;
/// The token of entries that only delete outcomes. Nobody waits for them.
pub const FORGETS: RequestId = READY + 2;

/// The leader of a group, while there is anything to lead. It outlives a leadership: what is in
/// flight holds its latches until its end is known.
pub struct GroupLeader {
    group: GroupId,
    /// The term in which this node leads; `None` while it does not.
    term: Option<Term>,
    /// Whether all entries of former leaders are applied here.
    is_ready: bool,
    /// Writes that wait for that.
    unready: Vec<RequestId>,
    admissions: Admissions,
    transactions: Map<TxnId, Transaction>,
    recent: Recent,
    active: NumberIndex<Box<Active>>,
    by_origin: Map<Origin, RequestId>,
    /// Requests that may go on since something else ended.
    freed: VecDeque<RequestId>,
    /// Writes with their latches that wait until the clock may issue a stamp.
    unstamped: Vec<RequestId>,
    /// When requests that wait for locks give up.
    deadlines: Set<(Nanos, RequestId)>,
    /// Requests that wait for values, by sequence.
    awaiting_values: Map<u32, Vec<RequestId>>,
    given_up: GivenUp,
    shards: Shards,
}

impl GroupLeader {
    /// A group that this node does not lead yet.
    pub fn new(group: GroupId) -> Self {
        Self {
            group,
            term: None,
            is_ready: false,
            unready: Vec::new(),
            admissions: Admissions::default(),
            transactions: Map::new(),
            recent: Recent::default(),
            active: NumberIndex::default(),
            by_origin: Map::new(),
            freed: VecDeque::new(),
            unstamped: Vec::new(),
            deadlines: Set::new(),
            awaiting_values: Map::new(),
            given_up: GivenUp::default(),
            shards: Shards::default(),
        }
    }

    /// Whether this node leads the group.
    pub fn leads(&self) -> bool {
        self.term.is_some()
    }

    /// The set whose rows it holds.
    fn set(&self) -> u32 {
        crate::catalog::set_of_group(self.group)
    }

    /// Whether there is nothing left to lead or to end: it may be dropped.
    pub fn is_idle(&self) -> bool {
        self.term.is_none() && self.active.is_empty()
    }

    /// How many requests have not ended.
    pub fn count(&self) -> usize {
        self.active.len()
    }

    /// Whether it has a request of that name.
    pub fn has(&self, origin: Origin) -> bool {
        self.by_origin.contains_key(&origin)
    }

    /// Takes an input and lets go on what it freed.
    pub fn step(&mut self, input: Input, context: &mut Context<'_>) {
        match input {
            Input::Run(origin, fragment) => self.run(context, origin, fragment),
            Input::Credit(origin, bytes) => self.credit(context, origin, bytes),
            Input::Cancel(origin) => self.cancel(context, origin),
            Input::End(txn) => self.end_transaction(txn),
            Input::Leave(txn, locks) => self.leave_locks(txn, &locks),
            Input::Undo(txn, from) => self.undo(txn, from),
            Input::Forget(txn) => self.forget(context, txn),
            Input::GatewayGone(gateway) => self.gateway_gone(context, gateway),
            Input::Led(term) => self.led(context, term),
            Input::Lost => self.lost(context),
            Input::Open(READY, _, term) => self.became_ready(context, term),
            Input::Ended(ABORTS, outcome) => {
                self.aborts_ended(context, outcome == Outcome::Committed);
            }
            Input::Refused(ABORTS, _) => self.aborts_ended(context, false),
            Input::Stamps => self.freed.extend(std::mem::take(&mut self.unstamped)),
            Input::Time(now) => {
                self.look_at_time(context, now);
                self.tidy(context, now);
            }
            Input::Open(request, ..)
            | Input::Ended(request, _)
            | Input::Refused(request, _)
            | Input::CatalogIsNew(request, _)
            | Input::Worked(request, _)
                if !self.active.contains_key(&request) => {} // It was ended meanwhile.
            Input::Open(request, stamp, term) => self.opened(context, request, stamp, term),
            Input::Ended(request, outcome) => self.proposal_ended(context, request, outcome),
            Input::Refused(request, refusal) => self.refused(context, request, refusal),
            Input::CatalogIsNew(request, result) => self.start_query(context, request, result),
            Input::Worked(request, worked) => self.worked(context, request, worked),
        }
        self.go_on(context);
        self.keep_house(context);
    }

    /// Takes work of a gateway.
    fn run(&mut self, context: &mut Context<'_>, origin: Origin, fragment: Fragment) {
        let staleness = fragment.staleness.as_deref().copied().filter(|_| !self.leads());
        if !self.leads() && staleness.is_none() {
            self.not_leader(context, origin);
            return;
        }
        if self.is_answered_at_once(context, origin, &fragment) {
            return;
        }
        if !self.has_locks_of(fragment.held) {
            return context.reply(origin, Reply::Failed(lost_advisory_locks()));
        }
        if self.has_lost_intents(&fragment) {
            return context.reply(origin, Reply::Failed(lost_locks()));
        }
        let prepare = match &fragment.work {
            Work::Shard(ShardWork::Prepare(prepare)) => Some(prepare.clone()),
            _ => None,
        };
        if prepare.as_ref().is_some_and(|it| self.receipt_of(fragment.txn) != Some(it.receipt)) {
            return context.reply(origin, Reply::Failed(lost_registration()));
        }
        let Some(overlay) = self.written_before(&fragment) else {
            return context.reply(origin, Reply::NeedPlan);
        };
        let Fragment { grant, held, lock_timeout_ms, pid, visit, .. } = fragment;
        let Fragment { txn, level, read_ts, intents, finish, known, budget, mut work, .. } =
            fragment;
        if let Work::Query(query) = &mut work
            && level > Level::ReadCommitted
        {
            // Steps compare what they have seen before they write it, wherever that goes.
            query.is_point &= overlay.size_bytes() <= context.shared.intents_from_bytes / 2;
        }
        if let Work::Query(query) = &mut work {
            query.defers = finish == Finish::Keep;
        }
        let catalog_version = fragment.catalog_version;
        let mut statement = context.shared.memory.share();
        let has_come = known.is_none() && !context.shared.is_here(origin.gateway);
        let copied = if has_come { overlay.size_bytes() } else { 0 };
        let request = context.shared.next_request();
        let owner = request | OWNERS;
        let locks = self.schema_locks_of(txn, owner);
        let job = match statement.resize(work.copied_bytes() + copied) {
            Ok(()) => Job::of(context, work, catalog_version, &overlay, locks),
            Err(error) => Err(error),
        };
        let job = match job {
            Ok(Some(job)) => job,
            Ok(None) => return context.reply(origin, Reply::NeedPlan),
            Err(error) => return context.reply(origin, Reply::Failed(error)),
        };
        let commits = matches!(job, Job::Commit(_));
        let committed = if commits { self.take_intents(txn, &intents) } else { Vec::new() };
        let scope = Scope {
            txn,
            owner,
            pid,
            level,
            read_ts,
            intents,
            finish,
            grant,
            held,
            mark: 0,
            staleness,
        };
        let wants_receipt = match visit {
            Visit::Untracked => false,
            Visit::First => true,
            Visit::Again => !self.transactions.contains_key(&txn),
        };
        let part = (self.enter(scope, origin, (commits, visit)), overlay);
        if let Some(receipt) = self.receipt_of(txn).filter(|_| wants_receipt && !commits) {
            context.reply(origin, Reply::Registered(receipt));
        }
        let mut active = Active::new(origin, part, job, budget, statement, &context.shared.memory);
        (active.lock_timeout_ms, active.intents, active.prepare) =
            (lock_timeout_ms, committed, prepare);
        self.active.insert(request, Box::new(active));
        self.by_origin.insert(origin, request);
        self.begin(context, request);
    }

    /// Answers work that takes no request of its own; whether it is such.
    fn is_answered_at_once(
        &self,
        context: &mut Context<'_>,
        origin: Origin,
        fragment: &Fragment,
    ) -> bool {
        // One that was on its way while this node lost its leadership and got it back is given up by now.
        let is_given_up = fragment.in_term > ANY_TERM && self.term != Some(fragment.in_term);
        match fragment.work {
            _ if is_given_up && !mutant!("writes_of_a_former_term") => {
                self.not_leader(context, origin);
            }
            Work::Ask(term) => self.tell_outcome(context, origin, fragment.txn, term),
            Work::Locks => context.reply(origin, Reply::SystemRows(vec![self.shown_locks()])),
            _ => return false,
        }
        true
    }

    /// Says whether a transaction has committed that was given to the leader of a term; not before all is
    /// applied that others have committed, nor while it is under way here.
    fn tell_outcome(&self, context: &mut Context<'_>, origin: Origin, txn: TxnId, given_in: Term) {
        let is_open = self.active.values().any(|active| active.scope.txn == txn);
        if !self.is_ready || self.term < Some(given_in) || is_open {
            return self.not_leader(context, origin);
        }
        let commit = match context.shared.commits.ended(self.group, txn) {
            Ended::Committed(commit) => commit,
            Ended::Not => Timestamp::MIN,
            Ended::Unknown => return context.reply(origin, Reply::Failed(unknown_outcome())),
        };
        context.reply(origin, Reply::Finished { count: 0, commit });
    }

    fn get(&mut self, request: RequestId) -> &mut Active {
        self.active.get_mut(&request).expect("a request in hand is active")
    }

    fn fail(&mut self, context: &mut Context<'_>, request: RequestId, error: Error) {
        for waiting in self.awaiting(request) {
            self.fail(context, waiting, error.clone());
        }
        self.release(request);
        let active = self.end(request);
        context.reply(active.origin, Reply::Failed(error));
    }

    /// Sends a request back to its gateway, which looks for another leader. Nothing was done.
    fn send_away(&mut self, context: &mut Context<'_>, request: RequestId) {
        for waiting in self.awaiting(request) {
            self.send_away(context, waiting);
        }
        let active = self.end(request);
        self.not_leader(context, active.origin);
    }

    fn not_leader(&self, context: &mut Context<'_>, origin: Origin) {
        context.not_leader(self.group, origin);
    }

    /// Sends what a finished request returns, and forgets it.
    fn answer(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        result: Result<Answer, Error>,
        commit: Timestamp,
    ) {
        let locks_rows = result.as_ref().is_ok_and(|answer| answer.locks_rows);
        let intents = if result.is_ok() { self.keep_intents(request) } else { Vec::new() };
        let has_locks = locks_rows || !intents.is_empty();
        let grant = if has_locks { self.grant(context.shared, request) } else { None };
        let mut active = self.end(request);
        match result {
            Ok(Answer { rows, count, mut kept, news, .. }) => {
                kept.append(&mut active.kept);
                for rows in rows {
                    context.reply(active.origin, Reply::Rows(rows));
                }
                if !news.is_empty() {
                    context.reply(active.origin, Reply::Sequences(news));
                }
                let origin = active.origin;
                let end = if active.scope.keeps() {
                    let read_ts = active.scope.read_ts.unwrap_or_default();
                    self.keep_written(context.shared, *active, &kept);
                    Reply::Kept(Box::new(Kept { count, read_ts, writes: kept, grant, intents }))
                } else {
                    // Who reads a replica is told up to where.
                    let read = active.scope.read_ts.filter(|_| active.scope.staleness.is_some());
                    Reply::Finished { count, commit: read.unwrap_or(commit) }
                };
                context.reply(origin, end);
            }
            Err(error) => context.reply(active.origin, Reply::Failed(error)),
        }
    }

    /// Forgets a request: latches go, and whoever waited for them goes on.
    fn end(&mut self, request: RequestId) -> Box<Active> {
        let waiting = self.awaiting(request);
        self.freed.extend(waiting);
        let active = self.active.remove(&request).expect("a request in hand is active");
        // The names of a link that is gone are given out again.
        if active.origin.gateway != NodeId::NONE {
            self.by_origin.remove(&active.origin);
        }
        self.admissions.forget_read(request);
        self.give_up_intents(active.intents.iter().copied());
        let Scope { owner, txn, .. } = active.scope;
        if active.scope.keeps() {
            if self.is_latest(&active) {
                self.freed.extend(self.admissions.give_up(owner));
            }
        } else {
            if let Job::Commit(_) = active.job {
                self.commit_ended(txn);
            }
            self.let_go(owner);
        }
        active
    }

    /// Lets requests go on that waited for latches or proposals which are gone. Whatever ends one
    /// only queues the next: a long line of them must not become a deep stack.
    fn go_on(&mut self, context: &mut Context<'_>) {
        loop {
            self.abort_intents(context);
            let Some(next) = self.freed.pop_front() else { return };
            let Some(active) = self.active.get(&next) else { continue };
            match active.stage {
                Stage::Latches => self.latched(context, next),
                Stage::Intents(at) => self.has_waited(context, next, at),
                Stage::InFlight(stamp, term) => {
                    self.has_awaited_commits(context, next, stamp, term)
                }
                Stage::Prepared => self.latch(context, next),
                Stage::Blocked => self.unblocked(context, next),
                Stage::Values => self.draw_values(context, next),
                _ => {}
            }
        }
    }
}
