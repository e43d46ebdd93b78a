//! Queries that read no stored row, on a worker of this node.

use phantom_base::Error;
use phantom_base::panics::contain;
use phantom_base::sync::{Arc, AtomicBool, Ordering};
use phantom_exec::{Finished, Fragment, FragmentInput, Step, StepBudget, Storage};
use phantom_runtime::Pool;
use phantom_txn::gateway::Delivery;
use phantom_txn::leader::cancelled;
use phantom_types::{EvalContext, Meter};
use phantom_wire::pg::Outcome;

use crate::session::slow::Wait;
use crate::session::state::{Running, Stage};
use crate::session::{SessionId, Sessions, TxnServices};

/// A worker's result for a query that reads no stored row.
pub(in crate::session) struct LocalRun {
    session: SessionId,
    /// The statement's number, since the session may have moved on.
    statement: u64,
    result: Result<(Vec<Delivery>, Finished), Error>,
}

impl Sessions {
    /// Runs a query that reads no stored row on a worker of this node.
    pub(super) fn run_here(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        let running = self.live.get(&id).and_then(|session| session.running.as_ref());
        let Some(planned) = running.and_then(Running::query).cloned() else { return };
        let eval = match self.eval_here(id, &planned) {
            Ok(eval) => eval,
            Err(error) => return self.fail_running(services, id, error),
        };
        let views = self.shard_views(services, id, &planned);
        let memory = services.gateway.memory();
        let session = self.live.get_mut(&id).expect("it has just been answered");
        session.timing.wait(services.now, Some(Wait::Worker));
        let Some(running) = &mut session.running else { return };
        let worker = Arc::new(AtomicBool::new(false));
        running.stage = Stage::AtWorker(worker.clone());
        let meter = Meter::of_query(memory, worker.clone());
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
        let (local, number) = (self.local.clone(), running.number);
        let job = move || {
            let result = contain("executor", || {
                views.map_or(Ok(()), |views| views.supply(&mut input))?;
                run_without_storage(input, &worker)
            });
            local.post(LocalRun { session: id, statement: number, result });
        };
        self.runtime.submit(Pool::Sql, Box::new(job));
    }

    pub(in crate::session) fn on_local_run(
        &mut self,
        services: &mut TxnServices<'_>,
        local: LocalRun,
    ) {
        let id = local.session;
        let Some(session) = self.live.get_mut(&id) else { return };
        let running = session.running.as_mut();
        let Some(running) = running.filter(|running| running.number == local.statement) else {
            return;
        };
        match local.result {
            Ok((batches, Finished { count, side_effects, .. })) => {
                self.note_signals(id, &side_effects.signals);
                let session = self.live.get_mut(&id).expect("looked up above");
                let running = session.running.as_mut().expect("looked up above");
                session.pg.note_sequences(&side_effects);
                running.sets = side_effects.set;
                running.output.batches.extend(batches);
                running.stage = Stage::Ended(Outcome::Done { rows: count, notices: Vec::new() });
            }
            Err(error) => running.stage = Stage::Ended(Outcome::Failed(error)),
        }
        self.hand_over(services, id);
    }
}

struct NoStorage;

impl Storage for NoStorage {
    fn get(
        &self,
        table: &phantom_query::catalog::Table,
        _key: &[u8],
    ) -> phantom_base::Result<Option<phantom_exec::StoredRow>> {
        Err(Error::internal(format!("table {} is read where no rows are", table.name)))
    }

    fn get_cached(
        &self,
        table: &phantom_query::catalog::Table,
        key: &[u8],
    ) -> phantom_base::Result<phantom_exec::Fetch> {
        self.get(table, key).map(phantom_exec::Fetch::Found)
    }

    fn scan(
        &self,
        table: &phantom_query::catalog::Table,
        _start: Option<&[u8]>,
        _end: Option<&[u8]>,
    ) -> phantom_base::Result<Box<dyn phantom_exec::RowSource>> {
        Err(Error::internal(format!("table {} is read where no rows are", table.name)))
    }

    fn scan_back(
        &self,
        table: &phantom_query::catalog::Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> phantom_base::Result<Box<dyn phantom_exec::RowSource>> {
        self.scan(table, start, end)
    }
}

/// Runs a query to completion and buffers all of its rows. Checks for cancellation between steps.
fn run_without_storage(
    input: FragmentInput,
    is_cancelled: &AtomicBool,
) -> Result<(Vec<Delivery>, Finished), Error> {
    let account = input.memory.clone();
    let mut fragment = Fragment::new(input)?;
    let mut batches = Vec::new();
    loop {
        if is_cancelled.load(Ordering::Relaxed) {
            return Err(cancelled());
        }
        match fragment.step(&NoStorage, StepBudget::WORKER)? {
            Step::Batch(batch) => {
                let mut memory = account.share();
                memory.resize(batch.size_bytes())?;
                batches.push(Delivery { batch, credit: 0, memory });
            }
            Step::Yield => {}
            Step::Done(finished) => return Ok((batches, finished)),
        }
    }
}
