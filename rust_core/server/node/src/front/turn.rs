//! The steps of a front's turn, which are the same on every thread.

use phantom_base::Nanos;
use phantom_gateway::{FlowEvent, Owner};
use phantom_session::{on_locks_released, serve_disconnected};

use super::{Front, FrontState, Host, Inbound, Outbound};
use crate::control::CoreEvent;
use crate::effects::Effects;

/// The result of `Front::step`.
#[expect(clippy::large_enum_variant, reason = "it is returned, and never stored")]
pub enum Step {
    /// Nothing was queued.
    Idle,
    /// The front has handled something by itself.
    Moved,
    /// The core must perform an effect.
    Core(phantom_gateway::Effect),
}

impl Front<'_> {
    /// Takes the next effect of the gateway, or else the next event of a job or a commit.
    #[inline]
    pub(crate) fn step(&mut self, now: Nanos) -> Step {
        let FrontState { gateway, spans, commits, resources, .. } = &mut *self.state;
        let (owner, event) = match gateway.next_effect() {
            Some(phantom_gateway::Effect::Notify(owner, event)) => (owner, event),
            Some(effect) => return Step::Core(effect),
            None => match spans.next_result().or_else(|| commits.next_answer()) {
                Some(result) => result,
                None if spans.step(resources, gateway, self.host.cluster(), now) => {
                    return Step::Moved;
                }
                None => return Step::Idle,
            },
        };
        self.deliver(now, owner, event)
    }

    fn deliver(&mut self, now: Nanos, owner: Owner, event: FlowEvent) -> Step {
        let FrontState { gateway, spans, commits, resources, remote_reads, .. } = &mut *self.state;
        match owner {
            Owner::Session(id, statement) => {
                let (sessions, mut services) = self.split(now);
                sessions.on_flow_event(&mut services, id, statement, event);
            }
            Owner::Values(number) => {
                let (sessions, mut services) = self.split(now);
                sessions.on_values(&mut services, number, event);
            }
            Owner::Releases(pid) => on_locks_released(&mut self.state.sessions, pid),
            Owner::Span(job, group) => spans.answered(job, group, event),
            Owner::Peer(peer, task) => spans.reply_to_peer(peer, task, event),
            Owner::Commit(number, group) => {
                let context = phantom_gateway::Context { leaders: self.host.cluster(), now };
                commits.reply((number, group), event, gateway, context);
            }
            Owner::Remote(run, request) => {
                remote_reads.answered((run, request), event, &resources.runtime);
            }
            Owner::References | Owner::Control(_) => {
                return Step::Core(phantom_gateway::Effect::Notify(owner, event));
            }
        }
        Step::Moved
    }

    /// Passes an input to the gateway.
    #[inline]
    pub(crate) fn send(&mut self, now: Nanos, input: phantom_gateway::Input) {
        self.state
            .gateway
            .step(input, phantom_gateway::Context { leaders: self.host.cluster(), now });
    }

    /// Handles a message of the core.
    pub(crate) fn receive(&mut self, now: Nanos, message: Inbound) {
        let FrontState { sessions, gateway, spans, commits, outbox, .. } = &mut *self.state;
        let context = phantom_gateway::Context { leaders: self.host.cluster(), now };
        match message {
            Inbound::Reply(from, flow, reply) => {
                gateway.step(phantom_gateway::Input::Reply(from, flow, reply), context);
            }
            Inbound::FragmentReply(peer, message) => {
                if spans.on_fragment_reply(&message).is_err() {
                    outbox.push_back(Outbound::BadMessage(peer));
                }
            }
            Inbound::ClockAnswer(peer, round) => spans.clock_answered(peer, round),
            Inbound::PeerGone(peer) => {
                gateway.step(phantom_gateway::Input::PeerGone(peer), context);
                spans.peer_gone(peer, gateway, context);
            }
            Inbound::CatalogIsNew(outcome) => {
                let (sessions, mut services) = self.split(now);
                sessions.catalog_is_new(&mut services, outcome.0, outcome.1);
            }
            Inbound::Built(wait) => {
                let (sessions, mut services) = self.split(now);
                sessions.on_built(&mut services, &wait);
            }
            Inbound::JobQueued(job) => spans.on_admission(job),
            Inbound::StatementQueued(id, statement) => sessions.resume_here(now, id, statement),
            Inbound::Resume(id, event, outcome) => {
                let (sessions, mut services) = self.split(now);
                // An answer that does not decode has ended its statement with XX000.
                let _ = sessions.answer(&mut services, id, event, &outcome);
            }
            // A commit whose commands do not decode expires, and is recovered.
            Inbound::Commit(numbers, commands) => {
                let _ = commits.command(&numbers, &commands, gateway, context);
            }
            Inbound::Describe(profile) => sessions.describe(profile),
            Inbound::Gate(group, gate) => {
                if let Host::Thread(_, reads) = &mut self.host {
                    reads.add_gate(group, gate);
                }
            }
        }
    }

    /// Resumes the jobs and commits that waited for workers, replicas or a deadline.
    pub(crate) fn poll_jobs(&mut self, now: Nanos) {
        let FrontState { gateway, spans, commits, remote_reads, .. } = &mut *self.state;
        spans.poll(self.host.cluster(), now);
        let context = phantom_gateway::Context { leaders: self.host.cluster(), now };
        commits.poll(gateway, context);
        remote_reads.poll(gateway, context);
    }

    /// Runs the sessions that are ready, and queues their messages. Returns whether any made progress.
    pub(crate) fn run_sessions(&mut self, now: Nanos) -> bool {
        let (sessions, mut services) = self.split(now);
        let moved = sessions.turn(&mut services);
        let FrontState { sessions, outbox, .. } = &mut *self.state;
        let (cancels, signals) =
            (sessions.signals.take_cancels(), sessions.signals.take_far_signals());
        outbox.extend(cancels.into_iter().map(|(node, session)| Outbound::Cancel(node, session)));
        outbox
            .extend(signals.into_iter().map(|(node, pid, ends)| Outbound::Signal(node, pid, ends)));
        outbox.extend(sessions.signals.take_terminations().into_iter().map(Outbound::Termination));
        outbox.extend(sessions.polls.take_outgoing().into_iter().map(Outbound::SessionPoll));
        outbox.extend(sessions.take_notifications().into_iter().map(Outbound::Notified));
        outbox.extend(sessions.take_catalog_waits().into_iter().map(Outbound::AwaitCatalog));
        outbox.extend(sessions.take_build_waits().into_iter().map(Outbound::AwaitBuilds));
        moved || !outbox.is_empty()
    }

    /// Ends a turn: adds the output for connections and the control plane to `effects`.
    pub(crate) fn report(&mut self, effects: &mut Effects) {
        let (sessions, mut services) = self.split(self.now());
        let internal = sessions.take_internal_output(&mut services);
        effects.asked = internal.asked;
        effects.asked.extend(serve_disconnected(sessions, &mut services));
        effects.asked.extend(sessions.senders.take_requests());
        effects.rows.extend(internal.ended);
        effects.results = internal.results;
        effects.sessions = sessions.take_notified();
        effects.sessions.extend(internal.called);
        effects.events.extend(self.state.commits.take_events());
        let sessions = &mut self.state.sessions;
        if sessions.temporary.take_has_orphans() {
            effects.events.push(CoreEvent::TablesLeft.encode());
        }
        effects.events.extend(sessions.metrics.take_slow());
        if sessions.answer_polls() || internal.has_moved {
            (effects.moved, effects.sleep_ns) = (true, 0);
        }
    }
}

impl FrontState {
    /// Queues the jobs' messages for peers: a clock round that is due, and those about fragments.
    pub fn queue_job_messages(&mut self, now: Nanos) {
        self.outbox.extend(self.spans.round_to_send(now).map(Outbound::ClockRound));
        let fragment = |(peer, section, message)| Outbound::Fragment(peer, section, message);
        self.outbox.extend(self.spans.take_fragment_messages().into_iter().map(fragment));
    }
}
