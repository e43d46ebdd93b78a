//! Subqueries, and FROM items other than tables.
//!
//! Relations are numbered once per statement: tables from 0, all others from `DERIVED`. A column
//! reference therefore means the same everywhere, and parts of one query can move into another.
//!
//! A subquery lists its outer references in `Nested::outer`. Inside, they appear as the outer
//! columns, and the executor substitutes their values. A walk over an expression's operands thus
//! finds every column that it reads, except those internal to a subquery.

use minicbor::{Decode, Encode};
use phantom_base::{Map, Set};
use phantom_types::TypeId;

use super::{Command, Expr, ExprKind, JoinTree, Query, Target};

/// The first number of a relation that is not a table.
pub const DERIVED: u16 = 0x8000;

/// A query inside another.
#[derive(Clone, Debug, PartialEq)]
pub struct Nested {
    /// The query. Its `relations` and `parameters` are empty, because the statement has them.
    pub query: Query,
    /// Its outer references.
    pub outer: Vec<Outer>,
}

/// A value that a nested query takes from the enclosing query.
#[derive(Clone, Debug, PartialEq)]
pub struct Outer {
    /// The relation number by which the nested query refers to it.
    pub relation: u16,
    /// The column number by which the nested query refers to it.
    pub attnum: u16,
    /// The value, as an expression of the enclosing query.
    pub value: Expr,
}

/// A query in an expression.
#[derive(Clone, Debug, PartialEq)]
pub struct Subquery {
    /// Its number in the statement. Copies of an expression share the number, because they have the
    /// same value.
    pub number: u16,
    /// How its rows are reduced to a value.
    pub kind: SubqueryKind,
    /// The query, of one visible column.
    pub nested: Nested,
}

/// How the rows of a subquery are reduced to a value.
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
    /// The result of the session's call with this number, whose arguments are the outer references. Only the executor
    /// makes it, and the query only holds the call's name.
    Call(u32),
}

/// A FROM item that is not a table.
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
        /// ALL: duplicates are kept.
        all: bool,
        /// At least two.
        of: Vec<Query>,
    },
    /// The rows of a query of WITH, by its number.
    Cte(u16),
    /// The rows of a fragment of the distributed plan, by its number. Only the planner makes it.
    Gathered(u16),
    /// Set-returning functions, evaluated side by side for each input row. Those that end early are
    /// padded with NULLs.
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

/// A set operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum SetOperation {
    /// The rows of both queries.
    #[n(0)]
    Union,
    /// The rows of the first query that are also in the second.
    #[n(1)]
    Intersect,
    /// The rows of the first query that are not in the second.
    #[n(2)]
    Except,
}

/// A query of WITH.
#[derive(Clone, Debug, PartialEq)]
pub struct Cte {
    /// Its number in the statement.
    pub number: u16,
    /// The query. Its outer references remain columns of the enclosing queries.
    pub query: Query,
    /// The recursive part of WITH RECURSIVE.
    pub recursion: Option<Recursion>,
    /// False for NOT MATERIALIZED; otherwise true for MATERIALIZED or several references.
    /// Simplification consumes it, so it is not encoded.
    pub is_materialized: Option<bool>,
}

impl Cte {
    /// A query that is not recursive, and does not say whether it is materialized.
    pub fn new(number: u16, query: Query) -> Self {
        Self { number, query, recursion: None, is_materialized: None }
    }
}

/// The recursive part of a query, which is repeated until it yields no rows.
#[derive(Clone, Debug, PartialEq)]
pub struct Recursion {
    /// UNION ALL. Otherwise rows that were seen before are dropped.
    pub all: bool,
    /// The query. A reference to the enclosing `Cte` reads the rows of the previous iteration.
    pub query: Query,
}

impl Nested {
    /// Wraps a query, and finds its outer references.
    pub fn of(query: Query) -> Self {
        let (mut own, mut read) = (Set::new(), Map::new());
        gather(&query, &mut own, &mut read);
        read.retain(|(relation, _), _| !own.contains(relation));
        let outer = |((relation, attnum), value)| Outer { relation, attnum, value };
        Self { query, outer: read.into_iter().map(outer).collect() }
    }
}

impl JoinTree {
    /// Returns the relations in this tree, and the other relations that its functions and
    /// subqueries read. The latter must be joined first.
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
                        Rows::Values(_) | Rows::Set { .. } | Rows::Cte(_) | Rows::Gathered(_) => {}
                    }
                }
            }
        }

        // References within the tree are not dependencies.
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
    /// Whether it contains a subquery.
    pub fn has_subquery(&self) -> bool {
        self.any(&mut |expr| matches!(expr.kind, ExprKind::Subquery(_)))
    }
}

impl Query {
    /// The FROM items that are not tables.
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

    /// The size of the query and its subqueries, in expression nodes.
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
            watched: Vec::new(),
            triggers: Vec::new(),
            calls: None,
            is_barrier: false,
            analysis: None,
            number: 0,
            parameters: Vec::new(),
        }
    }
}
