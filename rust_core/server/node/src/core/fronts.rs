//! Creates a node's fronts, and routes the messages between them and the core.

use phantom_base::read_gate::KeyTable;
use phantom_base::sync::{Arc, Mutex};
use phantom_base::{Clock, Error, GroupId, Nanos, Term, Timestamp, mark, sqlstate};
use phantom_gateway::cluster::ClusterView;
use phantom_gateway::front::FrontId;
use phantom_gateway::{Effect, Owner};
use phantom_groups::Replication;
use phantom_groups::frame::Section;
use phantom_leader::catalog::Catalog;
use phantom_leader::wire::envelope;
use phantom_leader::{Input, KEY_SLOTS, LeaseReads, Shared};
use phantom_runtime::Runtime;
use phantom_session::{Directory, Logins, Sessions};

use super::threads::SessionThreads;
use super::{BarrierPurpose, NodeCore};
use crate::control::NodeSettings;
use crate::front::{Counts, Front, FrontState, Host, Inbound, Mailboxes, Outbound, ThreadFront};

/// A leader's read gate, which lets session threads read under its lease, is renewed once less than this
/// remains of it, in milliseconds.
const RENEW_WITHIN_MS: u64 = 100;

/// The fronts of a node that is being opened.
pub struct Fronts {
    pub directory: Arc<Directory>,
    /// The front on the core's thread.
    pub own: FrontState,
    pub threads: SessionThreads,
    pub of_threads: Vec<ThreadFront>,
}

impl Fronts {
    /// Creates the fronts. Their secrets derive from the randomness of `leaders`.
    pub fn new(
        settings: &NodeSettings,
        (replication, catalog): (&mut Replication, &Catalog),
        leaders: &mut Shared,
        (core_runtime, clock): (&Arc<Runtime>, &Arc<dyn Clock>),
    ) -> Result<Self, Error> {
        let mut runtimes = vec![Arc::clone(core_runtime)];
        for _ in 0..settings.session_threads {
            let failed = |error| {
                Error::new(sqlstate::IO_ERROR, format!("cannot start a session thread: {error}"))
            };
            runtimes.push(Arc::new(core_runtime.with_own_waker().map_err(failed)?));
        }
        leaders.keys_in_flight = (settings.session_threads > 0).then(|| KeyTable::new(KEY_SLOTS));
        let directory = Directory::new(&runtimes, settings.tracked_statements);
        let secret =
            std::array::from_fn(|_| phantom_base::Random::next_u64(&mut leaders.random) as u8);
        let mut logins = Logins::new(replication.bootstrap_record(), secret);
        let new = |(id, runtime): (FrontId, &Arc<Runtime>)| {
            let mut sessions = Sessions::new(
                leaders.node().0,
                id,
                Arc::clone(&directory),
                settings.sessions_max,
                catalog.clone(),
                Arc::clone(runtime),
            );
            sessions.temporary.set_incarnation(replication.incarnation());
            sessions.metrics.set_slow_threshold(settings.slow_statement_ns);
            sessions.set_clock(Arc::clone(clock));
            sessions.log_in_with(logins.fork());
            FrontState::new((id, sessions), leaders, runtime, clock)
        };
        let mut states: Vec<_> =
            FrontId::all(settings.session_threads).zip(&runtimes).map(new).collect();
        let (own, mut threads, mut of_threads) =
            (states.remove(0), SessionThreads::default(), Vec::new());
        let to_core = core_runtime.mailbox();
        for state in states {
            let runtime = Arc::clone(&state.resources.runtime);
            let (inbound, outbound) = (runtime.mailbox(), to_core.clone());
            let counts = Arc::new(Mutex::new(Counts::of(&state)));
            let mailboxes = Mailboxes { runtime, inbound, outbound, view: Arc::default(), counts };
            threads.add(mailboxes.clone());
            let reads = LeaseReads::new(leaders).expect("the table of keys was set above");
            let view = ClusterView::of(replication, clock);
            of_threads.push(ThreadFront::new(state, (view, reads), mailboxes));
        }
        Ok(Self { directory, own, threads, of_threads })
    }
}

