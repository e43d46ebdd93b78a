//! Two accounts in two shards, and the steps of a transfer between them.

use phantom_base::{GroupId, NodeId};
use phantom_catalog::{Distribution, Table};
use phantom_reactor::traffic::Command;
use phantom_sim::Simulation;
use phantom_types::{Datum, TypeId};

use super::transactions::{Action, commit_command};
use super::{distribution, group_of, sets};
use crate::cluster::Cluster;
use crate::statements::client::{Answer, Client};
use crate::statements::control;
use crate::statements::resets::{answered, connected};

/// The node of the transfer's client. It leads no shard.
pub const GATEWAY: usize = 0;
/// Long enough for any statement that does not wait, and too short for a commit to expire.
pub const WAIT_STEPS: u64 = 2_000;

/// Two accounts of 100 each. Account `n` lies in shard `n`, which node `n + 1` leads.
pub struct Bank {
    pub cluster: Cluster,
    pub ids: [i64; 2],
    pub groups: [GroupId; 2],
}

impl Bank {
    /// A bank whose commits are not announced, so that each step waits for the coordinator.
    pub fn open(seed: u64) -> Self {
        let mut cluster = Cluster::new(seed, 3);
        cluster.announces_commits = false;
        Self::on(cluster)
    }

    pub fn on(mut cluster: Cluster) -> Self {
        cluster.shards = 2;
        (0..3).for_each(|n| cluster.start(n));
        let columns = ["id", "v"].map(|name| (name, TypeId::INT8, -1));
        let table =
            Table { distribution: distribution(2), ..control::table(0, "accounts", &columns) };
        cluster.create(1, &table);
        let ids = [0, 1].map(|shard| (1..100).find(|id| shard_of(*id) == shard).unwrap());
        let mut bank = Self { cluster, ids, groups: [0, 1].map(|n| group_of(sets(2).start + n)) };
        for (n, id) in ids.iter().enumerate() {
            bank.move_leader(n, n + 1);
            let insert = format!("INSERT INTO accounts VALUES ({id}, 100)");
            assert_eq!(bank.cluster.ask(1, &insert).error, None);
        }
        bank
    }

    /// Runs a test with and without intents: a cluster's seed sets the size of a large transaction.
    pub fn each(test: impl Fn(Self)) {
        (0..4).for_each(|seed| test(Self::open(seed)));
    }

    pub fn move_leader(&mut self, shard: usize, to: usize) {
        let (group, target) = (self.groups[shard], NodeId(to as u32 + 1));
        self.cluster.calm_until("the shard has its leader", |cluster| {
            let leaders = [0, 1, 2].map(|n| cluster.leader(n, group));
            if leaders == [target.0; 3] {
                return Some(());
            }
            for n in (0..3).filter(|n| *n != to && leaders[*n] as usize == n + 1) {
                let token = cluster.token();
                cluster.post(n, Command::Leave(token, group, target));
            }
            cluster.steps(100);
            None
        });
    }

    pub fn add(&self, account: usize, amount: i64) -> String {
        format!("UPDATE accounts SET v = v + {amount} WHERE id = {}", self.ids[account])
    }

    pub fn read(&self, account: usize) -> String {
        format!("SELECT v FROM accounts WHERE id = {}", self.ids[account])
    }

    pub fn create_rates(&mut self) {
        let rates = control::table(1, "rates", &["id", "v"].map(|name| (name, TypeId::INT8, -1)));
        self.cluster.create(1, &Table { distribution: Distribution::Reference, ..rates });
    }

    pub fn answer(&mut self, client: &mut Client) -> Answer {
        self.cluster.calm_until("an answer", |cluster| answered(cluster, client))
    }

    /// Runs a text; returns its SQLSTATE if it fails.
    pub fn run(&mut self, client: &mut Client, text: &str) -> Option<String> {
        client.query(text);
        self.answer(client).error.map(|(code, _)| code)
    }

    /// A new session that has run a text.
    pub fn session(&mut self, node: usize, text: &str) -> Client {
        let mut client = connected(&mut self.cluster, node);
        assert_eq!(self.run(&mut client, text), None, "{text}");
        client
    }

    /// A session that has moved 10 from the first account to the second, and not committed.
    pub fn transfer(&mut self) -> Client {
        self.session(GATEWAY, &format!("BEGIN; {}; {}", self.add(0, -10), self.add(1, 10)))
    }

    /// The same once both parts are prepared. No coordinator acts until `resume`.
    pub fn prepared_transfer(&mut self) -> Client {
        let mut client = self.transfer();
        self.prepare(&mut client);
        client
    }

    /// Sends COMMIT, holds the coordinators back, and waits until two parts are prepared.
    pub fn prepare(&mut self, client: &mut Client) {
        self.cluster.hosts.iter_mut().for_each(|node| node.coordinator_waits_until = u64::MAX);
        client.query("COMMIT");
        self.until_all_count("prepared_parts", 2);
        self.cluster.steps(100);
    }

    pub fn resume(&mut self) {
        self.cluster.hosts.iter_mut().for_each(|node| node.coordinator_waits_until = 0);
    }

    /// Acts as the coordinator of the gateway's first commit.
    pub fn command(&mut self, commands: &[Action]) {
        self.cluster.post(GATEWAY, commit_command(1, commands));
        self.cluster.steps(1_000);
    }

    pub fn until_all_count(&mut self, name: &str, count: u64) {
        let has_count = |cluster: &mut Cluster| (0..3).all(|n| cluster.counter(n, name) == count);
        self.cluster.calm_until(name, |cluster| has_count(cluster).then_some(()));
    }

    /// A spanning read of both accounts, in their order.
    pub fn select(&self) -> String {
        format!("SELECT v FROM accounts ORDER BY id <> {}", self.ids[0])
    }

    /// Waits until nothing is prepared, and checks the balances on every node.
    pub fn ends_with(&mut self, expected: [i64; 2]) {
        self.until_all_count("prepared_parts", 0);
        for n in 0..3 {
            let select = self.select();
            assert_eq!(balances(&self.cluster.ask(n, &select)), expected, "node {n}");
        }
    }
}

/// The shard of an account.
pub fn shard_of(id: i64) -> u32 {
    let Distribution::Hash(sharding) = distribution(2) else { unreachable!("it has shards") };
    sharding.set_of_value(&Datum::Int8(id)) - sets(2).start
}

pub fn balances(answer: &Answer) -> Vec<i64> {
    assert_eq!(answer.error, None);
    answer.rows.iter().map(|row| row[0].as_ref().unwrap().parse().unwrap()).collect()
}
