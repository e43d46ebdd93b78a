//! The requests of a backfill that wait for their turn.
//!
//! A group gets one request at a time. A node also gets only a few runs or builds at a time, so that
//! its log and its apply worker stay responsive for other writers.

use std::collections::VecDeque;

use phantom_base::{GroupId, Map, NodeId};
use phantom_leader::work::{ShardWork, Work};

use crate::jobs::Flows;

/// The most requests in flight to a node when it is sent a run or a build.
const HEAVY_MAX: usize = 2;

/// Requests by group, each group's in order.
#[derive(Default)]
pub struct Outbox(Map<GroupId, VecDeque<Work>>);

impl Outbox {
    pub fn push(&mut self, group: GroupId, request: Work) {
        self.0.entry(group).or_default().push_back(request);
    }

    /// Sends the requests whose turn it is. Afterwards one is in flight, unless none is left.
    pub fn send(&mut self, flows: &mut Flows<'_, '_>) {
        let mut loads: Map<NodeId, usize> = Map::new();
        for group in &flows.job.in_flight {
            *loads.entry(flows.context.cluster.leader(*group)).or_default() += 1;
        }
        self.0.retain(|group, requests| {
            let load = loads.entry(flows.context.cluster.leader(*group)).or_default();
            let is_light = matches!(requests.front(), Some(Work::Shard(ShardWork::Apply(..))));
            if !flows.job.in_flight.contains(group)
                && (is_light || *load < HEAVY_MAX)
                && let Some(request) = requests.pop_front()
            {
                *load += 1;
                flows.send_part(*group, request);
            }
            !requests.is_empty()
        });
    }
}
