//! The frame of a cursor or a loop that locks rows as they are fetched.
//!
//! It takes keys from a listing query, which stays suspended in between, and runs a locking query for them.
//! It cannot follow a row to another key, so its transaction cannot commit after such a change.
//! The locking query fails if a key has passed to another row. Its keys are then bisected, to skip only that one.

use phantom_base::sync::Arc;
use phantom_base::{Error, sqlstate};
use phantom_catalog::Table;
use phantom_ir::bound::WaitPolicy;
use phantom_statement::routine::view::CursorStep;
use phantom_statement::routine::{Bound, Source};
use phantom_statement::{Body, KeyReuse, LockingCursor, Prepared};
use phantom_types::{Array, BATCH_ROWS, Datum};

use crate::code::OPEN;
use crate::context::{Reply, Stop};
use crate::host::Action;
use crate::rows::Rows;

/// The limit on how often one fetch binds its query again after schema changes.
const REBINDS_MAX: u32 = 8;

/// The values of a listed row's key columns.
type Key = Vec<Datum>;

/// A running `LockingCursor`.
pub(crate) struct CursorFrame {
    cursor: Arc<LockingCursor>,
    /// `LockingCursor::locking`, as it was last bound.
    locking: Arc<Prepared>,
    /// The values that the cursor's variables had when it was opened.
    variables: Vec<(Source, Datum)>,
    /// The listing's remaining rows; `None` until it has started.
    listed: Option<Rows>,
    /// While the locking query runs: an array for each key column.
    keys: Vec<Datum>,
    /// The same keys by row.
    batch: Vec<Key>,
    /// The parts of a bisected batch that are still to be locked. The last comes first.
    parts: Vec<Vec<Key>>,
    /// See `CursorStep`.
    lease: Arc<()>,
    rebinds: u32,
    rows: Rows,
    /// The number of rows that the current fetch needs.
    pub wanted: usize,
}

impl CursorFrame {
    /// The frame for a statement whose first fetch needs `wanted` rows; `None` if it locks all rows at once.
    pub fn new(statement: &Prepared, parameters: &[Datum], wanted: usize) -> Option<Box<Self>> {
        let Body::Staged(staged) = &statement.body else { return None };
        let cursor = staged.locking.clone().filter(|_| wanted < usize::MAX)?;
        let source = |at: usize| {
            statement.nested.as_ref().map_or(Source::Scalar(at), |nested| nested.sources[at])
        };
        Some(Box::new(Self {
            locking: Arc::clone(&cursor.locking),
            cursor,
            variables: (0..parameters.len()).map(source).zip(parameters.iter().cloned()).collect(),
            listed: None,
            keys: Vec::new(),
            batch: Vec::new(),
            parts: Vec::new(),
            lease: Arc::default(),
            rebinds: 0,
            rows: Rows::default(),
            wanted,
        }))
    }

    pub fn has_started(&self) -> bool {
        self.listed.is_some()
    }

    pub fn size_bytes(&self) -> usize {
        self.rows.size_bytes() + self.listed.as_ref().map_or(0, Rows::size_bytes)
    }

    /// The query that it waits for, unless that only continues the listing.
    pub fn step(&self) -> Option<CursorStep> {
        if self.has_started() {
            (!self.keys.is_empty()).then(|| CursorStep::Locking(Arc::downgrade(&self.lease)))
        } else {
            Some(CursorStep::Listing(Arc::downgrade(&self.lease)))
        }
    }

    /// Handles a locking query that has met a replaced row. Returns false if the fetch must fail.
    pub fn skip_replaced(&mut self, reuse: KeyReuse) -> bool {
        // SKIP LOCKED may pass over any row that another transaction has changed.
        let mut locks = self.locking.main_query().into_iter().flat_map(|planned| &planned.locks);
        let may_skip =
            reuse == KeyReuse::Certain || locks.all(|lock| lock.wait_policy == WaitPolicy::Skip);
        if !may_skip || self.keys.is_empty() {
            return false;
        }
        self.keys.clear();
        let mut first = std::mem::take(&mut self.batch);
        if first.len() > 1 {
            let second = first.split_off(first.len() / 2);
            self.parts.extend([second, first]);
        }
        true
    }

    /// The request that binds the locking query again, if that is the query which has gone stale.
    pub fn rebind(&mut self) -> Option<Action> {
        self.rebinds += 1;
        (!self.keys.is_empty() && self.rebinds <= REBINDS_MAX)
            .then(|| Action::Bind(Arc::clone(&self.cursor.binding)))
    }

