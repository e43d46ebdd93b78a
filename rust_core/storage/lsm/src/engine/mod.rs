//! The `Engine` type, which owns one data directory.
//!
//! ```text
//! directory   LOCK  CURRENT  manifest-N  log/N.log  tables/N.tbl  *.tmp (removed at open)
//! ```
//!
//! The lock order is `manifest` (held during I/O), `commit` (orders writes), `view_change`, `tree`,
//! and last the lock of the log, the throttle, a cache or the empty spans. Readers load the view,
//! which each change replaces atomically.
//!
//! - `open.rs`, `load.rs`: opening and recovery
//! - `write.rs`: batches, applied entries, write stalls and free space checks
//! - `throttle.rs`: the pace of writes while compactions are behind
//! - `deferred.rs`: the write-back buffer of short-lived values
//! - `ingest.rs`: large batches that become tables at once
//! - `read.rs`: point reads and scans
//! - `prefetch.rs`: the disk reads of many keys at once
//! - `sizes.rs`: estimates of the size of a span
//! - `jobs.rs`, `output.rs`: flushes and compactions
//! - `install.rs`: manifest edits
//! - `integrity.rs`: the verification of files, and damaged tables
//! - `purge.rs`: the removal of whole spans
//! - `snapshot.rs`: the sequence numbers that reads use

mod deferred;
mod ingest;
mod install;
mod integrity;
mod jobs;
mod load;
mod open;
mod output;
mod prefetch;
mod purge;
mod read;
mod sizes;
mod snapshot;
mod throttle;
mod write;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use phantom_base::sync::{AtomicBool, AtomicU64, Condvar, Mutex, Ordering};
use phantom_base::{Map, Set, mutant};
use phantom_log::{Level, Log, Reclaimed, Record, Stream};
use phantom_vfs::{Lock, Vfs};

use crate::compact::choice::Claims;
use crate::compact::filter::{Garbage, GcRule};
use crate::compact::pick::Picker;
use crate::compact::shape::Shape;
use crate::compact::unwanted::DroppableSpans;
use crate::iter::EmptySpans;
use crate::manifest::{Manifest, ManifestState};
use crate::stats::{Counters, Stats};
use crate::table::TableStore;
use crate::version::{LEVELS, Levels, Totals, View};
use crate::{EngineOptions, Error, KeySpan, Keyspace, KeyspaceOptions, Result, Span};

pub use integrity::{Integrity, StoredTable};
pub use jobs::Job;
pub use prefetch::PlannedRead;
pub use purge::Purge;
pub use read::{Cached, Slice};
pub use snapshot::Snapshot;
pub use throttle::WritePressure;
pub use write::{Durability, Seq, SharedValue};

/// The engine of one data directory. Shared between threads by reference.
pub struct Engine {
    inner: Arc<Inner>,
}

pub(crate) struct Inner {
    fs: Arc<dyn Vfs>,
    dir: PathBuf,
    options: EngineOptions,
    database: [u8; 16],
    log: Arc<Log>,
    store: Arc<TableStore>,
    throttle: throttle::Throttle,
    view: ArcSwap<View>,
    /// Held while the view is replaced.
    view_change: Mutex<()>,
    /// The sequence number of the last write that readers see.
    visible: AtomicU64,
    commit: Mutex<Commit>,
    snapshots: Mutex<Map<u64, snapshot::SnapshotRegistration>>,
    /// The snapshots below this sequence number are detached.
    detached_below: AtomicU64,
    manifest: Mutex<Manifest>,
    tree: Mutex<Tree>,
    /// Signalled when a job ends or becomes due; used with the `tree` mutex.
    progress: Condvar,
    are_jobs_stopped: AtomicBool,
    next_file: AtomicU64,
    space: Mutex<SpaceCheck>,
    counters: Counters,
    /// See `Engine::inject_misses`.
    injected_misses: AtomicU64,
    /// The runs of deleted keys that scans have found, by keyspace index.
    empty: Vec<EmptySpans>,
    /// The directory lock, held for as long as the engine lives.
    _lock: Box<dyn Lock>,
}

