//! The leader's interface: its inputs, its effects, and its synchronous calls to the replica.

use std::collections::VecDeque;

use phantom_base::{Error, GroupId, LogIndex, Nanos, NodeId, Term, Timestamp};
use phantom_groups::entry::{NewEntry, TxnId};
use phantom_lsm::WritePressure;
use phantom_mvcc::{Mode, RequestId};
use phantom_raft::Outcome;

use super::work::{FlowId, Fragment, KeyRange, Origin, Reply, Staleness, ToLeader};
use super::{NoSpace, Shared, Task, TaskOutput};

/// An event for the leader's state machine.
pub enum Input {
    /// A gateway sends a request.
    Run(Origin, Fragment),
    /// A gateway has consumed this many bytes of rows.
    Credit(Origin, u64),
    /// A heavy query has entered the queue for admission (true), or was admitted.
    Queued(RequestId, bool),
    /// A write has left the queue in which it waited for compactions.
    WriteAdmitted(RequestId),
    /// A transaction of a gateway has ended without a commit.
    End(TxnId),
    /// An open transaction releases advisory locks, or downgrades them to the given modes.
    Leave(TxnId, Vec<(Vec<u8>, Option<Mode>)>),
    /// A transaction rolls back to a savepoint, undoing this flow and all later ones.
    Undo(TxnId, FlowId),
    /// The outcome of a commit across groups may be deleted.
    Forget(TxnId),
    /// A reader of a replica waits for the parts that are prepared now.
    Hurry,
    /// A gateway cancels a request. A proposal in flight continues, and its outcome is still
    /// reported.
    Cancel(Origin),
    /// The link to a gateway has closed. Its requests are cancelled and get no reply.
    GatewayGone(NodeId),
    /// This node has become the group's leader.
    Led(Term),
    /// This node has lost leadership.
    Lost,
    /// New transactions are turned away until this time, so that the open ones can end before a
    /// leadership transfer.
    TurnAway(Nanos),
    /// A barrier has opened at this timestamp, in this term.
    Open(RequestId, Timestamp, Term),
    /// A proposal has ended; a committed one is applied.
    Ended(RequestId, Outcome),
    /// Replication refused a request's barrier or proposal, which had no effect.
    Refused(RequestId, Refusal),
    /// This node has caught up with the catalog's group, or has failed to.
    CatalogIsNew(RequestId, Result<(), Error>),
    /// This node's replica of the local and reference tables may be read at this timestamp.
    References(RequestId, Result<Timestamp, Error>),
    /// A worker has finished a task.
    Worked(RequestId, TaskOutput),
    /// The log has advanced, so the clock can issue timestamps again.
    TimestampsAvailable,
    /// The current time, which expires lock waits and triggers housekeeping.
    Time(Nanos),
}

impl Input {
    /// Converts a gateway's message to an input.
    pub fn of(gateway: NodeId, message: ToLeader) -> Self {
        match message {
            ToLeader::Run(fragment) => Self::Run(Origin { gateway, flow: fragment.flow }, fragment),
            ToLeader::Credit(flow, bytes) => Self::Credit(Origin { gateway, flow }, bytes),
            ToLeader::Cancel(flow) => Self::Cancel(Origin { gateway, flow }),
            ToLeader::End(_, txn) => Self::End(txn),
            ToLeader::Leave(_, txn, locks) => Self::Leave(txn, locks),
            ToLeader::Undo(_, txn, from) => Self::Undo(txn, from),
            ToLeader::Forget(_, txn) => Self::Forget(txn),
            ToLeader::Hurry(_) => Self::Hurry,
            ToLeader::Confirm(_) => unreachable!("the node answers a confirmation"),
        }
    }
}

/// The reason why replication refused a barrier or proposal.
#[derive(Debug)]
pub enum Refusal {
    /// This node does not lead the group.
    NotLeader,
    /// Disks are full.
    NoSpace(NoSpace),
    /// Anything else.
    Failed(Error),
}

/// An action for the driver. Effects are performed in order.
#[derive(Debug)]
pub enum Effect {
    /// Request a read barrier. Answered by `Open` or `Refused`.
    Barrier(GroupId, RequestId),
    /// Request a timestamp of the local replica within the staleness bound, whichever node leads.
    /// Answered by `Open` or `Refused`.
    Replica(GroupId, RequestId, Staleness),
    /// Propose an entry, through `GroupLeader::propose_in_order`. Answered by `Ended` or `Refused`.
    Propose(GroupId, RequestId, NewEntry),
    /// Propose only the resolutions of decided parts. Those that are accepted are answered by `Ended`.
    Resolve(GroupId),
    /// Make the group's lazy output urgent.
    Hurry(GroupId),
    /// Run a task on a SQL worker. Answered by `TaskOutput`.
    Work(GroupId, RequestId, Task),
    /// Catch up with the newest catalog. Answered by `CatalogIsNew`.
    Catalog(GroupId, RequestId),
    /// Bring a range of this node's replica of the local and reference tables up to date. Answered by
    /// `References`.
    References(GroupId, RequestId, KeyRange),
    /// Send a reply to a gateway.
    Reply(Origin, Reply),
    /// Send a reply for which no client waits.
    ReplyLazily(Origin, Reply),
}

/// The leader's synchronous calls to the local replica.
pub trait Replica {
    /// Issues a timestamp above all that this node has issued or seen. Returns `None` until the
    /// clock's durable upper bound covers it.
    fn next_timestamp(&mut self) -> Option<Timestamp>;
    /// The agreed wall time in Unix milliseconds, by which keys expire.
    fn clock_ms(&mut self) -> u64;
    /// The last known leader of a group.
    fn leader(&self, group: GroupId) -> NodeId;
    /// Monotonic time.
    fn now(&self) -> Nanos;
    /// Advances the clock to `timestamp`. Returns false if `timestamp` is too far ahead.
    fn observe(&mut self, timestamp: Timestamp) -> bool;
    /// The applied index of a group.
    fn applied(&self, group: GroupId) -> LogIndex;
    /// Whether the cluster has shards.
    fn has_shards(&self) -> bool;
    /// Whether this node is transferring a group's leadership.
    fn is_transferring(&self, group: GroupId) -> bool;
    /// The writes that must wait for the compactions of a group's majority.
    fn write_pressure(&self, group: GroupId) -> WritePressure;
}

/// The environment of one `step`.
pub struct Context<'a> {
    /// State common to all groups of the node.
    pub shared: &'a mut Shared,
    /// The local replica.
    pub replica: &'a mut dyn Replica,
    /// The queue of effects for the driver.
    pub effects: &'a mut VecDeque<Effect>,
}

impl Context<'_> {
    /// Issues a timestamp whose lowest bit is `parity`.
    pub(super) fn next_timestamp_with_parity(&mut self, parity: u64) -> Option<Timestamp> {
        std::iter::from_fn(|| self.replica.next_timestamp())
            .find(|timestamp| timestamp.0 & 1 == parity)
    }

    pub(super) fn reply(&mut self, origin: Origin, reply: Reply) {
        if origin.gateway != NodeId::NONE {
            self.effects.push_back(Effect::Reply(origin, reply));
        }
    }

    /// Replies that this node does not lead the group, naming the leader if it is known.
    pub fn not_leader(&mut self, group: GroupId, origin: Origin) {
        let leader = self.replica.leader(group);
        // Naming this node would make the gateway retry here in a loop.
        let leader = if leader == self.shared.node() { NodeId::NONE } else { leader };
        self.reply(origin, Reply::NotLeader(leader));
    }
}
