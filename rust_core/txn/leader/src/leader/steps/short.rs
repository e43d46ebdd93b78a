//! Runs a query inline, on the thread that has its request, if its earlier executions were short. Only cached
//! blocks are read.

use phantom_executor::{FragmentInput, ShortResult, Storage};
use phantom_lsm::brief;
use phantom_mvcc::Overlay;
use phantom_statement::Planned;
use phantom_types::Datum;

use super::pinned::check_parents;
use crate::catalog::Catalog;

/// The stored entries that an attempt may visit, which take well under a millisecond.
const ENTRIES_MAX: usize = 1_536;

/// Counts of the executions that are not by key.
#[derive(Clone, Copy, Debug, Default)]
pub struct QueryCounts {
    /// The queries that went to a worker.
    pub on_workers: u64,
    /// The queries that ended on the thread of their request.
    pub short: u64,
    /// The short queries that needed no planning.
    pub by_kept_plans: u64,
}

impl QueryCounts {
    pub(in crate::leader) fn add_short(&mut self, result: &ShortResult) {
        self.short += 1;
        self.by_kept_plans += u64::from(result.has_reused_plan);
    }
}

/// Whether an attempt is worth its cost. Functions over the catalog may take long.
pub fn is_promising(planned: &Planned, parameters: &[Datum]) -> bool {
    !planned.asks.catalog && planned.short_runs.is_promising(parameters)
}

/// The query's whole result; `None` if a worker must run it.
pub fn attempt(
    planned: &Planned,
    input: FragmentInput,
    storage: &dyn Storage,
    catalog: &Catalog,
    overlay: &Overlay,
) -> Option<ShortResult> {
    let statistics = || {
        if planned.needs_statistics() {
            catalog.planner_statistics(&planned.tables, overlay)
        } else {
            Vec::new()
        }
    };
    let run = || {
        let result = planned.short_runs.attempt(input, storage, catalog.version(), statistics)?;
        (!planned.mixes_shards_and_references() || check_parents(storage, &result.finished).is_ok())
            .then_some(result)
    };
    brief::within(ENTRIES_MAX, run).flatten()
}