/// The state that writers change, under the lock that orders them.
struct Commit {
    next_seq: u64,
    positions: Map<u64, u64>,
    deferred: deferred::Deferred,
}

/// The state that jobs change.
#[derive(Default)]
struct Tree {
    /// The contents of the manifest.
    state: ManifestState,
    flushing: bool,
    /// Whether a job that removes replaced files has been taken.
    is_removing: bool,
    claims: Claims,
    picker: Picker,
    /// Whether levels have been chosen for ingested tables that are not published yet.
    is_ingesting: bool,
    garbage: Map<usize, Garbage>,
    poisoned: Option<String>,
    /// See `Integrity::set_last_copies`.
    last_copies: Option<Set<u64>>,
}

struct SpaceCheck {
    /// Bytes written since free space was last checked.
    unchecked_bytes: u64,
    read_only: bool,
}

impl Engine {
    /// Opens or creates the database in `dir`, whose parent must exist. Replays the log; runs no
    /// job.
    pub fn open(fs: Arc<dyn Vfs>, dir: &Path, options: EngineOptions) -> Result<Self> {
        let inner = open::open(fs, dir, options)?;
        Ok(Self { inner: Arc::new(inner) })
    }

    /// The database's shared log.
    pub fn log(&self) -> &Arc<Log> {
        &self.inner.log
    }

    /// The database id.
    pub fn database(&self) -> [u8; 16] {
        self.inner.database
    }

    /// The newest position applied under `id`, or 0 if none. After an open, it is the flushed
    /// position.
    pub fn position(&self, id: u64) -> u64 {
        self.inner.commit.lock().positions.get(&id).copied().unwrap_or(0)
    }

    /// The newest position under `id` that has been flushed to tables.
    pub fn flushed_position(&self, id: u64) -> u64 {
        self.inner.tree.lock().state.positions.get(&id).copied().unwrap_or(0)
    }

    /// Releases a stream's log entries up to `index`, but never past the flushed position under
    /// `id`. Returns the last index released, if any.
    pub fn release(&self, stream: Stream, id: u64, index: u64) -> Result<Option<u64>> {
        let mut safe = self.flushed_position(id);
        if mutant!("released_above_the_flushed_position") {
            safe = self.position(id);
        }
        let log = &self.inner.log;
        let bounds = log.bounds(stream);
        let index = index.min(safe).min(bounds.last);
        if index < bounds.first {
            return Ok(None);
        }
        let term = log.term_at(stream, index).expect("an index inside the bounds has a term");
        log.push(&[Record::Release { stream, index, term }])?;
        Ok(Some(index))
    }

    /// Removes log segments that nothing needs.
    pub fn reclaim(&self) -> Result<Reclaimed> {
        self.inner.reclaim()
    }

    /// Sets the garbage collection rule of `span`: compaction keeps each key's newest version at or
    /// below `below`, and all newer ones.
    ///
    /// Spans of one keyspace may overlap; setting the same span again replaces its rule. Versions
    /// at the sorted timestamps in `void` are dropped regardless of `below`; only one of several
    /// overlapping spans may have any.
    ///
    /// Rules are not durable and must be set again after an open. Reads do not check them: the
    /// caller must first refuse reads below `below`, and no read may see a void version.
    pub fn set_gc(&self, k: Keyspace, span: Span<'_>, below: u64, void: Arc<[u64]>) -> Result<()> {
        let keyspace = self.inner.versioned(k)?;
        let owned = |key: Option<&[u8]>| key.map(<[u8]>::to_vec);
        let (start, end) = (owned(span.start), owned(span.end));
        let mut tree = self.inner.tree.lock();
        let garbage = tree.garbage.entry(keyspace).or_default();
        garbage.set_rule(GcRule { start, end, below, void });
        garbage.epoch += 1;
        Ok(())
    }

