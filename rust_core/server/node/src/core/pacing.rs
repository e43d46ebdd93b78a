//! Keeps bulk writes from delaying the log's syncs.
//!
//! A sync of the log can wait for any data that the kernel is writing back. So a spill file, table
//! or index segment is synced after each `UNSYNCED_BYTES_MAX`, and while the log's syncs are slow
//! its writer then pauses to leave the disk to the log.

use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::time::Duration;

use phantom_base::sync::{Arc, AtomicU64, Ordering};
use phantom_base::{Clock, Nanos};
use phantom_runtime::WorkerWaker;
use phantom_vfs::{Advice, File, FileClass, Lock, Mapped, OpenMode, Space, Vfs, VfsFile};

/// The most bytes of one file that are written and not synced.
const UNSYNCED_BYTES_MAX: u64 = 2 << 20;
/// A sync of fewer bytes is not followed by a pause.
const BULK_BYTES_MIN: u64 = 512 << 10;
/// Log syncs count as slow from this duration on.
const SLOW_NS: Nanos = 20_000_000;
const PAUSE_NS_MAX: Nanos = 200_000_000;

/// The pace of a node's bulk writes.
pub struct Pacer {
    clock: Arc<dyn Clock>,
    /// False in a simulation, whose time does not pass during a call.
    sleeps: bool,
    log_sync_ns: AtomicU64,
    unsynced_bytes: AtomicU64,
    pauses: AtomicU64,
}

impl Pacer {
    pub fn new(clock: Arc<dyn Clock>, sleeps: bool) -> Arc<Self> {
        let [log_sync_ns, unsynced_bytes, pauses] = [0; 3].map(AtomicU64::new);
        Arc::new(Self { clock, sleeps, log_sync_ns, unsynced_bytes, pauses })
    }

    /// Wraps a file system, so that the bulk files which it creates are paced.
    pub fn wrap(self: &Arc<Self>, fs: Arc<dyn Vfs>) -> Arc<dyn Vfs> {
        Arc::new(PacedFs { fs, pacer: Arc::clone(self) })
    }

    /// Records the duration of the log's recent syncs.
    pub fn set_log_sync(&self, took_ns: Nanos) {
        self.log_sync_ns.store(took_ns, Ordering::Relaxed);
    }

    /// The longest pause after a piece of bulk work; 0 while the log is fast.
    pub fn pause_ns(&self) -> Nanos {
        let log_ns = self.log_sync_ns.load(Ordering::Relaxed);
        if log_ns < SLOW_NS { 0 } else { log_ns.min(PAUSE_NS_MAX) }
    }

    /// The bytes in open bulk files that are not synced.
    pub fn unsynced_bytes(&self) -> u64 {
        self.unsynced_bytes.load(Ordering::Relaxed)
    }

    /// How often a writer has paused.
    pub fn pauses(&self) -> u64 {
        self.pauses.load(Ordering::Relaxed)
    }

    /// Pauses after a sync. If that was quick, it cannot be the cause of a slow log.
    fn pause_after(&self, took_ns: Nanos) {
        let pause_ns = self.pause_ns().min(2 * took_ns);
        if pause_ns > 0 {
            self.pauses.fetch_add(1, Ordering::Relaxed);
            if self.sleeps {
                WorkerWaker::default().wait(Duration::from_nanos(pause_ns));
            }
        }
    }
}

struct PacedFs {
    fs: Arc<dyn Vfs>,
    pacer: Arc<Pacer>,
}

impl Vfs for PacedFs {
    fn create(&self, path: &Path, class: FileClass) -> io::Result<File> {
        let file = self.fs.create(path, class)?;
        if !matches!(class, FileClass::Table | FileClass::Temp | FileClass::Derived) {
            return Ok(file);
        }
        let pacer = Arc::clone(&self.pacer);
        Ok(Box::new(PacedFile { file, pacer, unsynced_bytes: AtomicU64::new(0) }))
    }
    fn open(&self, path: &Path, mode: OpenMode, class: FileClass) -> io::Result<File> {
        self.fs.open(path, mode, class)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.fs.rename(from, to)
    }
    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.fs.link(from, to)
    }
    fn remove(&self, path: &Path) -> io::Result<()> {
        self.fs.remove(path)
    }
    fn list(&self, dir: &Path) -> io::Result<Vec<OsString>> {
        self.fs.list(dir)
    }
    fn make_dir(&self, path: &Path) -> io::Result<()> {
        self.fs.make_dir(path)
    }
    fn keep_private(&self, dir: &Path) -> io::Result<()> {
        self.fs.keep_private(dir)
    }
    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.fs.sync_dir(dir)
    }
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        self.fs.lock(path)
    }
    fn space(&self) -> io::Result<Space> {
        self.fs.space()
    }
}

