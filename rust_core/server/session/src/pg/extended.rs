//! The extended protocol: Parse, Bind, Describe, Execute, Close, and writes deferred until Sync.

use std::collections::VecDeque;

use phantom_base::panics::contain;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_protocol::pg::codec;
use phantom_protocol::pg::codec::{Bind, Frontend, Target};
use phantom_protocol::pg::encoding::decode_value;
use phantom_settings::Encoding;
use phantom_statement::{Body, Prepared, Utility};
use phantom_types::{Datum, EvalContext, NO_TYPMOD, TypeId, format};

use super::activity::{Activity, After, DeferredWrite};
use super::conversion::convert;
use super::message::{Outcome, Request};
use super::portals::{
    Fetch, FetchCommand, Movement, Origin, Portal, Statement, Statements, SuspendedWork,
    UnsentRows, as_locking_cursor,
};
use super::session::PgSession;

/// The most named statements per session, which stops leaks in connection pools (53400).
const STATEMENTS_MAX: usize = 4_096;
/// Messages that may wait behind a deferred write.
const HELD_MAX: usize = 64;

impl Statements {
    /// # Errors
    /// `42P05` for a name that is taken, `53400` for too many statements.
    pub(super) fn check_new(&self, name: &str) -> Result<()> {
        if !name.is_empty() && self.contains_key(name) {
            let message = format!("prepared statement \"{name}\" already exists");
            return Err(Error::new(sqlstate::DUPLICATE_PREPARED_STATEMENT, message)
                .with_routine("StorePreparedStatement"));
        }
        if self.len() >= STATEMENTS_MAX {
            let message =
                format!("a session can keep at most {STATEMENTS_MAX} prepared statements");
            return Err(Error::new(sqlstate::CONFIGURATION_LIMIT_EXCEEDED, message));
        }
        Ok(())
    }

    pub(super) fn prepared(&self, name: &str) -> Result<&Arc<Prepared>> {
        self.get(name).map(|statement| &statement.prepared).ok_or_else(|| {
            let message = if name.is_empty() {
                "unnamed prepared statement does not exist".to_owned()
            } else {
                format!("prepared statement \"{name}\" does not exist")
            };
            Error::new(sqlstate::INVALID_SQL_STATEMENT_NAME, message)
                .with_routine("FetchPreparedStatement")
        })
    }
}

/// Decodes the values of a Bind.
pub(super) fn parameters(
    bind: &Bind,
    statement: &Prepared,
    encoding: Encoding,
    eval: &EvalContext,
) -> Result<Vec<Datum>> {
    let mut parameters = Vec::with_capacity(bind.values.len());
    for (at, (ty, value)) in statement.parameters.iter().zip(&bind.values).enumerate() {
        let is_binary = format_of(&bind.formats, at) == 1;
        let decode = |bytes| decode_value(encoding, is_binary.then_some(*ty), bytes);
        let value = value.as_deref().map(decode).transpose()?;
        parameters.push(parameter(*ty, value.as_deref(), is_binary, at, eval)?);
    }
    Ok(parameters)
}

/// Completes a Bind, unless its statement must be revalidated first.
fn add_portal(session: &mut PgSession, bind: Bind, bound: Result<Portal>) {
    session.is_execute = session
        .statements
        .prepared(&bind.statement)
        .is_ok_and(|statement| matches!(statement.body, Body::Utility(Utility::Execute { .. })));
    if bound.is_ok()
        && let Some(name) =
            session.statements.outdated(&session.settings, session.catalog_version, &bind.statement)
    {
        return session.renew(name, SuspendedWork::Message(Frontend::Bind(bind)));
    }
    session.statements.get_mut(&bind.statement).into_iter().for_each(Statement::mark_used);
    if session.is_execute
        && let Ok(execute) = session.statements.prepared(&bind.statement).cloned()
    {
        session.statements.count_execute(&execute);
    }
    let planned = bound.and_then(|bound| match &bound.statement.plan_error {
        Some(error) => Err(error.clone()),
        None => Ok(bound),
    });
    match planned {
        Ok(bound) => match session.portals.add(
            &mut session.requests,
            session.transaction.depth(),
            &bind.portal,
            bound,
        ) {
            Ok(()) => codec::write_message(&mut session.out.bytes, b'2', |_| {}),
            Err(error) => session.fail_extended(&error),
        },
        Err(error) => session.fail_extended(&error),
    }
}

