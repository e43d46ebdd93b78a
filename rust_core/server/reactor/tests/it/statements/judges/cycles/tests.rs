//! Tests of the checker: planted anomalies of each kind, and histories of a correct database.

use phantom_base::{Map, Random, SeededRandom};

use super::{Fate, Kind, Level, List, Order, Step, Transaction, first_wrong};

const LEVELS: [Level; 3] = [Level::ReadCommitted, Level::RepeatableRead, Level::Serializable];

fn append(key: u64, element: u64) -> Step {
    Step::Append(key, element, None)
}

fn read(lists: &[(u64, &[u64])]) -> Step {
    Step::Read(lists.iter().map(|(key, list)| (*key, list.to_vec())).collect())
}

/// Transactions that all run at the same time.
fn beside(of: &[&[Step]]) -> Vec<Transaction> {
    let transaction =
        |steps: &&[Step]| Transaction { began: 1, fate: Fate::Committed(9), steps: steps.to_vec() };
    of.iter().map(transaction).collect()
}

/// Transactions one after another.
fn in_turn(of: &[&[Step]]) -> Vec<Transaction> {
    let mut history = beside(of);
    for (at, transaction) in history.iter_mut().enumerate() {
        let began = 10 * at as u64;
        (transaction.began, transaction.fate) = (began, Fate::Committed(began + 1));
    }
    history
}

fn with_fate(mut history: Vec<Transaction>, first: Fate) -> Vec<Transaction> {
    history[0].fate = first;
    history
}

