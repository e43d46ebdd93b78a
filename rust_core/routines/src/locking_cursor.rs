//! The frame of a cursor or a loop that locks rows as they are fetched.
//!
//! It takes keys from a listing query, which stays suspended in between, and runs a locking query for them.
//!
//! A listed key may have gone because its row has a new one, which PostgreSQL would follow. The cursor cannot tell that
//! from a deletion and an insertion. So it lists the keys again at its end, and fails if one is new.

use phantom_base::sync::Arc;
use phantom_base::{Error, Set, sqlstate};
use phantom_statements::routine::{Bound, Source};
use phantom_statements::statement::{Body, LockingCursor, Prepared};
use phantom_types::codec::key::encode_column;
use phantom_types::{Array, BATCH_ROWS, Datum};

use crate::code::OPEN;
use crate::context::{Reply, Stop};
use crate::host::Action;
use crate::rows::Rows;

/// The limit on how often one fetch binds its query again after schema changes.
const REBINDS_MAX: u32 = 8;

/// The query whose rows a frame awaits.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Awaited {
    Listing,
    Locking,
    Existing,
    SecondListing,
}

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
    /// The length of those arrays.
    key_count: usize,
    awaited: Awaited,
    /// The encoded keys that it has tried to lock, unless it skips locked rows.
    passed: Set<Vec<u8>>,
    passed_bytes: usize,
    /// Whether one of them had gone.
    has_lost_key: bool,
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
        let source =
            |at: usize| statement.nested.as_ref().map_or(Source::Scalar(at), |it| it.sources[at]);
        Some(Box::new(Self {
            locking: Arc::clone(&cursor.locking),
            cursor,
            variables: (0..parameters.len()).map(source).zip(parameters.iter().cloned()).collect(),
            listed: None,
            keys: Vec::new(),
            key_count: 0,
            awaited: Awaited::Listing,
            passed: Set::new(),
            passed_bytes: 0,
            has_lost_key: false,
            rebinds: 0,
            rows: Rows::default(),
            wanted,
        }))
    }

    pub fn has_started(&self) -> bool {
        self.listed.is_some()
    }

    pub fn size_bytes(&self) -> usize {
        self.rows.size_bytes()
            + self.passed_bytes
            + self.listed.as_ref().map_or(0, Rows::size_bytes)
    }

    /// The request that binds the locking query again, if that is the query which has gone stale.
    pub fn rebind(&mut self) -> Option<Action> {
        self.rebinds += 1;
        (self.awaited == Awaited::Locking && self.rebinds <= REBINDS_MAX)
            .then(|| Action::Bind(Arc::clone(&self.cursor.binding)))
    }

    /// Continues until it must wait, or has served the fetch.
    pub fn run(&mut self, reply: Reply) -> Stop {
        match reply {
            Reply::Rows(rows, _) => {
                if let Some(stop) = self.take(rows) {
                    return stop;
                }
            }
            Reply::Bound(Bound::Statement(locking)) => return self.lock_with(locking),
            _ => {}
        }
        let Some(listed) = &mut self.listed else { return self.start(&self.cursor.listing, OPEN) };
        let missing = self.wanted.saturating_sub(self.rows.len()).min(BATCH_ROWS);
        if listed.is_empty() && listed.rest.is_none() {
            if self.has_lost_key {
                self.awaited = Awaited::SecondListing;
                return self.start(&self.cursor.listing, usize::MAX);
            }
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
        let rows: Vec<Vec<Datum>> = std::iter::from_fn(|| listed.pop()).take(missing).collect();
        for row in rows.iter().filter(|_| self.cursor.existing.is_some()) {
            let key = self.key_of(row);
            self.passed_bytes += size_of_val(&key) + key.len();
            self.passed.insert(key);
        }
        self.key_count = rows.len();
        self.awaited = Awaited::Locking;
        self.keys.clear();
        let arrays = &self.cursor.arrays;
        for (column, ty) in (rows[0].len() - arrays.len()..).zip(arrays) {
            let keys: Vec<Datum> = rows.iter().map(|row| row[column].clone()).collect();
            self.keys.push(Datum::Array(Array::of(*ty, &keys).into()));
        }
        self.start(&self.locking, usize::MAX)
    }

    /// Takes the rows of the awaited query. Returns the next step if they decide it.
    fn take(&mut self, mut rows: Rows) -> Option<Stop> {
        let lacks_rows = rows.len() < self.key_count;
        match std::mem::replace(&mut self.awaited, Awaited::Listing) {
            Awaited::Listing => self.listed = Some(rows),
            Awaited::Locking => {
                self.rows.append(rows);
                self.rebinds = 0;
                let existing =
                    self.cursor.existing.as_ref().filter(|_| lacks_rows && !self.has_lost_key)?;
                self.awaited = Awaited::Existing;
                return Some(self.start(existing, usize::MAX));
            }
            Awaited::Existing => self.has_lost_key = lacks_rows,
            Awaited::SecondListing => {
                self.has_lost_key = false;
                if std::iter::from_fn(|| rows.pop())
                    .any(|row| !self.passed.contains(&self.key_of(&row)))
                {
                    let message = "could not serialize access: another transaction may have changed the primary key of a cursor's row";
                    return Some(Stop::Fail(Error::new(sqlstate::SERIALIZATION_FAILURE, message)));
                }
            }
        }
        None
    }

    /// The encoded key of a listed row.
    fn key_of(&self, row: &[Datum]) -> Vec<u8> {
        let mut key = Vec::new();
        for value in &row[row.len() - self.cursor.arrays.len()..] {
            encode_column(value, &mut key);
        }
        key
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
        self.locking = locking;
        self.start(&self.locking, usize::MAX)
    }

    fn start(&self, query: &Arc<Prepared>, rows_max: usize) -> Stop {
        let value = |source: &Source| match *source {
            Source::Scalar(slot) if slot >= self.cursor.first_array => {
                self.keys.get(slot - self.cursor.first_array).cloned()
            }
            _ => self.variables.iter().find(|(it, _)| it == source).map(|(_, value)| value.clone()),
        };
        match query.nested.iter().flat_map(|it| &it.sources).map(value).collect() {
            Some(parameters) => Stop::Run(Arc::clone(query), parameters, rows_max),
            None => Stop::Fail(Error::unsupported(
                "a locking cursor whose key is named like a variable",
            )),
        }
    }
}
