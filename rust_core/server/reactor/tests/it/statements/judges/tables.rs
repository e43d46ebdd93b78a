//! A table that is created and dropped while other clients use it, and the results that they may
//! see.
//!
//! - From the end of CREATE to the beginning of DROP every statement finds the table, and every row
//!   whose INSERT has ended since the table was created.
//! - From the end of DROP to the beginning of the next CREATE no statement finds the table; and no
//!   later table of its name has a row of an INSERT that had ended before the DROP began.
//! - Every other table is created together with a row, in one transaction. A statement that finds
//!   the table also finds the row.
//!
//! One schema change runs at a time. If its outcome is unknown, the next one uses another table
//! name, because the old table may appear or disappear at any time.

use phantom_base::{Map, Random, SeededRandom, Set};

use super::checker::{Failure, failure};
use crate::statements::client::Answer;

const DUPLICATE_TABLE: &str = "42P07";
const UNDEFINED_TABLE: &str = "42P01";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Op {
    /// Creates the table, optionally together with this row.
    Create(Option<u64>),
    Drop,
    Insert(u64),
    Scan,
}

/// A statement that was sent.
#[derive(Clone, Copy, Debug)]
pub struct Asked {
    op: Op,
    began: u64,
    /// The number in the table's name.
    name: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Absent,
    Present,
    /// A schema change is in progress.
    Changing,
}

#[derive(Clone, Copy, Debug)]
struct Row {
    began: u64,
    /// `None` if it is unknown whether the row was inserted.
    ended: Option<u64>,
}

pub struct Tables {
    name: u64,
    state: State,
    /// When the table entered this state.
    since: u64,
    /// Beginning and end of the last DROP of this name.
    dropped: (u64, u64),
    rows: Map<u64, Row>,
    /// The row that was created together with the table.
    first: Option<u64>,
    moment: u64,
    last_row: u64,
    /// Successful schema changes, and other statements that found the table.
    pub done: [u64; 2],
}

impl Default for Tables {
    fn default() -> Self {
        Self {
            name: 0,
            state: State::Absent,
            since: 0,
            dropped: (0, 0),
            rows: Map::new(),
            first: None,
            moment: 0,
            last_row: 0,
            done: [0; 2],
        }
    }
}

impl Tables {
    fn next_moment(&mut self) -> u64 {
        self.moment += 1;
        self.moment
    }

    /// Draws a statement, and its text.
    pub fn draw(&mut self, random: &mut SeededRandom) -> (Asked, String) {
        let began = self.next_moment();
        let op = match (random.below(6), self.state) {
            (0, State::Absent) => Op::Create(None),
            (1, State::Absent) => {
                self.last_row += 1;
                Op::Create(Some(self.last_row))
            }
            (0, State::Present) => Op::Drop,
            (0..=3, _) => {
                self.last_row += 1;
                Op::Insert(self.last_row)
            }
            _ => Op::Scan,
        };
        if matches!(op, Op::Create(_) | Op::Drop) {
            (self.state, self.since) = (State::Changing, began);
        }
        let name = self.name;
        let text = match op {
            Op::Create(first) => {
                let filled = first.map(|row| format!("; INSERT INTO made_{name} VALUES ({row})"));
                let filled = filled.unwrap_or_default();
                format!("CREATE TABLE made_{name} (id int8 PRIMARY KEY){filled}")
            }
            Op::Drop => format!("DROP TABLE made_{name}"),
            Op::Insert(row) => format!("INSERT INTO made_{name} VALUES ({row})"),
            Op::Scan => format!("SELECT id FROM made_{name}"),
        };
        (Asked { op, began, name }, text)
    }

    /// Records that a statement's outcome is unknown.
    pub fn lost(&mut self, asked: Asked) {
        match asked.op {
            Op::Create(_) | Op::Drop => {
                let (moment, last_row, done) = (self.moment, self.last_row, self.done);
                let name = self.name + 1;
                *self = Self { name, since: moment, moment, last_row, done, ..Self::default() };
            }
            Op::Insert(row) if asked.name == self.name => {
                self.rows.insert(row, Row { began: asked.began, ended: None });
            }
            Op::Insert(_) | Op::Scan => {}
        }
    }

    /// Records a statement's answer. Returns the kind of failure, if a fault made it fail.
    pub fn end(&mut self, asked: Asked, answer: &Answer) -> Option<Failure> {
        let end = self.next_moment();
        let is_change = matches!(asked.op, Op::Create(_) | Op::Drop);
        let code = answer.error.as_ref().map(|(code, _)| code.as_str());
        assert!(!is_change || asked.name == self.name, "one change at a time");
        if asked.name != self.name {
            // That table may appear or disappear at any time.
            let trouble = answer.error.as_ref().filter(|(code, _)| code != UNDEFINED_TABLE);
            return trouble.map(|error| failure(&asked, error));
        }
        // Whether the state has held since before the statement began.
        let is_since = |state: State| self.state == state && self.since < asked.began;
        match code {
            Some(UNDEFINED_TABLE) if !is_change => {
                assert!(!is_since(State::Present), "{asked:?}: the table is there: {answer:?}");
                return None;
            }
            Some(UNDEFINED_TABLE | DUPLICATE_TABLE) => {
                panic!("{asked:?}: its table was known to be there or not: {answer:?}")
            }
            Some(_) => {
                let failure = failure(&asked, answer.error.as_ref().expect("it has a code"));
                // A schema change may report failure after taking effect.
                if is_change || failure == Failure::Unknown {
                    self.lost(asked);
                }
                return Some(failure);
            }
            None => assert!(
                is_change || !is_since(State::Absent),
                "{asked:?}: the table was dropped, or never made: {answer:?}"
            ),
        }
        self.done[usize::from(!is_change)] += 1;
        match asked.op {
            Op::Create(first) => {
                (self.state, self.since, self.first) = (State::Present, end, first);
            }
            Op::Drop => {
                (self.state, self.since) = (State::Absent, end);
                self.dropped = (asked.began, end);
            }
            Op::Insert(row) => {
                self.rows.insert(row, Row { began: asked.began, ended: Some(end) });
            }
            Op::Scan => self.saw(asked, answer),
        }
        None
    }

    fn saw(&self, asked: Asked, answer: &Answer) {
        let id = |row: &Vec<Option<String>>| row[0].as_ref().unwrap().parse().expect("a number");
        let found: Set<u64> = answer.rows.iter().map(id).collect();
        assert_eq!(found.len(), answer.rows.len(), "{asked:?}: a row is there twice");
        let (drop_began, drop_ended) = self.dropped;
        for (row, Row { began, ended }) in &self.rows {
            let had_ended = |moment: u64| ended.is_some_and(|ended| ended < moment);
            let was_dropped = had_ended(drop_began) && drop_ended < asked.began;
            assert!(!was_dropped || !found.contains(row), "{asked:?}: row {row} was dropped");
            let is_there =
                self.state == State::Present && self.since < *began && had_ended(asked.began);
            assert!(!is_there || found.contains(row), "{asked:?}: row {row} is lost");
        }
        let is_same = self.state == State::Present && self.since < asked.began;
        let has_first = self.first.is_none_or(|row| found.contains(&row));
        assert!(!is_same || has_first, "{asked:?}: the table is there without its first row");
        let most = self.last_row;
        assert!(found.iter().all(|row| *row <= most), "{asked:?}: rows that nobody inserts");
    }
}
