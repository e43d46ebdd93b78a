//! Reads the parts of a table from its file or from the caches, and verifies them.

use std::io;
use std::sync::Arc;

use phantom_base::sync::Ordering;
use phantom_vfs::{read_exact_at, waits};

use super::footer::{FOOTER_BYTES, Footer};
use super::index::{BlockAt, Index};
use super::partition::{Directory, Partition, PartitionAt};
use super::read_ahead::ReadAhead;
use super::store::{Metadata, MetadataEntry, MetadataPart};
use super::{Access, Block, Properties, Table, TableStore, block};
use crate::brief;
use crate::{Error, Result};

/// The largest stored block that a read which must not wait takes from the page cache.
const UNWAITED_BYTES_MAX: u32 = 16 << 10;

/// The file of a table, open or not.
pub(super) struct TableFile<'a> {
    pub store: &'a TableStore,
    pub number: u64,
    pub size: u64,
}

impl TableFile<'_> {
    fn corrupt(&self, offset: u64, what: &'static str) -> Error {
        self.store.corrupt(self.number, offset, what)
    }

    /// Reads stored bytes, which are not verified yet.
    pub fn read(&self, offset: u64, len: usize) -> Result<Vec<u8>> {
        if brief::is_active() {
            brief::spend(len)?;
            return self.read_from_page_cache(offset, len).ok_or_else(brief::refuse);
        }
        let handle = self.store.open(self.number, self.size)?;
        let mut stored = vec![0; len];
        let cached = handle.read_cached_at(&mut stored, offset);
        if cached == len {
            return Ok(stored);
        }
        self.store.misses.record();
        let rest = || read_exact_at(&**handle, &mut stored[cached..], offset + cached as u64);
        waits::during(rest).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => self.corrupt(offset, "wrong table size"),
            _ => self.store.unreadable(self.number, offset, &error),
        })?;
        Ok(stored)
    }

    /// Like `read`, if that needs no wait.
    fn read_from_page_cache(&self, offset: u64, len: usize) -> Option<Vec<u8>> {
        let handle =
            self.store.files.get(&self.number).filter(|_| len <= UNWAITED_BYTES_MAX as usize)?;
        let mut stored = vec![0; len];
        (handle.read_cached_at(&mut stored, offset) == len).then_some(stored)
    }

    fn footer_offset(&self) -> u64 {
        self.size.saturating_sub(FOOTER_BYTES as u64)
    }

    /// Reads the footer, which must belong to this table, and the properties.
    pub fn read_tail(&self) -> Result<(Footer, Properties)> {
        let offset = self.footer_offset();
        let footer = Footer::decode(&self.read(offset, FOOTER_BYTES)?);
        let footer = footer.map_err(|what| self.corrupt(offset, what))?;
        let footer = footer.ok_or_else(|| Error::Unsupported {
            what: format!("{} is from a newer release", self.store.path(self.number).display()),
        })?;
        if footer.file != self.number {
            return Err(self.corrupt(offset, "wrong table number"));
        }
        let properties = Properties::decode(&self.read_part(footer.properties)?)
            .map_err(|_| self.corrupt(footer.properties.0, "invalid properties"))?;
        Ok((footer, properties))
    }

    /// Reads a block that the footer points to.
    fn read_part(&self, (offset, len): (u64, u32)) -> Result<Vec<u8>> {
        if offset.saturating_add(len.into()) > self.footer_offset() {
            return Err(self.corrupt(self.footer_offset(), "footer offsets are out of range"));
        }
        let stored = self.read(offset, len as usize)?;
        block::decode(stored, self.number, offset).map_err(|what| self.corrupt(offset, what))
    }
}

