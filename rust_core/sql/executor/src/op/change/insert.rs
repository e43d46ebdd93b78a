//! INSERT, from a list of expressions or from a query.
//!
//! Each row's primary key and unique entries are checked against the statement's earlier rows and
//! the snapshot. A conflict raises 23505, skips the row (ON CONFLICT DO NOTHING), or updates the
//! existing row (DO UPDATE), at most once per row.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, Timestamp};
use phantom_catalog::{Table, layout_of};
use phantom_ir::bound::{Checked, Command, Expr, LockStrength, Query, WaitPolicy};
use phantom_ir::key_table::KeyTable;
use phantom_ir::program::{Program, narrow};
use phantom_types::codec::row::RowLayout;
use phantom_types::{BATCH_ROWS, Batch, Datum};

use super::references::ExclusionArbiters;
use crate::check::{as_error_of_upsert, check_row, generate};
use crate::entries::{Entry, EntryWrites, Holder, Indexes, dangling_entry};
use crate::errors::{changed_by_routine, changed_twice, duplicate_key};
use crate::events::event;
use crate::keys::{key_of, updated_key};
use crate::memory::Reservation;
use crate::op::derived::values;
use crate::op::{LoadedRows, SubqueryValues};
use crate::operator::{IdleWriter, Operator, Progress, RowState, StepContext, TableKey, Writer};
use crate::statement_writes::EarlierWrites;
use crate::storage::{LockedRow, RowWrite, Seen, StoredRow};

/// The source of the new rows.
pub(crate) enum NewRows {
    /// The rows listed in the INSERT.
    Written {
        query: Arc<Query>,
        parameters: Arc<[Datum]>,
        /// How many have been inserted.
        next: usize,
    },
    /// A value for each column of the table, over the rows of a query.
    Found { input: Box<dyn Operator>, row: Vec<Program> },
    /// The rows of a chunk of a bulk load.
    Loaded(LoadedRows),
}

/// The action for a row whose key already exists.
pub(crate) enum ConflictAction {
    /// Raise an error.
    Refuse,
    /// DO NOTHING.
    Skip,
    /// DO UPDATE: assigns to 0-based columns of the existing row if the conditions hold. The
    /// programs read the existing row, then the excluded row, then the columns that `subqueries`
    /// appends.
    Update {
        assignments: Vec<(usize, Program)>,
        filter: Vec<Program>,
        subqueries: Option<SubqueryValues>,
    },
}

/// The configuration of an `InsertRows`.
pub(crate) struct InsertParts {
    pub table: Arc<Table>,
    pub indexes: Indexes,
    pub rows: NewRows,
    pub on_conflict: ConflictAction,
    /// The conflict target: index OIDs, with 0 for the primary key; empty means any. Other
    /// conflicts are errors.
    pub arbiters: Vec<u32>,
    /// Row ids for a table without a primary key: one per listed row, or one shared by all rows of
    /// a query.
    pub hidden_keys: Vec<[u8; 12]>,
    /// The CHECK constraints.
    pub checks: Vec<Checked>,
    /// The statement's parameters, which the checks of policies may read.
    pub parameters: Arc<[Datum]>,
    pub generated: Vec<(u16, Expr)>,
    pub earlier: EarlierWrites,
    pub locked: super::LockedRows,
    /// Whether changed rows are reported to the session.
    pub is_watched: bool,
    /// Whether later executions may reuse these parts.
    pub is_kept: bool,
    /// RETURNING, over all columns of the table in order.
    pub returning: Vec<Program>,
    /// Whether `IS_UPDATED` follows those columns.
    pub marks_updates: bool,
}

/// The operator of INSERT.
pub(crate) struct InsertRows {
    parts: InsertParts,
    layout: RowLayout,
    /// The number of rows received so far.
    rows: usize,
    keys: KeyTable,
    /// The keys from which DO UPDATE has moved rows.
    vacated: KeyTable,
    writes: Vec<RowWrite>,
    /// The old keys of rows that DO UPDATE has moved to another shard, by their new ones.
    came_from: Map<TableKey, Arc<[u8]>>,
    /// Rows of the query that are not inserted yet, and the position of the next.
    pending_rows: Option<(Batch, usize)>,
    /// The row whose DO UPDATE waits for its subqueries.
    conflict: Option<Conflict>,
    entries: EntryWrites,
    exclusions: Option<ExclusionArbiters>,
    written_bytes: usize,
    /// How many written rows were taken before the end.
    taken_rows: u64,
    reservation: Reservation,
    entries_reservation: Reservation,
}

