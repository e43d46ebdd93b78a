//! Seeded random clusters whose members change and get snapshots, under the faults of `random`.

use phantom_base::{LogIndex, NodeId, Random};
use phantom_raft::{FreeSpace, Members, RoleName, Step};
use phantom_sim::{Simulation, seeds};

use crate::cluster::{Cluster, GROUP, index_of};
use crate::random::Chaos;

const NODES: u32 = 6;

struct Run {
    chaos: Chaos,
    /// Committed lists that any node has known. Nodes may learn of them late, and in any order.
    lists: Vec<Members>,
    snapshots: u64,
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut chaos = Chaos::new(seed);
        let founders = 1 + chaos.random.below(4) as u32;
        let mut cluster = Cluster::founded(NODES, founders, chaos.cluster.limits, seed);
        cluster.has_clocks = chaos.cluster.has_clocks;
        cluster.start_all();
        chaos.cluster = cluster;
        Self { chaos, lists: Vec::new(), snapshots: 0 }
    }

    fn leader(&mut self) -> Option<u32> {
        let cluster = &mut self.chaos.cluster;
        let leading = (1..=NODES).filter_map(|n| {
            cluster
                .status(n)
                .filter(|status| status.role == RoleName::Leader)
                .map(|status| (status.term, n))
        });
        leading.max().map(|(_, n)| n)
    }

    fn step(&mut self) {
        let (n, other) = (self.chaos.any_node(), self.chaos.any_node());
        if !self.chaos.cluster.is_running(n) {
            return self.chaos.step();
        }
        match self.chaos.random.below(80) {
            0..=2 => self.change(n, other),
            3 => self.follow(n, false),
            4 => self.install(n, other),
            5 => self.release(n),
            // Without calm spells hardly a change would be committed.
            6 if self.chaos.random.one_in(4) => self.calm(),
            _ => self.chaos.step(),
        }
    }

    /// Asks for any step, often at a replica that only believes that it leads.
    fn change(&mut self, n: u32, node: u32) {
        let at = self.leader().filter(|_| self.chaos.random.one_in(2)).unwrap_or(n);
        let steps = [Step::AddLearner, Step::Promote, Step::Promote, Step::Demote, Step::Remove];
        let step = steps[self.chaos.random.below(5) as usize];
        let _ = self.chaos.cluster.change(at, (step, node), None);
        self.chaos.cluster.pump(at);
    }

    fn follow(&mut self, n: u32, is_newest: bool) {
        for source in 1..=NODES {
            let known = self.chaos.cluster.status(source).map(|status| status.committed_list);
            let Some(list) = known else { continue };
            match self.lists.binary_search_by_key(&list.index, |known_list| known_list.index) {
                Ok(at) => assert_eq!(self.lists[at], list, "committed lists never change"),
                Err(at) => self.lists.insert(at, list),
            }
        }
        let back = if is_newest { 0 } else { self.chaos.random.below(3) as usize };
        let Some(list) = self.lists.iter().rev().nth(back) else { return };
        self.chaos.cluster.follow(n, list);
    }

    /// Begins an installation, or ends one; anything may happen between the two.
    fn install(&mut self, n: u32, sender: u32) {
        let cluster = &mut self.chaos.cluster;
        if cluster.begin_install(n).is_ok() {
            cluster.pump(n);
        } else if sender != n && cluster.is_running(sender) && cluster.snapshot(sender, n).is_ok() {
            let node = cluster.node(n);
            node.flushed = node.applied.len() as u64;
            self.snapshots += 1;
        }
    }

    /// Releases all applied entries, as a node does when its log is over its limit.
    fn release(&mut self, n: u32) {
        let cluster = &mut self.chaos.cluster;
        if cluster.status(n).is_some() && !cluster.node(n).log.may_be_installing() {
            let upto = LogIndex(cluster.node(n).applied.len() as u64);
            cluster.node(n).flushed = upto.0;
            cluster.machine(n).released(GROUP, upto);
            cluster.node(n).log.release(upto);
        }
    }

    /// 50 ms without faults, in which the running nodes act as their control planes would.
    fn calm(&mut self) {
        self.chaos.cluster.advance(50_000_000);
        for n in 1..=NODES {
            if self.chaos.cluster.is_running(n) {
                self.follow(n, true);
                let sender = self.chaos.any_node();
                self.install(n, sender);
                self.chaos.cluster.tick(n);
                if self.chaos.random.one_in(10) {
                    let now = self.chaos.cluster.now();
                    let _ = self.chaos.cluster.machine(n).campaign(now, GROUP, true);
                    self.chaos.cluster.pump(n);
                }
            }
        }
        self.chaos.cluster.settle(&[]);
    }

    /// Ends the faults. Every member must then apply all committed entries, and a new one.
    fn heal(&mut self) {
        for n in 1..=NODES {
            if !self.chaos.cluster.is_running(n) {
                self.chaos.cluster.start(index_of(n));
            }
            self.chaos.cluster.machine(n).set_space(FreeSpace::Enough);
        }
        let before = self.chaos.cluster.seen.committed().len();
        let mut asked = None;
        for token in (1..=600).map(|round| u64::MAX - round) {
            self.calm();
            let Some(leader) = self.leader() else { continue };
            let cluster = &mut self.chaos.cluster;
            let status = cluster.status(leader).expect("it leads");
            if asked != Some(status.term) && cluster.propose(leader, token, &token.to_be_bytes()) {
                asked = Some(status.term);
            }
            let all: Vec<_> = cluster.seen.committed().values().cloned().collect();
            let has_all = |node: NodeId| cluster.states[index_of(node.0)].applied == all;
            if all.len() > before && status.list.nodes().all(has_all) {
                return;
            }
        }
        let all: Vec<_> = (1..=NODES).map(|n| self.chaos.cluster.status(n)).collect();
        panic!("no service after the faults ended: {all:#?}");
    }
}

fn run(seed: u64) -> [u64; 3] {
    let mut run = Run::new(seed);
    for _ in 0..4_000 {
        run.step();
        run.chaos.cluster.seen.lines.clear();
    }
    run.heal();
    let history = &run.chaos.cluster.seen;
    history.judge_superseded();
    assert!(
        history.acknowledged <= history.committed().len() as u64,
        "acknowledged entries survive"
    );
    [history.acknowledged, run.lists.len() as u64 - 1, run.snapshots]
}

#[test]
fn nothing_acknowledged_is_lost_while_members_change_at_random() {
    let (count, total) = seeds::run_all(env!("CARGO_PKG_NAME"), "changes", 300, run);
    println!("acknowledged, changes, snapshots: {total:?}");
    assert!(
        count < 100 || total.iter().all(|sum| *sum >= count / 2),
        "too little happened: {total:?}"
    );
}
