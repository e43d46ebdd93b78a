//! The state of one session and of its running statement.

use std::collections::VecDeque;

use phantom_base::sync::{Arc, AtomicBool};
use phantom_base::{Error, GroupId, Nanos, Severity, Timestamp};
use phantom_catalog::CatalogSnapshot;
use phantom_executor::{CallRequest, CallResults};
use phantom_gateway::{Delivery, Owner, Round, Start};
use phantom_leader::work::{Call, Query, Staleness, Work};
use phantom_memory::{QueryMemory, Share};
use phantom_pg_catalog::Usage;
use phantom_pg_catalog::progress::Progress;
use phantom_settings::Freshness;
use phantom_statement::{Planned, Prepared};
use phantom_types::{Datum, EncodedRows};

use super::decisions::change::Change;
use super::decisions::replication::SlotPositions;
use super::directory::Directory;
use super::internal_requests::InternalRequests;
use super::internal_requests::locks::Locks;
use super::internal_requests::tables::PendingLocks;
use super::roles::logins::PendingLogin;
use super::roles::rights::SuperuserCache;
use super::run::pauses::PausedQueries;
use super::sequences::SetvalWrites;
use super::session_poll::SessionPoll;
use super::slow::{Timing, Wait, loggable_prefix};
use super::transaction::two_phase::TwoPhase;
use super::transaction::{Snapshot, Transaction, ViewRead};
use super::withheld::Withheld;
use super::{Protocol, SessionEvent, SessionId};
use crate::pg::{Identity, Outcome, PgSession};

/// One session.
#[allow(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Session {
    pub id: SessionId,
    pub pg: PgSession,
    pub protocol: Protocol,
    /// The part of the session's usage that the node's counters already include.
    pub counted: Usage,
    /// The statement that runs.
    pub running: Option<Running>,
    pub paused: PausedQueries,
    /// The open transaction, created when it first has state to commit or roll back.
    pub transaction: Option<Box<Transaction>>,
    /// Part of the open transaction, even of one that has no other state.
    pub unlocked: super::transaction::UnlockedUses,
    /// Set while the session commits a transaction that holds tables in other groups too: the transaction's
    /// id and participants.
    pub committing: Option<Box<(phantom_groups::entry::TxnId, Vec<GroupId>)>>,
    /// The rows that the next step of its bulk load writes.
    pub parsed_round: Option<Box<Round>>,
    /// The newest commit timestamp that the session has seen.
    pub last_seen: Timestamp,
    /// The session-level advisory locks.
    pub locks: Option<Box<Locks>>,
    /// The number of the latest request to the parse pool, which identifies stale results.
    pub preparing: u64,
    /// Signals the parse pool to abandon that request.
    pub given_up: Arc<AtomicBool>,
    /// A statement that is being bound again, with its parameters.
    pub rebinding: Option<PendingStatement>,
    /// The storage ids of the `hnsw` indexes that it has created since its last committed schema change.
    pub new_indexes: Vec<u32>,
    pub event: Option<SessionEvent>,
    /// The state of logical slots, for the last statement that showed it.
    pub slot_positions: Option<Box<SlotPositions>>,
    /// Caches the finding that the session's role is a superuser.
    pub superuser_cache: SuperuserCache,
    /// A login that waits for the lookup of its role.
    pub pending_login: Option<PendingLogin>,
    /// The deadline of the idle timeout.
    pub idle_until: Option<Nanos>,
    /// Set while `transaction_timeout` limits its transaction.
    pub transaction_deadline: Option<TransactionDeadline>,
    /// Set while its termination waits for its commit: the end of that wait.
    pub terminates_at: Option<Nanos>,
    /// The id of the event that awaits the control plane's answer.
    pub asked: Option<u64>,
    /// Whether it has changed a table with key prefixes, which all nodes must apply before the commit is reported.
    pub has_changed_prefixes: bool,
    pub closing: bool,
    /// Whether the connection holds input that did not fit the session's buffer.
    pub leaves_input: bool,
    /// Whether to end the session once it is idle. Its connection repeats the request.
    pub is_leaving: bool,
    /// Whether the session has paused because its output buffer is full.
    pub is_flooded: bool,
    pub withheld: Withheld,
    /// Memory for a large message that is still arriving.
    pub arriving: Share,
    /// Memory for the buffered rows of portals.
    pub kept: Share,
    /// The client's address, as text.
    pub from: Box<str>,
    pub transport: phantom_pg_catalog::Transport,
    /// The session's start time, in microseconds since 2000-01-01 UTC.
    pub began: Option<i64>,
    /// The beginning of the last statement's text.
    pub text: Arc<str>,
    pub timing: Timing,
    /// Whether the session's temporary schema existed at the last check.
    pub has_tables: bool,
    /// Whether its client has been warned that logical messages have no position.
    pub has_message_warning: bool,
    /// Whether the directory has its role.
    is_listed: bool,
}

