//! A statement after binding: typed, without names, overloads or implicit casts.
//!
//! Only the binder creates one. It travels between nodes inside a fragment (`codec`), and is
//! validated again as untrusted input. Column numbers and types are those of the descriptor version
//! that each relation names.
//!
//! In a grouped query (`Query::grouping`) everything above the grouping - targets, HAVING, sort
//! keys - refers to the groups only: by `GroupKey` and `AggregateRef`, never by `Column`.
//!
//! Nesting is bounded (`depth`), because traversals recurse.

mod analysis;
pub mod codec;
pub mod depth;
mod lock;
mod nested;
mod release;
mod shown;
mod walk;
mod window;
mod writes;

pub use analysis::{Analysis, AnalysisMode, RelationNames};
pub use lock::{LockStrength, RowLock, WhenTaken};
pub use nested::{
    Common, DERIVED, Derived, Nested, Outer, Recursion, Rows, SetCall, SetOperation, Subquery,
    SubqueryKind,
};
pub use phantom_agg::Phase;
pub use shown::{Names, is_call, shown};
pub use window::{Frame, FrameEnd, Window, WindowCall};

use phantom_types::{Datum, TypeId};

use crate::catalog::Collation;

/// The most parameters that a statement can have: the protocol counts them in 16 bits.
pub const PARAMETERS_MAX: usize = 65_535;

/// A bound statement that reads or writes rows.
#[derive(Clone, Debug, PartialEq)]
pub struct Query {
    /// What it does.
    pub command: Command,
    /// The tables of the whole statement; `Column::relation` counts into them. Empty in a query that
    /// is inside another.
    pub relations: Vec<Relation>,
    /// The relation that it writes: 0, except in a write of WITH.
    pub target: u16,
    /// The queries of WITH, each after those that it names.
    pub with: Vec<Common>,
    /// What FROM joins; several items are a cross product, none is one row without columns.
    pub from: Vec<JoinTree>,
    /// WHERE; rows for which it is not true are left out.
    pub filter: Option<Expr>,
    /// GROUP BY and aggregates; `Some` also for an aggregate without GROUP BY.
    pub grouping: Option<Grouping>,
    /// What OVER computes of the rows, or of the groups.
    pub windows: Vec<Window>,
    /// The select list, then hidden columns that only sort keys need; of a write, RETURNING.
    pub targets: Vec<Target>,
    /// SELECT DISTINCT, over the targets that are not hidden, or over those of `distinct_on`.
    pub distinct: bool,
    /// DISTINCT ON: the targets that are compared, hidden ones too; of equal rows the first is kept.
    pub distinct_on: Vec<u16>,
    /// ORDER BY.
    pub sort: Vec<SortKey>,
    /// LIMIT: int8; NULL is no limit, a negative one is 2201W.
    pub limit: Option<Expr>,
    /// OFFSET: int8; NULL is 0, a negative one is 2201X.
    pub offset: Option<Expr>,
    /// WITH TIES: rows that sort like the last one within the limit are returned too.
    pub with_ties: bool,
    /// What it locks of the rows that it returns, each relation once.
    pub locks: Vec<RowLock>,
    /// What is not false of any row that it writes, over relation 0 as the row will be.
    pub checks: Vec<Checked>,
    /// The generated columns of the written table: number and value, over relation 0 as in `checks`.
    pub generated: Vec<(u16, Expr)>,
    /// What indexes of its tables are over that is no column.
    pub indexes: Vec<IndexFormulas>,
    /// Tables whose rows change with those that it writes, as foreign keys have it.
    pub dependents: Vec<Dependent>,
    /// Foreign keys, by their OIDs, that its transaction checks at another time than they say.
    pub switched: Vec<u32>,
    /// The types of `$1`, `$2`, ..
    pub parameters: Vec<TypeId>,
    /// EXPLAIN ANALYZE: what it returns in place of its rows is how it ran.
    pub analysis: Option<Analysis>,
    /// Which of the queries of its statement it is, where that is counted (`give_numbers`).
    pub number: u32,
}

