//! Read barriers by read-index rounds (Raft thesis 6.4).
//!
//! Once an entry of its own term is committed, a leader knows that its commit index is the
//! newest. It then asks all voters to confirm its leadership, under a context that was never
//! used before (reuse caused stale reads in etcd#20418). Confirmation by a majority proves that
//! no newer leader had committed anything when the round began. All waiting barriers share a
//! round, and a confirmation also counts for earlier rounds.
//!
//! A follower asks its leader for a round, and opens the barrier once it has applied the
//! leader's commit index. A leader with a lease needs no round (`lease`).

use std::collections::VecDeque;

use phantom_base::{LogIndex, Nanos, ReplicaId, Set, Term, Timestamp, mark, mutant};

use super::{Context, Group};
use crate::{BarrierAnswer, BarrierOutcome, Body, Refused, Token};

/// A requester that waits for a round.
#[derive(Clone, Copy, Debug)]
enum Waiter {
    Own(Token),
    Follower { replica: ReplicaId, request: u64 },
}

/// A round in flight. It belongs to the group's current term and fails when the term changes.
#[derive(Debug)]
struct Round {
    context: u64,
    /// The commit index when the round began.
    index: LogIndex,
    timestamp: Timestamp,
    waiters: Vec<Waiter>,
    confirmed_by: Set<ReplicaId>,
}

/// A follower's read-index request to its leader.
#[derive(Debug)]
struct ReadIndexRequest {
    request: u64,
    tokens: Vec<Token>,
    asked_at: Nanos,
}

/// A barrier that is confirmed, and waits for `index` to be applied here.
#[derive(Debug)]
struct Opening {
    token: Token,
    index: LogIndex,
    timestamp: Timestamp,
    term: Term,
}

/// All barriers of a group.
#[derive(Debug, Default)]
pub struct Barriers {
    waiting: Vec<Waiter>,
    rounds: VecDeque<Round>,
    requests: Vec<ReadIndexRequest>,
    openings: Vec<Opening>,
    /// Tokens in all of the above.
    tokens: usize,
}

impl Barriers {
    pub fn has_requests(&self) -> bool {
        !self.requests.is_empty()
    }
}

impl Group {
    /// Asks for a barrier; the answer comes with `token`.
    pub fn barrier(&mut self, token: Token, cx: &mut Context<'_>) -> Result<(), Refused> {
        if self.leader.is_none() || self.is_installing {
            return Err(self.not_leader());
        }
        if self.barriers.tokens >= cx.limits.tokens_max {
            return Err(Refused::Busy);
        }
        self.barriers.tokens += 1;
        self.barriers.waiting.push(Waiter::Own(token));
        Ok(())
    }

    /// Whether any barrier waits for a round to begin.
    pub fn wants_round(&self) -> bool {
        !self.barriers.waiting.is_empty()
    }

    /// Starts one round, or sends one request to the leader, for all waiting barriers. `timestamp` is the
    /// current time.
    pub fn begin_round(&mut self, timestamp: Timestamp, cx: &mut Context<'_>) {
        if self.barriers.waiting.is_empty() {
            return;
        }
        if mutant!("barrier_skipped") {
            return self.skip_round(timestamp, cx);
        }

        // A lease confirms barriers without any message.
        if self.has_lease(timestamp, cx) {
            mark!("round_spared_by_a_lease");
            for waiter in std::mem::take(&mut self.barriers.waiting) {
                self.confirm(waiter, self.commit, timestamp, cx);
            }
        } else if self.is_leader() {
            // A leader's commit index is current only once it has committed in its own term.
            if !self.has_committed_in_term() {
                mark!("barrier_waits_for_own_term");
                return;
            }

            // A majority must confirm that this replica still leads.
            let waiters = std::mem::take(&mut self.barriers.waiting);
            let context = cx.fresh_context();
            let confirmed_by = [self.me.replica].into();
            let round = Round { context, index: self.commit, timestamp, waiters, confirmed_by };
            self.barriers.rounds.push_back(round);
            self.send_to_voters(self.term, &Body::Round { context }, cx);
            self.close_rounds(cx);
        } else if let Some(leader) = self.leader {
            // A follower requests the read index from its leader.
            let request = cx.fresh_context();
            let tokens = std::mem::take(&mut self.barriers.waiting)
                .into_iter()
                .map(|waiter| match waiter {
                    Waiter::Own(token) => token,
                    Waiter::Follower { .. } => unreachable!("read barrier on a non-leader"),
                })
                .collect();
            self.barriers.requests.push(ReadIndexRequest { request, tokens, asked_at: cx.now });
            self.send(leader, self.term, Body::Ask { request }, cx);
        }
    }

    /// A deliberate bug for mutation tests: confirms reads without a quorum.
    fn skip_round(&mut self, timestamp: Timestamp, cx: &mut Context<'_>) {
        for waiter in std::mem::take(&mut self.barriers.waiting) {
            self.confirm(waiter, self.applied, timestamp, cx);
        }
    }

    pub(super) fn on_round_answer(&mut self, from: ReplicaId, context: u64, cx: &mut Context<'_>) {
        if !self.is_leader() {
            return;
        }
        // Confirming a later round implies confirming the earlier ones.
        for round in self.barriers.rounds.iter_mut().filter(|round| round.context <= context) {
            round.confirmed_by.insert(from);
        }
        self.heard(from, cx.now);
        self.close_rounds(cx);
    }

    fn heard(&mut self, from: ReplicaId, now: Nanos) {
        if let super::Role::Leader(leader) = &mut self.role {
            let mut followers = leader.followers.iter_mut();
            if let Some(follower) = followers.find(|f| f.member.replica == from) {
                follower.heard_at = now;
            }
        }
    }

