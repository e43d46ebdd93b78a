//! Rows that operators move to temporary files when `Memory::try_resize` refuses them.
//!
//! A *run* is a sequence of rows, stored as checksummed blocks. Many runs share one file, which
//! disappears with the last of them.
//!
//! ```text
//! partitions  runs by the hash of a key     merge  sorted runs into one order
//! seen        duplicate elimination         spool  rows that are read again, by position
//! ```

mod merge;
mod partitions;
mod seen;
mod spool;

use std::collections::VecDeque;

pub(crate) use merge::SortedRuns;
pub(crate) use partitions::{Partition, Partitions};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_memory::SpillFile;
use phantom_types::codec::columns;
use phantom_types::{BATCH_ROWS, Batch, Column, TypeId};
pub(crate) use seen::SeenRows;
pub(crate) use spool::Spool;
use xxhash_rust::xxh3::xxh3_64;

use crate::memory::Memory;
use crate::operator::{Operator, Progress, StepContext};
use crate::row_store::RowStore;

/// The size in memory from which buffered rows become a block.
const BLOCK_BYTES: usize = 32 << 10;

/// The location of some bytes in a temporary file.
pub(crate) struct Block {
    at: u64,
    len: usize,
    checksum: u64,
}

impl Block {
    /// Appends bytes to a file.
    pub fn write(file: &dyn SpillFile, bytes: &[u8], memory: &mut Memory) -> Result<Self> {
        let at = file.append(bytes)?;
        memory.count_spilled(bytes.len());
        Ok(Self { at, len: bytes.len(), checksum: xxh3_64(bytes) })
    }

    /// Reads and verifies the bytes.
    pub fn read(&self, file: &dyn SpillFile) -> Result<Vec<u8>> {
        let mut bytes = vec![0; self.len];
        file.read(&mut bytes, self.at)?;
        if xxh3_64(&bytes) == self.checksum { Ok(bytes) } else { Err(self.damaged()) }
    }

    fn damaged(&self) -> Error {
        let message = format!("a temporary file is damaged at offset {}", self.at);
        Error::new(sqlstate::DATA_CORRUPTED, message).with_hint("Check the node's disk.")
    }
}

/// Rows in a file. As an operator it returns them in the order in which they were written.
pub(crate) struct Run {
    file: Arc<dyn SpillFile>,
    types: Vec<TypeId>,
    blocks: VecDeque<Block>,
    rows: u64,
}

impl Run {
    /// The number of rows that were written.
    pub fn rows(&self) -> u64 {
        self.rows
    }

    /// Reads the next block.
    fn next_block(&mut self) -> Result<Option<Batch>> {
        let Some(block) = self.blocks.pop_front() else { return Ok(None) };
        let batch = columns::decode(&self.types, &block.read(&*self.file)?);
        batch.map(Some).ok_or_else(|| block.damaged())
    }
}

impl Operator for Run {
    fn step(&mut self, cx: &mut StepContext<'_>) -> Result<Progress> {
        if cx.rows == 0 {
            return Ok(Progress::Yield);
        }
        let batch = self.next_block()?.inspect(|batch| _ = cx.take(batch.rows()));
        Ok(batch.map_or(Progress::Done, Progress::Batch))
    }
}

/// Writes a run.
struct RunWriter {
    run: Run,
    buffer: RowStore,
}

impl RunWriter {
    fn new(file: Arc<dyn SpillFile>, types: &[TypeId]) -> Self {
        let run = Run { file, types: types.to_vec(), blocks: VecDeque::new(), rows: 0 };
        Self { run, buffer: RowStore::new(types) }
    }

    fn push(&mut self, batch: &Batch, memory: &mut Memory) -> Result<()> {
        if self.buffer.len() + batch.rows() > BATCH_ROWS {
            self.flush(memory)?;
        }
        self.buffer.push(batch);
        if self.buffer.size_bytes() >= BLOCK_BYTES { self.flush(memory) } else { Ok(()) }
    }

    fn flush(&mut self, memory: &mut Memory) -> Result<()> {
        if self.buffer.len() == 0 {
            return Ok(());
        }
        let rows = std::mem::replace(&mut self.buffer, RowStore::new(&self.run.types));
        let mut bytes = Vec::with_capacity(rows.size_bytes() + rows.size_bytes() / 4);
        columns::encode(rows.columns(), rows.len(), &mut bytes);
        self.run.blocks.push_back(Block::write(&*self.run.file, &bytes, memory)?);
        self.run.rows += rows.len() as u64;
        Ok(())
    }

    fn finish(mut self, memory: &mut Memory) -> Result<Run> {
        self.flush(memory)?;
        Ok(self.run)
    }
}

fn types_of(columns: &[Column]) -> Vec<TypeId> {
    columns.iter().map(Column::ty).collect()
}
