//! The gateway: routes this node's requests to group leaders, and retries them where that is safe.
//!
//! A flow is one attempt at a request, sent to one leader on this node or a peer. A request is retried as a
//! new flow only if that is certainly harmless: the node replied that it does not lead, there was no leader,
//! or a read had not returned a row yet. Late replies to an abandoned flow are dropped because its id is no
//! longer known, even if the retry goes to the same leader. Each of these rules has a script in
//! `tests/scripts`:
//!
//! - A write whose leader was lost is retried only after the next leader reports that it did not commit. This
//!   is safe because the write can run in one term only, and a leader knows the commits of its predecessors.
//!   If no leader can answer, the outcome is unknown (40003).
//! - A leader counts as lost when its link breaks, or when it is silent and the local replica follows
//!   another: a paused process keeps its links. A leader that transferred leadership still answers its
//!   requests.
//! - After a broken link a request is retried only once, because it may be the cause of the other node's crash.
//! - A request that its owner has asked to cancel is not retried.
//! - A leader on this node receives requests by value, with no encoding and no plan lookup by hash.
//!
//! This is a state machine: `step` takes an input and queues effects, and learns about other nodes through
//! `Leaders`. An `Owner` has one flow at a time, and identifies it to the gateway.
//!
//! ```text
//! flows    sending requests, handling replies
//! leaving  the loss of leaders                  parts    splitting messages into frames
//! inputs   inputs and effects                   holders  leaders that hold transactions' locks
//! rounds   a bulk load's rows between steps     releases confirmations that peers have released locks
//! ```

mod flows;
mod holders;
mod inputs;
mod leaving;
mod parts;
mod releases;
mod rounds;

use std::collections::VecDeque;

use phantom_base::{Error, GroupId, Map, Nanos, NodeId, NumberIndex, Set, Timestamp, sqlstate};
use phantom_groups::entry::TxnId;
use phantom_leader::unknown_outcome;
use phantom_leader::work::{FlowId, Fragment, ToLeader, Visit, Work};
use phantom_memory::QueryMemory;

use self::flows::Flow;
pub use self::flows::{Delivery, EncodedBatch};
use self::holders::Holder;
pub use self::inputs::{
    Context, Effect, FillPhase, FlowEvent, Input, Leaders, Owner, SpanResult, Start, TaskId,
    Transaction, TransactionPart, Written,
};
pub use self::leaving::SILENCE_NS;
pub use self::parts::{LARGE_BYTES, Links, MESSAGE_BYTES_MAX, Parts};
pub use self::releases::Releases;
pub use self::rounds::{Loaded, Round, RoundPart};
use crate::front::FrontId;

/// How long a statement waits while its group has no leader.
pub const LEADER_WAIT_NS: Nanos = 10_000_000_000;
/// How long a statement waits before a retry, while an intact replica takes over from a damaged one.
pub const DAMAGED_AGAIN_NS: Nanos = 100_000_000;
/// The interval at which waiting flows look for a leader, and sent flows check that theirs still leads.
pub const LOOK_AGAIN_NS: Nanos = 10_000_000;

/// All flows of a front.
pub struct Gateway {
    node: NodeId,
    front: FrontId,
    /// Unfinished requests, by current flow id.
    live: NumberIndex<Box<Flow>>,
    /// The current flow of each owner.
    by_owner: Map<Owner, FlowId>,
    next_flow: FlowId,
    /// The number of transaction ids issued, which makes each unique.
    txn_count: u64,
    /// Flows that wait for a leader.
    waiting: Set<FlowId>,
    /// The leader that may hold a transaction's locks, for each group.
    transactions: Map<(TxnId, GroupId), Holder>,
    /// How many transactions of sessions have committed with one entry.
    commits: u64,
    /// How many requests were started for statements.
    sent: u64,
    /// Plans that a peer has been sent since its link came up.
    sent_plans: Map<NodeId, Set<u128>>,
    effects: VecDeque<Effect>,
    /// Whether a message that releases locks was queued since `take_has_releases`.
    has_releases: bool,
    releases: Releases,
    /// When waiting flows next look for a leader.
    look_again: Nanos,
    /// When sent flows next check that their leader still leads.
    check_leaders: Nanos,
    memory: QueryMemory,
}

