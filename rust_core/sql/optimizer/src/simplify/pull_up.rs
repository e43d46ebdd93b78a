//! Subqueries of FROM that only filter and compute become part of the query around them.
//!
//! On the nullable side of an outer join, unmatched rows need NULL in every column, so only columns and
//! strict calls on them are pulled up there, and the conditions of the subquery become those of the join.
//!
//! A costly column normally keeps its subquery in place, where a shard can compute it. It is pulled up where the
//! subquery would compute it for rows that never need it, and might fail on those:
//!
//! - if only branches of CASE and its kin read it;
//! - if the subquery is joined, and no condition reads it. Beside the rows of a WITH query, this also keeps each
//!   round of a recursion from computing it for the whole subquery.

use phantom_base::Map;
use phantom_functions::catalog;
use phantom_ir::bound::{
    Branching, Command, Expr, ExprKind, JoinKind, JoinTree, Nested, Query, Rows,
};
use phantom_types::Datum;

use super::parts::{Values, outer_values, replace, replace_in};

/// The largest subquery output, in expression nodes, that may be duplicated by pulling it up.
pub(super) const VALUE_MAX: usize = 16;

/// The most expression nodes that further copies of a costly column may have.
const COPIES_MAX: usize = 256;

/// Pulls up every eligible subquery.
pub(super) fn pull_up(query: &mut Query) {
    let (mut found, mut conditions) = (Values::new(), Vec::new());
    let late = Reads::of(query);
    let mut from = std::mem::take(&mut query.from);
    for tree in &mut from {
        pull(tree, false, &late, &mut found, &mut conditions);
    }
    query.from = from;
    conditions.extend(Expr::split_all(query.filter.take()));
    query.filter = Expr::all(conditions);
    // A lateral subquery may read an earlier one that was pulled up too, so substitute in order.
    let mut values = Values::new();
    for (column, mut value) in found {
        replace(&mut value, &values);
        values.insert(column, value);
    }
    replace_in(query, &values);
}

/// The places in which a query reads one column.
#[derive(Clone, Copy, Default)]
struct Uses {
    count: usize,
    /// Whether any use is outside all branches, and so is always evaluated.
    is_certain: bool,
    /// Whether any use is outside all branches, and in a condition or the argument of a FROM item.
    is_early: bool,
}

/// The uses of the columns of a query's FROM.
#[derive(Default)]
struct Reads {
    columns: Map<(u16, u16), Uses>,
    /// Whether the query may discard rows of a subquery after the subquery has computed them.
    discards_rows: bool,
    /// Whether columns may be computed late at all.
    is_allowed: bool,
}

impl Reads {
    fn of(query: &mut Query) -> Self {
        let mut reads = Self::default();
        // The rows of an INSERT cannot have subqueries.
        let is_insert = matches!(query.command, Command::Insert(_));
        if query.derived().next().is_none()
            || !query.locks.is_empty()
            || is_insert
            || query.is_merge()
        {
            return reads;
        }
        reads.is_allowed = true;
        reads.discards_rows =
            query.has_join() || query.filter.as_ref().is_some_and(Expr::has_subquery);

        // Conditions and FROM items first, which leaves the expressions that follow the joins.
        let mut early = Query::select(std::mem::take(&mut query.from), Vec::new());
        early.filter = query.filter.take();
        reads.add_query(&early, true);
        reads.add_query(query, false);
        query.from = early.from;
        query.filter = early.filter;
        reads
    }

    fn add_query(&mut self, query: &Query, is_early: bool) {
        query.for_each_expr(&mut |expr| {
            for operand in if is_early { expr.conjuncts() } else { std::slice::from_ref(expr) } {
                self.add(operand, true, is_early);
            }
        });
        query.for_each_part(&mut |part| self.add_query(part, true));
    }

    fn add(&mut self, expr: &Expr, is_certain: bool, is_early: bool) {
        if let ExprKind::Column { relation, attnum } = expr.kind {
            let uses = self.columns.entry((relation, attnum)).or_default();
            uses.count += 1;
            uses.is_certain |= is_certain;
            uses.is_early |= is_certain && is_early;
        }
        let mut is_reached = is_certain;
        expr.for_each_operand(&mut |operand| {
            self.add(operand, is_reached, is_early);
            is_reached &= expr.branching() == Branching::None;
        });
    }

    /// Whether only branches read a column.
    fn is_in_branches(&self, column: (u16, u16)) -> bool {
        self.columns.get(&column).is_some_and(|uses| !uses.is_certain)
    }

    /// Whether a column's value should be computed where it is read, whatever it costs.
    fn is_late(&self, column: (u16, u16), value: &Expr) -> bool {
        let uses = self.columns.get(&column).copied().unwrap_or_default();
        self.is_allowed
            && (!uses.is_certain || self.discards_rows && !uses.is_early)
            && uses.count.saturating_sub(1) * value.size() <= COPIES_MAX
            && !value.has_locking_subquery()
            && !value.has_volatile_call()
    }
}

