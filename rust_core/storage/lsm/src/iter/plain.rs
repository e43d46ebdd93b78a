//! Scans a plain keyspace: each key's newest write that the snapshot sees, skipping deletes.

use std::sync::Arc;

use super::Merge;
use crate::version::View;
use crate::{Direction, Result, Span, key};

/// A scan of a plain keyspace; pins files and memtables until it drops.
pub struct Iter {
    merge: Merge,
    seq: u64,
    direction: Direction,
    start: Option<Vec<u8>>,
    end: Option<Vec<u8>>,
    /// The key returned last (forward) or being resolved (backward).
    key: Vec<u8>,
    value: Vec<u8>,
    /// Forward: whether `key` is set, so that its remaining entries must be skipped.
    has_key: bool,
    _pin: Arc<View>,
}

impl Iter {
    pub(crate) fn new(
        mut merge: Merge,
        seq: u64,
        span: Span<'_>,
        direction: Direction,
        pin: Arc<View>,
    ) -> Result<Self> {
        let from = match direction {
            Direction::Forward => span.start,
            Direction::Backward => span.end,
        };
        // The largest tag sorts first, so this includes all writes of `start` and none of `end`.
        merge.seek(from.map(|key| (key, u64::MAX)))?;
        Ok(Self {
            merge,
            seq,
            direction,
            start: span.start.map(<[u8]>::to_vec),
            end: span.end.map(<[u8]>::to_vec),
            key: Vec::new(),
            value: Vec::new(),
            has_key: false,
            _pin: pin,
        })
    }

    /// The next key and its value.
    #[expect(clippy::should_implement_trait, reason = "the result borrows from the iterator")]
    pub fn next(&mut self) -> Result<Option<(&[u8], &[u8])>> {
        match self.direction {
            Direction::Forward => self.forward(),
            Direction::Backward => self.backward(),
        }
    }

    fn forward(&mut self) -> Result<Option<(&[u8], &[u8])>> {
        loop {
            let Some((key, tag, _)) = self.merge.entry() else { return Ok(None) };
            if self.end.as_deref().is_some_and(|end| key >= end) {
                return Ok(None);
            }
            let is_same_key = self.has_key && key == self.key;
            if is_same_key || key::seq_of(tag) > self.seq {
                self.merge.step()?;
                continue;
            }
            self.key.clear();
            self.key.extend_from_slice(key);
            self.has_key = true;
            if key::is_delete(tag) {
                self.merge.step()?;
                continue;
            }
            return Ok(self.merge.entry().map(|(key, _, value)| (key, value)));
        }
    }

    /// Backward, a key's older writes come first, so the last visible one wins.
    fn backward(&mut self) -> Result<Option<(&[u8], &[u8])>> {
        loop {
            let Some((key, _, _)) = self.merge.entry() else { return Ok(None) };
            if self.start.as_deref().is_some_and(|start| key < start) {
                return Ok(None);
            }
            self.key.clear();
            self.key.extend_from_slice(key);
            let mut exists = false;
            while let Some((key, tag, value)) = self.merge.entry() {
                if key != self.key {
                    break;
                }
                if key::seq_of(tag) <= self.seq {
                    exists = !key::is_delete(tag);
                    self.value.clear();
                    self.value.extend_from_slice(value);
                }
                self.merge.step()?;
            }
            if exists {
                return Ok(Some((&self.key, &self.value)));
            }
        }
    }
}
