//! Work of this node's sessions that spans several groups.
//!
//! A session hands a job over as it would hand a flow to the gateway, and gets the same `FlowEvent`
//! back. The job sends its own flows through the gateway, one at a time to each group.
//!
//! ```text
//! statement  runs a query over several groups     snapshot  fences and opens the local replicas
//! writes     takes its writes to their leaders    storage   the executor's view of them
//! clock      gives snapshots their timestamps       remote    reads shards that are on other nodes
//! fragments  runs parts of a query in parallel      references  keeps reference tables current for shards
//! tables     locks tables in all their groups   load        parses and writes the chunks of a COPY
//! backfill   fills the new storage of a schema change
//! resources  the parts of the node that jobs use
//! demand     fences only the shards that a small statement needs
//! ```

mod backfill;
mod clock;
mod demand;
mod fragments;
mod load;
mod parents;
mod references;
mod remote;
mod resources;
mod run;
mod snapshot;
mod statement;
mod storage;
mod tables;
mod timestamp;
mod writes;

use std::collections::VecDeque;

use phantom_base::sync::Arc;
use phantom_base::{
    Error, GroupId, LogIndex, Map, Nanos, NodeId, Result, Set, Timestamp, sqlstate,
};
use phantom_catalog::{CatalogSnapshot, Table};
use phantom_gateway::cluster::Cluster;
use phantom_gateway::front::FrontId;
use phantom_gateway::{FlowEvent, Gateway, Input, LEADER_WAIT_NS, Owner, SpanResult, Start};
use phantom_leader::admission::{Ticket, Waiter};
use phantom_leader::work::{Draw, FlowId, Level, SessionLocks, ShardReply, ShardWork, Work};
use phantom_leader::{Running, Stepped};
use phantom_mvcc::Overlay;
use phantom_runtime::{Mailbox, Runtime};
use phantom_statement::Planned;
use phantom_types::{Datum, EvalContext, SequenceValues};

pub use self::backfill::{Backfill, Switch};
use self::clock::{ClockRounds, Coverage};
use self::fragments::{Fragments, TaskEvent};
pub use self::fragments::{Plan, Pushdown, encode_facts, is_fragment_message, job_of_message};
pub use self::load::{Load, split_off};
pub use self::parents::locks_proxied_rows;
pub use self::references::ReferenceReads;
pub use self::remote::RemoteReads;
pub use self::resources::Resources;
use self::statement::Statement;
use self::storage::ShardedStorage;
pub use self::tables::TableLocking;
use self::timestamp::SnapshotJob;
pub use self::writes::tables_in;

/// The session that a job works for.
#[derive(Clone, Default)]
pub struct Caller {
    /// Its transaction; `None` for a read that needs none.
    pub transaction: Option<phantom_gateway::Transaction>,
    /// Its pid.
    pub pid: u32,
    /// Its advisory locks.
    pub held: Option<SessionLocks>,
    /// How long it waits for locks, in milliseconds; 0 is no limit.
    pub lock_timeout_ms: u32,
}

impl Caller {
    /// Whether its session holds any lock.
    fn has_locks(&self) -> bool {
        self.held.is_some()
            || self.transaction.as_ref().is_some_and(|transaction| !transaction.groups.is_empty())
    }
}

/// A query to run over several groups.
pub struct Query {
    /// Its session.
    pub caller: Caller,
    /// Its plan.
    pub planned: Arc<Planned>,
    /// The values of its parameters.
    pub parameters: Arc<[Datum]>,
    /// The context in which its expressions are evaluated.
    pub eval: EvalContext,
    /// Whether foreign keys may be left to the commit.
    pub defers: bool,
    /// The statement's tables that other transactions may have rewritten since the snapshot.
    pub changed_tables: Vec<Arc<Table>>,
    /// The tables that its transaction has read before, whose marks its fences check.
    pub repeated_reads: phantom_leader::RepeatedReads,
    /// Its distributed plan, of which `planned` is the gateway's part.
    pub pushdown: Option<Pushdown>,
    /// The values of sequences that were allocated for it already.
    pub values: Vec<SequenceValues>,
    /// Set if the query reads at a statement's view that lacks later writes to its tables.
    pub view: Option<ViewWrites>,
    /// The first flow of an attempt at an outdated view, whose locks the query takes over.
    pub former_locks: Option<FlowId>,
    /// How often conflicts have given its view a new timestamp.
    pub renewals: u32,
    /// Set if it probably needs few shards: those that are known already. It fences the others on demand.
    pub first_sets: Option<Set<u32>>,
}

