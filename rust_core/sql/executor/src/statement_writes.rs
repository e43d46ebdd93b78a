//! The writes that the writers of one statement share.
//!
//! A statement whose calls have effects is *incremental*: its writers add each row here as soon as it is complete, and
//! each pause moves the rows into the transaction, where routines see them. Its foreign keys are enforced afterwards,
//! from the list of changed rows.

use phantom_base::sync::{Arc, JobMutex};
use phantom_base::{Map, Set};
use phantom_catalog::{ForeignKey, Table};
use phantom_ir::key_table::KeyTable;
use phantom_types::Datum;

use crate::operator::TableKey;
use crate::storage::RowWrite;

/// A changed row, with its old and new values.
#[derive(Clone, Debug)]
pub struct ChangedRow {
    pub(crate) table: u32,
    /// Its new key, or its last one if it was deleted.
    pub(crate) key: Arc<[u8]>,
    pub(crate) old: Option<Vec<Datum>>,
    pub(crate) new: Option<Vec<Datum>>,
    /// The new values of a row that was deleted because it has moved to another partition.
    pub(crate) moved: Option<Vec<Datum>>,
}

impl ChangedRow {
    /// The new values for a foreign key to its table. For one to a partitioned table, a move is an update.
    pub(crate) fn new_for(&self, key: &ForeignKey) -> Option<&Vec<Datum>> {
        self.new.as_ref().or(key.branch.and(self.moved.as_ref()))
    }

    pub(crate) fn size_bytes(&self) -> usize {
        let values = self.old.iter().chain(&self.new).chain(&self.moved).flatten();
        size_of::<Self>()
            + self.key.len()
            + values.map(|value| size_of::<Datum>() + value.heap_bytes()).sum::<usize>()
    }
}

/// The rows and entries that a statement has completed. The default value always stays empty.
#[derive(Clone, Default)]
pub(crate) struct EarlierWrites {
    shared: Option<Arc<JobMutex<SharedWrites>>>,
    pub is_incremental: bool,
    /// Whether writers add each row as soon as it is complete, because they take turns or the statement is incremental.
    pub is_eager: bool,
    has_foreign_keys: bool,
}

#[derive(Default)]
struct SharedWrites {
    /// Writes by the OID of their table or index, and by key.
    writes: Map<u32, Map<Vec<u8>, RowWrite>>,
    write_bytes: usize,
    /// See `Writer::replaced`.
    replaced: Set<TableKey>,
    /// See `Writer::departed`.
    departed: Map<TableKey, Vec<Datum>>,
    /// The table OID and key of each row that an incremental statement has changed.
    changed_keys: KeyTable,
    changes: Vec<ChangedRow>,
    change_bytes: usize,
    /// The keys of the rows that were written to each table with an EXCLUDE constraint, in order.
    arrivals: Map<u32, Vec<Vec<u8>>>,
}

fn row_name(table: u32, key: &[u8]) -> Vec<u8> {
    [&table.to_be_bytes(), key].concat()
}

impl EarlierWrites {
    /// An empty set, which its clones share.
    pub fn shared() -> Self {
        Self { shared: Some(Arc::default()), ..Self::default() }
    }

    /// The set of writers that take turns.
    pub fn eager() -> Self {
        Self { is_eager: true, ..Self::shared() }
    }

    /// The set of an incremental statement.
    pub fn incremental(has_foreign_keys: bool) -> Self {
        Self { is_incremental: true, has_foreign_keys, ..Self::eager() }
    }

    /// Whether earlier writes have left a row under a key; `None` if storage has the answer.
    pub fn has_row(&self, table: &Table, key: &[u8]) -> Option<bool> {
        Some(self.shared.as_ref()?.lock().writes.get(&table.oid)?.get(key)?.row.is_some())
    }

    /// The key and the bytes of the next row that was written to a table with an EXCLUDE constraint, and that
    /// storage lacks. `position` counts the writes that the caller has passed.
    pub fn next_arrival(&self, table: &Table, position: &mut usize) -> Option<(Vec<u8>, Vec<u8>)> {
        let state = self.shared.as_ref()?.lock();
        state.arrivals.get(&table.oid)?.get(*position..)?.iter().find_map(|key| {
            *position += 1;
            Some((key.clone(), state.writes.get(&table.oid)?.get(key)?.row.clone()?))
        })
    }

