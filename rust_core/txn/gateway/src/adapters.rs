//! Adapts `Replication` to the traits that gateways use.

use phantom_base::{GroupId, LogIndex, Nanos, NodeId, Set, Term, Timestamp};
use phantom_groups::features::FEATURES;
use phantom_groups::frame::Section;
use phantom_groups::{Replication, Routes};

use crate::cluster::Cluster;
use crate::gateway::{self, SILENCE_NS};

impl gateway::Leaders for Replication {
    fn leader(&self, group: GroupId) -> NodeId {
        self.route(group).0
    }

    fn voters(&self, group: GroupId) -> Vec<NodeId> {
        self.routes()
            .of(group)
            .map_or_else(|| Self::voters(self, group), |route| route.voters.clone())
    }

    fn unreachable(&self) -> Vec<String> {
        let is_silent =
            |node: &NodeId| *node != self.node() && !Self::hears(self, *node, SILENCE_NS);
        self.nodes().filter(is_silent).map(|node| self.name_of(node).to_owned()).collect()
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
        let shards = known
            .into_iter()
            .filter(|group| *group > GroupId::ROWS && is_reached(self.route(*group).0));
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

impl crate::gateway::Links for Replication {
    fn send(&mut self, peer: NodeId, section: Section, part: Vec<u8>, is_lazy: bool) -> bool {
        self.send_part(peer, section, part, is_lazy).is_ok()
    }

    fn queued_bytes(&self, peer: NodeId) -> usize {
        self.queued_part_bytes(peer)
    }
}
