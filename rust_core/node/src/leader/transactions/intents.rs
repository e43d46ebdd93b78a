//! Transactions that write more than one entry holds: intents (`phantom_mvcc::intents`).
//!
//! Up to a bound a transaction's rows lie at its gateway and commit in one entry. What a statement writes
//! beyond it goes into the group at once, some at a time, each entry under a timestamp of its own. The
//! commit is one entry again, and names the timestamps.
//!
//! - Rows are locked while their entry is under way; then their intents keep others off. Who finds some
//!   waits for the transaction, as for its locks.
//! - What a statement has written when it fails or begins again is given up. So is what a transaction
//!   leaves behind: it is aborted here at once, and in the log as soon as that takes it.
//! - They live no longer than a leadership: only the leader in whose term they were written commits them.
//!   The next one aborts whatever it finds open before it lets anybody write.

use phantom_base::sync::Arc;
use phantom_base::{Set, Timestamp, mutant};
use phantom_lsm::Keyspace;
use phantom_mvcc::key::{DATA, RelationId, value_of};
use phantom_mvcc::{Asked, Fate, Mode, Own};
use phantom_raft::Outcome;
use phantom_sql::bound::WhenTaken;

use phantom_sql::execute::{RowWrite, concurrent_update};

use super::locks::not_available;
use crate::leader::active::{Answer, Job, Stage};
use crate::leader::admit::deadlock;
use crate::leader::commit::{KeyedWrite, check_write_bytes};

use crate::leader::turns::cancelled;
use crate::leader::work::{Fragment, ShardWork, Verdict};
use crate::leader::{ABORTS, Context, Effect, GroupLeader, RequestId};
use crate::replication::entry::{BoundTable, NewEntry, TxnId};

/// Intents that nobody commits any more.
#[derive(Debug, Default)]
pub(in crate::leader) struct GivenUp {
    /// Not yet aborted here.
    new: Vec<Timestamp>,
    /// Aborted here and not in the log.
    unlogged: Vec<Timestamp>,
    /// Those of the entry that is under way.
    proposed: Vec<Timestamp>,
}

/// What is locked for as long as intents are open.
pub(super) fn key_of_intents(at: Timestamp) -> Vec<u8> {
    RelationId::INTENTS.key(&at.0.to_be_bytes())
}

impl GroupLeader {
    /// Whether a transaction has intents that this leader does not know: its leader was lost.
    pub(in crate::leader) fn has_lost_intents(&self, fragment: &Fragment) -> bool {
        let known = self.transactions.get(&fragment.txn).map(|transaction| &transaction.intents);
        let is_known = |at: &u64| known.is_some_and(|known| known.contains(&Timestamp(*at)));
        !fragment.intents.iter().all(is_known) && !mutant!("lost_intents_trusted")
    }

    /// The intents of a transaction that commits, which are `wanted`; the others were taken back.
    pub(in crate::leader) fn take_intents(&mut self, txn: TxnId, wanted: &[u64]) -> Vec<Timestamp> {
        let transaction = self.transactions.get_mut(&txn);
        let all = transaction.map(|it| std::mem::take(&mut it.intents)).unwrap_or_default();
        let is_wanted = |at: &Timestamp| wanted.binary_search(&at.0).is_ok();
        let (commits, given_up): (Vec<_>, Vec<_>) = all.into_iter().partition(is_wanted);
        self.given_up.new.extend(given_up);
        commits
    }

    /// A statement has ended well whose transaction goes on: the intents are that one's from now on.
    pub(in crate::leader) fn keep_intents(&mut self, request: RequestId) -> Vec<Timestamp> {
        let active = self.get(request);
        if !active.scope.keeps() {
            return Vec::new();
        }
        let (txn, intents) = (active.scope.txn, std::mem::take(&mut active.intents));
        if let Some(transaction) = self.transactions.get_mut(&txn) {
            transaction.intents.extend(&intents);
        }
        intents
    }

    /// Whether a statement's rows are too much to go home to its gateway.
    pub(in crate::leader) fn writes_intents(
        &mut self,
        context: &Context<'_>,
        request: RequestId,
        writes: &[RowWrite],
    ) -> bool {
        let active = self.get(request);
        if let Job::Point(job) = &active.job
            && active.scope.has_snapshot()
            && !job.is_insert()
        {
            // What it has seen is compared when it commits, and intents are not.
            return false;
        }
        let before = active.overlay.size_bytes();
        let all = before + writes.iter().map(RowWrite::size_bytes).sum::<usize>();
        all > context.shared.intents_from_bytes
    }

