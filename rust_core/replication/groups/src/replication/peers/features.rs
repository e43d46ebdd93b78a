//! Feature negotiation: what a release adds is used only once every member runs that release.
//!
//! Members announce their features in each handshake. The announcements are stored, so a member
//! that is down does not block features that it has already announced.
//!
//! ```text
//! features   count x (node u32 | features u64)      a slot of the node
//! ```

use phantom_base::bytes::{Reader, Truncated};
use phantom_base::{Map, NodeId};
use phantom_log::{Log, Record};

use crate::features::FEATURES;
use crate::replication::Replication;
use crate::replication::error::{Error, Refused, Result};
use crate::replication::formation::node_slot;

/// The feature word that each member last announced.
pub type Features = Map<NodeId, u64>;

fn encode(features: &Features) -> Vec<u8> {
    let one = |(node, features): (&NodeId, &u64)| {
        [node.0.to_le_bytes().as_slice(), &features.to_le_bytes()].concat()
    };
    features.iter().flat_map(one).collect()
}

fn decode(bytes: &[u8]) -> std::result::Result<Features, Truncated> {
    let mut r = Reader::new(bytes);
    let mut features = Features::new();
    while !r.is_empty() {
        features.insert(NodeId(r.u32()?), r.u64()?);
    }
    Ok(features)
}

/// Reads the stored announcements.
pub fn read_features(log: &Log) -> Result<Features> {
    let Some(bytes) = log.node_state(node_slot::FEATURES) else { return Ok(Features::new()) };
    decode(&bytes).map_err(|_| Error::Damaged("invalid list of the members' features".into()))
}

impl Replication {
    /// Records a member's features; they become durable with the next sync.
    pub(super) fn note_features(&mut self, peer: NodeId, features: u64) {
        if self.features.insert(peer, features) == Some(features) {
            return;
        }
        let bytes = encode(&self.features);
        // A log that rejects the record ends the node at the next poll.
        let _ = self.log.push(&[Record::Node { slot: node_slot::FEATURES, bytes: &bytes }]);
    }

    /// The features that all members have announced, to this node or in the list of nodes.
    #[inline]
    pub fn common_features(&self) -> u64 {
        let others = self.peers.nodes.iter().filter(|peer| peer.node != self.formation.node);
        others.fold(FEATURES, |all, peer| all & (peer.features | self.announced(peer.node)))
    }

    /// The features that a peer announced when it was last linked; 0 if it never was.
    pub fn announced(&self, peer: NodeId) -> u64 {
        self.features.get(&peer).copied().unwrap_or_default()
    }
}

/// Refuses a statement that `needs` features beyond those `announced` by all members.
#[inline]
pub fn require_features(needs: u64, announced: u64) -> std::result::Result<(), Refused> {
    let missing = needs & !announced;
    if missing == 0 { Ok(()) } else { Err(Refused::FeaturesNotAnnounced { missing }) }
}

#[cfg(test)]
mod tests {
    use phantom_base::release::ReleaseLevel;

    use super::*;
    use crate::features::REQUIRED_FEATURES;

    #[test]
    fn only_the_current_level_is_refused_beside_the_previous_release() {
        let current = ReleaseLevel::CURRENT.bits();
        assert_eq!(require_features(0, 0), Ok(()));
        assert_eq!(require_features(current, FEATURES), Ok(()));
        let refused = require_features(current, REQUIRED_FEATURES).expect_err("an older member");
        assert_eq!(refused.to_string(), "some members have not announced release level 2");
    }

    #[test]
    fn announced_features_round_trip_and_truncated_bytes_are_refused() {
        let features = Features::from([(NodeId(2), 3), (NodeId(3), u64::MAX)]);
        let bytes = encode(&features);
        assert_eq!(decode(&bytes), Ok(features));
        for cut in 0..bytes.len() {
            assert_eq!(decode(&bytes[..cut]).is_ok(), cut % 12 == 0, "cut at {cut}");
        }
    }
}
