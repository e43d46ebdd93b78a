//! Determinism: a seed gives the same trace in every process.

use phantom_sim::trace;

#[test]
fn prints_the_trace_of_a_seed() {
    trace::print_on_request(crate::chaos::run);
}

#[test]
fn same_seed_same_trace() {
    trace::assert_repeatable();
}
