//! Locking clauses such as FOR UPDATE: the locks that a query takes on the rows it returns.

use std::fmt::{self, Display, Formatter};

use super::{JoinTree, Query, Rows};

/// The rows of one relation that a query returns are locked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowLock {
    /// The relation, a table in the query's FROM, or in that of a subquery there.
    pub relation: u16,
    /// How much is left to others.
    pub strength: LockStrength,
    /// What happens where others have a row.
    pub taken: WhenTaken,
}

/// How much a row lock leaves to others; each covers those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LockStrength {
    /// FOR KEY SHARE.
    KeyShare,
    /// FOR SHARE.
    Share,
    /// FOR NO KEY UPDATE, and what UPDATE takes.
    NoKeyUpdate,
    /// FOR UPDATE, and what DELETE takes.
    Update,
}

/// What happens to a row that others have locked; of two wishes for one row the later one here wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WhenTaken {
    /// The statement waits for them.
    Wait,
    /// SKIP LOCKED: it is left out.
    Skip,
    /// NOWAIT: the statement fails.
    Fail,
}

impl Display for LockStrength {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::KeyShare => "FOR KEY SHARE",
            Self::Share => "FOR SHARE",
            Self::NoKeyUpdate => "FOR NO KEY UPDATE",
            Self::Update => "FOR UPDATE",
        })
    }
}

impl Query {
    /// Whether a table is in its FROM, or in that of a subquery there.
    pub fn reads_in_from(&self, table: u16) -> bool {
        let mut pending: Vec<&JoinTree> = self.from.iter().collect();
        while let Some(tree) = pending.pop() {
            match tree {
                JoinTree::Relation(relation) if *relation == table => return true,
                JoinTree::Relation(_) => {}
                JoinTree::Join { left, right, .. } => pending.extend([left.as_ref(), right]),
                JoinTree::Derived(derived) => {
                    if let Rows::Query(nested) = &derived.rows {
                        pending.extend(&nested.query.from);
                    }
                }
            }
        }
        false
    }

    /// Whether it or a query inside it may stop reading a subquery or a WITH query before the end: it has a
    /// LIMIT over one, or a subquery in an expression, such as EXISTS.
    pub fn may_leave_subquery_unread(&self) -> bool {
        let mut found = self.limit.is_some() && self.derived().next().is_some();
        self.for_each_expr(&mut |expr| found = found || expr.has_subquery());
        self.for_each_query(&mut |query| found = found || query.may_leave_subquery_unread());
        found
    }

    /// Whether it or a query inside it locks rows.
    pub fn has_locks(&self) -> bool {
        let mut found = !self.locks.is_empty();
        self.for_each_query(&mut |query| found = found || query.has_locks());
        found
    }

    /// Adds what it and the queries inside it lock.
    pub fn locks_inside(&self, into: &mut Vec<RowLock>) {
        into.extend(&self.locks);
        self.for_each_query(&mut |query| query.locks_inside(into));
    }
}
