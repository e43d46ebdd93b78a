//! Read-ahead for cursors, in either direction.
//!
//! The first blocks are read one by one, so a short scan reads nothing in vain. From then on each
//! read is as large as all that the cursor has read in sequence, up to a limit. A block is verified
//! and cached only when the cursor reaches it.
//!
//! All buffers share a budget. With many cursors, each reads smaller pieces.

use std::ops::Range;
use std::sync::Arc;

use phantom_base::sync::Mutex;

use super::file::TableFile;
use super::index::BlockAt;
use crate::Result;

/// The largest read, unless one block is larger. Cloud volumes count this much as one operation.
const READ_BYTES_MAX: u64 = 256 << 10;

/// The memory for the buffers of all cursors.
pub(super) struct BufferBudget {
    limit_bytes: u64,
    usage: Mutex<Usage>,
}

#[derive(Default)]
struct Usage {
    bytes: u64,
    buffers: u64,
}

/// The part of the budget that one buffer holds.
struct Grant {
    budget: Arc<BufferBudget>,
    bytes: u64,
}

impl BufferBudget {
    pub fn new(limit_bytes: u64) -> Arc<Self> {
        Arc::new(Self { limit_bytes, usage: Mutex::default() })
    }

    /// Grants up to `wanted` bytes, and at most an equal share.
    fn grant(self: &Arc<Self>, wanted: u64) -> Grant {
        let mut usage = self.usage.lock();
        usage.buffers += 1;
        let bytes =
            wanted.min(self.limit_bytes / usage.buffers).min(self.limit_bytes - usage.bytes);
        usage.bytes += bytes;
        Grant { budget: Arc::clone(self), bytes }
    }
}

impl Drop for Grant {
    fn drop(&mut self) {
        let mut usage = self.budget.usage.lock();
        usage.buffers -= 1;
        usage.bytes -= self.bytes;
    }
}

#[derive(Default)]
pub(super) struct ReadAhead {
    grant: Option<Grant>,
    /// Stored bytes, and their offset in the file.
    buffer: Vec<u8>,
    offset: u64,
    /// The part of the file that was last read from the disk.
    last: Range<u64>,
    /// The bytes read since the last jump.
    sequential_bytes: u64,
}

impl ReadAhead {
    /// Returns the stored bytes of a block.
    pub fn read(&mut self, file: &TableFile<'_>, at: BlockAt) -> Result<Vec<u8>> {
        if let Some(stored) = self.buffered(at) {
            return Ok(stored);
        }
        self.buffer = Vec::new();
        self.grant = None;
        let range = self.next_read(at, file);
        let stored = file.read(range.start, (range.end - range.start) as usize)?;
        if stored.len() == at.len as usize {
            return Ok(stored);
        }
        self.buffer = stored;
        self.offset = range.start;
        Ok(self.buffered(at).expect("the read includes the block"))
    }

    fn buffered(&self, at: BlockAt) -> Option<Vec<u8>> {
        let start = at.offset.checked_sub(self.offset)? as usize;
        self.buffer.get(start..start + at.len as usize).map(<[u8]>::to_vec)
    }

    /// Chooses the range to read for a block.
    fn next_read(&mut self, at: BlockAt, file: &TableFile<'_>) -> Range<u64> {
        // Blocks that were found in the cache leave gaps, which do not end a sequence.
        let reach = self.sequential_bytes.min(READ_BYTES_MAX);
        let is_within_requested_lag =
            at.offset <= self.last.end + reach && self.last.start <= at.end() + reach;
        self.grant = is_within_requested_lag.then(|| file.store.buffers.grant(reach));
        let reach = self.grant.as_ref().map_or(0, |grant| grant.bytes);
        self.last = if !is_within_requested_lag {
            self.sequential_bytes = 0;
            at.offset..at.end()
        } else if at.offset >= self.last.start {
            at.offset..(at.offset + reach).min(file.size).max(at.end())
        } else {
            at.end().saturating_sub(reach).min(at.offset)..at.end()
        };
        self.sequential_bytes += self.last.end - self.last.start;
        self.last.clone()
    }
}
