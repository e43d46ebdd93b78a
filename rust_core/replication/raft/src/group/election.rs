//! Campaigns, votes and timers (Raft thesis 3.4, 9.6).
//!
//! An expired timer only *reports* that an election is due; the caller decides whether to
//! `campaign`. A candidate's own vote, like any other, counts only once it is durable, and is
//! required to win: a leader that lost its term in a crash could otherwise lead the same term
//! twice.

use phantom_base::{ReplicaId, Term, mark};

use super::{Context, Group, Role, Votes};
use crate::out::DurableAction;
use crate::{Body, ElectionCause, Event, LeadershipTransfer, Position, Refused, StepDownCause};

impl Group {
    /// Starts an election. With `prevote` the term rises only if a majority would vote for this
    /// replica. The election is counted under `cause`, or else under the cause that the replica
    /// recorded.
    pub fn campaign(
        &mut self,
        prevote: bool,
        cause: Option<ElectionCause>,
        cx: &mut Context<'_>,
    ) -> Result<(), Refused> {
        // Do not disrupt a live leader, or a candidate that has just received this vote.
        if self.is_leader() {
            return Err(Refused::Leads);
        }
        self.check_may_campaign(cx)?;
        if self.hears_leader(cx) || self.bound_to(cx).is_some() {
            return Err(Refused::SupportsLeader);
        }
        if self.awaits_candidate(cx) {
            return Err(Refused::SupportsCandidate);
        }

        let recorded_cause = self.early_election_cause.take().unwrap_or(ElectionCause::Silence);
        cx.out.elections.count(cause.unwrap_or(recorded_cause));
        self.forget_leader(cx);
        self.reset_deadline(cx);

        // A sole voter needs no pre-vote.
        if prevote && !self.is_alone() {
            let granted = [self.me.replica].into();
            self.role = Role::PreCandidate(Votes { granted, ..Votes::default() });
            let last = self.log.last_position();
            self.send_to_voters(self.term.next(), &Body::PreVote { last }, cx);
        } else {
            self.become_candidate(cx);
        }
        Ok(())
    }

    /// Raises the term, votes for itself and asks the others.
    pub(super) fn become_candidate(&mut self, cx: &mut Context<'_>) {
        assert_eq!(self.bound_to(cx), None, "{}: a leader's supporter may not campaign", self.gid);
        self.term = self.term.next();
        self.vote = Some(self.me.replica);
        self.fortified = None;
        self.leader = None;
        self.heard_at = None;
        self.role = Role::Candidate(Votes::default());
        self.fail_barriers(self.not_leader(), cx);
        self.save(self.commit, cx);
        self.voted(cx);
        cx.out.hold(self.newest_batch, DurableAction::OwnVote { gid: self.gid, term: self.term });
        let last = self.log.last_position();
        let is_transfer_target = self.permit.term.next() == self.term;
        let permit = if is_transfer_target { self.permit } else { LeadershipTransfer::default() };
        self.send_to_voters(self.term, &Body::Vote { last, permit }, cx);
    }

    /// Counts the candidate's own vote for `term`, now that it is durable.
    pub fn own_vote_synced(&mut self, term: Term, cx: &mut Context<'_>) {
        if self.term == term
            && let Role::Candidate(votes) = &mut self.role
        {
            votes.granted.insert(self.me.replica);
            self.count_votes(cx);
        }
    }

    fn count_votes(&mut self, cx: &mut Context<'_>) {
        let (voter_count, needed) = (self.members().voters.len(), self.quorum());
        let (Role::Candidate(votes) | Role::PreCandidate(votes)) = &self.role else { return };
        let has_own = votes.granted.contains(&self.me.replica);
        if self.count_voters(&votes.granted) >= needed && has_own {
            match &self.role {
                Role::PreCandidate(_) => self.become_candidate(cx),
                _ => self.become_leader(cx),
            }
        } else if voter_count - self.count_voters(&votes.refused) < needed {
            self.role = Role::Follower;
        }
    }

