//! Tables: immutable sorted files whose filter and index are pinned in memory. `builder.rs` shows
//! the layout.
//!
//! Every byte is verified before a reader sees it: metadata at open, and data blocks when they are
//! read. A failed check is `Corruption`, with file and offset.

mod block;
mod bloom;
mod builder;
mod cache;
mod cursor;
mod footer;
mod index;

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use phantom_vfs::{FileClass, OpenMode, Vfs, VfsFile, read_exact_at};

pub(crate) use block::Block;
pub(crate) use builder::{Built, TableBuilder};
pub(crate) use cursor::TableCursor;
pub(crate) use footer::Properties;

use crate::{Error, Result, key};
pub(crate) use cache::BlockCache;
use footer::{FOOTER_BYTES, Footer};
use index::{BlockAt, Index};

/// How a read uses the disk and the block cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// Reads from the disk on a miss, and caches the block.
    Fill,
    /// Bypasses the cache; for compactions.
    Pass,
    /// Uses only the cache, never the disk.
    CachedOnly,
}

/// The result of a look-up in one table.
pub(crate) enum Found {
    /// The first entry at or after the target, if it has the same logical key.
    Entry(Version),
    Absent,
    /// The access was `CachedOnly`, and the block is not cached.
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

/// An open table.
pub(crate) struct Table {
    pub file: u64,
    pub size: u64,
    pub properties: Properties,
    /// The epoch of the collection rules that it was written under; 0 if that is not known.
    pub epoch: u64,
    /// The sequence number of an ingested table, in the form of a tag. It is added to the stored tags.
    seq_tag: u64,
    path: PathBuf,
    handle: Box<dyn VfsFile>,
    filter: Vec<u8>,
    index: Index,
}

/// The path of a table's file.
pub(crate) fn path_of(dir: &Path, file: u64) -> PathBuf {
    dir.join(format!("{file:010}.tbl"))
}

impl Table {
    /// Opens a table of a known size and reads its footer, filter, index and properties.
    pub fn open(fs: &dyn Vfs, dir: &Path, file: u64, size: u64) -> Result<Self> {
        let path = path_of(dir, file);
        let corrupt = |offset, what| Error::Corruption { file: path.clone(), offset, what };
        let failed = |e: &std::io::Error| Error::io(format!("open {}", path.display()), e);
        let handle = match fs.open(&path, OpenMode::Read, FileClass::Table) {
            Ok(handle) => handle,
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => {
                return Err(corrupt(0, "the table is missing"));
            }
            Err(e) => return Err(failed(&e)),
        };

        // The footer must be intact, and belong to this table.
        let footer_at = size.saturating_sub(FOOTER_BYTES as u64);
        if handle.len().map_err(|e| failed(&e))? != size {
            return Err(corrupt(0, "wrong table size"));
        }
        let mut bytes = [0; FOOTER_BYTES];
        read_exact_at(&*handle, &mut bytes, footer_at).map_err(|e| failed(&e))?;
        let footer = Footer::decode(&bytes).map_err(|what| corrupt(footer_at, what))?;
        let footer = footer.ok_or_else(|| Error::Unsupported {
            what: format!("{} is from a newer release", path.display()),
        })?;
        if footer.file != file {
            return Err(corrupt(footer_at, "wrong table number"));
        }

        // Load the blocks that the footer points to.
        let part = |(offset, len): (u64, u32)| {
            if offset + u64::from(len) > footer_at {
                return Err(corrupt(footer_at, "footer offsets are out of range"));
            }
            let mut stored = vec![0; len as usize];
            read_exact_at(&*handle, &mut stored, offset).map_err(|e| failed(&e))?;
            block::decode(stored, file, offset).map_err(|what| corrupt(offset, what))
        };
        let filter = part(footer.filter)?;
        let index = Index::decode(&part(footer.index)?)
            .map_err(|_| corrupt(footer.index.0, "invalid index"))?;
        let properties = Properties::decode(&part(footer.properties)?)
            .map_err(|_| corrupt(footer.properties.0, "invalid properties"))?;
        Ok(Self { file, size, properties, epoch: 0, seq_tag: 0, path, handle, filter, index })
    }

    /// Gives all entries a sequence number in memory. They must be stored with number 0, and no two
    /// may have the same key.
    pub fn set_seq(&mut self, seq: u64) {
        assert_eq!(self.properties.max_seq, 0, "the table already stores sequence numbers");
        (self.properties.max_seq, self.seq_tag) = (seq, seq << 8);
    }

    /// Memory of the pinned parts in bytes.
    pub fn pinned_bytes(&self) -> u64 {
        self.filter.len() as u64 + self.index.weight()
    }

    pub fn logical_bounds(&self) -> (&[u8], &[u8]) {
        let Properties { versioned, smallest, largest, .. } = &self.properties;
        (key::logical(smallest, *versioned), key::logical(largest, *versioned))
    }

    /// Estimates the size in bytes of the entries in `start..end`: whole blocks, plus half of the
    /// block in which the range ends.
    pub fn bytes_between(&self, start: &[u8], end: &[u8]) -> u64 {
        if !self.overlaps(start, end) {
            return 0;
        }
        let from = self.index.seek(start, u64::MAX);
        let to = self.index.seek(end, u64::MAX);
        let block = |at: usize| self.index.block(at).map(|it| (it.offset, u64::from(it.len)));
        let end = self.index.len().checked_sub(1).and_then(block).map_or(0, |(at, len)| at + len);
        let (start, _) = block(from).unwrap_or((end, 0));
        let (end, shared) = block(to).unwrap_or((end, 0));
        end.saturating_sub(start) + shared / 2
    }

