//! The requests that a leader receives and the replies that it sends, independent of their transport.
//!
//! A local query arrives as its bound plan, by reference; a peer's query arrives encoded. Likewise, rows
//! return as a batch to the local gateway and encoded to a peer.
//!
//! ```text
//! replies      the leader's replies     shards  requests of statements and commits that span groups
//! sorted_rows  the rows of a bulk load  draws   requests for the values of sequences
//! ```

mod codec;
mod draws;
mod replies;
mod shards;
mod sorted_rows;

use minicbor::{Decode, Encode};
use phantom_base::cbor::{self, field, never_omitted};
use phantom_base::sync::Arc;
use phantom_base::{GroupId, Nanos, NodeId, Term, Timestamp};
use phantom_catalog::Table;
use phantom_executor::StepBudget;
use phantom_groups::entry::{BoundTable, TxnId};
use phantom_mvcc::{Mode, Overlay};
use phantom_statement::Planned;
use phantom_types::{Datum, EvalContext, SequenceValues};

pub use self::replies::{Reply, RowCounts, Rows, SystemRows, UncommittedResult};
pub use self::shards::{
    Apply, ApplyAction, Fence, KeyRange, LockWait, PageRow, PartState, Prepare, ReadKind,
    Resolution, RowLock, RowPage, ShardRead, ShardReply, ShardWork, TableLocks, TableStep, Verdict,
};
pub use self::sorted_rows::{NewRow, SortedRows};
pub use draws::Draw;

/// A term that never has a leader. In `Fragment::in_term` it means any term.
pub const ANY_TERM: Term = Term(0);

/// A gateway's id for one attempt at a request. Each retry gets a new id.
pub type FlowId = u64;

/// The sender of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Origin {
    /// The gateway's node, which is this node for local sessions. `NONE` once the link has closed.
    pub gateway: NodeId,
    /// The request's id at the gateway.
    pub flow: FlowId,
}

/// A request: the work of one statement for the leader of one group.
#[derive(Clone, Debug)]
pub struct Fragment {
    /// The request's id at the gateway.
    pub flow: FlowId,
    /// The target group.
    pub group: GroupId,
    /// The transaction that the statement is in.
    pub txn: TxnId,
    /// The isolation level.
    pub level: Level,
    /// The read timestamp. If `None`, the leader chooses one and reports it.
    pub read_ts: Option<Timestamp>,
    /// The sorted timestamps of the transaction's intents: writes too large to buffer at the gateway.
    pub intents: Arc<[u64]>,
    /// Whether the transaction commits or stays open after this request.
    pub finish: Finish,
    /// The transaction's buffered writes in this group.
    pub overlay: Arc<Overlay>,
    /// Keys that a serializable transaction has read elsewhere than at this leader.
    pub reads: Vec<KeyRange>,
    /// For a commit: the tables read without locks, which no other transaction may have locked exclusively
    /// since. For a cursor: the time of its listing.
    pub unlocked_reads: Option<Arc<super::UnlockedReads>>,
    /// If the overlay was not sent, the revision of the copy that the leader must have.
    pub overlay_revision: Option<u64>,
    /// The grant for rows that the transaction has locked without writing them, if any.
    pub grant: Option<Grant>,
    /// The session's pid, or 0 without a session.
    pub pid: u32,
    /// The session's advisory locks, if any. The request is refused if they were lost.
    pub session_locks: Option<SessionLocks>,
    /// The lock timeout in milliseconds; 0 means no limit.
    pub lock_timeout_ms: u32,
    /// The amount of work that a worker does before it yields to other requests.
    pub budget: StepBudget,
    /// The catalog version that the statement was bound to.
    pub catalog_version: u64,
    /// The only term in which the request may run, so that the gateway can query its outcome after losing the
    /// leader. 0 means any term.
    pub in_term: Term,
    /// Whether its transaction has been at this group before.
    pub visit: Visit,
    /// The staleness bound of a follower read, which runs on the gateway's own replica without a leader.
    /// Never sent to a peer.
    pub staleness: Option<Box<Staleness>>,
    /// The operation to perform.
    pub work: Work,
}

