//! Operators for INSERT, UPDATE, DELETE and FOR UPDATE. They only collect writes and locks, which
//! the group's leader validates and applies.

mod analyze;
mod claim;
mod enforce;
mod fetch;
mod idle;
mod insert;
mod loaded;
mod lock;
mod merge;
mod modify;
mod partitioned;
mod references;
mod returning;
mod several;
mod view;

pub(crate) use analyze::Analyze;
pub(crate) use claim::{ClaimRule, SkipChanged};
pub(crate) use enforce::{Enforce, EnforceParts};
pub(crate) use fetch::{FetchParts, FetchRows};
pub(crate) use insert::{ConflictAction, InsertParts, InsertRows, NewRows};
pub use loaded::{Chunk, ChunkRows};
pub(crate) use loaded::{LoadedBatches, LoadedRows};
pub(crate) use lock::{LockRows, LockedColumns, LockedRows, SkipLocked};
pub(crate) use merge::{ActionRows, Merge, MergeParts, WithJoinedRow};
pub(crate) use modify::{Change, Modify, ModifyParts};
pub(crate) use partitioned::{
    PartitionWriter, PartitionedParts, PartitionedWrite, QueuedRows, RowQueue,
};
pub(crate) use references::References;
pub(crate) use returning::Returning;
pub(crate) use several::{SeveralWrites, StatementPart};
pub(crate) use view::{CheckOptions, ViewWrite};
