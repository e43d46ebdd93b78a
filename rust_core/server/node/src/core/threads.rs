//! The core's side of its session threads: their mailboxes, and their view of the cluster.
//!
//! A request must not reach a peer over another link than the one that its gateway meant: the gateway
//! settles it when it learns that this link has closed, and would never release its locks. So the core
//! drops a thread's messages for a peer until the thread has confirmed each such loss.
//!
//! The threads share one mailbox for the core. A rollback is answered once its message is posted, and a
//! request that another client sends afterwards must not overtake it: it would find the locks still held.

use phantom_base::sync::Arc;
use phantom_base::{Clock, Map, Nanos, NodeId, mutant};
use phantom_gateway::cluster::ClusterView;
use phantom_groups::Replication;
use phantom_session::health::Profile;

use crate::front::{Counts, Inbound, Mailboxes, Outbound, WATCH_EVERY_NS, Watch};

/// The interval at which the view is renewed while nobody waits for a change of it.
const VIEW_EVERY_NS: Nanos = 100_000_000;

struct Thread {
    mailboxes: Mailboxes,
    /// The messages of the current round.
    queued: Vec<Inbound>,
    /// For each peer, the closed links that the thread has not confirmed.
    unseen_losses: Map<NodeId, u32>,
    watch: Watch,
}

/// The facts whose change renews the view at once; they cost nothing to compare. In order: the common
/// features, the count of voter changes, the number of readable replicas, and whether the node has shards,
/// installs the catalog, and is a standby.
type Summary = (u64, u64, usize, [bool; 3]);

/// The session threads of a node. Their fronts are numbered from 1.
#[derive(Default)]
pub struct SessionThreads {
    threads: Vec<Thread>,
    /// When the view was made; `None` if it is known to be out of date.
    viewed_at: Option<Nanos>,
    summary: Summary,
    /// Whether the core has done anything since then.
    has_moved: bool,
}

impl SessionThreads {
    pub fn add(&mut self, mailboxes: Mailboxes) {
        let (queued, unseen_losses, watch) = Default::default();
        self.threads.push(Thread { mailboxes, queued, unseen_losses, watch });
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.threads.len()
    }

    fn thread_of(&mut self, front: usize) -> Option<&mut Thread> {
        self.threads.get_mut(front.checked_sub(1)?)
    }

    /// Queues a message, unless there is no such front: a peer may send any number.
    #[inline]
    pub fn queue(&mut self, front: usize, message: Inbound) {
        if let Some(thread) = self.thread_of(front) {
            thread.queued.push(message);
        }
    }

    pub fn queue_for_all(&mut self, message: impl Fn() -> Inbound) {
        self.threads.iter_mut().for_each(|thread| thread.queued.push(message()));
    }

    /// Posts the node's profile at once, since a client may be handed over before the round ends.
    pub fn describe(&self, profile: &Arc<Profile>) {
        for thread in &self.threads {
            thread.mailboxes.inbound.post(Inbound::Describe(Arc::clone(profile)));
        }
    }

    /// Moves the messages of all threads into an empty buffer, in the order in which they were posted.
    pub fn take(&self, buffer: &mut Vec<(usize, Outbound)>) {
        if let Some(any) = self.threads.first() {
            any.mailboxes.outbound.take_into(buffer);
        }
        if mutant!("threads_heard_one_by_one") {
            buffer.sort_by_key(|(front, _)| *front);
        }
    }

    /// Leaders, members or links have changed.
    pub fn outdate_view(&mut self) {
        self.viewed_at = None;
    }

    /// Tells all threads that the link to a peer has closed.
    pub fn peer_gone(&mut self, peer: NodeId) {
        self.outdate_view();
        for thread in &mut self.threads {
            *thread.unseen_losses.entry(peer).or_default() += 1;
            thread.queued.push(Inbound::PeerGone(peer));
        }
    }

    pub fn confirm_loss(&mut self, front: usize, peer: NodeId) {
        let unseen = self.thread_of(front).and_then(|thread| thread.unseen_losses.get_mut(&peer));
        *unseen.expect("a front confirms only sent updates") -= 1;
    }

    /// Whether a front's next message for a peer is meant for the present link.
    #[inline]
    pub fn may_send(&mut self, front: usize, peer: NodeId) -> bool {
        let unseen = self.thread_of(front).and_then(|thread| thread.unseen_losses.get(&peer));
        unseen.is_none_or(|count| *count == 0) || mutant!("request_sent_over_a_later_link")
    }

    pub fn set_watch(&mut self, front: usize, watch: Watch) {
        if let Some(thread) = self.thread_of(front) {
            thread.watch = watch;
        }
    }

    /// Ends a round, in which the core has `moved` or not: renews the view if that is due, and posts the
    /// queued messages. Returns when the next view is due, if a thread waits for it.
    pub fn post(
        &mut self,
        (replication, clock): (&mut Replication, &Arc<dyn Clock>),
        (moved, is_standby): (bool, bool),
        now: Nanos,
    ) -> Option<Nanos> {
        if self.threads.is_empty() {
            return None;
        }
        self.has_moved |= moved;
        let is_watched = self.threads.iter().any(|thread| thread.watch.routes);
        let every_ns = if is_watched && self.has_moved { WATCH_EVERY_NS } else { VIEW_EVERY_NS };
        let summary = (
            replication.common_features(),
            replication.routes().voter_changes(),
            replication.readable_count(),
            [replication.has_shards(), replication.is_installing_catalog(), is_standby],
        );
        if summary != self.summary || self.viewed_at.is_none_or(|at| now >= at + every_ns) {
            (self.viewed_at, self.summary, self.has_moved) = (Some(now), summary, false);
            let view = ClusterView::of(replication, clock);
            // All views come first: one thread's client may go on to another thread.
            self.threads
                .iter()
                .for_each(|thread| *thread.mailboxes.view.lock() = Some(view.clone()));
        }
        for Thread { mailboxes, queued, watch, .. } in &mut self.threads {
            mailboxes.inbound.post_all(queued);
            if moved && watch.progress {
                mailboxes.runtime.ring();
            }
        }
        self.viewed_at.filter(|_| is_watched && self.has_moved).map(|at| at + WATCH_EVERY_NS)
    }

    /// Adds the threads' latest counts.
    pub fn add_counts(&self, counts: &mut Counts) {
        self.threads.iter().for_each(|thread| counts.add(&thread.mailboxes.counts.lock()));
    }
}
