//! The `Log` type: one mutex protects the index and the queue, and I/O runs outside it.
//!
//! `push` only encodes a record into the queue. Any thread can then take an I/O step from `work`,
//! run it and report the result to `done`: a worker thread, the inline runtime, or a caller of
//! `commit`. The mutex is never held during I/O.

mod preallocate;
mod reader;
mod verify;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use phantom_base::sync::{Condvar, Mutex, MutexGuard};
use phantom_base::{Histogram, Lsn, Nanos};
use phantom_vfs::{Vfs, VfsFile, write_all_at};

use self::reader::SegmentReader;
use crate::frame::PAGE;
use crate::index::{Index, Segment};
use crate::queue::pace::SyncLatencies;
use crate::queue::published::Published;
use crate::queue::unframed::{LargeAppend, Unframed};
use crate::queue::{NextStep, Queue};
use crate::reclaim::{self, Failed, OldestSegment};
use crate::recover;
use crate::segment::{MAKE, SegmentRequest};
use crate::{
    Bounds, Entries, Error, Level, LogOptions, Reclaimed, Record, Recovered, Result, Stream,
    Ticket, codec,
};

/// The maximum record size in bytes: a batch of 88 MiB or an entry of 76 MiB, plus a margin.
pub const RECORD_BYTES_MAX: usize = 96 << 20;

/// How many freed files are kept for recycling: enough for the next two segments.
const FREED_MAX: usize = 2;

/// The log. Threads share it by reference. Only `commit`, `read`, `reclaim`, `prepare_segment`
/// and `verify_segment` block on the disk.
pub struct Log {
    pub(crate) fs: Arc<dyn Vfs>,
    pub(crate) dir: PathBuf,
    pub(crate) options: LogOptions,
    recovered: Recovered,
    pub(crate) state: Mutex<LogState>,
    /// The status that can be read without the lock.
    pub(crate) published: Arc<Published>,
    /// Signalled when an I/O step ends, a segment is created or the log is poisoned.
    pub(crate) stepped: Condvar,
    /// Signalled when there is work for a worker.
    wake: Condvar,
    /// Held while segments are being removed.
    reclaiming: Mutex<()>,
}

pub(crate) struct LogState {
    pub index: Index,
    pub queue: Queue,
    scratch: Vec<u8>,
    closed: bool,
}

/// An I/O step (create a segment, write or sync) that any thread may run.
pub struct Work(pub(crate) IoStep);

pub(crate) enum IoStep {
    Make {
        making: SegmentRequest,
        file: Option<Arc<dyn VfsFile>>,
    },
    Write {
        file: Arc<dyn VfsFile>,
        offset: u64,
        bytes: Vec<u8>,
        unframed: Option<Box<Unframed>>,
        end: Lsn,
    },
    Sync {
        file: Arc<dyn VfsFile>,
        upto: Lsn,
    },
}

impl Work {
    /// Performs the I/O.
    pub fn run(&mut self) -> io::Result<()> {
        match &mut self.0 {
            IoStep::Make { making, file } => {
                *file = Some(making.run().map_err(|not| not.cause)?);
                Ok(())
            }
            IoStep::Write { file, offset, unframed: Some(record), .. } => {
                write_all_at(&**file, &record.frames(*offset), *offset)
            }
            IoStep::Write { file, offset, bytes, .. } => write_all_at(&**file, bytes, *offset),
            IoStep::Sync { file, .. } => file.sync_data(),
        }
    }

    /// Whether this step is a sync, the slow kind of step.
    pub fn is_sync(&self) -> bool {
        matches!(self.0, IoStep::Sync { .. })
    }

    fn name(&self) -> &'static str {
        match self.0 {
            IoStep::Make { .. } => MAKE,
            IoStep::Write { .. } => "write the log",
            IoStep::Sync { .. } => "sync the log",
        }
    }
}

