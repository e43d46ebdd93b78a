//! Applies new rules to existing rows: backfills indexes and validates foreign keys.
//!
//! The caller holds the table's schema exclusively and the indexes have never been written, so
//! entries are written without reading first.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_types::{Batch, Datum, EvalContext};

use crate::catalog::{ForeignKey, Table};
use crate::execute::entries::{Indexes, KeptIndex};
use crate::execute::foreign::{ParentKey, missing_parent, mixed_nulls};
use crate::execute::key_table::KeyTable;
use crate::execute::memory::Reservation;
use crate::execute::op::{Operator, Progress, StepContext, Writer};
use crate::execute::{RowWrite, Seen};

/// What it is made of.
pub(in crate::execute) struct EnforceParts {
    pub table: Arc<Table>,
    /// All rows.
    pub input: Box<dyn Operator>,
    /// Which column of the input has their keys, and which have the columns of the table.
    pub key: usize,
    pub columns: Vec<usize>,
    /// What gets its entries.
    pub indexes: Indexes,
    /// Foreign keys, with the tables that they refer to, and where these are looked up.
    pub parents: Vec<(ForeignKey, Arc<Table>, ParentKey)>,
}

/// See the module.
pub(in crate::execute) struct Enforce {
    parts: EnforceParts,
    /// The places that are taken, of each index.
    taken: Vec<KeyTable>,
    writes: Vec<RowWrite>,
    written_bytes: usize,
    held: Reservation,
}

impl Enforce {
    /// See `EnforceParts`.
    pub fn new(parts: EnforceParts) -> Self {
        let taken = parts.indexes.iter().map(|_| KeyTable::default()).collect();
        let held = Reservation::new("Entries of indexes");
        Self { parts, taken, writes: Vec::new(), written_bytes: 0, held }
    }

    fn add(&mut self, batch: &Batch, cx: &StepContext<'_>) -> Result<()> {
        for row in 0..batch.rows() {
            let Datum::Bytes(key) = batch.column(self.parts.key).datum(row) else {
                return Err(Error::internal("a stored row has a key"));
            };
            let columns = self.parts.columns.iter();
            let values: Vec<Datum> = columns.map(|at| batch.column(*at).datum(row)).collect();
            for (key, parent, place) in &self.parts.parents {
                if key.refuses_nulls(&values) {
                    return Err(mixed_nulls(&self.parts.table, key));
                }
                if let Some(under) = place.key(&values)
                    && cx.storage.get(&place.relation, &under)?.is_none()
                {
                    let table = &self.parts.table;
                    return Err(missing_parent(table, key, parent, &values, &cx.eval.format));
                }
            }
            for (index, taken) in self.parts.indexes.iter().zip(&mut self.taken) {
                let Some(entry) = index.entry(&values, &key, cx.eval)? else { continue };
                if entry.is_compared && !taken.insert(&entry.key).1 {
                    return Err(cannot_create(&self.parts.table, index, &values, cx.eval));
                }
                self.written_bytes += RowWrite::OWN_BYTES + entry.key.len() + key.len();
                self.writes.push(RowWrite {
                    table: Arc::clone(&index.relation),
                    key: entry.key,
                    row: Some(key.to_vec()),
                    seen: Seen::Covered,
                });
            }
        }
        Ok(())
    }

    fn size_bytes(&self) -> usize {
        let taken: usize = self.taken.iter().map(KeyTable::size_bytes).sum();
        taken + self.written_bytes + self.writes.capacity() * size_of::<RowWrite>()
    }
}

impl Operator for Enforce {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let held = cx.eval.meter.held();
        loop {
            cx.eval.meter.settle(held);
            match self.parts.input.step(cx)? {
                Progress::Batch(batch) => {
                    self.add(&batch, cx)?;
                    let bytes = self.size_bytes();
                    cx.memory.resize(&mut self.held, bytes)?;
                }
                other => return Ok(other),
            }
        }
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

    fn finish(&mut self) -> (u64, Vec<RowWrite>) {
        (0, self.take_writes())
    }
}

/// The error for rows that are equal where an index wants them to differ.
fn cannot_create(table: &Table, index: &KeptIndex, row: &[Datum], eval: &EvalContext) -> Error {
    let name = &index.index.name;
    Error::new(sqlstate::UNIQUE_VIOLATION, format!("could not create unique index \"{name}\""))
        .with_detail(format!("Key {} is duplicated.", index.shown_key(table, row, eval)))
        .with_table(&table.schema, &table.name)
        .with_constraint(name)
}
