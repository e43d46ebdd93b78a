//! The exchange of the system group's voters, so that all clocks follow the same majority.
//!
//! A node that has missed a change of the voters would count other clocks than its peers do. It
//! could then refuse their timestamps for ever, and so never receive that change. Each clock report
//! is therefore sent with the sender's voters. A node uses those of the most up-to-date log, as
//! elections compare logs, among its own and those of the peers in recent contact.

use phantom_base::bytes::{Reader, Truncated};
use phantom_base::{LogIndex, Nanos, NodeId, Term};
use phantom_raft::Position;

use super::peers::SAMPLE_NS;

/// The voters in force in one replica of the system group: term u64, index u64, node u32 each.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoterList {
    /// The last entry of the replica's log.
    pub last: Position,
    pub nodes: Vec<NodeId>,
}

impl VoterList {
    pub fn encode(&self) -> Vec<u8> {
        let position = [self.last.term.0, self.last.index.0].into_iter().flat_map(u64::to_le_bytes);
        position.chain(self.nodes.iter().flat_map(|node| node.0.to_le_bytes())).collect()
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, Truncated> {
        let mut r = Reader::new(bytes);
        let last = Position { term: Term(r.u64()?), index: LogIndex(r.u64()?) };
        let mut nodes = Vec::new();
        while !r.is_empty() {
            nodes.push(NodeId(r.u32()?));
        }
        Ok(Self { last, nodes })
    }
}

/// The newest list that a peer has reported. It expires, because it may never be committed.
#[derive(Debug, Default)]
pub struct ReportedVoters {
    list: Option<VoterList>,
    /// In monotonic time.
    expires_at: Nanos,
}

impl ReportedVoters {
    pub fn hear(&mut self, list: VoterList, now: Nanos) {
        if self.current(now).is_none_or(|known| known.last <= list.last) {
            *self = Self { list: Some(list), expires_at: now + SAMPLE_NS };
        }
    }

    /// The reported list, if it is newer than the node's `own`.
    pub fn newer_than(&self, own: Option<&VoterList>, now: Nanos) -> Option<&VoterList> {
        self.current(now).filter(|list| own.is_none_or(|own| own.last < list.last))
    }

    fn current(&self, now: Nanos) -> Option<&VoterList> {
        self.list.as_ref().filter(|_| now < self.expires_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(term: u64, index: u64, nodes: &[u32]) -> VoterList {
        let last = Position { term: Term(term), index: LogIndex(index) };
        VoterList { last, nodes: nodes.iter().copied().map(NodeId).collect() }
    }

    #[test]
    fn the_most_up_to_date_log_names_the_voters_while_it_is_reported() {
        let (own, newest, longest) = (list(2, 5, &[1, 2]), list(3, 7, &[2]), list(2, 9, &[1]));
        let mut reported = ReportedVoters::default();

        reported.hear(newest.clone(), 0);
        reported.hear(longest.clone(), 1);

        assert_eq!(reported.newer_than(Some(&own), 1), Some(&newest));
        assert_eq!(reported.newer_than(None, 1), Some(&newest));
        assert_eq!(reported.newer_than(Some(&list(4, 6, &[1])), 1), None);
        assert_eq!(reported.newer_than(Some(&own), SAMPLE_NS), None);
        reported.hear(longest.clone(), SAMPLE_NS);
        assert_eq!(reported.newer_than(Some(&own), SAMPLE_NS), Some(&longest));
    }

    #[test]
    fn a_list_round_trips_and_truncated_bytes_are_refused() {
        let list = list(3, 1 << 40, &[1, 70_000]);
        let bytes = list.encode();
        assert_eq!(VoterList::decode(&bytes), Ok(list));
        assert!([0, 15, 17, 23].into_iter().all(|cut| VoterList::decode(&bytes[..cut]).is_err()));
    }
}
