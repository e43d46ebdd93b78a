//! Garbage collection removes old versions, so that a table does not grow under repeated updates,
//! and the rows of dropped tables.

use std::sync::Arc;

use phantom_base::{GroupId, Random, SeededRandom};
use phantom_sim::{MS, Simulation};
use phantom_vfs::Vfs;

use super::resets::{answered, connected, started};
use super::workload::prepare;
use crate::cluster::Cluster;

/// The bytes that each change writes. All changes together fill a memtable several times.
const VALUE_BYTES: usize = 64 << 10;
const ROWS: usize = 8;
const CHANGES: usize = 600;

/// Random letters, because repetitive data would compress to nothing.
fn value(n: usize) -> String {
    let mut random = SeededRandom::new(n as u64);
    let letters = (0..VALUE_BYTES).map(|_| char::from(b'A' + random.below(58) as u8));
    letters.filter(char::is_ascii_alphabetic).collect()
}

fn change(cluster: &mut Cluster, n: usize) {
    let (key, value) = (n % ROWS, value(n));
    let answer = cluster.ask(n % 3, &format!("UPDATE rows SET v = '{value}' WHERE id = {key}"));
    assert_eq!(answer.error, None, "change {n}");
}

#[test]
#[ignore = "slow"]
fn a_table_under_constant_updates_stops_growing() {
    let mut cluster = started();
    for key in 0..ROWS {
        let answer = cluster.ask(0, &format!("INSERT INTO rows VALUES ({key}, 'first')"));
        assert_eq!(answer.error, None);
    }
    (0..CHANGES).for_each(|n| change(&mut cluster, n));
    // Change each row once more, after all earlier versions have outlived the retention period.
    cluster.steps(1_000);
    (0..ROWS).for_each(|n| change(&mut cluster, n));
    let written = (CHANGES * VALUE_BYTES) as u64;
    for n in 0..3 {
        cluster.core(n).replication().engine().freeze();
        cluster.until("versions are collected", |cluster| {
            cluster.counter(n, "table_bytes") < written / 8
        });
    }
    for n in 0..3 {
        let answer = cluster.ask(n, "SELECT id, v FROM rows ORDER BY id");
        assert_eq!(answer.rows.len(), ROWS);
        assert!(cluster.core(n).replication().status(GroupId::ROWS).is_some());
    }
}

#[test]
fn a_dropped_table_gives_its_space_back_and_no_other_loses_a_row() {
    drop_one_of_two_tables(started());
}

#[test]
fn a_dropped_distributed_table_gives_its_space_back_and_no_other_loses_a_row() {
    let mut cluster = Cluster::new(4, 3);
    cluster.shards = 2;
    (0..3).for_each(|n| cluster.start(n));
    prepare(&mut cluster);
    drop_one_of_two_tables(cluster);
}

fn drop_one_of_two_tables(mut cluster: Cluster) {
    let ask = |cluster: &mut Cluster, text: &str| {
        let answer = cluster.ask(0, text);
        assert_eq!(answer.error, None, "{text:.60}");
        answer
    };
    ask(&mut cluster, "CREATE TABLE gone (id int8 PRIMARY KEY, v text)");
    for n in 0..CHANGES / 4 {
        ask(&mut cluster, &format!("INSERT INTO gone VALUES ({n}, '{}')", value(n)));
        ask(&mut cluster, &format!("INSERT INTO rows VALUES ({n}, 'stays')"));
    }
    let written = (CHANGES / 4 * VALUE_BYTES / 2) as u64;
    for n in 0..3 {
        cluster.core(n).replication().engine().freeze();
        cluster.until("all is in tables", |cluster| cluster.counter(n, "table_bytes") > written);
    }
    ask(&mut cluster, "DROP TABLE gone");
    for n in 0..3 {
        cluster.until("its space comes back", |cluster| {
            cluster.counter(n, "table_bytes") < written / 8
        });
    }
    ask(&mut cluster, "CREATE TABLE gone (id int8 PRIMARY KEY, v text)");
    for n in 0..3 {
        assert_eq!(cluster.ask(n, "SELECT id FROM rows").rows.len(), CHANGES / 4);
        assert_eq!(cluster.ask(n, "SELECT id FROM gone").rows.len(), 0);
    }
}

