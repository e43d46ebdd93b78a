//! Locks and compares the rows that a spanning statement has computed at its gateway.

use phantom_base::Timestamp;
use phantom_base::sync::Arc;
use phantom_executor::StoredRow;
use phantom_ir::bound::WaitPolicy;
use phantom_mvcc::{COVERED, RequestId};

use crate::leader::active::{Active, Answer, Job, Stage};
use crate::leader::commit::{await_guard, guard_of_statement};
use crate::leader::proxies::is_proxy;
use crate::leader::transactions::locks::not_available;
use crate::leader::work::{Apply, ApplyAction, ShardWork, Verdict};
use crate::leader::{Context, GroupLeader};

impl Active {
    /// The request's `Apply` and whether it waits for locks, if it is one.
    pub(in crate::leader) fn as_apply(&self) -> Option<(Arc<Apply>, bool)> {
        match &self.job {
            Job::Shard(ShardWork::Apply(apply, waits)) => Some((Arc::clone(apply), *waits)),
            _ => None,
        }
    }
}

impl GroupLeader {
    /// Requests the locks of an `Apply`, unless it conflicts with a lock that it must not wait for.
    pub(in crate::leader) fn lock_apply(&mut self, context: &mut Context<'_>, request: RequestId) {
        let active = &mut self.active[request];
        let (apply, waits) = active.as_apply().expect("the job applies writes");
        let owner = active.scope.owner;
        let is_taken = |key: &[u8], mode| self.lock_table.is_taken(owner, key, mode);
        let mut impatient = apply.locks.iter().filter(|lock| lock.wait_policy > WaitPolicy::Wait);
        let refused =
            impatient.find(|lock| is_taken(&lock.key, lock.mode)).map(|lock| lock.wait_policy);
        let is_busy = || {
            apply.compared().any(|(key, mode)| is_taken(key, mode))
                || active
                    .schema_locks(self.group, &self.lock_table)
                    .iter()
                    .any(|(key, mode)| is_taken(key, *mode))
        };
        match refused {
            Some(WaitPolicy::Skip) => self.send_verdict(context, request, Verdict::Skipped),
            Some(_) => self.fail(context, request, not_available(&apply.nowait_table)),
            None if !waits && is_busy() => self.send_verdict(context, request, Verdict::Busy),
            None => self.lock(context, request),
        }
    }

    /// Ends an `Apply` that has not written anything.
    pub(in crate::leader) fn send_verdict(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        verdict: Verdict,
    ) {
        let answer = Answer { count: verdict as u64, ..Answer::default() };
        self.answer(context, request, Ok(answer), Timestamp::MIN);
    }

    /// Compares the rows under the locks with those that the statement saw, and takes its writes.
    pub(in crate::leader) fn apply_checked(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        found: &[Option<StoredRow>],
    ) {
        let active = &self.active[request];
        let (apply, waits) = active.as_apply().expect("the job applies writes");
        self.resumable.extend(active.release_passed(&mut self.lock_table));
        self.shards.removals += u64::from(apply.locks.iter().any(|lock| is_proxy(&lock.key)));
        if let Err(error) = self.check_schema(context.shared, request, &apply.tables) {
            return self.confirm_and_reply(context, request, true, Err(error));
        }
        let written = apply.writes.iter().map(|(_, write, _)| write.seen);
        let written = written.filter(|seen| *seen != COVERED).map(Some);
        let mut seen = written.chain(apply.locks.iter().map(|lock| lock.version)).zip(found);
        let is_same = seen.all(|(seen, found)| match (seen, found) {
            (Some(seen), found) => seen == found.as_ref().map_or(Timestamp::MIN, |row| row.version),
            (None, found) => found.is_some(),
        });
        if !is_same {
            active.release_absent(&mut self.lock_table, &mut self.resumable, found);
            return self.send_verdict(context, request, Verdict::Changed);
        }
        let inserted =
            apply.inserts.iter().flat_map(|rows| rows.iter()).map(|row| row.key.to_vec());
        let keys = apply.writes.iter().map(|(key, ..)| key.clone()).chain(inserted);
        if let Some(guard) = guard_of_statement(self, request, keys) {
            if waits {
                return await_guard(self, context, request, guard, None);
            }
            self.release(request);
            return self.send_verdict(context, request, Verdict::Busy);
        }
        let count = Verdict::Applied as u64;
        let mut answer = Answer { count, locks_rows: apply.needs_locks, ..Answer::default() };
        if let Some(rows) = &apply.inserts {
            return self.write_new_rows(context, request, &apply.tables, rows, Some(answer));
        }
        let writes = apply.writes.iter();
        match apply.then {
            ApplyAction::WriteIntents if !apply.writes.is_empty() => {
                let writes =
                    writes.map(|(key, write, _)| (key.clone(), write.row.as_deref(), write.seen));
                return self.write_intents(context, request, &apply.tables, writes, Some(answer));
            }
            ApplyAction::Keep => {
                answer.writes_to_buffer =
                    writes.map(|(key, write, _)| (key.clone(), write.clone())).collect();
                active.note_removals(&mut self.lock_table, &answer.writes_to_buffer);
            }
            ApplyAction::WriteIntents | ApplyAction::Hold | ApplyAction::HoldTables => {}
        }
        // A deposed leader may have compared with old rows.
        self.ask_barrier(context, request, Stage::Confirm(Ok(answer)));
    }
}
