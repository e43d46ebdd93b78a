//! Estimates of the size of a span, and of the keys that split it evenly.
//!
//! The tables inside a span are summed from their run's totals. Only those at its two ends need
//! their index. The `_cached` variants never read one, and may be off by the size of those tables.

use super::Engine;
use crate::table::{Access, Mark};
use crate::version::Run;
use crate::{Keyspace, Result, Span, key};

/// The samples of different runs interleave, so each run gives this many samples for each piece.
const MARKS_PER_PIECE: usize = 4;

/// The start and the exclusive end of a span.
type Ends<'a> = (&'a [u8], &'a [u8]);

impl Engine {
    /// Estimates the size of a keyspace's entries in `start..end`, in tables and memtables.
    pub fn bytes_between(&self, k: Keyspace, start: &[u8], end: &[u8]) -> Result<u64> {
        self.measure(k, (start, end), Access::Fill)
    }

    /// As `bytes_between`, without waiting for a disk.
    pub fn bytes_between_cached(&self, k: Keyspace, start: &[u8], end: &[u8]) -> Result<u64> {
        self.measure(k, (start, end), Access::CachedOnly)
    }

    /// Returns fewer than `pieces` sorted keys that split a span into parts of about equal size;
    /// none if the span is as small as a block.
    pub fn keys_between(&self, k: Keyspace, span: Ends<'_>, pieces: usize) -> Result<Vec<Vec<u8>>> {
        Ok(split(self.marks(k, span, pieces, Access::Fill)?, span, pieces))
    }

    /// As `keys_between`, without waiting for a disk.
    pub fn keys_between_cached(
        &self,
        k: Keyspace,
        span: Ends<'_>,
        pieces: usize,
    ) -> Result<Vec<Vec<u8>>> {
        Ok(split(self.marks(k, span, pieces, Access::CachedOnly)?, span, pieces))
    }

    fn measure(&self, k: Keyspace, (start, end): Ends<'_>, access: Access) -> Result<u64> {
        let (keyspace, _) = self.inner.keyspace(k)?;
        let view = self.inner.view.load();
        let mut bytes = view
            .memtables()
            .map(|memtable| memtable.lists[keyspace].bytes_between(start, end))
            .sum();
        for (_, run) in view.levels[keyspace].runs() {
            let mut inside = run.overlapping_span(Span { start: Some(start), end: Some(end) });
            let edges = [inside.next(), inside.next_back()];
            for table in edges.into_iter().filter_map(|at| run.get(at?)) {
                bytes += table.bytes_between(start, end, access)?;
            }
            bytes += run.totals_of(inside).bytes;
        }
        for aside in
            view.levels[keyspace].aside.iter().filter(|aside| aside.reaches_into(start, end))
        {
            bytes += aside.table.bytes_between(start, end, Access::CachedOnly)?;
        }
        Ok(bytes)
    }

    fn marks(
        &self,
        k: Keyspace,
        span: Ends<'_>,
        pieces: usize,
        access: Access,
    ) -> Result<Vec<Mark>> {
        let (keyspace, options) = self.inner.keyspace(k)?;
        let view = self.inner.view.load();
        let mut marks: Vec<Mark> = view
            .memtables()
            .flat_map(|memtable| memtable.lists[keyspace].marks_between(span.0, span.1))
            .map(|(key, bytes)| (key::logical(key, options.versioned).to_vec(), bytes))
            .collect();
        let count = MARKS_PER_PIECE * pieces.max(1);
        for (_, run) in view.levels[keyspace].runs() {
            marks.extend(marks_of_run(run, span, count, access)?);
        }
        for aside in &view.levels[keyspace].aside {
            for part in aside.parts_of(span.0, span.1) {
                marks.extend(aside.table.marks_between(part, count, Access::CachedOnly)?);
            }
        }
        Ok(marks)
    }
}

/// Samples about `count` keys of a run: from indexes if the span has few tables, and otherwise from
/// the tables' bounds.
fn marks_of_run(run: &Run, span: Ends<'_>, count: usize, access: Access) -> Result<Vec<Mark>> {
    let inside = run.overlapping_span(Span { start: Some(span.0), end: Some(span.1) });
    let mut marks = Vec::new();
    if inside.len() < count {
        for table in run.tables(inside.clone()) {
            marks.extend(table.marks_between(span, count.div_ceil(inside.len()), access)?);
        }
        return Ok(marks);
    }
    let stride = inside.len() / count;
    for first in inside.clone().step_by(stride) {
        let group = first..inside.end.min(first + stride);
        let last = run.get(group.end - 1).expect("the position is within the run");
        marks.push((last.logical_bounds().1.to_vec(), run.totals_of(group).bytes));
    }
    Ok(marks)
}

/// Chooses the marks at which a new piece begins.
fn split(mut marks: Vec<Mark>, (start, end): Ends<'_>, pieces: usize) -> Vec<Vec<u8>> {
    marks.sort_unstable();
    let total: u64 = marks.iter().map(|(_, bytes)| bytes).sum();
    let mut keys = Vec::new();
    let (mut passed, mut piece) = (0, 0);
    for (key, bytes) in marks {
        passed += bytes;
        let begins = passed * pieces as u64 / total.max(1);
        let is_inside = passed < total && start < key.as_slice() && key.as_slice() < end;
        if is_inside && begins > piece && keys.last() != Some(&key) {
            keys.push(key);
            piece = begins;
        }
    }
    keys
}
