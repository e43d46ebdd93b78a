//! A group's member list, the steps by which it changes, and its encoding.
//!
//! ```text
//! list     count u16 of voter | count u16 of learner | index u64 | additions u32
//! member   node u32 | replica u32
//! entry    kind u8 (4) | 15 zero bytes | list | rejected replica u32, if any
//! ```
//!
//! Little endian. A founding list without learners ends after its voters, as in releases whose
//! groups never changed.

use std::sync::Arc;

use phantom_base::bytes::{Reader, Truncated};
use phantom_base::{LogIndex, NodeId, ReplicaId, Set, Term};

use crate::Entry;

/// Five voters, and one more while a replica moves.
pub const VOTERS_MAX: usize = 6;
/// Twice the nodes of a cluster, which leaves room for replicas on nodes that were removed.
const MEMBERS_MAX: usize = 64;
/// The bits of a replica id that name its node. The others count the additions to the group.
const NODE_BITS: u32 = 16;
const NODE_MAX: u32 = (1 << NODE_BITS) - 1;
const ADDITIONS_MAX: u32 = u32::MAX >> NODE_BITS;
/// The first byte of an entry that holds a member list. The caller's entries must not begin with it.
pub const MEMBERS_KIND: u8 = 4;
/// The size of the header that the caller gives all entries.
const HEADER_BYTES: usize = 16;

/// One copy of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Member {
    /// The replica's node.
    pub node: NodeId,
    /// `additions << 16 | node`: never reused within the group, and never 0.
    pub replica: ReplicaId,
}

impl Member {
    /// The member with this replica id. The id names the node, so a replica that is missing from the
    /// local list can still be checked, answered and promised to.
    pub fn of(replica: ReplicaId) -> Self {
        Self { node: NodeId(replica.0 & NODE_MAX), replica }
    }
}

/// One change of a member list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Adds a replica that receives entries but does not vote.
    AddLearner,
    /// Gives a learner a vote.
    Promote,
    /// Makes a voter a learner.
    Demote,
    /// Removes a voter or a learner.
    Remove,
    /// Keeps the list, but lets a replica pass this entry only by a snapshot, as its rows may be wrong.
    Reject,
}

/// The reason why bytes are not a valid member list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MalformedMembers {
    /// The bytes end too early.
    #[error(transparent)]
    Truncated(#[from] Truncated),
    /// The bytes describe an invalid member list.
    #[error("a member list {0}")]
    Invalid(&'static str),
}

/// The replicas of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Members {
    /// The index of the entry that holds the list; 0 for the founders.
    pub index: LogIndex,
    /// How many replicas have been added since the group was founded.
    pub additions: u32,
    /// The replicas that elect and commit, by replica id.
    pub voters: Vec<Member>,
    /// The replicas that only receive committed entries, by replica id.
    pub learners: Vec<Member>,
}

impl Members {
    /// The list with which a group begins.
    pub fn founding(voters: &[NodeId], learners: &[NodeId]) -> Self {
        let on = |nodes: &[NodeId]| {
            let member = |node: &NodeId| Member { node: *node, replica: ReplicaId(node.0) };
            let mut members: Vec<Member> = nodes.iter().map(member).collect();
            members.sort_unstable();
            members
        };
        Self { index: LogIndex(0), additions: 0, voters: on(voters), learners: on(learners) }
    }

    /// The term in which a group with this founding list begins. A group that is founded again, after the
    /// loss of all its replicas, starts with a nonzero `additions`, and so above all terms of its previous
    /// incarnation.
    pub fn first_term(&self) -> Term {
        Term(if self.index == LogIndex(0) { u64::from(self.additions) << 32 } else { 0 })
    }

