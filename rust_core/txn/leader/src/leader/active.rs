//! The state of one request: its job, its stage, and the tasks that workers run for it.

use phantom_base::read_gate::Raised;
use phantom_base::sync::{Arc, AtomicBool, Ordering};
use phantom_base::{Error, Nanos, Term, Timestamp};
use phantom_catalog::Table;
use phantom_executor::point::TouchedKeys;
use phantom_executor::{StepBudget, StoredRow};
use phantom_groups::entry::BoundTable;
use phantom_groups::write_queue::WriteTicket;
use phantom_lsm::PlannedRead;
use phantom_memory::{QueryMemory, Share};
use phantom_mvcc::{BufferedRow, KeySpans, Mode, Overlay, Reader, Reads, View};
use phantom_runtime::Pool;
use phantom_types::SideEffects;

use super::Context;
use super::absence::{Absence, AbsenceCheck};
use super::commit::bound_to;
use super::pieces::Pieces;
use super::point::{self, Evaluated, PointJob};
use super::rows::{self, Checks, LookupData};
use super::sequences::{Calls, SequenceReservation};
use super::shards::{OpenChanges, OpenRead};
use super::steps::{Running, Stepped, StepsJob};
use super::transactions::Scope;
use super::transactions::locks::mode_of_write;
use super::transactions::repeated_reads::{MarkCheck, RepeatedReads};
use super::transactions::schema::SchemaLocks;
use super::work::{
    Advisory, AdvisoryAsk, Expected, Origin, Prepare, Query, RowPut, RowSpan, Rows, ShardReply,
    ShardWork, SortedRows, SystemRows, TableLocks, Work,
};

/// The initial flow control window: bytes of rows that a flow may send before its gateway consumes
/// any.
pub const CREDIT_BYTES: i64 = 1 << 20;

/// A request that a leader has accepted and not yet answered.
pub struct Active {
    pub origin: Origin,
    pub scope: Scope,
    /// The earlier writes of the request's transaction.
    pub overlay: Arc<Overlay>,
    pub job: Job,
    pub stage: Stage,
    /// The term in which the latches were taken. Rows read under them are valid only in that term.
    pub latched_in: Option<Term>,
    /// The lock timeout in milliseconds; 0 means no limit.
    pub lock_timeout_ms: u32,
    /// The deadline of the current lock wait.
    pub waits_until: Option<Nanos>,
    pub is_cancelled: bool,
    /// The cancellation flag shared with workers, created on first use.
    cancelled: Option<Arc<AtomicBool>>,
    /// Intents written but not yet handed to the transaction, or the intents being committed.
    pub intents: Vec<Timestamp>,
    /// The keys that those intents may have.
    pub intent_keys: KeySpans,
    /// Set if the commit is one part of a commit across groups.
    pub prepare: Option<Box<Prepare>>,
    /// Whether a read has met a commit across groups, and therefore takes a new timestamp. That happens at
    /// most once.
    pub has_met_prepared: bool,
    /// The outcome of its `ReuseCheck`.
    pub reuses_key: Option<Arc<AtomicBool>>,
    /// A read waits for the prepared parts with votes up to this timestamp.
    pub admitted_upto: Timestamp,
    /// Writes over rows that are buffered at the gateway, to be returned to it.
    pub writes_to_buffer: Vec<(Vec<u8>, BufferedRow)>,
    /// Bytes of rows that may still be sent.
    pub credit: i64,
    pub budget: StepBudget,
    /// Memory for the plan and parameters, held until the request ends.
    _statement: Share,
    /// Memory for fetched rows while a worker evaluates them.
    pub fetch_memory: Share,
    /// Memory for rows to return or write, held until the reply.
    pub result_memory: Share,
    /// The keys of its commit in flight, which session threads must not read.
    pub raised_keys: Option<Raised>,
    /// The place of the request's next write in the node's write queue, if there was pressure.
    pub write_ticket: Option<WriteTicket>,
    /// Whether the request has given up that ticket in order to wait for a lock.
    pub has_left_window: bool,
    pub pieces: Pieces,
    /// The commits up to this timestamp are covered by a `StoredWritesCheck`.
    pub reads_checked_upto: Timestamp,
    /// See `Fragment::unlocked_reads`.
    pub unlocked_reads: Option<Arc<super::UnlockedReads>>,
    /// See `Query::repeated_reads`.
    pub repeated_reads: RepeatedReads,
}

