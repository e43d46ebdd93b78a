//! UPDATE and DELETE: computes the writes for the matching rows.
//!
//! Each key appears at most once in the result, with the version that was read; a row with several
//! join partners uses the first. A key change is a delete plus an insert. New keys and unique
//! entries are checked once all rows are known, so a row may take a key that another row of the
//! statement vacates.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, Timestamp};
use phantom_catalog::{Table, layout_of};
use phantom_ir::bound::Checked;
use phantom_ir::key_table::KeyTable;
use phantom_ir::program::Program;
use phantom_ir::scalar::Scope;
use phantom_optimizer::path::Place;
use phantom_types::codec::row::RowLayout;
use phantom_types::{Batch, Column, Datum};

use super::references::announce;
use crate::check::check_row;
use crate::entries::{Entry, EntryWrites, Indexes};
use crate::errors::duplicate_key;
use crate::events::event;
use crate::keys::updated_key;
use crate::memory::Reservation;
use crate::operator::{IdleWriter, Operator, Progress, StepContext, TableKey, Writer};
use crate::storage::{RowWrite, Seen};

/// The memory overhead of a write: a node of the map, and the write itself.
const WRITE_BYTES: usize = 160;
/// A step ends once it has written this much, however few rows that is.
const STEP_BYTES: usize = 4 << 20;

/// The change to each row.
pub(crate) enum Change {
    /// The row is deleted.
    Delete,
    /// Columns (0-based) take new values.
    Update(Vec<(usize, Program)>),
}

/// An updated row that awaits insertion under its new key.
struct MovedRow {
    from: Arc<[u8]>,
    key: Arc<[u8]>,
    values: Vec<Datum>,
    row: Vec<u8>,
}

/// A new index entry that awaits insertion, and the key of its row.
struct PendingEntry {
    entry: Entry,
    row: Arc<[u8]>,
}

impl PendingEntry {
    fn size_bytes(&self) -> usize {
        size_of::<Self>() + self.entry.key.len()
    }
}

/// The configuration of a `Modify`.
pub(crate) struct ModifyParts {
    pub table: Arc<Table>,
    /// The indexes whose entries may change.
    pub indexes: Indexes,
    pub input: Box<dyn Operator>,
    /// Which columns of the input have the keys and the versions of the rows.
    pub key: usize,
    pub version: usize,
    /// The input positions of the table's columns, in table order; empty for a DELETE that needs
    /// none.
    pub columns: Vec<usize>,
    pub change: Change,
    /// The generated columns that change (0-based), over the input with the new row.
    pub generated: Vec<(usize, Program)>,
    pub rule: super::ClaimRule,
    /// Whether changed rows are reported to the session.
    pub is_watched: bool,
    /// Whether later executions may reuse these parts.
    pub is_kept: bool,

    /// Receives the rows that leave this partition. Without it, they are errors.
    pub leaving: Option<super::RowQueue>,
    /// The CHECK constraints.
    pub checks: Vec<Checked>,
    /// The statement's parameters, which the checks of policies may read.
    pub parameters: Arc<[Datum]>,
    /// RETURNING, over the input with the new row in the place of the old one.
    pub returning: Vec<Program>,
}

/// The new row under a key, or `None` to delete it, and the state that was read there.
type RowChange = (Option<Vec<u8>>, Seen);

/// The operator of UPDATE and DELETE.
pub(crate) struct Modify {
    parts: ModifyParts,
    layout: RowLayout,
    changes_key: bool,
    is_input_exhausted: bool,
    count: u64,
    writes: Map<Arc<[u8]>, RowChange>,
    moved: Vec<MovedRow>,
    /// In an incremental statement: the row that another partition is inserting.
    leaving_row: Option<Batch>,
    /// The old keys of moved rows, by their new keys. Only kept if other tables reference this one.
    came_from: Map<TableKey, Arc<[u8]>>,
    entries: EntryWrites,
    pending_entries: Vec<PendingEntry>,
    pending_entry_bytes: usize,
    written_bytes: usize,
    /// The keys of writes that were taken before the end.
    taken_keys: KeyTable,
    /// The size of the writes, including the rows that await their new keys.
    writes_bytes: usize,
    reservation: Reservation,
    entries_reservation: Reservation,
}

