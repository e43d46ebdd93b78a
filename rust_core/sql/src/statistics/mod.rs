//! Table statistics from ANALYZE: row counts and the distributions of columns.
//!
//! - They are a separate catalog row under the table's OID, and not part of the descriptor, so
//!   updating them does not rebind writes to the table.
//! - They may be stale, so they affect plans but never results.
//! - Values are stored with their order-preserving keys (`codec::key`), and compared as bytes.
//!
//! ```text
//! sample  reservoir sampling     figures  column statistics from a sample
//! stored  the stored format      shown    the `pg_stats` view
//! ```

mod figures;
mod sample;
mod shown;
mod stored;

use phantom_base::sync::Arc;
use phantom_types::{Datum, TypeId, codec};

use crate::catalog::{CATALOG_SET, CatalogSnapshot, Column, Table};
use crate::schema::Step;
use crate::system::NOBODYS;

pub(crate) use figures::figures;
pub(crate) use sample::Sample;
pub(crate) use shown::{STATS, pg_stats};

/// The number of the relation that has it, in the colocation set of the catalog.
pub const STATISTICS: u32 = 10;
/// The OID of PostgreSQL's relation of them.
const PG_STATISTIC: u32 = 2619;
/// The schema in which ANALYZE names tables by their OIDs, and columns by their numbers: nobody can make it.
pub(crate) const BY_OID: &str = "pg_statistic";
/// By how much a table may grow: files and memory hold rows differently, and old versions count until they are
/// collected, so that less says nothing.
const GROWTH_MAX: u64 = 4;
/// A table of so many bytes is small, whatever it was.
const SMALL_BYTES: u64 = 1 << 20;
/// The size from which a table without statistics can make a bad join order slow.
const GUESSED_FROM_BYTES: u64 = 128 << 10;
/// Bytes of a page, in which PostgreSQL tells sizes.
const PAGE_BYTES: f64 = 8192.0;

/// What is known of a table.
#[derive(Clone, Debug, PartialEq)]
pub struct Statistics {
    /// How many rows it has, about; `None` if it was emptied since.
    pub rows: Option<f64>,
    /// About how many bytes they have.
    pub bytes: f64,
    /// About how many bytes they took where they lay, old versions included.
    pub stored_bytes: u64,
    /// Its columns, as far as they were looked at, by their numbers.
    pub columns: Vec<ColumnStatistics>,
}

/// What is known of a table that a statement uses.
#[derive(Clone, Debug)]
pub struct Known {
    /// How many rows it has.
    pub rows: f64,
    /// What else is known.
    pub of: Arc<Statistics>,
}

/// What is known of a column.
#[derive(Clone, Debug, PartialEq)]
pub struct ColumnStatistics {
    /// Its number.
    pub column: u16,
    /// Its type and the modifier of that: of another type nothing is known.
    pub ty: (TypeId, i32),
    /// Which part of its values is NULL.
    pub nulls: f32,
    /// How many bytes the others have on average, as PostgreSQL would store them.
    pub width: i32,
    /// How many different ones there are: if negative, for each row; 0 is unknown.
    pub distinct: f32,
    /// The most common values, each with the part of all rows that has it, the most common one first.
    pub common: Vec<(Valued, f32)>,
    /// Values that lie evenly among all others, the first and the last included.
    pub bounds: Vec<Valued>,
    /// How far the rows lie in the order of their values, from -1 to 1.
    pub correlation: Option<f32>,
}

/// A value with its key.
#[derive(Clone, Debug, PartialEq)]
pub struct Valued {
    /// The value.
    pub value: Datum,
    /// Its key.
    pub key: Vec<u8>,
}

impl From<Datum> for Valued {
    fn from(value: Datum) -> Self {
        let mut key = Vec::new();
        codec::key::encode_column(&value, &mut key);
        Self { value, key }
    }
}

impl Statistics {
    /// Pages that the rows would fill.
    pub fn pages(&self) -> i32 {
        (self.bytes / PAGE_BYTES).ceil() as i32
    }

    /// What is known of a column of the table as it is now.
    pub fn column(&self, table: &Table, attnum: u16) -> Option<&ColumnStatistics> {
        let column = table.column(attnum).filter(|column| !column.is_dropped)?;
        let is_it =
            |of: &&ColumnStatistics| of.column == attnum && of.ty == (column.ty, column.typmod);
        self.columns.iter().find(is_it)
    }

