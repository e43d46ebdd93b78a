//! The status that a replica reports.

use phantom_base::{GroupId, LogIndex, NodeId, ReplicaId, Term, Timestamp};

use super::{Group, Role};
use crate::progress::State;

/// A replica's role, for display.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoleName {
    /// Follows a leader, or waits for one.
    Follower,
    /// Asks whether others would vote for it.
    PreCandidate,
    /// Asks for votes.
    Candidate,
    /// Leads.
    Leader,
}

/// A replica's state at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupStatus {
    /// The group.
    pub gid: GroupId,
    /// This node's replica.
    pub replica: ReplicaId,
    /// Its role.
    pub role: RoleName,
    /// Its term.
    pub term: Term,
    /// Who leads in that term; `NodeId::NONE` if it does not know.
    pub leader: NodeId,
    /// Its commit index.
    pub commit: LogIndex,
    /// What it has applied.
    pub applied: LogIndex,
    /// The first index still in its log.
    pub first: LogIndex,
    /// Its last entry.
    pub last: LogIndex,
    /// The last durable index.
    pub durable: LogIndex,
    /// All members hold entries up to here durably, as far as this one knows.
    pub all_have: LogIndex,
    /// Whether it lacks entries that the leader has released.
    pub too_far_behind: bool,
    /// The latest lease expiry that this leader has computed; `MIN` on other replicas.
    pub lease_expiry: Timestamp,
    /// On the leader, every voter, itself among them; elsewhere empty.
    pub members: Vec<MemberStatus>,
}

/// A voter as the leader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    /// The member's node.
    pub node: NodeId,
    /// The member's replica id.
    pub replica: ReplicaId,
    /// The last index known to be durable on the member.
    pub matched: LogIndex,
    /// The applied index that the member reported.
    pub applied: LogIndex,
    /// Whether entries are streamed to it; else they are probed, or it is too far behind.
    pub replicating: bool,
    /// Whether it lacks entries that the leader no longer keeps.
    pub too_far_behind: bool,
    /// Whether it reported free space below its reserve. Always false for the leader, whose disk
    /// the caller monitors.
    pub short_of_space: bool,
}

impl Group {
    /// What it is doing now.
    pub fn status(&self) -> GroupStatus {
        let (role, members) = match &self.role {
            Role::Follower => (RoleName::Follower, Vec::new()),
            Role::PreCandidate(_) => (RoleName::PreCandidate, Vec::new()),
            Role::Candidate(_) => (RoleName::Candidate, Vec::new()),
            Role::Leader(leader) => {
                let own = MemberStatus {
                    node: self.me.node,
                    replica: self.me.replica,
                    matched: self.log.durable(),
                    applied: self.applied,
                    replicating: true,
                    too_far_behind: false,
                    short_of_space: false,
                };
                let mut members = vec![own];
                members.extend(leader.followers.iter().map(|f| MemberStatus {
                    node: f.member.node,
                    replica: f.member.replica,
                    matched: f.matched,
                    applied: f.applied,
                    replicating: matches!(f.state, State::Replicate(_)),
                    too_far_behind: f.state == State::TooFarBehind,
                    short_of_space: f.is_short_of_space(),
                }));
                members.sort_by_key(|member| member.replica);
                (RoleName::Leader, members)
            }
        };
        GroupStatus {
            gid: self.gid,
            replica: self.me.replica,
            role,
            term: self.term,
            leader: self.leader_node(),
            commit: self.commit,
            applied: self.applied,
            first: self.log.first(),
            last: self.log.last(),
            durable: self.log.durable(),
            all_have: self.all_have(),
            too_far_behind: self.too_far_behind,
            lease_expiry: self.lease_expiry(),
            members,
        }
    }
}
