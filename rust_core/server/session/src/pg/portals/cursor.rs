//! DECLARE, FETCH, MOVE and CLOSE, and buffering a running portal so that another statement can
//! run.

use std::collections::VecDeque;

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_ir::bound::{CursorLocks, Expr, ExprKind, JoinTree};
use phantom_plpgsql::failed_portal;
use phantom_protocol::pg::codec::Frontend;
use phantom_settings::Settings;
use phantom_statement::{
    Body, Declare, FetchRows, LastValues, Prepared, SettingsRead, TransactionVerb, Utility, needs,
};
use phantom_types::Datum;

use super::buffer::{History, RowBuffer};
use super::{Fetch, FetchCommand, Lifetime, Movement, Origin, Portal, Portals, UnsentRows};
use crate::pg::activity::{Activity, After};
use crate::pg::message::{Outcome, Piece, Request};
use crate::pg::requests::Requests;
use crate::pg::session::PgSession;
use crate::pg::transaction::Block;

/// The work to resume once a portal's rows are buffered, or a statement is revalidated.
#[derive(Debug)]
pub(in crate::pg) enum SuspendedWork {
    /// A message that had to wait.
    Message(Frontend),
    /// A statement of a query string, with its values, and the statements after it.
    Piece(Arc<Prepared>, Vec<Datum>, VecDeque<Piece>),
    /// The completion of DECLARE. A cursor that outlives its transaction buffers all rows first.
    Declare(After, Lifetime),
    /// A commit with its command tag, which waits for the last rows of such a cursor.
    Commit(String, After),
}

impl Portal {
    /// A cursor whose query is about to start.
    pub(in crate::pg) fn of_cursor(
        declare: &Declare,
        origin: Origin,
        settings: &Settings,
        last_values: &LastValues,
    ) -> Self {
        let Declare { is_binary, is_with_hold: outlives, scroll, query, .. } = declare;
        let is_scrollable = scroll.unwrap_or_else(|| scrolls_by_default(query));
        let history = match scroll {
            Some(true) => History::All,
            None if is_scrollable => History::Recent,
            _ => History::None,
        };
        let formats = if *is_binary { vec![1] } else { Vec::new() };
        let lifetime =
            if *outlives { Lifetime::SessionOnceCommitted } else { Lifetime::Transaction };
        let is_locking_cursor = lifetime == Lifetime::Transaction
            && query.main_query().is_some_and(|planned| planned.takes_locks());
        let settings_read = Some(SettingsRead::of(query, settings, last_values));
        Self {
            lifetime,
            is_locking_cursor,
            settings_read,
            is_scrollable,
            origin,
            rest: Some(UnsentRows { rows: RowBuffer::new(history), ..UnsentRows::default() }),
            ..Self::new(query.clone(), Vec::new(), formats, 0)
        }
    }
}

/// Whether a cursor without SCROLL may move backward. PostgreSQL allows that for a sort, and for a scan of one relation.
fn scrolls_by_default(statement: &Prepared) -> bool {
    let Some(planned) = statement.main_query() else { return true };
    let query = &planned.query;
    let is_scan = matches!(query.from.as_slice(), [JoinTree::Relation(_) | JoinTree::Derived(_)])
        && query.grouping.is_none()
        && query.windows.is_empty()
        && !query.distinct;
    !planned.takes_locks() && (is_scan || !query.sort.is_empty())
}

/// If a query that locks or calls `nextval` may have more rows than an Execute takes: the statement to bind as a cursor instead.
pub(in crate::pg) fn as_locking_cursor(statement: &Prepared, rows_max: u32) -> Option<Prepared> {
    let planned = statement.main_query().filter(|planned| {
        let calls_nextval =
            !planned.query.from.is_empty() && planned.sequences.iter().any(|(_, calls)| *calls > 0);
        rows_max > 0
            && (planned.takes_locks() || calls_nextval)
            && !matches!(statement.body, Body::Declare(_))
    })?;
    let fits = |count: &Expr| matches!(count.kind, ExprKind::Const(Datum::Int8(limit)) if limit <= rows_max.into());
    let takes_all = planned.query.limit.as_ref().is_some_and(fits) && !planned.query.with_ties
        || planned.point.as_ref().is_some_and(|point| !point.is_key_list);
    (!takes_all && !planned.query.is_write())
        .then(|| Prepared { cursor: Some(CursorLocks::AtStart), ..statement.clone() })
}

/// Starts a portal whose query has been bound again as a cursor.
pub(in crate::pg) fn cursor_bound(session: &mut PgSession, fetch: Fetch, outcome: Outcome) {
    match outcome {
        Outcome::Prepared(statement, _) => {
            let portal = session.portals.get_mut(&fetch.portal).expect("the portal exists");
            portal.statement = Arc::clone(&statement);
            portal.is_locking_cursor = true;
            // The portal must not outlive its locks.
            portal.depth = session.transaction.depth();
            let parameters = portal.parameters.clone();
            session.run_portal(statement, parameters, fetch, false);
        }
        Outcome::Failed(error) => session.fail_extended(&error),
        outcome => panic!("binding a cursor was answered with {outcome:?}"),
    }
}