/// A stored row that DO UPDATE is about to change.
struct Conflict {
    key: Vec<u8>,
    version: Timestamp,
    old: Vec<Datum>,
}

/// A conflict: the position of the index, or `None` for the primary key, and the row that holds the
/// key.
type KeyConflict = (Option<usize>, Holder);

impl InsertRows {
    /// Creates the operator.
    pub fn new(parts: InsertParts) -> Self {
        Self {
            layout: layout_of(&parts.table),
            entries: EntryWrites::after(parts.earlier.clone(), parts.indexes.clone()),
            exclusions: match parts.on_conflict {
                ConflictAction::Skip => {
                    ExclusionArbiters::of(&parts.table, &parts.indexes, &parts.arbiters)
                }
                _ => None,
            },
            parts,
            rows: 0,
            keys: KeyTable::default(),
            vacated: KeyTable::default(),
            writes: Vec::new(),
            came_from: Map::new(),
            pending_rows: None,
            conflict: None,
            written_bytes: 0,
            taken_rows: 0,
            reservation: Reservation::new("Insert"),
            entries_reservation: Reservation::new("Index maintenance"),
        }
    }

    /// Adds a row to the writes. Returns the resulting row, unless nothing changed.
    fn insert(
        &mut self,
        mut values: Vec<Datum>,
        cx: &mut StepContext<'_>,
    ) -> Result<Option<Vec<Datum>>> {
        // Complete and validate the row, and compute its keys.
        let table = self.parts.table.clone();
        generate(&self.parts.generated, &mut values, cx.eval)?;
        check_row(&table, (&self.parts.checks, &self.parts.parameters), &values, cx.eval)?;
        let key = self.key(&values)?;
        self.rows += 1;
        let entries = self.entries.indexes.entries(&values, &key, cx.eval)?;

        // ON CONFLICT handles only a conflict on an arbiter.
        let find_conflict = self.find_conflict(&key, &entries, cx)?;
        let arbiter_conflict = find_conflict.iter().find(|(at, _)| self.is_arbiter(*at));
        match (arbiter_conflict, &self.parts.on_conflict) {
            (Some((index, Holder::Stored(holder))), ConflictAction::Skip) => {
                self.visible_row(holder, cx)?;
                self.await_removal(
                    &key,
                    entries.iter().find(|candidate| Some(candidate.index) == *index),
                    cx,
                );
                return Ok(None);
            }
            (Some(_), ConflictAction::Skip) => return Ok(None),
            (Some((_, holder)), ConflictAction::Update { .. }) => {
                return self.begin_update(&values, holder, cx);
            }
            _ => {}
        }

        if self.is_excluded(&key, &values, cx)? {
            return Ok(None);
        }

        // Any other conflict is a unique violation.
        if let Some((at, _)) = find_conflict.first() {
            return Err(match at {
                None => duplicate_key(&table, &values, &cx.eval.format),
                Some(at) => self.entries.indexes.get(*at).duplicate(&table, &values, cx.eval),
            });
        }

        if let Some(exclusions) = &mut self.exclusions {
            exclusions.add(&key, &values, &entries)?;
        }
        for entry in entries {
            self.entries.put_entry(entry, key.as_slice().into());
        }
        self.parts.earlier.note_change(&table, None, Some((&values, &key)));
        self.write(key, &values, Seen::Nothing, cx)?;
        self.report(None, &values, cx)?;
        values.extend(self.parts.marks_updates.then_some(Datum::Bool(false)));
        Ok(Some(values))
    }

