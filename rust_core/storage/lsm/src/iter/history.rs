//! Scans all versions and tombstones in a span, forward: by key, and each key's newest first.
//!
//! The scan may leave out versions at or below a timestamp, which lets it skip old tables unread.

use super::{Merge, Version};
use crate::{Result, key};

/// How many versions of a key `skip_key` steps over before it seeks past the rest.
const STEPS_BEFORE_SEEK: u32 = 8;

/// A cursor over the versions of a span. A version that was written twice may appear twice, the
/// later write first.
pub struct History {
    merge: Merge,
    seq: u64,
    end: Vec<u8>,
}

impl History {
    /// `merge` must run forward.
    pub(crate) fn new(mut merge: Merge, seq: u64, (start, end): (&[u8], &[u8])) -> Result<Self> {
        merge.seek(Some((start, u64::MAX)))?;
        let mut history = Self { merge, seq, end: end.to_vec() };
        history.skip_invisible()?;
        Ok(history)
    }

    /// The version under the cursor; `None` at the end of the span.
    #[inline]
    pub fn current(&self) -> Option<Version<'_>> {
        let (storage_key, tag, value) = self.merge.entry()?;
        let (key, timestamp) = key::split(storage_key);
        let value = (!key::is_delete(tag)).then_some(value);
        key::order(key, &self.end).is_lt().then_some(Version { key, timestamp, value })
    }

    /// Moves past the current version, which must exist.
    #[inline]
    pub fn advance(&mut self) -> Result<()> {
        self.merge.step()?;
        self.skip_invisible()
    }

    /// Moves past the remaining versions of a key, if the cursor is on one of them.
    pub fn skip_key(&mut self, logical: &[u8]) -> Result<()> {
        for _ in 0..STEPS_BEFORE_SEEK {
            if !self.merge.entry().is_some_and(|entry| key::is_same(key::split(entry.0).0, logical))
            {
                return Ok(());
            }
            self.advance()?;
        }
        self.merge.seek(Some((&[logical, &[0xFF; key::TIMESTAMP_BYTES]].concat(), 0)))?;
        self.skip_invisible()
    }

    #[inline]
    fn skip_invisible(&mut self) -> Result<()> {
        while self.merge.entry().is_some_and(|(_, tag, _)| key::seq_of(tag) > self.seq) {
            self.merge.step()?;
        }
        Ok(())
    }
}
