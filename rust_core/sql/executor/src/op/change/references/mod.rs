//! Enforces foreign keys on a statement's writes: referential actions, and parent checks.
//!
//! This starts once the statement's own writes are known. Each changed row is propagated to the
//! referencing tables, recursively. Parents are checked last, so rows of one statement may
//! reference each other in any order. Deferrable keys and EXCLUDE constraints follow (`unique`).
//!
//! Parents are locked against removal. The absence of children cannot be locked, so after a
//! concurrent write the group's leader retries the statement under its locks
//! (`LockedRows::looked_for_children`).

mod actions;
mod columns;
mod due;
mod exclusion;
mod prefetch;
mod scan;
mod unique;
mod written;

use std::collections::VecDeque;

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, Set};
use phantom_catalog::system::numbers::constraint_of;
use phantom_catalog::{ForeignKey, Referential, Table};
use phantom_ir::bound::{Dependent, IndexFormulas, LockStrength, Query, WaitPolicy};
use phantom_types::{Datum, RowEvent};

use super::lock::LockedRows;
use crate::entries::Holder;
use crate::errors::concurrent_update;
use crate::foreign::{
    ForeignKeyChecks, ParentKey, foreign_key_of, is_deferred, missing_parent, mixed_nulls,
};
use crate::memory::Reservation;
use crate::operator::{IdleWriter, Operator, Progress, StepContext, TableKey, Writer};
use crate::parents::ConnectedTables;
use crate::referring::referenced_key;
use crate::statement_writes::ChangedRow;
use crate::storage::{LockedRow, RowSource, RowWrite, Seen};
use columns::{encoded, is_identical};
use due::PendingCheck;
pub(super) use exclusion::ExclusionArbiters;
use prefetch::Announced;
pub(super) use prefetch::announce;
use scan::TableScan;
use unique::UniqueCheck;
use written::TableWrites;

/// The memory overhead of a written row.
const WRITE_BYTES: usize = 256;

type Key = Arc<[u8]>;

/// A pending check that a row has a parent for one foreign key.
struct ParentCheck {
    table: u32,
    foreign_key: usize,
    /// The row's key in storage. Other actions may still move the row.
    row: Key,
    /// If the row has lost its parent: that parent's change.
    lost_parent: Option<Arc<ChangedRow>>,
}

/// A search for the rows that reference a changed row.
struct Search {
    changed: Arc<ChangedRow>,
    child: u32,
    foreign_key: usize,
    /// The encoded values of the foreign key to look for.
    values: Vec<u8>,
    source: Box<dyn RowSource>,
    /// Whether the source yields index entries instead of rows.
    by_index: bool,
    found: Vec<Key>,
    /// Whether this is a deferred check.
    is_due: bool,
}

