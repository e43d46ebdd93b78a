//! Returns the rows of a locking cursor as they are fetched.
//!
//! As in PostgreSQL, a row is left out if the cursor's own transaction has changed it in the meantime. A row of a
//! locking subquery may already have been joined or counted, so its change fails the fetch instead.

use std::collections::VecDeque;

use phantom_base::{Error, Result};
use phantom_ir::bound::{NEXT_FETCH, TRY_LOCKS};
use phantom_types::{Batch, Datum};

use super::{LockedColumns, LockedRows};
use crate::memory::Reservation;
use crate::operator::{Operator, Progress, RowState, StepContext};
use crate::pause::{CallQueue, PendingCalls};
use crate::storage::LockedRow;

/// A buffered batch with fewer rows than this is merged with the next one.
const JOINED_ROWS_MAX: usize = 64;

/// The configuration of a `FetchRows`.
pub(crate) struct FetchParts {
    pub input: Box<dyn Operator>,
    pub identities: Vec<LockedColumns>,
    /// The number of columns returned.
    pub width: usize,
    pub queue: CallQueue,
    pub locked: LockedRows,
    /// Whether it reads the whole input first, so that all rows are locked before the first fetch.
    pub reads_ahead: bool,
    /// The most rows of a returned batch.
    pub batch_rows: usize,
    /// The most rows to return. The input must yield any further rows singly, so that only the needed ones are locked.
    pub limit: Option<u64>,
    /// Whether such a further row is passed over if another transaction has taken it.
    pub skips_locked: bool,
    /// The number of rows after which another operator has cut the input.
    pub cut_after: Option<u64>,
    /// Whether PostgreSQL may make the volatile calls row by row, even if a sort or a join makes them first here.
    pub may_call_later: bool,
}

/// Pauses the query until its session fetches rows, and then returns that many.
pub(crate) struct FetchRows {
    parts: FetchParts,
    batches: VecDeque<Batch>,
    /// The rows of locking subqueries, each with the number of the first result row that may depend on it.
    watched: VecDeque<(u64, LockedRow)>,
    /// The volatile calls that the input has made for rows which are still buffered, or after its last row. Each entry
    /// has the number of such a row, and the number of earlier calls.
    early_calls: VecDeque<(u64, u64)>,
    /// The number of volatile calls when the input last returned.
    calls: u64,
    /// The number of rows that fetches have returned or skipped.
    rows_passed: u64,
    bytes: usize,
    reservation: Reservation,
    is_input_exhausted: bool,
    rows_read: u64,
    /// The next row of the first batch.
    row: usize,
    /// The number of rows that the current fetch still needs.
    wanted: usize,
    next_fetch: Option<PendingCalls>,
    rows_skipped: u64,
    /// The attempt to lock the only buffered row.
    attempt: Option<PendingCalls>,
}

impl FetchRows {
    pub fn new(parts: FetchParts) -> Self {
        Self {
            parts,
            batches: VecDeque::new(),
            watched: VecDeque::new(),
            early_calls: VecDeque::new(),
            calls: 0,
            rows_passed: 0,
            bytes: 0,
            reservation: Reservation::new("Row buffer"),
            is_input_exhausted: false,
            rows_read: 0,
            row: 0,
            wanted: 0,
            next_fetch: None,
            rows_skipped: 0,
            attempt: None,
        }
    }

    fn needs_input(&self) -> bool {
        let is_below_limit =
            self.parts.limit.is_none_or(|limit| self.rows_read - self.rows_skipped < limit);
        // A replacement is locked only by the fetch that returns it, so that no ROLLBACK TO comes between the two.
        let is_due = if self.rows_skipped > 0 && self.parts.limit.is_some() {
            self.batches.is_empty() && self.wanted > 0
        } else {
            self.parts.reads_ahead || self.batches.is_empty()
        };
        !self.is_input_exhausted && is_below_limit && is_due
    }

    /// Attributes the latest volatile calls to the next row of the input.
    fn note_calls(&mut self) {
        let before = std::mem::replace(&mut self.calls, self.parts.queue.volatile_calls());
        if self.calls > before {
            self.early_calls.push_back((self.rows_read, before));
        }
    }

    /// Attributes the volatile calls to the end of the input, if all were made before its first row although
    /// PostgreSQL may make them row by row.
    fn postpone_calls(&mut self) {
        let is_cut = self.parts.cut_after.is_some_and(|bound| self.rows_read >= bound);
        if self.parts.may_call_later && self.calls > 1 && self.early_calls == [(0, 0)] {
            self.early_calls[0].0 = self.rows_read.saturating_sub(is_cut.into());
        }
    }

    /// The number of calls that only a further fetch would need.
    fn calls_ahead(&mut self) -> u64 {
        let due = self.early_calls.partition_point(|(row, _)| *row < self.rows_passed);
        self.early_calls.drain(..due);
        self.early_calls.front().map_or(0, |(_, before)| self.calls - before)
    }

    /// Whether a row may follow, or the error of `lacks_rows`.
    fn may_have_rows(&self) -> bool {
        let is_replaceable = !self.is_input_exhausted
            && self.parts.limit.is_some_and(|limit| self.rows_read - self.rows_skipped < limit);
        !self.batches.is_empty() || is_replaceable || self.lacks_rows()
    }

    /// Adds a batch to the buffer. Watched rows arrive singly, and are joined into batches again.
    fn buffer(&mut self, mut batch: Batch) {
        let first = self.rows_read;
        self.watched.extend(self.parts.locked.take_watched().into_iter().map(|row| (first, row)));
        self.rows_read += batch.rows() as u64;

        if self.batches.back().is_some_and(|buffered| buffered.rows() < JOINED_ROWS_MAX)
            && let Some(last) = self.batches.pop_back()
        {
            self.bytes -= last.size_bytes();
            let rows = last.rows() + batch.rows();
            let mut columns = last.into_columns();
            columns.iter_mut().zip(batch.columns()).for_each(|(column, more)| column.append(more));
            batch = Batch::new(columns, rows);
        }
        self.bytes += batch.size_bytes();
        self.batches.push_back(batch);
    }

