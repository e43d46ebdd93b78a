//! This node's replicas: made, changed and dropped at run time, and restored at startup (`stored`).
//!
//! Each node makes and drops its own replicas. Messages for one that does not exist here yet are
//! dropped, and Raft resends them.
//!
//! - A replica is made only for a committed member list, since the id in an entry that is truncated
//!   may be given out again.
//! - A node never makes the same replica id twice: the second would have forgotten its votes.
//! - A replica is dropped only for a committed list that proves its removal. Its rows are purged
//!   before the group can have another replica here.

pub(super) mod stored;

use phantom_base::{GroupId, LogIndex, NodeId, ReplicaId, Timestamp, mark, mutant};
use phantom_log::{Record, Stream};
use phantom_raft::{HardState, Members, Restored, Step};

use super::error::{Refused, Result};
use super::formation::{group_slot, mark_membership, mark_sharded, node_slot};
use super::log_view::LogView;
use super::workers::apply::Mark;
use super::{Replication, Status};

/// The answer to a command that may be refused, inside a result whose error is fatal.
pub type Answer<T> = Result<std::result::Result<T, Refused>>;

/// Whether members with full disks are skipped in this group. Not in the system group, which is
/// small and which every gateway needs.
fn skips_full_members(gid: GroupId) -> bool {
    gid != GroupId::SYSTEM
}

impl Replication {
    /// Makes an empty replica for a committed member list that names this node, first dropping an
    /// older one. Returns false if the node has or had that replica. The replica becomes durable with
    /// its first vote or entry; a crash before that may lose it.
    ///
    /// # Errors
    /// The outer error is fatal; the inner one is a refusal.
    pub fn add_replica(&mut self, gid: GroupId, members: Members) -> Answer<bool> {
        if let Err(malformed) = members.check() {
            return Ok(Err(Refused::BadMembers(malformed)));
        }
        let Some(me) = members.on(self.node()) else { return Ok(Err(Refused::NoMember)) };

        // A replica is created only once.
        let was_dropped = self.dropped.get(&gid).is_some_and(|last| *last >= me.replica);
        let is_known = self.replica(gid).is_some_and(|local_replica| local_replica >= me.replica);
        if is_known || (was_dropped && !mutant!("replica_made_twice")) {
            return Ok(Ok(false));
        }

        // An earlier replica of the group must be purged first.
        if let Err(refused) = self.drop_replica(gid, &members)? {
            return Ok(Err(refused));
        }
        if self.has_group(gid) || self.snapshots.is_clearing(gid) {
            return Ok(Err(Refused::Purging(gid)));
        }
        // Older releases can still open a directory whose groups all have the founders as their members.
        if members == self.formation.founders() {
            mark_sharded(&self.log, &self.formation)?;
        } else {
            mark_membership(&self.log, &self.formation)?;
        }
        let (stream, slot) = (Stream(gid.0), group_slot::CONFIGURATION);
        self.log.push(&[Record::State { stream, slot, bytes: &members.encode() }])?;

        // Start the replica with an empty log.
        let hard = HardState { term: members.first_term(), ..HardState::default() };
        let restored = Restored {
            gid,
            me,
            members,
            hard,
            applied: LogIndex(0),
            skips_full_members: skips_full_members(gid),
            is_installing: false,
        };
        let view = LogView::new(&self.log);
        self.machine.add_group(self.clock.monotonic_ns(), restored, &view);
        view.finish()?;
        self.applier.add(gid, Mark::default());
        self.set_readable(gid, Some((Mark::default(), Timestamp::MIN)));
        Ok(Ok(true))
    }

    /// Founds this node's replica of a group whose voters are the founders of the cluster.
    ///
    /// # Errors
    /// As `add_replica`.
    pub fn add_shard_group(&mut self, gid: GroupId) -> Answer<bool> {
        self.add_replica(gid, self.formation.founders())
    }

    /// Drops this node's replica if the committed list `members` proves that it was removed, and
    /// returns whether it did. Pending proposals end as unknown, and pending barriers are refused.
    /// The rows are purged in the background, also after a restart.
    ///
    /// # Errors
    /// The outer error is fatal; the inner one is a refusal.
    pub fn drop_replica(&mut self, gid: GroupId, members: &Members) -> Answer<bool> {
        if let Err(malformed) = members.check() {
            return Ok(Err(Refused::BadMembers(malformed)));
        }
        let Some(local_replica) = self.replica(gid) else { return Ok(Ok(false)) };
        let is_unlisted = mutant!("dropped_for_an_older_list") && members.on(self.node()).is_none();
        if !members.has_removed(local_replica) && !is_unlisted {
            return Ok(Ok(false));
        }
        let now = self.clock.monotonic_ns();
        let removed = self.refuse_while_starting();
        if let Err(refused) = removed.and_then(|()| Ok(self.machine.remove_group(now, gid)?)) {
            return Ok(Err(refused));
        }
        mark!("replica_dropped");
        // The group's last records, still in the machine, must precede the end of its stream.
        self.take_ready(now)?;
        mark_membership(&self.log, &self.formation)?;
        self.dropped.insert(gid, local_replica);
        let bytes = stored::encode_dropped(&self.dropped);
        self.log.push(&[Record::Node { slot: node_slot::DROPPED, bytes: &bytes }])?;
        self.clear(gid, None);
        Ok(Ok(true))
    }

