//! The external part of a sort: sorted runs, and their stable merge.
//!
//! A merge holds one block of each run. If there are too many runs for that, neighbours are first
//! merged into longer runs.

use std::collections::VecDeque;

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_ir::bound::SortKey;
use phantom_memory::SpillFile;
use phantom_types::{BATCH_ROWS, Batch, Column, TypeId};

use super::{BLOCK_BYTES, Run, RunWriter};
use crate::memory::{Memory, Reservation};
use crate::operator::{Progress, StepContext};
use crate::row_store::compare_across;

/// The most runs that are merged at once.
const FAN_IN_MAX: usize = 256;

/// The sorted runs of an external sort, and the state of their merge.
pub(crate) struct SortedRuns {
    file: Arc<dyn SpillFile>,
    types: Vec<TypeId>,
    /// In the order of the input, which decides ties.
    runs: VecDeque<Run>,
    /// The runs that the current pass has produced; they precede `runs`.
    merged: Vec<Run>,
    writer: Option<RunWriter>,
    /// The runs that are being merged; the one with the next row is last.
    #[expect(clippy::vec_box, reason = "the heads are reordered for each row")]
    heads: Vec<Box<Head>>,
    /// The largest average size of rows that were written, in bytes.
    row_bytes: usize,
    reservation: Reservation,
}

/// A run and its next row.
struct Head {
    /// Its position among the runs of the merge.
    position: usize,
    run: Run,
    block: Batch,
    row: usize,
}

impl SortedRuns {
    /// No runs yet, of rows with these types.
    pub fn new(types: Vec<TypeId>, memory: &Memory) -> Result<Self> {
        Ok(Self {
            file: memory.spill_file()?,
            types,
            runs: VecDeque::new(),
            merged: Vec::new(),
            writer: None,
            heads: Vec::new(),
            row_bytes: 1,
            reservation: Reservation::new("Sort"),
        })
    }

    /// The number of rows of about this size that fill a block.
    pub fn block_rows(row_bytes: usize) -> usize {
        BLOCK_BYTES.div_ceil(row_bytes.max(1)).min(BATCH_ROWS)
    }

    /// Appends rows to the current run.
    pub fn push(&mut self, batch: &Batch, memory: &mut Memory) -> Result<()> {
        self.row_bytes = self.row_bytes.max(batch.size_bytes() / batch.rows().max(1));
        let new = || RunWriter::new(Arc::clone(&self.file), &self.types);
        self.writer.get_or_insert_with(new).push(batch, memory)
    }

    /// Ends the current run.
    pub fn end_run(&mut self, memory: &mut Memory) -> Result<()> {
        self.runs.extend(self.writer.take().map(|writer| writer.finish(memory)).transpose()?);
        Ok(())
    }

    /// The next rows of all runs, in order.
    pub fn step(&mut self, keys: &[SortKey], cx: &mut StepContext<'_>) -> Result<Progress> {
        loop {
            if self.heads.is_empty() && !self.begin_merge(keys, cx.memory)? {
                return Ok(Progress::Done);
            }
            let wanted = cx.take(Self::block_rows(self.row_bytes));
            if wanted == 0 {
                return Ok(Progress::Yield);
            }
            let batch = self.next_rows(keys, wanted)?;
            if self.runs.is_empty() && self.merged.is_empty() {
                return Ok(Progress::Batch(batch));
            }
            self.push(&batch, cx.memory)?;
            if let Some(writer) = self.writer.take_if(|_| self.heads.is_empty()) {
                self.merged.push(writer.finish(cx.memory)?);
            }
        }
    }

    /// Opens the next runs; false if there are none.
    fn begin_merge(&mut self, keys: &[SortKey], memory: &mut Memory) -> Result<bool> {
        memory.resize(&mut self.reservation, 0)?;
        if self.runs.is_empty() && !self.merged.is_empty() {
            self.runs = std::mem::take(&mut self.merged).into();
            // The file of the previous pass disappears with its runs.
            self.file = memory.spill_file()?;
        }
        let block_bytes = 2 * BLOCK_BYTES + self.row_bytes;
        let count = (memory.spare_bytes() / block_bytes).clamp(2, FAN_IN_MAX).min(self.runs.len());
        memory.resize(&mut self.reservation, count * block_bytes)?;
        for position in 0..count {
            let mut run = self.runs.pop_front().expect("a run remains");
            let block = run.next_block()?.expect("a run has rows");
            self.insert_head(Box::new(Head { position, run, block, row: 0 }), keys);
        }
        Ok(count > 0)
    }

    fn insert_head(&mut self, head: Box<Head>, keys: &[SortKey]) {
        let comes_later = |other: &Head| {
            let rows = [other, &head].map(|candidate| (candidate.block.columns(), candidate.row));
            compare_across(keys, rows[0], rows[1]).then(other.position.cmp(&head.position)).is_gt()
        };
        self.heads.insert(self.heads.partition_point(|other| comes_later(other)), head);
    }

    fn next_rows(&mut self, keys: &[SortKey], wanted: usize) -> Result<Batch> {
        let mut columns: Vec<Column> =
            self.types.iter().map(|ty| Column::with_capacity(*ty, wanted)).collect();
        let mut rows = 0;
        while rows < wanted
            && let Some(mut head) = self.heads.pop()
        {
            for (to, from) in columns.iter_mut().zip(head.block.columns()) {
                to.push_from(from, head.row);
            }
            (rows, head.row) = (rows + 1, head.row + 1);
            if head.row == head.block.rows() {
                let Some(block) = head.run.next_block()? else { continue };
                (head.block, head.row) = (block, 0);
            }
            self.insert_head(head, keys);
        }
        Ok(Batch::new(columns, rows))
    }
}