/// Output for a session's client.
#[derive(Debug)]
pub struct SessionOut {
    /// The bytes to send.
    pub bytes: Vec<u8>,
    /// Whether the session had paused on a full output buffer, and can be resumed with `go_on`.
    pub goes_on: bool,
}

/// A running statement.
#[expect(clippy::struct_excessive_bools, reason = "each is an independent fact")]
pub struct Running {
    /// A number unique on its front. A statement that is bound again gets a new one.
    pub number: u64,
    /// The prepared statement; `None` for a commit or the write of an idempotency key.
    pub statement: Option<Arc<Prepared>>,
    pub parameters: Arc<[Datum]>,
    /// Whether it is a part of the session's transaction.
    pub is_part: bool,
    pub stage: Stage,
    pub procedure: Procedure,
    pub output: Output,
    /// The group that the last request was sent to.
    pub group: GroupId,
    pub deadline: Option<Nanos>,
    /// The reason for a requested cancellation. The leader decides whether it is still possible.
    pub cancelled: Option<Error>,
    /// How often the statement was bound again after a schema change.
    pub rebound: u32,
    /// The `setval` calls to write once the statement has run: the sequence's OID, its value and `is_called`.
    pub sets: Vec<(u32, i64, bool)>,
    /// The query's distributed plan, if it runs by one.
    pub plan: Option<Arc<phantom_distsql::Plan>>,
    /// Whether the query reads so many rows that this node's replica should serve it, after a read barrier.
    pub prefers_replica: bool,
    /// The values of sequences that were allocated before the query was sent.
    pub values: Vec<phantom_types::SequenceValues>,
    /// Whether the query must run at this node over all its shards, because a narrower attempt has failed.
    pub spans: bool,
    /// The result of the statement's call of a cluster function: its relation's OID, and the rows.
    pub call_result: Option<Vec<(u32, EncodedRows)>>,
    /// The statement and its own parameters, if a `SharedPlan` or the plan for its partitions runs in its place.
    pub original: Option<(Arc<Prepared>, Arc<[Datum]>)>,
    /// Set if the statement is a long operation, such as an index build.
    pub progress: Option<Box<Progress>>,
    /// The sessions of the other fronts and nodes, once they have answered.
    pub session_poll: Option<Box<SessionPoll>>,
    /// The sessions against which its signals were checked.
    pub signal_targets: Option<Arc<phantom_types::SignalTargets>>,
    /// Set if the query reads at the view of an enclosing statement.
    pub view: Option<Box<ViewRead>>,
    /// Whether the query has paused for calls with effects, so that only its session can start it again.
    pub has_effects: bool,
}

/// The progress of a running statement.
///
/// A statement starts in `Local`, and returns there after each request or sleep until it has `Ended`. Only
/// `SettingSequences` can follow that, and ends the statement again.
pub enum Stage {
    /// No request is outstanding. The statement may wait for the binder, the catalog or the control plane.
    Local,
    /// A call of `pg_sleep`, or the wait of `pg_terminate_backend`, lasts until this time.
    Sleeping(Nanos),
    /// An internal request, such as an advisory lock call, is at a leader.
    InternalRequest,
    /// The transaction's snapshot is requested. Holds the work to send next, and the catalog from before the
    /// snapshot.
    AwaitingSnapshot(Box<(Work, Arc<CatalogSnapshot>)>),
    /// Values of sequences are requested, together with those of other statements. Holds the query to send next.
    AwaitingValues(Box<Query>),
    /// The statement's work is at a leader, or runs as a job or a commit across groups.
    Submitted,
    /// A worker of this node runs the statement. Holds the worker's cancellation flag.
    AtWorker(Arc<AtomicBool>),
    /// The statement has left its worker, and waits for admission as a heavy one.
    Queued(Box<super::run::LocalQuery>),
    /// The query needs calls, which the session receives after the remaining rows. Holds its state, unless a job does.
    Paused(CallRequest, Option<Box<super::run::LocalQuery>>),
    /// The statement's `setval` calls are at a leader. Holds its outcome until they are written.
    SettingSequences(Box<SetvalWrites>),
    /// That write has met a changed sequence, and waits for the newest catalog.
    FindingSequences(Box<SetvalWrites>),
    /// The outcome is known. The session receives it after the remaining rows.
    Ended(Outcome),
}

