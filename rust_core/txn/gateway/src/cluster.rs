//! A front's view of its node and the cluster.
//!
//! The front on the core's thread asks `Replication`. A session thread has a `ClusterView`, which
//! may be out of date: that costs a retry, as a stale route does. Only the clock and the progress of
//! replicas must be current, so the view shares those with the core.

use phantom_base::sync::Arc;
use phantom_base::{Clock, GroupId, LogIndex, Map, Nanos, NodeId, Term, Timestamp};
use phantom_groups::{Replication, Routes, SharedClock, SharedMark};
use phantom_leader::ReadClock;

use crate::gateway::Leaders;

/// The facts that work across groups needs, besides those of `Leaders`.
pub trait Cluster: Leaders {
    /// This node.
    fn node(&self) -> NodeId;
    /// All members, including this node.
    fn nodes(&self) -> Vec<NodeId>;
    /// The routes that leaders have announced.
    fn routes(&self) -> &Routes;
    /// The voters of the catalog's group, according to the local replica.
    fn catalog_voters(&self) -> Vec<NodeId>;
    /// The last index that this node has applied of a group.
    fn applied_index(&self, group: GroupId) -> LogIndex;
    /// Whether the clock has passed all timestamps that this node issued before it started.
    fn is_settled(&self) -> bool;
    /// The clock now, at or above all timestamps that this node has seen.
    fn clock_now(&mut self) -> Timestamp;
    /// The agreed wall time in Unix milliseconds, given the cluster's time. Keys expire by it.
    fn wall_ms(&self, cluster_time: Timestamp) -> u64;
    /// Issues a timestamp; `None` until the clock's bound is durable.
    fn tick(&mut self) -> Option<Timestamp>;
}

/// A copy of the core's knowledge. Cheap to clone.
#[derive(Clone)]
pub struct ClusterView(Arc<Copied>);

struct Copied {
    node: NodeId,
    groups: Map<GroupId, GroupView>,
    peers: Map<NodeId, PeerView>,
    routes: Routes,
    catalog_voters: Vec<NodeId>,
    led_groups: Vec<GroupId>,
    unreachable: Vec<String>,
    common_features: u64,
    catalog_leader_features: u64,
    has_shards: bool,
    is_installing_catalog: bool,
    /// The node is the primary while its clock is below this.
    primary_until: Timestamp,
    hlc: Arc<SharedClock>,
    clock: Arc<dyn Clock>,
}

struct GroupView {
    leader: NodeId,
    term: Term,
    voters: Vec<NodeId>,
    mark: Option<Arc<SharedMark>>,
}

struct PeerView {
    is_connected: bool,
    /// Measured when the copy was taken, so that an old copy makes no peer seem silent.
    silence_ns: Option<Nanos>,
}

impl ClusterView {
    /// Copies the present state.
    pub fn of(replication: &mut Replication, clock: &Arc<dyn Clock>) -> Self {
        // Include the groups that have no local replica.
        let known: Vec<GroupId> =
            replication.groups().chain(replication.routes().shards()).collect();
        let mut groups = Map::new();
        for group in known.into_iter().chain([GroupId::SYSTEM, GroupId::ROWS]) {
            groups.entry(group).or_insert_with(|| {
                let ((leader, term), mark) =
                    (replication.route(group), replication.shared_mark(group));
                GroupView { leader, term, voters: Leaders::voters(replication, group), mark }
            });
        }

        let peer = |node| {
            let (is_connected, silence_ns) =
                (replication.is_connected(node), replication.silence_ns(node));
            (node, PeerView { is_connected, silence_ns })
        };
        let peers = replication.nodes().map(peer).collect();

        // The primary is the node that holds the system group's lease.
        let is_primary = replication.leased_timestamp(GroupId::SYSTEM).is_some();
        let primary_until =
            if is_primary { replication.leased_until(GroupId::SYSTEM) } else { Timestamp::MIN };

        Self(Arc::new(Copied {
            node: replication.node(),
            groups,
            peers,
            routes: replication.routes().clone(),
            catalog_voters: replication.voters(GroupId::ROWS),
            led_groups: replication.led_groups(),
            unreachable: replication.unreachable(),
            common_features: replication.common_features(),
            catalog_leader_features: replication.catalog_leader_features(),
            has_shards: replication.has_shards(),
            is_installing_catalog: replication.is_installing_catalog(),
            primary_until,
            hlc: replication.shared_clock(),
            clock: Arc::clone(clock),
        }))
    }

