//! Tests that a wrong wall clock costs nothing, and that a node whose time runs ahead is
//! unavailable only for as long as its lead.

use phantom_base::{GroupId, NodeId};
use phantom_groups::Replication;
use phantom_groups::features::FEATURES;
use phantom_groups::frame::Section;
use phantom_groups::link::{STREAM_BULK, STREAM_CONTROL};
use phantom_raft::Step;
use phantom_sim::{MS, Simulation};
use phantom_vfs::Crash;

use super::{is_served, leadership};
use crate::cluster::World;
use crate::rules::{leader, settle, started};
use crate::world::GROUPS;

const GID: GroupId = GROUPS[1];
const SECOND: i64 = 1_000_000_000;
const HOUR: i64 = 3_600 * SECOND;

fn set_wall(world: &World, nodes: &[usize], offset_ns: i64) {
    for n in nodes {
        world.nodes[*n].clock.set_offset(offset_ns);
    }
}

#[test]
#[ignore = "slow"]
fn wall_clocks_that_jump_end_no_leadership_and_hold_up_no_write() {
    let cases: [(&[usize], i64); 5] = [
        (&[0, 1], 45 * SECOND),
        (&[0, 1, 2], 8 * HOUR),
        (&[2], 8 * HOUR),
        (&[1], -8 * HOUR),
        (&[0, 1], -45 * SECOND),
    ];
    for (nodes, offset_ns) in cases {
        let mut world = started(3);
        let before = leadership(&world, GID).expect("a leader");
        set_wall(&world, nodes, offset_ns);
        (0..60).for_each(|_| assert!(is_served(&mut world, GID), "{nodes:?} {offset_ns}"));
        set_wall(&world, nodes, 0);
        (0..10).for_each(|_| assert!(is_served(&mut world, GID), "{nodes:?} after {offset_ns}"));
        assert_eq!(leadership(&world, GID), Some(before), "{nodes:?} {offset_ns}");
    }
}

#[test]
fn a_wrong_wall_clock_does_not_delay_a_restart_or_the_next_one() {
    for nodes in [&[2][..], &[0, 1, 2]] {
        let mut world = started(3);
        set_wall(&world, nodes, 8 * HOUR);
        settle(&mut world, 2_000);
        for offset in [8 * HOUR, 0, -HOUR] {
            for n in nodes {
                world.crash(*n, Crash::KeepAll);
            }
            set_wall(&world, nodes, offset);
            for n in nodes {
                world.start(*n);
            }
            settle(&mut world, 5_000);
            assert!(is_served(&mut world, GID), "{nodes:?} {offset}");
            settle(&mut world, 500);
            assert!(world.has_converged(), "{nodes:?} {offset}");
        }
    }
}

#[test]
fn nodes_that_are_new_under_wrong_wall_clocks_form_a_cluster_at_once() {
    let mut world = World::new(5, 3);
    for (n, offset) in [8 * HOUR, 0, -HOUR].into_iter().enumerate() {
        set_wall(&world, &[n], offset);
        world.start(n);
    }
    settle(&mut world, 5_000);
    assert!(is_served(&mut world, GID));
}

#[test]
fn a_cluster_of_one_goes_on_whatever_its_wall_clock_says() {
    let mut world = started(1);
    for offset in [8 * HOUR, 0, -8 * HOUR] {
        set_wall(&world, &[0], offset);
        assert!(is_served(&mut world, GID), "{offset}");
        world.crash(0, Crash::KeepAll);
        world.start(0);
        settle(&mut world, 4_000);
        assert!(is_served(&mut world, GID), "{offset}, and after a restart");
    }
}

/// After a day of isolation with a slightly fast monotonic clock, a node may have issued timestamps
/// in its peers' future.
#[test]
fn a_node_whose_time_ran_ahead_is_unavailable_for_the_length_of_its_lead() {
    let mut world = started(3);
    let (away, _) = leadership(&world, GID).expect("a leader");
    world.nodes[away].clock.run_ahead(6_000 * 1_000_000);
    settle(&mut world, 3_000);
    let up = world.nodes[away].up.as_mut().unwrap();
    assert_eq!(up.replication.tick_hlc(), None, "it is silent");
    let others = (0..3).filter(|n| *n != away);
    let leader = others.map(|n| world.nodes[n].up.as_ref().unwrap().replication.leader(GID));
    assert!(leader.max().unwrap().0 as usize != away + 1, "another leads");
    settle(&mut world, 4_000);
    assert!(is_served(&mut world, GID));
    assert!(world.nodes[away].up.as_mut().unwrap().replication.tick_hlc().is_some());
    settle(&mut world, 1_000);
    assert!(world.has_converged());
}

#[test]
fn a_node_that_was_away_for_hours_takes_the_others_time_when_it_is_back() {
    let mut world = started(3);
    world.crash(2, Crash::KeepAll);
    for node in &world.nodes[..2] {
        node.clock.run_ahead(3_600_000 * MS);
    }
    settle(&mut world, 3_000);
    world.start(2);
    settle(&mut world, 2_000);
    assert!(world.nodes[2].up.as_mut().unwrap().replication.tick_hlc().is_some());
    assert!(world.has_converged());
}

