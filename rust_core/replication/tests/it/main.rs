//! Tests of replication with several members in one process, on simulated disks, under a seed.
//! Whole nodes are tested in the reactor crate.
//!
//! ```text
//! machines    nodes with disks and clocks, and what runs on them; links are what lies between
//! trouble     what goes wrong with machines, drawn by the seed; seeds says which seeds
//! world       machines with replication alone, for the tests in `chaos`, `free_space` and `rules`
//! moves       members that change, and snapshots, under the faults of `chaos`
//! trace       a seed gives the same run in every process
//! threads     the same objects with real threads
//! networks    nodes that were started with different networks
//! starts      how long nodes take to serve
//! late        clocks that are wrong and disks that are slow, one case each
//! ```
//!
//! What lies in `kit` is shared with the tests of whole nodes.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod chaos;
#[path = "../kit/clock.rs"]
mod clock;
mod free_space;
mod groups;
mod judge;
mod late;
mod links;
mod machines;
mod moves;
mod networks;
mod rules;
#[path = "../kit/seeds.rs"]
mod seeds;
mod starts;
mod threads;
#[path = "../kit/trace.rs"]
mod trace;
#[path = "../kit/trouble.rs"]
mod trouble;
mod world;

/// What the trace of a seed is of.
fn traced(seed: u64) -> impl std::fmt::Debug {
    chaos::run(seed)
}
