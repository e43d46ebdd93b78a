//! Checks deferred foreign keys and unique keys, before commit or at SET CONSTRAINTS.
//!
//! The check reads the transaction's own writes: each remaining row needs its parent, and no row
//! may reference a deleted key. So writes undone by a savepoint need no check, and no separate
//! queue is kept. If the transaction has written too much for its gateway to track, the whole table is
//! checked. The same happens if the transaction has added the foreign key or rewritten the parent.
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
use crate::entries::dangling_entry;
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
        // The query lists a foreign key twice if it must be rechecked.
        all.rechecked.extend(wanted.chunk_by(u32::eq).filter_map(|equal| equal.get(1)));
        for table in tables {
            let (listed, others): (Vec<u32>, Vec<u32>) =
                table.checked_keys().map(|index| index.oid).partition(|oid| wanted.contains(oid));
            all.deferred.extend(others);

            all.due.extend((!listed.is_empty()).then_some(PendingCheck::Unique(table.oid)));

            let keys = table.foreign_keys.iter().enumerate();
            let wanted = keys.filter(|(_, key)| key.branch.is_none() && wanted.contains(&key.oid));
            all.due.extend(wanted.map(|(at, _)| PendingCheck::Key(table.oid, at)));
        }
        all
    }

    fn parent_lookup(
        &mut self,
        table: &Table,
        foreign_key: usize,
    ) -> Result<(Arc<Table>, Arc<ParentKey>)> {
        let key = foreign_key_of(table, foreign_key)?;
        let parent = self.table(key.parent)?;
        self.tables.parent_key(key, &parent).map(|place| (parent, place))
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
            let (parent, lookup) = self.tables.locate(key, new, cx.eval)?;
            let is_valid = match lookup.converted_key(new, cx.eval)? {
                Some(parent_key) => self.has_parent(&parent, &lookup, parent_key, cx)?,
                None => !key.refuses_nulls(new),
            };
            let check = PendingCheck::Key(table.oid, at);
            if !is_valid && !self.due.contains(&check) {
                self.due.push_back(check);
            }
        }
        Ok(())
    }

    /// Runs one deferred check, or queues the checks that it consists of.
    pub(super) fn run_deferred(&mut self, due: PendingCheck, cx: &StepContext<'_>) -> Result<()> {
        match due {
            PendingCheck::Key(table_oid, foreign_key) => {
                self.queue_key_checks((table_oid, foreign_key), cx)
            }
            PendingCheck::Row(table_oid, foreign_key, row) => {
                let table = self.table(table_oid)?;
                let key = foreign_key_of(&table, foreign_key)?;
                let ChangedRow { key: row, old, new, .. } = self.net_change(table_oid, row, cx)?;
                if new.is_some_and(|new| old.is_none_or(|old| key.values(&old) != key.values(&new)))
                {
                    self.parent_checks.push_back(ParentCheck {
                        table: table_oid,
                        foreign_key,
                        row,
                        lost_parent: None,
                    });
                }
                Ok(())
            }
            PendingCheck::Unique(table_oid) => self.queue_written_rows(table_oid, cx),
            PendingCheck::UniqueRow(table_oid, row) => {
                let changed = self.net_change(table_oid, row, cx)?;
                self.queue_unique_checks(&changed)
            }
            PendingCheck::Parent(table_oid, foreign_key, key) => {
                self.check_deleted_parent((table_oid, foreign_key), key, cx)
            }
        }
    }

    /// A row before the transaction and now. A deleted row has neither.
    fn net_change(&mut self, table: u32, key: Key, cx: &StepContext<'_>) -> Result<ChangedRow> {
        let rows = self.rows(table)?;
        let new = cx.storage.get(&rows.table, &key)?;
        let old = if new.is_some() { cx.storage.before(&rows.table, &key)? } else { None };
        let values =
            |row: Option<StoredRow>| row.map(|stored| rows.values(&stored.bytes)).transpose();
        let bytes: usize = old.iter().chain(&new).map(|stored| stored.bytes.len()).sum();
        let changed = ChangedRow { table, key, old: values(old)?, new: values(new)?, moved: None };
        self.batch_bytes += bytes;
        Ok(changed)
    }

    /// Queues a check for each write of the transaction that concerns a foreign key.
    fn queue_key_checks(
        &mut self,
        (table_oid, foreign_key): (u32, usize),
        cx: &StepContext<'_>,
    ) -> Result<()> {
        let table = self.table(table_oid)?;
        let key = foreign_key_of(&table, foreign_key)?;
        let mut parents = Vec::new();
        for (at, _) in
            table.foreign_keys.iter().enumerate().filter(|(_, branch)| branch.oid == key.oid)
        {
            let (_, lookup) = self.parent_lookup(&table, at)?;
            parents.push(cx.storage.written(&lookup.relation).map(|keys| (at, keys)));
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
            self.table_scan = Some(TableScan::new(table_oid, Some(foreign_key), source));
            return Ok(());
        };
        self.queued_bytes += rows
            .iter()
            .chain(parents.iter().flat_map(|(_, keys)| keys))
            .map(|key| super::WRITE_BYTES + key.len())
            .sum::<usize>();
        self.due.extend(
            rows.into_iter().map(|row| PendingCheck::Row(table_oid, foreign_key, row.into())),
        );
        for (at, keys) in parents {
            self.due.extend(
                keys.into_iter().map(|key| PendingCheck::Parent(table_oid, at, key.into())),
            );
        }
        Ok(())
    }

    /// If a parent key was deleted, queues a search for the rows that reference it.
    fn check_deleted_parent(
        &mut self,
        (table_oid, at): (u32, usize),
        key: Key,
        cx: &StepContext<'_>,
    ) -> Result<()> {
        let table = self.table(table_oid)?;
        let (parent, lookup) = self.parent_lookup(&table, at)?;
        if cx.storage.get(&lookup.relation, &key)?.is_some() {
            return Ok(());
        }
        // If the transaction itself created the key, only its own rows can reference it, and those
        // are checked anyway.
        let Some(before) = cx.storage.before(&lookup.relation, &key)? else {
            let ForeignKey { oid, name, .. } = foreign_key_of(&table, at)?;
            if self.rechecked.contains(oid) {
                return Err(Error::unsupported(format!(
                    "deferring \"{name}\", which is NOT VALID, after a change of its tables"
                )));
            }
            return Ok(());
        };
        let row = if lookup.index.is_some() {
            let row = cx.storage.before(&parent, &before.bytes)?;
            row.ok_or_else(|| dangling_entry(&parent))?
        } else {
            before
        };
        let old = Some(self.rows(parent.oid)?.values(&row.bytes)?);
        self.written_bytes += key.len();
        self.batch_bytes += row.bytes.len();
        self.deleted_keys
            .insert((lookup.relation.oid, Arc::clone(&key)), Arc::clone(&lookup.relation));
        let changed = Arc::new(ChangedRow { table: parent.oid, key, old, new: None, moved: None });
        self.searches.push_back((changed, table_oid, at));
        Ok(())
    }

    /// Checks the next row of a full scan. The parents of the transaction's own rows are also
    /// locked.
    pub(super) fn check_next_row(&mut self, cx: &StepContext<'_>) -> Result<()> {
        let Some(mut scan) = self.table_scan.take() else { return Ok(()) };
        self.prefetch_scanned(&mut scan, cx)?;
        let Some((row_key, row)) = scan.next()? else { return Ok(()) };
        let of = scan.table;
        self.batch_bytes += row.bytes.len();
        let Some(foreign_key) = scan.foreign_key else {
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
            self.table_scan = Some(scan);
            return Ok(());
        };

        // The transaction's own rows get the ordinary check for a parent.
        if cx.storage.is_own(row.version) {
            let has_later_writes =
                cx.storage.since_view().is_some_and(|view| view.current.is_some());
            let is_current = !has_later_writes && !self.rows(of)?.has_changed(&row_key);
            let parent_check =
                ParentCheck { table: of, foreign_key, row: row_key, lost_parent: None };
            if is_current {
                self.check_row(&parent_check, &row.bytes, cx)?;
            } else {
                self.check(&parent_check, cx)?;
            }
        } else {
            let table = self.table(of)?;
            let key = foreign_key_of(&table, foreign_key)?;
            let values = self.rows(of)?.values(&row.bytes)?;
            let (_, lookup) = self.tables.locate(key, &values, cx.eval)?;
            if let Some(parent_key) = lookup.converted_key(&values, cx.eval)?
                && cx.storage.get(&lookup.relation, &parent_key)?.is_none()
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

        self.table_scan = Some(scan);
        Ok(())
    }
}
