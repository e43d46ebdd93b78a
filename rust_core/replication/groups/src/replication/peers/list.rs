//! The core's copy of the list of nodes, which decides which peers this node may link to.
//!
//! The control plane owns the list (`phantomdb/control/cluster/nodes.py`), and passes on each
//! committed version. The newest one is kept in a slot of the log. A directory without that slot
//! has never seen a change, so its formation is the list.

use minicbor::{Decode, Encode};
use phantom_base::cbor::{self, field};
use phantom_base::{GroupId, NodeId};
use phantom_log::{Log, Record};

use crate::frame::Route;
use crate::link::Link;
use crate::replication::Replication;
use crate::replication::clock::{VoterList, Voters};
use crate::replication::error::{Error, Result};
use crate::replication::formation::{Formation, mark_membership, node_slot};

/// A node that has not been removed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Peer {
    /// Its id.
    #[n(0)]
    pub node: NodeId,
    /// Its name, for messages.
    #[n(1)]
    pub name: String,
    /// The features that it is known to have, even if it was never linked to this node.
    #[n(2)]
    pub features: u64,
}

cbor::record!(Peer, 3);

/// One version of the list of nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Peers {
    /// Later lists have greater versions. The founding list has 0.
    #[n(0)]
    pub version: u64,
    /// All nodes, including this one unless it was removed.
    #[cbor(n(1), with = "field")]
    pub nodes: Vec<Peer>,
    /// The whole list as the control plane encodes it; empty for a list that is not stored.
    #[cbor(n(2), with = "field")]
    pub record: Vec<u8>,
}

cbor::record!(Peers, 3..);

impl Peers {
    /// Decodes a list.
    pub fn decode(bytes: &[u8]) -> cbor::Read<Self> {
        cbor::decode(bytes)
    }

    /// Reads the stored list, or derives the founding list from the formation.
    pub(in crate::replication) fn read(log: &Log, formation: &Formation) -> Result<Self> {
        if let Some(bytes) = log.node_state(node_slot::PEERS) {
            return Self::decode(&bytes).map_err(|_| Error::Damaged("the list of nodes".into()));
        }
        let members = formation.members.iter();
        let nodes = members.map(|member| Peer {
            node: member.node,
            name: member.name.clone(),
            features: 0,
        });
        Ok(Self { nodes: nodes.collect(), ..Self::default() })
    }

    fn has(&self, node: NodeId) -> bool {
        self.nodes.iter().any(|peer| peer.node == node)
    }
}

impl Replication {
    /// The current list of nodes.
    pub fn peers(&self) -> &Peers {
        &self.peers
    }

    /// The nodes that have not been removed, including this one.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + use<'_> {
        self.peers.nodes.iter().map(|peer| peer.node)
    }

    /// A node's name; `?` for one that was removed.
    pub fn name_of(&self, node: NodeId) -> &str {
        self.peers.nodes.iter().find(|peer| peer.node == node).map_or("?", |peer| &peer.name)
    }

    /// Adopts a list unless it is no newer than the current one; it becomes durable with the next
    /// sync. Nodes that it lacks are disconnected, and cannot be linked again.
    ///
    /// # Errors
    /// A fatal error of the log.
    pub fn set_peers(&mut self, peers: Peers) -> Result<()> {
        if peers.version <= self.peers.version {
            return Ok(());
        }
        mark_membership(&self.log, &self.formation)?;
        self.log.push(&[Record::Node { slot: node_slot::PEERS, bytes: &cbor::encode(&peers) }])?;
        let gone: Vec<_> = self.links.keys().copied().filter(|it| !peers.has(*it)).collect();
        for peer in gone {
            self.disconnected(peer);
            self.links.remove(&peer);
            self.features.remove(&peer);
            self.node_clock.peers().forget(peer);
        }
        self.peers = peers;
        self.add_links();
        self.follow_voters();
        Ok(())
    }

    /// Makes a link, not yet connected, for each listed node that has none.
    pub(in crate::replication) fn add_links(&mut self) {
        let (cluster, from) = (self.formation.frame_cluster(), self.formation.node);
        for to in self.peers.nodes.iter().map(|peer| peer.node).filter(|node| *node != from) {
            let route = Route { cluster, from, to, incarnation: self.incarnation };
            self.links.entry(to).or_insert_with(|| {
                Link::new(route, self.queue_bytes_max, self.small_part_bytes_max)
            });
        }
    }

    /// Tells the clock which nodes form its majorities: the voters of the system group.
    ///
    /// A voter may be missing from the list of nodes. If this node's own log names that voter, it was
    /// removed, and does not count. If a peer's newer log names it, it has just joined, and counts as silent.
    /// The voters of a newer log are used only once this node can link to most of them.
    pub(in crate::replication) fn follow_voters(&mut self) {
        let local_voters = self.own_voters();
        let listed_nodes = |nodes: &[NodeId]| -> Vec<NodeId> {
            nodes.iter().copied().filter(|node| self.peers.has(*node)).collect()
        };
        let now = self.clock.monotonic_ns();
        let reported = self.node_clock.reported_voters().newer_than(local_voters.as_ref(), now);
        let voters = match reported {
            Some(list) if 2 * listed_nodes(&list.nodes).len() > list.nodes.len() => {
                list.nodes.clone()
            }
            _ => local_voters.map_or_default(|list| listed_nodes(&list.nodes)),
        };
        self.node_clock.peers().set_voters(Voters::of(self.formation.node, voters.into_iter()));
    }

    /// The voters in this node's replica of the system group, if it has one.
    pub(super) fn own_voters(&self) -> Option<VoterList> {
        let last = self.machine.last_position(GroupId::SYSTEM)?;
        Some(VoterList { last, nodes: self.voters(GroupId::SYSTEM) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_round_trips_and_truncated_bytes_are_refused() {
        let peer = |n| Peer { node: NodeId(n), name: format!("n{n}"), features: 7 };
        let peers = Peers { version: 3, nodes: vec![peer(1), peer(40)], record: vec![1, 2] };
        let bytes = cbor::encode(&peers);
        assert_eq!(Peers::decode(&bytes).unwrap(), peers);
        assert!((0..bytes.len()).all(|cut| Peers::decode(&bytes[..cut]).is_err()));
    }

    #[test]
    fn a_list_of_nodes_keeps_its_bytes() {
        let nodes = vec![Peer { node: NodeId(2), name: "a".into(), features: 3 }];
        let peers = Peers { version: 1, nodes, record: vec![4] };
        let bytes = b"\x83\x01\x81\x83\x02\x61a\x03\x41\x04";
        assert_eq!(cbor::encode(&peers), bytes);
        assert_eq!(Peers::decode(bytes).unwrap(), peers);
    }
}
