//! Pauses a run for its session's calls, and enforces the foreign keys of such a run.

use phantom_base::Result;
use phantom_executor::{CallRequest, Finished, Pause};
use phantom_gateway::{FlowEvent, SpanResult};
use phantom_leader::work::Level;

use super::{Stage, Statement};
use crate::jobs::run::{UncheckedRun, applies_of, schema_locks, takes_keys};
use crate::jobs::snapshot::Fences;
use crate::jobs::{Flows, Resumption};

impl Statement {
    /// Sends the writes and locks of a pause to their leaders, and then its calls to the session.
    pub(super) fn pause(
        &mut self,
        Pause { request, writes, locks }: Pause,
        flows: &mut Flows<'_, '_>,
    ) -> Result<()> {
        self.run.check_snapshot(&self.query, &writes)?;
        let then = self.run.action_for(&self.query, &writes, flows);
        let mut applies = applies_of(&self.query, (&writes, &locks), (then, true), flows);

        // The schema must not change once a call has had an effect.
        if applies.is_empty() && !self.has_effects && self.query.planned.query.pauses_for_effects()
        {
            applies = schema_locks(&self.query, then);
        }

        if applies.is_empty() {
            self.report_pause(request, flows);
        } else {
            self.run.request = Some(request);
            self.run.reserve(&applies, flows)?;
            self.apply(applies, then, None, flows);
        }
        Ok(())
    }

    pub(super) fn report_pause(&mut self, request: CallRequest, flows: &mut Flows<'_, '_>) {
        let mut kept = Vec::new();
        if self.query.planned.query.pauses_for_effects() {
            kept.append(&mut self.grants);
            kept.append(&mut self.run.kept);
            self.has_effects = true;
            self.has_former_locks = false;
            self.run.has_intents = false;
            // From now on only the session can start the query again, and it then drops these rows.
            self.run.release_rows(flows);
        }
        self.stage = Stage::Paused;
        flows.notify(FlowEvent::Paused(
            request,
            Box::new(SpanResult { count: 0, accepted_writes: kept }),
        ));
    }

    /// Continues after the session has made the calls of a pause.
    pub fn served(&mut self, resumption: Resumption, flows: &mut Flows<'_, '_>) -> Result<()> {
        let parked = self.run.parked.as_mut().expect("a paused run is parked");
        parked.resume(resumption.results, &resumption.format);
        if resumption.is_cursor {
            self.first_flows = (flows.next_flow(), flows.next_flow());
        }
        let Some((caller, view)) = resumption.transaction else {
            return self.send_rows(Vec::new(), flows);
        };
        let intents = self.query.intent_count();
        flows.job.caller = caller.clone();
        self.query.caller = caller;
        self.query.view = Some(view);

        // The replicas may not have applied the new intents yet, or a commit that has freed a key during the calls.
        let is_current = self.query.intent_count() == intents && !takes_keys(&self.query);
        if let Some(fences) = self.run.fences.take().filter(|_| is_current) {
            self.run.reopen(&self.query, fences, flows)?;
            return self.send_rows(Vec::new(), flows);
        }
        self.stage = Stage::Fences(Fences::send(&self.query, flows));
        self.resume(flows)
    }

    /// Starts the run that enforces foreign keys. Like a statement of its own, it sees all rows and can be repeated.
    pub(super) fn enforce_keys(
        &mut self,
        mut finished: Finished,
        flows: &mut Flows<'_, '_>,
    ) -> Result<()> {
        let changes = std::mem::take(&mut finished.unchecked).into();
        let held = std::mem::take(&mut self.run.held);
        self.unchecked = Some(Box::new(UncheckedRun { changes, finished, held }));
        self.has_effects = false;
        self.first_flows.1 = flows.next_flow();
        self.query.view = None;
        if let Some(transaction) = self
            .query
            .caller
            .transaction
            .as_mut()
            .filter(|transaction| transaction.level == Level::ReadCommitted)
        {
            transaction.read_ts = None;
        }
        flows.job.caller = self.query.caller.clone();
        self.begin_run(flows)
    }
}
