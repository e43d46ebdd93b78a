//! Execution of statements. A statement by key goes to its leader at once; the control plane routes most
//! others.
//!
//! ```text
//! here     queries that read no stored row     results      delivery of rows and outcomes to sessions
//! placing  one group or several for a query    shard_views  the live relations of Citus
//! planning distributed plans                   pins         the shard of a query that has only one
//! draws    sequence values for shards          own_rows     reads of the transaction's own writes
//! loads    the steps of a bulk load            views        the view of a nested statement
//! pauses   queries that wait for calls         partitions   the plan for the selected partitions
//! start    settings and privileges
//! ```

mod draws;
mod loads;
mod order;
mod own_rows;
mod partitions;
pub(super) mod pauses;
mod pins;
mod placing;
mod planning;
mod results;
mod shard_views;
mod start;
mod tableless;
mod views;

pub(super) use draws::SharedSequenceValues;
use own_rows::OwnRows;
use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId};
use phantom_catalog::{NO_COLOCATION, Table};
use phantom_distsql::Request;
use phantom_executor::point::PointPlan;
use phantom_gateway::{Delivery, Input, Start};
use phantom_groups::require_features;
use phantom_ir::bound::Command;
use phantom_leader::work::{Call, Query, Work};
use phantom_leader::{has_left_its_shard, is_stale_schema};
use phantom_memory::Meter;
use phantom_pg_catalog::is_live;
use phantom_statement::{Fact, Planned, Prepared, SessionRequest};
use phantom_types::{Datum, EvalContext};
pub(super) use tableless::{LocalQuery, LocalRun};

use self::start::begin_chosen;
use super::decisions::change::Change;
use super::decisions::routes::Route;
use super::decisions::{Answer, decode_answer, encode_query, replication};
use super::session_poll::SessionPoll;
use super::slow::Wait;
use super::state::{AfterFlush, PendingStatement, Running, Stage};
use super::transaction::import_snapshot;
use super::{SessionId, Sessions, TxnServices, plans};
use crate::pg::{Outcome, note_retry, request_timeout_ms};

/// The limit on how often a statement is bound again after schema changes.
const REBOUND_MAX: u32 = 8;

impl Sessions {
    /// Starts a statement, for the first time or after it was bound again.
    pub(super) fn begin(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        pending: PendingStatement,
    ) {
        let Some(pending) = views::enter(self, services, id, pending) else { return };
        let session = &mut self.live[id];

        if order::lacks_round(session, services, &pending) {
            return order::await_round(self, services, id, pending);
        }
        if replication::lacks_positions(&pending) {
            return replication::await_positions(self, services, id, pending);
        }
        if session.lacks_key(&self.catalog, &pending) {
            return self.take_key(services, id, pending);
        }
        if let Some(group) =
            super::transaction::close_altered_tables(session, &self.catalogs, &pending)
                .or_else(|| session.transaction.as_mut()?.next_flush(&pending))
        {
            return self.flush(services, id, group, AfterFlush::Statement(Box::new(pending)));
        }

        session.timing.begin(services.now, &pending.statement.text);
        if let Some((number, results)) = pending.resumes {
            return pauses::resume(self, services, id, number, results);
        }

        if let Some(pending) = partitions::choose(self, services, id, pending) {
            begin_chosen(self, services, id, pending);
        }
    }

