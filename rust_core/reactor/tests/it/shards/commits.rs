//! A transfer between two shards, stopped at the steps of its commit that random faults seldom hit.

use phantom_base::{GroupId, NodeId, marks};
use phantom_query::catalog::{Index, IndexKey, Table};
use phantom_reactor::traffic::Command;
use phantom_sim::{MS, Simulation};
use phantom_types::{Datum, TypeId};
use phantom_vfs::Crash;

use super::transactions::{Action, commit_command};
use super::{distribution, group_of, sets};
use crate::cluster::Cluster;
use crate::statements::client::{Answer, Client};
use crate::statements::control;
use crate::statements::resets::{answered, connected, small_steps};

/// The node of the transfer's client. It leads no shard.
const GATEWAY: usize = 0;
/// Long enough for any statement that does not wait, and too short for a commit to expire.
const WAIT_STEPS: u64 = 2_000;

/// Two accounts of 100 each. Account `n` lies in shard `n`, which node `n + 1` leads.
struct Bank {
    cluster: Cluster,
    ids: [i64; 2],
    groups: [GroupId; 2],
}

impl Bank {
    fn open(seed: u64) -> Self {
        let mut cluster = Cluster::new(seed, 3);
        cluster.shards = 2;
        (0..3).for_each(|n| cluster.start(n));
        let columns = ["id", "v"].map(|name| (name, TypeId::INT8, -1));
        let table =
            Table { distribution: distribution(2), ..control::table(0, "accounts", &columns) };
        cluster.create(1, &table);
        let (sharding, sets) = (table.sharding().unwrap(), [0, 1].map(|n| sets(2).start + n));
        let id_in = |set| (1..100).find(|id| sharding.set_of_value(&Datum::Int8(*id)) == set);
        let ids = sets.map(|set| id_in(set).unwrap());
        let mut bank = Self { cluster, ids, groups: sets.map(group_of) };
        for (n, id) in ids.iter().enumerate() {
            bank.move_leader(n, n + 1);
            let insert = format!("INSERT INTO accounts VALUES ({id}, 100)");
            assert_eq!(bank.cluster.ask(1, &insert).error, None);
        }
        bank
    }

    /// Runs a test with and without intents: a cluster's seed sets the size of a large transaction.
    fn each(test: impl Fn(Self)) {
        (0..4).for_each(|seed| test(Self::open(seed)));
    }