impl Active {
    pub fn new(
        origin: Origin,
        scope: Scope,
        overlay: Arc<Overlay>,
        job: Job,
        budget: StepBudget,
        statement: Share,
        memory: &QueryMemory,
    ) -> Self {
        Self {
            origin,
            scope,
            overlay,
            job,
            stage: Stage::New,
            latched_in: None,
            lock_timeout_ms: 0,
            waits_until: None,
            is_cancelled: false,
            cancelled: None,
            prepare: None,
            has_met_prepared: false,
            reuses_key: None,
            intent_keys: KeySpans::default(),
            admitted_upto: Timestamp::MIN,
            intents: Vec::new(),
            writes_to_buffer: Vec::new(),
            credit: CREDIT_BYTES,
            budget,
            _statement: statement,
            fetch_memory: memory.share(),
            result_memory: memory.share(),
            raised_keys: None,
            write_ticket: None,
            has_left_window: false,
            pieces: Pieces::default(),
            reads_checked_upto: Timestamp::MIN,
            unlocked_reads: None,
            repeated_reads: RepeatedReads::default(),
        }
    }

    /// Marks the request as cancelled, and signals any worker that runs it.
    pub fn cancel(&mut self) {
        self.is_cancelled = true;
        if let Some(cancelled) = &self.cancelled {
            cancelled.store(true, Ordering::Relaxed);
        }
    }

    /// Returns the flag through which a worker sees cancellation.
    pub fn cancellation_flag(&mut self) -> Arc<AtomicBool> {
        let is_cancelled = self.is_cancelled;
        self.cancelled.get_or_insert_with(|| Arc::new(AtomicBool::new(is_cancelled))).clone()
    }
}

#[expect(clippy::large_enum_variant, reason = "it lies in the box of its request")]
pub enum Job {
    Point(PointJob),
    Steps(Box<StepsJob>),
    /// A query bound to a newer catalog than this node has applied.
    AwaitsCatalog(Box<Query>),
    /// A query that cannot start yet.
    Blocked(Box<Query>, Blocker),
    /// A query that waits for sequence values.
    WantsValues(Box<Query>, Calls),
    /// The leader's own request to reserve sequence values.
    Reservation(Box<SequenceReservation>),
    ReadRows(Vec<RowSpan>),
    WriteRows(Vec<RowPut>),
    /// The commit of a transaction's buffered writes, which were bound to these tables.
    Commit(Vec<BoundTable>),
    Advisory(Advisory),
    Shard(ShardWork),
}

/// The reason why a query cannot start yet.
#[derive(Clone)]
pub enum Blocker {
    /// The clock cannot issue row ids until the log has synced its next bound.
    Clock,
    /// Another transaction has locked the schema key of a table or sequence that the query needs.
    Schema(Vec<u8>),
}

impl Job {
    /// The OID of the table that the job reads with SKIP LOCKED, if any.
    pub fn skip_locked_table(&self) -> Option<u32> {
        let Self::Steps(job) = self else { return None };
        job.planned().queue()
    }

    /// The values that a query has taken from sequences.
    pub fn allocated_values(&self) -> Option<SideEffects> {
        match self {
            Self::Point(job) => Some(job.allocated_values()),
            Self::Steps(job) => Some(job.allocated_values.clone()),
            _ => None,
        }
    }

    /// Creates the job for `work`. Returns `None` if the gateway must send the plan first.
    pub fn of(
        context: &mut Context<'_>,
        work: Work,
        catalog_version: u64,
        overlay: &Overlay,
        locks: SchemaLocks<'_>,
    ) -> Result<Option<Job>, Error> {
        Ok(Some(match work {
            Work::ReadRows(spans) => Job::ReadRows(spans),
            Work::WriteRows(puts) => {
                rows::check(&puts)?;
                Job::WriteRows(puts)
            }
            Work::Commit(tables) => Job::Commit(tables),
            Work::Advisory(advisory) => Job::Advisory(advisory),
            Work::Shard(ShardWork::Prepare(prepare)) => Job::Commit(prepare.tables),
            Work::Shard(work) => Job::Shard(work),
            Work::Locks | Work::Ask(_) => unreachable!("this work needs no job"),
            Work::Query(query)
                if context.shared.lacks_catalog_of(&query, catalog_version, overlay) =>
            {
                Job::AwaitsCatalog(query)
            }
            Work::Query(query) => return point::query_job(context, *query, overlay, locks),
        }))
    }