/// Otherwise a restarted replica would miss rows until it has applied that commit again.
#[test]
fn rows_are_discarded_only_after_the_commit_that_removed_them_is_flushed() {
    for (writes, commit) in [("SELECT 1", "DROP TABLE gone"), ("BEGIN; DELETE FROM gone", "COMMIT")]
    {
        let mut cluster = started();
        assert_eq!(cluster.ask(0, "CREATE TABLE gone (id int8 PRIMARY KEY, v text)").error, None);
        for n in 0..CHANGES / 4 {
            let answer = cluster.ask(0, &format!("INSERT INTO gone VALUES ({n}, '{}')", value(n)));
            assert_eq!(answer.error, None);
        }
        let mut client = connected(&mut cluster, 0);
        let mut run = |cluster: &mut Cluster, text: &str| {
            client.query(text);
            let answer = cluster.calm_until(text, |cluster| answered(cluster, &mut client));
            assert_eq!(answer.error, None);
            cluster.steps(20);
        };

        // The DELETE's intents reach the tables, and its commit stays in the memtable.
        run(&mut cluster, writes);
        let engine = Arc::clone(cluster.core(0).replication().engine());
        cluster.core(0).replication().flush();
        cluster.steps(100);
        let before_commit = engine.position(GroupId::ROWS.0);
        run(&mut cluster, commit);

        let written = (CHANGES / 4 * VALUE_BYTES / 2) as u64;
        assert!(cluster.counter(0, "table_bytes") > written);
        cluster.until(commit, |cluster| cluster.counter(0, "table_bytes") < written / 8);
        assert!(engine.flushed_position(GroupId::ROWS.0) > before_commit, "{commit}");
    }
}

#[test]
fn full_disks_accept_deletes_and_regain_space() {
    let mut cluster = started();
    for n in 0..CHANGES / 4 {
        let answer = cluster.ask(0, &format!("INSERT INTO rows VALUES ({n}, '{}')", value(n)));
        assert_eq!(answer.error, None);
    }
    let written = (CHANGES / 4 * VALUE_BYTES / 2) as u64;
    let leave_free = |cluster: &mut Cluster, mib: u64| {
        for node in &cluster.nodes {
            let space = node.fs.space().unwrap();
            node.fs.set_budget(space.total - space.free + (mib << 20));
        }
        let all_know = cluster.now() + 2_000 * MS;
        cluster.calm_until("all know", |cluster| (cluster.now() > all_know).then_some(()));
    };
    let refusal = |cluster: &mut Cluster, text| cluster.ask(1, text).error.map(|(code, _)| code);
    let full = Some("53100".to_owned());

    // The reserve is 256 MiB, and half of it is for the node's own use.
    leave_free(&mut cluster, 100);
    assert_eq!(refusal(&mut cluster, "DELETE FROM rows WHERE id = 1"), full);
    leave_free(&mut cluster, 200);
    assert!((0..3).all(|n| cluster.counter(n, "table_bytes") > written));
    assert_eq!(refusal(&mut cluster, "UPDATE rows SET v = '' WHERE id = 1"), full);
    let mixed = "DELETE FROM rows WHERE id = 1; INSERT INTO rows VALUES (-1, '')";
    assert_eq!(refusal(&mut cluster, mixed), full);
    assert_eq!(refusal(&mut cluster, "DELETE FROM rows WHERE id = 1"), None);
    assert_eq!(refusal(&mut cluster, "DELETE FROM rows WHERE id > 1"), None);
    for n in 0..3 {
        cluster.until("their space comes back", |cluster| {
            cluster.counter(n, "table_bytes") < written / 8
        });
        assert_eq!(cluster.ask(n, "SELECT id FROM rows").rows.len(), 1);
    }
}
