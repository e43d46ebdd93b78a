//! A scan that tries several access paths in turn.
//!
//! If all rows are needed, an index's row keys are collected first and fetched in key order. If only
//! the first rows are needed, they are fetched in small batches, in index order if required.
//!
//! Clustered rows, such as those of the last hour, are read as one table range. Stepping through
//! the table alongside the keys detects this.
//!
//! A path that yields unexpectedly many rows is left for the next, which skips the rows that were
//! already returned.

use std::collections::VecDeque;

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_catalog::Table;
use phantom_optimizer::path::{Access, Path, Place, Presorted, Ranges, Span};
use phantom_types::BATCH_ROWS;

use super::entries::Entries;
use crate::memory::Reservation;
use crate::op::{Cursor, KeyFilter, ReturnedKeys, Scan, ScanParts};
use crate::operator::{KeyUse, Operator, Progress, StepContext};
use crate::storage::RowSource;

/// Looking up one row takes as long as scanning this many consecutive rows.
const ROWS_PER_LOOKUP: usize = 4;
/// The number of rows read before judging whether rows are clustered. Fewer keys are always looked
/// up.
const CLUSTERING_SAMPLE_ROWS: usize = 64;

/// A scan of the table from the first collected key to the last, which tests for clustering.
struct Walk {
    source: Box<dyn RowSource>,
    /// The rows passed so far, and how many of them were among the collected keys.
    rows: usize,
    collected_rows: usize,
}

/// The operator that reads a table by the paths of an `Access`.
pub(crate) struct PathScan {
    /// The scan that reads the current rows.
    scan: Scan,
    is_reading: bool,
    table: Arc<Table>,
    /// The paths after the current one.
    paths: VecDeque<Path>,
    /// The entries of the current path, if that is not the table's.
    entries: Option<Entries>,
    walk: Option<Walk>,
    returned: ReturnedKeys,
    /// Receives the order of the rows, if only the first ones are wanted.
    presorted: Option<Presorted>,
    /// The sort keys by which all paths so far have ordered their rows.
    sorted_keys: usize,
    /// The size of the next batch of lookups; `None` if unordered keys are all collected first.
    lookup_batch_rows: Option<usize>,
    takes_any_rows: bool,
    usage: KeyUse,
    reservation: Reservation,
}

impl PathScan {
    /// A scan of all rows, which reads nothing before `start`.
    pub fn new(parts: ScanParts) -> Self {
        Self::with_batches(parts, BATCH_ROWS)
    }

    fn with_batches(parts: ScanParts, first_rows: usize) -> Self {
        Self {
            table: Arc::clone(&parts.table),
            scan: Scan::new(parts, first_rows),
            is_reading: false,
            paths: VecDeque::new(),
            entries: None,
            walk: None,
            returned: ReturnedKeys::default(),
            presorted: None,
            sorted_keys: usize::MAX,
            lookup_batch_rows: None,
            takes_any_rows: false,
            usage: KeyUse::default(),
            reservation: Reservation::new("Index Scan"),
        }
    }

    /// A scan by these paths. `first` is given if only the first rows are wanted, and says whether
    /// any will do.
    pub fn of(parts: ScanParts, access: Access, first: Option<(Presorted, bool)>) -> Self {
        let mut scan = Self::with_batches(parts, access.first_rows);
        if let Some((presorted, takes_any_rows)) = first {
            (scan.presorted, scan.takes_any_rows) = (Some(presorted), takes_any_rows);
            scan.lookup_batch_rows = Some(access.first_rows);
        }
        scan.start(access.paths, Vec::new());
        scan
    }

    /// Begins to read by these paths. An earlier reading must have ended.
    pub fn start(&mut self, paths: Vec<Path>, filters: Vec<KeyFilter>) {
        self.paths = if self.scan.passes_no_row() { VecDeque::new() } else { paths.into() };
        self.returned = ReturnedKeys::default();
        self.scan.filter_by(filters);
    }

    /// Reports to the sort the order that holds with the rows of one more path.
    fn report_order(&mut self, keys: usize) {
        self.sorted_keys = self.sorted_keys.min(keys);
        if let Some(presorted) = &self.presorted {
            presorted.set(self.sorted_keys);
        }
    }

    fn close_entries(&mut self) {
        self.usage.read += self.entries.take().map_or(0, |entries| entries.keys_read());
    }

    /// Notes that the current path is left for the next.
    fn switch(&mut self) {
        self.close_entries();
        let next = self.paths.front().and_then(|path| path.ranges.first());
        self.usage.switched_to = next.map(|ranges| ranges.relation.oid);
    }

