//! Calls that only a session can run: routines, BEFORE ROW triggers, and built-in functions that use the session.
//!
//! Such a call is an `ExprKind::Call` or a `SetCall` with a number from `FIRST_SESSION_CALL` on. Its query runs at the
//! gateway, and the executor pauses there until the session has the result.

use phantom_catalog::Event;
use phantom_functions::catalog;
use phantom_types::signature::Volatility;
use phantom_types::{Datum, TypeId};

use super::{Expr, ExprKind, Query, Rows, SetCall, SubqueryKind, Test};

/// The lowest number of a session's call. Lower ones are the OIDs of built-in functions.
pub const FIRST_SESSION_CALL: u32 = 1 << 31;
/// The lowest number of a call that may have effects.
pub const FIRST_VOLATILE_CALL: u32 = 3 << 30;
/// PostgreSQL's default COST of a routine.
pub(super) const ROUTINE_COST: usize = 100;
/// PostgreSQL's cost of returning a row, in the unit of a routine's COST.
pub(super) const ROW_COST: usize = 4;
/// PostgreSQL's cost of a lookup in an index, in the unit of a routine's COST.
pub const LOOKUP_COST: u16 = 3_300;
/// Set in the number of a session's call whose routine declares a higher COST than `ROUTINE_COST`.
pub const COSTLY_CALL: u32 = 1 << 29;
/// The number of a call that returns its argument. The executor stores a volatile condition with it, so that an
/// expression and the guards of its calls agree on the value.
pub const EVALUATE_ONCE: u32 = u32::MAX;
/// The number of a call that waits for a cursor's next fetch. It returns the number of rows wanted, or NULL for all.
/// Its argument is the number of volatile calls that the query has made for rows which are not fetched yet.
pub const NEXT_FETCH: u32 = u32::MAX - 1;
/// The number of a call that takes the locks of its pause, unless a row is locked. The call's argument and
/// its result tell whether the locks have been taken.
pub const TRY_LOCKS: u32 = u32::MAX - 2;

/// The treatment of the locking clause in a cursor's query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CursorLocks {
    /// The query locks all its rows when it starts.
    AtStart,
    /// The query only lists its rows. Another statement locks the rows of each fetch.
    AtFetch,
    /// Only its subqueries lock rows, all when it starts. It cannot skip such a row that its transaction changes.
    InSubqueries,
}

/// The number for the call at a position in its statement's list.
pub fn call_number(position: usize, is_volatile: bool) -> u32 {
    position as u32 + if is_volatile { FIRST_VOLATILE_CALL } else { FIRST_SESSION_CALL }
}

/// The inverse of `call_number`; `None` for a built-in function.
pub fn call_position(number: u32) -> Option<usize> {
    (number >= FIRST_SESSION_CALL)
        .then_some((number & !(FIRST_VOLATILE_CALL | COSTLY_CALL)) as usize)
}

/// Whether a number is that of a routine or a function that may have effects.
pub fn is_volatile_call(number: u32) -> bool {
    (FIRST_VOLATILE_CALL..TRY_LOCKS).contains(&number)
}

/// The cost of a session's call, for the order of conditions.
pub(super) fn call_cost(number: u32) -> usize {
    let is_costly = number & COSTLY_CALL != 0 && number < TRY_LOCKS;
    if is_costly { 2 * usize::from(LOOKUP_COST) } else { ROUTINE_COST }
}

/// The calls of a statement that pauses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionCalls {
    /// The name of each call, by position.
    pub names: Vec<String>,
    /// The calls that fire BEFORE ROW triggers, by table and event. Each takes the columns of OLD and NEW, and returns
    /// the row to write, if any.
    pub before_rows: phantom_base::Map<(u32, Event), u32>,
    /// Whether a call may have effects. The statement then hands over its writes at each pause, and cannot simply
    /// run again.
    pub has_effects: bool,
    /// Whether one call may change a setting that a stable call reads. Stable calls must then not run ahead
    /// of their rows.
    pub follows_settings: bool,
    /// Set if the query has a locking clause, and pauses between its fetches.
    pub cursor: Option<CursorLocks>,
}

