//! Key spans whose data is no longer needed: rows of dropped tables, and data whose retention
//! period has ended.
//!
//! Merges drop the entries in these spans (`filter.rs`). A table that holds nothing else is deleted
//! unread, and one that is a quarter unwanted is rewritten (`reclaim.rs`).

use std::sync::Arc;

use crate::table::Table;
use crate::version::Run;
use crate::{KeySpan, Span};

/// A span that is being purged: all of its entries go, whatever their timestamps.
#[derive(Clone, Debug)]
pub(crate) struct Purged {
    /// The purge's sequence number.
    pub seq: u64,
    pub span: KeySpan,
    /// Tables written in this epoch of the collection rules, or later, have nothing of the span.
    pub epoch: u64,
}

impl Purged {
    pub fn has(&self, logical: &[u8]) -> bool {
        self.span.0.as_slice() <= logical && logical < self.span.1.as_slice()
    }

    /// The tables of a run that may hold entries of the span, with their positions.
    pub fn tables_of<'a>(&self, run: &'a Run) -> impl Iterator<Item = (usize, &'a Arc<Table>)> {
        let inside =
            run.overlapping_span(Span { start: Some(&self.span.0), end: Some(&self.span.1) });
        inside.clone().zip(run.tables(inside)).filter(|(_, table)| table.epoch < self.epoch)
    }

    /// Whether a table holds nothing else.
    pub fn has_all_of(&self, table: &Table) -> bool {
        let (first, last) = table.logical_bounds();
        self.has(first) && self.has(last)
    }
}

/// Spans whose versions can be dropped, each up to its own timestamp. Newer versions are kept.
#[derive(Clone, Debug, Default)]
pub(crate) struct DroppableSpans {
    /// Sorted and disjoint.
    spans: Arc<[(KeySpan, u64)]>,
}

impl DroppableSpans {
    /// `spans` must be sorted, and must neither overlap nor touch.
    pub fn new(spans: Vec<(KeySpan, u64)>) -> Self {
        assert!(spans.iter().all(|((start, end), _)| start < end), "a span is empty or reversed");
        assert!(spans.windows(2).all(|pair| pair[0].0.1 < pair[1].0.0), "spans overlap");
        Self { spans: spans.into() }
    }

    /// The index of the first span that ends after a key.
    fn at(&self, logical: &[u8]) -> usize {
        self.spans.partition_point(|((_, end), _)| end.as_slice() <= logical)
    }

    /// The timestamp up to which a key's versions are unwanted, if it is in a span.
    pub fn droppable_up_to(&self, logical: &[u8]) -> Option<u64> {
        let ((start, _), below) = self.spans.get(self.at(logical))?;
        (start.as_slice() <= logical).then_some(*below)
    }

    /// Whether all of a table's entries are unwanted.
    pub fn has_all_of(&self, table: &Table) -> bool {
        let (first, last) = table.logical_bounds();
        self.droppable_up_to(first).is_some_and(|below| table.properties.newest <= below)
            && self.at(first) == self.at(last)
    }

    /// The spans that overlap a table, and whose timestamp no entry of it exceeds.
    pub fn settled_in(&self, table: &Table) -> impl Iterator<Item = &KeySpan> {
        let (first, last) = table.logical_bounds();
        let spans = self.spans.get(self.at(first)..).unwrap_or_default();
        let here = spans.iter().take_while(move |((start, _), _)| start.as_slice() <= last);
        let settled = here.filter(|(_, below)| table.properties.newest <= *below);
        settled.map(|(span, _)| span)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_span_includes_its_start_and_excludes_its_end() {
        let spans = [(b"b", b"d"), (b"f", b"g")].map(|(start, end)| (start.to_vec(), end.to_vec()));
        let unwanted = DroppableSpans::new(spans.into_iter().zip([9, 4]).collect());
        let bounds =
            [b"a", b"b", b"c", b"d", b"e", b"f", b"g"].map(|key| unwanted.droppable_up_to(key));
        assert_eq!(bounds, [None, Some(9), Some(9), None, None, Some(4), None]);
        assert_eq!(DroppableSpans::default().droppable_up_to(b"b"), None);
    }
}
