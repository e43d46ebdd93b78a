//! Checks determinism: a seed gives the same trace in every process.
//!
//! The test program runs itself, so it must have a test `trace::prints_the_trace_of_a_seed` that calls
//! `print_on_request`.

use std::process::Command;

const SEED: &str = "PHANTOM_TRACE_SEED";

/// Prints the trace of a seed in a process that `assert_repeatable` has started, and does nothing
/// otherwise.
pub fn print_on_request<T: std::fmt::Debug>(traced: impl FnOnce(u64) -> T) {
    if let Ok(seed) = std::env::var(SEED) {
        let seed = seed.parse().expect("the seed is a number");
        println!("trace {:x?}", traced(seed));
    }
}

fn trace_in_a_process(seed: u64, noise: &str) -> String {
    let output = Command::new(std::env::current_exe().expect("the test has a path"))
        .args(["--exact", "trace::prints_the_trace_of_a_seed", "--nocapture"])
        .env(SEED, seed.to_string())
        .env("PHANTOM_NOISE", noise)
        .output()
        .expect("the test program starts");
    let text = String::from_utf8(output.stdout).expect("the output is UTF-8");
    let line =
        text.lines().find_map(|line| line.split_once("trace ")).expect("the output has a trace");
    line.1.to_owned()
}

/// Asserts that processes with different environments agree on the trace of a seed, and that seeds
/// differ.
pub fn assert_repeatable() {
    for seed in [1, 3] {
        let one = trace_in_a_process(seed, "");
        let other = trace_in_a_process(seed, &"x".repeat(10_000));
        assert_eq!(one, other, "seed {seed} does not repeat");
    }
    assert_ne!(trace_in_a_process(1, ""), trace_in_a_process(2, ""));
}
