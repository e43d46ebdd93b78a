//! Seeded random clusters: any fault in any order, checked against the invariants.
//!
//! `PHANTOM_SEEDS` sets how many seeds run; `PHANTOM_SEED` runs one.

use std::sync::Arc;

use phantom_base::{LogIndex, OFFSET_MAX_MS, Random, SeededRandom};
use phantom_raft::{FreeSpace, Limits, RoleName};
use phantom_sim::Simulation;
use phantom_sim::messages::Faults;
use phantom_sim::seeds::{self, sometimes};
use phantom_sim::trouble::{self, Trouble};

use crate::cluster::{Cluster, GROUP, index_of};

pub struct Chaos {
    pub cluster: Cluster,
    pub random: SeededRandom,
    token: u64,
    faults: Faults,
    crash: u64,
    /// Leaders change constantly.
    stormy: bool,
}

impl Chaos {
    pub fn new(seed: u64) -> Self {
        let mut random = SeededRandom::new(seed);
        let nodes = 1 + random.below(5) as u32;
        let mut strength = |most: u64| if random.one_in(3) { 0 } else { 2 + random.below(most) };
        let faults = Faults { lose: strength(30), repeat: strength(30), reorder: strength(10) };
        let crash = strength(100);
        let stormy = random.one_in(3);
        let limits = Limits {
            append_bytes: if random.one_in(2) { 8 } else { 1 << 20 },
            window_messages: 1 + random.below(8) as usize,
            window_bytes: 64,
            send_alone_bytes: 40,
            commit_notice_ns: if random.one_in(2) { 0 } else { Limits::default().commit_notice_ns },
            uncommitted_group_bytes: 200,
            ..Limits::default()
        };
        let mut cluster = Cluster::new(nodes, limits, seed);
        cluster.has_clocks = random.one_in(2);
        cluster.start_all();
        Self { cluster, random, token: 0, faults, crash, stormy }
    }

    pub fn any_node(&mut self) -> u32 {
        1 + self.random.below(self.cluster.nodes.len() as u64) as u32
    }

    fn deliver_one(&mut self) {
        if let Some((from, to, at)) = self.cluster.net.draw(&mut self.random, self.faults) {
            self.cluster.deliver_at(from, to, at);
        }
    }

    pub fn step(&mut self) {
        let n = self.any_node();
        if !self.cluster.is_running(n) {
            if self.random.one_in(20) {
                self.cluster.start(index_of(n));
            }
            return;
        }
        if self.stormy && self.random.one_in(15) {
            return self.storm(n);
        }
        if sometimes(&mut self.random, self.crash) && self.random.one_in(5) {
            let pending = self.cluster.node(n).log.pending() as u64;
            let kept = self.random.below(pending + 1) as usize;
            return self.cluster.cut_power(n, kept);
        }
        match self.random.below(40) {
            0..=19 => self.deliver_one(),
            20..=25 => self.cluster.sync(n),
            26..=29 => {
                let count = 1 + self.random.below(4) as usize;
                self.cluster.apply(n, count);
            }
            30..=32 => {
                self.cluster.tick_all(self.random.below(60_000_000));
            }
            33..=35 => {
                self.token += 1;
                let data = format!("{:.<1$}", self.token, 1 + self.random.below(60) as usize);
                self.cluster.propose(n, self.token, data.as_bytes());
            }
            36 | 37 if !self.cluster.lease(n) => {
                self.token += 1;
                self.cluster.barrier(n, self.token);
            }
            36 | 37 => self.step_clock(n),
            38 => self.decide(n),
            _ => self.flush_and_release(n),
        }
    }

    /// Steps a clock forward, within the offset that peers accept.
    fn step_clock(&mut self, n: u32) {
        if self.random.one_in(4) {
            let ahead_ms = self.random.below(OFFSET_MAX_MS);
            let node = self.cluster.node(n);
            node.ahead_ms = node.ahead_ms.max(ahead_ms);
        }
    }

    /// Two candidates campaign in one term, and a voter crashes in between: it must not vote
    /// twice.
    fn rivals(&mut self) {
        let (one, other, voter) = (self.any_node(), self.any_node(), self.any_node());
        if one == other || one == voter || other == voter {
            return;
        }
        let now = self.cluster.now();
        for candidate in [one, other] {
            let _ = self.cluster.machine(candidate).campaign(now, GROUP, false);
            self.cluster.pump(candidate);
            self.cluster.sync(candidate);
        }
        self.cluster.deliver_at(one, voter, 0);
        if self.random.one_in(2) {
            let pending = self.cluster.node(voter).log.pending() as u64;
            let kept = self.random.below(pending + 1) as usize;
            self.cluster.cut_power(voter, kept);
            self.cluster.start(index_of(voter));
        }
        self.cluster.deliver_at(other, voter, 0);
        self.cluster.sync(voter);
        for candidate in [one, other] {
            (0..4).for_each(|_| self.cluster.deliver_at(voter, candidate, 0));
        }
    }

