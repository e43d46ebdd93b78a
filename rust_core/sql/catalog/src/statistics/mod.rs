//! Computes table statistics for ANALYZE, and derives the planner's size estimates from them.
//!
//! `sample` draws rows, and `figures` computes the statistics of a column from them. The results
//! are stored in the catalog (`catalog::Statistics`).

mod figures;
mod sample;
mod selectivity;

use phantom_base::sync::Arc;

use crate::objects::{CatalogSnapshot, Column, NO_COLOCATION, Statistics, Table};

pub use figures::figures;
pub use sample::Sample;

/// The factor by which a table may grow before its statistics count as stale. Smaller changes are
/// noise: files and memory store rows differently, and old versions count until they are collected.
const GROWTH_MAX: u64 = 4;
/// Growth is measured from at least this size.
const SMALL_BYTES: u64 = 1 << 20;
/// The size from which a table without statistics can make a bad join order slow.
const GUESSED_FROM_BYTES: u64 = 128 << 10;

/// The planner's estimate for a table of a statement.
#[derive(Clone, Debug)]
pub struct TableEstimate {
    /// The estimated number of rows.
    pub rows: f64,
    /// The table's statistics.
    pub statistics: Arc<Statistics>,
    /// The OIDs of its indexes that await a rebuild, which no plan may read.
    pub outdated_indexes: Vec<u32>,
}

impl CatalogSnapshot {
    /// The statistics of a table, if it was ever analysed.
    pub fn statistics(&self, table: &Table) -> Option<&Arc<Statistics>> {
        self.statistics_by_oid(table.oid)
    }

    /// Returns estimates for tables, given their current sizes.
    ///
    /// If a table has no statistics or has outgrown them, its rows are guessed from its size, and
    /// `Statistics::rows` is `None`. That is not worth doing if all of the tables are small.
    /// A table with an outdated index always has an estimate, which names that index.
    pub fn known(
        &self,
        tables: &[Arc<Table>],
        size_bytes: impl Fn(&Table) -> Option<u64>,
    ) -> Vec<Option<TableEstimate>> {
        let size =
            |table: &Arc<Table>| (table.colocation != NO_COLOCATION).then(|| size_bytes(table))?;
        let sizes: Vec<Option<u64>> = tables.iter().map(size).collect();
        let has_large = sizes.iter().flatten().any(|bytes| *bytes > GUESSED_FROM_BYTES);
        let known = |(table, now): (&Arc<Table>, Option<u64>)| {
            let outdated_indexes = self.cleared_indexes.outdated(table);
            let of = self.statistics(table);
            let is_current = |of: &&Arc<Statistics>| {
                now.is_none_or(|now| now <= of.stored_bytes.max(SMALL_BYTES) * GROWTH_MAX)
            };
            if let Some(of) = of.filter(is_current)
                && let Some(rows) = of.rows.filter(|rows| *rows > 0.0 || !has_large)
            {
                return Some(TableEstimate { rows, statistics: Arc::clone(of), outdated_indexes });
            }
            (has_large && now.is_some() || !outdated_indexes.is_empty()).then(|| TableEstimate {
                outdated_indexes,
                ..TableEstimate::guessed(table, now.unwrap_or(0))
            })
        };
        tables.iter().zip(sizes).map(known).collect()
    }
}

impl TableEstimate {
    #[expect(clippy::cast_precision_loss, reason = "the value is an estimate")]
    fn guessed(table: &Table, stored_bytes: u64) -> Self {
        /// The bytes of a row's key and version, and of a value of variable length.
        const UNKNOWN_BYTES: u64 = 16;
        let width = |column: &Column| u64::try_from(column.ty.length()).unwrap_or(UNKNOWN_BYTES);
        let row_bytes = UNKNOWN_BYTES + table.columns.iter().map(width).sum::<u64>();
        let of = Statistics { rows: None, bytes: 0.0, stored_bytes, columns: Vec::new() };
        let rows = (stored_bytes / row_bytes).max(1) as f64;
        Self { rows, statistics: Arc::new(of), outdated_indexes: Vec::new() }
    }
}
