//! Loads and index builds whose rows replicas ingest: crashes at each change of a disk, and writers
//! beside an online build.

use phantom_base::marks;
use phantom_sim::Simulation;
use phantom_vfs::Crash;

use super::bank::{Bank, GATEWAY, balances};
use crate::cluster::Cluster;
use crate::statements::client::{Client, Progress};
use crate::statements::resets::{connected, small_steps};

/// With this seed, transactions of over 100 bytes write intents, and replicas ingest them.
const SEED: u64 = 0;
const ROWS: i64 = 24;
const BUILD: &str = "CREATE INDEX CONCURRENTLY accounts_v ON accounts (v)";
pub const POLICIES: [Crash; 4] =
    [Crash::LoseAll, Crash::KeepAll, Crash::PrefixOfOps, Crash::AnySubset(50)];

fn open() -> Bank {
    Bank::on(Cluster::new(SEED, 3))
}

/// Inserts accounts from 1,000 on, whose balance is their number.
fn load() -> String {
    let rows: Vec<_> = (1_000..1_000 + ROWS).map(|id| format!("({id}, {id})")).collect();
    format!("INSERT INTO accounts VALUES {}", rows.join(", "))
}

/// The accounts with a balance in a range, as a node finds them by the index if there is one.
fn with_balance(bank: &mut Bank, node: usize, (low, high): (i64, i64)) -> Vec<i64> {
    let select = format!("SELECT id FROM accounts WHERE v BETWEEN {low} AND {high} ORDER BY v");
    balances(&bank.cluster.ask(node, &select))
}

/// Runs a statement while a node's disk may stop. Returns whether the client saw it succeed.
pub fn run_and_restart(bank: &mut Bank, text: &str, victim: usize, policy: Crash) -> bool {
    let mut client = connected(&mut bank.cluster, GATEWAY);
    client.query(text);
    let is_done = bank.cluster.calm_until("the statement ends", |cluster| {
        if cluster.nodes[victim].fs.is_crashed() {
            cluster.end(victim, true, policy);
        }
        match client.pump(cluster) {
            Progress::Waiting => None,
            Progress::Answered(answer) => Some(answer.error.is_none()),
            Progress::Lost => Some(false),
        }
    });
    bank.cluster.end(victim, true, policy);
    bank.cluster.start(victim);
    bank.cluster.steps(3_000);
    is_done
}

