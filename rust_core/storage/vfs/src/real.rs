//! The real file system. This is the only file of the engine that may use `std::fs`.
//!
//! `sync_data` is fdatasync. `lock` is flock, so a lock ends with its process. `space` reports the
//! space available to an unprivileged writer. New files get mode 0600 and new directories 0700,
//! regardless of the umask.
#![expect(clippy::disallowed_methods, reason = "the one place where files are real")]

use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use phantom_base::mutant;
use rustix::fs::{FallocateFlags, FlockOperation};

use crate::{Advice, File, FileClass, Lock, OpenMode, Space, Vfs, VfsFile, waits};

/// Read and write permission for the owner only.
const FILE_MODE: u32 = 0o600;
/// Read, write and search permission for the owner only.
const DIR_MODE: u32 = 0o700;
/// The write permission bits of group and others.
const OTHERS_WRITE: u32 = 0o022;
/// All permission bits.
const MODE_BITS: u32 = 0o7777;

/// The real file system.
#[derive(Clone, Debug)]
pub struct RealFs {
    root: PathBuf,
}

impl RealFs {
    /// `root` is an existing directory on the disk whose free space `space` reports. Paths given
    /// to the other calls are not relative to it.
    pub fn new(root: impl Into<PathBuf>) -> Self {
        Self { root: root.into() }
    }
}

struct RealFile(fs::File);

struct RealLock(#[expect(dead_code, reason = "held for its drop, which unlocks")] fs::File);

impl Lock for RealLock {}

impl Vfs for RealFs {
    fn create(&self, path: &Path, _: FileClass) -> io::Result<File> {
        let mut options = fs::OpenOptions::new();
        let file = options.read(true).write(true).create_new(true).mode(FILE_MODE).open(path)?;
        // The umask may have removed owner permissions that the next start needs.
        file.set_permissions(fs::Permissions::from_mode(FILE_MODE))?;
        Ok(Box::new(RealFile(file)))
    }

    fn open(&self, path: &Path, mode: OpenMode, _: FileClass) -> io::Result<File> {
        let file = fs::OpenOptions::new().read(true).write(mode == OpenMode::Write).open(path)?;
        Ok(Box::new(RealFile(file)))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::hard_link(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<OsString>> {
        fs::read_dir(dir)?.map(|entry| entry.map(|e| e.file_name())).collect()
    }

    fn make_dir(&self, path: &Path) -> io::Result<()> {
        fs::DirBuilder::new().mode(DIR_MODE).create(path)?;
        fs::set_permissions(path, fs::Permissions::from_mode(DIR_MODE))
    }

    fn keep_private(&self, dir: &Path) -> io::Result<()> {
        let metadata = fs::metadata(dir)?;
        if !metadata.is_dir() {
            return Err(rustix::io::Errno::NOTDIR.into());
        }
        let mode = metadata.mode() & MODE_BITS;
        let refuse = |why: String| Err(io::Error::new(io::ErrorKind::PermissionDenied, why));
        let process_uid = rustix::process::geteuid().as_raw();
        if metadata.uid() != process_uid {
            return refuse(format!(
                "it belongs to user {}, but this process runs as user {process_uid}",
                metadata.uid()
            ));
        }
        if mode & OTHERS_WRITE != 0 {
            let how = "check its contents, then run chmod 700 on it";
            return refuse(format!("others may write to it (mode {mode:04o}); {how}"));
        }
        if mode != DIR_MODE {
            fs::set_permissions(dir, fs::Permissions::from_mode(DIR_MODE))?;
        }
        Ok(())
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        fs::File::open(dir)?.sync_all()
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        let file = fs::OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(FILE_MODE)
            .open(path)?;
        file.set_permissions(fs::Permissions::from_mode(FILE_MODE))?;
        rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive)?;
        Ok(Box::new(RealLock(file)))
    }

    fn space(&self) -> io::Result<Space> {
        let disk = rustix::fs::statvfs(&self.root)?;
        Ok(Space { free: disk.f_bavail * disk.f_frsize, total: disk.f_blocks * disk.f_frsize })
    }
}

impl VfsFile for RealFile {
    fn read_at(&self, buffer: &mut [u8], at: u64) -> io::Result<usize> {
        if !waits::is_observed() {
            return self.0.read_at(buffer, at);
        }
        // A read from the page cache is too short to be worth a thread switch, so only a miss is reported as
        // a wait.
        match self.read_cached_at(buffer, at) {
            0 => waits::during(|| self.0.read_at(buffer, at)),
            count => Ok(count),
        }
    }

    /// Calls the C library, as `read_at` does, so that preloaded fault injectors see both.
    #[expect(unsafe_code, reason = "a call of the C library; see the SAFETY comment")]
    fn read_cached_at(&self, buffer: &mut [u8], at: u64) -> usize {
        let Ok(offset) = libc::off_t::try_from(at) else { return 0 };
        let part = libc::iovec { iov_base: buffer.as_mut_ptr().cast(), iov_len: buffer.len() };
        let descriptor = self.0.as_raw_fd();
        // SAFETY: the descriptor is open, and `part` describes a buffer that is borrowed exclusively.
        let count =
            unsafe { libc::preadv2(descriptor, &raw const part, 1, offset, libc::RWF_NOWAIT) };
        usize::try_from(count).unwrap_or(0)
    }

    fn write_at(&self, bytes: &[u8], at: u64) -> io::Result<usize> {
        self.0.write_at(bytes, at)
    }

    fn sync_data(&self) -> io::Result<()> {
        if mutant!("sync_does_nothing") {
            return Ok(());
        }
        self.0.sync_data()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.0.sync_all()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn allocate(&self, at: u64, len: u64) -> io::Result<()> {
        Ok(rustix::fs::fallocate(&self.0, FallocateFlags::empty(), at, len)?)
    }

    #[expect(unsafe_code, reason = "mapping a file is unsafe; see the SAFETY comment")]
    fn map(&self) -> io::Result<crate::Mapped> {
        // SAFETY: the caller never writes the file again, and the data directory is private and locked.
        Ok(crate::Mapped::Real(unsafe { memmap2::Mmap::map(&self.0) }?))
    }

    /// Calls the C library, like `read_cached_at`.
    #[expect(unsafe_code, reason = "a call of the C library; see the SAFETY comment")]
    fn advise(&self, advice: Advice, at: u64, len: u64) {
        let advice = match advice {
            Advice::Sequential => libc::POSIX_FADV_SEQUENTIAL,
            Advice::Random => libc::POSIX_FADV_RANDOM,
            Advice::WillNeed => libc::POSIX_FADV_WILLNEED,
            Advice::DontNeed => libc::POSIX_FADV_DONTNEED,
        };
        let (Ok(at), Ok(len)) = (at.try_into(), len.try_into()) else { return };
        // Advice is optional, so a file system that rejects it is not an error.
        // SAFETY: the descriptor is open, and the call takes only numbers.
        let _ = unsafe { libc::posix_fadvise(self.0.as_raw_fd(), at, len, advice) };
    }
}
