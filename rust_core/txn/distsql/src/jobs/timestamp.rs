//! The job that gives a transaction its timestamp in all groups.
//!
//! A partial clock round misses the commits of a group whose majority has not answered, and no bound on clocks covers
//! them. A *strict* job then asks the leader of every group of its database, and fails if one cannot be reached.
//! No transaction can observe an order across databases.

use phantom_base::sync::Arc;
use phantom_base::{GroupId, Result, Set, mark};
use phantom_catalog::Term;
use phantom_gateway::FlowEvent;
use phantom_leader::work::{Fence, ShardWork};
use phantom_mvcc::key::group_of_set;

use super::fragments::Bundles;
use super::{Event, Flows};

/// The state of a `Request::Snapshot`.
pub(super) struct SnapshotJob {
    strict_in: Option<u32>,
    bundles: Option<Bundles>,
}

impl SnapshotJob {
    pub fn new(strict_in: Option<u32>) -> Self {
        Self { strict_in, bundles: None }
    }

    pub fn step(&mut self, event: Event, flows: &mut Flows<'_, '_>) -> Result<()> {
        match (event, &mut self.bundles) {
            (Event::Start, _) => {
                flows.await_clock_round();
                return Ok(());
            }
            (Event::Resume, _) if self.strict_in.is_some() && flows.has_partial_round() => {
                self.bundles = Some(ask_all_leaders(self.strict_in, flows));
            }
            (Event::Answer(_, FlowEvent::Failed(error)), _) => {
                return Err(error.with_hint("Real-time order needs every shard. Set phantom.strict_order to off to do without it."));
            }
            (Event::Task(event), Some(bundles)) => drop(bundles.on_event(event, flows)),
            (Event::Resume | Event::Answer(..), _) => {}
            _ => return Ok(()),
        }
        if flows.is_waiting() || self.bundles.as_ref().is_some_and(|bundles| !bundles.is_empty()) {
            return Ok(());
        }

        self.bundles = None;
        let at = flows.context.cluster.clock_now();
        match flows.context.node.horizon.read(GroupId::ROWS, at, &Arc::default()) {
            Some(reading) => flows.end(FlowEvent::Snapshot(reading)),
            // This thread was paused, and meanwhile the core's thread has collected the versions beyond that
            // time.
            None => flows.await_clock_round(),
        }
        Ok(())
    }
}

/// Sends every group that has a table of a database a fence that reads nothing. The replies carry their leaders' clocks.
fn ask_all_leaders(database: Option<u32>, flows: &mut Flows<'_, '_>) -> Bundles {
    mark!("a_partial_clock_round_asks_all_leaders");
    let at = flows.context.cluster.clock_now();
    let (reads, skips, conflicts, tables) = Default::default();
    let fence = ShardWork::Fence(Box::new(Fence {
        at,
        reads,
        skips,
        conflicts,
        tables,
        records_reads: false,
        repeated_reads: phantom_leader::RepeatedReads::default(),
    }));
    let catalog = flows.context.node.catalog.of_database(database);
    let tables = catalog.find(Term::NotLocal).filter_map(|oid| catalog.table_by_oid(oid));
    let groups: Set<_> =
        tables.flat_map(|table| table.sets()).map(group_of_set).chain([GroupId::ROWS]).collect();
    Bundles::send(groups.into_iter().map(|group| (group, fence.clone())).collect(), flows)
}
