//! Transactions that append to lists and read them, at each isolation level, with a history per
//! level, in which `cycles` must find no anomaly.
//!
//! A list is a row whose text is appended to, so a read reveals the order of all its writers. The
//! first append creates the row, so lists that do not exist yet are read too. A set of lists is
//! used for a while, all at one level, and then abandoned, because a long history reveals no more
//! than a short one.

use phantom_base::{Map, Random, SeededRandom, Set};

use super::checker::{Failure, failure};
use super::cycles::{Fate, Level, List, Order, Step, Transaction, first_wrong};
use super::{DEADLOCK, LEVELS};
use crate::statements::client::Answer;

/// Lists in use at the same time.
const LISTS: u64 = 4;
/// After this many transactions, the lists are replaced by new ones.
const TRANSACTIONS_EACH: usize = 40;
/// All lists, as a statement reads them.
pub const ALL: &str = "SELECT 0, id, v FROM lists ORDER BY id";

/// A transaction that was sent: its history, and its position there.
#[derive(Clone, Debug)]
pub struct Asked {
    history: usize,
    at: usize,
    rolls_back: bool,
    /// The lists that each statement reads; empty for a statement that returns the list it appended
    /// to.
    wanted: Vec<Set<u64>>,
}

struct History {
    level: Level,
    transactions: Vec<Transaction>,
}

#[derive(Default)]
pub struct Lists {
    histories: Vec<History>,
    /// Lists that are known to be there.
    made: Set<u64>,
    moment: u64,
    /// How closely commits follow real time.
    pub order: Order,
    /// Whether all transactions invite write skew: they are serializable, read first, and append once.
    pub is_skewed: bool,
    /// Transactions that were acknowledged at each level.
    pub done: [u64; 3],
}

impl Lists {
    fn next_moment(&mut self) -> u64 {
        self.moment += 1;
        self.moment
    }

    /// Draws a transaction, and its text.
    pub fn draw(&mut self, random: &mut SeededRandom) -> (Asked, String) {
        let is_full = |history: &History| history.transactions.len() >= TRANSACTIONS_EACH;
        if self.histories.last().is_none_or(is_full) {
            let levels = [Level::ReadCommitted, Level::RepeatableRead, Level::Serializable];
            let level = levels[if self.is_skewed { 2 } else { random.below(3) as usize }];
            self.histories.push(History { level, transactions: Vec::new() });
        }
        let history = self.histories.len() - 1;
        let level = self.histories[history].level;
        let (mut steps, mut wanted, mut texts) = (Vec::new(), Vec::new(), Vec::new());
        let last = random.below(4).max(self.is_skewed.into());
        for at in 0..=last {
            let key = history as u64 * LISTS + random.below(LISTS);
            let appends = if self.is_skewed { at == last } else { random.one_in(2) };
            if appends {
                let element = self.next_moment();
                texts.push(self.appending(random, at, (key, element)));
                steps.push(Step::Append(key, element, None));
                wanted.push(Set::new());
            } else {
                let (text, keys) = reading(random, at, history as u64 * LISTS);
                wanted.push(keys);
                let locks = !self.is_skewed && random.one_in(4);
                steps.push(if locks { Step::Lock(Map::new()) } else { Step::Read(Map::new()) });
                let how = ["FOR UPDATE", "FOR SHARE"][random.below(2) as usize];
                texts.push(if locks { format!("{text} {how}") } else { text });
            }
        }
        let rolls_back = random.one_in(12);
        // A statement outside a block runs at the session's default level.
        let is_alone = texts.len() == 1 && level == Level::ReadCommitted && !rolls_back;
        if !is_alone || random.one_in(2) {
            texts.insert(0, format!("BEGIN ISOLATION LEVEL {}", LEVELS[level as usize]));
            texts.push(if rolls_back { "ROLLBACK" } else { "COMMIT" }.to_owned());
        }
        let began = self.next_moment();
        let transactions = &mut self.histories[history].transactions;
        let at = transactions.len();
        transactions.push(Transaction { began, fate: Fate::Unknown, steps });
        (Asked { history, at, rolls_back, wanted }, texts.join("; "))
    }

