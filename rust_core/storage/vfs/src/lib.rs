//! The virtual file system: the engine's only access to a disk, real or simulated.
//!
//! - `RealFs` is the machine's file system; `real.rs` is the only file that may use `std::fs`.
//! - `SimFs` tracks durable and unsynced state separately, per inode and per directory. It can
//!   crash at any call and produce any state that a power failure may leave on a disk.
//! - `WatchedFs` measures how long calls have been outstanding, to detect disk stalls.
//! - `waits` notifies a thread's scheduler while the thread waits for a read.
//! - `FaultScript` describes faults in one text format for tests, scenarios and replays.
//!
//! All calls are synchronous and object-safe. Reads and writes may be short: `read_exact_at` and
//! `write_all_at` retry them. A file's name is durable after `sync_dir` of its directory, its
//! content and length after `sync_data` of the file. Neither sync implies the other.
//!
//! This crate must not know any file format.

mod fault;
mod glob;
mod real;
mod sim;
pub mod waits;
mod watched;

use std::ffi::OsString;
use std::io;
use std::path::Path;

pub use fault::{Action, Crash, FaultScript, FaultSyntax, Op, Rule, SimErrno};
pub use real::RealFs;
pub use sim::SimFs;
pub use watched::{Pending, WatchedFs};

/// The purpose of a file. Fault rules and statistics distinguish files by it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FileClass {
    /// A segment of the log.
    Log,
    /// An immutable sorted table.
    Table,
    /// The manifest, which lists the tables.
    Manifest,
    /// The pointer to the manifest.
    Current,
    /// The lock file that keeps a second process out.
    Lock,
    /// A file that is removed at open.
    Temp,
    /// A segment of an index that is derived from rows.
    Derived,
}

/// How an existing file is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// Reads only.
    Read,
    /// Reads and writes.
    Write,
}

/// A hint to the page cache about how a range will be accessed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Advice {
    /// The range will be read sequentially.
    Sequential,
    /// The range will be read in random order.
    Random,
    /// The range will be read soon.
    WillNeed,
    /// The range will not be read soon.
    DontNeed,
}

/// The free space and size of a disk, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// The space that is still available for writing.
    pub free: u64,
    /// The size of the disk.
    pub total: u64,
}

/// A held file lock; dropping it releases the lock.
pub trait Lock: Send + Sync {}

/// An open file, shared by reference between threads.
pub type File = Box<dyn VfsFile>;

/// The content of a file.
pub enum Mapped {
    /// Mapped into memory.
    Real(memmap2::Mmap),
    /// Read into memory.
    Copied(Vec<u8>),
}

/// A file system. Paths are used as given.
pub trait Vfs: Send + Sync {
    /// Creates a file, open for reading and writing; `AlreadyExists` if the name is taken.
    fn create(&self, path: &Path, class: FileClass) -> io::Result<File>;
    /// Opens a file that exists.
    fn open(&self, path: &Path, mode: OpenMode, class: FileClass) -> io::Result<File>;
    /// Renames a file atomically, replacing any file at `to`.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Creates a hard link.
    fn link(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Unlinks a file; open handles stay valid.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// The names in a directory, in unspecified order.
    fn list(&self, dir: &Path) -> io::Result<Vec<OsString>>;
    /// Creates a directory; `AlreadyExists` if the name is taken.
    fn make_dir(&self, path: &Path) -> io::Result<()>;
    /// Restricts a directory to its owner. Fails with `PermissionDenied` and an explanation if
    /// others could have put files into it: another user owns it, or others may write to it.
    fn keep_private(&self, dir: &Path) -> io::Result<()>;
    /// Makes the names in a directory durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
    /// Locks a file, creating it if absent; `WouldBlock` if it is already locked.
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>>;
    /// The free space and size of the disk.
    fn space(&self) -> io::Result<Space>;
}

/// An open file.
pub trait VfsFile: Send + Sync {
    /// Reads at `at`; may be short, 0 at or past the end.
    fn read_at(&self, buffer: &mut [u8], at: u64) -> io::Result<usize>;
    /// Reads the leading bytes at `at` that are in the page cache, without waiting for the disk.
    /// Returns their number: 0 also after an error, or if the file system has no such reads.
    fn read_cached_at(&self, _buffer: &mut [u8], _at: u64) -> usize {
        0
    }
    /// Writes at `at`, extending the file; may be short.
    fn write_at(&self, bytes: &[u8], at: u64) -> io::Result<usize>;
    /// Makes content and length durable.
    fn sync_data(&self) -> io::Result<()>;
    /// Makes content, length and timestamps durable.
    fn sync_all(&self) -> io::Result<()>;
    /// Truncates the file, or extends it with zeros.
    fn set_len(&self, len: u64) -> io::Result<()>;
    /// The length in bytes.
    fn len(&self) -> io::Result<u64>;
    /// Whether the length is zero.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
    /// Reserves blocks for a range; extends the file with zeros if it ends earlier.
    fn allocate(&self, at: u64, len: u64) -> io::Result<()>;
    /// Gives the page cache an access hint; never fails.
    fn advise(&self, advice: Advice, at: u64, len: u64);
    /// The whole content of a file that is never written again. A real file is mapped into memory, and stays
    /// readable after its removal; any other is copied.
    fn map(&self) -> io::Result<Mapped> {
        let mut bytes = vec![0; self.len()? as usize];
        let mut done = 0;
        while let Some(rest) = bytes.get_mut(done..).filter(|rest| !rest.is_empty()) {
            match self.read_at(rest, done as u64)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                read => done += read,
            }
        }
        Ok(Mapped::Copied(bytes))
    }
}

/// Fills `buffer` completely; `UnexpectedEof` if the file ends first.
pub fn read_exact_at(file: &dyn VfsFile, buffer: &mut [u8], at: u64) -> io::Result<()> {
    let wanted = buffer.len();
    if read_up_to(file, buffer, at)? < wanted {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(())
}

/// Reads until `buffer` is full or the file ends; returns the number of bytes read.
pub fn read_up_to(file: &dyn VfsFile, buffer: &mut [u8], at: u64) -> io::Result<usize> {
    let mut done = 0;
    while let Some(rest) = buffer.get_mut(done..).filter(|rest| !rest.is_empty()) {
        match file.read_at(rest, at + done as u64) {
            Ok(0) => break,
            Ok(n) => done += n,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(done)
}

/// Whether a read has failed because the disk cannot deliver the stored bytes.
pub fn is_bad_sector(error: &io::Error) -> bool {
    rustix::io::Errno::from_io_error(error) == Some(rustix::io::Errno::IO)
}

/// Writes all of `bytes`, repeating short writes.
pub fn write_all_at(file: &dyn VfsFile, bytes: &[u8], at: u64) -> io::Result<()> {
    let mut done = 0;
    while let Some(rest) = bytes.get(done..).filter(|rest| !rest.is_empty()) {
        match file.write_at(rest, at + done as u64) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(n) => done += n,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
