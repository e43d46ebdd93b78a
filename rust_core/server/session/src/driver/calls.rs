//! Serves the requests of routines: binding their texts, and compiling a DO in the control plane.
//!
//! The session's own interpreter runs a staged statement. Its nested statements arrive here as ordinary ones.

use phantom_base::sync::Arc;
use phantom_statement::Prepared;
use phantom_statement::routine::stale;
use phantom_types::Datum;

use super::plans::is_current;
use super::{SessionId, Sessions, TxnServices};
use crate::pg::Outcome;

impl Sessions {
    /// Returns a staged statement to its session, which must run it itself.
    pub(super) fn return_staged(
        &mut self,
        id: SessionId,
        statement: Arc<Prepared>,
        parameters: &[Datum],
    ) {
        let session = &mut self.live[id];
        if let Some(deadline) = session.running.take().and_then(|running| running.deadline) {
            self.deadlines.remove(&(deadline, id));
        }
        self.resume(id, Outcome::Staged(statement, parameters.to_vec()));
    }

    /// Continues a nested statement that would have to be bound again: runs it if it is still current, and otherwise
    /// reports that it is stale. Returns false for any other statement.
    pub(super) fn run_nested_again(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        may_be_current: bool,
    ) -> bool {
        let session = &mut self.live[id];
        let Some(pending) = session.rebinding.take_if(|pending| pending.statement.nested.is_some())
        else {
            return false;
        };
        let has_view =
            session.running.as_ref().is_some_and(|running| running.view_snapshot().is_some());
        if let Some(transaction) =
            session.transaction.as_mut().filter(|_| has_view && !pending.has_effects)
        {
            transaction.views.cancel_read();
        }
        if may_be_current
            && !pending.has_effects
            && is_current(&pending.statement, &self.catalogs.of(session))
        {
            self.begin(services, id, pending);
        } else {
            self.fail_running(services, id, stale());
        }
        true
    }
}
