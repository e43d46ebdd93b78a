//! Adapts `Replication` to the traits that gateways and leaders use, and translates its
//! refusals.

use phantom_base::{GroupId, LogIndex, Nanos, NodeId, Set, Term, Timestamp};
use phantom_groups::features::FEATURES;
use phantom_groups::frame::Section;
use phantom_groups::{Refused, Replication, Routes};
use phantom_lsm::WritePressure;

use crate::cluster::Cluster;
use crate::gateway::{self, SILENCE_NS};
use crate::leader::{FullDisk, NoSpace, Refusal, Replica};

impl Replica for Replication {
    fn tick(&mut self) -> Option<Timestamp> {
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

    fn observe(&mut self, stamp: Timestamp) -> bool {
        Self::observe(self, stamp)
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

impl gateway::Leaders for Replication {
    fn leader(&self, group: GroupId) -> NodeId {
        self.route(group).0
    }

    fn voters(&self, group: GroupId) -> Vec<NodeId> {
        self.routes().of(group).map_or_else(|| Self::voters(self, group), |it| it.voters.clone())
    }

    fn unreachable(&self) -> Vec<String> {
        let is_silent = |it: &NodeId| *it != self.node() && !Self::hears(self, *it, SILENCE_NS);
        self.nodes().filter(is_silent).map(|it| self.name_of(it).to_owned()).collect()
    }

    fn is_readable(&self, group: GroupId) -> bool {
        self.is_served(group)
    }

    fn term(&self, group: GroupId) -> Term {
        self.route(group).1
    }

    fn is_connected(&self, peer: NodeId) -> bool {
        Self::is_connected(self, peer)
    }

    fn hears(&self, peer: NodeId, patience: Nanos) -> bool {
        Self::hears(self, peer, patience)
    }

    fn hlc(&self) -> Timestamp {
        Self::hlc(self)
    }

    fn position(&self) -> (u64, Timestamp) {
        Self::position(self)
    }

    fn common_features(&self) -> u64 {
        Self::common_features(self)
    }

    fn catalog_leader_features(&self) -> u64 {
        let leader = gateway::Leaders::leader(self, GroupId::ROWS);
        if leader == NodeId::NONE || leader == self.node() {
            FEATURES
        } else {
            self.announced(leader)
        }
    }

    fn has_shards(&self) -> bool {
        Self::has_shards(self)
    }

    fn led_groups(&self) -> Vec<GroupId> {
        let is_reached = |leader| leader == self.node() || Self::is_connected(self, leader);
        let known: Set<GroupId> = self.groups().chain(self.routes().shards()).collect();
        let shards =
            known.into_iter().filter(|it| *it > GroupId::ROWS && is_reached(self.route(*it).0));
        std::iter::once(GroupId::ROWS).chain(shards).collect()
    }
}

impl Cluster for Replication {
    fn wall_ms(&self, cluster_time: Timestamp) -> u64 {
        Self::wall_ms(self, cluster_time)
    }

    fn node(&self) -> NodeId {
        Self::node(self)
    }

    fn nodes(&self) -> Vec<NodeId> {
        Self::nodes(self).collect()
    }

    fn routes(&self) -> &Routes {
        Self::routes(self)
    }

    fn catalog_voters(&self) -> Vec<NodeId> {
        self.voters(GroupId::ROWS)
    }

    fn applied_index(&self, group: GroupId) -> LogIndex {
        Self::applied_index(self, group)
    }

    fn is_settled(&self) -> bool {
        Self::is_settled(self)
    }

    fn clock_now(&mut self) -> Timestamp {
        Self::clock_now(self)
    }

    fn tick(&mut self) -> Option<Timestamp> {
        self.tick_hlc()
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
    NoSpace { is_leaving, own, full }
}

impl crate::gateway::Links for Replication {
    fn send(&mut self, peer: NodeId, section: Section, part: Vec<u8>, is_lazy: bool) -> bool {
        self.send_part(peer, section, part, is_lazy).is_ok()
    }

    fn queued_bytes(&self, peer: NodeId) -> usize {
        self.queued_part_bytes(peer)
    }
}
