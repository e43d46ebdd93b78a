//! Lock waits, as the deadlock detector in `phantomdb/control/transactions/deadlock.py` sees them.

use phantom_base::{Nanos, Set, mark};
use phantom_groups::entry::TxnId;
use phantom_mvcc::{LockTable, RequestId};

use crate::leader::active::Job;
use crate::leader::refusals::deadlock;
use crate::leader::work::{ApplyAction, LockWait, ShardWork};
use crate::leader::{Context, GroupLeader};

/// A wait is reported to the detector after this long, and then at the longer interval.
const FIRST_ALARM_NS: Nanos = 100_000_000;
const NEXT_ALARM_NS: Nanos = 1_000_000_000;

/// The times at which waiting requests are reported to the deadlock detector.
#[derive(Default)]
pub struct WaitAlarms(Set<(Nanos, RequestId)>);

impl WaitAlarms {
    pub fn next_deadline(&self) -> Option<Nanos> {
        self.0.first().map(|(at, _)| *at)
    }

    /// Notes that a request begins to wait: a cycle may lead through other groups, or the holder's gateway may hang.
    pub(in crate::leader) fn watch(&mut self, context: &Context<'_>, request: RequestId) {
        let delay = if context.replica.has_shards() { FIRST_ALARM_NS } else { NEXT_ALARM_NS };
        self.0.insert((context.replica.now() + delay, request));
    }

    pub(super) fn report_long_waits(
        &mut self,
        context: &mut Context<'_>,
        lock_table: &LockTable,
        now: Nanos,
    ) {
        let alarms = &mut self.0;
        while let Some((_, request)) = alarms.first().copied().filter(|(at, _)| *at <= now) {
            alarms.pop_first();
            if lock_table.is_waiting(request) {
                context.shared.has_long_wait = true;
                alarms.insert((now + NEXT_ALARM_NS, request));
            }
        }
    }
}

impl GroupLeader {
    /// The requests that wait for other sessions. Prepared parts are left out: they never wait.
    pub(super) fn waits(&self) -> Vec<LockWait> {
        let waits = self.lock_table.waits();
        let pids =
            if waits.is_empty() { return Vec::new() } else { self.transactions.pids(&self.active) };
        let shown = waits.into_iter().filter_map(|(request, owners)| {
            let active = self.active.get(request)?;
            let (txn, pid) = (active.scope.txn, active.scope.pid);
            let blockers = owners.iter().filter_map(|owner| pids.get(owner).copied());
            let blockers: Set<u32> =
                blockers.filter(|blocker| *blocker != pid && *blocker != 0).collect();
            let wants_table = match &active.job {
                Job::Shard(ShardWork::Apply(apply, _)) => apply.then == ApplyAction::HoldTables,
                job => matches!(job, Job::WriteRows(_)) || job.table_locks().is_some(),
            };
            let (group, blockers) = (self.group, blockers.into_iter().collect());
            Some(LockWait { group, request, txn, pid, wants_table, blockers })
        });
        shown.filter(|wait| wait.pid != 0 && !wait.blockers.is_empty()).collect()
    }

    /// Fails a request with `40P01` if it still waits.
    pub(super) fn break_deadlock(
        &mut self,
        context: &mut Context<'_>,
        txn: TxnId,
        victim: RequestId,
    ) {
        let is_same_transaction =
            self.active.get(victim).is_some_and(|active| active.scope.txn == txn);
        if is_same_transaction && self.lock_table.is_waiting(victim) {
            mark!("a_deadlock_across_groups_is_broken");
            context.shared.deadlocks += 1;
            self.fail(context, victim, deadlock());
        }
    }
}
