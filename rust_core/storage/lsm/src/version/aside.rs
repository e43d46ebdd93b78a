//! Tables that are *set aside*: damaged, but kept because they hold the last copy of some keys.
//!
//! In its level, such a table would stop every compaction and purge within its bounds. Outside the
//! levels it stops none, and is still read. Its place no longer tells its age, so:
//!
//! - a look-up compares sequence numbers, as a scan always does;
//! - a compaction keeps the tombstones and the sequence numbers of the keys that it may hold;
//! - a purge records its span in the manifest, and reads of that span pass the table by. The
//!   same happens to the spans of dropped data.

use std::sync::Arc;

use super::{LEVELS, Run};
use crate::table::{Access, Table, TableLookup};
use crate::{KeySpan, Result, Span, key};

/// The level under which the manifest lists these tables.
pub(crate) const ASIDE: usize = LEVELS;

#[derive(Clone)]
pub(crate) struct AsideTable {
    pub table: Arc<Table>,
    /// The spans whose entries no longer count; sorted, and neither overlapping nor touching.
    pub purged: Vec<KeySpan>,
}

impl AsideTable {
    /// A run of only this table.
    pub fn run(&self) -> Run {
        let mut run = Run::default();
        run.insert(self.table.clone());
        run
    }

    /// Whether a logical key is within its bounds, and not purged.
    pub fn covers(&self, logical: &[u8]) -> bool {
        let next = self.purged.partition_point(|(_, end)| end.as_slice() <= logical);
        self.table.overlaps(logical, logical)
            && self.purged.get(next).is_none_or(|(start, _)| logical < start.as_slice())
    }

    /// Whether it may have an entry of a logical key. Does not wait for the disk.
    pub fn may_have(&self, logical: &[u8]) -> bool {
        if !self.covers(logical) {
            return false;
        }
        let newest = key::Target::versioned(logical, u64::MAX);
        let target = if self.table.properties.versioned { newest.as_bytes() } else { logical };
        let found =
            self.table.get((target, u64::MAX), key::filter_hash(logical), Access::CachedOnly);
        !matches!(found, Ok(TableLookup::Absent))
    }

    /// The gaps between the purged spans in which it may have keys of `span`.
    pub fn gaps_within<'a>(&'a self, span: Span<'a>) -> impl Iterator<Item = Span<'a>> {
        let (first, last) = self.table.logical_bounds();
        let from = self.purged.partition_point(|(start, _)| Some(start.as_slice()) <= span.start);
        let to = self.purged.partition_point(|range| span.end.is_none_or(|end| *range.1 < *end));
        let gap_before = |at: usize| Span {
            start: at.checked_sub(1).map(|at| self.purged[at].1.as_slice()),
            end: self.purged.get(at).map(|(start, _)| start.as_slice()),
        };
        (from..=to).map(gap_before).filter(move |gap| {
            let lowest = first.max(gap.start.max(span.start).unwrap_or_default());
            lowest <= last && [gap.end, span.end].into_iter().flatten().all(|end| lowest < end)
        })
    }

    /// The parts of `start..end` in which it may have keys.
    pub fn parts_of<'a>(
        &'a self,
        start: &'a [u8],
        end: &'a [u8],
    ) -> impl Iterator<Item = (&'a [u8], &'a [u8])> {
        self.gaps_within(Span { start: Some(start), end: Some(end) }).map(move |gap| {
            (start.max(gap.start.unwrap_or(start)), end.min(gap.end.unwrap_or(end)))
        })
    }

    /// Caches the filters that `may_have` needs for the logical keys in `first..=last`.
    pub fn cache_filters(&self, (first, last): (&[u8], &[u8])) -> Result<()> {
        let end = key::Target::versioned(last, u64::MAX);
        self.parts_of(first, end.as_bytes()).try_for_each(|part| self.table.cache_partitions(part))
    }

    /// Whether it may have keys in `start..end`.
    pub fn reaches_into(&self, start: &[u8], end: &[u8]) -> bool {
        self.parts_of(start, end).next().is_some()
    }

    /// Whether a span overlaps the table's bounds, and is not completely recorded as purged. Repair relies on
    /// that record.
    pub fn awaits_purge(&self, (start, end): &KeySpan) -> bool {
        let (first, last) = self.table.logical_bounds();
        let next = self.purged.partition_point(|range| range.1 < *end);
        *first < **end
            && **start <= *last
            && self.purged.get(next).is_none_or(|range| *start < range.0)
    }

    /// The table after a purge of further spans.
    pub fn without<'a>(&self, spans: impl Iterator<Item = &'a KeySpan>) -> Self {
        let mut purged = self.purged.clone();
        purged.extend(spans.cloned());
        purged.sort_unstable();
        purged.dedup_by(|next, kept| {
            let touches = next.0 <= kept.1;
            if touches && kept.1 < next.1 {
                kept.1.clone_from(&next.1);
            }
            touches
        });
        Self { table: self.table.clone(), purged }
    }
}