impl Portals {
    /// Fails the further fetches of an unnamed locking portal before a statement that may write. That portal is not
    /// run as a cursor, so it could not skip the changed rows.
    pub(in crate::pg) fn guard_unnamed(&mut self, next: &Prepared) {
        if let Some(Portal { statement, rest: Some(rest), .. }) = self.get_mut("").map(Box::as_mut)
            && rest.rows.has_rows_ahead()
            && statement.takes_locks()
            && !statement.is_write()
            && may_change_rows(next, statement)
        {
            let error = Error::unsupported(
                "writing between the fetches of an unnamed portal with a locking clause",
            );
            *rest = UnsentRows {
                end: Some(Err(error.with_hint("Give the portal a name."))),
                ..UnsentRows::default()
            };
        }
    }

    /// Whether a statement needs exclusive use of the driver.
    fn needs_driver(&self, statement: &Prepared) -> bool {
        match &statement.body {
            Body::Query(_)
            | Body::Staged(_)
            | Body::Schema(_)
            | Body::Copy(_)
            | Body::Declare(_)
            | Body::Lock(_) => true,
            // FETCH starts a portal that was bound but has not run yet, or locks the next rows.
            Body::Utility(Utility::Fetch(FetchRows { cursor, .. })) => {
                self.get(cursor).is_some_and(|portal| portal.starts_query())
            }
            // Portals from before the savepoint go on after it.
            Body::Utility(Utility::Transaction(verb)) => {
                matches!(verb, TransactionVerb::RollbackTo(_))
            }
            Body::Empty | Body::Utility(_) => false,
        }
    }

    /// The running portal that must be buffered before a statement can run.
    pub(in crate::pg) fn running_before(&self, statement: &Prepared) -> Option<String> {
        let mut portals = self.iter();
        let running = portals.find(|(_, portal)| portal.is_running());
        running.filter(|_| self.needs_driver(statement)).map(|(name, _)| name.to_owned())
    }

    /// A cursor that outlives its transaction and lacks rows, with its statement unless it is running.
    pub(in crate::pg) fn next_to_hold(
        &mut self,
        requests: &mut Requests,
    ) -> Option<(String, Option<Arc<Prepared>>)> {
        let held = self.iter().filter(|(_, portal)| {
            portal.lifetime == Lifetime::SessionOnceCommitted
                && (portal.is_running() || portal.starts_query())
        });
        let (name, portal) = held.max_by_key(|(_, portal)| portal.is_running())?;
        let next = (name.to_owned(), (!portal.is_running()).then(|| Arc::clone(&portal.statement)));
        self.close_unless(requests, |portal| {
            portal.lifetime != Lifetime::Transaction || !portal.is_running()
        });
        self.rest_of(&next.0).end = None;
        Some(next)
    }

    /// Closes one cursor, or all portals except utility ones such as the CLOSE itself.
    ///
    /// # Errors
    /// `34000` if the cursor does not exist.
    pub(in crate::pg) fn close_cursor(
        &mut self,
        requests: &mut Requests,
        name: Option<&str>,
    ) -> Result<()> {
        match name {
            None => self.close_unless(requests, Portal::is_utility),
            Some(name) if self.close(requests, name) => {}
            Some(name) => return Err(no_cursor(name)),
        }
        Ok(())
    }
}

impl PgSession {
    /// Fetches and buffers a portal's remaining rows, then resumes `then`.
    pub(in crate::pg) fn keep_rest(&mut self, portal: String, then: SuspendedWork) {
        self.ask(Request::More, Activity::Keeping { portal, then });
    }

    /// Handles an outcome while a portal's rows are being buffered.
    pub(in crate::pg) fn keep_outcome(
        &mut self,
        name: String,
        then: SuspendedWork,
        outcome: Outcome,
    ) {
        let rest = self.portals.rest_of(&name);
        match outcome {
            Outcome::Rows(batch) => {
                let is_declared = matches!(then, SuspendedWork::Declare(_, Lifetime::Transaction));
                rest.rows.push(batch);
                if !is_declared {
                    self.keep_rest(name, then);
                    return;
                }
            }
            Outcome::Done { rows, notices } => {
                rest.end = Some(Ok(rows));
                self.notices(&notices);
            }
            Outcome::Failed(error) => {
                // The error is saved for the portal's next fetch. A cancellation also fails the
                // waiting work.
                *rest = UnsentRows { end: Some(Err(error.clone())), ..UnsentRows::default() };
                if error.sqlstate == sqlstate::QUERY_CANCELED
                    || matches!(then, SuspendedWork::Commit(..))
                {
                    self.fail_waiting(&error, then);
                    return;
                }
            }
            outcome => panic!("a portal was answered with {outcome:?}"),
        }
        self.resume_waiting(then);
    }

    pub(super) fn resume_waiting(&mut self, then: SuspendedWork) {
        match then {
            SuspendedWork::Commit(tag, after) => self.commit(tag, after),
            SuspendedWork::Message(message) => self.replay.push_front(message),
            SuspendedWork::Piece(statement, values, rest) => {
                self.run_piece(&statement, values, rest);
            }
            SuspendedWork::Declare(after, _) => self.command_done("DECLARE CURSOR".into(), after),
        }
    }