/// The writer that enforces foreign keys on the writes of another writer.
pub(crate) struct References {
    /// The statement's own writer, until it has finished.
    writer: Option<Box<dyn Writer>>,
    /// The finished writer's configuration, if a later execution may reuse it.
    idle: Option<Box<dyn IdleWriter>>,
    tables: ConnectedTables,
    /// Whether the statement can change a referenced key. Only then are the referencing tables bound.
    affects_children: bool,
    /// The expressions and predicates of their indexes.
    formulas: Arc<[IndexFormulas]>,
    /// The constraints and defaults of the tables that referential actions may change.
    dependents: Map<u32, Dependent>,
    /// The foreign keys and indexes whose checks are deferred to the commit.
    deferred: Set<u32>,
    /// See `Query::watched`.
    watched: Vec<u32>,
    locked: LockedRows,
    count: u64,
    written: Map<u32, TableWrites>,
    /// The statement's own writes. They are examined first, because referential actions may move
    /// them.
    own_writes: VecDeque<TableKey>,
    /// See `Writer::replaced`.
    replaced: Set<TableKey>,
    /// See `Writer::departed`.
    departed: Map<TableKey, Vec<Datum>>,
    /// The rows that the statement itself has made reference a key, which no search of storage finds. By the OID of
    /// the foreign key, and the referenced values.
    new_children: Map<(u32, Vec<u8>), Vec<Key>>,
    /// Whether an action was left to the session.
    has_delegated: bool,
    changed: VecDeque<ChangedRow>,
    /// The pending searches for children: the changed parent, the child table's OID, and the position of its
    /// foreign key.
    searches: VecDeque<(Arc<ChangedRow>, u32, usize)>,
    search: Option<Search>,
    parent_checks: VecDeque<ParentCheck>,
    announced_searches: Announced,
    announced_parents: Announced,
    announced_values: Announced,
    /// The size of the rows that the current batch of deferred checks has decoded.
    batch_bytes: usize,
    unique_checks: VecDeque<UniqueCheck>,
    /// The pending deferred checks.
    due: VecDeque<PendingCheck>,
    /// Whether routines have run since the rows were written.
    is_late: bool,
    /// The keys that those rows have inserted, by the OID of the foreign key, if any row has left its partition.
    arrived: Set<(u32, Vec<u8>)>,
    /// The foreign keys by which older rows may reference parents that the transaction has written.
    rechecked: Set<u32>,
    table_scan: Option<TableScan>,
    /// Deleted parent keys and guards of unique values, by relation OID and key. Deleting them takes their locks.
    deleted_keys: Map<(u32, Key), Arc<Table>>,
    written_bytes: usize,
    /// The size of the queued work.
    queued_bytes: usize,
    reservation: Reservation,
}

/// The referenced keys that moved rows have kept on their arrival, each with the OID of its foreign key.
fn arrived_keys(tables: &ConnectedTables, changes: &[ChangedRow]) -> Set<(u32, Vec<u8>)> {
    let branches = |table| {
        tables.iter().flat_map(|child| &child.foreign_keys).filter(move |key| key.parent == table)
    };
    let keys_of = |table, row: &Vec<Datum>| -> Set<_> {
        branches(table)
            .filter_map(|key| Some((key.oid, encoded(row, &key.parent_columns)?)))
            .collect()
    };

    // A moved row is inserted before the next one is updated.
    let mut found = Set::new();
    for (left, next) in changes.iter().zip(changes.iter().skip(1)) {
        if let (Some(moved), None, Some(inserted)) = (&left.moved, &next.old, &next.new) {
            found.extend(&keys_of(left.table, moved) & &keys_of(next.table, inserted));
        }
    }
    found
}

impl References {
    /// Wraps the writer of a query. If `defers` is set, deferred foreign keys are left to the
    /// commit.
    pub fn new(
        writer: Option<Box<dyn Writer>>,
        query: &Query,
        (tables, formulas): (&[Arc<Table>], &Arc<[IndexFormulas]>),
        (locked, defers): (LockedRows, bool),
    ) -> Self {
        let keys = tables.iter().flat_map(|table| &table.foreign_keys);
        let indexes = tables.iter().flat_map(|table| table.checked_keys());
        let deferred = keys
            .map(|key| (key.oid, key.deferral))
            .chain(indexes.map(|index| (index.oid, index.deferral())))
            .filter(|(oid, deferral)| defers && is_deferred(*oid, *deferral, &query.switched));
        Self {
            writer,
            idle: None,
            affects_children: ForeignKeyChecks::of_statement(query, tables).children
                && !query.ignores_children(),
            tables: ConnectedTables::new(tables),
            formulas: Arc::clone(formulas),
            dependents: query
                .dependents
                .iter()
                .map(|dependent| (dependent.table, dependent.clone()))
                .collect(),
            deferred: deferred.map(|(oid, _)| oid).collect(),
            watched: query.watched.clone(),
            locked,
            count: 0,
            written: Map::new(),
            own_writes: VecDeque::new(),
            replaced: Set::new(),
            departed: Map::new(),
            new_children: Map::new(),
            has_delegated: false,
            changed: VecDeque::new(),
            searches: VecDeque::new(),
            search: None,
            parent_checks: VecDeque::new(),
            announced_searches: Announced::default(),
            announced_parents: Announced::default(),
            announced_values: Announced::default(),
            batch_bytes: 0,
            unique_checks: VecDeque::new(),
            due: VecDeque::new(),
            is_late: false,
            arrived: Set::new(),
            rechecked: Set::new(),
            table_scan: None,
            deleted_keys: Map::new(),
            written_bytes: 0,
            queued_bytes: 0,
            reservation: Reservation::new("Foreign keys"),
        }
    }

