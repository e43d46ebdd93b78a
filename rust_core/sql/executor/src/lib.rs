//! The executor of bound queries.
//!
//! The executor never writes. A fragment reads one snapshot, and returns the rows to write with the
//! version that it read of each. The group's leader validates those versions under its latches,
//! then commits or has the statement retried.
//!
//! - `point` runs statements by primary key. All others run as a `Fragment`, in budgeted steps.
//! - `short` runs the statements that have been short in one go, by plans that it keeps.
//! - `build` asks the optimizer for a plan, and makes the operators of `op`. `explain` prints the same plan.
//! - Rows are read through the traits of `storage`. For a routine, the query stops and asks its session (`pause`).
//! - This crate knows nothing of SQL text, nodes, networks or threads.

mod backfill;
mod brief;
mod build;
mod check;
mod entries;
mod errors;
mod events;
mod explain;
mod foreign;
mod fragment;
mod keys;
mod lowering;
mod memory;
mod merge_sort;
mod op;
mod operator;
mod parents;
mod pause;
pub mod point;
mod referring;
mod report;
mod row_store;
mod run;
mod short;
mod spill;
mod statement_writes;
mod storage;
mod system_rows;
#[cfg(test)]
mod testing;

pub use backfill::{CatchUp, CopyStep, ExpectedEntries, Fill, RowCopy};
pub use errors::{concurrent_update, duplicate_key};
pub use explain::PlainExplain;
pub use foreign::ForeignKeyChecks;
pub use fragment::{Finished, Fragment, FragmentInput, Step, StepBudget};
pub use keys::key_of;
pub use op::{Chunk, ChunkRows};
pub use pause::{CallRequest, CallResults, Pause};
pub use report::{FragmentReport, NodeMeasurements, NodeReport, Placement, PlanReport};
pub use run::SortedRun;
pub use short::{ShortResult, ShortRuns};
pub use statement_writes::ChangedRow;
pub use storage::{
    Exchange, Fetch, Gathered, KeySpan, LockedRow, Neighbours, NoStorage, RowSource, RowWrite,
    ScannedRow, Seen, SinceView, Storage, StoredRow, VectorSearch,
};