impl NodeCore {
    /// The front on the core's thread.
    #[inline]
    pub fn front(&mut self) -> Front<'_> {
        Front { state: &mut self.front, host: Host::Core(&mut self.replication, &self.leaders) }
    }

    /// Takes the fronts of the session threads, each of which its caller must then drive.
    pub fn take_thread_fronts(&mut self) -> Vec<ThreadFront> {
        std::mem::take(&mut self.thread_fronts)
    }

    /// Passes a message to the front that has issued `number`: at once if that is on this thread, and
    /// otherwise at the end of the round.
    #[inline]
    pub(super) fn send_to_front(&mut self, now: Nanos, number: u64, message: Inbound) {
        match self.front.id.owner_of(number) {
            0 => self.front().receive(now, message),
            front => self.threads.queue(front, message),
        }
    }

    /// Handles the messages of the front on this thread, other than those of its gateway.
    pub(super) fn empty_outbox(&mut self, now: Nanos) {
        while let Some(message) = self.front.outbox.pop_front() {
            self.on_front_message(now, 0, message);
        }
    }

    /// Handles the messages of the session threads. Returns whether there were any.
    pub(super) fn take_from_threads(&mut self, now: Nanos) -> bool {
        let mut messages = std::mem::take(&mut self.from_threads);
        self.threads.take(&mut messages);
        let moved = !messages.is_empty();
        for (front, message) in messages.drain(..) {
            self.on_front_message(now, front, message);
            self.perform_effects(now);
        }
        self.from_threads = messages;
        moved
    }

    fn on_front_message(&mut self, now: Nanos, front: usize, message: Outbound) {
        match message {
            Outbound::Gateway(effect) => self.perform_gateway_effect(now, front, effect),
            Outbound::Fragment(peer, section, message) => {
                if self.replication.is_connected(peer) && self.threads.may_send(front, peer) {
                    self.parts.push(peer, section, self.envelope_timestamp(), message);
                }
            }
            Outbound::ClockRound(round) => {
                for peer in self.linked_peers() {
                    self.parts.push(peer, Section::Requests, None, envelope::encode_round(round));
                }
            }
            Outbound::AwaitCatalog(wait) => {
                self.ask_catalog_barrier(now, BarrierPurpose::Catalog(wait));
            }
            Outbound::AwaitBuilds(wait) => self.build_waits.push(wait),
            Outbound::Cancel(node, session) => self.send_cancel(node, session),
            Outbound::Signal(node, pid, ends) => self.send_signal(node, pid, ends),
            Outbound::Termination(message) => super::terminations::send(self, message),
            Outbound::SessionPoll(message) => super::session_polls::send(self, now, message),
            Outbound::Notified(notified) => self.queue_notifications(now, &notified),
            Outbound::BadMessage(peer) => {
                mark!("a_message_of_a_fragment_did_not_decode");
                self.disconnected(peer);
            }
            Outbound::PeerGoneSeen(peer) => self.threads.confirm_loss(front, peer),
            Outbound::Watch(watch) => self.threads.set_watch(front, watch),
            // The turn counts as progress, which renews the node's status.
            Outbound::Counted => {}
        }
    }

    #[inline]
    pub(super) fn perform_gateway_effect(&mut self, now: Nanos, front: usize, effect: Effect) {
        match effect {
            Effect::SendLocally(group, message) => {
                let input = Input::of(self.replication.node(), message);
                self.leaders.step(&mut self.replication, group, input);
            }
            Effect::Send(peer, ..) | Effect::SendLazily(peer, _)
                if !self.threads.may_send(front, peer) =>
            {
                mark!("a_request_for_a_closed_link_is_dropped");
            }
            Effect::Send(peer, section, message) => {
                self.parts.push(peer, section, self.envelope_timestamp(), message);
            }
            Effect::SendLazily(peer, message) => {
                self.parts.push(peer, Section::Requests, None, message);
                self.parts.mark_lazy(peer);
            }
            Effect::Notify(Owner::Control(token), event) => self.report_to_control(token, event),
            Effect::Notify(Owner::References, event) => self.references.answered(event, now),
            Effect::Notify(owner, _) => unreachable!("{owner:?} gets its results from its front"),
        }
    }

    /// Lets the session threads read a group whose lease has just covered `timestamp`.
    #[inline]
    pub(super) fn renew_gate(&mut self, group: GroupId, timestamp: Timestamp, term: Term) {
        if self.threads.len() == 0 {
            return;
        }
        let Some(gate) = self.leaders.get(group).and_then(|entry| entry.0.read_gate(term)) else {
            return;
        };
        let before = gate.until();
        if before.ms() < timestamp.ms() + RENEW_WITHIN_MS {
            gate.open(self.replication.shared_lease(group));
            if before == Timestamp::MIN {
                self.threads.queue_for_all(|| Inbound::Gate(group, Arc::clone(gate)));
            }
        }
    }
}
