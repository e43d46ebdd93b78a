//! The client sessions of this node: the driver of the sans-IO protocol sessions behind its listeners.
//!
//! A session makes one request at a time. SQL text is parsed and bound on the parse pool, unless the
//! plan cache has it. Statements by key go to the gateway at once. Planning decisions and schema changes
//! become events for the control plane, whose answer resumes the session. All of this runs on one front's
//! thread, in `Sessions::turn`. A session knows its protocol and the gateway; it knows groups only by
//! id.
//!
//! ```text
//! state                 one session and its statement
//! table                 the open sessions, by id and by pid
//! catalogs              the catalog as each session sees it
//! plans                 preparation of statements
//! plan_cache            bound statements, by their text
//! connection            input, output, open and close
//! withheld              output that waits for the release of locks
//! texts                 parsing and binding on the parse pool
//! shape                 the reuse of plans for texts that differ in literals
//! run                   execution of statements
//! decisions             requests to the control plane
//! calls                 the requests of routines
//! cancel                cancellation and timeouts
//! signals               routing of cancel requests and signals by pid
//! terminations          the wait of `pg_terminate_backend`
//! deferred_termination  the end of a session that is committing
//! senders               cancellation and end of replication connections
//! slow                  statement timing, the slow statement log
//! progress              `pg_stat_progress_*`
//! statistics            `pg_stat_statements`
//! transaction           uncommitted writes, COMMIT
//! sequences             `setval`
//! roles                 logins and privileges
//! temporary             the schemas of temporary tables
//! directory             the state that all fronts share
//! session_poll          polls of the sessions of all fronts and nodes, for `pg_stat_activity`
//! own                   internal sessions
//! internal_requests     requests sent before a statement runs
//! ```

mod calls;
mod cancel;
mod catalogs;
mod connection;
mod decisions;
mod deferred_termination;
mod directory;
mod internal_requests;
mod own;
mod plan_cache;
mod plans;
mod progress;
mod roles;
mod run;
mod senders;
mod sequences;
mod session_poll;
mod shape;
mod signals;
mod slow;
mod state;
mod statistics;
mod table;
mod temporary;
mod terminations;
#[cfg(test)]
mod tests;
mod texts;
mod transaction;
mod withheld;

use catalogs::SessionCatalogs;
use decisions::routes::Routes;
use internal_requests::notifications::Listeners;
use phantom_base::sync::{Arc, Ordering};
use phantom_base::{Clock, Map, Nanos, SecureRandom, SeededRandom, Set};
use phantom_catalog::CatalogSnapshot;
use phantom_distsql::Spans;
use phantom_gateway::commit::Commits;
use phantom_gateway::front::FrontId;
use phantom_gateway::{Gateway, Leaders, Owner};
use phantom_leader::catalog::Catalog;
use phantom_mvcc::Horizon;
use phantom_pg_catalog::Usage;
use phantom_runtime::{Mailbox, Pool, Runtime};
use phantom_settings::CLUSTER_SETTINGS;
use phantom_types::Sizes;
use plan_cache::PlanCache;
use signals::Signals;
use slow::StatementMetrics;
use state::{PendingStatement, Stage};
use table::SessionTable;
use temporary::TemporarySchemas;
use terminations::Terminations;
use transaction::two_phase;

use crate::health::Profile;
use crate::pg::{Identity, Job, Outcome, Progress, Request};

/// The low bits of a pid, which identify the session. The rest identifies the node.
const SLOT_BITS: u32 = 21;
/// A pid is a positive `int4`, so it has room for a node id's remainder by this. The control plane
/// gives no two nodes the same remainder, and none 0.
pub const PID_NODES: u32 = 1 << (31 - SLOT_BITS);
/// The number of distinct pids on one node.
const SLOTS: usize = 1 << SLOT_BITS;
/// The limit on one session's steps in one turn, for fairness.
const STEPS_PER_TURN_MAX: u32 = 256;

/// A session's number on this node.
pub type SessionId = u64;

