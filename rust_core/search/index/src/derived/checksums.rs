//! Verifies the parts of a mapped segment as they are read.
//!
//! The kernel may drop a mapped page and read it again at any time, so the check of the whole file
//! at its opening is not enough. That check also records a checksum of each block, in memory.
//!
//! A failed check marks the segment as damaged for good. A reader looks at that mark before it returns a
//! result, and the index's next refresh builds the segment's rows again.

use std::path::PathBuf;
use std::sync::OnceLock;

use phantom_base::sync::Arc;
use phantom_base::{Error, sqlstate};
use phantom_lsm::Incidents;
use xxhash_rust::xxh3::xxh3_64;

use super::Bytes;

/// The size of a block. Its checksum takes 0.8 % of that.
const BLOCK_BYTES: usize = 512;

/// The checksums of one segment. The default is that of a segment in memory, which needs none.
#[derive(Default)]
pub struct Checksums {
    file: Option<MappedFile>,
    damage: OnceLock<Error>,
}

struct MappedFile {
    path: PathBuf,
    bytes: Bytes,
    sums: Vec<u32>,
    incidents: Arc<Incidents>,
}

#[cfg(test)]
thread_local! {
    /// The blocks that this thread has hashed.
    static HASHED: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

fn sum(block: &[u8]) -> u32 {
    #[cfg(test)]
    HASHED.set(HASHED.get() + 1);
    xxh3_64(block) as u32
}

impl Checksums {
    /// Records the checksums of a file. The caller verifies the whole file afterwards.
    pub(crate) fn of_file(path: PathBuf, bytes: Bytes, incidents: Arc<Incidents>) -> Self {
        let sums = bytes.chunks(BLOCK_BYTES).map(sum).collect();
        Self { file: Some(MappedFile { path, bytes, sums, incidents }), damage: OnceLock::new() }
    }

    /// A number that identifies the file, and its size; `None` for a segment in memory.
    pub fn file(&self) -> Option<(u64, u64)> {
        let MappedFile { path, bytes, .. } = self.file.as_ref()?;
        Some((xxh3_64(path.as_os_str().as_encoded_bytes()), bytes.len() as u64))
    }

    /// The number of blocks that this thread has hashed since the last call.
    #[cfg(test)]
    pub(crate) fn take_hashed() -> usize {
        HASHED.take()
    }

    /// The first failed check.
    pub fn damage(&self) -> Option<&Error> {
        self.damage.get()
    }

    /// Verifies a slice of the segment's bytes, and returns whether it is undamaged.
    pub fn verify(&self, part: &[u8]) -> bool {
        let Some(file) = self.file.as_ref().filter(|_| !part.is_empty()) else { return true };
        let start = part.as_ptr().addr() - file.bytes.as_ptr().addr();
        let numbers = start / BLOCK_BYTES..(start + part.len()).div_ceil(BLOCK_BYTES);
        let blocks = file.bytes[numbers.start * BLOCK_BYTES..].chunks(BLOCK_BYTES);
        let bad = numbers.zip(blocks).find(|(number, block)| sum(block) != file.sums[*number]);
        bad.map(|(number, _)| self.mark_damaged(number * BLOCK_BYTES)).is_none()
    }

    /// Verifies the whole segment, and returns its damage.
    pub fn verify_all(&self) -> Option<&Error> {
        self.verify(&self.file.as_ref()?.bytes);
        self.damage()
    }

    /// Verified bytes that may be kept and read without further checks; `None` if they are damaged.
    pub fn detach(&self, part: Bytes) -> Option<Bytes> {
        if self.file.is_none() {
            return Some(part);
        }
        let copy = Bytes::new(part.to_vec());
        self.verify(&part).then_some(copy)
    }

    /// Marks the segment because a slice of its bytes has failed another check.
    #[cold]
    pub(crate) fn mark_part(&self, part: &[u8]) {
        if let Some(file) = &self.file {
            self.mark_damaged(part.as_ptr().addr() - file.bytes.as_ptr().addr());
        }
    }

    /// Marks a segment that differs from its rows, whatever its checksums say.
    pub(super) fn mark_wrong(&self) {
        let message = "a segment of an index differs from its rows";
        self.damage.get_or_init(|| Error::new(sqlstate::INDEX_CORRUPTED, message));
    }

    /// Marks the segment, and reports its first damage.
    pub(super) fn mark_damaged(&self, offset: usize) {
        let Some(MappedFile { path, incidents, .. }) = &self.file else { return };
        self.damage.get_or_init(|| {
            let message =
                format!("{} is damaged at byte {offset}: checksum mismatch", path.display());
            incidents.report_damage(&message);
            Error::new(sqlstate::INDEX_CORRUPTED, message)
        });
    }
}
