//! The sets of a table. They are consecutive until one of its shards is split.

use std::ops::Range;

use phantom_base::sync::Arc;

/// An iterator over ascending sets, which is cheap to clone.
#[derive(Clone, Debug)]
pub struct Sets {
    /// The remaining sets, or their positions in `listed`.
    range: Range<u32>,
    listed: Option<Arc<[u32]>>,
}

impl Sets {
    /// A single set.
    #[inline]
    pub fn one(set: u32) -> Self {
        Self::from(set..set + 1)
    }

    pub(super) fn listed(sorted: &Arc<[u32]>) -> Self {
        Self { range: 0..sorted.len() as u32, listed: Some(Arc::clone(sorted)) }
    }

    /// The number of sets below this one, if it is among them.
    #[inline]
    pub fn position_of(&self, set: u32) -> Option<u32> {
        let at = match &self.listed {
            Some(listed) => listed.binary_search(&set).ok()? as u32,
            None => set,
        };
        self.range.contains(&at).then(|| at - self.range.start)
    }

    /// Whether a set is among them.
    #[inline]
    pub fn contains(&self, set: &u32) -> bool {
        self.position_of(*set).is_some()
    }

    /// The set at a position, which must exist.
    #[inline]
    pub fn at(&self, position: u32) -> u32 {
        self.resolve(self.range.start + position)
    }

    /// The lowest set, which must exist.
    #[inline]
    pub fn first(&self) -> u32 {
        self.at(0)
    }

    #[inline]
    fn resolve(&self, at: u32) -> u32 {
        self.listed.as_ref().map_or(at, |listed| listed[at as usize])
    }
}

impl From<Range<u32>> for Sets {
    #[inline]
    fn from(range: Range<u32>) -> Self {
        Self { range, listed: None }
    }
}

impl PartialEq<Range<u32>> for Sets {
    fn eq(&self, other: &Range<u32>) -> bool {
        Iterator::eq(self.clone(), other.clone())
    }
}

impl Iterator for Sets {
    type Item = u32;

    #[inline]
    fn next(&mut self) -> Option<u32> {
        self.range.next().map(|at| self.resolve(at))
    }

    #[inline]
    fn size_hint(&self) -> (usize, Option<usize>) {
        self.range.size_hint()
    }
}

impl ExactSizeIterator for Sets {}
