//! The messages between a front and the core. Each direction keeps its order.

use phantom_base::read_gate::Gate;
use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, NodeId};
use phantom_groups::frame::Section;
use phantom_leader::work::{FlowId, Reply};
use phantom_session::health::Profile;
use phantom_session::pg::{Identity, Notified};
use phantom_session::{BuildWait, CatalogWait, PollMessage, SessionId, TerminationMessage};

/// A message for the core.
pub enum Outbound {
    /// A request for a leader, or a result for an owner in the core.
    Gateway(phantom_gateway::Effect),
    /// A message about a fragment, for a peer.
    Fragment(NodeId, Section, Vec<u8>),
    /// A clock round for all peers.
    ClockRound(u64),
    /// Answered by `CatalogIsNew`.
    AwaitCatalog(CatalogWait),
    /// Answered by `Built`.
    AwaitBuilds(BuildWait),
    /// A cancel request for the node whose pids begin with this number.
    Cancel(u32, Identity),
    /// A signal for such a node: the pid, and whether to terminate its session.
    Signal(u32, u32, bool),
    /// A message of a termination with a timeout, for the node that it names.
    Termination(TerminationMessage),
    /// A session poll's question for all peers, or its answer for one.
    SessionPoll(PollMessage),
    /// Notifications for all peers.
    Notified(Arc<Notified>),
    /// A peer's message does not decode, so its link must close.
    BadMessage(NodeId),
    /// The front has handled `PeerGone`, so its later messages are for a later link.
    PeerGoneSeen(NodeId),
    /// A session thread waits for other changes than before.
    Watch(Watch),
    /// A session thread has published new counts.
    Counted,
}

/// The changes that a session thread waits for, and that no message announces.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Watch {
    /// A request waits for a leader.
    pub routes: bool,
    /// A job waits for a replica or the clock.
    pub progress: bool,
}

/// A message for a front.
pub enum Inbound {
    /// A leader's reply to a flow.
    Reply(NodeId, FlowId, Reply),
    /// A peer's reply to a task.
    FragmentReply(NodeId, Vec<u8>),
    /// A peer's answer to a clock round.
    ClockAnswer(NodeId, u64),
    /// The link to a peer has closed.
    PeerGone(NodeId),
    /// The outcome of a barrier on the catalog's group.
    CatalogIsNew(Box<(CatalogWait, Result<(), Error>)>),
    /// The local replicas have built the indexes of a schema change.
    Built(BuildWait),
    /// A job has entered the queue of heavy statements, or was admitted.
    JobQueued(u64),
    /// The same for a session's statement that reads no stored row.
    StatementQueued(SessionId, u64),
    /// The control plane's answer to a session's event.
    Resume(SessionId, u64, Vec<u8>),
    /// The coordinator's commands for some commits.
    Commit(Vec<u64>, Vec<u8>),
    /// The node's profile, from the control plane.
    Describe(Arc<Profile>),
    /// A leader on this node has opened its gate.
    Gate(GroupId, Arc<Gate>),
}