    /// Makes the operator enforce foreign keys on changed rows that are in storage already.
    pub fn after(mut self, changes: &[ChangedRow]) -> Self {
        self.queued_bytes = changes.iter().map(ChangedRow::size_bytes).sum();
        self.changed.extend(changes.iter().cloned());
        self.is_late = true;
        if changes.iter().any(|changed| changed.moved.is_some()) {
            self.arrived = arrived_keys(&self.tables, changes);
        }
        self
    }

    fn table(&self, oid: u32) -> Result<Arc<Table>> {
        self.tables.get(oid)
    }

    fn rows(&mut self, oid: u32) -> Result<&mut TableWrites> {
        let table = self.table(oid)?;
        Ok(self.written.entry(oid).or_insert_with(|| TableWrites::of(table, &self.formulas)))
    }

    /// The encoded values that a row references, in the order of the foreign key; `None` with a NULL among them.
    fn referenced(
        &self,
        row: &[Datum],
        key: &ForeignKey,
        cx: &StepContext<'_>,
    ) -> Result<Option<Vec<u8>>> {
        let parent = self.table(key.parent)?;
        let types = key.parent_columns.iter().filter_map(|attnum| Some(parent.column(*attnum)?.ty));
        referenced_key(row, key.columns.iter().copied().zip(types), &[], cx.eval)
    }

    /// Takes over the writes of the statement's own writer.
    fn begin(&mut self, mut writer: Box<dyn Writer>) -> Result<()> {
        let (count, row_writes) = writer.finish();
        let moved = writer.moved();
        self.count = count;
        self.written_bytes = writer.written_bytes();
        self.replaced = writer.replaced();
        self.departed = writer.departed();
        self.idle = writer.into_idle();
        let indexes = self
            .tables
            .iter()
            .flat_map(|owner| owner.indexes.iter().map(|index| (index.oid, owner.oid)));
        let table_of_index: Map<u32, u32> = indexes.collect();
        for write in row_writes {
            if let Some(table) = table_of_index.get(&write.table.oid) {
                self.rows(*table)?.entries.adopt(write)?;
            } else {
                self.rows(write.table.oid)?
                    .by_key
                    .insert(write.key.into(), (write.row, write.seen));
            }
        }
        for ((table, to), from) in moved {
            let rows = self.rows(table)?;
            rows.now_at.insert(Arc::clone(&from), Arc::clone(&to));
            rows.came_from.insert(to, from);
        }
        for (table, rows) in &self.written {
            self.own_writes.extend(rows.by_key.keys().map(|key| (*table, Arc::clone(key))));
        }
        Ok(())
    }

