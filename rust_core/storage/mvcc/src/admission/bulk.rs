//! Bulk latches: each stands for UPDATE locks on all keys of a sorted list.
//!
//! A bulk load would otherwise add a queue to the lock table for each new row. Its latch shares the
//! list with the request instead. When another owner asks for one of the keys, the lock table first
//! converts that key into an ordinary lock of the latch's owner.
//! Waits and deadlock detection therefore see only ordinary locks, and other keys in the same span
//! stay free.

use std::cmp::Ordering;

use phantom_base::Map;
use phantom_base::sync::Arc;

use super::{Owner, RequestId};

/// Distinct keys in ascending order.
pub trait SortedKeys: std::fmt::Debug + Send + Sync {
    /// The number of keys.
    fn count(&self) -> usize;

    /// The key at a position below `count`.
    fn key(&self, at: usize) -> &[u8];

    /// Whether a key is in the list.
    fn contains(&self, key: &[u8]) -> bool;

    /// The first and the last key, unless the list is empty.
    fn bounds(&self) -> Option<(&[u8], &[u8])> {
        self.count().checked_sub(1).map(|last| (self.key(0), self.key(last)))
    }
}

/// The bulk latches of a group, at most one for each owner.
#[derive(Debug, Default)]
pub(super) struct BulkLatches(Map<Owner, (RequestId, Arc<dyn SortedKeys>)>);

impl BulkLatches {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn insert(&mut self, request: RequestId, owner: Owner, keys: Arc<dyn SortedKeys>) {
        self.0.insert(owner, (request, keys));
    }

    pub fn remove(&mut self, owner: Owner) {
        self.0.remove(&owner);
    }

    /// The request that took an owner's latch.
    pub fn request_of(&self, owner: Owner) -> Option<RequestId> {
        self.0.get(&owner).map(|(request, _)| *request)
    }

    /// The owner, other than `asker`, whose latch covers a key.
    pub fn holder(&self, asker: Owner, key: &[u8]) -> Option<Owner> {
        self.of_others(asker).find(|(_, keys)| keys.contains(key)).map(|(owner, _)| owner)
    }

    /// Whether the latch of an owner other than `asker` has one of these keys.
    pub fn has_any(&self, asker: Owner, keys: &dyn SortedKeys) -> bool {
        self.of_others(asker).any(|(_, latched)| intersect(latched, keys))
    }

    fn of_others(&self, asker: Owner) -> impl Iterator<Item = (Owner, &dyn SortedKeys)> {
        let others = self.0.iter().filter(move |(owner, _)| **owner != asker);
        others.map(|(owner, (_, keys))| (*owner, &**keys))
    }
}

/// Whether two lists have a key in common.
fn intersect(left: &dyn SortedKeys, right: &dyn SortedKeys) -> bool {
    let bounds = left.bounds().zip(right.bounds());
    if bounds.is_none_or(|(left, right)| left.1 < right.0 || right.1 < left.0) {
        return false;
    }
    let (mut in_left, mut in_right) = (0, 0);
    while in_left < left.count() && in_right < right.count() {
        match left.key(in_left).cmp(right.key(in_right)) {
            Ordering::Less => in_left += 1,
            Ordering::Greater => in_right += 1,
            Ordering::Equal => return true,
        }
    }
    false
}
