//! One session, and the statement that runs in it.

use std::collections::VecDeque;

use phantom_base::sync::{Arc, AtomicBool};
use phantom_base::{Error, GroupId, Nanos, Severity, Timestamp};
use phantom_sql::settings::Freshness;
use phantom_sql::statement::{Planned, Prepared};
use phantom_sql::system::Usage;
use phantom_types::{Datum, QueryMemory, Share};
use phantom_wire::pg::{Identity, Outcome, PgSession};

use super::asked::schema::Change;
use super::errands::Errands;
use super::errands::locks::Locks;
use super::errands::tables::PendingLocks;
use super::roles::logins::Entering;
use super::roles::rights::Almighty;
use super::slow::Timing;
use super::transaction::Transaction;
use super::{Door, SessionEvent};
use crate::gateway::Delivery;
use crate::leader::work::{Call, Staleness, Work};
use phantom_sql::catalog::CatalogSnapshot;

/// One session.
#[allow(clippy::struct_excessive_bools, reason = "each is a fact of its own, and no state")]
pub struct Session {
    pub pg: PgSession,
    pub door: Door,
    /// What of its transactions the node has counted.
    pub counted: Usage,
    /// The statement that runs.
    pub running: Option<Running>,
    /// The transaction that it is in, once that has done anything that ends with it.
    pub transaction: Option<Box<Transaction>>,
    /// The newest commit that it has seen.
    pub last_seen: Timestamp,
    /// Its advisory locks that outlast transactions.
    pub locks: Option<Box<Locks>>,
    /// The number of the text that the parse pool works on.
    pub preparing: u64,
    /// Tells the parse pool that it need not go on with it.
    pub given_up: Arc<AtomicBool>,
    /// A statement that is bound again, with its values.
    pub again: Option<Again>,
    pub event: Option<SessionEvent>,
    /// When its role was last found to be a superuser.
    pub almighty: Almighty,
    /// Its client wants to begin it, and has not been told yet what is known of its role.
    pub entering: Option<Entering>,
    /// When it ends if its client begins nothing until then.
    pub idle_until: Option<Nanos>,
    /// The event that waits for its answer.
    pub asked: Option<u64>,
    pub closing: bool,
    /// Its connection holds bytes that it had no room for.
    pub leaves_input: bool,
    /// It is to end as soon as no statement runs in it: its connection asks again.
    pub is_leaving: bool,
    /// It has stopped since nobody takes its output.
    pub is_flooded: bool,
    /// For a large message that has not been read yet.
    pub arriving: Share,
    /// For rows of portals that wait here.
    pub kept: Share,
    /// Where its client comes from, for people.
    pub from: Box<str>,
    /// When it came, in microseconds since 2000-01-01 UTC.
    pub began: Option<i64>,
    /// The beginning of its last statement.
    pub text: Arc<str>,
    pub timing: Timing,
    /// Whether its temporary tables were there when it was looked last.
    pub has_tables: bool,
}

/// What a session has for its client.
#[derive(Debug)]
pub struct SessionOut {
    /// In the order in which they are to be sent.
    pub bytes: Vec<u8>,
    /// Whether the session had stopped for room, and has gone on.
    pub goes_on: bool,
}

/// A statement that runs.
pub struct Running {
    /// No other statement of this node has it, however often it was bound.
    pub number: u64,
    /// What it is; `None` for the end of a transaction.
    pub statement: Option<Arc<Prepared>>,
    pub parameters: Arc<[Datum]>,
    /// Whether it is a part of the session's transaction.
    pub is_part: bool,
    /// Whether a leader does it: then the gateway knows it by its session and its number.
    pub is_given: bool,
    /// The group that it was last given to.
    pub group: GroupId,
    /// Work that waits for its transaction's snapshot, and the catalog from before that.
    pub behind_snapshot: Option<Box<(Work, Arc<CatalogSnapshot>)>>,
    /// Ends the worker that runs it.
    pub worker: Option<Arc<AtomicBool>>,
    /// Rows that the session has not taken.
    pub batches: VecDeque<Delivery>,
    /// The part of the node's memory of those that it has taken last.
    pub in_hand: Share,
    pub end: Option<Outcome>,
    /// Whether the session waits for rows or the end.
    pub wanted: bool,
    pub deadline: Option<Nanos>,
    /// Why its change was asked to end; who carries it out decides whether it still can.
    pub cancelled: Option<Error>,
    /// How often it was bound again for a schema that had changed.
    pub rebound: u32,
    /// Where it changes the catalog.
    pub change: Option<Box<Change>>,
    /// Sequences that it sets, once it is through.
    pub sets: Vec<(u32, i64, bool)>,
    /// Its end, while they are set.
    pub then: Option<Outcome>,
    /// What its session does before it runs.
    pub errands: Option<Box<Errands>>,
    /// The statement that begins once its transaction has its idempotency key.
    pub behind_key: Option<Box<Again>>,
    /// The locks that a LOCK TABLE still needs.
    pub table_locks: PendingLocks,
}