    pub(super) fn fail_waiting(&mut self, error: &Error, then: SuspendedWork) {
        match then {
            SuspendedWork::Commit(tag, after) => {
                self.pre_commit_outcome(tag, after, Outcome::Failed(error.clone()));
            }
            SuspendedWork::Message(Frontend::FunctionCall(..)) | SuspendedWork::Piece(..) => {
                self.fail_simple(error, 0);
            }
            SuspendedWork::Message(_) => self.fail_extended(error),
            SuspendedWork::Declare(after, _) => self.fail(error, &after),
        }
    }

    /// DECLARE. The query starts at once, so that it sees the current snapshot.
    pub(in crate::pg) fn declare(
        &mut self,
        declare: &Declare,
        parameters: Vec<Datum>,
        after: After,
    ) {
        let Declare { name, is_with_hold: outlives, query, .. } = declare;
        if self.transaction.block == Block::None && !outlives {
            let message = "DECLARE CURSOR can only be used in transaction blocks";
            self.fail(&Error::new(sqlstate::NO_ACTIVE_SQL_TRANSACTION, message), &after);
            return;
        }
        // Other errors of its query are reported when rows are fetched.
        if let Err(error) = needs::check(&query.needs, &self.settings.format().names) {
            self.fail(&error, &after);
            return;
        }
        let portal =
            Portal::of_cursor(declare, Origin::of_command(self), &self.settings, &self.last_values);
        let lifetime = portal.lifetime;
        if let Err(error) =
            self.portals.add(&mut self.requests, self.transaction.depth(), name, portal)
        {
            self.fail(&error, &after);
            return;
        }
        let request = self.run_request(query.clone(), parameters, false);
        let then = SuspendedWork::Declare(after, lifetime);
        self.ask(request, Activity::Keeping { portal: name.clone(), then });
    }

    /// FETCH and MOVE; `formats` are those of the client's Bind, if it has sent one.
    pub(in crate::pg) fn fetch(
        &mut self,
        fetch: &FetchRows,
        formats: Option<Vec<i16>>,
        after: After,
    ) {
        let by = if fetch.is_move { FetchCommand::Move(after) } else { FetchCommand::Fetch(after) };
        move_cursor(self, fetch, formats, by);
    }

    /// Starts a portal to serve `fetch`; `is_last` as in `run_request`.
    pub(in crate::pg) fn run_portal(
        &mut self,
        statement: Arc<Prepared>,
        parameters: Vec<Datum>,
        fetch: Fetch,
        is_last: bool,
    ) {
        let request = self.run_request(statement, parameters, is_last);
        let portal = self.portals.get_mut(&fetch.portal).expect("the portal exists");
        portal.rest = Some(UnsentRows::default());
        self.ask(request, Activity::Executing(fetch));
    }
}

/// Whether a statement may write a table that a query reads.
fn may_change_rows(statement: &Prepared, query: &Prepared) -> bool {
    let Some((write, read)) = statement.query().zip(query.main_query()) else {
        return statement.is_write() || statement.has_parts();
    };
    statement.is_write()
        && write
            .tables
            .iter()
            .any(|written| read.tables.iter().any(|other| other.oid == written.oid))
}

pub(in crate::pg) fn no_cursor(name: &str) -> Error {
    Error::new(sqlstate::INVALID_CURSOR_NAME, format!("cursor \"{name}\" does not exist"))
}

/// Begins a FETCH or MOVE of the client or of a routine.
pub(in crate::pg) fn move_cursor(
    session: &mut PgSession,
    fetch: &FetchRows,
    formats: Option<Vec<i16>>,
    by: FetchCommand,
) {
    let cursor = &fetch.cursor;
    let Some(portal) = session.portals.get_mut(cursor) else {
        return session.fail_fetch(&no_cursor(cursor), &by);
    };
    if matches!(by, FetchCommand::Routine { .. }) {
        if portal.is_running() {
            return session.fail_fetch(&failed_portal(cursor), &by);
        }
        portal.moved_at_depth = session.transaction.depth();
    }
    let is_new = portal.rest.is_none();
    if is_new && !portal.reads_rows() {
        return session
            .fail_fetch(&Error::unsupported("FETCH from a portal that is not a query"), &by);
    }

    let formats = formats.unwrap_or_else(|| portal.result_formats.clone());
    let (statement, parameters) = (portal.statement.clone(), portal.parameters.clone());
    let start = RowBuffer::default();
    let (movement, got) =
        Movement::of(fetch, portal.rest.as_ref().map_or(&start, |rest| &rest.rows));
    if matches!(by, FetchCommand::Fetch(After::Pieces(_))) {
        session.row_description(&statement, &formats);
    }
    let fetch = Fetch { portal: cursor.clone(), movement, formats, by, got };
    if is_new {
        // The portal was bound by a message and has not run: a driver may skip rows before it
        // fetches any.
        session.run_portal(statement, parameters, fetch, false);
    } else {
        session.go_on_fetching(fetch);
    }
}
