//! Clock rounds, which give a snapshot of all groups its timestamp.
//!
//! Every acknowledged commit has reached a majority of nodes in stamped frames. So after this
//! node has merged the clocks of a majority, read later than a statement arrived, its own clock is
//! at or above every commit that was acknowledged before that statement. This rests on every node
//! having a replica of every group.

use phantom_base::{Map, Nanos, NodeId};

/// An unanswered round is sent again after this long.
const RESEND_NS: Nanos = 20_000_000;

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

    /// Notes a peer's answer, whose stamp the clock has merged. It counts for earlier rounds too.
    pub fn note_answer(&mut self, peer: NodeId, round: u64) {
        if round <= self.sent.0 {
            let answered = self.answered.entry(peer).or_default();
            *answered = round.max(*answered);
        }
    }

    /// Whether a majority of `members`, counting this node, has answered a round.
    pub fn is_complete(&self, round: u64, members: usize) -> bool {
        let peers = self.answered.values().filter(|answered| **answered >= round).count();
        peers + 1 > members / 2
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
        assert!(rounds.is_complete(first, 3));
        assert!(!rounds.is_complete(first, 5));
        assert!(!rounds.is_complete(second, 3));
        assert_eq!((rounds.take_due(1), rounds.take_due(2)), (Some(second), None));
        assert_eq!(rounds.take_due(1 + RESEND_NS), Some(second));
    }
}