    /// Whether this replica is the leader of this term, or has had contact with it within an
    /// election timeout.
    pub(super) fn hears_leader(&self, cx: &Context<'_>) -> bool {
        let heard = |at| cx.now.saturating_sub(at) < cx.limits.election_min_ns;
        self.is_leader() || (self.leader.is_some() && self.heard_at.is_some_and(heard))
    }

    /// Whether to ignore a vote request for `term`, because this replica supports another leader or
    /// is in contact with one.
    pub(super) fn ignores(&self, candidate: ReplicaId, term: Term, cx: &Context<'_>) -> bool {
        let is_bound = self.bound_to(cx).is_some_and(|leader| leader != candidate);
        is_bound || (term > self.term && self.hears_leader(cx))
    }

    /// Extends the election timer after a vote, to allow time for the vote to become durable.
    fn voted(&mut self, cx: &mut Context<'_>) {
        self.voted_at = Some(cx.now);
        self.reset_deadline(cx);
        self.deadline += cx.limits.vote_ns();
    }

    /// Whether this replica's vote may still be syncing. Another campaign would then disrupt an
    /// election that is about to succeed.
    fn awaits_candidate(&self, cx: &Context<'_>) -> bool {
        let lasts = |at| cx.now.saturating_sub(at) < cx.limits.vote_ns();
        self.leader.is_none() && self.voted_at.is_some_and(lasts)
    }

    fn has_votable_log(&self, candidate: Position) -> bool {
        candidate >= self.log.last_position()
    }

    /// Answers a pre-vote. Neither answer changes any state.
    pub(super) fn on_pre_vote(
        &mut self,
        from: ReplicaId,
        asked: Term,
        last: Position,
        cx: &mut Context<'_>,
    ) {
        let transfer = self.transfer(cx);
        if asked <= self.term {
            // The candidate is behind, and will adopt the term in the answer.
            return self.answer(from, Body::PreVoteAnswer { granted: false, transfer }, cx);
        }
        let is_bound = self.bound_to(cx).is_some_and(|leader| leader != from);
        if is_bound || self.hears_leader(cx) || self.awaits_candidate(cx) {
            mark!("pre_candidate_ignored_while_leader_is_heard");
        } else if self.has_votable_log(last) {
            self.send(from, asked, Body::PreVoteAnswer { granted: true, transfer }, cx);
        } else {
            self.answer(from, Body::PreVoteAnswer { granted: false, transfer }, cx);
        }
    }

    /// Handles a granted pre-vote. It names the term that was asked for, which is one above this replica's.
    pub(super) fn on_pre_vote_granted(
        &mut self,
        from: ReplicaId,
        asked: Term,
        cx: &mut Context<'_>,
    ) {
        if asked == self.term.next()
            && let Role::PreCandidate(votes) = &mut self.role
        {
            votes.granted.insert(from);
            self.count_votes(cx);
        }
    }

    pub(super) fn on_pre_vote_refused(&mut self, from: ReplicaId, cx: &mut Context<'_>) {
        if let Role::PreCandidate(votes) = &mut self.role {
            votes.refused.insert(from);
            self.count_votes(cx);
        }
    }

    pub(super) fn on_vote(&mut self, from: ReplicaId, last: Position, cx: &mut Context<'_>) {
        let can_vote = self.vote.is_none() && self.leader.is_none();
        let granted = self.vote == Some(from) || (can_vote && self.has_votable_log(last));
        if granted && self.vote.is_none() {
            self.vote = Some(from);
            self.fortified = None; // What held has passed, or was for this candidate.
            self.save(self.commit, cx);
            self.voted(cx);
        }
        self.answer(from, Body::VoteAnswer { granted }, cx);
    }

    pub(super) fn on_vote_answer(&mut self, from: ReplicaId, granted: bool, cx: &mut Context<'_>) {
        if let Role::Candidate(votes) = &mut self.role {
            let side = if granted { &mut votes.granted } else { &mut votes.refused };
            side.insert(from);
            self.count_votes(cx);
        }
    }

