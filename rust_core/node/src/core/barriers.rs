//! Read barriers that the node core requests itself, rather than a group's leader.
//!
//! The control plane uses them for up-to-date reads, and sessions for an up-to-date catalog. While
//! a group has no leader, a barrier is retried until its deadline. `next_ended` returns each
//! outcome with its purpose, and the caller acts on it.

use std::collections::VecDeque;

use phantom_base::{Error, GroupId, Map, Nanos};
use phantom_raft::{BarrierAnswer, BarrierOutcome};
use phantom_replication::{Refused, Replication};
use phantom_txn::gateway::LEADER_WAIT_NS;
use phantom_txn::leader::RequestId;

use crate::session::CatalogWait;

/// Tokens of these barriers begin here; requests have theirs below.
const FIRST: u64 = 1 << 61;
/// The retry interval of a barrier while its group has no leader.
pub const ASK_AGAIN_NS: Nanos = 20_000_000;

/// The reason for a barrier.
pub enum Purpose {
    /// The control plane, which knows it by this token.
    Control(u64),
    /// Sessions that need the newest catalog.
    Catalog(CatalogWait),
    /// A request at a group that this node leads, which was bound to a newer catalog.
    Request(GroupId, RequestId),
    /// A read of the group's local replica, which must be up to date as of this time.
    Replica(GroupId, RequestId, Nanos),
    /// A search of the local replica, by its token, and its group.
    Search(u64, GroupId),
    /// Garbage collection, which must know all retention holds.
    Holds,
}

struct Barrier {
    group: GroupId,
    give_up: Nanos,
    purpose: Purpose,
}

/// The node's own barriers.
pub struct OwnBarriers {
    open: Map<u64, Barrier>,
    next: u64,
    /// Barriers to request again, because their group had no leader.
    again: Vec<u64>,
    ended: VecDeque<(Purpose, Result<(), Error>)>,
}

impl OwnBarriers {
    pub fn new() -> Self {
        Self { open: Map::new(), next: FIRST, again: Vec::new(), ended: VecDeque::new() }
    }

    /// Whether a barrier with that token was asked for here.
    pub fn owns(token: u64) -> bool {
        (FIRST..FIRST << 1).contains(&token)
    }

    /// Asks for a barrier in a group.
    pub fn ask(
        &mut self,
        replication: &mut Replication,
        group: GroupId,
        now: Nanos,
        purpose: Purpose,
    ) {
        let token = self.next;
        self.next += 1;
        self.open.insert(token, Barrier { group, give_up: now + LEADER_WAIT_NS, purpose });
        self.put(replication, token);
    }

    fn put(&mut self, replication: &mut Replication, token: u64) {
        let Some(barrier) = self.open.get(&token) else { return };
        match replication.barrier(barrier.group, token) {
            Ok(None) => {}
            Ok(Some(_)) => self.end(token, Ok(())),
            Err(
                Refused::Starting
                | Refused::Raft(
                    phantom_raft::Refused::NotLeader { .. } | phantom_raft::Refused::Busy,
                ),
            ) => self.again.push(token),
            Err(refused) => {
                let error = Error::new(refused.sqlstate(), refused.to_string());
                self.end(token, Err(error));
            }
        }
    }

    /// Retries the barriers that found no leader, or fails them after their deadline.
    pub fn ask_again(&mut self, replication: &mut Replication, now: Nanos) {
        for token in std::mem::take(&mut self.again) {
            let Some(barrier) = self.open.get(&token) else { continue };
            if now >= barrier.give_up {
                let error = phantom_txn::gateway::no_leader(barrier.group, false, replication);
                self.end(token, Err(error));
            } else {
                self.put(replication, token);
            }
        }
    }

    /// Whether any barrier awaits a retry.
    pub fn has_waiting(&self) -> bool {
        !self.again.is_empty()
    }

    /// Takes a group's answer.
    pub fn answered(&mut self, answer: &BarrierAnswer) {
        match answer.outcome {
            BarrierOutcome::Open { .. } => self.end(answer.token, Ok(())),
            BarrierOutcome::Refused(_) => self.again.push(answer.token),
        }
    }

    fn end(&mut self, token: u64, result: Result<(), Error>) {
        let Some(barrier) = self.open.remove(&token) else { return };
        self.ended.push_back((barrier.purpose, result));
    }

    /// Takes the purpose and outcome of the next finished barrier.
    pub fn next_ended(&mut self) -> Option<(Purpose, Result<(), Error>)> {
        self.ended.pop_front()
    }
}
