//! A *census*: a copy of the state of the cluster's sessions, for `pg_stat_activity` and its kin.
//!
//! A statement that needs one asks the other fronts of its node, and has the core ask the other nodes. There,
//! front 0 asks its own node's fronts in turn. A front answers one turn after it was asked, so the census lacks
//! every client that had disconnected before the question.

use minicbor::{Decode, Encode};
use phantom_base::sync::Arc;
use phantom_base::{Map, NodeId};
use phantom_catalog::{CatalogSnapshot, FIRST_DATABASE};
use phantom_pg_catalog::progress::Progress;
use phantom_pg_catalog::{self as system, Usage};

use super::directory::{Directory, FrontMessage, LoginClaim};
use super::state::{Running, Session};
use super::{SessionId, Sessions, TxnServices};
use crate::pg::Outcome;

/// The OID of the role `pg_read_all_stats`.
pub(super) const READ_ALL_STATS: u32 = 3375;

/// A session that has logged in. Nodes send this to each other.
#[derive(Decode, Encode)]
pub struct CountedSession {
    /// The process ID that clients see.
    #[n(0)]
    pub pid: u32,
    /// The OID of the role that it has logged in as.
    #[n(1)]
    pub role: u32,
    /// The name of the session's database.
    #[n(2)]
    pub database: String,
    /// The progress of the session's COPY or index build.
    #[n(3)]
    pub progress: Option<Progress>,
    #[n(4)]
    application: String,
    #[n(5)]
    from: String,
    #[n(6)]
    encryption: Option<system::Encryption>,
    #[n(7)]
    began: Option<i64>,
    /// When its transaction and its last statement began.
    #[n(8)]
    times: (Option<i64>, Option<i64>),
    #[n(9)]
    state: String,
    /// The type and the name of its wait event.
    #[n(10)]
    waits: Option<(String, String)>,
    #[n(11)]
    text: String,
    /// The OID of its database, whose name a newer database may have by now.
    #[n(12)]
    database_oid: u32,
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
            database: pg.settings().database().to_string(),
            progress: progress.cloned(),
            application: pg.settings().show("application_name").unwrap_or_default(),
            from: session.from.to_string(),
            encryption: session.transport.encryption.as_deref().cloned(),
            began: session.began,
            times: pg.times(),
            state: state.to_owned(),
            waits: waits.map(|(kind, name)| (kind.to_owned(), name.to_owned())),
            text: session.text.to_string(),
            database_oid: pg.settings().other_database().unwrap_or(FIRST_DATABASE),
        }
    }

    /// Whether a role may see its details, which takes the privileges of its role or of `pg_read_all_stats`.
    pub fn is_open_to(&self, reader: u32, catalog: &CatalogSnapshot) -> bool {
        catalog.acts_for(reader, self.role) || catalog.acts_for(reader, READ_ALL_STATS)
    }

    /// Its row in `pg_stat_ssl`, if it has a client.
    pub fn encryption(&self) -> Option<(u32, Option<&system::Encryption>)> {
        self.began.map(|_| (self.pid, self.encryption.as_ref()))
    }

    /// Its row in `pg_stat_activity`. That only names the session, unless it `is_open` to the reader.
    pub fn activity(&self, is_open: bool) -> system::Activity<'_> {
        let named = system::Activity {
            pid: self.pid,
            database: self.database_oid,
            role: self.role,
            application: &self.application,
            query: "<insufficient privilege>",
            ..system::Activity::default()
        };
        if !is_open {
            return named;
        }

        let (address, port) = match self.from.rsplit_once(':') {
            Some((address, port)) => (Some(address), port.parse().ok()),
            None => (None, (self.from == "local").then_some(-1)),
        };
        system::Activity {
            address: address.map(|address| address.trim_matches(['[', ']'])),
            port,
            began: self.began,
            transaction: self.times.0,
            statement: self.times.1,
            state: Some(&self.state),
            waits: self.waits.as_ref().map(|(kind, name)| (kind.as_str(), name.as_str())),
            query: &self.text,
            ..named
        }
    }
}

/// The sessions that a census covers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CensusScope {
    /// Those of this node.
    #[default]
    Node,
    /// Those of all nodes.
    Cluster,
}

