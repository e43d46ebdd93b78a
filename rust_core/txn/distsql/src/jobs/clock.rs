//! Clock rounds, which give a snapshot of all groups its timestamp.
//!
//! Every acknowledged commit has reached a majority of its group in frames that carry the sender's clock: two
//! nodes or more, if the group has three voters. So once this node has merged the clocks of all nodes but
//! one, read later than a statement arrived, its own clock is at or above every commit acknowledged before
//! that statement. The voters of smaller groups must all answer. This needs no exact list of any group's
//! members.
//!
//! Nodes that are down cannot answer, and must not stop queries of other groups. A round without them is *partial*:
//! it covers only the groups of which a majority has answered.

use phantom_base::{Map, Nanos, NodeId};
use phantom_gateway::cluster::Cluster;

/// An unanswered round is sent again after this long.
const RESEND_NS: Nanos = 20_000_000;

/// A round does not wait for a node that has sent nothing for this long.
const SILENCE_NS: Nanos = 2_000_000_000;

/// The coverage of a finished clock round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coverage {
    /// Every acknowledged commit.
    All,
    /// The commits of groups that have a reachable majority.
    Partial,
}

/// A node, as a round sees it.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent fact")]
struct PolledNode {
    has_answered: bool,
    is_down: bool,
    is_indispensable: bool,
    votes_for_catalog: bool,
}

fn coverage(nodes: impl Iterator<Item = PolledNode> + Clone) -> Option<Coverage> {
    let missing = nodes.clone().filter(|node| !node.has_answered);
    let spare = usize::from(nodes.clone().count() >= 3);
    if missing.clone().count() <= spare && missing.clone().all(|node| !node.is_indispensable) {
        return Some(Coverage::All);
    }
    let voters = nodes.filter(|node| node.votes_for_catalog);
    let has_majority = voters.clone().filter(|node| node.has_answered).count() > voters.count() / 2;
    (has_majority && missing.clone().all(|node| node.is_down)).then_some(Coverage::Partial)
}

/// The rounds of one node. Statements that arrive together share one.
#[derive(Debug, Default)]
pub struct ClockRounds {
    /// The last round that was sent, and when.
    sent: (u64, Nanos),
    /// The last round that a statement needs.
    wanted: u64,
    /// The last round that each peer has answered.
    answered: Map<NodeId, u64>,
}

impl ClockRounds {
    /// The round that a statement must wait for: one that has not been sent yet.
    pub fn join(&mut self) -> u64 {
        self.wanted = self.sent.0 + 1;
        self.wanted
    }

    /// The round to send to all peers now, given that statements wait.
    pub fn take_due(&mut self, now: Nanos) -> Option<u64> {
        let is_due = self.wanted > self.sent.0 || now >= self.resend_at();
        is_due.then(|| {
            self.sent = (self.wanted, now);
            self.wanted
        })
    }

    /// When the last round is sent again.
    pub fn resend_at(&self) -> Nanos {
        self.sent.1 + RESEND_NS
    }

    /// Notes a peer's answer, whose timestamp the clock has merged. The answer counts for earlier rounds too.
    pub fn note_answer(&mut self, peer: NodeId, round: u64) {
        if round <= self.sent.0 {
            let answered = self.answered.entry(peer).or_default();
            *answered = round.max(*answered);
        }
    }

    fn has_answered(&self, peer: NodeId, round: u64) -> bool {
        self.answered.get(&peer).is_some_and(|answered| *answered >= round)
    }

    /// The coverage of a round; `None` while it must wait for more answers.
    pub fn coverage(&self, round: u64, cluster: &dyn Cluster) -> Option<Coverage> {
        let (routes, catalog) = (cluster.routes(), cluster.catalog_voters());
        // A voter may have joined so recently that this node's list lacks it.
        let mut nodes = routes.voters().clone();
        nodes.extend(cluster.nodes());
        coverage(nodes.iter().map(|&node| PolledNode {
            has_answered: node == cluster.node() || self.has_answered(node, round),
            is_down: !cluster.is_connected(node) || !cluster.hears(node, SILENCE_NS),
            is_indispensable: routes.is_indispensable(node),
            votes_for_catalog: catalog.contains(&node),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_statement_does_not_use_a_round_that_was_sent_before_it_arrived() {
        let mut rounds = ClockRounds::default();
        let first = rounds.join();
        assert_eq!(rounds.take_due(0), Some(first));
        let second = rounds.join();
        rounds.note_answer(NodeId(2), first);
        assert!(rounds.has_answered(NodeId(2), first) && !rounds.has_answered(NodeId(2), second));
        assert_eq!((rounds.take_due(1), rounds.take_due(2)), (Some(second), None));
        assert_eq!(rounds.take_due(1 + RESEND_NS), Some(second));
    }

    /// One letter a node: answered, slow or down; a capital is the only voter of a shard.
    fn coverage_of(nodes: &str) -> Option<Coverage> {
        coverage(nodes.chars().enumerate().map(|(at, letter)| PolledNode {
            has_answered: letter.eq_ignore_ascii_case(&'a'),
            is_down: letter.eq_ignore_ascii_case(&'d'),
            is_indispensable: letter.is_uppercase(),
            votes_for_catalog: at < 3,
        }))
    }

    #[test]
    fn a_round_does_without_one_node_unless_that_alone_holds_a_shard() {
        for nodes in ["a", "aas", "aad", "aaaas", "aaAAd"] {
            assert_eq!(coverage_of(nodes), Some(Coverage::All), "{nodes}");
        }
        for nodes in ["as", "ass", "aaass", "aaads", "aaS"] {
            assert_eq!(coverage_of(nodes), None, "{nodes}");
        }
    }

    #[test]
    fn a_round_without_nodes_that_are_down_is_partial_and_needs_a_majority() {
        assert_eq!([coverage_of("aaadd"), coverage_of("aaD")], [Some(Coverage::Partial); 2]);
        assert_eq!([coverage_of("add"), coverage_of("addaa")], [None; 2]);
    }
}
