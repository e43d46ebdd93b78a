//! Clients of a cluster. Each has a connection to a node, sends one statement at a time, and
//! reports the outcome to its checker. It reconnects when it loses its node. A transaction is sent
//! as one text, or statement by statement, so that other transactions interleave.
//!
//! `processes` has the same clients for nodes that are processes.

mod processes;

use phantom_base::{Random, SeededRandom};
use phantom_catalog::{Distribution, Table};
use phantom_types::TypeId;

use super::client::{Answer, Client, Progress};
use super::control;
use super::judges::{Asked, Judges, bank, relations};
use crate::cluster::Cluster;
use crate::shards::distribution;

const CLIENTS_A_NODE: usize = 2;
pub const SCAN: &str = "SELECT id, v FROM rows ORDER BY id";
pub const COUNT: &str = "SELECT n FROM counter WHERE id = 1";

/// Creates the tables, while no faults are injected.
pub fn prepare(cluster: &mut Cluster) {
    let rows = [("id", TypeId::INT8, -1), ("v", TypeId::TEXT, -1)];
    create(cluster, control::table(0, "rows", &rows));
    let counter = [("id", TypeId::INT4, -1), ("n", TypeId::INT8, -1)];
    create(cluster, control::table(1, "counter", &counter));
    let registers = [("id", TypeId::INT8, -1), ("v", TypeId::INT8, -1)];
    create(cluster, control::table(20, "registers", &registers));
    let accounts = [("id", TypeId::INT8, -1), ("v", TypeId::INT8, -1)];
    create(cluster, control::table(21, "accounts", &accounts));
    let transfers = ["id", "source", "target", "amount"].map(|name| (name, TypeId::INT8, -1));
    create(cluster, control::table(22, "transfers", &transfers));
    let lists = [("id", TypeId::INT8, -1), ("v", TypeId::TEXT, -1)];
    create(cluster, control::table(23, "lists", &lists));
    let shards = cluster.shards;
    for table in relations::tables(&mut cluster.random, shards) {
        create(cluster, table);
    }
    create(cluster, control::table(28, "jobs", &[("id", TypeId::INT8, -1)]));
    let parts = [("id", TypeId::INT8, -1), ("n", TypeId::INT8, -1), ("v", TypeId::TEXT, -1)];
    create(cluster, control::table(29, "parts", &parts));
    let altered = ["id", "a", "b"].map(|name| (name, TypeId::INT8, -1));
    create(cluster, control::table(30, "altered", &altered));
    let answer = cluster.ask(0, &bank::opening());
    assert_eq!(answer.tag, "INSERT 0 5", "{answer:?}");
    let other = 1.min(cluster.nodes.len() - 1);
    let answer = cluster.ask(other, "INSERT INTO counter VALUES (1, 0)");
    assert_eq!(answer.tag, "INSERT 0 1", "{answer:?}");
}

/// Makes a table. A cluster with shards distributes most of them; the others bring the catalog's group into commits.
fn create(cluster: &mut Cluster, mut table: Table) {
    if cluster.shards > 0 && !cluster.random.one_in(6) {
        // In some clusters, the shards check their foreign keys against a reference table.
        let is_reference =
            table.name == "parents" && relations::has_reference_parents(cluster.shards);
        table.distribution =
            if is_reference { Distribution::Reference } else { distribution(cluster.shards) };
    } else if cluster.spare_shards > 0 && cluster.random.one_in(2) {
        // A split may retire this set for the other tables.
        table.distribution = Distribution::home(crate::shards::sets(1).start);
    }
    cluster.create(0, &table);
}

enum Doing {
    /// No connection.
    Away,
    Greeting(Client),
    Idle(Client),
    Statement(Client, Asked, Rest),
}

/// The remainder of a transaction that is sent statement by statement.
#[derive(Default)]
struct Rest {
    /// In reverse order: the last text is sent next.
    texts: Vec<String>,
    rows: Vec<Vec<Option<String>>>,
}

impl Rest {
    /// Decides at random whether a text is sent whole. Returns the first text to send, and the
    /// rest.
    fn behind_first(mut text: String, random: &mut SeededRandom) -> (String, Self) {
        let mut rest = Self::default();
        if text.starts_with("BEGIN") && random.one_in(2) {
            rest.texts = text.rsplit("; ").map(str::to_owned).collect();
            text = rest.texts.pop().expect("a text has a first statement");
        }
        (text, rest)
    }

