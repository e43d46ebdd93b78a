//! Nodes that were started with different networks: the slowest holds for all.

use phantom_raft::Network;
use phantom_sim::Simulation;
use phantom_vfs::Crash;

use crate::cluster::World;
use crate::rules::{settle, started};

fn networks(world: &mut World) -> Vec<Network> {
    (0..3).map(|n| world.up(n).replication.network()).collect()
}

/// Starts a node again, with another network.
fn restart(world: &mut World, n: usize, network: Network) {
    world.crash(n, Crash::LoseAll);
    world.common.network = network;
    world.start(n);
}

#[test]
fn the_slowest_profile_applies_until_its_last_node_restarts_without_it() {
    let mut world = started(3);
    assert_eq!(networks(&mut world), [Network::Lan; 3]);
    restart(&mut world, 1, Network::Shared);
    settle(&mut world, 5_000);
    assert_eq!(networks(&mut world), [Network::Shared; 3]);
    restart(&mut world, 2, Network::Wan);
    settle(&mut world, 5_000);
    assert_eq!(networks(&mut world), [Network::Wan; 3]);
    // The network setting that a node was started with is remembered while the node is down.
    world.crash(2, Crash::LoseAll);
    restart(&mut world, 1, Network::Lan);
    settle(&mut world, 5_000);
    assert_eq!(world.up(0).replication.network(), Network::Wan);
    world.start(2);
    settle(&mut world, 5_000);
    assert_eq!(networks(&mut world), [Network::Lan; 3]);
}
