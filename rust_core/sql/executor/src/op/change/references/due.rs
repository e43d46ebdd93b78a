//! Checks deferred foreign keys and unique keys, before commit or at SET CONSTRAINTS.
//!
//! The check reads the transaction's own writes: each remaining row needs its parent, and no row
//! may reference a deleted key. So writes undone by a savepoint need no check, and no separate
//! queue is kept. If the transaction has written too much for its gateway to track, the whole table
//! is checked. So it is if the transaction has added the key or rewritten the parent.
//!
//! Deleted keys are written again unchanged. The current leader thus holds their locks even after a
//! leader change, and retries the statement under them after a concurrent write
//! (`docs/internals/transactions.md`).

use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_catalog::{ForeignKey, Table};
use phantom_ir::bound::{Command, IndexFormulas, Query};
use phantom_types::Datum;

use super::scan::TableScan;
use super::{ChangedRow, Key, ParentCheck, References};
use crate::entries::names_no_row;
use crate::foreign::{ParentKey, foreign_key_of, still_referenced};
use crate::op::change::LockedRows;
use crate::operator::StepContext;
use crate::storage::StoredRow;

/// A pending check, with the OID of a table and the position of its foreign key.
#[derive(PartialEq, Eq)]
pub(super) enum PendingCheck {
    /// Check all writes of the transaction that concern this foreign key.
    Key(u32, usize),
    /// Check a written row of the child table.
    Row(u32, usize, Key),
    /// Check a written key of the parent.
    Parent(u32, usize, Key),
    /// Check the unique keys of all rows that the transaction has written in a table.
    Unique(u32),
    /// Check those of one row.
    UniqueRow(u32, Key),
}

impl References {
    /// Creates an operator that only checks the deferred constraints that a query lists.
    pub fn settling(
        query: &Query,
        (tables, formulas): (&[Arc<Table>], &Arc<[IndexFormulas]>),
        locked: LockedRows,
    ) -> Self {
        let mut all = Self::new(None, query, (tables, formulas), (locked, false));
        let Command::Settle(wanted) = &query.command else { return all };
        all.rechecked.extend(wanted.chunk_by(u32::eq).filter_map(|equal| equal.get(1)));
        for table in tables {
            let (listed, others): (Vec<u32>, Vec<u32>) =
                table.checked_keys().map(|it| it.oid).partition(|oid| wanted.contains(oid));
            all.deferred.extend(others);

            all.due.extend((!listed.is_empty()).then_some(PendingCheck::Unique(table.oid)));

            let keys = table.foreign_keys.iter().enumerate();
            let wanted = keys.filter(|(_, key)| key.branch.is_none() && wanted.contains(&key.oid));
            all.due.extend(wanted.map(|(at, _)| PendingCheck::Key(table.oid, at)));
        }
        all
    }

    fn place(&mut self, table: &Table, foreign_key: usize) -> Result<(Arc<Table>, Arc<ParentKey>)> {
        let key = foreign_key_of(table, foreign_key)?;
        let parent = self.table(key.parent)?;
        self.tables.place(key, &parent).map(|place| (parent, place))
    }

    /// Locks the parents of a row as it was written, because a routine may have given the row another key since. If
    /// one is missing, all of the transaction's rows are checked at the end.
    pub(super) fn check_written_values(
        &mut self,
        changed: &ChangedRow,
        cx: &StepContext<'_>,
    ) -> Result<()> {
        let Some(new) = &changed.new else { return Ok(()) };
        let table = self.table(changed.table)?;
        for (at, key) in table.foreign_keys.iter().enumerate() {
            let is_unchanged =
                changed.old.as_deref().is_some_and(|old| key.values(old) == key.values(new));
            if is_unchanged || !key.checks_new_rows() || self.deferred.contains(&key.oid) {
                continue;
            }
            let (parent, place) = self.tables.locate(key, new, cx.eval)?;
            let is_valid = match place.converted_key(new, cx.eval)? {
                Some(under) => self.has_parent(&parent, &place, under, cx)?,
                None => !key.refuses_nulls(new),
            };
            let check = PendingCheck::Key(table.oid, at);
            if !is_valid && !self.due.contains(&check) {
                self.due.push_back(check);
            }
        }
        Ok(())
    }

