//! Searches: trees of AND, OR and "at least k" over items.

use super::ITEM_BYTES_MAX;

/// A condition on the items of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Search {
    /// The value has this item.
    Item(Vec<u8>),
    /// The value has an item from the first bound, inclusive, to the second, exclusive. `None` is unbounded.
    Span(Vec<u8>, Option<Vec<u8>>),
    /// The value matches at least this many of these searches.
    AtLeast(usize, Vec<Search>),
}

impl Search {
    /// The search that requires no item, and so cannot use an index.
    pub const EVERYTHING: Self = Self::AtLeast(0, Vec::new());
    /// The search that no value passes.
    pub const NOTHING: Self = Self::AtLeast(1, Vec::new());

    /// The search for an item, which is first truncated to `ITEM_BYTES_MAX`.
    pub fn item(mut item: Vec<u8>) -> Self {
        item.truncate(ITEM_BYTES_MAX);
        Self::Item(item)
    }

    /// The search for a span of items. Bounds longer than `ITEM_BYTES_MAX` are truncated, which widens the
    /// span.
    pub fn span(mut start: Vec<u8>, mut end: Option<Vec<u8>>) -> Self {
        start.truncate(ITEM_BYTES_MAX);
        if let Some(end) = end.as_mut().filter(|end| end.len() > ITEM_BYTES_MAX) {
            end.truncate(ITEM_BYTES_MAX);
            end.push(0);
        }
        Self::Span(start, end)
    }

    /// AND.
    pub fn all(parts: impl IntoIterator<Item = Self>) -> Self {
        let parts = flattened(parts, |count, all| count == all);
        Self::at_least(parts.len(), parts)
    }

    /// OR.
    pub fn any(parts: impl IntoIterator<Item = Self>) -> Self {
        Self::at_least(1, flattened(parts, |count, _| count == 1))
    }

    /// The search that `count` of the parts must pass. Parts with a known result are folded away.
    pub fn at_least(count: usize, mut parts: Vec<Self>) -> Self {
        let count =
            count.saturating_sub(parts.iter().filter(|part| **part == Self::EVERYTHING).count());
        parts.retain(|part| *part != Self::EVERYTHING && *part != Self::NOTHING);
        match (count, parts.len()) {
            (0, _) => Self::EVERYTHING,
            (count, all) if count > all => Self::NOTHING,
            (1, 1) => parts.swap_remove(0),
            _ => Self::AtLeast(count, parts),
        }
    }

    /// The number of its items and spans.
    pub fn leaves(&self) -> usize {
        match self {
            Self::AtLeast(_, parts) => parts.iter().map(Self::leaves).sum(),
            _ => 1,
        }
    }
}

/// Replaces the parts that are the same kind of node as their parent with their own parts.
fn flattened(
    parts: impl IntoIterator<Item = Search>,
    is_same: fn(usize, usize) -> bool,
) -> Vec<Search> {
    let mut all = Vec::new();
    for part in parts {
        match part {
            Search::AtLeast(count, children) if is_same(count, children.len()) => {
                all.extend(children);
            }
            other => all.push(other),
        }
    }
    all
}