/// A transaction's writes as a statement's view shows them.
#[derive(Clone)]
pub struct ViewWrites {
    /// The writes from before the statement.
    pub groups: Map<GroupId, phantom_gateway::Written>,
    /// The OIDs of the tables that the statement's routines and triggers have written since.
    pub written_by_routines: Set<u32>,
}

impl Query {
    fn level(&self) -> Level {
        self.caller
            .transaction
            .as_ref()
            .map_or(Level::ReadCommitted, |transaction| transaction.level)
    }

    fn read_ts(&self) -> Option<Timestamp> {
        let served = self.pushdown.as_ref().and_then(Pushdown::read_ts);
        served.or_else(|| self.caller.transaction.as_ref()?.read_ts)
    }

    /// Whether it reads at the timestamp of a statement's view, which the session renews after a conflict.
    fn has_view_timestamp(&self) -> bool {
        self.level() == Level::ReadCommitted && self.read_ts().is_some()
    }

    /// The rows and the intents that its transaction has written in a group.
    fn written_in(&self, group: GroupId) -> (Arc<Overlay>, Arc<[u64]>) {
        let written =
            self.caller.transaction.as_ref().and_then(|transaction| transaction.groups.get(&group));
        written
            .map_or_default(|written| (Arc::clone(&written.overlay), Arc::clone(&written.intents)))
    }

    /// The number of its transaction's log entries with intents.
    fn intent_count(&self) -> usize {
        self.caller
            .transaction
            .iter()
            .flat_map(|transaction| transaction.groups.values())
            .map(|written| written.intents.len())
            .sum()
    }

    /// The bytes of all rows that its transaction holds on this node.
    fn written_bytes(&self) -> usize {
        self.caller.transaction.as_ref().map_or(0, phantom_gateway::Transaction::size_bytes)
    }
}

/// The end of a query's pause.
pub struct Resumption {
    /// The results of its calls.
    pub results: phantom_executor::CallResults,
    /// The session's formats after those calls.
    pub format: Arc<phantom_types::SessionFormat>,
    /// For a query that writes or locks beside calls with effects: its session's present state, and its own view.
    pub transaction: Option<(Caller, ViewWrites)>,
    /// Whether it is a cursor. Other statements may then have run since its pause, whose work its failure must not undo.
    pub is_cursor: bool,
}

/// A job.
pub enum Request {
    /// Runs a query. Ends as `SpanResult`, or as `Finished` without a transaction.
    Query(Box<Query>),
    /// Takes a transaction's snapshot. Ends as `Snapshot`.
    Snapshot {
        /// The database whose acknowledged commits it must all cover, even if that makes it fail.
        strict_in: Option<u32>,
    },
    /// Sends a request to each of several groups at once, and joins their answers.
    Each(Caller, Vec<(GroupId, Work)>),
    /// Locks tables in all their groups. Ends as `SpanResult`.
    Tables(Caller, TableLocking),
    /// Runs one step of a bulk load. Ends as `Loaded`.
    Load(Box<Load>),
    /// Fills the new storage of a schema change, and locks its tables. Ends as `SpanResult`.
    Backfill(Caller, Box<Backfill>),
}

/// The resources available to one step of a job.
struct Context<'a> {
    node: &'a mut Resources,
    gateway: &'a mut Gateway,
    cluster: &'a mut dyn Cluster,
    now: Nanos,
}

impl Context<'_> {
    fn step(&mut self, input: Input) {
        self.gateway.step(input, phantom_gateway::Context { leaders: self.cluster, now: self.now });
    }
}

/// An event that a job waits for, other than a reply from a leader or a worker.
#[derive(Clone, Copy)]
enum Wait {
    /// A clock round, until a deadline.
    Clock(u64, Nanos),
    /// An index of a local replica, until a deadline.
    Replica(GroupId, LogIndex, Nanos),
    /// The log, which must cover the clock before the clock issues timestamps.
    Timestamps,
    /// The end of a pause.
    Until(Nanos),
}

