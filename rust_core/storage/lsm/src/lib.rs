//! The storage engine: memtables, tables, manifest, compaction and snapshots.
//!
//! It is a log-structured merge tree over numbered keyspaces. A keyspace is fed either by plain
//! batches, which go through the node's log, or by streams, whose entries are already in the log.
//! It is never fed by both, so replay needs no order between the two.
//!
//! - A crash leaves a prefix of the log that contains every write acknowledged as durable.
//! - Files and their names are durable before a manifest edit refers to them. An edit is durable
//!   before the files that it replaces are removed. The log is durable before a flush edit covers
//!   it.
//! - Every byte is verified before a reader sees it; damage is `Corruption`, with file and offset.
//! - Readers wait for no write to the log or to a file. The `_cached` reads never block on the disk.
//! - Background work is handed out as jobs; nothing here starts a thread, decides by a clock or
//!   draws randomness.
//! - Beyond a small record in memory, a table that is not read costs nothing: searches and changes
//!   of levels are logarithmic, and open files, filters and indexes are cached within limits.
//!
//! The engine must not know about replication, transactions or SQL. It knows only that a versioned
//! key ends in eight bytes that sort the newest version first.
//!
//! ```text
//! write -> log, memtable/ -> flush (engine/jobs.rs) -> table/ -> compact/ -> table/
//! ingest -> table/
//! get   <- memtable/, table/ by way of cache.rs       scan <- iter/       open <- manifest/, log
//! ```

mod batch;
pub mod brief;
mod compact;
mod engine;
mod error;
mod incidents;
mod iter;
mod key;
mod manifest;
mod memtable;
mod options;
mod stats;
mod table;
mod version;
mod visibility;

pub use batch::{
    BATCH_BYTES_MAX, Batch, KEY_BYTES_MAX, Op, Ops, VALUE_BYTES_MAX, compress_ops, decompress_ops,
    whole_ops_bytes,
};
pub use engine::{
    Cached, Durability, Engine, Integrity, Job, PlannedRead, Purge, Seq, SharedValue, Slice,
    Snapshot, StoredTable, WritePressure,
};
pub use error::{Error, Result};
pub use incidents::{Incident, IncidentCounts, Incidents};
pub use iter::{History, Iter, Version, VersionIter, Writes};
pub use key::{KeySpan, OpKind};
pub use options::{EngineOptions, FilterPrefix, Keyspace, KeyspaceOptions, Source, disk_reserve};
pub use stats::{Stats, keys_read_by_thread};
pub use visibility::Visibility;

/// A key range: `start` is inclusive, `end` exclusive, and `None` unbounded. In a versioned
/// keyspace the bounds have no timestamps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Span<'a> {
    /// The inclusive lower bound.
    pub start: Option<&'a [u8]>,
    /// The exclusive upper bound.
    pub end: Option<&'a [u8]>,
}

/// The direction of a scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// Smallest key first.
    Forward,
    /// Largest key first.
    Backward,
}
