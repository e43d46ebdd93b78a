//! The statements that a read-only transaction may run, but that a standby refuses, because other sessions
//! would see their effects.

use super::internal_requests::{EMIT_BYTES, EMIT_TEXT};
use super::session_calls::NOTIFY;
use super::{Body, Prepared, TableLockMode, TransactionVerb, Utility, calls_any};

impl Prepared {
    /// Its name in the error of a standby; `None` if a standby may run it, or if `name_of_write` has a name.
    pub fn name_on_standby(&self) -> Option<String> {
        if let Some(call) = self.cluster_call.as_ref().filter(|call| call.function.changes_slot()) {
            return Some(call.function.shown());
        }
        match &self.body {
            Body::Query(_) if self.is_analysis() => Some("ANALYZE".to_owned()),
            Body::Query(planned) if calls_any(&planned.query, &[NOTIFY]) => {
                Some("NOTIFY".to_owned())
            }
            Body::Query(planned) if calls_any(&planned.query, &[EMIT_TEXT, EMIT_BYTES]) => {
                Some("pg_logical_emit_message()".to_owned())
            }
            Body::Lock(lock) if lock.mode > TableLockMode::RowExclusive => {
                Some("LOCK TABLE".to_owned())
            }
            Body::Schema(change) if change.reindex().is_some() => Some("REINDEX".to_owned()),
            Body::Utility(
                Utility::Notify(..)
                | Utility::Vacuum { .. }
                | Utility::Transaction(TransactionVerb::TwoPhase(..)),
            ) => Some(self.tag(0)),
            Body::Declare(declare) => declare.query.name_on_standby(),
            _ => None,
        }
    }
}
