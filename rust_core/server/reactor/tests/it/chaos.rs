//! Random faults on every socket. Each statement must end with its own answer, and no resources may
//! remain once all clients have gone.

use phantom_base::{Random, SeededRandom};
use phantom_reactor::net::sim::SimTrouble;
use phantom_sim::{MS, Simulation};

use crate::client::{Client, query, startup};
use crate::cluster::{Cluster, PG, Plan};

const CLIENTS: usize = 8;

struct Asking {
    client: Client,
    node: usize,
    asked: Vec<u64>,
}

impl Asking {
    fn new(cluster: &Cluster, node: usize) -> Self {
        Self { client: Client::connect(cluster, node), node, asked: Vec::new() }
    }

    /// A client that does not wait for the greeting: it sends its first statement with its startup
    /// message.
    fn in_haste(cluster: &Cluster, node: usize, number: u64) -> Self {
        let mut client = Client::dial(cluster, node, PG);
        client.say(&[startup(), query(&format!("SELECT {number}"))].concat());
        Self { client, node, asked: vec![number] }
    }

    /// Checks that the answers received match the queries sent, in order.
    fn check(&self) {
        let values = self.client.values();
        let asked: Vec<String> = self.asked.iter().map(u64::to_string).collect();
        assert!(asked.starts_with(&values), "{values:?} for {asked:?}");
    }
}

fn run(seed: u64) -> u64 {
    let mut cluster =
        Cluster::serving(Plan { seed, session_threads: (seed % 2 * 2) as u8, ..Plan::of(3) });
    let mut random = SeededRandom::new(seed).fork(7);
    let mut one_in = |most: u64| if random.one_in(2) { 0 } else { 2 + random.below(most) };
    let (short, again, slow) = (one_in(10), one_in(10), one_in(50));
    let (reset, hang_up, flip) = (one_in(200), one_in(100), one_in(400));
    let (haste, killed) = (one_in(4), one_in(50));
    let delay_max = 1 + random.below(10 * MS);
    let trouble = SimTrouble { short, again, slow, flip, carried: 2, nodes: 3, delay_max };
    cluster.net.set_trouble(trouble);
    let mut all: Vec<_> = (0..CLIENTS).map(|n| Asking::new(&cluster, n % 3)).collect();
    // Clients that send their startup message and are killed at once.
    let mut passing: Vec<Client> = Vec::new();
    let mut answered = 0;
    for tick in 0..1_500 {
        let sometimes =
            |random: &mut SeededRandom, one_in: u64| one_in > 0 && random.one_in(one_in);
        if sometimes(&mut random, reset) {
            let (a, b) = (random.below(3) as usize, random.below(4) as usize);
            cluster.net.reset(a, b);
            cluster.net.reset(b, a);
        }
        if sometimes(&mut random, killed) {
            passing.push(Client::connect(&cluster, random.below(3) as usize));
        }
        for mut client in std::mem::take(&mut passing) {
            client.pump();
            if client.unsaid() == 0 { client.abort() } else { passing.push(client) }
        }
        for asking in &mut all {
            asking.client.pump();
            if asking.client.has_ended || sometimes(&mut random, hang_up) {
                asking.check();
                answered += asking.client.values().len() as u64;
                let next = if sometimes(&mut random, haste) {
                    Asking::in_haste(&cluster, asking.node, tick)
                } else {
                    Asking::new(&cluster, asking.node)
                };
                std::mem::replace(asking, next).client.close();
            } else if asking.client.ready() > asking.asked.len() {
                asking.asked.push(tick);
                asking.client.say(&query(&format!("SELECT {tick}")));
            }
        }
        let time = 1 + random.below(3 * MS);
        cluster.pass(time);
        (0..3).for_each(|n| cluster.run(n, random.below(20)));
    }
    cluster.net.set_trouble(SimTrouble::default());
    for asking in &mut all {
        cluster.until("every statement ends", |_| {
            asking.client.pump();
            asking.client.has_ended || asking.client.ready() > asking.asked.len()
        });
        asking.check();
        answered += asking.client.values().len() as u64;
    }
    all.into_iter().map(|asking| asking.client).chain(passing).for_each(Client::close);
    cluster.until("nothing is held", |cluster| {
        (0..3).all(|n| {
            let (_, sessions, links) = cluster.up(n).connections.counts();
            let counted = cluster.counter(n, "sessions") + cluster.counter(n, "flows");
            sessions == 0 && counted == 0 && links == 2
        })
    });
    answered
}

#[test]
#[ignore = "slow"]
fn every_statement_ends_and_closed_connections_hold_no_resources() {
    let seeds = std::env::var("PHANTOM_SEEDS").map_or(20, |count| count.parse().unwrap());
    let first = std::env::var("PHANTOM_FIRST_SEED").map_or(1, |first| first.parse().unwrap());
    let answered: u64 = (first..first + seeds)
        .map(|seed| {
            println!("seed {seed}");
            run(seed)
        })
        .sum();
    assert!(answered > 100 * seeds, "too little happened: {answered}");
}