    /// The text that appends an element, whether the list is there or not.
    fn appending(&self, random: &mut SeededRandom, at: u64, (key, element): (u64, u64)) -> String {
        let is_made = self.made.contains(&key);
        let text = match random.below(3) {
            0 if is_made => format!("UPDATE lists SET v = v || ',{element}' WHERE id = {key}"),
            1 if is_made => format!("UPDATE lists SET v = v || ',{element}' WHERE id + 0 = {key}"),
            _ => format!(
                "INSERT INTO lists VALUES ({key}, ',{element}') \
                 ON CONFLICT (id) DO UPDATE SET v = lists.v || ',{element}'"
            ),
        };
        if random.one_in(3) { format!("{text} RETURNING {at}, id, v") } else { text }
    }

    /// Records a transaction's answer. Returns the kind of failure, if a fault made it fail.
    pub fn end(&mut self, asked: &Asked, answer: &Answer) -> Option<Failure> {
        let ended = self.next_moment();
        let transaction = &mut self.histories[asked.history].transactions[asked.at];
        if let Some(error) = &answer.error {
            let is_undone = error.0 == DEADLOCK || failure(asked, error) == Failure::Nothing;
            if is_undone {
                transaction.fate = Fate::Undone;
            }
            return Some(if is_undone { Failure::Nothing } else { Failure::Unknown });
        }
        transaction.fate = if asked.rolls_back { Fate::Undone } else { Fate::Committed(ended) };
        let told = rows(answer);
        for (at, step) in transaction.steps.iter_mut().enumerate() {
            let found = told.get(&(at as u64));
            match step {
                Step::Append(key, _, list) => {
                    *list = found.map(|found| found[key].clone());
                    if !asked.rolls_back {
                        self.made.insert(*key);
                    }
                }
                Step::Read(lists) | Step::Lock(lists) => {
                    let found = found.cloned().unwrap_or_default();
                    let list = |key: &u64| (*key, found.get(key).cloned().unwrap_or_default());
                    *lists = asked.wanted[at].iter().map(list).collect();
                    assert!(found.keys().all(|key| lists.contains_key(key)), "{answer:?}");
                }
            }
        }
        let level = self.histories[asked.history].level;
        self.done[level as usize] += u64::from(!asked.rolls_back);
        None
    }

    /// After all transactions have ended, checks that the nodes' final scans and all earlier
    /// answers form a possible history.
    pub fn judge(&mut self, scans: &[Answer]) {
        for scan in scans {
            assert_eq!(scan.error, None);
            assert_eq!(scan, &scans[0], "nodes differ");
            let found = rows(scan).remove(&0).unwrap_or_default();
            let (began, ended) = (self.next_moment(), self.next_moment());
            for (number, history) in self.histories.iter_mut().enumerate() {
                let keys = number as u64 * LISTS..(number as u64 + 1) * LISTS;
                let list = |key| (key, found.get(&key).cloned().unwrap_or_default());
                let steps = vec![Step::Read(keys.map(list).collect())];
                let fate = Fate::Committed(ended);
                history.transactions.push(Transaction { began, fate, steps });
            }
        }
        for History { level, transactions } in &self.histories {
            if let Some(anomaly) = first_wrong(*level, self.order, transactions) {
                let (kind, is_of_time, shown) = (anomaly.kind, anomaly.is_of_time, anomaly.shown);
                panic!("{kind:?} at {level:?}, of time: {is_of_time}: {shown}");
            }
        }
    }
}

/// A text that reads some of the lists from key `first` on, and the keys that it reads.
fn reading(random: &mut SeededRandom, at: u64, first: u64) -> (String, Set<u64>) {
    let (one, other) = (first + random.below(LISTS), first + random.below(LISTS));
    let (found, keys): (String, Set<u64>) = match random.below(4) {
        0 => (format!("id = {one}"), [one].into()),
        1 => (format!("id + 0 = {one}"), [one].into()),
        2 => (format!("id IN ({one}, {other})"), [one, other].into()),
        _ => {
            (format!("id >= {first} AND id < {}", first + LISTS), (first..first + LISTS).collect())
        }
    };
    (format!("SELECT {at}, id, v FROM lists WHERE {found}"), keys)
}

/// The returned lists, by statement number and key.
fn rows(answer: &Answer) -> Map<u64, Map<u64, List>> {
    let mut found: Map<u64, Map<u64, List>> = Map::new();
    for row in &answer.rows {
        let [at, key, list] = [0, 1, 2].map(|at| row[at].as_ref().expect("no column is NULL"));
        let number = |text: &str| -> u64 { text.parse().expect("a number") };
        let list = list.split(',').skip(1).map(number).collect();
        let other = found.entry(number(at)).or_default().insert(number(key), list);
        assert_eq!(other, None, "list {key} is there twice: {answer:?}");
    }
    found
}