impl Modify {
    /// Creates the operator.
    pub fn new(parts: ModifyParts) -> Self {
        let is_key = |column: usize| parts.table.is_key_column(column as u16 + 1);
        let changes_key = match &parts.change {
            Change::Delete => false,
            Change::Update(assignments) => assignments.iter().any(|(column, _)| is_key(*column)),
        };
        Self {
            layout: layout_of(&parts.table),
            entries: EntryWrites::after(parts.rule.earlier.clone(), parts.indexes.clone()),
            pending_entries: Vec::new(),
            pending_entry_bytes: 0,
            parts,
            changes_key,
            is_input_exhausted: false,
            count: 0,
            writes: Map::new(),
            moved: Vec::new(),
            leaving_row: None,
            came_from: Map::new(),
            written_bytes: 0,
            taken_keys: KeyTable::default(),
            writes_bytes: 0,
            reservation: Reservation::new("Modify"),
            entries_reservation: Reservation::new("Index maintenance"),
        }
    }

    /// Changes the rows of a batch, and returns them with their new values.
    fn change(&mut self, mut batch: Batch, cx: &mut StepContext<'_>) -> Result<Batch> {
        // Only triggers, indexes and later checks of foreign keys need the old values.
        let needs_old = self.parts.is_watched
            || self.parts.rule.earlier.is_incremental
            || !self.entries.indexes.is_empty();
        let rows = if needs_old { batch.rows() } else { 0 };
        let old: Vec<Vec<Datum>> = (0..rows).map(|row| self.values(&batch, row)).collect();
        if let Change::Update(assignments) = &mut self.parts.change {
            batch = updated(batch, assignments, &self.parts.columns, cx)?;
            batch = updated(batch, &mut self.parts.generated, &self.parts.columns, cx)?;
        }

        let reads_keys = self.changes_key
            || self.entries.indexes.iter().any(|maintained| maintained.index.is_unique);
        if reads_keys && batch.rows() > 1 && cx.newest().is_disk_bound() {
            let reads =
                |row| self.keys_to_read(&batch, row, old.get(row).map_or(&[], Vec::as_slice), cx);
            announce((0..batch.rows()).filter_map(reads).flatten(), cx.newest())?;
        }

        // Record the write of each row that this statement has not changed yet.
        let mut kept = Vec::with_capacity(batch.rows());
        for row in 0..batch.rows() {
            let (Datum::Bytes(key), Some(version)) = (
                batch.column(self.parts.key).datum(row),
                batch.column(self.parts.version).datum(row).as_i64(),
            ) else {
                return Err(Error::internal("row to change has no key or version"));
            };
            let old = old.get(row).map_or(&[][..], Vec::as_slice);
            let version = if self.writes.contains_key(&key) || self.taken_keys.find(&key).is_some()
            {
                self.parts.rule.second_change()?
            } else {
                self.parts.rule.claim(
                    &self.parts.table,
                    &key,
                    Timestamp(version.cast_unsigned()),
                    cx,
                )?
            };
            let Some(seen) = version.map(Seen::Version) else { continue };
            kept.push(row as u32);
            let is_delete = matches!(self.parts.change, Change::Delete)
                || self.move_out(&batch, row, &key, cx)?;
            if self.parts.is_watched {
                let new = (!is_delete).then(|| self.values(&batch, row));
                let table = (self.parts.table.oid, &self.layout);
                cx.eval.volatile_state.report(event(table, Some(old), new.as_deref())?)?;
            }
            if is_delete {
                self.written_bytes += RowWrite::OWN_BYTES + key.len();
                self.reserve_more(key.len() + WRITE_BYTES, cx)?;
                self.move_entries((old, &key), None, cx)?;
                self.parts.rule.earlier.note_change(&self.parts.table, Some((old, &key)), None);
                self.writes.insert(key, (None, seen));
            } else {
                let values = self.values(&batch, row);
                self.update((old, values), key, seen, cx)?;
            }
        }
        self.count += kept.len() as u64;

        batch.select(kept);
        Ok(batch.compact())
    }

