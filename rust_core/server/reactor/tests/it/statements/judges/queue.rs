//! A job queue: clients insert rows, and take the rows that no other client has locked.
//!
//! - A job that was certainly inserted is taken by exactly one client, or is still queued.
//! - A job that was not inserted is never taken.
//! - A take with an unknown outcome may have removed up to its limit of jobs.

use phantom_base::{Map, Random, SeededRandom, Set};

use super::checker::{Failure, failure};
use super::{DEADLOCK, LEVELS};
use crate::statements::client::Answer;

/// Reads the remaining jobs.
pub const REST: &str = "SELECT id FROM jobs ORDER BY id";
/// Takes all remaining jobs.
pub const EMPTY: &str = "DELETE FROM jobs WHERE id IN \
                         (SELECT id FROM jobs ORDER BY id FOR UPDATE SKIP LOCKED) RETURNING id";

/// A transaction that was sent.
#[derive(Clone, Debug)]
pub enum Asked {
    Put(Vec<u64>),
    /// Takes at most this many jobs.
    Take(u64),
    /// Like `Take`, but rolls back.
    Peek,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    /// The job may or may not have been inserted.
    Unknown,
    Put,
    Undone,
}

#[derive(Default)]
pub struct Queue {
    jobs: Map<u64, Fate>,
    taken: Set<u64>,
    /// The most jobs that takes with an unknown outcome may have removed.
    maybe_taken: u64,
    /// The counts of jobs inserted and jobs taken.
    pub done: [u64; 2],
}

impl Queue {
    /// Draws a transaction, and its text.
    pub fn draw(&mut self, random: &mut SeededRandom) -> (Asked, String) {
        let next = self.jobs.keys().next_back().map_or(1, |last| last + 1);
        let level = LEVELS[random.below(3) as usize];
        let most = 1 + random.below(3);
        if random.one_in(2) {
            let jobs: Vec<u64> = (next..next + most).collect();
            self.jobs.extend(jobs.iter().map(|job| (*job, Fate::Unknown)));
            let texts: Vec<String> =
                jobs.iter().map(|job| format!("INSERT INTO jobs VALUES ({job})")).collect();
            let text = format!("BEGIN ISOLATION LEVEL {level}; {}; COMMIT", texts.join("; "));
            return (Asked::Put(jobs), text);
        }
        // The oldest first, or any.
        let order = ["id", "id % 3, id"][random.below(2) as usize];
        let text = format!(
            "DELETE FROM jobs WHERE id IN (SELECT id FROM jobs ORDER BY {order} LIMIT {most} \
             FOR UPDATE SKIP LOCKED) RETURNING id"
        );
        match random.below(8) {
            0 => (Asked::Peek, format!("BEGIN ISOLATION LEVEL {level}; {text}; ROLLBACK")),
            1 | 2 => (Asked::Take(most), text),
            _ => (Asked::Take(most), format!("BEGIN ISOLATION LEVEL {level}; {text}; COMMIT")),
        }
    }

    /// Records that a transaction's outcome is unknown.
    pub fn lost(&mut self, asked: &Asked) {
        if let Asked::Take(most) = asked {
            self.maybe_taken += most;
        }
    }

    /// Records a transaction's answer. Returns the kind of failure, if a fault made it fail.
    pub fn end(&mut self, asked: &Asked, answer: &Answer) -> Option<Failure> {
        if let Some(error) = &answer.error {
            let is_empty_election =
                error.0 == DEADLOCK || failure(asked, error) == Failure::Nothing;
            match asked {
                _ if !is_empty_election => self.lost(asked),
                Asked::Put(jobs) => {
                    self.jobs.extend(jobs.iter().map(|job| (*job, Fate::Undone)));
                }
                Asked::Take(_) | Asked::Peek => {}
            }
            return Some(if is_empty_election { Failure::Nothing } else { Failure::Unknown });
        }
        match asked {
            Asked::Put(jobs) => {
                self.jobs.extend(jobs.iter().map(|job| (*job, Fate::Put)));
                self.done[0] += jobs.len() as u64;
            }
            Asked::Take(most) => {
                assert!(answer.rows.len() as u64 <= *most, "{asked:?}: {answer:?}");
                self.take(answer);
            }
            Asked::Peek => {}
        }
        None
    }

    fn take(&mut self, answer: &Answer) {
        for job in jobs(answer) {
            let fate = self.jobs.get(&job);
            assert!(
                fate.is_some_and(|outcome| *outcome != Fate::Undone),
                "job {job} was not put: {fate:?}"
            );
            assert!(self.taken.insert(job), "job {job} was taken twice");
            self.done[1] += 1;
        }
    }

    /// After all transactions have ended, checks the jobs remaining on each node against the result
    /// of taking them all.
    pub fn judge(&mut self, rests: &[Answer], emptied: &Answer) {
        assert!(rests.iter().all(|rest| rest == &rests[0]), "nodes differ: {rests:?}");
        assert_eq!((&rests[0].error, &emptied.error), (&None, &None));
        let rest = jobs(&rests[0]);
        assert_eq!(jobs(emptied), rest, "what nobody has locked is taken");
        self.take(emptied);
        let put = self.jobs.iter().filter(|(_, fate)| **fate == Fate::Put).map(|(job, _)| *job);
        let lost: Vec<u64> = put.filter(|job| !self.taken.contains(job)).collect();
        let may_be_lost = self.maybe_taken;
        assert!(lost.len() as u64 <= may_be_lost, "jobs {lost:?} are lost, {may_be_lost} may be");
    }
}

fn jobs(answer: &Answer) -> Set<u64> {
    let job =
        |row: &Vec<Option<String>>| row[0].as_ref().expect("a key").parse().expect("a number");
    answer.rows.iter().map(job).collect()
}
