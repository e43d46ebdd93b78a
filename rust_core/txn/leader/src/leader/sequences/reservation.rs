//! Reservation of sequence values, and the requests that wait for it.
//!
//! The leader reserves values with a request of its own, which locks the row that stores the sequence's
//! position and advances it in a log entry. All waiting requests share that request's outcome.

use std::borrow::Cow;

use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, NodeId, Result, sqlstate};
use phantom_catalog::{Position, Table};
use phantom_executor::{StepBudget, StoredRow};
use phantom_memory::Share;
use phantom_mvcc::key::{RelationId, set_of_group};
use phantom_mvcc::{LockTable, Mode, RequestId};
use phantom_types::SequenceValues;

use super::{Calls, Shortage, refresh_sequences, used_up};
use crate::catalog::number_key;
use crate::leader::active::{Active, Answer, Job, Stage};
use crate::leader::commit::Put;
use crate::leader::transactions::Scope;
use crate::leader::transactions::schema::SchemaLocks;
use crate::leader::work::{Finish, Level, Origin, Reply, ShardReply, ShardWork};
use crate::leader::{Context, GroupLeader, point, rows};

/// A reservation of sequence values in progress.
pub struct SequenceReservation {
    sequence: Arc<Table>,
    count: u64,
    /// The reserved range, once known, and whether it reaches the end of the sequence.
    values: Option<(SequenceValues, bool)>,
}

impl SequenceReservation {
    /// The key of the row that stores the sequence's position.
    pub fn key(&self) -> Vec<u8> {
        RelationId::sequences(self.sequence.sets().first())
            .key(&number_key(self.sequence.storage_id))
    }
}

impl Active {
    /// The descriptor of a sequence, as the request has sent it or its transaction sees it.
    fn sequence(&self, context: &Context<'_>, oid: u32) -> Result<Arc<Table>> {
        let catalog = context.shared.catalog.all_seen_by(&self.overlay)?;
        let sent = match &self.job {
            Job::Shard(ShardWork::Draw(draw)) => {
                draw.sequences.iter().find(|sequence| sequence.oid == oid)
            }
            _ => None,
        };
        match sent.or_else(|| catalog.table_by_oid(oid)) {
            Some(found) if found.sequence.is_some() => Ok(Arc::clone(found)),
            Some(other) => Err(Error::new(
                sqlstate::WRONG_OBJECT_TYPE,
                format!("\"{}\" is not a sequence", other.name),
            )),
            None => Err(Error::new(
                sqlstate::UNDEFINED_TABLE,
                format!("could not open relation with OID {oid}"),
            )),
        }
    }

    /// If a schema change must wait for other locks, removes the positions of sequences from the locks that
    /// it requests. Returns whether it removed any.
    ///
    /// The holder of the awaited table may need a reservation meanwhile. Its wait for that is in no wait
    /// graph, so a deadlock would go undetected.
    pub(in crate::leader) fn postpone_positions(
        &mut self,
        group: GroupId,
        lock_table: &LockTable,
        wanted: &mut Vec<(Vec<u8>, Mode)>,
    ) -> bool {
        let positions = RelationId::sequences(set_of_group(group)).prefix();
        let is_position = |key: &[u8]| key.starts_with(&positions);
        let is_partial = matches!(self.job, Job::WriteRows(_))
            && wanted.iter().any(|(key, _)| is_position(key))
            && wanted.iter().any(|(key, mode)| {
                !is_position(key) && lock_table.is_taken(self.scope.owner, key, *mode)
            });
        if is_partial {
            wanted.retain(|(key, _)| !is_position(key));
            self.stage = Stage::Tables;
        }
        is_partial
    }

    /// Updates the reservations after a request has committed: adds the values that it reserved, or
    /// drops those of sequences whose position it overwrote.
    pub(in crate::leader) fn update_reservations(
        &mut self,
        context: &mut Context<'_>,
        group: GroupId,
    ) {
        let set = set_of_group(group);
        match &mut self.job {
            Job::Reservation(reservation) => {
                let Some((values, is_last)) = reservation.values.take() else { return };
                let storage_and_version =
                    (reservation.sequence.storage_id, reservation.sequence.version);
                context.shared.sequences(set).fill(values, is_last, storage_and_version);
            }
            Job::WriteRows(puts) => {
                for put in rows::keys_of(puts, RelationId::sequences(set)) {
                    context.shared.sequences(set).forget_at(put);
                }
            }
            _ => {}
        }
    }
}

