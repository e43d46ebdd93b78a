//! A *session poll* copies the state of the cluster's sessions, for `pg_stat_activity` and similar views.
//!
//! A statement that needs a poll asks the other fronts of its node, and has the core ask the other nodes.
//! There, front 0 asks its own node's fronts in turn. A front answers one turn after it was asked, so the
//! result lacks every client that had disconnected before the question.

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
        let progress =
            pg.copy_progress().or(running.and_then(|running| running.progress.as_deref()));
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

    /// Whether `reader` may see this session's details, which takes the privileges of the session's role or
    /// of `pg_read_all_stats`.
    pub fn is_open_to(&self, reader: u32, catalog: &CatalogSnapshot) -> bool {
        catalog.acts_for(reader, self.role) || catalog.acts_for(reader, READ_ALL_STATS)
    }

    /// Its row in `pg_stat_ssl`, if it has a client.
    pub fn encryption(&self) -> Option<(u32, Option<&system::Encryption>)> {
        self.began.map(|_| (self.pid, self.encryption.as_ref()))
    }

    /// The session's row in `pg_stat_activity`. The row only identifies the session, unless `is_open` says
    /// that the reader may see details.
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

/// The sessions that a poll covers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PollScope {
    /// The sessions of this node.
    #[default]
    Node,
    /// The sessions of all nodes.
    Cluster,
}

/// A question for other nodes.
#[derive(Clone, Copy, Debug, Decode, Encode)]
pub enum PollQuestion {
    /// Asks for all sessions.
    #[n(0)]
    Sessions,
    /// Asks for the number of sessions that count against a login's connection limit.
    #[n(1)]
    Rivals(#[n(0)] LoginClaim),
}

/// The answers of some fronts and nodes.
#[derive(Default)]
pub struct SessionPoll {
    scope: PollScope,
    /// The sessions that have been reported so far.
    pub sessions: Vec<CountedSession>,
    /// The answer to `PollQuestion::Rivals`.
    pub rivals: usize,
    /// The names of the nodes that have not answered.
    pub missing: Vec<String>,
    /// The usage counters of this node's sessions, each with the OID of its database.
    usage: Vec<(u32, Usage)>,
    /// The pid and the unread bytes of notifications of each session of this node.
    inboxes: Vec<(u32, usize)>,
}

impl SessionPoll {
    fn add(&mut self, other: Self) {
        self.sessions.extend(other.sessions);
        self.rivals += other.rivals;
        self.missing.extend(other.missing);
        self.usage.extend(other.usage);
        self.inboxes.extend(other.inboxes);
    }

