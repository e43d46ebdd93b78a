//! Transfers between accounts, each a transaction of several statements, and the results that
//! clients may see.
//!
//! - A transfer moves an amount and adds a row to the ledger. Every reader sees both or neither,
//!   and the total of all accounts never changes.
//! - The ledger has every transfer whose commit was acknowledged before it was read, and never one that was
//!   refused, that failed, or that was rolled back.
//! - Two reads of one snapshot agree: the balances match the ledger.
//! - A transfer under an idempotency key is retried until its outcome is known, each time with a
//!   different ledger row. The ledger has at most one of these rows, and exactly one if a commit
//!   was reported to the client.
//! - A possibly stale follower read returns a state that once existed. That state is as fresh as
//!   requested, and includes all of the session's own commits.

use phantom_base::{Map, Random, SeededRandom, Set};

use super::checker::{Failure, failure};
use super::{DEADLOCK, LEVELS};
use crate::statements::client::Answer;

const ACCOUNTS: u64 = 5;
const BALANCE: i64 = 100;
const DIVISION_BY_ZERO: &str = "22012";
const ALREADY_COMMITTED: &str = "PH010";

/// Reads the accounts and the ledger at one moment.
pub const AUDIT: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT id, v FROM accounts; \
                         SELECT id, source, target, amount FROM transfers; COMMIT";

/// The same in one statement.
const PICTURE: &str = "SELECT id, v, NULL::int8, NULL::int8 FROM accounts \
                       UNION ALL SELECT id, source, target, amount FROM transfers";

/// The text that opens the accounts.
pub fn opening() -> String {
    let rows: Vec<String> = (1..=ACCOUNTS).map(|id| format!("({id}, {BALANCE})")).collect();
    format!("INSERT INTO accounts VALUES {}", rows.join(", "))
}

/// How a transfer ends if no fault interferes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    Commit,
    Rollback,
    /// A statement fails in its middle.
    Failure,
}

/// A text that was sent.
#[derive(Clone, Debug)]
pub enum Asked {
    Transfer(u64, End),
    Keyed(Keyed),
    Total,
    /// Holds the acknowledged transfers that the audit must find.
    Audit(Set<u64>),
    /// A transfer of zero, followed by a read of it from a replica.
    Own(u64),
}

/// A transfer under an idempotency key.
#[derive(Clone, Debug)]
pub struct Keyed {
    source: u64,
    target: u64,
    amount: u64,
    /// The transfer's ledger rows, one for each attempt. The first is its key.
    tries: Vec<u64>,
}

#[derive(Default)]
pub struct Bank {
    last: u64,
    /// The keyed transfers that must be retried.
    again: Vec<Keyed>,
    /// All attempts of each keyed transfer, by key.
    tries: Map<u64, Set<u64>>,
    /// The keys whose commit was reported to the client.
    settled: Set<u64>,
    acknowledged: Set<u64>,
    /// The transfers that had no effect.
    undone: Set<u64>,
    /// Transfers that were acknowledged, and reads.
    pub done: [u64; 2],
    /// How often a retry was reported as already committed.
    pub told: u64,
}

impl Bank {
    /// Draws a text.
    pub fn draw(&mut self, random: &mut SeededRandom) -> (Asked, String) {
        if !self.again.is_empty() && random.one_in(2) {
            return self.keyed(random);
        }
        match random.below(10) {
            8 => self.picture(random),
            9 => self.own(),
            0 => (Asked::Total, "SELECT sum(v), count(*) FROM accounts".to_owned()),
            1 => (Asked::Audit(self.acknowledged.clone()), AUDIT.to_owned()),
            2 | 3 => self.keyed(random),
            _ => self.transfer(random),
        }
    }

    /// Reads everything from a replica, either in its current state or with zero staleness.
    fn picture(&mut self, random: &mut SeededRandom) -> (Asked, String) {
        let (how, must_have) = if random.one_in(2) {
            ("'bounded'; SET phantom.read_staleness = 0", self.acknowledged.clone())
        } else {
            ("'nearest'", Set::new())
        };
        let text =
            format!("SET phantom.follower_reads = {how}; {PICTURE}; RESET phantom.follower_reads");
        (Asked::Audit(must_have), text)
    }

