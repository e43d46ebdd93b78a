//! What a leader is given and what it answers: values, whoever sent them and however.
//!
//! A query of this node comes as it was bound, by reference; one of a peer comes in the form in which
//! it travelled. Rows go back likewise: as a batch here, encoded to a peer.
//!
//! ```text
//! replies  what is answered     shards  requests of statements and commits that span groups
//! ```

mod replies;
mod shards;

use phantom_base::sync::Arc;
use phantom_base::{GroupId, Nanos, NodeId, Term, Timestamp};
use phantom_mvcc::{Mode, Overlay};
use phantom_sql::execute::StepBudget;
use phantom_sql::statement::Planned;
use phantom_types::{Datum, EvalContext};

pub use self::replies::{Kept, Reply, Rows, SystemRows};
pub use self::shards::{
    Apply, Fence, KeyRange, LockWait, PartState, Prepare, Resolution, RowLock, ShardReply,
    ShardWork, Then, Verdict,
};
use crate::replication::entry::{BoundTable, TxnId};

/// A request has a copy of the values that a peer has sent, and so has what runs it.
const COPIES: usize = 2;

/// What no leader leads in.
pub const ANY_TERM: Term = Term(0);

/// A gateway's name for work that it has given to a leader. What is given again has another one.
pub type FlowId = u64;

/// Who asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Origin {
    /// The gateway; this node itself for its own sessions; none once its link is gone.
    pub gateway: NodeId,
    /// The gateway's name for it.
    pub flow: FlowId,
}

/// Work of one statement for the leader of one group.
#[derive(Clone, Debug)]
pub struct Fragment {
    /// Its name at the gateway.
    pub flow: FlowId,
    /// The group.
    pub group: GroupId,
    /// The transaction that the statement is in.
    pub txn: TxnId,
    /// What it may see of others.
    pub level: Level,
    /// At which timestamp it reads; `None` lets the leader choose, and tell.
    pub read_ts: Option<Timestamp>,
    /// The timestamps of what its transaction has written that is too much for its gateway, sorted.
    pub intents: Arc<[u64]>,
    /// What becomes of its transaction.
    pub finish: Finish,
    /// What its transaction has written in this group before.
    pub overlay: Arc<Overlay>,
    /// The revision in which its leader has that itself, if it did not travel.
    pub known: Option<u64>,
    /// Where its transaction has locked rows that it has not written, if it has.
    pub grant: Option<Grant>,
    /// The pid of its session; 0 is nobody's.
    pub pid: u32,
    /// The advisory locks of its session, if that has some: without them it does not run.
    pub held: Option<Held>,
    /// How long it waits for locks of others, in milliseconds; 0 is for ever.
    pub lock_timeout_ms: u32,
    /// How much of it a worker does before others have their turn.
    pub budget: StepBudget,
    /// The applied catalog that it was bound to.
    pub catalog_version: u64,
    /// The only term in which it may be carried out, where its gateway finds out what has become of it if it
    /// loses its leader; 0 is any.
    pub in_term: Term,
    /// Whether its transaction has been at this group before.
    pub visit: Visit,
    /// How old what it reads may be: then a replica of its gateway's node runs it, and no leader need be
    /// asked. It never travels.
    pub staleness: Option<Box<Staleness>>,
    /// What to do.
    pub work: Work,
}

/// Whether a transaction has been at a group before. A leader that registers a tracked transaction
/// sends a receipt first, so without one the transaction has learned nothing of the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Visit {
    /// A member of the cluster does not know receipts, or the request is in no transaction.
    Untracked,
    /// The gateway has no receipt.
    First,
    /// It has one.
    Again,
}

/// How old what a replica has applied may be for who reads it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Staleness {
    /// What was committed so long ago it must have; `None` is for ever.
    pub max_ns: Option<Nanos>,
    /// The commit that it must have, whenever that was.
    pub seen: Timestamp,
}

/// Where the locks of a transaction are. Whoever forgets them gives others afterwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The term of the leader that has them.
    pub term: Term,
    /// Its name for the transaction.
    pub owner: u64,
}

/// The advisory locks that a session has beside its transactions. They belong to one of their own, which
/// writes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Held {
    /// That one.
    pub txn: TxnId,
    /// Where they are.
    pub grant: Grant,
}

