//! The cost of idle shards, in visits of a group's Raft state or leader state on all three nodes.
//!
//! Timers, such as that of heartbeats, visit every group at a fixed rate. So each load is compared
//! with an equal time without statements.

use phantom_base::Nanos;
use phantom_sim::{MS, Simulation};
use phantom_types::TypeId;

use super::{group_of, sets};
use crate::cluster::Cluster;
use crate::statements::control;
use crate::statements::resets::{connected, small_steps};

const FEW: u32 = 2;
const MANY: u32 = 128;
const REPEATS: u64 = 200;
/// A multiple of the period of every timer.
const PERIOD_NS: Nanos = 4_000 * MS;

fn settled(shards: u32) -> Cluster {
    let mut cluster = Cluster::new(1, 3);
    cluster.shards = shards;
    cluster.set_packets_delay(1);
    (0..3).for_each(|n| cluster.start(n));
    cluster.create(1, &control::table(0, "t", &["id", "v"].map(|name| (name, TypeId::INT8, -1))));
    assert_eq!(cluster.ask(1, "INSERT INTO t VALUES (1, 0)").error, None);
    cluster.until("every shard has a leader", |cluster| {
        sets(shards).all(|set| (0..3).all(|n| cluster.leader(n, group_of(set)) != 0))
    });
    cluster.steps(1_000);
    cluster
}

/// The visits of one period that begins with `load`.
fn visits(cluster: &mut Cluster, load: impl FnOnce(&mut Cluster)) -> u64 {
    let count = |cluster: &mut Cluster| (0..3).map(|n| cluster.core(n).group_visits()).sum::<u64>();
    let (before, end) = (count(cluster), cluster.now() + PERIOD_NS);
    load(cluster);
    assert!(cluster.now() < end, "the load takes longer than a period");
    while cluster.now() < end {
        cluster.steps(1);
    }
    count(cluster) - before
}

#[test]
fn the_turns_of_a_statement_visit_no_idle_shard() {
    let [few, many] = [FEW, MANY].map(|shards| {
        let mut cluster = settled(shards);
        let mut client = connected(&mut cluster, 0);
        let at_rest = visits(&mut cluster, |_| {});
        let loaded = visits(&mut cluster, |cluster| {
            for _ in 0..REPEATS {
                client.query("UPDATE t SET v = v + 1 WHERE id = 1");
                assert_eq!(small_steps(cluster, &mut client, 100).unwrap().error, None);
            }
        });
        (loaded - at_rest) / REPEATS
    });
    // A single loop over the shards for each statement would add 126.
    assert!(
        many <= few + 20,
        "{few} visits for a statement beside {FEW} shards, {many} beside {MANY}"
    );
}

#[test]
fn a_status_call_visits_no_idle_shard() {
    let [few, many] = [FEW, MANY].map(|shards| {
        let mut cluster = settled(shards);
        let mut client = connected(&mut cluster, 0);
        let mut calls = Vec::new();
        for _ in 0..REPEATS {
            client.query("UPDATE t SET v = v + 1 WHERE id = 1");
            assert_eq!(small_steps(&mut cluster, &mut client, 100).unwrap().error, None);
            let core = cluster.core(0);
            let before = core.group_visits();
            drop((core.status(), core.stats()));
            calls.push(core.group_visits() - before);
        }
        // Twice a second, a call compares all groups.
        calls.sort_unstable();
        calls[calls.len() * 9 / 10]
    });
    assert!(0 < many && many <= few, "{few} visits beside {FEW} shards, {many} beside {MANY}");
}

#[test]
fn a_reader_of_the_status_gets_no_idle_shard() {
    let mut cluster = settled(MANY);
    let mut changed_since = |version: u64| {
        visits(&mut cluster, |_| {});
        let changes = cluster.core(0).status().since(version);
        let mut input = minicbor::Decoder::new(&changes);
        input.array().unwrap();
        (input.u64().unwrap(), input.array().unwrap().unwrap())
    };

    let (version, all) = changed_since(0);
    let (_, changed) = changed_since(version);
    // The system group and the group of local tables may log entries of their own.
    assert!(all > u64::from(MANY) && changed <= 2, "{changed} of {all} groups have changed");
}
