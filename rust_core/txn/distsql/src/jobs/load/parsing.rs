//! Spreads the chunks of a round over the SQL workers, and has their writes merged.

use std::collections::VecDeque;

use phantom_base::panics::contain;
use phantom_base::sync::{Arc, AtomicBool, Ordering};
use phantom_base::{Map, Result};
use phantom_executor::{Chunk, FragmentInput};
use phantom_gateway::Round;
use phantom_leader::{cancelled, generate_row_ids};
use phantom_memory::{Meter, QueryMemory};
use phantom_types::{EvalContext, SequenceValues, VolatileState};

use super::encode::{Encoded, Encoder, LoadStorage};
use super::merge::Merger;
use crate::jobs::{Flows, Query, Wait};

/// The chunks that are with the workers at once, for each worker.
const CHUNKS_PER_WORKER: usize = 2;

/// A worker's result.
pub enum TaskOutput {
    /// The writes of the chunk at this position.
    Encoded(usize, Encoded),
    /// The writes of all chunks.
    Merged(Round),
}

/// The chunks of one round, on their way through the workers.
pub struct Parsing {
    waiting: VecDeque<Arc<dyn Chunk>>,
    submitted: usize,
    encoded: Map<usize, Encoded>,
    /// The sequence values of the waiting chunks, one range for each of the plan's sequences.
    values: Vec<SequenceValues>,
    storage: Arc<LoadStorage>,
    memory: QueryMemory,
    is_cancelled: Arc<AtomicBool>,
}

impl Drop for Parsing {
    fn drop(&mut self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }
}

impl Parsing {
    pub fn new(
        query: &Query,
        chunks: Vec<Arc<dyn Chunk>>,
        values: Vec<SequenceValues>,
        memory: QueryMemory,
    ) -> Self {
        Self {
            waiting: chunks.into(),
            submitted: 0,
            encoded: Map::new(),
            values,
            storage: Arc::new(LoadStorage::of(&query.planned)),
            memory,
            is_cancelled: Arc::default(),
        }
    }

    /// Gives waiting chunks to the workers, as far as they have room.
    pub fn submit(&mut self, query: &Query, flows: &mut Flows<'_, '_>) {
        let running_max = CHUNKS_PER_WORKER * flows.context.node.runtime.sql_workers();
        let running_max = running_max.min(self.memory.tasks_max());
        while self.submitted - self.encoded.len() < running_max
            && let Some(chunk) = self.waiting.front().cloned()
        {
            let cluster = &mut *flows.context.cluster;
            let Some(ids) = generate_row_ids(cluster.node(), || cluster.tick(), &query.planned)
            else {
                return flows.wait(Wait::Timestamps);
            };
            self.waiting.pop_front();
            let input = self.input(query, chunk.rows() as u64, ids, flows);
            let mut encoder = Encoder::new(input, chunk, Arc::clone(&self.storage));
            let position = self.submitted;
            self.submitted += 1;
            self.run(flows, move || {
                Ok(encoder.step()?.map(|encoded| TaskOutput::Encoded(position, encoded)))
            });
        }
    }

    /// The executor's input for the next chunk, which has this many rows.
    fn input(
        &mut self,
        query: &Query,
        rows: u64,
        row_ids: Vec<[u8; 12]>,
        flows: &mut Flows<'_, '_>,
    ) -> FragmentInput {
        let cluster_time = flows.context.cluster.clock_now();
        let clock_ms = flows.context.cluster.wall_ms(cluster_time);
        let node = &mut *flows.context.node;
        let clock = Some(Arc::clone(&node.clock));
        let volatile_state = VolatileState::seeded_from(&mut node.random)
            .with_cluster_time(clock_ms)
            .with_clock(clock.clone());
        let ranges = self.values.iter_mut().zip(&query.planned.sequences);
        let take =
            |(range, (_, calls)): (_, &(u32, u32))| split_off(range, rows * u64::from(*calls));
        volatile_state.add(ranges.map(take).collect());
        let meter = Meter::of_query(&self.memory, Arc::clone(&self.is_cancelled));
        FragmentInput {
            query: Arc::clone(&query.planned.query),
            tables: query.planned.tables.clone(),
            parameters: Arc::clone(&query.parameters),
            eval: EvalContext { meter, volatile_state, ..query.eval.clone() },
            hidden_keys: row_ids,
            memory: self.memory.clone(),
            defers: query.defers,
            clock,
            known: Vec::new(),
        }
    }

    /// Takes the writes of a chunk. After the last, has all of them merged into parts of `part_bytes`.
    pub fn add(
        &mut self,
        (position, chunk): (usize, Encoded),
        part_bytes: usize,
        flows: &Flows<'_, '_>,
    ) {
        self.encoded.insert(position, chunk);
        if self.waiting.is_empty() && self.encoded.len() == self.submitted {
            self.submitted = 0;
            let chunks = std::mem::take(&mut self.encoded).into_values().collect();
            let mut merger = Merger::new(chunks, part_bytes, self.memory.share());
            self.run(flows, move || Ok(merger.step()?.map(TaskOutput::Merged)));
        }
    }

    /// Repeats `step` on the workers until it has a result, and posts that to the job.
    fn run(
        &self,
        flows: &Flows<'_, '_>,
        mut step: impl FnMut() -> Result<Option<TaskOutput>> + Send + 'static,
    ) {
        let (results, job) = (flows.queues.loaded.clone(), flows.id);
        let is_cancelled = Arc::clone(&self.is_cancelled);
        flows.context.node.runtime.submit_turns(Box::new(move || {
            let is_cancelled = is_cancelled.load(Ordering::Relaxed);
            let stepped =
                if is_cancelled { Err(cancelled()) } else { contain("executor", &mut step) };
            let Some(result) = stepped.transpose() else { return true };
            results.post((job, result));
            false
        }));
    }
}

/// Takes the first values of a range: as many as it has, up to `count`.
pub fn split_off(range: &mut SequenceValues, count: u64) -> SequenceValues {
    let first = SequenceValues { left: range.left.min(count), ..range.clone() };
    range.next = range.next.wrapping_add(range.increment.wrapping_mul(first.left.cast_signed()));
    range.left -= first.left;
    range.is_called |= first.left > 0;
    first
}
