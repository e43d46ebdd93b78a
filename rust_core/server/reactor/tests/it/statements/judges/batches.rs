//! Rows that are inserted and deleted in batches, by small transactions and by some that are too
//! large for one entry, and with savepoints.
//!
//! - A batch has all of its rows or none, whatever its transaction rolled back meanwhile.
//! - An insert, update or delete that was rolled back to a savepoint is never visible.
//! - A batch exists from its acknowledgement until it is removed, and never after that.

use phantom_base::{Map, Random, SeededRandom, Set};

use super::checker::{Failure, failure};
use super::{DEADLOCK, LEVELS};
use crate::statements::client::Answer;

/// Reads all rows, each with the row count of its batch and its length.
pub const SCAN: &str = "SELECT id, n, length(v) FROM parts ORDER BY id";
/// The keys of a batch.
const KEYS: u64 = 100;
/// The row length in large batches. A few such rows exceed the memory limit of a transaction
/// (`intents_from_bytes`).
pub const LARGE_IN_SIMULATION: u64 = 2_000;
pub const LARGE_IN_PROCESSES: u64 = 750_000;

/// A text that was sent.
#[derive(Clone, Debug)]
pub enum Asked {
    Make(u64),
    Remove(u64),
    /// Holds the batches that existed, and the batches that had been removed.
    Scan(Set<u64>, Set<u64>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Unknown,
    There,
    Undone,
    /// The batch is being removed, or may have been.
    Leaving,
    Gone,
}

struct Batch {
    rows: u64,
    length: u64,
    fate: Fate,
    rolls_back: bool,
}

pub struct Batches {
    /// The row lengths of small and of large batches.
    lengths: [u64; 2],
    drawn: Map<u64, Batch>,
    /// The counts of batches created, batches removed, and scans.
    pub done: [u64; 3],
}

impl Batches {
    pub fn new(large: u64) -> Self {
        Self { lengths: [3, large], drawn: Map::new(), done: [0; 3] }
    }

    /// Draws a text.
    pub fn draw(&mut self, random: &mut SeededRandom) -> (Asked, String) {
        let there = self.with(Fate::There);
        match random.below(8) {
            0 | 1 => (Asked::Scan(there, self.with(Fate::Gone)), SCAN.to_owned()),
            2..=4 if !there.is_empty() => {
                let nth = random.below(there.len() as u64) as usize;
                let number = *there.iter().nth(nth).expect("it was counted");
                self.drawn.get_mut(&number).expect("it is there").fate = Fate::Leaving;
                let (first, end) = (number * KEYS, (number + 1) * KEYS);
                let text = format!("DELETE FROM parts WHERE id >= {first} AND id < {end}");
                (Asked::Remove(number), text)
            }
            _ => self.make(random),
        }
    }

    fn with(&self, fate: Fate) -> Set<u64> {
        let batches = self.drawn.iter().filter(|(_, batch)| batch.fate == fate);
        batches.map(|(number, _)| *number).collect()
    }

    fn make(&mut self, random: &mut SeededRandom) -> (Asked, String) {
        let number = self.drawn.len() as u64 + 1;
        let (rows, length) = (1 + random.below(4), self.lengths[random.below(2) as usize]);
        let (first, end) = (number * KEYS, (number + 1) * KEYS);
        let row = |key: u64, n: u64| {
            format!("INSERT INTO parts VALUES ({key}, {n}, repeat('x', {length}))")
        };
        let mut texts = vec![format!("BEGIN ISOLATION LEVEL {}", LEVELS[random.below(3) as usize])];
        for at in 0..rows {
            let kept = row(first + at, rows);
            match random.below(4) {
                0 | 1 => texts.push(kept),
                2 => texts.extend(["SAVEPOINT s".to_owned(), kept, "RELEASE s".to_owned()]),
                _ => {
                    texts.push("SAVEPOINT s".to_owned());
                    let undone = [
                        row(first + rows + at, 0),
                        format!("UPDATE parts SET n = 0 WHERE id >= {first} AND id < {end}"),
                        format!("DELETE FROM parts WHERE id >= {first} AND id < {end}"),
                    ];
                    texts.extend(undone.into_iter().take(1 + random.below(3) as usize));
                    texts.extend(["ROLLBACK TO s".to_owned(), kept]);
                }
            }
        }
        let rolls_back = random.one_in(10);
        texts.push(if rolls_back { "ROLLBACK" } else { "COMMIT" }.to_owned());
        self.drawn.insert(number, Batch { rows, length, fate: Fate::Unknown, rolls_back });
        (Asked::Make(number), texts.join("; "))
    }