/// Pulls up the subqueries of a join tree. Their conditions go to `conditions`, for the enclosing
/// join.
fn pull(
    tree: &mut JoinTree,
    is_nullable_side: bool,
    late: &Reads,
    values: &mut Values,
    conditions: &mut Vec<Expr>,
) {
    match tree {
        JoinTree::Relation(_) => {}
        JoinTree::Join { kind, left, right, on } => match kind {
            JoinKind::Inner => {
                pull(left, is_nullable_side, late, values, conditions);
                pull(right, is_nullable_side, late, values, conditions);
            }
            JoinKind::Left | JoinKind::Semi | JoinKind::Anti => {
                pull(left, is_nullable_side, late, values, conditions);
                let mut own = Expr::split_all(on.take());
                pull(right, *kind == JoinKind::Left, late, values, &mut own);
                *on = Expr::all(own);
            }
            // A full join has no place for a condition on one side.
            JoinKind::Full => {}
        },
        JoinTree::Derived(derived) => {
            let relation = derived.relation;
            let Rows::Query(nested) = &mut derived.rows else { return };
            if !is_simple(nested, is_nullable_side, |attnum, value| {
                late.is_late((relation, attnum), value)
            }) {
                if !is_nullable_side && nested.query.from.is_empty() && only_computes(&nested.query)
                {
                    pull_branches(relation, nested, late, values);
                }
                return;
            }
            let handed = outer_values(nested);
            let mut query = std::mem::replace(&mut nested.query, Query::select(vec![], vec![]));
            replace_in(&mut query, &handed);
            for (attnum, target) in (1..).zip(query.targets) {
                values.insert((relation, attnum), target.expr);
            }
            conditions.extend(Expr::split_all(query.filter));
            *tree = super::parts::joined(query.from).expect("a simple query has a FROM");
        }
    }
}

/// Pulls up the columns that only branches read, out of a LATERAL subquery without FROM. The subquery stays.
fn pull_branches(relation: u16, nested: &mut Nested, late: &Reads, values: &mut Values) {
    let handed = outer_values(nested);
    for (attnum, target) in (1..).zip(&mut nested.query.targets) {
        let column = (relation, attnum);
        // A target without a name stands for a function in FROM, which runs in any case.
        if !target.name.is_empty()
            && target.expr.reads_columns()
            && late.is_in_branches(column)
            && late.is_late(column, &target.expr)
        {
            let unused = Expr::null(target.expr.ty);
            let mut value = std::mem::replace(&mut target.expr, unused);
            replace(&mut value, &handed);
            values.insert(column, value);
        }
    }
}

/// Whether a tree has only inner joins. The sides of other joins cannot have lateral references.
fn is_inner(tree: &JoinTree) -> bool {
    match tree {
        JoinTree::Relation(_) | JoinTree::Derived(_) => true,
        JoinTree::Join { kind, left, right, .. } => {
            *kind == JoinKind::Inner && is_inner(left) && is_inner(right)
        }
    }
}

/// Whether VALUES or a set operation in a query's FROM reads an outer column. These are never run once per
/// row of a join, so they must stay inside the subquery that receives the column as a parameter.
fn has_correlated_rows(query: &Query) -> bool {
    query.derived().any(|derived| match &derived.rows {
        Rows::Values(rows) => rows.iter().flatten().any(Expr::reads_columns),
        Rows::Set { of, .. } => of.iter().any(|arm| !Nested::of(arm.clone()).outer.is_empty()),
        Rows::Query(_) | Rows::Cte(_) | Rows::Gathered(_) | Rows::Calls { .. } => false,
    })
}

/// Whether a query only joins, filters and computes.
fn only_computes(query: &Query) -> bool {
    query.with.is_empty()
        && query.windows.is_empty()
        && query.grouping.is_none()
        && !query.distinct
        && query.sort.is_empty()
        && query.limit.is_none()
        && query.offset.is_none()
        && query.locks.is_empty()
        && !query.is_volatile()
        && !query.is_security_barrier()
}

/// Whether an expression is NULL, and computes nothing, if all its columns are NULL.
fn is_strict(expr: &Expr) -> bool {
    let is_value = |operand: &Expr| matches!(operand.kind, ExprKind::Const(_) | ExprKind::Param(_));
    match &expr.kind {
        ExprKind::Column { .. } => true,
        ExprKind::Relabel(of) | ExprKind::CastByText(of) => is_strict(of),
        ExprKind::Call(oid, arguments) => {
            catalog::procedure(*oid).is_some_and(|procedure| procedure.strict)
                && !arguments.iter().all(is_value)
                && arguments.iter().all(|argument| is_value(argument) || is_strict(argument))
        }
        _ => false,
    }
}

/// Whether a subquery can be pulled up whole.
fn is_simple(
    nested: &Nested,
    is_nullable_side: bool,
    is_late: impl Fn(u16, &Expr) -> bool,
) -> bool {
    let query = &nested.query;
    let is_plain =
        |expr: &Expr| matches!(expr.kind, ExprKind::Column { .. } | ExprKind::Const(Datum::Null));
    let is_cheap = |expr: &Expr| expr.size() <= VALUE_MAX && !expr.has_subquery();
    let fits = |attnum, expr: &Expr| {
        if is_nullable_side {
            is_plain(expr) || is_cheap(expr) && is_strict(expr)
        } else {
            is_cheap(expr) || is_late(attnum, expr)
        }
    };
    // Outer references stay valid after the pull-up, except on the nullable side of an outer join.
    !query.from.is_empty()
        && only_computes(query)
        && (nested.outer.is_empty()
            || !is_nullable_side && query.from.iter().all(is_inner) && !has_correlated_rows(query))
        && (1..)
            .zip(&query.targets)
            .all(|(attnum, target)| !target.hidden && fits(attnum, &target.expr))
}
