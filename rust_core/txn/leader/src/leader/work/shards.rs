//! Requests and replies that exist because a statement or a transaction spans several groups.

use minicbor::{Decode, Encode};
use phantom_base::cbor::{self, field};
use phantom_base::sync::Arc;
use phantom_base::{GroupId, LogIndex, Timestamp};
use phantom_groups::entry::{BoundTable, TxnId};
use phantom_ir::bound::WaitPolicy;
use phantom_mvcc::changes::{ChangePage, ChangeRead};
use phantom_mvcc::run::Run;
use phantom_mvcc::{BufferedRow, COVERED, Mode};
use phantom_types::SequenceValues;

use super::{Grant, SortedRows};
use crate::leader::transactions::locks::mode_of_write;

/// Storage keys from the first, included, to the second, excluded.
pub type KeyRange = (Vec<u8>, Vec<u8>);

/// A request to one of several groups.
#[derive(Clone, Debug, PartialEq)]
pub enum ShardWork {
    /// Makes a timestamp safe to read at, on any replica.
    Fence(Box<Fence>),
    /// Like a fence over one range, at a timestamp that the leader chooses: above the given one, and
    /// above all acknowledged commits in that range.
    Newest(Timestamp, KeyRange),
    /// Locks and compares the rows that a statement has computed at its gateway. The flag says
    /// whether it waits for locks.
    Apply(Arc<Apply>, bool),
    /// Writes a run as intents, in storage that only its transaction knows.
    Run(Run),
    /// Takes or returns values of sequences.
    Draw(Box<super::Draw>),
    /// Validates a transaction's part and logs it as prepared.
    Prepare(Box<Prepare>),
    /// Asks for the state of a transaction's part, or ends it.
    Resolve(TxnId, Resolution),
    /// Lists the requests that wait for locks.
    Waits,
    /// Fails a waiting request of a transaction with `40P01`.
    BreakDeadlock(TxnId, u64),
    /// Reads for a node that has no replica.
    Read(Box<ShardRead>),
    /// Reads a page of changes. The flag says whether it is compressed.
    Changes(Box<ChangeRead>, bool),
}

/// See `ShardWork::Fence`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fence {
    /// Commits at or below this are waited for, and later ones get greater timestamps.
    pub at: Timestamp,
    /// The tables that the statement may read, in key order.
    pub reads: Vec<KeyRange>,
    /// The tables in which it skips locked rows.
    pub skips: Vec<KeyRange>,
    /// See `Planned::awaited_conflicts`.
    pub conflicts: Vec<u32>,
    /// Tables whose versions the leader checks, for a gateway that may have no replica.
    pub tables: Vec<BoundTable>,
    /// Whether the gateway records a serializable statement's reads. Otherwise all of `reads` count as read.
    pub records_reads: bool,
    /// See `Query::repeated_reads`.
    pub repeated_reads: crate::leader::RepeatedReads,
}

/// See `ShardWork::Read`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardRead {
    /// The timestamp to read at.
    pub at: Timestamp,
    /// The statement's snapshot, at or below `at`.
    pub snapshot: Timestamp,
    /// The sorted timestamps of the transaction's own intents.
    pub intents: Arc<[u64]>,
    /// The keys to read.
    pub range: KeyRange,
    /// The kind of result to return.
    pub kind: ReadKind,
}

/// The kind of result that a `ShardRead` returns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadKind {
    /// The first or last rows.
    Rows {
        /// Whether the last row comes first.
        is_backward: bool,
        /// The page ends with the row that reaches this size.
        bytes: u32,
    },
    /// The first rows of several parts of the range.
    Spans {
        /// Sorted and disjoint.
        ranges: Arc<[KeyRange]>,
        /// The page ends with the row that reaches this size.
        bytes: u32,
    },
    /// An estimate of the stored bytes.
    Size,
    /// Keys that split the range into at most this many pieces of about equal size.
    Split(u32),
}

/// Rows that a `ShardRead` returns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowPage {
    /// In the order of the scan.
    pub rows: Vec<PageRow>,
    /// Whether the range may have rows beyond the last one.
    pub has_more: bool,
    /// The timestamps of intents that the statement's snapshot does not see.
    pub hidden: Vec<u64>,
}

