//! Parts that are decided: their locks are released before their resolution is logged.
//!
//! Once all votes are durable, any recovery reaches the same commit timestamp. So the gateway announces it,
//! and each leader treats its part as committed from then on. The resolution is proposed just before the
//! group's next entry, so that both share a message and a sync, or after a delay.
//!
//! - Lookups by key see the decided rows (`PreparedParts::with_decided_rows`). Reads of a span wait for
//!   the resolution, and hurry it.
//! - No entry is proposed before the pending resolutions are accepted. A log that has a later write or
//!   Prepare of a key thus has the resolution too, and a new leader never restores two holders of one lock.
//! - The commit counts as a recent write from the decision on, for serializable transactions and foreign keys.
//! - Until the resolution is applied, the part's status is *prepared*, and the frontier stays below it.

use std::collections::VecDeque;

use phantom_base::{GroupId, Map, Nanos, NodeId, Term, Timestamp, mark, mutant};
use phantom_groups::entry::{NewEntry, TxnId};
use phantom_mvcc::{Reads, RequestId};
use phantom_raft::Outcome;

use super::Shards;
use super::vote::resolution;
use crate::leader::active::{Active, Job, Stage};
use crate::leader::work::{PartState, Reply, Resolution, ShardReply};
use crate::leader::{Context, Effect, GroupLeader};

/// A resolution that replication has refused is proposed again after this long.
const RETRY_NS: Nanos = 50_000_000;

/// The resolution of a decided part.
struct Resolving {
    txn: TxnId,
    commit: Timestamp,
    entry: NewEntry,
    /// When the resolution is proposed even if no other entry follows.
    due_at: Nanos,
    /// The requests that are answered once it is applied, and whether their replies are lazy.
    waiters: Vec<(RequestId, bool)>,
}

/// The resolutions of a group's decided parts, with their tokens in replication.
#[derive(Default)]
pub struct Resolutions {
    pending: VecDeque<(RequestId, Resolving)>,
    proposed: Map<RequestId, Resolving>,
}

impl Resolutions {
    pub fn is_proposed(&self, token: RequestId) -> bool {
        self.proposed.contains_key(&token)
    }

    /// When the pending ones are proposed without another entry.
    pub(super) fn due_at(&self) -> Option<Nanos> {
        self.pending.front().map(|(_, first)| first.due_at)
    }

    /// Whether that time has come. If so, sets the time of the next attempt.
    pub(super) fn take_due(&mut self, now: Nanos) -> bool {
        let first = self.pending.front_mut().filter(|(_, first)| first.due_at <= now);
        first.map(|(_, first)| first.due_at = now + RETRY_NS).is_some()
    }

    fn find_mut(&mut self, txn: TxnId) -> Option<&mut Resolving> {
        let pending = self.pending.iter_mut().map(|(_, decision)| decision);
        pending.chain(self.proposed.values_mut()).find(|decision| decision.txn == txn)
    }

    fn propose<E>(
        &mut self,
        next: Option<(RequestId, NewEntry)>,
        mut propose: impl FnMut(RequestId, NewEntry) -> Result<(), E>,
    ) -> Result<(), E> {
        let is_skipped = next.is_some() && mutant!("entry_before_a_pending_resolution");
        while let Some((token, first)) = self.pending.front().filter(|_| !is_skipped) {
            propose(*token, first.entry.clone())?;
            self.proposed.extend(self.pending.pop_front());
        }
        next.map_or(Ok(()), |(token, entry)| propose(token, entry))
    }
}

impl Shards {
    /// Makes an admitted read wait if its span has decided rows. Returns whether it waits.
    pub(in crate::leader) fn awaits_resolution(
        &mut self,
        context: &mut Context<'_>,
        group: GroupId,
        request: RequestId,
        active: &mut Active,
        timestamp: Timestamp,
        term: Term,
    ) -> bool {
        if self.prepared.is_empty() || matches!(active.job, Job::Point(_)) {
            return false;
        }
        let Some(Reads::Span(start, end)) = active.job.reads() else { return false };
        if !self.prepared.has_decided_in(&start, &end, active.admitted_upto)
            || mutant!("scan_passes_a_decided_part")
        {
            return false;
        }
        mark!("a_scan_waits_for_a_decided_part");
        (active.stage, active.has_met_prepared) = (Stage::InFlight(timestamp, term), false);
        self.parked.push(request);
        hurry(group, context);
        true
    }

    /// Resolves the parts that are prepared now without delay, as soon as they are decided.
    pub(in crate::leader) fn hurry_prepared(&mut self, context: &mut Context<'_>, group: GroupId) {
        self.prepared.mark_all_awaited();
        hurry(group, context);
    }
}

