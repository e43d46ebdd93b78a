//! Decides which rows of a COPY FROM go to a bulk load, and in which rounds.
//!
//! The input is cut at row ends into chunks. Each request has the driver parse a round of chunks on its
//! workers, and write the round before. Meanwhile the next round is read from the client.
//!
//! A load reports only that a round has failed. The round is then bisected, in order, down to the first
//! chunk that fails alone. That chunk goes back to the reader and is inserted in batches, which either
//! raise the error with its line or succeed. Errors are thus the same as without a load.

use std::collections::VecDeque;

use phantom_base::sync::Arc;
use phantom_executor::Chunk;
use phantom_protocol::pg::copy::reader::{Reader, Skipped};
use phantom_statement::Prepared;
use phantom_statement::copy::CopyEndpoint;

use super::chunk::{Input, RawRows};
use crate::pg::message::LoadEnd;

/// The size of a chunk.
const CHUNK_BYTES: usize = 256 << 10;
/// A smaller COPY is inserted in batches.
const LOAD_BYTES_MIN: usize = 64 << 10;
/// The size of the first round. The driver chooses that of the others.
const FIRST_ROUND_BYTES: usize = 2 << 20;
/// The limit on how often the rows that are inserted after a failure double.
const DOUBLINGS_MAX: u32 = 24;

/// The next action of a load.
pub enum Next {
    /// Wait for more data.
    Read,
    /// Prepare the INSERT of one row.
    Prepare,
    /// Ask the driver to parse these chunks, and perhaps to write the round that it has.
    Step { insert: Arc<Prepared>, chunks: Vec<Arc<dyn Chunk>>, writes: bool },
    /// The reader has all rows that are not written, and they are to be inserted in batches.
    Insert,
}

/// The state of the bulk load of one COPY.
pub struct Load {
    input: Input,
    /// The line after which the load resumes; `None` while it is active, and `u64::MAX` once it has ended.
    paused_until: Option<u64>,
    /// The pauses since the last round that succeeded at once.
    pauses: u32,
    pub insert: Option<Arc<Prepared>>,
    /// The chunks that are not written yet: first the `parsed` ones, then the `sent` ones.
    chunks: VecDeque<Arc<RawRows>>,
    parsed: usize,
    sent: usize,
    /// The chunk that is being filled.
    open: Option<RawRows>,
    /// The size of the other chunks, including the open one.
    unsent_bytes: usize,
    round_bytes: usize,
    /// The size of the largest of `chunks`.
    largest_chunk_bytes: usize,
    /// The number of chunks at the front among which one has failed.
    suspects: usize,
    /// Whether no row follows, but the end of the data or an error.
    is_at_end: bool,
}

impl Load {
    pub fn new(input: Input) -> Self {
        // A WHERE makes the INSERT a query, and rows without columns cannot be inserted one by one.
        let is_plain = matches!(input.copy.endpoint, CopyEndpoint::Table { filter: None, .. })
            && !input.columns().is_empty();
        Self {
            input,
            paused_until: (!is_plain).then_some(u64::MAX),
            pauses: 0,
            insert: None,
            chunks: VecDeque::new(),
            parsed: 0,
            sent: 0,
            open: None,
            unsent_bytes: 0,
            round_bytes: FIRST_ROUND_BYTES,
            largest_chunk_bytes: 0,
            suspects: 0,
            is_at_end: false,
        }
    }

    /// Whether the load takes the reader's rows.
    pub fn is_active(&self) -> bool {
        self.paused_until.is_none()
    }

    /// Whether all further rows are inserted in batches.
    pub fn has_ended(&self) -> bool {
        self.paused_until == Some(u64::MAX)
    }

    /// Whether the load is paused, and the rows after this line are for it.
    pub fn resumes_after(&self, line: u64) -> bool {
        self.paused_until.is_some_and(|until| line >= until)
    }

    pub fn largest_chunk_bytes(&self) -> usize {
        self.largest_chunk_bytes
    }

    pub fn resume(&mut self) {
        self.paused_until = None;
    }

    /// Cuts the reader's rows into chunks, up to a round. Returns whether it needs more data for that.
    pub fn fill(&mut self, reader: &mut Reader, is_all: bool) -> bool {
        while !self.is_at_end && self.unsent_bytes < self.round_bytes {
            match reader.skip(is_all) {
                Skipped::Row { start, bytes, last_line } => {
                    let new = || RawRows::new(self.input.clone(), start);
                    let open = self.open.get_or_insert_with(new);
                    self.unsent_bytes += open.push(bytes, last_line);
                    if open.size_bytes() >= CHUNK_BYTES {
                        self.close();
                    }
                }
                Skipped::Incomplete => return true,
                Skipped::NoRow => self.is_at_end = true,
            }
        }
        false
    }