    /// Records a text's answer. Returns the kind of failure, if a fault made it fail.
    pub fn end(&mut self, asked: &Asked, answer: &Answer) -> Option<Failure> {
        let failed = answer.error.as_ref().map(|error| {
            if error.0 == DEADLOCK { Failure::Nothing } else { failure(asked, error) }
        });
        match asked {
            Asked::Make(number) => {
                let batch = self.drawn.get_mut(number).expect("it was sent");
                if failed == Some(Failure::Nothing) || failed.is_none() && batch.rolls_back {
                    assert_eq!(batch.fate, Fate::Unknown, "{asked:?} was seen, and then undone");
                    batch.fate = Fate::Undone;
                } else if failed.is_none() {
                    // A client that saw the batch may already have removed it.
                    if batch.fate == Fate::Unknown {
                        batch.fate = Fate::There;
                    }
                    self.done[0] += 1;
                }
            }
            Asked::Remove(number) => {
                let batch = self.drawn.get_mut(number).expect("it was there");
                match failed {
                    None => {
                        assert_eq!(answer.tag, format!("DELETE {}", batch.rows), "{asked:?}");
                        batch.fate = Fate::Gone;
                        self.done[1] += 1;
                    }
                    Some(Failure::Nothing) => batch.fate = Fate::There,
                    Some(Failure::Unknown) => {}
                }
            }
            Asked::Scan(there, gone) if failed.is_none() => {
                self.saw(there, gone, answer);
                self.done[2] += 1;
            }
            Asked::Scan(..) => {}
        }
        failed
    }

    fn saw(&mut self, there: &Set<u64>, gone: &Set<u64>, answer: &Answer) {
        let mut found: Map<u64, Vec<[u64; 3]>> = Map::new();
        for row in &answer.rows {
            let number = |at: usize| row[at].as_ref().expect("a value").parse().expect("a number");
            let row: [u64; 3] = std::array::from_fn(number);
            found.entry(row[0] / KEYS).or_default().push(row);
        }
        for (number, rows) in &found {
            let batch = self.drawn.get_mut(number).expect("somebody has made it");
            let key = |at: u64| [number * KEYS + at, batch.rows, batch.length];
            let all: Vec<_> = (0..batch.rows).map(key).collect();
            assert_eq!(rows, &all, "batch {number} is not as it was made");
            assert_ne!(batch.fate, Fate::Undone, "batch {number} is there, and was undone");
            assert!(!gone.contains(number), "batch {number} is there, and was removed");
            if batch.fate == Fate::Unknown {
                batch.fate = Fate::There;
            }
        }
        // A concurrent removal may be visible.
        let stays = |number: &&u64| self.drawn[*number].fate == Fate::There;
        let lost: Vec<_> =
            there.iter().filter(stays).filter(|key| !found.contains_key(key)).collect();
        assert!(lost.is_empty(), "batches {lost:?} are there, and were not found");
    }

    /// Checks the final scans of all nodes, after all texts have ended.
    pub fn judge(&mut self, scans: &[Answer]) {
        let (there, gone) = (self.with(Fate::There), self.with(Fate::Gone));
        for answer in scans {
            assert_eq!(answer.error, None);
            self.saw(&there, &gone, answer);
            assert_eq!(answer, &scans[0], "nodes differ");
        }
    }
}
