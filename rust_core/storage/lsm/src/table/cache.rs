//! A cache of weighted values: blocks, filters and indexes, or open files.
//!
//! Eviction is `quick_cache`'s, which is similar to S3-FIFO. In a full cache a new value is on
//! probation, and displaces a resident one only if it is used again. So a scan does not evict the
//! working set. The hasher and the number of shards are fixed, so that simulations are deterministic.

use std::hash::{BuildHasherDefault, Hash, Hasher};

use phantom_base::sync::Mutex;
use quick_cache::sync::DefaultLifecycle;
use quick_cache::{OptionsBuilder, Weighter};

/// The part of a cache for values that have passed their probation.
const RESIDENT_SHARE: f64 = 0.9;
/// A resized cache stays `1 / SLACK_PART` below its limit, so that small changes do not resize it again.
const SLACK_PART: u64 = 64;

/// The cost of a cached value, in the unit of its cache's capacity.
pub(super) trait Weight: Clone {
    fn weight(&self) -> u64;
}

#[derive(Clone)]
struct ByWeight;

impl<K, V: Weight> Weighter<K, V> for ByWeight {
    fn weight(&self, _: &K, value: &V) -> u64 {
        value.weight()
    }
}

/// Mixes the numbers of a key by a 128-bit multiplication, as wyhash does. Users cannot choose
/// keys to collide, and a general hasher would cost more than the look-up.
#[derive(Default)]
struct KeyHasher(u64);

impl Hasher for KeyHasher {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.write_u64(u64::from(*byte));
        }
    }

    fn write_usize(&mut self, word: usize) {
        self.write_u64(word as u64);
    }

    fn write_u64(&mut self, word: u64) {
        let wide = u128::from(self.0 ^ word ^ 0x9E37_79B9_7F4A_7C15) * 0xD6E8_FEB8_6659_FD93;
        self.0 = wide as u64 ^ (wide >> 64) as u64;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

pub(super) struct Cache<K, V> {
    values: quick_cache::sync::Cache<K, V, ByWeight, BuildHasherDefault<KeyHasher>>,
    capacity: Mutex<u64>,
}

impl<K: Eq + Hash, V: Weight> Cache<K, V> {
    /// Creates a cache with at most `shards` shards.
    pub fn new(capacity: u64, usual_weight: u64, shards: u64) -> Self {
        let options = OptionsBuilder::new()
            .shards(1 << shards.ilog2())
            .estimated_items_capacity((capacity / usual_weight).max(16) as usize)
            .weight_capacity(capacity)
            .hot_allocation(RESIDENT_SHARE)
            .build()
            .expect("capacities are set");
        let values = quick_cache::sync::Cache::with_options(
            options,
            ByWeight,
            BuildHasherDefault::default(),
            DefaultLifecycle::default(),
        );
        Self { values, capacity: Mutex::new(capacity) }
    }

    pub fn get(&self, key: &K) -> Option<V> {
        self.values.get(key)
    }

    /// Like `get`, but does not count as a use.
    pub fn peek(&self, key: &K) -> Option<V> {
        self.values.peek(key)
    }

    pub fn insert(&self, key: K, value: V) {
        self.values.insert(key, value);
    }

    pub fn remove(&self, key: &K) -> Option<V> {
        self.values.remove(key).map(|(_, value)| value)
    }

    pub fn weight(&self) -> u64 {
        self.values.weight()
    }

    pub fn capacity(&self) -> u64 {
        *self.capacity.lock()
    }

    /// Makes the capacity at most `limit`, and not much less. It grows only in large steps, because
    /// each resize locks every shard.
    pub fn fit_within(&self, limit: u64) {
        let mut capacity = self.capacity.lock();
        if *capacity > limit || *capacity < limit - limit / 4 {
            *capacity = limit - limit / SLACK_PART;
            self.values.set_capacity(*capacity);
        }
    }
}