/// The protocol of the listener that a client connected to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// The PostgreSQL protocol.
    Pg,
    /// The PostgreSQL protocol for readers: sessions cannot write, and read this node's replicas.
    PgRead,
}

pub use decisions::SessionEvent;
pub use decisions::builds::BuildWait;
pub use deferred_termination::serve_disconnected;
pub use directory::Directory;
pub use own::{InternalOutput, Recipient};
pub use plans::CatalogWait;
pub use roles::logins::Logins;
pub use session_poll::{CountedSession, PollId, PollMessage, PollQuestion, SessionPoll};
pub use signals::node_part;
pub use state::SessionOut;
pub use terminations::{TerminationCall, TerminationMessage, TerminationOutcome};
pub use withheld::{awaits_releases, on_locks_released};

/// The services of the gateway and the leaders that sessions use during a turn, and the time of that turn.
pub struct TxnServices<'a> {
    /// Sends requests to group leaders.
    pub gateway: &'a mut Gateway,
    /// Runs jobs that span groups.
    pub spans: &'a mut Spans,
    /// Commits across groups.
    pub commits: &'a mut Commits,
    /// This node's view of the cluster.
    pub leaders: &'a dyn Leaders,
    /// Monotonic time.
    pub now: Nanos,
    /// Wall time in microseconds since 2000-01-01 UTC.
    pub wall_us: i64,
}

impl TxnServices<'_> {
    /// Passes an input to the gateway.
    fn send(&mut self, input: phantom_gateway::Input) {
        let context = phantom_gateway::Context { leaders: self.leaders, now: self.now };
        // The statement may be a job that spans groups instead of a flow.
        match input {
            phantom_gateway::Input::Consumed(owner, bytes) => self.spans.add_credit(owner, bytes),
            phantom_gateway::Input::Cancel(owner) => {
                self.spans.cancel(owner, self.gateway, context);
            }
            _ => {}
        }
        self.gateway.step(input, context);
    }
}

/// All sessions of a front.
pub struct Sessions {
    node: u32,
    front: FrontId,
    directory: Arc<Directory>,
    /// The polls of all sessions that are under way.
    pub polls: session_poll::SessionPolls,
    limit: usize,
    catalog: Catalog,
    catalogs: SessionCatalogs,
    runtime: Arc<Runtime>,
    prepared: Mailbox<plans::PrepareResult>,
    local: Mailbox<run::LocalRun>,
    /// The sessions whose conversions have ended.
    converted: Mailbox<SessionId>,
    /// The queue of heavy statements; without it, all run at once.
    pub heavy: Option<Arc<phantom_leader::admission::HeavyQueue>>,
    /// The reads for which this node keeps old versions.
    pub horizon: Arc<Horizon>,
    cache: PlanCache,
    routes: Routes,
    sequence_values: run::SharedSequenceValues,
    live: SessionTable,
    next: SessionId,
    next_event: u64,
    next_statement: u64,
    ready: Set<SessionId>,
    /// Sessions that have advanced, and may have output or events for their connection.
    notify: Set<SessionId>,
    deadlines: Set<(Nanos, SessionId)>,
    /// The times at which sleeping sessions wake.
    wakes: Set<(Nanos, SessionId)>,
    /// Cancel requests and signals that are on their way.
    pub signals: Signals,
    terminations: Terminations,
    /// The sessions that finish a commit after their connections have closed.
    disconnected: Set<SessionId>,
    /// The replication connections.
    pub senders: senders::Senders,
    listeners: Listeners,
    /// The source of relation sizes.
    sizes: Arc<dyn Sizes>,
    /// The node's start time, in microseconds since 2000-01-01 UTC.
    started: Option<i64>,
    /// Counts and times of statements.
    pub metrics: StatementMetrics,
    /// The clock for the timings of EXPLAIN ANALYZE.
    clock: Option<Arc<dyn Clock>>,
    /// Sessions that wait for a barrier on the catalog's group.
    catalog_waits: Vec<CatalogWait>,
    build_waits: Vec<BuildWait>,
    /// The source of randomness for volatile functions.
    random: SecureRandom,
    logins: Logins,
    /// The internal sessions.
    own: own::InternalSessions,
    /// The agreed wall time in Unix milliseconds, for statements that read no table.
    pub clock_ms: u64,
    /// The schemas of the sessions' temporary tables.
    pub temporary: TemporarySchemas,
    /// Whether this node is a standby rather than the primary.
    is_standby: bool,
    profile: Arc<Profile>,
    /// Usage counters of closed sessions, by database.
    usage: Map<u32, Usage>,
}

