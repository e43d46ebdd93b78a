//! The rows that one step of a bulk load (`span::load`) leaves to its session for the next.

use std::collections::VecDeque;

use phantom_base::{GroupId, Map};
use phantom_leader::work::{RowLock, SortedRows};
use phantom_memory::Share;
use phantom_types::{SequenceValues, SideEffects};

use super::SpanResult;

/// The share of a round that one request takes to a leader.
#[derive(Debug, Default)]
pub struct RoundPart {
    /// The rows, in the order of their keys.
    pub rows: SortedRows,
    /// The locks on the parents of foreign keys.
    pub parents: Vec<RowLock>,
}

/// The writes of consecutive chunks. No key occurs twice.
#[derive(Debug, Default)]
pub struct Round {
    /// The parts of each group, in key order.
    pub parts: Map<GroupId, VecDeque<RoundPart>>,
    /// The number of inserted rows.
    pub count: u64,
    /// The size of the rows in log entries.
    pub entry_bytes: usize,
    /// Their size in a transaction's write buffer.
    pub buffered_bytes: usize,
    /// The sequence values in the rows.
    pub values: Vec<SequenceValues>,
    /// The last of those values, for `currval`.
    pub last_values: SideEffects,
    /// Memory for the parts, and for the chunks that the session holds until the round is written.
    pub memory: Share,
}

/// The result of a step of a bulk load.
#[derive(Debug)]
pub struct Loaded {
    /// The writes of the earlier round; `None` if a leader has refused it.
    pub written: Option<SpanResult>,
    /// The round of the step's chunks, with the size of input that the next one should have. `None` if
    /// there were no chunks, or if anything has failed.
    pub parsed: Option<(Box<Round>, usize)>,
}
