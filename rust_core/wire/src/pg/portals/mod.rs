//! What a session keeps by name: statements, and portals, which are a statement with values and the rows
//! that it has not sent.
//!
//! - A driver runs one query of a session at a time. Where another is to run while a portal has more to
//!   come, its rest is fetched and kept here first; the account of statements' memory has it.
//! - Cursors are portals; only their statements are said otherwise.
//!
//! ```text
//! fetch    rows on their way to the client
//! cursor   DECLARE, FETCH, MOVE, CLOSE, and making way for other statements
//! prepared PREPARE, EXECUTE
//! named    where both are kept
//! ```

mod cursor;
mod fetch;
mod named;
mod prepared;

use std::collections::VecDeque;

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_sql::statement::{Body, Prepared};
use phantom_types::{Batch, Datum};

use super::message::Request;
use super::session::PgSession;
pub(super) use cursor::Waiting;
pub(super) use fetch::{Fetch, For};
pub(super) use named::ByName;

/// What Parse makes.
#[derive(Clone, Debug)]
pub(super) struct Statement {
    pub prepared: Arc<Prepared>,
    /// The version of the catalog that it was last found to be good for.
    pub catalog_version: u64,
}

/// What Bind makes, or DECLARE.
#[derive(Debug)]
pub(super) struct Portal {
    pub statement: Arc<Prepared>,
    pub parameters: Vec<Datum>,
    pub result_formats: Vec<i16>,
    /// Its rows; `None` before it is run.
    pub rest: Option<Rest>,
    /// How many savepoints there were when it came.
    pub depth: usize,
    /// How long it lasts.
    pub life: Life,
}

/// How long a portal lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Life {
    /// As long as its transaction.
    Transaction,
    /// As long as its session, if its transaction commits.
    SessionOnceCommitted,
    /// As long as its session.
    Session,
}

/// The rows of a portal that were not sent.
#[derive(Debug, Default)]
pub(super) struct Rest {
    /// Those that are here.
    batches: VecDeque<Batch>,
    /// How many of the first batch were sent.
    sent: usize,
    /// What they take.
    bytes: usize,
    /// Once the driver has no more: how many rows there were in all, or the error behind them.
    end: Option<Result<u64>>,
}

impl Rest {
    /// That of a statement which has ended.
    pub fn ended() -> Self {
        Self { end: Some(Ok(0)), ..Self::default() }
    }

    /// Takes the first batch that is here.
    fn pop(&mut self) -> Option<Batch> {
        let batch = self.batches.pop_front()?;
        self.bytes -= batch.size_bytes();
        Some(batch)
    }

    /// Puts a batch before those that are here.
    pub(in crate::pg) fn put_first(&mut self, batch: Batch) {
        self.bytes += batch.size_bytes();
        self.batches.push_front(batch);
    }

    /// Puts a batch behind those that are here.
    fn put_last(&mut self, batch: Batch) {
        self.bytes += batch.size_bytes();
        self.batches.push_back(batch);
    }
}

impl Portal {
    /// One that has not run; it lasts as long as its transaction.
    pub fn new(statement: Arc<Prepared>, parameters: Vec<Datum>, result_formats: Vec<i16>) -> Self {
        let (rest, depth, life) = (None, 0, Life::Transaction);
        Self { statement, parameters, result_formats, rest, depth, life }
    }

    /// Whether it is no cursor, but a command on the session.
    pub fn is_utility(&self) -> bool {
        matches!(self.statement.body, Body::Utility(_))
    }

    /// Whether it is a query that writes nothing, which is what a cursor can be.
    fn reads_rows(&self) -> bool {
        matches!(&self.statement.body, Body::Query(planned) if !planned.query.is_write())
    }

    /// Whether the driver still runs it.
    pub fn is_running(&self) -> bool {
        self.rest.as_ref().is_some_and(|rest| rest.end.is_none())
    }
}

impl PgSession {
    /// Adds a portal.
    ///
    /// # Errors
    /// `42P03` for a name that is taken, unless it is the unnamed one's; `53400` for too many.
    pub(super) fn add_portal(&mut self, name: &str, mut portal: Portal) -> Result<()> {
        /// Portals that one session keeps.
        const PORTALS_MAX: usize = 256;
        if !name.is_empty() && self.portals.contains_key(name) {
            let message = format!("cursor \"{name}\" already exists");
            return Err(Error::new(sqlstate::DUPLICATE_CURSOR, message));
        }
        if self.portals.len() >= PORTALS_MAX {
            let message = format!("a session can keep at most {PORTALS_MAX} portals");
            return Err(Error::new(sqlstate::CONFIGURATION_LIMIT_EXCEEDED, message));
        }
        self.drop_portal(name);
        portal.depth = self.transaction.depth();
        self.portals.insert(name.to_owned(), Box::new(portal));
        Ok(())
    }

    /// Forgets a portal, and gives up what it has not sent; whether it was there.
    pub(super) fn drop_portal(&mut self, name: &str) -> bool {
        let portal = self.portals.remove(name);
        if portal.as_ref().is_some_and(|portal| portal.is_running()) {
            self.tell(Request::Stop);
        }
        portal.is_some()
    }

    /// Forgets the portals that do not last, and gives up what one of them has not sent.
    pub(super) fn drop_portals(&mut self) {
        self.keep_portals(|portal| portal.life == Life::Session);
    }

    /// Forgets the portals that came within a savepoint, counted from the outermost, which is 0; and one
    /// that runs.
    pub(super) fn drop_portals_since(&mut self, savepoint: usize) {
        self.keep_portals(|portal| portal.depth <= savepoint && !portal.is_running());
    }

    /// Forgets those that are not to be kept.
    pub(super) fn keep_portals(&mut self, is_kept: impl Fn(&Portal) -> bool) {
        if self.portals.values().any(|portal| portal.is_running() && !is_kept(portal)) {
            self.tell(Request::Stop);
        }
        self.portals.retain(|portal| is_kept(portal));
    }

    /// The transaction has committed, or there was none.
    pub(super) fn keep_cursors(&mut self) {
        for portal in self.portals.values_mut().filter(|it| it.life == Life::SessionOnceCommitted) {
            (portal.life, portal.depth) = (Life::Session, 0);
        }
    }

    /// What the rows take that are kept for portals, in bytes.
    pub fn kept_bytes(&self) -> usize {
        self.portals.values().filter_map(|portal| portal.rest.as_ref()).map(|rest| rest.bytes).sum()
    }
}
