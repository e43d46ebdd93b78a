//! Commits that are announced at the last vote. No coordinator runs in these tests, and lazy output
//! waits so long that whatever is answered sooner has not waited for it.

use phantom_base::{Nanos, marks};
use phantom_sim::{MS, Simulation};
use phantom_vfs::Crash;

use super::bank::{Bank, GATEWAY, balances, shard_of};
use super::references::open_at_rate;
use crate::cluster::Cluster;
use crate::statements::client::{Answer, Client};
use crate::statements::resets::{connected, small_steps};

/// A resolution waits five times as long for another entry.
const LAZY_NS: Nanos = 1_000 * MS;
/// Enough for any statement that waits for no timer, and less than the time between heartbeats.
const PROMPT_STEPS: u64 = 60;

fn bank() -> Bank {
    // With this seed, no transaction is large.
    let mut cluster = Cluster::new(1, 3);
    cluster.lazy_ns = LAZY_NS;
    cluster.set_packets_delay(1);
    let mut bank = Bank::on(cluster);
    bank.cluster.hosts.iter_mut().for_each(|node| node.coordinator_waits_until = u64::MAX);
    bank
}

impl Bank {
    fn promptly(&mut self, client: &mut Client, text: &str) -> Answer {
        client.query(text);
        small_steps(&mut self.cluster, client, PROMPT_STEPS).expect(text)
    }

    /// A session whose transfer is committed, and resolved nowhere.
    fn decided_transfer(&mut self) -> Client {
        let mut client = self.transfer();
        assert_eq!(self.promptly(&mut client, "COMMIT").error, None);
        self.cluster.steps(5);
        assert_eq!(self.cluster.counter(1, "commit_outcomes"), 0);
        client
    }

    /// How many entries the leader of each shard has applied.
    fn entries(&mut self) -> [u64; 2] {
        [0, 1].map(|n| self.cluster.core(n + 1).replication().applied_index(self.groups[n]).0)
    }
}

#[test]
fn a_row_stays_locked_for_one_round_of_consensus_and_never_waits_for_the_coordinator() {
    let mut bank = bank();
    let (mut first, mut second) = (bank.transfer(), connected(&mut bank.cluster, 1));
    second.query(&format!("BEGIN; {}; {} RETURNING v", bank.add(0, -1), bank.add(1, 1)));
    assert_eq!(small_steps(&mut bank.cluster, &mut second, PROMPT_STEPS), None);
    let before = bank.entries();
    assert_eq!(bank.promptly(&mut first, "COMMIT").error, None);
    let updated = small_steps(&mut bank.cluster, &mut second, PROMPT_STEPS).expect("its locks");
    assert_eq!(balances(&updated), [111]);
    assert_eq!(bank.entries(), before.map(|count| count + 1), "only the Prepare");
    assert_eq!(bank.promptly(&mut second, "COMMIT").error, None);
    assert_eq!(bank.entries(), before.map(|count| count + 3), "a resolution and a Prepare more");
    bank.ends_with([89, 111]);
}

#[test]
fn reads_by_key_see_decided_rows_that_their_snapshots_include() {
    let mut bank = bank();
    let begin = format!("BEGIN ISOLATION LEVEL REPEATABLE READ; {}", bank.read(1));
    let mut older = bank.session(2, &begin);
    let mut client = bank.decided_transfer();
    let (before, read, write) = (bank.entries(), bank.read(0), bank.add(0, 1));
    assert_eq!(balances(&bank.promptly(&mut client, &read)), [90]);
    assert_eq!(balances(&bank.promptly(&mut client, &begin)), [110]);
    assert_eq!(balances(&bank.promptly(&mut older, &read)), [100]);
    assert_eq!(bank.promptly(&mut older, &write).error.unwrap().0, "40001");
    assert_eq!(bank.entries(), before);
}

#[test]
fn a_scan_waits_for_decided_rows_and_hurries_them() {
    let mut bank = bank();
    let mut client = bank.decided_transfer();
    let select = bank.select();
    assert_eq!(balances(&bank.promptly(&mut client, &select)), [90, 110]);
    assert!(marks::count("a_scan_waits_for_a_decided_part") > 0);
}

#[test]
fn a_pinned_statement_hurries_the_decided_rows_of_a_reference_table() {
    let mut bank = bank();
    bank.create_rates();
    let write = format!("BEGIN; INSERT INTO rates VALUES (1, 7); {}", bank.add(1, 1));
    let mut client = bank.session(GATEWAY, &write);
    assert_eq!(bank.promptly(&mut client, "COMMIT").error, None);
    assert_eq!(balances(&bank.promptly(&mut client, &open_at_rate(0, 0))), [7]);
    assert!(marks::count("a_pinned_query_reads_reference_tables") > 0);
}

#[test]
fn a_new_leader_finds_the_resolution_before_the_next_holder_of_a_lock() {
    let mut bank = bank();
    let (_first, mut second) = (bank.decided_transfer(), bank.transfer());
    assert_eq!(bank.promptly(&mut second, "COMMIT").error, None);
    bank.cluster.end(1, true, Crash::LoseAll);
    bank.resume();
    bank.cluster.start(1);
    bank.cluster.steps(3_000);
    bank.ends_with([80, 120]);
    assert!(marks::count("a_new_leader_restores_prepared_parts") > 0);
}

#[test]
fn a_decided_write_fails_a_serializable_reader_of_its_row() {
    let mut bank = bank();
    let other = (100..200).find(|id| shard_of(*id) == 0).unwrap();
    let begin = format!("BEGIN ISOLATION LEVEL SERIALIZABLE; {}", bank.read(0));
    let mut reader = bank.session(2, &format!("{begin}; INSERT INTO accounts VALUES ({other}, 0)"));
    let _client = bank.decided_transfer();
    assert_eq!(bank.run(&mut reader, "COMMIT").as_deref(), Some("40001"));
}

#[test]
fn the_frontier_stays_below_a_decided_part() {
    let mut bank = bank();
    bank.cluster.steps(2_000);
    let _client = bank.decided_transfer();
    let committed = bank.cluster.core(GATEWAY).replication().hlc();
    let frontier = |bank: &mut Bank| bank.cluster.core(1).replication().least_frontier();
    bank.cluster.steps(3_000);
    assert!(frontier(&mut bank) < committed);
    bank.cluster.steps(6_000);
    assert!(frontier(&mut bank) > committed);
}

#[test]
fn a_transfer_of_leadership_takes_the_resolutions_along() {
    let mut bank = bank();
    let _client = bank.decided_transfer();
    bank.move_leader(0, 2);
    assert_eq!(marks::count("a_new_leader_restores_prepared_parts"), 0);
    bank.ends_with([90, 110]);
}