    /// Delivers one message to the follower, syncs its log, and delivers one answer.
    fn exchange(&mut self, leader: u32, follower: u32) {
        self.cluster.deliver_at(leader, follower, 0);
        self.cluster.sync(follower);
        self.cluster.deliver_at(follower, leader, 0);
    }

    /// Silence, after which two nodes campaign at once.
    fn storm(&mut self, n: u32) {
        self.cluster.tick_all(2_100_000_000);
        let rival = self.any_node();
        for candidate in [n, rival] {
            if self.cluster.is_running(candidate) {
                let now = self.cluster.now();
                let _ = self.cluster.machine(candidate).campaign(now, GROUP, false);
                self.cluster.pump(candidate);
            }
        }
    }

    fn decide(&mut self, n: u32) {
        let now = self.cluster.now();
        let (prevote, peer) = (!self.random.one_in(4), self.any_node());
        match self.random.below(9) {
            8 => {
                let free_spaces = [FreeSpace::None, FreeSpace::Short, FreeSpace::Enough];
                let drawn = free_spaces[self.random.below(3) as usize];
                self.cluster.machine(n).set_space(drawn);
            }
            0 if self.random.one_in(2) => drop(self.cluster.machine(n).leave(now, GROUP)),
            0 => drop(self.cluster.machine(n).step_down(now, GROUP)),
            1 if peer != n => self.cluster.machine(n).connected(phantom_base::NodeId(peer)),
            _ => drop(self.cluster.machine(n).campaign(now, GROUP, prevote)),
        }
        self.cluster.pump(n);
    }

    fn flush_and_release(&mut self, n: u32) {
        if self.cluster.status(n).is_none() || self.cluster.node(n).log.may_be_installing() {
            return;
        }
        let flushed = self.cluster.node(n).applied.len() as u64;
        self.cluster.node(n).flushed = flushed;
        let all_have = self.cluster.machine(n).all_have(GROUP).expect("the group").0;
        let upto = LogIndex(all_have.min(flushed));
        self.cluster.machine(n).released(GROUP, upto);
        self.cluster.node(n).log.release(upto);
    }

    /// Ends the faults. All nodes must agree, and every acknowledged entry must be present.
    fn heal(&mut self) {
        let nodes = self.cluster.nodes.len() as u32;
        for n in 1..=nodes {
            if !self.cluster.is_running(n) {
                self.cluster.start(index_of(n));
            }
            self.cluster.machine(n).set_space(FreeSpace::Enough);
        }
        self.token += 1;
        let data = format!("last {}", self.token);
        for _ in 0..400 {
            self.cluster.advance(50_000_000);
            for n in 1..=nodes {
                self.cluster.tick(n);
                let now = self.cluster.now();
                if self.random.one_in(20) {
                    let _ = self.cluster.machine(n).campaign(now, GROUP, true);
                    self.cluster.pump(n);
                }
            }
            self.cluster.settle(&[]);
            let leader = (1..=nodes).find(|n| {
                let status = self.cluster.machine(*n).status(GROUP).expect("the group");
                status.role == RoleName::Leader
            });
            if let Some(leader) = leader
                && !self.cluster.seen.proposals.contains_key(&self.token)
            {
                self.cluster.propose(leader, self.token, data.as_bytes());
            }
            let last = |n: u32| self.cluster.states[index_of(n)].applied.last();
            let has = |n| last(n).is_some_and(|entry| *entry.data == *data.as_bytes());
            if (1..=nodes).all(has) {
                return;
            }
        }
        panic!("no service after the faults ended");
    }
}