    /// The unique entries and the new key that the change of a row looks up. An error is left to the change itself.
    fn keys_to_read(
        &self,
        batch: &Batch,
        row: usize,
        old: &[Datum],
        cx: &StepContext<'_>,
    ) -> Option<Vec<(Arc<Table>, Place)>> {
        let ModifyParts { table, indexes, change, .. } = &self.parts;
        let Datum::Bytes(key) = batch.column(self.parts.key).datum(row) else { return None };
        let values = self.values(batch, row);
        let moved = self.changes_key.then(|| updated_key(table, &key, &values)).transpose().ok()?;
        let new = matches!(change, Change::Update(_))
            .then(|| (&values[..], moved.as_deref().unwrap_or(&key)));

        let (before, after) = indexes.difference((old, &key), new, cx.eval).ok()?;
        let entries = before.into_iter().chain(after).filter(|entry| entry.is_contended);
        let keys = entries.map(|entry| (&indexes.get(entry.index).relation, entry.key));
        let keys = keys.chain(moved.map(|key| (table, key)));
        Some(keys.map(|(relation, key)| (Arc::clone(relation), Place::Key(key))).collect())
    }

    /// Completes the rows so far, and moves their writes to those that the statement shares.
    fn hand_over(&mut self, cx: &StepContext<'_>) -> Result<()> {
        while let Some(moved) = self.moved.pop() {
            self.insert_moved_row(moved, cx)?;
        }
        while let Some(arrival) = self.pending_entries.pop() {
            self.insert_entry(arrival, cx)?;
        }
        for write in self.drain_writes() {
            self.parts.rule.earlier.add(write);
        }
        self.entries.hand_over();
        if self.parts.rule.earlier.is_incremental {
            self.came_from.clear();
        }
        Ok(())
    }

    /// A row that has left the partition, with the values that its new partition has stored. `None` if a trigger there
    /// has skipped it.
    fn moved_row(&mut self, row: Batch) -> Option<Batch> {
        let Some(values) = self.parts.leaving.as_ref()?.take_stored() else {
            self.count -= 1;
            return None;
        };
        let mut columns = row.into_columns();
        for (at, value) in self.parts.columns.iter().zip(values) {
            let column = columns.get_mut(*at).expect("the input has all columns of the table");
            *column = Column::from_datums(column.ty(), &[value]);
        }
        Some(Batch::new(columns, 1))
    }

    fn drain_writes(&mut self) -> Vec<RowWrite> {
        self.written_bytes = 0;
        self.writes_bytes = 0;
        let table = &self.parts.table;
        let write = |(key, (row, seen)): (Arc<[u8]>, _)| RowWrite {
            table: table.clone(),
            key: key.to_vec(),
            row,
            seen,
        };
        std::mem::take(&mut self.writes).into_iter().map(write).collect()
    }

    /// Evaluates RETURNING for changed rows.
    fn returned(&mut self, batch: &Batch, cx: &StepContext<'_>) -> Result<Batch> {
        let mut columns = Vec::with_capacity(self.parts.returning.len());
        for program in &mut self.parts.returning {
            columns.push(program.run(batch.columns(), batch.selection(), cx.eval)?);
        }
        Ok(Batch::new(columns, batch.rows()))
    }

    /// Passes an updated row on if it belongs to another partition now, and returns whether it does.
    fn move_out(
        &mut self,
        batch: &Batch,
        row: usize,
        key: &Arc<[u8]>,
        cx: &mut StepContext<'_>,
    ) -> Result<bool> {
        let Some(leaving) = &self.parts.leaving else { return Ok(false) };
        let Some(bound) = self.parts.checks.iter().find(|check| check.is_partition_bound()) else {
            return Ok(false);
        };
        let values = self.values(batch, row);
        if Scope::new(&[], cx.eval).value(&bound.condition, values.as_slice())?
            != Datum::Bool(false)
        {
            return Ok(false);
        }
        let bytes = values.iter().map(|value| size_of::<Datum>() + value.heap_bytes()).sum();
        self.parts.rule.earlier.note_departure(&self.parts.table, key, &values);
        leaving.push(values);
        self.reserve_more(bytes, cx).map(|()| true)
    }

    fn reserve_more(&mut self, bytes: usize, cx: &mut StepContext<'_>) -> Result<()> {
        self.writes_bytes += bytes;
        cx.memory.resize(&mut self.reservation, self.writes_bytes + self.taken_keys.size_bytes())
    }

    fn values(&self, batch: &Batch, row: usize) -> Vec<Datum> {
        self.parts.columns.iter().map(|at| batch.column(*at).datum(row)).collect()
    }

