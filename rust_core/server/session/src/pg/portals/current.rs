//! Keeps the keys of each locking cursor's current row, for WHERE CURRENT OF.

use phantom_base::Result;
use phantom_plpgsql::CurrentRow;
use phantom_statement::Prepared;
use phantom_types::Batch;

use super::{Portals, UnsentRows, no_cursor};

impl UnsentRows {
    /// Removes the keys from fetched rows, and keeps those of the last.
    pub(super) fn take_keys(&mut self, batch: Batch, query: &Prepared) -> Batch {
        if query.cursor_tables.is_empty() {
            return batch;
        }
        let rows = batch.len();
        let mut columns = batch.compact().into_columns();
        let keys =
            columns.drain(query.columns.len()..).map(|column| column.datum(rows - 1)).collect();
        self.current = Some(CurrentRow::new(query, keys));
        Batch::new(columns, rows)
    }
}

impl Portals {
    /// See `Host::current_row`.
    pub(in crate::pg) fn current_row(&self, name: &str) -> Result<CurrentRow> {
        let portal = self.get(name).ok_or_else(|| no_cursor(name))?;
        let row = portal
            .rest
            .as_ref()
            .filter(|rest| rest.rows.is_on_row())
            .and_then(|rest| rest.current.clone());
        Ok(row.unwrap_or_else(|| CurrentRow::new(&portal.statement, Vec::new())))
    }

    pub(in crate::pg) fn current_rows(&mut self) -> impl Iterator<Item = &mut CurrentRow> {
        self.values_mut().filter_map(|portal| portal.rest.as_mut()?.current.as_mut())
    }
}