    /// Reads the old and new values of one of the statement's own writes, and queues its checks.
    fn examine_own_write(&mut self, written_key: TableKey, cx: &StepContext<'_>) -> Result<()> {
        let moved = self.departed.remove(&written_key);
        let is_replaced = moved.is_some() || self.replaced.contains(&written_key);
        let (target, key) = written_key;
        let rows = self.rows(target)?;
        let (from, has_left) = (rows.came_from.get(&key), rows.now_at.contains_key(&key));
        let Some((row, seen)) = rows.by_key.get(&key) else { return Ok(()) };
        if row.is_none() && has_left {
            return Ok(()); // A moved row is checked under its new key.
        }

        // The old values are stored under the key that the row had before the statement.
        let new = row.as_deref().map(|row| rows.values(row)).transpose()?;
        let before = match (from, seen) {
            (Some(from), _) => Some(from),
            (None, Seen::Version(_)) if !has_left && !is_replaced => Some(&key),
            _ => None,
        };
        let stored = |key: Option<&Key>| {
            let row = key.map(|key| cx.current().get(&rows.table, key)).transpose()?.flatten();
            row.map(|row| rows.values(&row.bytes)).transpose()
        };
        let old = stored(before)?;
        let deleted = stored((is_replaced && !has_left).then_some(&key))?;
        if has_left && from.is_none() {
            rows.assign_unused_stored_key(&key);
        }

        // A stored row that this one replaces is checked as a delete.
        if deleted.is_some() {
            let key = Arc::clone(&key);
            self.queue_checks(ChangedRow { table: target, key, old: deleted, new: None, moved })?;
        }
        let changed = ChangedRow { table: target, key, old, new, moved: None };
        self.note_new_child(&changed, cx)?;
        self.queue_checks(changed)
    }

    /// Lets searches find a row under the keys that the statement has made it reference.
    fn note_new_child(&mut self, changed: &ChangedRow, cx: &StepContext<'_>) -> Result<()> {
        let Some(new) = changed.new.as_ref().filter(|_| self.affects_children) else {
            return Ok(());
        };
        let table = self.table(changed.table)?;
        for key in table.declared_keys() {
            if changed.old.as_ref().is_none_or(|old| key.values(old) != key.values(new))
                && let Some(values) = self.referenced(new, key, cx)?
            {
                let row = self.rows(table.oid)?.stored_key(&changed.key);
                self.queued_bytes += values.len() + row.len();
                self.new_children.entry((key.oid, values)).or_default().push(row);
            }
        }
        Ok(())
    }

    /// Queues the parent checks and the searches for children that a change requires.
    fn queue_checks(&mut self, changed: ChangedRow) -> Result<()> {
        let table = self.table(changed.table)?;
        let row = self.rows(changed.table)?.stored_key(&changed.key);
        self.queue_unique_checks(&changed)?;

        // As a child, the row needs a parent for each foreign key whose values changed.
        if let Some(new) = &changed.new {
            for (at, foreign_key) in table.foreign_keys.iter().enumerate() {
                if !foreign_key.checks_new_rows() || self.deferred.contains(&foreign_key.oid) {
                    continue;
                }
                let values = |row| foreign_key.values(row);
                if changed.old.as_deref().map(values) != Some(values(new)) {
                    let row = Arc::clone(&row);
                    let check =
                        ParentCheck { table: table.oid, foreign_key: at, row, lost_parent: None };
                    self.parent_checks.push_back(check);
                }
            }
        }

        // As a parent, it needs a search for the children of each key that it gave up.
        let Some(old) = changed.old.as_ref().filter(|_| self.affects_children) else {
            return Ok(());
        };
        let mut searches = Vec::new();
        for child in &table.referenced_by {
            for (at, foreign_key) in self.table(*child)?.foreign_keys.iter().enumerate() {
                if foreign_key.parent != table.oid || foreign_key.disabled.parent {
                    continue;
                }
                let new = changed.new_for(foreign_key);
                let action = foreign_key.action(new.is_none());
                if action == Referential::NoAction && self.deferred.contains(&foreign_key.oid) {
                    continue;
                }
                let values = |row: &Vec<Datum>| encoded(row, &foreign_key.parent_columns);
                let old_values = values(old);
                if action == Referential::Cascade
                    && self.is_late
                    && changed.new.is_none()
                    && new.and_then(values).is_some_and(|referenced| {
                        !self.arrived.contains(&(foreign_key.oid, referenced))
                    })
                {
                    return Err(Error::unsupported(
                        "cascading from a moved row whose key a BEFORE INSERT trigger changes",
                    ));
                }
                // CASCADE also propagates an equal key with another representation, such as 1.0 and
                // 1.00.
                let is_rewritten = |new: &Vec<Datum>| {
                    action == Referential::Cascade
                        && !is_identical(old, new, &foreign_key.parent_columns)
                };
                if old_values.is_some()
                    && (new.and_then(values) != old_values || new.is_some_and(is_rewritten))
                {
                    searches.push((*child, at));
                }
            }
        }

        // Queue the searches, and count their memory.
        self.queued_bytes +=
            if searches.is_empty() { 0 } else { changed.size_bytes() + WRITE_BYTES };
        let changed = Arc::new(changed);
        self.searches.extend(
            searches.into_iter().map(|(child_oid, at)| (Arc::clone(&changed), child_oid, at)),
        );
        Ok(())
    }

