//! Tables: immutable sorted files. `builder.rs` shows the layout.
//!
//! Only a table's properties stay in memory. Its file is opened at first use, and its descriptor,
//! filter, index and blocks are cached within limits (`store.rs`). Since a reader may have to open
//! the file again, a replaced table is removed only after its last reader has finished.
//!
//! Every byte is verified when it is read. A failed check is `Corruption`, with file and offset.

mod block;
mod bloom;
mod builder;
mod cache;
mod cursor;
mod file;
mod footer;
mod index;
mod partition;
mod prefetch;
mod read_ahead;
mod sections;
mod shortcuts;
mod sizes;
mod store;

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use phantom_base::mutant;
use phantom_base::sync::{AtomicBool, AtomicU64, Mutex, Ordering};

pub(crate) use block::Block;
pub(crate) use builder::TableBuilder;
pub(crate) use cursor::TableCursor;
pub(crate) use footer::Properties;
pub(crate) use prefetch::{Prefetch, Prefetched};
pub(crate) use sections::Sections;
pub(crate) use sizes::Mark;
pub(crate) use store::TableStore;

use crate::{Error, Result, key};
use file::TableFile;
use footer::Footer;
use partition::Partition;
use shortcuts::Shortcuts;
use sizes::Measurement;

/// The memory of a table without its two keys: this record, its properties, its node in a run and
/// its entry in the manifest's state.
const RECORD_BYTES: usize = 512;
/// One seek of a scan costs about as much as the compaction of this many bytes.
const SEEK_BYTES: u64 = 16 << 10;

/// How a read uses the disk and the caches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// Reads from the disk on a miss, and caches the result.
    Fill,
    /// Adds nothing to the caches; for compactions.
    Pass,
    /// Uses only the caches and the system's page cache, and never waits for the disk.
    CachedOnly,
}

/// The result of a look-up in one table.
pub(crate) enum TableLookup {
    /// The first entry at or after the target, if it has the same logical key.
    Entry(Version),
    Absent,
    /// The access was `CachedOnly`, and the index or the block is not cached.
    Miss,
}

/// An entry found by a look-up: its value is pinned in its block.
pub(crate) struct Version {
    pub tag: u64,
    /// The timestamp, if the key is versioned.
    pub ts: u64,
    pub block: Arc<Block>,
    pub value: Range<usize>,
}

/// A table of the manifest, or one that a job has just written.
pub(crate) struct Table {
    pub file: u64,
    pub size: u64,
    pub properties: Arc<Properties>,
    /// The epoch of the collection rules that it was written under; 0 if that is not known.
    pub epoch: u64,
    /// False if it is known to hold no tombstone.
    pub may_have_deletes: bool,
    /// The sequence number of an ingested table, in the form of a tag. It is added to the stored tags.
    seq_tag: u64,
    store: Arc<TableStore>,
    /// Set once the file has been checked against `properties`.
    footer: OnceLock<Footer>,
    shortcuts: Arc<Shortcuts>,
    measured: Mutex<Measurement>,
    /// The scans that have opened it, counted until `is_often_scanned`.
    scans: AtomicU64,
    is_obsolete: AtomicBool,
}

impl Drop for Table {
    fn drop(&mut self) {
        self.store.record_bytes.fetch_sub(self.record_bytes(), Ordering::Relaxed);
        // The last reader may be a thread that must not block, so a job removes the file.
        if *self.is_obsolete.get_mut() {
            self.store.obsolete.lock().push(self.file);
        }
    }
}

impl Table {
    /// Describes a table without touching its file.
    pub fn new(store: &Arc<TableStore>, file: u64, size: u64, properties: Arc<Properties>) -> Self {
        let table = Self {
            file,
            size,
            properties,
            epoch: 0,
            may_have_deletes: true,
            seq_tag: 0,
            store: store.clone(),
            footer: OnceLock::new(),
            shortcuts: Arc::default(),
            measured: Mutex::default(),
            scans: AtomicU64::new(0),
            is_obsolete: AtomicBool::new(false),
        };
        store.record_bytes.fetch_add(table.record_bytes(), Ordering::Relaxed);
        table
    }

    /// Describes a table by the properties in its file.
    pub fn from_file(store: &Arc<TableStore>, file: u64, size: u64) -> Result<Self> {
        let (footer, properties) = TableFile { store, number: file, size }.read_tail()?;
        let mut table = Self::new(store, file, size, Arc::new(properties));
        table.footer = footer.into();
        Ok(table)
    }

    /// A table that cannot be read. Its newest timestamp is its number.
    #[cfg(test)]
    pub fn without_file(
        store: &Arc<TableStore>,
        file: u64,
        keys: std::ops::RangeInclusive<u64>,
        size: u64,
    ) -> Arc<Self> {
        let [smallest, largest] = [keys.start(), keys.end()].map(|key| key.to_be_bytes().to_vec());
        let properties = Properties { smallest, largest, newest: file, ..Properties::default() };
        Arc::new(Self::new(store, file, size, Arc::new(properties)))
    }

    fn record_bytes(&self) -> u64 {
        (RECORD_BYTES + self.properties.smallest.len() + self.properties.largest.len()) as u64
    }

    /// Whether the seeks of scans have cost more than its compaction would.
    pub fn is_often_scanned(&self) -> bool {
        self.scans.load(Ordering::Relaxed) > self.size / SEEK_BYTES
    }

