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
mod calls;
pub mod codec;
pub mod depth;
mod lock;
mod membership;
mod nested;
mod policy;
mod pure;
mod release;
mod shown;
mod sort_key;
mod survey;
mod vector_key;
mod walk;
mod window;
mod writes;

pub use analysis::{Analysis, AnalysisMode, RelationNames};
pub use calls::{
    Branching, COSTLY_CALL, CursorLocks, EVALUATE_ONCE, FIRST_SESSION_CALL, FIRST_VOLATILE_CALL,
    LOOKUP_COST, NEXT_FETCH, SessionCalls, TRY_LOCKS, call_number, call_position, is_volatile_call,
};
pub use lock::{LockStrength, RowLock, WaitPolicy};
pub use membership::membership;
use minicbor::{Decode, Encode};
pub use nested::{
    Cte, DERIVED, Derived, Nested, Outer, Recursion, Rows, SetCall, SetOperation, Subquery,
    SubqueryKind,
};
use phantom_base::cbor;
use phantom_catalog::Collation;
use phantom_functions::aggregates::Phase;
use phantom_types::{Datum, TypeId};
pub use pure::{Pure, PureOp, PureTrigger};
pub use shown::{Names, is_call, shown};
pub use survey::Survey;
pub use vector_key::converted_vector;
pub use window::{Exclusion, Frame, FrameEnd, FrameMode, Window, WindowCall};

/// The most parameters that a statement can have: the protocol counts them in 16 bits.
pub const PARAMETERS_MAX: usize = 65_535;

/// The column number of a row's encoded key, a `bytea`. It identifies the rows of a table without a primary key.
/// A query can return it, and find a row by the condition `key = parameter`.
pub const ROW_KEY: u16 = u16::MAX;
/// The column number of `tableoid` in a table with children. The binder replaces it with constants.
pub const TABLE_OID: u16 = u16::MAX - 1;
/// The number of a column in an upsert's RETURNING: whether the row was updated instead of inserted.
pub const IS_UPDATED: u16 = u16::MAX - 2;

/// A bound statement that reads or writes rows.
#[derive(Clone, Debug, PartialEq)]
pub struct Query {
    /// The kind of statement.
    pub command: Command,
    /// The tables of the whole statement, indexed by `Column::relation`. Empty in a nested query.
    pub relations: Vec<Relation>,
    /// The relation that it writes: 0, except in a write of WITH.
    pub target: u16,
    /// The queries of WITH, each after those that it references.
    pub with: Vec<Cte>,
    /// The FROM items. Several form a cross product, and none gives one row without columns.
    pub from: Vec<JoinTree>,
    /// WHERE; rows for which it is not true are left out.
    pub filter: Option<Expr>,
    /// GROUP BY and aggregates; `Some` also for an aggregate without GROUP BY.
    pub grouping: Option<Grouping>,
    /// The windows, which are computed over the rows or the groups.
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
    /// The locks on returned rows, at most one per relation.
    pub locks: Vec<RowLock>,
    /// The checks on written rows. Relation 0 is the new row. The bound of a partitioned target yields the OID of
    /// the row's partition instead: that of a partitioned table if there is none, or NULL outside the bound.
    pub checks: Vec<Checked>,
    /// The generated columns of the written table: number and value, over relation 0 as in `checks`.
    pub generated: Vec<(u16, Expr)>,
    /// The expressions and predicates of the indexes of its tables.
    pub indexes: Vec<IndexFormulas>,
    /// The tables that the actions of foreign keys may change.
    pub dependents: Vec<Dependent>,
    /// The OIDs of the foreign keys whose timing the transaction has changed from the declared one, and of the tables
    /// whose changes leave referencing rows alone.
    pub switched: Vec<u32>,
    /// The OIDs of the tables whose changed rows are reported to the session, for their triggers, and of the
    /// foreign keys whose actions are only reported, because the session performs them.
    pub watched: Vec<u32>,
    /// The BEFORE ROW triggers that the executor runs, in their order. Only the outermost query has them.
    pub triggers: Vec<phantom_base::sync::Arc<PureTrigger>>,
    /// Set if the statement pauses for its session. It is not encoded, because such a statement never travels.
    pub calls: Option<phantom_base::sync::Arc<SessionCalls>>,
    /// Whether it is the query of a view with `security_barrier`. It is not encoded, because only the binder moves
    /// conditions between queries.
    pub is_barrier: bool,
    /// The types of `$1`, `$2`, ..
    pub parameters: Vec<TypeId>,
    /// Set for EXPLAIN ANALYZE, which returns the plan instead of the rows.
    pub analysis: Option<Analysis>,
    /// The query's number within its statement, if `give_numbers` has run.
    pub number: u32,
}