    /// Buffers rows of the input. Returns false if the input yields first.
    fn fill(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        let metered_bytes = cx.eval.meter.held();
        while self.needs_input() {
            match self.parts.input.step(cx)? {
                Progress::Batch(batch) => {
                    self.note_calls();
                    self.buffer(batch);
                    if self.parts.skips_locked
                        && self.parts.limit.is_some_and(|limit| self.rows_read > limit)
                    {
                        self.attempt =
                            Some(self.parts.queue.post(TRY_LOCKS, vec![vec![Datum::Bool(true)]]));
                    }
                    cx.memory.resize(&mut self.reservation, self.bytes)?;
                    cx.eval.meter.settle(metered_bytes);
                }
                Progress::Yield => return Ok(false),
                Progress::Done => {
                    self.note_calls();
                    self.postpone_calls();
                    self.is_input_exhausted = true;
                }
            }
        }
        Ok(true)
    }

    /// Drops a replacement row that could not be locked. Returns false if it has dropped the row, or if the
    /// attempt is still under way.
    fn await_locks(&mut self, cx: &mut StepContext<'_>) -> bool {
        let Some(attempt) = &self.attempt else { return true };
        let Some(results) = attempt.poll(cx) else { return false };
        self.attempt = None;
        let is_locked =
            results.iter().flatten().flatten().any(|result| *result == Datum::Bool(true));
        if !is_locked {
            self.batches.clear();
            self.bytes = 0;
            self.rows_skipped += 1;
            self.rows_passed += 1;
        }
        is_locked
    }

    /// Asks the session for the size of its next fetch, if the last one is served.
    fn await_fetch(&mut self, cx: &mut StepContext<'_>) {
        if self.wanted > 0 {
            return;
        }
        let ahead = Datum::Int8(self.calls_ahead().cast_signed());
        let post = || self.parts.queue.post(NEXT_FETCH, vec![vec![ahead]]);
        if let Some(results) = self.next_fetch.get_or_insert_with(post).poll(cx) {
            let count = results.iter().flatten().flatten().find_map(Datum::as_i64);
            self.wanted = count.and_then(|rows| usize::try_from(rows).ok()).unwrap_or(usize::MAX);
            self.next_fetch = None;
        }
    }

    fn is_unchanged(&self, batch: &Batch, row: usize, cx: &StepContext<'_>) -> Result<bool> {
        for columns in &self.parts.identities {
            let (key, version) = columns.identity(batch, row)?;
            let state = cx.row_state(columns.table(batch, row)?, &key, version)?;
            if !matches!(state, RowState::Unchanged(_)) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether PostgreSQL might replace a skipped row with one beyond the limit, which is not locked here.
    fn lacks_rows(&self) -> bool {
        self.is_input_exhausted
            && self.rows_skipped > 0
            && self.parts.cut_after.is_some_and(|bound| self.rows_read >= bound)
    }
}

/// Refuses a result that comes from changed rows of locking subqueries.
fn check_unchanged(watched: impl Iterator<Item = LockedRow>, cx: &StepContext<'_>) -> Result<()> {
    for row in watched {
        if !matches!(
            cx.row_state(&row.table, &row.key, row.version.unwrap_or_default())?,
            RowState::Unchanged(_)
        ) {
            let error = Error::unsupported(
                "changing rows that a cursor has yet to fetch from a locking subquery",
            );
            return Err(error.with_hint("Put the locking clause on the outermost query."));
        }
    }
    Ok(())
}

impl Operator for FetchRows {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        if !self.fill(cx)? || !self.await_locks(cx) {
            return Ok(Progress::Yield);
        }
        // The calls after the last row belong to the fetch that finds no row.
        if !self.may_have_rows() && self.calls_ahead() == 0 {
            return Ok(Progress::Done);
        }
        self.await_fetch(cx);
        if self.wanted == 0 || self.needs_input() {
            return Ok(Progress::Yield);
        }
        if !self.may_have_rows() {
            return Ok(Progress::Done);
        }
        let Some(batch) = self.batches.front() else {
            return Err(Error::unsupported(
                "changing rows that a cursor with LIMIT and a locking clause has yet to fetch",
            ));
        };

        // Take the next rows, without those that have changed.
        let count = cx.take(self.wanted.min(self.parts.batch_rows).min(batch.rows() - self.row));
        let rows = self.row..self.row + count;
        self.rows_passed += count as u64;
        let due = self.watched.partition_point(|(first, _)| *first < self.rows_passed);
        check_unchanged(self.watched.drain(..due).map(|(_, row)| row), cx)?;
        let mut kept = Vec::with_capacity(count);
        for (at, row) in (0..).zip(rows.clone()) {
            if self.is_unchanged(batch, row, cx)? {
                kept.push(at);
            }
        }
        let columns = batch.columns().iter().take(self.parts.width);
        let mut fetched =
            Batch::new(columns.map(|column| column.slice(rows.clone())).collect(), count);
        self.rows_skipped += (count - kept.len()) as u64;
        self.wanted -= kept.len();

        self.row = rows.end;
        if self.row == batch.rows() {
            self.row = 0;
            self.bytes -= batch.size_bytes();
            self.batches.pop_front();
            cx.memory.resize(&mut self.reservation, self.bytes)?;
        }
        if kept.is_empty() {
            return Ok(Progress::Yield);
        }
        fetched.select(kept);
        Ok(Progress::Batch(fetched.compact()))
    }
}
