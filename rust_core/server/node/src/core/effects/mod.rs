//! Executes the effects of the gateway and the leaders until none is left.
//!
//! Leaders' effects go first. A step's requests to replication run before the next step of any
//! leader, so the state that the step has read is still current.

mod announcements;
mod change_text;
mod changes;
mod entry_hashes;
mod notifications;
mod shards;

use phantom_base::cbor::field;
use phantom_base::{GroupId, Nanos, NodeId, Timestamp};
use phantom_distsql::is_fragment_message;
use phantom_gateway::FlowEvent;
use phantom_groups::frame::Section;
use phantom_groups::{Received, Refused};
use phantom_leader::admission::Waiter;
use phantom_leader::replica::refusal;
use phantom_leader::wire::envelope;
use phantom_leader::work::{FlowId, Origin, PartState, Reply, ShardReply, ToLeader};
use phantom_leader::{Input, answers, wire};
use phantom_mvcc::RequestId;
use phantom_raft::{BarrierOutcome, Done, Event};

pub use self::announcements::Announcements;
pub use self::notifications::Relay;
use super::{BarrierPurpose, NodeCore};
use crate::front::{Inbound, Step};

impl NodeCore {
    /// Executes all pending effects; returns whether there were any.
    pub(super) fn perform_effects(&mut self, now: Nanos) -> bool {
        let mut moved = false;
        loop {
            if let Some(effect) = self.leaders.next_effect() {
                self.perform_leader_effect(now, effect);
            } else {
                match self.front().step(now) {
                    Step::Idle => return moved,
                    Step::Moved => {}
                    Step::Core(effect) => self.perform_gateway_effect(now, 0, effect),
                }
            }
            moved = true;
        }
    }

    fn perform_leader_effect(&mut self, now: Nanos, effect: phantom_leader::Effect) {
        let replication = &mut self.replication;
        match effect {
            phantom_leader::Effect::Barrier(group, request) => {
                match replication.barrier(group, request) {
                    Ok(None) => {}
                    // A lease answers at once.
                    Ok(Some(outcome)) => {
                        self.barrier_ended(group, request, outcome);
                        if let BarrierOutcome::Open { timestamp: stamp, term, .. } = outcome {
                            self.renew_gate(group, stamp, term);
                        }
                    }
                    Err(refused) => {
                        let input = Input::Refused(request, refusal(replication, group, refused));
                        self.leaders.step(replication, group, input);
                    }
                }
            }
            phantom_leader::Effect::Replica(group, request, staleness) => {
                self.read_replica(now, group, request, staleness);
            }
            phantom_leader::Effect::Propose(group, request, entry) => {
                let next = Some((request, entry));
                if let Err(refused) = self.leaders.propose(replication, group, next) {
                    let input = Input::Refused(request, refusal(replication, group, refused));
                    self.leaders.step(replication, group, input);
                }
            }
            // After a refusal, the leader asks again.
            phantom_leader::Effect::Resolve(group) => {
                _ = self.leaders.propose(replication, group, None);
            }
            phantom_leader::Effect::Hurry(group) => replication.hurry(group),
            phantom_leader::Effect::Work(group, request, task) => {
                let pool = task.pool();
                let mut turns = self.leaders.turns_of(group, request, task);
                match pool {
                    Some(pool) => self.runtime.submit_turns_to(pool, Box::new(turns)),
                    None => while turns() {},
                }
            }
            phantom_leader::Effect::Catalog(group, request) => {
                self.ask_catalog_barrier(now, BarrierPurpose::Request(group, request));
            }
            phantom_leader::Effect::References(group, request, range) => {
                self.references.join(group, request, range);
            }
            phantom_leader::Effect::Reply(origin, reply) => self.send_reply(now, origin, reply),
            phantom_leader::Effect::ReplyLazily(origin, reply) => {
                self.send_reply(now, origin, reply);
                self.parts.mark_lazy(origin.gateway);
            }
        }
    }