/// The action of a query on the rows that it finds.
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
    /// Applies new indexes and constraints, given by their OIDs, to the existing rows of relation
    /// 0.
    Enforce(Vec<u32>),
    /// Checks deferred foreign keys, given by their OIDs.
    /// A foreign key is listed twice in a row if older rows may reference parents that the transaction has written.
    Settle(Vec<u32>),
    /// Stores new statistics of relation 0.
    Analyze(Survey),
}

/// The rows and the conflict handling of an INSERT.
#[derive(Clone, Debug, PartialEq)]
pub struct Insert {
    /// For each row, one expression per table column. Without FROM they read only parameters. With
    /// FROM there is one row, which reads the columns of FROM.
    pub rows: Vec<Vec<Expr>>,
    /// ON CONFLICT DO NOTHING: a row whose key already exists is skipped.
    pub skip_conflicts: bool,
    /// The conflict target: the OIDs of unique indexes, with 0 for the primary key. Empty means
    /// all.
    pub arbiters: Vec<u32>,
    /// ON CONFLICT DO UPDATE.
    pub update: Option<Upsert>,
}

/// A CHECK constraint of the table that is written.
#[derive(Clone, Debug, PartialEq)]
pub struct Checked {
    /// Its name.
    pub name: String,
    /// A row is rejected if this is false.
    pub condition: Expr,
}

/// The expressions and the predicate of an index. Relation 0 is a row of the indexed table,
/// whatever number that table has in the query.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct IndexFormulas {
    /// The index's OID.
    pub index: u32,
    /// The expressions of the keys with column number 0, in key order.
    pub expressions: Vec<Expr>,
    /// The predicate: only rows for which it is true have an entry.
    pub condition: Option<Expr>,
}

/// The expressions needed to update a table through the action of a foreign key. Relation 0 is a
/// row of that table.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Dependent {
    /// The table's OID.
    pub table: u32,
    /// Its CHECK constraints.
    pub checks: Vec<Checked>,
    /// The values for SET DEFAULT, by column number.
    pub defaults: Vec<(u16, Expr)>,
    /// Its generated columns: number and value.
    pub generated: Vec<(u16, Expr)>,
}

/// ON CONFLICT DO UPDATE: the change to an existing row.
#[derive(Clone, Debug, PartialEq)]
pub struct Upsert {
    /// The relation whose columns are those of the row that was to be inserted.
    pub excluded: u16,
    /// Column number and new value, over the existing row and the excluded row.
    pub assignments: Vec<(u16, Expr)>,
    /// WHERE: a row for which it is not true stays as it is.
    pub filter: Option<Expr>,
}

/// A table that a query uses.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Relation {
    /// The table's OID.
    #[n(0)]
    pub table: u32,
    /// The descriptor version that it was bound to.
    #[n(1)]
    pub version: u32,
}

cbor::record!(Relation, 2);

/// A FROM item, or a join of such items.
#[derive(Clone, Debug, PartialEq)]
pub enum JoinTree {
    /// All rows of a table.
    Relation(u16),
    /// The rows of anything but a table.
    Derived(Box<Derived>),
    /// Pairs of rows for which `on` is true.
    Join {
        /// The join type.
        kind: JoinKind,
        /// The preserved side of a left join.
        left: Box<JoinTree>,
        /// The other side.
        right: Box<JoinTree>,
        /// The condition of ON, USING or NATURAL; `None` is a cross join.
        on: Option<Expr>,
    },
}

/// The type of a join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum JoinKind {
    /// Only matching pairs.
    #[n(0)]
    Inner,
    /// Also unmatched left rows, with NULLs on the right.
    #[n(1)]
    Left,
    /// Also unmatched rows of both sides, with NULLs on the other side.
    #[n(2)]
    Full,
    /// Each left row that has a match, once, without right columns.
    #[n(3)]
    Semi,
    /// Each left row that has no match, without right columns.
    #[n(4)]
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
    /// The ORDER BY of its input. A key's `target` indexes the arguments followed by `keys`.
    pub sort: Vec<SortKey>,
    /// The sort expressions that are not arguments.
    pub keys: Vec<Expr>,
    /// FILTER (WHERE ..): rows for which it is not true are left out.
    pub filter: Option<Expr>,
    /// The type of its result. In the partial phase its column is `bytea` instead.
    pub ty: TypeId,
    /// Which part of the aggregation it does. In the final phase its only argument is a state.
    pub phase: Phase,
}

