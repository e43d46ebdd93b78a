//! Point statements whose rows turn out to be large.
//!
//! A point plan holds all its rows at once, and writes them in one entry. Their size is unknown when the
//! statement is admitted. So a statement that finds or computes large rows starts again without them:
//! in steps if it has several keys, and otherwise in its turn among the large writes.

use super::active::Job;
use super::{Context, GroupLeader, RequestId};

/// Restarts a point statement whose rows have at least `bytes`. The statement has had no effect yet.
pub fn restart(
    leader: &mut GroupLeader,
    context: &mut Context<'_>,
    request: RequestId,
    bytes: usize,
) {
    let set = leader.set();
    if leader.active[request].job.takes_latches_first() {
        leader.release(request);
    }
    let active = &mut leader.active[request];
    active.write_ticket = None;
    active.found.release();
    let Job::Point(job) = &mut active.job else { unreachable!("only point jobs limit their rows") };
    if job.keys().len() == 1 {
        job.large_row_bytes = bytes;
        return leader.latch(context, request);
    }

    active.job = Job::Steps(Box::new(job.in_steps().in_set(set)));
    active.latched_in = None;
    active.held.release();
    leader.read_in_turn(context, request);
}