impl GroupLeader {
    /// Gives the pending resolutions to `propose`, and then `next`. Every proposal must take this way.
    ///
    /// # Errors
    /// The first refusal. Replication might accept a smaller entry, but none is offered after it.
    pub fn propose_in_order<E>(
        &mut self,
        next: Option<(RequestId, NewEntry)>,
        propose: impl FnMut(RequestId, NewEntry) -> Result<(), E>,
    ) -> Result<(), E> {
        self.shards.resolutions.propose(next, propose)
    }

    /// Takes the decision on a prepared part, or another request to resolve a decided one. The request
    /// waits until the resolution is applied.
    pub(super) fn decide(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        txn: TxnId,
        how: Resolution,
    ) {
        let is_lazy = matches!(how, Resolution::Decided(_));
        if let (Resolution::Decided(commit), None) = (how, self.shards.resolutions.find_mut(txn)) {
            // Later votes and reads then lie above the commit.
            if !context.replica.observe(commit) {
                return self.return_to_gateway(context, request);
            }
            self.release_decided(context, txn, commit);
        }
        self.active[request].stage = Stage::Resolution;
        let resolving =
            self.shards.resolutions.find_mut(txn).expect("a decided part has a resolution");
        resolving.waiters.push((request, is_lazy));
        if !is_lazy || self.shards.prepared.get_mut(txn).is_some_and(|prepared| prepared.is_awaited)
        {
            hurry(self.group, context);
        }
    }

    fn release_decided(&mut self, context: &mut Context<'_>, txn: TxnId, commit: Timestamp) {
        let prepared = self.shards.prepared.get_mut(txn).expect("the part is prepared");
        prepared.commit = Some(commit);
        let (owner, record) = (prepared.owner, prepared.record.clone());
        if !mutant!("decision_is_no_recent_write") {
            self.recent.record_keys(commit, prepared.keys(), context.shared);
        }
        self.shards.newest_decision = self.shards.newest_decision.max(commit);

        // The entry may overtake entries that were made earlier. So it deletes no status records of intents:
        // the timestamp up to which those are deleted must only rise.
        let forgotten = self.shards.forgettable.take_outcomes();
        let entry = resolution((self.group, txn), Some(&record), Some(commit), &forgotten);
        let entry = NewEntry { is_lazy: true, ..entry };
        let due_at = context.replica.now() + context.shared.resolve_after_ns;
        let resolving = Resolving { txn, commit, entry, due_at, waiters: Vec::new() };
        self.shards.resolutions.pending.push_back((context.shared.next_request(), resolving));
        self.release_locks(owner);
        self.resumable.extend(std::mem::take(&mut self.shards.parked));
    }

    /// Ends a decided part whose resolution has been applied.
    pub(in crate::leader) fn resolution_ended(
        &mut self,
        context: &mut Context<'_>,
        token: RequestId,
        outcome: Outcome,
    ) {
        let resolutions = &mut self.shards.resolutions;
        let resolving = resolutions.proposed.remove(&token).expect("the token was proposed");
        if outcome != Outcome::Committed {
            // Leadership is being lost. Until then, no entry may be proposed before this resolution, so queue
            // it again.
            return resolutions.pending.push_back((token, resolving));
        }
        self.drop_prepared(resolving.txn);
        for (request, is_lazy) in resolving.waiters {
            if !self.active.contains(request) {
                continue; // It was cancelled.
            }
            let origin = self.end(request).origin;
            let reply = Reply::Shard(ShardReply::Part(PartState::Committed(resolving.commit)));
            if is_lazy && origin.gateway != NodeId::NONE {
                context.effects.push_back(Effect::ReplyLazily(origin, reply));
            } else {
                context.reply(origin, reply);
            }
        }
    }
}

/// Proposes a group's pending resolutions, and sends them without delay.
fn hurry(group: GroupId, context: &mut Context<'_>) {
    context.effects.extend([Effect::Resolve(group), Effect::Hurry(group)]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_resolution_keeps_later_entries_from_being_proposed() {
        let resolving = |token| {
            let (txn, entry, waiters) = (TxnId::default(), NewEntry::noop(), Vec::new());
            (token, Resolving { txn, commit: Timestamp(7), entry, due_at: 0, waiters })
        };
        let pending = [1, 2].map(resolving).into();
        let mut resolutions = Resolutions { pending, proposed: Map::new() };
        for (refused, expected) in [(2, (Err(2), vec![1])), (0, (Ok(()), vec![2, 3]))] {
            let mut accepted = Vec::new();
            let result = resolutions.propose(Some((3, NewEntry::noop())), |token, _| {
                (token != refused).then(|| accepted.push(token)).ok_or(token)
            });
            assert_eq!((result, accepted), expected);
        }
        assert!(resolutions.is_proposed(2) && resolutions.due_at().is_none());
    }
}