/// The OIDs of the aggregates whose result depends on the order of their input.
pub fn listing_aggregates() -> impl Iterator<Item = u32> {
    phantom_functions::aggregates::AGGREGATES
        .iter()
        .filter(|aggregate| aggregate.function.shows_order())
        .map(|aggregate| aggregate.oid)
}

/// The OIDs of `min` and `max`, which an index can answer with one row.
pub fn extreme_aggregates() -> impl Iterator<Item = u32> {
    use phantom_functions::aggregates::Function::{Max, Min};
    phantom_functions::aggregates::AGGREGATES
        .iter()
        .filter(|aggregate| matches!(aggregate.function, Min | Max))
        .map(|aggregate| aggregate.oid)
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
    /// The table and column number of a plain column reference; (0, 0) for a computed value.
    pub origin: (u32, u16),
}

impl Target {
    /// A visible column without a name.
    pub fn of(expr: Expr) -> Self {
        Self { expr, name: String::new(), hidden: false, origin: (0, 0) }
    }
}

/// One ORDER BY key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SortKey {
    /// The index of the target, counting hidden ones.
    #[n(0)]
    pub target: u16,
    /// DESC.
    #[n(1)]
    pub descending: bool,
    /// NULLS FIRST, which is the default for DESC.
    #[n(2)]
    pub nulls_first: bool,
}

cbor::record!(SortKey, 3);

/// A typed expression.
#[derive(Clone, Debug, PartialEq)]
pub struct Expr {
    /// The form of the expression.
    pub kind: ExprKind,
    /// The type of its value.
    pub ty: TypeId,
    /// The type modifier of its value, or -1 if it has none.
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
    /// A call of a pure routine.
    Pure(phantom_base::sync::Arc<Pure>, Vec<Expr>),
    /// A cast through the text form of a value: `OUT` of the source, `IN` of the target.
    CastByText(Box<Expr>),
    /// A cast that changes only the type, as from `varchar` to `text`.
    Relabel(Box<Expr>),
    /// COLLATE. The binder removes it after choosing the functions that depend on it.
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
    /// NULL if the equality function is true for the two operands, else the first operand.
    NullIf(u32, Box<Expr>, Box<Expr>),
    /// GREATEST or LEAST of the operands that are not NULL.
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
        /// The value to look for.
        needle: Box<Expr>,
        /// The candidates.
        list: Vec<Expr>,
    },
    /// `needle operator ANY (array)`: whether the operator's function is true of the needle and some
    /// element.
    AnyOf {
        /// The operator's function.
        procedure: u32,
        /// ALL, not ANY: whether it is true of every element.
        all: bool,
        /// The left operand.
        needle: Box<Expr>,
        /// The array.
        array: Box<Expr>,
    },
    /// A non-empty sequence of steps, whose value is that of the last. `depth` converts long
    /// operator chains to this form, because their trees would be too deep.
    Steps(Vec<Expr>),
    /// The value of the step before, which each of `Steps` but the first reads once.
    Previous,
    /// A subquery that yields one value.
    Subquery(Box<Subquery>),
}

/// A COLLATE clause.
#[derive(Clone, Copy, Debug)]
pub struct Collate {
    /// The collation.
    pub collation: Collation,
    /// Its byte offset in the text; `None` for an implicit collation.
    pub location: Option<i32>,
}

impl PartialEq for Collate {
    /// Ignores the offset, so that equal expressions at different places compare equal.
    fn eq(&self, other: &Self) -> bool {
        (self.collation, self.location.is_some()) == (other.collation, other.location.is_some())
    }
}

