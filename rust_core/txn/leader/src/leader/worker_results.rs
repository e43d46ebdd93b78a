//! Passes a worker's result to the next stage of its request.

use phantom_mvcc::RequestId;

use super::active::TaskOutput;
use super::leadership::cancelled;
use super::work::Verdict;
use super::{Context, GroupLeader, large_rows};

impl GroupLeader {
    /// Handles a worker's result. Discards it if the request was cancelled, or if its latches belong to an
    /// earlier term.
    pub(super) fn on_task_output(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        output: TaskOutput,
    ) {
        let active = &mut self.active[request];
        if active.is_cancelled {
            self.fail(context, request, cancelled());
            return;
        }
        let latched_in = active.latched_in;
        let is_from_earlier_term = latched_in.is_some() && latched_in != self.term;
        match output {
            TaskOutput::Fetched(_)
            | TaskOutput::LargeRows(_)
            | TaskOutput::CoveredByIntents(_)
            | TaskOutput::Evaluated(_)
                if is_from_earlier_term =>
            {
                self.retry_after_lost_term(context, request);
            }
            TaskOutput::Fetched(found) => self.fetched(context, request, found),
            TaskOutput::LargeRows(bytes) => large_rows::restart(self, context, request, bytes),
            TaskOutput::CoveredByIntents(at) => self.wait_for_intents(context, request, at),
            TaskOutput::Occupied => self.send_verdict(context, request, Verdict::Changed),
            TaskOutput::Keys(keys) => self.keys_found(context, request, keys),
            TaskOutput::Evaluated(evaluated) => self.point_evaluated(context, request, evaluated),
            TaskOutput::Stepped(stepped) => self.stepped(context, request, *stepped),
            TaskOutput::SystemRows(rows) => self.system_rows(context, request, rows),
            TaskOutput::Read(Ok(reply)) => self.end_with(context, request, reply),
            TaskOutput::Read(Err(error)) => self.fail(context, request, error),
        }
    }
}
