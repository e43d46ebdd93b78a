//! A bidirectional cursor over one table.
//!
//! The cursor is either on an entry or invalid. A backward step within a block rescans from the
//! previous restart point. At a block's edge the neighbouring block is loaded.

use std::ops::Range;
use std::sync::Arc;

use super::block::Block;
use super::index::Index;
use super::partition::{Directory, Partition};
use super::read_ahead::ReadAhead;
use super::sections::{Sections, section_of};
use super::{Access, Table};
use crate::{Error, Result, key};

pub(crate) struct TableCursor {
    table: Arc<Table>,
    directory: Arc<Directory>,
    /// The open partition and its number. Blocks are numbered within it.
    partition: Option<(usize, Arc<Partition>)>,
    ahead: ReadAhead,
    access: Access,
    block: Option<(usize, Arc<Block>)>,
    current: CurrentEntry,
    valid: bool,
    /// Going backward, the cursor ends before a block that has only smaller keys.
    floor: Vec<u8>,
    /// In both directions, the cursor ends before a block of any other section.
    sections: Sections,
    /// The block of the open partition before which the last seek stopped, because it is in another section.
    stopped_at: Option<usize>,
}

/// An entry of a block.
#[derive(Default)]
struct CurrentEntry {
    /// The entry's start and end offsets in the block.
    at: usize,
    end: usize,
    key: Vec<u8>,
    tag: u64,
    value: Range<usize>,
    /// See `Table::seq_tag`.
    seq_tag: u64,
}

impl CurrentEntry {
    /// Moves to the entry at an offset; `key` must hold the previous key. `None` if it is
    /// malformed.
    #[inline]
    fn move_to(&mut self, block: &Block, at: usize) -> Option<()> {
        let entry = block.entry(at)?;
        if entry.shared > self.key.len() {
            return None;
        }
        self.key.truncate(entry.shared);
        self.key.extend_from_slice(block.bytes(entry.suffix));
        (self.at, self.end, self.tag) = (at, entry.value.end, entry.tag | self.seq_tag);
        self.value = entry.value;
        Some(())
    }
}

impl TableCursor {
    /// Creates an unpositioned cursor. Reads the table's directory unless it is cached.
    pub fn open(table: Arc<Table>, access: Access) -> Result<Self> {
        assert!(access != Access::CachedOnly, "a cursor needs disk access");
        if access == Access::Fill {
            table.count_scan();
        }
        let directory = table.directory(access)?.expect("only CachedOnly may miss");
        let place = CurrentEntry { seq_tag: table.seq_tag, ..CurrentEntry::default() };
        let ahead = ReadAhead::default();
        Ok(Self {
            table,
            directory,
            partition: None,
            ahead,
            access,
            block: None,
            current: place,
            valid: false,
            floor: Vec::new(),
            sections: Sections::ALL,
            stopped_at: None,
        })
    }

    /// Keeps backward steps from reading the blocks and partitions that end below a key.
    pub fn set_floor(&mut self, floor: &[u8]) {
        self.floor = floor.to_vec();
    }

    /// Keeps the cursor from reading the blocks of other sections, if the table separates them.
    pub fn set_sections(&mut self, sections: Sections) -> Result<()> {
        if self.table.footer()?.has_sections {
            self.sections = sections;
        }
        Ok(())
    }

    /// Whether a block or a partition with this last key has nothing for a backward step.
    fn is_below_floor(&self, last_key: &[u8]) -> bool {
        *last_key < *self.floor || section_of(last_key) < self.sections.first
    }

    /// Ends a forward move if a block lies beyond the last section; returns whether it does.
    fn stop_before(&mut self, i: usize) -> bool {
        self.stopped_at = (section_of(self.index().key(i)) > self.sections.last).then_some(i);
        self.stopped_at.is_some()
    }

