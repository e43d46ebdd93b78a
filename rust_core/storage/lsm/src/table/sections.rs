//! A *section* is all keys with the same first eight bytes, such as the rows of one relation.
//!
//! An index has only the last key of each block, so a scan usually reads one block beyond its end. If no
//! block has two sections, a block's last key also tells the section of its first key, and the scan can stop
//! earlier.

use super::index;
use crate::Span;

#[inline]
pub(super) fn section_of(key: &[u8]) -> u64 {
    index::prefix(key, 0)
}

/// The first and the last section that a cursor needs.
#[derive(Clone, Copy)]
pub(crate) struct Sections {
    pub(super) first: u64,
    pub(super) last: u64,
}

impl Sections {
    pub const ALL: Self = Self { first: 0, last: u64::MAX };

    /// Returns the sections that may have versioned keys in a span.
    pub fn within(self, span: Span<'_>) -> Self {
        let first = span.start.map_or(0, section_of);
        let last = span.end.map_or(u64::MAX, |end| {
            let precedes_its_section = end.len() <= size_of::<u64>();
            section_of(end).saturating_sub(precedes_its_section.into())
        });
        Self { first: first.max(self.first), last: last.min(self.last) }
    }
}