    /// The memory use of the entries in bytes.
    fn entry_bytes(&self) -> usize {
        self.entries.size_bytes() + self.pending_entry_bytes
    }

    /// Deletes the entries of a row that change, and queues their replacements.
    fn move_entries(
        &mut self,
        old: (&[Datum], &[u8]),
        new: Option<(&[Datum], &Arc<[u8]>)>,
        cx: &mut StepContext<'_>,
    ) -> Result<()> {
        if self.entries.indexes.is_empty() {
            return Ok(());
        }
        let changed = new.map(|(values, key)| (values, &**key));
        let (before, after) = self.entries.indexes.difference(old, changed, cx.eval)?;
        for entry in before {
            self.entries.delete_entry(entry, (&self.parts.table, cx.current()))?;
        }
        if let Some((_, key)) = new {
            let first = self.pending_entries.len();
            self.pending_entries.extend(
                after.into_iter().map(|added| PendingEntry { entry: added, row: key.clone() }),
            );
            self.pending_entry_bytes +=
                self.pending_entries[first..].iter().map(PendingEntry::size_bytes).sum::<usize>();
        }
        let bytes = self.entry_bytes();
        cx.memory.resize(&mut self.entries_reservation, bytes)
    }

    /// Inserts a queued entry, after checking that its key is free.
    fn insert_entry(&mut self, arrival: PendingEntry, cx: &StepContext<'_>) -> Result<()> {
        self.pending_entry_bytes -= arrival.size_bytes();
        let PendingEntry { entry, row } = arrival;
        if self.entries.holder(&entry, cx.newest())?.is_none() {
            self.entries.put_entry(entry, row);
            return Ok(());
        }
        let Some((Some(bytes), _)) = self.writes.get(&row) else {
            return Err(Error::internal("index entry was written without its row"));
        };
        let values = self.layout.open(bytes)?.values(self.layout.defaults())?;
        Err(self.entries.indexes.get(entry.index).duplicate(&self.parts.table, &values, cx.eval))
    }

    fn update(
        &mut self,
        (old, values): (&[Datum], Vec<Datum>),
        key: Arc<[u8]>,
        seen: Seen,
        cx: &mut StepContext<'_>,
    ) -> Result<()> {
        let table = self.parts.table.clone();
        check_row(&table, (&self.parts.checks, &self.parts.parameters), &values, cx.eval)?;
        let mut bytes = Vec::new();
        self.layout.encode(&values, &mut bytes)?;
        self.reserve_more(key.len() + bytes.len() + WRITE_BYTES, cx)?;
        self.written_bytes += RowWrite::OWN_BYTES + key.len() + bytes.len();
        let new_key = if self.changes_key {
            updated_key(&table, &key, &values)?.into()
        } else {
            Arc::clone(&key)
        };
        self.move_entries((old, &key), Some((&values, &new_key)), cx)?;
        self.parts.rule.earlier.note_change(&table, Some((old, &key)), Some((&values, &new_key)));
        if new_key == key {
            self.writes.insert(key, (Some(bytes), seen));
            return Ok(());
        }
        self.reserve_more(new_key.len() + values.len() * size_of::<Datum>() + WRITE_BYTES, cx)?;
        self.writes.insert(Arc::clone(&key), (None, seen));
        self.moved.push(MovedRow { from: key, key: new_key, values, row: bytes });
        Ok(())
    }

    /// Puts a row under its new key.
    fn insert_moved_row(&mut self, moved: MovedRow, cx: &StepContext<'_>) -> Result<()> {
        let is_taken = || match self.parts.rule.earlier.has_row(&self.parts.table, &moved.key) {
            Some(is_taken) => Ok(is_taken),
            None => cx.newest().get(&self.parts.table, &moved.key).map(|row| row.is_some()),
        };
        let seen = match self.writes.get(&moved.key) {
            // The statement has vacated this key.
            Some((None, seen)) => *seen,
            None if !is_taken()? => Seen::Nothing,
            _ => return Err(duplicate_key(&self.parts.table, &moved.values, &cx.eval.format)),
        };
        if !self.parts.table.referenced_by.is_empty() {
            self.came_from.insert((self.parts.table.oid, Arc::clone(&moved.key)), moved.from);
        }
        self.writes.insert(moved.key, (Some(moved.row), seen));
        Ok(())
    }
}

