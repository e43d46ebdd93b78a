//! Transactions too large for one log entry, which write intents (`phantom_mvcc::intents`).
//!
//! Up to a size limit, a transaction's writes are buffered at its gateway and commit in one entry. Writes
//! beyond the limit go into the group at once as uncommitted intents, in several entries with a timestamp
//! each. The commit is still a single entry, which lists those timestamps.
//!
//! - Rows are locked while their entry is in flight; afterwards the intents exclude other writers. A
//!   writer that finds an intent waits for its transaction, as it would for a lock.
//! - The intents of a statement that fails or restarts are abandoned, as are those of a transaction that
//!   ends without a commit. They are aborted in memory at once, and in the log as soon as possible.
//! - Only the leader of the term in which intents were written commits them. The next leader aborts all
//!   open intents, except those of prepared parts, before it admits a write.

use phantom_base::sync::{Arc, Ordering};
use phantom_base::{GroupId, Set, Timestamp, mutant};
use phantom_executor::{RowWrite, concurrent_update};
use phantom_groups::entry::{BoundTable, NewEntry, TxnId};
use phantom_groups::pieces::reference;
use phantom_ir::bound::WaitPolicy;
use phantom_mvcc::key::RelationId;
use phantom_mvcc::run::Run;
use phantom_mvcc::{BufferedRow, IntentStatus, KeySpans, LockOutcome, Mode, RequestId, SortedKeys};
use phantom_raft::Outcome;
use phantom_types::FIRST_USER_OID;

use super::Transactions;
use super::locks::not_available;
use crate::leader::active::{Active, Answer, Job, Stage, Written};
use crate::leader::commit::{KeyedWrite, LargeRows, check_write_bytes};
use crate::leader::leadership::cancelled;
use crate::leader::refusals::misrouted;
use crate::leader::work::{Fragment, NewRow, ShardWork, SortedRows, Verdict};
use crate::leader::{ABORTS, Context, Effect, GroupLeader};

/// Abandoned intents, by the progress of their abort.
#[derive(Debug, Default)]
pub(in crate::leader) struct AbandonedIntents {
    /// Not yet aborted in memory.
    new: Vec<Timestamp>,
    /// Aborted in memory, but not in the log.
    unlogged: Vec<Timestamp>,
    /// Listed in the abort entry that is in flight.
    proposed: Vec<Timestamp>,
}

/// The key that a transaction locks while its intents at `at` are open, so that others can wait for them.
pub(super) fn key_of_intents(at: Timestamp) -> Vec<u8> {
    RelationId::INTENTS.key(&at.0.to_be_bytes())
}

impl AbandonedIntents {
    /// Aborts abandoned intents. Must run before any request reads rows that they may cover.
    pub(in crate::leader) fn abort(&mut self, context: &mut Context<'_>, group: GroupId) {
        if self.new.is_empty() {
            return;
        }
        let new = std::mem::take(&mut self.new);
        for at in &new {
            context.shared.horizon.set_intent_status(group, *at, IntentStatus::Aborted);
        }
        self.unlogged.extend(new);
        self.log_aborts(context, group);
    }

    fn log_aborts(&mut self, context: &mut Context<'_>, group: GroupId) {
        let Self { unlogged, proposed, .. } = self;
        if unlogged.is_empty() || !proposed.is_empty() {
            return;
        }
        std::mem::swap(unlogged, proposed);
        let mut entry = NewEntry::intents(TxnId::default(), &[], |ops| {
            for at in &*proposed {
                IntentStatus::Aborted.write(group, *at, ops);
            }
        });
        entry.is_removal = true;
        context.effects.push_back(Effect::Propose(group, ABORTS, entry));
    }

    /// Handles the outcome of an abort entry. Aborts that were not logged join the next such entry.
    pub(in crate::leader) fn aborts_ended(
        &mut self,
        context: &mut Context<'_>,
        group: GroupId,
        are_logged: bool,
    ) {
        let proposed = std::mem::take(&mut self.proposed);
        if are_logged {
            self.log_aborts(context, group);
        } else {
            self.unlogged.extend(proposed);
        }
    }
}

impl Active {
    /// Whether a statement's writes are too large to buffer at the gateway and must become intents.
    pub(in crate::leader) fn writes_intents(
        &self,
        context: &Context<'_>,
        writes: &[RowWrite],
    ) -> bool {
        if let Job::Point(job) = &self.job
            && self.scope.has_snapshot()
            && !job.is_insert()
        {
            // The statement's row versions must be validated at commit, which does not happen for
            // intents.
            return false;
        }
        let before = self.overlay.size_bytes();
        let all = before + writes.iter().map(RowWrite::size_bytes).sum::<usize>();
        all > context.shared.intents_from_bytes
    }

