//! Delays writes while compactions are behind (`phantom_groups::write_queue`).
//!
//! A write waits before it takes its latches and its timestamp, so that no read waits behind it.
//! Requests that log no rows never wait, and neither do the system group and the ends of commits
//! across groups.

use phantom_base::GroupId;
use phantom_executor::RowWrite;
use phantom_groups::write_queue::Admission;
use phantom_mvcc::RequestId;

use super::Context;
use super::active::{Active, Job};
use super::work::{ApplyAction, ShardWork};

impl Active {
    /// An estimate of the bytes that the request logs under its next latches.
    fn logged_bytes(&self, intents_from_bytes: usize) -> usize {
        let unless_buffered = |bytes| {
            let fits = self.overlay.size_bytes() + bytes <= intents_from_bytes;
            if fits && self.scope.stays_open() { 0 } else { bytes }
        };
        match &self.job {
            Job::Commit(_) => self.overlay.size_bytes(),
            Job::Point(job) if job.lock().is_none() => {
                let rows = job.size_bytes().max(job.large_row_bytes);
                unless_buffered(rows + job.keys().len() * RowWrite::OWN_BYTES)
            }
            Job::Steps(job) if job.is_storing_a_part() => job.written_bytes(),
            Job::Steps(job) => unless_buffered(job.written_bytes()),
            Job::Shard(ShardWork::Run(run)) => run.0.len(),
            Job::Shard(ShardWork::Apply(apply, _)) => match (&apply.inserts, &apply.then) {
                (Some(rows), _) => rows.size_bytes(),
                (None, ApplyAction::WriteIntents) => {
                    apply.writes.iter().map(|(key, own, _)| own.size_bytes(key)).sum()
                }
                (None, _) => 0,
            },
            _ => 0,
        }
    }

    /// Counts a write as in flight again once it has the locks that it has waited for.
    pub(super) fn readmit(
        &mut self,
        context: &mut Context<'_>,
        group: GroupId,
        request: RequestId,
    ) {
        if std::mem::take(&mut self.has_left_window) && self.write_ticket.is_none() {
            let bytes = self.logged_bytes(context.shared.intents_from_bytes) as u64;
            self.write_ticket =
                Some(context.shared.writes.readmit(group, request, bytes, context.replica.now()));
        }
    }

    /// Queues a write if it is oversized or its group is under pressure. Returns whether it waits.
    pub(super) fn throttle(
        &mut self,
        context: &mut Context<'_>,
        group: GroupId,
        request: RequestId,
    ) -> bool {
        if self.write_ticket.is_some() || group == GroupId::SYSTEM {
            return false;
        }

        let bytes = self.logged_bytes(context.shared.intents_from_bytes) as u64;
        if bytes == 0 {
            return false;
        }

        let pressure = context.replica.write_pressure(group);
        let now = context.replica.now();
        let admission = context.shared.writes.request(group, request, bytes, pressure, now);
        let is_queued = matches!(admission, Admission::Queued(_));
        if let Admission::Admitted(ticket) | Admission::Queued(ticket) = admission {
            self.write_ticket = Some(ticket);
        }
        is_queued
    }
}
