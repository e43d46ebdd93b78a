//! Collects the keys of the rows that an index, or a union of indexes, points to.

use phantom_base::Result;

use crate::op::{Cursor, Returned};
use crate::operator::StepContext;
use crate::path::Path;

/// The most bytes of row keys that are kept, for each row that may be looked up.
const KEY_BYTES: usize = 256;

/// The row keys of one path.
pub(super) struct Entries {
    /// The cursors that are left, last first, each with whether it reads an index.
    cursors: Vec<(Cursor, bool)>,
    /// The keys that were read and not taken.
    pub keys: Vec<Vec<u8>>,
    pub presorted: usize,
    /// The number and the size of all keys so far, and the number at which the path is left.
    count: usize,
    bytes: usize,
    rows_max: usize,
    /// The keys that finished cursors have read.
    keys_read: u64,
}

impl Entries {
    pub fn new(Path { ranges, presorted, rows_max, .. }: Path) -> Self {
        let cursors = ranges.into_iter().rev().map(|it| (it.is_index, Cursor::new(it)));
        let cursors = cursors.map(|(is_index, cursor)| (cursor, is_index)).collect();
        Self { cursors, keys: Vec::new(), presorted, count: 0, bytes: 0, rows_max, keys_read: 0 }
    }

    pub fn are_read(&self) -> bool {
        self.cursors.is_empty()
    }

    /// Whether the path should be left, given the bytes of the keys that the scan keeps elsewhere.
    pub fn are_too_many(&self, other_bytes: usize, cx: &StepContext<'_>) -> bool {
        self.count > self.rows_max
            || self.bytes > self.rows_max.saturating_mul(KEY_BYTES)
            || self.bytes + other_bytes > cx.memory.spare_bytes()
    }

    /// Reads entries, until it has `enough` keys that were not returned before or must pause.
    pub fn read(
        &mut self,
        enough: usize,
        returned: &Returned,
        cx: &mut StepContext<'_>,
    ) -> Result<()> {
        let Some((cursor, is_index)) = self.cursors.last_mut() else { return Ok(()) };
        cursor.read(cx, |entry| {
            let key = if *is_index { entry.bytes } else { entry.key };
            if !returned.contains(key) {
                self.count += 1;
                self.bytes += key.len() + size_of::<Vec<u8>>();
                self.keys.push(key.to_vec());
            }
            self.keys.len() < enough && self.count <= self.rows_max
        })?;
        if cursor.is_done() {
            self.keys_read += cursor.keys_read();
            self.cursors.pop();
        }
        Ok(())
    }

    /// Sorts the keys, unless they must keep the order of their index. A union may repeat a key.
    pub fn sort(&mut self) {
        if self.presorted == 0 {
            self.keys.sort_unstable();
            self.keys.dedup();
        }
    }

    /// Takes the keys that were read, in the order in which to look them up.
    pub fn take_keys(&mut self) -> Vec<Vec<u8>> {
        self.sort();
        std::mem::take(&mut self.keys)
    }

    pub fn keys_read(&self) -> u64 {
        self.keys_read + self.cursors.last().map_or(0, |(cursor, _)| cursor.keys_read())
    }

    pub fn size_bytes(&self) -> usize {
        self.bytes
    }
}
