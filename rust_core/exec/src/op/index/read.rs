//! Index scan: reads entries, then fetches their rows.
//!
//! If all rows are needed, all row keys are collected first and fetched in key order. If only the
//! first rows are needed, they are fetched in small batches, in index order if required.
//!
//! Clustered rows, such as those of the last hour, are read as one table range. Stepping through
//! the table alongside the keys detects this.
//!
//! If the index yields unexpectedly many rows, the scan switches to the next access path, because
//! sequential reads cost less than look-ups. Rows already returned are skipped.

use phantom_base::sync::Arc;
use phantom_base::{Result, Set, Timestamp};
use phantom_query::catalog::Table;
use phantom_types::BATCH_ROWS;

use super::Access;
use super::access::{Entries, Place};
use super::order::{Order, Presorted, Sorted};
use crate::memory::Reservation;
use crate::op::{Scan, ScanParts};
use crate::operator::{KeyUse, Operator, Progress, StepContext};
use crate::storage::{RowSource, ScannedRow};

/// The most bytes of row keys that are collected, for each row that may be looked up.
pub(super) const KEY_BYTES: usize = 128;
/// Looking up one row takes as long as scanning this many consecutive rows.
const CLOSE: usize = 4;
/// The number of rows read before judging whether rows are clustered. Fewer keys are always looked
/// up.
const CLOSE_FROM: usize = 64;

/// Creates the operator for a scan, given the order in which its rows are wanted.
pub(crate) fn scan_rows(mut parts: ScanParts, order: Option<&Order<'_>>) -> Box<dyn Operator> {
    if matches!(parts.access, Access::Keys(_) | Access::Prefixes(_) | Access::Range { .. }) {
        return Box::new(Scan::new(parts));
    }
    let ahead = std::mem::replace(&mut parts.access, Access::Keys(Vec::new()));
    let (table, first_rows) = (parts.table.clone(), parts.first_rows.clamp(1, BATCH_ROWS));
    let scan = Scan::new(parts);
    if scan.is_exhausted() {
        return Box::new(scan);
    }
    Box::new(IndexScan {
        scan,
        table,
        ahead: Some(ahead),
        presorted: order.map(|order| order.presorted.clone()),
        takes_few: order.is_none() && first_rows < BATCH_ROWS,
        rows: first_rows,
        named: Named::default(),
        walk: None,
        returned: Set::new(),
        is_reading: false,
        has_left_index: false,
        held: Reservation::new("Index Scan"),
    })
}

/// The row keys collected from index entries.
#[derive(Default)]
pub(super) struct Named {
    pub keys: Vec<Vec<u8>>,
    /// The size of these keys, and of those already looked up.
    pub bytes: usize,
    /// The position of the place being read, and its open scan.
    pub at: usize,
    source: Option<Box<dyn RowSource>>,
}

/// A scan of the table from the first collected key to the last, which tests for clustering.
struct Walk {
    source: Box<dyn RowSource>,
    /// The rows passed so far, and how many of them were among the collected keys.
    rows: usize,
    named: usize,
}

/// The operator that reads a table through an index.
struct IndexScan {
    /// The scan that reads the current rows.
    scan: Scan,
    table: Arc<Table>,
    /// The access path for the rows after those.
    ahead: Option<Access>,
    /// Set if an order is wanted.
    presorted: Option<Presorted>,
    /// Whether only the first rows are needed, in any order.
    takes_few: bool,
    /// The size of the next batch of lookups, if rows are fetched in small batches.
    rows: usize,
    named: Named,
    walk: Option<Walk>,
    /// The keys of rows that were looked up before.
    returned: Set<Vec<u8>>,
    is_reading: bool,
    has_left_index: bool,
    held: Reservation,
}

impl IndexScan {
    /// Reports to the sort the order that holds for all rows, past and future.
    fn come_sorted(&self, sorted: Option<Sorted>) {
        if let Some(presorted) = &self.presorted {
            presorted.set(sorted.map_or(0, |sorted| sorted.keys));
        }
    }