    fn send_reply(&mut self, now: Nanos, Origin { gateway, flow }: Origin, reply: Reply) {
        if gateway == self.replication.node() {
            self.reply(now, gateway, flow, reply);
        } else {
            self.parts.push_reply(gateway, flow, self.envelope_timestamp(), &reply);
        }
    }

    /// Passes as many queued parts to the links as they accept; returns whether any remain.
    pub(super) fn flush(&mut self) -> bool {
        self.parts.flush(&mut self.replication)
    }

    fn reply(&mut self, now: Nanos, from: NodeId, flow: FlowId, reply: Reply) {
        self.send_to_front(now, flow, Inbound::Reply(from, flow, reply));
    }

    /// Passes a Raft event to the group's leader. Call before handling the barriers and proposals
    /// of the same poll.
    pub(super) fn on_event(&mut self, event: &Event) {
        self.threads.outdate_view();
        let (group, input) = match event {
            Event::BecameLeader { gid, term } => (*gid, Input::Led(*term)),
            Event::LostLeadership { gid, .. } => (*gid, Input::Lost),
            Event::MembersChanged { .. } => return self.announcements.look_now(),
            Event::ElectionDue(_)
            | Event::SupportWithdrawn(_)
            | Event::LeaderLost(_)
            | Event::NetworkChanged(_)
            | Event::MemberTooFarBehind { .. } => {
                return;
            }
        };
        self.announcements.look_now();
        self.leaders.step(&mut self.replication, group, input);
    }

    /// Passes a barrier's outcome to the request that asked for it.
    pub(super) fn barrier_ended(
        &mut self,
        group: GroupId,
        request: RequestId,
        outcome: BarrierOutcome,
    ) {
        let input = match outcome {
            BarrierOutcome::Open { timestamp: stamp, term, .. } => {
                Input::Open(request, stamp, term)
            }
            BarrierOutcome::Refused(refused) => {
                let refusal = refusal(&mut self.replication, group, Refused::Raft(refused));
                Input::Refused(request, refusal)
            }
        };
        self.leaders.step(&mut self.replication, group, input);
    }

    /// Passes a proposal's outcome to the group's leader.
    pub(super) fn proposal_ended(&mut self, done: &Done) {
        let input = Input::Ended(done.token, done.outcome);
        self.leaders.step(&mut self.replication, done.gid, input);
    }

    /// Passes the workers' results to the leaders; returns whether there were any.
    pub(super) fn take_worker_results(&mut self) -> bool {
        self.leaders.resume_timestamp_waits(&mut self.replication);
        self.pending.rows.extend(self.rendered.take());
        let posted = self.leaders.worked.take();
        let moved = !posted.is_empty();
        for (group, request, worked) in posted {
            self.leaders.step(&mut self.replication, group, Input::Worked(request, worked));
        }
        moved
    }

    /// Notifies the owners of heavy statements that were queued or admitted.
    pub(super) fn poll_admissions(&mut self, now: Nanos) {
        for (waiter, is_queued) in self.front.resources.heavy.poll(now) {
            match waiter {
                Waiter::Leader(group, request) => {
                    let input = Input::Queued(request, is_queued);
                    self.leaders.step(&mut self.replication, group, input);
                }
                Waiter::Span(job) => self.send_to_front(now, job, Inbound::JobQueued(job)),
                Waiter::Session(id, statement) => {
                    self.send_to_front(now, id, Inbound::StatementQueued(id, statement));
                }
            }
        }
    }

