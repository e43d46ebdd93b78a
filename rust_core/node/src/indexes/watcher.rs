//! Notes the keys that applied batches write in indexed relations. It may run on the node's thread, so it only copies
//! keys. It must come before the observer that tells the horizon of a batch.

use phantom_base::sync::{Arc, Mutex};
use phantom_base::{GroupId, Map, Timestamp};
use phantom_index::derived::Notes;
use phantom_lsm::Ops;
use phantom_mvcc::key::{DATA, RelationId};

use crate::catalog::{group_of_set, set_of_group};
use crate::replication::{Applied, Observer};

#[derive(Default)]
struct State {
    /// The newest timestamp that has passed here, of each shard.
    newest: Map<GroupId, Timestamp>,
    notes: Map<RelationId, Arc<Notes>>,
}

/// The relations that have indexes on this node. Clones share them.
#[derive(Clone, Default)]
pub struct Watcher(Arc<Mutex<State>>);

impl Watcher {
    /// Begins to note a relation's keys. Its replica has applied the versions up to `applied`, and perhaps more.
    pub(super) fn watch(&self, relation: RelationId, applied: Timestamp) -> Arc<Notes> {
        let mut state = self.0.lock();
        let passed = state.newest.get(&group_of_set(relation.set)).copied().unwrap_or_default();
        let notes = Arc::new(Notes::after(applied.max(passed)));
        state.notes.insert(relation, Arc::clone(&notes));
        notes
    }

    /// Whether a relation's keys are noted. That ends when its replica is dropped or replaced by a snapshot.
    pub(super) fn is_watched(&self, relation: RelationId) -> bool {
        self.0.lock().notes.contains_key(&relation)
    }

    pub(super) fn unwatch(&self, relation: RelationId) {
        self.0.lock().notes.remove(&relation);
    }
}

impl Observer for Watcher {
    fn applied(&mut self, applied: &Applied<'_>) {
        let Some(seen_from) = applied.seen_from.filter(|_| applied.gid > GroupId::ROWS) else {
            return;
        };
        let (mut state, set) = (self.0.lock(), set_of_group(applied.gid));
        let newest = state.newest.entry(applied.gid).or_default();
        *newest = seen_from.max(*newest);
        let of_set = RelationId { set, number: 0 }..=RelationId { set, number: u32::MAX };
        if state.notes.range(of_set).next().is_none() {
            return;
        }
        let ops = Ops::new(applied.batch.ops).map(|op| op.expect("a batch was checked before"));
        for op in ops.filter(|op| op.keyspace.0 == DATA) {
            // The last eight bytes of a versioned key are its timestamp.
            if let Some((key, _)) = op.key.split_last_chunk::<8>()
                && let Some((relation, columns)) = RelationId::parse(key)
                && let Some(notes) = state.notes.get(&relation)
            {
                notes.add(Timestamp(op.timestamp()), columns);
            }
        }
    }

    fn forget(&mut self, group: GroupId) {
        let mut state = self.0.lock();
        state.newest.remove(&group);
        state.notes.retain(|relation, _| relation.set != set_of_group(group));
    }
}
