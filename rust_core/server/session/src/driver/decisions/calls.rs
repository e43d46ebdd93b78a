//! Sends a statement's call of a cluster function to the control plane, and runs the query over the answer.

use phantom_base::cbor::named::Pairs;
use phantom_base::panics::contain;
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::{CatalogSnapshot, NO_COLOCATION};
use phantom_statement::Planned;
use phantom_statement::cluster_calls::ClusterCall;

use super::RequestBody;
use crate::driver::roles::rights::role_of;
use crate::driver::slow::Wait;
use crate::driver::state::Session;
use crate::driver::{SessionId, Sessions, TxnServices};
use crate::pg::Outcome;

/// The result of a call: each value as text, or NULL.
pub type TextRows = Vec<Vec<Option<String>>>;

impl Session {
    /// Checks a call, and writes [function, role, database, [[parameter, text]..]].
    fn encode_call(
        &self,
        catalog: &CatalogSnapshot,
        call: &ClusterCall,
        planned: &Planned,
    ) -> Result<Vec<u8>> {
        let (name, role) = (call.function.shown(), self.pg.settings().role());
        if planned.tables.iter().any(|table| table.colocation != NO_COLOCATION && !table.is_view())
        {
            return Err(Error::unsupported(format!("{name} in a query that reads other tables")));
        }
        if call.function.is_action && !catalog.is_superuser(role_of(catalog, role)) {
            let message = format!("must be superuser to execute {name}");
            return Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message));
        }
        if call.function.is_statement() && self.pg.is_in_block() {
            let message = format!("{name} cannot run inside a transaction block");
            return Err(Error::new(sqlstate::ACTIVE_SQL_TRANSACTION, message));
        }
        let running = self.running.as_ref().expect("a statement is running");
        // The statement that has called a routine may restart.
        if call.function.consumes_rows()
            && running.statement.as_ref().is_some_and(|statement| statement.nested.is_some())
        {
            return Err(Error::unsupported(format!("{name} in a routine or beside a call of one")));
        }
        let arguments =
            contain("executor", || call.evaluate(&running.parameters, &self.pg.eval()))?;
        let request = RequestBody::Call {
            function: call.function.name,
            role,
            database: self.pg.database(),
            arguments: Pairs(&arguments),
        };
        Ok(request.encode())
    }
}

impl Sessions {
    /// Starts the running statement's call, unless it has none or has its result. Returns whether the statement
    /// now waits or has failed.
    pub(in crate::driver) fn begin_cluster_call(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        planned: &Planned,
    ) -> bool {
        let session = &mut self.live[id];
        let waiting = session.running.as_ref().filter(|running| running.call_result.is_none());
        let call = waiting.and_then(|running| running.statement.as_ref()?.cluster_call.clone());
        let Some(call) = call else { return false };
        let catalog = self.catalogs.of(session);
        match session.encode_call(&catalog, &call, planned) {
            Ok(request) => {
                session.timing.wait(services.now, Some(Wait::Decision));
                self.ask(id, "call", request);
            }
            Err(error) => self.fail_running(services, id, error),
        }
        true
    }

    /// Resumes a statement with the control plane's answer to its call.
    pub(in crate::driver) fn on_call_answered(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        rows: &TextRows,
        notices: &[Error],
    ) {
        let session = &mut self.live[id];
        let Some(running) = session.running.as_mut() else { return };
        let call = running.statement.as_ref().and_then(|statement| statement.cluster_call.clone());
        let (Some(call), Some(planned)) = (call, running.query().cloned()) else { return };
        session.pg.notices(notices);
        if call.function.is_statement() {
            return self.end_running(services, id, Outcome::Done { rows: 0, notices: Vec::new() });
        }
        match call.result(rows, &session.pg.eval()) {
            Ok(result) => {
                running.call_result = Some(result);
                let parameters = running.parameters.clone();
                self.begin_query(services, id, &planned, &parameters);
            }
            Err(error) => self.fail_running(services, id, error),
        }
    }
}
