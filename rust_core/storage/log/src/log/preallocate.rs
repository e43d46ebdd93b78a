//! Preallocates the next segment while the current one is being written.

use std::sync::Arc;

use phantom_base::{Lsn, mark};
use phantom_vfs::VfsFile;

use super::Log;
use crate::Error;
use crate::header::{FORMAT, FileHeader};
use crate::segment::{CreateError, MAGIC, MAKE, SegmentRequest};

impl Log {
    /// Whether a segment should be preallocated. If so, the caller runs `prepare_segment` on a
    /// thread that may block on the disk. Returns true once per segment.
    pub fn asks_for_segment(&self) -> bool {
        if !self.published.take_new_segment() {
            return false;
        }
        let queue = &mut self.state.lock().queue;
        let asks = !queue.ahead.is_asked && queue.wanted_ahead().is_some();
        queue.ahead.is_asked |= asks;
        asks
    }

    /// Preallocates the next segment unless one is ready. Writes continue meanwhile, and wait only
    /// if the current segment fills up. Calling this is optional, so the caller only reports the
    /// returned failure.
    pub fn prepare_segment(&self) -> Option<Error> {
        let request = self.begin_to_prepare()?;
        let result = request.run();
        let failure = result.as_ref().err().map(|error| Error::io(MAKE, &error.cause));
        self.end_to_prepare(&request, result);
        failure
    }

    fn begin_to_prepare(&self) -> Option<SegmentRequest> {
        let queue = &mut self.state.lock().queue;
        queue.ahead.is_asked = false;
        let (number, base) = queue.wanted_ahead()?;
        queue.ahead.is_making = true;
        Some(self.segment_request(number, base, queue.ahead.freed.pop(), false))
    }

    fn end_to_prepare(
        &self,
        request: &SegmentRequest,
        result: Result<Arc<dyn VfsFile>, CreateError>,
    ) {
        let mut state = self.state.lock();
        let queue = &mut state.queue;
        queue.ahead.is_making = false;
        match result {
            Ok(_) if queue.poisoned.is_some() => {}
            Ok(file) => queue.ahead.ready = Some((request.header.file, file)),
            Err(CreateError { cause, is_sync: true }) => queue.poison(format!("{MAKE}: {cause}")),
            Err(_) => {
                mark!("segment_not_made_ahead");
                queue.ahead.given_up = Some(request.header.file);
            }
        }
        self.wake_for_work(state);
        self.stepped.notify_all();
    }

    pub(super) fn segment_request(
        &self,
        number: u64,
        base: Lsn,
        freed: Option<u64>,
        in_line: bool,
    ) -> SegmentRequest {
        let database = self.options.database;
        let header = FileHeader { magic: MAGIC, format: FORMAT, database, file: number, base };
        let bytes = u64::from(self.options.segment_bytes);
        SegmentRequest {
            fs: Arc::clone(&self.fs),
            dir: self.dir.clone(),
            header,
            freed,
            bytes,
            is_on_demand: in_line,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use phantom_base::{Clock, Nanos};
    use phantom_vfs::{SimFs, Vfs};

    use super::*;
    use crate::frame::PAGE;
    use crate::log::IoStep;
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
    fn a_hung_preallocation_delays_only_records_that_need_the_next_segment() {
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
    fn a_preallocated_segment_is_started_without_an_io_step() {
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
                assert!(!matches!(work.0, IoStep::Make { .. }), "nothing is made in line");
                let result = work.run();
                log.done(work, result);
            }
        }
        assert_eq!(log.durable(), log.end());
    }

    #[test]
    fn a_file_with_a_reader_is_neither_removed_nor_recycled() {
        let fs = SimFs::new(1);
        let log = log(&fs);
        log.commit(push(&log), Level::Durable).unwrap();
        let reader = log.state.lock().index.file_of(Lsn(PAGE)).1.1;
        for _ in 0..4 {
            log.commit(push(&log), Level::Durable).unwrap();
        }
        let freed = log.reclaim(Lsn(u64::MAX)).unwrap();
        assert!(freed.freed_bytes == 0 && log.state.lock().queue.ahead.freed.is_empty());
        assert_eq!(fs.list(Path::new("/")).unwrap().len(), 2);
        drop(reader);
        for _ in 0..4 {
            log.commit(push(&log), Level::Durable).unwrap();
        }
        log.reclaim(Lsn(u64::MAX)).unwrap();
        assert_eq!(log.state.lock().queue.ahead.freed, [1, 2], "the reader has finished");
    }

    #[test]
    fn the_log_continues_if_preallocation_never_runs() {
        let log = log(&SimFs::new(1));
        for _ in 0..20 {
            log.asks_for_segment();
            log.commit(push(&log), Level::Durable).unwrap();
        }
    }
}
