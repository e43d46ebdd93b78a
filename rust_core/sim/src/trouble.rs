//! Seeded fault injection for all simulations: crashes, pauses, wrong clocks, bad disks, and links
//! that break, delay and flip bits.
//!
//! Each run enables about half of the fault kinds, at seeded rates, so that no kind masks another.
//! A simulation picks the rates of its own faults with `strength`.

use phantom_base::{Nanos, Random, SeededRandom};
use phantom_vfs::{Crash, FaultScript};

use crate::clock::MS;
use crate::seeds::sometimes;
use crate::simulation::Simulation;

/// The slowest sync that ends, and the longest that hangs.
const SYNC_MAX_MS: u64 = 2_000;
const HANG_MAX: Nanos = 15_000 * MS;
/// The farthest that a machine's time runs ahead at once.
const JUMP_MAX: Nanos = 3_000 * MS;

/// The rate of each fault kind: one in so many ticks; 0 is never.
pub struct Trouble {
    crash: u64,
    pause: u64,
    cut: u64,
    reset: u64,
    lose: u64,
    clock: u64,
    jump: u64,
    /// The first machine of the minority whose time may run ahead; peers refuse their timestamps
    /// until they catch up. If a majority ran ahead, time would in effect stand still on the rest,
    /// which no lease can bound.
    first_fast_clock: usize,
    slow_disk: u64,
    hung_disk: u64,
    disk_error: u64,
    tick_max: Nanos,
    items_max: u64,
}

/// Picks a fault's random rate for this run; 0 in half of all runs.
pub fn strength(random: &mut SeededRandom, least: u64, most: u64) -> u64 {
    if random.one_in(2) { 0 } else { least + random.below(most - least) }
}

fn any_policy(random: &mut SeededRandom) -> Crash {
    match random.below(4) {
        0 => Crash::LoseAll,
        1 => Crash::KeepAll,
        2 => Crash::PrefixOfOps,
        _ => Crash::AnySubset(1 + random.below(99) as u8),
    }
}

impl Trouble {
    /// Picks a run's random fault rates. `rarity` makes the faults rarer, for longer runs.
    pub fn draw(cluster: &mut impl Simulation, rarity: u64) -> Self {
        let random = &mut cluster.random;
        let (slow, flip) = (strength(random, 5, 100), strength(random, 200, 5_200));
        cluster.set_packets(slow, flip);
        let hasty = any(cluster);
        let random = &mut cluster.random;
        let mut every = |least, most| strength(random, least * rarity, most * rarity);
        Self {
            crash: every(50, 600),
            pause: every(50, 600),
            cut: every(50, 500),
            reset: every(15, 500),
            lose: every(50, 500),
            clock: every(50, 500),
            jump: every(700, 3_000),
            first_fast_clock: hasty,
            slow_disk: every(50, 500),
            hung_disk: every(200, 1_000),
            disk_error: every(300, 1_500),
            tick_max: MS + strength(random, 1, 30) * MS,
            items_max: 1 + strength(random, 2, 60),
        }
    }

    /// Injects one tick's faults.
    pub fn strike(&self, cluster: &mut impl Simulation) {
        self.strike_a_node(cluster);
        self.strike_a_link(cluster);
    }

