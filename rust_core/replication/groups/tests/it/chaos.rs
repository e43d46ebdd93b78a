//! Clusters of three and five nodes under random faults. `seeds` selects the seeds:
//!
//! ```text
//! PHANTOM_SEED=7 cargo test -p phantom_groups --test it chaos
//! ```

use phantom_base::Random;
use phantom_sim::seeds::{self, sometimes};
use phantom_sim::trouble::{self, Trouble, strength};
use phantom_sim::{MS, Simulation};

use crate::cluster::World;
use crate::world::GROUPS;

/// Runs are this many times as long as those of whole nodes, and faults as many times rarer.
const RARITY: u64 = 2;

struct Run {
    world: World,
    trouble: Trouble,
    /// One in this many writes is large.
    large: u64,
}

impl Run {
    fn new(seed: u64) -> Self {
        let nodes = if seed.is_multiple_of(3) { 5 } else { 3 };
        let mut world = World::new(seed, nodes);
        let trouble = Trouble::draw(&mut world, RARITY);
        let random = &mut world.random;
        let large = strength(random, 50, 500);
        world.links.repeat = strength(random, 5, 105);
        (0..nodes as usize).for_each(|n| world.start(n));
        Self { world, trouble, large }
    }

    fn tick(&mut self) {
        self.trouble.strike(&mut self.world);
        self.work();
        self.trouble.tick(&mut self.world);
    }

    fn work(&mut self) {
        let n = trouble::any(&mut self.world);
        let gid = GROUPS[self.world.random.below(2) as usize];
        for _ in 0..self.world.random.below(4) {
            let bytes = if sometimes(&mut self.world.random, self.large) { 600 << 10 } else { 300 };
            let bytes = self.world.random.below(bytes) as usize;
            self.world.propose(n, gid, bytes);
        }
        if self.world.random.one_in(4) {
            self.world.barrier(n, gid);
        }
        let (wish, prevote) = (self.world.random.below(1_000), self.world.random.one_in(2));
        if let Some(up) = &mut self.world.nodes[n].up {
            match wish {
                0 => drop(up.replication.step_down(gid)),
                1 => drop(up.replication.leave(gid)),
                2 | 3 => drop(up.replication.campaign(&[gid], prevote)),
                _ => {}
            }
        }
    }

    /// Ends the faults. Within a minute of simulated time, all nodes must have applied the same
    /// entries.
    fn heal(&mut self) {
        let world = &mut self.world;
        trouble::end(world);
        let end = world.now() + 60_000 * MS;
        let mut asked = false;
        while world.now() < end {
            world.calm_step(5 * MS);
            if world.has_converged() {
                if asked {
                    return;
                }
                // The cluster must also serve requests: a write and a barrier from every node.
                for n in 0..world.nodes.len() {
                    world.propose(n, GROUPS[1], 10);
                    world.barrier(n, GROUPS[0]);
                }
                asked = true;
            }
        }
        panic!("no service within a minute after the trouble ended");
    }
}

/// Runs one seed; returns its trace and how much happened: writes, barriers, elections,
/// reads by lease.
pub fn run(seed: u64) -> (u64, [u64; 4]) {
    let mut run = Run::new(seed);
    run.world.dial();
    let ticks = 2_000 + run.world.random.below(3_000);
    (0..ticks).for_each(|_| run.tick());
    run.heal();
    run.world.judge_contents();
    trouble::crash_all(&mut run.world);
    run.heal();
    run.world.judge_contents();
    let judge = run.world.common.judge.lock();
    let writes = judge.kept.values().map(|kept| kept.len() as u64).sum();
    (run.world.trace(), [writes, judge.barriers_opened, judge.elections, judge.lease_reads])
}

#[test]
fn no_acknowledged_write_is_lost_and_no_read_is_stale() {
    let (seeds, total) = seeds::run_all(env!("CARGO_PKG_NAME"), "chaos", 40, |seed| run(seed).1);
    println!("{seeds} seeds: [writes, barriers, elections, reads by lease] {total:?}");
    assert!(total.iter().all(|count| *count >= 2 * seeds), "too little happened: {total:?}");
}
