//! Adapts `Replication` to the trait that leaders use, and translates its refusals.

use phantom_base::{GroupId, LogIndex, Nanos, NodeId, Timestamp};
use phantom_groups::{Refused, Replication};
use phantom_lsm::WritePressure;

use crate::leader::{FullDisk, NoSpace, Refusal, Replica};

impl Replica for Replication {
    fn next_timestamp(&mut self) -> Option<Timestamp> {
        self.tick_hlc()
    }

    fn clock_ms(&mut self) -> u64 {
        let now = self.clock_now();
        Self::wall_ms(self, now)
    }

    fn leader(&self, group: GroupId) -> NodeId {
        Self::leader(self, group)
    }

    fn now(&self) -> Nanos {
        Self::now(self)
    }

    fn observe(&mut self, timestamp: Timestamp) -> bool {
        Self::observe(self, timestamp)
    }

    fn applied(&self, group: GroupId) -> LogIndex {
        self.applied_index(group)
    }

    fn has_shards(&self) -> bool {
        Self::has_shards(self)
    }

    fn is_transferring(&self, group: GroupId) -> bool {
        Self::is_transferring(self, group)
    }

    fn write_pressure(&self, group: GroupId) -> WritePressure {
        Self::write_pressure(self, group)
    }
}

/// Translates a replication refusal into the refusal that a group's request receives.
pub fn refusal(replication: &mut Replication, group: GroupId, refused: Refused) -> Refusal {
    match refused {
        Refused::Starting
        | Refused::Raft(phantom_raft::Refused::NotLeader { .. } | phantom_raft::Refused::NoGroup) => {
            Refusal::NotLeader
        }
        Refused::Raft(phantom_raft::Refused::DiskFull) => {
            Refusal::NoSpace(no_space(replication, group))
        }
        refused => Refusal::Failed(refused.to_client_error()),
    }
}

fn no_space(replication: &mut Replication, group: GroupId) -> NoSpace {
    let is_leaving = replication.is_leaving(group);
    let (disk, node) = (replication.disk(), replication.node());
    let members = replication.status(group).into_iter().flat_map(|status| status.group.members);
    let mut full: Vec<NodeId> = members
        .filter(|member| member.short_of_space && member.node != node)
        .map(|member| member.node)
        .collect();
    let own = disk.is_short().then(|| {
        full.insert(0, node);
        let (name, free) = (replication.name_of(node).to_owned(), disk.free);
        FullDisk { name, free, total: disk.total, reserve: disk.reserve }
    });
    let full = full.into_iter().map(|node| replication.name_of(node).to_owned()).collect();
    NoSpace { is_leaving, local_disk: own, full_members: full }
}