impl Stage {
    /// Whether a request is outstanding. The gateway identifies it by the session and the statement's number.
    pub fn has_request(&self) -> bool {
        match self {
            Self::InternalRequest
            | Self::AwaitingSnapshot(_)
            | Self::Submitted
            | Self::Paused(_, None)
            | Self::SettingSequences(_) => true,
            Self::Local
            | Self::Sleeping(_)
            | Self::AwaitingValues(_)
            | Self::FindingSequences(_)
            | Self::AtWorker(_)
            | Self::Queued(_)
            | Self::Paused(_, Some(_))
            | Self::Ended(_) => false,
        }
    }

    /// Returns the stage, and leaves `Local` in its place.
    pub fn take(&mut self) -> Self {
        std::mem::replace(self, Self::Local)
    }
}

/// The state that a statement of several requests keeps between them.
pub enum Procedure {
    /// The statement needs no such state, or none yet.
    Plain,
    /// A query whose internal requests precede its execution.
    InternalRequests(Box<InternalRequests>),
    /// A schema change, or the commit of a transaction that made some.
    SchemaChange(Box<Change>),
    /// The write of an idempotency key, and the statement that begins after it.
    IdempotencyKey(Box<PendingStatement>),
    /// The flush of a write buffer: the work that follows it, and the rows that stay buffered.
    Flush(Box<AfterFlush>, Arc<phantom_mvcc::Overlay>),
    /// The clock round before a statement (`run::order`).
    ClockRound(Box<PendingStatement>),
    /// The request for the state of logical slots, and the statement that begins after it.
    SlotPositions(Box<PendingStatement>),
    /// The request for a view's timestamp: the statement that begins after it, and the catalog from before it.
    ViewSnapshot(Box<PendingStatement>, Arc<CatalogSnapshot>),
    /// A LOCK TABLE, and the locks that it still needs.
    LockTables(PendingLocks),
    /// A statement of two-phase commit.
    TwoPhase(Box<TwoPhase>),
}

impl Procedure {
    /// Returns the procedure, and leaves `Plain` in its place.
    pub fn take(&mut self) -> Self {
        std::mem::replace(self, Self::Plain)
    }

    pub fn internal_requests(&self) -> Option<&InternalRequests> {
        if let Self::InternalRequests(requests) = self { Some(requests) } else { None }
    }

    pub fn internal_requests_mut(&mut self) -> Option<&mut InternalRequests> {
        if let Self::InternalRequests(requests) = self { Some(requests) } else { None }
    }

    pub fn is_two_phase(&self) -> bool {
        matches!(self, Self::TwoPhase(_))
    }

    pub fn change(&self) -> Option<&Change> {
        if let Self::SchemaChange(change) = self { Some(change) } else { None }
    }

    pub fn change_mut(&mut self) -> Option<&mut Change> {
        if let Self::SchemaChange(change) = self { Some(change) } else { None }
    }
}

/// The rows of a running statement, on their way to its session.
pub struct Output {
    /// Rows that the session has not consumed yet.
    pub batches: VecDeque<Delivery>,
    /// Memory for the batch that the session consumed last, or for the rows of a commit.
    pub memory: Share,
    /// Whether the session waits for rows or the outcome.
    pub is_wanted: bool,
}

impl Running {
    /// Whether its rows must wait for its effects. A client that closes the portal after one row would lose those.
    pub fn holds_rows_back(&self) -> bool {
        match self.stage {
            Stage::Submitted => self
                .query()
                .is_some_and(|planned| planned.reports_effects || !planned.sequences.is_empty()),
            Stage::SettingSequences(_) | Stage::FindingSequences(_) => true,
            _ => false,
        }
    }

    /// Creates the state of a statement. Its number is assigned when it starts.
    pub fn new(statement: Option<Arc<Prepared>>, parameters: Arc<[Datum]>, is_part: bool) -> Self {
        Self {
            number: 0,
            statement,
            parameters,
            is_part,
            stage: Stage::Local,
            procedure: Procedure::Plain,
            output: Output { batches: VecDeque::new(), memory: Share::default(), is_wanted: true },
            group: GroupId::ROWS,
            deadline: None,
            cancelled: None,
            rebound: 0,
            sets: Vec::new(),
            plan: None,
            prefers_replica: false,
            values: Vec::new(),
            spans: false,
            call_result: None,
            original: None,
            progress: None,
            session_poll: None,
            signal_targets: None,
            view: None,
            has_effects: false,
        }
    }

    /// The snapshot of the view that the query reads, at READ COMMITTED.
    pub fn view_snapshot(&self) -> Option<&Snapshot> {
        self.view.as_ref()?.snapshot.as_ref()
    }

