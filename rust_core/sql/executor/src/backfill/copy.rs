//! Routes the rows of a snapshot to the shards of their new table, and their entries to the shards of
//! its global indexes. Each shard builds the other indexes from its own rows.

use std::collections::VecDeque;

use phantom_base::{Error, Result};
use phantom_memory::QueryMemory;
use phantom_types::EvalContext;

use super::{DrainStep, Fill, RowMapping, RunWriter, SortedEntries, SortedRun, position_of_set};
use crate::entries::Indexes;
use crate::memory::{Memory, Reservation};

/// The buffers of all shards together hold this many full runs.
const BUFFERED_RUNS: usize = 16;

/// The result of `RowCopy::next_run`.
pub enum CopyStep {
    /// A run to write.
    Run(SortedRun),
    /// The row with this key repeats a value in a global index. `RowCopy::duplicate` makes the error.
    Duplicate(Vec<u8>),
    /// No run is ready. After `finish`, none is left.
    Nothing,
}

/// Turns rows into runs.
pub struct RowCopy {
    mapping: RowMapping,
    eval: EvalContext,
    memory: Memory,
    reservation: Reservation,
    /// The size limits of a run of entries, and of a run of rows.
    limits_bytes: (usize, usize),
    /// The open run of each shard.
    shards: Vec<RunWriter>,
    ready: VecDeque<SortedRun>,
    global: SortedEntries,
    is_finished: bool,
    /// The position of the index that has a duplicate.
    violated_index: usize,
}

impl RowCopy {
    /// A copy whose runs expand to at most `run_bytes`.
    pub fn new(fill: Fill, eval: EvalContext, memory: &QueryMemory, run_bytes: usize) -> Self {
        let (target, memory) = (&fill.target, Memory::new(memory));
        let indexes = Indexes::of(target, &fill.formulas, |index| {
            fill.indexes.contains(&index.oid) && index.is_global(target)
        });
        let shards: Vec<_> = target.sets().map(|_| RunWriter::default()).collect();
        let buffered_bytes = (BUFFERED_RUNS * run_bytes).min(memory.spare_bytes() / 4);
        eval.meter.begin(memory.free());
        Self {
            limits_bytes: (run_bytes, run_bytes.min(buffered_bytes / target.read_sets().count())),
            mapping: RowMapping::new(fill, &indexes),
            eval,
            memory,
            reservation: Reservation::new("Rows to move"),
            shards,
            ready: VecDeque::new(),
            global: SortedEntries::new(indexes),
            is_finished: false,
            violated_index: 0,
        }
    }

    /// Adds a row with its key. Keys must ascend.
    pub fn add(&mut self, key: &[u8], row: &[u8]) -> Result<()> {
        let values = self.mapping.values(row)?;
        let key = self.mapping.key(key, &values);
        self.global.add((&values, &key), &self.eval, &mut self.memory)?;
        if !self.mapping.fill.moves_rows() {
            return Ok(());
        }
        let target = &self.mapping.fill.target;
        let set = target.set_of(&key);
        let run = &mut self.shards[position_of_set(target, set) as usize];
        while !run.try_push(&key, row, self.limits_bytes.1) {
            self.ready.push_back(run.take(target, set));
        }
        Ok(())
    }

    /// Ends the input.
    pub fn finish(&mut self) -> Result<()> {
        if std::mem::replace(&mut self.is_finished, true) {
            return Ok(());
        }
        let target = &self.mapping.fill.target;
        let open = self.shards.iter_mut().zip(target.sets()).filter(|(run, _)| !run.is_empty());
        self.ready.extend(open.map(|(run, set)| run.take(target, set)));
        self.global.finish(&mut self.memory)
    }

    /// Takes a complete run.
    pub fn next_run(&mut self) -> Result<CopyStep> {
        let open = self.shards.iter().map(|run| run.pairs.size_bytes());
        let bytes = open.chain(self.ready.iter().map(|run| run.pairs.len())).sum();
        self.memory.resize(&mut self.reservation, bytes)?;
        Ok(match self.ready.pop_front() {
            Some(run) => CopyStep::Run(run),
            None if !self.is_finished => CopyStep::Nothing,
            None => match self.global.next_run(self.limits_bytes.0)? {
                DrainStep::Run(run) => CopyStep::Run(run),
                DrainStep::Duplicate(index, key) => {
                    self.violated_index = index;
                    CopyStep::Duplicate(key)
                }
                DrainStep::Done => CopyStep::Nothing,
            },
        })
    }

    /// The error for the row that `Copied::Duplicate` has named.
    pub fn duplicate(&self, row: &[u8]) -> Error {
        let table = &self.mapping.fill.target;
        match self.mapping.values(row) {
            Ok(values) => self.global.duplicate(table, self.violated_index, &values, &self.eval),
            Err(error) => error,
        }
    }
}
