//! The gateway: statements of this node that leaders of groups carry out, as flows.
//!
//! A flow is one sending of work to one leader, here or on a peer. Work is sent again, as a new flow,
//! where that is certain to be harmless: when the leader said that it is none, when nobody led, when a
//! read had not returned a row. What a leader had still to say of a flow that was left finds its name
//! forgotten, also where the work has come back to that leader. Rules, each a script in
//! `tests/scripts/gateway`:
//!
//! - A write whose leader was lost is sent again only when the next one says that it has not committed: it runs
//!   in one term alone, and what leaders have committed their successors know. It is unknown (40003) if nobody
//!   can tell.
//! - A leader is lost to its flows when its link breaks, and also when the own replica follows another
//!   one and it says nothing: a paused process keeps its links. One that has handed over in order still
//!   answers what it was given.
//! - After a broken link a read is sent again once and no more, for it may be what ended the node there.
//! - A leader on this node gets work by value: nothing is encoded, and no plan is looked up by hash.
//!
//! A machine: `step` takes an input and leaves effects; what it may know of others it asks of `Leaders`.
//! An owner has one flow at a time and is its name for the gateway.
//!
//! ```text
//! flows    what is sent, and how far it is     wire     messages between nodes
//! leaving  leaders that are lost               parts    messages cut for frames
//! inputs   what goes in and comes out          holders  leaders that have locks of transactions
//! ```

mod flows;
mod holders;
mod inputs;
mod leaving;
mod parts;
pub mod wire;

use std::collections::VecDeque;

use phantom_base::{Error, GroupId, Map, Nanos, NodeId, NumberIndex, Set, Timestamp, sqlstate};

use phantom_types::QueryMemory;

pub use self::flows::Delivery;
use self::flows::Flow;
use self::holders::Holder;
pub use self::inputs::{
    Context, Effect, Input, Leaders, News, Owner, Part, Start, Transaction, Written,
};
pub use self::parts::Parts;

use crate::leader::unknown_outcome;
use crate::leader::work::{FlowId, Fragment, ToLeader, Visit, Work};
use crate::replication::entry::TxnId;

/// How long a statement waits while its group has no leader.
pub const LEADER_WAIT_NS: Nanos = 10_000_000_000;
/// How often waiting flows look for a leader, and sent ones whether theirs still leads.
pub const LOOK_AGAIN_NS: Nanos = 10_000_000;

/// All flows of a node.
pub struct Gateway {
    node: NodeId,
    /// What owners have given out, by its flow at this moment.
    live: NumberIndex<Box<Flow>>,
    /// Their flows.
    by_owner: Map<Owner, FlowId>,
    next_flow: FlowId,
    /// How much was given out: no two transactions have one number.
    given: u64,
    /// Flows that are at no leader.
    waiting: Set<FlowId>,
    /// Who may hold locks of a transaction.
    transactions: Map<(TxnId, GroupId), Holder>,
    /// How many transactions of sessions have committed with one entry.
    commits: u64,
    /// Plans that a peer has been sent since its link came up.
    sent_plans: Map<NodeId, Set<u128>>,
    effects: VecDeque<Effect>,
    look_again: Nanos,
    /// When sent flows look whether their leader still leads.
    check_leaders: Nanos,
    memory: QueryMemory,
}

impl Gateway {
    /// No flows yet.
    pub fn new(node: NodeId, memory: QueryMemory) -> Self {
        Self {
            node,
            live: NumberIndex::default(),
            by_owner: Map::new(),
            next_flow: 1,
            given: 0,
            commits: 0,
            waiting: Set::new(),
            transactions: Map::new(),
            sent_plans: Map::new(),
            effects: VecDeque::new(),
            look_again: 0,
            check_leaders: 0,
            memory,
        }
    }

    /// This node.
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// How many transactions of sessions have committed with one entry.
    pub fn commits(&self) -> u64 {
        self.commits
    }

    /// How many flows have not ended.
    pub fn len(&self) -> usize {
        self.live.len()
    }