    pub(super) fn look_back(&mut self, due: PendingCheck, cx: &StepContext<'_>) -> Result<()> {
        match due {
            PendingCheck::Key(of, foreign_key) => self.unfold((of, foreign_key), cx),
            PendingCheck::Row(of, foreign_key, row) => {
                let table = self.table(of)?;
                let key = foreign_key_of(&table, foreign_key)?;
                let ChangedRow { key: row, old, new, .. } = self.net_change(of, row, cx)?;
                if new.is_some_and(|new| old.is_none_or(|old| key.values(&old) != key.values(&new)))
                {
                    self.parent_checks.push_back(ParentCheck {
                        table: of,
                        foreign_key,
                        row,
                        left: None,
                    });
                }
                Ok(())
            }
            PendingCheck::Unique(of) => self.queue_written_rows(of, cx),
            PendingCheck::UniqueRow(of, row) => {
                let changed = self.net_change(of, row, cx)?;
                self.queue_unique_checks(&changed)
            }
            PendingCheck::Parent(of, foreign_key, key) => self.miss((of, foreign_key), key, cx),
        }
    }

    /// A row before the transaction and now. A deleted row has neither.
    fn net_change(&mut self, table: u32, key: Key, cx: &StepContext<'_>) -> Result<ChangedRow> {
        let rows = self.rows(table)?;
        let new = cx.storage.get(&rows.table, &key)?;
        let old = if new.is_some() { cx.storage.before(&rows.table, &key)? } else { None };
        let values = |row: Option<StoredRow>| row.map(|it| rows.values(&it.bytes)).transpose();
        let bytes: usize = old.iter().chain(&new).map(|it| it.bytes.len()).sum();
        let changed = ChangedRow { table, key, old: values(old)?, new: values(new)?, moved: None };
        self.batch_bytes += bytes;
        Ok(changed)
    }

    /// Queues a check for each write of the transaction that concerns a foreign key.
    fn unfold(&mut self, (of, foreign_key): (u32, usize), cx: &StepContext<'_>) -> Result<()> {
        let table = self.table(of)?;
        let key = foreign_key_of(&table, foreign_key)?;
        let mut parents = Vec::new();
        for (at, _) in table.foreign_keys.iter().enumerate().filter(|(_, it)| it.oid == key.oid) {
            let (_, place) = self.place(&table, at)?;
            parents.push(cx.storage.written(&place.relation).map(|keys| (at, keys)));
        }
        let parents: Option<Vec<_>> = parents.into_iter().collect();
        let parents = parents.filter(|_| key.is_not_valid || !self.rechecked.contains(&key.oid));
        let (Some(rows), Some(parents)) = (cx.storage.written(&table), parents) else {
            if key.is_not_valid {
                // A full scan could not tell new violations from old ones.
                let what = format!(
                    "deferring \"{}\", which is NOT VALID, in so large a transaction",
                    key.name
                );
                return Err(Error::unsupported(what));
            }
            phantom_base::mark!("all_rows_are_looked_at_before_a_commit");
            let source = cx.storage.scan(&table, None, None)?;
            self.all = Some(TableScan::new(of, Some(foreign_key), source));
            return Ok(());
        };
        self.queued_bytes += rows
            .iter()
            .chain(parents.iter().flat_map(|(_, keys)| keys))
            .map(|key| super::WRITE_BYTES + key.len())
            .sum::<usize>();
        self.due.extend(rows.into_iter().map(|row| PendingCheck::Row(of, foreign_key, row.into())));
        for (at, keys) in parents {
            self.due.extend(keys.into_iter().map(|key| PendingCheck::Parent(of, at, key.into())));
        }
        Ok(())
    }