/// A row of a page.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PageRow {
    /// The row's storage key.
    #[cbor(n(0), with = "field")]
    pub key: Vec<u8>,
    /// Its bytes.
    #[cbor(n(1), with = "field")]
    pub bytes: Vec<u8>,
    /// Its commit timestamp.
    #[n(2)]
    pub version: Timestamp,
}

cbor::record!(PageRow, 3);

impl PageRow {
    /// The memory that it takes.
    pub fn size_bytes(&self) -> usize {
        size_of::<Self>() + self.key.len() + self.bytes.len()
    }
}

/// One group's share of a statement's writes and locks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Apply {
    /// The tables that the statement was bound to, as far as this group has their schema keys.
    pub tables: Vec<BoundTable>,
    /// The rows to write, by storage key, with the modes of their locks.
    pub writes: Vec<(Vec<u8>, BufferedRow, Mode)>,
    /// The rows to lock only.
    pub locks: Vec<RowLock>,
    /// The table that the error of NOWAIT names.
    pub nowait_table: String,
    /// The next step once the rows are locked and unchanged.
    pub then: ApplyAction,
    /// Whether the commit must fail if the locks are lost before it.
    pub needs_locks: bool,
    /// The new rows of a bulk load, in place of `writes`. They become intents without row locks.
    pub inserts: Option<Arc<SortedRows>>,
}

/// A row that a statement locks without writing it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RowLock {
    /// The row's storage key.
    #[cbor(n(0), with = "field")]
    pub key: Vec<u8>,
    /// The version that the statement saw; `None` accepts any row.
    #[n(1)]
    pub version: Option<Timestamp>,
    /// The mode of the lock.
    #[n(2)]
    pub mode: Mode,
    /// The action to take if another transaction holds the lock.
    #[n(3)]
    pub wait_policy: WaitPolicy,
}

cbor::record!(RowLock, 4);

impl RowLock {
    /// The memory that it takes.
    pub fn size_bytes(&self) -> usize {
        size_of::<Self>() + self.key.len()
    }
}

/// The last step of an `Apply`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum ApplyAction {
    /// The rows join the transaction's overlay.
    #[default]
    #[n(0)]
    Keep,
    /// The rows are logged as intents.
    #[n(1)]
    WriteIntents,
    /// Nothing: the statement runs again under these locks.
    #[n(2)]
    Hold,
    /// Like `Hold`, and the statement also locks its tables against all other writers.
    #[n(3)]
    HoldTables,
}

/// The result of an `Apply`. It travels as the count of its `UncommittedResult`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// The rows are locked, and are those that the statement saw.
    Applied,
    /// A row to lock with SKIP LOCKED was taken meanwhile.
    Skipped,
    /// A row has changed. The locks are kept.
    Changed,
    /// The request would have had to wait, and has locked nothing.
    Busy,
}

impl Verdict {
    /// The verdict that a count stands for.
    pub fn of(count: u64) -> Self {
        let all = [Self::Applied, Self::Skipped, Self::Changed];
        all.into_iter().find(|verdict| *verdict as u64 == count).unwrap_or(Self::Busy)
    }
}

/// One group's share of the tables that a transaction locks against writers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableLocks {
    /// The schema keys of the tables.
    pub keys: Vec<Vec<u8>>,
    /// The mode of their locks.
    pub mode: Mode,
    /// The step to take.
    pub step: TableStep,
}

/// A step of locking tables in several groups (`span::tables`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TableStep {
    /// Takes the locks if all are free. A count of 0 in the reply means that one is not.
    Try,
    /// Closes the gates of the tables to all transactions that do not hold them here.
    Close,
    /// Opens the gates to transactions that began up to this timestamp, and waits until a table
    /// that is held has become free. Takes no lock.
    Drain(Timestamp),
}