    /// Samples up to `most` evenly spaced logical keys in `start..end`, in order, each with the
    /// number of bytes since the previous one.
    pub fn marks_between(&self, start: &[u8], end: &[u8], most: usize) -> Vec<(&[u8], u64)> {
        if !self.overlaps(start, end) {
            return Vec::new();
        }
        let (from, to) = (self.index.seek(start, u64::MAX), self.index.seek(end, u64::MAX));
        let stride = to.saturating_sub(from).div_ceil(most.max(1)).max(1);
        let mark = |first: usize| {
            let last = (first + stride).min(to) - 1;
            let (first, end) = (self.index.block(first)?, self.index.block(last)?);
            let key = key::logical(self.index.key(last), self.properties.versioned);
            Some((key, end.offset + u64::from(end.len) - first.offset))
        };
        (from..to).step_by(stride).filter_map(mark).collect()
    }

    /// The size in bytes of the blocks that lie entirely within `start..end`.
    pub fn whole_blocks_between(&self, start: &[u8], end: &[u8]) -> u64 {
        // The first block that ends in the range may begin before it.
        let is_first_whole = start <= self.logical_bounds().0;
        let from = self.index.seek(start, u64::MAX) + usize::from(!is_first_whole);
        let to = self.index.seek(end, u64::MAX);
        let last = to.checked_sub(1).filter(|last| from <= *last);
        let blocks = last.and_then(|last| self.index.block(from).zip(self.index.block(last)));
        blocks.map_or(0, |(first, last)| last.offset + u64::from(last.len) - first.offset)
    }

    /// Whether any key of `[smallest, largest]` (logical) may be here.
    pub fn overlaps(&self, smallest: &[u8], largest: &[u8]) -> bool {
        let (first, last) = self.logical_bounds();
        key::order(first, largest).is_le() && key::order(smallest, last).is_le()
    }

    fn corrupt(&self, at: BlockAt, what: &'static str) -> Error {
        Error::Corruption { file: self.path.clone(), offset: at.offset, what }
    }

    /// A data block, from the cache or the disk; `None` only with `CachedOnly`.
    fn load(&self, cache: &BlockCache, i: usize, access: Access) -> Result<Option<Arc<Block>>> {
        let at = self.index.block(i).expect("the block number is in range");
        if access != Access::Pass {
            if let Some(block) = cache.get(self.file, at.offset) {
                return Ok(Some(block));
            }
            if access == Access::CachedOnly {
                return Ok(None);
            }
        }
        let mut stored = vec![0; at.len as usize];
        read_exact_at(&*self.handle, &mut stored, at.offset)
            .map_err(|e| Error::io(format!("read {}", self.path.display()), &e))?;
        let raw = block::decode(stored, self.file, at.offset);
        let raw = raw.map_err(|what| self.corrupt(at, what))?;
        let block =
            Block::new(raw).ok_or_else(|| self.corrupt(at, "invalid block restart points"))?;
        let block = Arc::new(block);
        if access == Access::Fill {
            cache.insert(self.file, at.offset, block.clone());
        }
        Ok(Some(block))
    }

    /// Whether the Bloom filter admits a key with this hash.
    pub fn may_contain(&self, hash: u64) -> bool {
        bloom::may_contain(&self.filter, hash)
    }

    /// Finds the first entry at or after `target`, if it has the same logical key.
    ///
    /// In a plain keyspace this is the newest write up to the tag's sequence number. In a versioned
    /// one it is the newest version up to the target's timestamp, and the caller must check its
    /// sequence number.
    pub fn get(
        &self,
        cache: &BlockCache,
        (target, tag): (&[u8], u64),
        access: Access,
    ) -> Result<Found> {
        // Find the first entry at or after the target.
        let i = self.index.seek(target, tag);
        if i == self.index.len() {
            return Ok(Found::Absent);
        }
        let Some(block) = self.load(cache, i, access)? else { return Ok(Found::Miss) };
        let corrupt = |what| self.corrupt(self.index.block(i).expect("the block is indexed"), what);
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
            return Ok(Found::Absent);
        }
        if self.properties.versioned {
            let logical = target.len() - key::TIMESTAMP_BYTES;
            if !same(logical) {
                return Ok(Found::Absent);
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
            return Ok(Found::Absent);
        }
        Ok(Found::Entry(Version { tag: entry.tag | self.seq_tag, ts, value: entry.value, block }))
    }

    /// Reads every block from the disk, and checks the order and the number of entries.
    pub fn verify(self: &Arc<Self>, cache: &Arc<BlockCache>) -> Result<()> {
        let mut cursor = TableCursor::new(self.clone(), cache.clone(), Access::Pass);
        cursor.seek_first()?;
        let (mut last, mut entries): (Option<(Vec<u8>, u64)>, u64) = (None, 0);
        while let Some((key, tag, _)) = cursor.entry() {
            let rises = last.as_ref().is_none_or(|l| key::compare((&l.0, l.1), (key, tag)).is_lt());
            if !rises {
                let what = "entries are out of order";
                return Err(Error::Corruption { file: self.path.clone(), offset: 0, what });
            }
            let mut bytes = last.take().map_or_else(Vec::new, |l| l.0);
            bytes.clear();
            bytes.extend_from_slice(key);
            last = Some((bytes, tag));
            entries += 1;
            cursor.next()?;
        }
        if entries != self.properties.entries {
            let what = "wrong number of entries";
            return Err(Error::Corruption { file: self.path.clone(), offset: 0, what });
        }
        Ok(())
    }
}
