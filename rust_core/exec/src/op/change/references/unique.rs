//! Checks deferrable UNIQUE and PRIMARY KEY constraints.
//!
//! Their indexes allow duplicates, so two writers of a value do not meet under one key. A check therefore deletes the
//! value's *guard*: the prefix of its entries, under which nothing is stored. That locks the value. As after a search
//! for children, the statement then runs again if it may have missed a commit.

use phantom_base::sync::Arc;
use phantom_base::{Map, Result};
use phantom_query::catalog::{Index, Table};
use phantom_types::Datum;
use phantom_types::encode_key_column;

use super::due::{PendingCheck, TableScan};
use super::{ChangedRow, References, Rows, WRITE_BYTES};
use crate::operator::StepContext;
use crate::path::{Place, Span};

/// A pending check that at most one row has a value.
pub(super) struct UniqueCheck {
    table: u32,
    index: u32,
    /// A row with that value. Its other columns are NULL.
    row: Vec<Datum>,
}

impl UniqueCheck {
    /// The entries that the check reads.
    pub fn place(&self, written: &Map<u32, Rows>) -> Option<(Arc<Table>, Place)> {
        let rows = written.get(&self.table)?;
        let mut indexes = rows.entries.indexes.iter();
        let kept = indexes.find(|it| it.index.oid == self.index)?;
        let guard = guard_of(&rows.table, &kept.index, &self.row)?;
        Some((Arc::clone(&kept.relation), Place::Span(Span::under(&guard))))
    }
}

/// The guard of a row's value; `None` if a NULL exempts the row.
fn guard_of(table: &Table, index: &Index, row: &[Datum]) -> Option<Vec<u8>> {
    let mut guard = Vec::new();
    for (column, collator) in index.columns().zip(index.collators(table)) {
        let value =
            row.get(usize::from(column) - 1).filter(|it| index.nulls_are_equal || !it.is_null())?;
        encode_key_column(value, collator, &mut guard);
    }
    Some(guard)
}

impl References {
    /// Queues a check for each key that a change gives a new value, unless the key is deferred.
    pub(super) fn queue_unique_checks(&mut self, changed: &ChangedRow) -> Result<()> {
        let Some(new) = &changed.new else { return Ok(()) };
        let table = self.table(changed.table)?;
        for index in table.deferrable_keys().filter(|it| !self.deferred.contains(&it.oid)) {
            if changed.old.as_ref().and_then(|old| guard_of(&table, index, old))
                == guard_of(&table, index, new)
            {
                continue;
            }
            let mut row = vec![Datum::Null; index.columns().max().map_or(0, usize::from)];
            for ((attnum, to), value) in (1..).zip(&mut row).zip(new) {
                if index.columns().any(|it| it == attnum) {
                    to.clone_from(value);
                }
            }
            self.queued_bytes += WRITE_BYTES
                + row.iter().map(|it| size_of::<Datum>() + it.heap_bytes()).sum::<usize>();
            self.unique_checks.push_back(UniqueCheck { table: table.oid, index: index.oid, row });
        }
        Ok(())
    }

    /// Checks a value after all changes, and locks it.
    pub(super) fn check_unique(&mut self, check: &UniqueCheck, cx: &StepContext<'_>) -> Result<()> {
        let rows = self.rows(check.table)?;
        let at = rows.entries.indexes.iter().position(|it| it.index.oid == check.index);
        let at = at.expect("the table has the index");
        let kept = rows.entries.indexes.get(at);
        let Some(guard) = guard_of(&rows.table, &kept.index, &check.row) else { return Ok(()) };
        if rows.entries.has_several(at, &guard, cx.newest())? {
            return Err(kept.duplicate(&rows.table, &check.row, cx.eval));
        }

        let relation = Arc::clone(&kept.relation);
        self.written_bytes += guard.len();
        self.gone.insert((relation.oid, guard.into()), relation);
        self.locked.look_for_children();
        Ok(())
    }

    /// Queues the rows that the transaction has written in a table with deferred keys.
    pub(super) fn queue_written_rows(&mut self, oid: u32, cx: &StepContext<'_>) -> Result<()> {
        let table = self.table(oid)?;
        let Some(keys) = cx.storage.written(&table) else {
            let source = cx.storage.scan_unordered(&table, None, None)?;
            self.all = Some(TableScan { table: oid, foreign_key: None, source });
            return Ok(());
        };
        self.queued_bytes += keys.iter().map(|key| WRITE_BYTES + key.len()).sum::<usize>();
        self.due.extend(keys.into_iter().map(|key| PendingCheck::UniqueRow(oid, key.into())));
        Ok(())
    }
}