    /// Whether DO NOTHING skips a row because of an EXCLUDE constraint.
    fn is_excluded(&mut self, key: &[u8], row: &[Datum], cx: &StepContext<'_>) -> Result<bool> {
        let Some(exclusions) = &mut self.exclusions else { return Ok(false) };
        let holder = exclusions.holder(key, row, &self.parts.earlier, cx)?;
        if let Some((Holder::Stored(holder), entry)) = &holder {
            self.visible_row(holder, cx)?;
            self.await_removal(holder, Some(entry), cx);
        }
        Ok(holder.is_some())
    }

    /// Makes DO NOTHING wait for a transaction that is removing the conflicting entry, or else the row under `key`.
    fn await_removal(&self, key: &[u8], entry: Option<&Entry>, cx: &StepContext<'_>) {
        let (table, key) = entry.map_or((&self.parts.table, key), |conflicting| {
            (&self.entries.indexes.get(conflicting.index).relation, &conflicting.key)
        });
        if cx.storage.may_be_removed(table, key) {
            self.parts.locked.note(LockedRow {
                table: Arc::clone(table),
                key: key.into(),
                version: None,
                strength: LockStrength::KeyShare,
                taken: WaitPolicy::Pass,
            });
        }
    }

    /// Finds a row that conflicts with a new one, in the primary key or in a unique index.
    fn find_conflict(
        &self,
        key: &[u8],
        entries: &[Entry],
        cx: &StepContext<'_>,
    ) -> Result<Vec<KeyConflict>> {
        if self.vacated.find(key).is_some() {
            return Err(Error::unsupported(
                "reusing a key that DO UPDATE has changed in the same statement",
            ));
        }
        let mut conflicts = Vec::new();
        let earlier = self.parts.earlier.has_row(&self.parts.table, key);
        if self.keys.find(key).is_some() || earlier == Some(true) {
            conflicts.push((None, Holder::Own));
        } else if earlier.is_none() && cx.newest().get(&self.parts.table, key)?.is_some() {
            conflicts.push((None, Holder::Stored(key.to_vec())));
        }
        for entry in entries {
            let holder = self.entries.holder(entry, cx.newest())?;
            conflicts.extend(holder.map(|holder| (Some(entry.index), holder)));
        }
        Ok(conflicts)
    }

    /// Whether ON CONFLICT covers an index; `None` is the primary key.
    fn is_arbiter(&self, at: Option<usize>) -> bool {
        let oid = at.map_or(0, |at| self.entries.indexes.get(at).index.oid);
        self.parts.arbiters.is_empty() || self.parts.arbiters.contains(&oid)
    }

    fn key(&self, values: &[Datum]) -> Result<Vec<u8>> {
        if !self.parts.table.primary_key.is_empty() {
            return key_of(&self.parts.table, values);
        }
        let missing = || Error::internal("a table without a key needs a hidden key for each row");
        let id = match &self.parts.rows {
            NewRows::Written { .. } => {
                self.parts.hidden_keys.get(self.rows).ok_or_else(missing)?.to_vec()
            }
            // The rows of a query or a chunk share one id, followed by the row's number.
            NewRows::Found { .. } | NewRows::Loaded(_) => {
                let mut key = self.parts.hidden_keys.first().ok_or_else(missing)?.to_vec();
                let number = u32::try_from(self.rows).expect("the memory limit bounds the count");
                key.extend(number.to_be_bytes());
                key
            }
        };
        Ok(self.parts.table.row_id_key(id, values))
    }

    fn write(
        &mut self,
        key: Vec<u8>,
        values: &[Datum],
        seen: Seen,
        cx: &mut StepContext<'_>,
    ) -> Result<()> {
        let mut row = Vec::new();
        self.layout.encode(values, &mut row)?;
        let exclusion_bytes = self.exclusions.as_ref().map_or(0, ExclusionArbiters::size_bytes);
        cx.memory
            .resize(&mut self.entries_reservation, self.entries.size_bytes() + exclusion_bytes)?;
        self.written_bytes += RowWrite::OWN_BYTES + key.len() + row.len();
        self.keys.insert(&key);
        let writes = (self.writes.len() + 1) * 2 * size_of::<RowWrite>() + self.written_bytes;
        cx.memory.resize(&mut self.reservation, writes + self.keys.size_bytes())?;
        let table = self.parts.table.clone();
        self.writes.push(RowWrite { table, key, row: Some(row), seen });

        if self.parts.earlier.is_eager {
            for write in self.take_writes() {
                self.parts.earlier.add(write);
            }
            self.entries.hand_over();
            // A routine or another writer may free or take these keys, so later rows must look them up.
            self.keys = KeyTable::default();
            self.vacated = KeyTable::default();
        }
        Ok(())
    }

