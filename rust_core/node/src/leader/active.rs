//! One request: what it is, how far it is, what a worker does for it.

use phantom_base::sync::{Arc, AtomicBool, Ordering};
use phantom_base::{Error, Nanos, Term, Timestamp};
use phantom_mvcc::{Mode, Overlay, Own, Reader, Reads, View};
use phantom_sql::catalog::Table;
use phantom_sql::execute::{StepBudget, StoredRow};
use phantom_sql::point::Touched;
use phantom_types::{QueryMemory, SequenceNews, Share};

use super::commit::bound_to;
use super::point::{Evaluated, PointJob};
use super::rows::{self, Wanted};
use super::sequences::{Aside, Calls};
use super::steps::{Running, Stepped, StepsJob};
use super::transactions::Scope;
use super::transactions::locks::mode_of_write;
use super::transactions::schema::SchemaLocks;
use super::transactions::snapshots::StorageCheck;
use super::work::{
    Advisory, AdvisoryAsk, Expected, Origin, Query, RowPut, RowSpan, Rows, SystemRows, Work,
};
use super::work::{Prepare, ShardWork};
use super::{Context, point};
use crate::replication::entry::BoundTable;

/// Rows that a gateway lets a flow send before it has taken any, in bytes.
pub const CREDIT_BYTES: i64 = 1 << 20;

pub struct Active {
    pub origin: Origin,
    pub scope: Scope,
    /// What its transaction has written before.
    pub overlay: Arc<Overlay>,
    pub job: Job,
    pub stage: Stage,
    /// The term in which it got its latches: what it saw under them holds in no other.
    pub latched_in: Option<Term>,
    /// How long it waits for locks, in milliseconds; 0 is for ever.
    pub lock_timeout_ms: u32,
    /// When it gives up, while it waits for some.
    pub waits_until: Option<Nanos>,
    pub is_cancelled: bool,
    /// Tells a worker so, once one has had it.
    cancelled: Option<Arc<AtomicBool>>,
    /// How often the statement was begun again.
    pub repeats: u32,
    /// Intents that it has written and its transaction does not have yet, or that it commits.
    pub intents: Vec<Timestamp>,
    /// Set if the commit is one part of a commit across groups.
    pub prepare: Option<Box<Prepare>>,
    /// Whether a read has waited for a prepared part, and takes a new timestamp for that once.
    pub has_met_prepared: bool,
    /// What it has written over rows that lie at its gateway.
    pub kept: Vec<(Vec<u8>, Own)>,
    /// Bytes of rows that may still be sent.
    pub credit: i64,
    pub budget: StepBudget,
    /// For its plan and values, as long as it lasts.
    _statement: Share,
    /// Rows that it has found, while a worker has them.
    pub found: Share,
    /// Rows to return and to write, until they are answered.
    pub held: Share,
}

impl Active {
    pub fn new(
        origin: Origin,
        (scope, overlay): (Scope, Arc<Overlay>),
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
            repeats: 0,
            prepare: None,
            has_met_prepared: false,
            intents: Vec::new(),
            kept: Vec::new(),
            credit: CREDIT_BYTES,
            budget,
            _statement: statement,
            found: memory.share(),
            held: memory.share(),
        }
    }

    /// Nobody waits for it any more.
    pub fn cancel(&mut self) {
        self.is_cancelled = true;
        if let Some(cancelled) = &self.cancelled {
            cancelled.store(true, Ordering::Relaxed);
        }
    }

    /// What tells a worker that nobody waits any more.
    pub fn flag(&mut self) -> Arc<AtomicBool> {
        let is_cancelled = self.is_cancelled;
        self.cancelled.get_or_insert_with(|| Arc::new(AtomicBool::new(is_cancelled))).clone()
    }
}