    /// The voters, then the learners.
    pub fn all(&self) -> impl Iterator<Item = Member> + use<'_> {
        self.voters.iter().chain(&self.learners).copied()
    }

    /// The nodes of all members.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + use<'_> {
        self.all().map(|member| member.node)
    }

    /// The member on a node.
    pub fn on(&self, node: NodeId) -> Option<Member> {
        self.all().find(|member| member.node == node)
    }

    /// Whether the node has a voter.
    pub fn is_voter(&self, node: NodeId) -> bool {
        self.voters.iter().any(|member| member.node == node)
    }

    /// Whether the replica with this id is a voter.
    pub fn has_vote(&self, replica: ReplicaId) -> bool {
        self.voters.iter().any(|member| member.replica == replica)
    }

    /// Whether the replica was removed before this list. It is also missing from the lists before
    /// its addition, which prove nothing.
    pub fn has_removed(&self, replica: ReplicaId) -> bool {
        let was_added = replica.0 >> NODE_BITS <= self.additions;
        was_added && self.all().all(|member| member.replica != replica)
    }

    /// The list after one step, for the entry at `index`.
    pub(crate) fn after(
        &self,
        step: Step,
        node: NodeId,
        index: LogIndex,
    ) -> Result<Self, ChangeRefused> {
        let mut next = Self { index, ..self.clone() };
        next.voters.retain(|member| member.node != node);
        next.learners.retain(|member| member.node != node);
        match (step, self.on(node), self.is_voter(node)) {
            (Step::AddLearner, None, _) => {
                next.additions += 1;
                if next.additions > ADDITIONS_MAX {
                    return Err(ChangeRefused::Invalid("can have at most 65,535 additions"));
                }
                let replica = ReplicaId(next.additions << NODE_BITS | node.0);
                next.learners.push(Member { node, replica });
            }
            (Step::Promote, Some(member), false) | (Step::Reject, Some(member), true) => {
                next.voters.push(member);
            }
            (Step::Demote, Some(member), true) | (Step::Reject, Some(member), false) => {
                next.learners.push(member);
            }
            (Step::Remove, Some(_), _) => {}
            _ => return Err(ChangeRefused::Misfit { step, node }),
        }
        next.voters.sort_by_key(|member| member.replica);
        next.learners.sort_by_key(|member| member.replica);
        next.broken_rule().map_or(Ok(next), |rule| Err(ChangeRefused::Invalid(rule)))
    }

    fn broken_rule(&self) -> Option<&'static str> {
        let nodes: Set<NodeId> = self.nodes().collect();
        let is_named = |member: Member| {
            member.node != NodeId::NONE
                && member == Member::of(member.replica)
                && member.replica.0 >> NODE_BITS <= self.additions
        };
        if !(1..=VOTERS_MAX).contains(&self.voters.len()) {
            Some("must have one to six voters")
        } else if nodes.len() != self.all().count() {
            Some("can have only one replica on a node")
        } else if nodes.len() > MEMBERS_MAX {
            Some("can have at most 64 members")
        } else if !self.all().all(is_named) {
            Some("must have node ids from 1 to 65,535")
        } else {
            None
        }
    }

    /// Checks a list that comes from outside.
    pub fn check(&self) -> Result<(), MalformedMembers> {
        self.broken_rule().map_or(Ok(()), |rule| Err(MalformedMembers::Invalid(rule)))
    }

    /// The list as bytes.
    pub fn encode(&self) -> Vec<u8> {
        let put = |bytes: &mut Vec<u8>, members: &[Member]| {
            bytes.extend_from_slice(&(members.len() as u16).to_le_bytes());
            for member in members {
                bytes.extend_from_slice(&member.node.0.to_le_bytes());
                bytes.extend_from_slice(&member.replica.0.to_le_bytes());
            }
        };
        let mut bytes = Vec::new();
        put(&mut bytes, &self.voters);
        if self.index > LogIndex(0) || !self.learners.is_empty() || self.additions > 0 {
            put(&mut bytes, &self.learners);
            bytes.extend_from_slice(&self.index.0.to_le_bytes());
            bytes.extend_from_slice(&self.additions.to_le_bytes());
        }
        bytes
    }

    /// Reads and checks the bytes of `encode`.
    pub fn decode(bytes: &[u8]) -> Result<Self, MalformedMembers> {
        let take = |r: &mut Reader<'_>| -> Result<Vec<Member>, Truncated> {
            let count = r.u16()?;
            let member = |_| Ok(Member { node: NodeId(r.u32()?), replica: ReplicaId(r.u32()?) });
            (0..count).map(member).collect()
        };
        let mut r = Reader::new(bytes);
        let mut members = Self { voters: take(&mut r)?, ..Self::founding(&[], &[]) };
        if !r.is_empty() {
            members.learners = take(&mut r)?;
            (members.index, members.additions) = (LogIndex(r.u64()?), r.u32()?);
        }
        members.check()?;
        Ok(members)
    }

    /// The payload of the entry that holds this list.
    pub(crate) fn to_entry(&self, rejected: Option<Member>) -> Arc<[u8]> {
        let mut bytes = vec![0; HEADER_BYTES];
        bytes[0] = MEMBERS_KIND;
        bytes.extend(self.encode());
        bytes.extend(rejected.into_iter().flat_map(|member| member.replica.0.to_le_bytes()));
        bytes.into()
    }

    /// The replica that an entry of `Step::Reject` names.
    pub(crate) fn rejected_by(entry: &Entry) -> Option<ReplicaId> {
        let list_bytes = Self::of_entry(entry)?.encode().len();
        Reader::new(entry.data.get(HEADER_BYTES + list_bytes..)?).u32().ok().map(ReplicaId)
    }

    /// The list that an entry holds. The caller checks a peer's entries before the machine sees them.
    pub fn of_entry(entry: &Entry) -> Option<Self> {
        if entry.data.first() != Some(&MEMBERS_KIND) {
            return None;
        }
        let members = Self::decode(entry.data.get(HEADER_BYTES..)?).ok()?;
        Some(Self { index: entry.index, ..members })
    }
}