/// Stops each node at every `stride`-th change of its disk during a statement, which follows `before`.
fn crash_during(before: Option<&str>, text: &str, stride: usize) {
    let prepared = || {
        let mut bank = open();
        before.map(|text| bank.session(GATEWAY, text));
        bank.cluster.steps(100);
        let changes = [0, 1, 2].map(|n| bank.cluster.nodes[n].fs.changes());
        (bank, changes)
    };
    let (mut bank, first) = prepared();
    let ingested = |bank: &mut Bank| [0, 1, 2].map(|n| bank.cluster.counter(n, "ingested_bytes"));
    let ingested_before = ingested(&mut bank);
    bank.session(GATEWAY, text);
    bank.cluster.steps(100);
    assert!(ingested(&mut bank).iter().zip(ingested_before).all(|(now, before)| *now > before));
    let changes =
        |n: usize| (first[n] + 1..=bank.cluster.nodes[n].fs.changes()).map(move |at| (n, at));
    let all: Vec<i64> = (1_000..1_000 + ROWS).collect();
    for (victim, at) in (0..3).flat_map(changes).step_by(stride) {
        let (mut bank, _) = prepared();
        bank.cluster.nodes[victim].fs.crash_at_change(at);
        let is_done = run_and_restart(&mut bank, text, victim, POLICIES[at as usize % 4]);
        let seen = [0, 1, 2].map(|node| with_balance(&mut bank, node, (1_000, 2_000)));
        let may_be_absent = !is_done && before.is_none();
        let is_right = seen[0] == all || may_be_absent && seen[0].is_empty();
        assert!(
            is_right && seen.iter().all(|other| *other == seen[0]),
            "node {victim} at {at}: {seen:?}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_crash_during_ingestion_loses_and_doubles_no_row() {
    crash_during(None, &load(), 29);
    crash_during(Some(&load()), BUILD, 29);
    assert!(marks::count("a_run_is_proposed") > 0);
}

#[test]
#[ignore = "slow"]
fn a_crash_at_any_change_of_a_disk_during_a_load_loses_and_doubles_no_row() {
    crash_during(None, &load(), 1);
}

#[test]
#[ignore = "slow"]
fn a_crash_at_any_change_of_a_disk_during_a_build_loses_and_doubles_no_entry() {
    crash_during(Some(&load()), BUILD, 1);
}

/// Starts a build beside a transaction that has run `write`. Returns both once the build waits for its lock.
pub fn build_beside(bank: &mut Bank, build: &str, write: &str) -> (Client, Client) {
    let writer = bank.session(1, &format!("BEGIN; {write}"));
    let mut builder = connected(&mut bank.cluster, GATEWAY);
    builder.query(build);
    for _ in 0..200 {
        bank.cluster.steps(1);
        assert_eq!(small_steps(&mut bank.cluster, &mut builder, 1), None);
    }
    (builder, writer)
}

#[test]
fn an_online_build_has_the_writes_that_commit_while_it_waits_for_its_lock() {
    let mut bank = open();
    bank.session(GATEWAY, &load());
    let write = "UPDATE accounts SET v = 5 WHERE id = 1001; DELETE FROM accounts WHERE id = 1002";
    let (mut builder, mut writer) = build_beside(&mut bank, BUILD, write);
    assert_eq!(bank.run(&mut writer, "COMMIT"), None);
    assert_eq!(bank.answer(&mut builder).error, None);
    assert_eq!(with_balance(&mut bank, 2, (5, 5)), [1_001]);
    assert_eq!(with_balance(&mut bank, 2, (1_000, 1_003)), [1_000, 1_003]);
}

#[test]
fn an_online_unique_build_frees_the_values_that_are_given_up_meanwhile() {
    let mut bank = open();
    let distinct = bank.add(0, 1);
    bank.session(GATEWAY, &format!("{distinct}; {}", load()));
    let write = "UPDATE accounts SET v = 5 WHERE id = 1001; DELETE FROM accounts WHERE id = 1002";
    let build = "CREATE UNIQUE INDEX CONCURRENTLY accounts_v ON accounts (v)";
    let (mut builder, mut writer) = build_beside(&mut bank, build, write);
    assert_eq!(bank.run(&mut writer, "COMMIT"), None);
    assert_eq!(bank.answer(&mut builder).error, None);
    let insert = "INSERT INTO accounts VALUES (2001, 1001), (2002, 1002)";
    assert_eq!(bank.run(&mut writer, insert), None);
    assert_eq!(with_balance(&mut bank, 2, (1_000, 1_003)), [1_000, 2_001, 2_002, 1_003]);
}

#[test]
fn an_online_build_gives_way_to_writers_while_a_transaction_stays_open() {
    let mut bank = open();
    let write = bank.add(0, 1);
    let (mut builder, mut writer) = build_beside(&mut bank, BUILD, &write);
    let (add, started) = (bank.add(1, 2), bank.cluster.now());
    bank.session(2, &add);
    assert!(bank.cluster.now() - started < 500 * phantom_sim::MS);
    assert!(marks::count("an_online_change_gives_way_to_writers") > 0);
    assert_eq!(bank.run(&mut writer, "COMMIT"), None);
    assert_eq!(bank.answer(&mut builder).error, None);
    assert_eq!(with_balance(&mut bank, 2, (101, 102)), bank.ids);
}

#[test]
fn an_online_unique_build_fails_for_a_duplicate_that_commits_meanwhile() {
    let mut bank = open();
    let (first, second) = (bank.add(0, 1), bank.add(1, 1));
    bank.session(GATEWAY, &first);
    let build = "CREATE UNIQUE INDEX CONCURRENTLY accounts_v ON accounts (v)";
    let (mut builder, mut writer) = build_beside(&mut bank, build, &second);
    assert_eq!(bank.run(&mut writer, "COMMIT"), None);
    assert_eq!(bank.answer(&mut builder).error.map(|(code, _)| code).as_deref(), Some("23505"));
    bank.ends_with([101, 101]);
}

#[test]
fn an_online_build_starts_again_if_a_leader_has_lost_its_entries() {
    let mut bank = open();
    bank.session(GATEWAY, &load());
    let write = bank.add(0, 1);
    let (mut builder, mut writer) = build_beside(&mut bank, BUILD, &write);
    bank.move_leader(1, 0);
    assert_eq!(bank.run(&mut writer, "COMMIT"), None);
    assert_eq!(bank.answer(&mut builder).error, None);
    assert!(marks::count("a_lone_schema_change_starts_again") > 0);
    let all: Vec<i64> = (1_000..1_000 + ROWS).collect();
    assert_eq!(with_balance(&mut bank, 2, (1_000, 2_000)), all);
}

#[test]
fn an_online_build_starts_again_if_its_snapshot_is_collected_while_its_gateway_pauses() {
    // The gateway reads the rows of a global index by the read of changes.
    let build = "CREATE UNIQUE INDEX CONCURRENTLY accounts_v ON accounts (v)";
    let mut bank = open();
    bank.session(GATEWAY, &bank.add(0, 1));
    let mut builder = connected(&mut bank.cluster, GATEWAY);
    builder.query(build);
    assert_eq!(small_steps(&mut bank.cluster, &mut builder, 7), None);
    bank.cluster.nodes[GATEWAY].paused_until = bank.cluster.now() + 3_000 * phantom_sim::MS;
    assert_eq!(bank.answer(&mut builder).error, None);
    assert!(marks::count("a_lone_schema_change_starts_again") > 0);
    assert_eq!(bank.run(&mut builder, &bank.add(1, 1)).as_deref(), Some("23505"));
}

#[test]
fn an_online_change_starts_again_if_it_reads_rows_with_an_added_column() {
    for build in [BUILD, "CREATE UNIQUE INDEX CONCURRENTLY accounts_v ON accounts (v)"] {
        let mut bank = open();
        bank.session(GATEWAY, &bank.add(0, 1));
        let write = format!("ALTER TABLE accounts ADD COLUMN c int8; {}", bank.add(1, 2));
        let (mut builder, mut writer) = build_beside(&mut bank, build, &write);
        let pauses = || marks::count("an_online_change_gives_way_to_writers");
        let before = pauses();
        bank.cluster.calm_until("the build pauses", |_| (pauses() > before).then_some(()));

        assert_eq!(bank.run(&mut writer, "COMMIT"), None);
        assert_eq!(bank.answer(&mut builder).error, None);
        assert_eq!(with_balance(&mut bank, 2, (101, 102)), bank.ids);
    }
}
