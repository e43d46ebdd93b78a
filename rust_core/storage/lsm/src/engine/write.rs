//! The write path: batches that go through the log, and committed entries that are already in it.
//!
//! - `write` validates and admits a batch outside all locks. Under the commit lock the batch gets
//!   its sequence numbers, is pushed to the log, enters the memtable and becomes visible. Then the
//!   call waits for the requested durability. So a crash may undo a batch that was read but not
//!   acknowledged. So may a failed log write, after which reads continue and all writes are
//!   refused.
//! - `apply` logs nothing. The flush that saves its writes also saves its positions, and first
//!   waits until the log is durable up to `needs`. `try_apply` never blocks.
//!
//! While compactions are behind, `write` slows down (`throttle.rs`). `apply` does so only close to
//! a stall, since its caller admits entries by `write_pressure`. Both stall at the limits on frozen
//! memtables and on level 0. A stalled writer runs a due job itself, so that a runtime without
//! threads makes progress. `writers_work` turns this off, because a whole compaction may take far
//! longer than the stall.

use std::sync::Arc;
use std::time::Duration;

use phantom_base::sync::Ordering;
use phantom_base::{Lsn, mutant};
use phantom_log::{Level, Record};

use super::{Commit, Engine, Inner, WritePressure};
use crate::batch::{BATCH_BYTES_MAX, KEY_BYTES_MAX, Ops, VALUE_BYTES_MAX};
use crate::compact::shape::{FULL, level0_depth, pressure};
use crate::memtable::Memtable;
use crate::options::disk_reserve;
use crate::version::View;
use crate::{Error, OpKind, Result, Source, key};

/// How often a stalled writer checks again.
const STALL_STEP: Duration = Duration::from_millis(20);
/// The longest that the throttle delays one write.
const THROTTLED_MAX: Duration = Duration::from_millis(500);
/// Above this pressure even committed entries are throttled. Only a replica that is slower than
/// the majority of its group gets there.
const APPLY_PRESSURE_MAX: u64 = FULL / 4 * 3;
/// The bytes written between two checks of free space.
const SPACE_STEP: u64 = 1 << 20;

/// The 56-bit sequence number of a write. It is local to one engine and never sent to peers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Seq(pub u64);

/// A large value that the memtable keeps without a copy.
#[derive(Clone, Debug)]
pub struct SharedValue<'a> {
    /// The storage key of a put in a versioned keyspace.
    pub key: &'a [u8],
    /// Replaces the value of that put.
    pub value: Arc<[u8]>,
}

/// The durability that `write` waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// No wait: the caller uses `Log::notify` or `Log::commit`.
    Queued,
    /// Wait until the batch has been handed to the operating system.
    Os,
    /// Wait until the batch survives a crash.
    Disk,
}

impl Engine {
    /// Writes a batch to batch-fed keyspaces: logs it, inserts it, and waits for `durability`.
    ///
    /// Returns the last sequence number and the batch's end address in the log. A refused batch
    /// writes nothing. If the log fails while the batch is pending, the outcome is unknown (40003).
    pub fn write(&self, batch: &[u8], durability: Durability) -> Result<(Seq, Lsn)> {
        let inner = &self.inner;
        let count = inner.check(&[batch], Source::Batch)?;
        if count == 0 {
            let seq = inner.visible.load(Ordering::Acquire);
            return Ok((Seq(seq), inner.log.durable()));
        }

        // Check the disk's space, the compaction debt and earlier failures.
        inner.admit_space(batch.len() as u64)?;
        Inner::admit_debt(inner, Source::Batch, &[])?;
        inner.refuse_if_poisoned()?;

        // Log and insert under one lock, so that both have the same order.
        let (seq, lsn) = {
            let mut commit = inner.commit.lock();
            let first_seq = commit.next_seq;
            let lsn = inner.log.push(&[Record::Batch { first_seq, count, ops: batch }])?;
            let seq = inner.insert(&mut commit, &[batch], &[], |saved| saved.batches_end = lsn);
            inner.rotate_if_full(&mut commit, lsn);
            (seq, lsn)
        };

        // Wait for durability outside the lock, so that writers share a sync.
        match durability {
            Durability::Queued => {}
            Durability::Os => inner.log.commit(lsn, Level::Written)?,
            Durability::Disk => inner.log.commit(lsn, Level::Durable)?,
        }
        Ok((seq, lsn))
    }