    /// Whether all have ended.
    pub fn is_empty(&self) -> bool {
        self.live.is_empty()
    }

    /// What one query may take.
    pub fn memory(&self) -> &QueryMemory {
        &self.memory
    }

    /// Whether anything waits to be carried out.
    pub fn has_effects(&self) -> bool {
        !self.effects.is_empty()
    }

    /// What is to be done next.
    pub fn next_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Whether an owner's work changes something, if only locks, and is at a leader, which tells how it ends.
    pub fn is_write_at_leader(&self, owner: Owner) -> bool {
        let flow = self.by_owner.get(&owner).and_then(|flow| self.live.get(flow));
        flow.is_some_and(|flow| {
            let locks = matches!(flow.fragment.work, Work::Advisory(_));
            flow.doubt.is_some() || (flow.is_write || locks) && flow.sent.is_some()
        })
    }

    /// When time alone makes a difference again.
    pub fn next_look(&self) -> Option<Nanos> {
        (!self.waiting.is_empty()).then_some(self.look_again)
    }

    /// Takes an input.
    pub fn step(&mut self, input: Input, context: Context<'_>) {
        match input {
            Input::Start(start) => self.start(context, start),
            Input::Reply(from, id, reply) => self.reply(context, from, id, reply),
            Input::Taken(owner, bytes) => self.taken(owner, bytes),
            Input::Cancel(owner) => self.cancel(owner),
            Input::AskToCancel(owner) => self.ask_to_cancel(owner),
            Input::End(txn) => self.end(txn, |_| true),
            Input::EndExcept(txn, groups) => self.end(txn, |group| !groups.contains(&group)),
            Input::Forget(group, txn) => {
                let leader = context.leaders.leader(group);
                if leader == self.node || context.leaders.is_connected(leader) {
                    self.tell_leader(leader, group, ToLeader::Forget(group, txn));
                }
            }
            Input::Leave(group, txn, locks) => {
                if let Some(holder) = self.transactions.get(&(txn, group)) {
                    self.tell_leader(holder.leader, group, ToLeader::Leave(group, txn, locks));
                }
            }
            Input::Undo(txn, from) => self.undo(context, txn, from),
            Input::PeerGone(peer) => self.peer_gone(context, peer),
            Input::Time => self.look(context),
        }
    }

    fn start(&mut self, context: Context<'_>, start: Start) {
        let Start { owner, group, catalog_version, work, part, pid, held, .. } = start;
        let (lock_timeout_ms, staleness) = (start.lock_timeout_ms, start.staleness.map(Box::new));
        let mut memory = self.memory.share();
        let refused = memory.resize(flows::COPIES * work.size_bytes()).err();
        let txn = part.as_ref().map_or_else(|| self.next_txn(context.leaders), |part| part.txn);
        let fragment = Fragment::autocommit(group, txn, catalog_version, work);
        let mut fragment = Fragment { pid, held, lock_timeout_ms, staleness, ..fragment };
        if let Some(Part { txn: _, level, read_ts, intents, finish, overlay, grant }) = part {
            let visit = match self.receipt(txn, group) {
                _ if context.leaders.named_by_all() & crate::SHARDS == 0 => Visit::Untracked,
                Some(_) => Visit::Again,
                None => Visit::First,
            };
            fragment =
                Fragment { level, read_ts, intents, finish, overlay, grant, visit, ..fragment };
        }
        let flow = Flow::new(owner, fragment, context.now + LEADER_WAIT_NS, memory);
        let id = self.next_flow;
        self.next_flow += 1;
        self.live.insert(id, Box::new(flow));
        let before = self.by_owner.insert(owner, id);
        assert!(before.is_none(), "{owner:?} has one flow at a time");
        match refused {
            None => self.send(context, id),
            Some(error) => self.finish(id, News::Failed(error)),
        }
    }

    /// A name for a transaction, which no other has.
    pub fn next_txn(&mut self, leaders: &dyn Leaders) -> TxnId {
        self.given += 1;
        txn_id(self.node, leaders.hlc(), self.given)
    }

