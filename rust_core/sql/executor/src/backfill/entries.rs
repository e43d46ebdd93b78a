//! The entries of new indexes, sorted and cut into runs. Duplicates in a unique index end up next to
//! each other, and are found there.

use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::{Index, Table};
use phantom_types::{Datum, EvalContext};

use super::sorter::Sorter;
use super::{RunWriter, SortedRun, part_of, split_part};
use crate::entries::Indexes;
use crate::memory::Memory;

/// A row may have thousands of entries, so the memory reservation is updated after this many bytes of them.
const SETTLED_EVERY_BYTES: usize = 64 << 10;

/// The result of `SortedEntries::next_run`.
pub(crate) enum DrainStep {
    Run(SortedRun),
    /// The row with this key repeats a value in the index at this position.
    Duplicate(usize, Vec<u8>),
    Done,
}

/// Collects the entries of rows in some indexes.
pub(crate) struct SortedEntries {
    pub indexes: Indexes,
    sorter: Sorter,
    unsettled_bytes: usize,
    /// The buffer in which keys are made. While runs are drained, the last key.
    key: Vec<u8>,
    last_part: Option<u32>,
}

impl SortedEntries {
    pub fn new(indexes: Indexes) -> Self {
        Self {
            indexes,
            sorter: Sorter::new(),
            unsettled_bytes: 0,
            key: Vec::new(),
            last_part: None,
        }
    }

    /// Adds the entries of a row with its key.
    pub fn add(
        &mut self,
        (row, row_key): (&[Datum], &[u8]),
        eval: &EvalContext,
        memory: &mut Memory,
    ) -> Result<()> {
        let Self { indexes, sorter, unsettled_bytes, key, .. } = self;
        indexes.visit_entries((row, row_key), eval, key, |index, key, _| {
            sorter.push(part_of(&indexes.get(index).relation, index, key), key, row_key);
            *unsettled_bytes += key.len() + row_key.len();
            if *unsettled_bytes < SETTLED_EVERY_BYTES {
                return Ok(());
            }
            *unsettled_bytes = 0;
            sorter.settle(memory)
        })
    }

    /// Ends the input.
    pub fn finish(&mut self, memory: &mut Memory) -> Result<()> {
        self.sorter.finish(memory)
    }

    /// Takes the next entries, which expand to at most `limit_bytes`.
    pub fn next_run(&mut self, limit_bytes: usize) -> Result<DrainStep> {
        let Some((first_part, ..)) = self.sorter.current() else { return Ok(DrainStep::Done) };
        let ((shard, index), mut run) = (split_part(first_part), RunWriter::default());
        let maintained = self.indexes.get(index);
        while let Some((part, key, row_key)) =
            self.sorter.current().filter(|entry| entry.0 == first_part)
        {
            if maintained.index.is_unique && self.last_part == Some(part) && key == self.key {
                return Ok(DrainStep::Duplicate(index, row_key.to_vec()));
            }
            if !run.try_push(key, row_key, limit_bytes) {
                break;
            }
            if maintained.index.is_unique {
                self.last_part = Some(part);
                key.clone_into(&mut self.key);
            }
            self.sorter.advance()?;
        }
        Ok(DrainStep::Run(run.take(&maintained.relation, maintained.relation.sets().at(shard))))
    }

    /// The error for a row that repeats a value in the index at a position.
    pub fn duplicate(
        &self,
        table: &Table,
        index: usize,
        row: &[Datum],
        eval: &EvalContext,
    ) -> Error {
        let maintained = self.indexes.get(index);
        let detail = format!("Key {} is duplicated.", maintained.shown_key(table, row, eval));
        duplicated(table, &maintained.index).with_detail(detail)
    }
}

/// The error for duplicate values in a new unique index.
pub(crate) fn duplicated(table: &Table, index: &Index) -> Error {
    let name = &index.name;
    Error::new(sqlstate::UNIQUE_VIOLATION, format!("could not create unique index \"{name}\""))
        .with_table(&table.schema, &table.name)
        .with_constraint(name)
}