impl Table {
    pub(super) fn stored(&self) -> TableFile<'_> {
        TableFile { store: &self.store, number: self.file, size: self.size }
    }

    pub(super) fn footer(&self) -> Result<&Footer> {
        if let Some(footer) = self.footer.get() {
            return Ok(footer);
        }
        let (footer, properties) = self.stored().read_tail()?;
        if properties != *self.properties {
            return Err(self.corrupt(footer.properties.0, "properties differ from the manifest"));
        }
        Ok(self.footer.get_or_init(|| footer))
    }

    /// Caches a directory or a partition that was just read, if the access allows it.
    fn cache_part(&self, part: MetadataPart, metadata: Metadata, access: Access) {
        self.store.counters.metadata_reads.fetch_add(1, Ordering::Relaxed);
        if access == Access::Fill {
            let entry = MetadataEntry { part, metadata, shortcuts: self.shortcuts.clone() };
            self.store.cache_metadata(self.file, Arc::new(entry));
        }
    }

    /// The directory; `None` only with `CachedOnly`.
    pub(super) fn directory(&self, access: Access) -> Result<Option<Arc<Directory>>> {
        match self.store.metadata.get(&(self.file, MetadataPart::Directory)) {
            Some(entry) => return Ok(Some(entry.directory().clone())),
            _ if access == Access::CachedOnly => return Ok(None),
            _ => {}
        }
        let (footer, file) = (self.footer()?, self.stored());
        let directory = Arc::new(if footer.is_partitioned {
            Directory::decode(&file.read_part(footer.filter)?, &file.read_part(footer.index)?)
                .ok_or_else(|| self.corrupt(footer.filter.0, "invalid directory"))?
        } else {
            Directory::of_one(footer, &self.properties.largest)
        });
        self.cache_part(MetadataPart::Directory, Metadata::Directory(directory.clone()), access);
        Ok(Some(directory))
    }

    /// A partition; `None` only with `CachedOnly`.
    pub(super) fn partition(
        &self,
        directory: &Directory,
        at: usize,
        access: Access,
    ) -> Result<Option<Arc<Partition>>> {
        match self.store.metadata.get(&(self.file, MetadataPart::Partition(at))) {
            Some(entry) => return Ok(Some(entry.partition().clone())),
            _ if access == Access::CachedOnly => return Ok(None),
            _ => {}
        }
        let partition = self.read_partition(directory.places[at], &mut ReadAhead::default())?;
        self.cache_part(
            MetadataPart::Partition(at),
            Metadata::Partition(partition.clone()),
            access,
        );
        Ok(Some(partition))
    }

    /// Calls `read` with the partition of an internal key; `None` only with `CachedOnly`.
    pub(super) fn with_partition<T>(
        &self,
        key: &[u8],
        tag: u64,
        access: Access,
        read: impl Fn(&Partition) -> T,
    ) -> Result<Option<T>> {
        let generation = self.store.generation();
        if let Some(result) = self.shortcuts.follow(key, tag, generation, &read) {
            return Ok(Some(result));
        }

        let Some(directory) = self.directory(access)? else { return Ok(None) };
        let at = directory.seek(key, tag);
        let Some(partition) = self.partition(&directory, at, access)? else { return Ok(None) };

        // Only parts that the cache has admitted get a shortcut.
        let entry = |part| self.store.metadata.peek(&(self.file, part));
        if let Some((top, leaf)) =
            entry(MetadataPart::Directory).zip(entry(MetadataPart::Partition(at)))
        {
            self.shortcuts.add(top.directory(), at, leaf.partition(), generation);
        }
        Ok(Some(read(&partition)))
    }

    fn read_partition(&self, place: PartitionAt, reader: &mut ReadAhead) -> Result<Arc<Partition>> {
        if place.offset.saturating_add(place.extent().len.into()) > self.size {
            return Err(self.corrupt(place.offset, "a partition is out of range"));
        }
        let stored = reader.read(&self.stored(), place.extent())?;
        let (filter, index) = stored.split_at(place.filter_len as usize);
        let decode = |stored: &[u8], offset| {
            block::decode(stored.to_vec(), self.file, offset)
                .map_err(|what| self.corrupt(offset, what))
        };
        let index_offset = place.offset + u64::from(place.filter_len);
        let index =
            Index::decode(&decode(index, index_offset)?).ok().filter(|index| index.len() > 0);
        let index = index.ok_or_else(|| self.corrupt(index_offset, "invalid index"))?;
        Ok(Arc::new(Partition { filter: decode(filter, place.offset)?, index }))
    }

    /// Verifies and caches all parts but the data blocks.
    pub fn preload(&self) -> Result<()> {
        let directory = self.directory(Access::Fill)?.expect("only CachedOnly may miss");
        let mut reader = ReadAhead::default();
        for (at, place) in directory.places.iter().enumerate() {
            let partition = self.read_partition(*place, &mut reader)?;
            self.cache_part(
                MetadataPart::Partition(at),
                Metadata::Partition(partition),
                Access::Fill,
            );
        }
        Ok(())
    }

    /// Reads the partitions of a span that are not cached, and skips the damaged ones.
    pub fn cache_partitions(&self, (start, end): (&[u8], &[u8])) -> Result<()> {
        let directory = match self.directory(Access::Fill) {
            Err(Error::Corruption { .. }) => return Ok(()),
            read => read?.expect("only CachedOnly may miss"),
        };
        for at in directory.seek(start, u64::MAX)..=directory.seek(end, u64::MAX) {
            match self.partition(&directory, at, Access::Fill) {
                Ok(_) | Err(Error::Corruption { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// A data block, if it is in the block cache.
    pub(super) fn cached_block(&self, at: BlockAt, access: Access) -> Option<Arc<Block>> {
        if access == Access::Pass {
            return None;
        }
        let found = self.store.blocks.get(&(self.file, at.offset));
        let counters = &self.store.counters;
        let counter = if found.is_some() { &counters.block_hits } else { &counters.block_misses };
        counter.fetch_add(1, Ordering::Relaxed);
        found
    }

    /// Verifies a data block, and caches it if the access allows it.
    pub(super) fn unpack(
        &self,
        stored: Vec<u8>,
        at: BlockAt,
        access: Access,
    ) -> Result<Arc<Block>> {
        let block = block::decode(stored, self.file, at.offset)
            .and_then(|raw| Block::new(raw).ok_or("invalid block restart points"));
        let block = Arc::new(block.map_err(|what| self.corrupt(at.offset, what))?);
        if access != Access::Pass {
            self.store.blocks.insert((self.file, at.offset), block.clone());
        }
        Ok(block)
    }

    /// A data block for a look-up; `None` only with `CachedOnly`.
    pub(super) fn block(&self, at: BlockAt, access: Access) -> Result<Option<Arc<Block>>> {
        if let Some(block) = self.cached_block(at, access) {
            return Ok(Some(block));
        }
        if access == Access::CachedOnly {
            return Ok(self.block_from_page_cache(at));
        }
        self.unpack(self.stored().read(at.offset, at.len as usize)?, at, access).map(Some)
    }

    /// Reads a block without waiting. A failure counts as a miss, and the blocking read that
    /// follows reports it.
    fn block_from_page_cache(&self, at: BlockAt) -> Option<Arc<Block>> {
        let stored = self.stored().read_from_page_cache(at.offset, at.len as usize)?;
        self.unpack(stored, at, Access::CachedOnly).ok()
    }
}
