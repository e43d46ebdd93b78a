//! The status of this node's replicas, for readers on other threads.
//!
//! A refresh copies only the groups that have handled an input, and a reader encodes only those that have
//! changed since it last looked. So neither pays for idle shards. Some fields change by time alone, such as
//! whether a member is heard, so all groups are compared twice a second.

use phantom_base::cbor::named;
use phantom_base::sync::{Arc, Mutex};
use phantom_base::{GroupId, Map, Nanos, Set, Timestamp};
use phantom_groups::Status;
use phantom_raft::Event;

use super::NodeCore;
use crate::control::GroupStatus;

const COMPARE_ALL_NS: Nanos = 500_000_000;

/// The newest value of each group, in the order of their changes.
#[derive(Debug)]
struct Entries<T> {
    /// The number of changes so far.
    version: u64,
    /// The version of each group's last change.
    versions: Map<GroupId, u64>,
    /// Each group by that version. It has no value once its replica is dropped.
    changes: Map<u64, (GroupId, Option<Arc<T>>)>,
}

impl<T> Default for Entries<T> {
    fn default() -> Self {
        Self { version: 0, versions: Map::new(), changes: Map::new() }
    }
}

impl<T: PartialEq> Entries<T> {
    /// The newest version, with the values that have changed and the groups that were dropped after another.
    fn since(&self, version: u64) -> (u64, Vec<Arc<T>>, Vec<u64>) {
        let (mut changed, mut dropped) = (Vec::new(), Vec::new());
        for (_, (group, value)) in self.changes.range(version.saturating_add(1)..) {
            match value {
                Some(value) => changed.push(Arc::clone(value)),
                None => dropped.push(group.0),
            }
        }
        (self.version, changed, dropped)
    }

    fn set(&mut self, group: GroupId, value: Option<T>) {
        if let Some(last) = self.versions.get(&group) {
            if self.changes.get(last).is_some_and(|(_, known)| known.as_deref() == value.as_ref()) {
                return;
            }
            self.changes.remove(last);
        }
        self.version += 1;
        self.versions.insert(group, self.version);
        self.changes.insert(self.version, (group, value.map(Arc::new)));
    }
}

/// The newest status of each group. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct StatusBoard(Arc<Mutex<Entries<Status>>>);

impl StatusBoard {
    /// Writes [version, [status..], [dropped group..]] for the groups that have changed after a version.
    pub fn since(&self, version: u64) -> Vec<u8> {
        let (version, changed, dropped) = self.0.lock().since(version);
        let changed: Vec<_> = changed.iter().map(|status| GroupStatus::of(status)).collect();
        named::encode(&(version, changed, dropped))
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

/// Readers do not get the lease, which every heartbeat extends. It would make each idle group count as changed.
fn without_lease(mut status: Status) -> Status {
    status.group.lease_expiry = Timestamp::MIN;
    status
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
            let status = self.replication.status(group).map(without_lease);
            writer.board.0.lock().set(group, status);
        }
        writer.board.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_gets_only_the_groups_that_have_changed() {
        let mut entries = Entries::default();
        for round in [1, 1, 2] {
            for group in 0..1_024 {
                entries.set(GroupId(group), Some(if group == 7 { round } else { 1 }));
            }
        }
        entries.set(GroupId(9), None);
        assert_eq!(entries.since(1_024), (1_026, vec![Arc::new(2)], vec![9]));
        assert_eq!(entries.since(1_026), (1_026, vec![], vec![]));
        assert_eq!(entries.since(0).1.len(), 1_023);
    }
}