    /// Whether the keys to lock are known before any row is read.
    pub fn takes_latches_first(&self) -> bool {
        match self {
            Self::Point(job) => job.takes_locks(),
            Self::WriteRows(_) | Self::Commit(_) | Self::Reservation(_) | Self::Advisory(_) => true,
            Self::Steps(_)
            | Self::ReadRows(_)
            | Self::AwaitsCatalog(_)
            | Self::Blocked(..)
            | Self::WantsValues(..)
            | Self::Shard(_) => false,
        }
    }

    /// The storage keys that the job writes or locks, with their lock modes. A commit takes them from
    /// `overlay`.
    pub fn latched_keys(&self, overlay: &Overlay) -> Vec<(Vec<u8>, Mode)> {
        let mode = |buffered: &BufferedRow| {
            mode_of_write(buffered.seen > Timestamp::MIN, buffered.row.is_some())
        };
        match self {
            Self::Commit(_) => overlay
                .writes_to_check()
                .map(|(key, buffered)| (key.clone(), mode(buffered)))
                .collect(),
            Self::Point(job) => job.latched_keys(),
            Self::Steps(job) => job.latched_keys(),
            Self::Shard(ShardWork::Apply(apply, _)) => {
                apply.compared().map(|(key, mode)| (key.clone(), mode)).collect()
            }
            Self::WriteRows(puts) => {
                let modes = puts.iter().map(|put| match put.expected {
                    Expected::Held(_) => Mode::KeyShare,
                    _ => Mode::Update,
                });
                rows::keys(puts).into_iter().zip(modes).collect()
            }
            Self::Reservation(reservation) => vec![(reservation.key(), Mode::Update)],
            Self::Advisory(Advisory { ask: AdvisoryAsk::Take { key, mode, .. }, .. }) => {
                vec![(key.clone(), *mode)]
            }
            Self::Advisory(Advisory { ask: AdvisoryAsk::Tables(locks), .. }) => locks.wanted(),
            Self::ReadRows(_)
            | Self::AwaitsCatalog(_)
            | Self::Blocked(..)
            | Self::WantsValues(..)
            | Self::Advisory(_)
            | Self::Shard(_) => Vec::new(),
        }
    }

    /// The tables that the job locks in several groups, if it is a step of that.
    pub fn table_locks(&self) -> Option<&TableLocks> {
        match self {
            Self::Advisory(Advisory { ask: AdvisoryAsk::Tables(locks), .. }) => Some(locks),
            _ => None,
        }
    }

    /// Whether the job releases advisory locks.
    pub fn releases_locks(&self) -> bool {
        matches!(self, Self::Advisory(Advisory { ask: AdvisoryAsk::Leave(_), .. }))
    }

    /// Whether the job is running again on the newest rows, now that it holds its locks.
    pub fn is_rereading_under_locks(&self) -> bool {
        matches!(self, Self::Steps(job) if job.is_rereading_under_locks())
    }

    /// The timestamp that a statement shares with the local and reference tables that it reads.
    pub fn references_at(&self) -> Option<Timestamp> {
        if let Self::Steps(job) = self { job.references_at() } else { None }
    }

    /// The tables that a statement was bound to.
    pub fn tables(&self) -> &[Arc<Table>] {
        match self {
            Self::Point(job) => job.tables(),
            Self::Steps(job) => job.tables(),
            _ => &[],
        }
    }

    /// The stored tables whose schema keys must not change.
    pub fn bound_tables(&self) -> Vec<BoundTable> {
        match self {
            Self::Commit(tables) => tables.clone(),
            Self::Shard(ShardWork::Fence(fence)) => fence.tables.clone(),
            Self::Shard(ShardWork::Apply(apply, _)) => apply.tables.clone(),
            Self::Steps(job) => bound_to(job.checked_tables()),
            job => bound_to(job.tables()),
        }
    }

    /// Whether storage records the keys that the job's statement really reads, so that `reads` only bounds them.
    pub fn records_reads(&self) -> bool {
        match self {
            Self::Steps(_) => true,
            Self::Shard(ShardWork::Fence(fence)) => fence.records_reads,
            _ => false,
        }
    }

