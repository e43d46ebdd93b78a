//! Validation of a query's writes against the versions that it read. On a mismatch the query restarts.

use std::collections::VecDeque;

use phantom_base::Timestamp;
use phantom_executor::{Seen, StoredRow, concurrent_update};
use phantom_mvcc::{LockTable, RequestId};

use super::{Restarts, TableLockStage, leaves_its_shard, validated_writes};
use crate::leader::active::{Active, Answer, Job, Stage};
use crate::leader::commit::{bound_to, keyed};
use crate::leader::refusals::deadlock;
use crate::leader::{Context, GroupLeader};

impl Active {
    /// Whether a statement that searched for child rows cannot have missed any: either nothing was proposed
    /// between its read and its locks on the parents, or it held the locks before it read.
    fn has_seen_all_children(&mut self, last_write: Timestamp) -> bool {
        let term = self.latched_in;
        // Rows that have become intents are no longer locked.
        let has_row_locks = self.intents.is_empty();
        let job = self.steps_job();
        job.table_locks == Some(TableLockStage::Granted(term))
            || last_write <= job.read_at
            || has_row_locks && job.record_parent_locks(term)
    }

    /// Releases the locks on keys under which no row was found. The next attempt may not need them, and the
    /// transaction would otherwise block inserts of those keys.
    pub(in crate::leader) fn release_absent(
        &self,
        lock_table: &mut LockTable,
        freed: &mut VecDeque<RequestId>,
        found: &[Option<StoredRow>],
    ) {
        let locked = self.job.latched_keys(&self.overlay).into_iter().zip(found);
        let mut absent: Vec<Vec<u8>> =
            locked.filter(|(_, row)| row.is_none()).map(|((key, _), _)| key).collect();
        absent.sort_unstable();
        let scope = &self.scope;
        let (owner, mark) = (scope.owner, scope.mark);
        freed.extend(lock_table.release(owner, mark, &absent));
    }
}

impl GroupLeader {
    /// Checks that the latched rows still have the versions that the query read, then writes or restarts.
    pub(in crate::leader) fn steps_checked(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        found: &[Option<StoredRow>],
    ) {
        let active = &mut self.active[request];
        self.resumable.extend(active.release_passed(&mut self.lock_table));
        let job = active.steps_job();
        let finished = job.finished.clone().expect("the query has finished");

        // Run again if a row changed between the scan and its lock.
        let seen = validated_writes(&finished.writes).map(|write| write.seen);
        let seen = seen.map(Some);
        let seen = seen.chain(finished.locks.iter().map(|row| row.version.map(Seen::Version)));
        let looked_up = validated_writes(&finished.writes).count() + finished.locks.len();
        assert_eq!(looked_up, found.len(), "a row was looked up for each write and lock");
        let is_same = seen.zip(found).all(|(seen, found)| match (seen, found) {
            (Some(Seen::Nothing), None) | (None, Some(_)) => true,
            (Some(Seen::Version(seen)), Some(row)) => row.version == seen,
            _ => false,
        });
        if !is_same {
            phantom_base::mark!("a_scanned_row_changed");
            // An autocommit statement ends soon. Until then, its locks keep the other waiters in line.
            if active.scope.stays_open() {
                active.release_absent(&mut self.lock_table, &mut self.resumable, found);
            }
            self.on_changed_row(context, request);
            return;
        }

        // A sorted run or a part of a large write is stored before the query continues.
        if let Some(run) = job.run.clone() {
            return self.write_run(context, request, &run, None);
        }
        let planned = job.planned.clone();
        let is_part = job.parked.is_some();
        let written = found.get(..validated_writes(&finished.writes).count()).unwrap_or_default();
        // A second attempt may have read rows newer than the transaction's snapshot.
        let is_rereading = job.is_rereading_under_locks();
        if is_rereading && self.transactions.is_beyond_snapshot(active, written.iter().flatten()) {
            self.fail(context, request, concurrent_update());
            return;
        }
        if is_part {
            let (tables, writes) = (bound_to(&planned.tables), finished.writes.iter().map(keyed));
            self.write_intents(context, request, &tables, writes, None);
            return;
        }

        // Repeat foreign key checks that concurrent commits may have invalidated.
        let can_reread = !active.steps_job().restarts.needs_tables() && active.intents.is_empty();
        if finished.looked_for_children && !active.has_seen_all_children(self.recent.last()) {
            if can_reread {
                self.reread_under_locks(context, request);
            } else {
                self.lock_tables_and_restart(context, request);
            }
            return;
        }
        if !self.active[request].has_current_parents(self.shards.removals) {
            phantom_base::mark!("a_pinned_query_reads_its_parents_again");
            if can_reread {
                self.reread_under_locks(context, request);
            } else {
                self.fail(context, request, leaves_its_shard());
            }
            return;
        }

        // All checks have passed.
        let job = self.active[request].steps_job();
        let rows = std::mem::take(&mut job.held_back_rows);
        // A table must not change until its new constraint is committed. The absence of child rows holds only
        // while their parents stay locked.
        let locks_rows = !finished.locks.is_empty()
            || !job.proxies().is_empty()
            || finished.looked_for_children
            || job.enforces();
        let (count, side_effects) = (finished.count, finished.side_effects.clone());
        let answer = Answer { rows, count, writes_to_buffer: Vec::new(), locks_rows, side_effects };
        let tables = if job.is_build { &[][..] } else { &planned.tables };
        self.write(context, request, tables, &finished.writes, answer);
    }

