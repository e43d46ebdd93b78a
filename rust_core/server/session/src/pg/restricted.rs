//! The statements that a security-restricted operation may not run.
//!
//! Such an operation runs an owner's code in another role's session, as REFRESH MATERIALIZED VIEW does. That code must
//! not leave state behind which the session would later use with its own privileges. `Settings` guards the role and
//! deferred triggers, and the operation's end undoes its changes of settings.

use phantom_base::{Error, Result, sqlstate};
use phantom_settings::Settings;
use phantom_statement::schema::{NamespaceChange, SchemaChange};
use phantom_statement::{Body, Prepared, Utility};
use phantom_types::is_temporary;

/// Refuses a statement that would change the session's state, if a security-restricted operation is running.
pub(super) fn check(statement: &Prepared, settings: &Settings) -> Result<()> {
    if !settings.is_restricted() {
        return Ok(());
    }
    let action = match &statement.body {
        Body::Utility(Utility::Prepare { .. }) => "execute PREPARE",
        Body::Utility(Utility::Deallocate(_)) => "execute DEALLOCATE",
        Body::Utility(Utility::Listen(_)) => "execute LISTEN",
        Body::Utility(Utility::Unlisten(_)) => "execute UNLISTEN",
        Body::Utility(Utility::Close(_)) => "execute CLOSE",
        Body::Utility(Utility::Discard(_))
        | Body::Schema(SchemaChange::Namespace(NamespaceChange::Clear(_))) => "execute DISCARD",
        Body::Declare(declare) if declare.is_with_hold => "create a cursor WITH HOLD",
        // A temporary table would hide one of the session's tables.
        Body::Schema(change) if change.names().iter().any(|(schema, _)| is_temporary(schema)) => {
            "create temporary table"
        }
        _ => return Ok(()),
    };
    let message = format!("cannot {action} within security-restricted operation");
    Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message))
}
