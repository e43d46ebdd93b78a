//! Decides where one output table ends and the next begins.
//!
//! - Where a table of the level beneath ends, so that a later compaction rewrites no table for the
//!   sake of a few keys. For flushes, this lets level 0 drain in independent ranges.
//! - At the edge of a large group of keys with one prefix, such as a relation. Appended keys then
//!   overlap nothing and move down unread, and a dropped relation leaves whole files.
//! - At a limit on its size, and on the bytes beneath it.

use std::sync::Arc;

use phantom_base::{Map, Set};

use super::shape::GROWTH_MAX;
use crate::memtable::SkipList;
use crate::table::{Table, TableBuilder};
use crate::version::Run;
use crate::{EngineOptions, key};

/// A flush is cut into about this many tables at most, unless they are full.
const FLUSHED_TABLES_MAX: u64 = 32;

/// The size from which a part of a flush is worth a file of its own.
pub(crate) fn flushed_bytes_min(options: &EngineOptions) -> u64 {
    options.table_bytes / 16
}

/// Follows ascending keys through the bounds of a run's tables.
pub(crate) struct RunPosition {
    run: Run,
    at: usize,
    /// The first table that does not end before the current key.
    table: Option<Arc<Table>>,
}

impl RunPosition {
    pub fn new(run: Run) -> Self {
        Self { table: run.get(0).cloned(), at: 0, run }
    }

    /// Moves to a logical key; returns the bytes of the tables that it has left behind.
    fn advance(&mut self, logical: &[u8]) -> u64 {
        if self
            .table
            .as_ref()
            .is_none_or(|table| key::order(logical, table.logical_bounds().1).is_le())
        {
            return 0;
        }
        let from = std::mem::replace(&mut self.at, self.run.count_before(logical));
        self.table = self.run.get(self.at).cloned();
        self.run.totals_of(from..self.at).bytes
    }

    /// Moves to a logical key; returns the table whose range includes it.
    pub fn seek(&mut self, logical: &[u8]) -> Option<&Arc<Table>> {
        self.advance(logical);
        self.table.as_ref().filter(|table| key::order(table.logical_bounds().0, logical).is_le())
    }
}

/// The rules for the outputs of one job. A limit of `u64::MAX` is never reached.
pub(crate) struct Cuts {
    table_bytes_max: u64,
    overlap_bytes_max: u64,
    /// The size from which an output table ends where a table beneath it ends.
    aligned_bytes_min: u64,
    /// The size from which a group of keys ends its table.
    group_bytes_min: u64,
    prefix_bytes: usize,
    /// The prefixes of groups that are known in advance to be large.
    large_groups: Set<Vec<u8>>,
    beneath: RunPosition,
    /// The bytes beneath the open table.
    overlap_bytes: u64,
    /// The size of the finished tables.
    finished_bytes: u64,
    /// The size of all output when the current group began.
    group_start: u64,
}

impl Cuts {
    /// Cuts by size alone, for a rewrite within a level. Joined tables are thus never split again
    /// into small ones.
    pub fn by_size(table_bytes: u64) -> Self {
        Self {
            table_bytes_max: table_bytes,
            overlap_bytes_max: u64::MAX,
            aligned_bytes_min: u64::MAX,
            group_bytes_min: u64::MAX,
            prefix_bytes: 0,
            large_groups: Set::new(),
            beneath: RunPosition::new(Run::default()),
            overlap_bytes: 0,
            finished_bytes: 0,
            group_start: 0,
        }
    }

    /// The cuts of a merge into the level above `beneath`.
    pub fn of_merge(table_bytes: u64, beneath: Run, options: &EngineOptions) -> Self {
        Self {
            overlap_bytes_max: table_bytes.saturating_mul(2 * GROWTH_MAX),
            aligned_bytes_min: table_bytes / 2,
            group_bytes_min: options.table_bytes / 4,
            prefix_bytes: options.prefix_bytes,
            beneath: RunPosition::new(beneath),
            ..Self::by_size(table_bytes)
        }
    }

    /// The cuts of a flush of `list`, whose tables will be merged into `base`.
    pub fn of_flush(list: &SkipList, versioned: bool, base: Run, options: &EngineOptions) -> Self {
        let bytes_min = flushed_bytes_min(options).max(list.bytes() as u64 / FLUSHED_TABLES_MAX);

        // Find the large groups in a sample. Entries shrink to about half when they are stored.
        let mut groups: Map<&[u8], u64> = Map::new();
        let largest = list.entry(list.last()).map_or(&[][..], |entry| entry.key);
        for (key, bytes) in list.marks_between(&[], largest) {
            let prefix = key::prefix(key::logical(key, versioned), options.prefix_bytes);
            *groups.entry(prefix).or_default() += bytes / 2;
        }
        groups.retain(|_, bytes| *bytes >= bytes_min);

        Self {
            overlap_bytes_max: u64::MAX,
            aligned_bytes_min: bytes_min,
            large_groups: groups.into_keys().map(<[u8]>::to_vec).collect(),
            ..Self::of_merge(options.table_bytes, base, options)
        }
    }

    /// Starts a table at a logical key.
    pub fn begin(&mut self, logical: &[u8]) {
        self.beneath.advance(logical);
        self.overlap_bytes = 0;
    }

    /// Moves to the next logical key; returns whether the open table must end before it.
    pub fn advance(&mut self, table: &TableBuilder, logical: &[u8]) -> bool {
        let size = table.size();
        let passed = self.beneath.advance(logical);
        self.overlap_bytes += passed;

        let prefixes =
            [table.last_logical(), logical].map(|bound| key::prefix(bound, self.prefix_bytes));
        let mut is_at_large_group = false;
        if !key::is_same(prefixes[0], prefixes[1]) {
            let written = self.finished_bytes + size;
            is_at_large_group = written.saturating_sub(self.group_start) >= self.group_bytes_min
                || prefixes.iter().any(|prefix| self.large_groups.contains(*prefix));
            self.group_start = written;
        }

        let ends = is_at_large_group
            || (passed > 0 && size >= self.aligned_bytes_min)
            || size >= self.table_bytes_max
            || self.overlap_bytes > self.overlap_bytes_max;
        if ends {
            self.finished_bytes += size;
        }
        ends
    }
}
