//! The simple protocol: runs the statements of a query string in order.

use std::collections::VecDeque;

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_protocol::pg::codec;
use phantom_statement::{Body, Prepared, Utility};
use phantom_types::{Datum, EvalContext};

use super::activity::{Activity, After};
use super::conversion;
use super::message::{Outcome, Piece, Request};
use super::portals::SuspendedWork;
use super::session::PgSession;
use super::transaction::Block;

impl PgSession {
    pub(super) fn simple_query(&mut self, text: Arc<str>) {
        self.statements.remove("");
        if self.is_in_block() {
            self.portals.close(&mut self.requests, "");
        } else {
            self.portals.close_with_transaction(&mut self.requests); // They would end with this query's transaction, and none can be used.
        }
        self.piece_offset = 0;
        self.command = Some(Arc::clone(&text));
        self.ask(Request::Split(text), Activity::Splitting);
    }

    pub(super) fn simple_outcome(&mut self, activity: Activity, outcome: Outcome) {
        match (activity, outcome) {
            (_, Outcome::Failed(error)) => {
                let error = self.transaction.failure_to_bind(error);
                self.fail_simple(&error, self.piece_offset);
            }
            (Activity::Splitting, Outcome::Text(pieces)) => self.begin_pieces(pieces),
            (Activity::Preparing { rest }, Outcome::Prepared(statement, _)) => {
                self.run_piece(&statement, Vec::new(), rest);
            }
            (Activity::Running { statement, rest }, Outcome::Rows(batch)) => {
                conversion::write_rows(
                    self,
                    batch,
                    statement,
                    |statement, out, settings, batch| {
                        out.data_rows(settings, batch, 0..batch.len(), &[], statement)
                    },
                    |session, statement, written| {
                        if let Err(error) = written {
                            session.requests.send(Request::Stop);
                            return session.fail_simple(&error, 0);
                        }
                        session.ask(Request::More, Activity::Running { statement, rest });
                    },
                );
            }
            (Activity::Running { statement, rest }, Outcome::Done { rows, notices }) => {
                self.notices(&notices);
                self.piece_done(statement.tag(rows), rest);
            }
            (activity, outcome) => panic!("{activity:?} was answered with {outcome:?}"),
        }
    }

    fn begin_pieces(&mut self, pieces: Vec<Piece>) {
        if pieces.is_empty() {
            codec::write_message(&mut self.out.bytes, b'I', |_| {});
            self.ready();
            return;
        }
        self.is_script = pieces.len() > 1;
        self.next_piece(VecDeque::from(pieces));
    }

    /// Completes a statement. After the last one, the implicit transaction commits before the tag
    /// is sent.
    pub(super) fn piece_done(&mut self, tag: String, rest: VecDeque<Piece>) {
        if rest.is_empty() && self.transaction.has_to_commit() {
            self.commit(tag, After::Pieces(rest));
        } else {
            self.out.command_tag(&tag);
            self.next_piece(rest);
        }
    }

    pub(super) fn next_piece(&mut self, mut pieces: VecDeque<Piece>) {
        let Some(piece) = pieces.pop_front() else {
            if self.transaction.has_to_commit() {
                self.commit(String::new(), After::Pieces(pieces));
            } else {
                self.ready();
            }
            return;
        };
        self.begin_transaction();
        if self.transaction.block == Block::None && self.is_script {
            self.transaction.block = Block::Implicit;
        }
        if let Some(error) = self.pending_cancel.take() {
            return self.fail_simple(&error, 0);
        }
        self.piece_offset = piece.offset;
        if let Some(statement) = piece.prepared {
            self.run_piece(&statement, piece.values, pieces);
            return;
        }
        let request = Request::Prepare { text: piece.text, parameter_types: Vec::new() };
        self.ask(request, Activity::Preparing { rest: pieces });
    }

