//! One step of a bulk load: writes the round that the previous step has parsed, and parses the next.
//!
//! A *round* is a run of chunks whose rows go to the leaders together, sorted by key. A load is
//! optimistic and reports no error of a row. If a chunk does not parse, or a leader refuses a part,
//! nothing of that round remains, and the session finds the cause with ordinary INSERTs.
//!
//! A step writes only one round, because a leader must know the transaction's earlier intents to find
//! a key that two rounds have in common. The session records them between the steps.
//!
//! ```text
//! parsing  spreads chunks over the workers     encode   one chunk becomes sorted rows
//! writing  takes parts to their leaders        merge    all chunks become parts
//! ```

mod encode;
mod merge;
mod parsing;
mod writing;

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, mark, sqlstate};
use phantom_executor::Chunk;
use phantom_gateway::{FlowEvent, Loaded, Round, SpanResult};
use phantom_leader::is_stale_schema;
use phantom_leader::work::ShardReply;
use phantom_memory::Share;
use phantom_types::SequenceValues;

use self::parsing::Parsing;
pub(super) use self::parsing::TaskOutput;
pub use self::parsing::split_off;
use self::writing::Writing;
use super::{Event, Flows, Query};

/// A round aims at this much for each group, within the two bounds that follow.
const GROUP_BYTES: usize = 5 << 18;
const ROUND_BYTES_MIN: usize = 11 << 19;
const ROUND_BYTES_MAX: usize = 40 << 20;
/// A load holds up to this many times the size of a round: input, encoded rows, parts and entries.
const COPIES: usize = 8;

/// The stage at which a step is waiting.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Sequence values for its chunks.
    Values,
    /// Workers and leaders.
    Running,
    /// The return of the values of rounds that have failed.
    Returning,
}

/// The state of a step.
pub struct Load {
    /// An INSERT of one row, whose first parameters are the values of a chunk's row.
    query: Query,
    stage: Stage,
    earlier: Option<Round>,
    chunks: Vec<Arc<dyn Chunk>>,
    /// Memory for the chunks.
    input: Share,
    /// The sequence values of the chunks.
    values: Vec<SequenceValues>,
    /// The sequence values of the earlier round, until it is written.
    earlier_values: Vec<SequenceValues>,
    parsing: Option<Parsing>,
    parsed: Option<Round>,
    writing: Option<Writing>,
    written: Option<SpanResult>,
}

impl Load {
    /// Creates a step that writes `earlier` and parses `chunks`.
    pub fn new(query: Query, earlier: Option<Round>, chunks: Vec<Arc<dyn Chunk>>) -> Self {
        Self {
            query,
            stage: Stage::Values,
            earlier,
            chunks,
            input: Share::default(),
            values: Vec::new(),
            earlier_values: Vec::new(),
            parsing: None,
            parsed: None,
            writing: None,
            written: Some(SpanResult { count: 0, accepted_writes: Vec::new() }),
        }
    }

    pub(super) fn caller(&self) -> &super::Caller {
        &self.query.caller
    }

    pub(super) fn step(&mut self, event: Event, flows: &mut Flows<'_, '_>) -> Result<()> {
        match (event, self.stage) {
            (Event::Start, _)
                if self.chunks.is_empty() || self.query.planned.sequences.is_empty() =>
            {
                self.begin(Some(Vec::new()), flows);
            }
            (Event::Start, _) => self.request_values(flows),
            (Event::Answer(_, FlowEvent::Shard(ShardReply::Values(values))), Stage::Values) => {
                self.values.extend(values);
                self.on_values(flows);
            }
            (Event::Answer(..), Stage::Returning) if flows.is_waiting() => {}
            (Event::Answer(..), Stage::Returning) => self.end(flows),
            (Event::Answer(_, FlowEvent::Failed(error)), _) if !is_recoverable(&error) => {
                return Err(error);
            }
            (Event::Answer(..), Stage::Values) => self.on_values(flows),
            (Event::Answer(group, answer), Stage::Running) => {
                let kept =
                    if let FlowEvent::Uncommitted(kept) = answer { Some(*kept) } else { None };
                self.writing.as_mut().expect("only parts are in flight").answered(group, kept);
            }
            (Event::Loaded(worked), _) => self.worked(worked, flows),
            _ => {}
        }
        if self.stage == Stage::Running {
            self.advance(flows);
        }
        Ok(())
    }

