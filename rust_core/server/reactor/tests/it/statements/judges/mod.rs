//! The checkers, which generate the clients' statements and check the answers.
//!
//! ```text
//! checker        rows that are only added, and a counter that only grows
//! registers      rows that are made, changed and removed
//! linearizable   whether one register explains what was told of it
//! bank           transactions of several statements
//! tables         a table that is made and dropped beside its statements
//! append         transactions that append to lists and read them, at each isolation level
//! cycles         whether what they were told can have happened at that level
//! relations      parents and children, under a foreign key and a UNIQUE constraint
//! queue          jobs that are put, and taken by one client each
//! batches        large transactions beside small ones, and savepoints
//! altered        a table that is altered beside its statements
//! ```
//!
//! No checker knows about nodes: it only sees statements begin and end. Each seed uses some of the
//! checkers.

pub mod altered;
pub mod append;
pub mod bank;
pub mod batches;
pub mod checker;
mod cycles;
mod linearizable;
pub mod queue;
pub mod registers;
pub mod relations;
mod tables;

use phantom_base::{Random, SeededRandom};

use super::client::Answer;
use super::workload::{COUNT, SCAN};
use altered::Altered;
use append::Lists;
use bank::Bank;
use batches::Batches;
use checker::{Begun, Checker, Failure, Op, value};
use cycles::Order;
use queue::Queue;
use registers::Registers;
use relations::Relations;
use tables::Tables;

/// Isolation levels, the weakest first.
const LEVELS: [&str; 3] = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"];
/// A deadlock: the statement had no effect.
const DEADLOCK: &str = "40P01";

/// A statement that was sent, as its judge knows it.
pub enum Asked {
    Row(Begun),
    Register(registers::Asked),
    Table(tables::Asked),
    Bank(bank::Asked),
    List(append::Asked),
    Relation(relations::Asked),
    Job(queue::Asked),
    Batch(batches::Asked),
    Altered(altered::Asked),
}

/// The kinds of client workloads.
#[derive(Clone, Copy, Debug)]
enum Work {
    Rows,
    Registers,
    Tables,
    Bank,
    Lists,
    Relations,
    Queue,
    Batches,
    Altered,
}

const WORK: [Work; 9] = [
    Work::Rows,
    Work::Registers,
    Work::Tables,
    Work::Bank,
    Work::Lists,
    Work::Relations,
    Work::Queue,
    Work::Batches,
    Work::Altered,
];
/// The number of workload kinds in one seed.
const KINDS: usize = 2;

/// The checkers of all workloads.
pub struct Judges {
    work: [Work; KINDS],
    pub rows: Checker,
    pub registers: Registers,
    pub tables: Tables,
    pub bank: Bank,
    pub lists: Lists,
    pub relations: Relations,
    pub queue: Queue,
    pub batches: Batches,
    pub altered: Altered,
}

impl Judges {
    /// Picks the workloads of this run at random.
    pub fn new(random: &mut SeededRandom) -> Self {
        let mut left = WORK.to_vec();
        Self::of([(); KINDS].map(|()| left.remove(random.below(left.len() as u64) as usize)))
    }

    /// Draws the work of a run across shards. One kind is always transfers, appends or write skew.
    pub fn across_shards(random: &mut SeededRandom) -> Self {
        let (main, other) = (random.below(3), WORK[random.below(WORK.len() as u64) as usize]);
        let mut judges = Self::of([if main == 0 { Work::Bank } else { Work::Lists }, other]);
        (judges.lists.order, judges.lists.is_skewed) = (Order::Sharded, main == 2);
        judges
    }

    /// Selects the workloads with these names.
    pub fn named(names: [&str; KINDS]) -> Self {
        let called = |name| WORK.into_iter().find(|work| format!("{work:?}") == name);
        Self::of(names.map(|name| called(name).expect(name)))
    }

    fn of(work: [Work; KINDS]) -> Self {
        Self {
            work,
            rows: Checker::default(),
            registers: Registers::default(),
            tables: Tables::default(),
            bank: Bank::default(),
            lists: Lists::default(),
            relations: Relations::default(),
            queue: Queue::default(),
            batches: Batches::new(batches::LARGE_IN_SIMULATION),
            altered: Altered::default(),
        }
    }

