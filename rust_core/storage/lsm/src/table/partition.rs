//! Partitions of a table's filter and index, and the directory that finds them.
//!
//! A partition describes consecutive data blocks, and is read and cached on its own. So a look-up reads a few
//! KiB of metadata, however large its table is.
//!
//! ```text
//! partition   filter | index, each stored like a block
//! places      [offset u64 | filter_len u32 | index_len u32] for each partition
//! top index   like an index: each partition's last key, and the extent of its data blocks
//! ```
//!
//! A table of format 1 has one partition, and no stored directory.

use phantom_base::bytes::{Reader, Truncated};

use super::footer::Footer;
use super::index::{self, BlockAt, Index};

pub(super) struct Partition {
    /// Covers every logical key that has an entry in the partition's blocks.
    pub filter: Vec<u8>,
    pub index: Index,
}

impl Partition {
    /// Memory in bytes.
    pub fn weight(&self) -> u64 {
        self.filter.capacity() as u64 + self.index.weight()
    }
}

/// The position of a partition in its file.
#[derive(Clone, Copy)]
pub(super) struct PartitionAt {
    pub offset: u64,
    pub filter_len: u32,
    pub index_len: u32,
}

impl PartitionAt {
    pub fn encode(self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.offset.to_le_bytes());
        out.extend_from_slice(&self.filter_len.to_le_bytes());
        out.extend_from_slice(&self.index_len.to_le_bytes());
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self, Truncated> {
        Ok(Self { offset: reader.u64()?, filter_len: reader.u32()?, index_len: reader.u32()? })
    }

    /// The filter and the index together.
    pub fn extent(self) -> BlockAt {
        BlockAt { offset: self.offset, len: self.filter_len.saturating_add(self.index_len) }
    }
}

/// The partitions of a table, at least one.
pub(super) struct Directory {
    pub top: Index,
    pub places: Vec<PartitionAt>,
}

impl Directory {
    pub fn decode(places: &[u8], top: &[u8]) -> Option<Self> {
        let top = Index::decode(top).ok().filter(|top| top.len() > 0)?;
        let mut reader = Reader::new(places);
        let places = (0..top.len()).map(|_| PartitionAt::decode(&mut reader).ok());
        Some(Self { places: places.collect::<Option<_>>()?, top })
    }

    /// The directory of a table of format 1, whose last user key is `largest`.
    pub fn of_one(footer: &Footer, largest: &[u8]) -> Self {
        let (offset, filter_len) = footer.filter;
        let mut top = Vec::new();
        index::encode_entry(&mut top, largest, 0, BlockAt::between(0, offset));
        Self {
            top: Index::decode(&top).expect("the entry was just encoded"),
            places: vec![PartitionAt { offset, filter_len, index_len: footer.index.1 }],
        }
    }

    /// The only partition that can hold the first entry at or after an internal key.
    pub fn seek(&self, key: &[u8], tag: u64) -> usize {
        match self.places.len() {
            1 => 0,
            count => self.top.seek(key, tag).min(count - 1),
        }
    }

    /// The stored size of all data blocks.
    pub fn data_bytes(&self) -> u64 {
        self.places[0].offset
    }

    /// Memory in bytes.
    pub fn weight(&self) -> u64 {
        self.top.weight() + (self.places.capacity() * size_of::<PartitionAt>()) as u64
    }
}
