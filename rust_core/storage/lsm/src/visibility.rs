//! Version visibility: a read sees the versions up to a timestamp, with exceptions.
//!
//! A version may be written long before its transaction commits or aborts. The caller gives each
//! such write a unique timestamp, and passes each read the timestamps to skip and those of its own
//! writes.

use std::sync::Arc;

/// The set of versions that a read of a versioned keyspace sees.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Visibility {
    /// The read timestamp: versions at or below it are visible.
    pub at: u64,
    /// Timestamps that are invisible even at or below `at`; sorted.
    pub hidden: Arc<[u64]>,
    /// Timestamps of the reader's own writes, which are always visible; sorted.
    pub own: Arc<[u64]>,
}

impl Visibility {
    /// All versions at or below a timestamp.
    pub fn up_to(at: u64) -> Self {
        Self { at, ..Self::default() }
    }

    /// The newest timestamp that can be visible.
    pub(crate) fn newest(&self) -> u64 {
        self.own.last().map_or(self.at, |own| self.at.max(*own))
    }

    /// Whether a version with this timestamp is visible.
    #[inline]
    pub fn sees(&self, timestamp: u64) -> bool {
        if self.hidden.is_empty() && self.own.is_empty() {
            return timestamp <= self.at;
        }
        self.own.binary_search(&timestamp).is_ok() || timestamp <= self.at && !self.hides(timestamp)
    }

    fn hides(&self, timestamp: u64) -> bool {
        // Most versions are outside the range of hidden timestamps.
        let is_within = self.hidden.first().is_some_and(|first| *first <= timestamp)
            && self.hidden.last().is_some_and(|last| timestamp <= *last);
        is_within && self.hidden.binary_search(&timestamp).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hidden_versions_are_skipped_and_own_versions_are_always_visible() {
        let visibility = Visibility { at: 10, hidden: [3, 5, 12].into(), own: [5, 14].into() };
        let seen: Vec<u64> = (0..20).filter(|timestamp| visibility.sees(*timestamp)).collect();
        assert_eq!(seen, [0, 1, 2, 4, 5, 6, 7, 8, 9, 10, 14]);
        assert_eq!((visibility.newest(), Visibility::up_to(7).newest()), (14, 7));
    }
}
