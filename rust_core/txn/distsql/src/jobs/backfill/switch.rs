//! Locks the tables of a backfill against writers.
//!
//! New writers queue while the lock waits for open transactions. So an online change waits only
//! briefly, gives way, and tries again later. Its waits grow slowly, so that it also succeeds among
//! long transactions.

use phantom_base::sync::Arc;
use phantom_base::{GroupId, Nanos, Result, mark, sqlstate};
use phantom_gateway::FlowEvent;
use phantom_groups::entry::BoundTable;
use phantom_leader::work::{Apply, ApplyAction, FlowId, ShardWork, UncommittedResult, Work};

use crate::jobs::{Flows, TableLocking};

/// The wait of the first attempts, in milliseconds.
const FIRST_WAIT_MS: u32 = 400;
/// The wait doubles after this many attempts, up to `DOUBLINGS_MAX` times.
const ATTEMPTS_ALIKE: u32 = 8;
const DOUBLINGS_MAX: u32 = 4;
/// The pause after an attempt, as a multiple of its wait.
const PAUSE_FACTOR: u64 = 3;

/// The state of the lock after an answer.
pub(super) enum Switching {
    Waiting,
    /// The tables are locked, and unchanged.
    Locked(Vec<(GroupId, UncommittedResult)>),
    /// The attempt is undone. The next is due at this time.
    GaveWay(Nanos),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Locks the tables in all their groups.
    Shards,
    /// Locks them in the catalog's group, which also compares their versions.
    Catalog,
    /// Waits for the other answers of an attempt that has timed out.
    GivingWay,
}

/// The lock of a backfill.
pub struct Switch {
    /// The changed tables, with the versions that the change was decided for.
    tables: Vec<BoundTable>,
    /// Their locks in shards, if some are distributed.
    shards: Option<TableLocking>,
    is_online: bool,
    /// The session's `lock_timeout`, once the first attempt has replaced it.
    timeout_ms: Option<u32>,
    attempts: u32,
    waited_ms: u32,
    stage: Stage,
    first_flow: FlowId,
    kept: Vec<(GroupId, UncommittedResult)>,
}

impl Switch {
    /// The lock of these tables.
    pub fn new(tables: Vec<BoundTable>, shards: Option<TableLocking>, is_online: bool) -> Self {
        Self {
            tables,
            shards,
            is_online,
            timeout_ms: None,
            attempts: 0,
            waited_ms: 0,
            stage: Stage::Shards,
            first_flow: 0,
            kept: Vec::new(),
        }
    }

    pub(super) fn is_online(&self) -> bool {
        self.is_online
    }

    /// Starts an attempt.
    pub(super) fn start(&mut self, flows: &mut Flows<'_, '_>) {
        let wait_ms = &mut flows.job.caller.lock_timeout_ms;
        let timeout_ms = *self.timeout_ms.get_or_insert(*wait_ms);
        if self.is_online {
            let left_ms = if timeout_ms == 0 { u32::MAX } else { timeout_ms - self.waited_ms };
            *wait_ms =
                left_ms.min(FIRST_WAIT_MS << (self.attempts / ATTEMPTS_ALIKE).min(DOUBLINGS_MAX));
        }
        self.first_flow = flows.next_flow();
        self.kept.clear();
        self.stage = Stage::Shards;
        match &mut self.shards {
            Some(locking) => locking.restart(flows),
            None => self.lock_in_catalog(flows),
        }
    }

    fn lock_in_catalog(&mut self, flows: &mut Flows<'_, '_>) {
        self.stage = Stage::Catalog;
        let tables = self.tables.clone();
        let apply =
            Apply { tables, then: ApplyAction::HoldTables, needs_locks: true, ..Apply::default() };
        flows.send_part(GroupId::ROWS, Work::Shard(ShardWork::Apply(Arc::new(apply), true)));
    }

    /// Takes a leader's answer.
    pub(super) fn answered(
        &mut self,
        group: GroupId,
        event: FlowEvent,
        flows: &mut Flows<'_, '_>,
    ) -> Result<Switching> {
        let wait_ms = flows.job.caller.lock_timeout_ms;
        match (self.stage, event) {
            (Stage::GivingWay, _) => {}
            (_, FlowEvent::Failed(error)) => {
                let busy = [sqlstate::LOCK_NOT_AVAILABLE, sqlstate::DEADLOCK_DETECTED];
                self.waited_ms = self.waited_ms.saturating_add(wait_ms);
                // A `lock_timeout` of 0 means no limit.
                let has_time = self
                    .timeout_ms
                    .is_some_and(|timeout_ms| timeout_ms == 0 || self.waited_ms < timeout_ms);
                if !(self.is_online && busy.contains(&error.sqlstate) && has_time) {
                    return Err(error);
                }
                self.stage = Stage::GivingWay;
            }
            (Stage::Catalog, FlowEvent::Uncommitted(kept)) => {
                self.kept.push((group, *kept));
                return Ok(Switching::Locked(std::mem::take(&mut self.kept)));
            }
            (_, event) => {
                let locking = self.shards.as_mut().expect("shards are being locked");
                if let Some(kept) = locking.answered(group, event, flows)? {
                    self.kept = kept;
                    self.lock_in_catalog(flows);
                }
                return Ok(Switching::Waiting);
            }
        }
        if flows.is_waiting() {
            return Ok(Switching::Waiting);
        }
        mark!("an_online_change_gives_way_to_writers");
        flows.undo(self.first_flow);
        self.attempts += 1;
        Ok(Switching::GaveWay(flows.context.now + PAUSE_FACTOR * u64::from(wait_ms) * 1_000_000))
    }
}
