//! The unit in which a backfill hands its rows to storage.

use phantom_base::sync::Arc;
use phantom_catalog::Table;

/// Rows of one relation in one set, in key order.
#[derive(Debug)]
pub struct SortedRun {
    /// The table, or the relation of an index.
    pub relation: Arc<Table>,
    /// The set (the shard) that holds the rows.
    pub set: u32,
    /// The number of rows.
    pub rows: u64,
    /// The keys with their rows, as a `SortedWriter` encodes them.
    pub pairs: Vec<u8>,
}