    /// Records an answer. Returns the whole transaction's answer if it has finished or failed.
    fn took(&mut self, answer: Answer) -> Option<Answer> {
        self.rows.extend(answer.rows);
        let has_ended = answer.error.is_some() || self.texts.is_empty();
        has_ended.then(|| Answer { rows: std::mem::take(&mut self.rows), ..answer })
    }
}

struct Worker {
    node: usize,
    doing: Doing,
}

/// All clients.
pub struct Workload {
    workers: Vec<Worker>,
    /// A waiting client disconnects once in this many steps; 0 means never.
    pub impatience: u64,
}

impl Workload {
    pub fn new(nodes: usize) -> Self {
        let nodes = (0..nodes).flat_map(|node| [node; CLIENTS_A_NODE]);
        let workers = nodes.map(|node| Worker { node, doing: Doing::Away }).collect();
        Self { workers, impatience: 0 }
    }

    /// Advances every client as far as possible. New statements start only if `goes_on`.
    pub fn step(&mut self, cluster: &mut Cluster, judges: &mut Judges, goes_on: bool) {
        for worker in &mut self.workers {
            let doing = std::mem::replace(&mut worker.doing, Doing::Away);
            let waits = matches!(doing, Doing::Statement(..));
            let leaves = waits && self.impatience > 0 && cluster.random.one_in(self.impatience);
            worker.doing = match doing {
                Doing::Statement(client, asked, _) if leaves => {
                    client.close();
                    judges.lost(asked);
                    Doing::Away
                }
                doing => next(doing, worker.node, cluster, judges, goes_on),
            };
        }
    }

    /// The number of clients that wait for an answer, or have a block to end.
    pub fn busy_clients(&self) -> usize {
        let is_busy = |worker: &&Worker| match &worker.doing {
            Doing::Away => false,
            Doing::Idle(client) => client.is_in_block(),
            Doing::Greeting(_) | Doing::Statement(..) => true,
        };
        self.workers.iter().filter(is_busy).count()
    }
}

fn next(
    doing: Doing,
    node: usize,
    cluster: &mut Cluster,
    judges: &mut Judges,
    goes_on: bool,
) -> Doing {
    match doing {
        Doing::Away => {
            if !goes_on || cluster.nodes[node].up.is_none() || cluster.is_paused(node) {
                return Doing::Away;
            }
            Doing::Greeting(Client::connect(cluster, node))
        }
        Doing::Greeting(mut client) => match client.pump(cluster) {
            Progress::Waiting => Doing::Greeting(client),
            Progress::Answered(answer) => {
                assert_eq!(answer.error, None, "a greeting or ROLLBACK");
                Doing::Idle(client)
            }
            Progress::Lost => Doing::Away,
        },
        Doing::Idle(mut client) if client.is_in_block() => {
            client.query("ROLLBACK");
            Doing::Greeting(client)
        }
        Doing::Idle(client) if !goes_on => Doing::Idle(client),
        Doing::Idle(mut client) => {
            let (asked, text, values) = judges.draw(&mut cluster.random);
            let (text, rest) = Rest::behind_first(text, &mut cluster.random);
            send(&mut client, &text, &values, cluster.random.one_in(4));
            Doing::Statement(client, asked, rest)
        }
        Doing::Statement(mut client, asked, mut rest) => match client.pump(cluster) {
            Progress::Waiting => Doing::Statement(client, asked, rest),
            Progress::Answered(answer) => {
                if let Some(answer) = rest.took(answer) {
                    judges.end(&asked, &answer);
                    return Doing::Idle(client);
                }
                client.query(&rest.texts.pop().expect("else it has ended"));
                Doing::Statement(client, asked, rest)
            }
            Progress::Lost => {
                judges.lost(asked);
                Doing::Away
            }
        },
    }
}

/// Sends a statement, either with separate parameters as drivers do, or with the values in its
/// text. Several statements at once must be sent as text.
fn send(client: &mut Client, text: &str, values: &[String], as_text: bool) {
    if as_text || text.contains(';') {
        let quote = |text: String, (n, value): (usize, &String)| {
            text.replace(&format!("${}", n + 1), &format!("'{value}'"))
        };
        client.query(&values.iter().enumerate().fold(text.to_owned(), quote));
    } else {
        client.execute(text, values);
    }
}