/// Whether a transaction has been at a group before. A leader that registers a tracked transaction
/// sends a receipt first, so without one the transaction has learned nothing of the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Visit {
    /// Receipts are not used: the request is in no transaction, or its gateway runs 0.3.0 and lacks some member's features.
    Untracked,
    /// The gateway has no receipt.
    First,
    /// The gateway has a receipt.
    Again,
}

/// The limits on how far a replica may lag to serve a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Staleness {
    /// The replica must have all commits older than this. `None` means no limit.
    pub max_ns: Option<Nanos>,
    /// A commit that the replica must have applied, however recent.
    pub seen: Timestamp,
}

/// Identifies a transaction's locks at a leader. If the locks are lost, later grants differ, which reveals
/// the loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Grant {
    /// The term of the leader that holds the locks.
    #[n(0)]
    pub term: Term,
    /// The transaction's lock owner id at that leader.
    #[n(1)]
    pub owner: u64,
}

cbor::record!(Grant, 2);

/// A session's session-level advisory locks. They belong to a separate transaction that writes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionLocks {
    /// The group that has the locks. Only requests to it name them.
    pub group: GroupId,
    /// The transaction that owns the locks.
    pub txn: TxnId,
    /// The grant of the locks.
    pub grant: Grant,
}

/// An isolation level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Level {
    /// Each statement sees the data committed before it began.
    #[n(0)]
    ReadCommitted,
    /// All statements see one snapshot, and none overwrites data committed after it.
    #[n(1)]
    RepeatableRead,
    /// Like `RepeatableRead`, and the commit also validates that nothing read has changed.
    #[n(2)]
    Serializable,
}

/// What happens to a transaction at the end of a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finish {
    /// The transaction commits.
    Commit,
    /// The transaction stays open: the writes return to the gateway, and their rows stay locked.
    Keep,
}

impl Fragment {
    /// Creates the request of an autocommit statement. The flow id is assigned later.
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
            reads: Vec::new(),
            unlocked_reads: None,
            overlay_revision: None,
            grant: None,
            pid: 0,
            session_locks: None,
            lock_timeout_ms: 0,
            budget: StepBudget::WORKER,
            catalog_version,
            in_term: ANY_TERM,
            visit: Visit::Untracked,
            staleness: None,
            work,
        }
    }

    /// Whether the request is a whole transaction by itself.
    pub fn is_autocommit(&self) -> bool {
        let commits = (self.level, self.finish) == (Level::ReadCommitted, Finish::Commit);
        let commits_others = self.work.ends_transaction();
        commits && self.read_ts.is_none() && self.overlay.is_empty() && !commits_others
    }
}

/// The operation of a request.
#[derive(Clone, Debug)]
pub enum Work {
    /// A query, as a point plan or in steps.
    Query(Box<Query>),
    /// Reads of system rows.
    ReadRows(Vec<RowSpan>),
    /// Writes of system rows, all in one entry.
    WriteRows(Vec<RowPut>),
    /// The commit of the transaction's writes in this group, which were bound to these tables.
    Commit(Vec<BoundTable>),
    /// An operation on advisory locks.
    Advisory(Advisory),
    /// Lists lock holders and waiters, each as its key and an encoded `ListedLock`.
    Locks,
    /// Asks whether the transaction, sent to the leader of this term, has committed.
    Ask(Term),
    /// A part of a statement or commit that spans groups.
    Shard(ShardWork),
}

/// A held or awaited lock in a listing. Converts to and from a `u64`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListedLock {
    /// The session's pid, or 0 without a session.
    pub pid: u32,
    /// The lock mode.
    pub mode: Mode,
    /// Whether the lock is held rather than awaited.
    pub is_held: bool,
}

impl From<ListedLock> for u64 {
    fn from(shown: ListedLock) -> Self {
        Self::from(shown.pid) << 8 | (shown.mode as Self) << 1 | Self::from(shown.is_held)
    }
}

