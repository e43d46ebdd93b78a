//! Opens an engine: takes the lock, reads CURRENT, the manifest and the log, and
//! finally removes orphaned files.
//!
//! A file is removed only after the state that no longer needs it is durable. A crash at any point
//! of an open leaves a directory that opens to the same state.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arc_swap::ArcSwap;
use phantom_base::sync::{AtomicBool, AtomicU64, Condvar, Mutex, Ordering};
use phantom_base::{Lsn, Map, Set};
use phantom_log::{Log, LogOptions, Record};
use phantom_vfs::{Lock, Vfs};

use super::load::load_levels;
use super::throttle::Throttle;
use super::{Commit, Inner, SpaceCheck, Tree};
use crate::batch::Ops;
use crate::iter::EmptySpans;
use crate::manifest::{self, Manifest, ManifestState};
use crate::memtable::Memtable;
use crate::stats::Counters;
use crate::table::TableStore;
use crate::version::{Levels, View};
use crate::{EngineOptions, Error, KeyspaceOptions, Result, key};

const MEMORY_BYTES_MIN: usize = 16 << 20;
const KEYSPACES_MAX: usize = 64;
/// The bounds of the default for `memtable_log_bytes`. The upper bound limits the time of a restart.
const MEMTABLE_LOG_BYTES_MIN: u64 = 15 << 20;
const MEMTABLE_LOG_BYTES_MAX: u64 = 120 << 20;

pub(super) fn open(fs: Arc<dyn Vfs>, dir: &Path, mut options: EngineOptions) -> Result<Inner> {
    check(&mut options)?;
    let (log_dir, tables_dir) = (dir.join("log"), dir.join("tables"));
    make_dir(&*fs, dir)?;
    let lock = lock(&*fs, dir)?;
    let found = manifest::load(&*fs, dir)?;
    if found.is_none() {
        refuse_a_lost_current(&*fs, dir, &[&log_dir, &tables_dir])?;
    }
    make_dir(&*fs, &log_dir)?;
    make_dir(&*fs, &tables_dir)?;
    let (number, database, mut state) = found.unwrap_or_else(|| {
        (0, options.database, ManifestState { next_file: 1, ..ManifestState::default() })
    });
    check_keyspaces(&mut state, &options)?;

    let files = table_numbers(&*fs, &tables_dir)?;
    let cache_bytes = options.cache_bytes.unwrap_or(options.memory_bytes / 2) as u64;
    let read_ahead_bytes = options.memory_bytes as u64 / 32;
    let store = TableStore::new(
        fs.clone(),
        tables_dir,
        cache_bytes,
        read_ahead_bytes,
        options.open_tables_max,
    );
    let levels = load_levels(&store, &mut state, &files, &options)?;

    let mut replay = Replay::new(&state, &options, levels);
    let log = open_log(&fs, &log_dir, database, &options, &mut replay)?;
    replay.view.active.saved.lock().log_start = log.end();
    let numbers = names(&*fs, dir)?.into_iter().filter_map(|name| manifest_number(&name)).max();
    let number = numbers.unwrap_or(0).max(number) + 1;
    let manifest = Manifest::begin(&*fs, dir, database, number, &state);
    let manifest = manifest.map_err(|e| Error::io("begin a manifest", &e))?;
    remove_orphans(&store, dir, files, number, &state)?;

    let inner = Inner {
        store,
        throttle: Throttle::new(options.table_bytes),
        dir: dir.to_owned(),
        database,
        log: Arc::new(log),
        visible: AtomicU64::new(replay.last_seq),
        view_change: Mutex::new(()),
        commit: Mutex::new(Commit {
            deferred: super::deferred::Deferred::default(),
            next_seq: replay.last_seq + 1,
            positions: state.positions.clone(),
        }),
        snapshots: Mutex::new(Map::new()),
        detached_below: AtomicU64::new(0),
        manifest: Mutex::new(manifest),
        are_jobs_stopped: AtomicBool::new(false),
        next_file: AtomicU64::new(state.next_file),
        tree: Mutex::new(Tree { state, ..Tree::default() }),
        progress: Condvar::new(),
        space: Mutex::new(SpaceCheck { unchecked_bytes: u64::MAX / 2, read_only: false }),
        counters: Counters::default(),
        injected_misses: AtomicU64::new(0),
        empty: options.keyspaces.iter().map(|_| EmptySpans::default()).collect(),
        view: ArcSwap::from_pointee(replay.view),
        fs,
        options,
        _lock: lock,
    };
    inner.counters.replayed_bytes.store(replay.bytes, Ordering::Relaxed);
    Ok(inner)
}