struct PacedFile {
    file: File,
    pacer: Arc<Pacer>,
    unsynced_bytes: AtomicU64,
}

impl PacedFile {
    fn take_unsynced(&self) -> u64 {
        let bytes = self.unsynced_bytes.swap(0, Ordering::Relaxed);
        self.pacer.unsynced_bytes.fetch_sub(bytes, Ordering::Relaxed);
        bytes
    }

    fn sync_with(&self, sync: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let began = self.pacer.clock.monotonic_ns();
        sync()?;
        if self.take_unsynced() >= BULK_BYTES_MIN {
            self.pacer.pause_after(self.pacer.clock.monotonic_ns() - began);
        }
        Ok(())
    }
}

impl Drop for PacedFile {
    fn drop(&mut self) {
        self.take_unsynced();
    }
}

impl VfsFile for PacedFile {
    fn write_at(&self, bytes: &[u8], at: u64) -> io::Result<usize> {
        let piece = bytes.get(..UNSYNCED_BYTES_MAX as usize).unwrap_or(bytes);
        if self.unsynced_bytes.load(Ordering::Relaxed) + piece.len() as u64 > UNSYNCED_BYTES_MAX {
            self.sync_data()?;
        }
        let count = self.file.write_at(piece, at)?;
        self.pacer.unsynced_bytes.fetch_add(count as u64, Ordering::Relaxed);
        self.unsynced_bytes.fetch_add(count as u64, Ordering::Relaxed);
        Ok(count)
    }
    fn sync_data(&self) -> io::Result<()> {
        self.sync_with(|| self.file.sync_data())
    }
    fn sync_all(&self) -> io::Result<()> {
        self.sync_with(|| self.file.sync_all())
    }
    fn read_at(&self, buffer: &mut [u8], at: u64) -> io::Result<usize> {
        self.file.read_at(buffer, at)
    }
    fn read_cached_at(&self, buffer: &mut [u8], at: u64) -> usize {
        self.file.read_cached_at(buffer, at)
    }
    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }
    fn allocate(&self, at: u64, len: u64) -> io::Result<()> {
        self.file.allocate(at, len)
    }
    fn advise(&self, advice: Advice, at: u64, len: u64) {
        self.file.advise(advice, at, len);
    }
    fn map(&self) -> io::Result<Mapped> {
        self.file.map()
    }
}

#[cfg(test)]
mod tests {
    use phantom_vfs::{Crash, SimFs, write_all_at};

    use super::*;

    /// Advances by a millisecond whenever it is read.
    struct TickingClock(AtomicU64);

    impl Clock for TickingClock {
        fn wall_ns(&self) -> Nanos {
            0
        }
        fn monotonic_ns(&self) -> Nanos {
            self.0.fetch_add(1_000_000, Ordering::Relaxed)
        }
    }

    /// Writes 9 MiB without a sync. Returns the MiB that survive a power cut, and the pauses.
    fn write(class: FileClass, log_sync_ns: Nanos) -> (u64, u64) {
        let pacer = Pacer::new(Arc::new(TickingClock(AtomicU64::new(0))), false);
        pacer.set_log_sync(log_sync_ns);
        let (disk, path) = (Arc::new(SimFs::new(1)), Path::new("/file"));
        let file = pacer.wrap(disk.clone()).create(path, class).unwrap();
        disk.sync_dir(Path::new("/")).unwrap();
        write_all_at(&*file, &vec![7; 9 << 20], 0).unwrap();
        drop(file);
        assert_eq!(pacer.unsynced_bytes(), 0);
        let file = disk.crash(1, Crash::LoseAll).open(path, OpenMode::Read, class).unwrap();
        (file.len().unwrap() >> 20, pacer.pauses())
    }

    #[test]
    fn bulk_files_are_synced_in_pieces_and_pause_only_for_a_slow_log() {
        for class in [FileClass::Temp, FileClass::Table, FileClass::Derived] {
            assert_eq!(write(class, SLOW_NS - 1), (8, 0));
            assert_eq!(write(class, SLOW_NS), (8, 4));
        }
        assert_eq!(write(FileClass::Log, SLOW_NS), (0, 0));
    }
}
