//! Sessions of this node: what drives the sans-IO sessions behind its doors.
//!
//! A session asks for one thing at a time. Texts are parsed and bound on the parse pool, unless the
//! plan cache has them; statements by key become flows at once; what needs a planner or the catalog
//! is an event for the control plane, which answers with `resume`. Everything here happens on the
//! node's thread, in the turns of `Sessions::turn`. A session knows protocols and its gateway; of groups
//! it knows only their names.
//!
//! ```text
//! state   one session and its statement     plans   texts to statements; the plan cache
//! run     statements that run               texts   what the parse pool does with a text
//! cancel  their end before their end        asked   what the control plane is asked and answers:
//! slow    how long they take, and what              where queries go, what becomes of tables
//!         is told of it                     connection  bytes, events, beginning and end
//! transaction  what is written and not committed yet       sequences  what setval says
//! errands  what a session does before a statement runs, and what it shows of itself
//! roles   who may begin a session, and what it may do
//! temporary  where temporary tables are, and until when    own  statements of the control plane
//! ```

mod asked;
mod cancel;
mod connection;
mod errands;
mod own;
mod plans;
mod roles;
mod run;
mod sequences;
mod slow;
mod state;
mod temporary;
#[cfg(test)]
mod tests;
mod texts;
mod transaction;

use phantom_base::sync::{Arc, Ordering};
use phantom_base::{Clock, Map, Nanos, NumberIndex, SeededRandom, Set};
use phantom_sql::catalog::CatalogSnapshot;
use phantom_sql::system::Usage;
use phantom_types::Sizes;
use phantom_wire::pg::{Identity, Outcome, Progress, Request};

use crate::catalog::Catalog;
use crate::commit::Commits;
use crate::gateway::{self, Gateway, Leaders, Owner};
use crate::health::{Profile, Tally};
use crate::runtime::{Mailbox, Runtime};
use crate::span::Spans;
use asked::routes::Routes;
use plans::PlanCache;
use slow::{Slow, Wait};
use state::{Again, Session};

/// Bits of a pid that name the session; the rest names the node.
const SLOT_BITS: u32 = 21;
/// Sessions that can be told apart by their pids.
const SLOTS: usize = 1 << SLOT_BITS;
/// Versions of catalogs that only their transaction sees begin here.
const OWN_CATALOGS: u64 = 1 << 63;
/// Steps of one session in one turn: others want theirs.
const STEPS_A_TURN: u32 = 256;

/// A session's number on this node.
pub type SessionId = u64;

/// What a client comes in by: the protocol that its session speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Door {
    /// PostgreSQL's.
    Pg,
    /// The same for readers: sessions begin read only, and read this node's replicas.
    PgRead,
}

pub use asked::SessionEvent;
pub use own::OwnNews;
pub use plans::CatalogWait;
pub use roles::logins::Logins;
pub use state::SessionOut;

/// What the sessions stand on.
pub struct Below<'a> {
    /// Work given out.
    pub gateway: &'a mut Gateway,
    /// Work that spans groups.
    pub spans: &'a mut Spans,
    /// Commits across groups.
    pub commits: &'a mut Commits,
    /// Who leads what.
    pub leaders: &'a dyn Leaders,
    /// Monotonic time.
    pub now: Nanos,
    /// Wall time in microseconds since 2000-01-01 UTC.
    pub wall_us: i64,
}

