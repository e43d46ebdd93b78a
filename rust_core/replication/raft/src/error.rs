//! Errors for refused commands and invalid peer messages. A refusal changes no
//! state.

use phantom_base::{GroupId, LogIndex, NodeId, ReplicaId, SqlState, Term, sqlstate};

use crate::ChangeRefused;

/// A message that contradicts local state: its sender has a bug or has lost
/// durable state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Contradiction {
    /// A second replica claims to lead a term.
    #[error("{gid}: replica {other} and replica {leader} both lead term {term}")]
    TwoLeaders {
        /// The group.
        gid: GroupId,
        /// The term.
        term: Term,
        /// The known leader of the term.
        leader: ReplicaId,
        /// The other replica that claims to lead it.
        other: ReplicaId,
    },
    /// A message refers to entries beyond the end of the local log.
    #[error("{gid}: replica {from} counts entries up to {index}, the log ends at {last}")]
    NotHeld {
        /// The group.
        gid: GroupId,
        /// The sender.
        from: ReplicaId,
        /// The index in the message.
        index: LogIndex,
        /// The last entry here.
        last: LogIndex,
    },
}

/// The reason why a command was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// Another node leads, or there is no leader.
    #[error("this node does not lead the group; leader: {leader}")]
    NotLeader {
        /// The last known leader; `NodeId::NONE` if there is none.
        leader: NodeId,
    },
    /// Too much is in flight; nothing was queued.
    #[error("too many bytes or requests are in flight in the group or on the node")]
    Busy,
    /// No majority has enough free space for more entries.
    #[error("too few members of the group have space on their disks")]
    DiskFull,
    /// The entry is over the limit.
    #[error("an entry of {bytes} bytes is over the limit")]
    TooLarge {
        /// Its size.
        bytes: usize,
    },
    /// This node has no replica of the group.
    #[error("this node has no replica of the group")]
    NoGroup,
    /// The machine was stopped.
    #[error("the node is stopping")]
    Stopped,
    /// The leader itself was asked to campaign.
    #[error("this node leads the group already")]
    Leads,
    /// This replica cannot campaign while it is in contact with a leader or supports one.
    #[error("this node is in contact with the group's leader")]
    SupportsLeader,
    /// A leadership transfer has no eligible target.
    #[error("no other member of the group could lead it now")]
    NoTransferTarget,
    /// This replica cannot campaign while its recent vote may still elect
    /// another.
    #[error("this node has just voted for another candidate")]
    SupportsCandidate,
    /// This replica cannot campaign because it lacks entries that were already
    /// released.
    #[error("this replica is too far behind to take part")]
    TooFarBehind,
    /// This replica cannot campaign because it has no vote.
    #[error("this replica is not a voter of the group")]
    NoVoter,
    /// This replica cannot campaign because its node must lead nothing for now.
    #[error("this node leads no group until it has installed its catalog")]
    Sidelined,
    /// A change of the member list is not safe now.
    #[error(transparent)]
    Change(#[from] ChangeRefused),
    /// An installation was to begin on a replica that lacks nothing, or to end where none runs.
    #[error("this replica needs no snapshot")]
    NeedsNoSnapshot,
    /// The snapshot would be, or is, older than its receiver's commit index.
    #[error("the sender has not applied all that the receiver has committed")]
    NoSnapshot,
}

impl Refused {
    /// The SQLSTATE for reporting the refusal to a client.
    pub fn sqlstate(&self) -> SqlState {
        match self {
            Self::NotLeader { .. } | Self::NoGroup | Self::Stopped => sqlstate::CANNOT_CONNECT_NOW,
            Self::Busy => sqlstate::INSUFFICIENT_RESOURCES,
            Self::DiskFull => sqlstate::DISK_FULL,
            Self::TooLarge { .. } => sqlstate::PROGRAM_LIMIT_EXCEEDED,
            Self::Leads
            | Self::SupportsLeader
            | Self::NoTransferTarget
            | Self::SupportsCandidate
            | Self::TooFarBehind
            | Self::NoVoter
            | Self::Sidelined
            | Self::Change(_)
            | Self::NeedsNoSnapshot
            | Self::NoSnapshot => sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
        }
    }
}