    /// Selects the next rows to read. Returns false if the step's budget is spent first.
    fn find(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        loop {
            let Some(entries) = &mut self.entries else {
                let path = self.paths.pop_front().expect("the last path is the fallback");
                if path.of_table().is_some() {
                    self.read_table(path);
                    return Ok(true);
                }
                // An older snapshot lacks the entries of a later index.
                if cx.storage.is_as_new_as(&self.table)? {
                    self.entries = Some(Entries::new(path));
                } else {
                    self.switch();
                }
                continue;
            };
            if self.walk.is_none() && entries.are_too_many(self.returned.size_bytes(), cx) {
                self.switch();
                continue;
            }
            let few =
                self.lookup_batch_rows.filter(|_| entries.presorted > 0 || self.takes_any_rows);
            if entries.are_read()
                && few.is_none()
                && entries.keys.len() >= CLUSTERING_SAMPLE_ROWS
                && !cx.storage.records_reads()
            {
                return self.read_if_clustered(cx);
            }
            if entries.are_read() || few.is_some_and(|few| entries.keys.len() >= few) {
                self.look_up();
                return Ok(true);
            }
            if cx.take(1) == 0 {
                return Ok(false);
            }
            entries.read(few.unwrap_or(usize::MAX), &self.returned, cx)?;
        }
    }

    /// Starts looking up the collected keys.
    fn look_up(&mut self) {
        let entries = self.entries.as_mut().expect("entries were collected");
        let (keys, presorted) = (entries.take_keys(), entries.presorted);
        if !entries.are_read() {
            self.returned.add(&keys);
            self.lookup_batch_rows = self.lookup_batch_rows.map(|few| (few * 2).min(BATCH_ROWS));
        }
        self.report_order(presorted);
        self.scan.read(Cursor::new(Ranges::of_keys(&self.table, keys)));
    }

    /// Starts reading the collected keys, as a range if they are clustered. Returns false if the
    /// step's budget is spent before that is decided.
    fn read_if_clustered(&mut self, cx: &mut StepContext<'_>) -> Result<bool> {
        let entries = self.entries.as_mut().expect("entries were collected");
        if self.walk.is_none() {
            entries.sort();
        }
        let keys = &entries.keys;
        let (Some(first), Some(last)) = (keys.first(), keys.last()) else {
            unreachable!("the keys are not empty");
        };
        // The end is the smallest key after `last`.
        let span = Span { start: first.clone(), end: Some([last.as_slice(), &[0]].concat()) };
        if self.walk.is_none() {
            let (start, end) = span.bounds();
            let source = cx.storage.scan(&self.table, start, end)?;
            self.walk = Some(Walk { source, rows: 0, collected_rows: 0 });
        }
        let walk = self.walk.as_mut().expect("the walk has begun");
        let mut is_clustered = false;
        while !is_clustered
            && walk.rows <= ROWS_PER_LOOKUP * walk.collected_rows + CLUSTERING_SAMPLE_ROWS
        {
            if cx.take(1) == 0 {
                return Ok(false);
            }
            let row = walk.source.next()?;
            is_clustered = row.is_none();
            walk.rows += usize::from(!is_clustered);
            walk.collected_rows += usize::from(
                keys.get(walk.collected_rows).map(Vec::as_slice) == row.map(|scanned| scanned.key),
            );
        }
        self.usage.read += walk.rows as u64 + walk.source.skipped();
        self.walk = None;
        if is_clustered {
            self.read_table(Path::of(Ranges::of_table(&self.table, vec![Place::Span(span)])));
        } else {
            self.look_up();
        }
        Ok(true)
    }

    /// Starts reading the table itself, skipping the rows already returned.
    fn read_table(&mut self, mut path: Path) {
        self.report_order(path.presorted);
        let cursor = Cursor::new(path.ranges.swap_remove(0)).at_most(path.rows_max);
        self.scan.read(cursor.without(self.returned.clone()));
    }

    /// Decides what follows the current rows.
    fn end_reading(&mut self) {
        self.is_reading = false;
        if let Some(returned) = self.scan.cursor().take_returned() {
            self.returned = returned;
            self.switch();
        } else if self.entries.as_ref().is_none_or(Entries::are_read) {
            self.close_entries();
            self.paths.clear();
        }
    }
}

impl Operator for PathScan {
    fn removed(&self) -> u64 {
        self.scan.removed()
    }

    fn key_use(&self) -> KeyUse {
        let scan_use = self.scan.key_use();
        let read =
            scan_use.read + self.usage.read + self.entries.as_ref().map_or(0, Entries::keys_read);
        KeyUse { read, switched_to: self.usage.switched_to, ..scan_use }
    }

    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        loop {
            if !self.is_reading {
                if self.paths.is_empty() {
                    return Ok(Progress::Done);
                }
                self.is_reading = self.find(cx)?;
                let entries = self.entries.as_ref().map_or(0, Entries::size_bytes);
                cx.memory.resize(&mut self.reservation, entries + self.returned.size_bytes())?;
                if !self.is_reading {
                    return Ok(Progress::Yield);
                }
            }
            match self.scan.step(cx)? {
                Progress::Done => self.end_reading(),
                progress => return Ok(progress),
            }
        }
    }
}