    /// The current entry: key, tag and value.
    #[inline(always)]
    #[expect(
        clippy::inline_always,
        reason = "unless inlined, it decodes the value even if only the key is used"
    )]
    pub fn entry(&self) -> Option<(&[u8], u64, &[u8])> {
        let (_, block) = self.block.as_ref().filter(|_| self.valid)?;
        Some((&self.current.key, self.current.tag, block.bytes(self.current.value.clone())))
    }

    /// The block and byte range of the current entry's value.
    pub fn pin(&self) -> Option<(Arc<Block>, std::ops::Range<usize>)> {
        let (_, block) = self.block.as_ref().filter(|_| self.valid)?;
        Some((block.clone(), self.current.value.clone()))
    }

    fn open_partition(&mut self, at: usize) -> Result<()> {
        self.valid = false;
        if self.partition.as_ref().is_none_or(|(open, _)| *open != at) {
            let partition = self.table.partition(&self.directory, at, self.access)?;
            self.partition = Some((at, partition.expect("only CachedOnly may miss")));
            self.block = None;
        }
        Ok(())
    }

    fn partition_number(&self) -> usize {
        self.partition.as_ref().expect("a partition is open").0
    }

    fn index(&self) -> &Index {
        &self.partition.as_ref().expect("a partition is open").1.index
    }

    fn open_block(&mut self, i: usize) -> Result<Arc<Block>> {
        if let Some((open, block)) = &self.block
            && *open == i
        {
            return Ok(block.clone());
        }
        let at = self.index().block(i).expect("the block number is in range");
        let table = &self.table;
        let block = match table.cached_block(at, self.access) {
            Some(block) => block,
            None => table.unpack(self.ahead.read(&table.stored(), at)?, at, self.access)?,
        };
        self.block = Some((i, block.clone()));
        Ok(block)
    }

    fn corrupt(&self) -> Error {
        let at = self.block.as_ref().and_then(|(i, _)| self.index().block(*i));
        let at = at.expect("a block is open");
        self.table.corrupt(at.offset, "invalid block entry")
    }

    /// Reads the entry at an offset; `self.current` must hold the previous key.
    fn read(&mut self, block: &Block, at: usize) -> Result<()> {
        self.current.move_to(block, at).ok_or_else(|| self.corrupt())?;
        self.valid = true;
        Ok(())
    }

    /// Reads from a restart on, up to the last entry before `limit`.
    fn read_up_to(&mut self, block: &Block, restart: usize, limit: usize) -> Result<()> {
        self.current.key.clear();
        self.read(block, restart)?;
        while self.current.end < limit {
            self.read(block, self.current.end)?;
        }
        Ok(())
    }

    /// Moves to the first entry of a block, or of the next partition if there is no such block.
    fn enter_first(&mut self, i: usize) -> Result<()> {
        self.valid = false;
        if i == self.index().len() {
            return self.enter_partition(self.partition_number() + 1);
        }
        if self.stop_before(i) {
            return Ok(());
        }
        let block = self.open_block(i)?;
        self.current.key.clear();
        self.read(&block, 0)
    }

    /// Moves to the last entry before a block.
    fn enter_before(&mut self, i: usize) -> Result<()> {
        self.valid = false;
        if i == 0 {
            return self.enter_before_partition(self.partition_number());
        }
        if self.is_below_floor(self.index().key(i - 1)) {
            return Ok(());
        }
        let block = self.open_block(i - 1)?;
        let restart = block.restart_before_offset(block.end()).ok_or_else(|| self.corrupt())?;
        self.read_up_to(&block, restart, block.end())
    }

    fn enter_partition(&mut self, at: usize) -> Result<()> {
        if at == self.directory.places.len() {
            return Ok(());
        }
        self.open_partition(at)?;
        self.enter_first(0)
    }

    fn enter_before_partition(&mut self, at: usize) -> Result<()> {
        self.valid = false;
        if at == 0 || self.is_below_floor(self.directory.top.key(at - 1)) {
            return Ok(());
        }
        self.open_partition(at - 1)?;
        self.enter_before(self.index().len())
    }

    pub fn seek_first(&mut self) -> Result<()> {
        self.enter_partition(0)
    }

    pub fn seek_last(&mut self) -> Result<()> {
        self.enter_before_partition(self.directory.places.len())
    }

    /// Seeks to the first entry at or after an internal key.
    pub fn seek(&mut self, target: &[u8], tag: u64) -> Result<()> {
        self.open_partition(self.directory.seek(target, tag))?;
        let i = self.index().seek(target, tag);
        if i == self.index().len() || self.stop_before(i) {
            return Ok(());
        }
        let block = self.open_block(i)?;
        let restart = block.restart_before(target, tag).ok_or_else(|| self.corrupt())?;
        self.current.key.clear();
        self.read(&block, restart)?;
        while key::compare((&self.current.key, self.current.tag), (target, tag)).is_lt() {
            if self.current.end >= block.end() {
                return self.enter_first(i + 1);
            }
            self.read(&block, self.current.end)?;
        }
        Ok(())
    }

    /// Seeks to the last entry before an internal key.
    pub fn seek_before(&mut self, target: &[u8], tag: u64) -> Result<()> {
        self.stopped_at = None;
        self.seek(target, tag)?;
        match self.stopped_at {
            Some(i) => self.enter_before(i),
            None if self.valid => self.prev(),
            None => self.seek_last(),
        }
    }

    #[inline]
    pub fn next(&mut self) -> Result<()> {
        let (i, block) = self.block.as_ref().expect("next needs a positioned cursor");
        if self.current.end < block.end() {
            let end = self.current.end;
            return self.current.move_to(block, end).ok_or_else(|| self.corrupt());
        }
        self.enter_first(i + 1)?;
        if let Some((_, block)) = &self.block {
            block.preload();
        }
        Ok(())
    }

    pub fn prev(&mut self) -> Result<()> {
        let (i, block) = self.block.clone().expect("prev needs a positioned cursor");
        if self.current.at == 0 {
            return self.enter_before(i);
        }
        let limit = self.current.at;
        let restart = block.restart_before_offset(limit).ok_or_else(|| self.corrupt())?;
        self.read_up_to(&block, restart, limit)
    }
}
