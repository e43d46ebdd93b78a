//! The locked keys that open transactions have deleted. The lock table alone cannot tell such a key from one
//! that is locked FOR UPDATE.

use phantom_base::{Map, Set};

use super::Owner;

/// The deleted keys of each owner, for as long as it holds their locks. Intents have no locks, so the empty key of
/// a relation stands for all keys that they delete from it.
#[derive(Debug, Default)]
pub struct Removals(Map<Owner, Set<Vec<u8>>>);

impl Removals {
    /// Records that an owner has deleted a key which it has locked.
    pub fn add(&mut self, owner: Owner, key: &[u8]) {
        self.0.entry(owner).or_default().insert(key.to_vec());
    }

    /// The keys that an owner has deleted.
    pub fn deleted_by(&self, owner: Owner) -> Vec<Vec<u8>> {
        self.0.get(&owner).into_iter().flatten().cloned().collect()
    }

    /// The keys that begin with `prefix`, and that owners other than `owner` have deleted.
    pub fn deleted_by_others(&self, owner: Owner, prefix: &[u8]) -> impl Iterator<Item = &Vec<u8>> {
        let others = self.0.iter().filter(move |(holder, _)| **holder != owner);
        others.flat_map(|(_, keys)| {
            keys.range(prefix.to_vec()..).take_while(|key| key.starts_with(prefix))
        })
    }

    pub(super) fn release(&mut self, owner: Owner, key: &[u8]) {
        if let Some(keys) = self.0.get_mut(&owner) {
            keys.remove(key);
        }
    }

    pub(super) fn finish(&mut self, owner: Owner) {
        self.0.remove(&owner);
    }
}
