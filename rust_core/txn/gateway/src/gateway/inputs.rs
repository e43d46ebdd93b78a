//! The gateway's interface: its inputs, its effects, and the results that it delivers to owners.

use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, LogIndex, Map, Nanos, NodeId, Term, Timestamp};
use phantom_executor::Fill;
use phantom_groups::entry::TxnId;
use phantom_groups::frame::Section;
use phantom_leader::read_set::ReadSet;
use phantom_leader::work::{
    Finish, FlowId, Grant, KeyRange, Level, Reply, RowCounts, SessionLocks, ShardReply, Staleness,
    SystemRows, ToLeader, UncommittedResult, Work,
};
use phantom_mvcc::key::set_of_group;
use phantom_mvcc::{Mode, Overlay, ReadGuard};
use phantom_types::SideEffects;

use super::{Delivery, Loaded};

/// The originator of a request. An owner has one flow at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Owner {
    /// A session of this node, and the number of its statement.
    Session(u64, u64),
    /// The control plane, by its token.
    Control(u64),
    /// A job that spans groups, and one of its groups.
    Span(u64, GroupId),
    /// A commit across groups, and one of its participants.
    Commit(u64, GroupId),
    /// A task of another gateway's statement.
    Peer(NodeId, TaskId),
    /// A run that waits for remote shards, and one of its requests.
    Remote(u64, u64),
    /// The statements that wait for the same sequences, by the number of their request.
    Values(u64),
    /// The statements in this node's shards that wait for local and reference tables.
    References,
    /// A session whose output waits until peers have released its locks, by its pid.
    Releases(u32),
}

/// A task's id on its gateway: the job, and a number that the node uses once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TaskId {
    /// The job that the task belongs to.
    pub job: u64,
    /// The task's own number.
    pub number: u64,
}

/// A new request for the gateway.
pub struct Start {
    /// The originator, which receives the results.
    pub owner: Owner,
    /// The group whose leader runs the request.
    pub group: GroupId,
    /// The catalog version that the request was bound to.
    pub catalog_version: u64,
    /// The operation to perform.
    pub work: Work,
    /// The enclosing transaction; `None` for autocommit.
    pub part: Option<TransactionPart>,
    /// The session's pid, or 0 without a session.
    pub pid: u32,
    /// The session's advisory locks, if any.
    pub session_locks: Option<SessionLocks>,
    /// The lock timeout in milliseconds; 0 means no limit.
    pub lock_timeout_ms: u32,
    /// The staleness bound, for a follower read.
    pub staleness: Option<Staleness>,
}

impl Start {
    /// Work that belongs to no session and no transaction.
    #[inline]
    pub fn new(owner: Owner, group: GroupId, work: Work) -> Self {
        Self {
            owner,
            group,
            catalog_version: 0,
            work,
            part: None,
            pid: 0,
            session_locks: None,
            lock_timeout_ms: 0,
            staleness: None,
        }
    }
}

/// The state of a local transaction that leaders need. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Transaction {
    /// The transaction's id.
    pub txn: TxnId,
    /// The isolation level.
    pub level: Level,
    /// The snapshot timestamp, if any.
    pub read_ts: Option<Timestamp>,
    /// The groups in which it has written or locked.
    pub groups: Map<GroupId, Written>,
    /// The keys that its spanning statements have read, if it is serializable.
    pub reads: ReadSet,
    /// Whether reads at a lower level may join `reads` later, so that their groups must know the transaction.
    pub has_locked_reads: bool,
    /// For the statement that locks a cursor's listed keys, the timestamp of the listing.
    pub listed_at: Option<Timestamp>,
}

/// A transaction's writes and locks in one group.
#[derive(Clone, Debug, Default)]
pub struct Written {
    /// The buffered writes.
    pub overlay: Arc<Overlay>,
    /// The sorted timestamps of the intents: writes too large to buffer on this node.
    pub intents: Arc<[u64]>,
    /// The grant of locks that must still be held at commit.
    pub grant: Option<Grant>,
}

