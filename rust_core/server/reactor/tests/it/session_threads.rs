//! Nodes with two session threads: which statements need the reactor's thread, and what spans threads.
//! Consecutive connections go to different threads.

use phantom_base::{GroupId, NodeId, marks};
use phantom_reactor::traffic::Command;
use phantom_sim::Simulation;
use phantom_types::TypeId;

use crate::cluster::{Cluster, Plan};
use crate::statements::client::{Answer, Client};
use crate::statements::control;
use crate::statements::resets::{answered, connected, small_steps};

const READ: &str = "SELECT v FROM t WHERE id = 1";
const WRITE: &str = "UPDATE t SET v = v + 1 WHERE id = 1";

/// A cluster with one row, and the node that leads it.
fn started(nodes: usize) -> (Cluster, usize) {
    let mut cluster = Cluster::serving(Plan { session_threads: 2, ..Plan::of(nodes) });
    cluster.create(0, &control::table(0, "t", &["id", "v"].map(|name| (name, TypeId::INT8, -1))));
    assert_eq!(cluster.ask(0, "INSERT INTO t VALUES (1, 10)").error, None);
    cluster.steps(2_000);
    let leader = cluster.leader(0, GroupId::ROWS) as usize - 1;
    (cluster, leader)
}

fn run(cluster: &mut Cluster, client: &mut Client, text: &str) -> Answer {
    client.query(text);
    cluster.calm_until(text, |cluster| answered(cluster, client))
}

fn value(answer: &Answer) -> &str {
    assert_eq!(answer.error, None);
    answer.rows[0][0].as_deref().unwrap()
}

/// Whether a read is answered while the reactor's thread of its node stalls.
fn reads_alone(cluster: &mut Cluster, client: &mut Client) -> bool {
    cluster.hosts[client.node].core_waits_until = u64::MAX;
    client.query(READ);
    small_steps(cluster, client, 20).is_some_and(|answer| value(&answer) == "10")
}

#[test]
fn a_read_by_key_needs_no_turn_of_the_core_until_its_gate_expires() {
    let (mut cluster, leader) = started(3);
    let mut clients = [(); 2].map(|()| connected(&mut cluster, leader));
    for client in &mut clients {
        assert_eq!(value(&run(&mut cluster, client, READ)), "10");
    }
    assert!(clients.iter_mut().all(|client| reads_alone(&mut cluster, client)));
    // The others elect a leader, which changes the row.
    cluster.steps(5_000);
    assert_eq!(cluster.ask((leader + 1) % 3, WRITE).error, None);
    clients[0].query(READ);
    assert_eq!(small_steps(&mut cluster, &mut clients[0], 100), None);
    cluster.hosts[leader].core_waits_until = 0;
    let answer = cluster.calm_until("an answer", |cluster| answered(cluster, &mut clients[0]));
    assert_eq!(value(&answer), "11");
}

#[test]
fn a_command_for_a_replica_closes_the_gate() {
    let (mut cluster, leader) = started(3);
    let mut client = connected(&mut cluster, leader);
    run(&mut cluster, &mut client, READ);
    // Any command does, since the core cannot tell beforehand whether it ends the lease.
    cluster.core(leader).command_replica(1, &[]);
    assert!(!reads_alone(&mut cluster, &mut client));
}

#[test]
fn a_transfer_of_leadership_closes_the_gate_before_the_target_learns_of_it() {
    let (mut cluster, leader) = started(3);
    let (mut client, target) = (connected(&mut cluster, leader), (leader + 1) % 3);
    run(&mut cluster, &mut client, READ);
    let token = cluster.token();
    cluster.hosts[leader].threads_wait_until = u64::MAX;
    cluster.post(leader, Command::Leave(token, GroupId::ROWS, NodeId(target as u32 + 1)));
    cluster.until("the target leads", |cluster| {
        cluster.leader(target, GroupId::ROWS) as usize == target + 1
    });
    cluster.hosts[leader].threads_wait_until = 0;
    let before = marks::count("a_front_reads_under_a_lease");
    assert_eq!(value(&run(&mut cluster, &mut client, READ)), "10");
    assert_eq!(marks::count("a_front_reads_under_a_lease"), before);
}

