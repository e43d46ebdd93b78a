//! Temporary tables: their schema, and the ban on accessing those of other sessions.
//!
//! A temporary table is an ordinary table in a schema private to its session, so the schema's name
//! determines all of its special behaviour.

use pg_query::protobuf::{self, OnCommitAction};
use phantom_base::{Error, Result, sqlstate};
use phantom_statement::Body;
use phantom_statement::schema::{OnCommit, SchemaChange};
use phantom_types::{TEMPORARY, is_temporary};

use super::{BindContext, SessionContext};

/// The `relpersistence` of a name that is declared temporary.
const PERSISTENCE_TEMPORARY: &str = "t";

impl BindContext<'_> {
    /// The schema for a new temporary object; `None` if the object is permanent.
    ///
    /// # Errors
    /// `42P16` for a temporary object in another schema, and for another session's temporary
    /// schema.
    pub fn temporary_schema(&self, range: &protobuf::RangeVar) -> Result<Option<String>> {
        let session_schema = self.settings.temporary_schema();
        let is_explicit = range.relpersistence == PERSISTENCE_TEMPORARY;
        let message = match range.schemaname.as_str() {
            "" if !is_explicit => return Ok(None),
            TEMPORARY if range.relpersistence == "u" => {
                "only temporary relations may be created in temporary schemas"
            }
            "" | TEMPORARY => return Ok(Some(session_schema.to_string())),
            named if named == &**session_schema => return Ok(Some(session_schema.to_string())),
            named if is_temporary(named) => {
                self.at(range.location, self.check_schema(named))?;
                check_superuser(**self, named)?;
                "cannot create relations in temporary schemas of other sessions"
            }
            _ if is_explicit => "cannot create temporary relation in non-temporary schema",
            _ => return Ok(None),
        };
        Err(self.error(sqlstate::INVALID_TABLE_DEFINITION, range.location, message))
    }
}

/// The ON COMMIT action of a new table.
///
/// # Errors
/// `42P16` if one is given for a permanent table.
pub fn on_commit(action: OnCommitAction, schema: &str) -> Result<OnCommit> {
    let action = match action {
        OnCommitAction::OncommitNoop | OnCommitAction::Undefined => return Ok(OnCommit::Preserve),
        OnCommitAction::OncommitPreserveRows => OnCommit::Preserve,
        OnCommitAction::OncommitDeleteRows => OnCommit::DeleteRows,
        OnCommitAction::OncommitDrop => OnCommit::Drop,
    };
    if is_temporary(schema) {
        return Ok(action);
    }
    let message = "ON COMMIT can only be used on temporary tables";
    Err(Error::new(sqlstate::INVALID_TABLE_DEFINITION, message))
}

/// Refuses to move something into a temporary schema, or out of one.
///
/// # Errors
/// `0A000`.
pub fn refuse_moves(schema: &str) -> Result<()> {
    if schema != TEMPORARY && !is_temporary(schema) {
        return Ok(());
    }
    let message = "cannot move objects into or out of temporary schemas";
    Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message))
}

/// Refuses to touch the temporary tables of other sessions. Superusers may drop them.
///
/// # Errors
/// `42501`; for superusers `0A000`.
pub(super) fn refuse_other_sessions_tables(body: &Body, context: SessionContext<'_>) -> Result<()> {
    let session_schema = &**context.settings.temporary_schema();
    let is_others = |schema: &&str| is_temporary(schema) && *schema != session_schema;
    let refused = |schema: &str, what: &str| {
        check_superuser(context, schema)?;
        let message = format!("cannot {what} temporary tables of other sessions");
        Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message))
    };
    match body {
        Body::Query(planned) => {
            let sequences = planned.sequences.iter();
            let sequences = sequences.filter_map(|(oid, _)| context.catalog.table_by_oid(*oid));
            let mut touched =
                planned.tables.iter().chain(sequences).map(|table| table.schema.as_str());
            touched.find(is_others).map_or(Ok(()), |schema| refused(schema, "access"))
        }
        Body::Schema(change) => {
            let names = change.names();
            let mut touched = names.iter().map(|(schema, _)| schema.as_str());
            match (touched.find(is_others), change) {
                (None, _) => Ok(()),
                (Some(schema), SchemaChange::Drop(_)) => check_superuser(context, schema),
                (Some(schema), SchemaChange::Truncate(_)) => refused(schema, "truncate"),
                (Some(schema), SchemaChange::CreateIndex(_)) => {
                    refused(schema, "create indexes on")
                }
                (Some(schema), _) => refused(schema, "alter"),
            }
        }
        Body::Lock(lock) => {
            let mut touched = lock.tables.iter().map(|table| table.schema.as_str());
            touched.find(is_others).map_or(Ok(()), |schema| refused(schema, "lock"))
        }
        // These statements are bound separately when they run.
        Body::Copy(_) | Body::Declare(_) | Body::Empty | Body::Staged(_) | Body::Utility(_) => {
            Ok(())
        }
    }
}

/// Refuses expressions of permanent tables whose literals name temporary objects, which they would
/// outlive.
///
/// # Errors
/// `0A000`.
pub(super) fn refuse_defaults(
    body: &Body,
    named: &[u32],
    context: SessionContext<'_>,
) -> Result<()> {
    let name = match body {
        Body::Schema(SchemaChange::CreateTable(create)) if create.of_query.is_none() => {
            Some(&create.name)
        }
        Body::Schema(SchemaChange::AlterTable(alter)) => alter.names.first(),
        _ => None,
    };
    let is_lasting = name.is_some_and(|(schema, _)| !is_temporary(schema));
    let mut found = named.iter().filter_map(|oid| context.catalog.table_by_oid(*oid));
    if is_lasting && found.any(|table| is_temporary(&table.schema)) {
        let what = "a permanent table with a DEFAULT that uses a temporary object";
        return Err(Error::unsupported(what));
    }
    Ok(())
}

/// Only superusers may learn what another session's temporary schema holds.
fn check_superuser(context: SessionContext<'_>, schema: &str) -> Result<()> {
    let role = context.catalog.role(context.role);
    if role.is_some_and(|role| context.catalog.is_superuser(role.oid)) {
        return Ok(());
    }
    let message = format!("permission denied for schema {schema}");
    Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message))
}