    /// The name of the table whose rows the request locks with NOWAIT or watches, if any.
    fn nowait_table(&self) -> Option<String> {
        match &self.job {
            Job::Point(job) => {
                let is_nowait = job.lock().is_some_and(|lock| lock.wait_policy == WaitPolicy::Fail);
                let table = job.tables().first().filter(|_| is_nowait || job.watches_locks());
                table.map(|table| table.name.clone())
            }
            Job::Steps(job) => {
                let row = job.locks().iter().find(|row| row.taken == WaitPolicy::Fail)?;
                Some(row.table.name.clone())
            }
            Job::Shard(ShardWork::Apply(apply, _)) => {
                Some(apply.nowait_table.clone()).filter(|name| !name.is_empty())
            }
            _ => None,
        }
    }
}

impl Transactions {
    /// Whether a transaction lists intents that this leader does not know, as after a leader change.
    pub(in crate::leader) fn has_lost_intents(&self, fragment: &Fragment) -> bool {
        let known_intents = self.open.get(&fragment.txn).map(|transaction| &transaction.intents);
        let is_known = |at: &u64| {
            known_intents.is_some_and(|known_intents| known_intents.contains(&Timestamp(*at)))
        };
        !fragment.intents.iter().all(is_known) && !mutant!("lost_intents_trusted")
    }

    /// Removes and returns the intents that a commit lists in `wanted`, and their keys. The others were rolled back and
    /// are abandoned.
    pub(in crate::leader) fn take_intents(
        &mut self,
        abandoned: &mut AbandonedIntents,
        txn: TxnId,
        wanted: &[u64],
    ) -> (Vec<Timestamp>, KeySpans) {
        let transaction = self.open.get_mut(&txn);
        let (all, keys) = transaction.map_or_default(|transaction| {
            (std::mem::take(&mut transaction.intents), std::mem::take(&mut transaction.intent_keys))
        });
        let is_wanted = |at: &Timestamp| wanted.binary_search(&at.0).is_ok();
        let (commits, given_up): (Vec<_>, Vec<_>) = all.into_iter().partition(is_wanted);
        abandoned.new.extend(given_up);
        (commits, keys)
    }

    /// Hands the intents of a successful statement to its open transaction, and returns them.
    pub(in crate::leader) fn keep_intents(&mut self, active: &mut Active) -> Vec<Timestamp> {
        if !active.scope.stays_open() {
            return Vec::new();
        }
        let (txn, intents) = (active.scope.txn, std::mem::take(&mut active.intents));
        if let Some(transaction) = self.open.get_mut(&txn) {
            transaction.intents.extend(&intents);
            transaction.intent_keys.extend(std::mem::take(&mut active.intent_keys));
        }
        intents
    }

    /// Filters `open` down to the intents of other transactions, which the request must not overwrite.
    pub(in crate::leader) fn intents_of_others(
        &self,
        active: &Active,
        mut open: Vec<Timestamp>,
    ) -> Vec<Timestamp> {
        let transaction = self.open.get(&active.scope.txn);
        open.retain(|at| {
            let is_own = active.intents.contains(at)
                || transaction.is_some_and(|transaction| transaction.intents.contains(at));
            !is_own
        });
        open
    }
}

