//! The cost of a transfer between two shards that other nodes lead, in events of all three nodes.
//!
//! One client runs transfers in a row, so nothing is shared with other transactions. A hop takes a
//! millisecond or more here, several times as long as on a real network, and so does the lazy delay.

use phantom_base::{Map, Nanos};
use phantom_gateway::commit::is_report;
use phantom_reactor::traffic::Event;
use phantom_sim::MS;

use super::bank::{Bank, GATEWAY, balances};
use crate::cluster::Cluster;
use crate::statements::resets::{connected, small_steps};

const LAZY_NS: Nanos = 50 * MS;
const TRANSFERS: u64 = 50;
/// The most that ten transfers may cost.
const BUDGETS: [(&str, u64); 6] = [
    ("entries", 41),
    ("raft messages", 130),
    ("requests and replies", 165),
    ("sends", 195),
    ("syncs", 45),
    ("events for the coordinator", 2),
];

fn bank() -> Bank {
    // With this seed, no transaction is large.
    let mut cluster = Cluster::new(1, 3);
    cluster.lazy_ns = LAZY_NS;
    cluster.set_packets_delay(1);
    Bank::on(cluster)
}

/// The counts so far, in the order of `BUDGETS`.
fn counts(bank: &mut Bank) -> [u64; 6] {
    let mut sums = [0; 6];
    for n in 0..3 {
        let events = bank.cluster.hosts[n].events.iter();
        let events = events
            .filter(|reported| matches!(reported, Event::Core(event) if is_report(event)))
            .count();
        let replication = bank.cluster.core(n).replication();
        let led = n.checked_sub(1).map(|shard| bank.groups[shard]);
        let entries = led.map_or(0, |group| replication.applied_index(group).0);
        let (_, syncs) = replication.engine().log().syncs().buckets().last().unwrap();
        let traffic = replication.traffic();
        let own =
            [entries, traffic.raft_messages, traffic.parts, traffic.sends, syncs, events as u64];
        sums.iter_mut().zip(own).for_each(|(sum, count)| *sum += count);
    }
    sums
}

#[test]
fn transfers_stay_within_their_budgets() {
    let mut bank = bank();
    let mut client = connected(&mut bank.cluster, GATEWAY);
    let transfer =
        format!("BEGIN; {}; {}; {}; COMMIT", bank.add(0, -1), bank.read(0), bank.add(1, 1));
    let mut run = |bank: &mut Bank, count| {
        for _ in 0..count {
            client.query(&transfer);
            assert_eq!(small_steps(&mut bank.cluster, &mut client, 100).unwrap().error, None);
        }
        counts(bank)
    };
    let (before, after) = (run(&mut bank, 10), run(&mut bank, TRANSFERS));
    let costs = before.iter().zip(after).map(|(before, after)| (after - before) * 10 / TRANSFERS);
    let costs: Map<_, _> = BUDGETS.into_iter().zip(costs).collect();
    assert!(costs.iter().all(|((_, budget), cost)| cost <= budget), "{costs:?}");
    bank.ends_with([40, 160]);
}

#[test]
fn a_read_through_another_node_takes_one_frame_each_way() {
    const READS: u64 = 100;
    let mut bank = bank();
    let mut client = connected(&mut bank.cluster, GATEWAY);
    let read = bank.read(0);
    let mut run = |bank: &mut Bank| {
        for _ in 0..READS {
            client.query(&read);
            assert_eq!(balances(&small_steps(&mut bank.cluster, &mut client, 100).unwrap()), [100]);
        }
        counts(bank)
    };
    let (before, after) = (run(&mut bank), run(&mut bank));
    // The division drops the heartbeats. The parts are the request, its rows and its end.
    let costs: Vec<_> =
        before.iter().zip(after).map(|(before, after)| (after - before) / READS).collect();
    assert_eq!(costs, [0, 0, 3, 2, 0, 0]);
}

#[test]
fn a_read_by_key_of_own_writes_needs_no_request() {
    let mut bank = bank();
    let mut client = bank.session(GATEWAY, &format!("BEGIN; {}", bank.add(0, 5)));
    let (own, other) = (bank.read(0), bank.read(1));
    let delete = own.replace("SELECT v", "DELETE");
    let steps: [(&str, &str, &[i64], u64); 6] = [
        ("SAVEPOINT first", &own, &[105], 0),
        ("", &other, &[100], 1),
        ("", &format!("{own} FOR UPDATE"), &[105], 1),
        (&delete, &own, &[], 0),
        ("ROLLBACK TO first", &own, &[105], 0),
        ("ROLLBACK; BEGIN", &own, &[100], 1),
    ];
    for (before, read, rows, requests) in steps {
        assert_eq!(bank.run(&mut client, before), None);
        let sent = bank.cluster.counter(GATEWAY, "leader_requests");
        client.query(read);
        assert_eq!(balances(&bank.answer(&mut client)), rows, "{before}; {read}");
        assert_eq!(bank.cluster.counter(GATEWAY, "leader_requests") - sent, requests, "{read}");
    }
}