    fn count_scan(&self) {
        if !self.is_often_scanned() {
            self.scans.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Has the file removed after its last use. The edit that drops it must be durable.
    pub fn mark_obsolete(&self) {
        self.is_obsolete.store(true, Ordering::Relaxed);
        if mutant!("table_removed_under_its_reader") {
            self.store.remove(self.file);
        }
    }

    /// Gives all entries a sequence number in memory. They must be stored with number 0, and no two
    /// may have the same key.
    pub fn set_seq(&mut self, seq: u64) {
        assert_eq!(self.properties.max_seq, 0, "the table already stores sequence numbers");
        self.seq_tag = seq << 8;
    }

    /// The sequence number of its newest write.
    pub fn max_seq(&self) -> u64 {
        self.properties.max_seq.max(key::seq_of(self.seq_tag))
    }

    #[inline]
    pub fn logical_bounds(&self) -> (&[u8], &[u8]) {
        let Properties { versioned, smallest, largest, .. } = &*self.properties;
        (key::logical(smallest, *versioned), key::logical(largest, *versioned))
    }

    /// Whether any key of `[smallest, largest]` (logical) may be here.
    pub fn overlaps(&self, smallest: &[u8], largest: &[u8]) -> bool {
        let (first, last) = self.logical_bounds();
        key::order(first, largest).is_le() && key::order(smallest, last).is_le()
    }

    fn corrupt(&self, offset: u64, what: &'static str) -> Error {
        self.store.corrupt(self.file, offset, what)
    }

    /// Finds the first entry at or after `target`, if it has the same logical key. `hash` is that
    /// key's hash for filters.
    ///
    /// In a plain keyspace this is the newest write up to the tag's sequence number. In a versioned
    /// one it is the newest version up to the target's timestamp, and the caller must check its
    /// sequence number.
    pub fn get(
        &self,
        (target, tag): (&[u8], u64),
        hash: u64,
        access: Access,
    ) -> Result<TableLookup> {
        // Find the first entry at or after the target.
        let find_block = |Partition { filter, index }: &Partition| {
            bloom::may_contain(filter, hash).then(|| index.block(index.seek(target, tag)))?
        };
        let Some(at) = self.with_partition(target, tag, access, find_block)? else {
            return Ok(TableLookup::Miss);
        };
        let Some(at) = at else { return Ok(TableLookup::Absent) };
        let Some(block) = self.block(at, access)? else { return Ok(TableLookup::Miss) };
        let corrupt = |what| self.corrupt(at.offset, what);
        let Some(hit) = block.search(target, tag).map_err(corrupt)? else {
            return Err(corrupt("block ends before its index key"));
        };

        // Compare its prefix-compressed key with the target, without copying it.
        let entry = hit.entry;
        let suffix = block.bytes(entry.suffix.clone());
        let same = |n: usize| {
            let rest = target.get(entry.shared..n).unwrap_or_default();
            suffix.get(..rest.len()) == Some(rest)
        };
        let len = entry.shared + suffix.len();
        let mut ts = 0;
        if len != target.len() {
            return Ok(TableLookup::Absent);
        }
        if self.properties.versioned {
            let logical = target.len() - key::TIMESTAMP_BYTES;
            if !same(logical) {
                return Ok(TableLookup::Absent);
            }
            // The key is `target[..shared] | suffix`; its last eight bytes are the timestamp.
            let mut last = [0; key::TIMESTAMP_BYTES];
            for (to, i) in last.iter_mut().zip(logical..) {
                let byte = match i.checked_sub(entry.shared) {
                    None => target.get(i),
                    Some(i) => suffix.get(i),
                };
                *to = byte.copied().unwrap_or(0);
            }
            ts = !u64::from_be_bytes(last);
        } else if !same(target.len()) {
            return Ok(TableLookup::Absent);
        }
        Ok(TableLookup::Entry(Version {
            tag: entry.tag | self.seq_tag,
            ts,
            value: entry.value,
            block,
        }))
    }

    /// Whether the first key from `start` on may have the prefix with this hash. A filter that cannot
    /// be read excludes nothing, and the read that follows reports the error.
    pub fn may_have_prefix(&self, start: &[u8], hash: u64, access: Access) -> bool {
        let passes = |partition: &Partition| bloom::may_contain(&partition.filter, hash);
        !self.properties.has_prefixes
            || !matches!(self.with_partition(start, u64::MAX, access, passes), Ok(Some(false)))
    }

    /// Reads every block from the disk, and checks the order and the number of entries.
    pub fn verify(self: &Arc<Self>) -> Result<()> {
        let mut cursor = TableCursor::open(self.clone(), Access::Pass)?;
        cursor.seek_first()?;
        let (mut last, mut entries): (Option<(Vec<u8>, u64)>, u64) = (None, 0);
        while let Some((key, tag, _)) = cursor.entry() {
            let rises = last.as_ref().is_none_or(|l| key::compare((&l.0, l.1), (key, tag)).is_lt());
            if !rises {
                return Err(self.corrupt(0, "entries are out of order"));
            }
            let mut bytes = last.take().map_or_else(Vec::new, |l| l.0);
            bytes.clear();
            bytes.extend_from_slice(key);
            last = Some((bytes, tag));
            entries += 1;
            cursor.next()?;
        }
        if entries != self.properties.entries {
            return Err(self.corrupt(0, "wrong number of entries"));
        }
        Ok(())
    }
}