    fn strike_a_node(&self, cluster: &mut impl Simulation) {
        let n = any(cluster);

        // Faults of the process.
        if sometimes(&mut cluster.random, self.crash) && cluster.is_up(n) {
            let policy = any_policy(&mut cluster.random);
            cluster.crash(n, policy);
        }
        if !cluster.is_up(n) && cluster.random.one_in(60) {
            cluster.start(n);
        }
        if sometimes(&mut cluster.random, self.pause) {
            let pause = cluster.random.below(3_000 * MS);
            let until = cluster.now() + pause;
            cluster.nodes[n].paused_until = until;
        }

        // Faults of the clock. Only a fixed minority of the nodes ever jumps ahead.
        if sometimes(&mut cluster.random, self.clock) {
            let most_ms = [100, 45_000, 8 * 3_600_000][cluster.random.below(3) as usize];
            set_clock(cluster, n, most_ms);
        }
        if sometimes(&mut cluster.random, self.jump) {
            let minority = (cluster.nodes.len() as u64 - 1) / 2;
            let nth = self.first_fast_clock + cluster.random.below(minority) as usize;
            let by = cluster.random.below(JUMP_MAX);
            cluster.nodes[nth % cluster.nodes.len()].clock.run_ahead(by);
        }

        // Faults of the disk.
        if sometimes(&mut cluster.random, self.slow_disk) {
            slow_down(cluster, n);
        }
        if sometimes(&mut cluster.random, self.hung_disk) {
            let hangs = cluster.random.below(HANG_MAX);
            let until = cluster.now() + hangs;
            cluster.nodes[n].hangs_until = until;
        }
        if sometimes(&mut cluster.random, self.disk_error) {
            let script = FaultScript::parse("op=sync class=log nth=1 -> error(EIO)");
            cluster.nodes[n].fs.set_faults(script.expect("a script"));
        }
    }

    fn strike_a_link(&self, cluster: &mut impl Simulation) {
        let (n, m) = (any(cluster), any(cluster));
        if n != m {
            if sometimes(&mut cluster.random, self.cut) {
                cluster.cut(n, m);
            }
            if sometimes(&mut cluster.random, self.reset) {
                cluster.reset(n, m);
            }
            if sometimes(&mut cluster.random, self.lose) {
                cluster.lose(n, m);
            }
        }
        if cluster.random.one_in(200) {
            cluster.mend_links();
        }
        if cluster.random.one_in(20) {
            cluster.dial();
        }
    }

    /// Lets some time pass and every node run for a while.
    pub fn tick(&self, cluster: &mut impl Simulation) {
        let step = 1 + cluster.random.below(self.tick_max);
        cluster.pass(step);
        for n in 0..cluster.nodes.len() {
            let items = cluster.random.below(self.items_max + 1);
            cluster.run(n, items);
        }
    }
}

/// Picks a random node.
pub fn any(cluster: &mut impl Simulation) -> usize {
    let count = cluster.nodes.len() as u64;
    cluster.random.below(count) as usize
}

/// Sets a random sync latency of up to 2 s, for one node or for all.
fn slow_down(cluster: &mut impl Simulation, n: usize) {
    let most_ms = [1, 20, 200, SYNC_MAX_MS][cluster.random.below(4) as usize];
    let sync_ns = cluster.random.below(most_ms) * MS;
    let all = cluster.random.one_in(3);
    for at in 0..cluster.nodes.len() {
        if all || at == n {
            cluster.nodes[at].sync_ns = sync_ns;
        }
    }
}

/// Sets a random offset of a node's wall clock, of up to `most_ms` in either direction.
pub fn set_clock(cluster: &mut impl Simulation, n: usize, most_ms: i64) {
    let offset = cluster.random.below(2 * most_ms.cast_unsigned()).cast_signed() - most_ms;
    cluster.nodes[n].clock.set_offset(offset * MS.cast_signed());
}

/// Ends all faults and starts every node.
pub fn end(cluster: &mut impl Simulation) {
    cluster.calm_links();
    for n in 0..cluster.nodes.len() {
        cluster.nodes[n].paused_until = 0;
        cluster.nodes[n].sync_ns = 0;
        cluster.nodes[n].hangs_until = 0;
        cluster.nodes[n].clock.set_offset(0);
        cluster.nodes[n].fs.set_faults(FaultScript::default());
        if !cluster.is_up(n) {
            cluster.start(n);
        }
    }
}

/// Cuts the power of all machines at once.
pub fn crash_all(cluster: &mut impl Simulation) {
    for n in 0..cluster.nodes.len() {
        let policy = any_policy(&mut cluster.random);
        cluster.crash(n, policy);
    }
}