/// How far transactions are kept apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// Each statement sees what was committed before it.
    ReadCommitted,
    /// All statements see one snapshot, and none writes over what was committed after it.
    RepeatableRead,
    /// The same, and all that it has read still stands when it commits.
    Serializable,
}

/// What becomes of a transaction with the end of a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finish {
    /// It commits.
    Commit,
    /// It goes on: what was written goes to its gateway, and its rows stay locked.
    Keep,
}

impl Fragment {
    /// A statement that is a transaction by itself; it has no name yet.
    pub fn autocommit(group: GroupId, txn: TxnId, catalog_version: u64, work: Work) -> Self {
        Self {
            flow: 0,
            group,
            txn,
            level: Level::ReadCommitted,
            read_ts: None,
            intents: Arc::default(),
            finish: Finish::Commit,
            overlay: Arc::default(),
            known: None,
            grant: None,
            pid: 0,
            held: None,
            lock_timeout_ms: 0,
            budget: StepBudget::WORKER,
            catalog_version,
            in_term: ANY_TERM,
            visit: Visit::Untracked,
            staleness: None,
            work,
        }
    }

    /// Whether it is a transaction by itself.
    pub fn is_autocommit(&self) -> bool {
        let commits = (self.level, self.finish) == (Level::ReadCommitted, Finish::Commit);
        let commits_others = self.work.ends_transaction();
        commits && self.read_ts.is_none() && self.overlay.is_empty() && !commits_others
    }
}

/// What to do at a group.
#[derive(Clone, Debug)]
pub enum Work {
    /// A query, as a point plan or in steps.
    Query(Box<Query>),
    /// Reads of system rows.
    ReadRows(Vec<RowSpan>),
    /// Writes of system rows, all in one entry.
    WriteRows(Vec<RowPut>),
    /// The end of a transaction: what lies over its group's rows is committed, bound to these tables.
    Commit(Vec<BoundTable>),
    /// Something about advisory locks.
    Advisory(Advisory),
    /// Who has locks here, and who waits: each key with `Shown` as its number.
    Locks,
    /// Whether its transaction has committed, which the leader of this term was given.
    Ask(Term),
    /// A part of a statement or commit that spans groups.
    Shard(ShardWork),
}

/// A lock, or somebody who waits for one, as a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shown {
    /// Whose session it is; 0 is nobody's.
    pub pid: u32,
    /// What it leaves to others.
    pub mode: Mode,
    /// Whether it is held.
    pub is_held: bool,
}

impl From<Shown> for u64 {
    fn from(shown: Shown) -> Self {
        Self::from(shown.pid) << 8 | (shown.mode as Self) << 1 | Self::from(shown.is_held)
    }
}

impl From<u64> for Shown {
    fn from(number: u64) -> Self {
        let mode = Mode::ALL.into_iter().find(|mode| *mode as u64 == number >> 1 & 0x7F);
        Self {
            pid: (number >> 8 & u64::from(u32::MAX)) as u32,
            mode: mode.unwrap_or(Mode::Update),
            is_held: number & 1 == 1,
        }
    }
}

/// What becomes of advisory locks of a transaction, or of the one that has those of a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Advisory {
    /// The session's other transaction, which is in nobody's way there.
    pub beside: Option<TxnId>,
    /// What to do.
    pub ask: AdvisoryAsk,
}

/// What is asked about advisory locks, each under its whole key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdvisoryAsk {
    /// One is taken. Who does not wait is told that others have it by a count of 0.
    Take {
        /// Its key.
        key: Vec<u8>,
        /// What it leaves to others.
        mode: Mode,
        /// Whether it is waited for.
        waits: bool,
    },
    /// These are let go, or kept in a lower mode. None at all asks whether the session has its locks still.
    Leave(Vec<(Vec<u8>, Option<Mode>)>),
}

/// A query with its values.
#[derive(Clone, Debug)]
pub struct Query {
    /// Whether to run its point plan.
    pub is_point: bool,
    /// Its plan and its values.
    pub call: Call,
    /// What its expressions may know.
    pub eval: EvalContext,
    /// Whether foreign keys may be looked at when its transaction commits: its leader says so.
    pub defers: bool,
}

