//! A cache bounded by number of entries and bytes, for plans and routes.
//!
//! Eviction is `quick_cache`'s: entries in use survive a flood of entries that are used once. The
//! cache reads no clock, and the hasher is fixed, so a simulation evicts the same entries in every
//! run of a seed.

use std::hash::{BuildHasherDefault, Hash};

use quick_cache::Weighter;
use quick_cache::unsync::{self, DefaultLifecycle};
use xxhash_rust::xxh3::Xxh3Default;

/// The fewest insertions between two sweeps for outdated entries.
const SWEEP_INTERVAL_MIN: usize = 64;

/// The limits of a cache.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// The most entries.
    pub count: usize,
    /// The most bytes of all entries together.
    pub bytes: usize,
    /// Larger entries are not cached, in bytes.
    pub largest: usize,
}

/// Reads the weight that is stored beside a value.
struct StoredWeight;

impl<K, V> Weighter<K, (V, u64)> for StoredWeight {
    fn weight(&self, _: &K, (_, weight): &(V, u64)) -> u64 {
        *weight
    }
}

/// A cache of bounded size.
pub struct Cache<K, V> {
    bounds: Bounds,
    entries: unsync::Cache<K, (V, u64), StoredWeight, BuildHasherDefault<Xxh3Default>>,
    insertions_until_sweep: usize,
}

impl<K: Hash + Eq, V> Cache<K, V> {
    /// Makes an empty cache.
    pub fn new(bounds: Bounds) -> Self {
        assert!(bounds.largest <= bounds.bytes, "the largest entry fits");
        let (hasher, lifecycle) = (BuildHasherDefault::default(), DefaultLifecycle::default());
        let entries = unsync::Cache::with(bounds.bytes as u64, StoredWeight, hasher, lifecycle);
        Self { bounds, entries, insertions_until_sweep: SWEEP_INTERVAL_MIN }
    }

    /// Returns the value of a key, and marks it as used.
    pub fn get(&self, key: &K) -> Option<&V> {
        self.entries.get(key).map(|(value, _)| value)
    }

    /// Stores a value of the given size, unless it is too large. The key's previous value is always
    /// removed.
    pub fn insert(&mut self, key: K, value: V, size_bytes: usize) {
        if size_bytes > self.bounds.largest {
            return self.remove(&key);
        }
        // A minimum weight makes the limit on bytes a limit on entries too.
        let weight = size_bytes.max(self.bounds.bytes.div_ceil(self.bounds.count));
        self.entries.insert(key, (value, weight as u64));
        self.insertions_until_sweep = self.insertions_until_sweep.saturating_sub(1);
    }

    /// Removes the outdated values, once the cache may have doubled since the last sweep. That costs constant time for each insertion.
    ///
    /// The hash of a query changes with the versions of its tables, so no lookup would ever find and remove its old entry.
    pub fn sweep_if_due(&mut self, is_current: impl Fn(&V) -> bool) {
        if self.insertions_until_sweep == 0 {
            self.entries.retain(|_, (value, _)| is_current(value));
            self.insertions_until_sweep = self.entries.len().max(SWEEP_INTERVAL_MIN);
        }
    }

    /// Removes the value of a key.
    pub fn remove(&mut self, key: &K) {
        self.entries.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cache() -> Cache<u32, u32> {
        Cache::new(Bounds { count: 100, bytes: 1_000, largest: 200 })
    }

    fn keys(cache: &Cache<u32, u32>) -> Vec<u32> {
        (0..10_000).filter(|key| cache.entries.contains_key(key)).collect()
    }

    #[test]
    fn an_entry_in_use_survives_a_flood_and_both_bounds_hold() {
        for (size_bytes, count_max) in [(1, 100), (50, 20)] {
            let mut cache = cache();
            cache.insert(0, 7, size_bytes);
            for key in 1..10_000 {
                assert_eq!(cache.get(&0), Some(&7));
                cache.insert(key, key, size_bytes);
                assert!(cache.entries.len() <= count_max);
            }
        }
    }

    #[test]
    fn sweeps_remove_outdated_entries_at_a_constant_cost() {
        let mut cache = Cache::new(Bounds { count: 10_000, bytes: 10_000, largest: 1 });
        let visits = std::cell::Cell::new(0);
        for key in 0..5_000_u32 {
            cache.sweep_if_due(|value| {
                visits.set(visits.get() + 1);
                *value < 500
            });
            cache.insert(key, key, 1);
            assert!(cache.entries.len() <= 1_000);
        }
        assert!((0..500).all(|key| cache.get(&key).is_some()));
        assert!(visits.get() <= 2 * 5_000);
    }

    #[test]
    fn an_oversized_value_only_removes_the_previous_one() {
        let mut cache = cache();
        cache.insert(1, 1, 10);
        cache.insert(2, 2, 10);
        cache.insert(2, 3, 201);
        assert_eq!(keys(&cache), [1]);
    }

    #[test]
    fn the_same_calls_evict_the_same_entries() {
        let run = || {
            let mut cache = cache();
            for step in 0..10_000_u32 {
                let key = step * step % 499;
                if cache.get(&key).is_none() {
                    cache.insert(key, key, key as usize % 40);
                }
            }
            keys(&cache)
        };
        assert_eq!(run(), run());
    }
}
