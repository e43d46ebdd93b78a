//! The state that the sessions of all fronts of a node share, and the letters between fronts.
//!
//! A statement by key locks nothing here but its own front's statistics. Facts that change with
//! every statement are not shared at all: `census` asks for them.

use std::sync::OnceLock;

use minicbor::{Decode, Encode};
use phantom_base::Map;
use phantom_base::sync::{Arc, AtomicU64, AtomicUsize, Mutex, Ordering};
use phantom_runtime::{Mailbox, Runtime};

use super::census::{Census, CensusId};
use super::statistics::Statistics;
use super::terminations::{self, TerminationMessage};
use super::transaction::Exports;
use super::{SessionId, Sessions, TxnServices};
use crate::pg::{Identity, Notified};

/// A message for the sessions of one front.
pub(super) enum FrontMessage {
    /// A client's request to cancel a statement.
    Cancel(Identity),
    /// A signal for the session with this pid, and whether it terminates the session.
    Signal(u32, bool),
    /// A request to terminate a session and report its end, or that report.
    Termination(TerminationMessage),
    /// Notifications, and the session of this node that sent them.
    Notified(Arc<Notified>, Option<SessionId>),
    /// Notifications of another node were lost.
    Missed,
    /// A request for a census, and its answer.
    Count(CensusId),
    Counted(CensusId, Census),
}

/// An open session.
pub(super) struct DirectoryEntry {
    pub id: SessionId,
    /// The OID of its role, once the client has proved it.
    pub role: Option<u32>,
    /// The order of its claim, while its login waits for the count of its role's sessions.
    pub claim: Option<u64>,
}

/// A login's claim to one of the connections that its role may have.
///
/// A claim counts against those that follow it, by order and then by pid. The order is a Lamport clock,
/// so a node that has answered a claim orders all its later ones behind it.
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
    pub(super) listed: Mutex<Map<u32, DirectoryEntry>>,
    clients: AtomicUsize,
    /// The highest order of any claim that this node has seen. It changes under the lock of `listed`.
    last_claim: AtomicU64,
    pub(super) exports: Exports,
    /// The node's start time, in microseconds since 2000-01-01 UTC.
    pub(super) started: OnceLock<i64>,
    /// Each front's share of `pg_stat_statements`.
    pub(super) statistics: Vec<Mutex<Statistics>>,
    inboxes: Vec<Mailbox<FrontMessage>>,
    /// Held while a letter goes to all fronts, so that they receive such letters in one order.
    broadcast: Mutex<()>,
}

impl Directory {
    /// A directory for fronts with these runtimes. Each front tracks up to `tracked_statements`.
    pub fn new(runtimes: &[Arc<Runtime>], tracked_statements: usize) -> Arc<Self> {
        let statistics = runtimes.iter().map(|_| Mutex::new(Statistics::new(tracked_statements)));
        Arc::new(Self {
            listed: Mutex::default(),
            clients: AtomicUsize::new(0),
            last_claim: AtomicU64::new(0),
            exports: Exports::default(),
            started: OnceLock::new(),
            statistics: statistics.collect(),
            inboxes: runtimes.iter().map(|it| it.mailbox()).collect(),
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
        for of_front in &self.statistics {
            let mut of_front = of_front.lock();
            if resets {
                of_front.reset();
            }
            all.merge(&of_front);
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
        let mut listed = self.listed.lock();
        let order = self.last_claim.fetch_add(1, Ordering::Relaxed).wrapping_add(1);
        if let Some(entry) = listed.get_mut(&pid) {
            (entry.role, entry.claim) = (Some(role), Some(order));
        }
        LoginClaim { role, order, pid }
    }

    /// The number of this node's sessions that count against a claim.
    pub(super) fn rivals_of(&self, claim: LoginClaim) -> usize {
        let listed = self.listed.lock();
        self.last_claim.fetch_max(claim.order, Ordering::Relaxed);
        let is_rival = |(pid, entry): &(&u32, &DirectoryEntry)| {
            entry.role == Some(claim.role)
                && entry.claim.is_none_or(|order| (order, **pid) < (claim.order, claim.pid))
        };
        listed.iter().filter(is_rival).count()
    }

    /// Passes an answer to the front that collects a census.
    pub fn post_census(&self, id: CensusId, answer: Census) {
        self.post(id.front, FrontMessage::Counted(id, answer));
    }

    pub(super) fn fronts(&self) -> usize {
        self.inboxes.len()
    }

    /// Posts a letter, unless there is no such front: a client may name any pid.
    pub(super) fn post(&self, front: usize, letter: FrontMessage) {
        if let Some(inbox) = self.inboxes.get(front) {
            inbox.post(letter);
        }
    }

    pub(super) fn post_to_all(&self, letter: impl Fn() -> FrontMessage) {
        let _in_order = self.broadcast.lock();
        self.inboxes.iter().for_each(|inbox| inbox.post(letter()));
    }
}

impl Sessions {
    /// Handles the letters for this front. Returns whether there were any.
    pub fn read_letters(&mut self, services: &mut TxnServices<'_>) -> bool {
        let letters = self.directory.inboxes[self.front.index()].take();
        let has_any = !letters.is_empty();
        for letter in letters {
            match letter {
                FrontMessage::Cancel(session) => self.cancel_by_key(services, session),
                FrontMessage::Signal(pid, ends) => self.signal(services, pid, ends),
                FrontMessage::Termination(message) => {
                    terminations::receive(self, services, message);
                }
                FrontMessage::Notified(notified, from) => self.deliver_here(&notified, from),
                FrontMessage::Missed => self.warn_listeners(),
                FrontMessage::Count(questioner) => self.censuses.note_request(questioner),
                FrontMessage::Counted(questioner, census) => {
                    self.on_census(services, questioner, census);
                }
            }
        }
        has_any
    }
}