    /// Changes the member list at index `expected` by one step, in a group that this node leads.
    /// Returns the index of the new list, which is in force at once.
    pub fn change_members(
        &mut self,
        gid: GroupId,
        expected: LogIndex,
        step: Step,
        node: NodeId,
    ) -> std::result::Result<LogIndex, Refused> {
        self.refuse_while_starting()?;
        Ok(self.machine.change_members(self.clock.monotonic_ns(), gid, expected, (step, node))?)
    }

    /// Records a replica's applied mark and floor, or that its rows must not be read.
    pub(super) fn set_readable(&mut self, gid: GroupId, state: Option<(Mark, Timestamp)>) {
        if let Some(shared) = self.shared_marks.get(&gid) {
            shared.set(state.map(|(mark, _)| mark));
        }
        if let Some((mark, floor)) = state {
            self.marks.insert(gid, mark);
            self.floors.insert(gid, floor);
        } else {
            self.marks.remove(&gid);
            self.shared_marks.remove(&gid);
            self.floors.remove(&gid);
            if self.frontiers.forget_replica(gid) {
                self.log_frontiers();
            }
        }
        self.replaced.insert(gid);
        if gid <= GroupId::ROWS {
            self.follow_voters();
            self.sideline();
        }
    }

    /// Takes the groups whose replicas were made, dropped, emptied or installed since the last call.
    /// The caller must ask after each command and each turn, before it starts a read.
    pub fn take_replaced(&mut self) -> Vec<GroupId> {
        std::mem::take(&mut self.replaced).into_iter().collect()
    }

    /// A group's state; `None` if this node has no replica of it.
    pub fn status(&self, gid: GroupId) -> Option<Status> {
        let group = self.machine.status(gid)?;
        let mark = self.marks.get(&gid).copied().unwrap_or_default();
        let (installed, sent) = self.snapshots.progress(gid);
        Some(Status { group, mark, installed, sent })
    }

    /// Takes the groups whose status may have changed since the last call, other than by time alone.
    pub fn take_changed(&mut self) -> impl Iterator<Item = GroupId> + use<> {
        self.machine.take_changed().into_iter()
    }

    /// The groups of this node.
    pub fn groups(&self) -> impl Iterator<Item = GroupId> + use<'_> {
        self.machine.groups()
    }

    /// See `Machine::group_visits`.
    pub fn group_visits(&self) -> u64 {
        self.machine.group_visits()
    }

    /// Whether this node has a replica of the group.
    pub fn has_group(&self, gid: GroupId) -> bool {
        self.members(gid).is_some()
    }

    fn replica(&self, gid: GroupId) -> Option<ReplicaId> {
        self.machine.replica(gid)
    }

    /// Whether this node has a replica of the group that is not installing a snapshot.
    #[inline]
    pub fn is_readable(&self, gid: GroupId) -> bool {
        self.marks.contains_key(&gid)
    }

    /// Whether the replica is readable, and not in quarantine.
    pub fn is_served(&self, gid: GroupId) -> bool {
        self.is_readable(gid) && !self.quarantined.contains(&gid)
    }

    /// The replica's floor: the oldest timestamp at which it may be read; `MAX` unless it is readable.
    pub fn floor(&self, gid: GroupId) -> Timestamp {
        self.floors.get(&gid).copied().unwrap_or(Timestamp::MAX)
    }

    /// The member list in force in the local replica, which may not be committed.
    pub fn members(&self, gid: GroupId) -> Option<&Members> {
        self.machine.members(gid)
    }

    /// The newest member list that the local replica knows to be committed.
    pub fn committed_members(&self, gid: GroupId) -> Option<&Members> {
        self.machine.committed_members(gid)
    }

    /// The nodes that vote in the list in force; none without a local replica.
    pub fn voters(&self, gid: GroupId) -> Vec<NodeId> {
        self.members(gid)
            .into_iter()
            .flat_map(|members| &members.voters)
            .map(|voter| voter.node)
            .collect()
    }
}
