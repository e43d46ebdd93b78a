//! Counts a leader's requests and the keys that they read. The control plane weighs them, and balances by them.

use phantom_base::sync::{Arc, AtomicU64, Mutex, Ordering};
use phantom_base::{GroupId, Map, NodeId};
use phantom_lsm::keys_read_by_thread;
use phantom_mvcc::key::RelationId;

use super::GroupLeader;

/// The counts of one group. They only grow within a term.
#[derive(Default)]
pub struct Load {
    /// The requests, by their gateway.
    pub(super) requests: Map<NodeId, u64>,
    /// The keys read.
    pub keys: KeyCount,
}

/// A number of keys read, which workers share with their leader.
#[derive(Clone, Default)]
pub struct KeyCount(Arc<AtomicU64>);

impl KeyCount {
    /// Adds the keys that this thread has read since `keys_read_by_thread` returned `before`.
    pub fn add_since(&self, before: u64) {
        self.add(keys_read_by_thread() - before);
    }

    pub(super) fn add(&self, keys: u64) {
        if keys > 0 {
            self.0.fetch_add(keys, Ordering::Relaxed);
        }
    }
}

/// The key counts of this node's leaders, so that a query which reads a replica without going through its
/// leader can add to them.
#[derive(Clone, Default)]
pub struct KeyCounts(Arc<Mutex<Map<GroupId, KeyCount>>>);

impl KeyCounts {
    /// Replaces the leaders whose groups are counted.
    pub fn set<'a>(&self, leaders: impl Iterator<Item = &'a GroupLeader>) {
        *self.0.lock() = leaders.map(|leader| (leader.group, leader.load.keys.clone())).collect();
    }

    /// The latest count of a group's keys, if there is one.
    pub fn of(&self, group: GroupId) -> Option<KeyCount> {
        self.0.lock().get(&group).cloned()
    }
}

impl Load {
    /// The requests that each gateway has sent, apart from this node's reads under the lease.
    pub fn senders(&self) -> Vec<(u32, u64)> {
        self.requests.iter().map(|(node, count)| (node.0, *count)).collect()
    }

    /// Whether a session holds an advisory lock at a leader, and would lose it in a transfer.
    pub fn has_advisory_locks(leader: &GroupLeader) -> bool {
        let locks = RelationId::advisory(leader.set());
        !leader.lock_table.is_free(&locks.prefix(), &locks.end())
    }

    /// A leader's group, term, requests and keys; `None` unless it leads.
    pub fn of(leader: &GroupLeader) -> Option<[u64; 4]> {
        let under_lease =
            leader.read_gate.as_ref().map_or(0, |gate| gate.reads.load(Ordering::Relaxed));
        let keys = leader.load.keys.0.load(Ordering::Relaxed);
        Some([
            leader.group.0,
            leader.term?.0,
            leader.load.requests.values().sum::<u64>() + under_lease,
            keys + under_lease,
        ])
    }
}