/// The handle through which a job sends flows, starts workers and reports to its owner.
struct Flows<'a, 'c> {
    context: &'a mut Context<'c>,
    id: u64,
    job: &'a mut JobLink,
    queues: &'a mut Queues,
}

/// A job's connection to its owner and its leaders.
struct JobLink {
    owner: Owner,
    caller: Caller,
    in_flight: Set<GroupId>,
    /// `Routes::voter_changes` when its last clock round began; `None` if that round was partial.
    covered_voters: Option<u64>,
    /// Set once a statement has used the workers.
    ticket: Option<Ticket>,
    /// Whether the last report to the owner was a wait for admission.
    is_reported_queued: bool,
    end: Option<FlowEvent>,
}

/// The pending waits of jobs, and the results queued for their owners.
struct Queues {
    rounds: ClockRounds,
    waiting: Map<u64, Wait>,
    stepped: Mailbox<(u64, Stepped)>,
    loaded: Mailbox<(u64, Result<load::TaskOutput>)>,
    backfilled: Mailbox<(u64, backfill::TaskOutput)>,
    results: VecDeque<(Owner, FlowEvent)>,
    fragments: Fragments,
}

impl Flows<'_, '_> {
    /// Sends a request that is not part of the transaction.
    fn send(&mut self, group: GroupId, work: Work) {
        self.start(group, work, None);
    }

    /// Sends a request as a part of the transaction, if there is one.
    fn send_part(&mut self, group: GroupId, work: Work) {
        let mut part =
            self.job.caller.transaction.as_ref().map(|transaction| transaction.part(group));
        if let (Some(part), Work::Shard(ShardWork::Fence(_))) = (&mut part, &work) {
            // A fence reads no rows, so none travel.
            (part.overlay, part.intents) = Default::default();
        }
        self.start(group, work, part);
    }

    fn start(
        &mut self,
        group: GroupId,
        work: Work,
        part: Option<phantom_gateway::TransactionPart>,
    ) {
        let Caller { pid, held, lock_timeout_ms, .. } = self.job.caller;
        let held = held.filter(|locks| locks.group == group);
        let start = Start::new(Owner::Span(self.id, group), group, work);
        self.job.in_flight.insert(group);
        self.context.step(Input::Start(Start {
            part,
            pid,
            session_locks: held,
            lock_timeout_ms,
            ..start
        }));
    }

    /// The catalog of all databases, with the changes of the job's transaction.
    fn catalog(&self) -> Arc<CatalogSnapshot> {
        let written = self
            .job
            .caller
            .transaction
            .as_ref()
            .and_then(|transaction| transaction.groups.get(&GroupId::ROWS));
        self.context.node.catalog.with_written(written.map(|written| &*written.overlay))
    }

    /// Requests values of sequences, by OID and count.
    fn request_values(&mut self, calls: Vec<(u32, u64)>) {
        for (group, draw) in Draw::taking(&self.catalog(), calls) {
            let work = Work::Shard(ShardWork::Draw(Box::new(draw)));
            // Sequences that the transaction has created or altered are in its overlay.
            if self.has_visited(group) {
                self.send_part(group, work);
            } else {
                self.send(group, work);
            }
        }
    }

    /// Returns unused values of sequences to their leaders.
    fn give_back(&mut self, unused: Vec<SequenceValues>) {
        for (group, draw) in Draw::returning(&self.catalog(), unused) {
            self.send(group, Work::Shard(ShardWork::Draw(Box::new(draw))));
        }
    }

    /// Whether a leader has not answered yet.
    fn is_waiting(&self) -> bool {
        !self.job.in_flight.is_empty()
    }

    fn has_visited(&self, group: GroupId) -> bool {
        let transaction = self.job.caller.transaction.as_ref();
        transaction
            .is_some_and(|transaction| self.context.gateway.has_visited(transaction.txn, group))
    }

    fn next_flow(&self) -> FlowId {
        self.context.gateway.next_flow()
    }

    /// Releases the locks and intents of the transaction's flows from this one on.
    fn undo(&mut self, from: FlowId) {
        if let Some(transaction) = &self.job.caller.transaction {
            self.context.step(Input::Undo(transaction.txn, from));
        }
    }