    fn close(&mut self) {
        let bytes = self.open.as_ref().map_or(0, Chunk::size_bytes);
        self.largest_chunk_bytes = self.largest_chunk_bytes.max(bytes);
        self.chunks.extend(self.open.take().map(Arc::new));
    }

    /// Decides the next action of an active load that has no request in flight.
    pub fn next(&mut self, reader: &mut Reader, is_all: bool) -> Next {
        if self.fill(reader, is_all) && self.suspects == 0 {
            return Next::Read;
        }
        self.close();
        let is_small = self.insert.is_none() && self.unsent_bytes < LOAD_BYTES_MIN;
        if self.chunks.is_empty() || is_small && self.is_at_end {
            self.pause(reader, u64::MAX);
            return Next::Insert;
        }
        let Some(insert) = self.insert.clone() else { return Next::Prepare };
        let unsent = self.chunks.iter().skip(self.parsed);
        self.sent = match (self.suspects, self.parsed) {
            (0, _) => {
                let mut bytes = 0;
                let fits = |chunk: &&Arc<RawRows>| {
                    let before = bytes;
                    bytes += chunk.size_bytes();
                    before < self.round_bytes
                };
                unsent.clone().take_while(fits).count()
            }
            (suspects, 0) => (suspects / 2).max(1),
            _ => 0,
        };
        let chunks =
            unsent.take(self.sent).map(|chunk| Arc::clone(chunk) as Arc<dyn Chunk>).collect();
        self.count_unsent();
        Next::Step { insert, chunks, writes: self.parsed > 0 }
    }

    /// Takes the end of a step. Returns the last line that it has written, if any.
    pub fn stepped(&mut self, end: LoadEnd, reader: &mut Reader) -> Option<u64> {
        let (parsed, sent) = (std::mem::take(&mut self.parsed), std::mem::take(&mut self.sent));
        let mut written = None;
        if matches!(end, LoadEnd::Parsed(_) | LoadEnd::Unparsed) {
            written = self.chunks.drain(..parsed).next_back().map(|chunk| chunk.last_line);
            self.pauses = if parsed > 0 && self.suspects == 0 { 0 } else { self.pauses };
            self.suspects = self.suspects.saturating_sub(parsed);
        }
        match end {
            LoadEnd::Parsed(next_bytes) => {
                (self.parsed, self.round_bytes) = (sent, next_bytes.max(CHUNK_BYTES));
            }
            LoadEnd::Unparsed => self.suspect(sent, reader),
            LoadEnd::Refused => self.suspect(parsed, reader),
            LoadEnd::Postponed => self.pause(reader, 1),
            LoadEnd::Unsupported => self.pause(reader, u64::MAX),
        }
        self.count_unsent();
        written
    }

    /// Notes that one of the first `count` chunks has failed, if there are any.
    fn suspect(&mut self, count: usize, reader: &mut Reader) {
        match (count, self.chunks.front()) {
            (0, _) => {}
            (1, Some(chunk)) => self.pause(reader, chunk.last_line - chunk.start.lines),
            _ => self.suspects = count,
        }
    }

    /// Returns all chunks to the reader, and leaves the next `lines` to INSERTs. Repeated pauses grow longer.
    fn pause(&mut self, reader: &mut Reader, lines: u64) {
        self.close();
        let chunks = std::mem::take(&mut self.chunks);
        if let Some(first) = chunks.front() {
            reader.unread(first.start, chunks.iter().map(|chunk| chunk.bytes.as_slice()));
        }
        let lines = lines.saturating_mul(1 << self.pauses.min(DOUBLINGS_MAX));
        let paused_until = Some(reader.lines().saturating_add(lines));
        *self = Self { paused_until, pauses: self.pauses + 1, ..Self::new(self.input.clone()) };
    }

    fn count_unsent(&mut self) {
        let unsent = self.chunks.iter().skip(self.parsed + self.sent).map(|chunk| &**chunk);
        self.unsent_bytes = unsent.chain(&self.open).map(Chunk::size_bytes).sum();
        self.largest_chunk_bytes =
            self.chunks.iter().map(|chunk| chunk.size_bytes()).max().unwrap_or(0);
    }
}
