//! The leaders that may hold locks of this node's transactions, and the messages that release them.

use phantom_base::{GroupId, NodeId, mutant};
use phantom_groups::entry::TxnId;
use phantom_groups::frame::Section;
use phantom_leader::wire;
use phantom_leader::work::{FlowId, Grant, ToLeader};

use super::{Context, Effect, Gateway, SILENCE_NS};

/// The leader that was given a transaction's last request in one group.
#[derive(Clone, Copy, Debug)]
pub(super) struct Holder {
    /// `NONE` once the link to it is gone.
    pub leader: NodeId,
    /// The revision of the leader's copy of the transaction's overlay.
    pub overlay_revision: Option<u64>,
    /// The last receipt from this group.
    pub receipt: Option<Grant>,
    /// The pid of the transaction's session, once a request may have taken locks in this group.
    pub locking_pid: Option<u32>,
}

impl Gateway {
    fn holders(&self, txn: TxnId) -> impl Iterator<Item = (GroupId, Holder)> {
        let all = self.transactions.range((txn, GroupId(0))..=(txn, GroupId(u64::MAX)));
        all.map(|((_, group), holder)| (*group, *holder))
    }

    /// Whether a request of a transaction was sent to a group.
    pub fn has_visited(&self, txn: TxnId, group: GroupId) -> bool {
        self.transactions.contains_key(&(txn, group))
    }

    /// The last receipt that a transaction has from a group.
    pub fn receipt(&self, txn: TxnId, group: GroupId) -> Option<Grant> {
        self.transactions.get(&(txn, group))?.receipt
    }

    /// The groups from which a transaction has a receipt, and so may have read.
    pub fn registered_groups(&self, txn: TxnId) -> impl Iterator<Item = GroupId> {
        self.holders(txn).filter(|(_, holder)| holder.receipt.is_some()).map(|(group, _)| group)
    }

    /// Whether the effects may include a message that releases locks. The caller must then perform them.
    #[inline]
    pub fn take_has_releases(&mut self) -> bool {
        std::mem::take(&mut self.has_releases) && self.has_effects()
    }

    /// Ends a transaction in the groups that `is_over` selects.
    pub(super) fn end(&mut self, txn: TxnId, is_over: impl Fn(GroupId) -> bool) {
        for (group, holder) in
            self.holders(txn).filter(|(visited, _)| is_over(*visited)).collect::<Vec<_>>()
        {
            self.transactions.remove(&(txn, group));
            self.release(holder, group, ToLeader::End(group, txn));
        }
    }

    /// Ends a transaction that holds no lock, so that nothing needs a confirmation.
    pub(super) fn end_unlocked(&mut self, txn: TxnId) {
        let all = self.transactions.range_mut((txn, GroupId(0))..=(txn, GroupId(u64::MAX)));
        all.for_each(|(_, holder)| holder.locking_pid = None);
        self.end(txn, |_| true);
    }

    /// Rolls a transaction back to a savepoint at its leaders.
    pub(super) fn undo(&mut self, txn: TxnId, from: FlowId) {
        for (group, holder) in self.holders(txn).collect::<Vec<_>>() {
            self.release(holder, group, ToLeader::Undo(group, txn, from));
        }
    }

    /// Sends a message that releases locks. If the leader is a peer, notes that it must confirm the release.
    pub(super) fn release(&mut self, holder: Holder, group: GroupId, message: ToLeader) {
        self.has_releases = true;
        self.notify_leader(holder.leader, group, message);
        if let Some(pid) = holder.locking_pid
            && ![self.node, NodeId::NONE].contains(&holder.leader)
        {
            self.releases.note(pid, holder.leader);
        }
    }

    /// Sends one `Confirm` to each peer that was just sent releases.
    pub(super) fn ask_for_confirmations(&mut self, context: Context<'_>) {
        for (pid, peer) in self.releases.take_unasked() {
            if context.leaders.hears(peer, SILENCE_NS) && !mutant!("release_not_confirmed") {
                let id = self.front.take(&mut self.next_flow);
                self.releases.await_reply(id, pid, peer, context.now);
                let bytes = wire::encode_to_leader(&ToLeader::Confirm(id), false);
                self.effects.push_back(Effect::Send(peer, Section::Requests, bytes));
            }
        }
    }

    /// Sends a message that needs no reply to a group's present leader, if that can be reached.
    pub(super) fn notify(&mut self, context: Context<'_>, group: GroupId, message: ToLeader) {
        let leader = context.leaders.leader(group);
        if leader == self.node || context.leaders.is_connected(leader) {
            self.notify_leader(leader, group, message);
        }
    }

    /// Sends a message that needs no reply, unless `leader` is `NONE`.
    fn notify_leader(&mut self, leader: NodeId, group: GroupId, message: ToLeader) {
        if leader == self.node {
            self.effects.push_back(Effect::SendLocally(group, message));
        } else if leader != NodeId::NONE {
            let bytes = wire::encode_to_leader(&message, false);
            self.effects.push_back(match message {
                ToLeader::Forget(..) => Effect::SendLazily(leader, bytes),
                _ => Effect::Send(leader, Section::Requests, bytes),
            });
        }
    }
}
