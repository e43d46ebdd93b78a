//! The state that the sessions of all fronts of a node share, and the messages between fronts.
//!
//! A statement by key locks nothing here but its own front's statistics. Facts that change with every
//! statement are not shared at all: a session poll asks for them.

use std::sync::OnceLock;

use minicbor::{Decode, Encode};
use phantom_base::Map;
use phantom_base::sync::{Arc, AtomicU64, AtomicUsize, Mutex, Ordering};
use phantom_runtime::{Mailbox, Runtime};

use super::session_poll::{PollId, SessionPoll};
use super::statistics::Statistics;
use super::terminations::{self, TerminationMessage};
use super::transaction::Exports;
use super::{SessionId, Sessions, TxnServices};
use crate::pg::{Identity, Notified};

/// A message for the sessions of one front.
pub(super) enum FrontMessage {
    /// A client's request to cancel a statement.
    Cancel(Identity),
    /// A signal for the session with this pid. The flag is true to terminate the session, and false to cancel
    /// its statement.
    Signal(u32, bool),
    /// A request to terminate a session and report its end, or that report.
    Termination(TerminationMessage),
    /// Notifications, and the session of this node that sent them.
    Notified(Arc<Notified>, Option<SessionId>),
    /// Notifications of another node were lost.
    Missed,
    /// A request for a session poll, and its answer.
    PollRequest(PollId),
    PollAnswer(PollId, SessionPoll),
}

/// An open session.
pub(super) struct DirectoryEntry {
    pub id: SessionId,
    /// The OID of its role, once the client has authenticated.
    pub role: Option<u32>,
    /// The order of its claim, while its login waits for the count of its role's sessions.
    pub claim: Option<u64>,
}

/// A login's claim to one of the connections that its role may have.
///
/// A claim counts against the claims that follow it, by order and then by pid. The order is a Lamport clock:
/// once a node has answered a poll about a claim, all claims that this node makes later follow that claim.
#[derive(Clone, Copy, Debug, Decode, Encode)]
pub struct LoginClaim {
    #[n(0)]
    role: u32,
    #[n(1)]
    order: u64,
    #[n(2)]
    pid: u32,
}

/// All sessions of a node.
pub struct Directory {
    /// The sessions by pid.
    pub(super) by_pid: Mutex<Map<u32, DirectoryEntry>>,
    clients: AtomicUsize,
    /// The highest order of any claim that this node has seen. It changes under the lock of `by_pid`.
    last_claim: AtomicU64,
    pub(super) exports: Exports,
    /// The node's start time, in microseconds since 2000-01-01 UTC.
    pub(super) started: OnceLock<i64>,
    /// Each front's share of `pg_stat_statements`.
    pub(super) statistics: Vec<Mutex<Statistics>>,
    inboxes: Vec<Mailbox<FrontMessage>>,
    /// Held while a message goes to all fronts, so that they receive such messages in one order.
    broadcast: Mutex<()>,
}

impl Directory {
    /// A directory for fronts with these runtimes. Each front tracks up to `tracked_statements`.
    pub fn new(runtimes: &[Arc<Runtime>], tracked_statements: usize) -> Arc<Self> {
        let statistics = runtimes.iter().map(|_| Mutex::new(Statistics::new(tracked_statements)));
        Arc::new(Self {
            by_pid: Mutex::default(),
            clients: AtomicUsize::new(0),
            last_claim: AtomicU64::new(0),
            exports: Exports::default(),
            started: OnceLock::new(),
            statistics: statistics.collect(),
            inboxes: runtimes.iter().map(|runtime| runtime.mailbox()).collect(),
            broadcast: Mutex::default(),
        })
    }

    /// The number of client sessions.
    pub fn clients(&self) -> usize {
        self.clients.load(Ordering::Relaxed)
    }

    /// The counters of `pg_stat_statements` as CBOR. With `resets`, they are discarded first.
    pub fn statement_statistics(&self, resets: bool) -> Vec<u8> {
        let mut all = Statistics::default();
        for front_statistics in &self.statistics {
            let mut front_statistics = front_statistics.lock();
            if resets {
                front_statistics.reset();
            }
            all.merge(&front_statistics);
        }
        all.encode()
    }

    /// Counts a new client, unless there are `limit` already.
    pub(super) fn admit_client(&self, limit: usize) -> bool {
        let admit = |count| (count < limit).then_some(count + 1);
        self.clients.try_update(Ordering::Relaxed, Ordering::Relaxed, admit).is_ok()
    }

    pub(super) fn client_left(&self) {
        self.clients.fetch_sub(1, Ordering::Relaxed);
    }

    /// Lists a session under a role that has a connection limit, before it is admitted.
    pub(super) fn claim(&self, pid: u32, role: u32) -> LoginClaim {
        let mut listed = self.by_pid.lock();
        let order = self.last_claim.fetch_add(1, Ordering::Relaxed).wrapping_add(1);
        if let Some(entry) = listed.get_mut(&pid) {
            (entry.role, entry.claim) = (Some(role), Some(order));
        }
        LoginClaim { role, order, pid }
    }

    /// The number of this node's sessions that count against a claim.
    pub(super) fn rivals_of(&self, claim: LoginClaim) -> usize {
        let listed = self.by_pid.lock();
        self.last_claim.fetch_max(claim.order, Ordering::Relaxed);
        let is_rival = |(pid, entry): &(&u32, &DirectoryEntry)| {
            entry.role == Some(claim.role)
                && entry.claim.is_none_or(|order| (order, **pid) < (claim.order, claim.pid))
        };
        listed.iter().filter(is_rival).count()
    }

    /// Passes an answer to the front that collects a session poll.
    pub fn post_poll_answer(&self, id: PollId, answer: SessionPoll) {
        self.post(id.front, FrontMessage::PollAnswer(id, answer));
    }

    pub(super) fn fronts(&self) -> usize {
        self.inboxes.len()
    }

    /// Posts a message, unless there is no such front: a client may name any pid.
    pub(super) fn post(&self, front: usize, message: FrontMessage) {
        if let Some(inbox) = self.inboxes.get(front) {
            inbox.post(message);
        }
    }

    pub(super) fn post_to_all(&self, make_message: impl Fn() -> FrontMessage) {
        let _in_order = self.broadcast.lock();
        self.inboxes.iter().for_each(|inbox| inbox.post(make_message()));
    }
}

impl Sessions {
    /// Handles the messages for this front. Returns whether there were any.
    pub fn read_messages(&mut self, services: &mut TxnServices<'_>) -> bool {
        let messages = self.directory.inboxes[self.front.index()].take();
        let has_any = !messages.is_empty();
        for front_message in messages {
            match front_message {
                FrontMessage::Cancel(session) => self.cancel_by_key(services, session),
                FrontMessage::Signal(pid, ends) => self.signal(services, pid, ends),
                FrontMessage::Termination(message) => {
                    terminations::receive(self, services, message);
                }
                FrontMessage::Notified(notified, from) => self.deliver_here(&notified, from),
                FrontMessage::Missed => self.warn_listeners(),
                FrontMessage::PollRequest(poll_id) => self.polls.note_request(poll_id),
                FrontMessage::PollAnswer(poll_id, answer) => {
                    self.on_poll_answer(services, poll_id, answer);
                }
            }
        }
        has_any
    }
}
