//! Restores groups from the log at startup, and adds and removes groups at run time.
//!
//! Each member adds a group independently, once the caller has agreed on the members. Messages for
//! a group that does not exist here yet are dropped, and Raft resends them. The caller must never
//! reuse a group id, so that a late message or an old table always refers to the same group. An id
//! that has left any state on this node is refused.

use phantom_base::{Clock, GroupId, Map, NodeId};
use phantom_log::{Record, Stream};
use phantom_lsm::Engine;
use phantom_raft::{HardState, Machine, Member, Restored};

use super::error::{Error, Refused, Result};
use super::formation::{encode_configuration, group_slot, mark_sharded, read_groups};
use super::log_view::LogView;
use super::workers::apply::{self, Mark};
use super::{Replication, Status};

/// Whether members with full disks are skipped in this group. Not in the system group, which is
/// small and which every gateway needs.
fn spares_full(gid: GroupId) -> bool {
    gid != GroupId::SYSTEM
}

impl Replication {
    /// Adds a replica of a new group whose voters are `members`, including this node. It becomes
    /// durable with its first vote or entry; a crash before that may lose it.
    ///
    /// # Errors
    /// The outer error is fatal; the inner one is a refusal.
    pub fn add_group(
        &mut self,
        gid: GroupId,
        members: Vec<Member>,
    ) -> Result<std::result::Result<(), Refused>> {
        let known = self.marks.contains_key(&gid) || self.engine.position(gid.0) > 0;
        if known || self.log.bounds(Stream(gid.0)).last > 0 {
            return Ok(Err(Refused::Known(gid)));
        }
        let node = self.formation.node;
        let Some(me) = members.iter().find(|member| member.node == node).copied() else {
            return Ok(Err(Refused::NoMember));
        };
        if members.iter().any(|it| it.node != node && !self.links.contains_key(&it.node)) {
            return Ok(Err(Refused::NoMember));
        }
        let bytes = encode_configuration(&members);
        let (stream, slot) = (Stream(gid.0), group_slot::CONFIGURATION);
        self.log.push(&[Record::State { stream, slot, bytes: &bytes }])?;
        let mark = Mark::default();
        let restored = Restored {
            gid,
            me,
            members,
            hard: HardState::default(),
            applied: mark.index,
            spares_full: spares_full(gid),
        };
        let view = LogView::new(&self.log);
        self.machine.add_group(self.clock.monotonic_ns(), restored, &view);
        view.finish()?;
        self.applier.add(gid, mark);
        self.marks.insert(gid, mark);
        Ok(Ok(()))
    }

    /// Adds a shard group, whose voters are the members of the formation. The log first gets the formation version
    /// that older releases refuse, so no crash leaves the group without it.
    ///
    /// # Errors
    /// As `add_group`.
    pub fn add_shard_group(&mut self, gid: GroupId) -> Result<std::result::Result<(), Refused>> {
        mark_sharded(&self.log, &self.formation)?;
        self.add_group(gid, self.formation.replicas())
    }

    /// Removes this node's replica of a group and its entries. Pending proposals end as unknown and
    /// pending barriers are refused. Applied rows stay in the tables.
    ///
    /// # Errors
    /// The outer error is fatal; the inner one is a refusal.
    pub fn remove_group(&mut self, gid: GroupId) -> Result<std::result::Result<(), Refused>> {
        assert_ne!(gid, GroupId::SYSTEM, "a node without the catalog is none");
        let now = self.clock.monotonic_ns();
        if let Err(refused) = self.machine.remove_group(now, gid) {
            return Ok(Err(refused.into()));
        }
        // The group's last records, still in the machine, must precede the drop record.
        self.take_ready(now)?;
        self.log.push(&[Record::Drop { stream: Stream(gid.0) }])?;
        self.applier.remove(gid);
        self.marks.remove(&gid);
        Ok(Ok(()))
    }

    /// A group's state; `None` if this node has no replica of it.
    pub fn status(&self, gid: GroupId) -> Option<Status> {
        let group = self.machine.status(gid)?;
        Some(Status { group, mark: self.marks.get(&gid).copied().unwrap_or_default() })
    }

    /// The groups of this node.
    pub fn groups(&self) -> impl Iterator<Item = GroupId> + use<'_> {
        self.machine.groups()
    }
}

/// Adds every group in the log to the machine, and returns each one's applied mark.
pub(super) fn restore_groups(
    machine: &mut Machine,
    engine: &Engine,
    node: NodeId,
    clock: &dyn Clock,
) -> Result<Map<GroupId, Mark>> {
    let log = engine.log();
    let view = LogView::new(log);
    let mut marks = Map::new();
    for (gid, members, hard) in read_groups(log)? {
        let own = members.iter().find(|member| member.node == node);
        let me: Member =
            *own.ok_or_else(|| Error::Damaged(format!("{gid} has no replica on {node}")))?;
        let mark = apply::read_mark(engine, gid)?;
        let bounds = log.bounds(phantom_log::Stream(gid.0));
        if bounds.first > mark.index.0 + 1 || bounds.last < mark.index.0 {
            let (first, last) = (bounds.first, bounds.last);
            let at = mark.index;
            return Err(Error::Damaged(format!(
                "{gid}: tables hold entries up to {at}, the log {first} to {last}"
            )));
        }
        let applied = mark.index;
        let restored = Restored { gid, me, members, hard, applied, spares_full: spares_full(gid) };
        machine.add_group(clock.monotonic_ns(), restored, &view);
        marks.insert(gid, mark);
    }
    view.finish()?;
    Ok(marks)
}