impl Written {
    /// Whether there is anything to write.
    #[inline]
    pub fn has_rows(&self) -> bool {
        !self.overlay.is_empty() || !self.intents.is_empty()
    }
}

impl Transaction {
    /// The transaction state to send to a group with a statement that leaves the transaction open.
    #[inline]
    pub fn part(&self, group: GroupId) -> TransactionPart {
        let Self { txn, level, read_ts, .. } = *self;
        let Written { overlay, intents, grant } =
            self.groups.get(&group).cloned().unwrap_or_default();
        // The leader needs the reads early to report a constraint violation as a serialization failure.
        let reads = if level == Level::Serializable {
            self.reads.take_new(&set_of_group(group).to_be_bytes())
        } else {
            Vec::new()
        };
        TransactionPart {
            txn,
            level,
            read_ts,
            intents,
            finish: Finish::Keep,
            overlay,
            grant,
            reads,
            unlocked_reads: self.listed_at.map(phantom_leader::UnlockedReads::of_listing),
        }
    }

    /// The state to send with the commit. It has all reads, since earlier requests may have been lost.
    pub fn last_part(&self, group: GroupId) -> TransactionPart {
        let reads = self.reads.all(&set_of_group(group).to_be_bytes()).into_iter().collect();
        TransactionPart { finish: Finish::Commit, reads, ..self.part(group) }
    }

    /// The size of the writes buffered on this node, in bytes.
    pub fn size_bytes(&self) -> usize {
        self.groups.values().map(|written| written.overlay.size_bytes()).sum()
    }
}

/// The state of a multi-statement transaction that accompanies a request to one group.
pub struct TransactionPart {
    /// The transaction.
    pub txn: TxnId,
    /// The isolation level.
    pub level: Level,
    /// The snapshot timestamp, if any.
    pub read_ts: Option<Timestamp>,
    /// The sorted timestamps of the intents: writes too large to buffer on this node.
    pub intents: Arc<[u64]>,
    /// Whether the transaction commits or stays open after the request.
    pub finish: Finish,
    /// The buffered writes in this group.
    pub overlay: Arc<Overlay>,
    /// The grant for rows that the transaction has locked without writing them.
    pub grant: Option<Grant>,
    /// See `Fragment::reads`.
    pub reads: Vec<KeyRange>,
    /// See `Fragment::unlocked_reads`.
    pub unlocked_reads: Option<Arc<phantom_leader::UnlockedReads>>,
}

/// An event for the gateway's state machine.
pub enum Input {
    /// Starts a request.
    Start(Start),
    /// A leader's reply to a flow.
    Reply(NodeId, FlowId, Reply),
    /// The owner has consumed this many bytes of rows, so the leader may send more.
    Consumed(Owner, usize),
    /// The owner abandons its flow, and receives nothing further from it.
    Cancel(Owner),
    /// The owner asks to cancel a write. The leader still reports the outcome, since it may be too
    /// late.
    AskToCancel(Owner),
    /// A transaction has ended without a commit, in all groups.
    End(TxnId),
    /// Like `End`, for a transaction whose leaders have reported that it holds no lock.
    EndUnlocked(TxnId),
    /// A transaction has ended in all groups except these, which commit it.
    EndExcept(TxnId, Vec<GroupId>),
    /// The outcome of a commit across groups may be deleted in this group.
    Forget(GroupId, TxnId),
    /// A reader of the local replica waits for this group's prepared parts.
    Hurry(GroupId),
    /// An open transaction releases advisory locks, or downgrades them to the given modes.
    Leave(GroupId, TxnId, Vec<(Vec<u8>, Option<Mode>)>),
    /// A transaction rolls back to a savepoint, undoing this flow and all later ones.
    Undo(TxnId, FlowId),
    /// The link to a peer is gone.
    PeerGone(NodeId),
    /// Time has passed.
    Time,
}

/// An action for the driver. Effects are performed in order.
#[derive(Debug)]
pub enum Effect {
    /// A message for a group's leader on this node.
    SendLocally(GroupId, ToLeader),
    /// A message for a peer.
    Send(NodeId, Section, Vec<u8>),
    /// A request to a peer that may be delayed, since no client waits for it.
    SendLazily(NodeId, Vec<u8>),
    /// A result for an owner.
    Notify(Owner, FlowEvent),
}

