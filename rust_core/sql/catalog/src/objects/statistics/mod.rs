//! Table statistics from ANALYZE: row counts and the distributions of columns.
//!
//! - They are a separate catalog row under the table's OID, and not part of the descriptor, so
//!   updating them does not rebind writes to the table.
//! - They may be stale, so they affect plans but never results.
//! - Values are stored with their order-preserving keys (`codec::key`), and compared as bytes.

mod stored;

use phantom_base::sync::Arc;
use phantom_types::{Datum, TypeId, codec};

use crate::objects::{CATALOG_SET, Table};

/// The number of the relation that stores statistics, in the catalog's colocation set.
pub const STATISTICS: u32 = 10;

/// The OID of `pg_statistic`.
const PG_STATISTIC: u32 = 2619;

/// The reserved schema in which an internal ANALYZE names tables by OID and columns by number.
pub const BY_OID: &str = "pg_statistic";

/// PostgreSQL's page size, the unit in which sizes are shown.
const PAGE_BYTES: f64 = 8192.0;

/// The statistics of a table.
#[derive(Clone, Debug, PartialEq)]
pub struct Statistics {
    /// The estimated number of rows; `None` if the table was emptied since.
    pub rows: Option<f64>,
    /// The estimated size of the rows.
    pub bytes: f64,
    /// Their estimated size in storage, including old versions.
    pub stored_bytes: u64,
    /// The statistics of the analysed columns, sorted by column number.
    pub columns: Vec<ColumnStatistics>,
}

/// The statistics of a column.
#[derive(Clone, Debug, PartialEq)]
pub struct ColumnStatistics {
    /// Its number.
    pub column: u16,
    /// Its type and modifier. The statistics no longer apply if these change.
    pub ty: (TypeId, i32),
    /// The fraction of NULLs.
    pub nulls: f32,
    /// The average size of the other values in bytes, as PostgreSQL would store them.
    pub width: i32,
    /// The number of distinct values. If negative, it is a fraction of the row count; 0 is unknown.
    pub distinct: f32,
    /// The most common values with their frequencies, in descending order of frequency.
    pub common: Vec<(KeyedValue, f32)>,
    /// The bounds of an equal-frequency histogram of the other values.
    pub bounds: Vec<KeyedValue>,
    /// The correlation between row order and value order, from -1 to 1.
    pub correlation: Option<f32>,
}

/// A value with its key.
#[derive(Clone, Debug, PartialEq)]
pub struct KeyedValue {
    /// The value.
    pub value: Datum,
    /// Its key.
    pub key: Vec<u8>,
}

impl From<Datum> for KeyedValue {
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

    /// Replaces the figures that are given.
    pub fn set_size(&mut self, rows: Option<f32>, pages: Option<u32>) {
        self.rows = rows.map(f64::from).or(self.rows);
        self.bytes = pages.map_or(self.bytes, |pages| f64::from(pages) * PAGE_BYTES);
    }

    /// The statistics of a column, if they still match its type.
    pub fn column(&self, table: &Table, attnum: u16) -> Option<&ColumnStatistics> {
        let column = table.column(attnum).filter(|column| !column.is_dropped)?;
        let is_it =
            |of: &&ColumnStatistics| of.column == attnum && of.ty == (column.ty, column.typmod);
        self.columns.iter().find(is_it)
    }

    /// The statistics after the table was emptied.
    #[must_use]
    pub fn emptied(&self) -> Self {
        Self { rows: None, bytes: 0.0, stored_bytes: 0, columns: self.columns.clone() }
    }

    /// Copies from `old` the statistics of the columns that were not analysed this time.
    pub fn keep(&mut self, old: &Self, table: &Table) {
        let is_new = |of: &ColumnStatistics| self.columns.iter().any(|new| new.column == of.column);
        let kept = old.columns.iter().filter(|of| !is_new(of));
        let kept = kept.filter(|of| old.column(table, of.column).is_some()).cloned();
        let kept: Vec<ColumnStatistics> = kept.collect();
        self.columns.extend(kept);
        self.columns.sort_by_key(|of| of.column);
    }
}

/// The relation that stores statistics, and the key of a table's row in it.
pub fn place_of(table: &Table) -> (Arc<Table>, Vec<u8>) {
    let relation = Table {
        oid: PG_STATISTIC,
        storage_id: STATISTICS,
        colocation: CATALOG_SET,
        name: BY_OID.to_owned(),
        ..Table::default()
    };
    (Arc::new(relation), KeyedValue::from(Datum::Int8(table.oid.into())).key)
}
