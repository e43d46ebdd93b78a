//! A *census*: a copy of the state of a node's sessions, for `pg_stat_activity` and its kin.
//!
//! A statement that needs one asks the other fronts, and waits for their answers. A front answers one
//! turn after it was asked, so the census lacks every client that had disconnected before the question.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, sqlstate};
use phantom_query::catalog::CatalogSnapshot;
use phantom_sql::schema::SchemaChange;
use phantom_system::progress::Progress;
use phantom_system::{self as system, Usage};

use super::directory::FrontMessage;
use super::state::{Running, Session};
use super::{SessionId, Sessions, TxnServices};

/// The OID of the role `pg_read_all_stats`.
const READ_ALL_STATS: u32 = 3375;

/// A session that has logged in.
pub struct CountedSession {
    pub pid: u32,
    /// The OID of the role that it has logged in as.
    role: u32,
    pub database: Arc<str>,
    /// The OID of its database, unless that is the first.
    other_database: Option<u32>,
    pub progress: Option<Progress>,
    inbox_bytes: usize,
    usage: Usage,
    application: String,
    from: Box<str>,
    encryption: Option<Arc<system::Encryption>>,
    began: Option<i64>,
    times: (Option<i64>, Option<i64>),
    state: &'static str,
    waits: Option<(&'static str, &'static str)>,
    text: Arc<str>,
}

impl CountedSession {
    fn of(session: &Session) -> Self {
        let (pg, running) = (&session.pg, session.running.as_ref());
        let state = pg.state();
        let waits = match running.and_then(Running::internal_wait) {
            _ if state != "active" => Some(("Client", "ClientRead")),
            None => session.timing.waits_for(),
            internal_request => internal_request,
        };
        let progress = pg.copy_progress().or(running.and_then(|it| it.progress.as_deref()));
        Self {
            pid: pg.identity().pid,
            role: pg.settings().login_role_oid(),
            database: Arc::clone(pg.settings().database()),
            other_database: pg.settings().other_database(),
            progress: progress.cloned(),
            inbox_bytes: phantom_wire::pg::inbox_bytes(pg),
            usage: pg.usage(),
            application: pg.settings().show("application_name").unwrap_or_default(),
            from: session.from.clone(),
            encryption: session.transport.encryption.clone(),
            began: session.began,
            times: pg.times(),
            state,
            waits,
            text: Arc::clone(&session.text),
        }
    }

    /// Whether a role may see its details, which takes the privileges of its role or of `pg_read_all_stats`.
    pub fn is_open_to(&self, reader: u32, catalog: &CatalogSnapshot) -> bool {
        catalog.acts_for(reader, self.role) || catalog.acts_for(reader, READ_ALL_STATS)
    }

    /// Its row in `pg_stat_ssl`, if it has a client.
    pub fn encryption(&self) -> Option<(u32, Option<&system::Encryption>)> {
        self.began.map(|_| (self.pid, self.encryption.as_deref()))
    }

    /// Its row in `pg_stat_activity`. The text is hidden unless the session `is_open` to the reader.
    pub fn activity(&self, is_open: bool) -> system::Activity<'_> {
        let (address, port) = match self.from.rsplit_once(':') {
            Some((address, port)) => (Some(address), port.parse().ok()),
            None => (None, (&*self.from == "local").then_some(-1)),
        };
        system::Activity {
            pid: self.pid,
            database: &self.database,
            role: self.role,
            application: self.application.clone(),
            address: address.map(|address| address.trim_matches(['[', ']'])),
            port,
            began: self.began,
            transaction: self.times.0,
            statement: self.times.1,
            state: self.state,
            waits: self.waits,
            query: if is_open { &self.text } else { "<insufficient privilege>" },
        }
    }
}

/// The sessions of some fronts.
#[derive(Default)]
pub struct Census {
    pub sessions: Vec<CountedSession>,
    /// The usage counters of closed sessions, by database.
    closed: Vec<(u32, Usage)>,
}

impl Census {
    fn add(&mut self, other: Self) {
        self.sessions.extend(other.sessions);
        self.closed.extend(other.closed);
    }

    /// Refuses to drop or rename a database that sessions of this node use. Sessions of other nodes end once
    /// their database is gone.
    pub fn check_empty(&self, change: &SchemaChange, catalog: &CatalogSnapshot) -> Result<()> {
        let Some(name) = change.unused_database() else { return Ok(()) };
        let Some(database) = catalog.database_named(name).map(|it| it.oid) else { return Ok(()) };
        let inside = self.sessions.iter().filter(|it| it.other_database == Some(database));
        let detail = match inside.count() {
            0 => return Ok(()),
            1 => "There is 1 other session using the database.".to_owned(),
            count => format!("There are {count} other sessions using the database."),
        };
        let message = format!("database \"{name}\" is being accessed by other users");
        Err(Error::new(sqlstate::OBJECT_IN_USE, message).with_detail(detail))
    }

