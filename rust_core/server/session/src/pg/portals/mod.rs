//! A session's prepared statements and portals. A portal is a statement with its parameter values
//! and unsent rows.
//!
//! - The driver runs one query per session at a time. Before another starts, a running portal's
//!   remaining rows are fetched and buffered here, and count as statement memory.
//! - A cursor is a portal that is controlled through SQL.
//!
//! ```text
//! fetch    sending a portal's rows
//! cursor   DECLARE, FETCH, MOVE, CLOSE, and buffering a running portal
//! buffer   the rows that a portal holds
//! movement the directions of FETCH
//! routines the cursors of routines
//! views    `pg_cursors` and `pg_prepared_statements`
//! prepared PREPARE, EXECUTE
//! current  the row of WHERE CURRENT OF
//! named    the map that holds statements or portals
//! ```

mod buffer;
mod current;
mod cursor;
mod fetch;
mod movement;
mod named;
mod prepared;
mod routines;
mod views;

use std::sync::OnceLock;

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_plpgsql::{Continuation, CurrentRow, failed_portal};
use phantom_settings::Settings;
use phantom_statement::routine::Fields;
use phantom_statement::{Body, LastValues, Prepared, SettingsRead};
use phantom_types::{Batch, Datum};

use super::message::Request;
use super::requests::Requests;
use super::session::PgSession;
use buffer::RowBuffer;
pub(super) use cursor::{SuspendedWork, as_locking_cursor, cursor_bound, move_cursor, no_cursor};
pub(super) use fetch::{Fetch, FetchCommand};
pub(super) use movement::Movement;
pub(super) use named::ByName;
pub(super) use prepared::Statements;
pub use prepared::named_statements;
pub use views::{cursor_rows, statement_rows};

/// A session's portals.
pub(super) type Portals = ByName<Box<Portal>>;

/// A prepared statement, as created by Parse or PREPARE.
#[derive(Clone, Debug)]
pub(super) struct Statement {
    pub prepared: Arc<Prepared>,
    /// The catalog version against which it was last validated.
    pub catalog_version: u64,
    origin: Origin,
    /// The number of times that it was bound or executed.
    pub uses: i64,
    /// The OIDs of ParameterDescription, which stay when the statement is bound again.
    pub parameter_types: Vec<u32>,
}

/// The creation of a statement or a portal.
#[derive(Clone, Debug, Default)]
pub(super) struct Origin {
    /// The text of its PREPARE or DECLARE; `None` if a message of the protocol created it.
    pub command: Option<Arc<str>>,
    /// Microseconds since 2000-01-01 UTC.
    pub time: i64,
}

impl Origin {
    /// The origin of what the session's current command creates.
    fn of_command(session: &PgSession) -> Self {
        Self { command: session.command.clone(), time: session.times.statement }
    }
}

impl Statement {
    pub fn new(prepared: Arc<Prepared>, catalog_version: u64, origin: Origin) -> Self {
        let parameter_types = prepared.described_parameters();
        Self { prepared, catalog_version, origin, uses: 0, parameter_types }
    }

    /// Records that a portal was bound to it.
    pub fn mark_used(&mut self) {
        self.uses += 1;
        if self.prepared.is_bound_for_one_run() {
            // No catalog has this version, so the next use revalidates the statement.
            self.catalog_version = u64::MAX;
        }
    }

    /// Whether the catalog or the session has changed since it was validated.
    fn is_outdated(&self, settings: &Settings, catalog_version: u64) -> bool {
        self.catalog_version != catalog_version || !self.prepared.is_bound_for(settings)
    }
}

/// A portal, as created by Bind or DECLARE.
#[derive(Debug)]
pub(super) struct Portal {
    pub statement: Arc<Prepared>,
    pub parameters: Vec<Datum>,
    pub result_formats: Vec<i16>,
    /// Its rows; `None` before it is run.
    pub rest: Option<UnsentRows>,
    /// The savepoint depth at its creation.
    pub depth: usize,
    /// Its lifetime.
    pub lifetime: Lifetime,
    /// Whether it is a cursor whose query has a locking clause.
    pub is_locking_cursor: bool,
    /// Set while it waits for a fetch.
    settings_read: Option<SettingsRead>,
    origin: Origin,
    holder: Holder,
    /// Whether `pg_cursors` shows it as scrollable.
    is_scrollable: bool,
    /// The savepoint depth at which a routine last moved it.
    pub moved_at_depth: usize,
    /// Its columns, once a routine has needed them.
    fields: OnceLock<Fields>,
}