impl SetCall {
    /// The call that adds one row after its neighbours have ended. Its column is NULL in all other rows.
    ///
    /// It is encoded as packed rows that are NULL.
    pub fn end_row() -> Self {
        let arguments = vec![Expr::null(TypeId::BYTEA)];
        Self { procedure: catalog::PACKED_ROWS, arguments, types: vec![TypeId::BOOL] }
    }

    /// Whether this is the call that `end_row` makes.
    pub fn is_end_row(&self) -> bool {
        self.procedure == catalog::PACKED_ROWS && *self == Self::end_row()
    }
}

impl Expr {
    /// Whether it has a call that the session runs, also in its subqueries.
    pub fn has_call(&self) -> bool {
        self.has_call_from(FIRST_SESSION_CALL)
    }

    /// Whether the expression has a call that the session runs and that may have effects.
    pub fn has_volatile_call(&self) -> bool {
        self.has_call_from(FIRST_VOLATILE_CALL)
    }

    fn has_call_from(&self, lowest: u32) -> bool {
        self.any(&mut |node| match &node.kind {
            ExprKind::Call(number, _) => *number >= lowest,
            ExprKind::Subquery(subquery) => match subquery.kind {
                SubqueryKind::Call(number) => number >= lowest,
                _ => subquery.nested.query.has_call_from(lowest),
            },
            _ => false,
        })
    }

    /// Whether it calls a volatile function or routine, outside its subqueries.
    pub fn is_volatile(&self) -> bool {
        self.any(&mut Self::is_volatile_node)
    }

    /// Whether this node itself calls a volatile function or routine, whatever its operands are.
    pub fn is_volatile_node(&self) -> bool {
        match &self.kind {
            ExprKind::Call(FIRST_VOLATILE_CALL.., _) => true,
            ExprKind::Call(oid, _) => catalog::procedure(*oid)
                .is_some_and(|procedure| procedure.volatility == Volatility::Volatile),
            ExprKind::Pure(pure, _) => pure.volatility == Volatility::Volatile,
            ExprKind::Subquery(subquery) => {
                matches!(subquery.kind, SubqueryKind::Call(FIRST_VOLATILE_CALL..))
            }
            _ => false,
        }
    }

    /// Whether one of its subqueries reads a query of WITH.
    pub fn reads_cte(&self) -> bool {
        self.any(
            &mut |node| matches!(&node.kind, ExprKind::Subquery(of) if of.nested.query.reads_cte()),
        )
    }

    /// Its value, if it is a constant or a parameter.
    pub fn known_value<'a>(&'a self, parameters: &'a [Datum]) -> Option<&'a Datum> {
        match &self.kind {
            ExprKind::Const(value) => Some(value),
            ExprKind::Param(at) => parameters.get(usize::from(*at)),
            ExprKind::Relabel(of) => of.known_value(parameters),
            _ => None,
        }
    }

    /// Its direct operands.
    pub fn operands(&self) -> Vec<&Self> {
        let mut operands = Vec::new();
        self.for_each_operand(&mut |operand| operands.push(operand));
        operands
    }

    /// How it chooses the operands to evaluate.
    pub fn branching(&self) -> Branching {
        match &self.kind {
            ExprKind::And(_) => Branching::Until(Test::False),
            ExprKind::Or(_) => Branching::Until(Test::True),
            ExprKind::Coalesce(_) => Branching::WhileNull,
            ExprKind::Case { whens, .. } => Branching::Case(whens.len()),
            _ => Branching::None,
        }
    }
}

/// The rule by which an expression skips operands.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Branching {
    /// The expression evaluates all its operands.
    None,
    /// AND and OR stop at the first operand that passes a test.
    Until(Test),
    /// COALESCE.
    WhileNull,
    /// CASE, with this number of conditions.
    Case(usize),
}

