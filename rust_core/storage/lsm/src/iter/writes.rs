//! Scans all versions and tombstones in a span, as operations that rebuild it in another engine.
//!
//! The scan runs backward, so each logical key's versions come oldest first, the order in which
//! they must be applied. It holds only its own tables and memtables, so it needs no snapshot once it
//! is open, and delays neither collection nor purges.

use super::Merge;
use crate::{Keyspace, Op, OpKind, Result, key};

/// A scan of the last write to each storage key of a span.
pub struct Writes {
    merge: Merge,
    keyspace: Keyspace,
    seq: u64,
    start: Vec<u8>,
    key: Vec<u8>,
    value: Vec<u8>,
}

impl Writes {
    /// `merge` must run backward.
    pub(crate) fn new(
        mut merge: Merge,
        keyspace: Keyspace,
        seq: u64,
        (start, end): (&[u8], &[u8]),
    ) -> Result<Self> {
        merge.seek(Some((end, u64::MAX)))?;
        Ok(Self { merge, keyspace, seq, start: start.to_vec(), key: Vec::new(), value: Vec::new() })
    }

    /// The next write.
    #[expect(clippy::should_implement_trait, reason = "the result borrows from the iterator")]
    pub fn next(&mut self) -> Result<Option<Op<'_>>> {
        while let Some((key, _, _)) = self.merge.entry().filter(|entry| *entry.0 >= *self.start) {
            self.key.clear();
            self.key.extend_from_slice(key);
            // Backward, a key's older writes come first, so the last visible one wins.
            let mut found = None;
            while let Some((_, tag, value)) = self.merge.entry().filter(|entry| entry.0 == self.key)
            {
                if key::seq_of(tag) <= self.seq {
                    found = Some(if key::is_delete(tag) { OpKind::Delete } else { OpKind::Put });
                    self.value.clear();
                    self.value.extend_from_slice(value);
                }
                self.merge.step()?;
            }
            if let Some(kind) = found {
                let Self { keyspace, key, value, .. } = self;
                return Ok(Some(Op { kind, keyspace: *keyspace, key, value }));
            }
        }
        Ok(None)
    }
}
