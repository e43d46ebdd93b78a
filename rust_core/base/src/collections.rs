//! Collections whose iteration order is the same in every run.

use std::hash::{BuildHasherDefault, Hasher};

/// A map in key order. The default choice.
pub type Map<K, V> = std::collections::BTreeMap<K, V>;

/// A set in order. The default choice.
pub type Set<T> = std::collections::BTreeSet<T>;

/// A hash table with a fixed hasher, for look-ups on hot paths. Never iterate it where the order is
/// observable.
#[expect(clippy::disallowed_types, reason = "the one place that may name it, with a fixed hasher")]
pub type HashIndex<K, V> =
    std::collections::HashMap<K, V, BuildHasherDefault<xxhash_rust::xxh3::Xxh3Default>>;

/// A faster `HashIndex` for keys that are sequential integers, such as session numbers.
#[expect(clippy::disallowed_types, reason = "the one place that may name it, with a fixed hasher")]
pub type NumberIndex<V> = std::collections::HashMap<u64, V, BuildHasherDefault<NumberHasher>>;

/// Fibonacci hashing: multiplies by 2^64 over the golden ratio, which spreads consecutive keys far
/// apart (Knuth, The Art of Computer Programming, 6.4).
#[derive(Clone, Copy, Debug, Default)]
pub struct NumberHasher(u64);

impl Hasher for NumberHasher {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.write_u64(self.0.rotate_left(8) ^ u64::from(*byte));
        }
    }

    fn write_u64(&mut self, number: u64) {
        self.0 = number.wrapping_mul(0x9E37_79B9_7F4A_7C15);
    }

    /// Tables use the lowest bits, which are alike in the products of keys with an even stride.
    fn finish(&self) -> u64 {
        self.0.rotate_left(26)
    }
}

/// An empty `HashIndex`.
pub fn hash_index<K, V>() -> HashIndex<K, V> {
    HashIndex::default()
}