    /// Commits a row and asks the nearest replica for it.
    fn own(&mut self) -> (Asked, String) {
        self.last += 1;
        let id = self.last;
        let text = format!(
            "BEGIN; INSERT INTO transfers VALUES ({id}, 1, 2, 0); COMMIT; \
             SET phantom.follower_reads = 'nearest'; \
             SELECT id, amount FROM transfers WHERE id = {id}; RESET phantom.follower_reads"
        );
        (Asked::Own(id), text)
    }

    fn keyed(&mut self, random: &mut SeededRandom) -> (Asked, String) {
        self.last += 1;
        let mut keyed = self.again.pop().unwrap_or_else(|| {
            let source = 1 + random.below(ACCOUNTS);
            let target = 1 + (source + random.below(ACCOUNTS - 1)) % ACCOUNTS;
            Keyed { source, target, amount: 1 + random.below(9), tries: Vec::new() }
        });
        let id = self.last;
        keyed.tries.push(id);
        let Keyed { source, target, amount, ref tries } = keyed;
        let key = tries[0];
        self.tries.entry(key).or_default().insert(id);
        let level = LEVELS[random.below(3) as usize];
        let text = format!(
            "BEGIN ISOLATION LEVEL {level}; SET LOCAL phantom.idempotency_key = 'transfer {key}'; \
             UPDATE accounts SET v = v - {amount} WHERE id = {source} RETURNING v; \
             UPDATE accounts SET v = v + {amount} WHERE id = {target}; \
             INSERT INTO transfers VALUES ({id}, {source}, {target}, {amount}); COMMIT"
        );
        (Asked::Keyed(keyed), text)
    }

    fn transfer(&mut self, random: &mut SeededRandom) -> (Asked, String) {
        self.last += 1;
        let id = self.last;
        let source = 1 + random.below(ACCOUNTS);
        let target = 1 + (source + random.below(ACCOUNTS - 1)) % ACCOUNTS;
        let amount = 1 + random.below(9);
        let mut steps = vec![
            format!("INSERT INTO transfers VALUES ({id}, {source}, {target}, {amount})"),
            format!("UPDATE accounts SET v = v - {amount} WHERE id = {source}"),
            // Sometimes use a scan, which locks the rows that it finds.
            if random.one_in(3) {
                format!("UPDATE accounts SET v = v + {amount} WHERE id + 0 = {target}")
            } else {
                format!("UPDATE accounts SET v = v + {amount} WHERE id = {target}")
            },
        ];
        let end = match random.below(8) {
            0 => End::Rollback,
            1 => End::Failure,
            _ => End::Commit,
        };
        if end == End::Failure {
            steps.insert(
                1 + random.below(3) as usize,
                "SELECT 1 / (id - id) FROM accounts".to_owned(),
            );
        }
        // Without a block the text is one transaction by itself.
        if end == End::Rollback || !random.one_in(4) {
            let level = LEVELS[random.below(3) as usize];
            steps.insert(0, format!("BEGIN ISOLATION LEVEL {level}"));
            steps.push(if end == End::Rollback { "ROLLBACK" } else { "COMMIT" }.to_owned());
        }
        if random.one_in(4) {
            let at = steps.len() - 2;
            steps.insert(at, "SELECT sum(v) FROM accounts".to_owned());
        }
        (Asked::Transfer(id, end), steps.join("; "))
    }

    /// Records that a text's outcome is unknown.
    pub fn lost(&mut self, asked: Asked) {
        // The transfer may or may not be in the ledger. A keyed one can be retried to settle its
        // outcome.
        if let Asked::Keyed(keyed) = asked {
            self.again.push(keyed);
        }
    }

    fn keyed_ended(&mut self, asked: &Asked, keyed: &Keyed, answer: &Answer) -> Option<Failure> {
        let (last, before) = keyed.tries.split_last().expect("it was tried");
        match &answer.error {
            None => {
                self.acknowledged.insert(*last);
                self.undone.extend(before);
                self.done[0] += 1;
                None
            }
            Some((code, _)) if code == ALREADY_COMMITTED => {
                assert_eq!(answer.rows, Vec::<Vec<_>>::new(), "rows of a second run");
                self.undone.insert(*last);
                self.settled.insert(keyed.tries[0]);
                self.told += 1;
                None
            }
            Some(error) => {
                let is_empty_election = error.0 == DEADLOCK;
                let failure =
                    if is_empty_election { Failure::Nothing } else { failure(asked, error) };
                if failure == Failure::Nothing {
                    self.undone.insert(*last);
                }
                self.again.push(keyed.clone());
                Some(failure)
            }
        }
    }