    /// The row that is to be changed instead of inserting one.
    fn row_to_update(&self, holder: &Holder, cx: &StepContext<'_>) -> Result<(Vec<u8>, StoredRow)> {
        let Holder::Stored(key) = holder else { return Err(changed_twice()) };
        if self.keys.find(key).is_some() || self.parts.earlier.has_changed(&self.parts.table, key) {
            return Err(changed_twice());
        }
        let row = self.visible_row(key, cx)?;
        match cx.row_state(&self.parts.table, key, row.version)? {
            RowState::Unchanged(_) => Ok((key.clone(), row)),
            RowState::ChangedByStatement | RowState::ChangedByRoutine => Err(changed_twice()),
        }
    }

    /// Reads a conflicting row. Fails unless the transaction's snapshot has its newest version.
    fn visible_row(&self, key: &[u8], cx: &StepContext<'_>) -> Result<StoredRow> {
        let stored = cx.newest().get(&self.parts.table, key)?;
        let stored = stored.ok_or_else(|| dangling_entry(&self.parts.table))?;
        cx.check_seen(&self.parts.table, key, stored.version)?;
        Ok(stored)
    }

    /// Starts DO UPDATE on a conflicting row. Returns the new row, unless it is unchanged or waits
    /// for subqueries.
    fn begin_update(
        &mut self,
        excluded: &[Datum],
        holder: &Holder,
        cx: &mut StepContext<'_>,
    ) -> Result<Option<Vec<Datum>>> {
        let (key, stored) = self.row_to_update(holder, cx)?;
        let old = self.layout.open(&stored.bytes)?.values(self.layout.defaults())?;
        let types = self.layout.types();
        let mut both = Batch::with_types(&[types, types].concat());
        both.push_row(&[old.as_slice(), excluded].concat());
        // A row that is updated is locked by its write, but one that WHERE rejects must be locked too.
        let has_filter = matches!(&self.parts.on_conflict, ConflictAction::Update { filter, subqueries, .. } if !filter.is_empty() || subqueries.is_some());
        if self.parts.earlier.is_incremental || has_filter {
            self.parts.locked.note(LockedRow {
                table: self.parts.table.clone(),
                key: key.as_slice().into(),
                version: Some(stored.version),
                strength: LockStrength::NoKeyUpdate,
                taken: WaitPolicy::Wait,
            });
        }
        let conflict = Conflict { key, version: stored.version, old };
        let ConflictAction::Update { subqueries: Some(subqueries), .. } =
            &mut self.parts.on_conflict
        else {
            return self.update(conflict, &both, cx);
        };
        subqueries.supply(both);
        self.conflict = Some(conflict);
        self.resume_conflict(cx)
    }

    /// Continues a DO UPDATE that waits for its subqueries. Returns the new row, once there is one.
    fn resume_conflict(&mut self, cx: &mut StepContext<'_>) -> Result<Option<Vec<Datum>>> {
        let (ConflictAction::Update { subqueries: Some(subqueries), .. }, Some(_)) =
            (&mut self.parts.on_conflict, &self.conflict)
        else {
            return Ok(None);
        };
        let Some(both) = subqueries.poll(cx)? else { return Ok(None) };
        let mut conflict = self.conflict.take().expect("a conflict is pending");
        if both.rows() == 0 {
            return Ok(None);
        }
        match cx.row_state(&self.parts.table, &conflict.key, conflict.version)? {
            RowState::Unchanged(version) => conflict.version = version,
            RowState::ChangedByStatement | RowState::ChangedByRoutine => {
                return Err(changed_by_routine(false));
            }
        }
        self.update(conflict, &both, cx)
    }

