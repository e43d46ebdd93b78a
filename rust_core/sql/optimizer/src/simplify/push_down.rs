//! Moves conditions into items of FROM, where checking them outside is wrong or impossible.
//!
//! A subquery that locks rows is never pulled up, so WHERE must reach its scans for other rows to stay
//! unlocked. A left join with a LATERAL item checks ON for each pair, where it cannot run subqueries.

use phantom_ir::bound::{
    Derived, Expr, ExprKind, JoinKind, JoinTree, Nested, Query, Rows, SubqueryKind, Target,
};

use super::parts::{Values, replace};
use super::pull_up::VALUE_MAX;

/// Moves each condition of WHERE that reads one locking subquery alone into that subquery.
pub(super) fn into_locking_subqueries(query: &mut Query) {
    if query.filter.is_none() {
        return;
    }
    let mut pending: Vec<&mut JoinTree> = query.from.iter_mut().collect();
    while let Some(tree) = pending.pop() {
        match tree {
            JoinTree::Relation(_) | JoinTree::Join { kind: JoinKind::Full, .. } => {}
            JoinTree::Join { kind: JoinKind::Inner, left, right, .. } => {
                pending.extend([left.as_mut(), right.as_mut()]);
            }
            JoinTree::Join { left, .. } => pending.push(left),
            JoinTree::Derived(derived) => {
                if let Rows::Query(nested) = &mut derived.rows
                    && is_filterable(&nested.query)
                    && nested.query.has_locks()
                {
                    move_conditions(&mut query.filter, derived.relation, &mut nested.query);
                }
            }
        }
    }
}

/// Whether filtering a query's input has the same result as filtering its output.
fn is_filterable(query: &Query) -> bool {
    query.limit.is_none()
        && query.offset.is_none()
        && query.grouping.is_none()
        && query.windows.is_empty()
        && !query.distinct
        && !query.is_security_barrier()
}

fn move_conditions(filter: &mut Option<Expr>, relation: u16, inside: &mut Query) {
    let can_copy =
        |value: &Expr| value.size() <= VALUE_MAX && !value.is_volatile() && !value.has_subquery();
    let targets = (1..).zip(&inside.targets).filter(|(_, target)| can_copy(&target.expr));
    let values: Values =
        targets.map(|(at, target)| ((relation, at), target.expr.clone())).collect();
    let mut must_stay = |expr: &Expr| match &expr.kind {
        ExprKind::Column { relation, attnum } => !values.contains_key(&(*relation, *attnum)),
        ExprKind::Subquery(of) => of.kind != SubqueryKind::Scalar || !of.nested.outer.is_empty(),
        _ => false,
    };
    let (mut moved, kept): (Vec<Expr>, Vec<Expr>) = Expr::split_all(filter.take())
        .into_iter()
        .partition(|expr| expr.reads_columns() && !expr.is_volatile() && !expr.any(&mut must_stay));
    for condition in &mut moved {
        replace(condition, &values);
    }
    *filter = Expr::all(kept);
    inside.filter =
        Expr::all(Expr::split_all(inside.filter.take()).into_iter().chain(moved).collect());
}

/// Moves conditions with subqueries or calls from ON of a left join into its right side, if that is LATERAL.
pub(super) fn into_lateral_items(query: &mut Query) {
    let needs_operator = |expr: &Expr| expr.has_subquery() || expr.has_call();
    let mut pending: Vec<&mut JoinTree> = query.from.iter_mut().collect();
    while let Some(tree) = pending.pop() {
        let JoinTree::Join { kind, left, right, on } = tree else { continue };
        if *kind == JoinKind::Left
            && on.as_ref().is_some_and(needs_operator)
            && !right.relations().1.is_empty()
            && let JoinTree::Derived(derived) = right.as_mut()
        {
            let (moved, kept) = Expr::split_all(on.take()).into_iter().partition(needs_operator);
            *on = Expr::all(kept);
            filter_rows(derived, moved);
        }
        pending.extend([left.as_mut(), right.as_mut()]);
    }
}

/// Wraps a derived relation in a query that filters it. Both have the same number and the same columns.
fn filter_rows(derived: &mut Derived, conditions: Vec<Expr>) {
    let (relation, types) = (derived.relation, derived.types.clone());
    let target = |(attnum, ty): (u16, &_)| Target {
        expr: Expr { kind: ExprKind::Column { relation, attnum }, ty: *ty, typmod: -1 },
        name: String::new(),
        hidden: false,
        origin: (0, 0),
    };
    let targets = (1..).zip(&types).map(target).collect();
    let rows = std::mem::replace(&mut derived.rows, Rows::Values(Vec::new()));
    let from = vec![JoinTree::Derived(Box::new(Derived { relation, types, rows }))];
    let query = Query { filter: Expr::all(conditions), ..Query::select(from, targets) };
    derived.rows = Rows::Query(Box::new(Nested::of(query)));
}