    /// Continues until it must wait, or has served the fetch.
    pub fn run(&mut self, reply: Reply) -> Stop {
        match reply {
            Reply::Rows(rows, _) if self.keys.is_empty() => self.listed = Some(rows),
            Reply::Rows(rows, _) => {
                self.add_locked(rows);
                self.keys.clear();
                self.rebinds = 0;
            }
            Reply::Bound(Bound::Statement(locking)) => return self.lock_with(locking),
            _ => {}
        }
        if let Some(part) = self.parts.pop() {
            return self.lock(part);
        }
        let Some(listed) = &mut self.listed else { return self.start(&self.cursor.listing, OPEN) };
        let missing = self.wanted.saturating_sub(self.rows.len()).min(BATCH_ROWS);
        if listed.is_empty() && listed.rest.is_none() {
            self.rows.count = self.rows.len() as u64;
            return Stop::Return(std::mem::take(&mut self.rows));
        }
        if missing == 0 {
            return Stop::Suspend(std::mem::take(&mut self.rows));
        }
        if listed.is_empty()
            && let Some(rest) = listed.rest.take()
        {
            return Stop::Fetch(rest, missing);
        }

        // Lock the next rows, whose last columns are their keys.
        let width = self.cursor.arrays.len();
        let rows = std::iter::from_fn(|| listed.pop()).take(missing);
        let batch = rows.map(|mut row| row.split_off(row.len() - width)).collect();
        self.lock(batch)
    }

    /// Adds the rows of a batch in the order of the listing, even if their sort keys have changed since.
    fn add_locked(&mut self, mut locked: Rows) {
        let end = self.locking.columns.len();
        let key_columns = end - self.cursor.arrays.len()..end;
        let mut placed = Vec::with_capacity(locked.len());
        let mut position = 0;
        while let Some(mut row) = locked.pop() {
            // Most rows follow the one before.
            let key: Key = row.drain(key_columns.clone()).collect();
            let mut candidates = (position..self.batch.len()).chain((0..position).rev());
            position = candidates.find(|at| self.batch[*at] == key).unwrap_or(position);
            placed.push((position, row));
        }
        placed.sort_by_key(|(position, _)| *position);
        for (_, row) in placed {
            self.rows.push(row);
        }
    }

    fn lock(&mut self, batch: Vec<Key>) -> Stop {
        for (column, ty) in self.cursor.arrays.iter().enumerate() {
            let values: Vec<Datum> = batch.iter().map(|key| key[column].clone()).collect();
            self.keys.push(Datum::Array(Array::of(*ty, &values).into()));
        }
        self.batch = batch;
        self.start(&self.locking, usize::MAX)
    }

    /// Runs a locking query that was bound again, unless its names have changed their meaning.
    fn lock_with(&mut self, locking: Arc<Prepared>) -> Stop {
        if locking.columns != self.locking.columns
            || locking.cursor_tables != self.locking.cursor_tables
        {
            return Stop::Fail(Error::unsupported(
                "fetching from a locking cursor whose tables have changed",
            ));
        }
        // A truncated or rewritten table has no record of the listed rows' deletions.
        let is_kept = |former: &Arc<Table>| {
            let mut now = tables_of(&locking).iter();
            now.any(|table| table.storage_id == former.storage_id && table.sets().eq(former.sets()))
        };
        if !tables_of(&self.locking).iter().all(is_kept) {
            return Stop::Fail(replaced_table());
        }
        self.locking = locking;
        self.start(&self.locking, usize::MAX)
    }

    fn start(&self, query: &Arc<Prepared>, rows_max: usize) -> Stop {
        let value = |source: &Source| match *source {
            Source::Scalar(slot) if slot >= self.cursor.first_array => {
                self.keys.get(slot - self.cursor.first_array).cloned()
            }
            _ => self
                .variables
                .iter()
                .find(|(variable, _)| variable == source)
                .map(|(_, value)| value.clone()),
        };
        match query.nested.iter().flat_map(|nested| &nested.sources).map(value).collect() {
            Some(parameters) => Stop::Run(Arc::clone(query), parameters, rows_max),
            None => Stop::Fail(Error::unsupported(
                "a locking cursor whose key is named like a variable",
            )),
        }
    }
}

fn tables_of(statement: &Prepared) -> &[Arc<Table>] {
    statement.main_query().map_or(&[], |planned| &planned.tables)
}

fn replaced_table() -> Error {
    let message = "could not serialize access: another transaction has replaced or moved the rows of a locking cursor's table";
    Error::new(sqlstate::SERIALIZATION_FAILURE, message).with_hint("Retry the transaction.")
}