impl Sessions {
    /// Creates a front without sessions. The node admits at most `limit` on all its fronts.
    pub fn new(
        node: u32,
        front: FrontId,
        directory: Arc<Directory>,
        limit: usize,
        catalog: Catalog,
        runtime: Arc<Runtime>,
    ) -> Self {
        let (prepared, local) = (runtime.mailbox(), runtime.mailbox());
        Self {
            node,
            front,
            terminations: Terminations::default(),
            disconnected: Set::new(),
            senders: senders::Senders::default(),
            signals: Signals::new(node, front, Arc::clone(&directory)),
            metrics: StatementMetrics::new(front, Arc::clone(&directory), catalog.clone()),
            temporary: TemporarySchemas::new(node, Arc::clone(&directory), catalog.clone()),
            polls: session_poll::SessionPolls::new(front.index(), Arc::clone(&directory)),
            directory,
            limit: limit.min(SLOTS - 1),
            sizes: Arc::new(catalog.clone()),
            catalogs: SessionCatalogs::new(catalog.clone(), front),
            catalog,
            converted: runtime.mailbox(),
            runtime,
            prepared,
            local,
            cache: PlanCache::default(),
            routes: Routes::default(),
            sequence_values: run::SharedSequenceValues::default(),
            live: SessionTable::default(),
            next: front.number(1),
            next_event: 1,
            next_statement: 1,
            ready: Set::new(),
            notify: Set::new(),
            deadlines: Set::new(),
            wakes: Set::new(),
            listeners: Listeners::default(),
            started: None,
            clock: None,
            heavy: None,
            horizon: Arc::default(),
            catalog_waits: Vec::new(),
            build_waits: Vec::new(),
            random: SecureRandom::seeded_from(&mut SeededRandom::new(node.into())),
            logins: Logins::new(Vec::new(), [0; 32]),
            own: own::InternalSessions::default(),
            clock_ms: 0,
            is_standby: false,
            profile: Arc::default(),
            usage: Map::new(),
        }
    }

    /// Sets whether this node is a standby rather than the primary.
    pub fn set_standby(&mut self, is_standby: bool) {
        self.is_standby = is_standby;
    }

    /// Sets the node's profile, as supplied by the control plane.
    pub fn describe(&mut self, profile: Arc<Profile>) {
        for name in CLUSTER_SETTINGS {
            let value = profile.setting(name);
            if value != self.profile.setting(name) {
                for session in self.live.values_mut() {
                    session.pg.follow_cluster(name, value);
                }
            }
        }
        self.profile = profile;
    }

    /// Sets the source of randomness for volatile functions.
    pub fn set_random_source(&mut self, random: SecureRandom) {
        self.random = random;
    }

    /// Sets the clock for the timings of EXPLAIN ANALYZE.
    pub fn set_clock(&mut self, clock: Arc<dyn Clock>) {
        self.clock = Some(clock);
    }

    /// Runs one turn: handles messages from other fronts, workers' results and timers, then advances every
    /// ready session. Returns whether any progress was made.
    pub fn turn(&mut self, services: &mut TxnServices<'_>) -> bool {
        self.started
            .get_or_insert_with(|| *self.directory.started.get_or_init(|| services.wall_us));
        let mut has_progressed = self.read_messages(services);
        for prepared in self.prepared.take() {
            has_progressed = true;
            self.on_prepared(services, prepared);
        }
        for local in self.local.take() {
            has_progressed = true;
            self.on_local_run(services, local);
        }
        self.ready.extend(self.converted.take());
        self.pass_deadlines(services);
        // One round: a session that is ready again has its next turn after the others.
        for id in std::mem::take(&mut self.ready) {
            has_progressed = true;
            self.advance(services, id);
        }
        has_progressed
    }

