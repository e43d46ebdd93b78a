//! Locking clauses such as FOR UPDATE: the locks that a query takes on the rows it returns.

use std::fmt::{self, Display, Formatter};

use super::{Expr, ExprKind, JoinTree, Query, Rows};
use minicbor::{Decode, Encode};

/// A lock on those rows of one relation that a query returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowLock {
    /// The relation, a table in the query's FROM, or in that of a subquery there. The first table of a UNION ALL of
    /// partitions stands for all of them.
    pub relation: u16,
    /// The lock mode.
    pub strength: LockStrength,
    /// The action for a row that another transaction has locked.
    pub wait_policy: WaitPolicy,
}

/// The mode of a row lock. Each mode includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum LockStrength {
    /// FOR KEY SHARE.
    #[n(0)]
    KeyShare,
    /// FOR SHARE.
    #[n(1)]
    Share,
    /// FOR NO KEY UPDATE, which UPDATE also takes.
    #[n(2)]
    NoKeyUpdate,
    /// FOR UPDATE, which DELETE also takes.
    #[n(3)]
    Update,
}

/// The action for a row that another transaction has locked. If two clauses apply to one row, the
/// later variant wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum WaitPolicy {
    /// The statement waits for the lock, but does not keep it. No clause has this policy.
    #[n(3)]
    Pass,
    /// The statement waits for the lock.
    #[n(0)]
    Wait,
    /// SKIP LOCKED: the row is left out.
    #[n(1)]
    Skip,
    /// NOWAIT: the statement fails.
    #[n(2)]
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

impl Rows {
    /// See `Query::tables_behind`.
    pub fn tables_behind(&self, table: u16) -> Vec<u16> {
        match self {
            Self::Query(nested) => nested.query.tables_behind(table),
            Self::Set { of, .. } if of.first().and_then(Query::only_table) == Some(table) => {
                of.iter().filter_map(Query::only_table).collect()
            }
            _ => Vec::new(),
        }
    }
}

impl Expr {
    /// Whether one of its subqueries locks rows.
    pub fn has_locking_subquery(&self) -> bool {
        self.any(
            &mut |part| matches!(&part.kind, ExprKind::Subquery(subquery) if subquery.nested.query.has_locks()),
        )
    }
}

impl Query {
    /// Whether it or a query inside it locks the rows of a UNION ALL of partitions.
    pub fn locks_partitions(&self) -> bool {
        let mut found = self.locks.iter().any(|lock| self.tables_behind(lock.relation).len() > 1);
        self.for_each_query(&mut |query| found = found || query.locks_partitions());
        found
    }

    /// The tables that the relation of a `RowLock` stands for; none if FROM does not read it.
    pub fn tables_behind(&self, table: u16) -> Vec<u16> {
        let mut pending: Vec<&JoinTree> = self.from.iter().collect();
        while let Some(tree) = pending.pop() {
            match tree {
                JoinTree::Relation(relation) if *relation == table => return vec![table],
                JoinTree::Relation(_) => {}
                JoinTree::Join { left, right, .. } => pending.extend([left.as_ref(), right]),
                JoinTree::Derived(derived) => {
                    let inside = derived.rows.tables_behind(table);
                    if !inside.is_empty() {
                        return inside;
                    }
                }
            }
        }
        Vec::new()
    }

    /// The table that is its whole FROM.
    pub fn only_table(&self) -> Option<u16> {
        if let [JoinTree::Relation(table)] = self.from[..] { Some(table) } else { None }
    }

    /// Whether it or a query inside it may stop reading a subquery or a WITH query before the end: it has a
    /// LIMIT over one, or a subquery in an expression, such as EXISTS.
    pub fn may_leave_subquery_unread(&self) -> bool {
        let mut found = self.limit.is_some() && self.derived().next().is_some();
        self.for_each_expr(&mut |expr| found = found || expr.has_subquery());
        self.for_each_query(&mut |query| found = found || query.may_leave_subquery_unread());
        found
    }

    /// Whether the query is a SELECT that can lock all its rows before its first volatile call, because only
    /// the returned columns need such calls.
    pub fn locks_before_calls(&self) -> bool {
        let search =
            Self { filter: self.filter.clone(), ..Self::select(self.from.clone(), Vec::new()) };
        let mut has_other_locks = false;
        self.for_each_expr(&mut |expr| has_other_locks |= expr.has_locking_subquery());
        match self.from.as_slice() {
            _ if self.is_write() || !self.with.is_empty() || has_other_locks => false,
            _ if !self.locks.is_empty() => {
                (self.limit.is_none() || !search.has_locks() || self.locks_partitions())
                    && !search.has_volatile_call()
                    && (self.sort.is_empty() || !self.has_volatile_call())
            }
            [JoinTree::Derived(derived)] if self.limit.is_none() => {
                matches!(&derived.rows, Rows::Query(nested) if nested.query.locks_before_calls())
            }
            _ => false,
        }
    }

    /// Whether it is a SELECT that locks the rows which it returns: by its own clause, or by that of its only source.
    pub fn returns_locked_rows(&self) -> bool {
        let reads_source_once = !self.may_leave_subquery_unread()
            && match self.from.as_slice() {
                [JoinTree::Derived(derived)] => match &derived.rows {
                    Rows::Query(nested) => nested.query.returns_locked_rows(),
                    Rows::Cte(number) => self
                        .with
                        .iter()
                        .any(|cte| cte.number == *number && cte.query.returns_locked_rows()),
                    _ => false,
                },
                _ => false,
            };
        !self.is_write()
            && (!self.locks.is_empty() || reads_source_once || self.locks_before_calls())
    }

    /// The number of its locking clauses, at any depth.
    pub fn lock_count(&self) -> usize {
        let mut locks = Vec::new();
        self.locks_inside(&mut locks);
        locks.len()
    }

    /// Whether it or a query inside it locks rows.
    pub fn has_locks(&self) -> bool {
        let mut found = !self.locks.is_empty();
        self.for_each_query(&mut |query| found = found || query.has_locks());
        found
    }

    /// Collects the locks of this query and of the queries inside it.
    pub fn locks_inside(&self, into: &mut Vec<RowLock>) {
        into.extend(&self.locks);
        self.for_each_query(&mut |query| query.locks_inside(into));
    }
}