impl PgSession {
    pub(super) fn parse_message(
        &mut self,
        name: String,
        text: Arc<str>,
        parameter_types: Vec<u32>,
    ) {
        if let Err(error) = self.statements.check_new(&name) {
            self.fail_extended(&error);
            return;
        }
        if name.is_empty() {
            self.statements.remove("");
        }
        let request = Request::Prepare { text, parameter_types };
        self.ask(request, Activity::Parsing { name });
    }

    pub(super) fn parse_outcome(&mut self, name: String, outcome: Outcome) {
        match outcome {
            Outcome::Prepared(prepared, catalog_version) => {
                if let Some(error) = self.transaction.refusal_of_failed(Some(&prepared)) {
                    self.fail_extended(&error);
                    return;
                }
                let origin = Origin { command: None, time: self.times.statement };
                self.statements.insert(name, Statement::new(prepared, catalog_version, origin));
                codec::write_message(&mut self.out.bytes, b'1', |_| {});
            }
            Outcome::Failed(error) => {
                let error = self.transaction.failure_to_bind(error);
                self.fail_extended(&error);
            }
            outcome => panic!("Parse was answered with {outcome:?}"),
        }
    }

    pub(super) fn bind_message(&mut self, bind: Bind) {
        let statement = match self.bound_statement(&bind) {
            Ok(statement) => statement,
            Err(error) => return add_portal(self, bind, Err(error)),
        };
        let (eval, encoding) = (self.eval(), self.settings.client_encoding());
        let literals = self.statements.large_literals(&statement);
        let bytes = if literals.is_some() {
            super::conversion::LARGE_BYTES
        } else {
            bind.values.iter().flatten().map(Vec::len).sum()
        };
        let read = move || {
            let values = match literals {
                Some(read) => read(&eval),
                None => parameters(&bind, &statement, encoding, &eval),
            };
            (values, bind, statement)
        };
        convert(self, bytes, read, |session, (parameters, bind, statement), status| {
            let portal = status.and(parameters).and_then(|parameters| {
                // The portal of an EXECUTE runs the prepared statement that it names.
                let (statement, of_execute) =
                    session.statements.executed(&session.settings, session.times, &statement)?;
                Ok(Portal::new(
                    statement,
                    of_execute.unwrap_or(parameters),
                    bind.result_formats.clone(),
                    session.times.statement,
                ))
            });
            add_portal(session, bind, portal);
        });
    }

    fn bound_statement(&self, bind: &Bind) -> Result<Arc<Prepared>> {
        let Bind { portal: _, statement: name, formats, values, result_formats } = bind;
        let statement = self.statements.prepared(name)?.clone();
        if let Some(error) = self.transaction.refusal_of_failed(Some(&statement)) {
            return Err(error);
        }

        // Check the message's counts against the statement.
        let wanted = statement.parameters.len();
        if values.len() != wanted {
            let message = format!(
                "bind message supplies {} parameters, but prepared statement \"{name}\" requires {wanted}",
                values.len()
            );
            return Err(Error::new(sqlstate::PROTOCOL_VIOLATION, message));
        }
        if formats.len() > 1 && formats.len() != wanted {
            let message = format!(
                "bind message has {} parameter formats but {wanted} parameters",
                formats.len()
            );
            return Err(Error::new(sqlstate::PROTOCOL_VIOLATION, message));
        }
        let columns = self.statements.described(&self.portals, &statement).columns.len();
        if result_formats.len() > 1 && result_formats.len() != columns {
            let message = format!(
                "bind message has {} result formats but query has {columns} columns",
                result_formats.len()
            );
            return Err(Error::new(sqlstate::PROTOCOL_VIOLATION, message));
        }
        Ok(statement)
    }