/// The party that knows a portal's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Holder {
    Client,
    Routine,
    /// A routine has left it open under a generated name. It gives way to new portals.
    Nobody,
}

/// A portal's lifetime.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lifetime {
    /// As long as its transaction.
    Transaction,
    /// As long as its session, if its transaction commits.
    SessionOnceCommitted,
    /// As long as its session.
    Session,
}

/// The rows of a portal that were not sent.
#[derive(Debug, Default)]
pub(super) struct UnsentRows {
    rows: RowBuffer,
    /// Set once the query has ended: the total row count, or its error.
    end: Option<Result<u64>>,
    /// For a query that locks rows or whose calls have effects, the rows that follow once the running fetch has ended.
    pub continuation: Option<Continuation>,
    /// The last fetched row of a cursor that has keys.
    current: Option<CurrentRow>,
}

impl UnsentRows {
    /// The state of a finished statement, with no rows left.
    pub fn ended() -> Self {
        Self { end: Some(Ok(0)), ..Self::default() }
    }

    /// The state of a portal whose error has been reported.
    fn failed(name: &str) -> Self {
        Self { end: Some(Err(failed_portal(name))), ..Self::default() }
    }

    /// Buffers the next rows.
    pub fn push(&mut self, batch: Batch) {
        self.rows.push(batch);
    }
}

impl Portal {
    /// Creates a portal that has not run, and that lasts until its transaction ends.
    pub fn new(
        statement: Arc<Prepared>,
        parameters: Vec<Datum>,
        result_formats: Vec<i16>,
        time: i64,
    ) -> Self {
        let (rest, depth, life) = (None, 0, Lifetime::Transaction);
        Self {
            statement,
            parameters,
            result_formats,
            rest,
            depth,
            lifetime: life,
            is_locking_cursor: false,
            settings_read: None,
            origin: Origin { command: None, time },
            holder: Holder::Client,
            is_scrollable: false,
            moved_at_depth: 0,
            fields: OnceLock::new(),
        }
    }

    /// Whether it holds a utility statement rather than a query.
    pub fn is_utility(&self) -> bool {
        matches!(self.statement.body, Body::Utility(_))
    }

    /// Whether it is a query that writes nothing, as a cursor must be.
    fn reads_rows(&self) -> bool {
        matches!(&self.statement.body, Body::Query(_) | Body::Staged(_))
            && !self.statement.is_write()
    }

    /// Whether fetching from it may start a query.
    pub fn starts_query(&self) -> bool {
        self.rest.as_ref().is_none_or(|rest| rest.continuation.is_some())
    }

    /// Whether the driver still runs it.
    pub fn is_running(&self) -> bool {
        self.rest.as_ref().is_some_and(|rest| rest.end.is_none())
    }
}

impl Portals {
    /// Adds a portal.
    ///
    /// # Errors
    /// `42P03` for a duplicate name, except the empty one; `53400` for too many portals.
    pub(super) fn add(
        &mut self,
        requests: &mut Requests,
        depth: usize,
        name: &str,
        mut portal: Portal,
    ) -> Result<()> {
        /// The maximum number of portals per session.
        const PORTALS_MAX: usize = 256;
        /// The same for the cursors that routines have opened.
        const ROUTINE_CURSORS_MAX: usize = 4_096;
        if !name.is_empty() && self.contains_key(name) {
            let message = format!("cursor \"{name}\" already exists");
            return Err(Error::new(sqlstate::DUPLICATE_CURSOR, message));
        }
        if self.len() >= PORTALS_MAX {
            self.retain(|other| other.holder != Holder::Nobody || other.is_running());
            let limit =
                if portal.holder == Holder::Client { PORTALS_MAX } else { ROUTINE_CURSORS_MAX };
            if self.values().filter(|other| other.holder == portal.holder).count() >= limit {
                let message = format!("a session can keep at most {limit} portals");
                return Err(Error::new(sqlstate::CONFIGURATION_LIMIT_EXCEEDED, message));
            }
        }
        self.close(requests, name);
        portal.depth = depth;
        self.insert(name.to_owned(), Box::new(portal));
        Ok(())
    }