/// The reason why a leader refused to change the member list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeRefused {
    /// A leadership transfer is pending.
    #[error("leadership is being transferred")]
    Leaving,
    /// A change of an earlier term may be in other logs until an entry of this term is committed.
    #[error("the leader has not committed an entry of its term yet")]
    NewLeader,
    /// The previous change is not committed.
    #[error("the change at index {index} is not committed yet")]
    Pending {
        /// Its index.
        index: LogIndex,
    },
    /// The caller has decided on an outdated list.
    #[error("the member list has index {current}, not {expected}")]
    Stale {
        /// The index that the caller named.
        expected: LogIndex,
        /// The index of the list in force.
        current: LogIndex,
    },
    /// The leader would lose its own vote.
    #[error("the leader must transfer leadership before it loses its vote")]
    OwnVote,
    /// The step does not apply to the node's current role in the list.
    #[error("the step {step:?} does not apply to {node} in this member list")]
    Misfit {
        /// The step.
        step: Step,
        /// Its node.
        node: NodeId,
    },
    /// The new list would break a limit.
    #[error("a member list {0}")]
    Invalid(&'static str),
    /// The learner to promote has not caught up.
    #[error("the learner on {node} has not caught up")]
    Lags {
        /// Its node.
        node: NodeId,
    },
    /// The new list could commit nothing, not even itself.
    #[error("no majority of the new voters is responding")]
    NoMajority,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn three() -> Members {
        Members::founding(&[1, 2, 3].map(NodeId), &[])
    }

    #[test]
    fn a_founding_list_keeps_its_old_encoding_and_a_changed_list_round_trips() {
        let founders = Members::founding(&[NodeId(1)], &[]);
        assert_eq!(founders.encode(), [1, 0, 1, 0, 0, 0, 1, 0, 0, 0]);
        let changed = three().after(Step::AddLearner, NodeId(4), LogIndex(9)).unwrap();
        let bytes = changed.encode();
        assert_eq!(Members::decode(&bytes), Ok(changed));
        for cut in (0..bytes.len()).filter(|cut| *cut != three().encode().len()) {
            assert!(Members::decode(&bytes[..cut]).is_err(), "cut at {cut}");
        }
    }

    #[test]
    fn a_node_that_returns_gets_another_replica_id_and_only_later_lists_prove_a_removal() {
        let removed = three().after(Step::Remove, NodeId(3), LogIndex(5)).unwrap();
        let again = removed.after(Step::AddLearner, NodeId(3), LogIndex(6)).unwrap();
        let (old, new) = (ReplicaId(3), again.learners[0].replica);
        assert_eq!(new, ReplicaId(1 << 16 | 3));
        assert_eq!(
            [&three(), &removed, &again].map(|list| list.has_removed(old)),
            [false, true, true]
        );
        assert_eq!([&three(), &removed, &again].map(|list| list.has_removed(new)), [false; 3]);
    }

    #[test]
    fn a_step_that_does_not_fit_or_breaks_a_limit_is_refused() {
        let after = |members: &Members, step, node| members.after(step, NodeId(node), LogIndex(1));
        for (step, node) in
            [(Step::AddLearner, 1), (Step::Promote, 1), (Step::Demote, 4), (Step::Remove, 4)]
        {
            let misfit = ChangeRefused::Misfit { step, node: NodeId(node) };
            assert_eq!(after(&three(), step, node), Err(misfit));
        }
        let six = Members::founding(&[1, 2, 3, 4, 5, 6].map(NodeId), &[NodeId(7)]);
        let worn = Members { additions: ADDITIONS_MAX, ..three() };
        for refused in [
            after(&six, Step::Promote, 7),
            after(&six, Step::AddLearner, 0),
            after(&six, Step::AddLearner, 65_544),
            after(&worn, Step::AddLearner, 4),
        ] {
            assert!(matches!(refused, Err(ChangeRefused::Invalid(_))), "{refused:?}");
        }
    }
}