    /// Checks that a row has a parent after all changes, and locks that parent.
    fn check(&mut self, parent_check: &ParentCheck, cx: &StepContext<'_>) -> Result<()> {
        let rows = self.rows(parent_check.table)?;
        let key = rows.current_key(&parent_check.row);
        let bytes = match rows.by_key.get(&key) {
            Some((row, _)) => row.clone(),
            None => cx.newest().get(&rows.table, &key)?.map(|stored| stored.bytes),
        };
        bytes.map_or(Ok(()), |bytes| self.check_row(parent_check, &bytes, cx))
    }

    /// Like `check`, given the row after all changes.
    fn check_row(
        &mut self,
        parent_check: &ParentCheck,
        bytes: &[u8],
        cx: &StepContext<'_>,
    ) -> Result<()> {
        let rows = self.rows(parent_check.table)?;
        let table = Arc::clone(&rows.table);
        let foreign_key = foreign_key_of(&table, parent_check.foreign_key)?;
        let row = rows.values(bytes)?;
        let declared = table.declared_key(foreign_key);
        let (parent, lookup) = self.tables.locate(declared, &row, cx.eval)?;
        let Some(key) = lookup.converted_key(&row, cx.eval)? else {
            let is_mixed = foreign_key.refuses_nulls(&row);
            return if is_mixed { Err(mixed_nulls(&table, declared)) } else { Ok(()) };
        };
        if self.has_parent(&parent, &lookup, key, cx)? {
            return Ok(());
        }

        // The session's actions may still change the row, so it checks the key after them.
        if self.has_delegated && self.watched.contains(&constraint_of(declared.oid)) {
            return cx.eval.volatile_state.report(RowEvent {
                table: constraint_of(declared.oid),
                old: None,
                new: None,
            });
        }
        Err(match &parent_check.lost_parent {
            // The row may since have been changed to reference a key that never existed.
            Some(left)
                if left.old.as_ref().and_then(|old| encoded(old, &foreign_key.parent_columns))
                    == self.referenced(&row, foreign_key, cx)? =>
            {
                self.tables.still_referenced(left, &table, foreign_key, cx.eval)?
            }
            _ => missing_parent(
                &table,
                declared,
                &*self.table(declared.parent)?,
                &row,
                &cx.eval.format,
            ),
        })
    }

    fn has_parent(
        &mut self,
        parent: &Arc<Table>,
        lookup: &ParentKey,
        key: Vec<u8>,
        cx: &StepContext<'_>,
    ) -> Result<bool> {
        let rows = self.rows(parent.oid)?;
        let is_stored = match lookup.index {
            None => match rows.by_key.get(key.as_slice()) {
                Some((row, _)) => return Ok(row.is_some()),
                None => cx.parents().get(parent, &key)?.is_some(),
            },
            Some(at) => {
                let entry =
                    crate::entries::Entry { index: at, key: key.clone(), is_contended: true };
                match rows.entries.holder(&entry, cx.parents())? {
                    Some(Holder::Own) => return Ok(true),
                    Some(Holder::Stored(_)) => true,
                    // An index that is newer than the snapshot has no entries in it.
                    None if !cx.parents().is_as_new_as(parent)?
                        && rows.entries.holder(&entry, cx.newest())?.is_some() =>
                    {
                        return Err(concurrent_update());
                    }
                    None => false,
                }
            }
        };
        if is_stored {
            self.locked.note(LockedRow {
                table: Arc::clone(&lookup.relation),
                key: key.into(),
                version: None,
                strength: LockStrength::KeyShare,
                taken: WaitPolicy::Wait,
            });
        }
        Ok(is_stored)
    }