/// A result of a flow, delivered to its owner. Reports of rows, sequences, progress and admission leave the
/// flow running.
#[derive(Debug)]
pub enum FlowEvent {
    /// A part of the result rows.
    Rows(Delivery),
    /// The statement's effects on sequences.
    Sequences(SideEffects),
    /// The number of rows that a part of the statement has scanned.
    RowsRead(u64),
    /// The progress of a bulk statement.
    Progress(RowCounts),
    /// A backfill has begun a phase of this fill. The counts of `Progress` start again.
    Filling(FillPhase, Box<Fill>),
    /// Whether the statement now waits for admission.
    Queued(bool),
    /// Rows of system relations.
    SystemRows(SystemRows),
    /// Success, with the row count and the commit timestamp.
    Finished(u64, Timestamp),
    /// Success of a statement whose transaction stays open.
    Uncommitted(Box<UncommittedResult>),
    /// The result of a `ShardWork`.
    Shard(ShardReply),
    /// Several groups are fenced, each at this index.
    Fenced(Vec<(GroupId, LogIndex)>),
    /// The result of a job that spans groups and leaves its transaction open.
    Spanned(Box<SpanResult>),
    /// A job waits for these calls, which must see the writes that it has made since its last pause.
    Paused(phantom_executor::CallRequest, Box<SpanResult>),
    /// The result of a step of a bulk load.
    Loaded(Box<Loaded>),
    /// A snapshot of all groups.
    Snapshot(ReadGuard),
    /// The request failed.
    Failed(Error),
}

/// The result of a job that spans groups, for its open transaction.
#[derive(Debug)]
pub struct SpanResult {
    /// The rows returned or written.
    pub count: u64,
    /// The writes that each leader has accepted, in order.
    pub accepted_writes: Vec<(GroupId, UncommittedResult)>,
}

/// This node's view of the cluster.
pub trait Leaders {
    /// The leader of a group, or `NONE` if none is known.
    fn leader(&self, group: GroupId) -> NodeId;
    /// The term of that leader.
    fn term(&self, group: GroupId) -> Term;
    /// Whether there is a link to a peer.
    fn is_connected(&self, peer: NodeId) -> bool;
    /// Whether a message from the peer has arrived within `patience`.
    fn hears(&self, peer: NodeId, patience: Nanos) -> bool;
    /// The newest timestamp that this node has issued or seen.
    fn hlc(&self) -> Timestamp;
    /// The feature word that all members have announced.
    fn common_features(&self) -> u64;
    /// The feature word of the catalog's leader. While no other node is known to lead, it is this node's.
    fn catalog_leader_features(&self) -> u64 {
        self.common_features()
    }
    /// The total bytes of the entries applied here, and the newest commit timestamp among them.
    fn position(&self) -> (u64, Timestamp);
    /// The voters of a group, if they are known.
    fn voters(&self, _group: GroupId) -> Vec<NodeId> {
        Vec::new()
    }
    /// The names of the members from which this node receives nothing.
    fn unreachable(&self) -> Vec<String> {
        Vec::new()
    }
    /// Whether this node has a replica of a group that may be read.
    fn is_readable(&self, _group: GroupId) -> bool {
        true
    }
    /// Whether the cluster has shards.
    fn has_shards(&self) -> bool {
        false
    }
    /// The group of the catalog, and the shards whose leaders can be reached.
    fn led_groups(&self) -> Vec<GroupId> {
        vec![GroupId::ROWS]
    }
}

/// The environment of one `step`.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// This node's view of the cluster.
    pub leaders: &'a dyn Leaders,
    /// Monotonic time.
    pub now: Nanos,
}

/// A phase of a backfill.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FillPhase {
    /// The gateway reads a snapshot of the table.
    Copying,
    /// The shards build their indexes.
    Building,
    /// The gateway applies the changes since the last snapshot.
    CatchingUp,
    /// The job waits for the table's writers.
    Locking,
}
