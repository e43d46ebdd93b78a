//! The rows that a portal holds, and its position among them.
//!
//! A query runs once, and only forward. A cursor that may move backward keeps the rows that it has passed.

use std::collections::VecDeque;
use std::ops::Range;

use phantom_base::{Error, Result, sqlstate};
use phantom_types::Batch;

/// The size of the passed rows that a cursor keeps if it has neither SCROLL nor NO SCROLL.
const RECENT_BYTES_MAX: usize = 1 << 20;

/// The passed rows that a portal keeps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum History {
    #[default]
    None,
    Recent,
    All,
}

/// Batches of rows before and after a position.
#[derive(Debug, Default)]
pub(super) struct RowBuffer {
    history: History,
    passed: VecDeque<Batch>,
    passed_bytes: usize,
    ahead: VecDeque<Batch>,
    ahead_bytes: usize,
    /// The number of passed rows in the first batch of `ahead`.
    offset: usize,
    /// The number of all passed rows.
    passed_rows: u64,
    /// Whether a fetch has gone beyond the last row.
    pub is_past_end: bool,
}

impl RowBuffer {
    pub fn new(history: History) -> Self {
        Self { history, ..Self::default() }
    }

    pub fn size_bytes(&self) -> usize {
        self.passed_bytes + self.ahead_bytes
    }

    pub fn has_rows_ahead(&self) -> bool {
        !self.ahead.is_empty()
    }

    /// The number of the current row from 1 on. 0 is before the first row, and one more than the last is after it.
    pub fn position(&self) -> u64 {
        self.passed_rows + u64::from(self.is_past_end)
    }

    pub fn is_on_row(&self) -> bool {
        self.passed_rows > 0 && !self.is_past_end
    }

    /// Appends the query's next rows.
    pub fn push(&mut self, batch: Batch) {
        if !batch.is_empty() {
            self.ahead_bytes += batch.size_bytes();
            self.ahead.push_back(batch);
        }
    }

    /// Moves over at most `wanted` rows of one batch, and returns their number.
    pub fn skip(&mut self, wanted: u64) -> u64 {
        let Some(rows) = self.next_rows(wanted) else { return 0 };
        self.pass(&rows);
        rows.len() as u64
    }

    /// Like `skip`, but returns the rows.
    pub fn take(&mut self, wanted: u64) -> Option<Batch> {
        let rows = self.next_rows(wanted)?;
        if self.history == History::None && rows.len() == self.ahead[0].len() {
            return self.pass(&rows);
        }
        let taken = gather(&self.ahead[0], rows.clone());
        self.pass(&rows);
        Some(taken)
    }

    fn next_rows(&self, wanted: u64) -> Option<Range<usize>> {
        let count = ((self.ahead.front()?.len() - self.offset) as u64).min(wanted) as usize;
        (count > 0).then(|| self.offset..self.offset + count)
    }

    /// Passes the next rows. Returns their batch if it has no further use.
    fn pass(&mut self, rows: &Range<usize>) -> Option<Batch> {
        self.passed_rows += rows.len() as u64;
        self.offset = rows.end;
        if rows.end < self.ahead[0].len() {
            return None;
        }
        let batch = self.ahead.pop_front()?;
        self.offset = 0;
        self.ahead_bytes -= batch.size_bytes();
        if self.history == History::None {
            return Some(batch);
        }

        self.passed_bytes += batch.size_bytes();
        self.passed.push_back(batch);
        while self.history == History::Recent
            && self.passed_bytes - self.passed[0].size_bytes() > RECENT_BYTES_MAX
        {
            self.passed_bytes -= self.passed.pop_front()?.size_bytes();
        }
        None
    }

    /// Moves back by `count` positions, or to the start.
    ///
    /// # Errors
    /// `55000` if no rows are kept, and `0A000` if too few are.
    pub fn go_back(&mut self, count: u64) -> Result<()> {
        const HINT: &str = "Declare the cursor with SCROLL.";
        if self.history == History::None {
            let message = "cursor can only scan forward";
            return Err(
                Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message).with_hint(HINT)
            );
        }
        let target = self.position().saturating_sub(count);
        self.is_past_end = target > self.passed_rows;

        // The batch of the new current row becomes the first one ahead.
        while self.passed_rows - self.offset as u64 >= target.max(1) {
            let batch = self.passed.pop_back().ok_or_else(|| {
                Error::unsupported(format!(
                    "moving back over more than {RECENT_BYTES_MAX} bytes of rows without SCROLL"
                ))
                .with_hint(HINT)
            })?;
            self.passed_rows -= self.offset as u64;
            self.offset = batch.len();
            self.passed_bytes -= batch.size_bytes();
            self.ahead_bytes += batch.size_bytes();
            self.ahead.push_front(batch);
        }
        self.offset -= self.passed_rows.saturating_sub(target) as usize;
        self.passed_rows = self.passed_rows.min(target);
        if self.has_rows_ahead() {
            self.pass(&(self.offset..self.offset));
        }
        Ok(())
    }

    /// Moves back over at most `wanted` rows of one batch, and returns them, nearest first. `None` at the start.
    ///
    /// # Errors
    /// As `go_back`.
    pub fn take_backward(&mut self, wanted: u64) -> Result<Option<Batch>> {
        self.go_back(1)?;
        let (batch, end) = match (self.offset, self.passed.back()) {
            (0, None) => return Ok(None),
            (0, Some(batch)) => (batch, batch.len()),
            (offset, _) => (&self.ahead[0], offset),
        };
        let count = wanted.min(end as u64);
        let taken = gather(batch, (end - count as usize..end).rev());
        self.go_back(count - 1)?;
        Ok(Some(taken))
    }
}

/// Copies the selected rows at these positions.
fn gather(batch: &Batch, positions: impl Iterator<Item = usize>) -> Batch {
    let rows: Vec<u32> = positions.map(|at| batch.selection().row(at) as u32).collect();
    Batch::new(batch.columns().iter().map(|column| column.gather(&rows)).collect(), rows.len())
}
