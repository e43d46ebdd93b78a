//! The machine's commands for member lists and snapshots; `group/membership` has the rules.

use phantom_base::{GroupId, LogIndex, Nanos, NodeId, ReplicaId, Term};

use super::Machine;
use crate::group::Group;
use crate::{Members, Position, Refused, Step};

impl Machine {
    /// The id of this node's replica of a group.
    pub fn replica(&self, gid: GroupId) -> Option<ReplicaId> {
        self.groups.get(&gid).map(Group::replica)
    }

    /// The member list in force in a group, which may not be committed.
    pub fn members(&self, gid: GroupId) -> Option<&Members> {
        self.groups.get(&gid).map(Group::members)
    }

    /// The last entry of this node's log of a group.
    pub fn last_position(&self, gid: GroupId) -> Option<Position> {
        self.groups.get(&gid).map(Group::last_position)
    }

    /// The newest member list of a group that is known here to be committed.
    pub fn committed_members(&self, gid: GroupId) -> Option<&Members> {
        self.groups.get(&gid).map(Group::committed_members)
    }

    /// Changes the member list at index `expected` by one step, and returns the new list's index.
    /// `Event::MembersChanged` follows once it is applied.
    pub fn change_members(
        &mut self,
        now: Nanos,
        gid: GroupId,
        expected: LogIndex,
        (step, node): (Step, NodeId),
    ) -> Result<LogIndex, Refused> {
        self.with_group(now, gid, |group, cx| group.change_members(expected, step, node, cx))
    }

    /// Forbids or allows campaigns in all groups.
    pub fn set_sidelined(&mut self, is_sidelined: bool) {
        self.is_sidelined = is_sidelined;
    }

    /// Begins to install a snapshot in a replica that is too far behind. From now on the caller
    /// must not report ranges of the group as applied, nor release its entries.
    pub fn begin_install(&mut self, now: Nanos, gid: GroupId) -> Result<(), Refused> {
        self.with_group(now, gid, Group::begin_install)
    }

    /// Like `begin_install`, for a follower whose applied state is damaged.
    pub fn begin_repair(&mut self, now: Nanos, gid: GroupId) -> Result<(), Refused> {
        self.with_group(now, gid, Group::begin_repair)
    }

    /// Succeeds if this replica's applied state may be sent as a snapshot to a replica with this
    /// term and last committed entry. Even a refusal adopts both, so that a later call may succeed.
    pub fn offer_snapshot(
        &mut self,
        now: Nanos,
        gid: GroupId,
        term: Term,
        committed: Position,
    ) -> Result<(), Refused> {
        self.with_group(now, gid, |group, cx| Ok(group.offer_snapshot(term, committed, cx)))?
    }

    /// Ends an installation, once the state up to the entry `at` is durable. `term` and the
    /// committed list `members` are the sender's.
    pub fn finish_install(
        &mut self,
        now: Nanos,
        gid: GroupId,
        (term, at): (Term, Position),
        members: &Members,
    ) -> Result<(), Refused> {
        self.with_group(now, gid, |group, cx| group.finish_install(term, at, members, cx))
    }
}
