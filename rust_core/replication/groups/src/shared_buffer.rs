//! Fills an `Arc<[u8]>` in place. Converting a `Vec` would copy a large entry once more.
#![expect(unsafe_code, reason = "uninitialized memory; see the SAFETY comments")]

use std::mem::MaybeUninit;
use std::sync::Arc;

/// A buffer of a fixed size, whose first `filled` bytes are initialized.
#[derive(Debug)]
pub struct SharedBuffer {
    bytes: Arc<[MaybeUninit<u8>]>,
    filled: usize,
}

impl SharedBuffer {
    pub fn new(size_bytes: usize) -> Self {
        Self { bytes: Arc::new_uninit_slice(size_bytes), filled: 0 }
    }

    /// The bytes that are still missing.
    pub fn room_bytes(&self) -> usize {
        self.bytes.len() - self.filled
    }

    /// Appends bytes, which must fit.
    pub fn extend(&mut self, part: &[u8]) {
        let all = Arc::get_mut(&mut self.bytes).expect("an unfinished buffer is not shared");
        let target = all.get_mut(self.filled..self.filled + part.len()).expect("the part fits");
        // SAFETY: `target` is as long as `part`, and borrowed exclusively.
        unsafe {
            target.as_mut_ptr().cast::<u8>().copy_from_nonoverlapping(part.as_ptr(), part.len());
        }
        self.filled += part.len();
    }

    /// Returns the bytes of a full buffer.
    pub fn finish(self) -> Arc<[u8]> {
        assert_eq!(self.room_bytes(), 0, "the buffer is not full");
        // SAFETY: `extend` has initialized every byte.
        unsafe { self.bytes.assume_init() }
    }
}
