//! A schema that moves into a home and out of it, while clients number its rows from its sequence.

use phantom_base::{GroupId, Random, Set, mark};
use phantom_catalog::{Distribution, FIRST_SHARD_SET, Namespace, Sequence, Table};
use phantom_types::TypeId;

use super::bank::{Bank, GATEWAY, balances};
use super::visitor::Visitor;
use crate::cluster::Cluster;
use crate::statements::control;

const DRAW: &str = "SELECT nextval('shop.numbers')";
const SALES: [&str; 3] = [
    "INSERT INTO shop.tickets VALUES (nextval('shop.numbers')) RETURNING id",
    "INSERT INTO shop.tickets SELECT nextval('shop.numbers') FROM generate_series(1, 5) RETURNING id",
    "BEGIN ISOLATION LEVEL REPEATABLE READ; INSERT INTO shop.tickets VALUES (nextval('shop.numbers')) RETURNING id; COMMIT",
];

fn move_call(into_home: bool) -> String {
    format!("SELECT citus_schema_{}distribute('shop')", if into_home { "" } else { "un" })
}

fn numbers() -> Table {
    Table {
        sequence: Some(Sequence::of(TypeId::INT8)),
        primary_key: Vec::new(),
        primary_key_name: String::new(),
        ..control::table(41, "numbers", &[])
    }
}

/// The schema and its clients.
#[derive(Default)]
pub struct Shop {
    /// Whether it is in its home after the last acknowledged move.
    is_at_home: bool,
    mover: Visitor,
    customers: [Visitor; 3],
    /// The numbers of the acknowledged tickets.
    sold: Set<i64>,
}

impl Shop {
    pub fn open(cluster: &mut Cluster, is_at_home: bool) -> Self {
        let home = is_at_home.then_some(FIRST_SHARD_SET);
        let name = "shop".to_owned();
        let schema = Namespace {
            oid: 20_000,
            version: 1,
            name,
            comment: None,
            is_dropped: false,
            access: None,
            database: None,
            home,
        };
        cluster.write_rows(0, GroupId::ROWS, &control::schema_creation(&schema));
        for table in [control::table(40, "tickets", &[("id", TypeId::INT8, -1)]), numbers()] {
            let distribution = home.map_or(Distribution::Local, Distribution::home);
            cluster.create(0, &Table { schema: schema.name.clone(), distribution, ..table });
        }
        Self { is_at_home, ..Self::default() }
    }

    pub fn step(&mut self, cluster: &mut Cluster) {
        if self
            .mover
            .step(cluster, |_| move_call(!self.is_at_home))
            .is_some_and(|answer| answer.error.is_none())
        {
            mark!("a_schema_moves_under_faults");
            self.is_at_home = !self.is_at_home;
        }
        for customer in &mut self.customers {
            let sale = |cluster: &mut Cluster| {
                SALES[cluster.random.below(SALES.len() as u64) as usize].to_owned()
            };
            let Some(answer) = customer.step(cluster, sale) else { continue };
            if let Some((code, message)) = &answer.error {
                assert_ne!(code, "23505", "a number was drawn twice: {message}");
                continue;
            }
            for number in balances(&answer) {
                mark!("a_ticket_is_sold");
                assert!(self.sold.insert(number), "ticket {number} was sold twice");
            }
        }
    }

    /// Checks through each node that all sold tickets exist, and that the sequence is beyond them.
    pub fn judge(&self, cluster: &mut Cluster) {
        for node in 0..cluster.nodes.len() {
            let stored =
                Set::from_iter(balances(&cluster.ask(node, "SELECT id FROM shop.tickets")));
            assert!(stored.is_superset(&self.sold), "{stored:?} lacks some of {:?}", self.sold);
            assert!(balances(&cluster.ask(node, DRAW)).first() > stored.last());
        }
    }
}

#[test]
fn a_moved_sequence_continues_after_its_last_value() {
    let mut cluster = Bank::open(1).cluster;
    Shop::open(&mut cluster, false);
    for (into_home, expected) in [(true, 1), (false, 2), (true, 3)] {
        assert_eq!(balances(&cluster.ask(1, SALES[0])), [expected]);
        assert_eq!(cluster.ask(2, &move_call(into_home)).error, None);
    }
}

#[test]
fn a_move_skips_the_values_that_an_earlier_leader_has_reserved() {
    let mut bank = Bank::open(1);
    Shop::open(&mut bank.cluster, true);
    bank.session(GATEWAY, DRAW);
    bank.move_leader(0, 2);
    bank.session(GATEWAY, &move_call(false));
    assert_eq!(balances(&bank.cluster.ask(GATEWAY, DRAW)), [33]);
}

#[test]
fn a_leader_that_returns_has_forgotten_its_reserved_values() {
    let mut bank = Bank::open(1);
    Shop::open(&mut bank.cluster, true);
    bank.session(GATEWAY, DRAW);
    bank.move_leader(0, 2);
    bank.session(GATEWAY, "SELECT setval('shop.numbers', 500)");
    bank.move_leader(0, 1);
    assert_eq!(balances(&bank.cluster.ask(GATEWAY, DRAW)), [501]);
}

#[test]
fn a_home_gives_no_values_by_a_descriptor_that_is_older_than_its_schema_key() {
    let mut bank = Bank::open(1);
    let sequence = Table { distribution: Distribution::home(FIRST_SHARD_SET), ..numbers() };
    let altered = Table { version: 2, ..sequence.clone() };
    bank.cluster.write_rows(
        1,
        bank.groups[0],
        &control::creation_in_shard(&altered, FIRST_SHARD_SET),
    );
    bank.cluster.write_rows(1, GroupId::ROWS, &control::creation(&sequence));

    let answer = bank.cluster.ask(GATEWAY, "SELECT nextval('numbers')");

    assert_eq!(answer.error.map(|(code, _)| code).as_deref(), Some("40001"));
}
