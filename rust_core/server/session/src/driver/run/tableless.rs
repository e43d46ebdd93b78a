//! Queries that read no stored row, on a worker of this node.

use phantom_base::panics::contain;
use phantom_base::sync::{Arc, AtomicBool, Ordering};
use phantom_base::{Error, Nanos};
use phantom_executor::{
    CallRequest, CallResults, Finished, Fragment, FragmentInput, NoStorage, Step, StepBudget,
};
use phantom_gateway::Delivery;
use phantom_leader::admission::{Ticket, Waiter};
use phantom_leader::cancelled;
use phantom_memory::{Meter, QueryMemory};
use phantom_types::{EvalContext, SessionFormat};

use crate::driver::internal_requests::activity::poll_scope;
use crate::driver::session_poll::SessionPoll;
use crate::driver::slow::Wait;
use crate::driver::state::{Running, Stage};
use crate::driver::{SessionId, Sessions, TxnServices};
use crate::pg::Outcome;

/// A worker's result for a query that reads no stored row.
pub(in crate::driver) struct LocalRun {
    session: SessionId,
    /// The statement's number, since the session may have moved on.
    statement: u64,
    query: Box<LocalQuery>,
    /// `None` if the query must wait for admission.
    result: Option<Result<LocalEnd, Error>>,
}

/// The reason why a query has left its worker.
enum LocalEnd {
    Finished(Box<Finished>),
    Paused(CallRequest),
}

/// A query that reads no stored row, and buffers all of its result.
pub struct LocalQuery {
    /// Builds `fragment` in the first step.
    build: Option<Box<dyn FnOnce() -> Result<Fragment, Error> + Send>>,
    fragment: Option<Fragment>,
    batches: Vec<Delivery>,
    memory: QueryMemory,
    ticket: Ticket,
    is_cancelled: Arc<AtomicBool>,
}

impl LocalQuery {
    /// Ends a pause.
    pub(super) fn resume(&mut self, results: CallResults, format: &Arc<SessionFormat>) {
        self.fragment.as_mut().expect("a paused query has a fragment").resume(results, format);
    }

    /// Runs one step, unless the query is queued. Returns its outcome after the last step.
    fn step(&mut self) -> Result<Option<LocalEnd>, Error> {
        if self.is_cancelled.load(Ordering::Relaxed) {
            return Err(cancelled());
        }
        if let Some(build) = self.build.take() {
            self.fragment = Some(build()?);
        }
        let fragment = self.fragment.as_mut().expect("the first step built the fragment");
        let budget = self.ticket.begin_step(fragment.demand_bytes(), StepBudget::WORKER);
        fragment.set_precedence(self.ticket.has_slot());
        match budget.map_or(Ok(Step::Yield), |budget| fragment.step(&NoStorage, budget))? {
            Step::Batch(batch) => {
                let mut memory = self.memory.share();
                memory.resize(batch.size_bytes())?;
                self.batches.push(Delivery { batch, credit: 0, memory, encoded: None });
            }
            Step::Yield => {}
            Step::Paused(pause) => {
                self.ticket.pause();
                return Ok(Some(LocalEnd::Paused(pause.request)));
            }
            Step::Done(finished) => return Ok(Some(LocalEnd::Finished(Box::new(finished)))),
        }
        Ok(None)
    }
}

