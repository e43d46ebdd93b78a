//! The rows of `pg_cursors` and `pg_prepared_statements`, which show one session's own state.

use phantom_base::Result;
use phantom_catalog::system::relation;
use phantom_catalog::system::rows::{Cell, Rows};
use phantom_pg_catalog::{CURSORS, PREPARED_STATEMENTS};
use phantom_types::EncodedRows;

use super::Lifetime;
use crate::pg::session::PgSession;

/// The rows of `pg_cursors`.
///
/// # Errors
/// `54000` for a row that is too long.
pub fn cursor_rows(session: &PgSession) -> Result<EncodedRows> {
    let mut rows = Rows::of(relation(CURSORS).expect("the relation is listed"));
    for (name, portal) in session.portals.iter() {
        let command = portal.origin.command.as_deref();
        rows.add(&[
            ("name", name.into()),
            ("statement", command.unwrap_or(&portal.statement.text).into()),
            ("is_holdable", (portal.lifetime != Lifetime::Transaction).into()),
            ("is_binary", (command.is_some() && portal.result_formats == [1]).into()),
            ("is_scrollable", portal.is_scrollable.into()),
            ("creation_time", portal.origin.time.into()),
        ])?;
    }
    Ok(rows.finish())
}

/// The rows of `pg_prepared_statements`. Each run is planned with the values of its parameters, if it has any.
///
/// # Errors
/// `54000` for a row that is too long.
pub fn statement_rows(session: &PgSession) -> Result<EncodedRows> {
    let mut rows = Rows::of(relation(PREPARED_STATEMENTS).expect("the relation is listed"));
    for (name, statement) in session.statements.iter().filter(|(name, _)| !name.is_empty()) {
        let command = statement.origin.command.as_deref();
        let types = &statement.parameter_types;
        let custom_plans = if types.is_empty() { 0 } else { statement.uses };
        rows.add(&[
            ("name", name.into()),
            ("statement", command.unwrap_or(&statement.prepared.text).into()),
            ("prepare_time", statement.origin.time.into()),
            ("parameter_types", Cell::Numbers(types.iter().copied().map(i64::from).collect())),
            ("from_sql", command.is_some().into()),
            ("generic_plans", (statement.uses - custom_plans).into()),
            ("custom_plans", custom_plans.into()),
        ])?;
    }
    Ok(rows.finish())
}