    /// The keys or span that the job reads at a timestamp, if any.
    pub fn reads(&self) -> Option<Reads> {
        Some(match self {
            Self::Point(job) => Reads::Keys(job.storage_keys()),
            Self::Steps(job) => job.reads(),
            Self::ReadRows(spans) => rows::reads(spans),
            Self::Shard(ShardWork::Fence(fence)) => fence.span(),
            Self::Shard(ShardWork::Newest(_, (start, end))) => {
                Reads::Span(start.clone(), end.clone())
            }
            Self::Shard(ShardWork::Read(read)) => {
                Reads::Span(read.range.0.clone(), read.range.1.clone())
            }
            Self::Shard(ShardWork::Changes(read, _)) => {
                Reads::Span(read.range.0.clone(), read.range.1.clone())
            }
            _ => return None,
        })
    }
}

/// What a request is waiting for.
pub enum Stage {
    /// Not started.
    New,
    /// Waiting for the catalog version that the gateway has.
    Catalog,
    /// Waiting for a `Blocker` to clear.
    Blocked,
    /// Waiting for this gate of a table (`gates`).
    Gate(Vec<u8>),
    /// Waiting for the first barrier of a new leader.
    Ready,
    /// Waiting for the barrier whose timestamp becomes the transaction's snapshot.
    Snapshot,
    /// Waiting for its turn among statements with SKIP LOCKED (`claims`).
    Turn,
    /// Waiting for the request's own read barrier.
    Barrier,
    /// Waiting for proposals in flight at or below the read timestamp.
    InFlight(Timestamp, Term),
    /// Waiting for this node's replica of the local and reference tables.
    References,
    /// Waiting for compactions to catch up (`throttle`).
    Throttled,
    /// Waiting for table locks, before it requests its latches.
    Tables,
    /// Waiting for latches.
    Latches,
    /// Waiting for the transaction whose intents, at this timestamp, cover rows that the request
    /// needs.
    Intents(Timestamp),
    /// Waiting for a prepared part to release a lock, although the request normally waits for no
    /// lock.
    Prepared,
    /// Waiting for the resolution of a decided part to be applied.
    Resolution,
    /// Waiting for sequence values.
    Values,
    /// Running on a worker, or waiting for the entry of a piece (`pieces`).
    Working,
    /// Waiting for the gateway to consume rows, or for admission as a heavy query.
    Credit,
    /// Waiting for an entry with intents for these rows. Holds the answer if the entry is
    /// the last.
    Writing(Written, Option<Answer>),
    /// Waiting for the proposed entry. Holds the answer and the commit timestamp.
    Proposed(Answer, Timestamp),
    /// Waiting for a barrier to confirm that this node led when it read. Holds the result to send
    /// then.
    Confirm(Result<Answer, Error>),
}

/// The result of a finished request.
#[derive(Debug, Default)]
pub struct Answer {
    pub rows: Vec<Rows>,
    pub count: u64,
    /// Writes for the gateway to buffer, if the transaction continues.
    pub writes_to_buffer: Vec<(Vec<u8>, BufferedRow)>,
    /// Whether the request locked rows without writing them.
    pub locks_rows: bool,
    /// The request's effects on sequences.
    pub side_effects: SideEffects,
}

impl Answer {
    pub fn size_bytes(&self) -> usize {
        self.rows.iter().map(Rows::size_bytes).sum()
    }
}

/// A task for a worker. Its data is owned or immutable, so it can run on any thread.
pub enum Task {
    /// Look up keys, reading from disk if necessary.
    Fetch(Box<Fetch>),
    /// Check that the keys of a bulk load are free, then look up other keys.
    Absence(Box<(AbsenceCheck, Fetch)>),
    /// Compute the keys of a point statement.
    Keys(Box<PointJob>),
    /// Evaluate a point statement on the rows found under its keys.
    Evaluate(Box<PointJob>, Vec<Option<StoredRow>>),
    /// Run one step of a query.
    Step(Box<Running>),
    /// Read system rows.
    Scan(Reader, Vec<RowSpan>),
    /// Read for a node that has no replica.
    Read(Box<OpenRead>),
    /// Read a page of changes.
    Changes(Box<OpenChanges>),
    /// Look for marks, before a fence gets this reply.
    Marks(Box<(MarkCheck, ShardReply)>),
}

/// The rows of an entry with intents.
pub enum Written {
    /// The sorted keys of ordinary writes.
    Keys(Vec<Vec<u8>>),
    /// The new rows of a bulk load.
    Load(Arc<SortedRows>),
}

