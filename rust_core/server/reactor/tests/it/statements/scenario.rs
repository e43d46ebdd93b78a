//! Three nodes and their clients under random faults, and the invariants that must hold afterwards.
//! `seeds` selects the seeds:
//!
//! ```text
//! PHANTOM_SEED=7 cargo test -p phantom_reactor --test it scenario
//! ```

use phantom_base::{GroupId, Nanos, NodeId, Random, SeededRandom, marks};
use phantom_groups::features::REQUIRED_FEATURES;
use phantom_reactor::traffic::Command;
use phantom_sim::seeds::{self, sometimes};
use phantom_sim::trouble::{self, Trouble, strength};
use phantom_sim::{MS, PATIENCE_NS, Simulation};

use super::control;
use super::judges::Judges;
use super::workload::{Workload, prepare};
use crate::cluster::{Cluster, Plan};
use crate::shards;
use crate::shards::homes::Shop;
use crate::shards::splits::{SPARE_SHARDS, Splitter};

const NODES: u32 = 3;
const SEEDS: u64 = 100;
/// From this many seeds on, even the rarest event must occur. `ci/nightly` runs enough of them.
const SEEDS_FOR_RARE_EVENTS: u64 = 400;
/// Longer than any packet's delay, and than the wait for a frame with a corrupted length. Such a
/// frame breaks its link even after the faults have ended.
const LINKS_ARE_EMPTY_NS: Nanos = 11_000 * MS;
/// The longest stall of a node's SQL workers: long enough for other nodes to be elected.
const SQL_WAITS_MAX: Nanos = 6_000 * MS;
/// The longest that a coordinator hangs: recovery has taken over meanwhile.
const COORDINATOR_WAITS_MAX: Nanos = 3_000 * MS;
/// The longest stall of the reactor's thread or of the session threads: longer than a lease.
const STALL_MAX: Nanos = 3_000 * MS;
/// Faults are this many times rarer with shards, or hardly any transaction would find all of its leaders.
const SHARDED_RARITY: u64 = 4;
/// How long a run waits for its first split under faults, and then without them.
const SPLIT_TICKS_MAX: u64 = 1_500;
const LULL_STEPS_MAX: u64 = 10_000;

struct Run {
    cluster: Cluster,
    workload: Workload,
    judges: Judges,
    trouble: Trouble,
    /// A memtable is flushed once in this many ticks.
    flush: u64,
    /// A node is asked to hand a group over once in this many ticks.
    leave: u64,
    /// A node is stopped gracefully once in this many ticks.
    stop: u64,
    /// A node's workers are busy for a while once in this many ticks.
    slow_workers: u64,
    /// A node's commit coordinator hangs for a while once in this many ticks.
    slow_coordinator: u64,
    /// One kind of a node's threads stalls while the other runs, once in this many ticks.
    stall: u64,
    /// Draws the lookups that miss the cache, in a third of the runs.
    misses: Option<SeededRandom>,
    splitter: Option<Splitter>,
    shop: Option<Shop>,
}

impl Run {
    fn new(seed: u64, shards: u32, session_threads: u8, splitter: Option<Splitter>) -> Self {
        let mut cluster =
            Cluster::formed(Plan { seed, session_threads, ..Plan::of(NODES as usize) });
        cluster.shards = shards;
        cluster.spare_shards = if splitter.is_some() { SPARE_SHARDS } else { 0 };
        cluster.has_detours = seed % 5 == 4;
        cluster.announces_commits = seed % 7 != 6 || splitter.is_some();
        if seed % 7 == 2 {
            // As during a rolling upgrade from the previous release.
            cluster.features = REQUIRED_FEATURES;
        }
        let mut workload = Workload::new(NODES as usize);
        (0..NODES as usize).for_each(|n| cluster.start(n));
        prepare(&mut cluster);
        let tenant = splitter.is_some().then(|| Shop::open(&mut cluster, seed % 2 == 1));
        let rarity =
            if shards > 0 { SHARDED_RARITY } else { 1 } * if splitter.is_some() { 3 } else { 1 };
        let trouble = Trouble::draw(&mut cluster, rarity);
        workload.impatience = rarity * strength(&mut cluster.random, 100, 2_000);
        let flush = strength(&mut cluster.random, 20, 300);
        let leave = strength(&mut cluster.random, 30, 500);
        let stop = rarity * strength(&mut cluster.random, 100, 1_000);
        let slow_workers = rarity * strength(&mut cluster.random, 50, 500);
        let random = &mut cluster.random;
        let (mut judges, slow_coordinator) = match shards {
            0 => (Judges::new(random), 0),
            _ => (Judges::across_shards(random), rarity * strength(random, 50, 500)),
        };
        let has_reference = super::judges::relations::has_reference_parents(shards);
        if has_reference && random.one_in(2) {
            judges = Judges::named(["Bank", "Relations"]);
        }
        judges.relations.allows_duplicates = has_reference;
        let stall = if session_threads > 0 { rarity * strength(random, 50, 500) } else { 0 };
        Self {
            cluster,
            workload,
            judges,
            trouble,
            flush,
            leave,
            stop,
            slow_workers,
            slow_coordinator,
            stall,
            splitter,
            shop: tenant,
            misses: (seed % 3 == 2).then(|| SeededRandom::new(seed)),
        }
    }

