//! The status that a replica reports.

use phantom_base::{GroupId, LogIndex, Nanos, NodeId, ReplicaId, Term, Timestamp};

use super::{Group, Role};
use crate::progress::ProgressState;
use crate::{Limits, Members, Position};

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
    /// The leader of that term; `NodeId::NONE` if unknown.
    pub leader: NodeId,
    /// Its commit index.
    pub commit: LogIndex,
    /// The entry at the commit index.
    pub committed: Position,
    /// Its applied index.
    pub applied: LogIndex,
    /// The first index still in its log.
    pub first: LogIndex,
    /// Its last entry.
    pub last: LogIndex,
    /// The last durable index.
    pub durable: LogIndex,
    /// All members hold entries up to here durably, as far as this one knows.
    pub all_have: LogIndex,
    /// Whether it lacks entries that the leader has released, or is installing a snapshot.
    pub too_far_behind: bool,
    /// Whether it is installing a snapshot.
    pub is_installing: bool,
    /// The member list in force.
    pub list: Members,
    /// The newest member list that is known to be committed.
    pub committed_list: Members,
    /// Whether it leads and is free to change the member list.
    pub can_change: bool,
    /// The latest lease expiry that this leader has computed; `MIN` on other replicas.
    pub lease_expiry: Timestamp,
    /// On the leader, every member, itself among them; elsewhere empty.
    pub members: Vec<MemberStatus>,
}

/// A member as the leader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts, for display")]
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
    /// Whether it has a vote.
    pub is_voter: bool,
    /// Whether it has answered within an election timeout.
    pub is_heard: bool,
    /// Whether it is close enough to the commit index to be promoted.
    pub is_caught_up: bool,
}

impl Group {
    /// The current status of this replica.
    pub fn status(&self, now: Nanos, limits: &Limits) -> GroupStatus {
        // Only a leader knows the progress of the members.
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
                    is_voter: true,
                    is_heard: true,
                    is_caught_up: true,
                };
                let mut members = vec![own];
                members.extend(leader.followers.iter().map(|f| MemberStatus {
                    node: f.member.node,
                    replica: f.member.replica,
                    matched: f.matched,
                    applied: f.applied,
                    replicating: matches!(f.state, ProgressState::Replicate(_)),
                    too_far_behind: f.state == ProgressState::TooFarBehind,
                    short_of_space: f.is_short_of_space(),
                    is_voter: f.is_voter,
                    is_heard: f.is_heard(now, limits),
                    is_caught_up: f.is_caught_up(self.commit, now, limits),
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
            committed: self.committed_position(),
            applied: self.applied,
            first: self.log.first(),
            last: self.log.last(),
            durable: self.log.durable(),
            all_have: self.all_have(),
            too_far_behind: self.is_too_far_behind(),
            is_installing: self.is_installing,
            list: self.members().clone(),
            committed_list: self.committed_members().clone(),
            can_change: self.check_may_change().is_ok(),
            lease_expiry: self.lease_expiry(),
            members,
        }
    }
}
