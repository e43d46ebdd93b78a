//! Notes the keys that applied batches write in indexed relations. The watcher may run on the
//! node's thread, so it only copies keys. It must come before the observer that reports a batch to
//! the horizon.

use phantom_base::sync::{Arc, Mutex};
use phantom_base::{GroupId, Map, Timestamp};
use phantom_executor::{Neighbours, VectorSearch};
use phantom_groups::{Applied, Observer};
use phantom_index::derived::Notes;
use phantom_lsm::Ops;
use phantom_mvcc::View;
use phantom_mvcc::key::{DATA, RelationId, group_of_set, set_of_group};

use super::vectors::Published;

#[derive(Default)]
struct WatcherState {
    /// The newest timestamp that has passed here, of each group.
    newest: Map<GroupId, Timestamp>,
    notes: Map<RelationId, Arc<Notes>>,
    /// The vector indexes, by their table's relation and their own storage id.
    vectors: Map<(RelationId, u32), WatchedIndex>,
}

/// A vector index. Its generation is kept here so that it is withdrawn as soon as keys are no longer noted.
struct WatchedIndex {
    notes: Arc<Notes>,
    published: Option<Arc<Published>>,
}

impl WatcherState {
    /// The newest timestamp whose keys were not noted for an index that is watched from now on.
    fn missed(&self, relation: RelationId, applied: Timestamp) -> Timestamp {
        applied.max(self.newest.get(&group_of_set(relation.set)).copied().unwrap_or_default())
    }
}

/// The relations that have indexes on this node. Clones share them.
#[derive(Clone, Default)]
pub struct Watcher(Arc<Mutex<WatcherState>>);

impl Watcher {
    /// Begins to note a relation's keys. Its replica has applied the versions up to `applied`, and perhaps more.
    pub(crate) fn watch(&self, relation: RelationId, applied: Timestamp) -> Arc<Notes> {
        let mut state = self.0.lock();
        let notes = Arc::new(Notes::after(state.missed(relation, applied)));
        state.notes.insert(relation, Arc::clone(&notes));
        notes
    }

    /// Whether a relation's keys are noted. That ends when its replica is dropped or replaced by a snapshot.
    pub(crate) fn is_watched(&self, relation: RelationId) -> bool {
        self.0.lock().notes.contains_key(&relation)
    }

    pub(crate) fn unwatch(&self, relation: RelationId) {
        self.0.lock().notes.remove(&relation);
    }

    /// Like `watch`, for a vector index.
    pub(crate) fn watch_vectors(&self, index: (RelationId, u32), applied: Timestamp) -> Arc<Notes> {
        let mut state = self.0.lock();
        let notes = Arc::new(Notes::with_history(state.missed(index.0, applied)));
        state.vectors.insert(index, WatchedIndex { notes: Arc::clone(&notes), published: None });
        notes
    }

    pub(crate) fn watches_vectors(&self, index: (RelationId, u32)) -> bool {
        self.0.lock().vectors.contains_key(&index)
    }

    pub(crate) fn unwatch_vectors(&self, index: (RelationId, u32)) {
        // The generation is freed after the lock is released.
        let _closed = self.0.lock().vectors.remove(&index);
    }

    /// Lets statements search a generation.
    pub(crate) fn publish(&self, index: (RelationId, u32), published: Published) {
        let mut published = Some(Arc::new(published));
        if let Some(watched) = self.0.lock().vectors.get_mut(&index) {
            std::mem::swap(&mut watched.published, &mut published);
        }
    }

    /// Searches a vector index of a relation for the reader of a view. See `Storage::nearest`.
    pub fn nearest(
        &self,
        relation: RelationId,
        view: &View,
        search: VectorSearch<'_>,
    ) -> Option<Neighbours> {
        let state = self.0.lock();
        let watched = state.vectors.get(&(relation, search.index))?;
        let (notes, published) = (Arc::clone(&watched.notes), watched.published.clone()?);
        drop(state);
        published.nearest(&notes, (relation, view), search)
    }
}

impl Observer for Watcher {
    fn applied(&mut self, applied: &Applied<'_>) {
        let Some(seen_from) = applied.seen_from.filter(|_| applied.gid >= GroupId::ROWS) else {
            return;
        };
        let (mut state, set) = (self.0.lock(), set_of_group(applied.gid));
        let newest = state.newest.entry(applied.gid).or_default();
        *newest = seen_from.max(*newest);
        let (first, last) = (RelationId { set, number: 0 }, RelationId { set, number: u32::MAX });
        let vectors_of = |first: RelationId, last: RelationId| {
            state.vectors.range((first, 0)..=(last, u32::MAX))
        };
        if state.notes.range(first..=last).next().is_none()
            && vectors_of(first, last).next().is_none()
        {
            return;
        }
        let ops = Ops::new(applied.batch.ops).map(|op| op.expect("a batch was checked before"));
        for op in ops.filter(|op| op.keyspace.0 == DATA) {
            // The last eight bytes of a versioned key are its timestamp.
            if let Some((key, _)) = op.key.split_last_chunk::<8>()
                && let Some((relation, columns)) = RelationId::parse(key)
            {
                let vectors = vectors_of(relation, relation).map(|(_, watched)| &watched.notes);
                for notes in state.notes.get(&relation).into_iter().chain(vectors) {
                    notes.add(Timestamp(op.timestamp()), columns);
                }
            }
        }
    }

    fn forget(&mut self, group: GroupId) {
        let mut state = self.0.lock();
        state.newest.remove(&group);
        state.notes.retain(|relation, _| relation.set != set_of_group(group));
        state.vectors.retain(|(relation, _), _| relation.set != set_of_group(group));
    }
}