    /// Records a text's answer. Returns the kind of failure, if a fault made it fail.
    pub fn end(&mut self, asked: &Asked, answer: &Answer) -> Option<Failure> {
        if let Asked::Keyed(keyed) = asked {
            return self.keyed_ended(asked, keyed, answer);
        }
        let failed = answer.error.as_ref().map(|error| match (asked, error.0.as_str()) {
            (Asked::Transfer(_, End::Failure), DIVISION_BY_ZERO)
            | (Asked::Transfer(..), DEADLOCK) => Failure::Nothing,
            _ => failure(asked, error),
        });
        match (asked, failed) {
            (Asked::Transfer(id, end), failed) => {
                assert!(failed.is_some() || *end != End::Failure, "{asked:?}: {answer:?}");
                if failed == Some(Failure::Nothing) || *end != End::Commit {
                    self.undone.insert(*id);
                } else if failed.is_none() {
                    self.acknowledged.insert(*id);
                    self.done[0] += 1;
                }
            }
            // The transfer may have committed before it failed.
            (_, Some(_)) | (Asked::Keyed(_), None) => {}
            (Asked::Own(id), None) => {
                let wanted = [id.to_string(), "0".to_owned()].map(Some);
                assert_eq!(answer.rows, [wanted], "a session does not see what it has committed");
                self.acknowledged.insert(*id);
                self.done[1] += 1;
            }
            (Asked::Total, None) => {
                let total = (ACCOUNTS.cast_signed() * BALANCE).to_string();
                let wanted = [Some(total), Some(ACCOUNTS.to_string())];
                assert_eq!(answer.rows, [wanted], "money was made or lost");
                self.done[1] += 1;
            }
            (Asked::Audit(acknowledged), None) => {
                self.audit(acknowledged, answer);
                self.done[1] += 1;
            }
        }
        failed
    }

    /// Returns the transfers that are there.
    fn audit(&self, acknowledged: &Set<u64>, answer: &Answer) -> Set<u64> {
        let number = |value: &String| -> i64 { value.parse().expect("a number") };
        let numbers = |row: &Vec<_>| row.iter().flatten().map(number).collect::<Vec<i64>>();
        let rows = answer.rows.iter().map(numbers);
        let (accounts, transfers): (Vec<_>, Vec<_>) = rows.partition(|row| row.len() == 2);
        let mut balances: Map<i64, i64> =
            (1..=ACCOUNTS.cast_signed()).map(|id| (id, BALANCE)).collect();
        let mut found = Set::new();
        for transfer in &transfers {
            let [id, source, target, amount] = transfer[..] else { panic!("{transfer:?}") };
            *balances.get_mut(&source).expect("an account") -= amount;
            *balances.get_mut(&target).expect("an account") += amount;
            assert!(found.insert(id.cast_unsigned()), "transfer {id} is there twice");
        }
        let held: Map<i64, i64> = accounts.iter().map(|row| (row[0], row[1])).collect();
        assert_eq!(held, balances, "accounts do not hold what the ledger says");
        let lost: Vec<_> = acknowledged.difference(&found).collect();
        assert!(lost.is_empty(), "transfers {lost:?} were acknowledged, and are not there");
        let undone: Vec<_> = found.intersection(&self.undone).collect();
        assert!(undone.is_empty(), "transfers {undone:?} are there, and were never done");
        for tries in self.tries.values() {
            let done: Vec<_> = tries.intersection(&found).collect();
            assert!(done.len() <= 1, "{done:?} are one transfer, which was done again");
        }
        found
    }

    /// Checks the final audits of all nodes, after all texts have ended.
    pub fn judge(&mut self, audits: &[Answer]) {
        for answer in audits {
            assert_eq!(answer.error, None);
            let found = self.audit(&self.acknowledged, answer);
            for key in &self.settled {
                assert!(!self.tries[key].is_disjoint(&found), "transfer {key} is lost");
            }
            assert_eq!(answer, &audits[0], "nodes differ");
        }
    }
}
