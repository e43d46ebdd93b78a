//! What goes into a leader and what comes out: inputs, effects, what it asks of the replica below.

use std::collections::VecDeque;

use phantom_base::{Error, GroupId, LogIndex, Nanos, NodeId, Term, Timestamp};
use phantom_mvcc::Mode;
use phantom_raft::Outcome;

use super::work::{FlowId, Fragment, Origin, Reply, Staleness, ToLeader};
use super::{NoRoom, RequestId, Shared, Task, Worked};
use crate::replication::entry::{NewEntry, TxnId};

/// What happens to a leader.
pub enum Input {
    /// A gateway gives work.
    Run(Origin, Fragment),
    /// A gateway has taken so many bytes of rows.
    Credit(Origin, u64),
    /// A transaction of a gateway has ended without a commit.
    End(TxnId),
    /// It goes on, and gives advisory locks back or keeps them in a lower mode.
    Leave(TxnId, Vec<(Vec<u8>, Option<Mode>)>),
    /// One that goes on takes back what its flows have done, from this one on.
    Undo(TxnId, FlowId),
    /// The outcome of a commit across groups may be deleted.
    Forget(TxnId),
    /// A gateway wants no more. What is proposed goes on; how it ends is still told.
    Cancel(Origin),
    /// The link to a gateway is gone: nobody waits for its flows, and nothing of them is answered.
    GatewayGone(NodeId),
    /// This node leads the group.
    Led(Term),
    /// It leads it no more.
    Lost,
    /// A barrier has opened: at this stamp, in this term.
    Open(RequestId, Timestamp, Term),
    /// A proposal has ended; a committed one is applied.
    Ended(RequestId, Outcome),
    /// Replication did not take what a request asked of it; nothing was done.
    Refused(RequestId, Refusal),
    /// This node has applied what the catalog's group had committed, or cannot.
    CatalogIsNew(RequestId, Result<(), Error>),
    /// A worker is through with its task.
    Worked(RequestId, Worked),
    /// The log has moved: the clock may issue stamps again.
    Stamps,
    /// It is so late; only who waits for locks no longer than a while minds.
    Time(Nanos),
}

impl Input {
    /// What a gateway says.
    pub fn of(gateway: NodeId, message: ToLeader) -> Self {
        match message {
            ToLeader::Run(fragment) => Self::Run(Origin { gateway, flow: fragment.flow }, fragment),
            ToLeader::Credit(flow, bytes) => Self::Credit(Origin { gateway, flow }, bytes),
            ToLeader::Cancel(flow) => Self::Cancel(Origin { gateway, flow }),
            ToLeader::End(_, txn) => Self::End(txn),
            ToLeader::Leave(_, txn, locks) => Self::Leave(txn, locks),
            ToLeader::Undo(_, txn, from) => Self::Undo(txn, from),
            ToLeader::Forget(_, txn) => Self::Forget(txn),
        }
    }
}

/// Why replication did not take something.
#[derive(Debug)]
pub enum Refusal {
    /// This node does not lead the group.
    NotLeader,
    /// Disks are full.
    NoRoom(NoRoom),
    /// Anything else.
    Failed(Error),
}

/// What a leader wants done; effects are carried out in their order.
#[derive(Debug)]
pub enum Effect {
    /// A barrier in the group. It ends as `Open` or `Refused`.
    Barrier(GroupId, RequestId),
    /// A state of this replica, whoever leads, that is no older. It ends as `Open` or `Refused`.
    Replica(GroupId, RequestId, Staleness),
    /// An entry. It ends as `Ended` or `Refused`.
    Propose(GroupId, RequestId, NewEntry),
    /// A task for a SQL worker. It ends as `Worked`.
    Work(GroupId, RequestId, Task),
    /// The newest catalog. It ends as `CatalogIsNew`.
    Catalog(GroupId, RequestId),
    /// Something for a gateway.
    Reply(Origin, Reply),
}

/// What a leader may ask of the replica below it and is told at once.
pub trait Replica {
    /// A stamp above all that this node has issued or seen; `None` while the log does not cover one.
    fn tick(&mut self) -> Option<Timestamp>;
    /// Who is believed to lead a group.
    fn leader(&self, group: GroupId) -> NodeId;
    /// Monotonic time.
    fn now(&self) -> Nanos;
    /// Merges a stamp into the clock; false if it is too far ahead.
    fn observe(&mut self, stamp: Timestamp) -> bool;
    /// The last index that is applied of a group.
    fn applied(&self, group: GroupId) -> LogIndex;
    /// Whether the cluster has shards.
    fn has_shards(&self) -> bool;
}

/// What a step works with beside its input.
pub struct Context<'a> {
    /// What all groups of the node share.
    pub shared: &'a mut Shared,
    /// The replica below.
    pub replica: &'a mut dyn Replica,
    /// What is to be done.
    pub effects: &'a mut VecDeque<Effect>,
}

impl Context<'_> {
    /// A stamp whose lowest bit is `parity`.
    pub(super) fn tick_with_parity(&mut self, parity: u64) -> Option<Timestamp> {
        std::iter::from_fn(|| self.replica.tick()).find(|stamp| stamp.0 & 1 == parity)
    }

    pub(super) fn reply(&mut self, origin: Origin, reply: Reply) {
        if origin.gateway != NodeId::NONE {
            self.effects.push_back(Effect::Reply(origin, reply));
        }
    }

    /// Tells a gateway that this node does not lead a group.
    pub fn not_leader(&mut self, group: GroupId, origin: Origin) {
        let leader = self.replica.leader(group);
        // This node's own name would send the gateway round in a circle.
        let leader = if leader == self.shared.node() { NodeId::NONE } else { leader };
        self.reply(origin, Reply::NotLeader(leader));
    }
}
