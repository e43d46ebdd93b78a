//! The status of a group, with the fields of the classes in `phantomdb/core/status.py`.

use phantom_base::{GroupId, LogIndex, NodeId, ReplicaId, Term};
use phantom_groups::Status;
use phantom_raft::{Member, Members};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
pub struct MemberList {
    index: LogIndex,
    additions: u32,
    voter_replicas: Vec<ReplicaId>,
    learner_replicas: Vec<ReplicaId>,
}

impl MemberList {
    pub fn of(members: &Members) -> Self {
        let replicas = |list: &[Member]| list.iter().map(|member| member.replica).collect();
        Self {
            index: members.index,
            additions: members.additions,
            voter_replicas: replicas(&members.voters),
            learner_replicas: replicas(&members.learners),
        }
    }

    pub fn into_members(self) -> Members {
        let sorted = |mut replicas: Vec<ReplicaId>| {
            replicas.sort_unstable();
            replicas.into_iter().map(Member::of).collect()
        };
        Members {
            index: self.index,
            additions: self.additions,
            voters: sorted(self.voter_replicas),
            learners: sorted(self.learner_replicas),
        }
    }
}

#[derive(Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
struct MemberStatus {
    node: NodeId,
    matched: LogIndex,
    applied: LogIndex,
    too_far_behind: bool,
    is_voter: bool,
    is_heard: bool,
    is_caught_up: bool,
    sent_bytes: u64,
    snapshot_bytes: u64,
}

#[derive(Serialize)]
pub struct GroupStatus {
    id: GroupId,
    leader: NodeId,
    term: Term,
    role: String,
    commit: LogIndex,
    applied: LogIndex,
    hash: u64,
    too_far_behind: bool,
    members: Vec<MemberStatus>,
    position: u64,
    membership: MemberList,
    committed: MemberList,
    replica: ReplicaId,
    can_change: bool,
    is_installing: bool,
    installed_bytes: u64,
    snapshot_bytes: u64,
}

impl GroupStatus {
    pub fn of(status: &Status) -> Self {
        let group = &status.group;
        let members = group.members.iter().map(|member| {
            let sent = status.sent.iter().find(|(node, _)| *node == member.node);
            let sent = sent.map_or_default(|(_, progress)| *progress);
            MemberStatus {
                node: member.node,
                matched: member.matched,
                applied: member.applied,
                too_far_behind: member.too_far_behind,
                is_voter: member.is_voter,
                is_heard: member.is_heard,
                is_caught_up: member.is_caught_up,
                sent_bytes: sent.done_bytes,
                snapshot_bytes: sent.total_bytes,
            }
        });

        Self {
            id: group.gid,
            leader: group.leader,
            term: group.term,
            role: format!("{:?}", group.role).to_lowercase(),
            commit: group.commit,
            applied: group.applied,
            hash: status.mark.hash,
            too_far_behind: group.too_far_behind,
            members: members.collect(),
            position: status.mark.bytes,
            membership: MemberList::of(&group.list),
            committed: MemberList::of(&group.committed_list),
            replica: group.replica,
            can_change: group.can_change,
            is_installing: group.is_installing,
            installed_bytes: status.installed.done_bytes,
            snapshot_bytes: status.installed.total_bytes,
        }
    }
}
