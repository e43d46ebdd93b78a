//! Splits rows into runs by the hashes of their keys, so that each run can be processed alone.
//!
//! A partition that still does not fit is split again, at the next *level*, by other hash bits.

use phantom_base::Result;
use phantom_ir::key_table::{hash_rows, mix};
use phantom_types::{Batch, Column};

use super::{BLOCK_BYTES, Run, RunWriter, types_of};
use crate::memory::{Memory, Reservation};

const COUNT: usize = 32;

/// Partitions that are being written.
pub(crate) struct Partitions {
    level: u32,
    /// Empty until the first row.
    writers: Vec<RunWriter>,
    buffers: Reservation,
}

/// The rows of one partition.
pub(crate) struct Partition {
    /// `None` if there are none.
    pub run: Option<Run>,
    /// The level at which they would be split again.
    pub level: u32,
}

impl Partitions {
    /// Partitions of one level put equal keys at the same position.
    pub fn new(level: u32) -> Self {
        Self { level, writers: Vec::new(), buffers: Reservation::new("Spilling") }
    }

    /// Adds the listed rows of `columns`, whose keys are in `keys`.
    pub fn push(
        &mut self,
        (columns, keys): (&[Column], &[Column]),
        rows: impl IntoIterator<Item = u32>,
        memory: &mut Memory,
    ) -> Result<()> {
        let mut rows = rows.into_iter().peekable();
        if rows.peek().is_none() {
            return Ok(());
        }
        if self.writers.is_empty() {
            memory.resize(&mut self.buffers, COUNT * BLOCK_BYTES)?;
            let (file, types) = (memory.spill_file()?, types_of(columns));
            self.writers = (0..COUNT).map(|_| RunWriter::new(file.clone(), &types)).collect();
        }
        let hashes = hash_rows(keys, keys.first().map_or(0, Column::len));
        let mut lists = vec![Vec::new(); COUNT];
        for row in rows {
            let hash = mix(hashes.get(row as usize).copied().unwrap_or(0), self.level.into());
            lists.get_mut(hash as usize % COUNT).expect("the partition exists").push(row);
        }
        for (writer, rows) in
            self.writers.iter_mut().zip(lists).filter(|(_, list)| !list.is_empty())
        {
            let columns = columns.iter().map(|column| column.gather(&rows)).collect();
            writer.push(&Batch::new(columns, rows.len()), memory)?;
        }
        Ok(())
    }

    /// Ends the writing, and returns all partitions in the order of their positions.
    pub fn finish(mut self, memory: &mut Memory) -> Result<Vec<Partition>> {
        let mut writers = self.writers.into_iter();
        let mut all = Vec::with_capacity(COUNT);
        for _ in 0..COUNT {
            let run = writers.next().map(|writer| writer.finish(memory)).transpose()?;
            all.push(Partition { run: run.filter(|run| run.rows() > 0), level: self.level + 1 });
        }
        memory.resize(&mut self.buffers, 0)?;
        Ok(all)
    }

    /// Like `finish`, but returns only the runs with rows, each with its level.
    pub fn into_runs(
        self,
        memory: &mut Memory,
    ) -> Result<impl Iterator<Item = (Run, u32)> + use<>> {
        Ok(self
            .finish(memory)?
            .into_iter()
            .filter_map(|partition| Some((partition.run?, partition.level))))
    }
}
