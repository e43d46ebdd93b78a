//! Answers the catalog look-ups that the handler of a delegated statement requests.

use phantom_base::{Error, Result};
use phantom_statement::Body;
use phantom_statement::schema::SchemaChange;
use phantom_statement::schema::message::{Lookup, answer_lookups};

use super::super::roles::rights::role_of;
use super::super::state::Session;
use super::change::Change;

/// Encodes the running statement again, with results from the catalog that it is decided for.
///
/// # Errors
/// `42501` if the current role lacks a required privilege.
pub fn answer(session: &Session, lookups: &[Lookup]) -> Result<Vec<u8>> {
    if let Some(running) = &session.running
        && let Some((catalog, _)) = running.procedure.change().and_then(Change::basis)
        && let Some(statement) = &running.statement
        && let Body::Schema(SchemaChange::Delegated(delegated)) = &statement.body
    {
        let role = role_of(&catalog, session.pg.settings().role());
        return answer_lookups(delegated, &statement.text, &catalog, role, lookups);
    }
    Err(Error::internal("look-ups were requested while no delegated statement is being decided"))
}