fn open_log(
    fs: &Arc<dyn Vfs>,
    dir: &Path,
    database: [u8; 16],
    options: &EngineOptions,
    replay: &mut Replay,
) -> Result<Log> {
    let log_options = LogOptions {
        database,
        segment_bytes: options.segment_bytes,
        entry_cache_bytes: options.memory_bytes / 8,
        clock: options.clock.clone(),
    };
    let log = Log::open(fs.clone(), dir, log_options, &mut |end, record| {
        if let Record::Batch { first_seq, ops, .. } = record {
            replay.batch(first_seq, ops, end);
        }
        Ok(())
    })?;
    if log.end() < replay.flushed_lsn {
        let what = "the log ends before the flushed position";
        return Err(Error::Corruption { file: dir.to_owned(), offset: 0, what });
    }
    match replay.error.take() {
        Some(error) => Err(error),
        None => Ok(log),
    }
}

fn check(options: &mut EngineOptions) -> Result<()> {
    let refuse = |what: &str| Err(Error::InvalidArgument { what: what.to_owned() });
    if options.memory_bytes < MEMORY_BYTES_MIN {
        return refuse("memory_bytes is below 16 MiB");
    }

    if options.keyspaces.is_empty() || options.keyspaces.len() > KEYSPACES_MAX {
        return refuse("there must be 1 to 64 keyspaces");
    }
    let ids: Set<_> = options.keyspaces.iter().map(|k| k.id).collect();
    if ids.len() != options.keyspaces.len() {
        return refuse("a keyspace is declared twice");
    }
    let mut deferred = options.keyspaces.iter().filter(|k| options.deferred.contains(&k.id));
    if deferred.any(|k| k.versioned || k.source != crate::Source::Stream) {
        return refuse("a deferred keyspace must be plain and fed by a stream");
    }

    if options.segment_bytes == 0 || !options.segment_bytes.is_multiple_of(32 << 10) {
        return refuse("segment_bytes is not a multiple of 32 KiB");
    }
    if options.block_bytes == 0 || options.table_bytes == 0 || options.l0_compact == 0 {
        return refuse("block_bytes, table_bytes and l0_compact must be positive");
    }
    if options.l0_max < options.l0_compact || options.frozen_max == 0 {
        return refuse("l0_max must be at least l0_compact, and frozen_max positive");
    }
    if options.compactions_max == 0 || options.open_tables_max == 0 {
        return refuse("compactions_max and open_tables_max must be positive");
    }

    // Zero selects the default, a share of the memory.
    if options.memtable_bytes == 0 {
        options.memtable_bytes = options.memory_bytes / 32 * 3;
    }
    if options.memtable_log_bytes == 0 {
        let share = options.memory_bytes as u64 / 128 * 15;
        options.memtable_log_bytes = share.clamp(MEMTABLE_LOG_BYTES_MIN, MEMTABLE_LOG_BYTES_MAX);
    }
    Ok(())
}

fn failed<'a>(what: &'a str, path: &'a Path) -> impl FnOnce(io::Error) -> Error + 'a {
    move |error| Error::io(format!("{what} {}", path.display()), &error)
}

/// Creates a directory if it is absent. Always syncs its parent, because an earlier process may
/// have died before the name was durable.
fn make_dir(fs: &dyn Vfs, dir: &Path) -> Result<()> {
    match fs.make_dir(dir) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
            return Err(failed("make", dir)(error));
        }
        _ => {}
    }
    match dir.parent() {
        Some(parent) if parent != Path::new("") => {
            fs.sync_dir(parent).map_err(failed("sync", parent))
        }
        _ => fs.sync_dir(Path::new(".")).map_err(failed("sync", dir)),
    }
}

fn lock(fs: &dyn Vfs, dir: &Path) -> Result<Box<dyn Lock>> {
    fs.lock(&dir.join("LOCK")).map_err(|error| match error.kind() {
        io::ErrorKind::WouldBlock => Error::InUse { dir: dir.to_owned() },
        _ => failed("lock", dir)(error),
    })
}

/// Fails if log or table files exist without CURRENT, which is always made durable before them.
fn refuse_a_lost_current(fs: &dyn Vfs, dir: &Path, dirs: &[&PathBuf]) -> Result<()> {
    for other in dirs {
        match fs.list(other) {
            Ok(names) if names.is_empty() => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(failed("list", other)(error)),
            Ok(_) => {
                let what = "CURRENT is missing, but data files exist";
                return Err(Error::Corruption { file: dir.join("CURRENT"), offset: 0, what });
            }
        }
    }
    Ok(())
}