    /// Drops a portal, stopping its query if it is running; returns whether it existed.
    pub(super) fn close(&mut self, requests: &mut Requests, name: &str) -> bool {
        let portal = self.remove(name);
        if portal.as_ref().is_some_and(|portal| portal.is_running()) {
            requests.send(Request::Stop);
        }
        portal.is_some()
    }

    /// Drops the portals that end with the transaction.
    pub(super) fn close_with_transaction(&mut self, requests: &mut Requests) {
        self.close_unless(requests, |portal| portal.lifetime == Lifetime::Session);
    }

    /// Drops the portals created since a savepoint (the outermost is 0), and any running portal.
    pub(super) fn close_since(&mut self, requests: &mut Requests, savepoint: usize) {
        self.close_unless(requests, |portal| portal.depth <= savepoint && !portal.is_running());
    }

    /// Drops the portals for which `is_kept` is false, stopping a running query among them.
    pub(super) fn close_unless(
        &mut self,
        requests: &mut Requests,
        is_kept: impl Fn(&Portal) -> bool,
    ) {
        if self.values().any(|portal| portal.is_running() && !is_kept(portal)) {
            requests.send(Request::Stop);
        }
        self.retain(|portal| is_kept(portal));
    }

    /// Checks the settings of the WITH HOLD cursors for which the commit is the first fetch.
    pub(super) fn check_held(
        &mut self,
        settings: &Settings,
        last_values: &LastValues,
    ) -> Result<()> {
        let holdable =
            self.values_mut().filter(|portal| portal.lifetime == Lifetime::SessionOnceCommitted);
        holdable
            .filter_map(|portal| portal.settings_read.take())
            .try_for_each(|read| read.check(settings, last_values))
    }

    /// Records a write in the cursors that wait for a fetch.
    pub(super) fn note_write(&mut self) {
        let waiting = self.values_mut().filter(|portal| !portal.is_running());
        waiting
            .filter_map(|portal| portal.settings_read.as_mut())
            .for_each(SettingsRead::note_write);
    }

    /// Makes WITH HOLD cursors last for the session, once their transaction has committed.
    pub(super) fn keep_cursors(&mut self) {
        for portal in
            self.values_mut().filter(|portal| portal.lifetime == Lifetime::SessionOnceCommitted)
        {
            (portal.lifetime, portal.depth) = (Lifetime::Session, 0);
            portal.settings_read = None;
        }
    }
}

/// A cursor that may have called routines before its first fetch.
pub fn unfetched_cursor_with_calls(session: &PgSession) -> Option<&str> {
    let mut unfetched = session
        .portals
        .iter()
        .filter(|(_, portal)| portal.settings_read.as_ref().is_some_and(|read| read.is_unfetched));
    unfetched.find(|(_, portal)| portal.statement.catalog_version.is_some()).map(|(name, _)| name)
}

impl PgSession {
    /// The OIDs of the tables that open locking cursors read, each with its cursor's name.
    pub fn tables_of_locking_cursors(&self) -> Vec<(&str, u32)> {
        let mut tables = Vec::new();
        for (name, portal) in self.portals.iter().filter(|(_, portal)| portal.is_locking_cursor) {
            if let Some(planned) = portal.statement.main_query() {
                tables.extend(planned.tables.iter().map(|table| (name, table.oid)));
            }
        }
        tables
    }

    /// The size of all rows buffered for portals and routines, in bytes.
    pub fn kept_bytes(&self) -> usize {
        let bytes = |rest: &UnsentRows| rest.rows.size_bytes();
        let of_portals: usize =
            self.portals.values().filter_map(|portal| portal.rest.as_ref()).map(bytes).sum();
        of_portals
            + self.calls.size_bytes()
            + self.transaction.deferred_triggers.size_bytes()
            + self.requests.size_bytes()
    }
}