impl Operator for Modify {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let metered_bytes = cx.eval.meter.held();
        let written_before = self.written_bytes;

        if let Some(row) = self.leaving_row.take().and_then(|row| self.moved_row(row))
            && !self.parts.returning.is_empty()
        {
            return self.returned(&row, cx).map(Progress::Batch);
        }

        // Change all input rows.
        while !self.is_input_exhausted {
            cx.eval.meter.settle(metered_bytes);
            match self.parts.input.step(cx)? {
                Progress::Batch(batch) => {
                    let changed = self.change(batch, cx)?;
                    if self.parts.rule.earlier.is_eager {
                        self.hand_over(cx)?;
                    }
                    if self.parts.rule.earlier.is_incremental
                        && self.parts.leaving.as_ref().is_some_and(super::RowQueue::has_rows)
                    {
                        self.leaving_row = Some(changed);
                        return Ok(Progress::Yield);
                    }
                    if !self.parts.returning.is_empty() && changed.rows() > 0 {
                        return self.returned(&changed, cx).map(Progress::Batch);
                    }
                    if self.parts.rule.earlier.is_eager
                        || self.written_bytes > written_before + STEP_BYTES
                    {
                        // The caller inserts moved rows, and limits the writes that pile up.
                        return Ok(Progress::Yield);
                    }
                }
                Progress::Yield => return Ok(Progress::Yield),
                Progress::Done => self.is_input_exhausted = true,
            }
        }

        // Only now insert moved rows and new index entries, which may reuse vacated keys.
        while let Some(moved) = self.moved.pop() {
            if cx.take(1) == 0 {
                self.moved.push(moved);
                return Ok(Progress::Yield);
            }
            self.insert_moved_row(moved, cx)?;
        }
        while let Some(arrival) = self.pending_entries.pop() {
            if cx.take(1) == 0 {
                self.pending_entries.push(arrival);
                return Ok(Progress::Yield);
            }
            self.insert_entry(arrival, cx)?;
        }

        let bytes = self.entry_bytes();
        cx.memory.resize(&mut self.entries_reservation, bytes)?;
        Ok(Progress::Done)
    }
}

impl Writer for Modify {
    fn written_bytes(&self) -> usize {
        self.written_bytes + self.entries.written_bytes()
    }

    fn take_writes(&mut self) -> Vec<RowWrite> {
        let is_complete =
            self.is_input_exhausted && self.moved.is_empty() && self.pending_entries.is_empty();
        // A moved row may still take any other row's key, and a queued entry needs its row.
        if !is_complete && (self.changes_key || !self.pending_entries.is_empty()) {
            return Vec::new();
        }
        if !self.is_input_exhausted {
            for key in self.writes.keys() {
                self.taken_keys.insert(key);
            }
        }
        self.drain_writes()
    }

    fn finish(&mut self) -> (u64, Vec<RowWrite>) {
        let is_complete = self.moved.is_empty() && self.pending_entries.is_empty();
        assert!(self.is_input_exhausted && is_complete, "the statement has ended");
        let mut writes = self.take_writes();
        writes.extend(self.entries.finish());
        (self.count, writes)
    }

    fn into_idle(self: Box<Self>) -> Option<Box<dyn IdleWriter>> {
        if self.parts.is_kept { Some(Box::new(self.parts)) } else { None }
    }

    fn moved(&mut self) -> Map<TableKey, Arc<[u8]>> {
        std::mem::take(&mut self.came_from)
    }
}

/// The rows with new values in the assigned columns; all expressions see the old row.
fn updated(
    old: Batch,
    assignments: &mut [(usize, Program)],
    places: &[usize],
    cx: &StepContext<'_>,
) -> Result<Batch> {
    let mut values: Vec<(usize, Column)> = Vec::with_capacity(assignments.len());
    for (column, program) in assignments {
        values.push((*column, program.run(old.columns(), old.selection(), cx.eval)?));
    }
    let rows = old.rows();
    let mut columns = old.into_columns();
    for (at, value) in values {
        let place = places.get(at).and_then(|place| columns.get_mut(*place));
        let column = place.expect("the input has all columns of the table");
        let ty = column.ty();
        *column = if value.ty() == ty { value } else { value.relabel(ty) };
    }
    Ok(Batch::new(columns, rows))
}
