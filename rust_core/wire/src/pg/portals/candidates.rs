//! The keys of the rows that a locking cursor has yet to lock and return.

use std::collections::VecDeque;

use phantom_base::sync::Arc;
use phantom_sql::statement::{LockingCursor, Prepared};
use phantom_types::{Array, Batch, Datum};

/// The remaining keys, in the cursor's order.
#[derive(Debug)]
pub(super) struct Candidates {
    cursor: Arc<LockingCursor>,
    /// The parameters of DECLARE.
    parameters: Vec<Datum>,
    batches: VecDeque<Batch>,
    /// The number of rows of the first batch that were taken.
    taken: usize,
    /// The size of the batches.
    pub bytes: usize,
    /// Whether the last query that began is the listing, not one that locks rows.
    pub is_listing: bool,
}

impl Candidates {
    pub fn new(cursor: Arc<LockingCursor>, parameters: Vec<Datum>) -> Self {
        Self { cursor, parameters, batches: VecDeque::new(), taken: 0, bytes: 0, is_listing: true }
    }

    pub fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Returns the listing query, which is about to continue.
    pub fn resume_listing(&mut self) -> Arc<Prepared> {
        self.is_listing = true;
        Arc::clone(&self.cursor.listing)
    }

    /// Keeps the keys of rows of the listing query.
    pub fn add(&mut self, batch: Batch) {
        let batch = batch.compact();
        let rows = batch.rows();
        let mut columns = batch.into_columns();
        let keys = Batch::new(columns.split_off(columns.len() - self.cursor.arrays.len()), rows);
        if rows > 0 {
            self.bytes += keys.size_bytes();
            self.batches.push_back(keys);
        }
    }

    /// Takes up to `wanted` keys. Returns the statement that locks their rows, with its parameters.
    pub fn take(&mut self, wanted: u64) -> Option<(Arc<Prepared>, Vec<Datum>)> {
        let batch = self.batches.front()?;
        self.is_listing = false;
        let from = self.taken;
        self.taken += ((batch.rows() - from) as u64).min(wanted) as usize;
        let arrays = batch.columns().iter().zip(&self.cursor.arrays).map(|(column, ty)| {
            let keys: Vec<Datum> = (from..self.taken).map(|row| column.datum(row)).collect();
            Datum::Array(Arc::new(Array::of(*ty, &keys)))
        });
        let parameters = self.parameters.iter().cloned().chain(arrays).collect();
        if self.taken == batch.rows() {
            (self.bytes, self.taken) = (self.bytes - batch.size_bytes(), 0);
            self.batches.pop_front();
        }
        Some((Arc::clone(&self.cursor.locking), parameters))
    }
}