#[expect(clippy::large_enum_variant, reason = "it lies in the box of its request")]
pub enum Job {
    Point(PointJob),
    Steps(Box<StepsJob>),
    /// A query of a newer catalog than this node has applied.
    OfNewer(Box<Query>),
    /// A query that cannot start yet.
    Blocked(Box<Query>, Blocker),
    /// A query that calls for values of sequences.
    WantsValues(Box<Query>, Calls),
    /// What sets them aside.
    SetAside(Box<Aside>),
    ReadRows(Vec<RowSpan>),
    WriteRows(Vec<RowPut>),
    /// The commit of what lies over the group's rows, bound to these tables.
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
    /// What is to be done for some work; `None` if the gateway has to send its plan first.
    pub fn of(
        context: &mut Context<'_>,
        work: Work,
        catalog_version: u64,
        own: &Overlay,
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
            Work::Locks | Work::Ask(_) => unreachable!("it is answered at once"),
            Work::Query(query) if context.shared.lacks_catalog_of(&query, catalog_version, own) => {
                Job::OfNewer(query)
            }
            Work::Query(query) => return point::query_job(context, *query, own, locks),
        }))
    }

    /// Whether the keys that it locks are known before it looks at anything.
    pub fn takes_latches_first(&self) -> bool {
        match self {
            Self::Point(job) => job.takes_locks(),
            Self::WriteRows(_) | Self::Commit(_) | Self::SetAside(_) | Self::Advisory(_) => true,
            Self::Steps(_)
            | Self::ReadRows(_)
            | Self::OfNewer(_)
            | Self::Blocked(..)
            | Self::WantsValues(..)
            | Self::Shard(_) => false,
        }
    }

    /// The whole keys that it writes or locks, over what its transaction has written, and how.
    pub fn latched_keys(&self, overlay: &Overlay) -> Vec<(Vec<u8>, Mode)> {
        let mode = |own: &Own| mode_of_write(own.seen > Timestamp::MIN, own.row.is_some());
        match self {
            Self::Commit(_) => {
                overlay.compared().map(|(key, own)| (key.clone(), mode(own))).collect()
            }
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
            Self::SetAside(aside) => vec![(aside.key(), Mode::Update)],
            Self::Advisory(Advisory { ask: AdvisoryAsk::Take { key, mode, .. }, .. }) => {
                vec![(key.clone(), *mode)]
            }
            Self::ReadRows(_)
            | Self::OfNewer(_)
            | Self::Blocked(..)
            | Self::WantsValues(..)
            | Self::Advisory(_)
            | Self::Shard(_) => Vec::new(),
        }
    }

    /// Whether it gives advisory locks back.
    pub fn leaves_locks(&self) -> bool {
        matches!(self, Self::Advisory(Advisory { ask: AdvisoryAsk::Leave(_), .. }))
    }

    /// Whether it has run before, and runs again over what there is now that it has its locks.
    pub fn looks_again(&self) -> bool {
        matches!(self, Self::Steps(job) if job.looks_again())
    }

    /// The tables that a statement was bound to.
    pub fn tables(&self) -> &[Arc<Table>] {
        match self {
            Self::Point(job) => job.tables(),
            Self::Steps(job) => job.tables(),
            _ => &[],
        }
    }

    /// The stored tables whose schema keys must stay as they are.
    pub fn bound_tables(&self) -> Vec<BoundTable> {
        match self {
            Self::Commit(tables) => tables.clone(),
            Self::Shard(ShardWork::Apply(apply, _)) => apply.tables.clone(),
            job => bound_to(job.tables()),
        }
    }

    /// What it reads at a timestamp, if it does.
    pub fn reads(&self) -> Option<Reads> {
        Some(match self {
            Self::Point(job) => Reads::Keys(job.full_keys()),
            Self::Steps(job) => job.reads(),
            Self::ReadRows(spans) => rows::reads(spans),
            Self::Shard(ShardWork::Fence(fence)) => fence.span(),
            _ => return None,
        })
    }
}