    /// Writes rows that a request holds the latches of, and that are what it takes them for. Then the
    /// statement is answered, or goes on if it has more.
    pub(in crate::leader) fn write_intents<'a>(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        tables: &[BoundTable],
        writes: impl Iterator<Item = KeyedWrite<'a>>,
        then: Option<Answer>,
    ) {
        if !self.is_in_its_term(request) {
            return self.outlived(context, request);
        }
        if let Err(error) = self.check_schema(context.shared, request, tables) {
            return self.prove(context, request, true, Err(error));
        }
        // Even beside prepared parts, which commit at odd timestamps.
        let at = if self.shards.prepared.is_empty() {
            context.replica.tick()
        } else {
            context.tick_with_parity(0)
        };
        let Some(at) = at else {
            return self.await_stamp(context, request, then);
        };
        phantom_base::mark!("a_transaction_writes_intents");
        let group = self.group;
        let active = self.get(request);
        let (txn, owner) = (active.scope.txn, active.scope.owner);
        // Over a row that lies at the gateway nobody would see an intent.
        let (at_home, new): (Vec<_>, Vec<_>) =
            writes.partition(|(key, ..)| active.overlay.get(key).is_some());
        let is_removal = at_home.iter().chain(&new).all(|(_, row, _)| row.is_none());
        active.kept.extend(
            at_home
                .into_iter()
                .map(|(key, row, seen)| (key, Own { row: row.map(Arc::from), seen })),
        );
        let mut keys = Vec::with_capacity(new.len());
        let mut entry = NewEntry::intents(txn, tables, |ops| {
            Fate::Pending.write(group, at, ops);
            for (key, row, _) in new {
                match row {
                    Some(row) => ops.put_at(Keyspace(DATA), &key, at.0, &value_of(row)),
                    None => ops.delete_at(Keyspace(DATA), &key, at.0),
                };
                keys.push(key);
            }
        });
        entry.is_removal = is_removal;
        let bytes = entry.body_bytes();
        let held = check_write_bytes(bytes).and_then(|()| active.held.grow(bytes));
        if let Err(error) = held {
            return self.fail(context, request, error);
        }
        keys.sort_unstable();
        active.intents.push(at);
        active.stage = Stage::Writing(keys, then);
        context.shared.horizon.set_fate(group, at, Fate::Pending);
        let locked = self.admissions.lock(request, owner, vec![(key_of_intents(at), Mode::Update)]);
        assert_eq!(locked, Asked::Held, "nobody knows of intents before they are written");
        context.effects.push_back(Effect::Propose(group, request, entry));
    }

    /// An entry of intents has come to its end: they keep others off its rows now.
    pub(in crate::leader) fn intents_written(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        (keys, then): (Vec<Vec<u8>>, Option<Answer>),
        outcome: Outcome,
    ) {
        if outcome != Outcome::Committed || !self.is_in_its_term(request) {
            // Nobody has seen any of it, and nobody will.
            return self.outlived(context, request);
        }
        let active = self.get(request);
        if active.is_cancelled {
            return self.fail(context, request, cancelled());
        }
        let (owner, mark) = (active.scope.owner, active.scope.mark);
        self.freed.extend(self.admissions.release(owner, mark, &keys));
        match then {
            Some(answer) => self.answer(context, request, Ok(answer), Timestamp::MIN),
            None => self.part_written(context, request),
        }
    }

    /// Those of open intents that a request must not write over.
    pub(in crate::leader) fn of_others(
        &self,
        request: RequestId,
        mut open: Vec<Timestamp>,
    ) -> Vec<Timestamp> {
        let active = self.active.get(&request).expect("a request in hand is active");
        let transaction = self.transactions.get(&active.scope.txn);
        open.retain(|at| {
            let is_own = active.intents.contains(at)
                || transaction.is_some_and(|transaction| transaction.intents.contains(at));
            !is_own
        });
        open
    }

    /// A request wants rows that others have written and not committed: it lets go what it has locked, and
    /// waits for them.
    pub(in crate::leader) fn wait_for_intents(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        at: Timestamp,
    ) {
        if let Some(table) = self.will_not_wait(request) {
            return self.fail(context, request, not_available(&table));
        }
        let active = self.get(request);
        if let Job::Commit(_) = active.job {
            // It has had the lock of that row, and has lost it.
            return self.fail(context, request, concurrent_update());
        }
        if let Job::Shard(ShardWork::Apply(_, false)) = active.job {
            self.release(request);
            return self.give_verdict(context, request, Verdict::Busy);
        }
        phantom_base::mark!("a_write_waits_for_intents");
        active.stage = Stage::Intents(at);
        let (owner, mark) = (active.scope.owner, active.scope.mark);
        let locked = active.job.latched_keys(&active.overlay);
        let mut keys: Vec<Vec<u8>> = locked.into_iter().map(|(key, _)| key).collect();
        keys.sort_unstable();
        self.freed.extend(self.admissions.release(owner, mark, &keys));
        match self.admissions.lock(request, owner, vec![(key_of_intents(at), Mode::KeyShare)]) {
            // They have been committed or given up meanwhile.
            Asked::Held => self.freed.push_back(request),
            Asked::Waits => self.begin_to_wait(context, request),
            Asked::Deadlock => self.fail(context, request, deadlock()),
        }
    }

    /// Whose intents a request has waited for is through: it asks for its rows anew.
    pub(in crate::leader) fn has_waited(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        at: Timestamp,
    ) {
        let active = self.get(request);
        active.waits_until = None;
        let (owner, mark) = (active.scope.owner, active.scope.mark);
        self.freed.extend(self.admissions.release(owner, mark, &[key_of_intents(at)]));
        self.latch(context, request);
    }

    /// The table of which a request wants rows at once or not at all.
    fn will_not_wait(&self, request: RequestId) -> Option<String> {
        match &self.active.get(&request)?.job {
            Job::Point(job) => {
                job.lock().filter(|lock| lock.taken == WhenTaken::Fail)?;
                job.tables().first().map(|table| table.name.clone())
            }
            Job::Steps(job) => {
                let row = job.locks().iter().find(|row| row.taken == WhenTaken::Fail)?;
                Some(row.table.name.clone())
            }
            Job::Shard(ShardWork::Apply(apply, _)) => {
                Some(apply.nowait_table.clone()).filter(|name| !name.is_empty())
            }
            _ => None,
        }
    }

    /// Nobody commits these any more.
    pub(in crate::leader) fn give_up_intents(
        &mut self,
        intents: impl IntoIterator<Item = Timestamp>,
    ) {
        if self.leads() {
            self.given_up.new.extend(intents);
        }
    }

    /// Gives up the intents that former leaders have left open, except those of `prepared` parts.
    pub(in crate::leader) fn give_up_open_intents(
        &mut self,
        context: &Context<'_>,
        prepared: &Set<Timestamp>,
    ) {
        let open = context.shared.horizon.pending(self.group);
        self.give_up_intents(open.into_iter().filter(|at| !prepared.contains(at)));
    }

    /// Another leader decides what becomes of them.
    pub(in crate::leader) fn forget_given_up(&mut self) {
        self.given_up = GivenUp::default();
    }

    /// Aborts what was given up, before anybody looks at rows that it may be over.
    pub(in crate::leader) fn abort_intents(&mut self, context: &mut Context<'_>) {
        if self.given_up.new.is_empty() {
            return;
        }
        let new = std::mem::take(&mut self.given_up.new);
        for at in &new {
            context.shared.horizon.set_fate(self.group, *at, Fate::Aborted);
        }
        self.given_up.unlogged.extend(new);
        self.log_aborts(context);
    }

    fn log_aborts(&mut self, context: &mut Context<'_>) {
        let GivenUp { unlogged, proposed, .. } = &mut self.given_up;
        if unlogged.is_empty() || !proposed.is_empty() {
            return;
        }
        std::mem::swap(unlogged, proposed);
        let group = self.group;
        let mut entry = NewEntry::intents(TxnId::default(), &[], |ops| {
            for at in &*proposed {
                Fate::Aborted.write(group, *at, ops);
            }
        });
        entry.is_removal = true;
        context.effects.push_back(Effect::Propose(group, ABORTS, entry));
    }

    /// The log has taken aborts, or has not: then they go along with the next ones.
    pub(in crate::leader) fn aborts_ended(&mut self, context: &mut Context<'_>, are_logged: bool) {
        let proposed = std::mem::take(&mut self.given_up.proposed);
        if are_logged {
            self.log_aborts(context);
        } else {
            self.given_up.unlogged.extend(proposed);
        }
    }
}
