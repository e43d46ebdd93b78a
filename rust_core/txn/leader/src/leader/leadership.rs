//! Handling of leader changes, cancellation and lost gateways.
//!
//! A new leader's state is current only once all entries of former leaders are applied. Its first
//! barrier signals that moment, and writes wait for it. When leadership is lost, requests that need a
//! leader return to their gateways; proposals in flight keep their latches until their outcome is
//! known.
//!
//! A flow id is valid for one link only. When the link closes, the gateway settles its flows by itself,
//! and a restarted gateway reuses the ids. A request is therefore answered over its own link or not at
//! all: a late reply could end another statement, or report the outcome of a different write.

use phantom_base::read_gate::Gate;
use phantom_base::{Error, NodeId, Set, Term, mutant, sqlstate};
use phantom_mvcc::RequestId;

use super::active::Stage;
use super::transactions::gates::Gates;
use super::transactions::intents::AbandonedIntents;
use super::transactions::watches::Watches;
use super::work::{Finish, Fragment, Origin};
use super::{Context, Effect, GroupLeader, READY};

impl GroupLeader {
    /// Whether a write took its latches in the current term, so that the rows it read are still valid.
    pub(super) fn is_in_its_term(&mut self, request: RequestId) -> bool {
        let latched_in = self.active[request].latched_in;
        assert!(latched_in.is_some(), "a write must hold its latches while it reads");
        self.term == latched_in
    }

    /// Returns a write to its gateway for a retry, because leadership was lost (and perhaps regained)
    /// while it ran. The write had no effect.
    pub(super) fn retry_after_lost_term(&mut self, context: &mut Context<'_>, request: RequestId) {
        phantom_base::mark!("a_write_outlived_its_leadership");
        self.return_to_gateway(context, request);
    }

    /// Whether a request would open a transaction here just before leadership moves, and so lose its
    /// locks. Its gateway sends it again until the group has a leader that stays.
    pub(super) fn is_turned_away(&self, context: &Context<'_>, fragment: &Fragment) -> bool {
        // A session that holds advisory locks must be able to release them.
        let opens = fragment.finish == Finish::Keep
            && fragment.session_locks.is_none()
            && !self.transactions.contains(fragment.txn);
        let is_held_back =
            self.turns_away_until > 0 && context.replica.now() < self.turns_away_until;
        opens && (is_held_back || context.replica.is_transferring(self.group))
    }

    pub(super) fn on_became_leader(&mut self, context: &mut Context<'_>, term: Term) {
        self.term = Some(term);
        self.is_ready = false;
        self.read_gate =
            self.read_gate.take().or_else(|| context.shared.keys_in_flight.as_ref().map(Gate::new));
        if !mutant!("reservations_outlive_their_term") {
            context.shared.sequences(self.set()).forget();
        }
        // This barrier is refused only if leadership is lost again, and `Input::Lost` handles that.
        context.effects.push_back(Effect::Barrier(self.group, READY));
    }

    /// Handles the loss of leadership by returning waiting requests to their gateways. Proposals and
    /// barriers in flight get their own inputs later, and a running scan keeps its snapshot.
    pub(super) fn on_lost_leadership(&mut self, context: &mut Context<'_>) {
        // Stop lease reads, and drop the state that belongs to this term.
        if !mutant!("gate_open_after_a_step_down") {
            self.close_read_gate();
        }
        self.term = None;
        self.is_ready = false;
        self.unready.clear();
        // The next leader resolves these intents.
        self.abandoned = AbandonedIntents::default();
        self.end_transactions(None);
        self.drop_shard_state();
        self.recent.stop();
        self.watches = Watches::default();
        self.gates = Gates::default();
        self.turns_away_until = 0;

        // Return the waiting requests to their gateways, which retry at the next leader.
        let is_stranded = |stage: &Stage| {
            matches!(
                stage,
                Stage::Ready
                    | Stage::Throttled
                    | Stage::Turn
                    | Stage::Prepared
                    | Stage::Resolution
                    | Stage::Tables
                    | Stage::Latches
                    | Stage::Intents(_)
                    | Stage::InFlight(..)
                    | Stage::Catalog
                    | Stage::References
                    | Stage::Blocked
                    | Stage::Gate(_)
                    | Stage::Values
            )
        };
        let stranded = self.active.iter().filter(|(_, active)| is_stranded(&active.stage));
        // Return them in the order of their arrival.
        for request in stranded.map(|(request, _)| *request).collect::<Set<_>>() {
            if !self.active.contains(request) {
                continue; // It ended together with the request that it awaited.
            }
            self.return_to_gateway(context, request);
        }
    }

    pub(super) fn became_ready(&mut self, context: &mut Context<'_>, term: Term) {
        if self.term != Some(term) || self.is_ready {
            return;
        }
        self.is_ready = true;
        self.recent.restart(context.shared.horizon.newest_applied(self.group).unwrap_or_default());
        let prepared = self.restore_prepared(context);
        self.give_up_open_intents(context, &prepared);
        self.abandoned.abort(context, self.group);
        for request in std::mem::take(&mut self.unready) {
            if self.active.contains(request) {
                self.latch(context, request);
            }
        }
    }

    pub(super) fn cancel(&mut self, context: &mut Context<'_>, origin: Origin) {
        if let Some(request) = self.by_origin.get(&origin).copied() {
            self.cancel_request(context, request);
        }
    }

    pub(super) fn gateway_gone(&mut self, context: &mut Context<'_>, gateway: NodeId) {
        let mut orphans: Vec<RequestId> = Vec::new();
        self.by_origin.retain(|origin, request| {
            let stays = origin.gateway != gateway;
            if !stays {
                orphans.push(*request);
            }
            stays
        });
        for request in orphans {
            self.active[request].origin.gateway = NodeId::NONE;
            self.cancel_request(context, request);
        }
        self.end_transactions(Some(gateway));
    }

    fn cancel_request(&mut self, context: &mut Context<'_>, request: RequestId) {
        let active = &mut self.active[request];
        active.cancel();
        match active.stage {
            // The cancellation is noticed when the worker or the proposal returns.
            Stage::Working | Stage::Writing(..) | Stage::Proposed(..) => {}
            // The locks are released already, and others may hold them.
            Stage::Confirm(_) if active.job.releases_locks() => {}
            _ => self.fail(context, request, cancelled()),
        }
    }
}

/// The error of a statement that was cancelled by its client or by a timeout.
pub fn cancelled() -> Error {
    Error::new(sqlstate::QUERY_CANCELED, "canceling statement due to user request")
}
