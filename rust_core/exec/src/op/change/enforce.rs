//! Applies new rules to existing rows: backfills indexes and validates foreign keys.
//!
//! The caller holds the table's schema exclusively and the indexes have never been written, so
//! entries are written without reading first. They are written in key order, as far as memory allows,
//! because the engine inserts and compacts neighbours much faster.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_query::catalog::{ForeignKey, Table};
use phantom_types::{BATCH_ROWS, Batch, Datum, EvalContext, ValueRef};

use crate::entries::{Indexes, KeptIndex};
use crate::foreign::{ParentKey, missing_parent, mixed_nulls};
use crate::key_table::KeyTable;
use crate::memory::Reservation;
use crate::operator::{Operator, Progress, StepContext, Writer};
use crate::storage::{RowWrite, Seen};

/// The most entries that are sorted at once, which takes a worker a fraction of a second.
const SORTED_MAX: usize = 2 << 20;
/// Their largest size, in bytes.
const SORTED_BYTES_MAX: usize = 256 << 20;

/// The configuration of an `Enforce`.
pub(crate) struct EnforceParts {
    pub table: Arc<Table>,
    /// All rows of the table.
    pub input: Box<dyn Operator>,
    /// Which column of the input has their keys.
    pub key: usize,
    /// The positions, in the table and in the input, of the columns that the rules read.
    pub columns: Vec<(usize, usize)>,
    /// The indexes to backfill.
    pub indexes: Indexes,
    /// The foreign keys to validate, each with its parent table and the key to look up there.
    pub parents: Vec<(ForeignKey, Arc<Table>, ParentKey)>,
}

/// Index entries that are not written yet.
#[derive(Default)]
struct Entries {
    /// Each entry's key, followed by the key of its row.
    bytes: Vec<u8>,
    places: Vec<Place>,
    /// Whether they are in descending order, to be taken from the end.
    are_sorted: bool,
}

/// The location of an entry.
struct Place {
    /// The position of its index, and the first bytes of its key: these decide most comparisons.
    order: (u16, u64, u64),
    at: usize,
    key_len: u16,
    row_len: u16,
}

impl Entries {
    fn push(&mut self, index: usize, key: &[u8], row: &[u8]) {
        let small = |number: usize| u16::try_from(number).expect("keys are short, and indexes few");
        let mut first = [0; 16];
        first.iter_mut().zip(key).for_each(|(to, from)| *to = *from);
        let first = u128::from_be_bytes(first);
        let order = (small(index), (first >> 64) as u64, first as u64);
        let (key_len, row_len) = (small(key.len()), small(row.len()));
        self.places.push(Place { order, at: self.bytes.len(), key_len, row_len });
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(row);
    }

    fn sort(&mut self) {
        let key = |place: &Place| place.keys(&self.bytes).0;
        self.places.sort_unstable_by(|a, b| b.order.cmp(&a.order).then_with(|| key(b).cmp(key(a))));
        self.are_sorted = true;
    }

    fn size_bytes(&self) -> usize {
        self.bytes.len() + size_of_val(self.places.as_slice())
    }
}

impl Place {
    /// The keys of the entry and of its row.
    fn keys<'b>(&self, bytes: &'b [u8]) -> (&'b [u8], &'b [u8]) {
        let len = usize::from(self.key_len) + usize::from(self.row_len);
        bytes.get(self.at..self.at + len).expect("it was pushed").split_at(self.key_len.into())
    }
}

/// The operator that backfills indexes and validates foreign keys.
pub(crate) struct Enforce {
    parts: EnforceParts,
    /// The contended keys seen so far, for each index.
    taken: Vec<KeyTable>,
    entries: Entries,
    is_read: bool,
    writes: Vec<RowWrite>,
    written_bytes: usize,
    held: Reservation,
}

impl Enforce {
    /// Creates the operator.
    pub fn new(parts: EnforceParts) -> Self {
        let taken = parts.indexes.iter().map(|_| KeyTable::default()).collect();
        let held = Reservation::new("Entries of indexes");
        let entries = Entries::default();
        Self { parts, taken, entries, is_read: false, writes: Vec::new(), written_bytes: 0, held }
    }