/// What a query does with the rows that it finds.
#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    /// Returns them.
    Select,
    /// Writes new rows into its target.
    Insert(Insert),
    /// Writes new versions of the rows of its target, which FROM joins with others.
    Update {
        /// Column number and new value, over the old row, each column at most once.
        assignments: Vec<(u16, Expr)>,
    },
    /// Removes the rows of its target.
    Delete,
    /// Makes rules hold of the rows of relation 0 that it has got since they were written: writes the entries
    /// of indexes, given by their OIDs.
    Enforce(Vec<u32>),
    /// Looks whether foreign keys hold, given by their OIDs, that were not looked at when their rows were written.
    Settle(Vec<u32>),
    /// Finds out what is in relation 0, and writes that down: in these columns, or in all if it names none.
    Analyze(Vec<u32>),
}

/// What INSERT writes.
#[derive(Clone, Debug, PartialEq)]
pub struct Insert {
    /// Each row: an expression for each column of the table, in its order; they use parameters but
    /// no columns. With a FROM it is one row, over the columns of that.
    pub rows: Vec<Vec<Expr>>,
    /// ON CONFLICT DO NOTHING: a row whose key is there already is passed over.
    pub skip_conflicts: bool,
    /// What a conflict is about: unique indexes by their OIDs, 0 for the primary key; empty is all of them.
    pub arbiters: Vec<u32>,
    /// ON CONFLICT DO UPDATE.
    pub update: Option<Upsert>,
}

/// A CHECK constraint of the table that is written.
#[derive(Clone, Debug, PartialEq)]
pub struct Checked {
    /// Its name.
    pub name: String,
    /// A row of which it is false is refused.
    pub condition: Expr,
}

/// What an index is over that is no column: relation 0 is a row of its table, whichever that is in the query.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct IndexFormulas {
    /// The index's OID.
    pub index: u32,
    /// What stands in place of its columns of number 0, in key order.
    pub expressions: Vec<Expr>,
    /// A row of which it is not true has no entry.
    pub condition: Option<Expr>,
}

/// What is to be known of a table whose rows get other values when their parents go or change. Relation 0 is a
/// row of it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Dependent {
    /// The table's OID.
    pub table: u32,
    /// What is not false of any of its rows.
    pub checks: Vec<Checked>,
    /// What columns get by SET DEFAULT: their numbers, and the values.
    pub defaults: Vec<(u16, Expr)>,
    /// Its generated columns: number and value.
    pub generated: Vec<(u16, Expr)>,
}

/// What happens to a row whose key an INSERT has as well.
#[derive(Clone, Debug, PartialEq)]
pub struct Upsert {
    /// The relation whose columns are those of the row that was to be inserted.
    pub excluded: u16,
    /// Column number and new value, over the row that is there and the other.
    pub assignments: Vec<(u16, Expr)>,
    /// WHERE: a row for which it is not true stays as it is.
    pub filter: Option<Expr>,
}

/// A table that a query uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Relation {
    /// The table's OID.
    pub table: u32,
    /// The descriptor version that it was bound to.
    pub version: u32,
}

/// How FROM items come together.
#[derive(Clone, Debug, PartialEq)]
pub enum JoinTree {
    /// All rows of a table.
    Relation(u16),
    /// Rows that are no table's.
    Derived(Box<Derived>),
    /// Pairs of rows for which `on` is true.
    Join {
        /// Which rows it keeps.
        kind: JoinKind,
        /// The preserved side of a left join.
        left: Box<JoinTree>,
        /// The other side.
        right: Box<JoinTree>,
        /// ON, or what USING and NATURAL stand for; `None` is a cross join.
        on: Option<Expr>,
    },
}

/// Which rows without a partner a join keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinKind {
    /// None.
    Inner,
    /// Those of the left side, with NULLs on the right.
    Left,
    /// Those of both sides, with NULLs on the other.
    Full,
    /// None, and each row of the left side once, without the right one.
    Semi,
    /// Those of the left side alone, without the right one.
    Anti,
}

/// GROUP BY.
#[derive(Clone, Debug, PartialEq)]
pub struct Grouping {
    /// The keys, over columns; without keys there is exactly one group.
    pub keys: Vec<Expr>,
    /// The aggregates, over columns.
    pub aggregates: Vec<Aggregate>,
    /// HAVING, over keys and aggregates.
    pub having: Option<Expr>,
}

/// One call of an aggregate.
#[derive(Clone, Debug, PartialEq)]
pub struct Aggregate {
    /// Its OID in `pg_proc`.
    pub procedure: u32,
    /// Its arguments, over columns; empty for `count(*)`.
    pub arguments: Vec<Expr>,
    /// Whether equal arguments count once.
    pub distinct: bool,
    /// ORDER BY: in which order it takes its rows. Targets count the arguments, then `keys`.
    pub sort: Vec<SortKey>,
    /// What it sorts by that is no argument, over columns.
    pub keys: Vec<Expr>,
    /// FILTER (WHERE ..): rows for which it is not true are left out.
    pub filter: Option<Expr>,
    /// The type of its result. In the partial phase its column is `bytea` instead.
    pub ty: TypeId,
    /// Which part of the aggregation it does. In the final phase its only argument is a state.
    pub phase: Phase,
}

