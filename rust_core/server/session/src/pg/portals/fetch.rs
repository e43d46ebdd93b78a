//! Sends a portal's rows to the client or a routine, for Execute, FETCH and MOVE.

use phantom_base::Error;
use phantom_protocol::pg::codec;
use phantom_statement::{LaterFetch, Prepared, SettingsRead};
use phantom_types::Batch;

use super::{Lifetime, Movement, Portal, Portals, SuspendedWork, UnsentRows};
use crate::pg::activity::{Activity, After};
use crate::pg::conversion;
use crate::pg::message::{Outcome, Request};
use crate::pg::session::PgSession;

/// A request for rows from a portal.
#[derive(Debug)]
pub(in crate::pg) struct Fetch {
    pub portal: String,
    pub movement: Movement,
    pub formats: Vec<i16>,
    pub by: FetchCommand,
    /// The number of rows fetched so far.
    pub got: u64,
}

/// The command that requests the rows.
#[derive(Debug)]
pub(in crate::pg) enum FetchCommand {
    Execute,
    Fetch(After),
    Move(After),
    /// A FETCH or MOVE of the running routine.
    Routine {
        is_move: bool,
    },
}

impl Fetch {
    /// Moves through the buffered rows, until it has a batch to return.
    fn advance(&mut self, rest: &mut UnsentRows, query: &Prepared) -> Result<Option<Batch>, Error> {
        let rows = &mut rest.rows;
        let is_move =
            matches!(self.by, FetchCommand::Move(_) | FetchCommand::Routine { is_move: true });
        let left = &mut self.movement;
        while left.skipped > 0 {
            match rows.skip(left.skipped) {
                0 => return Ok(None),
                count => left.skipped -= count,
            }
        }
        if left.back > 0 || left.is_backward {
            rows.go_back(std::mem::take(&mut left.back))?;
        }
        if left.taken == 0 {
            return Ok(None);
        }

        let batch =
            if left.is_backward { rows.take_backward(left.taken)? } else { rows.take(left.taken) };
        let count = batch.as_ref().map_or(0, Batch::len) as u64;
        self.got += count;
        left.taken = if left.is_backward && count == 0 { 0 } else { left.taken - count };
        Ok(batch.map(|batch| rest.take_keys(batch, query)).filter(|_| !is_move))
    }
}

impl Portals {
    fn portal(&self, name: &str) -> &Portal {
        self.get(name).expect("portals outlive their runs")
    }

    /// If an activity reads a portal whose other rows can be fetched later: its unsent rows, and the number wanted now.
    pub(in crate::pg) fn fetched_by(
        &mut self,
        activity: &Activity,
    ) -> Option<(&mut UnsentRows, usize)> {
        let (name, wanted) = match activity {
            Activity::Keeping { portal, then: SuspendedWork::Declare(..) } => (portal, 0),
            Activity::Keeping { portal, then: SuspendedWork::Commit(..) } => (portal, u64::MAX),
            Activity::Executing(Fetch { portal, movement, .. }) => (portal, movement.rows_ahead()),
            _ => return None,
        };
        let rest = self.get_mut(name)?.rest.as_mut()?;
        Some((rest, usize::try_from(wanted).unwrap_or(usize::MAX)))
    }

    pub(in crate::pg) fn rest_of(&mut self, name: &str) -> &mut UnsentRows {
        let portal = self.get_mut(name).expect("portals outlive their runs");
        portal.rest.as_mut().expect("the portal has run")
    }
}

impl PgSession {
    /// Handles an outcome of the running portal.
    pub(in crate::pg) fn fetch_outcome(&mut self, fetch: Fetch, outcome: Outcome) {
        let rest = self.portals.rest_of(&fetch.portal);
        match outcome {
            Outcome::Rows(batch) if batch.is_empty() => {}
            Outcome::Rows(batch) => rest.rows.push(batch),
            Outcome::Done { rows, notices } => {
                rest.end = Some(Ok(rows));
                self.notices(&notices);
            }
            Outcome::Failed(error) => {
                *rest = UnsentRows::failed(&fetch.portal);
                self.fail_fetch(&error, &fetch.by);
                return;
            }
            outcome => panic!("a portal was answered with {outcome:?}"),
        }
        // A routine goes on to other statements, so it leaves no query running.
        if matches!(fetch.by, FetchCommand::Routine { .. })
            && self.portals.portal(&fetch.portal).is_running()
        {
            return self.ask(Request::More, Activity::Executing(fetch));
        }
        self.go_on_fetching(fetch);
    }

