//! Rows that are appended once and read by position, any number of times.
//!
//! The rows lie in *pages*. The newest pages go to a file once the memory is full, and a few of those are cached
//! while they are read.

use std::collections::VecDeque;
use std::ops::Range;

use phantom_base::sync::Arc;
use phantom_base::{Map, Result};
use phantom_memory::SpillFile;
use phantom_types::codec::columns;
use phantom_types::{BATCH_ROWS, Batch, Column, Datum, TypeId};

use super::{BLOCK_BYTES, Block, SortedRuns};
use crate::memory::{Memory, Reservation};
use crate::row_store::RowStore;

/// The number of cached pages: enough for a few readers that each move steadily.
const CACHED_PAGES: usize = 16;
/// The least that is written at once, so that small batches do not become small blocks.
const WRITTEN_BYTES_MIN: usize = 4 * BLOCK_BYTES;

struct Page {
    start: usize,
    rows: RowStore,
}

impl Page {
    fn positions(&self) -> Range<usize> {
        self.start..self.start + self.rows.len()
    }
}

/// A sequence of rows, numbered from 0.
pub(crate) struct Spool {
    types: Vec<TypeId>,
    len: usize,
    /// The pages in memory, in order.
    resident: VecDeque<Page>,
    resident_bytes: usize,
    /// The other pages, by the position after their last row.
    written: Map<usize, Block>,
    file: Option<Arc<dyn SpillFile>>,
    /// The most recently used page is first.
    cached: VecDeque<Page>,
    reservation: Reservation,
}

impl Spool {
    /// No rows of these types. `operator` is the name for error messages.
    pub fn new(types: &[TypeId], operator: &'static str) -> Self {
        Self {
            types: types.to_vec(),
            len: 0,
            resident: VecDeque::new(),
            resident_bytes: 0,
            written: Map::new(),
            file: None,
            cached: VecDeque::new(),
            reservation: Reservation::new(operator),
        }
    }

    /// The number of rows that were appended.
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn types(&self) -> &[TypeId] {
        &self.types
    }

    /// Appends all rows of a batch.
    pub fn push(&mut self, batch: &Batch, memory: &mut Memory) -> Result<()> {
        let has_room = |page: &Page| {
            page.positions().end == self.len
                && page.rows.len() + batch.rows() <= BATCH_ROWS
                && page.rows.size_bytes() < BLOCK_BYTES
        };
        if !self.resident.back().is_some_and(has_room) {
            self.resident.push_back(Page { start: self.len, rows: RowStore::new(&self.types) });
        }
        self.resident.back_mut().expect("a page has room").rows.push(batch);
        self.resident_bytes += batch.size_bytes();
        self.len += batch.rows();

        loop {
            let cache_bytes = if self.file.is_some() { CACHED_PAGES * BLOCK_BYTES } else { 0 };
            if memory.try_resize(&mut self.reservation, self.resident_bytes + cache_bytes)?
                || self.resident_bytes == 0
            {
                return Ok(());
            }
            let kept_bytes = self.resident_bytes.saturating_sub(WRITTEN_BYTES_MIN);
            while self.resident_bytes > kept_bytes {
                self.write_last_page(memory)?;
            }
        }
    }

    fn write_last_page(&mut self, memory: &mut Memory) -> Result<()> {
        let Page { start, rows } = self.resident.pop_back().expect("a page is in memory");
        self.resident_bytes -= rows.size_bytes();
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(memory.spill_file()?),
        };
        let block_rows = SortedRuns::block_rows(rows.row_bytes());
        for first in (0..rows.len()).step_by(block_rows) {
            let end = rows.len().min(first + block_rows);
            let mut bytes = Vec::new();
            columns::encode(rows.slice(first..end).columns(), end - first, &mut bytes);
            self.written.insert(start + end, Block::write(&**file, &bytes, memory)?);
        }
        Ok(())
    }

    /// Drops the pages whose rows all precede a position.
    pub fn forget_before(&mut self, position: usize) {
        while let Some(page) =
            self.resident.front().filter(|first| first.positions().end <= position)
        {
            self.resident_bytes -= page.rows.size_bytes();
            self.resident.pop_front();
        }
        while let Some(block) = self.written.first_entry().filter(|entry| *entry.key() <= position)
        {
            block.remove();
        }
        if self.written.is_empty() {
            self.file = None;
            self.cached.clear();
        }
    }

    /// Drops all rows, and releases their memory.
    pub fn release(&mut self, memory: &mut Memory) -> Result<()> {
        self.forget_before(self.len);
        memory.resize(&mut self.reservation, 0)
    }

    /// The columns of the page in which some positions begin, and the rows of those positions that it has.
    pub fn read(&mut self, positions: Range<usize>) -> Result<(&[Column], Range<usize>)> {
        let page = self.page(positions.start)?;
        let end = (positions.end - page.start).min(page.rows.len());
        Ok((page.rows.columns(), positions.start - page.start..end))
    }

    /// One value.
    pub fn datum(&mut self, column: usize, position: usize) -> Result<Datum> {
        let page = self.page(position)?;
        Ok(page.rows.columns()[column].datum(position - page.start))
    }

    fn page(&mut self, position: usize) -> Result<&Page> {
        let at = self.resident.partition_point(|page| page.positions().end <= position);
        if self.resident.get(at).is_some_and(|page| page.start <= position) {
            return Ok(&self.resident[at]);
        }
        let cached = self.cached.iter().position(|page| page.positions().contains(&position));
        let page = match cached.and_then(|at| self.cached.remove(at)) {
            Some(page) => page,
            None => self.load(position)?,
        };
        self.cached.truncate(CACHED_PAGES - 1);
        self.cached.push_front(page);
        Ok(&self.cached[0])
    }

    fn load(&self, position: usize) -> Result<Page> {
        let (end, block) =
            self.written.range(position + 1..).next().expect("the position is in range");
        let bytes = block.read(self.file.as_deref().expect("a written page has a file"))?;
        let batch = columns::decode(&self.types, &bytes).ok_or_else(|| block.damaged())?;
        let mut rows = RowStore::new(&self.types);
        rows.push(&batch);
        Ok(Page { start: end - rows.len(), rows })
    }
}
