//! The listener's counters, and the last use and frequency of keys, for eviction.
//!
//! Uses are kept in a fixed array by hash, so reads never write to storage, and keys that collide
//! share a record. The reactor and the control plane both update it without a lock. A lost update
//! only makes eviction slightly less exact.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

/// The number of records. Each holds a time in milliseconds, then eight bits of frequency.
const RECORDS: usize = 1 << 20;
/// Redis's initial frequency, `lfu-log-factor` and `lfu-decay-time`.
const FIRST_FREQUENCY: u8 = 5;
const LOG_FACTOR: u64 = 10;
const DECAY_MS: u64 = 60_000;

/// A total since the node's start.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Adds to the total.
    pub fn add(&self, amount: usize) {
        self.0.fetch_add(amount as u64, Relaxed);
    }
}

#[derive(Debug)]
struct KeyUses {
    since_ms: u64,
    records: Box<[AtomicU64]>,
}

impl KeyUses {
    fn record(&self, hash: u64) -> &AtomicU64 {
        &self.records[hash as usize % RECORDS]
    }
}

/// The counters of one node's Redis listener.
#[derive(Debug, Default)]
pub struct Usage {
    /// Commands that the shortcut has answered.
    pub commands: Counter,
    /// Keys that its reads have found.
    pub hits: Counter,
    /// Keys that its reads have not found.
    pub misses: Counter,
    /// Bytes of the keys and values that it has written.
    pub bytes_written: Counter,
    /// Bytes from clients.
    pub bytes_in: Counter,
    /// Bytes for clients.
    pub bytes_out: Counter,
    /// Connections that were closed for a broken frame.
    pub protocol_errors: Counter,
    /// Connections that were closed because the client did not read.
    pub slow_clients: Counter,
    is_tracking: AtomicBool,
    uses: OnceLock<KeyUses>,
}

impl Usage {
    /// The counters by name.
    pub fn counters(&self) -> [(&'static str, u64); 8] {
        [
            ("commands", &self.commands),
            ("hits", &self.hits),
            ("misses", &self.misses),
            ("bytes_written", &self.bytes_written),
            ("bytes_in", &self.bytes_in),
            ("bytes_out", &self.bytes_out),
            ("protocol_errors", &self.protocol_errors),
            ("slow_clients", &self.slow_clients),
        ]
        .map(|(name, counter)| (name, counter.0.load(Relaxed)))
    }

    /// Starts or stops recording uses. The array is allocated at the first start.
    pub fn track(&self, is_tracking: bool, now_ms: u64) {
        if is_tracking {
            let records = || (0..RECORDS).map(|_| AtomicU64::new(0)).collect();
            self.uses.get_or_init(|| KeyUses { since_ms: now_ms, records: records() });
        }
        self.is_tracking.store(is_tracking, Relaxed);
    }

    /// Records a use of the key with this id. The frequency grows logarithmically, by `draw`.
    pub fn touch(&self, id: &[u8], now_ms: u64, draw: impl FnOnce() -> u64) {
        let Some(uses) = self.uses.get().filter(|_| self.is_tracking.load(Relaxed)) else { return };
        let frequency = match self.use_of(id, now_ms) {
            (_, 0) => FIRST_FREQUENCY,
            (_, frequency) => {
                let odds = u64::from(frequency.saturating_sub(FIRST_FREQUENCY)) * LOG_FACTOR + 1;
                frequency.saturating_add(draw().is_multiple_of(odds).into())
            }
        };
        uses.record(hash_of(id)).store(now_ms << 8 | u64::from(frequency), Relaxed);
    }

    /// The idle time in milliseconds and the frequency of the key with this id.
    pub fn use_of(&self, id: &[u8], now_ms: u64) -> (u64, u8) {
        let Some(uses) = self.uses.get() else { return (0, 0) };
        let record = uses.record(hash_of(id)).load(Relaxed);
        let idle_ms = now_ms.saturating_sub((record >> 8).max(uses.since_ms));
        (idle_ms, (record & 0xFF).saturating_sub(idle_ms / DECAY_MS) as u8)
    }
}

fn hash_of(id: &[u8]) -> u64 {
    id.first_chunk().map_or(0, |hash| u64::from_be_bytes(*hash))
}