impl From<u64> for ListedLock {
    fn from(number: u64) -> Self {
        let mode = Mode::ALL.into_iter().find(|mode| *mode as u64 == number >> 1 & 0x7F);
        Self {
            pid: (number >> 8 & u64::from(u32::MAX)) as u32,
            mode: mode.unwrap_or(Mode::Update),
            is_held: number & 1 == 1,
        }
    }
}

/// A request for transaction-level or session-level advisory locks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Advisory {
    /// The session's other transaction, whose locks do not conflict with this one's.
    pub sibling_txn: Option<TxnId>,
    /// The operation to perform.
    pub ask: AdvisoryAsk,
}

/// An operation on advisory locks, which are identified by their storage keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdvisoryAsk {
    /// Takes a lock. Without `waits`, a count of 0 in the reply means that the lock is held by others.
    Take {
        /// The lock's key.
        key: Vec<u8>,
        /// The lock mode.
        mode: Mode,
        /// Whether to wait for the lock.
        waits: bool,
    },
    /// Releases locks, or downgrades them to the given modes. An empty list checks that the session still
    /// holds its locks.
    Leave(Vec<(Vec<u8>, Option<Mode>)>),
    /// One step of locking tables in several groups.
    Tables(TableLocks),
}

/// A query with its parameters.
#[derive(Clone, Debug)]
pub struct Query {
    /// Whether to run its point plan.
    pub is_point: bool,
    /// The plan and its parameters.
    pub call: Call,
    /// The context in which expressions are evaluated.
    pub eval: EvalContext,
    /// Whether foreign key checks may be deferred to the commit. Set by the leader.
    pub defers_checks: bool,
    /// The sequence values that the gateway has obtained for the query from another group.
    pub values: Vec<SequenceValues>,
    /// Set if the query builds indexes of this descriptor, which is not written yet.
    pub indexed_table: Option<Arc<Table>>,
    /// The tables that the query's transaction has read before. No other transaction may have locked them
    /// exclusively since.
    pub repeated_reads: super::RepeatedReads,
    /// Whether a session thread of this node has found that the query is too long to run inline.
    pub needs_worker: bool,
}

impl Query {
    /// A query for which no sequence values are allocated yet.
    pub fn new(call: Call, eval: EvalContext, is_point: bool) -> Self {
        Self {
            is_point,
            call,
            eval,
            defers_checks: false,
            values: Vec::new(),
            indexed_table: None,
            repeated_reads: super::RepeatedReads::default(),
            needs_worker: false,
        }
    }
}

/// A plan with the values of its parameters.
#[derive(Clone, Debug)]
pub enum Call {
    /// A plan that was bound on this node.
    Local {
        /// The plan.
        planned: Arc<Planned>,
        /// The parameter values.
        parameters: Arc<[Datum]>,
    },
    /// A plan received from a peer, still encoded.
    Remote {
        /// The hash of the plan's CBOR form.
        hash: u128,
        /// The CBOR form, omitted if the leader has it cached.
        tree: Option<Arc<[u8]>>,
        /// The parameter values, in binary format.
        parameters: Vec<Option<Vec<u8>>>,
    },
}

impl Work {
    /// Whether it is a commit or a Prepare.
    pub fn ends_transaction(&self) -> bool {
        matches!(self, Self::Commit(_) | Self::Shard(ShardWork::Prepare(_)))
    }

    /// Whether a gateway's request may take locks.
    pub fn may_lock(&self) -> bool {
        match self {
            Self::Query(query) => match &query.call {
                Call::Local { planned, .. } => planned.takes_locks(),
                Call::Remote { .. } => true,
            },
            Self::ReadRows(_)
            | Self::Locks
            | Self::Ask(_)
            | Self::Shard(ShardWork::Fence(_) | ShardWork::Newest(..) | ShardWork::Read(_)) => {
                false
            }
            Self::WriteRows(_) | Self::Commit(_) | Self::Advisory(_) | Self::Shard(_) => true,
        }
    }

