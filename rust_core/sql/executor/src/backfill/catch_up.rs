//! Turns the changes of a table between two snapshots into writes to the storage that is being filled.
//!
//! All deletes come before all puts, because one row may take the key that another has given up.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, mutant};
use phantom_catalog::{Index, Table};
use phantom_memory::QueryMemory;
use phantom_types::EvalContext;

use super::sorter::Sorter;
use super::{Fill, RowMapping, duplicated, part_of, split_part};
use crate::entries::Indexes;
use crate::memory::Memory;
use crate::storage::{RowWrite, Seen};

/// The bit of a sorter's part number (see `part_of`) that makes puts sort after deletes.
const PUT: u32 = 1 << 31;

/// Collects changes, and returns their writes.
pub struct CatchUp {
    mapping: RowMapping,
    indexes: Indexes,
    /// The relation of each index, then the table.
    relations: Vec<Arc<Table>>,
    eval: EvalContext,
    memory: Memory,
    writes: Sorter,
}

impl CatchUp {
    /// Starts without changes.
    pub fn new(fill: Fill, eval: EvalContext, memory: &QueryMemory) -> Self {
        let is_filled = |index: &Index| fill.indexes.contains(&index.oid);
        let (indexes, memory) =
            (Indexes::of(&fill.target, &fill.formulas, is_filled), Memory::new(memory));
        let relations = indexes.iter().map(|maintained| &maintained.relation).chain([&fill.target]);
        let relations = relations.cloned().collect();
        eval.meter.begin(memory.free());
        let mapping = RowMapping::new(fill, &indexes);
        Self { mapping, indexes, relations, eval, memory, writes: Sorter::new() }
    }

    /// Adds the change of one key: its row in the older snapshot, and in the newer one.
    pub fn add(&mut self, key: &[u8], before: Option<&[u8]>, after: Option<&[u8]>) -> Result<()> {
        let Self { mapping, indexes, relations, eval, writes, .. } = self;
        let mapped =
            |row: &[u8]| mapping.values(row).map(|values| (mapping.key(key, &values), values));
        let (old, new) = (before.map(mapped).transpose()?, after.map(mapped).transpose()?);
        let [old, new] =
            [&old, &new].map(|version| version.as_ref().map(|(key, values)| (&**values, &**key)));

        // Find the index entries that the change removes and adds.
        let (removed, added) = match (old, new) {
            (Some(old), new) => indexes.difference(old, new, eval)?,
            (None, Some((values, key))) => (Vec::new(), indexes.entries(values, key, eval)?),
            (None, None) => return Ok(()),
        };

        // Write the removals, then the additions.
        let mut write = |relation: usize, key: &[u8], value: Option<&[u8]>| {
            let part = part_of(&relations[relation], relation, key) | value.map_or(0, |_| PUT);
            writes.push(part, key, value.unwrap_or_default());
        };
        let new_key = new.map(|(_, key)| key);
        for entry in removed.iter().filter(|_| !mutant!("catch_up_keeps_old_entries")) {
            write(entry.index, &entry.key, None);
        }
        for entry in &added {
            write(entry.index, &entry.key, new_key);
        }

        // If the fill moves rows, the row itself is written too.
        if mapping.fill.moves_rows() {
            let table = relations.len() - 1;
            if let Some((_, key)) = old.filter(|(_, key)| Some(*key) != new_key) {
                write(table, key, None);
            }
            if let Some(key) = new_key {
                write(table, key, after);
            }
        }
        self.writes.settle(&mut self.memory)
    }

    /// Ends the input.
    pub fn finish(&mut self) -> Result<()> {
        self.writes.finish(&mut self.memory)
    }

    /// The next writes: only deletes or only puts, and at most `limit_bytes` unless there is just one.
    /// They must be stored before later ones. Those that are not `Seen::Covered` must find their key free.
    pub fn next_writes(&mut self, limit_bytes: usize) -> Result<Vec<RowWrite>> {
        let (mut writes, mut bytes) = (Vec::<RowWrite>::new(), 0);
        let is_put = self.writes.current().is_some_and(|(part, ..)| part & PUT != 0);
        while let Some((part, key, value)) = self.writes.current() {
            let (_, position) = split_part(part);
            let write = RowWrite {
                table: Arc::clone(&self.relations[position]),
                key: key.to_vec(),
                row: is_put.then(|| value.to_vec()),
                seen: if is_put && self.may_conflict(position) {
                    Seen::Nothing
                } else {
                    Seen::Covered
                },
            };
            bytes += write.size_bytes();
            let last = writes.last();
            if (part & PUT != 0) != is_put || last.is_some() && bytes > limit_bytes {
                break;
            }
            if last.is_some_and(|last| (last.table.oid, &last.key) == (write.table.oid, &write.key))
            {
                return Err(Self::conflict(&self.mapping.fill));
            }
            writes.push(write);
            self.writes.advance()?;
        }
        Ok(writes)
    }

    /// Whether a relation is a unique index that the source does not enforce.
    fn may_conflict(&self, position: usize) -> bool {
        !self.mapping.fill.moves_rows()
            && self.indexes.get(position).index.is_unique
            && !mutant!("catch_up_ignores_duplicates")
    }

    /// The error for a write that did not find its key free.
    pub fn conflict(fill: &Fill) -> Error {
        match fill.filled_indexes().find(|index| index.is_unique) {
            Some(index) => duplicated(&fill.target, index).with_detail(
                "A row that was written during the build duplicates the key of another.",
            ),
            None => Error::internal("two changes write one key"),
        }
    }
}
