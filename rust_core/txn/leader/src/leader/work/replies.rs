//! The leader's replies: result rows, final outcomes, and the state that an open transaction keeps.

use phantom_base::{Error, NodeId, Timestamp};
use phantom_mvcc::BufferedRow;
use phantom_types::{Batch, SideEffects};

use super::{Grant, ShardReply};

/// Rows of system relations with their versions, for each span.
pub type SystemRows = Vec<Vec<(Vec<u8>, u64)>>;

/// The rows that one run of a bulk statement has handled so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq, minicbor::Encode, minicbor::Decode)]
pub struct RowCounts {
    /// The group in which it runs; 0 at the gateway.
    #[n(0)]
    pub group: u64,
    /// The rows that it has scanned.
    #[n(1)]
    pub scanned: u64,
    /// The rows, or the entries of new indexes, that it has handed over for writing.
    #[n(2)]
    pub written: u64,
}

/// A leader's reply to a flow.
#[derive(Clone, Debug)]
pub enum Reply {
    /// A part of the result rows.
    Rows(Rows),
    /// The statement's effects on sequences, sent before the final reply.
    Sequences(SideEffects),
    /// The rows that a run of the statement has scanned, sent before the final reply.
    RowsRead(u64),
    /// The progress of a bulk statement.
    Progress(RowCounts),
    /// Whether the statement now waits for admission.
    Queued(bool),
    /// The request succeeded.
    Finished {
        /// Rows returned or written.
        count: u64,
        /// The commit timestamp. For a follower read, the read timestamp; 0 for other reads.
        commit: Timestamp,
    },
    /// The request succeeded, and its transaction stays open.
    Uncommitted(Box<UncommittedResult>),
    /// The request failed.
    Failed(Error),
    /// This node does not lead, and the request had no effect. Names the last known leader, if any.
    NotLeader(NodeId),
    /// The leader lacks the plan or the transaction's writes, so the gateway must send the request
    /// in full.
    NeedPlan,
    /// Rows of system relations, for each span.
    SystemRows(SystemRows),
    /// The receipt for a transaction that this leader has registered; the request goes on.
    Registered(Grant),
    /// The end of a `ShardWork`.
    Shard(ShardReply),
}

/// The result of a statement whose transaction stays open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UncommittedResult {
    /// Rows returned or written.
    pub count: u64,
    /// The read timestamp. If the transaction uses one snapshot, later statements read there too.
    pub read_ts: Timestamp,
    /// The writes for the gateway to buffer, by storage key.
    pub writes: Vec<(Vec<u8>, BufferedRow)>,
    /// The grant, if the statement locked rows without writing them, or wrote intents.
    pub grant: Option<Grant>,
    /// The timestamps of the statement's intents, ascending.
    pub intents: Vec<Timestamp>,
}

/// Rows of a result.
#[derive(Clone, Debug)]
pub enum Rows {
    /// For this node's own gateway.
    Local(Batch),
    /// Encoded for a peer.
    Remote {
        /// The number of rows.
        count: u64,
        /// The rows, as encoded by `columns`.
        bytes: Vec<u8>,
    },
}

impl Rows {
    /// The size of the rows, in bytes.
    pub fn size_bytes(&self) -> usize {
        match self {
            Self::Local(batch) => batch.size_bytes(),
            Self::Remote { bytes, .. } => bytes.len(),
        }
    }
}