    /// Whether the node's replica of the catalog is being replaced by a snapshot.
    pub fn is_installing_catalog(&self) -> bool {
        self.0.is_installing_catalog
    }

    /// Whether this node lacks the system group's lease, as of the clock's last reading.
    #[inline]
    pub fn is_standby(&self) -> bool {
        self.hlc() >= self.0.primary_until
    }

    fn mark(&self, group: GroupId) -> Option<&SharedMark> {
        self.0.groups.get(&group)?.mark.as_deref()
    }
}

impl Leaders for ClusterView {
    fn leader(&self, group: GroupId) -> NodeId {
        self.0.groups.get(&group).map_or(NodeId::NONE, |status| status.leader)
    }

    fn term(&self, group: GroupId) -> Term {
        self.0.groups.get(&group).map_or(Term(0), |status| status.term)
    }

    fn is_connected(&self, peer: NodeId) -> bool {
        self.0.peers.get(&peer).is_some_and(|status| status.is_connected)
    }

    fn hears(&self, peer: NodeId, patience: Nanos) -> bool {
        self.0
            .peers
            .get(&peer)
            .and_then(|status| status.silence_ns)
            .is_some_and(|silence_ns| silence_ns < patience)
    }

    fn hlc(&self) -> Timestamp {
        self.0.hlc.last()
    }

    fn common_features(&self) -> u64 {
        self.0.common_features
    }

    fn catalog_leader_features(&self) -> u64 {
        self.0.catalog_leader_features
    }

    fn position(&self) -> (u64, Timestamp) {
        let marks = self.0.groups.values().filter_map(|status| status.mark.as_deref());
        let add = |all: (u64, Timestamp), (bytes, newest)| (all.0 + bytes, all.1.max(newest));
        marks.map(SharedMark::position).fold((0, Timestamp::MIN), add)
    }

    fn voters(&self, group: GroupId) -> Vec<NodeId> {
        self.0.groups.get(&group).map_or_default(|status| status.voters.clone())
    }

    fn unreachable(&self) -> Vec<String> {
        self.0.unreachable.clone()
    }

    fn is_readable(&self, group: GroupId) -> bool {
        self.mark(group).is_some_and(SharedMark::is_served)
    }

    fn has_shards(&self) -> bool {
        self.0.has_shards
    }

    fn led_groups(&self) -> Vec<GroupId> {
        self.0.led_groups.clone()
    }
}

impl ReadClock for ClusterView {
    fn last(&self) -> Timestamp {
        self.0.hlc.last()
    }

    fn present(&self) -> Option<Timestamp> {
        self.0.hlc.present(self.0.clock.monotonic_ns())
    }

    fn wall_ms(&self, cluster_time: Timestamp) -> u64 {
        Cluster::wall_ms(self, cluster_time)
    }
}

impl Cluster for ClusterView {
    fn node(&self) -> NodeId {
        self.0.node
    }

    fn nodes(&self) -> Vec<NodeId> {
        self.0.peers.keys().copied().collect()
    }

    fn routes(&self) -> &Routes {
        &self.0.routes
    }

    fn catalog_voters(&self) -> Vec<NodeId> {
        self.0.catalog_voters.clone()
    }

    fn applied_index(&self, group: GroupId) -> LogIndex {
        self.mark(group).map_or(LogIndex(0), SharedMark::index)
    }

    fn is_settled(&self) -> bool {
        self.0.hlc.is_settled()
    }

    fn clock_now(&mut self) -> Timestamp {
        self.0.hlc.now(self.0.clock.monotonic_ns())
    }

    fn wall_ms(&self, cluster_time: Timestamp) -> u64 {
        self.0.hlc.wall_ms(cluster_time, &*self.0.clock)
    }

    fn tick(&mut self) -> Option<Timestamp> {
        self.0.hlc.tick(self.0.clock.monotonic_ns())
    }
}