    /// If a parent key was deleted, queues a search for the rows that reference it.
    fn miss(&mut self, (of, at): (u32, usize), key: Key, cx: &StepContext<'_>) -> Result<()> {
        let table = self.table(of)?;
        let (parent, place) = self.place(&table, at)?;
        if cx.storage.get(&place.relation, &key)?.is_some() {
            return Ok(());
        }
        // If the transaction itself created the key, only its own rows can reference it, and those
        // are checked anyway.
        let Some(before) = cx.storage.before(&place.relation, &key)? else {
            let ForeignKey { oid, name, .. } = foreign_key_of(&table, at)?;
            if self.rechecked.contains(oid) {
                return Err(Error::unsupported(format!(
                    "deferring \"{name}\", which is NOT VALID, after a change of its tables"
                )));
            }
            return Ok(());
        };
        let row = if place.index.is_some() {
            let row = cx.storage.before(&parent, &before.bytes)?;
            row.ok_or_else(|| names_no_row(&parent))?
        } else {
            before
        };
        let old = Some(self.rows(parent.oid)?.values(&row.bytes)?);
        self.written_bytes += key.len();
        self.batch_bytes += row.bytes.len();
        self.gone.insert((place.relation.oid, Arc::clone(&key)), Arc::clone(&place.relation));
        let changed = Arc::new(ChangedRow { table: parent.oid, key, old, new: None, moved: None });
        self.searches.push_back((changed, of, at));
        Ok(())
    }

    /// Checks the next row of a full scan. The parents of the transaction's own rows are also
    /// locked.
    pub(super) fn check_next_row(&mut self, cx: &StepContext<'_>) -> Result<()> {
        let Some(mut all) = self.all.take() else { return Ok(()) };
        self.prefetch_scanned(&mut all, cx)?;
        let Some((row_key, row)) = all.next()? else { return Ok(()) };
        let of = all.table;
        self.batch_bytes += row.bytes.len();
        let Some(foreign_key) = all.foreign_key else {
            if cx.storage.is_own(row.version) {
                let new = Some(self.rows(of)?.values(&row.bytes)?);
                self.queue_unique_checks(&ChangedRow {
                    table: of,
                    key: row_key,
                    old: None,
                    new,
                    moved: None,
                })?;
            }
            self.all = Some(all);
            return Ok(());
        };

        // The transaction's own rows get the ordinary check for a parent.
        if cx.storage.is_own(row.version) {
            let has_later_writes = cx.storage.since_view().is_some_and(|it| it.current.is_some());
            let is_current = !has_later_writes && !self.rows(of)?.has_changed(&row_key);
            let parent_check = ParentCheck { table: of, foreign_key, row: row_key, left: None };
            if is_current {
                self.check_row(&parent_check, &row.bytes, cx)?;
            } else {
                self.check(&parent_check, cx)?;
            }
        } else {
            let table = self.table(of)?;
            let key = foreign_key_of(&table, foreign_key)?;
            let values = self.rows(of)?.values(&row.bytes)?;
            let (_, place) = self.tables.locate(key, &values, cx.eval)?;
            if let Some(under) = place.converted_key(&values, cx.eval)?
                && cx.storage.get(&place.relation, &under)?.is_none()
            {
                // An older row has lost its parent. Rebuild the parent's key for the error.
                let parent = self.table(key.parent)?;
                let mut left = vec![Datum::Null; parent.columns.len()];
                for (column, of) in key.columns.iter().zip(&key.parent_columns) {
                    let value = values
                        .get(usize::from(*column) - 1)
                        .expect("the column is in the referencing table");
                    *left
                        .get_mut(usize::from(*of) - 1)
                        .expect("the column is in the referenced table") = value.clone();
                }
                return Err(still_referenced(&parent, &left, key, &table, &cx.eval.format));
            }
        }

        self.all = Some(all);
        Ok(())
    }
}
