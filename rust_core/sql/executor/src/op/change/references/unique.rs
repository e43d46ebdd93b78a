//! Checks deferrable UNIQUE and PRIMARY KEY constraints, and EXCLUDE constraints.
//!
//! Their indexes allow duplicates, so two writers of a value do not meet under one key. A check therefore deletes the
//! value's *guard*: a key beside its entries, under which nothing is stored. That locks the value. As after a search
//! for children, the statement then runs again if it may have missed a commit.

use phantom_base::sync::Arc;
use phantom_base::{Map, Result};
use phantom_catalog::{Index, Table};
use phantom_functions::encode_key_column;
use phantom_optimizer::path::{Place, Span};
use phantom_types::Datum;
use phantom_types::codec::key::NO_COLUMN;

use super::due::PendingCheck;
use super::exclusion::{ExclusionIndex, IsLater, Member};
use super::scan::TableScan;
use super::{ChangedRow, LockedRows, References, TableWrites, WRITE_BYTES};
use crate::operator::StepContext;

/// A pending check that at most one row has a value.
pub(super) struct UniqueCheck {
    table: u32,
    index: u32,
    /// A row with that value. Its other columns are NULL.
    row: Vec<Datum>,
    row_key: Arc<[u8]>,
    /// For an EXCLUDE constraint, the same columns before an update.
    old: Option<Vec<Datum>>,
}

impl UniqueCheck {
    /// Checks the index at a position, and returns the guard to lock.
    fn run(
        &self,
        rows: &TableWrites,
        at: usize,
        locked: &LockedRows,
        is_later: IsLater<'_>,
        cx: &StepContext<'_>,
    ) -> Result<Option<Vec<u8>>> {
        let maintained = rows.entries.indexes.get(at);
        let Some(index) = ExclusionIndex::at(rows, at, cx) else {
            return match prefix_of(&rows.table, &maintained.index, &self.row) {
                Some(prefix) if rows.entries.has_several(at, &prefix, cx.newest())? => {
                    Err(maintained.duplicate(&rows.table, &self.row, cx.eval))
                }
                prefix => Ok(prefix.map(guard_of)),
            };
        };

        let member = |row: &Vec<Datum>| Member::of(maintained, &self.row_key, row.clone(), cx.eval);
        let old = self.old.as_ref().map(member).transpose()?.flatten();
        let is_changed = |new: &Member| old.is_none_or(|old| old.encoded != new.encoded);
        let Some(new) = member(&self.row)?.filter(is_changed) else { return Ok(None) };
        if let Some(awaited) = index.check(&new, is_later)? {
            // Without the guard, the other transaction can still add rows to the group.
            locked.note(awaited);
            return Ok(None);
        }
        Ok(Some(guard_of(index.group_values(&new))))
    }

    /// The entries that the check reads.
    pub fn place(&self, written: &Map<u32, TableWrites>) -> Option<(Arc<Table>, Place)> {
        let rows = written.get(&self.table)?;
        let mut indexes = rows.entries.indexes.iter();
        let maintained = indexes.find(|candidate| {
            candidate.index.oid == self.index && candidate.index.exclusion.is_none()
        })?;
        let prefix = prefix_of(&rows.table, &maintained.index, &self.row)?;
        Some((Arc::clone(&maintained.relation), Place::Span(Span::under(&prefix))))
    }
}

/// The guard of encoded values. It ends in a byte with which no row key begins, because storage requires that no key
/// is a prefix of another.
fn guard_of(mut values: Vec<u8>) -> Vec<u8> {
    values.push(NO_COLUMN);
    values
}

/// The prefix of the entries with a row's value; `None` if a NULL exempts the row.
fn prefix_of(table: &Table, index: &Index, row: &[Datum]) -> Option<Vec<u8>> {
    let mut prefix = Vec::new();
    for (column, collator) in index.columns().zip(index.collators(table)) {
        let value = row
            .get(usize::from(column) - 1)
            .filter(|datum| index.nulls_are_equal || !datum.is_null())?;
        encode_key_column(value, collator, &mut prefix);
    }
    Some(prefix)
}

/// A row with NULL for the columns that an index does not read.
fn indexed_columns(index: &Index, row: &[Datum]) -> Vec<Datum> {
    let read = index.reads();
    let value = |(attnum, value): (u16, &Datum)| {
        if read.contains(&attnum) { value.clone() } else { Datum::Null }
    };
    (1..=read.iter().copied().max().unwrap_or(0)).zip(row).map(value).collect()
}

impl References {
    /// Queues a check for each key that a change gives a new value, unless the key is deferred.
    pub(super) fn queue_unique_checks(&mut self, changed: &ChangedRow) -> Result<()> {
        let Some(new) = &changed.new else { return Ok(()) };
        let table = self.table(changed.table)?;
        for index in table.checked_keys().filter(|checked| !self.deferred.contains(&checked.oid)) {
            let old = changed.old.as_deref();
            if index.exclusion.is_none()
                && old.and_then(|old| prefix_of(&table, index, old))
                    == prefix_of(&table, index, new)
            {
                continue;
            }
            let row = indexed_columns(index, new);
            let old =
                old.filter(|_| index.exclusion.is_some()).map(|old| indexed_columns(index, old));
            let values = row.iter().chain(old.iter().flatten());
            self.queued_bytes += WRITE_BYTES
                + values.map(|value| size_of::<Datum>() + value.heap_bytes()).sum::<usize>();
            let row_key = Arc::clone(&changed.key);
            self.unique_checks.push_back(UniqueCheck {
                table: table.oid,
                index: index.oid,
                row,
                row_key,
                old,
            });
        }
        Ok(())
    }

    /// Checks a value after all changes, and locks it.
    pub(super) fn check_unique(&mut self, check: &UniqueCheck, cx: &StepContext<'_>) -> Result<()> {
        self.rows(check.table)?;
        let rows = &self.written[&check.table];
        let at =
            rows.entries.indexes.iter().position(|candidate| candidate.index.oid == check.index);
        let at = at.expect("the table has the index");
        let maintained = rows.entries.indexes.get(at);
        let is_later = |key: &[u8]| {
            self.unique_checks
                .iter()
                .any(|queued| queued.index == check.index && *queued.row_key == *key)
        };
        let Some(guard) = check.run(rows, at, &self.locked, &is_later, cx)? else { return Ok(()) };
        let relation = Arc::clone(&maintained.relation);
        self.written_bytes += guard.len();
        self.deleted_keys.insert((relation.oid, guard.into()), relation);
        self.locked.look_for_children();
        Ok(())
    }

    /// Queues the rows that the transaction has written in a table with deferred keys.
    pub(super) fn queue_written_rows(&mut self, oid: u32, cx: &StepContext<'_>) -> Result<()> {
        let table = self.table(oid)?;
        let Some(keys) = cx.storage.written(&table) else {
            let source = cx.storage.scan_unordered(&table, None, None)?;
            self.table_scan = Some(TableScan::new(oid, None, source));
            return Ok(());
        };
        self.queued_bytes += keys.iter().map(|key| WRITE_BYTES + key.len()).sum::<usize>();
        self.due.extend(keys.into_iter().map(|key| PendingCheck::UniqueRow(oid, key.into())));
        Ok(())
    }
}