    pub(super) fn describe(&mut self, target: Target, name: &str) {
        match target {
            Target::Statement => match self.statements.prepared(name).cloned() {
                Ok(statement) if self.transaction.hides_rows_of(&statement) => {
                    let error = self
                        .transaction
                        .refusal_of_failed(Some(&statement))
                        .expect("the transaction has failed");
                    self.fail_extended(&error);
                }
                Ok(statement) => {
                    if let Some(outdated) =
                        self.statements.outdated(&self.settings, self.catalog_version, name)
                    {
                        let message = Frontend::Describe(target, name.to_owned());
                        return self.renew(outdated, SuspendedWork::Message(message));
                    }
                    let described = self.statements.get(name).expect("the statement was found");
                    self.out.parameter_description(&described.parameter_types);
                    self.row_description(&statement, &[]);
                }
                Err(error) => self.fail_extended(&error),
            },
            Target::Portal => match self.portals.get(name) {
                Some(portal) => {
                    let (statement, formats) =
                        (portal.statement.clone(), portal.result_formats.clone());
                    self.row_description(&statement, &formats);
                }
                None => self.fail_extended(&no_portal(name)),
            },
        }
    }

    pub(super) fn close(&mut self, target: Target, name: &str) {
        match target {
            Target::Statement => {
                self.statements.remove(name);
            }
            Target::Portal => {
                self.portals.close(&mut self.requests, name);
            }
        }
        codec::write_message(&mut self.out.bytes, b'3', |_| {});
    }

    pub(super) fn execute(&mut self, name: String, rows_max: u32) {
        let Some(portal) = self.portals.get(&name) else {
            let was_open = self.transaction.failed_portals.contains(&name);
            let refusal = self.transaction.refusal_of_failed(None).filter(|_| was_open);
            self.fail_extended(&refusal.unwrap_or_else(|| no_portal(&name)));
            return;
        };
        let statement = portal.statement.clone();
        let is_blocked = portal.starts_query() && self.portals.running_before(&statement).is_some();
        if let Some(error) = self.transaction.refusal_of_failed(Some(&statement)) {
            self.fail_extended(&error);
        } else if portal.rest.is_some() && !is_blocked {
            let formats = portal.result_formats.clone();
            self.go_on_fetching(for_execute(name, rows_max, formats));
        } else if let Some(error) = self.refusal(&statement) {
            self.fail_extended(&error);
        } else if let Some(before) = self.portals.running_before(&statement) {
            self.keep_rest(
                before,
                SuspendedWork::Message(Frontend::Execute { portal: name, rows_max }),
            );
        } else if self.transaction.waits_for_sync(&self.settings, &statement) {
            self.deferred = Some(DeferredWrite { portal: name, rows_max, held: VecDeque::new() });
        } else {
            self.start(name, rows_max, true);
        }
    }

