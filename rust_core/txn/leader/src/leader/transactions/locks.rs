//! Row locks: lock modes, NOWAIT and SKIP LOCKED, and lock timeouts.

use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Nanos, Set, sqlstate};
use phantom_catalog::Table;
use phantom_ir::bound::{LockStrength, WaitPolicy};
use phantom_mvcc::key::{RelationId, set_of_group};
use phantom_mvcc::{BufferedRow, COVERED, LockTable, Mode, RequestId};
use phantom_statement::Planned;

use crate::leader::active::{Active, Job, Stage};
use crate::leader::storage::{TakenRows, relation_in, storage_key_of};
use crate::leader::{Context, GroupLeader};

/// The approximate memory of one held row lock, in bytes.
pub const LOCK_BYTES: usize = 256;
/// Beyond this many deleted keys of a relation, DO NOTHING checks each of its conflicts under a lock.
const LISTED_REMOVALS_MAX: usize = 256;

/// The lock mode for a locking clause.
pub fn mode_of(strength: LockStrength) -> Mode {
    match strength {
        LockStrength::KeyShare => Mode::KeyShare,
        LockStrength::Share => Mode::Share,
        LockStrength::NoKeyUpdate => Mode::NoKeyUpdate,
        LockStrength::Update => Mode::Update,
    }
}

/// The lock mode for a write. An update keeps the row's key, so it needs less than an insert or delete.
pub fn mode_of_write(was_there: bool, is_there: bool) -> Mode {
    if was_there && is_there { Mode::NoKeyUpdate } else { Mode::Update }
}

impl Active {
    /// Finds a row that the request locks with NOWAIT or SKIP LOCKED and that another transaction holds.
    /// Returns the wait policy and the table.
    pub(in crate::leader) fn contended_row(
        &self,
        lock_table: &LockTable,
    ) -> Option<(WaitPolicy, Arc<Table>)> {
        let owner = self.scope.owner;
        let is_taken = |table: &Table, key: &[u8], strength| {
            lock_table.is_taken(owner, &storage_key_of(table, key), mode_of(strength))
        };
        match &self.job {
            Job::Point(job) => {
                let lock = job.lock().filter(|lock| lock.wait_policy == WaitPolicy::Fail)?;
                let table = job.tables().first()?;
                let is_taken = job.keys().iter().any(|key| is_taken(table, key, lock.strength));
                is_taken.then(|| (lock.wait_policy, Arc::clone(table)))
            }
            Job::Steps(job) => {
                let mut locks = job.locks().iter().filter(|row| row.taken > WaitPolicy::Wait);
                let taken = locks.find(|row| is_taken(&row.table, &row.key, row.strength))?;
                Some((taken.taken, Arc::clone(&taken.table)))
            }
            _ => None,
        }
    }

    /// Releases the locks that the request has only waited for. Returns the requests that may continue.
    pub(in crate::leader) fn release_passed(&self, lock_table: &mut LockTable) -> Vec<RequestId> {
        let passed: Vec<Vec<u8>> = match (&self.job, self.as_apply()) {
            // An earlier part of a large statement may rely on the same lock.
            (Job::Steps(job), _) if self.intents.is_empty() => {
                let passed = job.locks().iter().filter(|lock| lock.taken == WaitPolicy::Pass);
                passed.map(|lock| storage_key_of(&lock.table, &lock.key)).collect()
            }
            (_, Some((apply, _))) if self.prepare.is_none() => {
                let passed = apply.locks.iter().filter(|lock| lock.wait_policy == WaitPolicy::Pass);
                passed.map(|lock| lock.key.clone()).collect()
            }
            _ => Vec::new(),
        };
        if passed.is_empty() {
            return Vec::new();
        }

        // Another write of the statement may have locked one of the keys too.
        let mut passed: Set<_> = passed.into_iter().collect();
        for (key, mode) in self.job.latched_keys(&self.overlay) {
            if mode > Mode::KeyShare {
                passed.remove(&key);
            }
        }
        lock_table.release(self.scope.owner, self.scope.mark, &Vec::from_iter(passed))
    }

