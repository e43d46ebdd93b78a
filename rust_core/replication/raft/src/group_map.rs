//! A map of groups that counts the entries that its users visit.
//!
//! A node has up to a thousand groups, and most are idle. Tests bound the count, so that no loop
//! over all groups slips into the path of a statement.

use std::cell::Cell;

use phantom_base::{GroupId, Map};

/// A value for each group, in the order of their numbers.
pub struct GroupMap<T> {
    entries: Map<GroupId, T>,
    visits: Cell<u64>,
}

impl<T> Default for GroupMap<T> {
    fn default() -> Self {
        Self { entries: Map::new(), visits: Cell::new(0) }
    }
}

impl<T> GroupMap<T> {
    /// The entries visited so far. A look-up visits one, and an iteration all.
    pub fn visits(&self) -> u64 {
        self.visits.get()
    }

    fn count(&self, entries: usize) {
        self.visits.set(self.visits.get() + entries as u64);
    }

    /// The value of a group.
    pub fn get(&self, group: &GroupId) -> Option<&T> {
        self.count(1);
        self.entries.get(group)
    }

    /// The value of a group, to change it.
    pub fn get_mut(&mut self, group: &GroupId) -> Option<&mut T> {
        self.count(1);
        self.entries.get_mut(group)
    }

    /// Whether a group has a value.
    pub fn contains_key(&self, group: &GroupId) -> bool {
        self.get(group).is_some()
    }

    /// Sets the value of a group.
    pub fn insert(&mut self, group: GroupId, value: T) {
        self.entries.insert(group, value);
    }

    /// Removes the value of a group.
    pub fn remove(&mut self, group: &GroupId) {
        self.entries.remove(group);
    }

    /// All entries.
    pub fn all(&self) -> &Map<GroupId, T> {
        self.count(self.entries.len());
        &self.entries
    }

    /// All entries, to change them.
    pub fn all_mut(&mut self) -> &mut Map<GroupId, T> {
        self.count(self.entries.len());
        &mut self.entries
    }

    /// All entries, for the invariant checks that only simulations run.
    pub(crate) fn uncounted(&self) -> &Map<GroupId, T> {
        &self.entries
    }
}