    /// Applies DO UPDATE, given the input row of its expressions.
    fn update(
        &mut self,
        Conflict { key, version, old }: Conflict,
        both: &Batch,
        cx: &mut StepContext<'_>,
    ) -> Result<Option<Vec<Datum>>> {
        // Compute the new row, unless the WHERE clause rejects the update.
        let mut new = old.clone();
        let ConflictAction::Update { assignments, filter, .. } = &mut self.parts.on_conflict else {
            unreachable!("the action is DO UPDATE");
        };
        if narrow(filter, both.columns(), 1, cx.eval)?.is_some_and(|kept| kept.is_empty()) {
            return Ok(None);
        }
        for (column, program) in assignments {
            let value = program.run(both.columns(), both.selection(), cx.eval)?.datum(0);
            *new.get_mut(*column).expect("the column is in the table") = value;
        }

        // Validate the row and its key.
        generate(&self.parts.generated, &mut new, cx.eval)?;
        check_row(&self.parts.table, (&self.parts.checks, &self.parts.parameters), &new, cx.eval)
            .map_err(as_error_of_upsert)?;
        let new_key = updated_key(&self.parts.table, &key, &new)?;
        if new_key != key && !self.find_conflict(&new_key, &[], cx)?.is_empty() {
            return Err(duplicate_key(&self.parts.table, &new, &cx.eval.format));
        }

        // A changed key is written as a delete and an insert.
        self.entries.replace(&self.parts.table, (&old, &key), Some((&new, &new_key)), cx)?;
        self.parts.earlier.note_change(
            &self.parts.table,
            Some((&old, &key)),
            Some((&new, &new_key)),
        );
        let mut seen = Seen::Version(version);
        if new_key != key {
            if !self.parts.table.referenced_by.is_empty() {
                self.came_from.insert(
                    (self.parts.table.oid, new_key.as_slice().into()),
                    key.as_slice().into(),
                );
            }
            self.vacated.insert(&key);
            self.written_bytes += RowWrite::OWN_BYTES + 2 * key.len();
            self.writes.push(RowWrite { table: self.parts.table.clone(), key, row: None, seen });
            seen = Seen::Nothing;
        }

        self.write(new_key, &new, seen, cx)?;
        self.report(Some(&old), &new, cx)?;
        new.extend(self.parts.marks_updates.then_some(Datum::Bool(true)));
        Ok(Some(new))
    }

    fn report(&self, old: Option<&[Datum]>, new: &[Datum], cx: &StepContext<'_>) -> Result<()> {
        if !self.parts.is_watched {
            return Ok(());
        }
        cx.eval.volatile_state.report(event((self.parts.table.oid, &self.layout), old, Some(new))?)
    }

    /// Inserts the next rows, and returns them for RETURNING; `None` at the end.
    fn insert_next(&mut self, cx: &mut StepContext<'_>) -> Result<Option<Batch>> {
        let types = if self.parts.returning.is_empty() { &[] } else { self.layout.types() };
        let mark = self.parts.marks_updates.then_some(phantom_types::TypeId::BOOL);
        let mut returned = Batch::with_types(&[types, mark.as_slice()].concat());
        let metered_bytes = cx.eval.meter.held();
        if let Some(row) = self.resume_conflict(cx)?.filter(|_| !self.parts.returning.is_empty()) {
            returned.push_row(&row);
        }

        // Rows from VALUES are evaluated one at a time.
        if let NewRows::Written { query, parameters, next } = &self.parts.rows {
            let (query, parameters) = (query.clone(), parameters.clone());
            let Command::Insert(insert) = &query.command else {
                return Err(Error::internal("command is not an INSERT"));
            };
            let mut at = *next;
            while at < insert.rows.len()
                && returned.rows() < BATCH_ROWS
                && self.conflict.is_none()
                && cx.take(1) > 0
            {
                let exprs = insert.rows.get(at).expect("the row index is in range");
                let values = values(exprs, &parameters, cx)?;
                // The encoded row has a reservation, so release it from the meter.
                cx.eval.meter.settle(metered_bytes);
                self.insert_returning(values, &mut returned, cx)?;
                at += 1;
            }
            if let NewRows::Written { next, .. } = &mut self.parts.rows {
                *next = at;
            }
            let has_more = at < insert.rows.len() || self.conflict.is_some();
            return Ok((has_more || returned.rows() > 0).then_some(returned));
        }

        // Other rows arrive in batches. A conflict suspends the batch.
        let (new, mut at) = match self.pending_rows.take() {
            Some(rest) => rest,
            None if self.conflict.is_some() || returned.rows() > 0 => return Ok(Some(returned)),
            None => match self.next_query_rows(cx)? {
                Progress::Batch(new) => (new, 0),
                Progress::Yield => return Ok(Some(returned)),
                Progress::Done => return Ok(None),
            },
        };
        while at < new.rows() && self.conflict.is_none() {
            self.insert_returning(new.row(at), &mut returned, cx)?;
            cx.take(1);
            at += 1;
        }
        self.pending_rows = (at < new.rows()).then_some((new, at));
        cx.eval.meter.settle(metered_bytes);
        Ok(Some(returned))
    }