    /// Whether a majority of the voters in force has confirmed the round. A replica that has lost
    /// its vote since its answer no longer counts.
    fn is_confirmed(&self, round: &Round) -> bool {
        let counts_all = mutant!("learner_confirms_a_round");
        let confirmations = if counts_all {
            round.confirmed_by.len()
        } else {
            self.count_voters(&round.confirmed_by)
        };
        confirmations >= self.quorum()
    }

    pub(super) fn close_rounds(&mut self, cx: &mut Context<'_>) {
        while self.barriers.rounds.front().is_some_and(|round| self.is_confirmed(round)) {
            let round = self.barriers.rounds.pop_front().expect("the queue is not empty");
            for waiter in round.waiters {
                self.confirm(waiter, round.index, round.timestamp, cx);
            }
        }
        self.open_barriers(cx);
    }

    fn confirm(
        &mut self,
        waiter: Waiter,
        index: LogIndex,
        timestamp: Timestamp,
        cx: &mut Context<'_>,
    ) {
        match waiter {
            Waiter::Own(token) => {
                let opening = Opening { token, index, timestamp, term: self.term };
                self.barriers.openings.push(opening);
                self.open_barriers(cx);
            }
            Waiter::Follower { replica, request } => {
                self.send(replica, self.term, Body::Answer { request, index, timestamp }, cx);
                self.send_commit_now(cx.now);
            }
        }
    }

    pub(super) fn on_ask(&mut self, from: ReplicaId, request: u64, cx: &mut Context<'_>) {
        let waiting = self.barriers.waiting.len();
        if self.is_leader() && waiting < cx.limits.tokens_max {
            self.barriers.waiting.push(Waiter::Follower { replica: from, request });
        }
    }

    pub(super) fn on_answer(
        &mut self,
        request: u64,
        index: LogIndex,
        timestamp: Timestamp,
        cx: &mut Context<'_>,
    ) {
        let position = self.barriers.requests.iter().position(|ask| ask.request == request);
        let Some(at) = position else { return }; // A duplicate reply to a resent request.
        let ask = self.barriers.requests.remove(at);
        let term = self.term;
        let openings =
            ask.tokens.into_iter().map(|token| Opening { token, index, timestamp, term });
        self.barriers.openings.extend(openings);
        self.open_barriers(cx);
    }

    /// Opens the confirmed barriers whose index is applied.
    pub(super) fn open_barriers(&mut self, cx: &mut Context<'_>) {
        let (gid, applied) = (self.gid, self.applied);
        for opening in self.barriers.openings.extract_if(.., |o| o.index <= applied) {
            let Opening { token, timestamp, term, .. } = opening;
            self.barriers.tokens -= 1;
            let outcome = BarrierOutcome::Open { applied, timestamp, term };
            cx.out.barriers.push(BarrierAnswer { token, gid, outcome });
        }
    }

    /// Refuses all unconfirmed barriers, because the leadership that they relied on has changed.
    pub(super) fn fail_barriers(&mut self, refused: Refused, cx: &mut Context<'_>) {
        let barriers = &mut self.barriers;
        let waiting = std::mem::take(&mut barriers.waiting);
        let in_rounds = std::mem::take(&mut barriers.rounds).into_iter().flat_map(|r| r.waiters);
        let own = waiting.into_iter().chain(in_rounds).filter_map(|waiter| match waiter {
            Waiter::Own(token) => Some(token),
            Waiter::Follower { .. } => None, // It asks again, or hears of the new leader.
        });
        let asked = std::mem::take(&mut barriers.requests).into_iter().flat_map(|ask| ask.tokens);
        for token in own.chain(asked) {
            barriers.tokens -= 1;
            let outcome = BarrierOutcome::Refused(refused);
            cx.out.barriers.push(BarrierAnswer { token, gid: self.gid, outcome });
        }
    }

    /// Refuses confirmed barriers too, because nothing more will be applied.
    pub(super) fn stop_barriers(&mut self, cx: &mut Context<'_>) {
        self.fail_barriers(Refused::Stopped, cx);
        for Opening { token, .. } in std::mem::take(&mut self.barriers.openings) {
            self.barriers.tokens -= 1;
            let outcome = BarrierOutcome::Refused(Refused::Stopped);
            cx.out.barriers.push(BarrierAnswer { token, gid: self.gid, outcome });
        }
        assert_eq!(self.barriers.tokens, 0, "{}: every barrier is answered once", self.gid);
    }

    /// Resends the newest round with each heartbeat, in case messages were lost. Keeping the
    /// context is safe: any confirmation of it was sent after the round began.
    pub(super) fn repeat_round(&mut self, cx: &mut Context<'_>) {
        let Some(round) = self.barriers.rounds.back() else { return };
        for member in
            self.other_voters().filter(|member| !round.confirmed_by.contains(&member.replica))
        {
            self.send(member.replica, self.term, Body::Round { context: round.context }, cx);
        }
    }

    /// Resends unanswered read-index requests, which may have been lost.
    pub(super) fn repeat_requests(&mut self, cx: &mut Context<'_>) {
        let (Some(leader), now) = (self.leader, cx.now) else { return };
        let patience = cx.limits.heartbeat_ns * 2;
        let mut overdue = Vec::new();
        for ask in &mut self.barriers.requests {
            if now.saturating_sub(ask.asked_at) >= patience {
                ask.asked_at = now;
                overdue.push(ask.request);
            }
        }
        for request in overdue {
            self.send(leader, self.term, Body::Ask { request }, cx);
        }
    }
}
