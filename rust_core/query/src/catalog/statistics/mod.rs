//! Table statistics from ANALYZE: row counts and the distributions of columns.
//!
//! - They are a separate catalog row under the table's OID, and not part of the descriptor, so
//!   updating them does not rebind writes to the table.
//! - They may be stale, so they affect plans but never results.
//! - Values are stored with their order-preserving keys (`codec::key`), and compared as bytes.

mod stored;

use phantom_base::sync::Arc;
use phantom_types::{Datum, TypeId, codec};

use crate::catalog::{CATALOG_SET, Table};

/// The number of the relation that has it, in the colocation set of the catalog.
pub const STATISTICS: u32 = 10;

/// The OID of PostgreSQL's relation of them.
const PG_STATISTIC: u32 = 2619;

/// The schema in which ANALYZE names tables by their OIDs, and columns by their numbers: nobody can make it.
pub const BY_OID: &str = "pg_statistic";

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
    pub fn keep(&mut self, old: &Self, table: &Table) {
        let is_new = |of: &ColumnStatistics| self.columns.iter().any(|new| new.column == of.column);
        let kept = old.columns.iter().filter(|of| !is_new(of));
        let kept = kept.filter(|of| old.column(table, of.column).is_some()).cloned();
        let kept: Vec<ColumnStatistics> = kept.collect();
        self.columns.extend(kept);
        self.columns.sort_by_key(|of| of.column);
    }
}

/// The relation that has the statistics, and the key columns of those of a table.
pub fn place_of(table: &Table) -> (Arc<Table>, Vec<u8>) {
    let relation = Table {
        oid: PG_STATISTIC,
        storage_id: STATISTICS,
        colocation: CATALOG_SET,
        name: BY_OID.to_owned(),
        ..Table::default()
    };
    (Arc::new(relation), Valued::from(Datum::Int8(table.oid.into())).key)
}
