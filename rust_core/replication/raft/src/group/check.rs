//! The invariants of a replica, which hold between any two calls.

use phantom_base::LogIndex;

use super::{Group, Role};
use crate::progress::ProgressState;

impl Group {
    /// Describes each broken invariant; empty if all hold.
    pub fn check(&self) -> Vec<String> {
        let mut broken = Vec::new();
        let mut must = |holds: bool, rule: &str| {
            if !holds {
                broken.push(format!("{} on {}: {rule}: {self:?}", self.gid, self.me.node));
            }
        };

        // Invariants of the log.
        let last = self.log.last_position();
        must(self.commit <= last.index, "committed entries are in the log");
        must(self.delivered <= self.commit, "only committed entries are delivered");
        must(self.applied <= self.delivered, "only delivered entries are applied");
        must(self.delivered <= self.log.durable(), "only durable entries are delivered");
        must(last.term <= self.term, "no entry has a future term");
        must(self.log.first().previous() <= self.applied, "only applied entries are released");

        // Invariants of the role.
        match &self.role {
            Role::Leader(leader) => {
                must(self.leader == Some(self.me.replica), "a leader records itself as leader");
                must(self.vote == Some(self.me.replica), "a leader voted for itself");
                must(last.term == self.term, "a leader has an entry of its term");
                must(self.members().has_vote(self.me.replica), "a leader is a voter");
                must(!self.is_installing, "a leader installs no snapshot");
                let ahead = |index: LogIndex| index > last.index;
                for follower in &leader.followers {
                    must(!ahead(follower.matched), "the match index is within the log");
                    must(
                        follower.next > follower.matched,
                        "the next index is above the match index",
                    );
                    if let ProgressState::Replicate(window) = &follower.state {
                        let sent = window.last();
                        must(
                            sent.is_none_or(|i| i < follower.next),
                            "entries in flight precede next",
                        );
                    }
                }
            }
            Role::Candidate(_) => {
                must(self.vote == Some(self.me.replica), "a candidate voted for itself");
                must(self.leader.is_none(), "a candidate knows no leader of its term");
            }
            Role::PreCandidate(_) => must(self.leader.is_none(), "a pre-candidate has no leader"),
            Role::Follower => {
                must(self.leader != Some(self.me.replica), "a follower does not lead");
            }
        }
        broken
    }
}
