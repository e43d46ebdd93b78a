//! Decides whether an equality can be tested by comparing encoded keys, as hash tables and indexes do.

use std::sync::LazyLock;

use phantom_base::Set;
use phantom_types::TypeId;
use phantom_types::catalog::{self, CastContext};

use crate::bound::{Expr, ExprKind, Nested, Query, Subquery, SubqueryKind, Target};

/// Whether a function implements an `=` operator.
pub fn is_equality(procedure: u32) -> bool {
    static ALL: LazyLock<Set<u32>> = LazyLock::new(|| {
        catalog::operators_named("=").map(|operator| operator.procedure).collect()
    });
    ALL.contains(&procedure)
}

/// Whether two types have the same representation in columns: they are equal, or both are text.
#[inline]
pub fn same_form(a: TypeId, b: TypeId) -> bool {
    a == b || (a.is_text() && b.is_text())
}

/// Whether equal values of both types have equal keys.
#[inline]
pub fn same_keys(a: TypeId, b: TypeId) -> bool {
    same_form(a, b) || (a.is_integer() && b.is_integer()) || (a.is_float() && b.is_float())
}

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

/// Whether a foreign key compares the encoded values of two types as they are. `char(n)` loses its padding in keys.
pub fn refers_directly(column: TypeId, referenced: TypeId) -> bool {
    same_keys(column, referenced) || column == TypeId::BPCHAR && referenced.is_text()
}

/// Whether a column of one type can reference a key of another: as in PostgreSQL, if their B-tree operators
/// compare them, or if it casts implicitly.
pub fn can_refer(column: TypeId, referenced: TypeId) -> bool {
    let is_moment = |ty| matches!(ty, TypeId::DATE | TypeId::TIMESTAMP | TypeId::TIMESTAMPTZ);
    let compared = match referenced {
        ty if ty.is_text() => TypeId::TEXT,
        ty if ty.is_registered() && !ty.is_enum() => TypeId::OID,
        ty => ty,
    };
    refers_directly(column, referenced)
        || column == compared
        || is_moment(column) && is_moment(referenced)
        || catalog::cast(column, compared).is_some_and(|it| it.context == CastContext::Implicit)
}
