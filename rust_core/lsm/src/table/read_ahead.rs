//! Read-ahead for cursors, in either direction.
//!
//! The first blocks are read one by one, so a short scan reads nothing in vain. From then on each
//! read is as large as all that the cursor has read in sequence, up to a limit. A block is verified
//! and cached only when the cursor reaches it.

use std::ops::Range;

use super::file::TableFile;
use super::index::BlockAt;
use crate::Result;

/// The largest read, unless one block is larger. Cloud volumes count this much as one operation.
const READ_BYTES_MAX: u64 = 256 << 10;

#[derive(Default)]
pub(super) struct ReadAhead {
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
        let range = self.next_read(at, file.size);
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
    fn next_read(&mut self, at: BlockAt, file_bytes: u64) -> Range<u64> {
        // Blocks that were found in the cache leave gaps, which do not end a sequence.
        let reach = self.sequential_bytes.min(READ_BYTES_MAX);
        let is_near = at.offset <= self.last.end + reach && self.last.start <= at.end() + reach;
        self.last = if !is_near {
            self.sequential_bytes = 0;
            at.offset..at.end()
        } else if at.offset >= self.last.start {
            at.offset..(at.offset + reach).min(file_bytes).max(at.end())
        } else {
            at.end().saturating_sub(reach).min(at.offset)..at.end()
        };
        self.sequential_bytes += self.last.end - self.last.start;
        self.last.clone()
    }
}
