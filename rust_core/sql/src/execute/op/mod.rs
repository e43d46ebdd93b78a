//! The operators of a fragment. Each pulls batches from its inputs.
//!
//! - `step` runs until it has a batch, exhausts its row budget (`Yield`), or finishes. Partial work
//!   stays in the operator, so a step can be as small as one row.
//! - Batches between operators are dense: selection vectors exist only inside programs.
//! - An operator reserves memory before it buffers rows.
//! - Operators know no plans, threads or clocks.

mod aggregate;
mod change;
mod derived;
mod distinct;
mod filter;
mod index;
mod join;
mod limit;
mod ordered;
mod probe;
mod rows;
mod scan;
mod sort;
mod window;

pub(super) use aggregate::{Aggregator, HashAggregate};
pub(super) use change::{
    Analyze, Change, Enforce, EnforceParts, InsertParts, InsertRows, LockRows, LockedRows, Modify,
    ModifyParts, NewRows, Part, PassOver, References, Returning, RowByRow, RowsOf, SeveralWrites,
    Taken,
};
pub(super) use derived::GatheredRows;
pub(super) use derived::{
    Append, Combine, CommonReader, CommonRows, Each, EachCall, EachParts, Failures, Maker,
    MemberColumn, Recursive, RecursiveParts, SubqueryColumn, SubqueryParts, SubqueryValues,
    ValueRows,
};
pub use derived::{Exchange, Gathered};
pub(super) use distinct::Distinct;
pub(super) use filter::{Filter, Project};
pub(super) use index::{
    Access, FedKeys, FedScan, KeyFeed, KeyFilter, Nearest, NearestScan, Order, Presorted, Sorted,
    TransientIndexes, TransientScan, access, scan_rows,
};
pub use index::{Neighbours, VectorSearch};
pub(super) use join::{HashJoin, JoinParts, Side};
pub(super) use limit::Limit;
pub(super) use probe::{Count, Counts, KeyUse, Probe, Role, Watch};
pub(super) use rows::{RowStore, value_bytes};
pub(super) use scan::{Scan, ScanConditions, ScanParts};
pub(super) use sort::{Sort, compare_across};
pub(super) use window::{Over, OverCall, RowFrame, WindowParts, WindowRows};

use phantom_base::sync::Arc;
use phantom_base::{Map, Result, Set, Timestamp};
use phantom_types::{Batch, EvalContext};

use super::memory::Memory;
use super::{RowWrite, Storage, concurrent_update};
use crate::catalog::Table;

/// What a step came to.
pub(super) enum Progress {
    /// Rows, at least one.
    Batch(Batch),
    /// The rows of this step are used up.
    Yield,
    /// There is no more; the operator is not stepped again.
    Done,
}

/// What a step may use.
pub(super) struct StepContext<'a> {
    /// The snapshot.
    pub storage: &'a dyn Storage,
    /// The statement's time and session.
    pub eval: &'a EvalContext,
    /// The fragment's account.
    pub memory: &'a mut Memory,
    /// How many rows may still be examined.
    pub rows: u32,
}

impl<'a> StepContext<'a> {
    /// What there is now, which the snapshot may not show yet.
    pub fn newest(&self) -> &'a dyn Storage {
        self.storage.newest().unwrap_or(self.storage)
    }

    /// Whether the snapshot, if there is one, has a row in the version that was found in what there is now.
    ///
    /// # Errors
    /// `40001` if not.
    pub fn check_seen(&self, table: &Table, key: &[u8], version: Timestamp) -> Result<()> {
        let has_snapshot = self.storage.newest().is_some();
        if has_snapshot && self.storage.get(table, key)?.is_none_or(|row| row.version != version) {
            return Err(concurrent_update());
        }
        Ok(())
    }

    /// Takes up to `wanted` rows from what this step may examine.
    pub fn take(&mut self, wanted: usize) -> usize {
        let taken = self.rows.min(u32::try_from(wanted).unwrap_or(u32::MAX));
        self.rows -= taken;
        taken as usize
    }

    /// The same step on another account.
    pub fn within<T>(
        &mut self,
        memory: &mut Memory,
        work: impl FnOnce(&mut StepContext<'_>) -> T,
    ) -> T {
        let (storage, eval) = (self.storage, self.eval);
        let mut inner = StepContext { storage, eval, memory, rows: self.rows };
        let worked = work(&mut inner);
        self.rows = inner.rows;
        worked
    }

    /// Gives back rows that were taken and not examined.
    pub fn give_back(&mut self, rows: usize) {
        self.rows += u32::try_from(rows).expect("no more than was taken");
    }
}

/// A source of batches.
pub(super) trait Operator: Send {
    /// Works on.
    ///
    /// # Errors
    /// What expressions and storage answer; `53200` beyond the memory.
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress>;

    /// How many rows its own conditions have left out.
    fn removed(&self) -> u64 {
        0
    }

    /// How it has used the keys of joins.
    fn key_use(&self) -> KeyUse {
        KeyUse::default()
    }
}

/// Something that writes: an operator whose batches are those of RETURNING.
pub(super) trait Writer: Operator {
    /// Bytes of what is to be written so far.
    fn written_bytes(&self) -> usize;

    /// Takes what is to be written so far, between two steps. None of it can change any more: it may be
    /// nothing before the end.
    fn take_writes(&mut self) -> Vec<RowWrite>;

    /// What else is to be written, and how many rows the statement writes; after its end.
    fn finish(&mut self) -> (u64, Vec<RowWrite>);

    /// The rows that have another key now: their table and that key, and the one that they had.
    fn moved(&mut self) -> Map<TableKey, Arc<[u8]>> {
        Map::new()
    }

    /// The keys whose row one write of the statement has removed, and under which another has put one.
    fn replaced(&mut self) -> Set<TableKey> {
        Set::new()
    }
}

/// The OID of a table, and a key in it.
pub(super) type TableKey = (u32, Arc<[u8]>);

/// One row without columns: FROM without a table.
#[derive(Debug, Default)]
pub(super) struct OneRow {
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