fn check_keyspaces(state: &mut ManifestState, options: &EngineOptions) -> Result<()> {
    for stored in state.keyspaces.values() {
        if !options.keyspaces.contains(stored) {
            let what = format!("stored keyspace {stored:?} does not match the options");
            return Err(Error::InvalidArgument { what });
        }
    }
    state.keyspaces = options.keyspaces.iter().map(|k| (k.id.0, *k)).collect();
    Ok(())
}

/// Puts the batches of the log into memtables.
struct Replay {
    keyspaces: Vec<KeyspaceOptions>,
    memtable_bytes: usize,
    /// Batches up to here are in tables.
    flushed_lsn: Lsn,
    view: View,
    last_seq: u64,
    bytes: u64,
    error: Option<Error>,
}

impl Replay {
    fn new(state: &ManifestState, options: &EngineOptions, levels: Vec<Levels>) -> Self {
        let active = Memtable::new(&options.keyspaces, options.memtable_bytes, state.flushed_lsn);
        // A compaction may have stored the number of an ingested table before any flush recorded it.
        let tables = levels.iter().flat_map(Levels::runs).flat_map(|(_, run)| run.iter());
        let aside = levels.iter().flat_map(|keyspace| &keyspace.aside).map(|aside| &aside.table);
        let last_seq =
            tables.chain(aside).map(|table| table.max_seq()).fold(state.last_seq, u64::max);
        let view = View { active, frozen: Vec::new(), levels: Arc::new(levels) };
        let keyspaces = options.keyspaces.clone();
        let memtable_bytes = options.memtable_bytes;
        Self {
            keyspaces,
            memtable_bytes,
            flushed_lsn: state.flushed_lsn,
            view,
            last_seq,
            bytes: 0,
            error: None,
        }
    }

    fn batch(&mut self, first_seq: u64, ops: &[u8], end: Lsn) {
        if end <= self.flushed_lsn {
            return;
        }

        // Insert the operations with their original sequence numbers.
        self.bytes += ops.len() as u64;
        for (op, seq) in Ops::new(ops).zip(first_seq..) {
            let placed = op.and_then(|op| {
                let keyspace_index = self.keyspaces.iter().position(|k| k.id == op.keyspace);
                let keyspace_index =
                    keyspace_index.ok_or(Error::NoSuchKeyspace { keyspace: op.keyspace.0 })?;
                Ok((keyspace_index, op))
            });
            match placed {
                Ok((keyspace_index, op)) => {
                    let list = &self.view.active.lists[keyspace_index];
                    if self.keyspaces[keyspace_index].versioned {
                        list.note_timestamp(key::split(op.key).1);
                    }
                    list.insert(op.key, key::tag(seq, op.kind), op.value);
                    self.last_seq = self.last_seq.max(seq);
                }
                Err(error) => self.error = Some(error),
            }
        }

        // Record how much of the log the memtable covers, and freeze it if it is full.
        {
            let mut saved = self.view.active.saved.lock();
            (saved.batches_end, saved.last_seq) = (end, self.last_seq);
        }
        if self.view.active.bytes() >= self.memtable_bytes {
            let next = Memtable::new(&self.keyspaces, self.memtable_bytes, end);
            self.view.frozen.insert(0, std::mem::replace(&mut self.view.active, next));
        }
    }
}

fn names(fs: &dyn Vfs, dir: &Path) -> Result<Vec<String>> {
    let names = fs.list(dir).map_err(failed("list", dir))?;
    let mut names: Vec<String> =
        names.iter().filter_map(|n| n.to_str().map(str::to_owned)).collect();
    names.sort();
    Ok(names)
}

fn table_numbers(fs: &dyn Vfs, dir: &Path) -> Result<Set<u64>> {
    Ok(names(fs, dir)?.iter().filter_map(|name| TableStore::number_of(name)).collect())
}

fn manifest_number(name: &str) -> Option<u64> {
    name.strip_prefix("manifest-")?.parse().ok()
}

/// Removes files that no durable state refers to: old manifests, temporary files, and tables of
/// unfinished jobs.
fn remove_orphans(
    store: &TableStore,
    dir: &Path,
    mut files: Set<u64>,
    manifest: u64,
    state: &ManifestState,
) -> Result<()> {
    let fs = &*store.fs;
    let remove = |path: &Path| fs.remove(path).map_err(failed("remove", path));
    for name in names(fs, dir)? {
        if manifest_number(&name).is_some_and(|n| n != manifest)
            || name.strip_suffix(".tmp").is_some()
        {
            remove(&dir.join(name))?;
        }
    }
    for location in state.tables.keys() {
        files.remove(&location.file);
    }
    files.into_iter().try_for_each(|file| remove(&store.path(file)))
}
