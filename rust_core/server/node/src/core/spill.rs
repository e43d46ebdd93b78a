//! Spill files in the data directory.
//!
//! A file is unlinked as soon as it is created, so the operating system frees it when its query
//! ends or the process dies. A name that a crash leaves behind ends in `.tmp`, and the engine
//! removes those when it opens. Spilling stops well before the disk's reserve, so that a query
//! cannot make the node refuse writes.

use std::path::{Path, PathBuf};
use std::{fmt, io};

use phantom_base::sync::{Arc, AtomicU64, Ordering};
use phantom_base::{Error, Result, sqlstate};
use phantom_lsm::disk_reserve;
use phantom_memory::{SpillFile, SpillFiles};
use phantom_vfs::{File, FileClass, Vfs, read_exact_at, write_all_at};

/// The bytes that are spilled between two checks of the free space.
const CHECKED_BYTES: u64 = 4 << 20;

/// The spill files of a node. Clones share their counts.
#[derive(Clone)]
pub struct SpillDirectory(Arc<Shared>);

struct Shared {
    fs: Arc<dyn Vfs>,
    dir: PathBuf,
    files: AtomicU64,
    held_bytes: AtomicU64,
    written_bytes: AtomicU64,
}

impl SpillDirectory {
    /// Files are created in `dir`.
    pub fn new(fs: Arc<dyn Vfs>, dir: &Path) -> Self {
        let [files, held_bytes, written_bytes] = [0; 3].map(AtomicU64::new);
        Self(Arc::new(Shared { fs, dir: dir.to_owned(), files, held_bytes, written_bytes }))
    }

    /// The bytes in files that exist now.
    pub fn held_bytes(&self) -> u64 {
        self.0.held_bytes.load(Ordering::Relaxed)
    }

    /// The bytes written since the node started.
    pub fn written_bytes(&self) -> u64 {
        self.0.written_bytes.load(Ordering::Relaxed)
    }
}

impl fmt::Debug for SpillDirectory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SpillDirectory").field(&self.0.dir).finish()
    }
}

impl SpillFiles for SpillDirectory {
    fn create(&self) -> Result<Box<dyn SpillFile>> {
        let shared = Arc::clone(&self.0);
        shared.check_space()?;
        let number = shared.files.fetch_add(1, Ordering::Relaxed);
        let path = shared.dir.join(format!("spill-{number}.tmp"));
        let file =
            shared.fs.create(&path, FileClass::Temp).map_err(|error| failed("create", &error))?;
        shared.fs.remove(&path).map_err(|error| failed("unlink", &error))?;
        Ok(Box::new(UnlinkedFile { shared, file, len: AtomicU64::new(0) }))
    }
}

impl Shared {
    fn check_space(&self) -> Result<()> {
        let space = self.fs.space().map_err(|error| failed("find space for", &error))?;
        let kept = disk_reserve(None, space.total) * 3 / 2;
        if space.free >= kept {
            return Ok(());
        }
        let detail = format!("{} bytes are free, and {kept} are kept for writes.", space.free);
        Err(disk_full().with_detail(detail))
    }
}

struct UnlinkedFile {
    shared: Arc<Shared>,
    file: File,
    len: AtomicU64,
}

impl SpillFile for UnlinkedFile {
    fn append(&self, bytes: &[u8]) -> Result<u64> {
        let len = bytes.len() as u64;
        let at = self.len.fetch_add(len, Ordering::Relaxed);
        self.shared.held_bytes.fetch_add(len, Ordering::Relaxed);
        self.shared.written_bytes.fetch_add(len, Ordering::Relaxed);
        if at / CHECKED_BYTES != (at + len) / CHECKED_BYTES {
            self.shared.check_space()?;
        }
        write_all_at(&*self.file, bytes, at).map_err(|error| failed("write to", &error))?;
        Ok(at)
    }

    fn read(&self, buffer: &mut [u8], at: u64) -> Result<()> {
        read_exact_at(&*self.file, buffer, at).map_err(|error| failed("read from", &error))
    }
}

impl Drop for UnlinkedFile {
    fn drop(&mut self) {
        self.shared.held_bytes.fetch_sub(*self.len.get_mut(), Ordering::Relaxed);
    }
}

fn disk_full() -> Error {
    Error::new(sqlstate::DISK_FULL, "could not write to temporary file: not enough free space")
        .with_hint("Select fewer rows or columns, raise --sql-memory, or free some disk space.")
}

fn failed(action: &str, error: &io::Error) -> Error {
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => disk_full(),
        _ => Error::new(sqlstate::IO_ERROR, format!("could not {action} temporary file: {error}")),
    }
}