/// The test of an IS expression. Negated tests are wrapped in `Not`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Test {
    /// IS NULL.
    #[n(0)]
    Null,
    /// IS TRUE.
    #[n(1)]
    True,
    /// IS FALSE.
    #[n(2)]
    False,
    /// IS UNKNOWN.
    #[n(3)]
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

    /// A column of a relation.
    pub fn column(relation: u16, attnum: u16, ty: TypeId) -> Self {
        Self { kind: ExprKind::Column { relation, attnum }, ty, typmod: -1 }
    }

    /// A condition.
    pub fn condition(kind: ExprKind) -> Self {
        Self { kind, ty: TypeId::BOOL, typmod: -1 }
    }

    /// A call of a built-in function.
    pub fn call(procedure: u32, arguments: Vec<Self>, ty: TypeId) -> Self {
        Self { kind: ExprKind::Call(procedure, arguments), ty, typmod: -1 }
    }

    /// TRUE or FALSE.
    pub fn truth(value: bool) -> Self {
        Self::constant(Datum::Bool(value), TypeId::BOOL)
    }

    /// A test of this value, such as IS NULL.
    #[must_use]
    pub fn is(self, test: Test) -> Self {
        Self::condition(ExprKind::Is(test, Box::new(self)))
    }

    /// This value if a condition is true. Otherwise it is not evaluated, and NULL.
    #[must_use]
    pub fn only_if(self, condition: Self) -> Self {
        let (ty, typmod) = (self.ty, self.typmod);
        Self {
            kind: ExprKind::Case { whens: vec![(condition, self)], otherwise: None },
            ty,
            typmod,
        }
    }

    /// The conjunction of any number of conditions.
    pub fn all(mut of: Vec<Self>) -> Option<Self> {
        if of.len() > 1 { Some(Self::condition(ExprKind::And(of))) } else { of.pop() }
    }

    /// The operands of an AND; any other condition is its only conjunct.
    pub fn conjuncts(&self) -> &[Self] {
        match &self.kind {
            ExprKind::And(operands) => operands,
            _ => std::slice::from_ref(self),
        }
    }

    /// Takes a clause apart at all its ANDs, nested ones too. This is the inverse of `all`.
    pub fn split_all(clause: Option<Self>) -> Vec<Self> {
        match clause {
            Some(Self { kind: ExprKind::And(operands), .. }) => {
                operands.into_iter().map(Some).flat_map(Self::split_all).collect()
            }
            other => other.into_iter().collect(),
        }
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

    /// The number of nodes in the expression, including those of subqueries.
    pub fn size(&self) -> usize {
        let mut size = match &self.kind {
            ExprKind::Subquery(subquery) => 1 + subquery.nested.query.size(),
            _ => 1,
        };
        self.for_each_operand(&mut |operand| size += operand.size());
        size
    }

    /// The sort key for ordering conditions: first policies and conditions that read no columns, then the
    /// cheapest.
    pub fn rank(&self) -> (bool, usize) {
        if self.is_policy() { (false, 0) } else { (self.reads_columns(), self.calls()) }
    }

    /// The cost of evaluation in function calls, as PostgreSQL estimates it.
    fn calls(&self) -> usize {
        let mut of_operands = 0;
        self.for_each_operand(&mut |operand| of_operands += operand.calls());
        let own = match &self.kind {
            ExprKind::Pure(..) => calls::ROUTINE_COST,
            ExprKind::Call(number @ FIRST_SESSION_CALL.., _) => calls::call_cost(*number),
            ExprKind::Subquery(subquery) => match subquery.kind {
                SubqueryKind::Call(number) if number != EVALUATE_ONCE => calls::call_cost(number),
                _ if subquery.nested.outer.is_empty() => 0,
                // A locking subquery gets a high cost, so that it locks only for the rows that cheaper
                // routines pass.
                _ if subquery.nested.query.has_locks() => LOOKUP_COST.into(),
                SubqueryKind::Call(_) => 0,
                _ if membership(subquery).is_some() => 1,
                _ if subquery.nested.query.from.is_empty() => {
                    let mut cost = calls::ROW_COST;
                    subquery.nested.query.for_each_expr(&mut |inside| cost += inside.calls());
                    cost
                }
                _ => LOOKUP_COST.into(),
            },
            ExprKind::Call(..)
            | ExprKind::Distinct(..)
            | ExprKind::NullIf(..)
            | ExprKind::Extreme { .. } => 1,
            ExprKind::CastByText(_) => 2,

            ExprKind::In { list, .. } => list.len().div_ceil(2),
            // The number of elements is unknown. PostgreSQL assumes ten, and that half are
            // compared.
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
            Self::Update { .. } | Self::Analyze(Survey::Given { .. }) => format!("UPDATE {rows}"),
            Self::Delete => format!("DELETE {rows}"),
            Self::Enforce(_) => "ALTER TABLE".to_owned(),
            Self::Settle(_) => "SET CONSTRAINTS".to_owned(),
            Self::Analyze(_) => "ANALYZE".to_owned(),
        }
    }
}
