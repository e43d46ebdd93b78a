//! The front of a session thread. Like `NodeCore`, it has no thread or socket of its own.

use phantom_base::sync::{Arc, Mutex};
use phantom_base::{Nanos, Timestamp};
use phantom_gateway::cluster::{Cluster, ClusterView};
use phantom_gateway::{Effect, Input};
use phantom_leader::LeaseReads;
use phantom_leader::work::{Fragment, Reply, Rows, ToLeader};
use phantom_runtime::{Mailbox, Runtime};

use super::{Counts, Front, FrontState, Host, Inbound, Outbound, Step, Watch};
use crate::effects::{Effects, ROUNDS_MAX, WHOLE_TURN_NS};

/// The interval at which a thread that waits for a leader gets a new view of the cluster.
pub const WATCH_EVERY_NS: Nanos = 2_000_000;
/// The interval at which requests in flight check that their leaders still lead.
const CHECK_LEADERS_NS: Nanos = 100_000_000;
/// The least interval at which the core is woken for new counts.
const COUNTED_EVERY_NS: Nanos = 5_000_000;

/// The state that a session thread shares with the core.
#[derive(Clone)]
pub struct Mailboxes {
    /// The front's handle to the workers. Its waker wakes the session thread.
    pub runtime: Arc<Runtime>,
    pub inbound: Mailbox<Inbound>,
    /// The messages of all threads for the core, each with the number of its front.
    pub outbound: Mailbox<(usize, Outbound)>,
    /// A view that the front has not taken yet. It is at least as new as all inbound messages.
    pub view: Arc<Mutex<Option<ClusterView>>>,
    pub counts: Arc<Mutex<Counts>>,
}

/// The front of a session thread. Only that thread calls it.
pub struct ThreadFront {
    state: FrontState,
    view: ClusterView,
    reads: LeaseReads,
    mailboxes: Mailboxes,
    /// Buffers for one batch of messages.
    received: Vec<Inbound>,
    unsent: Vec<(usize, Outbound)>,
    watch: Watch,
    /// When the core was last woken for counts, and whether there are newer ones.
    counted: (Nanos, bool),
}

impl ThreadFront {
    pub(crate) fn new(
        state: FrontState,
        (view, reads): (ClusterView, LeaseReads),
        mailboxes: Mailboxes,
    ) -> Self {
        let (received, unsent, watch, counted) = Default::default();
        Self { state, view, reads, mailboxes, received, unsent, watch, counted }
    }

    /// The front's number, from 1.
    pub fn number(&self) -> u8 {
        self.state.id.index() as u8
    }

    /// The front's handle to the workers. Its waker is signalled whenever the front needs a turn.
    pub fn runtime(&self) -> &Arc<Runtime> {
        &self.mailboxes.runtime
    }

