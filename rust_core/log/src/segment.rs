//! Creates segment files in advance, recycling freed files when there are any.
//!
//! A segment gets its blocks, header and name while the previous one is still being written, so
//! that no record waits for that. `Log::prepare_segment` does this on any thread. If it has not run
//! in time, the writer creates the segment on demand.
//!
//! - A file is built as `N.tmp` and renamed once its header is durable, so a crash never leaves an
//!   `N.log` without a header.
//! - Its blocks are reserved before any record is written. Without enough free space, preallocation
//!   fails; a file created on demand then grows with each write for as long as it can.
//! - A reclaimed segment's file is reused, because overwriting existing blocks is fastest. The old
//!   data remains past the new segment's end, but it carries old addresses and so never verifies.
//! - A failed sync poisons the log here too. Any other failure leaves the log unchanged.
//!
//! A preallocated file without records is not part of the log: `recover.rs` removes it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use phantom_base::{Lsn, mark, mutant};
use phantom_vfs::{File, FileClass, OpenMode, Vfs, VfsFile, write_all_at};

use crate::Log;
use crate::header::{FORMAT, FileHeader};
use crate::recover::MAGIC;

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
pub(crate) struct Making {
    pub fs: Arc<dyn Vfs>,
    pub dir: PathBuf,
    pub header: FileHeader,
    /// The number of the freed segment whose file is recycled, if any.
    pub freed: Option<u64>,
    /// The number of bytes to reserve.
    pub bytes: u64,
    /// Whether a write is waiting for the segment, so that it is created even if the reservation
    /// fails.
    pub in_line: bool,
}

/// The failure to create a segment.
pub(crate) struct NotMade {
    pub cause: io::Error,
    /// Whether a sync failed. Data may then be lost, so the log must be poisoned.
    pub is_sync: bool,
}

impl Making {
    /// Creates the file and makes its header and name durable.
    pub fn run(&self) -> Result<Arc<dyn VfsFile>, NotMade> {
        if let Some(freed) = self.freed {
            let open = |path: &Path| self.fs.open(path, OpenMode::Write, FileClass::Log);
            match self.make_of(freed, open) {
                Err(NotMade { is_sync: false, .. }) => mark!("freed_segment_not_used_again"),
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
    ) -> Result<Arc<dyn VfsFile>, NotMade> {
        let temporary = temporary_path_of(&self.dir, number);
        let failed = |cause| {
            // Free the disk space. If the removal fails, the next open removes the file.
            let _ = self.fs.remove(&temporary);
            NotMade { cause, is_sync: false }
        };
        let failed_sync = |cause| NotMade { cause, is_sync: true };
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
            Err(error) if self.in_line || error.kind() == io::ErrorKind::Unsupported => {
                mark!("segment_without_reserved_blocks");
                Ok(())
            }
            reserved => reserved,
        }
    }
}

impl Log {
    /// Whether a segment should be preallocated. If so, the caller runs `prepare_segment` on a
    /// thread that may block on the disk. Returns true once per segment.
    pub fn asks_for_segment(&self) -> bool {
        if !self.told.take_turned() {
            return false;
        }
        let queue = &mut self.state.lock().queue;
        let asks = !queue.ahead.is_asked && queue.wanted_ahead().is_some();
        queue.ahead.is_asked |= asks;
        asks
    }

    /// Preallocates the next segment unless one is ready. Writes continue meanwhile, and wait only
    /// if the current segment fills up. Calling this is optional.
    pub fn prepare_segment(&self) {
        if let Some(making) = self.begin_to_prepare() {
            let made = making.run();
            self.end_to_prepare(&making, made);
        }
    }

    fn begin_to_prepare(&self) -> Option<Making> {
        let queue = &mut self.state.lock().queue;
        queue.ahead.is_asked = false;
        let (number, base) = queue.wanted_ahead()?;
        queue.ahead.is_making = true;
        Some(self.making(number, base, queue.ahead.freed.pop(), false))
    }

    fn end_to_prepare(&self, making: &Making, made: Result<Arc<dyn VfsFile>, NotMade>) {
        let mut state = self.state.lock();
        let queue = &mut state.queue;
        queue.ahead.is_making = false;
        match made {
            Ok(_) if queue.poisoned.is_some() => {}
            Ok(file) => queue.ahead.ready = Some((making.header.file, file)),
            Err(NotMade { cause, is_sync: true }) => queue.poison(format!("{MAKE}: {cause}")),
            Err(_) => {
                mark!("segment_not_made_ahead");
                queue.ahead.given_up = Some(making.header.file);
            }
        }
        self.wake_for_work(state);
        self.stepped.notify_all();
    }

