//! PREPARE and EXECUTE: the SQL interface to prepared statements, and their revalidation.

use phantom_base::panics::contain;
use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, sqlstate};
use phantom_binder::bind::cursor::parameter_value;
use phantom_protocol::pg::codec::Frontend;
use phantom_settings::Settings;
use phantom_statement::{Body, ExecutedValue, Prepared, Utility};
use phantom_types::{Datum, EvalContext};

use super::{ByName, Origin, Portals, Statement, SuspendedWork};
use crate::pg::activity::{Activity, After};
use crate::pg::conversion::LARGE_BYTES;
use crate::pg::message::{Outcome, Request};
use crate::pg::session::{PgSession, Times};

fn are_large(values: &[ExecutedValue]) -> bool {
    values.iter().flat_map(|value| &value.text).map(String::len).sum::<usize>() >= LARGE_BYTES
}

fn read_literals(
    values: &[ExecutedValue],
    target: &Prepared,
    eval: &EvalContext,
) -> Result<Vec<Datum>> {
    let typed = target.parameters.iter().zip(values).enumerate();
    let values = typed.map(|(at, (ty, value))| parameter_value(value, at, *ty, eval));
    contain("input of values", || values.collect())
}

/// A session's prepared statements.
pub(in crate::pg) struct Statements {
    all: ByName<Statement>,
    /// The named ones as they were first bound, shared with the parse pool.
    named: Arc<Map<String, Arc<Prepared>>>,
}

/// The statements that an EXECUTE can name.
pub fn named_statements(session: &PgSession) -> Arc<Map<String, Arc<Prepared>>> {
    Arc::clone(&session.statements.named)
}

impl std::ops::Deref for Statements {
    type Target = ByName<Statement>;

    fn deref(&self) -> &Self::Target {
        &self.all
    }
}

impl Statements {
    pub fn new() -> Self {
        Self { all: ByName::new(), named: Arc::default() }
    }

    pub fn get_mut(&mut self, name: &str) -> Option<&mut Statement> {
        self.all.get_mut(name)
    }

    pub fn insert(&mut self, name: String, statement: Statement) {
        if !name.is_empty() {
            Arc::make_mut(&mut self.named).insert(name.clone(), Arc::clone(&statement.prepared));
        }
        self.all.insert(name, statement);
    }

    pub fn remove(&mut self, name: &str) -> Option<Statement> {
        if !name.is_empty() {
            Arc::make_mut(&mut self.named).remove(name);
        }
        self.all.remove(name)
    }

    pub fn clear(&mut self) {
        self.all.clear();
        self.named = Arc::default();
    }

    /// The statement to revalidate before the named one is used: itself, or the one that it executes.
    pub(in crate::pg) fn outdated(
        &self,
        settings: &Settings,
        catalog_version: u64,
        name: &str,
    ) -> Option<String> {
        let statement = self.get(name)?;
        if statement.is_outdated(settings, catalog_version) {
            Some(name.to_owned())
        } else {
            self.outdated_target(settings, catalog_version, &statement.prepared)
        }
    }

    /// Counts a use of the statement that an EXECUTE names.
    pub(in crate::pg) fn count_execute(&mut self, statement: &Prepared) {
        if let Body::Utility(Utility::Execute { name, .. }) = &statement.body
            && let Some(target) = self.get_mut(name)
        {
            target.uses += 1;
        }
    }

    /// The name in an EXECUTE, if that statement must be revalidated.
    pub(in crate::pg) fn outdated_target(
        &self,
        settings: &Settings,
        catalog_version: u64,
        statement: &Prepared,
    ) -> Option<String> {
        let Body::Utility(Utility::Execute { name, .. }) = &statement.body else { return None };
        self.get(name)?.is_outdated(settings, catalog_version).then(|| name.clone())
    }

    /// Resolves an EXECUTE to its prepared statement and values. Other statements are returned as
    /// they are.
    ///
    /// # Errors
    /// `26000` for an unknown statement, `42601` for a wrong number of values, and the errors of
    /// `parameter_value`.
    pub(in crate::pg) fn executed(
        &self,
        settings: &Settings,
        times: Times,
        statement: &Arc<Prepared>,
    ) -> Result<(Arc<Prepared>, Option<Vec<Datum>>)> {
        let Body::Utility(Utility::Execute { name, values }) = &statement.body else {
            return Ok((statement.clone(), None));
        };
        let statement = self.prepared(name)?.clone();
        if matches!(statement.body, Body::Utility(Utility::Execute { .. })) {
            return Err(Error::unsupported("EXECUTE of an EXECUTE"));
        }
        let (wanted, given) = (statement.parameters.len(), values.len());
        if wanted == 0 {
            // PostgreSQL ignores any values then.
            return Ok((statement, Some(Vec::new())));
        }
        if wanted != given {
            let message = format!("wrong number of parameters for prepared statement \"{name}\"");
            return Err(Error::new(sqlstate::SYNTAX_ERROR, message)
                .with_detail(format!("Expected {wanted} parameters but got {given}.")));
        }
        let values =
            (!are_large(values)).then(|| read_literals(values, &statement, &times.eval(settings)));
        Ok((statement, values.transpose()?))
    }

