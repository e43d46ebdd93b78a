//! Takes a statement's writes and locks to the leaders of their groups.
//!
//! All groups are tried at once, without waiting for locks. If one of them is busy, the attempt is
//! undone and the groups are visited in ascending order. So two statements that write the same
//! shards queue behind each other instead of deadlocking.

use std::collections::VecDeque;

use phantom_base::sync::Arc;
use phantom_base::{GroupId, Map};
use phantom_catalog::{NO_COLOCATION, Table};
use phantom_executor::{LockedRow, RowWrite};
use phantom_groups::entry::BoundTable;
use phantom_ir::bound::WaitPolicy;
use phantom_leader::catalog::bound_table;
use phantom_leader::work::{
    Apply, ApplyAction, FlowId, RowLock, ShardWork, UncommittedResult, Verdict, Work,
};
use phantom_leader::{mode_of, overlay_entry_of, storage_key_of, write_modes};
use phantom_mvcc::key::{group_of_set, set_of_group};

use super::Flows;

/// Splits writes and locks by group.
pub fn split(
    tables: &[Arc<Table>],
    (writes, locks): (&[RowWrite], &[LockedRow]),
    then: ApplyAction,
    needs_locks: bool,
) -> Map<GroupId, Apply> {
    let mut applies: Map<GroupId, Apply> = Map::new();
    let new = |group| Apply { needs_locks, ..empty(tables, group, then) };
    for (write, mode) in writes.iter().zip(write_modes(tables, writes)) {
        let group = group_of_set(write.table.set_of(&write.key));
        let (key, mut own) = overlay_entry_of(write);
        if then == ApplyAction::Hold {
            own.row = None;
        }
        applies.entry(group).or_insert_with(|| new(group)).writes.push((key, own, mode));
    }
    for row in locks {
        let group = group_of_set(row.table.set_of(&row.key));
        let apply = applies.entry(group).or_insert_with(|| new(group));
        if row.taken == WaitPolicy::Fail && apply.nowait_table.is_empty() {
            apply.nowait_table.clone_from(&row.table.name);
        }
        let (key, mode) = (storage_key_of(&row.table, &row.key), mode_of(row.strength));
        apply.locks.push(RowLock { key, version: row.version, mode, wait_policy: row.taken });
        apply.needs_locks = true;
    }
    applies
}

/// A request that locks nothing but the schema keys that a group has of these tables.
pub fn empty(tables: &[Arc<Table>], group: GroupId, then: ApplyAction) -> Apply {
    Apply { tables: tables_in(tables, group), then, ..Apply::default() }
}

/// The tables of which a group has the schema key.
pub fn tables_in(tables: &[Arc<Table>], group: GroupId) -> Vec<BoundTable> {
    let set = set_of_group(group);
    let is_here = |table: &&Arc<Table>| {
        table.colocation != NO_COLOCATION
            && (table.colocation == set || table.sets().contains(&set))
    };
    tables.iter().filter(is_here).map(|table| bound_table(table)).collect()
}

/// One batch of `Apply` requests in flight.
pub struct Applying {
    applies: Map<GroupId, Arc<Apply>>,
    /// The groups that are still to be visited one by one.
    queue: VecDeque<GroupId>,
    /// The first flow of the batch: undoing goes back to before it.
    first_flow: FlowId,
    /// If false, a busy group ends the batch with `Verdict::Busy`.
    may_wait: bool,
    verdict: Verdict,
    kept: Vec<(GroupId, UncommittedResult)>,
}

impl Applying {
    /// Sends the requests. There is at least one.
    pub fn start(applies: Map<GroupId, Apply>, may_wait: bool, flows: &mut Flows<'_, '_>) -> Self {
        // Wait for table locks in all groups at once, so that later writers queue before they hold
        // any lock.
        let waits = may_wait && applies.len() == 1
            || applies.values().all(|apply| apply.then == ApplyAction::HoldTables);
        let applies: Map<_, _> =
            applies.into_iter().map(|(target, apply)| (target, Arc::new(apply))).collect();
        let first_flow = flows.next_flow();
        for (group, apply) in &applies {
            flows.send_part(*group, Work::Shard(ShardWork::Apply(Arc::clone(apply), waits)));
        }
        let (queue, kept) = (VecDeque::new(), Vec::new());
        Self { applies, queue, first_flow, may_wait, verdict: Verdict::Applied, kept }
    }

    /// Takes a leader's answer. Once all have answered, returns the worst verdict and the answers.
    pub fn answered(
        &mut self,
        group: GroupId,
        kept: UncommittedResult,
        flows: &mut Flows<'_, '_>,
    ) -> Option<(Verdict, Vec<(GroupId, UncommittedResult)>)> {
        self.verdict = self.verdict.max(Verdict::of(kept.count));
        self.kept.push((group, kept));
        if flows.is_waiting() {
            return None;
        }
        if self.verdict == Verdict::Busy && self.may_wait {
            phantom_base::mark!("a_spanning_write_locks_its_groups_in_order");
            flows.undo(self.first_flow);
            self.verdict = Verdict::Applied;
            self.kept.clear();
            self.queue = self.applies.keys().copied().collect();
        }
        let Some(next) = self.queue.pop_front() else {
            return Some((self.verdict, std::mem::take(&mut self.kept)));
        };
        let apply = self.applies.remove(&next).expect("each queued group has a request");
        flows.send_part(next, Work::Shard(ShardWork::Apply(apply, true)));
        None
    }
}