    fn wait(&mut self, wait: Wait) {
        self.queues.waiting.insert(self.id, wait);
    }

    fn await_clock_round(&mut self) {
        let round = self.queues.rounds.join();
        self.job.covered_voters = Some(self.context.cluster.routes().voter_changes());
        self.wait(Wait::Clock(round, self.context.now + LEADER_WAIT_NS));
    }

    /// Whether the last clock round may have missed a commit: it was partial, or voters have changed since.
    fn has_partial_round(&self) -> bool {
        self.job.covered_voters != Some(self.context.cluster.routes().voter_changes())
    }

    /// Gives a run to the SQL workers until it has something to report.
    fn work(&mut self, running: Box<Running>, storage: &ShardedStorage) {
        storage.run(&self.context.node.runtime, running, &self.queues.stepped, self.id);
    }

    fn notify(&mut self, result: FlowEvent) {
        self.queues.results.push_back((self.job.owner, result));
    }

    /// Reports values of sequences at once: `currval` has them even if the statement fails.
    fn report_sequences(&mut self, allocated: phantom_types::SideEffects) {
        if !allocated.is_empty() {
            self.notify(FlowEvent::Sequences(allocated));
        }
    }

    /// Reports scanned rows.
    fn report_rows_read(&mut self, count: Option<u64>) {
        if let Some(count) = count {
            self.notify(FlowEvent::RowsRead(count));
        }
    }

    /// The admission ticket for a new task of the job.
    fn ticket(&mut self) -> Ticket {
        let new = || self.context.node.heavy.ticket(Waiter::Span(self.id));
        self.job.ticket.get_or_insert_with(new).share()
    }

    /// Whether the job waits for admission on this node.
    fn is_queued(&self) -> bool {
        self.job.ticket.as_ref().is_some_and(Ticket::is_queued)
    }

    /// Reports the start or the end of a wait for admission, here or on another node.
    fn report_queued(&mut self, is_queued_elsewhere: bool) {
        let is_queued = is_queued_elsewhere || self.is_queued();
        if std::mem::replace(&mut self.job.is_reported_queued, is_queued) != is_queued {
            self.notify(FlowEvent::Queued(is_queued));
        }
    }

    fn end(&mut self, result: FlowEvent) {
        self.job.end = Some(result);
    }
}

enum JobKind {
    Statement(Box<Statement>),
    Snapshot(SnapshotJob),
    /// Holds the unsent requests, and the answers joined so far.
    Each(Vec<(GroupId, Work)>, Option<FlowEvent>),
    Tables(TableLocking),
    Load(Box<Load>),
    Backfill(Box<Backfill>),
}

/// An event for one job.
enum Event {
    Start,
    Resume,
    Answer(GroupId, FlowEvent),
    Stepped(Stepped),
    Loaded(Result<load::TaskOutput>),
    Backfilled(backfill::TaskOutput),
    Credit(usize),
    Served(Box<Resumption>),
    Task(TaskEvent),
    Failed(Error),
}

impl JobKind {
    fn step(&mut self, event: Event, flows: &mut Flows<'_, '_>) -> Result<()> {
        match (self, event) {
            (_, Event::Failed(error)) => return Err(error),
            (Self::Load(load), event) => return load.step(event, flows),
            (Self::Statement(statement), Event::Start) => return statement.start(flows),
            (Self::Statement(statement), Event::Resume) => return statement.resume(flows),
            (Self::Statement(statement), Event::Answer(answering_group, result)) => {
                return statement.answered(answering_group, result, flows);
            }
            (Self::Statement(statement), Event::Stepped(stepped)) => {
                return statement
                    .stepped(stepped, flows)
                    .or_else(|error| statement.on_error(error, flows));
            }
            (Self::Statement(statement), Event::Served(resumption)) => {
                return statement.served(*resumption, flows);
            }
            (Self::Statement(statement), Event::Credit(bytes)) => {
                statement.add_credit(bytes, flows);
            }
            (Self::Statement(statement), Event::Task(event)) => {
                return statement.on_task(event, flows);
            }
            (Self::Snapshot(snapshot), event) => return snapshot.step(event, flows),
            (Self::Each(requests, _), Event::Start) => {
                for (group, work) in std::mem::take(requests) {
                    flows.send_part(group, work);
                }
            }
            (Self::Each(_, joined), Event::Answer(group, result)) => {
                let result = join(joined.take(), group, result)?;
                if flows.is_waiting() { *joined = Some(result) } else { flows.end(result) }
            }
            (Self::Tables(locking), Event::Start) => locking.start(flows),
            (Self::Tables(locking), Event::Answer(answering_group, result)) => {
                if let Some(kept) = locking.answered(answering_group, result, flows)? {
                    flows.end(FlowEvent::Spanned(Box::new(SpanResult {
                        count: 1,
                        accepted_writes: kept,
                    })));
                }
            }
            (Self::Backfill(backfill), Event::Start) => backfill.start(flows),
            (Self::Backfill(backfill), Event::Resume) => backfill.end_step(flows),
            (Self::Backfill(backfill), Event::Answer(answering_group, result)) => {
                return backfill.answered(answering_group, result, flows);
            }
            (Self::Backfill(backfill), Event::Backfilled(worked)) => {
                return backfill.on_task_output(worked, flows);
            }
            (Self::Statement(_) | Self::Each(..) | Self::Tables(_) | Self::Backfill(_), _) => {}
        }
        Ok(())
    }
}

