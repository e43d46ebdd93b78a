//! The machine's inputs and outputs: members, durable state, limits and `Ready`.
//!
//! Plain values. Durations are nanoseconds of the caller's monotonic clock, sizes are bytes.

use std::sync::Arc;

use phantom_base::{GroupId, LogIndex, Nanos, NodeId, ReplicaId, Term, Timestamp};

use crate::{Entry, Member, Members, Network, Parcel, Position, Refused, SupportState};

/// The caller's name for a proposal or a read barrier (a read-index request); comes back in the answer.
pub type Token = u64;

/// The identity of this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The node; never 0.
    pub node: NodeId,
    /// How often the node has started; below 2^24. It keeps the contexts that identify read-index rounds
    /// unique across restarts.
    pub incarnation: u32,
}

/// The state that a replica must persist across a restart, besides its entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HardState {
    /// The newest term that it has seen.
    pub term: Term,
    /// The replica that it voted for in that term; replica 0 means no vote.
    pub vote: ReplicaId,
    /// The last known commit index. It may be stale, and may be ahead of the entries that survived.
    pub commit: LogIndex,
    /// The leader that this replica followed in that term; replica 0 means none. If `lead_epoch` is set, it
    /// is instead the leader that this replica has *fortified*, perhaps in an earlier term: the replica has
    /// promised to vote for no other.
    pub lead: ReplicaId,
    /// The support epoch of the promise to `lead`; 0 means no promise.
    pub lead_epoch: u64,
}

/// A replica as the log remembers it, given to `Machine::add_group`.
#[derive(Clone, Debug)]
pub struct Restored {
    /// The group.
    pub gid: GroupId,
    /// This node's replica.
    pub me: Member,
    /// A committed member list, no older than any in the entries up to `applied`.
    pub members: Members,
    /// The newest durable state; the default for a new group.
    pub hard: HardState,
    /// The last entry whose effects are in durable tables: committed for certain.
    pub applied: LogIndex,
    /// Whether members with full disks are skipped while others can store the entries. If false, entries go
    /// to all members and use their reserved disk space, so they must be few and small.
    pub skips_full_members: bool,
    /// Whether a snapshot is being installed. `applied` is then the last index that was released, that is,
    /// compacted out of the log.
    pub is_installing: bool,
}

/// Timer durations and size limits.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The profile that determines the next four durations.
    pub network: Network,
    /// Between two heartbeats to a peer.
    pub heartbeat_ns: Nanos,
    /// Shortest silence after which a follower may elect; also how long a leader lives without
    /// contact to a quorum, and for how long a follower ignores rivals of its leader.
    pub election_min_ns: Nanos,
    /// Longest such silence.
    pub election_max_ns: Nanos,
    /// The duration of the support that a node requests from its peers, and so of a lease. Support is a
    /// time-limited promise to vote for no other leader, like `CockroachDB`'s store liveness.
    pub support_ns: Nanos,
    /// How long a new commit index waits for an append to carry it; 0 sends it at once.
    pub commit_notice_ns: Nanos,
    /// The median log sync latency of the members; 0 until reported.
    pub sync_ns: Nanos,
    /// Entries in one append message, unless a single one is larger.
    pub append_bytes: usize,
    /// Unanswered append messages to a follower of a group.
    pub window_messages: usize,
    /// Bytes in them.
    pub window_bytes: usize,
    /// An entry above this travels alone: nothing follows it before it is answered.
    pub send_alone_bytes: usize,
    /// Largest entry; beyond it `Refused::TooLarge`.
    pub entry_bytes_max: usize,
    /// A larger entry counts only against the node's limit on uncommitted bytes, so that the other
    /// proposals of its group are not refused meanwhile.
    pub oversized_bytes: usize,
    /// Proposed and not yet committed bytes of a group; beyond them `Refused::Busy`.
    pub uncommitted_group_bytes: usize,
    /// The same over all groups of the node.
    pub uncommitted_node_bytes: usize,
    /// Proposals or barriers of one group without an answer; beyond them `Refused::Busy`.
    pub tokens_max: usize,
}

/// A vote takes at most this many syncs: one already in progress, and its own.
const SYNCS_PER_VOTE: u64 = 2;

impl Limits {
    /// How long a vote may take to become durable. Meanwhile the voter neither campaigns nor grants
    /// pre-votes. The leader's timeout is not extended, since heartbeats do not wait for syncs.
    pub(crate) fn vote_ns(&self) -> Nanos {
        self.sync_ns.saturating_mul(SYNCS_PER_VOTE)
    }

    /// The default size limits, with the timer durations of a network profile.
    pub fn of(network: Network) -> Self {
        let mut limits = Self::default();
        limits.adopt(network);
        limits
    }

    /// Takes the durations of another network.
    pub(crate) fn adopt(&mut self, network: Network) {
        let support_ns = network.support_ns();
        self.network = network;
        self.heartbeat_ns = network.heartbeat_ns();
        (self.election_min_ns, self.election_max_ns) = (support_ns, 2 * support_ns);
        self.support_ns = support_ns;
    }
}

