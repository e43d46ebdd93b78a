//! A hash table from a logical key to its first node in a skiplist, so that point reads need no search.
//!
//! It has a fixed size, one writer at a time, and lock-free readers. It never dereferences a node:
//! the caller compares keys. Once it is full, keys that it lacks may still be in the list.

use std::ptr::null_mut;
use std::sync::atomic::{AtomicPtr, AtomicU8, AtomicUsize, Ordering};

use super::skiplist::Node;

/// There is a slot for this many bytes of the memtable. A slot takes nine bytes.
const BYTES_PER_SLOT: usize = 128;
const SLOTS_MAX: usize = 1 << 19;

pub(super) struct Heads {
    /// For each slot, seven bits of its key's hash and a set bit; 0 if the slot is empty.
    fingerprints: Box<[AtomicU8]>,
    nodes: Box<[AtomicPtr<Node>]>,
    used: AtomicUsize,
}

impl Heads {
    pub fn new(memtable_bytes: usize) -> Self {
        let slots = (memtable_bytes / BYTES_PER_SLOT).clamp(4, SLOTS_MAX).next_power_of_two();
        Self {
            fingerprints: (0..slots).map(|_| AtomicU8::new(0)).collect(),
            nodes: (0..slots).map(|_| AtomicPtr::new(null_mut())).collect(),
            used: AtomicUsize::new(0),
        }
    }

    /// Whether the table accepts no further keys.
    pub fn is_full(&self) -> bool {
        self.used.load(Ordering::Acquire) >= self.fingerprints.len() / 4 * 3
    }

    /// The node with this hash for which `has_key` holds.
    pub fn get(&self, hash: u64, has_key: impl Fn(*mut Node) -> bool) -> Option<*mut Node> {
        self.probe(hash, has_key).1
    }

    /// Replaces that node, or adds one unless the table is full. The node must be linked already.
    pub fn set(&self, hash: u64, has_key: impl Fn(*mut Node) -> bool, node: *mut Node) {
        let (slot, old) = self.probe(hash, has_key);
        if old.is_some() {
            self.nodes[slot].store(node, Ordering::Release);
        } else if !self.is_full() {
            self.nodes[slot].store(node, Ordering::Release);
            self.fingerprints[slot].store(fingerprint_of(hash), Ordering::Release);
            self.used.store(self.used.load(Ordering::Relaxed) + 1, Ordering::Release);
        }
    }

    /// Probes linearly, up to the key's slot or the first empty one.
    fn probe(&self, hash: u64, has_key: impl Fn(*mut Node) -> bool) -> (usize, Option<*mut Node>) {
        let last = self.fingerprints.len() - 1;
        let mut slot = hash as usize & last;
        loop {
            let fingerprint = self.fingerprints[slot].load(Ordering::Acquire);
            if fingerprint == 0 {
                return (slot, None);
            }
            if fingerprint == fingerprint_of(hash) {
                let node = self.nodes[slot].load(Ordering::Acquire);
                if has_key(node) {
                    return (slot, Some(node));
                }
            }
            slot = (slot + 1) & last;
        }
    }
}

fn fingerprint_of(hash: u64) -> u8 {
    (hash >> 56) as u8 | 1
}
