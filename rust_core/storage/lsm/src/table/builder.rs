//! Writes sorted entries to a table file.
//!
//! ```text
//! data blocks | partitions | places and top index, if several partitions | properties | footer 64 B
//! ```
//!
//! `finish` syncs the file; the caller syncs the directory. The caller also decides where one table
//! ends and the next begins.

use std::io;
use std::path::Path;

use phantom_vfs::{File, FileClass, Vfs, write_all_at};

use super::block::{self, BlockBuilder};
use super::bloom;
use super::footer::{Footer, Properties};
use super::index::{self, BlockAt};
use super::partition::PartitionAt;
use super::sections::section_of;
use crate::{FilterPrefix, key};

/// Bytes that are collected before they are written.
const WRITE_BYTES: usize = 256 << 10;
/// The file is synced after this many bytes, because syncs of the log queue behind a large one.
const SYNC_BYTES: u64 = 1 << 20;
/// A partition ends once its filter and index are as large as this many data blocks.
const PARTITION_BLOCKS: usize = 4;
/// A value is large if it would fill this many data blocks.
const LARGE_VALUE_BLOCKS: usize = 16;

pub(crate) struct TableBuilder {
    out: File,
    file: u64,
    block_bytes: usize,
    block: BlockBuilder,
    filter_prefix: Option<FilterPrefix>,
    has_sections: bool,
    /// The index, the keys' hashes and the first data offset of the open partition.
    index: Vec<u8>,
    hashes: Vec<u64>,
    partition_start: u64,
    /// The filter and the index of each finished partition.
    partitions: Vec<[Vec<u8>; 2]>,
    top_index: Vec<u8>,
    pending: Vec<u8>,
    /// The bytes written to the file; `pending` follows them.
    written: u64,
    properties: Properties,
    /// The user key and the tag of the last entry.
    last: (Vec<u8>, u64),
    last_ts: u64,
    has_deletes: bool,
}

/// A table that was written.
pub(crate) struct BuiltTable {
    pub file: u64,
    pub size: u64,
    pub properties: Properties,
    pub has_deletes: bool,
}

impl TableBuilder {
    pub fn create(
        fs: &dyn Vfs,
        path: &Path,
        file: u64,
        (keyspace, versioned): (u16, bool),
        block_bytes: usize,
    ) -> io::Result<Self> {
        Ok(Self {
            out: fs.create(path, FileClass::Table)?,
            file,
            block_bytes,
            block: BlockBuilder::default(),
            filter_prefix: None,
            has_sections: false,
            index: Vec::new(),
            hashes: Vec::new(),
            partition_start: 0,
            partitions: Vec::new(),
            top_index: Vec::new(),
            pending: Vec::new(),
            written: 0,
            properties: Properties { keyspace, versioned, ..Properties::default() },
            last: (Vec::new(), 0),
            last_ts: 0,
            has_deletes: false,
        })
    }

    /// Adds the keys' prefixes to the filters of a new table.
    pub fn with_prefixes(mut self, filter_prefix: Option<FilterPrefix>) -> Self {
        self.properties.has_prefixes = filter_prefix.is_some();
        self.filter_prefix = filter_prefix;
        self
    }

    /// See `EngineOptions::has_sections`.
    pub fn with_sections(self, has_sections: bool) -> Self {
        Self { has_sections, ..self }
    }

    /// Adds a key to the open partition's filter, and its prefix unless the last key has added that.
    fn add_to_filter(&mut self, logical: &[u8]) {
        if let Some(prefix) = self.filter_prefix.and_then(|prefix_of| prefix_of(logical))
            && prefix.len() < logical.len()
            && (self.hashes.is_empty() || !self.last_logical().starts_with(prefix))
        {
            self.hashes.push(key::filter_hash(prefix));
        }
        self.hashes.push(key::filter_hash(logical));
    }

    /// The approximate size of the file so far, in bytes.
    pub fn size(&self) -> u64 {
        self.written + (self.pending.len() + self.block.len()) as u64
    }

    /// The logical key of the last entry.
    pub fn last_logical(&self) -> &[u8] {
        key::logical(&self.last.0, self.properties.versioned)
    }

