//! The engine's counters, and the statistics that `Engine::stats`
//! returns.

use std::cell::Cell;

use phantom_base::sync::AtomicU64;

thread_local! {
    pub(crate) static KEYS_READ: Cell<u64> = const { Cell::new(0) };
}

/// The calling thread's share of `Stats::keys_read`, over all engines. A scan counts when it is dropped.
pub fn keys_read_by_thread() -> u64 {
    KEYS_READ.get()
}

#[derive(Default)]
pub(crate) struct Counters {
    pub flushes: AtomicU64,
    pub compactions: AtomicU64,
    pub table_bytes_written: AtomicU64,
    pub ingested_bytes: AtomicU64,
    pub replayed_bytes: AtomicU64,
    pub flushed_bytes: AtomicU64,
    pub throttled_ns: AtomicU64,
    pub stalls: AtomicU64,
    pub keys_read: AtomicU64,
    pub rule_comparisons: AtomicU64,
}

/// The engine's counters and sizes at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Bytes of all tables.
    pub table_bytes: u64,
    /// Tables and bytes of each level, over all keyspaces.
    pub levels: Vec<(usize, u64)>,
    /// The most sublevels of level 0 in any keyspace.
    pub sublevels: usize,
    /// The tables that are set aside, whether or not they are still damaged.
    pub tables_set_aside: usize,
    /// The most tables that a look-up may consult: one for each sublevel and deeper level in use.
    pub read_amplification: usize,
    /// An estimate of the bytes that compactions must write until no level is over its target.
    pub debt_bytes: u64,
    /// Bytes of the memtables, frozen ones included.
    pub memtable_bytes: u64,
    /// Memtables that wait for a flush.
    pub frozen: usize,
    /// Bytes in the block cache.
    pub cache_bytes: u64,
    /// Block look-ups answered by the cache.
    pub cache_hits: u64,
    /// Block look-ups that missed the cache.
    pub cache_misses: u64,
    /// Bytes of the tables' records, and of cached filters and indexes.
    pub metadata_bytes: u64,
    /// Directories and partitions of filters and indexes that were loaded.
    pub metadata_reads: u64,
    /// Blocks and partitions that were requested from the disk ahead of their reads.
    pub prefetches: u64,
    /// Table files that are kept open.
    pub open_tables: u64,
    /// Flushes done.
    pub flushes: u64,
    /// Compactions done.
    pub compactions: u64,
    /// Bytes written by flushes, compactions and ingestion.
    pub table_bytes_written: u64,
    /// Bytes written by flushes.
    pub flushed_bytes: u64,
    /// Bytes of ingested tables.
    pub ingested_bytes: u64,
    /// Bytes of the log's segments.
    pub log_bytes: u64,
    /// Bytes of log records applied to memtables by `open`.
    pub replayed_bytes: u64,
    /// Bytes cut from the log's torn tail by `open`.
    pub cut_bytes: u64,
    /// Writes that stalled for background work.
    pub stalls: u64,
    /// The time that writes were throttled or stalled.
    pub throttled_ns: u64,
    /// Tables that the searches for a compaction have examined.
    pub tables_examined: u64,
    /// Look-ups of versions, and the entries that finished scans of versions have visited,
    /// tombstones included.
    pub keys_read: u64,
    /// Comparisons of a key with a collection rule, by flushes and compactions.
    pub rule_comparisons: u64,
    /// Whether writes are refused because the disk is nearly full.
    pub read_only: bool,
    /// Whether a failed write or sync ended all writing.
    pub poisoned: bool,
}