/// Adds a group's answer to those of the other groups.
fn join(joined: Option<FlowEvent>, group: GroupId, result: FlowEvent) -> Result<FlowEvent> {
    Ok(match (joined, result) {
        (_, FlowEvent::Failed(error)) => return Err(error),
        (None, FlowEvent::Uncommitted(kept)) => FlowEvent::Spanned(Box::new(SpanResult {
            count: 0,
            accepted_writes: vec![(group, *kept)],
        })),
        (Some(FlowEvent::Spanned(mut all)), FlowEvent::Uncommitted(kept)) => {
            all.accepted_writes.push((group, *kept));
            FlowEvent::Spanned(all)
        }
        (Some(FlowEvent::SystemRows(all)), FlowEvent::SystemRows(rows)) => {
            FlowEvent::SystemRows([all, rows].concat())
        }
        (
            Some(FlowEvent::Shard(ShardReply::Waits(all))),
            FlowEvent::Shard(ShardReply::Waits(waits)),
        ) => FlowEvent::Shard(ShardReply::Waits([all, waits].concat())),
        (Some(FlowEvent::Fenced(mut all)), FlowEvent::Shard(ShardReply::Fenced(index, _))) => {
            all.push((group, index));
            FlowEvent::Fenced(all)
        }
        (None, FlowEvent::Shard(ShardReply::Fenced(index, _))) => {
            FlowEvent::Fenced(vec![(group, index)])
        }
        (Some(FlowEvent::Finished(..)), result @ FlowEvent::Finished(..)) | (None, result) => {
            result
        }
        _ => return Err(Error::internal("groups sent different kinds of reply to one request")),
    })
}

/// All jobs of a front.
pub struct Spans {
    front: FrontId,
    intents_from_bytes: usize,
    jobs: Map<u64, (JobKind, JobLink)>,
    by_owner: Map<Owner, u64>,
    next: u64,
    events: VecDeque<(u64, Event)>,
    queues: Queues,
}

impl Spans {
    /// Creates the state with no jobs.
    pub fn new(front: FrontId, runtime: &Runtime, intents_from_bytes: usize) -> Self {
        let queues = Queues {
            rounds: ClockRounds::default(),
            waiting: Map::new(),
            stepped: runtime.mailbox(),
            loaded: runtime.mailbox(),
            backfilled: runtime.mailbox(),
            results: VecDeque::new(),
            fragments: Fragments::new(runtime),
        };
        let (jobs, by_owner, events) = (Map::new(), Map::new(), VecDeque::new());
        Self { front, intents_from_bytes, jobs, by_owner, next: front.number(1), events, queues }
    }

    /// A transaction that has written more bytes than this writes intents.
    #[inline]
    pub fn intents_from_bytes(&self) -> usize {
        self.intents_from_bytes
    }

