//! Steady overload: clients write as fast as the leader admits, and some nodes compact slowly.

use phantom_base::Random;
use phantom_groups::entry::NewEntry;
use phantom_groups::write_queue::{Admission, WriteQueue};
use phantom_lsm::{Job, Keyspace, WritePressure};
use phantom_sim::{MS, Simulation};

use crate::cluster::World;
use crate::rules::{leader, settle};
use crate::world::GROUPS;

const ROWS: phantom_base::GroupId = GROUPS[1];
const STEPS: u64 = 3_000;
/// The rows in each write of each client: one small writer, and large ones.
const CLIENT_ROWS: [u64; 5] = [1, 24, 24, 24, 24];
const ROW_BYTES: u64 = 170;
/// The bytes that a slow node's compactions write in a step.
const COMPACTED_BYTES: u64 = 1_000;
/// The depth of level 0 above which a replica would throttle its own apply.
const DEPTH_MAX: usize = 20;

enum Client {
    Idle,
    Queued(Admission),
    Proposed { token: u64, _admission: Admission },
}

/// Runs the jobs of a node: flushes at once, and compactions at a fixed rate.
struct SlowNode {
    n: usize,
    compactions: Vec<Job>,
    free_at: u64,
}

impl SlowNode {
    fn step(&mut self, world: &mut World, step: u64) {
        let engine = world.up(self.n).replication.engine();
        while (engine.has_frozen() || self.compactions.is_empty())
            && let Some(job) = engine.next_job()
        {
            if job.is_flush() {
                job.run().unwrap();
            } else {
                self.compactions.push(job);
            }
        }
        if let Some(job) = self.compactions.pop_if(|_| step >= self.free_at) {
            let before = engine.stats().table_bytes_written;
            job.run().unwrap();
            self.free_at = step + (engine.stats().table_bytes_written - before) / COMPACTED_BYTES;
        }
    }
}

#[derive(Debug, Default)]
struct Outcome {
    depth_max: usize,
    stalls: u64,
    /// The writes of each client, and the steps for which it was queued.
    writes: [u64; CLIENT_ROWS.len()],
    waits: [u64; CLIENT_ROWS.len()],
}

fn propose(world: &mut World, leader: usize, rows: u64, admission: Admission) -> Client {
    let mut row = |_| [(); 18].map(|()| world.random.next_u64().to_le_bytes());
    let rows: Vec<_> = (0..rows).map(&mut row).collect();
    let token = world.propose_entry(leader, ROWS, |token, timestamp| {
        NewEntry::batch(u128::from(token).to_le_bytes(), &[], |ops| {
            for [key, value @ ..] in &rows {
                ops.put_at(
                    Keyspace::DATA,
                    [[0; 8], *key].as_flattened(),
                    timestamp.0,
                    value.as_flattened(),
                );
            }
        })
    });
    Client::Proposed { token: token.expect("the leader stays"), _admission: admission }
}

/// Runs the load. Nodes are named by their distance from the leader.
fn overload(slow: &[usize], down: Option<usize>, steps: u64) -> Outcome {
    let mut world = World::new(1, 3);
    world.common.table_bytes = 64 << 10;
    (0..3).for_each(|n| world.start(n));
    settle(&mut world, 5_000);
    let leader = leader(&world, ROWS);
    if let Some(down) = down {
        world.crash((leader + down) % 3, phantom_vfs::Crash::KeepAll);
    }
    let node = |offset| SlowNode { n: (leader + offset) % 3, compactions: Vec::new(), free_at: 0 };
    let mut slow: Vec<_> = slow.iter().map(node).collect();
    for node in &slow {
        world.up(node.n).runtime.let_service_wait("flush", true);
    }

    let mut queue = WriteQueue::new(world.up(leader).replication.engine().large_write_bytes());
    let mut clients = CLIENT_ROWS.map(|_| Client::Idle);
    let mut outcome = Outcome::default();
    for step in 0..steps {
        let now = world.now();
        let pressure = world.up(leader).replication.write_pressure(ROWS);
        let admitted = queue.poll(now, |_| pressure);
        for (at, (client, rows)) in clients.iter_mut().zip(CLIENT_ROWS).enumerate() {
            let is_kept = |token| {
                world
                    .common
                    .judge
                    .lock()
                    .kept
                    .get(&ROWS)
                    .is_some_and(|tokens| tokens.contains(&token))
            };
            *client = match std::mem::replace(client, Client::Idle) {
                Client::Idle => {
                    match queue.request(ROWS, at as u64, rows * ROW_BYTES, pressure, now) {
                        queued @ Admission::Queued(_) => Client::Queued(queued),
                        admission => propose(&mut world, leader, rows, admission),
                    }
                }
                Client::Queued(admission) if admitted.contains(&(ROWS, at as u64)) => {
                    propose(&mut world, leader, rows, admission)
                }
                Client::Proposed { token, .. } if is_kept(token) => {
                    outcome.writes[at] += 1;
                    Client::Idle
                }
                unchanged => unchanged,
            };
            outcome.waits[at] += u64::from(matches!(client, Client::Queued(_)));
        }

        world.calm_step(MS);
        for node in &mut slow {
            node.step(&mut world, step);
            let stats = world.up(node.n).replication.engine().stats();
            outcome.depth_max = outcome.depth_max.max(stats.sublevels);
            outcome.stalls = outcome.stalls.max(stats.stalls);
        }
    }
    outcome
}

fn check_paced(outcome: &Outcome) {
    println!("{outcome:?}");
    assert!((9..=DEPTH_MAX).contains(&outcome.depth_max) && outcome.stalls == 0);
    assert!(outcome.writes.iter().all(|writes| *writes >= 50));
    let [small, large, ..] = outcome.waits;
    assert!(large > STEPS / 4 && small < large / 2);
}

#[test]
#[ignore = "slow"]
fn a_slow_leader_keeps_level_0_bounded_and_never_stops_applying() {
    check_paced(&overload(&[0], None, STEPS));
}

#[test]
fn a_fast_leader_admits_only_what_its_slow_followers_sustain() {
    check_paced(&overload(&[1, 2], None, STEPS));
}

#[test]
#[ignore = "slow"]
fn one_slow_follower_sets_the_pace_only_while_the_majority_needs_it() {
    check_paced(&overload(&[1], Some(2), STEPS));
    let outcome = overload(&[1], None, STEPS / 3);
    assert!(outcome.depth_max > 10 && outcome.waits == [0; CLIENT_ROWS.len()], "{outcome:?}");
}

#[test]
fn the_pressure_of_a_requested_flush_is_reported_without_another_turn() {
    let mut world = World::new(1, 3);
    (0..3).for_each(|n| world.start(n));
    settle(&mut world, 5_000);
    let leader = leader(&world, ROWS);
    world.up(leader).runtime.let_service_wait("flush", true);
    let mut queue = WriteQueue::new(world.up(leader).replication.engine().large_write_bytes());
    while world.up(leader).replication.write_pressure(ROWS) == WritePressure::Free {
        let admission = queue.request(ROWS, 0, ROW_BYTES, WritePressure::Free, world.now());
        propose(&mut world, leader, 1, admission);
        (0..100).for_each(|_| world.calm_step(MS));
        assert_eq!(world.up(leader).replication.outgoing(), []);
        world.up(leader).replication.flush();
    }
    assert_eq!(world.up(leader).replication.outgoing().len(), 2);
}