    /// Whether the query must not see some of its transaction's writes.
    pub fn hides_writes(&self) -> bool {
        self.view.as_ref().is_some_and(|view| view.writes.is_some())
    }

    /// Takes the state with which `statement`, the running one, can begin again.
    pub fn take_pending(&mut self, statement: Arc<Prepared>) -> PendingStatement {
        let values = match self.procedure.take() {
            Procedure::InternalRequests(requests) => requests.values,
            _ => Vec::new(),
        };
        let (statement, parameters) =
            self.original.clone().unwrap_or((statement, self.parameters.clone()));
        PendingStatement {
            rebound: self.rebound,
            values,
            has_effects: self.has_effects,
            ..PendingStatement::new(statement, parameters, self.is_part)
        }
    }

    /// The statement's plan, if it is a query.
    pub fn query(&self) -> Option<&Arc<Planned>> {
        self.statement.as_ref().and_then(|statement| statement.query())
    }
}

/// The time at which `transaction_timeout` ends a session.
#[derive(Clone, Copy)]
pub struct TransactionDeadline {
    /// See `timed_transaction`.
    transaction: i64,
    pub at: Nanos,
}

impl Session {
    /// A request of the running statement to a group's leader, outside any transaction.
    pub fn request(&self, group: GroupId, work: Work) -> Start {
        let running = self.running.as_ref().expect("a statement is running");
        Start {
            pid: self.pg.identity().pid,
            session_locks: self.held().filter(|locks| locks.group == group),
            lock_timeout_ms: self.pg.settings().lock_timeout_ms(),
            ..Start::new(Owner::Session(self.id, running.number), group, work)
        }
    }

    /// Creates a session for a client of the given protocol.
    pub fn new(id: SessionId, protocol: Protocol, from: &str, identity: Identity) -> Self {
        let pg = match protocol {
            Protocol::Pg | Protocol::PgRead => PgSession::new(identity),
        };
        Self {
            id,
            pg,
            protocol,
            counted: Usage::default(),
            running: None,
            paused: PausedQueries::default(),
            transaction: None,
            parsed_round: None,
            last_seen: Timestamp::MIN,
            locks: None,
            preparing: 0,
            given_up: Arc::default(),
            rebinding: None,
            new_indexes: Vec::new(),
            event: None,
            slot_positions: None,
            has_message_warning: false,
            unlocked: super::transaction::UnlockedUses::default(),
            committing: None,
            superuser_cache: None,
            has_changed_prefixes: false,
            pending_login: None,
            idle_until: None,
            transaction_deadline: None,
            terminates_at: None,
            asked: None,
            closing: false,
            leaves_input: false,
            is_leaving: false,
            is_flooded: false,
            withheld: Withheld::default(),
            arriving: Share::default(),
            kept: Share::default(),
            from: from.into(),
            transport: phantom_pg_catalog::Transport::default(),
            began: None,
            text: Arc::default(),
            timing: Timing::default(),
            has_tables: false,
            is_listed: false,
        }
    }

    /// Enters the session's role in the directory, once it has logged in.
    #[inline]
    pub fn list_role(&mut self, directory: &Directory) {
        if !self.is_listed && !self.pg.role().is_empty() {
            self.is_listed = true;
            if let Some(listed) = directory.by_pid.lock().get_mut(&self.pg.identity().pid) {
                listed.role = Some(self.pg.settings().login_role_oid());
                listed.claim = None;
            }
        }
    }

    /// The newest commit that the session has seen itself, or was given as a session token.
    pub fn seen(&self) -> Timestamp {
        self.last_seen.max(self.pg.settings().session_token())
    }

    /// The staleness bound for an autocommit read. Returns `None` if the work must go to the leader.
    pub fn staleness(&self, work: &Work) -> Option<Staleness> {
        let max_ns = match self.pg.settings().freshness() {
            Freshness::Newest
                if self.running.as_ref().is_some_and(|running| running.prefers_replica) =>
            {
                Some(0)
            }
            Freshness::Newest => return None,
            Freshness::Within(ms) => Some(ms.saturating_mul(1_000_000)),
            Freshness::Any => None,
        };
        let Work::Query(query) = work else { return None };
        let Call::Local { planned, .. } = &query.call else { return None };
        let only_reads = !planned.takes_locks() && planned.sequences.is_empty();
        // A shard's replica has no timestamp in common with that of other tables.
        let is_free = only_reads && !planned.mixes_shards_and_references() && self.held().is_none();
        is_free.then(|| Staleness { max_ns, seen: self.seen() })
    }

