//! Recognizes the subqueries that can run once, as a set in which each row looks up its value.

use super::{Expr, ExprKind, Nested, Query, Subquery, SubqueryKind, Target};
use phantom_catalog::equality::{is_equality, same_keys};

/// Returns the value and the query of `value = ANY (query)` if it can run as a set lookup: the
/// query is uncorrelated, and equal values have equal keys.
pub fn membership(subquery: &Subquery) -> Option<(&Expr, Query)> {
    let query = &subquery.nested.query;
    let [target] = query.targets.as_slice() else { return None };
    let ExprKind::Call(equal, sides) = &target.expr.kind else { return None };
    let [needle, member] = sides.as_slice() else { return None };
    let is_comparison = subquery.kind == SubqueryKind::Any
        && query.grouping.is_none()
        && is_equality(*equal)
        && same_keys(needle.ty, member.ty);
    if !is_comparison {
        return None;
    }
    // The value must be an outer reference, a constant or a parameter.
    let needle = match plain(needle).kind {
        ExprKind::Column { relation, attnum } => {
            let mut outer = subquery.nested.outer.iter();
            &outer.find(|outer| (outer.relation, outer.attnum) == (relation, attnum))?.value
        }
        ExprKind::Const(_) | ExprKind::Param(_) => needle,
        _ => return None,
    };
    let member = Target { expr: member.clone(), ..target.clone() };
    let set = Nested::of(Query { targets: vec![member], ..query.clone() });
    set.outer.is_empty().then_some((needle, set.query))
}

/// Strips the casts that only relabel a value.
fn plain(expr: &Expr) -> &Expr {
    match &expr.kind {
        ExprKind::Relabel(of) => plain(of),
        _ => expr,
    }
}