impl Gateway {
    /// Creates a gateway without flows.
    pub fn new(node: NodeId, front: FrontId, memory: QueryMemory) -> Self {
        Self {
            node,
            front,
            live: NumberIndex::default(),
            by_owner: Map::new(),
            next_flow: front.number(1),
            txn_count: 0,
            commits: 0,
            sent: 0,
            waiting: Set::new(),
            transactions: Map::new(),
            sent_plans: Map::new(),
            effects: VecDeque::new(),
            has_releases: false,
            releases: Releases::default(),
            look_again: 0,
            check_leaders: 0,
            memory,
        }
    }

    /// This node.
    #[inline]
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// How many transactions of sessions have committed with one entry.
    pub fn commits(&self) -> u64 {
        self.commits
    }

    /// How many requests to leaders were started for statements, on this node or for a peer.
    pub fn sent(&self) -> u64 {
        self.sent
    }

    /// The number of unfinished flows.
    #[inline]
    pub fn len(&self) -> usize {
        self.live.len()
    }

    /// Whether all flows have finished, and all releases are confirmed.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.live.is_empty() && self.releases.is_empty()
    }

    /// The releases of locks that peers have yet to confirm.
    #[inline]
    pub fn releases(&self) -> &Releases {
        &self.releases
    }

    /// The memory limits and accounting for queries.
    #[inline]
    pub fn memory(&self) -> &QueryMemory {
        &self.memory
    }

    /// Whether any effects are queued.
    #[inline]
    pub fn has_effects(&self) -> bool {
        !self.effects.is_empty()
    }

    /// Removes and returns the next effect to perform.
    #[inline]
    pub fn next_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Whether an owner's request writes or takes advisory locks, and has reached a leader. Only a leader can
    /// then report its outcome.
    pub fn is_write_at_leader(&self, owner: Owner) -> bool {
        let flow = self.by_owner.get(&owner).and_then(|flow| self.live.get(flow));
        flow.is_some_and(|flow| {
            let locks = matches!(flow.fragment.work, Work::Advisory(_));
            flow.in_doubt_term.is_some() || (flow.is_write || locks) && flow.sent.is_some()
        })
    }

    /// Whether an owner's flow has ended, and the effect that reports this has not been taken yet.
    pub fn has_unreported_end(&self, owner: Owner) -> bool {
        self.effects.iter().any(|effect| {
            matches!(effect, Effect::Notify(to, FlowEvent::Finished(..) | FlowEvent::Failed(_)) if *to == owner)
        })
    }

    /// The next time at which the gateway needs `Input::Time`.
    #[inline]
    pub fn next_look(&self) -> Option<Nanos> {
        (!self.waiting.is_empty()).then_some(self.look_again)
    }

    /// Handles one input.
    pub fn step(&mut self, input: Input, context: Context<'_>) {
        match input {
            Input::Start(start) => self.start(context, start),
            Input::Reply(from, id, reply) => self.reply(context, from, id, reply),
            Input::Consumed(owner, bytes) => self.return_credit(owner, bytes),
            Input::Cancel(owner) => self.cancel(owner),
            Input::AskToCancel(owner) => self.ask_to_cancel(owner),
            Input::End(txn) => self.end(txn, |_| true),
            Input::EndUnlocked(txn) => self.end_unlocked(txn),
            Input::EndExcept(txn, groups) => self.end(txn, |group| !groups.contains(&group)),
            Input::Forget(group, txn) => self.notify(context, group, ToLeader::Forget(group, txn)),
            Input::Hurry(group) => self.notify(context, group, ToLeader::Hurry(group)),
            Input::Leave(group, txn, locks) => {
                if let Some(holder) = self.transactions.get(&(txn, group)) {
                    self.release(*holder, group, ToLeader::Leave(group, txn, locks));
                }
            }
            Input::Undo(txn, from) => self.undo(txn, from),
            Input::PeerGone(peer) => self.peer_gone(context, peer),
            Input::Time => self.look(context),
        }
        if self.releases.has_unasked() {
            self.ask_for_confirmations(context);
        }
    }

    fn start(&mut self, context: Context<'_>, start: Start) {
        let Start { owner, group, catalog_version, work, part, pid, session_locks: held, .. } =
            start;
        self.sent += u64::from(!matches!(owner, Owner::Control(_) | Owner::Commit(..)));
        let staleness = start.staleness.filter(|_| context.leaders.is_readable(group));
        let (lock_timeout_ms, staleness) = (start.lock_timeout_ms, staleness.map(Box::new));
        let mut memory = self.memory.share();
        // The portal, the session and the flow share the values of the parameters.
        let refused = memory.resize(work.size_bytes()).err();
        let txn = part.as_ref().map_or_else(|| self.next_txn(context.leaders), |part| part.txn);
        let fragment = Fragment::autocommit(group, txn, catalog_version, work);
        let mut fragment =
            Fragment { pid, session_locks: held, lock_timeout_ms, staleness, ..fragment };
        if let Some(TransactionPart {
            txn: _,
            level,
            read_ts,
            intents,
            finish,
            overlay,
            grant,
            reads,
            unlocked_reads,
        }) = part
        {
            let visit = match self.receipt(txn, group) {
                Some(_) => Visit::Again,
                None => Visit::First,
            };
            fragment = Fragment {
                level,
                read_ts,
                intents,
                finish,
                overlay,
                reads,
                unlocked_reads,
                grant,
                visit,
                ..fragment
            };
        }
        let flow = Flow::new(owner, fragment, context.now + LEADER_WAIT_NS, memory);
        let id = self.front.take(&mut self.next_flow);
        self.live.insert(id, Box::new(flow));
        let before = self.by_owner.insert(owner, id);
        assert!(before.is_none(), "{owner:?} already has a flow");
        match refused {
            None => self.send(context, id),
            Some(error) => self.finish(id, FlowEvent::Failed(error)),
        }
    }

    /// Issues a unique transaction id.
    pub fn next_txn(&mut self, leaders: &dyn Leaders) -> TxnId {
        self.txn_count += 1;
        txn_id(self.node, leaders.hlc(), self.front.number(self.txn_count))
    }

    /// The id of the next flow. Ids only increase.
    pub fn next_flow(&self) -> FlowId {
        self.next_flow
    }

    /// Sends waiting flows whose leader is now known, and fails those that have waited too long.
    fn look(&mut self, context: Context<'_>) {
        let now = context.now;
        if now >= self.check_leaders {
            self.check_leaders = now + LOOK_AGAIN_NS;
            self.leave_former_leaders(context);
            self.effects.extend(self.releases.expire(context));
        }
        if self.waiting.is_empty() || now < self.look_again {
            return;
        }
        self.look_again = now + LOOK_AGAIN_NS;
        for id in self.waiting.iter().copied().collect::<Vec<_>>() {
            let flow = self.live.get(&id).expect("waiting flows are live");
            if now < flow.gives_up_at {
                self.send(context, id);
            } else {
                let error = match flow.in_doubt_term {
                    Some(_) => unknown_outcome(),
                    None => no_leader(flow.fragment.group, flow.is_write, context.leaders),
                };
                self.finish(id, FlowEvent::Failed(error));
            }
        }
    }

    fn return_credit(&mut self, owner: Owner, bytes: usize) {
        let Some(id) = self.by_owner.get(&owner).copied() else { return };
        self.send_to_leader(id, ToLeader::Credit(id, bytes as u64));
    }

    fn cancel(&mut self, owner: Owner) {
        if let Some(id) = self.by_owner.remove(&owner) {
            self.send_to_leader(id, ToLeader::Cancel(id));
            self.waiting.remove(&id);
            let flow = self.live.remove(&id).expect("owners have live flows");
            // Outside a transaction, no later message releases its locks.
            if let Some(sent) = flow.sent.filter(|sent| sent.to != self.node)
                && flow.fragment.is_autocommit()
                && let Some(pid) = flow.locking_pid()
            {
                self.releases.note(pid, sent.to);
            }
            if flow.fragment.work.ends_transaction() {
                self.end(flow.fragment.txn, |group| group == flow.fragment.group);
            }
        }
        self.effects.retain(|effect| !matches!(effect, Effect::Notify(to, _) if *to == owner));
    }

    fn ask_to_cancel(&mut self, owner: Owner) {
        let Some(id) = self.by_owner.get(&owner).copied() else { return };
        self.live.get_mut(&id).expect("owners have live flows").is_cancelled = true;
        self.send_to_leader(id, ToLeader::Cancel(id));
    }

    fn finish(&mut self, id: FlowId, event: FlowEvent) {
        self.waiting.remove(&id);
        if let Some(flow) = self.live.remove(&id) {
            let (txn, group) = (flow.fragment.txn, flow.fragment.group);
            let has_committed = matches!(event, FlowEvent::Finished(_, commit) if flow.is_write && commit > Timestamp::MIN);
            self.commits += u64::from(has_committed && matches!(flow.owner, Owner::Session(..)));
            match (flow.fragment.work.ends_transaction(), &event) {
                // The commit may not have reached the leader that holds the locks.
                (true, FlowEvent::Failed(_)) => self.end(txn, |visited| visited == group),
                (true, _) => drop(self.transactions.remove(&(txn, group))),
                (_, FlowEvent::Uncommitted(result)) => {
                    // The leader has applied the same writes to its copy of the overlay.
                    let revision = flow.fragment.overlay.revision() + result.writes.len() as u64;
                    if let Some(holder) = self.transactions.get_mut(&(txn, group)) {
                        holder.overlay_revision = Some(revision);
                    }
                }
                _ => {}
            }
            self.by_owner.remove(&flow.owner);
            self.effects.push_back(Effect::Notify(flow.owner, event));
        }
    }
}

