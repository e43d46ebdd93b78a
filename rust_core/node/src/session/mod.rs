//! The client sessions of this node: the driver of the sans-IO protocol sessions behind its listeners.
//!
//! A session makes one request at a time. SQL text is parsed and bound on the parse pool, unless the
//! plan cache has it. Statements by key go to the gateway at once. Planning decisions and schema changes
//! become events for the control plane, whose answer resumes the session. All of this runs on one front's
//! thread, in `Sessions::turn`. A session knows its protocol and the gateway; it knows groups only by
//! id.
//!
//! ```text
//! state              one session and its statement
//! plans              the plan cache
//! connection         input, output, open and close
//! texts              parsing and binding on the parse pool
//! run                execution of statements
//! decisions          requests to the control plane
//! calls              the requests of routines
//! cancel             cancellation and timeouts
//! slow               statement timing, the slow statement log
//! progress           `pg_stat_progress_*`
//! statistics         `pg_stat_statements`
//! transaction        uncommitted writes, COMMIT
//! sequences          `setval`
//! roles              logins and privileges
//! temporary          the schemas of temporary tables
//! directory          the state that all fronts share
//! census             the sessions of all fronts, for `pg_stat_activity`
//! own                internal sessions
//! internal_requests  requests sent before a statement runs
//! ```

mod calls;
mod cancel;
mod census;
mod connection;
mod decisions;
mod directory;
mod internal_requests;
mod own;
mod plans;
mod progress;
mod roles;
mod run;
mod sequences;
mod slow;
mod state;
mod statistics;
mod temporary;
#[cfg(test)]
mod tests;
mod texts;
mod transaction;

use phantom_base::sync::{Arc, Ordering};
use phantom_base::{Clock, Map, Nanos, NumberIndex, SecureRandom, SeededRandom, Set};
use phantom_query::catalog::CatalogSnapshot;
use phantom_runtime::{Mailbox, Runtime};
use phantom_sql::settings::REPAIR_AFTER;
use phantom_system::Usage;
use phantom_txn::catalog::Catalog;
use phantom_txn::commit::Commits;
use phantom_txn::front::FrontId;
use phantom_txn::gateway::{self, Gateway, Leaders, Owner};
use phantom_txn::span::Spans;
use phantom_types::Sizes;
use phantom_wire::pg::{Identity, Outcome, Progress, Request};

use crate::health::{Profile, Tally};
use decisions::routes::Routes;
use internal_requests::notifications::Listeners;
use plans::PlanCache;
use slow::{SlowLog, Wait};
use state::{Again, Session, Stage};

/// The low bits of a pid, which identify the session. The rest identifies the node.
const SLOT_BITS: u32 = 21;
/// A pid is a positive `int4`, so it has room for a node id's remainder by this. The control plane
/// gives no two nodes the same remainder, and none 0.
pub(crate) const PID_NODES: u32 = 1 << (31 - SLOT_BITS);
/// The number of distinct pids on one node.
const SLOTS: usize = 1 << SLOT_BITS;
/// The first version number of catalogs that are private to a transaction.
const OWN_CATALOGS: u64 = 1 << 63;
/// The limit on one session's steps in one turn, for fairness.
const STEPS_A_TURN: u32 = 256;

/// A session's number on this node.
pub type SessionId = u64;

/// The protocol of the listener that a client connected to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// The PostgreSQL protocol.
    Pg,
    /// The PostgreSQL protocol for readers: sessions start read-only and read this node's replicas.
    PgRead,
}

pub use decisions::SessionEvent;
pub use decisions::builds::BuildWait;
pub use directory::Directory;
pub use own::{OwnOutput, Recipient};
pub use plans::CatalogWait;
pub use roles::logins::Logins;
pub use state::SessionOut;

