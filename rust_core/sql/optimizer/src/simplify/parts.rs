//! Helpers for moving the parts of one query into another.

use phantom_base::Map;
use phantom_ir::bound::{Expr, ExprKind, JoinKind, JoinTree, Nested, Query};

/// Replacement expressions, by relation and column number.
pub type Values = Map<(u16, u16), Expr>;

/// Replaces columns with expressions, in a query and its parts.
pub fn replace_in(query: &mut Query, values: &Values) {
    if values.is_empty() {
        return;
    }
    query.for_each_expr_mut(&mut |expr| replace(expr, values));
    query.for_each_part_mut(&mut |part| replace_in(part, values));
}

/// Replaces columns with expressions, in an expression.
pub fn replace(expr: &mut Expr, values: &Values) {
    if let ExprKind::Column { relation, attnum } = expr.kind
        && let Some(value) = values.get(&(relation, attnum))
    {
        // Keep the expected type, by relabelling if necessary.
        expr.kind = if value.ty == expr.ty {
            value.kind.clone()
        } else {
            ExprKind::Relabel(Box::new(value.clone()))
        };
        return;
    }
    expr.for_each_operand_mut(&mut |operand| replace(operand, values));
}

/// The outer values that a subquery receives, except plain columns that keep their numbers.
pub fn outer_values(nested: &Nested) -> Values {
    let renamed = nested.outer.iter().filter(|outer| {
        let (relation, attnum) = (outer.relation, outer.attnum);
        outer.value.kind != ExprKind::Column { relation, attnum }
    });
    renamed.map(|outer| ((outer.relation, outer.attnum), outer.value.clone())).collect()
}

/// Cross-joins the items of FROM into one tree; `None` if there are none.
pub(crate) fn joined(from: Vec<JoinTree>) -> Option<JoinTree> {
    from.into_iter().reduce(|left, right| {
        let (left, right) = (Box::new(left), Box::new(right));
        JoinTree::Join { kind: JoinKind::Inner, left, right, on: None }
    })
}