    /// Runs a new portal; `is_last` if nothing follows it in its transaction, as far as can be known.
    fn start(&mut self, name: String, rows_max: u32, is_last: bool) {
        let portal = self.portals.get_mut(&name).expect("the portal exists");
        portal.rest = Some(UnsentRows::ended());
        let (statement, formats) = (portal.statement.clone(), portal.result_formats.clone());
        let parameters = portal.parameters.clone();
        self.portals.guard_unnamed(&statement);
        self.command = Some(Arc::clone(&statement.text));
        match &statement.body {
            Body::Empty => codec::write_message(&mut self.out.bytes, b'I', |_| {}),
            Body::Copy(copy) => self.begin_copy(copy.clone(), After::Message),
            Body::Declare(declare) => self.declare(declare, parameters, After::Message),
            Body::Utility(Utility::Transaction(verb)) => {
                self.transaction_command(verb, After::Message);
            }
            Body::Utility(Utility::Prepare { name, text, types }) => {
                self.prepare(name, text, types, After::Message);
            }
            Body::Utility(Utility::Fetch(fetch)) => {
                self.fetch(fetch, Some(formats), After::Message);
            }
            Body::Utility(utility) => match self.run_utility(utility) {
                Ok(_) if !self.transaction.steps_of(&self.settings, utility).is_empty() => {
                    let steps = self.transaction.steps_of(&self.settings, utility);
                    let fetch = Activity::Executing(for_execute(name, rows_max, formats));
                    self.run_steps(&steps, fetch);
                }
                Ok(rows) => match self.out.text_rows(&self.settings, &rows) {
                    Ok(()) => self.out.command_complete(&statement, rows.len() as u64),
                    Err(error) => self.fail_extended(&error),
                },
                Err(error) => self.fail_extended(&error),
            },
            Body::Staged(staged) if rows_max > 0 && staged.fetch_refusal.is_some() => {
                staged.fetch_refusal.iter().for_each(|error| self.fail_extended(error));
            }
            Body::Query(_) | Body::Staged(_) | Body::Schema(_) | Body::Lock(_) => {
                let fetch = for_execute(name, rows_max, formats);
                // Drivers replace the unnamed portal with their next statement.
                let may_stay_open = self.is_in_block()
                    && !fetch.portal.is_empty()
                    && statement.is_bound_for(&self.settings);
                match may_stay_open.then(|| as_locking_cursor(&statement, rows_max)).flatten() {
                    Some(cursor) => {
                        self.ask(Request::Renew(cursor.into()), Activity::Opening(fetch));
                    }
                    None => self.run_portal(statement, parameters, fetch, is_last),
                }
            }
        }
    }

    /// Reports a well-framed message with invalid content.
    pub(super) fn wrong(&mut self, error: &Error, is_extended: bool) {
        // A write that waits for its Sync is not run: its transaction has failed.
        self.deferred = None;
        self.fail_extended(error);
        if !is_extended {
            self.ready();
        }
    }

    /// Holds a message that follows a deferred write. Runs the write instead if the message shows
    /// that more work follows, or is a Flush.
    pub(super) fn hold(&mut self, message: Frontend) {
        let deferred = self.deferred.as_mut().expect("a write is deferred");
        let is_harmless = matches!(
            message,
            Frontend::Parse { .. }
                | Frontend::Bind(_)
                | Frontend::Describe(..)
                | Frontend::Close(..)
        );
        if is_harmless && deferred.held.len() < HELD_MAX {
            deferred.held.push_back(message);
            return;
        }
        self.run_deferred(message);
    }

    /// Runs the deferred write, then replays the held messages and `message`.
    pub(super) fn run_deferred(&mut self, message: Frontend) {
        let mut deferred = self.deferred.take().expect("a write is deferred");
        let is_last = matches!(message, Frontend::Sync);
        deferred.held.push_back(message);
        deferred.held.append(&mut self.replay);
        self.replay = deferred.held;
        self.start(deferred.portal, deferred.rows_max, is_last);
    }
}

/// The fetch for an Execute message. A `rows_max` of 0 means all rows.
fn for_execute(portal: String, rows_max: u32, formats: Vec<i16>) -> Fetch {
    let movement = Movement::forward(if rows_max == 0 { u64::MAX } else { rows_max.into() });
    Fetch { portal, movement, formats, by: FetchCommand::Execute, got: 0 }
}

/// The format code of a value: none is text, one is for all.
pub(super) fn format_of(formats: &[i16], at: usize) -> i16 {
    match formats {
        [] => 0,
        [all] => *all,
        each => each.get(at).copied().unwrap_or(0),
    }
}

/// The value of parameter `at` (0-based).
fn parameter(
    ty: TypeId,
    value: Option<&[u8]>,
    is_binary: bool,
    at: usize,
    eval: &EvalContext,
) -> Result<Datum> {
    let Some(bytes) = value else { return Ok(Datum::Null) };
    contain("input of values", || {
        if is_binary {
            return format::receive(ty, bytes, at + 1, eval);
        }
        format::read_text(ty, NO_TYPMOD, format::validate_utf8(bytes)?, eval)
    })
}

fn no_portal(name: &str) -> Error {
    Error::new(sqlstate::INVALID_CURSOR_NAME, format!("portal \"{name}\" does not exist"))
}
