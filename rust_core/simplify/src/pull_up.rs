//! Subqueries of FROM that only filter and compute become part of the query around them.
//!
//! On the nullable side of an outer join, unmatched rows need NULL in every column, so only plain
//! columns are pulled up there, and the conditions of the subquery become those of the join.
//!
//! A costly column normally keeps its subquery in place, where a shard can compute it. Beside the rows of a WITH
//! query, it is computed after the join if nothing needs it earlier. Otherwise each round of a recursion would
//! compute it for the whole subquery.

use phantom_base::{Map, Set};
use phantom_query::bound::{Command, Expr, ExprKind, JoinKind, JoinTree, Nested, Query, Rows};

use super::parts::{Values, handed, replace, replace_in};

/// The largest subquery output, in expression nodes, that may be duplicated by pulling it up.
pub(super) const VALUE_MAX: usize = 16;

/// Pulls up every eligible subquery.
pub(super) fn pull_up(query: &mut Query) {
    let (mut found, mut conditions) = (Values::new(), Vec::new());
    let late = late_columns(query);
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

/// The columns of subqueries in FROM that may be computed after the joins, whatever they cost. Each is only a column of
/// the result, or is not read.
fn late_columns(query: &mut Query) -> Set<(u16, u16)> {
    let joins_common = query.derived().any(|it| matches!(it.rows, Rows::Common(_)));
    if !joins_common || query.command != Command::Select || !query.locks.is_empty() {
        return Set::new();
    }
    let mut reads = Map::new();
    count_reads(query, &mut reads);

    let is_late = |&(relation, attnum): &(u16, u16)| match reads.get(&(relation, attnum)) {
        None => true,
        Some(1) => {
            query.targets.iter().any(|it| it.expr.kind == ExprKind::Column { relation, attnum })
        }
        Some(_) => false,
    };
    let columns = query
        .derived()
        .flat_map(|it| (1..).zip(&it.types).map(|(attnum, _)| (it.relation, attnum)));
    columns.filter(is_late).collect()
}

/// Counts the places in which `replace_in` would find each column.
fn count_reads(query: &mut Query, reads: &mut Map<(u16, u16), usize>) {
    query.for_each_expr_mut(&mut |expr| {
        expr.any(&mut |it| {
            if let ExprKind::Column { relation, attnum } = it.kind {
                *reads.entry((relation, attnum)).or_default() += 1;
            }
            false
        });
    });
    query.for_each_part_mut(&mut |part| count_reads(part, reads));
}

/// Pulls up the subqueries of a join tree. Their conditions go to `conditions`, for the enclosing
/// join.
fn pull(
    tree: &mut JoinTree,
    may_lack: bool,
    late: &Set<(u16, u16)>,
    values: &mut Values,
    conditions: &mut Vec<Expr>,
) {
    match tree {
        JoinTree::Relation(_) => {}
        JoinTree::Join { kind, left, right, on } => match kind {
            JoinKind::Inner => {
                pull(left, may_lack, late, values, conditions);
                pull(right, may_lack, late, values, conditions);
            }
            JoinKind::Left | JoinKind::Semi | JoinKind::Anti => {
                pull(left, may_lack, late, values, conditions);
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
            if !is_simple(nested, may_lack, |attnum| late.contains(&(relation, attnum))) {
                return;
            }
            let handed = handed(nested);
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
        Rows::Query(_) | Rows::Common(_) | Rows::Gathered(_) | Rows::Calls { .. } => false,
    })
}

/// Whether a query only joins, filters and computes.
fn is_simple(nested: &Nested, may_lack: bool, is_late: impl Fn(u16) -> bool) -> bool {
    let query = &nested.query;
    let is_plain = |expr: &Expr| matches!(expr.kind, ExprKind::Column { .. });
    let is_cheap = |expr: &Expr| expr.size() <= VALUE_MAX && !expr.has_subquery();
    let can_wait = |expr: &Expr| !expr.has_call() && !expr.has_locking_subquery();
    let fits = |attnum, expr: &Expr| {
        is_plain(expr) || !may_lack && (is_cheap(expr) || is_late(attnum) && can_wait(expr))
    };
    // Outer references stay valid after the pull-up, except on the nullable side of an outer join.
    !query.from.is_empty()
        && query.with.is_empty()
        && query.windows.is_empty()
        && query.grouping.is_none()
        && !query.distinct
        && query.sort.is_empty()
        && query.limit.is_none()
        && query.offset.is_none()
        && query.locks.is_empty()
        && !query.is_volatile()
        && !query.is_security_barrier()
        && (nested.outer.is_empty()
            || !may_lack && query.from.iter().all(is_inner) && !has_correlated_rows(query))
        && (1..).zip(&query.targets).all(|(attnum, it)| !it.hidden && fits(attnum, &it.expr))
}