    /// The epoch of a keyspace's collection rules: it rises with each `set_gc`.
    pub fn gc_epoch(&self, k: Keyspace) -> Result<u64> {
        let keyspace = self.inner.versioned(k)?;
        Ok(self.inner.tree.lock().garbage.get(&keyspace).map_or(0, |garbage| garbage.epoch))
    }

    /// Whether a table may still hold versions of a timestamp that has been void in a span since `epoch`.
    /// Memtables are not considered.
    pub fn may_hold_void(
        &self,
        k: Keyspace,
        (start, end): (&[u8], &[u8]),
        at: u64,
        epoch: u64,
    ) -> Result<bool> {
        let keyspace = self.inner.versioned(k)?;
        let view = self.inner.view.load();
        let may_hold = |totals: &Totals| totals.epoch < epoch && totals.newest >= at;
        let mut aside = view.levels[keyspace].aside.iter();
        if aside.any(|table| table.reaches_into(start, end) && may_hold(&table.run().totals())) {
            return Ok(true);
        }
        let mut runs = view.levels[keyspace].runs();
        Ok(runs.any(|(_, run)| run.position(run.overlapping((start, end)), &may_hold).is_some()))
    }

    /// Declares spans of dropped data, so that compaction frees their space. All versions at or
    /// below a span's timestamp are removed, including each key's newest.
    ///
    /// The spans must be sorted and disjoint, and replace the previous ones. They are not durable
    /// and must be set again after an open. The caller must keep reads out of them.
    pub fn set_unwanted(&self, k: Keyspace, spans: Vec<(KeySpan, u64)>) -> Result<()> {
        let keyspace = self.inner.versioned(k)?;
        let unwanted = DroppableSpans::new(spans);
        self.inner.tree.lock().garbage.entry(keyspace).or_default().unwanted = unwanted;
        Ok(())
    }

    /// Declares that the versions in sorted `spans` at or below `below` have expired, so that compaction
    /// removes them like unwanted ones.
    ///
    /// This replaces the previous spans. It is not durable and must be set again after an open. A
    /// read may or may not find expired versions, and the caller must accept both.
    pub fn set_expired(
        &self,
        k: Keyspace,
        below: u64,
        spans: impl Iterator<Item = KeySpan>,
    ) -> Result<()> {
        let keyspace = self.inner.versioned(k)?;
        let expired = DroppableSpans::new(spans.map(|span| (span, below)).collect());
        self.inner.tree.lock().garbage.entry(keyspace).or_default().expired = expired;
        Ok(())
    }

    /// Freezes the memtable so that the next jobs flush it; does nothing if it is empty.
    pub fn freeze(&self) {
        let mut commit = self.inner.commit.lock();
        self.inner.rotate(&mut commit);
    }

    /// Freezes the memtable and flushes all frozen ones on this thread.
    pub fn flush(&self) -> Result<()> {
        self.freeze();
        self.inner.flush_all()
    }

    /// The next job that is due, flushes first; `None` if all are done or running. At most one
    /// flush and `compactions_max` compactions run at a time.
    ///
    /// A call searches only a part of a large level for garbage, so keep calling it periodically.
    pub fn next_job(&self) -> Option<Job> {
        Inner::next_job(&self.inner)
    }

    /// Waits until a job is due or `timeout` passed; for a worker thread. True if one is due.
    pub fn wait_for_job(&self, timeout: Duration) -> bool {
        self.inner.wait_for_job(timeout)
    }

    /// Makes running jobs fail and undo themselves, and offers no more. This is for shutdown: the
    /// next open replays the log of the unflushed memtables, and the same jobs become due.
    pub fn stop_jobs(&self) {
        self.inner.are_jobs_stopped.store(true, Ordering::Relaxed);
    }

    /// Runs jobs on this thread until none is due.
    pub fn run_jobs(&self) -> Result<()> {
        while let Some(job) = self.next_job() {
            job.run()?;
        }
        Ok(())
    }

