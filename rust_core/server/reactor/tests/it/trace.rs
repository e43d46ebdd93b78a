//! Determinism: a seed gives the same trace in every process.

use phantom_sim::trace;

#[test]
fn prints_the_trace_of_a_seed() {
    // One of the seeds that must repeat has session threads.
    trace::print_on_request(|seed| {
        crate::statements::scenario::run(seed, (seed % 4 / 3 * 2) as u8)
    });
}

#[test]
#[ignore = "slow"]
fn same_seed_same_trace() {
    trace::assert_repeatable();
}