    /// Atomically applies committed entries, each a packed batch, to stream-fed keyspaces. Logs
    /// nothing.
    ///
    /// `positions` are saved by the flush that saves the batches; a position of 0 deletes its id.
    /// `needs` is the log address at which the newest entry ends. Writes to one key of a versioned
    /// keyspace must come in timestamp order.
    pub fn apply(&self, batches: &[&[u8]], positions: &[(u64, u64)], needs: Lsn) -> Result<Seq> {
        self.apply_shared(batches, &[], positions, needs)
    }

    /// Like `apply`, with some values outside the batches.
    pub fn apply_shared(
        &self,
        batches: &[&[u8]],
        shared: &[SharedValue<'_>],
        positions: &[(u64, u64)],
        needs: Lsn,
    ) -> Result<Seq> {
        let inner = &self.inner;
        inner.check(batches, Source::Stream)?;
        Inner::admit_debt(inner, Source::Stream, batches)?;
        inner.refuse_if_poisoned()?;
        Ok(inner.apply(&mut inner.commit.lock(), batches, shared, positions, needs))
    }

    /// Like `apply`, but returns `None` and changes nothing if it would have to wait.
    pub fn try_apply(
        &self,
        batches: &[&[u8]],
        positions: &[(u64, u64)],
        needs: Lsn,
    ) -> Result<Option<Seq>> {
        let inner = &self.inner;
        inner.check(batches, Source::Stream)?;
        inner.refuse_if_poisoned()?;
        let commit = if inner.is_throttled(Source::Stream, batches) {
            None
        } else {
            inner.commit.try_lock()
        };
        Ok(commit.map(|mut commit| inner.apply(&mut commit, batches, &[], positions, needs)))
    }

    /// Which new writes should wait for flushes or compactions now. A caller that admits only the remaining
    /// writes proceeds at the rate that the engine sustains, and its `apply` need not wait.
    pub fn write_pressure(&self) -> WritePressure {
        let inner = &self.inner;
        let view = inner.view.load();
        let pressure = inner.pressure(&view);
        let is_last_memtable = view.frozen.len() + 1 >= inner.options.frozen_max.max(2);
        let of_flushes = if inner.is_stalled(&view, pressure)
            || is_last_memtable && view.active.bytes() > inner.options.memtable_bytes / 2
        {
            WritePressure::AllWait
        } else if is_last_memtable {
            WritePressure::LargeWait
        } else {
            WritePressure::Free
        };
        of_flushes.max(inner.throttle.write_pressure(pressure))
    }

    /// Whether `apply` would now wait for a large entry, but not for a small one.
    pub fn holds_back_large_entries(&self) -> bool {
        let inner = &self.inner;
        inner.held_back(inner.pressure(&inner.view.load()), Source::Stream)
            == WritePressure::LargeWait
    }

    /// Counts the time of a caller's wait as throttled.
    pub fn count_throttled<T>(&self, wait: impl FnOnce() -> T) -> T {
        self.inner.count_throttled(wait)
    }

    /// The size in bytes from which a write counts as large.
    pub fn large_write_bytes(&self) -> u64 {
        self.inner.throttle.large_write_bytes()
    }

    /// Whether a memtable waits to be flushed.
    pub fn has_frozen(&self) -> bool {
        !self.inner.view.load().frozen.is_empty()
    }
}

impl Inner {
    /// Validates the caller's batches; returns their number of operations.
    pub(super) fn check(&self, batches: &[&[u8]], source: Source) -> Result<u32> {
        let too_large = |what, bytes, limit| Err(Error::TooLarge { what, bytes, limit });
        let bytes = batches.iter().map(|batch| batch.len()).sum();
        if bytes > BATCH_BYTES_MAX {
            return too_large("a batch", bytes, BATCH_BYTES_MAX);
        }
        let mut count = 0;
        for op in batches.iter().flat_map(|batch| Ops::new(batch)) {
            let op = op?;
            let (_, options) = self.keyspace(op.keyspace)?;
            if options.source != source {
                let what = format!("{:?} is fed by {:?}", op.keyspace, options.source);
                return Err(Error::InvalidArgument { what });
            }
            if op.key.len() > KEY_BYTES_MAX {
                return too_large("a key", op.key.len(), KEY_BYTES_MAX);
            }
            if op.value.len() > VALUE_BYTES_MAX {
                return too_large("a value", op.value.len(), VALUE_BYTES_MAX);
            }
            if options.versioned && op.key.len() < key::TIMESTAMP_BYTES {
                let what = format!("a key of {:?} has no timestamp", op.keyspace);
                return Err(Error::InvalidArgument { what });
            }
            count += 1;
        }
        Ok(count)
    }