    /// Whether the statement has written a key, even if the write has been taken since.
    pub fn has_changed(&self, table: &Table, key: &[u8]) -> bool {
        if self.is_incremental {
            self.state().lock().changed_keys.find(&row_name(table.oid, key)).is_some()
        } else {
            self.has_row(table, key).is_some()
        }
    }

    /// Adds a write. If the key was written before, `seen` keeps the value of the first write.
    pub fn add(&self, mut write: RowWrite) {
        let mut state = self.state().lock();
        state.write_bytes += write.size_bytes();
        if write.row.is_some() && write.table.indexes.iter().any(|index| index.exclusion.is_some())
        {
            state.change_bytes += size_of::<Vec<u8>>() + write.key.len();
            state.arrivals.entry(write.table.oid).or_default().push(write.key.clone());
        }
        let table_writes = state.writes.entry(write.table.oid).or_default();
        write.seen = table_writes.get(&write.key).map_or(write.seen, |first| first.seen);
        if let Some(first) = table_writes.insert(write.key.clone(), write)
            && !self.is_incremental
        {
            state.replaced.insert((first.table.oid, first.key.into()));
        }
    }

    /// Records a row's values and key before and after its change, if the statement is incremental.
    pub fn note_change(
        &self,
        table: &Table,
        old: Option<(&[Datum], &[u8])>,
        new: Option<(&[Datum], &[u8])>,
    ) {
        let Some((_, key)) = new.or(old).filter(|_| self.is_incremental) else { return };
        let mut state = self.state().lock();
        for (_, key) in old.into_iter().chain(new) {
            state.changed_keys.insert(&row_name(table.oid, key));
        }
        if self.has_foreign_keys {
            let [old, new] = [old, new].map(|row| row.map(|(values, _)| values.to_vec()));
            let key: Arc<[u8]> = key.into();
            let moved = state.departed.remove(&(table.oid, Arc::clone(&key)));
            let changed = ChangedRow { table: table.oid, key, old, new, moved };
            state.change_bytes += changed.size_bytes();
            state.changes.push(changed);
        }
    }

    /// Records the new values of a referenced row that leaves its partition, before `note_change`.
    pub fn note_departure(&self, table: &Table, key: &Arc<[u8]>, values: &[Datum]) {
        if let Some(shared) = self.shared.as_ref().filter(|_| !table.referenced_by.is_empty()) {
            shared.lock().departed.insert((table.oid, Arc::clone(key)), values.to_vec());
        }
    }

    /// Takes the rows that `note_departure` has recorded.
    pub fn take_departed(&self) -> Map<TableKey, Vec<Datum>> {
        std::mem::take(&mut self.state().lock().departed)
    }

    /// Removes and returns all writes.
    pub fn take(&self) -> Vec<RowWrite> {
        let Some(mut state) = self.shared.as_ref().map(|shared| shared.lock()) else {
            return Vec::new();
        };
        state.write_bytes = 0;
        std::mem::take(&mut state.writes).into_values().flat_map(Map::into_values).collect()
    }

    /// Takes the keys that were written twice.
    pub fn take_replaced(&self) -> Set<TableKey> {
        std::mem::take(&mut self.state().lock().replaced)
    }

    /// Takes the rows whose foreign keys are still to be enforced.
    pub fn take_changes(&self) -> Vec<ChangedRow> {
        self.shared.as_ref().map_or_default(|shared| std::mem::take(&mut shared.lock().changes))
    }

    /// The size of the writes that `take` would return.
    pub fn write_bytes(&self) -> usize {
        self.shared.as_ref().map_or(0, |shared| shared.lock().write_bytes)
    }

    /// Its memory use in bytes.
    pub fn size_bytes(&self) -> usize {
        let state = self.shared.as_ref().map(|shared| shared.lock());
        state.map_or(0, |writes| {
            writes.write_bytes + writes.changed_keys.size_bytes() + writes.change_bytes
        })
    }

    fn state(&self) -> &JobMutex<SharedWrites> {
        self.shared.as_ref().expect("the set is shared")
    }
}