impl Default for Limits {
    fn default() -> Self {
        let network = Network::default();
        Self {
            network,
            commit_notice_ns: 2_000_000,
            heartbeat_ns: network.heartbeat_ns(),
            election_min_ns: network.support_ns(),
            election_max_ns: 2 * network.support_ns(),
            support_ns: network.support_ns(),
            sync_ns: 0,
            append_bytes: 256 << 10,
            window_messages: 256,
            window_bytes: 8 << 20,
            send_alone_bytes: 512 << 10,
            entry_bytes_max: 76 << 20,
            oversized_bytes: 8 << 20,
            uncommitted_group_bytes: 16 << 20,
            uncommitted_node_bytes: 256 << 20,
            tokens_max: 65_536,
        }
    }
}

/// One record for the log. The order of a `Ready`'s records is part of the protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogRecord {
    /// Replaces the group's durable state.
    State {
        /// The group.
        gid: GroupId,
        /// Its state from here on.
        state: HardState,
    },
    /// Appends entries without gaps; cuts everything at and after the first one's index.
    Append {
        /// The group.
        gid: GroupId,
        /// At least one entry, indexes rising by one.
        entries: Vec<Entry>,
    },
    /// Replaces the node's durable record of the support that it has promised to other nodes.
    Support(SupportState),
    /// A snapshot is being installed, so the group's applied state is not to be trusted.
    Installing {
        /// The group.
        gid: GroupId,
    },
    /// Releases the entries up to a snapshot's, and then ends the installation.
    Installed {
        /// The group.
        gid: GroupId,
        /// The last entry that the snapshot covers; it may lie beyond the log.
        at: Position,
        /// Whether the entries from that index on conflict with it, and must be truncated first.
        truncates: bool,
    },
}

/// Entries that are committed and durable here, to be applied in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Committed {
    /// The group.
    pub gid: GroupId,
    /// First index of the range.
    pub first: LogIndex,
    /// Last index of the range.
    pub last: LogIndex,
}

/// The outcome of a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The proposal is committed, and applied on this replica.
    Committed,
    /// Another entry was committed at its index: it is lost for certain.
    Superseded,
    /// Leadership was lost first; the entry may still commit.
    Unknown,
}

/// The answer to a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Done {
    /// The caller's token.
    pub token: Token,
    /// The group.
    pub gid: GroupId,
    /// Where the entry was put.
    pub index: LogIndex,
    /// The outcome of the proposal.
    pub outcome: Outcome,
}

/// How a barrier ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BarrierOutcome {
    /// Open: this replica's applied state includes every write that was acknowledged before the
    /// barrier was requested.
    Open {
        /// Applied here; at least the leader's commit index when the round began.
        applied: LogIndex,
        /// The timestamp of the read-index round or lease check: reads at or below it are covered.
        timestamp: Timestamp,
        /// The term in which leadership was confirmed. The caller compares it with the group's current term
        /// before it reads a row.
        term: Term,
    },
    /// The barrier has failed; the caller may request another.
    Refused(Refused),
}

/// The answer to a barrier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BarrierAnswer {
    /// The caller's token.
    pub token: Token,
    /// The group.
    pub gid: GroupId,
    /// The outcome of the barrier.
    pub outcome: BarrierOutcome,
}

/// Why a leadership ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepDownCause {
    /// A newer term was seen.
    NewerTerm,
    /// No quorum answered for an election timeout.
    NoQuorum,
    /// `step_down` was called.
    Asked,
}

/// An infrequent event for the control plane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// These groups had no contact with a leader for their election timeout. Repeated while that
    /// lasts.
    ElectionDue(Vec<GroupId>),
    /// This node leads the group now.
    BecameLeader {
        /// The group.
        gid: GroupId,
        /// The term.
        term: Term,
    },
    /// This node led the group and no longer does.
    LostLeadership {
        /// The group.
        gid: GroupId,
        /// The term that it led.
        term: Term,
        /// Why it ended.
        why: StepDownCause,
    },
    /// This node withdrew its support from that node, which did not renew it in time.
    SupportWithdrawn(NodeId),
    /// These groups lost their leader through a withdrawal of support; an election is due at once.
    LeaderLost(Vec<GroupId>),
    /// The machine adopted another network profile.
    NetworkChanged(Network),
    /// This replica has applied a new member list.
    MembersChanged {
        /// The group.
        gid: GroupId,
        /// The list, which is committed.
        members: Members,
    },
    /// A member lacks entries that were already released, and needs a snapshot.
    MemberTooFarBehind {
        /// The group.
        gid: GroupId,
        /// The node that has the replica; may be this node.
        node: NodeId,
        /// The first entry that the leader still keeps.
        first: LogIndex,
    },
}

/// Everything that is to be done now. The caller first pushes `records` into the log, in order,
/// and calls `Machine::pushed`; the rest may happen in any order.
#[derive(Debug, Default)]
pub struct Ready {
    /// For the log, in order.
    pub records: Vec<LogRecord>,
    /// Messages for peers, one `Parcel` each. None of them relies on a record that is not durable.
    pub messages: Vec<(NodeId, Parcel)>,
    /// To be applied; `Machine::applied` reports back.
    pub committed: Vec<Committed>,
    /// Proposals that ended.
    pub done: Vec<Done>,
    /// Barriers that ended.
    pub barriers: Vec<BarrierAnswer>,
    /// The events that occurred.
    pub events: Vec<Event>,
}

impl Ready {
    /// Whether there is nothing to do.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
            && self.messages.is_empty()
            && self.committed.is_empty()
            && self.done.is_empty()
            && self.barriers.is_empty()
            && self.events.is_empty()
    }
}

/// The body of the entry that a new leader appends; the caller defines its meaning.
pub(crate) type Noop = Arc<[u8]>;
