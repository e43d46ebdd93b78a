//! Removes the stable calls in a subquery's columns that nothing reads. They cost a pause, and might fail.

use phantom_base::Set;
use phantom_query::bound::{Expr, ExprKind, JoinTree, Query, Rows, SetOperation};

/// Replaces such columns with NULL, in a query and in those inside it.
pub(super) fn drop_unread_calls(query: &mut Query) {
    let mut read = Set::new();
    add_columns(query, &mut read);

    let mut pending: Vec<&mut JoinTree> = query.from.iter_mut().collect();
    while let Some(tree) = pending.pop() {
        match tree {
            JoinTree::Relation(_) => {}
            JoinTree::Join { left, right, .. } => pending.extend([left.as_mut(), right]),
            JoinTree::Derived(derived) => {
                let arms = match &mut derived.rows {
                    Rows::Query(nested) => std::slice::from_mut(&mut nested.query),
                    Rows::Set { operation: SetOperation::Union, all: true, of } => of,
                    _ => continue,
                };
                for arm in arms.iter_mut().filter(|arm| !arm.distinct) {
                    for (at, target) in (0..).zip(&mut arm.targets) {
                        let is_read = read.contains(&(derived.relation, at + 1))
                            || arm.sort.iter().any(|key| key.target == at);
                        let value = &mut target.expr;
                        if !is_read
                            && value.has_call()
                            && !value.has_volatile_call()
                            && !value.is_volatile()
                        {
                            *value = Expr::null(value.ty);
                        }
                    }
                }
            }
        }
    }
    query.for_each_query_mut(&mut drop_unread_calls);
}

fn add_columns(query: &Query, read: &mut Set<(u16, u16)>) {
    query.for_each_expr(&mut |expr| {
        expr.any(&mut |node| {
            if let ExprKind::Column { relation, attnum } = node.kind {
                read.insert((relation, attnum));
            }
            false
        });
    });
    query.for_each_part(&mut |part| add_columns(part, read));
}