    /// Selects the next rows to read. Returns false if the step's budget is spent first.
    fn find(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        while let Some(Access::Index(index)) = &mut self.ahead {
            let named = &mut self.named;
            let is_first = named.at == 0 && named.source.is_none();
            let is_many = named.keys.len() + self.returned.len() > index.rows_max;
            if is_many
                || named.bytes > (index.rows_max * KEY_BYTES).min(cx.memory.spare_bytes())
                || is_first && !cx.storage.is_as_new_as(&self.table)?
            {
                let next = std::mem::replace(index.instead.as_mut(), Access::Keys(Vec::new()));
                let is_table = !matches!(next, Access::Index(_));
                assert!(is_table || self.returned.is_empty(), "rows come by one index alone");
                let bytes = if self.returned.is_empty() { 0 } else { named.bytes };
                self.named = Named { bytes, ..Named::default() };
                (self.ahead, self.has_left_index) = (Some(next), true);
                continue;
            }
            let sorted = index.sorted;
            let is_through = named.at == index.places.len();
            let is_enough = named.keys.len() >= self.rows;
            let are_few = sorted.is_some() || self.takes_few;
            if is_through && !are_few && named.keys.len() >= CLOSE_FROM {
                return self.read_close(cx);
            }
            if is_through || is_enough && are_few {
                self.look_up(sorted, is_through);
                return Ok(true);
            }
            if cx.take(1) == 0 {
                return Ok(false);
            }
            self.named.read(index, cx)?;
        }
        self.read_table(cx)?;
        Ok(true)
    }

    /// Starts looking up the collected keys. `are_last` means that no more follow.
    fn look_up(&mut self, sorted: Option<Sorted>, are_last: bool) {
        self.come_sorted(sorted);
        let mut keys = std::mem::take(&mut self.named.keys);
        if sorted.is_none() {
            keys.sort_unstable();
        }
        if are_last {
            self.ahead = None;
        } else {
            self.returned.extend(keys.iter().cloned());
            self.rows = (self.rows * 2).min(BATCH_ROWS);
        }
        self.scan.read(Access::Keys(keys), None);
    }

    /// Starts reading the collected keys, as a range if they are clustered. Returns false if the
    /// step's budget is spent before that is decided.
    fn read_close(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        let keys = &mut self.named.keys;
        if self.walk.is_none() {
            keys.sort_unstable();
        }
        let (Some(first), Some(last)) = (keys.first(), keys.last()) else {
            unreachable!("they are enough to be judged");
        };
        // The end is the smallest key after `last`.
        let (start, end) = (Some(first.clone()), Some([last.as_slice(), &[0]].concat()));
        if self.walk.is_none() {
            let source = cx.storage.scan(&self.table, start.as_deref(), end.as_deref())?;
            self.walk = Some(Walk { source, rows: 0, named: 0 });
        }
        let walk = self.walk.as_mut().expect("it has begun");
        while walk.rows <= CLOSE * walk.named + CLOSE_FROM {
            if cx.take(1) == 0 {
                return Ok(false);
            }
            let Some(row) = walk.source.next()? else {
                (self.walk, self.ahead) = (None, None);
                self.come_sorted(None);
                self.scan.read(Access::Range { start, end }, None);
                return Ok(true);
            };
            walk.rows += 1;
            walk.named += usize::from(keys.get(walk.named).is_some_and(|key| key == row.key));
        }
        self.walk = None;
        self.look_up(None, true);
        Ok(true)
    }