    fn request_values(&self, flows: &mut Flows<'_, '_>) {
        let rows: u64 = self.chunks.iter().map(|chunk| chunk.rows() as u64).sum();
        let calls = self.query.planned.sequences.iter();
        flows.request_values(calls.map(|(oid, calls)| (*oid, rows * u64::from(*calls))).collect());
    }

    /// Begins once all leaders have answered the requests for values.
    fn on_values(&mut self, flows: &Flows<'_, '_>) {
        if !flows.is_waiting() {
            let values_of = |(oid, _): &(u32, u32)| {
                self.values.iter().find(|values| values.sequence == *oid).cloned()
            };
            self.begin(self.query.planned.sequences.iter().map(values_of).collect(), flows);
        }
    }

    /// Starts to write, and to parse unless the chunks have got no sequence values.
    fn begin(&mut self, values: Option<Vec<SequenceValues>>, flows: &Flows<'_, '_>) {
        self.stage = Stage::Running;
        if let Some(mut round) = self.earlier.take() {
            self.earlier_values = std::mem::take(&mut round.values);
            self.writing = Some(Writing::new(round, &self.query, flows));
        }
        let chunks = std::mem::take(&mut self.chunks);
        let Some(values) = values.filter(|_| !chunks.is_empty()) else { return };
        let memory = flows.context.node.memory.for_fragments();
        self.input = memory.share();
        self.input.count(chunks.iter().map(|chunk| chunk.size_bytes()).sum());
        self.values.clone_from(&values);
        self.parsing = Some(Parsing::new(&self.query, chunks, values, memory));
    }

    fn worked(&mut self, worked: Result<TaskOutput>, flows: &Flows<'_, '_>) {
        let Some(parsing) = &mut self.parsing else { return };
        match worked {
            Ok(TaskOutput::Encoded(position, chunk)) => {
                // An entry may be twice as large as a write buffer.
                let part_bytes = flows.context.node.intents_from_bytes / 2 * 3;
                parsing.add((position, chunk), part_bytes.max(1), flows);
            }
            Ok(TaskOutput::Merged(round)) => (self.parsing, self.parsed) = (None, Some(round)),
            Err(_) => {
                mark!("a_chunk_of_a_load_has_failed");
                self.parsing = None;
            }
        }
    }

    /// Keeps the workers and the leaders busy, and ends the step once both are done.
    fn advance(&mut self, flows: &mut Flows<'_, '_>) {
        if let Some(writing) = self.writing.take_if(|writing| !writing.send(&self.query, flows)) {
            self.written = writing.finish(flows);
            if self.written.is_some() {
                self.earlier_values.clear();
            } else {
                mark!("a_round_of_a_load_is_refused");
                (self.parsing, self.parsed) = (None, None);
            }
        }
        if let Some(parsing) = &mut self.parsing {
            return parsing.submit(&self.query, flows);
        }
        if self.writing.is_some() {
            return;
        }
        // Rows that have failed will request their sequence values again. The leader takes back the later
        // ones first.
        let unused = [&self.values[..], &self.earlier_values].concat();
        if self.parsed.is_some() || unused.is_empty() {
            return self.end(flows);
        }
        flows.give_back(unused);
        self.stage = Stage::Returning;
    }

    fn end(&mut self, flows: &mut Flows<'_, '_>) {
        let parsed = self.parsed.take().map(|mut round| {
            let (input_bytes, account) = (self.input.held(), &flows.context.node.memory.account);
            self.input.release();
            round.values = std::mem::take(&mut self.values);
            let spare =
                account.as_ref().map_or(usize::MAX, |account| account.spare(round.memory.held()));
            let next_bytes = next_input_bytes(&round, input_bytes, spare);
            // The session reads the next chunks while it keeps this round's.
            round.memory.count(round.memory.held() + input_bytes + next_bytes);
            (Box::new(round), next_bytes)
        });
        flows.end(FlowEvent::Loaded(Box::new(Loaded { written: self.written.take(), parsed })));
    }
}

/// The input for a round of the desired size, if its rows are like those that `input_bytes` have yielded.
fn next_input_bytes(round: &Round, input_bytes: usize, spare_bytes: usize) -> usize {
    let desired = (round.parts.len() * GROUP_BYTES).clamp(ROUND_BYTES_MIN, ROUND_BYTES_MAX);
    let desired = desired.min(spare_bytes / COPIES);
    desired.min(desired.saturating_mul(input_bytes) / round.entry_bytes.max(1))
}

/// Whether a leader's error may not recur with a new plan or with fewer rows at once.
fn is_recoverable(error: &Error) -> bool {
    is_stale_schema(error) || error.sqlstate == sqlstate::OUT_OF_MEMORY
}
