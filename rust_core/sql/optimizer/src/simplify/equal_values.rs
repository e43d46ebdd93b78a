//! Decides whether a condition has one result for all values that are equal.
//!
//! Equal values can differ: `1.0` and `1.00`, `0` and `-0`, `1 day` and `24 hours`, or two spellings of a `citext`.
//! Grouping, DISTINCT, window partitions and set operations treat them as one. A condition that tells them apart
//! would split such a group, so it must stay above. Texts under a nondeterministic collation are not a concern here,
//! because those operations work on their sort keys.

use std::sync::LazyLock;

use phantom_base::Set;
use phantom_functions::catalog;
use phantom_ir::bound::{Expr, ExprKind, Test};
use phantom_types::TypeId;

/// Whether a condition may tell apart equal values of the expressions that `is_key` selects.
pub(super) fn tells_apart(condition: &Expr, is_key: &dyn Fn(&Expr) -> bool) -> bool {
    if is_key(condition) {
        return !has_one_form(condition);
    }
    let only_compares = match &condition.kind {
        ExprKind::Is(Test::Null, _) => true,
        ExprKind::Call(procedure, _)
        | ExprKind::Distinct(procedure, ..)
        | ExprKind::In { equal: procedure, .. }
        | ExprKind::AnyOf { procedure, .. } => is_comparison(*procedure),
        _ => false,
    };
    let mut operands = condition.operands().into_iter();
    operands.any(|operand| !(only_compares && is_key(operand)) && tells_apart(operand, is_key))
}

/// Whether a function compares values in the order by which their types group them.
fn is_comparison(procedure: u32) -> bool {
    static ALL: LazyLock<Set<u32>> = LazyLock::new(|| {
        let names = ["=", "<>", "<", "<=", ">", ">="].into_iter();
        names.flat_map(catalog::operators_named).map(|operator| operator.procedure).collect()
    });
    ALL.contains(&procedure)
}

/// Whether equal values of an expression are identical. A type that is not listed counts as having several forms.
fn has_one_form(value: &Expr) -> bool {
    const IDENTICAL: [TypeId; 15] = [
        TypeId::BOOL,
        TypeId::BYTEA,
        TypeId::CHAR,
        TypeId::DATE,
        TypeId::LTREE,
        TypeId::MACADDR,
        TypeId::MACADDR8,
        TypeId::MONEY,
        TypeId::OID,
        TypeId::PG_LSN,
        TypeId::TIME,
        TypeId::TIMESTAMP,
        TypeId::TIMESTAMPTZ,
        TypeId::TIMETZ,
        TypeId::UUID,
    ];
    let ty = value.ty.element().unwrap_or(value.ty);
    let families = [
        TypeId::is_integer,
        TypeId::is_text,
        TypeId::is_enum,
        TypeId::is_bits,
        TypeId::is_ip_address,
        TypeId::is_registered,
    ];
    // A declared scale or length gives all values the same zeros or padding.
    let is_padded = matches!(value.ty, TypeId::NUMERIC | TypeId::BPCHAR) && value.typmod >= 0;
    is_padded || IDENTICAL.contains(&ty) || families.iter().any(|is_in| is_in(ty))
}
