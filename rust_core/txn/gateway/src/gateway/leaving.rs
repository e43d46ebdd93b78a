//! Handling of lost leaders: their flows are retried where that is safe, and fail otherwise.

use phantom_base::{Error, Nanos, NodeId, Result, Set, sqlstate};
use phantom_groups::frame::Section;
use phantom_leader::wire;
use phantom_leader::work::{FlowId, ToLeader};

use super::flows::Flow;
use super::{Context, Effect, FlowEvent, Gateway, LEADER_WAIT_NS, with_unreachable};

/// The limit on retries of a request after lost leaders.
const LOSSES_MAX: u32 = 3;
/// The limit on those retries after broken links: a request that crashed one node must not crash
/// them all.
const BREAKS_MAX: u32 = 1;
/// How long a former leader may be silent before its flows are withdrawn. Every node sends its
/// status to the others twice a second.
pub const SILENCE_NS: Nanos = 2_000_000_000;

impl Gateway {
    /// Handles a closed link: retries or fails the flows that were sent to the peer.
    pub(super) fn peer_gone(&mut self, context: Context<'_>, peer: NodeId) {
        self.sent_plans.remove(&peer);
        // The peer releases these transactions' locks when the link closes.
        for holder in self.transactions.values_mut().filter(|holder| holder.leader == peer) {
            (holder.leader, holder.overlay_revision) = (NodeId::NONE, None);
        }
        // Drop queued messages to the peer, which would not arrive.
        self.effects.retain(|effect| match effect {
            Effect::Send(to, ..) | Effect::SendLazily(to, _) => *to != peer,
            Effect::SendLocally(..) | Effect::Notify(..) => true,
        });
        self.effects.extend(self.releases.peer_gone(peer));
        let flows_at_peer =
            self.live.iter_mut().filter(|(_, flow)| flow.is_at(peer)).map(|(id, flow)| {
                // A query for its outcome does not run the request.
                flow.breaks += u32::from(flow.in_doubt_term.is_none());
                *id
            });
        // Handle the flows in the order in which they were sent.
        for id in flows_at_peer.collect::<Set<FlowId>>() {
            self.lose_leader(context, id, "the connection to its leader was lost");
        }
    }

    /// Withdraws flows from silent nodes that the local replicas no longer follow. A responsive
    /// node answers by itself, if only with `NotLeader`. While a group has no known leader, the old
    /// one gets a limited time to answer.
    pub(super) fn leave_former_leaders(&mut self, context: Context<'_>) {
        let mut lost = Vec::new();
        for (id, flow) in &mut self.live {
            let Some(sent) = flow.sent.as_mut().filter(|sent| sent.to != self.node) else {
                continue;
            };
            let leader = context.leaders.leader(flow.fragment.group);
            if leader == sent.to {
                sent.gives_up_at = None;
            } else if leader != NodeId::NONE {
                if !context.leaders.hears(sent.to, SILENCE_NS) {
                    lost.push((*id, sent.to));
                }
            } else {
                let gives_up_at = sent.gives_up_at.get_or_insert(context.now + LEADER_WAIT_NS);
                if context.now >= *gives_up_at {
                    lost.push((*id, sent.to));
                }
            }
        }
        lost.sort_unstable();
        for (id, to) in lost {
            // If the node resumes, it can drop the request.
            let cancel = wire::encode_to_leader(&ToLeader::Cancel(id), false);
            self.effects.push_back(Effect::Send(to, Section::Requests, cancel));
            self.lose_leader(context, id, "its leader was deposed before it answered");
        }
    }

    /// Ends a flow whose leader will not answer, or lets it wait for another if that is harmless.
    fn lose_leader(&mut self, context: Context<'_>, id: FlowId, why: &str) {
        let flow = self.live.get_mut(&id).expect("only live flows have leaders");
        if flow.can_query_outcome() {
            flow.mark_in_doubt(context.now);
            self.wait(id, context.now);
            return;
        }
        let error = if flow.is_write {
            let message = format!("the statement may or may not have committed: {why}");
            Error::new(sqlstate::STATEMENT_COMPLETION_UNKNOWN, message)
                .with_hint("Check whether it took effect before you send it again.")
        } else if flow.has_rows {
            let message = "the leader was lost after rows had been sent";
            Error::new(sqlstate::SERIALIZATION_FAILURE, message)
                .with_hint("Nothing was done; try again.")
        } else {
            flow.losses += 1;
            flow.gives_up_at = context.now + LEADER_WAIT_NS;
            match check_losses(context, flow, why) {
                Ok(()) => return self.wait(id, context.now),
                Err(error) => error,
            }
        };
        self.finish(id, FlowEvent::Failed(error));
    }
}

/// Refuses another attempt at a request that has had no effect, if it has lost too many leaders.
pub(super) fn check_losses(context: Context<'_>, flow: &Flow, why: &str) -> Result<()> {
    if flow.losses <= LOSSES_MAX && flow.breaks <= BREAKS_MAX {
        return Ok(());
    }
    let message = format!("the leader was lost {} times: {why}", flow.losses);
    Err(Error::new(sqlstate::CANNOT_CONNECT_NOW, with_unreachable(message, context.leaders))
        .with_hint("Nothing was done; see `phantomdb status`, then try again."))
}
