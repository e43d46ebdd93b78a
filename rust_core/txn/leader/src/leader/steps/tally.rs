//! Counts the rows of a bulk statement, for the progress that its session shows.

use phantom_executor::{FragmentInput, RowWrite};
use phantom_ir::bound::Command;

/// A statement that has no writes to hand over yet reports after this many scanned rows.
const REPORTED_EACH: u64 = 1 << 16;

/// The counts of one run of a statement.
pub(super) struct Tally {
    /// The table whose writes count. Without one, all do: they are the entries of new indexes.
    table: Option<u32>,
    /// The rows that were scanned at the last report.
    pub scanned: u64,
    pub written: u64,
}

impl Tally {
    /// The tally of an index build, a validation or an INSERT. Other statements report nothing.
    pub fn of(input: &FragmentInput) -> Option<Self> {
        let table = match input.query.command {
            Command::Enforce(_) => None,
            Command::Insert(_) => Some(input.tables.first()?.oid),
            _ => return None,
        };
        Some(Self { table, scanned: 0, written: 0 })
    }

    /// Whether a report is due, given the rows scanned so far.
    pub fn is_due(&self, scanned: u64) -> bool {
        scanned >= self.scanned + REPORTED_EACH
    }

    /// Counts a part of the statement's writes.
    pub fn add(&mut self, writes: &[RowWrite]) {
        let counts = |write: &&RowWrite| self.table.is_none_or(|oid| oid == write.table.oid);
        self.written += writes.iter().filter(counts).count() as u64;
    }
}
