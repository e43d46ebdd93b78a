//! The engine's options: keyspaces and limits, each with its unit and reason.

use std::sync::Arc;
use std::time::Duration;

use phantom_base::Clock;

/// The number of a keyspace, at most 65,535. The caller assigns it and must never change it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Keyspace(pub u16);

impl Keyspace {
    /// Versions of rows; versioned, fed by streams.
    pub const DATA: Self = Self(1);
    /// Prepared parts and outcomes of commits across groups.
    pub const PREPARED: Self = Self(2);
    /// The records of intents.
    pub const TRANSACTIONS: Self = Self(3);
    /// The mark of how far each group has applied its log.
    pub const APPLIED: Self = Self(4);
    /// The pieces of large values that are on their way through the log. Their space is freed early.
    pub const PIECES: Self = Self(5);
}

/// The write path that feeds a keyspace; each keyspace has exactly one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// `Engine::write`: batches through the log.
    Batch,
    /// `Engine::apply`: entries that the log already holds.
    Stream,
}

/// A keyspace, declared at open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyspaceOptions {
    /// Its number.
    pub id: Keyspace,
    /// How the keyspace is written.
    pub source: Source,
    /// Whether its keys end in `be64(!timestamp)`.
    pub versioned: bool,
}

/// Returns the leading bytes of a logical key that short scans have in common, if it has such a part.
///
/// Every key that begins with a returned prefix must return that same prefix. Tables store filters of
/// these prefixes, so the function must never change for a database.
pub type FilterPrefix = fn(&[u8]) -> Option<&[u8]>;

/// The options for `Engine::open`.
#[derive(Clone)]
pub struct EngineOptions {
    /// The id for a new database; an existing one keeps its own.
    pub database: [u8; 16],
    /// The keyspaces; by default `DATA`, `PREPARED`, `TRANSACTIONS`, `APPLIED` and `PIECES`.
    pub keyspaces: Vec<KeyspaceOptions>,
    /// Plain, stream-fed keyspaces whose values are soon overwritten or deleted. Their writes are
    /// buffered until the memtable is frozen, and only a `complete_snapshot` can read them.
    pub deferred: Vec<Keyspace>,
    /// All memory of the engine in bytes, at least 16 MiB: 11/32 memtables, 1/8 log entries,
    /// 1/32 read-ahead, the rest filters, indexes and the block cache.
    pub memory_bytes: usize,
    /// Size of a memtable in bytes; 0: `memory_bytes` x 3/32.
    pub memtable_bytes: usize,
    /// The bytes of log after which a memtable is frozen even if it is not full. This bounds the
    /// replay at a restart to four times as much. 0: `memory_bytes` x 15/128, from 15 to 120 MiB.
    pub memtable_log_bytes: u64,
    /// The bytes for the tables' records, filters, indexes and blocks; `None` is half of
    /// `memory_bytes`.
    pub cache_bytes: Option<usize>,
    /// The most table files that are kept open. Each read or job in progress may hold one more.
    pub open_tables_max: usize,
    /// The uncompressed size of a data block in bytes.
    pub block_bytes: usize,
    /// The size of a full table. It is halved in the base level, and doubled in the deepest ones.
    pub table_bytes: u64,
    /// The size in bytes from which `Engine::ingest` writes puts with one prefix to a table.
    pub ingest_bytes: usize,
    /// Keys that share this many leading bytes belong together, like the rows of a relation.
    pub prefix_bytes: usize,
    /// Lets scans of versioned keyspaces skip the tables that lack their prefix.
    pub filter_prefix: Option<FilterPrefix>,
    /// Whether versioned keys that differ in their first eight bytes, their *section*, never share
    /// a data block. A lost block then fails only the reads of its own section. Logical keys
    /// must be at least that long.
    pub has_sections: bool,
    /// The target size in bytes of the base level, the first in use below level 0. Each further
    /// level is up to ten times as large.
    pub level_bytes: u64,
    /// The number of sublevels of level 0 that triggers a compaction; twice as many while few scans
    /// read them. Beyond that, writes are throttled.
    pub l0_compact: usize,
    /// The number of sublevels of level 0 at which writes stall.
    pub l0_max: usize,
    /// The most compactions that run at once.
    pub compactions_max: usize,
    /// The number of frozen memtables at which writes stall.
    pub frozen_max: usize,
    /// How long a write may stall before it fails.
    pub stall_max: Duration,
    /// Whether a stalled write runs jobs itself; for when there is no free background thread.
    pub writers_work: bool,
    /// Size of a log segment in bytes, a multiple of 32 KiB.
    pub segment_bytes: u32,
    /// The free space in bytes below which writes are refused; `None` means 2 % of the disk,
    /// between 256 MiB and 4 GiB.
    pub disk_reserve: Option<u64>,
    /// Used only for statistics and the log's pacing: nothing in the engine depends on time.
    pub clock: Arc<dyn Clock>,
}

/// The free space to reserve on a disk of `total` bytes, unless `configured` overrides it.
///
/// The reserve lets the node flush, compact, remove released entries and vote. It covers three
/// memtables and their log many times over.
pub fn disk_reserve(configured: Option<u64>, total: u64) -> u64 {
    configured.unwrap_or_else(|| (total / 50).clamp(256 << 20, 4 << 30))
}

impl EngineOptions {
    /// The default options for a database with the id `database`.
    pub fn new(database: [u8; 16], clock: Arc<dyn Clock>) -> Self {
        let stream = |id, versioned| KeyspaceOptions { id, source: Source::Stream, versioned };
        Self {
            database,
            keyspaces: vec![
                stream(Keyspace::DATA, true),
                stream(Keyspace::PREPARED, false),
                stream(Keyspace::TRANSACTIONS, false),
                stream(Keyspace::APPLIED, false),
                stream(Keyspace::PIECES, false),
            ],
            deferred: Vec::new(),
            memory_bytes: 256 << 20,
            memtable_bytes: 0,
            memtable_log_bytes: 0,
            cache_bytes: None,
            open_tables_max: 128,
            block_bytes: 4 << 10,
            table_bytes: 16 << 20,
            ingest_bytes: 256 << 10,
            prefix_bytes: 8,
            filter_prefix: None,
            has_sections: false,
            level_bytes: 64 << 20,
            l0_compact: 4,
            l0_max: 24,
            compactions_max: 2,
            frozen_max: 3,
            stall_max: Duration::from_secs(10),
            writers_work: true,
            segment_bytes: 4 << 20,
            disk_reserve: None,
            clock,
        }
    }
}