    /// Inserts the next rows of a chunk. A load has neither RETURNING nor ON CONFLICT.
    fn insert_loaded(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        while cx.take(1) > 0 {
            let NewRows::Loaded(rows) = &mut self.parts.rows else {
                unreachable!("the rows come from a load");
            };
            let Some(values) = rows.next_row(cx.eval)? else { return Ok(Progress::Done) };
            self.insert(values, cx)?;
        }
        Ok(Progress::Yield)
    }

    /// The next rows of the query, as rows of the table.
    fn next_query_rows(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        let NewRows::Found { input, row } = &mut self.parts.rows else {
            unreachable!("the rows come from a query");
        };
        let batch = match input.step(cx)? {
            Progress::Batch(batch) => batch,
            other => return Ok(other),
        };
        let mut columns = Vec::with_capacity(row.len());
        for program in row {
            columns.push(program.run(batch.columns(), batch.selection(), cx.eval)?);
        }
        let rows = Batch::new(columns, batch.rows());
        self.entries.indexes.prefetch_conflicts(&self.parts.table, &rows, cx.newest())?;
        Ok(Progress::Batch(rows))
    }

    /// Inserts a row, and adds the resulting row to `returned` if there is a RETURNING.
    fn insert_returning(
        &mut self,
        values: Vec<Datum>,
        returned: &mut Batch,
        cx: &mut StepContext<'_>,
    ) -> Result<()> {
        if let Some(row) = self.insert(values, cx)?
            && !self.parts.returning.is_empty()
        {
            returned.push_row(&row);
        }
        Ok(())
    }
}

impl Operator for InsertRows {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        if let NewRows::Loaded(_) = self.parts.rows {
            return self.insert_loaded(cx);
        }
        let Some(returned) = self.insert_next(cx)? else { return Ok(Progress::Done) };
        if returned.rows() == 0 {
            return Ok(Progress::Yield);
        }
        let mut columns = Vec::with_capacity(self.parts.returning.len());
        for program in &mut self.parts.returning {
            columns.push(program.run(returned.columns(), returned.selection(), cx.eval)?);
        }
        Ok(Progress::Batch(Batch::new(columns, returned.rows())))
    }
}

impl Writer for InsertRows {
    fn written_bytes(&self) -> usize {
        self.written_bytes + self.entries.written_bytes()
    }

    fn take_writes(&mut self) -> Vec<RowWrite> {
        self.written_bytes = 0;
        self.taken_rows += self.writes.iter().filter(|write| write.row.is_some()).count() as u64;
        std::mem::take(&mut self.writes)
    }

    fn finish(&mut self) -> (u64, Vec<RowWrite>) {
        let mut writes = self.take_writes();
        writes.extend(self.entries.finish());
        (self.taken_rows, writes)
    }

    fn into_idle(self: Box<Self>) -> Option<Box<dyn IdleWriter>> {
        if self.parts.is_kept { Some(Box::new(self.parts)) } else { None }
    }

    fn moved(&mut self) -> Map<TableKey, Arc<[u8]>> {
        std::mem::take(&mut self.came_from)
    }
}