/// The services of `phantom_txn` that sessions use during a turn, and the time of that turn.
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
    fn send(&mut self, input: gateway::Input) {
        let context = gateway::Context { leaders: self.leaders, now: self.now };
        // The statement may be a job that spans groups instead of a flow.
        match input {
            gateway::Input::Taken(owner, bytes) => self.spans.add_credit(owner, bytes),
            gateway::Input::Cancel(owner) => self.spans.cancel(owner, self.gateway, context),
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
    censuses: census::Censuses,
    limit: usize,
    catalog: Catalog,
    runtime: Arc<Runtime>,
    prepared: Mailbox<plans::Prepared>,
    local: Mailbox<run::LocalRun>,
    /// The queue of heavy statements; without it, all run at once.
    pub(crate) heavy: Option<Arc<phantom_txn::heavy::HeavyQueue>>,
    cache: PlanCache,
    routes: Routes,
    draws: run::SharedDraws,
    live: NumberIndex<Box<Session>>,
    /// Session ids by pid.
    by_pid: Map<u32, SessionId>,
    next: SessionId,
    next_event: u64,
    next_statement: u64,
    ready: Set<SessionId>,
    /// Sessions that have advanced, and may have output or events for their connection.
    notify: Set<SessionId>,
    deadlines: Set<(Nanos, SessionId)>,
    /// The times at which sleeping sessions wake.
    wakes: Set<(Nanos, SessionId)>,
    /// Pending signals for other nodes: node, pid, and whether to terminate.
    far_signals: Vec<(u32, u32, bool)>,
    listeners: Listeners,
    /// The source of relation sizes.
    sizes: Arc<dyn Sizes>,
    /// The node's start time, in microseconds since 2000-01-01 UTC.
    started: Option<i64>,
    statements: u64,
    slow: SlowLog,
    /// Whether `pg_stat_statements` counts anything.
    tracks_statements: bool,
    /// The clock for the timings of EXPLAIN ANALYZE.
    clock: Option<Arc<dyn Clock>>,
    /// Cancel requests to forward to other nodes.
    cancels: Vec<(u32, Identity)>,
    /// Sessions that wait for a barrier on the catalog's group.
    catalog_waits: Vec<CatalogWait>,
    build_waits: Vec<BuildWait>,
    /// The next version for a transaction's private catalog. No applied catalog has such a version.
    own_catalogs: u64,
    /// The source of randomness for volatile functions.
    random: SecureRandom,
    logins: Logins,
    /// The internal sessions.
    own: own::OwnSessions,
    /// The cluster's time in Unix milliseconds, for statements that read no table.
    pub(crate) clock_ms: u64,
    /// The node's incarnation: the count of its starts.
    incarnation: u32,
    /// Whether a session has ended that may have left an orphaned temporary schema.
    has_left: bool,
    /// Whether this node is a standby rather than the primary.
    is_standby: bool,
    profile: Arc<Profile>,
    /// Usage counters of closed sessions, by database.
    usage: Map<u32, Usage>,
    tally: Tally,
}

impl Sessions {
    /// Creates a front without sessions. The node admits at most `limit` on all its fronts.
    pub fn new(
        (node, front): (u32, FrontId),
        (directory, limit): (Arc<Directory>, usize),
        catalog: Catalog,
        runtime: Arc<Runtime>,
    ) -> Self {
        let (prepared, local) = (runtime.mailbox(), runtime.mailbox());
        let tracks_statements = directory.statistics[front.index()].lock().is_on();
        Self {
            node,
            front,
            directory,
            censuses: census::Censuses::default(),
            limit: limit.min(SLOTS - 1),
            sizes: Arc::new(catalog.clone()),
            catalog,
            runtime,
            prepared,
            local,
            cache: PlanCache::default(),
            routes: Routes::default(),
            draws: run::SharedDraws::default(),
            live: NumberIndex::default(),
            by_pid: Map::new(),
            next: front.number(1),
            next_event: 1,
            next_statement: 1,
            ready: Set::new(),
            notify: Set::new(),
            deadlines: Set::new(),
            wakes: Set::new(),
            far_signals: Vec::new(),
            listeners: Listeners::default(),
            started: None,
            statements: 0,
            slow: SlowLog::new(0),
            tracks_statements,
            clock: None,
            heavy: None,
            cancels: Vec::new(),
            catalog_waits: Vec::new(),
            build_waits: Vec::new(),
            own_catalogs: OWN_CATALOGS + front.number(1),
            random: SecureRandom::drawn(&mut SeededRandom::new(node.into())),
            logins: Logins::new(Vec::new(), [0; 32]),
            own: own::OwnSessions::default(),
            clock_ms: 0,
            incarnation: 0,
            has_left: false,
            is_standby: false,
            profile: Arc::default(),
            usage: Map::new(),
            tally: Tally::default(),
        }
    }

    /// Sets whether this node is a standby rather than the primary.
    pub fn set_standby(&mut self, is_standby: bool) {
        self.is_standby = is_standby;
    }

    /// Sets the node's profile, as supplied by the control plane.
    pub fn describe(&mut self, profile: Arc<Profile>) {
        let repair_after = profile.setting(REPAIR_AFTER);
        if repair_after != self.profile.setting(REPAIR_AFTER) {
            for session in self.live.values_mut() {
                session.pg.follow_cluster(REPAIR_AFTER, repair_after);
            }
        }
        self.profile = profile;
    }

    /// Sets the source of randomness for volatile functions.
    pub fn draw_from(&mut self, random: SecureRandom) {
        self.random = random;
    }

    /// Sets the threshold of the slow statement log; 0 disables it.
    pub fn set_slow_threshold(&mut self, limit_ns: Nanos) {
        self.slow = SlowLog::new(limit_ns);
    }

    /// Sets the clock for the timings of EXPLAIN ANALYZE.
    pub fn set_clock(&mut self, clock: Arc<dyn Clock>) {
        self.clock = Some(clock);
    }

    /// Takes the pending events of the slow statement log, as CBOR.
    pub fn take_slow(&mut self) -> Vec<Vec<u8>> {
        self.slow.take_events()
    }

    /// How many statements were run, and how many of them were slow.
    pub fn counts(&self) -> (u64, u64) {
        (self.statements, self.slow.count())
    }

    /// The sessions' counters, for metrics.
    pub fn tally(&self) -> &Tally {
        &self.tally
    }

    /// Runs one turn: handles letters, workers' results and timers, then advances every ready session.
    /// Returns whether any progress was made.
    pub fn turn(&mut self, services: &mut TxnServices<'_>) -> bool {
        self.started
            .get_or_insert_with(|| *self.directory.started.get_or_init(|| services.wall_us));
        let mut moved = self.read_letters(services);
        for prepared in self.prepared.take() {
            moved = true;
            self.on_prepared(services, prepared);
        }
        for local in self.local.take() {
            moved = true;
            self.on_local_run(services, local);
        }
        self.pass_deadlines(services);
        // One round: a session that is ready again has its next turn after the others.
        for id in std::mem::take(&mut self.ready) {
            moved = true;
            self.advance(services, id);
        }
        moved
    }

    /// Whether the next turn has work to do.
    pub fn has_ready(&self) -> bool {
        !(self.ready.is_empty() && self.catalog_waits.is_empty() && self.build_waits.is_empty())
            || self.listeners.has_outgoing()
    }

    /// Steps a session until it must wait, or has used up its turn.
    fn advance(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        for _ in 0..STEPS_A_TURN {
            let catalog_version = self.catalog_version(id);
            let Some(session) = self.live.get_mut(&id) else { return };
            session.pg.catalog_is(catalog_version);
            session.pg.stands_by(self.is_standby);
            let progress = session.pg.step(services.wall_us);
            self.tally.follow(&mut session.pg, &mut session.counted);
            session.list_role(&self.directory);
            let is_answered =
                session.timing.stepped(services.now, progress, session.running.is_some());
            if is_answered {
                self.finish_timing(services, id);
            }
            let Some(session) = self.live.get_mut(&id) else { return };
            session.arriving.count(session.pg.arriving_bytes().min(session.arriving.held()));
            session.hold_kept(services.gateway.memory());
            session.parsed_round.take_if(|_| !session.pg.is_copying_in());
            let mut asked = false;
            while let Some(request) =
                self.live.get_mut(&id).and_then(|session| session.pg.next_request())
            {
                asked = true;
                self.request(services, id, request);
            }
            let Some(session) = self.live.get_mut(&id) else { return };
            session.is_flooded = progress == Progress::Flooded;
            match progress {
                Progress::More => {}
                Progress::Meanwhile => break,
                // An answer may have come at once.
                Progress::Waiting if asked || self.ready.remove(&id) => {}
                Progress::Waiting | Progress::Idle | Progress::Flooded => {
                    self.watch_idleness(services.now, id);
                    self.notify.insert(id);
                    return;
                }
                Progress::Closing => {
                    session.closing = true;
                    self.notify.insert(id);
                    return;
                }
            }
        }
        self.ready.insert(id);
        self.notify.insert(id);
    }

    fn request(&mut self, services: &mut TxnServices<'_>, id: SessionId, request: Request) {
        if request.has_names() && !self.keeps_tables(id) {
            return; // Its temporary tables are gone, so a name could resolve to a permanent table.
        }
        match request {
            Request::Split(text) => {
                self.time_text(services.now, id, &text);
                self.split(id, text);
            }
            Request::Prepare { text, parameter_types } => {
                self.time_text(services.now, id, &text);
                self.prepare(id, text, parameter_types);
            }
            Request::PrepareStep(text, exemptions) => {
                self.time_text(services.now, id, &text);
                self.submit(id, plans::Wanted::Step(text, exemptions), false);
            }
            Request::Renew(statement) => {
                self.time_text(services.now, id, &statement.text);
                self.renew(id, statement);
            }
            Request::Run { statement, parameters, is_part } => {
                self.statements += 1;
                let parameters = parameters.into();
                let values = Vec::new();
                self.begin(
                    services,
                    id,
                    Again { statement, parameters, is_part, rebound: 0, values },
                );
            }
            Request::Load { insert, chunks, writes } => {
                self.load(services, id, &insert, (chunks, writes));
            }
            Request::Bind(binding) => self.bind_nested(id, binding),
            Request::Compile(source) => self.compile(services, id, &source),
            Request::Commit => self.commit(services, id),
            Request::Rollback => self.roll_back(services, id),
            Request::Savepoint => self.savepoint(services, id),
            Request::RollbackTo(savepoint) => self.roll_back_to(services, id, savepoint),
            Request::Release(savepoint) => self.release_savepoint(id, savepoint),
            Request::RestartPoint => self.transaction(services, id).mark_restart_point(),
            Request::CloseViews => {
                self.live.get_mut(&id).into_iter().for_each(|it| it.close_views());
            }
            Request::More => {
                let session = self.live.get_mut(&id).expect("the session is live");
                session.timing.asked_for_more(services.now);
                if let Some(running) = session.running.as_mut() {
                    running.output.is_wanted = true;
                }
                self.hand_over(services, id);
            }
            Request::Listening(listens) => self.listeners.set(id, listens),
            Request::Notify(notified) => self.publish(id, notified),
            Request::Unlock => self.leave_locks(services, id),
            Request::Login { role, database, by_password } => {
                self.log_in(services, id, (role, database), by_password);
            }
            Request::WrongPassword(role) => self.record_wrong_password(services, id, role),
            Request::Stop => self.stop(services, id),
            Request::Cancel { pid, secret } => {
                self.cancel_anywhere(Identity { pid, secret });
            }
        }
    }

    fn time_text(&mut self, now: Nanos, id: SessionId, text: &Arc<str>) {
        let session = self.live.get_mut(&id).expect("the session is live");
        session.timing.begin(now, text);
        let shown = slow::cut(text);
        session.text = if shown.len() < text.len() { shown.into() } else { Arc::clone(text) };
        session.timing.wait(now, Some(Wait::Text));
    }

    /// Abandons a session's current statement.
    fn stop(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        self.finish_timing(services, id);
        let Some(session) = self.live.get_mut(&id) else { return };
        session.again = None;
        // Results still to come from the parse pool or a catalog wait belong to the abandoned request.
        session.preparing += 1;
        session.given_up.store(true, Ordering::Relaxed);
        session.asked = None;
        session.event = None;
        let Some(running) = session.running.take() else { return };
        if let Some(deadline) = running.deadline {
            self.deadlines.remove(&(deadline, id));
        }
        if let Stage::AtWorker(is_cancelled) = &running.stage {
            is_cancelled.store(true, Ordering::Relaxed);
        }
        if running.stage.has_request() {
            services.send(gateway::Input::Cancel(Owner::Session(id, running.number)));
        }
        if running.may_change_session_locks() {
            self.discard_unknown_locks(services, id);
        }
    }

    /// Queues an event for the control plane.
    fn ask(&mut self, id: SessionId, kind: &'static str, body: Vec<u8>) {
        let event = SessionEvent { id: self.next_event, kind, body };
        self.next_event += 1;
        let session = self.live.get_mut(&id).expect("the session is live");
        session.asked = Some(event.id);
        session.event = Some(event);
        self.notify.insert(id);
    }

    fn resume(&mut self, id: SessionId, outcome: Outcome) {
        if let Some(session) = self.live.get_mut(&id) {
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
