//! A statement's writes to one table, together with those caused by referential
//! actions.

use phantom_base::sync::Arc;
use phantom_base::{Map, Result};
use phantom_catalog::{Table, layout_of};
use phantom_ir::bound::IndexFormulas;
use phantom_types::Datum;
use phantom_types::codec::row::RowLayout;

use super::Key;
use crate::entries::{EntryWrites, Indexes};
use crate::operator::StepContext;
use crate::storage::Seen;

/// A statement's writes to one table and its indexes.
pub(super) struct TableWrites {
    pub table: Arc<Table>,
    pub layout: RowLayout,
    pub entries: EntryWrites,
    pub by_key: Map<Key, (Option<Vec<u8>>, Seen)>,
    /// The current keys of moved rows by their stored keys, and the reverse.
    pub now_at: Map<Key, Key>,
    pub came_from: Map<Key, Key>,
}

impl TableWrites {
    /// An empty set of writes.
    pub fn of(table: Arc<Table>, formulas: &[IndexFormulas]) -> Self {
        let indexes = Indexes::of(&table, formulas, |_| true);
        Self::with_indexes(table, indexes)
    }

    /// The same, given all indexes of the table.
    pub fn with_indexes(table: Arc<Table>, indexes: Indexes) -> Self {
        Self {
            layout: layout_of(&table),
            entries: EntryWrites::new(indexes),
            table,
            by_key: Map::new(),
            now_at: Map::new(),
            came_from: Map::new(),
        }
    }

    /// Maps a row's current key to its key in storage.
    pub fn stored_key(&self, key: &Key) -> Key {
        Arc::clone(self.came_from.get(key).unwrap_or(key))
    }

    /// Maps a row's key in storage to its current key.
    pub fn current_key(&self, row: &Key) -> Key {
        Arc::clone(self.now_at.get(row).unwrap_or(row))
    }

    /// Whether the statement has written or moved the row with this key in storage.
    pub fn has_changed(&self, row: &Key) -> bool {
        self.by_key.contains_key(row) || self.now_at.contains_key(row)
    }

    /// Gives a new row a stored key that no row has, because its own is that of a row which has moved away.
    pub fn assign_unused_stored_key(&mut self, key: &Key) {
        // No key is a prefix of another.
        let name: Key = [key, &[0][..]].concat().into();
        self.came_from.insert(Arc::clone(key), Arc::clone(&name));
        self.now_at.insert(name, Arc::clone(key));
    }

    pub fn values(&self, row: &[u8]) -> Result<Vec<Datum>> {
        self.layout.open(row)?.values(self.layout.defaults())
    }

    /// Replaces a row's index entries with those of its new values, or deletes them.
    pub fn move_entries(
        &mut self,
        (old, key): (&[Datum], &Key),
        new: Option<(&Vec<Datum>, &Key)>,
        cx: &StepContext<'_>,
    ) -> Result<()> {
        let new = new.map(|(new, key)| (new.as_slice(), &**key));
        self.entries.replace(&self.table, (old, key), new, cx)
    }
}