    /// The front, for its connections.
    #[inline]
    pub fn front(&mut self) -> Front<'_> {
        Front { state: &mut self.state, host: Host::Thread(&mut self.view, &mut self.reads) }
    }

    /// Handles the messages of the core and of other fronts. Call before reading from clients, whose
    /// requests may depend on them. Returns whether there were any.
    pub fn catch_up(&mut self) -> bool {
        let has_rung = self.mailboxes.runtime.take_signal();
        let mut received = std::mem::take(&mut self.received);
        self.mailboxes.inbound.take_into(&mut received);
        if let Some(view) = self.mailboxes.view.lock().take() {
            self.view = view;
        }
        self.view.clock_now();
        let (now, mut moved) = (self.front().now(), !received.is_empty());
        if moved {
            self.reads.release();
        }
        for message in received.drain(..) {
            let gone = if let Inbound::PeerGone(peer) = message { Some(peer) } else { None };
            self.front().receive(now, message);
            if let Some(peer) = gone {
                self.queue(Outbound::PeerGoneSeen(peer));
            }
        }
        self.received = received;
        if has_rung {
            let mut front = self.front();
            let (sessions, mut services) = front.split(now);
            moved |= sessions.read_messages(&mut services);
        }
        moved
    }

    /// Drives everything that is ready.
    pub fn poll(&mut self) -> Effects {
        let (start, mut effects) = (self.front().now(), Effects::default());
        for _ in 0..ROUNDS_MAX {
            effects.moved |= self.catch_up();
            let now = self.front().now();
            effects.moved |= self.round(now);
            self.mailboxes.outbound.post_all(&mut self.unsent);
            if !self.state.has_work() && !self.mailboxes.runtime.has_rung() {
                effects.sleep_ns = self.sleep_ns(now);
                break;
            }
            if now >= start + WHOLE_TURN_NS {
                break;
            }
        }
        self.front().report(&mut effects);
        effects
    }

    /// Posts the messages that release locks, ahead of the next `poll`. Call before writing to a client,
    /// who may tell others that the locks are free. Returns whether there were any.
    #[inline]
    pub fn post_releases(&mut self) -> bool {
        let has_releases = self.state.gateway.take_has_releases();
        if has_releases {
            let now = self.front().now();
            self.perform_effects(now);
            self.mailboxes.outbound.post_all(&mut self.unsent);
        }
        has_releases
    }

    /// Ends a turn of the event loop, in which anything `moved` or not. Returns the longest time until the
    /// next one.
    pub fn end_turn(&mut self, moved: bool) -> Nanos {
        self.reads.release();
        let (now, (woken_at, is_newer)) = (self.front().now(), &mut self.counted);
        if moved {
            *self.mailboxes.counts.lock() = Counts::of(&self.state);
            *is_newer = true;
        }
        if *is_newer && now >= *woken_at + COUNTED_EVERY_NS {
            (*woken_at, *is_newer) = (now, false);
            self.mailboxes.outbound.post((self.state.id.index(), Outbound::Counted));
        }
        if *is_newer { *woken_at + COUNTED_EVERY_NS - now } else { Nanos::MAX }
    }

    fn round(&mut self, now: Nanos) -> bool {
        self.front().send(now, Input::Time);
        self.front().poll_jobs(now);
        let mut moved = self.perform_effects(now);
        moved |= self.front().run_sessions(now);
        moved |= self.perform_effects(now);
        self.front().poll_jobs(now);
        self.state.queue_job_messages(now);
        while let Some(message) = self.state.outbox.pop_front() {
            self.queue(message);
        }
        let routes = self.state.gateway.next_look().is_some();
        let watch = Watch { routes, progress: self.state.spans.awaits_cluster() };
        if std::mem::replace(&mut self.watch, watch) != watch {
            self.queue(Outbound::Watch(watch));
        }
        moved
    }

    /// Queues a message for the core, until the round ends.
    #[inline]
    fn queue(&mut self, message: Outbound) {
        self.unsent.push((self.state.id.index(), message));
    }

    fn sleep_ns(&self, now: Nanos) -> Nanos {
        let timer_ns = self.state.next_deadline().map_or(Nanos::MAX, |at| at.saturating_sub(now));
        let is_waiting = self.watch.progress || !self.state.gateway.is_empty();
        if is_waiting { timer_ns.min(CHECK_LEADERS_NS) } else { timer_ns }
    }

    /// Answers the reads that need no leader, and queues all other requests for the core.
    fn perform_effects(&mut self, now: Nanos) -> bool {
        let mut moved = false;
        loop {
            match self.front().step(now) {
                Step::Idle => return moved,
                Step::Moved => {}
                Step::Core(mut effect) => {
                    let is_answered = match &mut effect {
                        Effect::SendLocally(_, ToLeader::Run(fragment)) => self.read(now, fragment),
                        _ => false,
                    };
                    if !is_answered {
                        self.queue(Outbound::Gateway(effect));
                    }
                }
            }
            moved = true;
        }
    }

    fn read(&mut self, now: Nanos, fragment: &mut Fragment) -> bool {
        let Some(result) = self.reads.answer(fragment, &self.view) else { return false };
        self.state.lease_reads += 1;
        let (node, flow) = (self.view.node(), fragment.flow);
        self.state.lease_queries = self.reads.queries;
        if result.rows_read > 0 {
            self.front().send(now, Input::Reply(node, flow, Reply::RowsRead(result.rows_read)));
        }
        for rows in result.batches.into_iter().filter(|batch| !batch.is_empty()) {
            self.front().send(now, Input::Reply(node, flow, Reply::Rows(Rows::Local(rows))));
        }
        let end = Reply::Finished { count: result.count, commit: Timestamp::MIN };
        self.front().send(now, Input::Reply(node, flow, end));
        true
    }
}
