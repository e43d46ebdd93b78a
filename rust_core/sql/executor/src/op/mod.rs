//! The operators of a fragment. Each pulls batches from its inputs.
//!
//! - `step` runs until it has a batch, exhausts its row budget (`Yield`), or finishes. Partial work
//!   stays in the operator, so a step can be as small as one row.
//! - Batches between operators are dense: selection vectors exist only inside programs.
//! - An operator reserves memory before it buffers rows.
//! - Operators know no plans, threads or clocks.

mod aggregate;
mod calls;
mod change;
mod cursor;
mod derived;
mod distinct;
mod filter;
mod first_rows;
mod index;
mod join;
mod limit;
mod lookup_join;
mod loops;
mod ordered;
mod probe;
mod row_by_row;
mod scan;
mod sort;
mod window;

pub(crate) use aggregate::{Aggregator, HashAggregate};
pub(crate) use calls::{BeforeRowTriggers, CallColumn, Guarded, PureTriggers, TriggerParts};
pub(crate) use change::{
    ActionRows, Analyze, Change, CheckOptions, ClaimRule, ConflictAction, Enforce, EnforceParts,
    FetchParts, FetchRows, InsertParts, InsertRows, LockRows, LockedColumns, LockedRows, Merge,
    MergeParts, Modify, ModifyParts, NewRows, PartitionWriter, PartitionedParts, PartitionedWrite,
    QueuedRows, References, Returning, RowQueue, SeveralWrites, SkipChanged, SkipLocked,
    StatementPart, ViewWrite, WithJoinedRow,
};
pub use change::{Chunk, ChunkRows};
pub(crate) use change::{LoadedBatches, LoadedRows};
pub(crate) use cursor::{Cursor, ReturnedKeys};
pub(crate) use derived::GatheredRows;
pub(crate) use derived::{
    Append, Combine, CteReader, CteRows, MemberColumn, MemberSet, MergeAppend, SubqueryValues,
    ValueRows,
};
pub(crate) use distinct::Distinct;
pub(crate) use filter::{Filter, Gate, Project};
pub(crate) use first_rows::{FirstGroups, FirstRow, IncrementalSort};
pub(crate) use index::{
    Correlated, FedScan, KeyFilter, NearestScan, PathScan, TransientIndexes, TransientScan,
};
pub(crate) use join::{HashJoin, JoinParts, Side};
pub(crate) use limit::Limit;
pub(crate) use lookup_join::LookupJoin;
pub(crate) use loops::Loops;
pub(crate) use probe::{Count, Counts, Probe, Watch};
pub(crate) use row_by_row::RowByRow;
pub(crate) use scan::{Scan, ScanConditions, ScanParts};
pub(crate) use sort::Sort;
pub(crate) use window::{Over, WindowComputation, WindowParts, WindowRows};

use phantom_base::Result;
use phantom_types::Batch;

use crate::operator::{Operator, Progress, StepContext};

/// One row without columns: FROM without a table.
#[derive(Debug, Default)]
pub(crate) struct OneRow {
    is_done: bool,
}

impl Operator for OneRow {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        if self.is_done {
            return Ok(Progress::Done);
        }
        if cx.take(1) == 0 {
            return Ok(Progress::Yield);
        }
        self.is_done = true;
        Ok(Progress::Batch(Batch::new(Vec::new(), 1)))
    }
}
pub(crate) use window::frame::{Edge, INVALID_OFFSET, RowFrame};