    /// Sends buffered rows, and requests more from the driver until the fetch is satisfied.
    pub(in crate::pg) fn go_on_fetching(&mut self, mut fetch: Fetch) {
        let portal = self.portals.get_mut(&fetch.portal).expect("the portal exists");
        if let Some(Err(error)) =
            portal.settings_read.as_ref().map(|read| read.check(&self.settings, &self.last_values))
        {
            return self.fail_fetch(&error, &fetch.by);
        }
        portal.settings_read = None;
        let statement = portal.statement.clone();

        // Send buffered rows, up to the requested count.
        let rest = self.portals.rest_of(&fetch.portal);
        if let Some(Err(error)) = rest.end.clone() {
            *rest = UnsentRows::failed(&fetch.portal);
            return self.fail_fetch(&error, &fetch.by);
        }
        match fetch.advance(rest, &statement) {
            Ok(Some(batch)) if matches!(fetch.by, FetchCommand::Routine { .. }) => {
                self.calls.add_row(&batch);
                after_rows(self, fetch, Ok(()));
            }
            Ok(Some(batch)) => conversion::write_rows(
                self,
                batch,
                fetch,
                move |fetch, out, settings, batch| {
                    out.data_rows(settings, batch, 0..batch.len(), &fetch.formats, &statement)
                },
                after_rows,
            ),
            moved => after_rows(self, fetch, moved.map(drop)),
        }
    }

    /// Completes a fetch. `all` is the total row count if the portal is exhausted.
    fn fetched(&mut self, fetch: Fetch, all: Option<u64>) {
        let Fetch { portal, got, by, .. } = fetch;
        match (by, all) {
            (FetchCommand::Execute, None) => {
                codec::write_message(&mut self.out.bytes, b's', |_| {});
            }
            (FetchCommand::Execute, Some(rows)) => {
                let statement = self.portals.portal(&portal).statement.clone();
                // As in PostgreSQL, the tag of a statement that returns rows counts only those of
                // its last Execute.
                let is_silent = statement.is_write() && statement.columns.is_empty();
                self.out.command_complete(&statement, if is_silent { rows } else { got });
            }
            (FetchCommand::Fetch(after), _) => self.command_done(format!("FETCH {got}"), after),
            (FetchCommand::Routine { .. }, _) => self
                .answer_later(Outcome::Done { rows: got, notices: Vec::new() }, Activity::Calling),
            (FetchCommand::Move(after), _) => self.command_done(format!("MOVE {got}"), after),
        }
    }

    pub(super) fn fail_fetch(&mut self, error: &Error, by: &FetchCommand) {
        match by {
            FetchCommand::Routine { .. } => {
                self.answer_later(Outcome::Failed(error.clone()), Activity::Calling);
            }
            FetchCommand::Execute => self.fail_extended(error),
            FetchCommand::Fetch(after) | FetchCommand::Move(after) => self.fail(error, after),
        }
    }
}

/// Continues a fetch after it has written the rows of a batch, if there was one.
fn after_rows(session: &mut PgSession, mut fetch: Fetch, written: Result<(), Error>) {
    if let Err(error) = written {
        if session.portals.portal(&fetch.portal).is_running() {
            session.requests.send(Request::Stop);
        }
        *session.portals.rest_of(&fetch.portal) = UnsentRows::failed(&fetch.portal);
        return session.fail_fetch(&error, &fetch.by);
    }
    if fetch.movement.is_complete() {
        if let Some(portal) = session
            .portals
            .get_mut(&fetch.portal)
            .filter(|portal| portal.lifetime != Lifetime::Session)
        {
            let next = LaterFetch { is_of_cursor: true, total_rows: None };
            portal.settings_read = SettingsRead::after_fetch(
                &portal.statement,
                next,
                &session.settings,
                &session.last_values,
            );
        }
        session.fetched(fetch, None);
        return;
    }
    let statement = session.portals.portal(&fetch.portal).statement.clone();
    let rest = session.portals.rest_of(&fetch.portal);
    let wanted = fetch.movement.rows_ahead();
    if rest.rows.has_rows_ahead() || wanted == 0 {
        // Like arriving rows, buffered ones wait while the client does not read.
        session.answer_later(Outcome::Rows(Batch::default()), Activity::Executing(fetch));
        return;
    }

    if matches!(rest.end, Some(Ok(_))) && rest.continuation.is_some() {
        rest.end = None;
        return session.begin_call(statement, Vec::new(), Activity::Executing(fetch));
    }

    // Request more rows, or report the end.
    let Some(Ok(count)) = &mut rest.end else {
        return session.ask(Request::More, Activity::Executing(fetch));
    };
    let count = std::mem::take(count);
    rest.rows.is_past_end = true;
    if fetch.movement.is_backward {
        fetch.movement.skipped = 0;
        session.go_on_fetching(fetch);
    } else {
        session.fetched(fetch, Some(count));
    }
}