    fn add(&mut self, batch: &Batch, cx: &StepContext<'_>) -> Result<()> {
        let mut values = vec![Datum::Null; self.parts.table.columns.len()];
        let before = self.entries.size_bytes();
        for row in 0..batch.rows() {
            let ValueRef::Bytes(key) = batch.column(self.parts.key).value(row) else {
                return Err(Error::internal("a stored row has a key"));
            };
            for (to, from) in &self.parts.columns {
                *values.get_mut(*to).expect("a column of the table") =
                    batch.column(*from).datum(row);
            }
            for (key, parent, place) in &self.parts.parents {
                if key.refuses_nulls(&values) {
                    return Err(mixed_nulls(&self.parts.table, key));
                }
                if let Some(under) = place.converted_key(&values, cx.eval)?
                    && cx.storage.get(&place.relation, &under)?.is_none()
                {
                    let table = &self.parts.table;
                    return Err(missing_parent(table, key, parent, &values, &cx.eval.format));
                }
            }
            for entry in self.parts.indexes.entries(&values, key, cx.eval)? {
                if entry.is_contended && !self.taken[entry.index].insert(&entry.key).1 {
                    let index = self.parts.indexes.get(entry.index);
                    return Err(cannot_create(&self.parts.table, index, &values, cx.eval));
                }
                self.entries.push(entry.index, &entry.key, key);
            }
            // A row can have thousands of entries.
            cx.eval.meter.afford(self.entries.size_bytes() - before)?;
        }
        Ok(())
    }

    /// Turns the next sorted entries into writes.
    fn write(&mut self, count: usize) {
        for _ in 0..count {
            let Some(place) = self.entries.places.pop() else { break };
            let (key, row) = place.keys(&self.entries.bytes);
            let write = RowWrite {
                table: Arc::clone(&self.parts.indexes.get(place.order.0.into()).relation),
                key: key.to_vec(),
                row: Some(row.to_vec()),
                seen: Seen::Covered,
            };
            self.written_bytes += write.size_bytes();
            self.writes.push(write);
        }
    }

    fn reserve(&mut self, cx: &mut StepContext<'_>) -> Result<()> {
        let taken: usize = self.taken.iter().map(KeyTable::size_bytes).sum();
        let writes = self.written_bytes + self.writes.capacity() * size_of::<RowWrite>();
        cx.memory.resize(&mut self.held, taken + writes + self.entries.size_bytes())
    }
}

impl Operator for Enforce {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let held = cx.eval.meter.held();
        loop {
            cx.eval.meter.settle(held);
            if self.entries.are_sorted && self.entries.places.is_empty() {
                self.entries = Entries::default();
            }
            if self.entries.are_sorted {
                match cx.take(self.entries.places.len().min(BATCH_ROWS)) {
                    0 => return Ok(Progress::Yield),
                    count => self.write(count),
                }
            } else if self.is_read {
                return Ok(Progress::Done);
            } else {
                match self.parts.input.step(cx)? {
                    Progress::Batch(batch) => self.add(&batch, cx)?,
                    Progress::Yield => return Ok(Progress::Yield),
                    Progress::Done => self.is_read = true,
                }
                let is_full = self.entries.places.len() >= SORTED_MAX
                    || self.entries.size_bytes() > cx.memory.spare_bytes().min(SORTED_BYTES_MAX);
                if self.is_read || is_full {
                    self.entries.sort();
                }
            }
            self.reserve(cx)?;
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

/// The error for duplicate values in a new unique index.
fn cannot_create(table: &Table, index: &KeptIndex, row: &[Datum], eval: &EvalContext) -> Error {
    let name = &index.index.name;
    Error::new(sqlstate::UNIQUE_VIOLATION, format!("could not create unique index \"{name}\""))
        .with_detail(format!("Key {} is duplicated.", index.shown_key(table, row, eval)))
        .with_table(&table.schema, &table.name)
        .with_constraint(name)
}
