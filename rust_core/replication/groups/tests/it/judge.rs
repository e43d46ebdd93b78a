//! The checker of invariants across all nodes.

use std::sync::Arc;

use phantom_base::sync::Mutex;
use phantom_base::{GroupId, LogIndex, Map, NodeId, Set, Term, Timestamp};
use phantom_groups::{Applied, Mark, Observer};
use phantom_raft::{BarrierAnswer, BarrierOutcome, Done, Event, Outcome};

/// A proposal that was accepted somewhere.
#[derive(Clone, Copy, Debug)]
struct Proposed {
    gid: GroupId,
    index: LogIndex,
    timestamp: Timestamp,
}

/// The latest write that had been acknowledged when a barrier was requested.
#[derive(Clone, Copy, Debug, Default)]
struct Acknowledged {
    index: LogIndex,
    timestamp: Timestamp,
}

#[derive(Default)]
pub struct Judge {
    /// The tokens of pieces, which no observer sees.
    pub pieces: Set<u64>,
    leaders: Map<(GroupId, Term), NodeId>,
    /// The term and token of each batch entry that any node has applied.
    applied: Map<(GroupId, LogIndex), (Term, u64)>,
    hashes: Map<(GroupId, LogIndex), u64>,
    proposed: Map<u64, Proposed>,
    acknowledged: Map<GroupId, Acknowledged>,
    barriers: Map<u64, Acknowledged>,
    /// Tokens of writes that must be readable at the end, by group.
    pub kept: Map<GroupId, Set<u64>>,
    /// Tokens of writes that must not be.
    pub lost: Map<GroupId, Set<u64>>,
    pub barriers_opened: u64,
    pub elections: u64,
    /// The first and the last timestamp that was read by lease in each term.
    leases: Map<(GroupId, Term), (Timestamp, Timestamp)>,
    pub lease_reads: u64,
}

/// The token that a batch carries in its transaction id.
pub fn token_of(txn: [u8; 16]) -> u64 {
    u64::from_le_bytes(txn[..8].try_into().unwrap())
}

/// Reports the batches that a node applies to the checker.
pub struct Witness(pub Arc<Mutex<Judge>>);

impl Observer for Witness {
    fn applied(&mut self, batch: &Applied<'_>) {
        let seen = (batch.term, token_of(batch.batch.txn));
        let mut judge = self.0.lock();
        let known = *judge.applied.entry((batch.gid, batch.index)).or_insert(seen);
        assert_eq!(known, seen, "{} {} differs between nodes", batch.gid, batch.index);
    }
}

impl Judge {
    pub fn propose(&mut self, token: u64, gid: GroupId, index: LogIndex, timestamp: Timestamp) {
        self.proposed.insert(token, Proposed { gid, index, timestamp });
    }

    /// Whether a write has no answer yet.
    pub fn awaits(&self, token: u64) -> bool {
        self.proposed.contains_key(&token)
    }

    pub fn ask(&mut self, token: u64, gid: GroupId) {
        self.barriers.insert(token, self.acknowledged.get(&gid).copied().unwrap_or_default());
    }

    pub fn event(&mut self, node: NodeId, event: &Event) {
        if let Event::BecameLeader { gid, term } = event {
            self.elections += 1;
            let leader = *self.leaders.entry((*gid, *term)).or_insert(node);
            assert_eq!(leader, node, "{gid}: two leaders in {term}");
        }
    }

    pub fn done(&mut self, done: &Done) {
        let proposed = self.proposed.remove(&done.token).expect("answered once");
        assert_eq!((proposed.gid, proposed.index), (done.gid, done.index));
        let Proposed { gid, index, timestamp } = proposed;
        match done.outcome {
            _ if self.pieces.remove(&done.token) => {}
            Outcome::Committed => {
                let (_, token) = self.applied[&(gid, index)];
                assert_eq!(token, done.token, "{gid} {index}: another entry was acknowledged");
                self.kept.entry(gid).or_default().insert(token);
                let newest = self.acknowledged.entry(gid).or_default();
                newest.index = newest.index.max(index);
                newest.timestamp = newest.timestamp.max(timestamp);
            }
            Outcome::Superseded => {
                self.lost.entry(gid).or_default().insert(done.token);
            }
            Outcome::Unknown => {}
        }
    }

    pub fn barrier(&mut self, answer: &BarrierAnswer) {
        let asked = self.barriers.remove(&answer.token).expect("answered once");
        if let BarrierOutcome::Open { applied, timestamp, .. } = answer.outcome {
            self.barriers_opened += 1;
            assert!(
                applied >= asked.index,
                "{}: stale barrier: {applied} applied, {} acknowledged",
                answer.gid,
                asked.index
            );
            assert!(
                timestamp > asked.timestamp,
                "{}: a barrier covers {timestamp:?}, {:?} was acknowledged",
                answer.gid,
                asked.timestamp
            );
        }
    }

    /// Checks that a group's leases are disjoint: no other term served a lease read at this
    /// timestamp.
    pub fn lease(&mut self, gid: GroupId, outcome: BarrierOutcome) {
        let BarrierOutcome::Open { timestamp, term, .. } = outcome else { panic!("{outcome:?}") };
        self.lease_reads += 1;
        let span = self.leases.entry((gid, term)).or_insert((timestamp, timestamp));
        *span = (span.0.min(timestamp), span.1.max(timestamp));
        for ((group, other), (first, last)) in &self.leases {
            let is_before = *other < term && *last < timestamp;
            let is_after = *other > term && timestamp < *first;
            let has_uncorrelated_from = *group != gid || *other == term || is_before || is_after;
            assert!(
                has_uncorrelated_from,
                "{gid}: {timestamp:?} in {term}, {first:?} to {last:?} in {other}"
            );
        }
    }

    pub fn mark(&mut self, node: NodeId, gid: GroupId, mark: Mark) {
        let known = *self.hashes.entry((gid, mark.index)).or_insert(mark.hash);
        assert_eq!(known, mark.hash, "{gid} on {node}: divergence at {}", mark.index);
    }

    /// Forgets the pending requests of a crashed node.
    pub fn forget(&mut self, tokens: &Set<u64>) {
        self.proposed.retain(|token, _| !tokens.contains(token));
        self.barriers.retain(|token, _| !tokens.contains(token));
    }
}