    /// Whether the next turn has work to do.
    pub fn has_ready(&self) -> bool {
        !(self.ready.is_empty() && self.catalog_waits.is_empty() && self.build_waits.is_empty())
            || self.listeners.has_outgoing()
            || self.polls.has_outgoing()
    }

    /// Steps a session until it must wait, or has used up its turn.
    fn advance(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        for _ in 0..STEPS_PER_TURN_MAX {
            let Some(session) = self.live.get_mut(id) else { return };
            let catalog_version = self.catalogs.version_of(session);
            session.pg.set_catalog_version(catalog_version);
            session.pg.set_replica(self.is_standby);
            let progress = session.pg.step(services.wall_us);
            self.metrics.tally.follow(&mut session.pg, &mut session.counted);
            session.list_role(&self.directory);
            session.watch_transaction(services.now, id, &mut self.deadlines);
            let is_answered =
                session.timing.stepped(services.now, progress, session.running.is_some());
            if is_answered {
                self.metrics.finish_timing(services.now, session);
            }
            session.arriving.count(session.pg.arriving_bytes().min(session.arriving.held()));
            session.hold_kept(services.gateway.memory());
            session.parsed_round.take_if(|_| !session.pg.is_copying_in());
            if session.terminates_at.is_some()
                && deferred_termination::after_step(self, services, id)
            {
                continue;
            }
            let mut has_requested = false;
            while let Some(request) =
                self.live.get_mut(id).and_then(|session| session.pg.next_request())
            {
                has_requested = true;
                self.request(services, id, request);
            }
            let Some(session) = self.live.get_mut(id) else { return };
            session.is_flooded = progress == Progress::Flooded;
            match progress {
                Progress::More => {}
                Progress::Meanwhile => break,
                // An answer may have come at once.
                Progress::Waiting if has_requested || self.ready.remove(&id) => {}
                Progress::Waiting | Progress::Idle | Progress::Flooded => {
                    let pid = session.pg.identity().pid;
                    if services.gateway.releases().oldest_unconfirmed(pid).is_none() {
                        self.watch_idleness(services.now, id);
                    }
                    self.notify.insert(id);
                    return;
                }
                Progress::Closing => {
                    connection::end_session(self, services, id);
                    self.notify.insert(id);
                    return;
                }
            }
        }
        self.ready.insert(id);
        self.notify.insert(id);
    }