    /// Queues a job. An owner has one at a time, and `Each` has at least one request.
    pub fn submit(&mut self, owner: Owner, request: Request, gateway: &Gateway) {
        let (caller, kind) = match request {
            Request::Query(query) => {
                let caller = query.caller.clone();
                (caller, JobKind::Statement(Box::new(Statement::new(*query, gateway.next_flow()))))
            }
            Request::Snapshot { strict_in } => {
                (Caller::default(), JobKind::Snapshot(SnapshotJob::new(strict_in)))
            }
            Request::Tables(caller, locking) => (caller, JobKind::Tables(locking)),
            Request::Load(load) => (load.caller().clone(), JobKind::Load(load)),
            Request::Backfill(caller, backfill) => (caller, JobKind::Backfill(backfill)),
            Request::Each(caller, requests) => {
                assert!(!requests.is_empty(), "a job without requests would never end");
                (caller, JobKind::Each(requests, None))
            }
        };
        let id = self.front.take(&mut self.next);
        let (in_flight, covered_voters, ticket, is_reported_queued, end) = Default::default();
        let link =
            JobLink { owner, caller, in_flight, covered_voters, ticket, is_reported_queued, end };
        self.jobs.insert(id, (kind, link));
        assert!(self.by_owner.insert(owner, id).is_none(), "{owner:?} already has a job");
        self.events.push_back((id, Event::Start));
    }

    /// Adds credit after an owner has consumed this many bytes of rows.
    pub fn add_credit(&mut self, owner: Owner, bytes: usize) {
        if let Some(id) = self.by_owner.get(&owner) {
            self.events.push_back((*id, Event::Credit(bytes)));
        }
    }

    /// Continues an owner's paused query. Returns false if there is none.
    pub fn resume(&mut self, owner: Owner, resumption: Resumption) -> bool {
        let id = self.by_owner.get(&owner);
        self.events.extend(id.map(|id| (*id, Event::Served(Box::new(resumption)))));
        id.is_some()
    }

    /// Ends an owner's job, if it has one. The owner receives no further results.
    pub fn cancel(
        &mut self,
        owner: Owner,
        gateway: &mut Gateway,
        context: phantom_gateway::Context<'_>,
    ) {
        self.queues.results.retain(|(to, _)| *to != owner);
        if let Some(id) = self.by_owner.get(&owner).copied() {
            self.remove(id, gateway, context);
        }
    }

    fn remove(&mut self, id: u64, gateway: &mut Gateway, context: phantom_gateway::Context<'_>) {
        let (_, link) = self.jobs.remove(&id).expect("the job exists");
        self.by_owner.remove(&link.owner);
        self.queues.waiting.remove(&id);
        self.queues.fragments.forget(id);
        for group in link.in_flight {
            gateway.step(Input::Cancel(Owner::Span(id, group)), context);
        }
    }

    /// Handles the result of a job's flow.
    pub fn answered(&mut self, id: u64, group: GroupId, result: FlowEvent) {
        if matches!(result, FlowEvent::Progress(_) | FlowEvent::RowsRead(_) | FlowEvent::Queued(_))
        {
            // The flow goes on.
            self.queues.results.extend(self.jobs.get(&id).map(|(_, job)| (job.owner, result)));
        } else {
            self.events.push_back((id, Event::Answer(group, result)));
        }
    }

    /// A job has entered the queue of heavy statements, or was admitted.
    pub fn on_admission(&mut self, id: u64) {
        self.events.push_back((id, Event::Task(TaskEvent::Admission)));
    }

    /// Takes a peer's answer to a clock round.
    pub fn clock_answered(&mut self, peer: NodeId, round: u64) {
        self.queues.rounds.note_answer(peer, self.front.count_of(round));
    }

    /// Queues the events from workers, clock rounds and replicas.
    pub fn poll(&mut self, cluster: &mut dyn Cluster, now: Nanos) {
        let Queues { rounds, waiting, stepped, loaded, backfilled, fragments, .. } =
            &mut self.queues;
        self.events
            .extend(fragments.poll(now).into_iter().map(|(id, event)| (id, Event::Task(event))));
        self.events.extend(stepped.take().into_iter().map(|(id, step)| (id, Event::Stepped(step))));
        self.events
            .extend(loaded.take().into_iter().map(|(id, output)| (id, Event::Loaded(output))));
        let backfilled = backfilled.take().into_iter();
        self.events.extend(backfilled.map(|(id, output)| (id, Event::Backfilled(output))));

        waiting.retain(|id, wait| {
            let event = match *wait {
                Wait::Clock(round, _)
                    if cluster.is_settled()
                        && let Some(coverage) = rounds.coverage(round, cluster) =>
                {
                    if let (Coverage::Partial, Some((_, job))) = (coverage, self.jobs.get_mut(id)) {
                        job.covered_voters = None;
                    }
                    Event::Resume
                }
                Wait::Clock(_, give_up) if now >= give_up => Event::Failed(no_majority(cluster)),
                Wait::Replica(group, index, give_up)
                    if cluster.applied_index(group) >= index || now >= give_up =>
                {
                    Event::Resume
                }
                Wait::Timestamps if cluster.tick().is_some() => Event::Resume,
                Wait::Until(end) if now >= end => Event::Resume,
                _ => return true,
            };
            self.events.push_back((*id, event));
            false
        });
    }

