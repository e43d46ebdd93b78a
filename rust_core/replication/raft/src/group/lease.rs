//! Leader leases, which let a leader serve reads without a read-index round.
//!
//! A follower *fortifies* its leader: it durably records the epoch in which its node supports the
//! leader's node. While that promise holds, it votes for no other candidate in any term. The
//! promise ends when the follower's clock has passed it and the epoch is withdrawn, or when the
//! leader announces that it stepped down. So the time until which a majority of fortified members
//! supports the leader, the *quorum-supported expiry* (QSE), is a lease:
//!
//! - The majority that elects a later leader includes one of those supporters. That member voted
//!   after its clock had passed the expiry, and its vote carried that clock. So every timestamp of
//!   the later leader is above every read of the earlier one, whatever the clock skew.
//! - Only real-time order depends on the skew. Hence a lease read requires that its timestamp plus
//!   the clock uncertainty is below the QSE.
//! - A member that hears a leader of a newer term may drop its promise to an older one, because the
//!   new leader's majority has passed that promise.
//! - A leader whose lease has expired keeps leading while a majority answers, and reads by rounds.

use phantom_base::{NodeId, ReplicaId, Term, Timestamp, mark, mutant};

use super::leader::Leader;
use super::{Context, Group, Role};
use crate::members::VOTERS_MAX;
use crate::out::Batch;
use crate::progress::Progress;
use crate::{BarrierOutcome, Body, ElectionCause, LeadershipTransfer, Member, quorum};

/// A lapsed promise triggers an election only if the leader was also silent for this many
/// heartbeats.
const SILENT_HEARTBEATS: u64 = 3;

/// A follower's promise to vote for no candidate but its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fortified {
    pub leader: ReplicaId,
    /// The epoch in which this node supports the leader's node.
    pub epoch: u64,
    /// The term of the promise; after a restart possibly a later one, never an earlier one.
    term: Term,
    /// Set once the leader has stepped down: the promise ends at this time at the latest.
    released: Option<Timestamp>,
    /// The batch of log records that must be durable before the promise is reported.
    needs: Batch,
}

impl Group {
    /// Restores the promise that the log recorded before a restart.
    pub(super) fn restored_promise(&self, leader: ReplicaId, epoch: u64) -> Option<Fortified> {
        let is_promise = epoch > 0 && leader != self.me.replica;
        let (term, released, needs) = (self.term, None, Batch(0));
        is_promise.then_some(Fortified { leader, epoch, term, released, needs })
    }

    /// The node and epoch of this replica's promise.
    pub fn promised(&self) -> Option<(NodeId, u64)> {
        let fortified = self.fortified.as_ref()?;
        Some((Member::of(fortified.leader).node, fortified.epoch))
    }

    /// The leader that this replica has fortified in the current term.
    pub(super) fn fortified_in_this_term(&self) -> Option<ReplicaId> {
        self.fortified.filter(|promise| promise.term == self.term).map(|promise| promise.leader)
    }

    /// The only replica that this one may vote for, while a promise binds it.
    pub(super) fn bound_to(&self, cx: &Context<'_>) -> Option<ReplicaId> {
        let fortified = self.fortified.as_ref()?;
        let node = Member::of(fortified.leader).node;
        if mutant!("promise_to_an_unlisted_replica_forgotten") && self.members().on(node).is_none()
        {
            return None;
        }
        if mutant!("learner_breaks_its_promise") && !self.members().has_vote(self.me.replica) {
            return None;
        }
        let is_released = fortified.released.is_some_and(|served| cx.support.hlc() >= served);
        let is_bound = !is_released && cx.support.binds(node, fortified.epoch);
        is_bound.then_some(fortified.leader)
    }

    /// Fortifies the leader of this term, if this node supports the leader's node.
    pub(super) fn fortify(&mut self, leader: ReplicaId, cx: &mut Context<'_>) {
        let member = Member::of(leader);
        let Some(epoch) = cx.support.supported(member.node) else {
            if self.fortified.is_some_and(|promise| promise.leader != leader) {
                self.fortified = None; // Its majority has passed that promise.
            }
            return;
        };
        let is_same = |promise: &Fortified| promise.leader == leader && promise.term == self.term;
        if self.fortified.is_some_and(|promise| is_same(&promise) && promise.epoch >= epoch) {
            return;
        }
        let (term, needs) = (self.term, cx.out.batch);
        self.fortified = Some(Fortified { leader, epoch, term, released: None, needs });
        self.save(self.commit, cx);
        assert_eq!(self.newest_batch, needs, "the promise is in the record of this batch");
    }

    /// The epoch in which `leader` is fortified in this term, or 0. A promise that is not yet
    /// durable is reported only in an answer that `waits` for the sync.
    pub(super) fn reported_epoch(&self, leader: ReplicaId, waits: bool, cx: &Context<'_>) -> u64 {
        let holds = |promise: &Fortified| {
            let is_durable = waits || promise.needs <= cx.out.durable;
            promise.leader == leader
                && promise.term == self.term
                && promise.released.is_none()
                && is_durable
        };
        self.fortified.as_ref().filter(|promise| holds(promise)).map_or(0, |promise| promise.epoch)
    }

