//! Sends the fences for all groups that one peer leads in a single message.
//!
//! The peer fences each group as a gateway would, and answers once. If it fails, is lost or is slow, the
//! fences are sent one by one instead, which finds new leaders and reports errors.

use phantom_base::{GroupId, LogIndex, Map, Nanos, NodeId, mark};
use phantom_gateway::TaskId;
use phantom_groups::frame::Section;
use phantom_leader::work::{ShardWork, Work};

use super::TaskEvent;
use super::wire::{Reply, Request};
use crate::jobs::Flows;

/// A bundle that has no answer after this long is sent one by one.
const PATIENCE_NS: Nanos = 500_000_000;

type Fences = Vec<(GroupId, ShardWork)>;

/// The bundles of one statement that have no answer yet.
#[derive(Default)]
pub struct Bundles {
    /// By their task numbers.
    sent: Map<u64, (NodeId, Fences)>,
    sent_at: Nanos,
}

impl Bundles {
    /// Sends fences that belong to no transaction.
    pub(in crate::jobs) fn send(fences: Fences, flows: &mut Flows<'_, '_>) -> Self {
        let cluster = &*flows.context.cluster;
        let mut by_leader: Map<NodeId, Fences> = Map::new();
        for (group, fence) in fences {
            by_leader.entry(cluster.leader(group)).or_default().push((group, fence));
        }
        let mut sent = Map::new();
        for (peer, fences) in by_leader {
            if fences.len() == 1 || !flows.context.cluster.is_connected(peer) {
                send_each(fences, flows);
                continue;
            }
            let tasks = &mut flows.queues.fragments;
            tasks.next_task += 1;
            let id = TaskId { job: flows.id, number: tasks.next_task };
            tasks.outbox.post((peer, Section::Requests, Request::Fence(fences.clone()).encode(id)));
            tasks.watched.insert(id.job);
            sent.insert(id.number, (peer, fences));
        }
        Self { sent, sent_at: flows.context.now }
    }

    pub(in crate::jobs) fn is_empty(&self) -> bool {
        self.sent.is_empty()
    }

    /// Returns the answers that an event has brought.
    pub(in crate::jobs) fn on_event(
        &mut self,
        event: TaskEvent,
        flows: &mut Flows<'_, '_>,
    ) -> Vec<(GroupId, LogIndex)> {
        let is_late = flows.context.now >= self.sent_at + PATIENCE_NS;
        let is_given_up = |number: u64, peer: NodeId| match &event {
            TaskEvent::Replied(replied, reply) => {
                *replied == number && !matches!(reply, Reply::Fenced(_))
            }
            TaskEvent::PeerGone(gone) => *gone == peer,
            TaskEvent::Check => is_late,
            TaskEvent::Stepped(..) | TaskEvent::Admission => false,
        };
        self.sent.retain(|number, (peer, fences)| {
            let is_given_up = is_given_up(*number, *peer);
            if is_given_up {
                mark!("a_bundle_of_fences_is_sent_one_by_one");
                send_each(std::mem::take(fences), flows);
            }
            !is_given_up
        });
        match event {
            TaskEvent::Replied(number, Reply::Fenced(answers)) => {
                self.sent.remove(&number).map_or_else(Vec::new, |_| answers)
            }
            _ => Vec::new(),
        }
    }
}

fn send_each(fences: Fences, flows: &mut Flows<'_, '_>) {
    for (group, fence) in fences {
        flows.send(group, Work::Shard(fence));
    }
}