    /// The clock round to send to all peers, if one is due.
    pub fn round_to_send(&mut self, now: Nanos) -> Option<u64> {
        let is_wanted = self.queues.waiting.values().any(|wait| matches!(wait, Wait::Clock(..)));
        is_wanted.then(|| self.queues.rounds.take_due(now))?.map(|round| self.front.number(round))
    }

    /// The earliest timer deadline.
    pub fn next_deadline(&self) -> Option<Nanos> {
        let deadlines = self.queues.waiting.values().filter_map(|wait| match wait {
            Wait::Clock(..) => Some(self.queues.rounds.resend_at()),
            Wait::Replica(_, _, end) | Wait::Until(end) => Some(*end),
            Wait::Timestamps => None,
        });
        deadlines.chain(self.queues.fragments.next_deadline()).min()
    }

    /// Whether a job waits for the clock, the peers or a replica. No event ends such a wait: `poll` finds its end.
    pub fn awaits_cluster(&self) -> bool {
        self.queues.waiting.values().any(|wait| !matches!(wait, Wait::Until(_)))
    }

    /// Whether `step` or `next_result` has something to do.
    #[inline]
    pub fn has_work(&self) -> bool {
        !self.events.is_empty() || !self.queues.results.is_empty()
    }

    /// The next result for an owner.
    #[inline]
    pub fn next_result(&mut self) -> Option<(Owner, FlowEvent)> {
        self.queues.results.pop_front()
    }

    /// Handles one queued event; false if there is none.
    pub fn step(
        &mut self,
        node: &mut Resources,
        gateway: &mut Gateway,
        cluster: &mut dyn Cluster,
        now: Nanos,
    ) -> bool {
        let Some((id, event)) = self.events.pop_front() else { return false };
        let Some((kind, job)) = self.jobs.get_mut(&id) else { return true };
        if let Event::Answer(group, _) = &event {
            job.in_flight.remove(group);
        }
        let context = &mut Context { node, gateway, cluster, now };
        let result = kind.step(event, &mut Flows { context, id, job, queues: &mut self.queues });
        let Some(end) = result.as_ref().err().cloned().map(FlowEvent::Failed).or(job.end.take())
        else {
            return true;
        };
        let (owner, txn) =
            (job.owner, job.caller.transaction.as_ref().map(|transaction| transaction.txn));
        let first_flow = match kind {
            JobKind::Statement(statement) => Some(statement.first_flow()),
            JobKind::Backfill(backfill) => Some(backfill.first_flow()),
            JobKind::Snapshot(_) | JobKind::Each(..) | JobKind::Tables(_) | JobKind::Load(_) => {
                None
            }
        };
        let context = phantom_gateway::Context { leaders: cluster, now };
        // Remove the job before its result is queued, so that the session finds its overlays unshared.
        self.remove(id, gateway, context);
        if let (Err(_), Some(txn), Some(from)) = (result, txn, first_flow) {
            // The session may bind the statement again, and must not meet these intents.
            gateway.step(Input::Undo(txn, from), context);
        }
        self.queues.results.push_back((owner, end));
        true
    }
}

fn no_majority(cluster: &dyn Cluster) -> Error {
    let message = "cannot take a snapshot: a majority of the nodes does not answer";
    let message = phantom_gateway::with_unreachable(message.to_owned(), cluster);
    Error::new(sqlstate::CANNOT_CONNECT_NOW, message)
        .with_hint("Nothing was done. See `phantomdb status` for the members that are missing.")
}