    /// The rows locked by other transactions in the tables that a statement reads with SKIP LOCKED, and the
    /// rows that they are deleting from those that it writes with DO NOTHING.
    pub(in crate::leader) fn rows_locked_by_others(
        &self,
        group: GroupId,
        lock_table: &LockTable,
        planned: &Planned,
    ) -> TakenRows {
        let owner = self.scope.owner;
        let skips = planned.locks.iter().filter(|lock| lock.wait_policy == WaitPolicy::Skip);
        let mut taken = TakenRows::new();
        let set = set_of_group(group);
        let tables = skips.filter_map(|lock| planned.tables.get(usize::from(lock.relation)));

        for relation in tables.map(|table| relation_in(set, table)) {
            taken.extend(lock_table.contended_keys(owner, &relation.prefix(), &relation.end()));
        }
        taken.extend(self.removed_rows(set, lock_table, planned.awaited_conflicts()));
        taken
    }

    /// The keys of some relations that other transactions are deleting, as entries of `TakenRows`.
    pub(in crate::leader) fn removed_rows(
        &self,
        set: u32,
        lock_table: &LockTable,
        storages: impl Iterator<Item = u32>,
    ) -> Vec<(Vec<u8>, Mode)> {
        let mut removed_keys = Vec::new();
        for number in storages {
            let relation = RelationId { set, number };
            let prefix = relation.prefix();
            let removed = || lock_table.removals.deleted_by_others(self.scope.owner, &prefix);
            if removed().nth(LISTED_REMOVALS_MAX).is_some() {
                // Too many to list: the relation's bare prefix stands for all of its keys.
                removed_keys.push((relation.key(&[]), Mode::KeyShare));
            } else {
                removed_keys.extend(removed().map(|key| (key.clone(), Mode::KeyShare)));
            }
        }
        removed_keys
    }

    /// Records the committed rows and unique entries that the request deletes in an open transaction.
    pub(in crate::leader) fn note_removals(
        &self,
        lock_table: &mut LockTable,
        buffered_writes: &[(Vec<u8>, BufferedRow)],
    ) {
        for (key, _) in
            buffered_writes.iter().filter(|(_, write)| write.row.is_none() && write.seen != COVERED)
        {
            lock_table.removals.add(self.scope.owner, key);
        }
    }
}

impl GroupLeader {
    /// Starts a lock wait: arms deadlock detection and the session's lock timeout.
    pub(in crate::leader) fn begin_to_wait(&mut self, context: &Context<'_>, request: RequestId) {
        self.shards.alarms.watch(context, request);
        let active = &mut self.active[request];
        // A waiter must not fill the window of writes, which the lock's holder may need.
        active.has_left_window |= active.write_ticket.take().is_some();
        if active.lock_timeout_ms > 0 {
            let timeout_ns = Nanos::from(active.lock_timeout_ms) * 1_000_000;
            let until = context.replica.now() + timeout_ns;
            active.waits_until = Some(until);
            self.deadlines.insert((until, request));
        }
    }

    /// Fails the requests whose lock timeout has expired.
    pub(in crate::leader) fn expire_lock_waits(&mut self, context: &mut Context<'_>, now: Nanos) {
        while let Some((until, request)) = self.deadlines.first().copied() {
            if now < until {
                return;
            }
            self.deadlines.pop_first();
            let active = self.active.get(request);
            let still_waits = active.is_some_and(|active| {
                active.waits_until == Some(until)
                    && matches!(
                        active.stage,
                        Stage::Tables
                            | Stage::Latches
                            | Stage::Intents(_)
                            | Stage::Blocked
                            | Stage::Gate(_)
                    )
            });
            if still_waits {
                let message = "canceling statement due to lock timeout";
                let error = Error::new(sqlstate::LOCK_NOT_AVAILABLE, message);
                self.fail(context, request, error);
            }
        }
    }

    /// The next time at which the leader needs `Input::Time`, for a lock timeout or for work that spans
    /// groups.
    pub fn next_deadline(&self) -> Option<Nanos> {
        let first = self.deadlines.first().map(|(until, _)| *until);
        first.into_iter().chain(self.shards.next_deadline()).min()
    }
}

/// The error for a row lock that NOWAIT could not get.
pub fn not_available(table: &str) -> Error {
    let message = format!("could not obtain lock on row in relation \"{table}\"");
    Error::new(sqlstate::LOCK_NOT_AVAILABLE, message)
}

/// The error for a transaction whose locks on rows that it did not write were lost at the leader.
pub fn lost_locks() -> Error {
    let message = "could not serialize access: row locks of the transaction were lost";
    Error::new(sqlstate::SERIALIZATION_FAILURE, message)
        .with_detail("The leader of the rows changed or became unreachable.")
        .with_hint("Nothing was done; the transaction might succeed if retried.")
}