    /// Becomes a follower of `leader` in `term`, ending this replica's previous role.
    pub(super) fn become_follower(
        &mut self,
        term: Term,
        leader: Option<ReplicaId>,
        why: StepDownCause,
        cx: &mut Context<'_>,
    ) {
        assert!(term >= self.term, "{}: the term decreased", self.gid);
        if let Role::Leader(led) = &self.role {
            cx.out.uncommitted -= led.uncommitted_bytes();
            if why == StepDownCause::NewerTerm {
                self.release_fortified_followers(led, cx);
            }
            // Pending proposals may still be resolved here; after this deadline their outcome is
            // unknown.
            self.proposals_until = cx.now + cx.limits.election_max_ns;
            cx.out.events.push(Event::LostLeadership { gid: self.gid, term: self.term, why });
        }
        self.role = Role::Follower;
        self.leader = leader;
        self.heard_at = None;
        if term > self.term {
            self.term = term;
            self.vote = None;
            self.voted_at = None;
            self.save(self.commit, cx);
        }
        self.fail_barriers(self.not_leader(), cx);
        self.reset_deadline(cx);
    }

    /// Handles a message from the leader of this term.
    pub(super) fn follow(&mut self, leader: ReplicaId, cx: &mut Context<'_>) {
        assert!(
            !self.is_leader() && self.leader.is_none_or(|known| known == leader),
            "{}: {leader} and {:?} both lead {}",
            self.gid,
            self.leader.unwrap_or(self.me.replica),
            self.term
        );
        if self.leader.is_none() {
            self.role = Role::Follower;
            self.leader = Some(leader);
        }
        self.hear_leader(cx);
        self.fortify(leader, cx);
    }

    /// Forgets the leader of this term, and fails the barriers that only it could have confirmed.
    pub(super) fn forget_leader(&mut self, cx: &mut Context<'_>) {
        if self.leader.take().is_some() {
            self.fail_barriers(self.not_leader(), cx);
        }
    }

    /// Whether the election timer has expired; if so, restarts it.
    pub(super) fn election_due(&mut self, cx: &mut Context<'_>) -> bool {
        if cx.now < self.deadline {
            return false;
        }
        self.forget_leader(cx);
        if matches!(self.role, Role::PreCandidate(_)) {
            self.role = Role::Follower;
        }
        self.reset_deadline(cx);
        if let Some(leader) = self.bound_to(cx) {
            self.probe_silent_leader(leader, cx);
            return false;
        }
        self.check_may_campaign(cx).is_ok()
    }

    pub(super) fn reset_deadline(&mut self, cx: &mut Context<'_>) {
        let spread = cx.limits.election_max_ns - cx.limits.election_min_ns;
        self.deadline = cx.now + cx.limits.election_min_ns + cx.random.below(spread.max(1));
    }

    /// Gives up leadership and notifies the followers, so that they need not wait for their timers.
    pub fn step_down(&mut self, why: StepDownCause, cx: &mut Context<'_>) -> Result<(), Refused> {
        if !self.is_leader() {
            return Err(self.not_leader());
        }
        let served = cx.support.hlc();
        self.broadcast(self.term, &Body::Resignation { served }, cx);
        self.become_follower(self.term, None, why, cx);
        // Wait the longest timeout, so that another member campaigns first.
        self.deadline = cx.now + cx.limits.election_max_ns;
        Ok(())
    }

    pub(super) fn on_resignation(&mut self, from: ReplicaId, cx: &mut Context<'_>) {
        if self.leader.is_none_or(|leader| leader == from) && !self.is_leader() {
            self.leader = None;
            self.heard_at = None;
            self.fail_barriers(self.not_leader(), cx);
            self.deadline = cx.now;
            self.early_election_cause = Some(ElectionCause::Resignation);
        }
    }
}
