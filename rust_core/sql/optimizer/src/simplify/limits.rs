//! Copies ORDER BY with LIMIT into a subquery of FROM, or into each arm of UNION ALL.
//!
//! The executor calls `nextval` for a whole batch. Where a limit cannot reach the query with those calls,
//! that would use more values than PostgreSQL does (`overuses_sequence`).

use phantom_catalog::NEXTVAL;
use phantom_ir::bound::{
    Expr, ExprKind, JoinTree, Query, Rows, SetOperation, SortKey, SubqueryKind,
};
use phantom_types::{Datum, NO_TYPMOD, TypeId};

/// The function of `+` over `bigint`.
const INT8_PLUS: u32 = 463;

/// If a query only returns the first rows of a subquery or of UNION ALL, gives each arm the same
/// ORDER BY and limit.
pub(super) fn copy_limit(query: &mut Query) {
    let Some(limit) = rows_needed(query).filter(|_| keeps_all_rows(query)) else { return };
    let [JoinTree::Derived(derived)] = query.from.as_mut_slice() else { return };
    let inside = |key: &SortKey| match query.targets.get(usize::from(key.target))?.expr.kind {
        ExprKind::Column { relation, attnum } if relation == derived.relation => {
            Some(SortKey { target: attnum.checked_sub(1)?, ..*key })
        }
        _ => None,
    };
    let Some(sort) = query.sort.iter().map(inside).collect::<Option<Vec<_>>>() else { return };
    let arms = match &mut derived.rows {
        Rows::Query(nested) => std::slice::from_mut(&mut nested.query),
        Rows::Set { operation: SetOperation::Union, all: true, of } => of.as_mut_slice(),
        _ => return,
    };
    for arm in arms {
        let can_sort = arm.sort.is_empty() && arm.distinct_on.is_empty() && !has_effects(arm);
        if accepts_limit(arm) && (sort.is_empty() || can_sort) {
            arm.sort.extend(&sort);
            (arm.limit, arm.offset) = (Some(limit.clone()), None);
        }
    }
}

/// Whether a query has one result for each row of its FROM, apart from its limit.
fn keeps_all_rows(query: &Query) -> bool {
    query.filter.is_none()
        && query.grouping.is_none()
        && query.windows.is_empty()
        && query.locks.is_empty()
        && !(query.distinct || query.with_ties)
}

fn accepts_limit(query: &Query) -> bool {
    let is_null = |expr: &Expr| expr.kind == ExprKind::Const(Datum::Null);
    query.limit.is_none() && query.offset.as_ref().is_none_or(is_null) && !query.has_locks()
}

/// Whether a query has effects, which all its rows must have before an outer query sorts them.
fn has_effects(query: &Query) -> bool {
    query.targets.iter().any(|target| target.expr.has_volatile_call()) || has_nextval(query)
}

/// LIMIT plus OFFSET, if both are constants or parameters.
pub fn rows_needed(query: &Query) -> Option<Expr> {
    let is_plain = |expr: &Expr| {
        !expr.may_be_volatile() && !expr.reads_columns() && !expr.has_subquery() && expr.size() < 8
    };
    let limit = query.limit.as_ref().filter(|limit| is_plain(limit))?;
    let Some(offset) = &query.offset else { return Some(limit.clone()) };
    let int8 = |kind| Expr { kind, ty: TypeId::INT8, typmod: NO_TYPMOD };
    // LEAST keeps the sum in range, and reads NULL as a large number.
    let most = Expr::constant(Datum::Int8(i64::MAX / 2), TypeId::INT8);
    let bounded = |expr: &Expr| {
        int8(ExprKind::Extreme { greatest: false, of: vec![expr.clone(), most.clone()] })
    };
    is_plain(offset).then(|| int8(ExprKind::Call(INT8_PLUS, vec![bounded(limit), bounded(offset)])))
}

/// Whether a limit or EXISTS may leave rows unread, for which a batch would have called `nextval`.
pub fn overuses_sequence(query: &Query) -> bool {
    let mut is_exists_with_nextval = |expr: &Expr| {
        let ExprKind::Subquery(subquery) = &expr.kind else { return false };
        subquery.kind == SubqueryKind::Exists && calls_nextval_while_reading(&subquery.nested.query)
    };

    let mut found = query.limit.is_some()
        && calls_nextval_while_reading(query)
        && !(rows_needed(query).is_some() && limit_reaches_nextval(query));
    query.for_each_expr(&mut |expr| found = found || expr.any(&mut is_exists_with_nextval));
    query.for_each_query(&mut |inside| found = found || overuses_sequence(inside));
    found
}

/// Whether a query calls `nextval` before it computes its select list, and may stop before its last row.
fn calls_nextval_while_reading(query: &Query) -> bool {
    let calls_nextval = |rows: &Rows| match rows {
        // A subquery without FROM has a single row, which is read first.
        Rows::Query(nested) if nested.query.from.is_empty() && nested.outer.is_empty() => false,
        Rows::Query(nested) => has_nextval(&nested.query),
        Rows::Set { of, .. } => of.iter().any(has_nextval),
        _ => false,
    };
    let reads_all_rows = query.grouping.is_some() || !query.sort.is_empty();
    !reads_all_rows
        && (query.filter.as_ref().is_some_and(|filter| filter.any(&mut is_nextval))
            || query.derived().any(|derived| calls_nextval(&derived.rows)))
}

/// Whether `copy_limit` passes a limit on, level by level, to the subquery that calls `nextval`.
fn limit_reaches_nextval(query: &Query) -> bool {
    // Each arm of UNION ALL would use values for the whole limit.
    let [JoinTree::Derived(derived)] = query.from.as_slice() else { return false };
    let Rows::Query(nested) = &derived.rows else { return false };
    let inside = &nested.query;
    keeps_all_rows(query)
        && accepts_limit(inside)
        && (!calls_nextval_while_reading(inside) || limit_reaches_nextval(inside))
}

fn is_nextval(expr: &Expr) -> bool {
    matches!(expr.kind, ExprKind::Call(NEXTVAL, _))
}

/// Whether a query calls `nextval`, at any depth.
fn has_nextval(query: &Query) -> bool {
    let mut found = false;
    query.for_each_expr(&mut |expr| found = found || expr.any(&mut is_nextval));
    query.for_each_query(&mut |inside| found = found || has_nextval(inside));
    found
}