    fn request(&mut self, services: &mut TxnServices<'_>, id: SessionId, request: Request) {
        if request.has_names() && !self.check_tables_exist(id) {
            return; // Its temporary tables are gone, so a name could resolve to a permanent table.
        }
        let session = &mut self.live[id];
        two_phase::note_request(session, services, &request);
        match request {
            Request::Split(text) => {
                session.time_text(services.now, &text);
                self.split(id, text);
            }
            Request::Prepare { text, parameter_types } => {
                session.time_text(services.now, &text);
                self.prepare(id, text, parameter_types);
            }
            Request::PrepareStep(text, exemptions) => {
                session.time_text(services.now, &text);
                self.submit(id, plans::PreparePurpose::Step(text, exemptions), false);
            }
            Request::Renew(statement) => {
                session.time_text(services.now, &statement.text);
                self.renew(id, statement);
            }
            Request::Run { statement, parameters, is_part } => {
                self.metrics.started += 1;
                let pending = PendingStatement::new(statement, parameters.into(), is_part);
                self.begin(services, id, pending);
            }
            Request::Resume(number, results) => {
                run::pauses::request_resume(self, services, id, number, results);
            }
            Request::Abandon(number) => session.paused.abandon(services, id, number),
            Request::Suspend(suspension) => run::pauses::suspend(session, services, suspension),
            Request::Load { insert, chunks, writes } => {
                self.load(services, id, &insert, chunks, writes);
            }
            Request::Bind(binding) => {
                self.submit(id, plans::PreparePurpose::Nested(binding), false);
            }
            Request::Compile(source) => self.ask(id, "compile", decisions::encode_compile(&source)),
            Request::Replicate(messages) => decisions::replication::relay(self, id, messages),
            Request::Commit => self.commit(services, id),
            Request::TwoPhase(verb, name) => two_phase::begin(self, services, id, verb, name),
            Request::Rollback => session.roll_back(services, &self.catalog),
            Request::Savepoint => session.savepoint(services),
            Request::RollbackTo(savepoint) => {
                session.roll_back_to(services, &self.catalog, savepoint);
            }
            Request::Release(savepoint) => session.release_savepoint(savepoint),
            Request::RestartPoint => session.transaction(services).mark_restart_point(),
            Request::CloseViews => {
                // A cancellation may have kept a pause from reaching the session.
                session.paused.abandon(services, id, 0);
                session.close_views();
            }
            Request::More => send_more(self, services, id),
            Request::Listening(listens) => self.listeners.set(id, listens),
            Request::Notify(notified) => self.publish(id, notified),
            Request::Unlock => session.leave_locks(services),
            Request::Login { role, database, by_password } => {
                self.log_in(services, id, role, database, by_password);
            }
            Request::Admit { role, limit } => self.polls.count_for_login(session, role, limit),
            Request::WrongPassword(role) => {
                self.logins.record_wrong_password(&session.from, role, services.now);
            }
            Request::Convert(job) => convert(&self.runtime, job, id, self.converted.clone()),
            Request::Stop => self.stop(services, id),
            Request::Cancel { pid, secret } => {
                self.signals.cancel_anywhere(Identity { pid, secret });
            }
        }
    }

    /// Abandons a session's current statement.
    fn stop(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        let Some(session) = self.live.get_mut(id) else { return };
        self.metrics.finish_timing(services.now, session);
        session.rebinding = None;
        // Results still to come from the parse pool or a catalog wait belong to the abandoned request.
        session.preparing += 1;
        session.given_up.store(true, Ordering::Relaxed);
        session.asked = None;
        session.event = None;
        self.senders.interrupt(session, &mut self.next_event);
        let Some(running) = session.running.take() else { return };
        if let Some(deadline) = running.deadline {
            self.deadlines.remove(&(deadline, id));
        }
        if let Stage::AtWorker(is_cancelled) = &running.stage {
            is_cancelled.store(true, Ordering::Relaxed);
        }
        if running.stage.has_request() {
            services.send(phantom_gateway::Input::Cancel(Owner::Session(id, running.number)));
        }
        if running.may_change_session_locks() {
            session.discard_unknown_locks(services);
        }
    }

    /// Queues an event for the control plane.
    fn ask(&mut self, id: SessionId, kind: &'static str, body: Vec<u8>) {
        let event = SessionEvent { id: self.next_event, kind, body };
        self.next_event += 1;
        let session = &mut self.live[id];
        session.asked = Some(event.id);
        session.event = Some(event);
        self.notify.insert(id);
    }

    fn resume(&mut self, id: SessionId, outcome: Outcome) {
        if let Some(session) = self.live.get_mut(id) {
            if let Outcome::Failed(error) = &outcome {
                session.timing.fail(error.sqlstate);
            }
            session.pg.resume(outcome);
            self.ready.insert(id);
        }
    }

    fn snapshot(&self) -> Arc<CatalogSnapshot> {
        self.catalog.snapshot()
    }
}

/// Runs a session's conversion on a worker.
fn convert(runtime: &Runtime, job: Job<()>, id: SessionId, converted: Mailbox<SessionId>) {
    let run = move || {
        job.run();
        converted.post(id);
    };
    runtime.submit(Pool::Sql, Box::new(run));
}

/// Gives a session the next rows of its statement, as soon as there are any.
fn send_more(sessions: &mut Sessions, services: &mut TxnServices<'_>, id: SessionId) {
    let session = &mut sessions.live[id];
    session.timing.asked_for_more(services.now);
    if let Some(running) = session.running.as_mut() {
        running.output.is_wanted = true;
    }
    sessions.hand_over(services, id);
}
