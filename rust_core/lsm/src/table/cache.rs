//! The block cache: decompressed blocks by (file, offset), weighted by their size.
//!
//! The hasher and the number of shards are fixed, so that simulations are deterministic. Eviction
//! is `quick_cache`'s (similar to S3-FIFO). File numbers are never reused, so the blocks of a
//! removed file need no invalidation and simply age out.

use std::hash::{BuildHasherDefault, Hasher};
use std::sync::Arc;

use phantom_base::sync::{AtomicU64, Ordering};
use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{OptionsBuilder, Weighter};

use super::Block;

const SHARDS: usize = 8;
/// The average block size; used only to size the cache's hash tables.
const BLOCK_BYTES: u64 = 4 << 10;

type Key = (u64, u64);

#[derive(Clone)]
struct Bytes;

impl Weighter<Key, Arc<Block>> for Bytes {
    fn weight(&self, _: &Key, block: &Arc<Block>) -> u64 {
        block.weight()
    }
}

/// Mixes the two numbers of a key by a 128-bit multiplication, as wyhash does. Users cannot choose
/// keys to collide, and a general hasher would cost more than the look-up.
#[derive(Default)]
struct KeyHasher(u64);

impl Hasher for KeyHasher {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.write_u64(u64::from(*byte));
        }
    }

    fn write_u64(&mut self, word: u64) {
        let wide = u128::from(self.0 ^ word ^ 0x9E37_79B9_7F4A_7C15) * 0xD6E8_FEB8_6659_FD93;
        self.0 = wide as u64 ^ (wide >> 64) as u64;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

pub(crate) struct BlockCache {
    blocks: Cache<Key, Arc<Block>, Bytes, BuildHasherDefault<KeyHasher>>,
    hits: AtomicU64,
    misses: AtomicU64,
}

impl BlockCache {
    pub fn new(bytes: u64) -> Self {
        let options = OptionsBuilder::new()
            .shards(SHARDS)
            .estimated_items_capacity((bytes / BLOCK_BYTES).max(16) as usize)
            .weight_capacity(bytes)
            .build()
            .expect("capacities are set");
        let blocks = Cache::with_options(
            options,
            Bytes,
            BuildHasherDefault::default(),
            DefaultLifecycle::default(),
        );
        Self { blocks, hits: AtomicU64::new(0), misses: AtomicU64::new(0) }
    }

    pub fn get(&self, file: u64, offset: u64) -> Option<Arc<Block>> {
        let found = self.blocks.get(&(file, offset));
        let counter = if found.is_some() { &self.hits } else { &self.misses };
        counter.fetch_add(1, Ordering::Relaxed);
        found
    }

    pub fn insert(&self, file: u64, offset: u64, block: Arc<Block>) {
        self.blocks.insert((file, offset), block);
    }

    /// Sets the capacity in bytes.
    pub fn resize(&self, bytes: u64) {
        self.blocks.set_capacity(bytes);
    }

    /// The bytes cached, the number of hits and the number of misses.
    pub fn counts(&self) -> (u64, u64, u64) {
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        (self.blocks.weight(), count(&self.hits), count(&self.misses))
    }
}