    /// Whether the poll has every session of the cluster.
    pub fn is_complete(&self) -> bool {
        self.scope == PollScope::Cluster && self.missing.is_empty()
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

/// Identifies a session poll on its node.
#[derive(Clone, Copy, Debug)]
pub struct PollId {
    /// The index of the front that collects the answers.
    pub(super) front: usize,
    number: u64,
    /// Whether the fronts list their sessions. For a login they only confirm that they have had their turn.
    lists_sessions: bool,
}

/// A front's message to the core about a session poll.
pub enum PollMessage {
    /// A question for all other nodes. The core answers with `Directory::post_poll_answer`.
    Ask(PollId, PollQuestion),
    /// This node's answer, for the peer that has asked with this token.
    Answer(NodeId, u64, SessionPoll),
}

/// The step of a statement that follows its session poll.
pub(super) type PollFollowUp = fn(&mut Sessions, &mut TxnServices<'_>, SessionId);

/// The party that waits for a session poll.
enum Questioner {
    Statement { session: SessionId, number: u64, then: PollFollowUp },
    Login { session: SessionId, claim: LoginClaim, limit: usize },
    Peer { node: NodeId, token: u64, question: PollQuestion },
}

struct PendingPoll {
    questioner: Questioner,
    poll: SessionPoll,
    unanswered: usize,
}

/// The session polls in which a front takes part.
pub struct SessionPolls {
    /// The index of that front.
    front: usize,
    directory: Arc<Directory>,
    pending: Map<u64, PendingPoll>,
    last_number: u64,
    /// The requests that have come in this turn, and in the one before.
    new: Vec<PollId>,
    due: Vec<PollId>,
    outgoing: Vec<PollMessage>,
}

impl SessionPolls {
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

    pub(super) fn note_request(&mut self, poll_id: PollId) {
        self.new.push(poll_id);
    }

    pub(super) fn has_outgoing(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Takes the messages for the core.
    pub fn take_outgoing(&mut self) -> Vec<PollMessage> {
        std::mem::take(&mut self.outgoing)
    }

    /// Asks the fronts of this node, and with `PollScope::Cluster` the other nodes.
    ///
    /// Only a peer's question goes to this front too. For a local questioner, this front is counted when all
    /// answers are in.
    fn begin(&mut self, questioner: Questioner, scope: PollScope, question: PollQuestion) {
        self.last_number += 1;
        let lists_sessions = matches!(question, PollQuestion::Sessions);
        let id = PollId { front: self.front, number: self.last_number, lists_sessions };
        let is_for_peer = matches!(questioner, Questioner::Peer { .. });
        let mut unanswered = 0;
        for front in (0..self.directory.fronts())
            .filter(|front_index| is_for_peer || *front_index != self.front)
        {
            self.directory.post(front, FrontMessage::PollRequest(id));
            unanswered += 1;
        }
        if scope == PollScope::Cluster {
            self.outgoing.push(PollMessage::Ask(id, question));
            unanswered += 1;
        }
        let poll = SessionPoll { scope, ..SessionPoll::default() };
        self.pending.insert(id.number, PendingPoll { questioner, poll, unanswered });
    }

    /// Starts to count the sessions of a role on all nodes, for the login of an authenticated client.
    pub(super) fn count_for_login(&mut self, session: &Session, role: u32, limit: usize) {
        let claim = self.directory.claim(session.pg.identity().pid, role);
        let questioner = Questioner::Login { session: session.id, claim, limit };
        self.begin(questioner, PollScope::Cluster, PollQuestion::Rivals(claim));
    }

    /// Starts to answer a peer's question.
    pub fn count_for_peer(&mut self, node: NodeId, token: u64, question: PollQuestion) {
        self.begin(Questioner::Peer { node, token, question }, PollScope::Node, question);
    }
}

impl Sessions {
    /// The session poll for a statement. If the result is `None`, the statement waits, and `then` resumes it.
    pub(super) fn poll_sessions(
        &mut self,
        id: SessionId,
        scope: PollScope,
        then: PollFollowUp,
    ) -> Option<SessionPoll> {
        let running = self.live.get_mut(id)?.running.as_mut()?;
        let others = running.session_poll.take().map(|poll| *poll);
        if others.is_none() && (scope == PollScope::Cluster || self.directory.fronts() > 1) {
            let questioner = Questioner::Statement { session: id, number: running.number, then };
            self.polls.begin(questioner, scope, PollQuestion::Sessions);
            return None;
        }

        let mut result = others.unwrap_or_default();
        result.add(self.poll_this_front());
        result.sessions.sort_unstable_by_key(|session| session.pid);
        Some(result)
    }

    fn poll_this_front(&self) -> SessionPoll {
        let catalog = self.snapshot();
        let closed = self.usage.iter().map(|(database, usage)| (*database, *usage));
        let mut poll = SessionPoll { usage: closed.collect(), ..SessionPoll::default() };
        for session in self.live.values().filter(|session| !session.pg.role().is_empty()) {
            let (pg, mut usage) = (&session.pg, session.pg.usage());
            if session.closing {
                // It has ended, and only its connection lingers.
                usage.open = 0;
            } else {
                poll.sessions.push(CountedSession::of(session));
                poll.inboxes.push((pg.identity().pid, crate::pg::inbox_bytes(pg)));
            }
            poll.usage.extend(
                catalog.database_named(pg.database()).map(|database| (database.oid, usage)),
            );
        }
        poll
    }

    /// Answers the requests of the turn before. Call once a turn. Returns whether the next turn has some.
    pub fn answer_polls(&mut self) -> bool {
        let new = std::mem::take(&mut self.polls.new);
        for poll_id in std::mem::replace(&mut self.polls.due, new) {
            let answer = if poll_id.lists_sessions {
                self.poll_this_front()
            } else {
                SessionPoll::default()
            };
            self.directory.post_poll_answer(poll_id, answer);
        }
        !self.polls.due.is_empty()
    }

    /// Takes an answer. After the last one, resumes the questioner, unless the questioner has stopped
    /// waiting.
    pub(super) fn on_poll_answer(
        &mut self,
        services: &mut TxnServices<'_>,
        PollId { number, .. }: PollId,
        answer: SessionPoll,
    ) {
        let Some(mut pending) = self.polls.pending.remove(&number) else { return };
        pending.poll.add(answer);
        pending.unanswered -= 1;
        if pending.unanswered > 0 {
            self.polls.pending.insert(number, pending);
            return;
        }

        let PendingPoll { questioner, mut poll, .. } = pending;
        match questioner {
            Questioner::Statement { session, number, then } => {
                let running = self.live.running_mut(session);
                if let Some(running) = running.filter(|running| running.number == number) {
                    running.session_poll = Some(Box::new(poll));
                    then(self, services, session);
                }
            }
            Questioner::Login { session, claim, limit } => {
                poll.rivals += self.directory.rivals_of(claim);
                if self.live.get(session).is_some_and(|session| !session.closing) {
                    self.resume(session, Outcome::Admitted(poll.rivals < limit));
                }
            }
            Questioner::Peer { node, token, question } => {
                if let PollQuestion::Rivals(claim) = question {
                    poll.rivals = self.directory.rivals_of(claim);
                }
                self.polls.outgoing.push(PollMessage::Answer(node, token, poll));
            }
        }
    }
}
