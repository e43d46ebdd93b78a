//! A table that is altered while others write and read it: a column and an index are added and
//! dropped.
//!
//! - Rows stay whole: two columns that are always written together are equal, and a column that is
//!   never written has its default, whenever the row was inserted.
//! - No row is lost.
//! - An index lookup finds the same rows as a scan.
//!
//! One schema change runs at a time. If its outcome is unknown, its object is left alone, and the
//! next change uses another name.

use phantom_base::{Random, SeededRandom, Set};

use super::DEADLOCK;
use super::checker::{Failure, failure};
use crate::statements::client::Answer;

const VALUES: u64 = 5;
/// The default value of an added column.
const DEFAULT: &str = "7";
const OTHER_COLUMNS: &str = "cached plan must not change result type";
/// All rows with all columns.
pub const SCAN: &str = "SELECT * FROM altered ORDER BY id";

/// The kind of object that is added and dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    Column,
    Index,
}

/// A text that was sent.
#[derive(Clone, Debug)]
pub enum Asked {
    /// Adds a part with this number, or drops it.
    Change(Part, Option<u64>),
    Insert(u64),
    Update,
    /// With the rows that were there.
    Scan(Set<u64>),
    /// By an index, if there is one, and by a scan.
    Compare,
}

#[derive(Default)]
pub struct Altered {
    column: Option<u64>,
    index: Option<u64>,
    is_changing: bool,
    /// Numbers of rows, columns and indexes.
    last: u64,
    rows: Set<u64>,
    /// Schema changes, writes, and reads.
    pub done: [u64; 3],
}

impl Altered {
    fn part(&mut self, part: Part) -> &mut Option<u64> {
        match part {
            Part::Column => &mut self.column,
            Part::Index => &mut self.index,
        }
    }

    /// Draws a text.
    pub fn draw(&mut self, random: &mut SeededRandom) -> (Asked, String) {
        self.last += 1;
        let (number, value, old) = (self.last, random.below(VALUES), random.below(VALUES));
        match random.below(10) {
            0 | 1 if !self.is_changing => {
                self.is_changing = true;
                let part = if random.one_in(2) { Part::Column } else { Part::Index };
                let there = *self.part(part);
                let text = match (part, there) {
                    (Part::Column, None) => format!(
                        "ALTER TABLE altered ADD COLUMN c{number} int8 NOT NULL DEFAULT {DEFAULT}"
                    ),
                    (Part::Column, Some(old)) => format!("ALTER TABLE altered DROP COLUMN c{old}"),
                    (Part::Index, None) => {
                        let how = if number % 2 == 0 { " CONCURRENTLY" } else { "" };
                        format!("CREATE INDEX{how} altered_{number} ON altered (a)")
                    }
                    (Part::Index, Some(old)) => format!("DROP INDEX altered_{old}"),
                };
                let comes = there.is_none().then_some(number);
                (Asked::Change(part, comes), text)
            }
            0..=3 => {
                let text =
                    format!("INSERT INTO altered (id, a, b) VALUES ({number}, {value}, {value})");
                (Asked::Insert(number), text)
            }
            4 => {
                let text = format!("UPDATE altered SET a = {value}, b = {value} WHERE a = {old}");
                (Asked::Update, text)
            }
            5 => {
                let row = 1 + random.below(number);
                let text = format!("UPDATE altered SET a = {value}, b = {value} WHERE id = {row}");
                (Asked::Update, text)
            }
            6 | 7 => {
                let text = format!(
                    "BEGIN ISOLATION LEVEL REPEATABLE READ; \
                     SELECT 0, id, a, b FROM altered WHERE a = {value}; \
                     SELECT 1, id, a, b FROM altered WHERE a + 0 = {value}; COMMIT"
                );
                (Asked::Compare, text)
            }
            _ => (Asked::Scan(self.rows.clone()), SCAN.to_owned()),
        }
    }

    /// Records that a text's outcome is unknown.
    pub fn lost(&mut self, asked: &Asked) {
        if let Asked::Change(part, _) = asked {
            *self.part(*part) = None;
            self.is_changing = false;
        }
    }

    /// Records a text's answer. Returns the kind of failure, if a fault made it fail.
    pub fn end(&mut self, asked: &Asked, answer: &Answer) -> Option<Failure> {
        if let Some(error) = &answer.error {
            // A schema change may report failure after taking effect.
            self.lost(asked);
            // The result type that Parse reported had changed by the time of Execute.
            let is_other = matches!(asked, Asked::Scan(_)) && error.1 == OTHER_COLUMNS;
            let is_empty_election =
                is_other || error.0 == DEADLOCK || failure(asked, error) == Failure::Nothing;
            return Some(if is_empty_election { Failure::Nothing } else { Failure::Unknown });
        }
        match asked {
            Asked::Change(part, comes) => {
                *self.part(*part) = *comes;
                self.is_changing = false;
                self.done[0] += 1;
            }
            Asked::Insert(row) => {
                self.rows.insert(*row);
                self.done[1] += 1;
            }
            Asked::Update => self.done[1] += 1,
            Asked::Scan(rows) => {
                saw(rows, answer);
                self.done[2] += 1;
            }
            Asked::Compare => {
                let by = |how: &str| -> Set<&[Option<String>]> {
                    let rows = answer.rows.iter().filter(|row| row[0].as_deref() == Some(how));
                    rows.map(|row| &row[1..]).collect()
                };
                assert_eq!(by("0"), by("1"), "an index finds other rows than a scan");
                self.done[2] += 1;
            }
        }
        None
    }

    /// Checks the final scans of all nodes, after all texts have ended.
    pub fn judge(&self, scans: &[Answer]) {
        for answer in scans {
            assert_eq!(answer.error, None);
            saw(&self.rows, answer);
            assert_eq!(answer, &scans[0], "nodes differ");
        }
    }
}

fn saw(rows: &Set<u64>, answer: &Answer) {
    let mut found = Set::new();
    for row in &answer.rows {
        let [id, a, b, others @ ..] = row.as_slice() else { panic!("{row:?}") };
        let id: u64 = id.as_ref().expect("a key").parse().expect("a number");
        assert!(found.insert(id), "row {id} is there twice");
        assert!(a.is_some() && a == b, "row {row:?} is not whole");
        let is_default = others.iter().all(|value| value.as_deref() == Some(DEFAULT));
        assert!(is_default, "row {row:?} has what nobody wrote");
    }
    let lost: Vec<_> = rows.difference(&found).collect();
    assert!(lost.is_empty(), "rows {lost:?} are lost");
}