    /// If a statement is an EXECUTE with large literals: the work that reads them, which `executed` leaves to its caller.
    pub(in crate::pg) fn large_literals(
        &self,
        statement: &Arc<Prepared>,
    ) -> Option<impl FnOnce(&EvalContext) -> Result<Vec<Datum>> + Send + use<>> {
        let Body::Utility(Utility::Execute { name, values }) = &statement.body else { return None };
        let target = self
            .prepared(name)
            .ok()
            .filter(|target| are_large(values) && target.parameters.len() == values.len())?;
        let (statement, target) = (Arc::clone(statement), Arc::clone(target));
        Some(move |eval: &EvalContext| match &statement.body {
            Body::Utility(Utility::Execute { values, .. }) => read_literals(values, &target, eval),
            _ => unreachable!("the statement is an EXECUTE"),
        })
    }

    /// The statement that defines the result columns: the target of an EXECUTE or FETCH, or else
    /// `statement`.
    pub(in crate::pg) fn described(
        &self,
        portals: &Portals,
        statement: &Arc<Prepared>,
    ) -> Arc<Prepared> {
        let target = match &statement.body {
            Body::Utility(Utility::Execute { name, .. }) => self.prepared(name).ok(),
            Body::Utility(Utility::Fetch(fetch)) if !fetch.is_move => {
                portals.get(&fetch.cursor).map(|portal| &portal.statement)
            }
            _ => None,
        };
        target.unwrap_or(statement).clone()
    }
}

impl PgSession {
    /// PREPARE.
    pub(in crate::pg) fn prepare(&mut self, name: &str, text: &str, types: &[u32], after: After) {
        if let Err(error) = self.statements.check_new(name) {
            self.fail(&error, &after);
            return;
        }
        let request = Request::Prepare { text: text.into(), parameter_types: types.to_vec() };
        self.ask(request, Activity::Naming { name: name.to_owned(), after });
    }

    /// Handles the outcome of binding the statement of a PREPARE.
    pub(in crate::pg) fn prepare_outcome(&mut self, name: String, after: After, outcome: Outcome) {
        match outcome {
            Outcome::Prepared(prepared, catalog_version) => {
                self.statements.insert(
                    name,
                    Statement::new(prepared, catalog_version, Origin::of_command(self)),
                );
                if self.calls.is_running() {
                    return self.answer_later(
                        Outcome::Done { rows: 0, notices: Vec::new() },
                        Activity::Calling,
                    );
                }
                self.command_done("PREPARE".into(), after);
            }
            failed @ Outcome::Failed(_) if self.calls.is_running() => {
                self.answer_later(failed, Activity::Calling);
            }
            // The error's position does not refer to the client's text.
            Outcome::Failed(error) => self.fail(&error.with_position(0), &after),
            outcome => panic!("PREPARE was answered with {outcome:?}"),
        }
    }

    /// Revalidates a statement, then resumes the work that uses it.
    pub(in crate::pg) fn renew(&mut self, name: String, then: SuspendedWork) {
        let statement = self.statements.get(&name).expect("an outdated statement exists");
        self.ask(
            Request::Renew(Arc::clone(&statement.prepared)),
            Activity::Renewing { name, then },
        );
    }

    pub(in crate::pg) fn renew_outcome(
        &mut self,
        name: &str,
        then: SuspendedWork,
        outcome: Outcome,
    ) {
        match outcome {
            Outcome::Prepared(prepared, catalog_version) => {
                // If the catalog has changed again, the resumed work revalidates the statement again.
                if let Some(statement) = self.statements.get_mut(name) {
                    statement.prepared = prepared;
                    statement.catalog_version = catalog_version;
                }
                self.resume_waiting(then);
            }
            Outcome::Failed(error) => {
                // Parameters keep their types, so PostgreSQL describes them before it fails.
                if let SuspendedWork::Message(Frontend::Describe(_, described)) = &then
                    && let Some(statement) = self.statements.get(described)
                {
                    self.out.parameter_description(&statement.parameter_types);
                }
                self.fail_waiting(&error, then);
            }
            outcome => panic!("a revalidation was answered with {outcome:?}"),
        }
    }
}
