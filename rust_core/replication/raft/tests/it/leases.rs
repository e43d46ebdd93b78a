//! Tests of leases while leadership changes, through paused leaders and leadership transfers, at
//! maximum clock skew. Every lease read is checked as it happens.

use phantom_base::{OFFSET_MAX_MS, Random, SeededRandom};
use phantom_raft::{Limits, RoleName};
use phantom_sim::Simulation;

use crate::cluster::{Cluster, GROUP, index_of};

const STEP_NS: u64 = 50_000_000;

struct Run {
    cluster: Cluster,
    random: SeededRandom,
    nodes: u32,
    token: u64,
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut random = SeededRandom::new(seed);
        let nodes = if random.one_in(3) { 5 } else { 3 };
        let mut cluster = Cluster::new(nodes, Limits::default(), seed);
        cluster.has_clocks = true;
        for n in 1..=nodes {
            cluster.node(n).ahead_ms = random.below(OFFSET_MAX_MS);
            cluster.start(index_of(n));
        }
        Self { cluster, random, nodes, token: 0 }
    }

    fn leader_but(&mut self, asleep: u32) -> Option<u32> {
        (1..=self.nodes).filter(|n| *n != asleep).find(|n| {
            let status = self.cluster.machine(*n).status(GROUP).expect("the group");
            status.role == RoleName::Leader
        })
    }

    /// Advances time for all nodes but one, and runs their pending work.
    fn step(&mut self, asleep: u32) {
        self.cluster.advance(STEP_NS);
        for n in (1..=self.nodes).filter(|n| *n != asleep) {
            self.cluster.tick(n);
        }
        self.cluster.settle(&[]);
        if let Some(leader) = self.leader_but(asleep) {
            self.token += 1;
            let data = self.token.to_string();
            self.cluster.propose(leader, self.token, data.as_bytes());
            self.cluster.settle(&[]);
        } else if self.random.one_in(2) {
            let n = 1 + self.random.below(u64::from(self.nodes)) as u32;
            if n != asleep {
                let now = self.cluster.now();
                let _ = self.cluster.machine(n).campaign(now, GROUP, true);
                self.cluster.pump(n);
                self.cluster.settle(&[]);
            }
        }
        self.cluster.seen.lines.clear();
    }

    /// A leader that has a lease.
    fn led(&mut self) -> u32 {
        for _ in 0..200 {
            self.step(0);
            if let Some(leader) = self.leader_but(0)
                && self.cluster.lease(leader)
            {
                return leader;
            }
        }
        panic!("nobody leads with a lease");
    }

    /// Cuts the leader off without its knowledge, while it keeps reading.
    fn sleep(&mut self) {
        let leader = self.led();
        self.cluster.net.cuts = (1..=self.nodes).map(|n| (leader, n)).collect();
        for _ in 0..40 {
            self.step(leader);
            self.cluster.lease(leader);
        }
        self.cluster.mend_links();
    }

    /// Transfers leadership, delaying the messages of the leader and its target.
    fn hand_over(&mut self) {
        let (leader, now) = (self.led(), self.cluster.now());
        self.cluster.machine(leader).leave(now, GROUP).expect("another misses nothing");
        self.cluster.pump(leader);
        for _ in 0..self.random.below(200) {
            let (from, to) = (self.any(), self.any());
            if from != to && to != leader {
                self.cluster.deliver_at(from, to, 0);
                self.cluster.sync(to);
                self.cluster.apply(to, usize::MAX);
            }
            if let Some(transfer_target) = self.leader_but(leader) {
                self.token += 1;
                let data = self.token.to_string();
                self.cluster.propose(transfer_target, self.token, data.as_bytes());
            }
            self.cluster.lease(leader);
            self.cluster.lease(to);
        }
        self.cluster.settle(&[]);
    }

    fn any(&mut self) -> u32 {
        1 + self.random.below(u64::from(self.nodes)) as u32
    }
}

fn run(seed: u64) -> u64 {
    let mut run = Run::new(seed);
    for _ in 0..6 {
        if run.random.one_in(2) { run.sleep() } else { run.hand_over() }
    }
    run.cluster.seen.lease_reads
}

#[test]
fn a_paused_or_transferring_leader_serves_no_stale_read() {
    let reads: u64 = (0..60).map(run).sum();
    assert!(reads > 2_000, "only {reads} reads were by lease");
}