    fn tick(&mut self) {
        self.trouble.strike(&mut self.cluster);
        let n = trouble::any(&mut self.cluster);
        if sometimes(&mut self.cluster.random, self.flush) && self.cluster.nodes[n].up.is_some() {
            self.cluster.core(n).replication().engine().freeze();
        }
        if let Some(random) = &mut self.misses
            && self.cluster.nodes[n].up.is_some()
        {
            let one_in_four = random.next_u64() & random.next_u64();
            self.cluster.core(n).replication().engine().inject_misses(one_in_four);
        }
        self.strike_statements(n);
        self.trouble.tick(&mut self.cluster);
        self.workload.step(&mut self.cluster, &mut self.judges, true);
        if let Some(splitter) = &mut self.splitter {
            splitter.step(&mut self.cluster);
        }
        if let Some(shop) = &mut self.shop {
            shop.step(&mut self.cluster);
        }
    }

    /// Runs until a shard is split, if any is to be. Faults fail most attempts, so a lull follows them.
    fn until_split(&mut self) {
        for _ in 0..SPLIT_TICKS_MAX {
            if self.splitter.as_ref().is_none_or(|splitter| splitter.has_split) {
                return;
            }
            self.tick();
        }
        trouble::end(&mut self.cluster);
        for step in 0..LULL_STEPS_MAX {
            let Some(splitter) = self.splitter.as_mut().filter(|splitter| !splitter.has_split)
            else {
                return;
            };
            splitter.step(&mut self.cluster);
            self.workload.step(&mut self.cluster, &mut self.judges, step % 100 == 0);
            self.cluster.steps(1);
        }
    }

    /// Injects the disturbances that are specific to statements, such as departing leaders and busy
    /// workers.
    fn strike_statements(&mut self, n: usize) {
        let cluster = &mut self.cluster;
        if sometimes(&mut cluster.random, self.leave) && cluster.nodes[n].up.is_some() {
            let mut groups = vec![GroupId::ROWS, GroupId::SYSTEM];
            groups
                .extend(shards::sets(cluster.shards + cluster.spare_shards).map(shards::group_of));
            let group = groups[cluster.random.below(groups.len() as u64) as usize];
            let token = cluster.token();
            // The target is any node, a specific other node, or the node itself.
            let transfer_target = NodeId((token % u64::from(NODES + 1)) as u32);
            let leave = match token % 3 {
                0 => Command::LeaveWhenIdle(token, group, transfer_target, 200 * MS),
                _ => Command::Leave(token, group, transfer_target),
            };
            cluster.post(n, leave);
        }
        if sometimes(&mut cluster.random, self.stop) && cluster.nodes[n].up.is_some() {
            cluster.stop_if_it_can(n);
        }
        if sometimes(&mut cluster.random, self.slow_workers) {
            let waits = cluster.random.below(SQL_WAITS_MAX);
            cluster.hosts[n].sql_waits_until = cluster.now() + waits;
        }
        if sometimes(&mut cluster.random, self.slow_coordinator) {
            let waits = cluster.random.below(COORDINATOR_WAITS_MAX);
            cluster.hosts[n].coordinator_waits_until = cluster.now() + waits;
        }
        if sometimes(&mut cluster.random, self.stall) {
            let until = cluster.now() + (STALL_MAX >> cluster.random.below(8));
            let is_core = cluster.random.one_in(2);
            let host = &mut cluster.hosts[n];
            *(if is_core { &mut host.core_waits_until } else { &mut host.threads_wait_until }) =
                until;
        }
    }

    /// Ends the faults. Then every statement must end, and all nodes must give the same answers.
    fn heal(&mut self) {
        self.workload.impatience = 0;
        trouble::end(&mut self.cluster);
        let Self { cluster, workload, judges, .. } = self;
        cluster.hosts.iter_mut().for_each(|node| node.sql_waits_until = 0);
        // Clients may queue for the same rows, and each needs seconds in a run that logs all rows in pieces.
        // A large row has 200 pieces there, each with a round trip, and takes 5 s. A transaction writes up to 18 such
        // rows, and a split copies a shard of them.
        let patience = if cluster.logs_in_pieces() { 5 * PATIENCE_NS } else { PATIENCE_NS };
        loop {
            let before = if cluster.logs_in_pieces() { workload.busy_clients().max(1) } else { 1 };
            let left = cluster.calm_within(patience, "a further client finishes", |cluster| {
                workload.step(cluster, judges, false);
                Some(workload.busy_clients()).filter(|left| *left < before)
            });
            if left == 0 {
                break;
            }
        }
        // Statements of disconnected clients may still take effect, and the nodes agree only after
        // that.
        let settled = cluster.now() + LINKS_ARE_EMPTY_NS;
        cluster.calm_within(patience, "nothing is under way", |cluster| {
            let is_quiet = cluster.now() > settled
                && (0..NODES as usize).all(|n| {
                    let stats = cluster.core(n).stats();
                    let ended = ["requests", "flows", "sql_memory_bytes", "prepared_parts"];
                    ended.iter().all(|name| control::counter(&stats, name) == 0)
                });
            is_quiet.then_some(())
        });
        judges.judge(NODES as usize, |n, text| cluster.ask(n, text));
        if let Some(shop) = &self.shop {
            shop.judge(cluster);
        }
    }
}