    /// The name that the next flow gets; later ones are greater.
    pub fn next_flow(&self) -> FlowId {
        self.next_flow
    }

    /// Sends what waited, where a leader is known now; gives up what waited too long.
    fn look(&mut self, context: Context<'_>) {
        let now = context.now;
        if now >= self.check_leaders {
            self.check_leaders = now + LOOK_AGAIN_NS;
            self.leave_former_leaders(context);
        }
        if self.waiting.is_empty() || now < self.look_again {
            return;
        }
        self.look_again = now + LOOK_AGAIN_NS;
        for id in self.waiting.iter().copied().collect::<Vec<_>>() {
            let flow = self.live.get(&id).expect("waiting flows are live");
            if now < flow.give_up {
                self.send(context, id);
            } else {
                let error = match flow.doubt {
                    Some(_) => unknown_outcome(),
                    None => no_leader(flow.fragment.group, flow.is_write),
                };
                self.finish(id, News::Failed(error));
            }
        }
    }

    fn taken(&mut self, owner: Owner, bytes: usize) {
        let Some(id) = self.by_owner.get(&owner).copied() else { return };
        self.say(id, ToLeader::Credit(id, bytes as u64));
    }

    fn cancel(&mut self, owner: Owner) {
        if let Some(id) = self.by_owner.remove(&owner) {
            self.say(id, ToLeader::Cancel(id));
            self.waiting.remove(&id);
            let flow = self.live.remove(&id).expect("owners have live flows");
            if flow.fragment.work.ends_transaction() {
                self.end(flow.fragment.txn, |group| group == flow.fragment.group);
            }
        }
        self.effects.retain(|effect| !matches!(effect, Effect::Tell(to, _) if *to == owner));
    }

    fn ask_to_cancel(&mut self, owner: Owner) {
        let Some(id) = self.by_owner.get(&owner).copied() else { return };
        self.say(id, ToLeader::Cancel(id));
    }

    fn finish(&mut self, id: FlowId, news: News) {
        self.waiting.remove(&id);
        if let Some(flow) = self.live.remove(&id) {
            let (txn, group) = (flow.fragment.txn, flow.fragment.group);
            let has_committed = matches!(news, News::Finished(_, commit) if flow.is_write && commit > Timestamp::MIN);
            self.commits += u64::from(has_committed && matches!(flow.owner, Owner::Session(..)));
            match (flow.fragment.work.ends_transaction(), &news) {
                // It may not have reached the leader that has its locks.
                (true, News::Failed(_)) => self.end(txn, |of| of == group),
                (true, _) => drop(self.transactions.remove(&(txn, group))),
                (_, News::Kept(kept)) => {
                    // The leader has done with its copy what its transaction does with this one.
                    let revision = flow.fragment.overlay.revision() + kept.writes.len() as u64;
                    if let Some(holder) = self.transactions.get_mut(&(txn, group)) {
                        holder.has = Some(revision);
                    }
                }
                _ => {}
            }
            self.by_owner.remove(&flow.owner);
            self.effects.push_back(Effect::Tell(flow.owner, news));
        }
    }
}

/// A transaction's id: its begin timestamp, its gateway, its number there.
fn txn_id(node: NodeId, begin: Timestamp, number: u64) -> TxnId {
    let mut id = [0; 16];
    let (stamp, rest) = id.split_at_mut(8);
    stamp.copy_from_slice(&begin.0.to_be_bytes());
    let (at, last) = rest.split_at_mut(4);
    at.copy_from_slice(&node.0.to_be_bytes());
    last.copy_from_slice(&((number & 0xFFFF_FFFF) as u32).to_be_bytes());
    id
}

fn no_leader(group: GroupId, is_write: bool) -> Error {
    let message = format!("group {} has no leader", group.0);
    let code =
        if is_write { sqlstate::READ_ONLY_SQL_TRANSACTION } else { sqlstate::CANNOT_CONNECT_NOW };
    Error::new(code, message)
        .with_detail("A majority of its members must be up. Nothing was done.")
        .with_hint("See `phantomdb status` for the members that are missing.")
}