impl GroupLeader {
    /// Gives a request its sequence values and resumes it, or makes it wait for a reservation.
    pub(in crate::leader) fn allocate_values(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
    ) {
        let set = self.set();
        let active = &mut self.active[request];
        let owner = active.scope.owner;
        if let Job::Shard(_) = active.job {
            return self.allocate_for_gateway(context, request);
        }
        if let Job::Steps(job) = &active.job {
            let locks = SchemaLocks::new(&self.lock_table, self.group, owner);
            match refresh_sequences(
                context.shared,
                &job.planned().sequences,
                &[],
                &active.overlay,
                locks,
            ) {
                Ok(None) => {}
                Ok(Some(blocker)) => return self.block(context, request, blocker),
                Err(error) => return self.fail(context, request, error),
            }
        }

        let calls: Calls = match &active.job {
            Job::WantsValues(_, calls) => calls.clone(),
            Job::Steps(job) => job.wanted_sequence_values(),
            _ => unreachable!("this job uses no sequences"),
        };

        // A job that runs in steps starts again with more values.
        if let Job::Steps(job) = &mut active.job {
            match context.shared.sequences(set).take(&calls) {
                Ok(more) => {
                    job.add_sequence_values(more);
                    self.run_again(context, request);
                }
                Err(shortage) => self.await_values(context, request, shortage),
            }
            return;
        }

        // Any other job is built again, which allocates its values.
        let overlay = Arc::clone(&active.overlay);
        let job = std::mem::replace(&mut active.job, Job::ReadRows(Vec::new()));
        let Job::WantsValues(query, _) = job else { unreachable!("the query awaits values") };
        match point::query_job(
            context,
            *query,
            &overlay,
            SchemaLocks::new(&self.lock_table, self.group, owner),
        ) {
            Ok(Some(Job::WantsValues(query, calls))) => {
                let shortage =
                    context.shared.sequences(set).take(&calls).expect_err("values are missing");
                self.active[request].job = Job::WantsValues(query, calls);
                self.await_values(context, request, shortage);
            }
            Ok(Some(job)) => {
                self.active[request].job = job;
                self.begin(context, request);
            }
            // The plan was evicted meanwhile: the gateway sends it again.
            Ok(None) => {
                let active = self.end(request);
                context.reply(active.origin, Reply::NeedPlan);
            }
            Err(error) => self.fail(context, request, error),
        }
    }

    /// Sends values to a statement that runs at its gateway, after taking its unused ones back.
    fn allocate_for_gateway(&mut self, context: &mut Context<'_>, request: RequestId) {
        let set = self.set();
        let active = &mut self.active[request];
        let Job::Shard(ShardWork::Draw(draw)) = &mut active.job else {
            unreachable!("this shard work uses no sequences")
        };
        context.shared.sequences(set).give_back(&std::mem::take(&mut draw.unused));
        let call_counts: Vec<_> =
            draw.calls.iter().map(|(oid, count)| (*oid, u32::from(*count > 0))).collect();
        match refresh_sequences(
            context.shared,
            &call_counts,
            &draw.sequences,
            &active.overlay,
            SchemaLocks::new(&self.lock_table, self.group, active.scope.owner),
        ) {
            Ok(None) => {}
            Ok(Some(blocker)) => return self.block(context, request, blocker),
            Err(error) => return self.fail(context, request, error),
        }
        match context.shared.sequences(set).take(&draw.calls) {
            Ok(values) => self.end_with(context, request, ShardReply::Values(values)),
            Err(shortage) => self.await_values(context, request, shortage),
        }
    }