    pub(crate) fn making(
        &self,
        number: u64,
        base: Lsn,
        freed: Option<u64>,
        in_line: bool,
    ) -> Making {
        let database = self.options.database;
        let header = FileHeader { magic: MAGIC, format: FORMAT, database, file: number, base };
        let bytes = u64::from(self.options.segment_bytes);
        Making { fs: Arc::clone(&self.fs), dir: self.dir.clone(), header, freed, bytes, in_line }
    }
}

#[cfg(test)]
mod tests {
    use phantom_base::{Clock, Nanos};
    use phantom_vfs::SimFs;

    use super::*;
    use crate::frame::PAGE;
    use crate::log::Kind;
    use crate::{Level, LogOptions, Record};

    struct NoClock;

    impl Clock for NoClock {
        fn wall_ns(&self) -> Nanos {
            0
        }
        fn monotonic_ns(&self) -> Nanos {
            0
        }
    }

    fn log(fs: &SimFs) -> Log {
        let options =
            LogOptions { segment_bytes: 32 << 10, ..LogOptions::new([1; 16], Arc::new(NoClock)) };
        Log::open(Arc::new(fs.clone()), Path::new("/"), options, &mut |_, _| Ok(())).unwrap()
    }

    fn push(log: &Log) -> Lsn {
        log.push(&[Record::Node { slot: 1, bytes: &[7; 10_000] }]).unwrap()
    }

    #[test]
    fn a_preparation_that_hangs_holds_up_only_what_the_present_segment_has_no_space_for() {
        let log = log(&SimFs::new(1));
        let first = push(&log);
        log.commit(first, Level::Durable).unwrap();
        let making = log.begin_to_prepare().expect("a segment is wanted ahead");
        assert!(!log.asks_for_segment() && log.begin_to_prepare().is_none(), "it is under way");
        for _ in 0..2 {
            log.commit(push(&log), Level::Durable).unwrap();
        }
        let end = push(&log);
        while let Some(mut work) = log.work() {
            let result = work.run();
            log.done(work, result);
        }
        assert!(log.durable() < end, "it waits for the segment, which nobody makes twice");
        log.close();
        assert!(log.wait_for_work(std::time::Duration::ZERO), "a worker stays for what waits");
        log.end_to_prepare(&making, making.run());
        log.commit(end, Level::Durable).unwrap();
        assert!(!log.wait_for_work(std::time::Duration::ZERO));
    }

    #[test]
    fn a_segment_made_ahead_is_begun_without_a_step_of_its_own() {
        let fs = SimFs::new(1);
        let log = log(&fs);
        assert!(log.asks_for_segment() && !log.asks_for_segment(), "it asks once");
        for _ in 0..20 {
            log.prepare_segment();
            let before = fs.calls();
            log.prepare_segment();
            assert_eq!(fs.calls(), before, "one is ready");
            push(&log);
            while let Some(mut work) = log.work() {
                assert!(!matches!(work.0, Kind::Make { .. }), "nothing is made in line");
                let result = work.run();
                log.done(work, result);
            }
        }
        assert_eq!(log.durable(), log.end());
    }

    #[test]
    fn a_file_that_somebody_still_reads_is_not_used_again() {
        let fs = SimFs::new(1);
        let log = log(&fs);
        log.commit(push(&log), Level::Durable).unwrap();
        let reader = log.state.lock().index.file_of(Lsn(PAGE)).1.1;
        for _ in 0..4 {
            log.commit(push(&log), Level::Durable).unwrap();
        }
        let freed = log.reclaim(Lsn(u64::MAX)).unwrap();
        assert!(freed.freed_bytes > 0 && log.state.lock().queue.ahead.freed.is_empty());
        assert_eq!(fs.list(Path::new("/")).unwrap().len(), 1);
        drop(reader);
        for _ in 0..4 {
            log.commit(push(&log), Level::Durable).unwrap();
        }
        log.reclaim(Lsn(u64::MAX)).unwrap();
        assert_eq!(log.state.lock().queue.ahead.freed, [2], "nobody read the next one");
    }

    #[test]
    fn nobody_prepares_what_was_asked_for_and_the_log_goes_on() {
        let log = log(&SimFs::new(1));
        for _ in 0..20 {
            log.asks_for_segment();
            log.commit(push(&log), Level::Durable).unwrap();
        }
    }
}
