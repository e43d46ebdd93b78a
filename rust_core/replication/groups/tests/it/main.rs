//! Tests of replication with several members in one process, on simulated disks, under a seed.
//! Whole nodes are tested in the reactor crate.
//!
//! ```text
//! cluster     the adapter of replication to `phantom_sim`
//! world       its process and workload, for the tests in `chaos`, `free_space` and `rules`
//! moves       members that change, and snapshots, under the faults of `chaos`
//! repair      damaged tables, under the faults of `moves`
//! rejoins     damaged logs and manifests, likewise
//! trace       a seed gives the same run in every process
//! threads     the same objects with real threads
//! networks    nodes that were started with different networks
//! overload    writers that are faster than compaction
//! starts      how long nodes take to serve
//! late        clocks that are wrong and disks that are slow, one case each
//! ```

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod chaos;
mod cluster;
mod free_space;
mod groups;
mod judge;
mod late;
mod moves;
mod networks;
mod overload;
mod rejoins;
mod repair;
mod rules;
mod starts;
mod threads;
mod trace;
mod world;