    /// Adds the next entry; internal keys must be strictly increasing.
    pub fn add(&mut self, key: &[u8], tag: u64, value: &[u8]) -> io::Result<()> {
        let first = self.properties.entries == 0;
        assert!(
            first || key::compare((&self.last.0, self.last.1), (key, tag)).is_lt(),
            "table entries are out of order"
        );

        // A section or a large value begins a block, so that reads of its neighbours do not load it.
        let begins_section = self.has_sections && section_of(key) != section_of(&self.last.0);
        if begins_section || value.len() > LARGE_VALUE_BLOCKS * self.block_bytes {
            self.end_block()?;
        }

        // A filter gets each logical key once. Its older versions count as superseded.
        let versioned = self.properties.versioned;
        let logical = key::logical(key, versioned);
        if first {
            self.properties.smallest = key.to_vec();
        }
        let is_new_key = first || logical != self.last_logical();
        if is_new_key || self.hashes.is_empty() {
            self.add_to_filter(logical);
        }
        if !is_new_key {
            self.properties.superseded += 1;
            self.properties.superseded_by = self.properties.superseded_by.max(self.last_ts);
        }
        if versioned {
            self.last_ts = key::split(key).1;
            self.properties.newest = self.properties.newest.max(self.last_ts);
        }
        self.has_deletes |= key::is_delete(tag);
        self.properties.entries += 1;
        self.properties.max_seq = self.properties.max_seq.max(key::seq_of(tag));

        // Append the entry, and close the block when it is full.
        self.block.add(key, tag, value);
        self.last.0.clear();
        self.last.0.extend_from_slice(key);
        self.last.1 = tag;
        if self.block.len() >= self.block_bytes {
            self.end_block()?;
        }
        Ok(())
    }

    fn end_block(&mut self) -> io::Result<()> {
        if self.block.is_empty() {
            return Ok(());
        }
        let offset = self.written + self.pending.len() as u64;
        let before = self.pending.len();
        self.block.finish(&mut self.pending, self.file, offset);
        let len = (self.pending.len() - before) as u32;
        index::encode_entry(&mut self.index, &self.last.0, self.last.1, BlockAt { offset, len });
        let filter_bytes = self.hashes.len() * bloom::BITS_PER_KEY / 8;
        if self.index.len() + filter_bytes >= PARTITION_BLOCKS * self.block_bytes {
            self.end_partition();
        }
        if self.pending.len() >= WRITE_BYTES {
            self.write()?;
        }
        Ok(())
    }

    /// Closes the open partition, after the end of a block.
    fn end_partition(&mut self) {
        if self.index.is_empty() {
            return;
        }
        let blocks = BlockAt::between(self.partition_start, self.size());
        index::encode_entry(&mut self.top_index, &self.last.0, self.last.1, blocks);
        self.partitions.push([bloom::build(&self.hashes), std::mem::take(&mut self.index)]);
        self.hashes.clear();
        self.partition_start = self.size();
    }

    fn write(&mut self) -> io::Result<()> {
        for part in self.pending.chunks(SYNC_BYTES as usize) {
            let before = self.written;
            write_all_at(&*self.out, part, before)?;
            self.written += part.len() as u64;
            if before / SYNC_BYTES < self.written / SYNC_BYTES {
                self.out.sync_data()?;
            }
        }
        self.pending.clear();
        Ok(())
    }

    /// Appends a metadata block after the data; returns its offset and length.
    fn append_metadata_block(&mut self, raw: &[u8]) -> (u64, u32) {
        let offset = self.written + self.pending.len() as u64;
        let before = self.pending.len();
        block::encode(raw, &mut self.pending, self.file, offset);
        (offset, (self.pending.len() - before) as u32)
    }

    /// Writes the rest and syncs the file. A table has at least one entry.
    pub fn finish(mut self) -> io::Result<BuiltTable> {
        assert!(self.properties.entries > 0, "cannot finish an empty table");
        self.end_block()?;
        self.properties.largest.clone_from(&self.last.0);
        self.end_partition();

        // The footer points to the only partition, or else to the directory.
        let is_partitioned = self.partitions.len() > 1;
        let mut roots = [(0, 0); 2];
        let mut places = Vec::new();
        for partition in std::mem::take(&mut self.partitions) {
            roots = partition.map(|raw| self.append_metadata_block(&raw));
            let [(offset, filter_len), (_, index_len)] = roots;
            PartitionAt { offset, filter_len, index_len }.encode(&mut places);
        }
        if is_partitioned {
            roots = [places, std::mem::take(&mut self.top_index)]
                .map(|raw| self.append_metadata_block(&raw));
        }

        let [filter, index] = roots;
        let properties = self.properties.encode();
        let properties = self.append_metadata_block(&properties);
        let footer = Footer {
            file: self.file,
            is_partitioned,
            has_sections: self.has_sections,
            filter,
            index,
            properties,
        };
        self.pending.extend_from_slice(&footer.encode());
        self.write()?;
        self.out.sync_data()?;
        Ok(BuiltTable {
            file: self.file,
            size: self.written,
            properties: self.properties,
            has_deletes: self.has_deletes,
        })
    }
}