/// A question for other nodes.
#[derive(Clone, Copy, Debug, Decode, Encode)]
pub enum CensusQuestion {
    /// Asks for all sessions.
    #[n(0)]
    Sessions,
    /// Asks for the number of sessions that count against a login's connection limit.
    #[n(1)]
    Rivals(#[n(0)] LoginClaim),
}

/// The answers of some fronts and nodes.
#[derive(Default)]
pub struct Census {
    scope: CensusScope,
    /// The sessions that have been reported so far.
    pub sessions: Vec<CountedSession>,
    /// The answer to `CensusQuestion::Rivals`.
    pub rivals: usize,
    /// The names of the nodes that have not answered.
    pub missing: Vec<String>,
    /// The usage counters of this node's sessions, each with the OID of its database.
    usage: Vec<(u32, Usage)>,
    /// The pid and the unread bytes of notifications of each session of this node.
    inboxes: Vec<(u32, usize)>,
}

impl Census {
    fn add(&mut self, other: Self) {
        self.sessions.extend(other.sessions);
        self.rivals += other.rivals;
        self.missing.extend(other.missing);
        self.usage.extend(other.usage);
        self.inboxes.extend(other.inboxes);
    }

    /// Whether it has every session of the cluster.
    pub fn is_complete(&self) -> bool {
        self.scope == CensusScope::Cluster && self.missing.is_empty()
    }

    /// The rows of `phantom_notification_queues`.
    pub fn notification_queues(&self) -> phantom_base::Result<phantom_types::EncodedRows> {
        let mut inboxes = self.inboxes.clone();
        inboxes.sort_unstable();
        system::notification_queues(inboxes.into_iter(), crate::pg::INBOX_BYTES_MAX)
    }

