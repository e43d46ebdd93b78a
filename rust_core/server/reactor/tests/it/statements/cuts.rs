//! One link is cut for good, in one direction or both. Every node must serve again in time, and
//! no workload may show an anomaly.

use phantom_base::{Nanos, Random};
use phantom_sim::{MS, Simulation, seeds, trouble};
use phantom_types::TypeId;

use super::control;
use super::judges::{Judges, relations};
use super::resets::{answered, connected};
use super::workload::{Workload, prepare};
use crate::cluster::Cluster;
use crate::shards::distribution;

const SERVES_WITHIN_NS: Nanos = 10_000 * MS;
/// The rows that each node updates: enough to touch all shards.
const ROWS: usize = 12;

struct Run {
    cluster: Cluster,
    workload: Workload,
    judges: Judges,
}

impl Run {
    fn new(seed: u64, nodes: usize) -> Self {
        let mut cluster = Cluster::new(seed, nodes as u32);
        (cluster.shards, cluster.has_detours) = (3, true);
        (0..nodes).for_each(|n| cluster.start(n));
        prepare(&mut cluster);
        let mut table =
            control::table(40, "probes", &["id", "v"].map(|name| (name, TypeId::INT8, -1)));
        table.distribution = distribution(3);
        cluster.create(0, &table);
        let fill = format!("INSERT INTO probes SELECT generate_series(0, {}), 0", nodes * ROWS);
        assert_eq!(cluster.ask(0, &fill).error, None);
        let mut judges = Judges::across_shards(&mut cluster.random);
        judges.relations.allows_duplicates = relations::has_reference_parents(cluster.shards);
        let mut run = Self { cluster, workload: Workload::new(nodes), judges };
        (0..run.cluster.random.below(200)).for_each(|_| run.step());
        run
    }

    fn step(&mut self) {
        self.cluster.calm_step(5 * MS);
        self.workload.step(&mut self.cluster, &mut self.judges, true);
    }

    /// Asserts that each running node commits a write to all shards in time.
    fn assert_progress(&mut self) {
        let deadline = self.cluster.now() + SERVES_WITHIN_NS;
        let up: Vec<_> = (0..self.cluster.nodes.len()).filter(|n| self.cluster.is_up(*n)).collect();
        let update = |n| format!("UPDATE probes SET v = v + 1 WHERE id / {ROWS} = {n}");
        let mut waiting: Vec<_> =
            up.iter().map(|n| (*n, connected(&mut self.cluster, *n))).collect();
        for (n, client) in &mut waiting {
            client.query(&update(*n));
        }
        while let Some((n, _)) = waiting.first() {
            assert!(self.cluster.now() < deadline, "node {n} does not serve");
            self.step();
            waiting.retain_mut(|(n, client)| match answered(&mut self.cluster, client) {
                Some(answer) if answer.error.is_some() => {
                    client.query(&update(*n));
                    true
                }
                answer => answer.is_none(),
            });
        }
    }

    /// Returns the node that holds more connections to peers than its own links need.
    fn relay(&mut self) -> usize {
        self.cluster.calm_until("a node relays", |cluster| {
            (0..cluster.nodes.len()).find(|n| {
                let (connections, sessions, links) = cluster.up(*n).connections.counts();
                connections >= sessions + 2 * links + 4
            })
        })
    }
}

fn run(seed: u64) -> [u64; 1] {
    let nodes = [3, 5][(seed % 2) as usize];
    let mut run = Run::new(seed, nodes);
    let a = trouble::any(&mut run.cluster);
    let b = (a + 1 + run.cluster.random.below(nodes as u64 - 1) as usize) % nodes;
    match run.cluster.random.below(3) {
        0 => run.cluster.cut(a, b),
        1 => run.cluster.lose(a, b),
        _ => [(a, b), (b, a)].into_iter().for_each(|(from, to)| run.cluster.lose(from, to)),
    }
    run.assert_progress();
    let relay = run.relay();
    if nodes > 3 {
        run.cluster.crash(relay, phantom_vfs::Crash::LoseAll);
        run.assert_progress();
        run.cluster.start(relay);
    }
    let Run { cluster, workload, judges } = &mut run;
    let settled = cluster.now() + SERVES_WITHIN_NS;
    cluster.calm_until("all statements end", |cluster| {
        workload.step(cluster, judges, false);
        (workload.busy_clients() == 0 && cluster.now() > settled).then_some(())
    });
    judges.judge(nodes, |n, text| cluster.ask(n, text));
    [judges.bank.done[0] + judges.lists.done.iter().sum::<u64>()]
}

#[test]
#[ignore = "slow"]
fn every_node_serves_while_one_link_is_cut() {
    let (seeds, [commits]) = seeds::run_all(env!("CARGO_PKG_NAME"), "one_link_is_cut", 50, run);
    assert!(seeds < 10 || commits > 0, "the workloads have committed nothing");
}
