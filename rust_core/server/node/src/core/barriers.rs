//! Read barriers that the node core requests itself, rather than a group's leader.
//!
//! The control plane uses them for up-to-date reads, and sessions for an up-to-date catalog. While
//! a group has no leader, a barrier is retried until its deadline. `next_ended` returns each
//! outcome with its purpose, and the caller acts on it.

use std::collections::VecDeque;

use phantom_base::{Error, GroupId, Map, Nanos, sqlstate};
use phantom_gateway::LEADER_WAIT_NS;
use phantom_groups::{Refused, Replication};
use phantom_mvcc::RequestId;
use phantom_raft::{BarrierAnswer, BarrierOutcome};
use phantom_session::CatalogWait;

/// Tokens of these barriers begin here; requests have theirs below.
const FIRST_TOKEN: u64 = 1 << 61;
/// The retry interval of a barrier while its group has no leader.
pub const ASK_AGAIN_NS: Nanos = 20_000_000;

/// A read that the leader can serve as well waits no longer for a replica.
const PATIENCE_NS: Nanos = 250_000_000;

/// The reason for a barrier.
pub enum BarrierPurpose {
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
    /// `None` once its reader has stopped waiting.
    purpose: Option<BarrierPurpose>,
}

/// The node's own barriers.
pub struct OwnBarriers {
    open: Map<u64, Barrier>,
    next: u64,
    /// Barriers to request again, because their group had no leader.
    again: Vec<u64>,
    /// The barriers of `ask_briefly` with their deadlines, oldest first.
    brief: VecDeque<(Nanos, u64)>,
    /// For each group, the last of those barriers that missed its deadline. The group's replica counts as
    /// lagging while that barrier is open.
    late: Map<GroupId, u64>,
    ended: VecDeque<(BarrierPurpose, Result<(), Error>)>,
}

impl OwnBarriers {
    pub fn new() -> Self {
        Self {
            open: Map::new(),
            next: FIRST_TOKEN,
            again: Vec::new(),
            brief: VecDeque::new(),
            late: Map::new(),
            ended: VecDeque::new(),
        }
    }

    /// Whether a barrier with that token was asked for here.
    pub fn owns(token: u64) -> bool {
        (FIRST_TOKEN..FIRST_TOKEN << 1).contains(&token)
    }

    /// Asks for a barrier in a group.
    pub fn ask(
        &mut self,
        replication: &mut Replication,
        group: GroupId,
        now: Nanos,
        purpose: BarrierPurpose,
    ) {
        let token = self.next;
        self.next += 1;
        self.open.insert(
            token,
            Barrier { group, give_up: now + LEADER_WAIT_NS, purpose: Some(purpose) },
        );
        self.request(replication, token);
    }

    /// Like `ask`, but fails soon if the local replica lags, and at once if that is known.
    pub fn ask_briefly(
        &mut self,
        replication: &mut Replication,
        group: GroupId,
        now: Nanos,
        purpose: BarrierPurpose,
    ) {
        if self.late.get(&group).is_some_and(|token| self.open.contains_key(token)) {
            return self.ended.push_back((purpose, Err(lagging())));
        }
        self.brief.push_back((now + PATIENCE_NS, self.next));
        self.ask(replication, group, now, purpose);
    }

    fn fail_late(&mut self, now: Nanos) {
        while let Some((deadline, token)) = self.brief.front().copied() {
            if let Some(barrier) = self.open.get_mut(&token) {
                if now < deadline {
                    return;
                }
                self.late.insert(barrier.group, token);
                self.ended.extend(barrier.purpose.take().map(|purpose| (purpose, Err(lagging()))));
            }
            self.brief.pop_front();
        }
    }

    fn request(&mut self, replication: &mut Replication, token: u64) {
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
        self.fail_late(now);
        for token in std::mem::take(&mut self.again) {
            let Some(barrier) = self.open.get(&token) else { continue };
            if now >= barrier.give_up {
                let error = phantom_gateway::no_leader(barrier.group, false, replication);
                self.end(token, Err(error));
            } else {
                self.request(replication, token);
            }
        }
    }

    /// Whether any barrier awaits a retry or a deadline.
    pub fn has_waiting(&self) -> bool {
        !self.again.is_empty() || !self.brief.is_empty()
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
        self.ended.extend(barrier.purpose.map(|purpose| (purpose, result)));
    }

    /// Takes the purpose and outcome of the next finished barrier.
    pub fn next_ended(&mut self) -> Option<(BarrierPurpose, Result<(), Error>)> {
        self.ended.pop_front()
    }
}

fn lagging() -> Error {
    Error::new(sqlstate::CANNOT_CONNECT_NOW, "this node's replica is behind")
}