/// A plan with the values of its parameters.
#[derive(Clone, Debug)]
pub enum Call {
    /// Of this node: as it was bound.
    Local {
        /// The plan.
        planned: Arc<Planned>,
        /// The values.
        parameters: Arc<[Datum]>,
    },
    /// As it travels.
    Remote {
        /// The hash of the plan's CBOR form.
        hash: u128,
        /// That form, unless the leader has it.
        tree: Option<Arc<[u8]>>,
        /// The values, in binary.
        parameters: Vec<Option<Vec<u8>>>,
    },
}

impl Work {
    /// Whether it is a commit or a Prepare.
    pub fn ends_transaction(&self) -> bool {
        matches!(self, Self::Commit(_) | Self::Shard(ShardWork::Prepare(_)))
    }

    /// Bytes that it takes for as long as it lasts. What the node does on its own account is small,
    /// and goes on whatever statements hold.
    pub fn size_bytes(&self) -> usize {
        match self {
            Self::Query(query) => query.call.size_bytes(),
            Self::ReadRows(_)
            | Self::WriteRows(_)
            | Self::Commit(_)
            | Self::Advisory(_)
            | Self::Locks
            | Self::Ask(_)
            | Self::Shard(_) => 0,
        }
    }

    /// Bytes that a leader keeps of it: what it got from this node it shares with its gateway.
    pub(super) fn copied_bytes(&self) -> usize {
        match self {
            Self::Query(query) => match &query.call {
                Call::Local { .. } => 0,
                call @ Call::Remote { .. } => COPIES * call.size_bytes(),
            },
            Self::Shard(ShardWork::Apply(apply, _)) => apply.size_bytes(),
            Self::ReadRows(_)
            | Self::WriteRows(_)
            | Self::Commit(_)
            | Self::Advisory(_)
            | Self::Locks
            | Self::Ask(_)
            | Self::Shard(_) => 0,
        }
    }
}

impl Call {
    /// Bytes of the plan and the values.
    pub fn size_bytes(&self) -> usize {
        match self {
            Self::Local { planned, parameters } => {
                planned.encoded.len() + parameters.iter().map(value_bytes).sum::<usize>()
            }
            Self::Remote { tree, parameters, .. } => {
                let value = |value: &Option<Vec<u8>>| value.as_ref().map_or(0, Vec::len);
                let tree = tree.as_ref().map_or(0, |tree| tree.len());
                tree + parameters.iter().map(value).sum::<usize>()
            }
        }
    }
}

fn value_bytes(value: &Datum) -> usize {
    value.heap_bytes().max(8)
}

/// Rows of a system relation: one, or all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowSpan {
    /// Colocation set and number.
    pub relation: u64,
    /// Encoded key columns of one row.
    pub key: Option<Vec<u8>>,
}

/// A system row to be written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowPut {
    /// Colocation set and number.
    pub relation: u64,
    /// Encoded key columns.
    pub key: Vec<u8>,
    /// The new row; `None` removes it.
    pub value: Option<Vec<u8>>,
    /// What must stand there.
    pub expected: Expected,
}

/// What a row is written over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expected {
    /// Whatever it is.
    Anything,
    /// The row of this version; 0 is none.
    Version(u64),
    /// This row, whoever wrote it, or none. Where another stands, the schema has changed under whoever
    /// asks: it is to look at the catalog anew.
    Row(Option<Vec<u8>>),
    /// The same of a row that is there, and that nobody else changes until the transaction has ended. Nothing
    /// is written over it.
    Held(Vec<u8>),
    /// None, or one that has expired: an idempotency key under which nothing has committed.
    Unused,
}

/// What a gateway says to a leader.
#[derive(Clone, Debug)]
pub enum ToLeader {
    /// Work.
    Run(Fragment),
    /// It has taken so many bytes of rows.
    Credit(FlowId, u64),
    /// It wants no more.
    Cancel(FlowId),
    /// A transaction has ended without a commit: nothing of it is locked any more.
    End(GroupId, TxnId),
    /// A transaction that goes on gives advisory locks back, or keeps them in a lower mode.
    Leave(GroupId, TxnId, Vec<(Vec<u8>, Option<Mode>)>),
    /// One that goes on takes back what its flows have done, from this one on.
    Undo(GroupId, TxnId, FlowId),
    /// The outcome of a commit across groups may be deleted.
    Forget(GroupId, TxnId),
}