impl Running {
    /// What begins, with its values; it has no number yet.
    pub fn new(statement: Option<Arc<Prepared>>, parameters: Arc<[Datum]>, is_part: bool) -> Self {
        Self {
            number: 0,
            statement,
            parameters,
            is_part,
            is_given: false,
            group: GroupId::ROWS,
            behind_snapshot: None,
            worker: None,
            batches: VecDeque::new(),
            in_hand: Share::default(),
            end: None,
            wanted: true,
            deadline: None,
            cancelled: None,
            rebound: 0,
            change: None,
            sets: Vec::new(),
            then: None,
            errands: None,
            behind_key: None,
            table_locks: Vec::new(),
        }
    }

    /// The query that it is, if it is one.
    pub fn query(&self) -> Option<&Arc<Planned>> {
        self.statement.as_ref().and_then(|statement| statement.query())
    }
}

impl Session {
    /// A new one behind a door.
    pub fn new(door: Door, from: &str, identity: Identity) -> Self {
        let pg = match door {
            Door::Pg | Door::PgRead => PgSession::new(identity),
        };
        Self {
            pg,
            door,
            counted: Usage::default(),
            running: None,
            transaction: None,
            last_seen: Timestamp::MIN,
            locks: None,
            preparing: 0,
            given_up: Arc::default(),
            again: None,
            event: None,
            almighty: None,
            entering: None,
            idle_until: None,
            asked: None,
            closing: false,
            leaves_input: false,
            is_leaving: false,
            is_flooded: false,
            arriving: Share::default(),
            kept: Share::default(),
            from: from.into(),
            began: None,
            text: Arc::default(),
            timing: Timing::default(),
            has_tables: false,
        }
    }

    /// The newest commit that it has seen, or has heard of from others.
    pub fn seen(&self) -> Timestamp {
        self.last_seen.max(self.pg.settings().session_token())
    }

    /// How old what it reads may be for work that is a transaction by itself; `None` wants the newest.
    pub fn staleness(&self, work: &Work) -> Option<Staleness> {
        let max_ns = match self.pg.settings().freshness() {
            Freshness::Newest => return None,
            Freshness::Within(ms) => Some(ms.saturating_mul(1_000_000)),
            Freshness::Any => None,
        };
        let Work::Query(query) = work else { return None };
        let Call::Local { planned, .. } = &query.call else { return None };
        let only_reads = !planned.takes_locks() && planned.sequences.is_empty();
        let is_free = only_reads && self.held().is_none();
        is_free.then(|| Staleness { max_ns, seen: self.seen() })
    }

    /// Whether its connection has anything to do for it.
    pub fn has_news(&self) -> bool {
        let is_awaited = self.leaves_input || self.is_leaving;
        self.pg.has_out() || self.event.is_some() || self.closing || is_awaited
    }

    /// Holds what has come of a large message. It ends where there is no room: half a message leaves
    /// nothing that could be read after it.
    pub fn hold_arriving(&mut self, memory: &QueryMemory) {
        let bytes = self.pg.arriving_bytes();
        if bytes > 0 && !self.arriving.is_counted() {
            self.arriving = memory.share();
        }
        if let Err(error) = self.arriving.resize(bytes) {
            self.cancel(error.with_severity(Severity::Fatal));
        }
    }

    /// Counts the rows that are kept for portals; where there is no room for them, what runs fails.
    pub fn hold_kept(&mut self, memory: &QueryMemory) {
        let bytes = self.pg.kept_bytes();
        if bytes > 0 && !self.kept.is_counted() {
            self.kept = memory.share();
        }
        if let Err(error) = self.kept.resize(bytes) {
            self.cancel(error);
        }
    }

    /// Ends what it is at with an error; a FATAL one ends it.
    pub fn cancel(&mut self, error: Error) {
        if !self.pg.is_idle() {
            self.timing.fail(error.sqlstate);
        }
        self.pg.cancel(error);
    }
}

/// A statement that is to begin, for the first time or again.
pub struct Again {
    pub statement: Arc<Prepared>,
    pub parameters: Arc<[Datum]>,
    pub is_part: bool,
    pub rebound: u32,
    /// What errands have come to that it has done already.
    pub values: Vec<Datum>,
}
