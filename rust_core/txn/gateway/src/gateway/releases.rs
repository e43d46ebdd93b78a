//! Confirmations that peers have released a session's locks.
//!
//! A client that is told of a rollback may tell others, whose NOWAIT or SKIP LOCKED reaches the leader
//! through another node. So a release is followed by a `Confirm`, which its receiver answers at once,
//! and the session's output waits for that answer. Links keep the order of the two messages.

use phantom_base::{Map, Nanos, NodeId, Set, Timestamp};
use phantom_leader::work::FlowId;

use super::{Context, Effect, FlowEvent, LEADER_WAIT_NS, Owner, SILENCE_NS};

/// A confirmation that has not arrived.
struct Awaited {
    /// The pid of the session whose locks were released.
    pid: u32,
    peer: NodeId,
    gives_up_at: Nanos,
}

/// The confirmations that a gateway waits for. Their ids come from the sequence of its flows.
#[derive(Default)]
pub struct Releases {
    /// The sessions and peers of the releases of the current step.
    unasked: Set<(u32, NodeId)>,
    awaited: Map<FlowId, Awaited>,
    by_pid: Set<(u32, FlowId)>,
}

impl Releases {
    /// Whether no confirmation is awaited.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.awaited.is_empty()
    }

    /// The id of the first confirmation that the session with this pid still waits for.
    #[inline]
    pub fn oldest_unconfirmed(&self, pid: u32) -> Option<FlowId> {
        self.by_pid.range((pid, 0)..=(pid, FlowId::MAX)).next().map(|(_, id)| *id)
    }

    /// Records that a peer was sent a message that releases locks of a session.
    pub(super) fn note(&mut self, pid: u32, peer: NodeId) {
        self.unasked.insert((pid, peer));
    }

    #[inline]
    pub(super) fn has_unasked(&self) -> bool {
        !self.unasked.is_empty()
    }

    pub(super) fn take_unasked(&mut self) -> Set<(u32, NodeId)> {
        std::mem::take(&mut self.unasked)
    }

    pub(super) fn await_reply(&mut self, id: FlowId, pid: u32, peer: NodeId, now: Nanos) {
        self.awaited.insert(id, Awaited { pid, peer, gives_up_at: now + LEADER_WAIT_NS });
        self.by_pid.insert((pid, id));
    }

    /// Takes a peer's reply. Returns the notification of its session, if it is a confirmation.
    pub(super) fn confirm(&mut self, from: NodeId, id: FlowId) -> Option<Effect> {
        self.awaited.get(&id).filter(|awaited| awaited.peer == from)?;
        self.remove(id)
    }

    /// Stops waiting for a peer whose link has closed, which releases all of this node's locks there.
    /// Returns the notifications of the sessions concerned.
    pub(super) fn peer_gone(&mut self, peer: NodeId) -> Vec<Effect> {
        self.remove_if(|awaited| awaited.peer == peer)
    }

    /// Like `peer_gone`, for the peers that are silent or have had long enough. A frozen node must not
    /// keep a client from its answer.
    pub(super) fn expire(&mut self, context: Context<'_>) -> Vec<Effect> {
        self.remove_if(|awaited| {
            context.now >= awaited.gives_up_at || !context.leaders.hears(awaited.peer, SILENCE_NS)
        })
    }

    fn remove_if(&mut self, is_over: impl Fn(&Awaited) -> bool) -> Vec<Effect> {
        let over = self.awaited.iter().filter(|(_, awaited)| is_over(awaited));
        let ids: Vec<FlowId> = over.map(|(id, _)| *id).collect();
        ids.into_iter().filter_map(|id| self.remove(id)).collect()
    }

    fn remove(&mut self, id: FlowId) -> Option<Effect> {
        let Awaited { pid, .. } = self.awaited.remove(&id)?;
        self.by_pid.remove(&(pid, id));
        Some(Effect::Notify(Owner::Releases(pid), FlowEvent::Finished(0, Timestamp::MIN)))
    }
}
