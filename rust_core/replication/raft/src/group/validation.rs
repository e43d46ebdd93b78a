//! Validation of incoming Raft messages against local state.
//!
//! Asserts are for this node's own bugs. A peer that has a bug or has lost durable state must not
//! crash the nodes that it talks to. So every condition that `step` asserts about a message is
//! checked here first, before any state changes. The sender of an invalid message is disconnected
//! and logged. A false message that is consistent with local state is not detected.

use phantom_base::{LogIndex, ReplicaId, Term};

use super::Group;
use crate::{Body, Contradiction, Line};

impl Group {
    /// Validates a member's message. Messages of older terms pass, because their content is
    /// ignored.
    pub(super) fn validate(
        &self,
        from: ReplicaId,
        term: Term,
        body: &Body,
    ) -> Result<(), Contradiction> {
        match body {
            Body::Append { .. } | Body::TooFarBehind { .. } | Body::Round { .. } => {
                self.validate_leader(from, term)
            }
            Body::Commit { index } => {
                self.validate_leader(from, term)?;
                self.validate_held(from, term, *index)
            }
            // Only a leader uses this message, and no follower can match more than the leader's
            // log.
            Body::Accepted { matched, .. } if self.is_leader() && term == self.term => {
                self.validate_held(from, term, *matched)
            }
            _ => Ok(()),
        }
    }

    /// Validates a line of a heartbeat.
    pub(super) fn validate_line(&self, line: &Line) -> Result<(), Contradiction> {
        self.validate_leader(line.from, line.term)?;
        self.validate_held(line.from, line.term, line.commit)
    }

    /// A term has one leader.
    fn validate_leader(&self, from: ReplicaId, term: Term) -> Result<(), Contradiction> {
        match self.leader {
            Some(leader) if term == self.term && leader != from => {
                Err(Contradiction::TwoLeaders { gid: self.gid, term, leader, other: from })
            }
            _ => Ok(()),
        }
    }

    /// A message must not refer to entries beyond the end of the log.
    fn validate_held(
        &self,
        from: ReplicaId,
        term: Term,
        index: LogIndex,
    ) -> Result<(), Contradiction> {
        let last = self.log.last();
        if term >= self.term && index > last {
            return Err(Contradiction::NotHeld { gid: self.gid, from, index, last });
        }
        Ok(())
    }
}