/// One leader after another fails while it replicates to a few followers, one entry per message:
/// figure 8 of the Raft paper, over and over. Some rounds begin with two rivals and a voter that
/// crashes.
fn falling_leaders(seed: u64) {
    let limits = Limits { append_bytes: 1, window_messages: 1, ..Limits::default() };
    let mut chaos = Chaos::new(seed);
    let nodes = if seed.is_multiple_of(2) { 5 } else { 3 };
    let mut cluster = Cluster::new(nodes, limits, seed);
    cluster.start_all();
    chaos.cluster = cluster;
    for _ in 0..80 {
        // Silence: the messages in flight are lost.
        chaos.cluster.net.links.clear();
        chaos.cluster.tick_all(2_100_000_000);
        if chaos.random.one_in(4) {
            chaos.rivals();
            continue;
        }
        let leader = chaos.any_node();
        let now = chaos.cluster.now();
        let _ = chaos.cluster.machine(leader).campaign(now, GROUP, false);
        chaos.cluster.pump(leader);
        chaos.cluster.sync(leader);
        let reached: Vec<u32> = (0..3).map(|_| chaos.any_node()).filter(|n| *n != leader).collect();
        for follower in &reached {
            chaos.exchange(leader, *follower);
        }
        if chaos.random.one_in(2) {
            chaos.token += 1;
            let data = chaos.token.to_string();
            chaos.cluster.propose(leader, chaos.token, data.as_bytes());
        }
        for _ in 0..chaos.random.below(8) {
            match chaos.random.below(reached.len() as u64 + 1) as usize {
                n if n < reached.len() => chaos.exchange(leader, reached[n]),
                _ => chaos.cluster.sync(leader),
            }
        }
        chaos.cluster.apply(leader, usize::MAX);
        chaos.cluster.seen.lines.clear();
    }
    chaos.heal();
    chaos.cluster.seen.judge_superseded();
}

fn run(seed: u64) -> [u64; 3] {
    let mut chaos = Chaos::new(seed);
    for _ in 0..3_000 {
        chaos.step();
        chaos.cluster.seen.lines.clear();
    }
    heal_and_check(&mut chaos)
}

/// Runs under the harness's faults, which add lasting and one-way partitions, pauses and hung disks.
fn run_with_trouble(seed: u64) -> [u64; 3] {
    let mut chaos = Chaos::new(seed);
    chaos.cluster = Cluster::new(3, chaos.cluster.limits, seed);
    chaos.cluster.start_all();
    let faults = Trouble::draw(&mut chaos.cluster, 1);
    for token in 1..=1_000_u64 {
        faults.strike(&mut chaos.cluster);
        faults.tick(&mut chaos.cluster);
        let n = chaos.any_node();
        if chaos.cluster.is_running(n) && !chaos.cluster.is_paused(index_of(n)) {
            chaos.cluster.tick(n);
            chaos.token = token;
            match chaos.random.below(20) {
                0 => chaos.decide(n),
                1 | 2 => chaos.cluster.barrier(n, token),
                3..=6 => {
                    chaos.cluster.propose(n, token, &token.to_be_bytes());
                }
                _ => {}
            }
        }
        chaos.cluster.seen.lines.clear();
    }
    trouble::end(&mut chaos.cluster);
    heal_and_check(&mut chaos)
}

/// Returns the acknowledged index, and the counts of superseded proposals and of lease reads.
fn heal_and_check(chaos: &mut Chaos) -> [u64; 3] {
    chaos.heal();
    let world = &chaos.cluster.seen;
    world.judge_superseded();
    let all: Vec<Arc<[u8]>> =
        world.committed().values().map(|entry| Arc::clone(&entry.data)).collect();
    for node in &chaos.cluster.states {
        let applied: Vec<_> = node.applied.iter().map(|entry| Arc::clone(&entry.data)).collect();
        assert_eq!(applied, all, "{} applied something else", node.id);
    }
    assert!(world.acknowledged <= all.len() as u64, "acknowledged entries survive");
    [world.acknowledged, world.superseded.len() as u64, world.lease_reads]
}

#[test]
fn leaders_that_fail_during_replication_lose_nothing() {
    seeds::run_all(env!("CARGO_PKG_NAME"), "random", 200, |seed| {
        falling_leaders(seed);
        []
    });
}

#[test]
fn nothing_acknowledged_is_lost_whatever_happens() {
    let (count, total) = seeds::run_all(env!("CARGO_PKG_NAME"), "random", 500, run);
    let [acknowledged, superseded, lease_reads] = total;
    println!("acknowledged, superseded, read by lease: {total:?}");
    if count >= 100 {
        assert!(acknowledged > 1_000, "only {acknowledged} proposals went through");
        assert!(superseded > count / 50, "only {superseded} proposals were superseded");
        assert!(lease_reads > 1_000, "only {lease_reads} reads were by lease");
    }
}

#[test]
fn nothing_acknowledged_is_lost_in_partitions_and_pauses() {
    let (count, [acknowledged, ..]) =
        seeds::run_all(env!("CARGO_PKG_NAME"), "random", 100, run_with_trouble);
    assert!(count < 100 || acknowledged > 5 * count, "only {acknowledged} proposals went through");
}