/// The count of each kind of event in `KINDS`.
pub type Counts = [u64; 28];
pub const KINDS: &str = "[inserts, additions, reads, scans, reads of registers, changes of registers, \
                     transfers, looks at accounts, tables made or dropped, their statements, \
                     transactions over lists at each of 3 levels, changes of parents and children, \
                     those that a constraint refused, looks at them, jobs put, taken, batches made, \
                     removed, looked at, a table altered, written beside that, looked at, \
                     reads by lease, unknown, refused, commits that were told later]";
/// The first this many kinds must occur once in ten runs, on average over all seeds.
const OFTEN: usize = 24;
const TOLD_LATER: usize = 27;

/// Whether some kind of work has hardly happened in this many runs.
pub fn is_little(seeds: u64, total: &Counts) -> bool {
    total[..OFTEN].iter().any(|count| *count < seeds / 10)
}

/// Runs one seed; returns its trace.
pub fn run(seed: u64, session_threads: u8) -> (u64, Counts) {
    run_with(seed, 0, session_threads)
}

/// The same with tables that are distributed over this many shards.
pub fn run_with(seed: u64, shards: u32, session_threads: u8) -> (u64, Counts) {
    play(Run::new(seed, shards, session_threads, None))
}

/// The same while shards are split, and a schema moves into a home and out of it. Some tables are in a home.
pub fn run_with_splits(seed: u64) -> Counts {
    play(Run::new(seed, 2, 2 * u8::from(seed % 4 == 3), Some(Splitter::default()))).1
}

fn play(mut run: Run) -> (u64, Counts) {
    // A transaction across shards takes several times as many messages.
    let ticks = (600 + run.cluster.random.below(900)) * if run.cluster.shards > 0 { 4 } else { 1 };
    // A split takes long, and work must also follow it.
    let ticks = if run.splitter.is_some() { ticks / 4 } else { ticks };
    run.until_split();
    (0..ticks).for_each(|_| run.tick());
    run.heal();
    let by_lease: u64 =
        (0..NODES as usize).map(|n| run.cluster.counter(n, "barriers_by_lease")).sum();
    trouble::crash_all(&mut run.cluster);
    run.heal();
    let Judges { rows, registers, tables, bank, lists, relations, queue, batches, altered, .. } =
        &run.judges;
    let old = [&rows.done[..], &registers.done, &bank.done, &tables.done].concat();
    let new = [&lists.done[..], &relations.done, &queue.done, &batches.done, &altered.done];
    let others = vec![by_lease, rows.unknown, rows.refused, bank.told];
    let counts = [old, new.concat(), others].concat();
    let counts = counts.try_into().expect("as many as KINDS has");
    (run.cluster.trace(), counts)
}

#[test]
fn every_statement_ends_with_a_correct_answer() {
    let (seeds, total) =
        seeds::run_all(env!("CARGO_PKG_NAME"), "statements", SEEDS, |seed| run(seed, 0).1);
    println!("{KINDS} {total:?}");
    // A few seeds may have little of some kind.
    let is_little = is_little(seeds, &total);
    // This event is rare: a client must miss the outcome of a commit, and retry.
    let is_little = is_little || seeds >= SEEDS_FOR_RARE_EVENTS && total[TOLD_LATER] == 0;
    assert!(seeds < SEEDS || !is_little, "too little happened: {total:?}");
}

#[test]
#[ignore = "slow"]
fn every_statement_ends_with_a_correct_answer_on_session_threads() {
    const MARKS: [&str; 3] = [
        "a_front_reads_under_a_lease",
        "a_gate_refuses_a_read",
        "a_request_for_a_closed_link_is_dropped",
    ];
    let (seeds, total) =
        seeds::run_all(env!("CARGO_PKG_NAME"), "on_session_threads", SEEDS, |seed| run(seed, 2).1);
    let reached = MARKS.map(|name| (name, marks::count(name)));
    println!("{KINDS} {total:?}\n{reached:?}");
    let is_enough = !is_little(seeds, &total) && reached.iter().all(|(_, count)| *count > 0);
    assert!(seeds < SEEDS || is_enough, "too little happened: {total:?} {reached:?}");
}
