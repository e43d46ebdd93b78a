//! Splits of shards: beside writers and older snapshots, with a crash at each change of a disk, and under random faults.

use phantom_base::{Random, mark, marks};
use phantom_sim::{Simulation, seeds};

use super::backfills::{POLICIES, build_beside, run_and_restart};
use super::bank::{Bank, GATEWAY, balances};
use super::visitor::Visitor;
use crate::cluster::Cluster;
use crate::statements::scenario;

/// The tenants that a run isolates.
const TENANTS: u32 = 2;
pub const SPARE_SHARDS: u32 = 3 * TENANTS;
const SEEDS: u64 = 300;
/// Further accounts, each with its number as its balance.
const MORE: std::ops::Range<i64> = 1_000..1_016;

fn isolate(tenant: i64) -> String {
    format!("SELECT isolate_tenant_to_new_shard('accounts', {tenant}, 'CASCADE')")
}

/// A client that isolates tenants at random times.
#[derive(Default)]
pub struct Splitter {
    visitor: Visitor,
    pub has_split: bool,
}

impl Splitter {
    pub fn step(&mut self, cluster: &mut Cluster) {
        let text =
            |cluster: &mut Cluster| isolate(1 + cluster.random.below(TENANTS.into()).cast_signed());
        if self.visitor.step(cluster, text).is_some_and(|answer| answer.error.is_none()) {
            mark!("a_shard_is_split_beside_clients");
            self.has_split = true;
        }
    }
}

/// A bank with a global index on its balances, which begin with 101 and 100.
fn open() -> Bank {
    let mut cluster = Cluster::new(0, 3);
    cluster.spare_shards = 3;
    let mut bank = Bank::on(cluster);
    let rows: Vec<_> = MORE.map(|id| format!("({id}, {id})")).collect();
    bank.session(
        GATEWAY,
        &format!("{}; INSERT INTO accounts VALUES {}", bank.add(0, 1), rows.join(", ")),
    );
    bank.session(GATEWAY, "CREATE UNIQUE INDEX accounts_v ON accounts (v)");
    bank.cluster.steps(3_000);
    bank
}

/// Checks all rows through each node, and that the index still refuses their balances.
fn assert_whole(bank: &mut Bank, lowest: [i64; 2]) {
    let expected: Vec<i64> = lowest.into_iter().chain(MORE).collect();
    for node in 0..3 {
        assert_eq!(
            balances(&bank.cluster.ask(node, "SELECT v FROM accounts ORDER BY v + id * 0")),
            expected
        );
    }
    let mut client = bank.session(GATEWAY, "SELECT 1");
    for balance in expected {
        let insert = format!("INSERT INTO accounts VALUES (5000, {balance})");
        assert_eq!(bank.run(&mut client, &insert).as_deref(), Some("23505"), "{balance}");
    }
}

#[test]
fn a_split_has_the_writes_that_commit_while_it_waits_for_its_lock() {
    let mut bank = open();
    let (split, transfer) =
        (isolate(bank.ids[0]), format!("{}; {}", bank.add(0, -10), bank.add(1, 10)));
    let (mut splitter, mut writer) = build_beside(&mut bank, &split, &transfer);
    assert_eq!(bank.run(&mut writer, "COMMIT"), None);
    assert_eq!(bank.answer(&mut splitter).error, None);
    assert_whole(&mut bank, [91, 110]);
}

#[test]
fn a_split_fails_the_reads_of_an_older_snapshot() {
    let mut bank = open();
    let mut reader =
        bank.session(1, &format!("BEGIN ISOLATION LEVEL REPEATABLE READ; {}", bank.read(1)));
    bank.session(GATEWAY, &isolate(bank.ids[0]));
    assert_eq!(bank.run(&mut reader, &bank.select()).as_deref(), Some("40001"));
}

/// Stops each node at every `stride`-th change of its disk during a split. A transfer and a second attempt follow.
fn crash_during_a_split(stride: usize) {
    let disk_changes = |bank: &Bank| [0, 1, 2].map(|n| bank.cluster.nodes[n].fs.changes());
    let mut bank = open();
    let split = isolate(bank.ids[0]);
    let first = disk_changes(&bank);
    bank.session(GATEWAY, &split);
    bank.cluster.steps(100);
    let last = disk_changes(&bank);

    let crashes = (0..3).flat_map(|n| (first[n] + 1..=last[n]).map(move |at| (n, at)));
    for (victim, at) in crashes.step_by(stride) {
        let mut bank = open();
        bank.cluster.nodes[victim].fs.crash_at_change(at);
        let is_done = run_and_restart(&mut bank, &split, victim, POLICIES[at as usize % 4]);
        let mut client = bank.transfer();
        assert_eq!(bank.run(&mut client, "COMMIT"), None);
        let again = bank.run(&mut client, &split);
        assert!(
            again.as_deref() == Some("55000") || again.is_none() && !is_done,
            "node {victim} at {at}: {again:?}"
        );
        assert_whole(&mut bank, [91, 110]);
    }
}

#[test]
#[ignore = "slow"]
fn a_crash_during_a_split_loses_and_doubles_no_row() {
    crash_during_a_split(29);
}

#[test]
#[ignore = "slow"]
fn a_crash_at_any_change_of_a_disk_during_a_split_loses_and_doubles_no_row() {
    crash_during_a_split(1);
}

#[test]
#[ignore = "slow"]
fn workloads_show_no_anomaly_across_splits_and_moves() {
    let (seeds, total) =
        seeds::run_all(env!("CARGO_PKG_NAME"), "across_splits", SEEDS, scenario::run_with_splits);
    let splits = marks::count("a_shard_is_split_beside_clients");
    let moves = marks::count("a_schema_moves_under_faults");
    let tickets = marks::count("a_ticket_is_sold");
    println!("{} {total:?}\n{splits} splits, {moves} moves, {tickets} tickets", scenario::KINDS);
    assert!(splits.min(moves) >= seeds / 3 && tickets >= seeds, "too little happened");
}