    /// The memory to reserve while the request is active. Only queries count: the node's own requests are
    /// small, and must proceed even when statements have used up the budget.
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

    /// The bytes that the leader holds as its own copy. A local query is shared with the gateway and counts
    /// nothing.
    pub(super) fn copied_bytes(&self) -> usize {
        match self {
            Self::Query(query) => match &query.call {
                Call::Local { .. } => 0,
                call @ Call::Remote { .. } => call.size_bytes(),
            },
            Self::Shard(ShardWork::Apply(apply, _)) => apply.size_bytes(),
            Self::Shard(ShardWork::Run(run)) => run.0.len(),
            Self::ReadRows(_)
            | Self::WriteRows(_)
            | Self::Commit(_)
            | Self::Advisory(_)
            | Self::Locks
            | Self::Ask(_)
            | Self::Shard(_) => 0,
        }
    }

    /// Takes the repeated reads of a query or a fence.
    pub(super) fn take_repeated_reads(&mut self) -> super::RepeatedReads {
        match self {
            Self::Query(query) => std::mem::take(&mut query.repeated_reads),
            Self::Shard(ShardWork::Fence(fence)) => std::mem::take(&mut fence.repeated_reads),
            _ => super::RepeatedReads::default(),
        }
    }

    /// The Prepare of a commit across groups, if the work is one.
    pub fn as_prepare(&self) -> Option<&Prepare> {
        if let Self::Shard(ShardWork::Prepare(prepare)) = self { Some(prepare) } else { None }
    }
}

impl Call {
    /// The size of the plan and parameters, in bytes.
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
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RowSpan {
    /// Colocation set and number.
    #[n(0)]
    pub relation: u64,
    /// Encoded key columns of one row.
    #[cbor(n(1), with = "never_omitted", has_nil)]
    pub key: Option<Vec<u8>>,
}

cbor::record!(RowSpan, 2);

/// A system row to be written.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RowPut {
    /// Colocation set and number.
    #[n(0)]
    pub relation: u64,
    /// Encoded key columns.
    #[cbor(n(1), with = "field")]
    pub key: Vec<u8>,
    /// The new row; `None` removes it.
    #[cbor(n(2), with = "field")]
    pub value: Option<Vec<u8>>,
    /// The precondition on the existing row.
    #[cbor(n(3), with = "field")]
    pub expected: Expected,
}

cbor::record!(RowPut, 4);

/// The precondition for writing a system row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expected {
    /// No precondition.
    Anything,
    /// The row must have this version; 0 means that it must not exist.
    Version(u64),
    /// The row must have these bytes, or not exist if `None`. A mismatch means that the schema has changed,
    /// and the requester must read the catalog again.
    Row(Option<Vec<u8>>),
    /// The row must have these bytes. It is not written, but stays locked against changes until the
    /// transaction ends.
    /// Empty bytes stand for an absent row.
    Held(Vec<u8>),
    /// The row must be absent or expired: an idempotency key under which nothing has committed.
    Unused,
}

/// A message from a gateway to a leader.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "nearly every message is a request")]
pub enum ToLeader {
    /// Runs a request.
    Run(Fragment),
    /// The gateway has consumed this many bytes of rows.
    Credit(FlowId, u64),
    /// Cancels a request.
    Cancel(FlowId),
    /// A transaction has ended without a commit; its locks are released.
    End(GroupId, TxnId),
    /// An open transaction releases advisory locks, or downgrades them to the given modes.
    Leave(GroupId, TxnId, Vec<(Vec<u8>, Option<Mode>)>),
    /// A transaction rolls back to a savepoint, undoing this flow and all later ones.
    Undo(GroupId, TxnId, FlowId),
    /// The outcome of a commit across groups may be deleted.
    Forget(GroupId, TxnId),
    /// A reader of a replica waits for the parts that are prepared now.
    Hurry(GroupId),
    /// Asks for `Reply::Finished` under this id, once the earlier messages are handled. It names no
    /// group, so the node itself answers it.
    Confirm(FlowId),
}
