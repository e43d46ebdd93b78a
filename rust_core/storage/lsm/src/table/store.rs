//! The state that an engine's tables share: their directory, the caches, and the files that are
//! ready to be removed.
//!
//! One budget covers the records of all tables, the cached filters and indexes, and the cached
//! blocks, in that order of precedence. Filters and indexes take at most three quarters of what the
//! records leave.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use phantom_base::Map;
use phantom_base::sync::{AtomicBool, AtomicU64, Mutex, Ordering};
use phantom_vfs::{Advice, File, FileClass, OpenMode, Vfs};

use super::Block;
use super::cache::{Cache, Weight};
use super::partition::{Directory, Partition};
use super::prefetch::DiskMisses;
use super::read_ahead::BufferBudget;
use super::shortcuts::{SHORTCUT_BYTES, Shortcuts};
use crate::stats::Stats;
use crate::{Error, Incidents, Result};

/// The usual sizes of cached values; used only to size hash tables.
const BLOCK_BYTES: u64 = 4 << 10;
const METADATA_BYTES: u64 = 16 << 10;
/// The smallest shard of the metadata cache. A shard cannot hold a value larger than itself, and
/// earlier releases wrote one large partition for each table.
const METADATA_SHARD_BYTES: u64 = 32 << 20;
const SHARDS: u64 = 8;
/// The read-ahead of a verification.
const UNCACHED_READ_BYTES: u64 = 256 << 10;
/// The memory of a cached directory or partition beyond its content.
const METADATA_OVERHEAD_BYTES: u64 = 368;
/// A generation of the metadata cache ends once this part of the budget has been inserted. A value's
/// probation lasts several generations.
const GENERATION_PART: u64 = 64;

/// The parts of a table in the metadata cache.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum MetadataPart {
    Directory,
    Partition(usize),
}

pub(super) enum Metadata {
    Directory(Arc<Directory>),
    Partition(Arc<Partition>),
}

/// A value of the metadata cache.
pub(super) struct MetadataEntry {
    pub part: MetadataPart,
    pub metadata: Metadata,
    /// The shortcuts of its table.
    pub shortcuts: Arc<Shortcuts>,
}

impl Drop for MetadataEntry {
    fn drop(&mut self) {
        self.shortcuts.remove(self.part);
    }
}

impl MetadataEntry {
    pub fn directory(&self) -> &Arc<Directory> {
        match &self.metadata {
            Metadata::Directory(directory) => directory,
            Metadata::Partition(_) => unreachable!("a partition is cached as a directory"),
        }
    }

    pub fn partition(&self) -> &Arc<Partition> {
        match &self.metadata {
            Metadata::Partition(partition) => partition,
            Metadata::Directory(_) => unreachable!("a directory is cached as a partition"),
        }
    }
}

impl Weight for Arc<MetadataEntry> {
    fn weight(&self) -> u64 {
        let content = match &self.metadata {
            Metadata::Directory(directory) => {
                directory.weight() + (directory.places.len() * SHORTCUT_BYTES) as u64
            }
            Metadata::Partition(partition) => partition.weight(),
        };
        content + METADATA_OVERHEAD_BYTES
    }
}

impl Weight for Arc<Block> {
    fn weight(&self) -> u64 {
        Block::weight(self)
    }
}

impl Weight for Arc<File> {
    fn weight(&self) -> u64 {
        1
    }
}

pub(crate) struct TableStore {
    pub fs: Arc<dyn Vfs>,
    pub dir: PathBuf,
    budget_bytes: u64,
    /// Decompressed blocks by file and offset. File numbers are never reused, so the blocks of a
    /// removed file simply age out.
    pub(super) blocks: Cache<(u64, u64), Arc<Block>>,
    pub(super) metadata: Cache<(u64, MetadataPart), Arc<MetadataEntry>>,
    /// The weight of all values that were ever inserted into `metadata`.
    inserted_bytes: AtomicU64,
    /// Open files. A reader holds one only for the duration of a read.
    pub(super) files: Cache<u64, Arc<File>>,
    /// The memory of all `Table` values and their places in levels and the manifest.
    pub(super) record_bytes: AtomicU64,
    /// Files that neither the manifest nor any reader needs.
    pub(super) obsolete: Mutex<Vec<u64>>,
    /// The first error of each damaged table.
    pub damaged: Mutex<Map<u64, Error>>,
    pub incidents: Arc<Incidents>,
    pub(super) counters: ReadCounters,
    pub misses: DiskMisses,
    pub(super) buffers: Arc<BufferBudget>,
}

