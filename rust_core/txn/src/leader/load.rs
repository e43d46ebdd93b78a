//! Counts a leader's requests and the keys that they read. The control plane weighs them, and balances by them.

use phantom_base::sync::{Arc, AtomicU64, Ordering};
use phantom_lsm::keys_read_by_thread;

use super::GroupLeader;

/// The counts of one group. They only grow within a term.
#[derive(Default)]
pub struct Load {
    pub(super) requests: u64,
    /// The keys read.
    pub keys: KeyCount,
}

/// A number of keys read, which workers share with their leader.
#[derive(Clone, Default)]
pub struct KeyCount(Arc<AtomicU64>);

impl KeyCount {
    /// Adds the keys that this thread has read since `keys_read_by_thread` returned `before`.
    pub fn add_since(&self, before: u64) {
        let keys = keys_read_by_thread() - before;
        if keys > 0 {
            self.0.fetch_add(keys, Ordering::Relaxed);
        }
    }
}

impl Load {
    /// A leader's group, term, requests and keys; `None` unless it leads.
    pub fn of(leader: &GroupLeader) -> Option<[u64; 4]> {
        let under_lease =
            leader.read_gate.as_ref().map_or(0, |it| it.reads.load(Ordering::Relaxed));
        let keys = leader.load.keys.0.load(Ordering::Relaxed);
        Some([
            leader.group.0,
            leader.term?.0,
            leader.load.requests + under_lease,
            keys + under_lease,
        ])
    }
}
