//! Leaves the computed columns of MERGE's source to the actions that read them. The join would compute them for all
//! rows, and fail on one that a WHEN excludes.

use phantom_ir::bound::{Expr, ExprKind, JoinTree, Query, Target};

use super::parts::{Values, replace_in};

/// Moves the expressions that `pull_up` has put among the join's columns.
pub(super) fn compute_in_actions(query: &mut Query) {
    let mut parts =
        query.with.iter_mut().map(|cte| &mut cte.query).filter(|query| query.is_merge()).peekable();
    let Some(join) = parts.next() else { return };
    let Some(relation) = parts.peek().and_then(|action| Some(action.derived().next()?.relation))
    else {
        return;
    };

    // The first column chooses the action.
    let mut values = Values::new();
    for at in 1..join.targets.len() {
        let column = &mut join.targets[at];
        if column.name.is_empty() && column.expr.size() > 1 {
            let unused = Expr::null(column.expr.ty);
            let mut value = std::mem::replace(&mut column.expr, unused);
            export_columns(&mut value, relation, &mut join.targets);
            values.insert((relation, at as u16 + 1), value);
        }
    }

    for action in parts {
        replace_in(action, &values);
        if let [JoinTree::Derived(rows)] = action.from.as_mut_slice() {
            rows.types = join.targets.iter().map(|target| target.expr.ty).collect();
        }
    }
}

/// Makes the join return the columns of an expression, which then reads them from `relation`.
fn export_columns(expr: &mut Expr, relation: u16, returned: &mut Vec<Target>) {
    if let ExprKind::Column { .. } = expr.kind {
        returned.push(Target::of(expr.clone()));
        expr.kind = ExprKind::Column { relation, attnum: returned.len() as u16 };
    }
    expr.for_each_operand_mut(&mut |operand| export_columns(operand, relation, returned));
}