    fn move_leader(&mut self, shard: usize, to: usize) {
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

    fn add(&self, account: usize, amount: i64) -> String {
        format!("UPDATE accounts SET v = v + {amount} WHERE id = {}", self.ids[account])
    }

    fn answer(&mut self, client: &mut Client) -> Answer {
        self.cluster.calm_until("an answer", |cluster| answered(cluster, client))
    }

    /// Runs a text; returns its SQLSTATE if it fails.
    fn run(&mut self, client: &mut Client, text: &str) -> Option<String> {
        client.query(text);
        self.answer(client).error.map(|(code, _)| code)
    }

    /// A new session that has run a text.
    fn session(&mut self, node: usize, text: &str) -> Client {
        let mut client = connected(&mut self.cluster, node);
        assert_eq!(self.run(&mut client, text), None, "{text}");
        client
    }

    /// A session that has moved 10 from the first account to the second, and not committed.
    fn transfer(&mut self) -> Client {
        self.session(GATEWAY, &format!("BEGIN; {}; {}", self.add(0, -10), self.add(1, 10)))
    }

    /// The same once both parts are prepared. No coordinator acts until `resume`.
    fn prepared_transfer(&mut self) -> Client {
        let mut client = self.transfer();
        self.prepare(&mut client);
        client
    }

    /// Sends COMMIT, holds the coordinators back, and waits until two parts are prepared.
    fn prepare(&mut self, client: &mut Client) {
        self.cluster.hosts.iter_mut().for_each(|node| node.coordinator_waits_until = u64::MAX);
        client.query("COMMIT");
        self.until_all_count("prepared_parts", 2);
        self.cluster.steps(100);
    }

    fn resume(&mut self) {
        self.cluster.hosts.iter_mut().for_each(|node| node.coordinator_waits_until = 0);
    }

    /// Acts as the coordinator of the gateway's first commit.
    fn command(&mut self, commands: &[Action]) {
        self.cluster.post(GATEWAY, commit_command(1, commands));
        self.cluster.steps(1_000);
    }

    fn until_all_count(&mut self, name: &str, count: u64) {
        let has_count = |it: &mut Cluster| (0..3).all(|n| it.counter(n, name) == count);
        self.cluster.calm_until(name, |cluster| has_count(cluster).then_some(()));
    }

    /// A spanning read of both accounts, in their order.
    fn select(&self) -> String {
        format!("SELECT v FROM accounts ORDER BY id <> {}", self.ids[0])
    }

    /// Waits until nothing is prepared, and checks the balances on every node.
    fn ends_with(&mut self, expected: [i64; 2]) {
        self.until_all_count("prepared_parts", 0);
        for n in 0..3 {
            let select = self.select();
            assert_eq!(balances(&self.cluster.ask(n, &select)), expected, "node {n}");
        }
    }
}

fn balances(answer: &Answer) -> Vec<i64> {
    assert_eq!(answer.error, None);
    answer.rows.iter().map(|row| row[0].as_ref().unwrap().parse().unwrap()).collect()
}

#[test]
fn one_refused_vote_aborts_the_other_part() {
    Bank::each(|mut bank| {
        let mut client = bank.transfer();
        bank.move_leader(1, 1);
        assert_eq!(bank.run(&mut client, "COMMIT").as_deref(), Some("40001"));
        bank.ends_with([100, 100]);
    });
    assert!(marks::count("a_prepared_part_is_aborted") > 0);
}

#[test]
fn a_spanning_read_waits_for_a_commit_that_is_acknowledged_but_not_resolved() {
    Bank::each(|mut bank| {
        let mut client = bank.prepared_transfer();
        bank.command(&[("answer", Vec::new())]);
        assert_eq!(bank.answer(&mut client).error, None);
        client.query(&bank.select());
        assert_eq!(small_steps(&mut bank.cluster, &mut client, 100), None);
        bank.resume();
        assert_eq!(balances(&bank.answer(&mut client)), [90, 110]);
    });
}

#[test]
fn a_spanning_read_waits_for_a_part_that_has_only_an_entry_of_a_unique_index() {
    let mut bank = Bank::open(1);
    let columns = ["id", "code"].map(|name| (name, TypeId::INT8, -1));
    let Table { oid, storage_id, .. } = control::table(2, "", &[]);
    let keys = vec![IndexKey { column: 2, descending: false, nulls_first: false }];
    let name = "cards_code".to_owned();
    let indexes = vec![Index { oid, storage_id, name, keys, is_unique: true, ..Index::default() }];
    let cards = control::table(1, "cards", &columns);
    bank.cluster.create(1, &Table { distribution: distribution(2), indexes, ..cards });
    // The row belongs to the first shard, and its code to the second.
    let [id, code] = bank.ids;
    let mut client =
        bank.session(GATEWAY, &format!("BEGIN; INSERT INTO cards VALUES ({id}, {code})"));
    bank.prepare(&mut client);
    bank.command(&[("answer", Vec::new()), ("commit", vec![bank.groups[0].0])]);
    assert_eq!(bank.answer(&mut client).error, None);
    client.query(&format!("SELECT id FROM cards WHERE code = {code}"));
    assert_eq!(small_steps(&mut bank.cluster, &mut client, 100), None);
    bank.resume();
    assert_eq!(balances(&bank.answer(&mut client)), [id]);
}

#[test]
fn a_prepared_part_keeps_its_locks_under_a_new_leader() {
    Bank::each(|mut bank| {
        let mut client = bank.prepared_transfer();
        bank.move_leader(0, 2);
        let mut other = connected(&mut bank.cluster, 1);
        other.query(&bank.add(0, 1));
        assert_eq!(small_steps(&mut bank.cluster, &mut other, WAIT_STEPS), None);
        bank.resume();
        assert_eq!((bank.answer(&mut client).error, bank.answer(&mut other).error), (None, None));
        bank.ends_with([91, 110]);
    });
    assert!(marks::count("a_new_leader_restores_prepared_parts") > 0);
}

#[test]
fn an_outcome_outlasts_a_coordinator_that_forgets_early_and_dies() {
    Bank::each(|mut bank| {
        let _client = bank.prepared_transfer();
        bank.command(&[("commit", vec![bank.groups[0].0])]);
        bank.command(&[("forget", Vec::new())]);
        bank.cluster.end(GATEWAY, true, Crash::LoseAll);
        bank.resume();
        bank.cluster.start(GATEWAY);
        bank.cluster.steps(3_000);
        bank.ends_with([90, 110]);
        // Recovery drops the outcomes a minute after the commit.
        bank.until_all_count("commit_outcomes", 2);
        (0..1_000).for_each(|_| bank.cluster.calm_step(50 * MS));
        bank.until_all_count("commit_outcomes", 0);
    });
    assert!(marks::count("a_prepared_part_is_recovered") > 0);
}

#[test]
fn a_client_gets_its_answer_although_its_coordinator_hangs() {
    let mut bank = Bank::open(1);
    let mut client = bank.prepared_transfer();
    bank.resume();
    bank.cluster.hosts[GATEWAY].coordinator_waits_until = u64::MAX;
    assert_eq!(bank.answer(&mut client).error, None);
    // The answer leaves at the last vote. The gateway waits ten seconds more for its coordinator.
    (0..250).for_each(|_| bank.cluster.calm_step(50 * MS));
    bank.ends_with([90, 110]);
    assert_eq!(marks::count("a_commit_is_left_to_recovery"), 1);
}

#[test]
fn write_skew_across_shards_fails_only_at_serializable() {
    for (level, error, end) in
        [("SERIALIZABLE", Some("40001"), [0, 100]), ("REPEATABLE READ", None, [0, 0])]
    {
        Bank::each(|mut bank| {
            let [mut first, mut second] = [0, 1].map(|own| {
                let read = format!("SELECT v FROM accounts WHERE id = {}", bank.ids[1 - own]);
                let write = bank.add(own, -100);
                bank.session(own, &format!("BEGIN ISOLATION LEVEL {level}; {read}; {write}"))
            });
            assert_eq!(bank.run(&mut first, "COMMIT"), None);
            // Once the first is resolved, only the check of its reads can refuse the second.
            bank.until_all_count("prepared_parts", 0);
            assert_eq!(bank.run(&mut second, "COMMIT").as_deref(), error);
            bank.ends_with(end);
        });
    }
}

#[test]
fn a_deadlock_across_shards_costs_the_younger_transaction() {
    Bank::each(|mut bank| {
        let [mut older, mut younger] =
            [0, 1].map(|own| bank.session(GATEWAY, &format!("BEGIN; {}", bank.add(own, -10))));
        older.query(&format!("{}; COMMIT", bank.add(1, 10)));
        let began = bank.cluster.now();
        assert_eq!(small_steps(&mut bank.cluster, &mut older, 1), None);
        assert_eq!(bank.run(&mut younger, &bank.add(0, 10)).as_deref(), Some("40P01"));
        assert!(bank.cluster.now() - began < 1_000 * MS, "in simulated time");
        assert_eq!(bank.answer(&mut older).error, None);
        bank.ends_with([90, 110]);
    });
    assert_eq!(marks::count("a_deadlock_across_groups_is_broken"), 4);
}