    /// Parks a request until values are reserved, and starts the reservation unless one is in progress.
    fn await_values(&mut self, context: &mut Context<'_>, request: RequestId, shortage: Shortage) {
        let Shortage { sequence, count } = shortage;
        let set = self.set();
        let active = &mut self.active[request];
        let descriptor = match active.sequence(context, sequence) {
            Ok(descriptor) => descriptor,
            Err(error) => return self.fail(context, request, error),
        };

        // Only the first waiter starts a reservation.
        active.stage = Stage::Values;
        let waiting = self.awaiting_values.entry(sequence).or_default();
        waiting.push(request);
        if waiting.len() > 1 {
            return;
        }

        // The reservation is a transaction of its own, so that no rollback undoes it.
        let reservation_request = context.shared.next_request();
        let count = context.shared.sequences(set).reservation_size(sequence, count);
        let scope = Scope {
            txn: [0; 16],
            owner: reservation_request,
            pid: 0,
            level: Level::ReadCommitted,
            read_ts: None,
            intents: Arc::default(),
            finish: Finish::Commit,
            grant: None,
            session_locks: None,
            mark: 0,
            staleness: None,
        };
        let origin = Origin { gateway: NodeId::NONE, flow: 0 };
        let job = Job::Reservation(Box::new(SequenceReservation {
            sequence: descriptor,
            count,
            values: None,
        }));
        let budget = StepBudget::WORKER;
        let memory = &context.shared.memory;
        let active =
            Active::new(origin, scope, Arc::default(), job, budget, Share::default(), memory);
        self.active.insert(reservation_request, active);
        self.begin(context, reservation_request);
    }

    /// Computes the range to reserve from the sequence's stored position, and proposes the new position.
    pub(in crate::leader) fn reserve_values(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        found: &[Option<StoredRow>],
    ) {
        let set = self.set();
        let active = &mut self.active[request];
        let Job::Reservation(reservation) = &mut active.job else {
            unreachable!("the caller matched the job");
        };
        let stored = found.first().and_then(|row| Position::decode(&row.as_ref()?.bytes));
        let position =
            context.shared.sequences(set).resume_position(reservation.sequence.oid).or(stored);
        let mut sequence = reservation.sequence.sequence.expect("the relation is a sequence");
        let mut last = None;
        match position {
            Some(Position::After(value)) => last = Some(value),
            Some(Position::Before(value)) => sequence.restart = Some(value),
            None => {}
        }

        let (mut next, left, mut ends) = sequence.following(last, reservation.count);
        let is_within = |value: i64| (sequence.min..=sequence.max).contains(&value);
        let mut is_called = last.is_some_and(is_within);
        let increment = sequence.increment;
        if reservation.count == 0 {
            // A reader gets the position itself, even if it is outside of new bounds.
            let first = sequence.restart.unwrap_or(sequence.start);
            next = last.map_or(first, |value| value.wrapping_add(increment));

            // Earlier releases stored `setval(.., false)` as the step before, which can lie outside the committed bounds.
            let catalog = context.shared.catalog.snapshot();
            let committed =
                catalog.table_by_oid(reservation.sequence.oid).and_then(|table| table.sequence);
            let was_within =
                |last| committed.is_none_or(|options| (options.min..=options.max).contains(&last));
            is_called |= last.is_some_and(|last| was_within(last) || !is_within(next));
            ends = false;
        }
        let limit = if increment > 0 { sequence.max } else { sequence.min };
        let end = ends && !sequence.cycles;
        let end = end.then(|| used_up(&reservation.sequence.name, increment, limit));
        let sequence = reservation.sequence.oid;
        let values = SequenceValues { sequence, next, increment, left, is_called, end };
        let key = reservation.key();
        reservation.values = Some((values, ends));
        if reservation.count == 0 {
            // No values are needed: the waiters only read the sequence's position.
            active.update_reservations(context, self.group);
            self.confirm_and_reply(context, request, true, Ok(Answer::default()));
            return;
        }
        // An exhausted sequence rewrites the same row, which proves that this node leads.
        let last = match left.checked_sub(1) {
            Some(steps) => next.wrapping_add(increment.wrapping_mul(steps.cast_signed())),
            None => last.unwrap_or(limit),
        };
        let row = Some(Cow::Owned(Position::After(last).encode()));
        self.propose(context, request, &[], &[Put { key, row }], Answer::default());
    }

    /// Removes and returns the requests that wait for this request's reservation.
    pub(in crate::leader) fn take_value_waiters(&mut self, request: RequestId) -> Vec<RequestId> {
        let Some(Job::Reservation(reservation)) =
            self.active.get(request).map(|active| &active.job)
        else {
            return Vec::new();
        };
        let mut waiting =
            self.awaiting_values.remove(&reservation.sequence.oid).unwrap_or_default();
        let still_waits = |request: &RequestId| {
            self.active.get(*request).is_some_and(|active| matches!(active.stage, Stage::Values))
        };
        waiting.retain(still_waits);
        waiting
    }
}
