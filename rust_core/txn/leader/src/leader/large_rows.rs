//! Point statements whose rows turn out to be large.
//!
//! A point plan holds all its rows at once, and writes them in one entry. Their size is unknown when the
//! statement is admitted. So a statement that finds or computes large rows starts again without them:
//! in steps if it has several keys, and otherwise in its turn among the large writes.

use phantom_mvcc::RequestId;

use super::active::Job;
use super::{Context, GroupLeader};

/// Restarts a point statement whose rows have at least `bytes`. The statement has had no effect yet.
pub fn restart(
    leader: &mut GroupLeader,
    context: &mut Context<'_>,
    request: RequestId,
    bytes: usize,
) {
    let Job::Point(job) = &mut leader.active[request].job else {
        unreachable!("only point jobs limit their rows")
    };
    if job.keys().len() != 1 {
        return restart_in_steps(leader, context, request);
    }
    job.large_row_bytes = bytes;
    release(leader, request);
    leader.latch(context, request);
}

/// Runs a point statement that has had no effect yet like a scan.
pub fn restart_in_steps(leader: &mut GroupLeader, context: &mut Context<'_>, request: RequestId) {
    release(leader, request);
    let set = leader.set();
    let active = &mut leader.active[request];
    let Job::Point(job) = &mut active.job else { unreachable!("the caller matched the job") };
    active.job = Job::Steps(Box::new(job.to_steps_job().in_set(set)));
    active.latched_in = None;
    active.result_memory.release();
    leader.read_in_turn(context, request);
}

fn release(leader: &mut GroupLeader, request: RequestId) {
    if leader.active[request].job.takes_latches_first() {
        leader.release(request);
    }
    let active = &mut leader.active[request];
    active.write_ticket = None;
    active.fetch_memory.release();
}