/// The OIDs of the aggregates whose value shows the order of their rows.
pub fn listing_aggregates() -> impl Iterator<Item = u32> {
    phantom_agg::AGGREGATES.iter().filter(|it| it.function.shows_order()).map(|it| it.oid)
}

/// One output column.
#[derive(Clone, Debug, PartialEq)]
pub struct Target {
    /// Its value.
    pub expr: Expr,
    /// Its name, as PostgreSQL derives it.
    pub name: String,
    /// Whether it serves a sort key only and is not sent.
    pub hidden: bool,
    /// The table and column number that it shows unchanged; (0, 0) for anything computed.
    pub origin: (u32, u16),
}

/// One ORDER BY key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SortKey {
    /// Which target, hidden ones included.
    pub target: u16,
    /// DESC.
    pub descending: bool,
    /// NULLS FIRST; by default that is what DESC does.
    pub nulls_first: bool,
}

/// A typed expression.
#[derive(Clone, Debug, PartialEq)]
pub struct Expr {
    /// What it is.
    pub kind: ExprKind,
    /// The type of its value.
    pub ty: TypeId,
    /// The type modifier of its value; -1 is none.
    pub typmod: i32,
}

/// The forms of an expression.
#[derive(Clone, Debug, PartialEq)]
pub enum ExprKind {
    /// A value.
    Const(Datum),
    /// A parameter, counted from 0.
    Param(u16),
    /// A column of a relation of the range table.
    Column {
        /// Index into the statement's `Query::relations`, or the number of a derived one.
        relation: u16,
        /// 1-based column number.
        attnum: u16,
    },
    /// A grouping key of this query, by its index.
    GroupKey(u16),
    /// An aggregate of this query, by its index.
    AggregateRef(u16),
    /// A function or the function behind an operator or cast, by its OID in `pg_proc`.
    Call(u32, Vec<Expr>),
    /// A cast through the text form of a value: `OUT` of the source, `IN` of the target.
    CastByText(Box<Expr>),
    /// A change of the type's name alone (text and varchar).
    Relabel(Box<Expr>),
    /// COLLATE. The binder takes it out when it knows what it means for the functions above.
    Collate(Collate, Box<Expr>),
    /// True unless one is false; NULL if none is false and one is NULL.
    And(Vec<Expr>),
    /// False unless one is true; NULL if none is true and one is NULL.
    Or(Vec<Expr>),
    /// Negation.
    Not(Box<Expr>),
    /// IS NULL, IS TRUE and their like.
    Is(Test, Box<Expr>),
    /// IS DISTINCT FROM: the equality function and its two sides; never NULL.
    Distinct(u32, Box<Expr>, Box<Expr>),
    /// The first WHEN that is true decides, else ELSE, else NULL.
    Case {
        /// Conditions and their values.
        whens: Vec<(Expr, Expr)>,
        /// ELSE.
        otherwise: Option<Box<Expr>>,
    },
    /// The first that is not NULL.
    Coalesce(Vec<Expr>),
    /// NULL if the equality function says true of both, else the first.
    NullIf(u32, Box<Expr>, Box<Expr>),
    /// GREATEST or LEAST of what is not NULL; the function is the type's `<`.
    Extreme {
        /// GREATEST, not LEAST.
        greatest: bool,
        /// Its candidates, all of one type.
        of: Vec<Expr>,
    },
    /// `needle IN (..)`: the equality function, and candidates of the needle's type or of one that
    /// the function compares it with.
    In {
        /// The equality function.
        equal: u32,
        /// What is looked for.
        needle: Box<Expr>,
        /// Where.
        list: Vec<Expr>,
    },
    /// `needle operator ANY (array)`: whether the operator's function is true of the needle and some
    /// element.
    AnyOf {
        /// The operator's function.
        procedure: u32,
        /// ALL, not ANY: whether it is true of every element.
        all: bool,
        /// What stands on the left.
        needle: Box<Expr>,
        /// The array.
        array: Box<Expr>,
    },
    /// One after the other, never empty; the value is that of the last. `depth` makes them of long
    /// chains of operators, which as trees would be as deep as they are long.
    Steps(Vec<Expr>),
    /// The value of the step before, which each of `Steps` but the first reads once.
    Previous,
    /// A query whose rows come to one value.
    Subquery(Box<Subquery>),
}

