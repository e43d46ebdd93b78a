//! Subqueries, and FROM items other than tables.
//!
//! Relations are numbered once per statement: tables from 0, all others from `DERIVED`. A column
//! reference therefore means the same everywhere, and parts of one query can move into another.
//!
//! A subquery lists its outer references in `Nested::outer`. Inside, they appear as the outer
//! columns, and the executor substitutes their values. A walk over an expression's operands thus
//! finds every column that it reads, except those internal to a subquery.

use phantom_base::{Map, Set};
use phantom_types::TypeId;

use super::{Command, Expr, ExprKind, JoinTree, Query, Target};

/// The first number of a relation that is no table.
pub const DERIVED: u16 = 0x8000;

/// A query inside another.
#[derive(Clone, Debug, PartialEq)]
pub struct Nested {
    /// It; its own `relations` and `parameters` are empty, for those are the statement's.
    pub query: Query,
    /// What it reads of the rows around it.
    pub outer: Vec<Outer>,
}

/// A value from around a nested query.
#[derive(Clone, Debug, PartialEq)]
pub struct Outer {
    /// The relation that it stands for inside.
    pub relation: u16,
    /// The column that it stands for inside.
    pub attnum: u16,
    /// It, over the rows around the query.
    pub value: Expr,
}

/// A query in an expression.
#[derive(Clone, Debug, PartialEq)]
pub struct Subquery {
    /// Its number in the statement. Copies of an expression share it, for they have one value.
    pub number: u16,
    /// What its rows come to.
    pub kind: SubqueryKind,
    /// The query, of one visible column.
    pub nested: Nested,
}

/// What the rows of a query in an expression come to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubqueryKind {
    /// The value of the only row, NULL without one.
    Scalar,
    /// Whether there is a row.
    Exists,
    /// Whether one is true: NULL if none is and one is NULL.
    Any,
    /// Whether all are true: NULL if none is false and one is NULL.
    All,
}

/// Rows of FROM that are no table's.
#[derive(Clone, Debug, PartialEq)]
pub struct Derived {
    /// Its number, from `DERIVED` on.
    pub relation: u16,
    /// The types of its columns.
    pub types: Vec<TypeId>,
    /// Where its rows come from.
    pub rows: Rows,
}

/// Where the rows of a derived relation come from.
#[derive(Clone, Debug, PartialEq)]
pub enum Rows {
    /// The visible targets of a query.
    Query(Box<Nested>),
    /// VALUES: expressions without columns of their own.
    Values(Vec<Vec<Expr>>),
    /// Queries of equal columns, from left to right.
    Set {
        /// UNION, INTERSECT or EXCEPT.
        operation: SetOperation,
        /// Whether equal rows stay apart.
        all: bool,
        /// At least two.
        of: Vec<Query>,
    },
    /// The rows of a query of WITH, by its number.
    Common(u16),
    /// The rows of a fragment of the distributed plan, by its number. Only the planner makes it.
    Gathered(u16),
    /// The rows of functions side by side, for each row of what they read; one that has ended is NULL.
    Calls {
        /// At least one.
        of: Vec<SetCall>,
        /// WITH ORDINALITY: a last column counts the rows.
        counted: bool,
    },
}

/// A call of a function that returns rows.
#[derive(Clone, Debug, PartialEq)]
pub struct SetCall {
    /// The function, by its OID in `pg_proc`.
    pub procedure: u32,
    /// Its arguments. They may read relations that stand before it in the same FROM.
    pub arguments: Vec<Expr>,
    /// The types of the columns of its rows.
    pub types: Vec<TypeId>,
}

/// How the rows of two queries come together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetOperation {
    /// Those of both.
    Union,
    /// Those of the first that are in the second.
    Intersect,
    /// Those of the first that are not in the second.
    Except,
}

/// A query of WITH.
#[derive(Clone, Debug, PartialEq)]
pub struct Common {
    /// Its number in the statement.
    pub number: u16,
    /// It. What it reads of rows around the WITH stands there as their columns.
    pub query: Query,
    /// WITH RECURSIVE: how its rows go on.
    pub recursion: Option<Recursion>,
}

/// What a recursive query makes of its own rows, again and again until there are no more.
#[derive(Clone, Debug, PartialEq)]
pub struct Recursion {
    /// UNION ALL; else rows that were there before are left out.
    pub all: bool,
    /// The query. What it reads under the number of the whole are the rows that were made last.
    pub query: Query,
}

