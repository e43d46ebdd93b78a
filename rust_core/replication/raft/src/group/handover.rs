//! Leadership transfer (Raft thesis 3.10).
//!
//! A leader that is *leaving* accepts no more proposals. Once those in flight are answered and a
//! member has caught up, that member becomes the transfer target. The leader steps down, the target
//! campaigns at once, and the other members are released from supporting the old leader, which also
//! votes for the target. The group is thus leaderless for one round of voting.
//!
//! The target's vote request carries the old leader's release as a *permit*, for members that
//! receive the request first. The old leader never serves a lease read in its term again. If no
//! target catches up within an election timeout, the leader stays.

use phantom_base::{NodeId, ReplicaId, Term, Timestamp, mark, mutant};

use super::{Context, Group, Role};
use crate::progress::{Progress, ProgressState};
use crate::{Body, ElectionCause, LeadershipTransfer, Refused, StepDownCause};

impl Group {
    /// Starts a leadership transfer to `transfer_target`, or to any member if that is `NONE`.
    ///
    /// # Errors
    /// Refused if this replica does not lead, or if there is no eligible target.
    pub fn leave(&mut self, transfer_target: NodeId, cx: &mut Context<'_>) -> Result<(), Refused> {
        if !self.is_leader() {
            return Err(self.not_leader());
        }
        if !self
            .transfer_targets(transfer_target, cx)
            .any(|f| matches!(f.state, ProgressState::Replicate(_)))
        {
            return Err(Refused::NoTransferTarget);
        }
        let Role::Leader(leader) = &mut self.role else { unreachable!("this replica leads") };
        leader.leaving_since.get_or_insert(cx.now);
        leader.transfer_target = transfer_target;
        Ok(())
    }

    fn transfer_targets<'a>(
        &'a self,
        wanted: NodeId,
        cx: &Context<'_>,
    ) -> impl Iterator<Item = &'a Progress> + use<'a> {
        self.voters_with_space(cx)
            .filter(move |f| wanted == NodeId::NONE || wanted == f.member.node)
    }

    /// Whether a leadership transfer is pending, so that proposals are refused.
    pub fn is_leaving(&self) -> bool {
        matches!(&self.role, Role::Leader(leader) if leader.leaving_since.is_some())
    }

    /// Transfers leadership once the target has caught up.
    pub fn transfer_if_ready(&mut self, cx: &mut Context<'_>) {
        if !self.is_leaving() || !self.may_hand_over(cx) {
            return;
        }
        let last = self.log.last();
        let Role::Leader(leader) = &self.role else { unreachable!("this replica leads") };
        let Some(ready) =
            self.transfer_targets(leader.transfer_target, cx).find(|f| f.matched == last)
        else {
            return;
        };
        let transfer_target = ready.member.replica;
        mark!("leadership_handed_over");
        let served = cx.support.hlc();
        self.broadcast(self.term, &Body::Handover { transfer_target, served }, cx);
        if mutant!("lease_kept_after_transfer") {
            let Role::Leader(leader) = &mut self.role else { unreachable!("this replica leads") };
            leader.leaving_since = None;
            return;
        }
        self.become_follower(self.term, None, StepDownCause::Asked, cx);
        // Wait the longest timeout, so that the target campaigns first.
        self.deadline = cx.now + cx.limits.election_max_ns;
    }

    /// Abandons a transfer whose target has not caught up within an election timeout.
    pub(super) fn abort_overdue_transfer(&mut self, cx: &Context<'_>) {
        let patience = cx.limits.election_min_ns;
        if let Role::Leader(leader) = &mut self.role
            && leader.leaving_since.is_some_and(|since| cx.now.saturating_sub(since) > patience)
        {
            mark!("no_transfer_target_caught_up");
            leader.leaving_since = None;
        }
    }

    /// Handles the leader's announcement that it stepped down in favour of `transfer_target`.
    pub(super) fn on_handover(
        &mut self,
        from: ReplicaId,
        transfer_target: ReplicaId,
        served: Timestamp,
        cx: &mut Context<'_>,
    ) {
        if self.is_leader() || self.leader.is_some_and(|leader| leader != from) {
            return;
        }
        self.forget_leader(cx);
        self.heard_at = None;
        self.reset_deadline(cx);
        // A target whose clock is behind `served` waits for its election timer.
        let may_stand = self.check_may_campaign(cx).is_ok() && self.bound_to(cx).is_none();
        if transfer_target == self.me.replica && may_stand {
            self.permit = LeadershipTransfer { term: self.term, served };
            cx.out.elections.count(ElectionCause::Handover);
            self.become_candidate(cx);
        }
    }

    /// Handles the old leader's permit in a transfer target's vote request.
    pub(super) fn on_permit(&mut self, permit: LeadershipTransfer, cx: &mut Context<'_>) {
        if permit.term == Term(0) || permit.term != self.term || self.is_leader() {
            return;
        }
        if let Some(leader) = self.leader.or_else(|| self.fortified_in_this_term()) {
            self.release_promise_to(leader, permit);
        }
        self.forget_leader(cx);
        self.heard_at = None;
    }
}