    /// The statement with the calls that depend on its session replaced by their values.
    fn with_settings(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        (statement, parameters): (&Arc<Prepared>, &mut Arc<[Datum]>),
        is_part: bool,
    ) -> Result<Arc<Prepared>, Error> {
        if !statement.asks_settings() {
            return Ok(Arc::clone(statement));
        }
        let eval = self.live[id].pg.eval();
        let mut transaction = None;
        let mut grant = |request: SessionRequest<'_>| match request {
            SessionRequest::ReadFact(Fact::AssignedTransaction)
                if transaction.is_none()
                    && !statement.is_write()
                    && !self.live[id].has_transaction_number() =>
            {
                Ok(String::new())
            }
            SessionRequest::ReadFact(Fact::Transaction | Fact::AssignedTransaction) => {
                Ok(transaction
                    .get_or_insert_with(|| self.live[id].transaction_number(services, is_part))
                    .to_string())
            }
            SessionRequest::ReadFact(fact) => Ok(self.fact(services, id, fact)),
            SessionRequest::ExportSnapshot => {
                self.live[id].export_snapshot(services, &self.directory.exports)
            }
            SessionRequest::ImportSnapshot(name) => import_snapshot(self, services, id, name),
            request => self.live[id].pg.grant(request),
        };
        statement.with_settings(parameters, &eval, &mut grant).map(Arc::new)
    }

    /// Makes `running` the session's current statement and sets its timeout. Returns its number.
    pub(super) fn run_next(
        &mut self,
        services: &TxnServices<'_>,
        id: SessionId,
        running: Running,
    ) -> u64 {
        let session = &mut self.live[id];
        let timeout = request_timeout_ms(&session.pg);
        debug_assert!(
            session.running.as_ref().is_none_or(|running| !running.stage.has_request()),
            "the previous statement still has a request in flight"
        );
        let earlier_deadline = session.running.as_ref().and_then(|running| running.deadline);
        let deadline =
            earlier_deadline.or_else(|| (timeout > 0).then(|| services.now + timeout * 1_000_000));
        self.next_statement += 1;
        session.running = Some(Running { number: self.next_statement, deadline, ..running });
        if let Some(deadline) = deadline {
            self.deadlines.insert((deadline, id));
        }
        self.next_statement
    }

    pub(super) fn begin_query(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        planned: &Arc<Planned>,
        parameters: &[Datum],
    ) {
        if planned.additions != 0
            && let Err(refused) =
                require_features(planned.additions, services.leaders.common_features())
        {
            return self.fail_running(services, id, refused.to_client_error());
        }
        if self.begin_cluster_call(services, id, planned)
            || self.begin_planned(services, id, planned)
        {
            return;
        }
        self.begin_unplanned(services, id, planned, parameters);
    }

    /// Starts a query that has no distributed plan.
    fn begin_unplanned(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        planned: &Arc<Planned>,
        parameters: &[Datum],
    ) {
        let is_analysis = matches!(planned.query.command, Command::Analyze(_));
        let reads_nothing = planned.tables.is_empty() && planned.sequences.is_empty();
        match &planned.point {
            // Even a query without tables must take the snapshot that it exports.
            _ if reads_nothing && self.live[id].lacks_exported_snapshot() => {
                self.start_at_table(services, id, planned, false);
            }
            _ if planned.asks.catalog && reads_nothing => {
                self.follow(services, id, Route { group: None });
            }
            // Signals wait for a session poll.
            Some(_) if reads_nothing && planned.signals_sessions => self.run_here(services, id),
            Some(point) if reads_nothing => {
                self.run_inline(services, id, (planned, point), parameters, &OwnRows::default());
            }
            Some(point) => {
                let session = &self.live[id];
                match OwnRows::of(session, planned, parameters) {
                    Some(rows) => {
                        self.run_inline(services, id, (planned, point), parameters, &rows);
                    }
                    None => self.start_at_table(services, id, planned, true),
                }
            }
            None if reads_nothing && planned.query.pauses() => self.run_here(services, id),
            None if placing::is_distributed(planned) && !is_analysis => {
                let group = Some(self.catalog.group());
                self.follow(services, id, Route { group });
            }
            // An INSERT that touches one table needs no routing, however many rows it has.
            None if matches!(planned.query.command, Command::Insert(_))
                && planned.tables.len() == 1 =>
            {
                self.start_at_table(services, id, planned, false);
            }
            None if is_analysis => self.start_at_table(services, id, planned, false),
            // Sequence values are handed out by leaders. `place` finds the one of a home.
            None if planned.tables.is_empty() && !planned.sequences.is_empty() => {
                self.start_at_table(services, id, planned, false);
            }
            None => {
                if let Some(route) = self.routes.get(planned, &self.catalog.snapshot()) {
                    self.follow(services, id, route);
                } else {
                    let session = &mut self.live[id];
                    session.timing.wait(services.now, Some(Wait::Decision));
                    let catalog_version = self.catalogs.of(session).version();
                    self.ask(id, "plan", encode_query(planned, catalog_version, None));
                }
            }
        }
    }

    /// Evaluates a query that reads no stored row on this thread, or elsewhere if that takes long.
    fn run_inline(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        (planned, point): (&Arc<Planned>, &PointPlan),
        parameters: &[Datum],
        rows: &OwnRows,
    ) {
        let eval = match self.eval_here(id, planned, &SessionPoll::default()) {
            Ok(eval) => EvalContext { meter: Meter::brief(), ..eval },
            Err(error) => return self.fail_running(services, id, error),
        };
        let effect = point.run(parameters, &eval).effect(&rows.touched, &rows.found);
        if eval.meter.ran_out() && !rows.found.is_empty() {
            return self.start_at_table(services, id, planned, true);
        }
        let side_effects = eval.volatile_state.side_effects();
        let session = &mut self.live[id];
        if !eval.meter.ran_out()
            && let Err(error) = self.signals.send(session, &side_effects.signals)
        {
            return self.fail_running(services, id, error);
        }
        session.pg.note_sequences(&side_effects);
        if eval.meter.ran_out() {
            self.run_here(services, id);
            return;
        }
        let running = session.running.as_mut().expect("a statement is running");
        let mut memory = services.gateway.memory().share();
        let effect =
            effect.and_then(|effect| memory.resize(effect.rows.size_bytes()).map(|()| effect));
        match effect {
            Ok(effect) => {
                running.sets = side_effects.set;
                if !effect.rows.is_empty() {
                    let rows = Delivery { batch: effect.rows, credit: 0, memory, encoded: None };
                    running.output.batches.push_back(rows);
                }
                running.stage = Stage::Ended(Outcome::Done { rows: effect.count, notices: vec![] });
            }
            Err(error) => running.stage = Stage::Ended(Outcome::Failed(error)),
        }
        self.hand_over(services, id);
    }

    /// Sends a query to the leader of its table's group, or of the catalog's group if it has no table.
    fn start_at_table(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        planned: &Planned,
        is_point: bool,
    ) {
        let group = match planned.tables.first() {
            Some(table) => self.catalog.group_of(table.colocation),
            None => Ok(self.catalog.group()),
        };
        match group {
            Ok(group) => self.start_flow(services, id, group, is_point),
            Err(error) => self.fail_running(services, id, error),
        }
    }

    /// Runs a query along its route. A query that reads the catalog first waits for the newest one.
    fn follow(&mut self, services: &mut TxnServices<'_>, id: SessionId, route: Route) {
        let session = &mut self.live[id];
        let Some(running) = &session.running else { return };
        let reads_catalog = running.query().is_some_and(|planned| {
            let is_system_relation = |table: &Arc<Table>| table.colocation == NO_COLOCATION;
            planned.asks.catalog || planned.tables.iter().any(is_system_relation)
        });
        if reads_catalog {
            let awaited = plans::Awaited::Query(running.number, route);
            session.timing.wait(services.now, Some(Wait::Leader));
            self.wait_for_catalog(id, awaited);
        } else {
            self.run_at(services, id, route);
        }
    }

    /// Resumes or fails a query that waited for the newest catalog, unless it was abandoned meanwhile.
    pub(super) fn may_read_catalog(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        (statement, route): (u64, Route),
        result: Result<(), Error>,
    ) {
        let running = self.live.running(id);
        if running.is_none_or(|running| running.number != statement) {
            return;
        }
        match result {
            Ok(()) => self.run_at(services, id, route),
            Err(error) => self.fail_running(services, id, error),
        }
    }

    /// Runs a session's query at the leader of a group, or here.
    fn run_at(&mut self, services: &mut TxnServices<'_>, id: SessionId, route: Route) {
        // Only leaders know the positions of sequences.
        let running = self.live.running(id);
        let has_sequences =
            running.and_then(Running::query).is_some_and(|planned| !planned.sequences.is_empty());
        match route.group.or(has_sequences.then(|| self.catalog.group())) {
            Some(group) => self.start_flow(services, id, group, false),
            None => self.run_here(services, id),
        }
    }

    /// Sends a session's query to the leader of a group.
    fn start_flow(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        group: GroupId,
        is_point: bool,
    ) {
        let session = &mut self.live[id];
        let running = session.running.as_mut().expect("a statement is running");
        let planned = running.query().expect("the statement is a query");
        let explained = planned.explained.as_ref().filter(|_| running.plan.is_some());
        let planned = explained.unwrap_or(planned);
        if let Some(table) = planned.tables.iter().find(|table| is_live(table)) {
            let error =
                Error::unsupported(format!("{} in a query that reads other tables", table.name));
            return self.fail_running(services, id, error);
        }
        let call = Call::Local { planned: planned.clone(), parameters: running.parameters.clone() };
        let values = running.values.clone();
        let repeated_reads = session.repeated_reads();
        let query = Query::new(call, session.pg.eval(), is_point);
        let query = Query { values, repeated_reads, ..query };
        self.send_work(services, id, group, Work::Query(Box::new(query)));
    }

    /// Sends a statement's work to the leader of a group. Takes a snapshot of all groups first if it needs
    /// one, and runs a query as a spanning job if one group cannot serve it.
    pub(super) fn send_work(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        group: GroupId,
        work: Work,
    ) {
        let catalog = self.snapshot();
        let session = &mut self.live[id];
        placing::note_rewritten_reads(session, services, &self.catalog);
        placing::note_locked_reads(session, services, &self.catalog, &work);
        if session.lacks_snapshot(services, &self.catalog, group, &work) {
            let running = session.running.as_mut().expect("a statement is running");
            running.group = group;
            let stage = Stage::AwaitingSnapshot(Box::new((work, catalog)));
            let strict_in = session.pg.settings().strict_order_in();
            return session.submit_job(services, Request::Snapshot { strict_in }, stage);
        }
        let (group, work) = match work {
            Work::Query(query) if session.lacks_values(&self.catalog, &query) => {
                return self.await_values(services, id, query);
            }
            Work::Query(query) => match session.place(services, &self.catalog, group, &query) {
                Some(group) => (group, Work::Query(query)),
                None => return session.span(services, &self.catalog, *query),
            },
            work => (group, work),
        };
        let catalog_version = catalog.version();
        let part =
            session.needs_transaction(Some(group)).then(|| session.whole_part(services, group));
        let staleness = if part.is_none() { session.staleness(&work) } else { None };
        let running = session.running.as_mut().expect("a statement is running");
        (running.stage, running.group) = (Stage::Submitted, group);
        session.timing.wait(services.now, Some(Wait::Leader));
        let start = Start { catalog_version, part, staleness, ..session.request(group, work) };
        services.send(Input::Start(start));
    }

    /// Handles the control plane's answer to an event.
    ///
    /// # Errors
    /// `XX000` for an answer that does not decode.
    pub fn answer(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        event: u64,
        outcome: &[u8],
    ) -> Result<(), Error> {
        self.senders.on_answer(id, event);
        let Some(session) = self.live.get_mut(id) else { return Ok(()) };
        if session.asked != Some(event) {
            return Ok(()); // The session has given the statement up.
        }
        session.asked = None;
        let answer = decode_answer(outcome).map_err(|error| {
            Error::internal(format!("invalid reply from the control plane: {error}"))
        })?;
        match answer {
            Answer::Plan(route, Some(plan)) => self.on_plan(services, id, route, &plan),
            Answer::Plan(route, None) => {
                if let Some(planned) = session.running.as_ref().and_then(Running::query) {
                    self.routes.keep(planned, &self.catalog.snapshot(), route);
                }
                self.follow(services, id, route);
            }
            Answer::Change(decision) => self.write_change(services, id, decision),
            Answer::Lookups(wanted) => match super::decisions::lookups::answer(session, &wanted) {
                Ok(body) => {
                    let body = super::decisions::homes::request(body, session, &self.catalogs);
                    self.ask(id, "schema", body);
                }
                Err(error) => self.fail_running(services, id, error),
            },
            Answer::Called(rows, notices) => {
                // After a commit, this confirms that the other nodes have applied it, or warns of those that have not.
                if let Some(change) = session.committed_change() {
                    change.add_notices(&notices);
                    self.report_commit(services, id);
                } else if session
                    .running
                    .as_ref()
                    .is_some_and(|running| running.procedure.is_two_phase())
                {
                    super::transaction::two_phase::on_answer(self, services, id, &rows);
                } else {
                    self.on_call_answered(services, id, &rows, &notices);
                }
            }
            Answer::Replicated(outcome, snapshot) => {
                replication::on_relayed(self, services, id, outcome, snapshot.as_deref());
            }
            Answer::Positions(end, rows) => {
                replication::on_positions(self, services, id, end, rows);
            }
            Answer::Compiled(program) => self.resume(id, Outcome::Compiled(program)),
            // No statement runs while a DO is compiled, or during a replication command.
            Answer::Failed(error) if session.running.is_none() => {
                self.resume(id, Outcome::Failed(error));
            }
            Answer::Failed(error) => self.fail_running(services, id, error),
        }
        Ok(())
    }

    /// Runs a query over all shards if `error` reports that it has left those that it was confined to.
    /// Returns whether the error was handled.
    fn span_for(&mut self, services: &mut TxnServices<'_>, id: SessionId, error: &Error) -> bool {
        let session = &mut self.live[id];
        let running = session.running.as_mut().expect("a statement is running");
        if !has_left_its_shard(error)
            || running.spans
            || running.has_effects
            || running.query().is_none()
        {
            return false;
        }
        phantom_base::mark!("a_pinned_statement_has_left_its_shard");
        (running.stage, running.spans) = (Stage::Local, true);
        if let Some(statement) = running.statement.as_ref().filter(|_| running.is_part) {
            note_retry(&mut session.pg, statement);
        }
        match running.cancelled.take() {
            Some(why) => self.fail_running(services, id, why),
            None => self.start_flow(services, id, self.catalog.group(), false),
        }
        true
    }

    /// Binds the running statement again if `error` reports a stale schema. Returns whether the error was
    /// handled.
    pub(super) fn bind_again_for(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        error: &Error,
    ) -> bool {
        let is_stale = is_stale_schema(error);
        let session = &mut self.live[id];
        let running = session.running.as_mut().expect("a statement is running");
        let Some(statement) = running.statement.clone() else { return false };
        if running.procedure.change().is_some_and(Change::is_enforcing) {
            return false; // Half of it is done.
        }
        if !is_stale || running.rebound >= REBOUND_MAX || !running.output.batches.is_empty() {
            return false;
        }
        if let Some(why) = running.cancelled.take() {
            running.stage = Stage::Ended(Outcome::Failed(why));
            self.hand_over(services, id);
            return true;
        }
        running.stage = Stage::Local;
        session.timing.wait(services.now, Some(Wait::Text));
        session.unlocked.remove(running.number);
        session.rebinding = Some(PendingStatement {
            rebound: running.rebound + 1,
            ..running.take_pending(statement)
        });
        self.wait_for_catalog(id, plans::Awaited::Text(plans::PreparePurpose::Again));
        true
    }

    /// Runs a statement that was bound again, if its result type is unchanged or the client has not seen it
    /// yet.
    pub(super) fn run_again(
        &mut self,
        services: &mut TxnServices<'_>,
        id: SessionId,
        statement: Arc<Prepared>,
    ) {
        let session = &mut self.live[id];
        let Some(pending) = session.rebinding.take() else { return };
        if !statement.has_result_of(&pending.statement)
            && !session.pg.describe_again(&pending.statement, &statement)
        {
            self.fail_running(services, id, plans::other_result());
            return;
        }
        if let Some(error) = statement.plan_error.clone() {
            self.fail_running(services, id, error);
            return;
        }
        if pending.is_part {
            note_retry(&mut session.pg, &statement);
        }
        self.begin(services, id, PendingStatement { statement, ..pending });
    }
}
