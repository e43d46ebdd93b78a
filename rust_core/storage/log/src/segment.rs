//! Creates segment files in advance, recycling freed files when there are any.
//!
//! A segment gets its blocks, header and name while the previous one is still being written, so
//! that no record waits for that. `Log::prepare_segment` does this on any thread. If it has not run
//! in time, the writer creates the segment on demand.
//!
//! - A file is built as `N.tmp` and renamed once its header is durable, so a crash never leaves an
//!   `N.log` without a header.
//! - A file's blocks are reserved before any record is written. Without enough free space,
//!   preallocation fails; a file created on demand then grows with each write for as long as it
//!   can.
//! - A reclaimed segment's file is reused, because overwriting existing blocks is fastest. The old
//!   data remains past the new segment's end, but it carries old addresses and so never verifies.
//! - A failed sync poisons the log here too. Any other failure leaves the log unchanged.
//!
//! A preallocated file without records is not part of the log: `recover.rs` removes it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use phantom_base::{mark, mutant};
use phantom_vfs::{File, FileClass, OpenMode, Vfs, VfsFile, write_all_at};

use crate::header::FileHeader;

/// The magic bytes at the start of a segment.
pub(crate) const MAGIC: [u8; 8] = *b"PHANTLOG";
/// The name of this operation in error messages.
pub(crate) const MAKE: &str = "make a log segment";

/// The path of a segment's file.
pub(crate) fn path_of(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("{number:010}.log"))
}

/// The path of a file that is being prepared or awaits recycling.
pub(crate) fn temporary_path_of(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("{number:010}.tmp"))
}

/// A request to create a segment.
pub(crate) struct SegmentRequest {
    pub fs: Arc<dyn Vfs>,
    pub dir: PathBuf,
    pub header: FileHeader,
    /// The number of the freed segment whose file is recycled, if any.
    pub freed: Option<u64>,
    /// The number of bytes to reserve.
    pub bytes: u64,
    /// Whether a write is waiting for the segment, so that it is created even if the reservation
    /// fails.
    pub is_on_demand: bool,
}

/// The failure to create a segment.
pub(crate) struct CreateError {
    pub cause: io::Error,
    /// Whether a sync failed. Data may then be lost, so the log must be poisoned.
    pub is_sync: bool,
}

impl SegmentRequest {
    /// Creates the file and makes its header and name durable.
    pub fn run(&self) -> Result<Arc<dyn VfsFile>, CreateError> {
        if let Some(freed) = self.freed {
            let open = |path: &Path| self.fs.open(path, OpenMode::Write, FileClass::Log);
            match self.make_of(freed, open) {
                Err(CreateError { is_sync: false, .. }) => mark!("freed_segment_not_used_again"),
                ended => {
                    mark!("freed_segment_used_again");
                    return ended;
                }
            }
        }
        self.make_of(self.header.file, |path| self.create(path))
    }

    /// Builds the segment from the temporary file with this number.
    fn make_of(
        &self,
        number: u64,
        open: impl FnOnce(&Path) -> io::Result<File>,
    ) -> Result<Arc<dyn VfsFile>, CreateError> {
        let temporary = temporary_path_of(&self.dir, number);
        let failed = |cause| {
            // Free the disk space. If the removal fails, the next open removes the file.
            let _ = self.fs.remove(&temporary);
            CreateError { cause, is_sync: false }
        };
        let failed_sync = |cause| CreateError { cause, is_sync: true };
        let file = open(&temporary).and_then(|file| self.fill(&*file).map(|()| file));
        let file = file.map_err(failed)?;
        file.sync_data().map_err(failed_sync)?;
        self.fs.rename(&temporary, &path_of(&self.dir, self.header.file)).map_err(failed)?;
        if !mutant!("segments_name_unsynced") {
            self.fs.sync_dir(&self.dir).map_err(failed_sync)?;
        }
        Ok(Arc::from(file))
    }

    fn fill(&self, file: &dyn VfsFile) -> io::Result<()> {
        if file.len()? > self.bytes {
            file.set_len(self.bytes)?;
        }
        self.reserve(file)?;
        if self.freed.is_some() && mutant!("used_segment_keeps_its_header") {
            return Ok(());
        }
        write_all_at(file, &self.header.encode(), 0)
    }

    fn create(&self, temporary: &Path) -> io::Result<File> {
        match self.fs.create(temporary, FileClass::Log) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                // An earlier attempt failed and could not remove the file.
                self.fs.remove(temporary)?;
                self.fs.create(temporary, FileClass::Log)
            }
            made => made,
        }
    }

    fn reserve(&self, file: &dyn VfsFile) -> io::Result<()> {
        match file.allocate(0, self.bytes) {
            Err(error) if self.is_on_demand || error.kind() == io::ErrorKind::Unsupported => {
                mark!("segment_without_reserved_blocks");
                Ok(())
            }
            reserved => reserved,
        }
    }
}
