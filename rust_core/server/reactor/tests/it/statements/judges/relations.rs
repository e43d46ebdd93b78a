//! Parents and children: rows are inserted and deleted in two tables, and a foreign key and a
//! UNIQUE constraint must hold at all times.
//!
//! - Every child has its parent.
//! - No two children have the same value.
//!
//! A transaction that a constraint refuses has no effect. The foreign key's action on delete, and
//! when it is checked, are chosen at random with the tables.

use phantom_base::{Random, SeededRandom, Set};
use phantom_catalog::{Deferral, ForeignKey, Index, IndexKey, Referential, Table};
use phantom_types::TypeId;

use super::checker::{Failure, failure};
use super::{DEADLOCK, LEVELS};
use crate::statements::client::Answer;
use crate::statements::control;

const PARENTS: u64 = 5;
const VALUES: u64 = 8;
/// Constraint violations: 23503 for the foreign key, 23505 for unique keys.
const REFUSED: [&str; 2] = ["23503", "23505"];

/// Reads both tables at one moment.
pub const AUDIT: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT id, v FROM parents; \
                         SELECT id, parent, v FROM children; COMMIT";

/// Whether `parents` is a reference table in a cluster with this many shards. `children` then has no UNIQUE
/// constraint, whose global index would keep its statements from being pinned to a shard.
pub fn has_reference_parents(shards: u32) -> bool {
    shards == 3
}

/// The tables as they are made.
pub fn tables(random: &mut SeededRandom, shards: u32) -> [Table; 2] {
    let column = |name| (name, TypeId::INT8, -1);
    let mut parents = control::table(24, "parents", &["id", "v"].map(column));
    let mut children = control::table(25, "children", &["id", "parent", "v"].map(column));
    let numbers = control::table(26, "", &[]);
    let over = |column| IndexKey::of(column);
    children.indexes.extend((!has_reference_parents(shards)).then(|| Index {
        oid: numbers.oid,
        storage_id: numbers.storage_id,
        name: "children_v_key".to_owned(),
        keys: vec![over(3)],
        is_unique: true,
        is_constraint: true,
        ..Index::default()
    }));
    let on_delete = [Referential::NoAction, Referential::Cascade][random.below(2) as usize];
    children.foreign_keys.push(ForeignKey {
        oid: control::table(27, "", &[]).oid,
        name: "children_parent_fkey".to_owned(),
        columns: vec![2],
        parent: parents.oid,
        parent_columns: vec![1],
        on_delete,
        deferral: [Deferral::Never, Deferral::Initial][random.below(2) as usize],
        ..ForeignKey::default()
    });
    parents.referenced_by.push(children.oid);
    [parents, children]
}

/// A text that was sent.
#[derive(Clone, Copy, Debug)]
pub enum Asked {
    Change,
    Audit,
}

#[derive(Default)]
pub struct Relations {
    last: u64,
    /// Whether `children` lacks its UNIQUE constraint.
    pub allows_duplicates: bool,
    /// The counts of acknowledged transactions, transactions refused by a constraint, and reads.
    pub done: [u64; 3],
}

impl Relations {
    /// Draws a text.
    pub fn draw(&mut self, random: &mut SeededRandom) -> (Asked, String) {
        if random.one_in(4) {
            return (Asked::Audit, AUDIT.to_owned());
        }
        let mut texts: Vec<String> =
            (0..=random.below(3)).map(|_| self.statement(random)).collect();
        if texts.len() > 1 || random.one_in(2) {
            texts.insert(0, format!("BEGIN ISOLATION LEVEL {}", LEVELS[random.below(3) as usize]));
            texts.push("COMMIT".to_owned());
        }
        (Asked::Change, texts.join("; "))
    }

    fn statement(&mut self, random: &mut SeededRandom) -> String {
        self.last += 1;
        let id = self.last;
        let (parent, other) = (random.below(PARENTS), random.below(PARENTS));
        let (value, old) = (random.below(VALUES), random.below(VALUES));
        match random.below(10) {
            0..=2 => format!("INSERT INTO parents VALUES ({parent}, {id}) ON CONFLICT DO NOTHING"),
            3..=5 => format!("INSERT INTO children VALUES ({id}, {parent}, {value})"),
            6 => format!("UPDATE children SET parent = {parent}, v = {value} WHERE v = {old}"),
            7 => format!("DELETE FROM parents WHERE id = {parent}"),
            8 => format!("DELETE FROM parents WHERE id + 0 IN ({parent}, {other})"),
            _ => format!("DELETE FROM children WHERE parent = {parent}"),
        }
    }

    /// Records a text's answer. Returns the kind of failure, if a fault made it fail.
    pub fn end(&mut self, asked: Asked, answer: &Answer) -> Option<Failure> {
        match (asked, &answer.error) {
            (Asked::Change, None) => self.done[0] += 1,
            (Asked::Change, Some((code, _))) if REFUSED.contains(&code.as_str()) => {
                self.done[1] += 1;
            }
            (_, Some((code, _))) if code == DEADLOCK => return Some(Failure::Nothing),
            (_, Some(error)) => return Some(failure(&asked, error)),
            (Asked::Audit, None) => {
                audit(answer, self.allows_duplicates);
                self.done[2] += 1;
            }
        }
        None
    }
}

/// Checks the final audits of all nodes, after all texts have ended.
pub fn judge(audits: &[Answer], allows_duplicates: bool) {
    for answer in audits {
        assert_eq!(answer.error, None);
        audit(answer, allows_duplicates);
        assert_eq!(answer, &audits[0], "nodes differ");
    }
}

fn audit(answer: &Answer, allows_duplicates: bool) {
    let number = |value: &Option<String>| -> u64 {
        value.as_ref().expect("no column is NULL").parse().expect("a number")
    };
    let rows = answer.rows.iter().map(|row| row.iter().map(number).collect::<Vec<u64>>());
    let (parents, children): (Vec<_>, Vec<_>) = rows.partition(|row| row.len() == 2);
    let ids: Set<u64> = parents.iter().map(|row| row[0]).collect();
    assert_eq!(ids.len(), parents.len(), "a parent is there twice: {answer:?}");
    let mut values = Set::new();
    for child in &children {
        assert!(ids.contains(&child[1]), "child {child:?} has no parent: {answer:?}");
        assert!(
            values.insert(child[2]) || allows_duplicates,
            "value {} is there twice: {answer:?}",
            child[2]
        );
    }
}