    /// Records that `from` has stepped down. A promise to it ends once the local clock reaches
    /// `transfer.served`.
    pub(super) fn release_promise_to(&mut self, from: ReplicaId, transfer: LeadershipTransfer) {
        if let Some(promise) = &mut self.fortified
            && promise.leader == from
            && promise.term <= transfer.term
        {
            // Each release stays valid, so the earliest one applies.
            let served = transfer.served;
            promise.released = Some(promise.released.map_or(served, |before| before.min(served)));
        }
    }

    /// Releases the fortified followers when a newer term ends this leadership.
    pub(super) fn release_fortified_followers(&self, leader: &Leader, cx: &mut Context<'_>) {
        let served = cx.support.hlc();
        for follower in leader.followers.iter().filter(|follower| follower.epoch > 0) {
            self.send(follower.member.replica, self.term, Body::Resignation { served }, cx);
        }
    }

    /// The release to send to replicas that may still be bound to this one. A candidate gives none,
    /// since it may yet lead its term; a follower never leads its current term.
    pub(super) fn transfer(&self, cx: &Context<'_>) -> LeadershipTransfer {
        match self.role {
            Role::Leader(_) | Role::Candidate(_) => LeadershipTransfer::default(),
            _ => LeadershipTransfer { term: self.term, served: cx.support.hlc() },
        }
    }

    /// Asks a silent leader whether it still leads, since its step-down message may have been lost.
    pub(super) fn probe_silent_leader(&self, leader: ReplicaId, cx: &mut Context<'_>) {
        mark!("silent_leader_asked");
        let last = self.log.last_position();
        self.send(leader, self.term.next(), Body::PreVote { last }, cx);
    }

    /// Brings the election forward after this node withdrew its support from `node`, and returns
    /// whether it did. The election is not moved if the leader's messages still arrive, because
    /// then only its disk is slow.
    pub fn support_lapsed(&mut self, node: NodeId, cx: &mut Context<'_>) -> bool {
        let is_of_node = self.promised().is_some_and(|(promised, _)| promised == node);
        let patience = SILENT_HEARTBEATS * cx.limits.heartbeat_ns;
        let is_heard = self.heard_at.is_some_and(|at| cx.now.saturating_sub(at) < patience);
        let is_due = is_of_node && !is_heard && !self.is_leader();
        if is_due {
            mark!("election_without_the_timer");
            let spread = cx.limits.heartbeat_ns.max(1);
            self.deadline = self.deadline.min(cx.now + cx.random.below(spread));
            self.early_election_cause = Some(ElectionCause::SupportWithdrawn);
        }
        is_due
    }

    /// Up to when a majority of fortified voters supports this leader, as far as is known at `now`.
    fn expiry(&self, now: Timestamp, cx: &Context<'_>) -> Timestamp {
        let Role::Leader(leader) = &self.role else { return Timestamp::MIN };
        let mut expiries = [Timestamp::MIN; VOTERS_MAX];
        let mut slots = expiries.iter_mut();
        *slots.next().expect("each voter has a slot") = cx.support.own(now);
        let mut count = 1;
        let counts = |f: &&Progress| f.is_voter || mutant!("learner_supports_a_lease");
        for (follower, slot) in leader.followers.iter().filter(counts).zip(slots) {
            count += 1;
            let promise = cx.support.held(follower.member.node);
            if promise.epoch == follower.epoch {
                *slot = promise.until;
            }
        }
        let (voters, _) = expiries.split_at_mut(count);
        quorum::reached(voters)
    }

    /// Whether this leader may read at `timestamp` without a round: an entry of its term is applied, and
    /// `timestamp` plus the clock uncertainty is below the lease's expiry.
    pub fn has_lease(&mut self, timestamp: Timestamp, cx: &Context<'_>) -> bool {
        let expiry = self.expiry(timestamp, cx);
        let Role::Leader(leader) = &mut self.role else { return false };
        if self.applied < leader.term_start {
            return false;
        }
        // The milliseconds of a timestamp lie above its 16 logical bits.
        let end = Timestamp(timestamp.0.saturating_add(cx.uncertainty_ms << 16));
        // Promises are never shortened, so the expiry does not decrease under one member list.
        leader.expiry = leader.expiry.max(expiry);
        end < leader.expiry || mutant!("read_below_an_expired_lease")
    }

    /// The outcome of a barrier under a lease: every write that this leader acknowledged is applied
    /// here.
    pub fn lease_outcome(&self, timestamp: Timestamp) -> BarrierOutcome {
        BarrierOutcome::Open { applied: self.applied, timestamp, term: self.term }
    }

    /// The latest lease expiry computed in this term.
    pub fn lease_expiry(&self) -> Timestamp {
        match &self.role {
            Role::Leader(leader) => leader.expiry,
            _ => Timestamp::MIN,
        }
    }
}
