//! The rows that a frame holds.

use std::any::Any;
use std::collections::VecDeque;

use phantom_base::{Error, sqlstate};
use phantom_types::{BATCH_ROWS, Batch, Datum, TypeId};

/// The suspended frame of a cursor's query, which makes calls with effects only as its rows are fetched.
/// Dropping it ends the query.
#[derive(Debug)]
pub struct Continuation(pub(crate) Box<dyn Any + Send>);

/// The error for fetching from a cursor whose query has failed.
pub fn failed_portal(name: &str) -> Error {
    Error::new(
        sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
        format!("portal \"{name}\" cannot be run"),
    )
}

/// A queue of rows.
#[derive(Debug, Default)]
pub struct Rows {
    queue: VecDeque<Vec<Datum>>,
    bytes: usize,
    /// The number of rows that the statement returned or changed.
    pub count: u64,
    /// Set if a cursor has further rows to compute.
    pub rest: Option<Continuation>,
}

fn size_of_row(row: &[Datum]) -> usize {
    size_of::<Vec<Datum>>()
        + row.iter().map(|value| size_of::<Datum>() + value.heap_bytes()).sum::<usize>()
}

impl Rows {
    /// One row.
    pub(crate) fn of(row: Vec<Datum>) -> Self {
        let mut rows = Self { count: 1, ..Self::default() };
        rows.push(row);
        rows
    }

    /// Appends a row.
    pub fn push(&mut self, row: Vec<Datum>) {
        self.bytes += size_of_row(&row);
        self.queue.push_back(row);
    }

    /// Appends the rows of a batch.
    pub fn push_batch(&mut self, batch: &Batch) {
        batch.to_rows().into_iter().for_each(|row| self.push(row));
    }

    pub(crate) fn append(&mut self, mut other: Self) {
        self.bytes += other.bytes;
        self.queue.append(&mut other.queue);
        self.rest = other.rest;
    }

    /// Removes the first row.
    pub(crate) fn pop(&mut self) -> Option<Vec<Datum>> {
        self.queue.pop_front().inspect(|row| self.bytes -= size_of_row(row))
    }

    /// Removes the first rows as a batch; `None` if there are none.
    pub fn pop_batch(&mut self, types: &[TypeId]) -> Option<Batch> {
        let mut batch = Batch::with_capacity(types, self.len().min(BATCH_ROWS));
        std::iter::from_fn(|| self.pop()).take(BATCH_ROWS).for_each(|row| batch.push_row(&row));
        (batch.rows() > 0).then_some(batch)
    }

    pub(crate) fn into_vec(self) -> Vec<Vec<Datum>> {
        self.queue.into()
    }

    pub(crate) fn clear(&mut self) {
        self.queue.clear();
        self.bytes = 0;
    }

    pub(crate) fn get(&self, at: usize) -> Option<&[Datum]> {
        self.queue.get(at).map(Vec::as_slice)
    }

    /// The number of rows in the queue.
    pub fn len(&self) -> usize {
        self.queue.len()
    }

    /// Whether the queue is empty.
    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// The memory that the rows take, in bytes.
    pub fn size_bytes(&self) -> usize {
        self.bytes
    }
}