/// Keys to look up.
pub struct Fetch {
    pub(super) view: View,
    pub(super) keys: Vec<Vec<u8>>,
    pub(super) checks: Checks,
    pub(super) wanted: LookupData,
    pub(super) memory: Share,
}

/// The state of a task after one turn on a worker.
pub enum Turn {
    /// The task needs another turn, and queues behind other tasks.
    Again(Task),
    /// The task has a result for the node's thread.
    Done(TaskOutput),
}

/// The result of a `Task`.
pub enum TaskOutput {
    /// The rows found, and the memory reserved for them.
    Fetched(Result<(Vec<Option<StoredRow>>, Share), Error>),
    /// The rows of a point statement have at least this many bytes, and were not copied.
    LargeRows(usize),
    /// Another transaction's intents, at this timestamp, cover one of the keys.
    CoveredByIntents(Timestamp),
    /// A key of a bulk load has a row or an intent.
    Occupied,
    /// The keys that a point statement touches.
    Keys(Result<TouchedKeys, Error>),
    /// The result and writes of a point statement.
    Evaluated(Result<Evaluated, Error>),
    /// The result of one step of a query.
    Stepped(Box<Stepped>),
    /// System rows.
    SystemRows(Result<SystemRows, Error>),
    /// The reply to a node that has no replica, to a read of changes, or to a fence.
    Read(Result<ShardReply, Error>),
}

impl Task {
    /// The worker pool for the task, if it needs one. Statements by key have their own pool, which runs no
    /// long scans.
    pub fn pool(&self) -> Option<Pool> {
        Some(match self {
            Self::Step(running) if running.has_next_result() => return None,
            Self::Fetch(fetch) if fetch.checks.reads.is_some() => Pool::Sql,
            Self::Fetch(_)
            | Self::Keys(_)
            | Self::Evaluate(..)
            | Self::Scan(..)
            | Self::Marks(_) => Pool::Point,
            Self::Absence(_) | Self::Step(_) | Self::Read(_) | Self::Changes(_) => Pool::Sql,
        })
    }

    /// Runs one turn of the task on the calling thread.
    pub fn turn(self) -> Turn {
        Turn::Done(match self {
            Self::Fetch(fetch) => {
                let Fetch { view, keys, checks, wanted, memory } = *fetch;
                if keys.len() > 1 {
                    view.stored().prefetch(keys.iter().map(|key| PlannedRead::Key(key)));
                }
                match checks.run(&view, &keys) {
                    Ok(Some(at)) => TaskOutput::CoveredByIntents(at),
                    Err(error) => TaskOutput::Fetched(Err(error)),
                    Ok(None) => rows::fetch(&view, &keys, wanted, memory)
                        .unwrap_or_else(|error| TaskOutput::Fetched(Err(error))),
                }
            }
            Self::Absence(mut task) => {
                let (check, fetch) = &mut *task;
                match check.step(&fetch.view, &fetch.checks.open_intents) {
                    Ok(Absence::Proven) => return Self::Fetch(Box::new(task.1)).turn(),
                    Ok(Absence::Unfinished) => return Turn::Again(Self::Absence(task)),
                    Ok(Absence::Refuted) => TaskOutput::Occupied,
                    Err(error) => TaskOutput::Fetched(Err(error)),
                }
            }
            Self::Keys(job) => TaskOutput::Keys(job.find_keys()),
            Self::Evaluate(job, found) => TaskOutput::Evaluated(job.evaluate(&found)),
            Self::Step(running) => match running.step() {
                Ok(stepped) => TaskOutput::Stepped(Box::new(stepped)),
                Err(yielded) => return Turn::Again(Self::Step(yielded)),
            },
            Self::Scan(reader, spans) => TaskOutput::SystemRows(rows::scan(&reader, &spans)),
            Self::Read(read) => TaskOutput::Read(read.run()),
            Self::Changes(read) => TaskOutput::Read(read.run()),
            Self::Marks(task) => {
                let (check, reply) = *task;
                TaskOutput::Read(check.run().map(|()| reply))
            }
        })
    }
}

impl std::fmt::Debug for Task {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(match self {
            Self::Fetch(_) => "look up",
            Self::Absence(_) => "check absence",
            Self::Keys(_) => "find keys",
            Self::Evaluate(..) => "evaluate",
            Self::Step(_) => "step",
            Self::Scan(..) => "scan",
            Self::Read(_) => "read",
            Self::Changes(_) => "read changes",
            Self::Marks(_) => "check marks",
        })
    }
}