impl GroupLeader {
    /// Proposes latched and validated writes as intents. Afterwards the request is answered with `then`,
    /// or continues if that is `None`.
    pub(in crate::leader) fn write_intents<'a>(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        tables: &[BoundTable],
        writes: impl Iterator<Item = KeyedWrite<'a>>,
        mut then: Option<Answer>,
    ) {
        if self.active[request]
            .reuses_key
            .as_ref()
            .is_some_and(|is_reused| is_reused.load(Ordering::Relaxed))
        {
            return self.fail(context, request, phantom_mvcc::reused_key());
        }
        let Some(at) = self.timestamp_for_intents(context, request, tables, &mut then) else {
            return;
        };
        let group = self.group;
        let active = &mut self.active[request];
        let txn = active.scope.txn;
        // A row buffered at the gateway would hide an intent, so writes over such rows are buffered too.
        let (over_buffered_rows, new): (Vec<_>, Vec<_>) =
            writes.partition(|(key, ..)| active.overlay.get(key).is_some());
        let is_removal = over_buffered_rows.iter().chain(&new).all(|(_, row, _)| row.is_none());
        let removed = over_buffered_rows.iter().chain(&new).filter(|(_, row, _)| row.is_none());
        let relations: phantom_base::Set<_> =
            removed.filter_map(|(key, ..)| Some(RelationId::parse(key)?.0.key(&[]))).collect();
        for prefix in relations {
            self.lock_table.removals.add(active.scope.owner, &prefix);
        }
        active.writes_to_buffer.extend(
            over_buffered_rows
                .into_iter()
                .map(|(key, row, seen)| (key, BufferedRow { row: row.map(Arc::from), seen })),
        );
        let mut keys = Vec::with_capacity(new.len());
        let mut large = LargeRows::of(active);
        let mut entry = NewEntry::intents(txn, tables, |ops| {
            IntentStatus::Pending.write(group, at, ops);
            for (key, row, _) in new {
                large.add_version(ops, &key, at, row);
                keys.push(key);
            }
        });
        large.insert_into(&mut entry);
        entry.is_removal = is_removal;
        keys.sort_unstable();
        self.propose_intents(context, request, (at, entry), (Written::Keys(keys), then));
    }

    /// Like `write_intents`, for the rows of a load. Their keys are not copied.
    pub(in crate::leader) fn write_new_rows(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        tables: &[BoundTable],
        rows: &Arc<SortedRows>,
        mut then: Option<Answer>,
    ) {
        let active = &self.active[request];
        let txn = active.scope.txn;
        if active.overlay.iter().any(|(key, _)| rows.contains(key)) {
            let writes = rows.iter().map(|new| (new.key.to_vec(), Some(new.row), new.seen()));
            return self.write_intents(context, request, tables, writes, then);
        }
        let Some(at) = self.timestamp_for_intents(context, request, tables, &mut then) else {
            return;
        };
        let group = self.group;
        let mut large = LargeRows::of(&mut self.active[request]);
        let mut entry = NewEntry::intents(txn, tables, |ops| {
            IntentStatus::Pending.write(group, at, ops);
            ops.reserve(rows.iter().map(NewRow::entry_bytes).sum());
            for new in rows.iter() {
                large.add_version(ops, new.key, at, Some(new.row));
            }
        });
        large.insert_into(&mut entry);
        self.propose_intents(
            context,
            request,
            (at, entry),
            (Written::Load(Arc::clone(rows)), then),
        );
    }

    /// Like `write_intents`, for a run. No other transaction knows its storage, so it needs no latches.
    pub(in crate::leader) fn write_run(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        run: &Run,
        mut then: Option<Answer>,
    ) {
        let is_own =
            |relation: RelationId| relation.set == self.set() && relation.number >= FIRST_USER_OID;
        if !run.relation().is_some_and(is_own) {
            return self.fail(context, request, misrouted());
        }
        let Some(at) = self.timestamp_for_intents(context, request, &[], &mut then) else { return };
        phantom_base::mark!("a_run_is_proposed");
        let active = &mut self.active[request];
        let logged = active.pieces.take_logged().id_of(&run.0).map(|id| Run(reference(id).into()));
        let mut entry = NewEntry::run(active.scope.txn, at, logged.as_ref().unwrap_or(run));
        if logged.is_some() {
            entry.set_has_references();
        }
        self.propose_intents(context, request, (at, entry), (Written::Keys(Vec::new()), then));
    }

    /// The timestamp for a request's next intents. If there is none, the request has ended or waits.
    fn timestamp_for_intents(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        tables: &[BoundTable],
        then: &mut Option<Answer>,
    ) -> Option<Timestamp> {
        if !self.is_in_its_term(request) {
            self.retry_after_lost_term(context, request);
            return None;
        }
        if let Err(error) = self.check_schema(context.shared, request, tables) {
            self.confirm_and_reply(context, request, true, Err(error));
            return None;
        }
        // While parts are prepared, use an even timestamp: they commit at odd ones.
        let at = if self.shards.prepared.is_empty() {
            context.replica.next_timestamp()
        } else {
            context.next_timestamp_with_parity(0)
        };
        if at.is_none() {
            self.await_timestamp(context, request, then.take());
        }
        at
    }

    fn propose_intents(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        (at, entry): (Timestamp, NewEntry),
        (written, then): (Written, Option<Answer>),
    ) {
        phantom_base::mark!("a_transaction_writes_intents");
        let group = self.group;
        let active = &mut self.active[request];
        let (owner, bytes) = (active.scope.owner, entry.body_bytes());
        let reserved = check_write_bytes(bytes).and_then(|()| active.result_memory.grow(bytes));
        if let Err(error) = reserved {
            return self.fail(context, request, error);
        }
        active.intents.push(at);
        match &written {
            Written::Keys(keys) => active.intent_keys.add_bounds(keys.iter().map(Vec::as_slice)),
            Written::Load(rows) => active.intent_keys.add_bounds(rows.iter().map(|row| row.key)),
        }
        active.stage = Stage::Writing(written, then);
        context.shared.horizon.set_intent_status(group, at, IntentStatus::Pending);
        let locked = self.lock_table.lock(request, owner, vec![(key_of_intents(at), Mode::Update)]);
        assert_eq!(locked, LockOutcome::Held, "new intents cannot be locked already");
        context.effects.push_back(Effect::Propose(group, request, entry));
    }

    /// Handles the outcome of an intents entry. Once it is committed, the intents replace the row locks.
    pub(in crate::leader) fn intents_written(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        (written, then): (Written, Option<Answer>),
        outcome: Outcome,
    ) {
        if outcome != Outcome::Committed || !self.is_in_its_term(request) {
            // The intents were never visible and will never commit, so a retry is safe.
            return self.retry_after_lost_term(context, request);
        }
        let active = &mut self.active[request];
        if active.is_cancelled {
            return self.fail(context, request, cancelled());
        }
        let (owner, mark) = (active.scope.owner, active.scope.mark);
        self.resumable.extend(match written {
            Written::Keys(keys) => self.lock_table.release(owner, mark, &keys),
            Written::Load(rows) => self
                .lock_table
                .narrow(owner, mark, |key| (!rows.contains(key)).then_some(Mode::Update)),
        });
        match then {
            Some(answer) => self.answer(context, request, Ok(answer), Timestamp::MIN),
            None => self.part_written(context, request),
        }
    }

    /// Makes a request wait for another transaction's intents on its rows, after releasing its own
    /// latches.
    pub(in crate::leader) fn wait_for_intents(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        at: Timestamp,
    ) {
        let active = &mut self.active[request];
        let is_open =
            self.lock_table.is_taken(active.scope.owner, &key_of_intents(at), Mode::KeyShare);
        if !is_open && active.latched_in.is_some() {
            // The intents were decided during the lookup. Or their transaction has ended before the
            // request that wrote them, which will abort them.
            return self.latched(context, request);
        }
        if let Some(table) = active.nowait_table() {
            return self.fail(context, request, not_available(&table));
        }
        if let Job::Commit(_) = active.job {
            // The transaction held this row's lock and has lost it.
            return self.fail(context, request, concurrent_update());
        }
        if let Job::Shard(ShardWork::Apply(_, false)) = active.job {
            self.release(request);
            return self.send_verdict(context, request, Verdict::Busy);
        }
        phantom_base::mark!("a_write_waits_for_intents");
        active.stage = Stage::Intents(at);
        if let Job::Steps(job) = &mut active.job {
            job.restarts.forget_parents();
        }
        let (owner, mark) = (active.scope.owner, active.scope.mark);
        let locked = active.job.latched_keys(&active.overlay);
        let mut keys: Vec<Vec<u8>> = locked.into_iter().map(|(key, _)| key).collect();
        keys.sort_unstable();
        self.resumable.extend(self.lock_table.release(owner, mark, &keys));
        self.wait_for(context, request, vec![(key_of_intents(at), Mode::KeyShare)]);
    }

    /// Requests a write's latches again after the intents that it waited for were committed or aborted.
    pub(in crate::leader) fn resume_after_intents(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        at: Timestamp,
    ) {
        let active = &mut self.active[request];
        active.waits_until = None;
        let (owner, mark) = (active.scope.owner, active.scope.mark);
        self.resumable.extend(self.lock_table.release(owner, mark, &[key_of_intents(at)]));
        self.latch(context, request);
    }

    /// Queues intents to be aborted.
    pub(in crate::leader) fn give_up_intents(
        &mut self,
        intents: impl IntoIterator<Item = Timestamp>,
    ) {
        if self.leads() {
            self.abandoned.new.extend(intents);
        }
    }

    /// Abandons the intents that former leaders left open, except those of `prepared` parts.
    pub(in crate::leader) fn give_up_open_intents(
        &mut self,
        context: &Context<'_>,
        prepared: &Set<Timestamp>,
    ) {
        let open = context.shared.horizon.pending(self.group);
        self.give_up_intents(open.into_iter().filter(|at| !prepared.contains(at)));
    }
}