    /// Puts a checked batch of committed entries into the memtable.
    pub(super) fn apply(
        &self,
        commit: &mut Commit,
        batches: &[&[u8]],
        shared: &[SharedValue<'_>],
        positions: &[(u64, u64)],
        needs: Lsn,
    ) -> Seq {
        let seq = self.insert(commit, batches, shared, |saved| {
            saved.positions.extend(positions.iter().copied());
            saved.needs = saved.needs.max(needs);
        });
        commit.positions.extend(positions.iter().copied());
        self.rotate_if_full(commit, needs);
        seq
    }

    /// Puts a checked batch into the memtable and makes it visible.
    pub(super) fn insert(
        &self,
        commit: &mut Commit,
        batches: &[&[u8]],
        shared: &[SharedValue<'_>],
        note: impl FnOnce(&mut crate::memtable::FlushMetadata),
    ) -> Seq {
        // Each operation takes the next sequence number.
        let view = self.view.load();
        let mut seq = commit.next_seq;
        for op in batches.iter().flat_map(|batch| Ops::new(batch)) {
            let op = op.expect("the batch was checked");
            let (keyspace_index, options) =
                self.keyspace(op.keyspace).expect("the batch was checked");
            let list = &view.active.lists[keyspace_index];
            if options.versioned {
                list.note_timestamp(key::split(op.key).1);
            }
            if self.options.deferred.contains(&op.keyspace) {
                commit.deferred.write(&op, || self.may_have(op.keyspace, op.key));
            } else if let Some(shared_key) =
                shared.iter().find(|candidate| options.versioned && candidate.key == op.key)
            {
                list.insert_shared(op.key, key::tag(seq, op.kind), &shared_key.value);
            } else {
                list.insert(op.key, key::tag(seq, op.kind), op.value);
            }
            seq += 1;
        }
        self.cut_empty_spans(batches);
        self.throttle.charge(batches, self.pressure(&view));

        // Publish the last number only now, so that readers see all of the batch or none.
        assert!(seq <= key::SEQ_MAX, "56 bits of sequence numbers are used up");
        commit.next_seq = seq;
        let last = seq - 1;
        let mut saved = view.active.saved.lock();
        saved.last_seq = last;
        note(&mut saved);
        self.visible.store(last, Ordering::Release);
        Seq(last)
    }

    /// Moves the deferred writes into the memtable and makes them visible.
    pub(super) fn write_back(&self, commit: &mut Commit) {
        let (view, first_seq) = (self.view.load(), commit.next_seq);
        for op in std::mem::take(&mut commit.deferred).ops() {
            let (keyspace_index, _) = self.keyspace(op.keyspace).expect("the batch was checked");
            view.active.lists[keyspace_index].insert(
                op.key,
                key::tag(commit.next_seq, op.kind),
                op.value,
            );
            commit.next_seq += 1;
        }
        if commit.next_seq > first_seq {
            self.insert(commit, &[], &[], |_| {});
        }
    }

    /// Takes the keys of a checked batch's puts out of the empty spans.
    fn cut_empty_spans(&self, batches: &[&[u8]]) {
        let keyspaces = self.options.keyspaces.iter().zip(&self.empty);
        for (options, spans) in keyspaces.filter(|(options, _)| options.versioned) {
            let ops = batches.iter().flat_map(|batch| Ops::new(batch)).flatten();
            let puts = ops.filter(|op| op.keyspace == options.id && op.kind == OpKind::Put);
            spans.cut(puts.map(|op| key::split(op.key).0));
        }
    }

    pub(super) fn rotate_if_full(&self, commit: &mut Commit, log_end: Lsn) {
        let active = self.view.load().active.clone();
        let logged = log_end.0.saturating_sub(active.saved.lock().log_start.0);
        if active.bytes() + commit.deferred.bytes() >= self.options.memtable_bytes
            || logged >= self.options.memtable_log_bytes
        {
            self.rotate(commit);
        }
    }

    /// Freezes the memtable unless it is empty. The commit lock keeps writers out.
    pub(super) fn rotate(&self, commit: &mut Commit) {
        if !mutant!("freeze_without_deferred_writes") {
            self.write_back(commit);
        }
        let changing = self.view_change.lock();
        let view = self.view.load_full();
        if view.active.is_empty() {
            return;
        }
        let mut frozen = vec![view.active.clone()];
        frozen.extend(view.frozen.iter().cloned());
        let active =
            Memtable::new(&self.options.keyspaces, self.options.memtable_bytes, self.log.end());
        self.view.store(Arc::new(View { active, frozen, levels: view.levels.clone() }));
        drop(changing);
        let _tree = self.tree.lock();
        self.progress.notify_all();
    }

    /// The highest pressure of any keyspace.
    fn pressure(&self, view: &View) -> u64 {
        view.levels.iter().map(|levels| pressure(levels, &self.options)).max().unwrap_or(0)
    }

    /// The writes of a source that the throttle holds back. Writers that run the jobs have nobody to wait for.
    fn held_back(&self, pressure: u64, source: Source) -> WritePressure {
        let is_paced = !self.options.writers_work
            && (source == Source::Batch || pressure > APPLY_PRESSURE_MAX);
        if is_paced { self.throttle.write_pressure(pressure) } else { WritePressure::Free }
    }

    /// Whether a write must wait. Small committed `entries` do not wait for the debt of large ones.
    fn must_slow_down(&self, pressure: u64, source: Source, entries: &[&[u8]]) -> bool {
        let is_large = |entry: &&[u8]| entry.len() as u64 >= self.throttle.large_write_bytes();
        match self.held_back(pressure, source) {
            WritePressure::Free | WritePressure::Paced => false,
            WritePressure::LargeWait => source == Source::Batch || entries.iter().any(is_large),
            WritePressure::AllWait => true,
        }
    }

    fn is_stalled(&self, view: &View, pressure: u64) -> bool {
        pressure == FULL || view.frozen.len() >= self.options.frozen_max
    }

    fn is_throttled(&self, source: Source, entries: &[&[u8]]) -> bool {
        let view = self.view.load();
        let pressure = self.pressure(&view);
        self.is_stalled(&view, pressure) || self.must_slow_down(pressure, source, entries)
    }

    /// The error for a write that cannot wait, if writes are stalled.
    fn stall(&self) -> Option<Error> {
        let view = self.view.load();
        let l0 =
            view.levels.iter().map(|levels| level0_depth(levels, &self.options)).max().unwrap_or(0);
        let stall = Error::Stalled { frozen: view.frozen.len(), l0 };
        self.is_stalled(&view, self.pressure(&view)).then_some(stall)
    }

    /// Delays a write while background work is behind, and counts the time.
    pub(super) fn admit_debt(inner: &Arc<Self>, source: Source, entries: &[&[u8]]) -> Result<()> {
        if !inner.is_throttled(source, entries) {
            return Ok(());
        }
        inner.count_throttled(|| {
            if inner.must_slow_down(inner.pressure(&inner.view.load()), source, entries) {
                inner.throttle.wait(THROTTLED_MAX.min(inner.options.stall_max));
            }
            Self::wait_out_stall(inner)
        })
    }

    fn count_throttled<T>(&self, wait: impl FnOnce() -> T) -> T {
        let began = self.options.clock.monotonic_ns();
        let outcome = wait();
        let waited = self.options.clock.monotonic_ns().saturating_sub(began);
        self.counters.throttled_ns.fetch_add(waited, Ordering::Relaxed);
        outcome
    }

    /// Waits for flushes and compactions to catch up, running jobs if allowed; `Stalled` after
    /// `stall_max`.
    fn wait_out_stall(inner: &Arc<Self>) -> Result<()> {
        let mut left = inner.options.stall_max;
        let mut stalled = false;
        loop {
            let Some(stall) = inner.stall() else { return Ok(()) };
            if !stalled {
                inner.counters.stalls.fetch_add(1, Ordering::Relaxed);
                stalled = true;
            }
            let job = if inner.options.writers_work { Self::next_job(inner) } else { None };
            if let Some(job) = job {
                match job.run() {
                    Ok(()) => continue,
                    // The job was undone for lack of free space; keep waiting until the time limit.
                    Err(error) if error.is_disk_full() => {}
                    Err(error) => return Err(error),
                }
            }
            if left.is_zero() {
                return Err(stall);
            }
            let step = left.min(STALL_STEP);
            let mut tree = inner.tree.lock();
            inner.progress.wait_for(&mut tree, step);
            left -= step;
        }
    }

    /// Refuses a write while free space is below the reserve. Checks the disk once per MiB written.
    fn admit_space(&self, bytes: u64) -> Result<()> {
        let mut check = self.space.lock();
        check.unchecked_bytes += bytes;
        if check.unchecked_bytes < SPACE_STEP && !check.read_only {
            return Ok(());
        }
        let space = self.fs.space().map_err(|e| Error::io("read the disk's free space", &e))?;
        let reserve = disk_reserve(self.options.disk_reserve, space.total);
        check.read_only = space.free < reserve.saturating_add(bytes);
        check.unchecked_bytes = 0;
        if check.read_only {
            return Err(Error::DiskFull { free: space.free, reserve });
        }
        Ok(())
    }
}