impl Branching {
    /// Whether the operand at a position decides if later ones are evaluated.
    pub fn is_condition(self, position: usize) -> bool {
        match self {
            Self::None => false,
            Self::Until(_) | Self::WhileNull => true,
            Self::Case(conditions) => position.is_multiple_of(2) && position < 2 * conditions,
        }
    }

    /// Turns the *guards* of the operand at `position` into those of the next one. An operand is evaluated only if
    /// all its guards are true.
    pub fn advance(self, guards: &mut Vec<Expr>, position: usize, operand: &Expr) {
        let not = |condition| Expr::condition(ExprKind::Not(Box::new(condition)));
        let guard = match self {
            Self::None => None,
            Self::Until(test) => Some(not(operand.clone().is(test))),
            Self::WhileNull => Some(operand.clone().is(Test::Null)),
            Self::Case(_) if position.is_multiple_of(2) => {
                self.is_condition(position).then(|| operand.clone().is(Test::True))
            }
            Self::Case(_) => guards.pop().map(not),
        };
        guards.extend(guard);
    }
}

impl Query {
    /// Whether it has a call that the session runs, at any depth.
    pub fn has_call(&self) -> bool {
        self.has_call_from(FIRST_SESSION_CALL)
    }

    /// Whether the query has a call that the session runs and that may have effects.
    pub fn has_volatile_call(&self) -> bool {
        self.has_call_from(FIRST_VOLATILE_CALL)
    }

    /// Whether it may call a routine or a volatile function, also through an outer query of WITH. Its conditions
    /// without columns then decide before FROM is read.
    pub fn may_call(&self) -> bool {
        self.has_call() || self.is_volatile() || self.reads_cte()
    }

    /// Whether reading one of its WITH queries, at any depth, may have effects, or call a routine, whose error cannot be deferred.
    /// A write runs even without a reader.
    pub fn has_effects_in_with(&self) -> bool {
        let mut found = self.with.iter().filter(|cte| !cte.query.is_write()).any(|cte| {
            let mut parts =
                cte.recursion.iter().map(|recursion| &recursion.query).chain([&cte.query]);
            parts.any(|part| part.is_volatile() || part.has_locks() || part.has_call())
        });
        self.for_each_query(&mut |inside| found = found || inside.has_effects_in_with());
        found
    }

    /// Whether it reads a query of WITH, at any depth.
    pub fn reads_cte(&self) -> bool {
        let mut found = self.derived().any(|derived| matches!(derived.rows, Rows::Cte(_)));
        self.for_each_query(&mut |query| found = found || query.reads_cte());
        found
    }

    fn has_call_from(&self, lowest: u32) -> bool {
        let mut found = self.has_set_call_from(lowest)
            || self
                .derived()
                .any(|derived| matches!(&derived.rows, Rows::Query(nested) if nested.query.has_call_from(lowest)));
        self.for_each_expr(&mut |expr| found = found || expr.has_call_from(lowest));
        self.for_each_part(&mut |part| found = found || part.has_call_from(lowest));
        found
    }

    pub(super) fn has_set_call_from(&self, lowest: u32) -> bool {
        self.derived().any(|derived| match &derived.rows {
            Rows::Calls { of, .. } => of.iter().any(|call| call.procedure >= lowest),
            _ => false,
        })
    }

    /// Whether it calls a volatile function or routine, at any depth.
    pub fn is_volatile(&self) -> bool {
        let mut found = self.has_set_call_from(FIRST_VOLATILE_CALL);
        self.for_each_expr(&mut |expr| found = found || expr.is_volatile());
        self.for_each_query(&mut |query| found = found || query.is_volatile());
        found
    }

    /// Whether the statement may pause for its session.
    pub fn pauses(&self) -> bool {
        self.calls.is_some()
    }

    /// See `SessionCalls::cursor`.
    pub fn cursor_locks(&self) -> Option<CursorLocks> {
        self.calls.as_ref()?.cursor
    }

    /// See `SessionCalls::has_effects`.
    pub fn pauses_for_effects(&self) -> bool {
        self.calls.as_ref().is_some_and(|calls| calls.has_effects)
    }
}
