//! The status of this node's replicas, for readers on other threads.
//!
//! A refresh encodes only the groups that have handled an input, and a reader takes only those that have
//! changed since it last looked. So neither pays for idle shards. Some fields change by time alone, such as
//! whether a member is heard, so all groups are compared twice a second.

use phantom_base::sync::{Arc, Mutex};
use phantom_base::{GroupId, Map, Nanos, Set};
use phantom_raft::Event;
use phantom_txn::cbor::WRITES;

use super::NodeCore;
use crate::control;

const COMPARE_ALL_NS: Nanos = 500_000_000;

#[derive(Debug, Default)]
struct Entries {
    /// The number of changes so far.
    version: u64,
    /// The version of each group's last change.
    versions: Map<GroupId, u64>,
    /// Each group by that version, with its encoded status. That is empty once the replica is dropped.
    changes: Map<u64, (GroupId, Vec<u8>)>,
}

/// The newest status of each group. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct StatusBoard(Arc<Mutex<Entries>>);

impl StatusBoard {
    /// Writes [version, [status..], [dropped group..]] for the groups that have changed after a version.
    pub fn since(&self, version: u64) -> Vec<u8> {
        let entries = self.0.lock();
        let newer = entries.changes.range(version.saturating_add(1)..).map(|(_, change)| change);
        let (dropped, changed): (Vec<_>, Vec<_>) = newer.partition(|(_, it)| it.is_empty());
        let mut out = minicbor::Encoder::new(Vec::new());
        let head =
            out.array(3).and_then(|out| out.u64(entries.version)?.array(changed.len() as u64));
        head.expect(WRITES);
        for (_, status) in changed {
            out.writer_mut().extend_from_slice(status);
        }
        out.encode(dropped.iter().map(|(group, _)| group.0).collect::<Vec<_>>()).expect(WRITES);
        out.into_writer()
    }

    fn set(&self, group: GroupId, status: Vec<u8>) {
        let Entries { version, versions, changes } = &mut *self.0.lock();
        if let Some(last) = versions.get(&group) {
            if changes.get(last).is_some_and(|(_, known)| *known == status) {
                return;
            }
            changes.remove(last);
        }
        *version += 1;
        versions.insert(group, *version);
        changes.insert(*version, (group, status));
    }
}

/// The node's side of the board.
#[derive(Default)]
pub struct StatusWriter {
    board: StatusBoard,
    /// The groups that events have named since the last refresh.
    named: Set<GroupId>,
    compare_all_at: Nanos,
}

impl StatusWriter {
    /// Notes the groups of an event, so that the status is never older than the event.
    pub fn note(&mut self, event: &Event) {
        match event {
            Event::BecameLeader { gid, .. }
            | Event::LostLeadership { gid, .. }
            | Event::MembersChanged { gid, .. }
            | Event::MemberTooFarBehind { gid, .. } => _ = self.named.insert(*gid),
            Event::ElectionDue(groups) | Event::LeaderLost(groups) => self.named.extend(groups),
            Event::SupportWithdrawn(_) | Event::NetworkChanged(_) => self.compare_all_at = 0,
        }
    }

    /// Notes groups whose replicas were created, dropped, emptied or installed.
    pub fn note_replaced(&mut self, groups: &[GroupId]) {
        self.named.extend(groups);
    }
}

impl NodeCore {
    /// Brings the status of all groups up to date.
    pub fn status(&mut self) -> StatusBoard {
        let (writer, now) = (&mut self.status, self.clock.monotonic_ns());
        let mut groups = std::mem::take(&mut writer.named);
        groups.extend(self.replication.take_changed());
        if now >= writer.compare_all_at {
            writer.compare_all_at = now + COMPARE_ALL_NS;
            groups.extend(self.replication.groups());
        }
        for group in groups {
            let status = self.replication.status(group);
            writer
                .board
                .set(group, status.as_ref().map(control::encode_status).unwrap_or_default());
        }
        writer.board.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_gets_only_the_groups_that_have_changed() {
        let board = StatusBoard::default();
        let since = |version| minicbor::decode::<(u64, Vec<u8>, Vec<u64>)>(&board.since(version));
        for round in [1, 1, 2] {
            for group in 0..1_024 {
                board.set(GroupId(group), vec![if group == 7 { round } else { 1 }]);
            }
        }
        board.set(GroupId(9), Vec::new());
        assert_eq!(since(1_024).unwrap(), (1_026, vec![2], vec![9]));
        assert_eq!(since(1_026).unwrap(), (1_026, vec![], vec![]));
        assert_eq!(since(0).unwrap().1.len(), 1_023);
    }
}