    /// Makes all writes durable and appends an idle record to the log.
    pub fn sync(&self) -> Result<()> {
        let log = &self.inner.log;
        log.commit(log.end(), Level::Durable)?;
        log.push_idle()?;
        log.commit(log.end(), Level::Durable)?;
        let manifest = self.inner.manifest.lock();
        self.inner.refuse_if_poisoned()?;
        let synced = manifest.sync();
        synced.map_err(|error| self.inner.poison("sync the manifest", &error))
    }

    /// Counters and sizes.
    pub fn stats(&self) -> Stats {
        self.inner.stats()
    }
}

impl Inner {
    /// A keyspace's index and options.
    fn keyspace(&self, k: Keyspace) -> Result<(usize, KeyspaceOptions)> {
        let found = self.options.keyspaces.iter().enumerate().find(|(_, options)| options.id == k);
        let (index, options) = found.ok_or(Error::NoSuchKeyspace { keyspace: k.0 })?;
        Ok((index, *options))
    }

    fn refuse_if_poisoned(&self) -> Result<()> {
        match &self.tree.lock().poisoned {
            Some(cause) => Err(Error::Poisoned { cause: cause.clone() }),
            None => Ok(()),
        }
    }

    /// Rejects all further writes, because the manifest's state on disk is now unknown.
    fn poison(&self, what: &str, error: &std::io::Error) -> Error {
        let mut tree = self.tree.lock();
        let cause = tree.poisoned.get_or_insert_with(|| format!("{what}: {error}")).clone();
        Error::Poisoned { cause }
    }

    fn reclaim(&self) -> Result<Reclaimed> {
        let mut below = self.tree.lock().state.flushed_lsn;
        if mutant!("released_above_the_flushed_position") {
            below = self.log.end();
        }
        Ok(self.log.reclaim(below)?)
    }

    fn stats(&self) -> Stats {
        let view = self.view.load_full();
        let (read_only, poisoned) = {
            let space = self.space.lock();
            (space.read_only, self.tree.lock().poisoned.is_some() || self.log.poisoned().is_some())
        };

        // Count the tables and bytes of each level, over all keyspaces.
        let mut levels = vec![(0, 0); LEVELS];
        for (level, run) in view.levels.iter().flat_map(Levels::runs) {
            levels[level].0 += run.len();
            levels[level].1 += run.totals().bytes;
        }
        let keyspaces = || view.levels.iter();
        let aside_sizes =
            keyspaces().flat_map(|levels| &levels.aside).map(|aside| aside.table.size);
        let debt = |levels| Shape::of(levels, &self.options).debt_bytes(levels, &self.options);
        let tables_examined = self.tree.lock().picker.examined;

        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Stats {
            table_bytes: levels.iter().map(|(_, bytes)| *bytes).chain(aside_sizes).sum(),
            levels,
            memtable_bytes: view.memtables().map(|m| m.bytes() as u64).sum(),
            frozen: view.frozen.len(),
            tables_set_aside: keyspaces().map(|levels| levels.aside.len()).sum(),
            sublevels: keyspaces().map(|levels| levels.sublevels().len()).max().unwrap_or(0),
            read_amplification: keyspaces().map(|levels| levels.runs().count()).max().unwrap_or(0),
            debt_bytes: keyspaces().map(debt).sum(),
            throttled_ns: count(&self.counters.throttled_ns),
            flushed_bytes: count(&self.counters.flushed_bytes),
            tables_examined,
            flushes: count(&self.counters.flushes),
            compactions: count(&self.counters.compactions),
            table_bytes_written: count(&self.counters.table_bytes_written),
            ingested_bytes: count(&self.counters.ingested_bytes),
            log_bytes: self.log.bytes(),
            replayed_bytes: count(&self.counters.replayed_bytes),
            cut_bytes: self.log.recovered().cut_bytes,
            stalls: count(&self.counters.stalls),
            keys_read: count(&self.counters.keys_read),
            rule_comparisons: count(&self.counters.rule_comparisons),
            read_only,
            poisoned,
            ..self.store.stats()
        }
    }
}