    /// Drops the views of the statements that have ended.
    pub fn close_views(&mut self) {
        if let Some(transaction) = &mut self.transaction {
            transaction.views.close_all();
        }
    }

    /// Whether the session needs its connection's attention.
    pub fn needs_attention(&self) -> bool {
        let is_awaited = self.leaves_input || self.is_leaving;
        let has_out = self.pg.has_out() || self.withheld.has_out();
        has_out || self.event.is_some() || self.closing || is_awaited
    }

    /// Reserves memory for a large incoming message. Ends the session if that fails, because the
    /// stream cannot be read past a dropped part of a message.
    pub fn hold_arriving(&mut self, memory: &QueryMemory) {
        let bytes = self.pg.arriving_bytes();
        if bytes > 0 && !self.arriving.is_counted() {
            self.arriving = memory.share();
        }
        if let Err(error) = self.arriving.resize(bytes) {
            self.cancel(error.with_severity(Severity::Fatal));
        }
    }

    /// Reserves memory for the buffered rows of portals. Fails the running statement if there is none.
    pub fn hold_kept(&mut self, memory: &QueryMemory) {
        let bytes = self.pg.kept_bytes();
        if bytes > 0 && !self.kept.is_counted() {
            self.kept = memory.share();
        }
        if let Err(error) = self.kept.resize(bytes) {
            self.cancel(error);
        }
    }

    /// Starts or stops the timer of `transaction_timeout`. A new value does not restart a running timer.
    pub fn watch_transaction(
        &mut self,
        now: Nanos,
        id: super::SessionId,
        deadlines: &mut phantom_base::Set<(Nanos, super::SessionId)>,
    ) {
        let timeout_ms = self.pg.settings().transaction_timeout_ms();
        let timed = crate::pg::timed_transaction(&self.pg).filter(|_| timeout_ms > 0);
        if timed == self.transaction_deadline.map(|deadline| deadline.transaction) {
            return;
        }
        if let Some(former) = self.transaction_deadline.take() {
            deadlines.remove(&(former.at, id));
        }
        if let Some(transaction) = timed {
            // One nanosecond less keeps this deadline apart from, and ahead of, another timeout of the same
            // length.
            let at = now + timeout_ms * 1_000_000 - 1;
            deadlines.insert((at, id));
            self.transaction_deadline = Some(TransactionDeadline { transaction, at });
        }
    }

    /// Fails the current statement with an error. A FATAL error ends the session.
    pub fn cancel(&mut self, error: Error) {
        if !self.pg.is_idle() {
            self.timing.fail(error.sqlstate);
        }
        self.pg.cancel(error);
    }

    /// Starts timing a text that is about to be parsed, and shows it in `pg_stat_activity` if it is the client's.
    pub fn time_text(&mut self, now: Nanos, text: &Arc<str>) {
        self.timing.begin(now, text);
        if !crate::pg::runs_steps(&self.pg) {
            let shown = loggable_prefix(text);
            self.text = if shown.len() < text.len() { shown.into() } else { Arc::clone(text) };
        }
        self.timing.wait(now, Some(Wait::Text));
    }
}

/// A statement that is to begin, for the first time or again.
#[expect(clippy::struct_excessive_bools, reason = "each is an independent fact")]
pub struct PendingStatement {
    pub statement: Arc<Prepared>,
    pub parameters: Arc<[Datum]>,
    pub is_part: bool,
    pub rebound: u32,
    /// The results of internal requests that were completed before the statement was bound again.
    pub values: Vec<Datum>,
    /// See `Running::has_effects`.
    pub has_effects: bool,
    /// Set if it is a paused query: its number, and the results of its calls.
    pub resumes: Option<(u64, CallResults)>,
    /// The plan for the partitions that it has selected.
    pub chosen: Option<Arc<Prepared>>,
    /// Whether it has had its clock round (`run::order`).
    pub is_ordered: bool,
    /// Whether its session has the `SlotPositions` for it.
    pub has_positions: bool,
}

impl PendingStatement {
    pub fn new(statement: Arc<Prepared>, parameters: Arc<[Datum]>, is_part: bool) -> Self {
        Self {
            statement,
            parameters,
            is_part,
            rebound: 0,
            values: Vec::new(),
            has_effects: false,
            resumes: None,
            chosen: None,
            is_ordered: false,
            has_positions: false,
        }
    }
}

/// The work that waits for the flush of a write buffer.
pub(super) enum AfterFlush {
    Statement(Box<PendingStatement>),
    Commit,
    /// PREPARE TRANSACTION, with its name.
    Prepare(String),
}
