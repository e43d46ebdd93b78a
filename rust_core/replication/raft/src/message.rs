//! The messages between nodes.
//!
//! A `Message` belongs to one group and names the replicas at both ends, so that one meant for an
//! older replica is dropped. A `Heartbeat` belongs to a pair of nodes and has a line for each group
//! with an update, so thousands of idle groups cost one message without lines.

use phantom_base::{GroupId, LogIndex, ReplicaId, Term, Timestamp};

use crate::{Entry, Position, Promise};

/// Any message to a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Parcel {
    /// About one group.
    Group(Message),
    /// About all groups that the sender leads and the receiver has.
    Heartbeat(Heartbeat),
    /// The answer to a heartbeat.
    HeartbeatAnswer(HeartbeatAnswer),
    /// A request for support, for all groups that the sender leads or will lead.
    SupportAsked(Promise),
    /// A promise of support, or the withdrawal of an epoch.
    SupportGiven(Promise),
}

/// A replica's statement that it will never again lead `term` or an earlier one. A promise to it
/// ends once the promiser's clock has reached `served`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeadershipTransfer {
    /// The term; 0 means no statement.
    pub term: Term,
    /// An upper bound of the timestamps of its lease reads.
    pub served: Timestamp,
}

/// A message between two replicas of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The group.
    pub gid: GroupId,
    /// The sender's replica.
    pub from: ReplicaId,
    /// The receiver's replica.
    pub to: ReplicaId,
    /// The sender's term; in a pre-vote and its grant, the term that is asked for.
    pub term: Term,
    /// The content.
    pub body: Body,
}

/// The content of a group message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    /// Asks whether the receiver would vote for the sender in this term. Changes no state.
    PreVote {
        /// The end of the asker's log.
        last: Position,
    },
    /// The answer.
    PreVoteAnswer {
        /// Yes or no.
        granted: bool,
        /// Releases a receiver that is still bound to the sender as its leader.
        transfer: LeadershipTransfer,
    },
    /// Requests a vote in this term.
    Vote {
        /// The end of the candidate's log.
        last: Position,
        /// The old leader's permit, if the candidate is its transfer target.
        permit: LeadershipTransfer,
    },
    /// The answer, sent once the term and vote are durable.
    VoteAnswer {
        /// Yes or no.
        granted: bool,
    },
    /// Entries after `prev`. Without entries, a probe for whether `prev` matches.
    Append {
        /// The entry before them.
        prev: Position,
        /// The leader's commit index.
        commit: LogIndex,
        /// The entries, without gaps.
        entries: Vec<Entry>,
    },
    /// The sender's log equals the leader's up to `matched`, durably.
    Accepted {
        /// The last equal index.
        matched: LogIndex,
        /// The epoch in which the sender has durably fortified this leader; 0 is none.
        epoch: u64,
    },
    /// The sender's log has no such `prev`.
    Rejected {
        /// The index that was asked for.
        prev: LogIndex,
        /// The last position at which the logs may match.
        hint: Position,
    },
    /// The leader's commit index moved, as far as this follower has matched. Not answered.
    Commit {
        /// At most the follower's match index.
        index: LogIndex,
    },
    /// The leader steps down: elect another.
    Resignation {
        /// An upper bound of the timestamps of its lease reads.
        served: Timestamp,
    },
    /// The leader steps down in favour of a caught-up member, which campaigns at once.
    Handover {
        /// The transfer target.
        transfer_target: ReplicaId,
        /// An upper bound of the timestamps of its lease reads.
        served: Timestamp,
    },
    /// The receiver needs entries that the leader has released. A receiver that holds the last of
    /// them answers with `Accepted`.
    TooFarBehind {
        /// The last released entry. Its term is 0 if the frame has none.
        released: Position,
    },
    /// A read-index round: asks the receiver to confirm the sender's leadership.
    Round {
        /// Never used before.
        context: u64,
    },
    /// Confirms a round.
    RoundAnswer {
        /// The round's context.
        context: u64,
    },
    /// A follower asks its leader for a barrier.
    Ask {
        /// The follower's number for it, never used before.
        request: u64,
    },
    /// Answers a `ReadIndexRequest`, once a lease or a later round has confirmed leadership.
    Answer {
        /// The follower's number.
        request: u64,
        /// Apply up to here before reading.
        index: LogIndex,
        /// The timestamp of the round.
        timestamp: Timestamp,
    },
}

impl Body {
    /// Whether it belongs to reads; such messages travel in a section of their own.
    pub fn is_barrier(&self) -> bool {
        matches!(
            self,
            Self::Round { .. } | Self::RoundAnswer { .. } | Self::Ask { .. } | Self::Answer { .. }
        )
    }
}

/// A heartbeat for all groups that the sender leads. It resets election timers and advances commit
/// indexes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    /// How often the sender has started.
    pub incarnation: u32,
    /// A hash of the groups that the sender leads with a replica on the receiver
    /// (`machine/beats.rs`). Without it, every group has a line.
    pub led: Option<u64>,
    /// The groups that have an update.
    pub lines: Vec<Line>,
}

/// One group of a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Line {
    /// The group.
    pub gid: GroupId,
    /// The leader's replica.
    pub from: ReplicaId,
    /// The receiver's replica.
    pub to: ReplicaId,
    /// The leader's term.
    pub term: Term,
    /// The leader's commit index, capped at the receiver's match index.
    pub commit: LogIndex,
    /// All members hold entries up to here durably: they may be released.
    pub all_have: LogIndex,
}

/// The answer to a heartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeartbeatAnswer {
    /// The sender's free space level. Below its reserve it gets entries only if the quorum needs
    /// it. `None` is sent as `Scarce`, and so is `Short` unless there is a sum.
    pub free_space: FreeSpace,
    /// A hash of the groups in which the sender follows the receiver, if the heartbeat had a sum.
    pub follows: Option<u64>,
    /// The answer to each heartbeat line whose group has a replica on the sender.
    pub lines: Vec<LineAnswer>,
}

impl HeartbeatAnswer {
    /// Whether any of its lines promises something.
    pub(crate) fn promises(&self) -> bool {
        self.lines.iter().any(|line| line.epoch > 0)
    }
}

/// One group of a heartbeat's answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LineAnswer {
    /// The group.
    pub gid: GroupId,
    /// The answerer's replica.
    pub from: ReplicaId,
    /// The leader's replica.
    pub to: ReplicaId,
    /// The answerer's term; above the leader's, it ends the leadership.
    pub term: Term,
    /// The responder's applied index.
    pub applied: LogIndex,
    /// The epoch in which the sender has durably fortified this leader; 0 is none.
    pub epoch: u64,
    /// The last index that the sender knows all members to hold. Sent only in answers to sums.
    pub all_have: LogIndex,
}

/// The free space level of a node's disk. Terms and votes are logged at every level.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum FreeSpace {
    /// Almost full: entries of groups that spare full members are neither stored nor acknowledged.
    None,
    /// The rest of the reserve is kept for the node itself, and no proposal is accepted.
    Scarce,
    /// Below the reserve: only entries that free space are accepted, and another member should
    /// lead.
    Short,
    /// Enough for all writes.
    #[default]
    Enough,
}
