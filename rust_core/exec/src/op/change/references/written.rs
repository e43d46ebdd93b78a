//! A statement's writes to one table, together with those caused by referential
//! actions.

use phantom_base::sync::Arc;
use phantom_base::{Map, Result};
use phantom_query::bound::IndexFormulas;
use phantom_query::catalog::{Table, layout_of};
use phantom_types::Datum;
use phantom_types::codec::row::RowLayout;

use super::Key;
use crate::entries::{EntryWrites, Indexes};
use crate::operator::StepContext;
use crate::storage::Seen;

/// A statement's writes to one table and its indexes.
pub(super) struct Rows {
    pub table: Arc<Table>,
    pub layout: RowLayout,
    pub entries: EntryWrites,
    pub by_key: Map<Key, (Option<Vec<u8>>, Seen)>,
    /// The current keys of moved rows by their stored keys, and the reverse.
    pub now_at: Map<Key, Key>,
    pub came_from: Map<Key, Key>,
}

impl Rows {
    /// An empty set of writes.
    pub fn of(table: Arc<Table>, formulas: &[IndexFormulas]) -> Self {
        Self {
            layout: layout_of(&table),
            entries: EntryWrites::new(Indexes::of(&table, formulas, |_| true)),
            table,
            by_key: Map::new(),
            now_at: Map::new(),
            came_from: Map::new(),
        }
    }

    /// Maps a row's current key to its key in storage.
    pub fn in_storage(&self, key: &Key) -> Key {
        Arc::clone(self.came_from.get(key).unwrap_or(key))
    }

    /// Maps a row's key in storage to its current key.
    pub fn now(&self, row: &Key) -> Key {
        Arc::clone(self.now_at.get(row).unwrap_or(row))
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
        let before = self.entries.indexes.entries(old, key, cx.eval)?;
        let after = new.map(|(new, key)| self.entries.indexes.entries(new, key, cx.eval));
        let mut after = after.transpose()?.into_iter().flatten();
        for (at, before) in before.into_iter().enumerate() {
            let after = after.next().flatten();
            if after == before && new.is_some_and(|(_, at_key)| at_key == key) {
                continue;
            }
            self.entries.leave(at, before, (&self.table, cx.storage))?;
            let Some((new, key)) = new else { continue };
            if self.entries.holder(at, after.as_ref(), cx.newest())?.is_some() {
                return Err(self.entries.indexes.get(at).duplicate(&self.table, new, cx.eval));
            }
            self.entries.arrive(at, after, Arc::clone(key));
        }
        Ok(())
    }
}