    /// The rows of `phantom_notification_queues`.
    pub fn notification_queues(&self) -> Result<phantom_types::EncodedRows> {
        let queues = self.sessions.iter().map(|it| (it.pid, it.inbox_bytes));
        system::notification_queues(queues, phantom_wire::pg::INBOX_BYTES_MAX)
    }

    /// Usage counters since the node started, by database.
    pub fn usage(&self, catalog: &CatalogSnapshot) -> Map<u32, Usage> {
        let of_open =
            |it: &CountedSession| Some((catalog.database_named(&it.database)?.oid, it.usage));
        let mut all: Map<u32, Usage> = Map::new();
        for (database, usage) in self.sessions.iter().filter_map(of_open).chain(self.closed.clone())
        {
            *all.entry(database).or_default() += usage;
        }
        all
    }
}

/// The statement that waits for a census: its session, and its number.
pub(super) type CensusWaiter = (SessionId, u64);

/// The step of a statement that follows its census.
pub(super) type CensusFollowUp = fn(&mut Sessions, &mut TxnServices<'_>, SessionId);

struct Pending {
    census: Census,
    unanswered: usize,
    then: CensusFollowUp,
}

/// The censuses in which a front takes part.
#[derive(Default)]
pub(super) struct Censuses {
    pending: Map<CensusWaiter, Pending>,
    /// The requests of other fronts that have come in this turn, and in the one before.
    new: Vec<CensusWaiter>,
    due: Vec<CensusWaiter>,
}

impl Censuses {
    pub fn note_request(&mut self, questioner: CensusWaiter) {
        self.new.push(questioner);
    }
}

impl Sessions {
    /// The census for a session's statement. If it is `None`, the statement waits, and `then` resumes it.
    pub(super) fn census(&mut self, id: SessionId, then: CensusFollowUp) -> Option<Census> {
        let running = self.live.get_mut(id)?.running.as_mut()?;
        let others = running.census.take().map(|it| *it);
        let (questioner, fronts) = ((id, running.number), self.directory.fronts());
        if others.is_none() && fronts > 1 {
            let pending = Pending { census: Census::default(), unanswered: fronts - 1, then };
            self.censuses.pending.insert(questioner, pending);
            for front in (0..fronts).filter(|it| *it != self.front.index()) {
                self.directory.post(front, FrontMessage::Count(questioner));
            }
            return None;
        }
        let mut census = others.unwrap_or_default();
        census.add(self.own_census());
        census.sessions.sort_unstable_by_key(|it| it.pid);
        Some(census)
    }

    fn own_census(&self) -> Census {
        let closed = self.usage.iter().map(|(database, usage)| (*database, *usage));
        let mut census = Census { sessions: Vec::new(), closed: closed.collect() };
        for session in self.live.values().filter(|it| !it.pg.role().is_empty()) {
            if !session.closing {
                census.sessions.push(CountedSession::of(session));
            } else if let Some(database) = self.snapshot().database_named(session.pg.database()) {
                // It has ended, and only its connection lingers.
                census.closed.push((database.oid, Usage { open: 0, ..session.pg.usage() }));
            }
        }
        census
    }

    /// Answers the requests of the turn before. Call once a turn. Returns whether the next turn has some.
    pub fn answer_censuses(&mut self) -> bool {
        let new = std::mem::take(&mut self.censuses.new);
        for questioner in std::mem::replace(&mut self.censuses.due, new) {
            let letter = FrontMessage::Counted(questioner, self.own_census());
            self.directory.post(self.front.owner_of(questioner.0), letter);
        }
        !self.censuses.due.is_empty()
    }

    /// Takes a front's answer, and resumes the statement after the last one, unless it was abandoned.
    pub(super) fn on_census(
        &mut self,
        services: &mut TxnServices<'_>,
        questioner @ (id, statement): CensusWaiter,
        answer: Census,
    ) {
        let Some(mut pending) = self.censuses.pending.remove(&questioner) else { return };
        pending.census.add(answer);
        pending.unanswered -= 1;
        if pending.unanswered > 0 {
            self.censuses.pending.insert(questioner, pending);
            return;
        }
        let running = self.live.running_mut(id);
        if let Some(running) = running.filter(|it| it.number == statement) {
            running.census = Some(Box::new(pending.census));
            (pending.then)(self, services, id);
        }
    }
}
