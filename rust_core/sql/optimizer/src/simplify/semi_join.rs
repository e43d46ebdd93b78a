//! Turns EXISTS and IN conditions of WHERE into semi joins.
//!
//! `EXISTS (SELECT .. FROM b WHERE c)` keeps the rows with a match in `b` under `c`, whose outer
//! references become columns of the join's left side. `a IN (query)` is already bound in this form.
//! NOT EXISTS becomes an anti join. NOT IN does not, because of its NULL semantics.
//!
//! A condition that reads no column of FROM stays as it is, and decides once before FROM is read.

use phantom_ir::bound::{
    Expr, ExprKind, JoinKind, JoinTree, Nested, Query, Subquery, SubqueryKind,
};

use super::parts::{joined, outer_values, replace};

/// Converts every eligible condition into a semi or anti join.
pub(super) fn semi_join(query: &mut Query) {
    if query.from.is_empty() {
        return;
    }
    let mut kept = Vec::new();
    for condition in Expr::split_all(query.filter.take()) {
        let join = joinable(&condition).filter(|_| reads_from(&condition, &query.from));
        let Some((kind, subquery)) = join else {
            kept.push(condition);
            continue;
        };
        let (right, on) = parts(subquery);
        let left = Box::new(joined(std::mem::take(&mut query.from)).expect("FROM is not empty"));
        query.from = vec![JoinTree::Join { kind, left, right: Box::new(right), on }];
    }
    query.filter = Expr::all(kept);
}

fn reads_from(condition: &Expr, from: &[JoinTree]) -> bool {
    let own: Vec<u16> = from.iter().flat_map(|tree| tree.relations().0).collect();
    condition.any(
        &mut |node| matches!(node.kind, ExprKind::Column { relation, .. } if own.contains(&relation)),
    )
}

/// The join kind and the subquery, if a condition can become a join.
fn joinable(condition: &Expr) -> Option<(JoinKind, &Subquery)> {
    let (kind, subquery) = match &condition.kind {
        ExprKind::Subquery(subquery) => (JoinKind::Semi, subquery),
        ExprKind::Not(of) => match &of.kind {
            ExprKind::Subquery(subquery) if subquery.kind == SubqueryKind::Exists => {
                (JoinKind::Anti, subquery)
            }
            _ => return None,
        },
        _ => return None,
    };
    let query = &subquery.nested.query;
    let is_asked_for_a_row = matches!(subquery.kind, SubqueryKind::Exists | SubqueryKind::Any);
    let is_simple = !query.from.is_empty()
        && query.with.is_empty()
        && query.windows.is_empty()
        && query.grouping.is_none()
        && query.limit.is_none()
        && query.offset.is_none()
        && query.locks.is_empty()
        && !query.is_volatile();
    // A join cannot run subqueries for pairs, but the scans of its right side can.
    let is_for_pairs = |expr: &Expr| expr.has_subquery() && reads_outer(expr, subquery);
    let mut conditions = query.filter.iter().flat_map(|filter| match &filter.kind {
        ExprKind::And(of) => of.as_slice(),
        _ => std::slice::from_ref(filter),
    });
    let fits = is_asked_for_a_row
        && is_simple
        && !conditions.any(is_for_pairs)
        && !query.targets.iter().any(|target| target.expr.has_subquery())
        && !subquery
            .nested
            .outer
            .iter()
            .any(|outer| outer.value.has_subquery() || outer.value.may_be_volatile())
        && has_uncorrelated_from(query, subquery);
    fits.then_some((kind, &**subquery))
}

/// Whether an expression inside a subquery has an outer reference.
fn reads_outer(expr: &Expr, subquery: &Subquery) -> bool {
    let outer = &subquery.nested.outer;
    expr.any(&mut |expr| match expr.kind {
        ExprKind::Column { relation, attnum } => {
            outer.iter().any(|outer| (outer.relation, outer.attnum) == (relation, attnum))
        }
        _ => false,
    })
}

/// Whether the query's FROM has no outer references.
fn has_uncorrelated_from(query: &Query, subquery: &Subquery) -> bool {
    let from = Query::select(query.from.clone(), Vec::new());
    let mut has_uncorrelated_from = true;
    from.for_each_expr(&mut |expr| has_uncorrelated_from &= !reads_outer(expr, subquery));
    from.for_each_part(&mut |part| {
        has_uncorrelated_from &= Nested::of(part.clone()).outer.is_empty();
    });
    has_uncorrelated_from
}

/// The right side of the join, and its condition.
fn parts(subquery: &Subquery) -> (JoinTree, Option<Expr>) {
    let mut query = subquery.nested.query.clone();
    let handed = outer_values(&subquery.nested);
    let mut conditions = Expr::split_all(query.filter.take());
    if subquery.kind == SubqueryKind::Any {
        conditions.extend(query.targets.drain(..).map(|target| target.expr));
    }
    for condition in &mut conditions {
        replace(condition, &handed);
    }
    (joined(query.from).expect("FROM is not empty"), Expr::all(conditions))
}
