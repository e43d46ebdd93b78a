//! The temporary files to which queries write the data that does not fit in memory.
//!
//! This crate knows no file system: the node implements these traits.

use std::fmt::Debug;

use phantom_base::Result;

/// A source of temporary files.
pub trait SpillFiles: Debug + Send + Sync {
    /// Creates an empty file, which disappears when it is dropped or the process ends.
    ///
    /// # Errors
    /// `53100` if the disk is full, `58030` if it fails.
    fn create(&self) -> Result<Box<dyn SpillFile>>;
}

/// An append-only temporary file.
pub trait SpillFile: Send + Sync {
    /// Appends bytes, and returns their offset.
    ///
    /// # Errors
    /// As `SpillFiles::create`.
    fn append(&self, bytes: &[u8]) -> Result<u64>;

    /// Fills `buffer` with the bytes at an offset.
    ///
    /// # Errors
    /// `58030` if the disk fails.
    fn read(&self, buffer: &mut [u8], at: u64) -> Result<()>;
}