    /// Runs a statement of a query string; only a previously prepared statement has values.
    pub(super) fn run_piece(
        &mut self,
        statement: &Arc<Prepared>,
        values: Vec<Datum>,
        rest: VecDeque<Piece>,
    ) {
        // Resolve EXECUTE to its prepared statement, after revalidating an outdated one.
        if self.transaction.refusal_of_failed(Some(statement)).is_none()
            && let Some(name) =
                self.statements.outdated_target(&self.settings, self.catalog_version, statement)
        {
            return self.renew(name, SuspendedWork::Piece(Arc::clone(statement), values, rest));
        }
        if values.is_empty()
            && let Some(read) = self.statements.large_literals(statement)
            && self.refusal(statement).is_none()
        {
            return run_with_literals(self, Arc::clone(statement), read, rest);
        }
        self.is_execute = matches!(statement.body, Body::Utility(Utility::Execute { .. }));
        self.statements.count_execute(statement);
        let (statement, values) = match self.runnable(statement, values) {
            Ok(runnable) => runnable,
            Err(error) => {
                self.fail_simple(&error, 0);
                return;
            }
        };
        if let Some(portal) = self.portals.running_before(&statement) {
            self.keep_rest(portal, SuspendedWork::Piece(statement, values, rest));
            return;
        }

        // Run session commands here, and request everything else from the node.
        if statement.returns_rows() {
            self.row_description(&statement, &[]);
        }
        match &statement.body {
            Body::Empty => {
                codec::write_message(&mut self.out.bytes, b'I', |_| {});
                self.next_piece(rest);
            }
            Body::Copy(copy) => self.begin_copy(copy.clone(), After::Pieces(rest)),
            Body::Utility(Utility::Transaction(verb)) => {
                self.transaction_command(verb, After::Pieces(rest));
            }
            Body::Declare(declare) => self.declare(declare, values, After::Pieces(rest)),
            Body::Utility(Utility::Prepare { name, text, types }) => {
                self.prepare(name, text, types, After::Pieces(rest));
            }
            Body::Utility(Utility::Fetch(fetch)) => {
                self.fetch(fetch, None, After::Pieces(rest));
            }
            Body::Utility(utility) => match self.run_utility(utility) {
                Ok(_) if !self.transaction.steps_of(&self.settings, utility).is_empty() => {
                    let steps = self.transaction.steps_of(&self.settings, utility);
                    let activity = Activity::Running { statement: statement.clone(), rest };
                    self.run_steps(&steps, activity);
                }
                Ok(rows) => match self.out.text_rows(&self.settings, &rows) {
                    Ok(()) => self.piece_done(statement.tag(rows.len() as u64), rest),
                    Err(error) => self.fail_simple(&error, 0),
                },
                Err(error) => self.fail_simple(&error, 0),
            },
            _ => {
                let request = self.run_request(statement.clone(), values, rest.is_empty());
                self.ask(request, Activity::Running { statement, rest });
            }
        }
    }

    /// Checks that a statement may run, and resolves an EXECUTE to its target and values.
    fn runnable(
        &self,
        statement: &Arc<Prepared>,
        values: Vec<Datum>,
    ) -> Result<(Arc<Prepared>, Vec<Datum>)> {
        if let Some(error) = self.refusal(statement) {
            return Err(error);
        }
        let (executed, of_execute) =
            self.statements.executed(&self.settings, self.times, statement)?;
        if let Some(error) = self.refusal(&executed) {
            return Err(error);
        }
        let values = of_execute.unwrap_or(values);
        if values.len() != executed.parameters.len() {
            return Err(Error::new(sqlstate::UNDEFINED_PARAMETER, "there is no parameter $1"));
        }
        match &executed.plan_error {
            Some(error) => Err(error.clone()),
            None => Ok((executed, values)),
        }
    }

    /// An error ends the whole query string.
    pub(super) fn fail_simple(&mut self, error: &Error, offset: u32) {
        let mut error = error.clone();
        if error.position != 0 {
            let position = error.position + offset;
            error = error.with_position(position);
        }
        self.fail_transaction();
        self.write_error(&error);
        self.ready();
    }
}

/// Runs an EXECUTE once a worker has read its large literals.
fn run_with_literals(
    session: &mut PgSession,
    statement: Arc<Prepared>,
    read: impl FnOnce(&EvalContext) -> Result<Vec<Datum>> + Send + 'static,
    rest: VecDeque<Piece>,
) {
    let eval = session.eval();
    conversion::convert(
        session,
        conversion::LARGE_BYTES,
        move || read(&eval),
        move |session, values, status| match status.and(values) {
            Ok(values) => session.run_piece(&statement, values, rest),
            Err(error) => session.fail_simple(&error, 0),
        },
    );
}