    /// Starts reading the table itself, skipping the rows already returned.
    fn read_table(&mut self, cx: &StepContext<'_>) -> Result<()> {
        let (range, sorted) = match self.ahead.take().expect("there is more to be read") {
            Access::Sorted(span, sorted) => {
                let start = Some(span.start);
                (Access::Range { start, end: span.end }, Some(sorted))
            }
            range => (range, None),
        };
        self.come_sorted(sorted.filter(|_| self.returned.is_empty()));
        let Access::Range { start, end } = &range else {
            unreachable!("what keys are known is looked up by them");
        };
        let (start, end) = (start.as_deref(), end.as_deref());
        let mut source = match sorted {
            Some(Sorted { backward: true, .. }) => cx.storage.scan_back(&self.table, start, end)?,
            _ => cx.storage.scan(&self.table, start, end)?,
        };
        if !self.returned.is_empty() {
            let returned = std::mem::take(&mut self.returned);
            source = without(source, returned);
        }
        self.scan.read(range, Some(source));
        Ok(())
    }

    fn reserve(&mut self, cx: &mut StepContext<'_>) -> Result<()> {
        cx.memory.resize(&mut self.held, self.named.bytes)
    }
}

impl Named {
    /// Reads the next entry.
    pub fn read(&mut self, index: &Entries, cx: &StepContext<'_>) -> Result<()> {
        let row = match index.places.get(self.at).expect("there is a place left") {
            Place::Key(key) => {
                self.at += 1;
                cx.storage.get(&index.relation, key)?.map(|row| row.bytes)
            }
            Place::Span(span) => {
                if self.source.is_none() {
                    let (start, end) = (Some(span.start.as_slice()), span.end.as_deref());
                    self.source = Some(match index.sorted {
                        Some(Sorted { backward: true, .. }) => {
                            cx.storage.scan_back(&index.relation, start, end)?
                        }
                        _ => cx.storage.scan(&index.relation, start, end)?,
                    });
                }
                let source = self.source.as_mut().expect("it was opened");
                let row = source.next()?.map(|row| row.bytes.to_vec());
                if row.is_none() {
                    (self.at, self.source) = (self.at + 1, None);
                }
                row
            }
        };
        self.bytes += row.as_ref().map_or(0, |key| key.len() + size_of::<Vec<u8>>());
        self.keys.extend(row);
        Ok(())
    }
}

impl Operator for IndexScan {
    fn removed(&self) -> u64 {
        self.scan.removed()
    }

    fn key_use(&self) -> KeyUse {
        KeyUse { has_left_index: self.has_left_index, ..self.scan.key_use() }
    }

    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        loop {
            if !self.is_reading {
                self.is_reading = self.find(cx)?;
                self.reserve(cx)?;
            }
            if !self.is_reading {
                return Ok(Progress::Yield);
            }
            match self.scan.step(cx)? {
                Progress::Done if self.ahead.is_some() => self.is_reading = false,
                progress => return Ok(progress),
            }
        }
    }
}

/// Wraps a source so that it skips the rows with some keys.
pub(super) fn without(source: Box<dyn RowSource>, returned: Set<Vec<u8>>) -> Box<dyn RowSource> {
    Box::new(Others { source, returned, row: Row::default() })
}

/// A source that skips the rows already returned.
struct Others {
    source: Box<dyn RowSource>,
    returned: Set<Vec<u8>>,
    row: Row,
}

/// A copy of the current row, because a source lends a row only until its next call.
#[derive(Default)]
struct Row {
    key: Vec<u8>,
    bytes: Vec<u8>,
    version: Timestamp,
}

impl RowSource for Others {
    fn next(&mut self) -> Result<Option<ScannedRow<'_>>> {
        loop {
            let Some(row) = self.source.next()? else { return Ok(None) };
            if self.returned.contains(row.key) {
                continue;
            }
            let own = &mut self.row;
            own.key.clear();
            own.key.extend_from_slice(row.key);
            own.bytes.clear();
            own.bytes.extend_from_slice(row.bytes);
            own.version = row.version;
            break;
        }
        let Row { key, bytes, version } = &self.row;
        Ok(Some(ScannedRow { key, bytes, version: *version }))
    }
}