    /// Usage counters since the node started, by database.
    pub fn usage(&self) -> Map<u32, Usage> {
        let mut all: Map<u32, Usage> = Map::new();
        for (database, usage) in &self.usage {
            *all.entry(*database).or_default() += *usage;
        }
        all
    }
}

/// Identifies a census on its node.
#[derive(Clone, Copy, Debug)]
pub struct CensusId {
    /// The index of the front that collects the answers.
    pub(super) front: usize,
    number: u64,
    /// Whether the fronts list their sessions. For a login they only confirm that they have had their turn.
    lists_sessions: bool,
}

/// A front's message to the core about a census.
pub enum CensusMessage {
    /// A question for all other nodes. The core answers with `Directory::post_census`.
    Ask(CensusId, CensusQuestion),
    /// This node's answer, for the peer that has asked with this token.
    Answer(NodeId, u64, Census),
}

/// The step of a statement that follows its census.
pub(super) type CensusFollowUp = fn(&mut Sessions, &mut TxnServices<'_>, SessionId);

/// The party that waits for a census.
enum Questioner {
    Statement { session: SessionId, number: u64, then: CensusFollowUp },
    Login { session: SessionId, claim: LoginClaim, limit: usize },
    Peer { node: NodeId, token: u64, question: CensusQuestion },
}

struct Pending {
    questioner: Questioner,
    census: Census,
    unanswered: usize,
}

/// The censuses in which a front takes part.
pub struct Censuses {
    /// The index of that front.
    front: usize,
    directory: Arc<Directory>,
    pending: Map<u64, Pending>,
    last_number: u64,
    /// The requests that have come in this turn, and in the one before.
    new: Vec<CensusId>,
    due: Vec<CensusId>,
    outgoing: Vec<CensusMessage>,
}

impl Censuses {
    pub(super) fn new(front: usize, directory: Arc<Directory>) -> Self {
        Self {
            front,
            directory,
            pending: Map::new(),
            last_number: 0,
            new: Vec::new(),
            due: Vec::new(),
            outgoing: Vec::new(),
        }
    }

    pub(super) fn note_request(&mut self, census: CensusId) {
        self.new.push(census);
    }

    pub(super) fn has_outgoing(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Takes the messages for the core.
    pub fn take_outgoing(&mut self) -> Vec<CensusMessage> {
        std::mem::take(&mut self.outgoing)
    }

    /// Asks the fronts of this node, and with `CensusScope::Cluster` the other nodes.
    ///
    /// Only a peer's question goes to this front too. A local questioner is counted when all answers are in.
    fn begin(&mut self, questioner: Questioner, scope: CensusScope, question: CensusQuestion) {
        self.last_number += 1;
        let lists_sessions = matches!(question, CensusQuestion::Sessions);
        let id = CensusId { front: self.front, number: self.last_number, lists_sessions };
        let is_for_peer = matches!(questioner, Questioner::Peer { .. });
        let mut unanswered = 0;
        for front in (0..self.directory.fronts()).filter(|it| is_for_peer || *it != self.front) {
            self.directory.post(front, FrontMessage::Count(id));
            unanswered += 1;
        }
        if scope == CensusScope::Cluster {
            self.outgoing.push(CensusMessage::Ask(id, question));
            unanswered += 1;
        }
        let census = Census { scope, ..Census::default() };
        self.pending.insert(id.number, Pending { questioner, census, unanswered });
    }

    /// Starts to count the sessions of a role on all nodes, for the login of an authenticated client.
    pub(super) fn count_for_login(&mut self, session: &Session, role: u32, limit: usize) {
        let claim = self.directory.claim(session.pg.identity().pid, role);
        let questioner = Questioner::Login { session: session.id, claim, limit };
        self.begin(questioner, CensusScope::Cluster, CensusQuestion::Rivals(claim));
    }

    /// Starts to answer a peer's question.
    pub fn count_for_peer(&mut self, node: NodeId, token: u64, question: CensusQuestion) {
        self.begin(Questioner::Peer { node, token, question }, CensusScope::Node, question);
    }
}

impl Sessions {
    /// The census for a session's statement. If it is `None`, the statement waits, and `then` resumes it.
    pub(super) fn census(
        &mut self,
        id: SessionId,
        scope: CensusScope,
        then: CensusFollowUp,
    ) -> Option<Census> {
        let running = self.live.get_mut(id)?.running.as_mut()?;
        let others = running.census.take().map(|it| *it);
        if others.is_none() && (scope == CensusScope::Cluster || self.directory.fronts() > 1) {
            let questioner = Questioner::Statement { session: id, number: running.number, then };
            self.censuses.begin(questioner, scope, CensusQuestion::Sessions);
            return None;
        }

        let mut census = others.unwrap_or_default();
        census.add(self.own_census());
        census.sessions.sort_unstable_by_key(|it| it.pid);
        Some(census)
    }

    fn own_census(&self) -> Census {
        let catalog = self.snapshot();
        let closed = self.usage.iter().map(|(database, usage)| (*database, *usage));
        let mut census = Census { usage: closed.collect(), ..Census::default() };
        for session in self.live.values().filter(|it| !it.pg.role().is_empty()) {
            let (pg, mut usage) = (&session.pg, session.pg.usage());
            if session.closing {
                // It has ended, and only its connection lingers.
                usage.open = 0;
            } else {
                census.sessions.push(CountedSession::of(session));
                census.inboxes.push((pg.identity().pid, crate::pg::inbox_bytes(pg)));
            }
            census.usage.extend(catalog.database_named(pg.database()).map(|it| (it.oid, usage)));
        }
        census
    }

    /// Answers the requests of the turn before. Call once a turn. Returns whether the next turn has some.
    pub fn answer_censuses(&mut self) -> bool {
        let new = std::mem::take(&mut self.censuses.new);
        for census in std::mem::replace(&mut self.censuses.due, new) {
            let answer = if census.lists_sessions { self.own_census() } else { Census::default() };
            self.directory.post_census(census, answer);
        }
        !self.censuses.due.is_empty()
    }

    /// Takes an answer. After the last one, it resumes the questioner, unless that has stopped waiting.
    pub(super) fn on_census(
        &mut self,
        services: &mut TxnServices<'_>,
        CensusId { number, .. }: CensusId,
        answer: Census,
    ) {
        let Some(mut pending) = self.censuses.pending.remove(&number) else { return };
        pending.census.add(answer);
        pending.unanswered -= 1;
        if pending.unanswered > 0 {
            self.censuses.pending.insert(number, pending);
            return;
        }

        let Pending { questioner, mut census, .. } = pending;
        match questioner {
            Questioner::Statement { session, number, then } => {
                let running = self.live.running_mut(session);
                if let Some(running) = running.filter(|it| it.number == number) {
                    running.census = Some(Box::new(census));
                    then(self, services, session);
                }
            }
            Questioner::Login { session, claim, limit } => {
                census.rivals += self.directory.rivals_of(claim);
                if self.live.get(session).is_some_and(|it| !it.closing) {
                    self.resume(session, Outcome::Admitted(census.rivals < limit));
                }
            }
            Questioner::Peer { node, token, question } => {
                if let CensusQuestion::Rivals(claim) = question {
                    census.rivals = self.directory.rivals_of(claim);
                }
                self.censuses.outgoing.push(CensusMessage::Answer(node, token, census));
            }
        }
    }
}