/// A history that is an anomaly at a level and above, whatever the lower levels allow.
type Planted = (&'static str, Kind, Level, Vec<Transaction>);

fn wrong_at_any_level() -> Vec<Planted> {
    let level = Level::ReadCommitted;
    let one = || append(1, 1);
    let planted = |name, kind, history| (name, kind, level, history);
    vec![
        planted("nobody appended it", Kind::FromNowhere, beside(&[&[read(&[(1, &[7])])]])),
        planted("done twice", Kind::Twice, beside(&[&[one()], &[read(&[(1, &[1, 1])])]])),
        planted(
            "two orders",
            Kind::Disordered,
            beside(&[&[one()], &[append(1, 2)], &[read(&[(1, &[1, 2])])], &[read(&[(1, &[2])])]]),
        ),
        planted("own append unseen", Kind::OwnUnseen, beside(&[&[one(), read(&[(1, &[])])]])),
        planted(
            "a read of what was undone",
            Kind::G1a,
            with_fate(beside(&[&[one()], &[read(&[(1, &[1])])]]), Fate::Undone),
        ),
        planted(
            "a read in between",
            Kind::G1b,
            beside(&[&[one(), append(1, 2)], &[read(&[(1, &[1])])], &[read(&[(1, &[1, 2])])]]),
        ),
        planted(
            "writes in a circle",
            Kind::G0,
            beside(&[
                &[one(), append(2, 3)],
                &[append(1, 2), append(2, 4)],
                &[read(&[(1, &[1, 2])]), read(&[(2, &[4, 3])])],
            ]),
        ),
        planted(
            "two that see each other",
            Kind::G1c,
            beside(&[&[one(), read(&[(2, &[2])])], &[append(2, 2), read(&[(1, &[1])])]]),
        ),
        planted(
            "a statement that sees half of a transaction",
            Kind::GSingle,
            beside(&[&[one(), append(2, 2)], &[read(&[(1, &[1]), (2, &[])])]]),
        ),
        planted(
            "half of one without an end",
            Kind::GSingle,
            with_fate(
                in_turn(&[&[one(), append(2, 2)], &[read(&[(1, &[1]), (2, &[])])]]),
                Fate::Unknown,
            ),
        ),
        planted(
            "a lock that did not hold",
            Kind::GSingle,
            beside(&[
                &[append(1, 1)],
                &[append(1, 2), append(2, 3)],
                &[Step::Lock([(1, vec![1])].into()), read(&[(2, &[3])])],
            ]),
        ),
        planted(
            "statements that go back in time",
            Kind::GSingle,
            beside(&[&[one()], &[read(&[(1, &[1])]), read(&[(1, &[])])]]),
        ),
    ]
}

fn wrong_in_time() -> Vec<Planted> {
    let one = || append(1, 1);
    let planted = |name, kind, history| (name, kind, Level::ReadCommitted, history);
    vec![
        planted("a stale read", Kind::GSingle, in_turn(&[&[one()], &[read(&[(1, &[])])]])),
        planted(
            "a lost append",
            Kind::G0,
            in_turn(&[&[one()], &[append(1, 2)], &[read(&[(1, &[2])])]]),
        ),
        planted(
            "an order that is none of time",
            Kind::G0,
            in_turn(&[&[one()], &[append(1, 2)], &[read(&[(1, &[2, 1])])]]),
        ),
    ]
}

fn wrong_at_some_levels() -> Vec<Planted> {
    let both_empty = || read(&[(1, &[]), (2, &[])]);
    vec![
        (
            "read skew",
            Kind::GSingle,
            Level::RepeatableRead,
            beside(&[&[append(1, 1), append(2, 2)], &[read(&[(1, &[])]), read(&[(2, &[2])])]]),
        ),
        (
            "a lost update",
            Kind::GSingle,
            Level::RepeatableRead,
            beside(&[
                &[read(&[(1, &[])]), append(1, 1)],
                &[read(&[(1, &[])]), append(1, 2)],
                &[read(&[(1, &[1, 2])])],
            ]),
        ),
        (
            "a long fork",
            Kind::GNonadjacent,
            Level::RepeatableRead,
            beside(&[
                &[append(1, 1)],
                &[append(2, 2)],
                &[read(&[(2, &[])]), read(&[(1, &[1])])],
                &[read(&[(1, &[])]), read(&[(2, &[2])])],
            ]),
        ),
        (
            "write skew",
            Kind::G2,
            Level::Serializable,
            beside(&[&[both_empty(), append(1, 1)], &[both_empty(), append(2, 2)]]),
        ),
    ]
}

#[test]
fn each_planted_anomaly_is_found_at_the_levels_that_forbid_it() {
    let planted = [wrong_at_any_level(), wrong_at_some_levels(), wrong_in_time()].concat();
    for (name, kind, lowest, history) in planted {
        for level in LEVELS {
            let found = first_wrong(level, Order::Total, &history);
            let expected = (level >= lowest).then_some(kind);
            assert_eq!(
                found.as_ref().map(|anomaly| anomaly.kind),
                expected,
                "{name}: {level:?}: {found:#?}"
            );
        }
    }
    for (name, _, level, mut history) in wrong_in_time() {
        let found = first_wrong(level, Order::Total, &history).expect("it was found above");
        assert!(found.is_of_time, "{name}: {found:#?}");
        for transaction in &mut history {
            (transaction.began, transaction.fate) = (1, Fate::Committed(9));
        }
        assert_eq!(first_wrong(level, Order::Total, &history), None, "{name} is none without time");
    }
}

#[test]
fn shards_may_reorder_only_commits_at_read_committed_that_a_concurrent_snapshot_sees() {
    let is_wrong = |level, order, history: &[_]| first_wrong(level, order, history).is_some();
    let mut history = in_turn(&[&[append(1, 1)], &[append(2, 2)], &[read(&[(1, &[]), (2, &[2])])]]);
    assert!(is_wrong(Level::ReadCommitted, Order::Sharded, &history), "the read is stale");
    history[2].began = 0;
    assert!(!is_wrong(Level::ReadCommitted, Order::Sharded, &history));
    assert!(is_wrong(Level::ReadCommitted, Order::Total, &history));
    assert!(is_wrong(Level::RepeatableRead, Order::Sharded, &history));
    let back = in_turn(&[&[append(1, 1)], &[read(&[(1, &[1])])], &[read(&[(1, &[])])]]);
    assert!(is_wrong(Level::ReadCommitted, Order::Sharded, &with_fate(back, Fate::Unknown)));
}

/// A client of the database below, in a transaction.
#[derive(Default)]
struct Client {
    at: usize,
    /// All lists when it began.
    snapshot: Map<u64, List>,
    own: Map<u64, List>,
    locked: Vec<u64>,
    /// The keys that the client has read.
    read: Vec<u64>,
}

/// A database that gives exactly the guarantees of a level: lists are locked, the first committer
/// wins, and a serializable transaction's reads are validated.
struct Database {
    level: Level,
    lists: Map<u64, List>,
    clients: Vec<Option<Client>>,
    history: Vec<Transaction>,
    moment: u64,
}

const KEYS: u64 = 3;

impl Database {
    fn new(level: Level, clients: usize) -> Self {
        let clients = (0..clients).map(|_| None).collect();
        Self { level, lists: Map::new(), clients, history: Vec::new(), moment: 0 }
    }

    fn list(&self, key: u64) -> List {
        self.lists.get(&key).cloned().unwrap_or_default()
    }

    /// Runs one step of a random client.
    fn step(&mut self, random: &mut SeededRandom) {
        self.moment += 1;
        let at = random.below(self.clients.len() as u64) as usize;
        let Some(mut client) = self.clients[at].take() else {
            let steps = Vec::new();
            self.history.push(Transaction { began: self.moment, fate: Fate::Undone, steps });
            let (at_history, snapshot) = (self.history.len() - 1, self.lists.clone());
            self.clients[at] = Some(Client { at: at_history, snapshot, ..Client::default() });
            return;
        };
        let key = random.below(KEYS);
        let is_alive = match random.below(6) {
            0 | 1 => self.append(&mut client, key, random.one_in(2)),
            5 => self.lock(&mut client, key),
            2 | 3 => {
                let both = [key, random.below(KEYS)];
                let keys = &both[..=random.below(2) as usize];
                let lists = keys.iter().map(|key| (*key, self.seen(&client, *key))).collect();
                client.read.extend(keys);
                self.history[client.at].steps.push(Step::Read(lists));
                true
            }
            _ => {
                self.commit(&client, random);
                false
            }
        };
        self.clients[at] = is_alive.then_some(client);
    }

    fn seen(&self, client: &Client, key: u64) -> List {
        let committed = match self.level {
            Level::ReadCommitted => self.list(key),
            _ => client.snapshot.get(&key).cloned().unwrap_or_default(),
        };
        [committed, client.own.get(&key).cloned().unwrap_or_default()].concat()
    }

    /// Whether a client may write or lock a list: no other client holds it or, above READ
    /// COMMITTED, has changed it since the snapshot.
    fn is_free(&self, client: &Client, key: u64) -> bool {
        let has = |other: &Client| other.own.contains_key(&key) || other.locked.contains(&key);
        let is_same = client.snapshot.get(&key).cloned().unwrap_or_default() == self.list(key);
        !self.clients.iter().flatten().any(has) && (self.level == Level::ReadCommitted || is_same)
    }

    /// Returns whether the client can continue.
    fn lock(&mut self, client: &mut Client, key: u64) -> bool {
        let list = self.seen(client, key);
        if !list.is_empty() {
            if !self.is_free(client, key) {
                return false;
            }
            client.locked.push(key);
        }
        client.read.push(key);
        self.history[client.at].steps.push(Step::Lock([(key, list)].into()));
        true
    }

    /// Returns whether the client can continue.
    fn append(&mut self, client: &mut Client, key: u64, tells: bool) -> bool {
        if !self.is_free(client, key) {
            return false;
        }
        client.own.entry(key).or_default().push(self.moment);
        let told = tells.then(|| self.seen(client, key));
        self.history[client.at].steps.push(Step::Append(key, self.moment, told));
        true
    }

    fn commit(&mut self, client: &Client, random: &mut SeededRandom) {
        let is_same =
            |key: &u64| client.snapshot.get(key).cloned().unwrap_or_default() == self.list(*key);
        if self.level == Level::Serializable && !client.read.iter().all(is_same) {
            if random.one_in(8) {
                self.history[client.at].fate = Fate::Unknown;
            }
            return;
        }
        for (key, own) in &client.own {
            self.lists.entry(*key).or_default().extend(own);
        }
        let is_told = !random.one_in(8);
        let fate = if is_told { Fate::Committed(self.moment) } else { Fate::Unknown };
        self.history[client.at].fate = fate;
    }
}

/// A history of such a database, ending with a read of its final contents.
fn true_history(level: Level, seed: u64) -> Vec<Transaction> {
    let mut random = SeededRandom::new(seed);
    let mut database = Database::new(level, 1 + seed as usize % 5);
    (0..150).for_each(|_| database.step(&mut random));
    let moment = database.moment;
    let steps = vec![Step::Read((0..KEYS).map(|key| (key, database.list(key))).collect())];
    let last = Transaction { began: moment + 1, fate: Fate::Committed(moment + 2), steps };
    [database.history, vec![last]].concat()
}

#[test]
fn each_level_shows_what_it_allows_and_nothing_else() {
    for level in LEVELS {
        let mut found = Vec::new();
        for seed in 0..300 {
            let history = true_history(level, seed);
            for judged in LEVELS {
                let anomaly = first_wrong(judged, Order::Total, &history);
                let is_wrong = judged <= level && anomaly.is_some();
                assert!(!is_wrong, "{level:?}, seed {seed}: {anomaly:#?}");
                found.extend(anomaly.map(|anomaly| anomaly.kind));
            }
        }
        let allowed: &[Kind] = match level {
            Level::ReadCommitted => &[Kind::GSingle, Kind::G2],
            Level::RepeatableRead => &[Kind::G2],
            Level::Serializable => &[],
        };
        assert!(allowed.iter().all(|kind| found.contains(kind)), "{level:?}: {found:?}");
        assert!(found.iter().all(|kind| allowed.contains(kind)), "{level:?}: {found:?}");
    }
}
