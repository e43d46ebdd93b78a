//! Statements that run at a shard's leader, and read a reference table from its node's replica.

use phantom_base::{GroupId, marks};
use phantom_groups::link::STREAM_BULK;

use super::bank::{Bank, GATEWAY, balances, shard_of};
use crate::cluster::Cluster;
use crate::statements::resets::{connected, small_steps};

/// Enough for a statement to reach its wait, and too few for a leader to count as silent.
const STEPS: u64 = 150;

/// Opens the `n`th new account of a shard, and returns the greatest rate.
pub fn open_at_rate(shard: u32, n: usize) -> String {
    let id = (100..200).filter(|id| shard_of(*id) == shard).nth(n).unwrap();
    format!("INSERT INTO accounts VALUES ({id}, 0) RETURNING (SELECT max(v) FROM rates)")
}

/// A bank with a rate of 1. Its replies between nodes can be held back without stopping Raft.
fn bank() -> Bank {
    let mut cluster = Cluster::new(1, 3);
    cluster.small_part_bytes_max = 0;
    cluster.set_packets_delay(1);
    let mut bank = Bank::on(cluster);
    bank.create_rates();
    assert_eq!(bank.cluster.ask(1, "INSERT INTO rates VALUES (1, 1)").error, None);
    bank
}

#[test]
fn a_pinned_statement_reads_reference_tables_at_its_snapshot() {
    let mut bank = bank();
    let begin = format!("BEGIN ISOLATION LEVEL REPEATABLE READ; {}", bank.read(0));
    let mut client = bank.session(GATEWAY, &begin);
    assert_eq!(bank.cluster.ask(1, "UPDATE rates SET v = 2 WHERE id = 1").error, None);
    client.query(&open_at_rate(0, 0));
    assert_eq!(balances(&bank.answer(&mut client)), [1]);
    assert!(marks::count("a_pinned_query_reads_reference_tables") > 0);
}

#[test]
fn a_pinned_statement_sees_a_commit_that_followed_the_request_of_an_earlier_one() {
    let mut bank = bank();
    let holder = bank.cluster.leader(0, GroupId::ROWS) as usize - 1;
    let shard = u32::from(holder == 1);
    let node = shard as usize + 1;
    let [mut early, mut late] = [node; 2].map(|n| connected(&mut bank.cluster, n));
    let mut writer = connected(&mut bank.cluster, holder);
    bank.cluster.keep((holder, node, STREAM_BULK), true);
    early.query(&open_at_rate(shard, 0));
    assert_eq!(small_steps(&mut bank.cluster, &mut early, STEPS), None);
    writer.query("UPDATE rates SET v = 2 WHERE id = 1");
    assert_eq!(small_steps(&mut bank.cluster, &mut writer, STEPS).unwrap().error, None);
    late.query(&open_at_rate(shard, 1));
    assert_eq!(small_steps(&mut bank.cluster, &mut late, STEPS), None);
    bank.cluster.keep((holder, node, STREAM_BULK), false);
    assert_eq!(balances(&bank.answer(&mut early)), [1]);
    assert_eq!(balances(&bank.answer(&mut late)), [2]);
    assert!(marks::count("a_pinned_query_reads_reference_tables") > 0);
}