#[derive(Default)]
pub(super) struct ReadCounters {
    pub block_hits: AtomicU64,
    pub block_misses: AtomicU64,
    pub metadata_reads: AtomicU64,
    pub prefetches: AtomicU64,
}

fn name_of(file: u64) -> String {
    format!("{file:010}.tbl")
}

impl TableStore {
    pub fn new(
        fs: Arc<dyn Vfs>,
        dir: PathBuf,
        budget_bytes: u64,
        read_ahead_bytes: u64,
        open_max: usize,
    ) -> Arc<Self> {
        let metadata_bytes = budget_bytes / 4 * 3;
        let metadata_shards = (metadata_bytes / METADATA_SHARD_BYTES).clamp(1, SHARDS);
        Arc::new(Self {
            fs,
            dir,
            budget_bytes,
            blocks: Cache::new(budget_bytes, BLOCK_BYTES, SHARDS),
            metadata: Cache::new(metadata_bytes, METADATA_BYTES, metadata_shards),
            inserted_bytes: AtomicU64::new(0),
            files: Cache::new(open_max as u64, 1, 1),
            record_bytes: AtomicU64::new(0),
            obsolete: Mutex::default(),
            damaged: Mutex::default(),
            incidents: Arc::default(),
            counters: ReadCounters::default(),
            misses: DiskMisses::default(),
            buffers: BufferBudget::new(read_ahead_bytes),
        })
    }

    #[cfg(test)]
    pub fn simulated() -> Arc<Self> {
        Self::new(Arc::new(phantom_vfs::SimFs::new(1)), PathBuf::new(), 0, 0, 1)
    }

    /// The path of a table's file.
    pub fn path(&self, file: u64) -> PathBuf {
        self.dir.join(name_of(file))
    }

    /// The number of the table with this file name; the inverse of `path`.
    pub fn number_of(name: &str) -> Option<u64> {
        let file = name.strip_suffix(".tbl")?.parse().ok()?;
        (name == name_of(file)).then_some(file)
    }

    /// Marks a table as damaged, and returns the error for the failed check.
    pub fn corrupt(&self, file: u64, offset: u64, what: &'static str) -> Error {
        let error = Error::Corruption { file: self.path(file), offset, what };
        self.mark_damaged(file, &error);
        error
    }

    /// The error for a failed read. A bad sector marks the table as damaged.
    pub(super) fn unreadable(&self, file: u64, offset: u64, cause: &io::Error) -> Error {
        let error = Error::unreadable(&self.path(file), offset, cause);
        if error.damaged_table().is_some() {
            self.mark_damaged(file, &error);
        }
        error
    }

    /// Records and reports a table's first error.
    pub fn mark_damaged(&self, file: u64, error: &Error) {
        self.damaged.lock().entry(file).or_insert_with(|| {
            self.incidents.report_damage(error);
            error.clone()
        });
    }

    /// Clears a table's mark, and returns whether it had one. Its file may have been replaced by a
    /// copy, so it is opened again.
    pub fn forget_damage(&self, file: u64) -> bool {
        self.files.remove(&file);
        self.damaged.lock().remove(&file).is_some()
    }

    /// A store of the same files that shares nothing with this one.
    pub fn uncached(&self) -> Arc<Self> {
        Self::new(Arc::clone(&self.fs), self.dir.clone(), 0, UNCACHED_READ_BYTES, 1)
    }