    /// Restarts a statement under the locks that it holds, to read the newest children or parents.
    fn reread_under_locks(&mut self, context: &mut Context<'_>, request: RequestId) {
        phantom_base::mark!("a_statement_looks_for_children_again");
        let active = &mut self.active[request];
        let job = active.steps_job();
        let locks_term = job.row_locks_term.take();
        job.reset();
        job.row_locks_term = locks_term;
        job.has_former_locks = true;
        active.result_memory.release();
        context.shared.restarts += 1;
        self.ask_barrier(context, request, Stage::Barrier);
    }

    /// Locks a statement's tables as a schema change would, then restarts it. A search for child rows needs
    /// this once the statement has written intents, because it no longer holds their row locks.
    fn lock_tables_and_restart(&mut self, context: &mut Context<'_>, request: RequestId) {
        let active = &mut self.active[request];
        let term = active.latched_in;
        let job = active.steps_job();
        job.row_locks_term = None;
        if job.table_locks == Some(TableLockStage::Requested(term)) {
            phantom_base::mark!("a_statement_has_its_tables_to_itself");
            job.table_locks = Some(TableLockStage::Granted(term));
            self.run_again(context, request);
        } else {
            job.table_locks = Some(TableLockStage::Requested(term));
            self.latch(context, request);
        }
    }

    /// Handles a row that changed after a statement scanned it: restarts, or fails with 40001.
    fn on_changed_row(&mut self, context: &mut Context<'_>, request: RequestId) {
        let active = &mut self.active[request];
        if active.scope.has_snapshot() {
            self.fail(context, request, concurrent_update());
            return;
        }
        let (term, has_intents) = (active.latched_in, !active.intents.is_empty());
        let job = active.steps_job();
        job.restarts.note_conflict(has_intents);
        // The rows that the statement has waited for stay locked, so they cannot change again.
        job.has_former_locks = true;
        // A statement with SKIP LOCKED may lose any number of races without locking its tables, since another
        // statement wins each race.
        if job.restarts.needs_tables() && !job.takes_tables() && job.planned.queue().is_none() {
            job.table_locks = Some(TableLockStage::Requested(term));
            // The writers that the statement will wait for may be waiting for its rows, so release those.
            self.release(request);
        }
        self.run_again(context, request);
    }

    /// Handles a lock wait that would deadlock. If locks of discarded attempts may be the cause, the
    /// statement releases them and starts afresh.
    pub(in crate::leader) fn on_deadlock(&mut self, context: &mut Context<'_>, request: RequestId) {
        match &mut self.active[request].job {
            Job::Steps(job) if job.has_former_locks => {
                job.has_former_locks = false;
                if job.table_locks.take().is_some() {
                    job.restarts = Restarts::default();
                }
                self.release(request);
                self.run_again(context, request);
            }
            _ => self.fail(context, request, deadlock()),
        }
    }

    /// Restarts a statement after a new barrier. Its locks stay.
    pub(in crate::leader) fn run_again(&mut self, context: &mut Context<'_>, request: RequestId) {
        let active = &mut self.active[request];
        active.steps_job().reset();
        active.result_memory.release();
        active.writes_to_buffer.clear();
        let intents = std::mem::take(&mut active.intents);
        self.give_up_intents(intents);
        context.shared.restarts += 1;
        if let Some(table) = self.active[request].job.skip_locked_table() {
            self.claims.contest(table, request);
        }
        self.read_in_turn(context, request);
    }
}