    /// The same once the table was emptied.
    #[must_use]
    pub fn emptied(&self) -> Self {
        Self { rows: None, bytes: 0.0, stored_bytes: 0, columns: self.columns.clone() }
    }

    /// Takes over what was known of columns that were not looked at.
    pub(crate) fn keep(&mut self, old: &Self, table: &Table) {
        let is_new = |of: &ColumnStatistics| self.columns.iter().any(|new| new.column == of.column);
        let kept = old.columns.iter().filter(|of| !is_new(of));
        let kept = kept.filter(|of| old.column(table, of.column).is_some()).cloned();
        let kept: Vec<ColumnStatistics> = kept.collect();
        self.columns.extend(kept);
        self.columns.sort_by_key(|of| of.column);
    }
}

/// The relation that has the statistics, and the key columns of those of a table.
pub(crate) fn place_of(table: &Table) -> (Arc<Table>, Vec<u8>) {
    let relation = Table {
        oid: PG_STATISTIC,
        storage_id: STATISTICS,
        colocation: CATALOG_SET,
        name: BY_OID.to_owned(),
        ..Table::default()
    };
    (Arc::new(relation), Valued::from(Datum::Int8(table.oid.into())).key)
}

/// What makes the statistics of a table, or of some of its columns.
pub(crate) fn analyzing(table: &Table, columns: &[u16]) -> Step {
    let columns: Vec<String> = columns.iter().map(|column| format!("\"{column}\"")).collect();
    let columns = columns.join(", ");
    let columns = if columns.is_empty() { columns } else { format!(" ({columns})") };
    Step::of(format!("ANALYZE {BY_OID}.\"{}\"{columns}", table.oid))
}

impl CatalogSnapshot {
    /// What is known of a table, if it was ever analysed.
    pub fn statistics(&self, table: &Table) -> Option<&Arc<Statistics>> {
        self.statistics_by_oid(table.oid)
    }

    /// Estimates for tables that take so many bytes now.
    ///
    /// If a table has no statistics or has outgrown them, its rows are guessed from its size, and
    /// `Statistics::rows` is `None`. That is not worth doing if all of the tables are small.
    pub fn known(
        &self,
        tables: &[Arc<Table>],
        size_bytes: impl Fn(&Table) -> Option<u64>,
    ) -> Vec<Option<Known>> {
        let size = |table: &Arc<Table>| (table.colocation != NOBODYS).then(|| size_bytes(table))?;
        let sizes: Vec<Option<u64>> = tables.iter().map(size).collect();
        let has_large = sizes.iter().flatten().any(|bytes| *bytes > GUESSED_FROM_BYTES);
        let known = |(table, now): (&Arc<Table>, Option<u64>)| {
            let of = self.statistics(table);
            let is_current = |of: &&Arc<Statistics>| {
                now.is_none_or(|now| now <= of.stored_bytes.max(SMALL_BYTES) * GROWTH_MAX)
            };
            if let Some(of) = of.filter(is_current)
                && let Some(rows) = of.rows.filter(|rows| *rows > 0.0 || !has_large)
            {
                return Some(Known { rows, of: Arc::clone(of) });
            }
            let now = now.filter(|_| has_large)?;
            Some(Known::guessed(table, now))
        };
        tables.iter().zip(sizes).map(known).collect()
    }
}

impl Known {
    #[expect(clippy::cast_precision_loss, reason = "it is a guess")]
    fn guessed(table: &Table, stored_bytes: u64) -> Self {
        /// The bytes of a row's key and version, and of a value of variable length.
        const UNKNOWN_BYTES: u64 = 16;
        let width = |column: &Column| u64::try_from(column.ty.length()).unwrap_or(UNKNOWN_BYTES);
        let row_bytes = UNKNOWN_BYTES + table.columns.iter().map(width).sum::<u64>();
        let of = Statistics { rows: None, bytes: 0.0, stored_bytes, columns: Vec::new() };
        Self { rows: (stored_bytes / row_bytes).max(1) as f64, of: Arc::new(of) }
    }
}
