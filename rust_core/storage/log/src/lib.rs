//! The node's shared log: frames, segments, group commit, recovery and space reclamation.
//!
//! It is both the storage engine's write-ahead log and the Raft log of every group, so that one
//! fsync serves them all. It stores *streams* of numbered entries, each with *slots* of state, and
//! *batches* of operations. It does not interpret their contents.
//!
//! - A record is acknowledged as durable only after it is synced. A crash leaves a prefix of the
//!   log that contains every acknowledged record.
//! - The first failed write or sync poisons the log: no later success is reported. After a failed
//!   sync the kernel marks the lost pages clean, so a retry would falsely succeed.
//! - Each frame records the durable address, which lets recovery distinguish a torn write from
//!   corruption (`recover.rs`).
//! - A segment is removed only when no batch, entry or slot needs it (`reclaim.rs`).
//!
//! The log performs I/O only in `open`, `Work::run`, `read`, `reclaim` and `prepare_segment`. It
//! must not know about replication, tables or SQL.
//!
//! ```text
//! push -> queue.rs (frame.rs, codec.rs) -> Work::run -> done -> tickets
//!      -> index.rs (where entries and slots lie)     open <- recover.rs
//! prepare_segment -> segment.rs
//! ```

mod codec;
mod error;
pub mod frame;
pub mod header;
mod index;
mod log;
mod queue;
mod reclaim;
mod record;
mod recover;
mod segment;

use std::sync::Arc;

use phantom_base::Clock;

pub use error::{Error, Result};
pub use log::{Log, RECORD_BYTES_MAX, Work};
pub use queue::pace::SyncLatencies;
pub use record::{Bounds, Entries, Entry, Level, Reclaimed, Record, Stream, Ticket};

/// The options for `Log::open`.
#[derive(Clone)]
pub struct LogOptions {
    /// The database that the log belongs to; frames of another never verify.
    pub database: [u8; 16],
    /// Size of a segment in bytes, a multiple of 32 KiB.
    pub segment_bytes: u32,
    /// The size of the entry cache that serves `read`, in bytes.
    pub entry_cache_bytes: usize,
    /// The clock, used only to measure and pace syncs (`pending_age`, `pace`).
    pub clock: Arc<dyn Clock>,
}

impl LogOptions {
    /// Segments of 4 MiB, 32 MiB of entries in memory.
    pub fn new(database: [u8; 16], clock: Arc<dyn Clock>) -> Self {
        Self { database, segment_bytes: 4 << 20, entry_cache_bytes: 32 << 20, clock }
    }
}

/// The results of recovery.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// Bytes of segments read.
    pub bytes: u64,
    /// Bytes truncated as a torn tail; none of them was ever acknowledged.
    pub cut_bytes: u64,
}
