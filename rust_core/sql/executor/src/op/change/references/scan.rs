//! The scan of a whole table, for the deferred checks of a transaction whose writes are not all known.

use std::collections::VecDeque;

use phantom_base::Result;

use super::Key;
use crate::storage::{RowSource, StoredRow};

/// A scan that keeps the rows which it has read ahead.
///
/// Their blocks may leave the cache before their turn, so a second read could wait for the disk again.
pub(super) struct TableScan {
    pub table: u32,
    /// The foreign key to check; `None` for the unique keys.
    pub foreign_key: Option<usize>,
    /// `None` once its rows have ended.
    source: Option<Box<dyn RowSource>>,
    ahead: VecDeque<(Key, StoredRow)>,
}

impl TableScan {
    pub fn new(table: u32, foreign_key: Option<usize>, source: Box<dyn RowSource>) -> Self {
        Self { table, foreign_key, source: Some(source), ahead: VecDeque::new() }
    }

    /// The rows that were read, and not yet returned by `next`.
    pub fn ahead(&self) -> &VecDeque<(Key, StoredRow)> {
        &self.ahead
    }

    /// Reads up to `rows` further rows, and stops early once they reach `size_bytes`.
    pub fn read_ahead(&mut self, rows: usize, size_bytes: usize) -> Result<()> {
        let mut read_bytes = 0;
        for _ in 0..rows {
            let Some(source) = self.source.as_mut().filter(|_| read_bytes < size_bytes) else {
                break;
            };
            let Some(row) = source.next()? else {
                self.source = None;
                break;
            };
            read_bytes += row.bytes.len();
            let stored = StoredRow { bytes: row.bytes.to_vec(), version: row.version };
            self.ahead.push_back((row.key.into(), stored));
        }
        Ok(())
    }

    /// The next row, with its key.
    pub fn next(&mut self) -> Result<Option<(Key, StoredRow)>> {
        if self.ahead.is_empty() {
            self.read_ahead(1, usize::MAX)?;
        }
        Ok(self.ahead.pop_front())
    }
}
