//! Groups that are made and dropped while nodes run.

use phantom_base::{GroupId, NodeId};
use phantom_groups::{Mark, Refused, Replication};
use phantom_raft::{Members, Step};
use phantom_sim::Simulation;
use phantom_vfs::Crash;

use crate::cluster::World;
use crate::rules::{leader, settle, started};

const NEW: GroupId = GroupId(77);

fn members() -> Members {
    Members::founding(&[1, 2, 3].map(NodeId), &[])
}

fn on(world: &mut World, n: usize) -> &mut Replication {
    &mut world.up(n).replication
}

fn marks(world: &World) -> Vec<Option<Mark>> {
    let mark = |n: usize| Some(world.nodes[n].up.as_ref()?.replication.status(NEW)?.mark);
    (0..3).map(mark).collect()
}

fn write(world: &mut World) {
    let at = leader(world, NEW);
    world.propose(at, NEW, 100).expect("it leads");
}

fn restart(world: &mut World) {
    for n in 0..3 {
        world.crash(n, Crash::LoseAll);
        world.start(n);
    }
    settle(world, 5_000);
}

#[test]
fn a_group_that_is_made_while_nodes_run_elects_commits_and_is_there_after_a_restart() {
    let mut world = started(3);
    for n in [1, 0, 2] {
        let (replication, others) = (on(&mut world, n), Members::founding(&[NodeId(9)], &[]));
        assert_eq!(replication.add_replica(NEW, others).unwrap(), Err(Refused::NoMember));
        assert_eq!(replication.add_replica(NEW, members()).unwrap(), Ok(true));
        assert_eq!(replication.add_replica(NEW, members()).unwrap(), Ok(false));
        // The other nodes learn of the change later, and lose the messages sent until then.
        settle(&mut world, 700);
    }
    settle(&mut world, 3_000);
    (0..20).for_each(|_| write(&mut world));
    settle(&mut world, 1_000);
    let before = marks(&world);
    assert!(before[0].is_some_and(|mark| mark.index.0 >= 21));
    assert_eq!(before, vec![before[0]; 3], "all have applied the same");
    restart(&mut world);
    write(&mut world);
    settle(&mut world, 1_000);
    assert!(marks(&world).iter().all(|mark| mark.unwrap().index > before[0].unwrap().index));
    assert!(world.has_converged());
}

/// Changes the members of the new group, and returns the committed list.
fn change(world: &mut World, step: Step, n: usize) -> Members {
    let at = leader(world, NEW);
    let index = on(world, at).members(NEW).unwrap().index;
    on(world, at).change_members(NEW, index, step, NodeId(n as u32 + 1)).unwrap();
    settle(world, 300);
    on(world, at).committed_members(NEW).unwrap().clone()
}

#[test]
fn a_replica_is_dropped_only_for_its_removal_and_is_never_made_again() {
    let mut world = started(3);
    (0..3).for_each(|n| assert_eq!(on(&mut world, n).add_replica(NEW, members()), Ok(Ok(true))));
    settle(&mut world, 3_000);
    (0..5).for_each(|_| write(&mut world));
    settle(&mut world, 500);
    let n = (leader(&world, NEW) + 1) % 3;
    assert_eq!(on(&mut world, n).drop_replica(NEW, &members()), Ok(Ok(false)));
    let without = change(&mut world, Step::Remove, n);
    let again = change(&mut world, Step::AddLearner, n);
    let added = on(&mut world, n).add_replica(NEW, again.clone());
    assert_eq!(added, Ok(Err(Refused::Purging(NEW))), "the old replica goes first");
    settle(&mut world, 300);
    restart(&mut world);
    assert_eq!((marks(&world)[n], on(&mut world, n).engine().position(NEW.0)), (None, 0));
    assert_eq!(on(&mut world, n).add_replica(NEW, members()), Ok(Ok(false)));
    assert_eq!(on(&mut world, n).add_replica(NEW, again), Ok(Ok(true)));
    assert_eq!(on(&mut world, n).drop_replica(NEW, &without), Ok(Ok(false)), "that list is older");
}
