//! The steps of a COPY that runs as a bulk load (`phantom_distsql::Load`).
//!
//! Each step is a statement of the session's transaction. Whatever a statement needs first, such as a
//! snapshot, an idempotency key or a new plan, is left to an ordinary INSERT of the next row.

use phantom_base::sync::Arc;
use phantom_distsql::{Load, Request};
use phantom_executor::{Chunk, ForeignKeyChecks};
use phantom_gateway::Loaded;
use phantom_ir::bound::{Command, Expr, ExprKind};
use phantom_leader::work::Level;
use phantom_statement::{Planned, Prepared, is_session_call};
use phantom_types::Datum;

use super::pins::calls_nextval_exactly_once;
use crate::driver::state::{PendingStatement, Running, Stage};
use crate::driver::transaction::level_of;
use crate::driver::{SessionId, Sessions, TxnServices, plans};
use crate::pg::{LoadEnd, Outcome};

/// Whether an INSERT of one row can be repeated for many rows on any workers, in any order.
fn is_loadable(planned: &Planned) -> bool {
    let Command::Insert(insert) = &planned.query.command else { return false };
    // The session answers such calls once for the statement.
    let mut asks_of_row = |expr: &Expr| {
        is_session_call(expr) && expr.any(&mut |operand| matches!(operand.kind, ExprKind::Param(_)))
    };
    insert.rows.len() == 1
        && !insert.rows.iter().flatten().any(|value| value.any(&mut asks_of_row))
        && calls_nextval_exactly_once(planned)
        && planned.query.watched.is_empty()
        && !ForeignKeyChecks::of_statement(&planned.query, &planned.tables).duplicates
        && !planned.has_internal_requests
        && !planned.signals_sessions
}

impl Sessions {
    /// Starts a step that parses `chunks`. With `writes`, it also writes the round of the previous step.
    pub(in crate::driver) fn load(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        statement: &Arc<Prepared>,
        chunks: Vec<Arc<dyn Chunk>>,
        writes: bool,
    ) {
        self.metrics.started += 1;
        let session = &mut self.live[id];
        // A COPY that has failed may have left its round.
        let earlier = session.parsed_round.take().filter(|_| writes);
        assert_eq!(earlier.is_some(), writes, "a session keeps a round for its next step");
        session.timing.begin(services.now, &statement.text);
        if self.metrics.is_tracked(session) {
            session.timing.track(statement);
        }
        let mut parameters: Arc<[Datum]> = vec![Datum::Null; statement.parameters.len()].into();
        let to_run = self.statement_to_load(services, id, (statement, &mut parameters));
        let running = Running::new(to_run.clone().ok(), Arc::clone(&parameters), true);
        self.run_next(services, id, running);
        let session = &mut self.live[id];
        let planned = match to_run {
            Ok(_) if session.wants_snapshot(services) => Err(LoadEnd::Postponed),
            to_run => to_run.and_then(|to_run| to_run.query().cloned().ok_or(LoadEnd::Unsupported)),
        };
        let planned = match planned {
            Ok(planned) => planned,
            Err(end) => return self.end_running(services, id, Outcome::Loaded { rows: 0, end }),
        };
        let query = phantom_distsql::Query {
            caller: session.caller(services),
            planned,
            parameters,
            eval: session.pg.eval(),
            defers: true,
            changed_tables: Vec::new(),
            repeated_reads: phantom_leader::RepeatedReads::default(),
            pushdown: None,
            view: None,
            former_locks: None,
            first_sets: None,
            renewals: 0,
            values: Vec::new(),
        };
        let load = Load::new(query, earlier.map(|round| *round), chunks);
        session.submit_job(services, Request::Load(Box::new(load)), Stage::Submitted);
    }

    /// The statement with the session's settings and constraint modes, or the reason why it cannot load.
    fn statement_to_load(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        (statement, parameters): (&Arc<Prepared>, &mut Arc<[Datum]>),
    ) -> Result<Arc<Prepared>, LoadEnd> {
        // The rows may belong to any partition.
        let whole;
        let mut statement = statement;
        if let Some(choice) = statement.query().and_then(|planned| planned.choice.as_ref()) {
            let catalog = self.catalogs.of(&mut self.live[id]);
            whole = choice
                .request_whole(|plan| plans::is_current(plan, &catalog))
                .ok_or(LoadEnd::Postponed)?;
            statement = &whole;
        }

        // Every member must support the statement, and the plan must qualify.
        let features = services.leaders.common_features();
        // A load only locks the parents of its rows, so it cannot tell whether a snapshot has them.
        let has_snapshot = level_of(self.live[id].pg.settings().isolation()) > Level::ReadCommitted;
        let is_supported = |planned: &Arc<Planned>| {
            planned.additions & !features == 0
                && is_loadable(planned)
                && !(has_snapshot
                    && planned.tables.iter().any(|table| !table.foreign_keys.is_empty()))
                && !planned.query.has_event_checks()
        };
        if statement.plan_error.is_some() || !statement.query().is_some_and(is_supported) {
            return Err(LoadEnd::Unsupported);
        }

        // These obstacles may pass, so they only postpone the load.
        let pending = PendingStatement::new(Arc::clone(statement), Arc::clone(parameters), true);
        let session = &mut self.live[id];
        if !plans::is_current(statement, &self.catalogs.of(session))
            || session.check_needs(&mut self.catalogs, &statement.needs).is_err()
            || session.lacks_key(&self.catalog, &pending)
            || super::order::lacks_round(session, services, &pending)
        {
            return Err(LoadEnd::Postponed);
        }

        let to_run = self.with_settings(services, id, (statement, parameters), true);
        let to_run = to_run.map_err(|_| LoadEnd::Postponed)?;
        let constraints = self.live[id].pg.settings().constraints();
        Ok(to_run.switched(constraints).map_or(to_run, Arc::new))
    }

    /// Adds the writes of a step to the transaction, and keeps the round that it has parsed.
    pub(super) fn on_loaded(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        loaded: Loaded,
    ) {
        let session = &mut self.live[id];
        let end = match loaded.written.map(|written| session.keep_spanned(written)) {
            None => Outcome::Loaded { rows: 0, end: LoadEnd::Refused },
            Some(Outcome::Done { rows, .. }) => {
                let (round, next_bytes) = loaded.parsed.unzip();
                session.parsed_round = round;
                Outcome::Loaded { rows, end: next_bytes.map_or(LoadEnd::Unparsed, LoadEnd::Parsed) }
            }
            Some(failed) => failed,
        };
        self.end_running(services, id, end);
    }
}