#[test]
fn a_request_for_a_link_that_has_closed_meanwhile_leaves_no_lock() {
    let (mut cluster, leader) = started(3);
    let gateway = (leader + 1) % 3;
    let mut client = connected(&mut cluster, gateway);
    assert_eq!(
        run(&mut cluster, &mut client, &format!("BEGIN; {WRITE}; ROLLBACK; BEGIN")).error,
        None
    );
    // The session thread sends the request, and learns nothing more.
    cluster.hosts[gateway].core_waits_until = u64::MAX;
    client.query(WRITE);
    cluster.steps(20);
    cluster.hosts[gateway].threads_wait_until = u64::MAX;
    let peer = NodeId(leader as u32 + 1);
    cluster.core(gateway).disconnected(peer);
    cluster.core(leader).disconnected(NodeId(gateway as u32 + 1));
    cluster.hosts[gateway].core_waits_until = 0;
    cluster.post(gateway, Command::Cut(peer));
    cluster.steps(3_000);
    assert!(cluster.are_linked(gateway, leader));
    let mut other = connected(&mut cluster, leader);
    other.query(WRITE);
    assert_eq!(small_steps(&mut cluster, &mut other, 500).map(|answer| answer.error), Some(None));
}

#[test]
fn a_request_does_not_overtake_a_rollback_that_another_thread_has_answered() {
    let (mut cluster, leader) = started(3);
    let lock = format!("{READ} FOR UPDATE NOWAIT");
    let [mut holder, mut other] = [(); 2].map(|()| connected(&mut cluster, leader));
    for rollback in ["ROLLBACK", "ROLLBACK", "ROLLBACK TO s", "ROLLBACK TO s"] {
        // Each thread takes each role.
        std::mem::swap(&mut holder, &mut other);
        assert_eq!(value(&run(&mut cluster, &mut other, &lock)), "10");
        let begin = format!("BEGIN; SAVEPOINT s; {WRITE}");
        assert_eq!(run(&mut cluster, &mut holder, &begin).error, None);

        cluster.hosts[leader].core_waits_until = u64::MAX;
        holder.query(rollback);
        assert_eq!(
            small_steps(&mut cluster, &mut holder, 20).map(|answer| answer.error),
            Some(None)
        );
        other.query(&lock);
        assert_eq!(small_steps(&mut cluster, &mut other, 20), None);
        cluster.hosts[leader].core_waits_until = 0;

        let answer = cluster.calm_until("an answer", |cluster| answered(cluster, &mut other));
        assert_eq!(value(&answer), "10");
        run(&mut cluster, &mut holder, "ROLLBACK");
    }
}

#[test]
fn a_thread_answers_a_rollback_once_another_node_has_released_its_locks() {
    let (mut cluster, leader) = started(3);
    let mut holder = connected(&mut cluster, (leader + 1) % 3);
    assert_eq!(run(&mut cluster, &mut holder, &format!("BEGIN; {WRITE}")).error, None);
    cluster.hosts[leader].core_waits_until = u64::MAX;
    holder.query("ROLLBACK");
    assert_eq!(small_steps(&mut cluster, &mut holder, 50), None);
    cluster.hosts[leader].core_waits_until = 0;
    assert_eq!(small_steps(&mut cluster, &mut holder, 50).map(|answer| answer.error), Some(None));
}

#[test]
fn sessions_of_all_threads_are_counted_and_signalled() {
    let plan = Plan { session_threads: 2, sessions: 3, ..Plan::of(1) };
    let mut cluster = Cluster::serving(plan);
    let [mut sleeper, mut watcher] = [(); 2].map(|()| connected(&mut cluster, 0));
    assert_ne!(sleeper.pid() % 4, watcher.pid() % 4, "they are on different threads");
    sleeper.query("SELECT pg_sleep(100)");
    cluster.steps(100);
    run(&mut cluster, &mut watcher, &format!("SELECT pg_cancel_backend({})", sleeper.pid()));
    let answer = small_steps(&mut cluster, &mut sleeper, 100).expect("it was cancelled");
    assert_eq!(answer.error.unwrap().0, "57014");

    let _third = connected(&mut cluster, 0);
    let fourth = crate::client::Client::connect(&cluster, 0);
    cluster.steps(100);
    assert_eq!(cluster.counter(0, "sessions"), 3);
    fourth.close();
}