impl Sessions {
    /// Runs a query that reads no stored row on a worker of this node.
    pub(super) fn run_here(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        let running = self.live.running(id);
        let Some(planned) = running.and_then(Running::query).cloned() else { return };

        // A query that lists sessions first waits for a poll of them.
        let poll = match poll_scope(&self.live[id], &planned) {
            Some(scope) => self.poll_sessions(id, scope, Self::run_here),
            None => Some(SessionPoll::default()),
        };
        let Some(poll) = poll else { return };
        for node in &poll.missing {
            self.live[id]
                .warn(format!("{node} has not answered, so its sessions are not included"));
        }

        // Collect the executor's input.
        let eval = match self.eval_here(id, &planned, &poll) {
            Ok(eval) => eval,
            Err(error) => return self.fail_running(services, id, error),
        };
        let views = self.shard_views(services, id, &planned);
        let memory = services.gateway.memory().for_fragments();
        let session = &mut self.live[id];
        let Some(running) = &mut session.running else { return };
        let is_cancelled = Arc::new(AtomicBool::new(false));
        let meter = Meter::of_query(&memory, is_cancelled.clone());
        let mut input = FragmentInput {
            query: planned.query.clone(),
            tables: planned.tables.clone(),
            parameters: running.parameters.clone(),
            eval: EvalContext { meter, ..eval },
            defers: false,
            hidden_keys: Vec::new(),
            memory: memory.clone(),
            clock: self.clock.clone(),
            known: Vec::new(),
        };

        // Queue the query. Its first step builds the fragment.
        let build = move || {
            views.map_or(Ok(()), |views| views.supply(&mut input))?;
            Fragment::new(input)
        };
        let number = running.number;
        let ticket = self.heavy.as_ref().map(|queue| queue.ticket(Waiter::Session(id, number)));
        running.stage = Stage::Queued(Box::new(LocalQuery {
            build: Some(Box::new(build)),
            fragment: None,
            batches: Vec::new(),
            memory,
            ticket: ticket.unwrap_or_default(),
            is_cancelled,
        }));
        self.resume_here(services.now, id, number);
    }

    /// Gives a session's `LocalQuery` to the workers, unless it waits for admission.
    pub fn resume_here(&mut self, now: Nanos, id: SessionId, statement: u64) {
        let Some(session) = self.live.get_mut(id) else { return };
        let running = session.running.as_mut().filter(|running| running.number == statement);
        let Some(Running { stage, .. }) = running else { return };
        let Stage::Queued(query) = stage else { return };
        if query.ticket.is_queued() {
            return session.timing.wait(now, Some(Wait::Admission));
        }
        session.timing.wait(now, Some(Wait::Worker));
        let at_worker = Stage::AtWorker(query.is_cancelled.clone());
        let Stage::Queued(query) = std::mem::replace(stage, at_worker) else {
            unreachable!("the variant was matched above")
        };
        let (mailbox, mut next) = (self.local.clone(), Some(query));
        self.runtime.submit_turns(Box::new(move || {
            let mut query = next.take().expect("the job has not ended");
            let result = contain("executor", || query.step()).transpose();
            if matches!(result, Some(Ok(LocalEnd::Finished(_)) | Err(_))) {
                // Freeing the operators' rows may take too long for the node's thread.
                query.fragment = None;
            } else if result.is_none() && !query.ticket.is_queued() {
                next = Some(query);
                return true;
            }
            mailbox.post(LocalRun { session: id, statement, query, result });
            false
        }));
    }

    pub(in crate::driver) fn on_local_run(
        &mut self,
        services: &mut TxnServices<'_>,
        mut local: LocalRun,
    ) {
        let id = local.session;
        let Some(session) = self.live.get_mut(id) else { return };
        let running = session.running.as_mut();
        let Some(running) = running.filter(|running| running.number == local.statement) else {
            return;
        };
        let Some(result) = local.result else {
            running.stage = Stage::Queued(local.query);
            return self.resume_here(services.now, id, local.statement);
        };
        match result {
            Ok(LocalEnd::Paused(request)) => {
                running.output.batches.extend(local.query.batches.drain(..));
                running.stage = Stage::Paused(request, Some(local.query));
            }
            Ok(LocalEnd::Finished(finished)) => {
                let Finished { count, side_effects, .. } = *finished;
                if let Err(error) = self.signals.send(session, &side_effects.signals) {
                    return self.fail_running(services, id, error);
                }
                let running = session.running.as_mut().expect("a statement is running");
                session.pg.note_sequences(&side_effects);
                running.sets = side_effects.set;
                running.output.batches.extend(local.query.batches);
                running.stage = Stage::Ended(Outcome::Done { rows: count, notices: Vec::new() });
            }
            Err(error) => running.stage = Stage::Ended(Outcome::Failed(error)),
        }
        self.hand_over(services, id);
    }
}
