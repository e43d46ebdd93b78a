//! The counters of fronts, which add up to those of their node.

use phantom_session::health::Tally;

use super::FrontState;

const COUNTERS: usize = 18;

/// The counters of one front, or their sum over several.
#[derive(Clone)]
pub struct Counts {
    /// By their names in the node's statistics.
    pub numbers: [(&'static str, u64); COUNTERS],
    pub tally: Tally,
}

impl Counts {
    pub fn of(front: &FrontState) -> Self {
        let FrontState { sessions, gateway, spans, commits, .. } = front;
        let ((statements, slow), tally) =
            (sessions.metrics.counts(), sessions.metrics.tally().clone());
        let (running, retries) = spans.fragment_counts();
        let numbers = [
            ("statement_repeats", front.resources.repeats),
            ("commits_by_one_group", gateway.commits()),
            ("commits_by_several_groups", commits.counts().commits),
            ("commit_recoveries", commits.counts().recoveries),
            ("leader_requests", gateway.sent()),
            ("remote_shard_reads", front.remote_reads.sent()),
            ("query_plans", sessions.plan_requests()),
            ("fragments_running", running),
            ("fragment_retries", retries),
            ("statements", statements),
            ("slow_statements", slow),
            ("transactions_by_commit", tally.commits),
            ("transactions_by_rollback", tally.rollbacks),
            ("flows", gateway.len() as u64),
            ("session_thread_reads", front.lease_reads),
            ("worker_queries", front.lease_queries.on_workers),
            ("short_queries", front.lease_queries.short),
            ("kept_plan_queries", front.lease_queries.by_kept_plans),
        ];
        Self { numbers, tally }
    }

    pub fn add(&mut self, other: &Self) {
        self.numbers.iter_mut().zip(other.numbers).for_each(|(sum, (_, more))| sum.1 += more);
        self.tally.merge(&other.tally);
    }

    /// The counter with this name.
    pub fn get_mut(&mut self, name: &str) -> &mut u64 {
        let counter = self.numbers.iter_mut().find(|(counter_name, _)| *counter_name == name);
        &mut counter.expect("`of` lists the counter").1
    }
}