    /// Draws a statement: its text, and values for it.
    pub fn draw(&mut self, random: &mut SeededRandom) -> (Asked, String, Vec<String>) {
        match self.work[random.below(KINDS as u64) as usize] {
            Work::Rows => {
                let op = draw(random, &self.rows);
                let (text, values) = statement(&op);
                (Asked::Row(self.rows.begin(op)), text.to_owned(), values)
            }
            Work::Registers => {
                let (asked, text, values) = self.registers.draw(random);
                let values = values.iter().map(u64::to_string).collect();
                (Asked::Register(asked), text.to_owned(), values)
            }
            Work::Bank => {
                let (asked, text) = self.bank.draw(random);
                (Asked::Bank(asked), text, Vec::new())
            }
            Work::Tables => {
                let (asked, text) = self.tables.draw(random);
                (Asked::Table(asked), text, Vec::new())
            }
            Work::Lists => {
                let (asked, text) = self.lists.draw(random);
                (Asked::List(asked), text, Vec::new())
            }
            Work::Relations => {
                let (asked, text) = self.relations.draw(random);
                (Asked::Relation(asked), text, Vec::new())
            }
            Work::Queue => {
                let (asked, text) = self.queue.draw(random);
                (Asked::Job(asked), text, Vec::new())
            }
            Work::Batches => {
                let (asked, text) = self.batches.draw(random);
                (Asked::Batch(asked), text, Vec::new())
            }
            Work::Altered => {
                let (asked, text) = self.altered.draw(random);
                (Asked::Altered(asked), text, Vec::new())
            }
        }
    }

    /// A statement was answered.
    pub fn end(&mut self, asked: &Asked, answer: &Answer) {
        let failure = match asked {
            Asked::Row(begun) => return self.rows.end(begun, answer),
            Asked::Register(asked) => self.registers.end(*asked, answer),
            Asked::Table(asked) => self.tables.end(*asked, answer),
            Asked::Bank(asked) => self.bank.end(asked, answer),
            Asked::List(asked) => self.lists.end(asked, answer),
            Asked::Relation(asked) => self.relations.end(*asked, answer),
            Asked::Job(asked) => self.queue.end(asked, answer),
            Asked::Batch(asked) => self.batches.end(asked, answer),
            Asked::Altered(asked) => self.altered.end(asked, answer),
        };
        match failure {
            Some(Failure::Unknown) => self.rows.unknown += 1,
            Some(Failure::Nothing) => self.rows.refused += 1,
            None => {}
        }
    }

    /// Once nothing is in flight, reads the final state from each node, and checks it together with
    /// all earlier answers.
    pub fn judge(&mut self, nodes: usize, mut ask: impl FnMut(usize, &str) -> Answer) {
        let mut all = |text| -> Vec<_> { (0..nodes).map(|n| ask(n, text)).collect() };
        self.rows.judge(&all(SCAN), &all(COUNT));
        self.bank.judge(&all(bank::AUDIT));
        self.registers.judge(&all(registers::ALL));
        self.lists.judge(&all(append::ALL));
        relations::judge(&all(relations::AUDIT), self.relations.allows_duplicates);
        self.batches.judge(&all(batches::SCAN));
        self.altered.judge(&all(altered::SCAN));
        let rests = all(queue::REST);
        self.queue.judge(&rests, &ask(0, queue::EMPTY));
    }

    /// Records that a statement's outcome is unknown.
    pub fn lost(&mut self, asked: Asked) {
        match asked {
            Asked::Row(begun) => return self.rows.lost(begun),
            Asked::Register(asked) => self.registers.lost(asked),
            Asked::Table(asked) => self.tables.lost(asked),
            Asked::Bank(asked) => self.bank.lost(asked),
            Asked::Job(asked) => self.queue.lost(&asked),
            Asked::Altered(asked) => self.altered.lost(&asked),
            // These already count as unknown until they are answered.
            Asked::List(_) | Asked::Relation(_) | Asked::Batch(_) => {}
        }
        self.rows.unknown += 1;
    }
}

fn draw(random: &mut SeededRandom, checker: &Checker) -> Op {
    let next = checker.next_row();
    match random.below(12) {
        0..=2 => Op::Insert(vec![next]),
        3 => Op::Insert(vec![next, next + 1]),
        4..=6 => Op::Add,
        // Newer rows more often: they are the ones that may be missing.
        7..=9 => Op::Read(next - random.below(next.min(10)).min(next - 1)),
        10 => Op::Count,
        _ => Op::Scan,
    }
}

/// The text of a statement, and values for it.
fn statement(op: &Op) -> (&'static str, Vec<String>) {
    match op {
        Op::Insert(rows) if rows.len() == 1 => {
            ("INSERT INTO rows VALUES ($1, $2)", rows_and_values(rows))
        }
        Op::Insert(rows) => {
            assert_eq!(rows.len(), 2);
            ("INSERT INTO rows VALUES ($1, $2), ($3, $4)", rows_and_values(rows))
        }
        Op::Add => ("UPDATE counter SET n = n + 1 WHERE id = 1 RETURNING n", Vec::new()),
        Op::Read(row) => ("SELECT id, v FROM rows WHERE id = $1", vec![row.to_string()]),
        Op::Count => (COUNT, Vec::new()),
        Op::Scan => (SCAN, Vec::new()),
    }
}

fn rows_and_values(rows: &[u64]) -> Vec<String> {
    rows.iter().flat_map(|row| [row.to_string(), value(*row)]).collect()
}
