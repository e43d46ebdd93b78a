//! Subqueries in LIMIT and OFFSET.
//!
//! The executor needs these values before a query starts. So one row computes them, and the query becomes a lateral
//! subquery of that row, which keeps its order.

use phantom_base::Result;
use phantom_ir::bound::{Expr, JoinTree, Nested, Query, Rows, Target};
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use super::rows::column;
use crate::bind::Binder;
use crate::bind::scope::RangeColumn;

fn with_subqueries(query: &mut Query) -> impl Iterator<Item = &mut Expr> {
    query.offset.iter_mut().chain(&mut query.limit).filter(|expr| expr.has_subquery())
}

/// Completes a query with these result columns. LIMIT and OFFSET move out before `postpone_volatile` can nest
/// them.
pub(super) fn compute_outside(
    binder: &mut Binder<'_>,
    mut query: Query,
    columns: &[RangeColumn],
) -> Result<Query> {
    let counts: Vec<_> = with_subqueries(&mut query).map(|expr| Target::of(expr.clone())).collect();
    if counts.is_empty() {
        return binder.postpone_volatile(query);
    }

    // The LIMIT keeps the row from being merged into its reader.
    let types = counts.iter().map(|target| column("count", target.expr.ty, NO_TYPMOD)).collect();
    let limit = Some(Expr::constant(Datum::Int8(1), TypeId::INT8));
    let row = Query { limit, ..Query::select(Vec::new(), counts) };
    let row = binder.derived("", Rows::Query(Box::new(Nested::of(row))), types);
    for (attnum, count) in (1..).zip(with_subqueries(&mut query)) {
        *count = Expr::column(row.relation, attnum, count.ty);
    }

    // An untyped literal stays outside, where an enclosing statement gives it its type.
    let mut targets: Vec<Target> = query.visible_targets().cloned().collect();
    let mut columns = columns.to_vec();
    for (column, target) in columns.iter_mut().zip(&mut query.targets) {
        if column.ty == TypeId::UNKNOWN {
            column.ty = TypeId::TEXT;
            target.expr = Expr::null(TypeId::TEXT);
        }
    }
    let query = binder.postpone_volatile(query)?;
    let rows = binder.derived("", Rows::Query(Box::new(Nested::of(query))), columns);
    for (attnum, target) in
        (1..).zip(&mut targets).filter(|(_, target)| target.expr.ty != TypeId::UNKNOWN)
    {
        target.expr = binder.range_table.entries[&rows.relation].column(rows.relation, attnum);
    }
    Ok(Query::select(
        [row, rows].map(|derived| JoinTree::Derived(Box::new(derived))).into(),
        targets,
    ))
}