    /// Drops a file from the page cache. If it cannot be opened, the next read reports that.
    pub fn evict_pages(&self, file: u64, size: u64) {
        if let Ok(handle) = self.open(file, size) {
            handle.advise(Advice::DontNeed, 0, size);
        }
    }

    /// Returns a table's file, opening it if necessary.
    pub(super) fn open(&self, file: u64, size: u64) -> Result<Arc<File>> {
        if let Some(handle) = self.files.get(&file) {
            return Ok(handle);
        }
        let path = self.path(file);
        let failed = |error: io::Error| match error.kind() {
            io::ErrorKind::NotFound => self.corrupt(file, 0, "the table is missing"),
            _ => Error::io(format!("open {}", path.display()), &error),
        };
        let handle = self.fs.open(&path, OpenMode::Read, FileClass::Table).map_err(failed)?;
        if handle.len().map_err(failed)? != size {
            return Err(self.corrupt(file, 0, "wrong table size"));
        }
        let handle = Arc::new(handle);
        self.files.insert(file, handle.clone());
        Ok(handle)
    }

    pub(super) fn cache_metadata(&self, file: u64, entry: Arc<MetadataEntry>) {
        self.inserted_bytes.fetch_add(entry.weight(), Ordering::Relaxed);
        self.metadata.insert((file, entry.part), entry);
        self.rebalance();
    }

    /// The current generation of the metadata cache; see `shortcuts.rs`.
    pub(super) fn generation(&self) -> u64 {
        let generation_bytes = (self.budget_bytes / GENERATION_PART).max(1);
        self.inserted_bytes.load(Ordering::Relaxed) >> generation_bytes.ilog2()
    }

    /// Whether more filters and indexes fit without evicting others.
    pub fn has_room_for_metadata(&self) -> bool {
        self.metadata.weight() < self.metadata.capacity() / 4 * 3
    }

    /// Divides the budget again, after the records or the cached metadata have changed.
    pub fn rebalance(&self) {
        let records = self.record_bytes.load(Ordering::Relaxed);
        let caches = self.budget_bytes.saturating_sub(records).max(self.budget_bytes / 4);
        self.metadata.fit_within(caches / 4 * 3);
        self.blocks.fit_within(caches.saturating_sub(self.metadata.weight()));
    }

    /// Closes and removes a file.
    pub fn remove(&self, file: u64) {
        self.forget_damage(file);
        // Without the directory only the first partition is known. Others age out as blocks do.
        let directory = self.metadata.remove(&(file, MetadataPart::Directory));
        for at in 0..directory.map_or(1, |entry| entry.directory().places.len()) {
            self.metadata.remove(&(file, MetadataPart::Partition(at)));
        }
        // A file that cannot be removed now is an orphan, and the next open removes it.
        let path = self.path(file);
        if let Err(error) = self.fs.remove(&path)
            && error.kind() != io::ErrorKind::NotFound
        {
            self.incidents
                .report_failure("removal of a table", &format!("{}: {error}", path.display()));
        }
    }

    pub fn has_obsolete(&self) -> bool {
        !self.obsolete.lock().is_empty()
    }

    /// Removes the files of replaced tables whose last reader has finished.
    /// There may be thousands, so it stops at a shutdown, and the next open removes the rest.
    pub fn remove_obsolete(&self, is_stopped: &AtomicBool) {
        let files = std::mem::take(&mut *self.obsolete.lock());
        for file in files.into_iter().take_while(|_| !is_stopped.load(Ordering::Relaxed)) {
            self.remove(file);
        }
        self.rebalance();
    }

    /// The statistics of the caches; all other fields are zero.
    pub fn stats(&self) -> Stats {
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Stats {
            cache_bytes: self.blocks.weight(),
            cache_hits: count(&self.counters.block_hits),
            cache_misses: count(&self.counters.block_misses),
            metadata_bytes: self.metadata.weight() + count(&self.record_bytes),
            metadata_reads: count(&self.counters.metadata_reads),
            prefetches: count(&self.counters.prefetches),
            open_tables: self.files.weight(),
            ..Stats::default()
        }
    }
}