impl Nested {
    /// A query with what it reads of the rows around it.
    pub fn of(query: Query) -> Self {
        let (mut own, mut read) = (Set::new(), Map::new());
        gather(&query, &mut own, &mut read);
        read.retain(|(relation, _), _| !own.contains(relation));
        let outer = |((relation, attnum), value)| Outer { relation, attnum, value };
        Self { query, outer: read.into_iter().map(outer).collect() }
    }
}

impl JoinTree {
    /// The relations that it joins, and those that functions and queries in it read beside them: they
    /// must be there before it.
    pub fn relations(&self) -> (Set<u16>, Set<u16>) {
        let (mut own, mut read) = (Set::new(), Set::new());
        let mut note = |expr: &Expr| {
            expr.any(&mut |expr| {
                if let ExprKind::Column { relation, .. } = expr.kind {
                    read.insert(relation);
                }
                false
            });
        };
        let mut pending = vec![self];
        while let Some(tree) = pending.pop() {
            match tree {
                Self::Relation(relation) => {
                    own.insert(*relation);
                }
                Self::Join { left, right, on, .. } => {
                    pending.extend([left.as_ref(), right]);
                    on.iter().for_each(&mut note);
                }
                Self::Derived(derived) => {
                    own.insert(derived.relation);
                    match &derived.rows {
                        Rows::Query(nested) => {
                            nested.outer.iter().for_each(|outer| note(&outer.value));
                        }
                        Rows::Calls { of, .. } => {
                            of.iter().flat_map(|call| &call.arguments).for_each(&mut note);
                        }
                        Rows::Values(_)
                        | Rows::Set { .. }
                        | Rows::Common(_)
                        | Rows::Gathered(_) => {}
                    }
                }
            }
        }
        read.retain(|relation| !own.contains(relation));
        (own, read)
    }
}

/// The relations that a query and its parts join, and the columns that they read.
fn gather(query: &Query, own: &mut Set<u16>, read: &mut Map<(u16, u16), Expr>) {
    let mut pending: Vec<&JoinTree> = query.from.iter().collect();
    while let Some(tree) = pending.pop() {
        match tree {
            JoinTree::Relation(relation) => {
                own.insert(*relation);
            }
            JoinTree::Derived(derived) => {
                own.insert(derived.relation);
            }
            JoinTree::Join { left, right, .. } => pending.extend([left.as_ref(), right]),
        }
    }
    own.extend(query.windows.iter().map(|window| window.relation));
    query.for_each_expr(&mut |expr| columns_of(expr, read));
    query.for_each_part(&mut |part| gather(part, own, read));
}

fn columns_of(expr: &Expr, read: &mut Map<(u16, u16), Expr>) {
    if let ExprKind::Column { relation, attnum } = expr.kind {
        read.entry((relation, attnum)).or_insert_with(|| expr.clone());
    }
    expr.for_each_operand(&mut |operand| columns_of(operand, read));
}

impl Expr {
    /// Whether it has a query inside.
    pub fn has_subquery(&self) -> bool {
        self.any(&mut |expr| matches!(expr.kind, ExprKind::Subquery(_)))
    }
}

impl Query {
    /// The relations of FROM that are no tables.
    pub fn derived(&self) -> impl Iterator<Item = &Derived> {
        let mut pending: Vec<&JoinTree> = self.from.iter().collect();
        std::iter::from_fn(move || {
            while let Some(tree) = pending.pop() {
                match tree {
                    JoinTree::Relation(_) => {}
                    JoinTree::Derived(derived) => return Some(&**derived),
                    JoinTree::Join { left, right, .. } => pending.extend([left.as_ref(), right]),
                }
            }
            None
        })
    }

    /// How many expressions it and the queries inside are made of.
    pub fn size(&self) -> usize {
        let mut size = 1;
        self.for_each_expr(&mut |expr| size += expr.size());
        self.for_each_part(&mut |part| size += part.size());
        for derived in self.derived() {
            if let Rows::Query(nested) = &derived.rows {
                size += nested.query.size();
            }
        }
        size
    }

    /// A SELECT without any other clause.
    pub fn select(from: Vec<JoinTree>, targets: Vec<Target>) -> Self {
        Self {
            command: Command::Select,
            relations: Vec::new(),
            target: 0,
            with: Vec::new(),
            from,
            filter: None,
            grouping: None,
            windows: Vec::new(),
            targets,
            distinct: false,
            distinct_on: Vec::new(),
            sort: Vec::new(),
            limit: None,
            offset: None,
            with_ties: false,
            locks: Vec::new(),
            checks: Vec::new(),
            generated: Vec::new(),
            indexes: Vec::new(),
            dependents: Vec::new(),
            switched: Vec::new(),
            analysis: None,
            number: 0,
            parameters: Vec::new(),
        }
    }
}