/// What COLLATE says.
#[derive(Clone, Copy, Debug)]
pub struct Collate {
    /// The collation.
    pub collation: Collation,
    /// Where it stands, in bytes of the text; `None` if it is not written there, and not explicit.
    pub location: Option<i32>,
}

impl PartialEq for Collate {
    /// Equal expressions are equal wherever they stand.
    fn eq(&self, other: &Self) -> bool {
        (self.collation, self.location.is_some()) == (other.collation, other.location.is_some())
    }
}

/// What IS asks. The negated forms are `Not` of these.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Test {
    /// IS NULL.
    Null,
    /// IS TRUE.
    True,
    /// IS FALSE.
    False,
    /// IS UNKNOWN.
    Unknown,
}

impl Expr {
    /// A constant.
    pub fn constant(value: Datum, ty: TypeId) -> Self {
        Self { kind: ExprKind::Const(value), ty, typmod: -1 }
    }

    /// NULL.
    pub fn null(ty: TypeId) -> Self {
        Self::constant(Datum::Null, ty)
    }

    /// A condition.
    pub fn condition(kind: ExprKind) -> Self {
        Self { kind, ty: TypeId::BOOL, typmod: -1 }
    }

    /// Whether this or any operand satisfies `is`.
    pub fn any(&self, is: &mut dyn FnMut(&Expr) -> bool) -> bool {
        if is(self) {
            return true;
        }
        let mut found = false;
        self.for_each_operand(&mut |operand| found = found || operand.any(is));
        found
    }

    /// How many expressions it is made of, itself and those of queries inside included.
    pub fn size(&self) -> usize {
        let mut size = match &self.kind {
            ExprKind::Subquery(subquery) => 1 + subquery.nested.query.size(),
            _ => 1,
        };
        self.for_each_operand(&mut |operand| size += operand.size());
        size
    }

    /// Where it stands among the conditions of a row: those that no column decides come first, then
    /// the cheap ones.
    pub fn rank(&self) -> (bool, usize) {
        (self.reads_columns(), self.calls())
    }

    /// What evaluating it costs, in calls, as PostgreSQL estimates it.
    fn calls(&self) -> usize {
        let mut of_operands = 0;
        self.for_each_operand(&mut |operand| of_operands += operand.calls());
        let own = match &self.kind {
            ExprKind::Call(..)
            | ExprKind::Distinct(..)
            | ExprKind::NullIf(..)
            | ExprKind::Extreme { .. } => 1,
            ExprKind::CastByText(_) => 2,
            ExprKind::In { list, .. } => list.len().div_ceil(2),
            // How many elements there are is not known; ten is what PostgreSQL takes them for.
            ExprKind::AnyOf { .. } => 5,
            _ => 0,
        };
        own + of_operands
    }

    /// Whether it reads a column of some relation.
    pub fn reads_columns(&self) -> bool {
        self.any(&mut |expr| matches!(expr.kind, ExprKind::Column { .. }))
    }
}

impl Query {
    /// The targets that are sent.
    pub fn visible_targets(&self) -> impl Iterator<Item = &Target> {
        self.targets.iter().filter(|target| !target.hidden)
    }

    /// Whether it writes, itself or in its WITH.
    pub fn is_write(&self) -> bool {
        !matches!(self.command, Command::Select) || self.has_writes_in_with()
    }

    /// Whether its own FROM joins anything, so that its plan depends on statistics.
    pub fn has_join(&self) -> bool {
        matches!(self.from.as_slice(), [_, _, ..] | [JoinTree::Join { .. }])
    }
}

impl Command {
    /// The command tag.
    pub fn tag(&self, rows: u64) -> String {
        match self {
            Self::Select => format!("SELECT {rows}"),
            Self::Insert(_) => format!("INSERT 0 {rows}"),
            Self::Update { .. } => format!("UPDATE {rows}"),
            Self::Delete => format!("DELETE {rows}"),
            Self::Enforce(_) => "ALTER TABLE".to_owned(),
            Self::Settle(_) => "SET CONSTRAINTS".to_owned(),
            Self::Analyze(_) => "ANALYZE".to_owned(),
        }
    }
}
