//! What a leader says of work: rows, its end, what its transaction keeps.

use phantom_base::{Error, NodeId, Timestamp};
use phantom_mvcc::Own;
use phantom_types::{Batch, SequenceNews};

use super::{Grant, ShardReply};

/// Rows of system relations with their versions, for each span.
pub type SystemRows = Vec<Vec<(Vec<u8>, u64)>>;

/// What a leader says of a flow.
#[derive(Clone, Debug)]
pub enum Reply {
    /// Some rows.
    Rows(Rows),
    /// What it did to sequences, told before it is done.
    Sequences(SequenceNews),
    /// Done.
    Finished {
        /// Rows returned or written.
        count: u64,
        /// When it committed; 0 for a read.
        commit: Timestamp,
    },
    /// Done, and its transaction goes on.
    Kept(Box<Kept>),
    /// Failed.
    Failed(Error),
    /// Nothing was done; this node, if any, is believed to lead.
    NotLeader(NodeId),
    /// The plan's hash is not known here, or what its transaction has written: all is to be sent.
    NeedPlan,
    /// Rows of system relations, for each span.
    SystemRows(SystemRows),
    /// The receipt for a transaction that this leader has registered; the request goes on.
    Registered(Grant),
    /// The end of a `ShardWork`.
    Shard(ShardReply),
}

/// What a statement leaves to its transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Kept {
    /// Rows returned or written.
    pub count: u64,
    /// What it read at; later statements read there too, where all see one snapshot.
    pub read_ts: Timestamp,
    /// What it has written, by whole key.
    pub writes: Vec<(Vec<u8>, Own)>,
    /// Where it has locked rows that it did not write, or written too much to keep, if it has.
    pub grant: Option<Grant>,
    /// The timestamps of what was too much, in order.
    pub intents: Vec<Timestamp>,
}

/// Rows of a result.
#[derive(Clone, Debug)]
pub enum Rows {
    /// For this node's own gateway.
    Local(Batch),
    /// As they travel.
    Remote {
        /// How many.
        count: u64,
        /// Them, as `columns` draws them.
        bytes: Vec<u8>,
    },
}

impl Rows {
    /// Bytes that they take.
    pub fn size_bytes(&self) -> usize {
        match self {
            Self::Local(batch) => batch.size_bytes(),
            Self::Remote { bytes, .. } => bytes.len(),
        }
    }
}
