//! Locks tables in all their groups, for a schema change or LOCK TABLE.
//!
//! The job never waits while it holds some of the locks, since a writer that it waits for may need
//! another shard next. It tries all groups at once. If one is busy, it releases the others, closes the
//! gates to new writers (`leader::transactions::gates`), waits for the old ones, and tries again.

use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Map, Result, Timestamp, mark};
use phantom_catalog::Table;
use phantom_gateway::FlowEvent;
use phantom_leader::schema_key_in;
use phantom_leader::work::{
    Advisory, AdvisoryAsk, FlowId, TableLocks, TableStep, UncommittedResult, Work,
};
use phantom_mvcc::Mode;
use phantom_mvcc::key::group_of_set;

use super::Flows;

#[derive(Clone, Copy)]
enum Stage {
    /// Tries the locks in all groups. Holds the attempt's first flow.
    Try(FlowId),
    /// The first group's gates are closed alone, so that two jobs queue there.
    CloseFirst,
    CloseOthers,
    Drain,
}

/// A job that locks tables.
pub struct TableLocking {
    /// The schema keys of the tables, by group.
    keys: Map<GroupId, Vec<Vec<u8>>>,
    mode: Mode,
    stage: Stage,
    /// The answers of this stage.
    kept: Vec<(GroupId, UncommittedResult)>,
    /// When all gates were closed, if they are.
    closed_at: Option<Timestamp>,
}

impl TableLocking {
    /// A job that locks stored tables beside their descriptors and in their shards; `None` if none
    /// of them is distributed.
    pub fn of<'t>(tables: impl Iterator<Item = &'t Arc<Table>>, mode: Mode) -> Option<Self> {
        Some(Self::new(tables, mode)).filter(|locking| locking.keys.len() > 1)
    }

    /// Like `of`, for at least one table of any kind.
    pub fn new<'t>(tables: impl Iterator<Item = &'t Arc<Table>>, mode: Mode) -> Self {
        let mut keys: Map<GroupId, Vec<Vec<u8>>> = Map::new();
        for table in tables {
            let shards = table.sets().filter(|_| table.is_distributed());
            for set in shards.chain([table.colocation]) {
                keys.entry(group_of_set(set)).or_default().push(schema_key_in(set, table.oid));
            }
        }
        Self { keys, mode, stage: Stage::Try(0), kept: Vec::new(), closed_at: None }
    }

    /// Also locks a key of the catalog's group, if one is given.
    #[must_use]
    pub fn with_catalog_key(mut self, key: Option<Vec<u8>>) -> Self {
        self.keys.entry(GroupId::ROWS).or_default().extend(key);
        self
    }

    /// Starts again, after an attempt that was undone together with its gates.
    pub(super) fn restart(&mut self, flows: &mut Flows<'_, '_>) {
        (self.kept, self.closed_at) = (Vec::new(), None);
        self.start(flows);
    }

    pub(super) fn start(&mut self, flows: &mut Flows<'_, '_>) {
        self.send(Stage::Try(flows.next_flow()), flows);
    }

    fn send(&mut self, stage: Stage, flows: &mut Flows<'_, '_>) {
        self.stage = stage;
        let (step, skipped, count) = match stage {
            Stage::Try(_) => (TableStep::Try, 0, usize::MAX),
            Stage::CloseFirst => (TableStep::Close, 0, 1),
            Stage::CloseOthers => (TableStep::Close, 1, usize::MAX),
            Stage::Drain => {
                // The replies have carried the leaders' clocks, which cover all holders.
                let now = flows.context.cluster.clock_now();
                (TableStep::Drain(*self.closed_at.get_or_insert(now)), 0, usize::MAX)
            }
        };
        for (group, keys) in self.keys.iter().skip(skipped).take(count) {
            let ask = AdvisoryAsk::Tables(TableLocks { keys: keys.clone(), mode: self.mode, step });
            flows.send_part(*group, Work::Advisory(Advisory { sibling_txn: None, ask }));
        }
    }

    /// Takes a leader's answer. Once the tables are locked, returns the answers of all groups.
    pub(super) fn answered(
        &mut self,
        group: GroupId,
        result: FlowEvent,
        flows: &mut Flows<'_, '_>,
    ) -> Result<Option<Vec<(GroupId, UncommittedResult)>>> {
        match result {
            FlowEvent::Uncommitted(kept) => self.kept.push((group, *kept)),
            FlowEvent::Failed(error) => return Err(error),
            _ => return Err(Error::internal("unexpected reply to a lock request")),
        }
        if flows.is_waiting() {
            return Ok(None);
        }
        let kept = std::mem::take(&mut self.kept);
        match self.stage {
            Stage::Try(_) if kept.iter().all(|(_, kept)| kept.count > 0) => return Ok(Some(kept)),
            Stage::Try(first_flow) => {
                mark!("a_table_lock_waits_for_writers");
                flows.undo(first_flow);
                let next = if self.closed_at.is_some() { Stage::Drain } else { Stage::CloseFirst };
                self.send(next, flows);
            }
            Stage::CloseFirst if self.keys.len() > 1 => self.send(Stage::CloseOthers, flows),
            Stage::CloseFirst | Stage::CloseOthers => self.send(Stage::Drain, flows),
            Stage::Drain => self.start(flows),
        }
        Ok(None)
    }
}
