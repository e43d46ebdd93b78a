//! Registers: rows that clients make, read, change and remove, and the history of each, which must
//! be `linearizable`. Leaders answer point reads under their lease.
//!
//! Each statement touches one row, found by key or by a scan. Values are never written twice, so a
//! row can be found by its value, and a value that was read has one origin. A register is used for
//! a while and then abandoned, because a long history is hard to check.

use phantom_base::{Map, Random, SeededRandom};

use super::checker::{Failure, failure};
use super::linearizable::{Call, Event, Response, Value, first_wrong};
use crate::statements::client::Answer;

/// Registers in use at the same time.
const AT_ONCE: u64 = 3;
/// After this many statements, one register is replaced by a new one.
const CALLS_EACH: u64 = 25;
/// All registers, with their keys.
pub const ALL: &str = "SELECT id, v FROM registers ORDER BY id";

/// A statement that was sent.
#[derive(Clone, Copy, Debug)]
pub struct Asked {
    register: u64,
    call: Call,
    began: u64,
}

#[derive(Default)]
pub struct Registers {
    histories: Map<u64, Vec<Event>>,
    /// The last known value of each register.
    known: Map<u64, u64>,
    /// A logical clock: the number of starts and ends so far.
    moment: u64,
    calls: u64,
    /// Statements that were answered: reads and changes.
    pub done: [u64; 2],
}

impl Registers {
    fn next_moment(&mut self) -> u64 {
        self.moment += 1;
        self.moment
    }

    /// Draws a statement: its text, and values for it.
    pub fn draw(&mut self, random: &mut SeededRandom) -> (Asked, &'static str, Vec<u64>) {
        self.calls += 1;
        let register = self.calls / CALLS_EACH + random.below(AT_ONCE);
        let (key, new) = (register, self.calls);
        let old = self.known.get(&register).copied().unwrap_or(0);
        let scans = random.one_in(2);
        let either = |by_key, by_scan| if scans { by_scan } else { by_key };
        let (call, text, values) = match random.below(12) {
            0..=4 => {
                let by_scan = "SELECT v FROM registers WHERE id + 0 = $1";
                (Call::Read, either("SELECT v FROM registers WHERE id = $1", by_scan), vec![key])
            }
            5 | 6 => (Call::Make(new), "INSERT INTO registers VALUES ($1, $2)", vec![key, new]),
            7 | 8 => {
                let by_key = "UPDATE registers SET v = $2 WHERE id = $1";
                let by_scan = "UPDATE registers SET v = $2 WHERE id + 0 = $1";
                (Call::Write(new), either(by_key, by_scan), vec![key, new])
            }
            9 => {
                let text = "UPDATE registers SET v = $2 WHERE v = $1";
                (Call::Swap(old, new), text, vec![old, new])
            }
            10 => {
                let by_scan = "DELETE FROM registers WHERE id + 0 = $1";
                (Call::Remove, either("DELETE FROM registers WHERE id = $1", by_scan), vec![key])
            }
            _ => (Call::Take(old), "DELETE FROM registers WHERE v = $1", vec![old]),
        };
        let began = self.next_moment();
        (Asked { register, call, began }, text, values)
    }

    /// Records that a statement's outcome is unknown.
    pub fn lost(&mut self, asked: Asked) {
        self.remember(asked, None);
    }

    /// Records a statement's answer. Returns the kind of failure, if it failed.
    pub fn end(&mut self, asked: Asked, answer: &Answer) -> Option<Failure> {
        let (call, end) = (asked.call, self.next_moment());
        let response = match &answer.error {
            Some((code, _)) if code == "23505" && matches!(call, Call::Make(_)) => {
                Response::Done(false)
            }
            Some(error) => {
                let failure = failure(&asked, error);
                if failure == Failure::Unknown {
                    self.lost(asked);
                }
                return Some(failure);
            }
            None if call == Call::Read => {
                let [value] = values(answer, 0)[..] else {
                    assert_eq!(answer.rows.len(), 0, "{asked:?}");
                    self.remember(asked, Some((end, Response::Value(None))));
                    return None;
                };
                self.known.insert(asked.register, value);
                Response::Value(Some(value))
            }
            None => {
                let (_, count) = answer.tag.rsplit_once(' ').expect("a tag with a count");
                assert!(["0", "1"].contains(&count), "{asked:?}: {}", answer.tag);
                Response::Done(count == "1")
            }
        };
        self.remember(asked, Some((end, response)));
        None
    }

    fn remember(&mut self, Asked { register, call, began }: Asked, ended: Option<(u64, Response)>) {
        if ended.is_some() {
            self.done[usize::from(call != Call::Read)] += 1;
        }
        self.histories.entry(register).or_default().push(Event { call, began, ended });
    }

    /// After all statements have ended, adds each node's final scan to the histories, and checks
    /// that each history is linearizable.
    pub fn judge(&mut self, scans: &[Answer]) {
        for scan in scans {
            assert_eq!(scan.error, None);
            let found: Map<u64, u64> = values(scan, 0).into_iter().zip(values(scan, 1)).collect();
            let (began, end) = (self.next_moment(), self.next_moment());
            for (register, history) in &mut self.histories {
                let value: Value = found.get(register).copied();
                let ended = Some((end, Response::Value(value)));
                history.push(Event { call: Call::Read, began, ended });
            }
            let stranger = found.keys().find(|register| !self.histories.contains_key(register));
            assert_eq!(stranger, None, "nobody has made it");
        }
        for (register, history) in &self.histories {
            if let Some(wrong) = first_wrong(history) {
                panic!("register {register}: no order explains the answers of {wrong:#?}");
            }
        }
    }
}

fn values(answer: &Answer, column: usize) -> Vec<u64> {
    let value = |row: &Vec<Option<String>>| {
        row[column].as_ref().expect("no column is null").parse().expect("a number")
    };
    answer.rows.iter().map(value).collect()
}