/// Builds a transaction id from the begin timestamp, the gateway's node id and a counter.
fn txn_id(node: NodeId, begin: Timestamp, number: u64) -> TxnId {
    let mut id = [0; 16];
    let (timestamp_bytes, rest) = id.split_at_mut(8);
    timestamp_bytes.copy_from_slice(&begin.0.to_be_bytes());
    let (node_bytes, number_bytes) = rest.split_at_mut(4);
    node_bytes.copy_from_slice(&node.0.to_be_bytes());
    number_bytes.copy_from_slice(&((number & 0xFFFF_FFFF) as u32).to_be_bytes());
    id
}

/// Adds the members that this node cannot reach, if any, to an error's message.
pub fn with_unreachable(message: String, leaders: &dyn Leaders) -> String {
    let names = leaders.unreachable().join(", ");
    if names.is_empty() { message } else { format!("{message}; this node cannot reach {names}") }
}

/// The error of a request that has waited in vain for a group's leader.
pub fn no_leader(group: GroupId, is_write: bool, leaders: &dyn Leaders) -> Error {
    let message = with_unreachable(format!("group {} has no leader", group.0), leaders);
    let code =
        if is_write { sqlstate::READ_ONLY_SQL_TRANSACTION } else { sqlstate::CANNOT_CONNECT_NOW };
    Error::new(code, message)
        .with_detail("No leader is elected, or this node has no route to it. Nothing was done.")
        .with_hint("See `phantomdb status` for the members and links that are down.")
        .into_refusal()
}