impl Log {
    /// Opens or creates the log in `dir`, which must exist. Recovered batches are passed to `sink`
    /// in order, with their end addresses; streams and slots stay in the log's index.
    pub fn open(
        fs: Arc<dyn Vfs>,
        dir: &Path,
        options: LogOptions,
        sink: &mut dyn FnMut(Lsn, Record<'_>) -> Result<()>,
    ) -> Result<Self> {
        assert!(u64::from(options.segment_bytes).is_multiple_of(PAGE), "segments are whole pages");
        let mut index = Index::new(options.entry_cache_bytes);
        let outcome = recover::recover(&*fs, dir, &options, &mut index, sink)?;
        let segment_bytes = u64::from(options.segment_bytes);
        let queue = Queue::new(options.database, segment_bytes, outcome.next, outcome.end);
        let published = Arc::clone(&queue.published);
        Ok(Self {
            fs,
            dir: dir.to_owned(),
            options,
            recovered: outcome.recovered,
            state: Mutex::new(LogState { index, queue, scratch: Vec::new(), closed: false }),
            published,
            stepped: Condvar::new(),
            wake: Condvar::new(),
            reclaiming: Mutex::new(()),
        })
    }

    /// The results of the recovery that ran when the log was opened.
    pub fn recovered(&self) -> Recovered {
        self.recovered
    }

    /// Queues records contiguously and in order, and returns their end address. Rejects all of them
    /// if one is too large or the log is poisoned. Every kind except a batch requests a sync.
    pub fn push(&self, records: &[Record<'_>]) -> Result<Lsn> {
        self.queue(records, false)
    }

    /// Like `push`, but requests no sync and wakes no worker. The records become durable with the
    /// next sync that is requested.
    pub fn push_lazily(&self, records: &[Record<'_>]) -> Result<Lsn> {
        self.queue(records, true)
    }

    /// Requests a sync of all that was pushed.
    pub fn request_sync(&self) {
        let mut state = self.state.lock();
        state.queue.wanted = state.queue.end;
        self.start_sync_timer(&mut state);
        self.wake_for_work(state);
    }

    fn queue(&self, records: &[Record<'_>], is_lazy: bool) -> Result<Lsn> {
        for record in records {
            let bytes = codec::encoded_len(record);
            if bytes > RECORD_BYTES_MAX {
                return Err(Error::TooLarge { bytes, limit: RECORD_BYTES_MAX });
            }
        }
        let mut state = self.state.lock();
        state.refuse_if_poisoned()?;
        let (wanted, segments) = (state.queue.wanted, state.index.segments.len());
        for record in records {
            state.push(record, &self.options);
        }
        let (written, end) = (state.queue.written, state.queue.end);
        state.index.shrink_cache(written);
        // A segment that has just been closed is synced in any case.
        if is_lazy && state.index.segments.len() == segments {
            state.queue.wanted = wanted;
            return Ok(end);
        }
        self.start_sync_timer(&mut state);
        self.wake_for_work(state);
        Ok(end)
    }

    /// The address up to which the log has been handed to the operating system.
    pub fn written(&self) -> Lsn {
        self.state.lock().queue.written
    }

    /// The address up to which the log survives a crash.
    pub fn durable(&self) -> Lsn {
        self.published.durable()
    }

    /// The end address of the last record pushed.
    pub fn end(&self) -> Lsn {
        self.published.end()
    }

    /// The cause of the failed write or sync that poisoned the log, if any.
    pub fn poisoned(&self) -> Option<String> {
        if self.published.is_poisoned() { self.state.lock().queue.poisoned.clone() } else { None }
    }

    /// The total size of all segments in bytes.
    pub fn bytes(&self) -> u64 {
        let state = self.state.lock();
        state.index.segments.iter().map(|(base, segment)| segment.end.0 - base.0).sum()
    }

    /// Completes `ticket` once everything below `at` has reached `level`. `Durable` requests a
    /// sync.
    pub fn notify(&self, at: Lsn, level: Level, ticket: Ticket) {
        let mut state = self.state.lock();
        state.queue.notify(at, level, ticket);
        self.start_sync_timer(&mut state);
        self.wake_for_work(state);
    }

    /// Takes the tickets completed since the last call, in the order of their addresses.
    pub fn take_completed(&self) -> Vec<(Ticket, Result<()>)> {
        std::mem::take(&mut self.state.lock().queue.completed)
    }

    /// Takes the next I/O step; `None` while another step runs or none is due.
    pub fn work(&self) -> Option<Work> {
        let state = &mut *self.state.lock();
        loop {
            return Some(Work(match state.queue.next()? {
                NextStep::Begin { base } => {
                    state.index.segment_of(base).pin = Some(Arc::default());
                    continue;
                }
                NextStep::Make { number, base, freed } => IoStep::Make {
                    making: self.segment_request(number, base, freed, true),
                    file: None,
                },
                NextStep::Write { file, offset, bytes, unframed, end } => {
                    IoStep::Write { file, offset, bytes, unframed, end }
                }
                NextStep::Sync { file, upto } => IoStep::Sync { file, upto },
            }));
        }
    }

    /// Reports the result of an I/O step. The first failure poisons the log.
    pub fn done(&self, work: Work, result: io::Result<()>) {
        let mut state = self.state.lock();
        assert!(state.queue.busy, "finished a step that never started");
        state.queue.busy = false;
        match (result, work.0) {
            (Err(error), kind) => {
                let cause = format!("{}: {error}", Work(kind).name());
                state.queue.poison(cause);
            }
            (Ok(()), IoStep::Make { making, file }) => {
                let file = file.expect("the step created the file");
                state.index.segment_of(making.header.base).pin = Some(Arc::default());
                state.queue.active = Some(file);
                state.queue.ahead.is_making = false;
                self.published.mark_new_segment();
            }
            (Ok(()), IoStep::Write { end, bytes, .. }) => {
                state.queue.wrote(end, bytes);
                state.index.shrink_cache(end);
            }
            (Ok(()), IoStep::Sync { upto, .. }) => {
                state.queue.synced(upto, self.options.clock.monotonic_ns());
            }
        }
        self.start_sync_timer(&mut state);
        self.wake_for_work(state);
        self.stepped.notify_all();
    }

    /// Waits until there is work, `timeout` passed or the log was closed; for a worker thread.
    /// Returns false once the log was closed and nothing is left to do.
    pub fn wait_for_work(&self, timeout: Duration) -> bool {
        let mut state = self.state.lock();
        let must_stay = |state: &LogState| !state.closed || state.queue.awaits_segment();
        if !state.queue.has_work() && must_stay(&state) {
            self.wake.wait_for(&mut state, timeout);
        }
        state.queue.has_work() || must_stay(&state)
    }

    /// Blocks until everything below `at` has reached `level`. Runs the I/O on this thread unless
    /// another thread is already running it.
    pub fn commit(&self, at: Lsn, level: Level) -> Result<()> {
        loop {
            {
                let mut state = self.state.lock();
                if state.queue.reached(level) >= at {
                    return Ok(());
                }
                if let Some(cause) = &state.queue.poisoned {
                    return Err(Error::UnknownOutcome { cause: cause.clone() });
                }
                state.queue.want(at, level);
                self.start_sync_timer(&mut state);
                if state.queue.busy || state.queue.awaits_segment() {
                    self.stepped.wait(&mut state);
                    continue;
                }
            }
            if let Some(mut work) = self.work() {
                let result = work.run();
                self.done(work, result);
            }
        }
    }

    /// Appends an idle record if the log is fully durable and does not already end in one.
    ///
    /// The record keeps corruption in the last group commit from being mistaken for a torn tail.
    /// Call this after 100 ms without a push.
    pub fn push_idle(&self) -> Result<()> {
        let mut state = self.state.lock();
        state.refuse_if_poisoned()?;
        let queue = &mut state.queue;
        if queue.tail.is_some() && queue.durable == queue.end && !queue.last_is_idle {
            let clock = &self.options.clock;
            let placed = queue.place(codec::IDLE, &[], || clock.monotonic_ns());
            state.placed(&placed);
            state.queue.wanted = placed.end;
            self.start_sync_timer(&mut state);
            self.wake_for_work(state);
        }
        Ok(())
    }

    /// The age of the oldest record that is waiting for a requested sync; over 1 s is a disk stall.
    pub fn pending_age(&self, now: Nanos) -> Nanos {
        self.state.lock().queue.pending_age(now)
    }

    /// The typical, recent and current sync latency.
    pub fn pace(&self, now: Nanos) -> SyncLatencies {
        self.state.lock().queue.pace.report(now)
    }

    /// The histogram of sync latencies since the log was opened.
    pub fn syncs(&self) -> Histogram {
        self.state.lock().queue.pace.all
    }

    /// How long a worker should wait before its next step, so that the next sync covers more
    /// records.
    pub fn pause(&self) -> Duration {
        match self.published.rests_until() {
            0 => Duration::ZERO,
            until => Duration::from_nanos(until.saturating_sub(self.options.clock.monotonic_ns())),
        }
    }

    /// Sleeps for `pause`, or until the log is closed; for a worker thread.
    pub fn rest(&self, pause: Duration) {
        if pause.is_zero() {
            return;
        }
        let end = self.options.clock.monotonic_ns() + pause.as_nanos() as u64;
        let mut state = self.state.lock();
        while !state.closed {
            let left = end.saturating_sub(self.options.clock.monotonic_ns());
            if left == 0 {
                return;
            }
            self.wake.wait_for(&mut state, Duration::from_nanos(left));
        }
    }

    /// Starts measuring a sync's latency, if one has been requested and is not complete.
    fn start_sync_timer(&self, state: &mut LogState) {
        if state.queue.wanted > state.queue.durable {
            state.queue.pace.wanted(self.options.clock.monotonic_ns());
        }
    }

    /// The range of entries that a stream holds. For an unknown stream, `first` is 1 and the rest
    /// 0.
    pub fn bounds(&self, stream: Stream) -> Bounds {
        self.state.lock().index.bounds(stream)
    }

    /// The term of an entry held, or of the one right before the first.
    pub fn term_at(&self, stream: Stream, index: u64) -> Option<u64> {
        self.state.lock().index.term_at(stream, index)
    }

    /// The total size in bytes of a stream's entries from `first` on.
    pub fn entry_bytes(&self, stream: Stream, first: u64) -> u64 {
        let state = self.state.lock();
        let Some(stream) = state.index.streams.get(&stream) else { return 0 };
        let indexes = first.max(stream.floor + 1)..=stream.last();
        indexes.filter_map(|index| stream.entry(index)).map(|entry| u64::from(entry.len)).sum()
    }

    /// Whether releasing entries up to `upto` could free a file: it would remove the stream's last
    /// entry from its oldest segment, and that segment is no longer being written.
    pub fn leaves_segment(&self, stream: Stream, upto: u64) -> bool {
        let state = self.state.lock();
        let Some(stream) = state.index.streams.get(&stream) else { return false };
        let Some(first) = stream.entries.front().filter(|_| upto > stream.floor) else {
            return false;
        };
        let mut later = state.index.segments.range(Lsn(first.lsn.0 + 1)..);
        let Some((next, _)) = later.next() else { return false };
        stream.entry(upto + 1).is_none_or(|stays| stays.lsn >= *next)
    }

    /// The latest value of a stream's slot.
    pub fn state(&self, stream: Stream, slot: u16) -> Option<Arc<[u8]>> {
        let state = self.state.lock();
        Some(state.index.streams.get(&stream)?.slots.get(&slot)?.bytes.clone())
    }

    /// The latest value of one of the node's slots.
    pub fn node_state(&self, slot: u64) -> Option<Arc<[u8]>> {
        Some(self.state.lock().index.node.get(&slot)?.bytes.clone())
    }

    /// The streams that hold anything, in order.
    pub fn streams(&self) -> Vec<Stream> {
        self.state.lock().index.streams.keys().copied().collect()
    }

    /// Whether the log has the entries `first..=last`, and they have at most `bytes_max` in all. Reads no file.
    pub fn fits(&self, stream: Stream, first: u64, last: u64, bytes_max: usize) -> bool {
        let state = self.state.lock();
        let entries = state.index.streams.get(&stream);
        (first..=last)
            .try_fold(bytes_max, |left, index| {
                left.checked_sub(entries?.entry(index)?.len as usize)
            })
            .is_some()
    }

    /// Reads entries from `from` on, up to `bytes_max` but at least one; none if `from` is past the
    /// last. Recent entries come from memory, older ones from segments.
    pub fn read(&self, stream: Stream, from: u64, bytes_max: usize) -> Result<Entries> {
        // Under the lock, take the cached entries and locate the others.
        let mut entries = Entries { first: from, list: Vec::new() };
        let mut uncached = Vec::new();
        {
            let state = self.state.lock();
            let Bounds { first, last, .. } = state.index.bounds(stream);
            if from < first {
                return Err(Error::NotHeld { stream: stream.0, asked: from, first, last });
            }
            let mut bytes = 0;
            for index in from..=last {
                let known = state.index.streams.get(&stream).and_then(|s| s.entry(index));
                let entry = known.expect("bounds were looked up under the same lock").clone();
                bytes += entry.len as usize;
                if bytes > bytes_max && index > from {
                    break;
                }
                if entry.cached.is_none() {
                    let (base, segment) = state.index.file_of(entry.lsn);
                    uncached.push((entries.list.len(), entry.clone(), base, segment));
                }
                entries.list.push((entry.term, entry.cached.unwrap_or_default()));
            }
        }

        // Read the others from disk. Consecutive entries often share a record.
        let mut record: Option<(Lsn, Vec<u8>)> = None;
        let mut open: Option<SegmentReader> = None;
        for (place, entry, base, (number, _pin)) in uncached {
            let reader = match open.take().filter(|reader| reader.base == base) {
                Some(reader) => reader,
                None => SegmentReader::open(self, number, base)?,
            };
            let known = record.take().filter(|(lsn, _)| *lsn == entry.lsn);
            let (lsn, payload) = match known {
                Some(known) => known,
                None => (entry.lsn, reader.record(entry.lsn)?),
            };
            let range = entry.at as usize..entry.at as usize + entry.len as usize;
            let content = payload.get(range).expect("a record that verified holds its entries");
            if let Some(slot) = entries.list.get_mut(place) {
                slot.1 = content.into();
            }
            record = Some((lsn, payload));
            open = Some(reader);
        }
        Ok(entries)
    }

    /// Returns entries `from` to `last` if all are cached and total at most `bytes_max`. Never
    /// blocks on the disk.
    pub fn recent(
        &self,
        stream: Stream,
        from: u64,
        last: u64,
        bytes_max: usize,
    ) -> Option<Entries> {
        let state = self.state.lock();
        let stream_state = state.index.streams.get(&stream)?;
        let mut entries = Entries { first: from, list: Vec::new() };
        let mut remaining_bytes = bytes_max;
        for index in from..=last {
            let entry = stream_state.entry(index)?;
            let bytes = entry.cached.as_ref()?;
            remaining_bytes = remaining_bytes.checked_sub(bytes.len())?;
            entries.list.push((entry.term, Arc::clone(bytes)));
        }
        Some(entries)
    }

    /// Frees the oldest segments that are no longer needed, given that batches below
    /// `batches_below` have been flushed to tables. A few of the files are kept for recycling.
    pub fn reclaim(&self, batches_below: Lsn) -> Result<Reclaimed> {
        let _one_at_a_time = self.reclaiming.lock();
        let mut done = Reclaimed::default();
        while let Some((base, segment)) = self.next_reclaimable(batches_below, &mut done)? {
            done.freed_bytes += segment.end.0 - base.0;
            self.remove_segment(base, segment)?;
        }
        Ok(done)
    }

    /// Removes the oldest segment from the index if it is unused; otherwise records why it must
    /// stay.
    fn next_reclaimable(
        &self,
        batches_below: Lsn,
        done: &mut Reclaimed,
    ) -> Result<Option<(Lsn, Segment)>> {
        let mut guard = self.state.lock();
        let state = &mut *guard;
        state.refuse_if_poisoned()?;
        match reclaim::oldest(&mut state.index, &state.queue, batches_below) {
            OldestSegment::Free(base, segment) => return Ok(Some((base, segment))),
            OldestSegment::RetainedBySlots(base, end) => {
                for slot in state.index.slots_in(base, end) {
                    state.push(&slot.as_record(), &self.options);
                    done.moved += 1;
                }
            }
            OldestSegment::Busy => {}
            OldestSegment::RetainedByBatches => done.held_by_batches = true,
            OldestSegment::RetainedByEntries => done.holders = reclaim::holders(&state.index),
        }
        let oldest = state.index.segments.keys().next().copied();
        done.oldest = oldest.unwrap_or(state.queue.end);
        self.wake_for_work(guard);
        Ok(None)
    }

    fn remove_segment(&self, base: Lsn, segment: Segment) -> Result<()> {
        let is_recycled = self.state.lock().queue.ahead.freed.len() < FREED_MAX;
        match reclaim::remove_segment_file(&*self.fs, &self.dir, segment.number, is_recycled) {
            Ok(()) => {
                if is_recycled {
                    self.state.lock().queue.ahead.freed.push(segment.number);
                }
                Ok(())
            }
            Err(Failed::Remove(error)) => {
                self.state.lock().index.segments.insert(base, segment);
                Err(error)
            }
            Err(Failed::Sync(cause)) => {
                self.state.lock().queue.poison(cause.clone());
                self.stepped.notify_all();
                Err(Error::Poisoned { cause })
            }
        }
    }

    /// Makes `wait_for_work` return false once all requested work is done.
    pub fn close(&self) {
        self.state.lock().closed = true;
        self.wake.notify_all();
    }

    /// Wakes a worker if there is work. Unlocks first: otherwise the mutex would be handed to the
    /// worker before it is scheduled, and other threads would wait for that too.
    pub(crate) fn wake_for_work(&self, state: MutexGuard<'_, LogState>) {
        let has_work = state.queue.has_work();
        drop(state);
        if has_work {
            self.wake.notify_one();
        }
    }
}

impl LogState {
    fn refuse_if_poisoned(&self) -> Result<()> {
        match &self.queue.poisoned {
            Some(cause) => Err(Error::Poisoned { cause: cause.clone() }),
            None => Ok(()),
        }
    }

    fn push(&mut self, record: &Record<'_>, options: &LogOptions) {
        let fits = self.index.check(record);
        fits.unwrap_or_else(|inconsistency| panic!("{}: {record:?}", inconsistency.0));
        let now = || options.clock.monotonic_ns();
        let placed = if let Some(append) = LargeAppend::of(record) {
            self.queue.place_large(append, now)
        } else {
            let mut payload = std::mem::take(&mut self.scratch);
            payload.clear();
            payload.reserve(codec::encoded_len(record));
            let kind = codec::encode(record, &mut payload);
            let placed = self.queue.place(kind, &payload, now);
            // Do not keep a scratch buffer of several megabytes.
            self.scratch = if payload.capacity() > 1 << 20 { Vec::new() } else { payload };
            placed
        };
        self.placed(&placed);
        if !matches!(record, Record::Batch { .. }) {
            self.queue.wanted = placed.end;
        }
        let applied = self.index.apply(record, placed.at, placed.end, false);
        applied.expect("the record was checked");
    }

    /// Keeps the list of segments in step with the queue.
    fn placed(&mut self, placed: &crate::queue::RecordLocation) {
        if let Some((number, base)) = placed.begun {
            if let Some((_, before)) = self.index.segments.iter_mut().next_back() {
                before.end = before.end.max(placed.closed);
            }
            self.index.segments.insert(base, Segment::new(number, base, false));
        }
        self.index.segment_of(placed.at).end = placed.end;
    }
}