/// See `ShardWork::Prepare`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prepare {
    /// The tables that the writes in this group were bound to.
    pub tables: Vec<BoundTable>,
    /// All groups that prepare the transaction.
    pub participants: Vec<GroupId>,
    /// The registration that the leader must still have. A leader that answers "never" drops it,
    /// so that a late Prepare is refused.
    pub receipt: Grant,
    /// Whether the part is only held, and does not vote yet.
    pub is_held: bool,
}

/// The action to take on a prepared part. If there is no such part, each only reports the
/// state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resolution {
    /// Report the state. A held part votes first.
    Status,
    /// Commit the part at this timestamp.
    Commit(Timestamp),
    /// Like `Commit`, for a commit whose client does not wait: release the part's locks at once, and
    /// log the commit later.
    Decided(Timestamp),
    /// Discard the part.
    Abort,
    /// Like `Abort`, unless the part has voted.
    DiscardHeld,
}

/// The state of a transaction in one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartState {
    /// Logged without a vote.
    Held,
    /// Prepared, with this vote.
    Prepared(Timestamp),
    /// Committed at this timestamp.
    Committed(Timestamp),
    /// There is no record as of this time, and no Prepare can succeed any more.
    Never(Timestamp),
}

/// The end of a `ShardWork`, where that is not a count.
#[derive(Clone, Debug, PartialEq)]
pub enum ShardReply {
    /// A replica that has applied this index may be read. With the rows that others have locked,
    /// each with the lowest mode that would wait.
    Fenced(LogIndex, Vec<(Vec<u8>, Mode)>),
    /// A replica that has applied this index may be read at this timestamp.
    Newest(LogIndex, Timestamp),
    /// Values of sequences.
    Values(Vec<SequenceValues>),
    /// The state of a part.
    Part(PartState),
    /// The waiting requests.
    Waits(Vec<LockWait>),
    /// Rows of a range.
    Page(Box<RowPage>),
    /// The bytes of a range.
    Size(u64),
    /// Storage keys that split a range.
    Split(Vec<Vec<u8>>),
    /// A page of changes.
    Changes(Box<ChangePage>),
}

/// A request that waits for locks of other sessions.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LockWait {
    /// The group in which it waits.
    #[n(0)]
    pub group: GroupId,
    /// The request's number at the leader.
    #[n(1)]
    pub request: u64,
    /// Its transaction; younger ones have greater ids.
    #[cbor(n(2), with = "field")]
    pub txn: TxnId,
    /// The pid of its session.
    #[n(3)]
    pub pid: u32,
    /// Whether the request waits to change or lock a whole table.
    #[n(4)]
    pub wants_table: bool,
    /// The pids of the sessions that it waits for.
    #[n(5)]
    pub blockers: Vec<u32>,
}

cbor::record!(LockWait, 6);

impl Apply {
    /// Turns a transaction's buffered rows into intents, under the locks that its commit would take.
    pub fn of_buffered(tables: Vec<BoundTable>, rows: Vec<(Vec<u8>, BufferedRow)>) -> Self {
        let with_mode = |(key, write): (Vec<u8>, BufferedRow)| {
            let mode = mode_of_write(write.seen > Timestamp::MIN, write.row.is_some());
            (key, write, mode)
        };
        Self {
            tables,
            writes: rows.into_iter().map(with_mode).collect(),
            then: ApplyAction::WriteIntents,
            ..Self::default()
        }
    }

    /// The keys that it locks and compares, with their modes: writes first.
    pub fn compared(&self) -> impl Iterator<Item = (&Vec<u8>, Mode)> {
        let writes = self.writes.iter().filter(|(_, write, _)| write.seen != COVERED);
        let writes = writes.map(|(key, _, mode)| (key, *mode));
        writes.chain(self.locks.iter().map(|lock| (&lock.key, lock.mode)))
    }

    /// The bytes of its rows and keys.
    pub fn size_bytes(&self) -> usize {
        let writes = self.writes.iter().map(|(key, write, _)| write.size_bytes(key));
        let inserts = self.inserts.as_deref().map(SortedRows::size_bytes);
        writes.chain(inserts).chain(self.locks.iter().map(RowLock::size_bytes)).sum()
    }
}