    /// Handles one part of a peer's message.
    pub(super) fn receive(&mut self, received: Received) {
        let Received { from, section, bytes } = received;
        if section == Section::Control {
            let is_taken = self.take_cancel(&bytes)
                || super::terminations::take(self, &bytes)
                || super::session_polls::take(self, from, &bytes)
                || self.take_notifications(from, &bytes);
            if !is_taken {
                self.pending.control.push((from, bytes));
            }
            return;
        }

        // Reassemble a message that was sent in parts.
        let whole = match self.parts.receive(from, section, &bytes) {
            Ok(Some(whole)) => whole,
            Ok(None) => return,
            Err(_) => {
                // The peer's next bytes will find the link closed. Flows to the peer are settled
                // now.
                phantom_base::mark!("parts_of_a_message_did_not_fit");
                self.disconnected(from);
                return;
            }
        };

        // Advance the clock and dispatch the message. An invalid one closes the link.
        let (timestamp, whole) = envelope::open(&whole);
        if timestamp.is_some_and(|timestamp| !self.replication.observe(timestamp)) {
            phantom_base::mark!("an_envelope_was_too_far_ahead");
            self.disconnected(from);
        } else if let Some(round) = envelope::decode_round(whole) {
            self.on_clock_round(from, section, round);
        } else if is_fragment_message(whole) {
            self.on_fragment_message(from, section, whole);
        } else if let Some(announcement) = whole.strip_prefix(&[envelope::ANNOUNCEMENT]) {
            if self.on_announcement(from, announcement).is_err() {
                self.disconnected(from);
            }
        } else if section == Section::Requests {
            if let Ok(message) = wire::decode_to_leader(whole) {
                self.on_peer(from, message);
            } else {
                phantom_base::mark!("a_request_did_not_decode");
                self.disconnected(from);
            }
        } else if let Ok((flow, reply)) = wire::decode_reply(whole) {
            self.reply(self.clock.monotonic_ns(), from, flow, reply);
        } else {
            phantom_base::mark!("a_reply_did_not_decode");
            self.disconnected(from);
        }
    }

    fn on_peer(&mut self, gateway: NodeId, message: ToLeader) {
        let group = match &message {
            ToLeader::Run(fragment) => Some(fragment.group),
            ToLeader::End(group, _)
            | ToLeader::Leave(group, ..)
            | ToLeader::Undo(group, ..)
            | ToLeader::Forget(group, _)
            | ToLeader::Hurry(group) => Some(*group),
            ToLeader::Credit(flow, _) | ToLeader::Cancel(flow) => {
                // No group is found if the request has already ended.
                self.leaders.group_of(Origin { gateway, flow: *flow })
            }
            ToLeader::Confirm(flow) => {
                let (now, origin) = (self.clock.monotonic_ns(), Origin { gateway, flow: *flow });
                let done = Reply::Finished { count: 0, commit: Timestamp::MIN };
                return self.send_reply(now, origin, done);
            }
        };
        if let Some(group) = group {
            self.leaders.step(&mut self.replication, group, Input::of(gateway, message));
        }
    }

    pub(super) fn report_to_control(&mut self, token: u64, event: FlowEvent) {
        let outcome = match event {
            FlowEvent::Finished(_, commit) => answers::encode_ok(commit.0),
            FlowEvent::SystemRows(spans) => answers::encode_ok(field::Of(&spans)),
            FlowEvent::Failed(error) => answers::encode_failed(&error),
            FlowEvent::Shard(ShardReply::Part(state)) => {
                answers::encode_ok(matches!(state, PartState::Never(_)))
            }
            FlowEvent::Shard(ShardReply::Waits(waits)) => answers::encode_ok(waits),
            FlowEvent::Shard(ShardReply::Changes(page)) => {
                let rest = answers::encode_ok(field::Of(&page.next));
                return self.pending.pages.push((token, rest, page.ops));
            }
            FlowEvent::Shard(ShardReply::Size(bytes)) => answers::encode_ok(bytes),
            FlowEvent::Shard(ShardReply::Split(keys)) => answers::encode_ok(field::Of(&keys)),
            FlowEvent::Snapshot(reading) => self.encode_now(reading.at()),
            _ => return,
        };
        self.pending.rows.push((token, outcome));
    }
}
