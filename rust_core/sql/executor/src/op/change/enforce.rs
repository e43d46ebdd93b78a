//! Applies new indexes and constraints to existing rows: backfills the indexes and validates the foreign
//! keys.
//!
//! The indexes have never been written, so entries are written without reading first. They are
//! written in key order, so that replicas can ingest them.

use phantom_base::sorted::SortedReader;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_catalog::{ForeignKey, Table, layout_of};
use phantom_types::{Batch, Datum, ValueRef};

use crate::backfill::{DrainStep, SortedEntries};
use crate::entries::{Indexes, dangling_entry};
use crate::foreign::{ParentKey, missing_parent, mixed_nulls, referenced_partition};
use crate::memory::Reservation;
use crate::operator::{Operator, Progress, StepContext, Writer};
use crate::parents::ConnectedTables;
use crate::run::SortedRun;
use crate::storage::{RowWrite, Seen};

/// The bytes of index entries that one step turns into `RowWrite`s, if they are not handed over as sorted
/// runs.
const WRITTEN_BYTES: usize = 256 << 10;

/// The configuration of an `Enforce`.
pub(crate) struct EnforceParts {
    pub table: Arc<Table>,
    /// All rows of the table.
    pub input: Box<dyn Operator>,
    /// Which column of the input has their keys.
    pub key: usize,
    /// The positions, in the table and in the input, of the columns that the indexes and foreign keys read.
    pub columns: Vec<(usize, usize)>,
    /// The indexes to backfill.
    pub indexes: Indexes,
    /// The foreign keys to validate.
    pub foreign_keys: Vec<ForeignKey>,
    pub tables: ConnectedTables,
    /// The partitions that are being detached from a referenced table. If there are any, the only check is
    /// that no row references one of them.
    pub detached: Vec<Arc<Table>>,
}

/// The operator that backfills indexes and validates foreign keys.
pub(crate) struct Enforce {
    parts: EnforceParts,
    entries: SortedEntries,
    is_input_exhausted: bool,
    /// The size limit of a run, if the entries are handed over as runs instead of writes.
    run_bytes: Option<usize>,
    run: Option<SortedRun>,
    writes: Vec<RowWrite>,
    written_bytes: usize,
    reservation: Reservation,
}

impl Enforce {
    /// Creates the operator.
    pub fn new(parts: EnforceParts) -> Self {
        Self {
            entries: SortedEntries::new(parts.indexes.clone()),
            parts,
            is_input_exhausted: false,
            run_bytes: None,
            run: None,
            writes: Vec::new(),
            written_bytes: 0,
            reservation: Reservation::new("Index maintenance"),
        }
    }

    fn add(&mut self, batch: &Batch, cx: &mut StepContext<'_>) -> Result<()> {
        let mut values = vec![Datum::Null; self.parts.table.columns.len()];
        for row in 0..batch.rows() {
            let ValueRef::Bytes(key) = batch.column(self.parts.key).value(row) else {
                return Err(Error::internal("stored row has no key"));
            };
            for (to, from) in &self.parts.columns {
                *values.get_mut(*to).expect("the column is in the table") =
                    batch.column(*from).datum(row);
            }
            self.check_parents(&values, cx)?;
            self.entries.add((&values, key), cx.eval, cx.memory)?;
        }
        Ok(())
    }

    fn check_parents(&mut self, row: &[Datum], cx: &StepContext<'_>) -> Result<()> {
        let EnforceParts { table, foreign_keys, tables, detached, .. } = &mut self.parts;
        // Looks up the referenced row. Returns `None` if a referencing column is NULL.
        let has_parent = |lookup: &ParentKey| -> Result<Option<bool>> {
            let key = lookup.converted_key(row, cx.eval)?;
            key.map(|key| Ok(cx.storage.get(&lookup.relation, &key)?.is_some())).transpose()
        };
        for key in &*foreign_keys {
            for partition in &*detached {
                if has_parent(&*tables.parent_key(key, partition)?)? == Some(true) {
                    return Err(referenced_partition(partition, table, key, row, &cx.eval.format));
                }
            }
            if !detached.is_empty() {
                continue;
            }
            if key.refuses_nulls(row) {
                return Err(mixed_nulls(table, key));
            }
            let (_, parent_key) = tables.locate(key, row, cx.eval)?;
            if has_parent(&parent_key)? == Some(false) {
                let parent = tables.get(key.parent)?;
                return Err(missing_parent(table, key, &parent, row, &cx.eval.format));
            }
        }
        Ok(())
    }

    /// Makes the next sorted entries available to the caller.
    fn drain(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        assert!(self.run.is_none(), "the previous run was not taken");
        match self.entries.next_run(self.run_bytes.unwrap_or(WRITTEN_BYTES))? {
            DrainStep::Done => return Ok(Progress::Done),
            DrainStep::Duplicate(index, key) => {
                let (table, layout) = (&self.parts.table, layout_of(&self.parts.table));
                let row = cx.storage.get(table, &key)?.ok_or_else(|| dangling_entry(table))?;
                let values = layout.open(&row.bytes)?.values(layout.defaults())?;
                return Err(self.entries.duplicate(table, index, &values, cx.eval));
            }
            DrainStep::Run(run) if self.run_bytes.is_some() => self.run = Some(run),
            DrainStep::Run(run) => self.write(run),
        }
        let bytes = self.written_bytes + self.writes.capacity() * size_of::<RowWrite>();
        let run_bytes = self.run.as_ref().map_or(0, |run| run.pairs.len());
        cx.memory.resize(&mut self.reservation, bytes + run_bytes)?;
        Ok(Progress::Yield)
    }

    fn write(&mut self, run: SortedRun) {
        let mut pairs = SortedReader::new(run.pairs);
        while pairs.advance().expect("the pairs were just encoded") {
            // The index has never been written, so the entry needs no conflict check (`Seen::Covered`).
            let write = RowWrite {
                table: Arc::clone(&run.relation),
                key: pairs.key().to_vec(),
                row: Some(pairs.value().to_vec()),
                seen: Seen::Covered,
            };
            self.written_bytes += write.size_bytes();
            self.writes.push(write);
        }
    }
}

impl Operator for Enforce {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let metered_bytes = cx.eval.meter.held();
        while !self.is_input_exhausted {
            match self.parts.input.step(cx)? {
                Progress::Batch(batch) => self.add(&batch, cx)?,
                Progress::Yield => return Ok(Progress::Yield),
                Progress::Done => {
                    self.is_input_exhausted = true;
                    self.entries.finish(cx.memory)?;
                }
            }
            // Release the memory that expressions have used for this batch.
            cx.eval.meter.settle(metered_bytes);
        }
        self.drain(cx)
    }
}

impl Writer for Enforce {
    fn written_bytes(&self) -> usize {
        self.written_bytes
    }

    fn take_writes(&mut self) -> Vec<RowWrite> {
        self.written_bytes = 0;
        std::mem::take(&mut self.writes)
    }

    fn write_runs(&mut self, run_bytes: usize) {
        self.run_bytes = Some(run_bytes);
    }

    fn take_run(&mut self) -> Option<SortedRun> {
        self.run.take()
    }

    fn finish(&mut self) -> (u64, Vec<RowWrite>) {
        (0, self.take_writes())
    }
}