impl Below<'_> {
    /// Says something to the gateway.
    fn tell(&mut self, input: gateway::Input) {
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

/// All sessions of a node.
pub struct Sessions {
    node: u32,
    limit: usize,
    catalog: Catalog,
    runtime: Arc<Runtime>,
    prepared: Mailbox<plans::Prepared>,
    local: Mailbox<run::LocalRun>,
    cache: PlanCache,
    routes: Routes,
    live: NumberIndex<Box<Session>>,
    /// Sessions by what clients know them by.
    by_pid: Map<u32, SessionId>,
    next: SessionId,
    next_event: u64,
    next_statement: u64,
    ready: Set<SessionId>,
    /// Sessions that have gone on, and may have something for their connection.
    notify: Set<SessionId>,
    deadlines: Set<(Nanos, SessionId)>,
    /// When sessions have waited as long as they were told to.
    wakes: Set<(Nanos, SessionId)>,
    /// Sessions to be signalled, by their pids, and whether that ends them.
    signals: Vec<(u32, bool)>,
    /// The same on other nodes.
    far_signals: Vec<(u32, u32, bool)>,
    /// How large things are.
    sizes: Arc<dyn Sizes>,
    /// When the node began, in microseconds since 2000-01-01 UTC.
    started: Option<i64>,
    statements: u64,
    slow: Slow,
    /// What EXPLAIN ANALYZE tells times by.
    clock: Option<Arc<dyn Clock>>,
    /// What clients want to be cancelled on other nodes.
    cancels: Vec<(u32, Identity)>,
    /// Sessions that wait for a barrier on the catalog's group.
    catalog_waits: Vec<CatalogWait>,
    /// The version of the last catalog that was made for a transaction; none is applied that has it.
    own_catalogs: u64,
    /// What volatile functions draw from.
    random: SeededRandom,
    logins: Logins,
    /// Those that run a statement of the control plane.
    own: Map<SessionId, own::Own>,
    /// The count of the node's starts.
    life: u32,
    /// A session has ended that may have left temporary tables.
    has_left: bool,
    /// Whether the node is another than the primary.
    is_standby: bool,
    profile: Arc<Profile>,
    /// What sessions have done that have ended, by their databases.
    usage: Map<u32, Usage>,
    tally: Tally,
}

impl Sessions {
    /// No sessions yet.
    pub fn new(node: u32, limit: usize, catalog: Catalog, runtime: Arc<Runtime>) -> Self {
        let (prepared, local) = (runtime.mailbox(), runtime.mailbox());
        Self {
            node,
            limit: limit.min(SLOTS - 1),
            sizes: Arc::new(catalog.clone()),
            catalog,
            runtime,
            prepared,
            local,
            cache: PlanCache::default(),
            routes: Routes::default(),
            live: NumberIndex::default(),
            by_pid: Map::new(),
            next: 1,
            next_event: 1,
            next_statement: 1,
            ready: Set::new(),
            notify: Set::new(),
            deadlines: Set::new(),
            wakes: Set::new(),
            signals: Vec::new(),
            far_signals: Vec::new(),
            started: None,
            statements: 0,
            slow: Slow::new(0),
            clock: None,
            cancels: Vec::new(),
            catalog_waits: Vec::new(),
            own_catalogs: OWN_CATALOGS,
            random: SeededRandom::new(node.into()),
            logins: Logins::new(Vec::new(), [0; 32]),
            own: Map::new(),
            life: 0,
            has_left: false,
            is_standby: false,
            profile: Arc::default(),
            usage: Map::new(),
            tally: Tally::default(),
        }
    }

    /// Says whether the node is another than the primary.
    pub fn stand_by(&mut self, is_standby: bool) {
        self.is_standby = is_standby;
    }

    /// Takes what the control plane says of the node.
    pub fn describe(&mut self, profile: Arc<Profile>) {
        self.profile = profile;
    }

    /// Lets volatile functions draw from here.
    pub fn draw_from(&mut self, random: SeededRandom) {
        self.random = random;
    }

    /// Tells of statements from now on that take so long; of none for 0.
    pub fn tell_of_slow(&mut self, limit_ns: Nanos) {
        self.slow = Slow::new(limit_ns);
    }

    /// Has queries that tell how they ran do so by this clock.
    pub fn tell_times_by(&mut self, clock: Arc<dyn Clock>) {
        self.clock = Some(clock);
    }

    /// What is told of slow statements, as CBOR.
    pub fn take_slow(&mut self) -> Vec<Vec<u8>> {
        self.slow.take_events()
    }

    /// How many sessions there are, how many statements were run, and how many of them were slow.
    pub fn counts(&self) -> (usize, u64, u64) {
        (self.live.len() - self.own.len(), self.statements, self.slow.count())
    }

    /// What they have come to.
    pub fn tally(&self) -> &Tally {
        &self.tally
    }

    /// One turn: what flows, the parse pool and timers have; then every session that can go on.
    /// Returns whether anything moved.
    pub fn turn(&mut self, below: &mut Below<'_>) -> bool {
        self.started.get_or_insert(below.wall_us);
        let mut moved = self.heed_signals(below);
        for prepared in self.prepared.take() {
            moved = true;
            self.was_prepared(below, prepared);
        }
        for local in self.local.take() {
            moved = true;
            self.was_run_here(below, local);
        }
        self.pass_deadlines(below);
        // One round: a session that is ready again has its next turn after the others.
        for id in std::mem::take(&mut self.ready) {
            moved = true;
            self.advance(below, id);
        }
        moved
    }

    /// Whether a session can go on in the next turn.
    pub fn has_ready(&self) -> bool {
        !(self.ready.is_empty() && self.catalog_waits.is_empty() && self.signals.is_empty())
    }

    /// Steps a session as far as it goes.
    fn advance(&mut self, below: &mut Below<'_>, id: SessionId) {
        for _ in 0..STEPS_A_TURN {
            let catalog_version = self.catalog_version(id);
            let Some(session) = self.live.get_mut(&id) else { return };
            session.pg.catalog_is(catalog_version);
            session.pg.stands_by(self.is_standby);
            let progress = session.pg.step(below.wall_us);
            self.tally.follow(&mut session.pg, &mut session.counted);
            let is_answered =
                session.timing.stepped(below.now, progress, session.running.is_some());
            if is_answered {
                self.finish_timing(below, id);
            }
            let Some(session) = self.live.get_mut(&id) else { return };
            session.arriving.count(session.pg.arriving_bytes().min(session.arriving.held()));
            session.hold_kept(below.gateway.memory());
            let mut asked = false;
            while let Some(request) =
                self.live.get_mut(&id).and_then(|session| session.pg.next_request())
            {
                asked = true;
                self.request(below, id, request);
            }
            let Some(session) = self.live.get_mut(&id) else { return };
            session.is_flooded = progress == Progress::Flooded;
            match progress {
                Progress::More => {}
                Progress::Meanwhile => break,
                // An answer may have come at once.
                Progress::Waiting if asked || self.ready.remove(&id) => {}
                Progress::Waiting | Progress::Idle | Progress::Flooded => {
                    self.watch_idleness(below.now, id);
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

    fn request(&mut self, below: &mut Below<'_>, id: SessionId, request: Request) {
        let has_names = matches!(
            request,
            Request::Split(_) | Request::Prepare { .. } | Request::Renew(_) | Request::Run { .. }
        );
        if has_names && !self.keeps_tables(id) {
            return; // What it names would be something else.
        }
        match request {
            Request::Split(text) => {
                self.time_text(below.now, id, &text);
                self.split(id, text);
            }
            Request::Prepare { text, parameter_types } => {
                self.time_text(below.now, id, &text);
                self.prepare(id, text, parameter_types);
            }
            Request::Renew(statement) => {
                self.time_text(below.now, id, &statement.text);
                self.renew(id, statement);
            }
            Request::Run { statement, parameters, is_part } => {
                self.statements += 1;
                let parameters = parameters.into();
                let values = Vec::new();
                self.begin(below, id, Again { statement, parameters, is_part, rebound: 0, values });
            }
            Request::Commit => self.commit(below, id),
            Request::Rollback => self.roll_back(below, id),
            Request::Savepoint => self.savepoint(below, id),
            Request::RollbackTo(savepoint) => self.roll_back_to(below, id, savepoint),
            Request::Release(savepoint) => self.release_savepoint(id, savepoint),
            Request::More => {
                let session = self.live.get_mut(&id).expect("it has just asked");
                session.timing.asked_for_more(below.now);
                if let Some(running) = session.running.as_mut() {
                    running.wanted = true;
                }
                self.hand_over(below, id);
            }
            Request::Unlock => self.leave_locks(below, id),
            Request::Login { role, database, by_password } => {
                self.log_in(below, id, (role, database), by_password);
            }
            Request::WrongPassword(role) => self.was_wrong(below, id, role),
            Request::Stop => self.stop(below, id),
            Request::Cancel { pid, secret } => {
                self.cancel_anywhere(below, Identity { pid, secret });
            }
        }
    }

    fn time_text(&mut self, now: Nanos, id: SessionId, text: &Arc<str>) {
        let session = self.live.get_mut(&id).expect("it has just asked");
        session.timing.begin(now, text);
        let told = slow::cut(text);
        session.text = if told.len() < text.len() { told.into() } else { Arc::clone(text) };
        session.timing.wait(now, Some(Wait::Text));
    }

    /// Gives up what a session runs.
    fn stop(&mut self, below: &mut Below<'_>, id: SessionId) {
        self.finish_timing(below, id);
        let Some(session) = self.live.get_mut(&id) else { return };
        session.again = None;
        // What the parse pool or the catalog still have for it is of a request that is gone.
        session.preparing += 1;
        session.given_up.store(true, Ordering::Relaxed);
        session.asked = None;
        session.event = None;
        let Some(running) = session.running.take() else { return };
        if let Some(deadline) = running.deadline {
            self.deadlines.remove(&(deadline, id));
        }
        if let Some(worker) = running.worker {
            worker.store(true, Ordering::Relaxed);
        }
        if running.is_given {
            below.tell(gateway::Input::Cancel(Owner::Session(id, running.number)));
            if running.errands.is_some_and(|errands| errands.leaves_doubt()) {
                self.doubt_locks(below, id);
            }
        }
    }

    /// Leaves an event for the control plane.
    fn ask(&mut self, id: SessionId, kind: &'static str, body: Vec<u8>) {
        let event = SessionEvent { id: self.next_event, kind, body };
        self.next_event += 1;
        let session = self.live.get_mut(&id).expect("it has just asked");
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