pub enum Stage {
    /// Not begun.
    New,
    /// For the catalog that its gateway knows.
    Catalog,
    /// For a `Blocker` to go.
    Blocked,
    /// For the first barrier of a new leader.
    Ready,
    /// For the barrier whose stamp is the snapshot of its transaction.
    Snapshot,
    /// For a barrier of its own.
    Barrier,
    /// For proposals in flight at or below its timestamp.
    InFlight(Timestamp, Term),
    /// For latches.
    Latches,
    /// For a transaction that has written rows which it wants, with these intents.
    Intents(Timestamp),
    /// For a prepared part that holds a lock which it would otherwise refuse to wait for.
    Prepared,
    /// For values of a sequence.
    Values,
    /// A worker has it.
    Working,
    /// For the gateway to take rows.
    Credit,
    /// For an entry of intents over these rows, sorted. What is then answered, if it was the last.
    Writing(Vec<Vec<u8>>, Option<Answer>),
    /// For its entry. What is then answered, and when it commits.
    Proposed(Answer, Timestamp),
    /// For a barrier that proves what it saw; then it is answered.
    Confirm(Result<Answer, Error>),
}

/// What a finished request returns beside its end.
#[derive(Debug, Default)]
pub struct Answer {
    pub rows: Vec<Rows>,
    pub count: u64,
    /// What is written, where its transaction goes on.
    pub kept: Vec<(Vec<u8>, Own)>,
    /// Whether rows are locked for it that are not written.
    pub locks_rows: bool,
    /// What it did to sequences.
    pub news: SequenceNews,
}

impl Answer {
    pub fn size_bytes(&self) -> usize {
        self.rows.iter().map(Rows::size_bytes).sum()
    }
}

/// What a worker is given: values that nobody else changes.
pub enum Task {
    /// Look keys up, waiting for the disk.
    Fetch(Fetch),
    /// Find the keys of a statement.
    Keys(Box<PointJob>),
    /// Find what becomes of the rows under them.
    Evaluate(Box<PointJob>, Vec<Option<StoredRow>>),
    /// Take a step.
    Step(Box<Running>),
    /// Read system rows.
    Scan(Reader, Vec<RowSpan>),
}

/// Keys to look up.
pub struct Fetch {
    pub(super) view: View,
    pub(super) keys: Vec<Vec<u8>>,
    /// Intents that must not be over them, sorted.
    pub(super) open: Vec<Timestamp>,
    pub(super) check: StorageCheck,
    pub(super) wanted: Wanted,
    pub(super) memory: Share,
}

/// What has become of a task after one turn on a worker.
pub enum Turn {
    /// It wants another one, after those of others.
    Again(Task),
    /// It comes home.
    Done(Worked),
}

/// What a worker has come to.
pub enum Worked {
    /// Rows, and their part of the node's memory.
    Fetched(Result<(Vec<Option<StoredRow>>, Share), Error>),
    /// Somebody's intents are over them.
    Taken(Timestamp),
    /// What a statement touches.
    Keys(Result<Touched, Error>),
    /// Effects.
    Evaluated(Result<Evaluated, Error>),
    /// A step.
    Stepped(Box<Stepped>),
    /// System rows.
    SystemRows(Result<SystemRows, Error>),
}

impl Task {
    /// Does a turn of it, on whatever thread.
    pub fn turn(self) -> Turn {
        Turn::Done(match self {
            Self::Fetch(Fetch { view, keys, open, check, wanted, mut memory }) => {
                match check.run(view.stored()).and_then(|()| view.intents_over(&keys, &open)) {
                    Ok(Some(at)) => Worked::Taken(at),
                    Err(error) => Worked::Fetched(Err(error)),
                    Ok(None) => {
                        let found = rows::fetch(&view, &keys, wanted, &mut memory);
                        Worked::Fetched(found.map(|found| (found, memory)))
                    }
                }
            }
            Self::Keys(job) => Worked::Keys(job.find_keys()),
            Self::Evaluate(job, found) => Worked::Evaluated(job.evaluate(&found)),
            Self::Step(running) => match running.step() {
                Ok(stepped) => Worked::Stepped(Box::new(stepped)),
                Err(yielded) => return Turn::Again(Self::Step(yielded)),
            },
            Self::Scan(reader, spans) => Worked::SystemRows(rows::scan(&reader, &spans)),
        })
    }
}

impl std::fmt::Debug for Task {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(match self {
            Self::Fetch(_) => "look up",
            Self::Keys(_) => "find keys",
            Self::Evaluate(..) => "evaluate",
            Self::Step(_) => "step",
            Self::Scan(..) => "scan",
        })
    }
}
