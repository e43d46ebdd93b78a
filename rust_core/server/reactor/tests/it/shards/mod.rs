//! Distributed tables: the workloads of `statements` across shards, under the same random faults.
//!
//! ```text
//! backfills     ingested loads and online index builds
//! bank          two accounts in two shards, for the other tests
//! budgets       the messages, syncs and events that a transfer may cost
//! commits       one commit across shards, stopped at each of its steps
//! decisions     commits whose locks are released before they are resolved
//! homes         a schema that moves into a home and out of it, with its sequence
//! idle          the visits of idle shards that a turn or a status call may cost
//! references    pinned statements that read a reference table
//! releases      locks that must be free once a client has read the end of its transaction
//! splits        shards that are split beside writers, older snapshots and faults
//! transactions  the coordinator and the deadlock detector of these tests
//! ```

mod backfills;
mod bank;
mod budgets;
mod commits;
mod decisions;
mod demand;
pub mod homes;
mod idle;
mod read_sets;
mod references;
mod releases;
mod replica_reads;
pub mod splits;
pub mod transactions;
mod visitor;

use std::ops::Range;

use phantom_base::{GroupId, marks};
use phantom_catalog::{Distribution, FIRST_SHARD_SET, Sharding};
use phantom_sim::seeds;

use crate::statements::scenario;

const SEEDS: u64 = 300;
/// Rare branches that the seeds must reach, taken together.
const MARKS: [&str; 19] = [
    "a_decided_row_is_read",
    "a_scan_waits_for_a_decided_part",
    "a_table_lock_waits_for_writers",
    "a_writer_waits_at_a_gate",
    "a_transfer_waits_for_transactions",
    "a_participants_reply_was_lost",
    "a_prepared_part_is_aborted",
    "a_prepared_part_is_recovered",
    "a_new_leader_restores_prepared_parts",
    "a_commit_is_left_to_recovery",
    "a_deadlock_across_groups_is_broken",
    "a_row_changed_under_a_spanning_statement",
    "a_spanning_write_locks_its_groups_in_order",
    "a_spanning_statement_looks_for_children_again",
    "a_statement_locks_the_proxies_of_parents",
    "a_pinned_query_reads_its_parents_again",
    "a_transaction_writes_intents",
    "an_entry_refers_to_pieces",
    "aborted_intents_are_forgotten",
];

/// The sets of a cluster with `count` shards.
pub fn sets(count: u32) -> Range<u32> {
    FIRST_SHARD_SET..FIRST_SHARD_SET + count
}

/// The group that holds a set.
pub fn group_of(set: u32) -> GroupId {
    GroupId(u64::from(set) + 1)
}

/// Distribution by the first column over `count` shards; local if there are none.
pub fn distribution(count: u32) -> Distribution {
    match count {
        0 => Distribution::Local,
        _ => Distribution::Hash(Sharding::new(1, FIRST_SHARD_SET, count)),
    }
}

#[test]
fn workloads_across_shards_show_no_anomaly_that_their_level_forbids() {
    run_seeds("across_shards", 0);
}

#[test]
#[ignore = "slow"]
fn session_threads_show_no_such_anomaly_either() {
    run_seeds("no_such_anomaly", 2);
}

fn run_seeds(test: &str, session_threads: u8) {
    let run = |seed| scenario::run_with(seed, 2 + (seed % 3) as u32, session_threads).1;
    let (seeds, total) = seeds::run_all(env!("CARGO_PKG_NAME"), test, SEEDS, run);
    let reached = MARKS.map(|name| (name, marks::count(name)));
    println!("{} {total:?}\n{reached:?}", scenario::KINDS);
    let is_enough = !scenario::is_little(seeds, &total) && reached.iter().all(|(_, n)| *n > 0);
    assert!(seeds < SEEDS || is_enough, "too little happened: {total:?} {reached:?}");
}
