//! Brings this node's replica of the local and reference tables up to date, for statements that run at the
//! leaders of its shards.
//!
//! One request is in flight at a time. The statements that arrive meanwhile share the next one: an answer is
//! only good for statements that waited before it was requested.

use std::collections::VecDeque;

use phantom_base::{Error, GroupId, LogIndex, Nanos, Result, Timestamp, mutant};
use phantom_gateway::{FlowEvent, Gateway, Input, LEADER_WAIT_NS, Owner, Start};
use phantom_groups::Replication;
use phantom_leader::leaves_its_shard;
use phantom_leader::work::{KeyRange, ShardReply, ShardWork, Work};
use phantom_mvcc::RequestId;

use super::snapshot::behind;

type Waiters = Vec<(GroupId, RequestId)>;

/// An answer that the replica has to catch up with.
struct PendingCatchUp {
    waiters: Waiters,
    answer: Result<(LogIndex, Timestamp)>,
    give_up: Nanos,
}

/// The statements of a node that wait for local and reference tables.
#[derive(Default)]
pub struct ReferenceReads {
    /// The waiters of the next request, and one range over all their tables.
    next: Option<(Waiters, KeyRange)>,
    /// The waiters of the request in flight.
    sent: Option<Waiters>,
    answered: VecDeque<PendingCatchUp>,
}

impl ReferenceReads {
    /// Adds a statement that reads a range.
    pub fn join(&mut self, group: GroupId, request: RequestId, (start, end): KeyRange) {
        if let Some(sent) =
            self.sent.as_mut().filter(|_| mutant!("references_of_an_earlier_request"))
        {
            return sent.push((group, request));
        }
        let (mut waiters, (from, to)) =
            self.next.take().unwrap_or_else(|| (Vec::new(), (start.clone(), end.clone())));
        waiters.push((group, request));
        self.next = Some((waiters, (from.min(start), to.max(end))));
    }

    /// Sends the next request, if one is due.
    pub fn send(&mut self, gateway: &mut Gateway, replication: &mut Replication, now: Nanos) {
        let Some((waiters, range)) = self.next.take_if(|_| self.sent.is_none()) else { return };
        self.sent = Some(waiters);
        let work = Work::Shard(ShardWork::Newest(replication.clock_now(), range));
        let start = Start::new(Owner::References, GroupId::ROWS, work);
        gateway.step(Input::Start(start), phantom_gateway::Context { leaders: replication, now });
    }

    /// Handles the result of the request in flight.
    pub fn answered(&mut self, event: FlowEvent, now: Nanos) {
        let answer = match event {
            FlowEvent::Shard(ShardReply::Newest(index, at)) => Ok((index, at)),
            FlowEvent::Failed(error) => Err(error),
            _ => Err(Error::internal("unexpected reply to a fence request")),
        };
        let waiters = self.sent.take().unwrap_or_default();
        self.answered.push_back(PendingCatchUp { waiters, answer, give_up: now + LEADER_WAIT_NS });
    }

    /// Takes the next statements whose wait has ended, with the timestamp that they may read at.
    pub fn next_ready(
        &mut self,
        replication: &Replication,
        now: Nanos,
    ) -> Option<(Waiters, Result<Timestamp>)> {
        let first = self.answered.front()?;
        let is_served = replication.is_served(GroupId::ROWS);
        let is_applied = |index| is_served && replication.applied_index(GroupId::ROWS) >= index;
        let result = match &first.answer {
            Ok((index, at)) if is_applied(*index) => Ok(*at),
            Ok(_) if !is_served => Err(leaves_its_shard()),
            Ok(_) if now < first.give_up => return None,
            Ok(_) => Err(behind(GroupId::ROWS)),
            Err(error) => Err(error.clone()),
        };
        Some((self.answered.pop_front()?.waiters, result))
    }

    /// The earliest timer deadline.
    pub fn next_deadline(&self) -> Option<Nanos> {
        self.answered.front().map(|pending| pending.give_up)
    }
}