    /// Does the next piece of work, and returns whether there was any.
    fn work(&mut self, cx: &StepContext<'_>) -> Result<bool> {
        if let Some(key) = self.own_writes.pop_front() {
            self.examine_own_write(key, cx)?;
        } else if self.search.is_some() {
            if !self.continue_search(cx)? {
                let mut search = self.search.take().expect("a search is active");
                for key in std::mem::take(&mut search.found) {
                    self.apply_action(&search, key, cx)?;
                }
            }
        } else if let Some(changed) = self.changed.pop_front() {
            if self.is_late {
                self.check_written_values(&changed, cx)?;
            }
            self.queue_checks(changed)?;
        } else if let Some(search) = self.searches.pop_front() {
            self.prefetch_children(cx)?;
            self.begin_search(search, cx)?;
        } else if let Some(parent_check) = self.parent_checks.pop_front() {
            self.prefetch_parents(cx)?;
            self.check(&parent_check, cx)?;
        } else if let Some(unique_check) = self.unique_checks.pop_front() {
            self.prefetch_duplicates(cx)?;
            self.check_unique(&unique_check, cx)?;
        } else if self.table_scan.is_some() {
            self.check_next_rows(cx)?;
        } else if let Some(due) = self.due.pop_front() {
            self.expand_due(due, cx)?;
        } else {
            return Ok(false);
        }
        Ok(true)
    }
}

impl Operator for References {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        if let Some(mut writer) = self.writer.take() {
            match writer.step(cx)? {
                Progress::Done => self.begin(writer)?,
                other => {
                    self.writer = Some(writer);
                    return Ok(other);
                }
            }
        }
        let metered_bytes = cx.eval.meter.held();
        loop {
            cx.eval.meter.settle(metered_bytes);
            if cx.take(1) == 0 {
                return Ok(Progress::Yield);
            }
            if !self.work(cx)? {
                return Ok(Progress::Done);
            }
            let rows: usize = self.written.values().map(|rows| rows.by_key.len()).sum();
            cx.memory.resize(
                &mut self.reservation,
                self.written_bytes + self.queued_bytes + rows * WRITE_BYTES,
            )?;
        }
    }
}

impl Writer for References {
    fn written_bytes(&self) -> usize {
        self.writer.as_ref().map_or(self.written_bytes, |writer| writer.written_bytes())
    }

    /// Referential actions may still change any row, so no write is final yet.
    fn take_writes(&mut self) -> Vec<RowWrite> {
        Vec::new()
    }

    fn finish(&mut self) -> (u64, Vec<RowWrite>) {
        let mut writes = Vec::new();
        for (_, mut written) in std::mem::take(&mut self.written) {
            let table = &written.table;
            writes.extend(written.by_key.into_iter().map(|(key, (row, seen))| RowWrite {
                table: Arc::clone(table),
                key: key.to_vec(),
                row,
                seen,
            }));
            writes.extend(written.entries.finish());
        }
        writes.extend(std::mem::take(&mut self.deleted_keys).into_iter().map(
            |((_, key), table)| RowWrite {
                table,
                key: key.to_vec(),
                row: None,
                seen: Seen::Nothing,
            },
        ));
        (self.count, writes)
    }

    fn into_idle(self: Box<Self>) -> Option<Box<dyn IdleWriter>> {
        self.idle
    }
}