#[test]
fn two_restarted_nodes_that_meet_first_do_not_shut_out_the_survivor() {
    let mut world = started(3);
    (0..2).for_each(|n| world.crash(n, Crash::KeepAll));
    settle(&mut world, 20_000);
    world.nodes[2].paused_until = u64::MAX;
    (0..2).for_each(|n| world.start(n));
    settle(&mut world, 4_000);
    world.nodes[2].paused_until = 0;
    settle(&mut world, 5_000);
    assert!(world.nodes[2].up.as_mut().unwrap().replication.tick_hlc().is_some());
    assert!(is_served(&mut world, GID));
    settle(&mut world, 500);
    assert!(world.has_converged());
}

fn on(world: &mut World, n: usize) -> &mut Replication {
    &mut world.nodes[n].up.as_mut().unwrap().replication
}

/// Moves the bytes of one stream; returns whether the link is still up.
fn carry(world: &mut World, (from, to): (usize, usize), stream: u8) -> bool {
    let (sender, receiver) = (world.nodes[from].id, world.nodes[to].id);
    let bytes = on(world, from).take_out(receiver, stream, 1 << 20).unwrap_or_default();
    on(world, to).feed(sender, stream, &bytes).is_ok()
}

/// Links node 0 to a peer that always reads the bulk stream first, and sends it a request there.
fn send_on_a_new_link(world: &mut World, peer: usize) {
    for (at, to) in [(0, peer), (peer, 0)] {
        let (node, incarnation) = (world.nodes[to].id, on(world, to).incarnation());
        on(world, at).connected(node, incarnation, FEATURES).unwrap();
    }
    let to = world.nodes[peer].id;
    on(world, 0).send(to, STREAM_BULK, Section::Requests, vec![1]).unwrap();
    let order =
        [((peer, 0), STREAM_CONTROL), ((0, peer), STREAM_BULK), ((0, peer), STREAM_CONTROL)];
    for (way, stream) in order.repeat(3) {
        if !carry(world, way, stream) {
            break;
        }
    }
    world.reset(0, peer);
}

#[test]
fn a_node_learns_that_it_is_ahead_although_its_requests_close_every_link() {
    let mut world = started(3);
    (1..3).for_each(|peer| world.cut(0, peer));
    world.nodes[0].clock.run_ahead(6_000 * MS);
    settle(&mut world, 100);
    assert!(on(&mut world, 0).tick_hlc().is_some(), "it cannot know yet");

    (1..3).for_each(|peer| send_on_a_new_link(&mut world, peer));

    assert_eq!(on(&mut world, 0).tick_hlc(), None, "it is silent");
}

#[test]
fn a_node_that_missed_a_change_of_the_voters_takes_the_time_of_the_new_ones() {
    let mut world = started(2);
    let stays = leader(&world, GroupId::SYSTEM);
    let (demoted, node) = (1 - stays, NodeId(2 - stays as u32));
    world.cut(stays, demoted);
    let replication = on(&mut world, stays);
    let list = replication.members(GroupId::SYSTEM).unwrap().index;
    replication.change_members(GroupId::SYSTEM, list, Step::Demote, node).unwrap();
    settle(&mut world, 100);
    world.nodes[stays].clock.run_ahead(60_000 * MS);
    settle(&mut world, 100);

    world.mend_links();
    settle(&mut world, 5_000);

    assert_eq!(on(&mut world, demoted).voters(GroupId::SYSTEM), [NodeId(stays as u32 + 1)]);
    assert!(is_served(&mut world, GID));
}

#[test]
fn a_node_that_does_not_know_a_new_voter_takes_the_time_of_the_others() {
    let mut world = started(4);
    let stays = leader(&world, GroupId::SYSTEM);
    let [away, demoted, unknown] = [1, 2, 3].map(|by| (stays + by) % 4);
    let [demoted_id, unknown_id] = [demoted, unknown].map(|n| world.nodes[n].id);
    for peer in [stays, demoted, unknown] {
        world.cut(away, peer);
        world.reset(away, peer);
    }
    // As if `unknown` had joined, and taken the vote of `demoted`, while `away` was cut off.
    let mut peers = on(&mut world, away).peers().clone();
    peers.version += 1;
    peers.nodes.retain(|peer| peer.node != unknown_id);
    on(&mut world, away).set_peers(peers).unwrap();
    let replication = on(&mut world, stays);
    let list = replication.members(GroupId::SYSTEM).unwrap().index;
    replication.change_members(GroupId::SYSTEM, list, Step::Demote, demoted_id).unwrap();
    settle(&mut world, 500);
    for n in [stays, demoted, unknown] {
        world.nodes[n].clock.run_ahead(60_000 * MS);
    }
    settle(&mut world, 2_000);

    world.mend_links();
    world.cut(away, unknown);
    settle(&mut world, 10_000);

    let [own, theirs] = [away, stays].map(|n| on(&mut world, n).tick_hlc().unwrap().ms());
    assert!(own.abs_diff(theirs) < 250, "{own} against {theirs}");
}
