//! Copies a `tsquery` that a FROM item of one row computes into the conditions that read it.
//!
//! `FROM pages, to_tsquery('cat') query WHERE words @@ query` is the usual way to name a query once. As
//! a condition of a join, it could not use an index of `pages`.

use phantom_ir::bound::{Expr, JoinKind, JoinTree, Query, Rows};
use phantom_types::TypeId;

use super::parts::{Values, replace};

pub(super) fn copy_into_conditions(query: &mut Query) {
    let (mut values, mut conditions) = (Values::new(), Vec::from_iter(&mut query.filter));
    let mut pending: Vec<&mut JoinTree> = query.from.iter_mut().collect();
    while let Some(tree) = pending.pop() {
        match tree {
            JoinTree::Join { kind: JoinKind::Inner, left, right, on } => {
                conditions.extend(on);
                pending.extend([left.as_mut(), right.as_mut()]);
            }
            // On the other side of an outer join, the item may be NULL instead.
            JoinTree::Join { kind: JoinKind::Left, left, .. } => pending.push(left),
            JoinTree::Derived(derived) => {
                let row = (1..).zip(only_row(&derived.rows)).filter(|(_, value)| is_copied(value));
                values.extend(row.map(|(at, value)| ((derived.relation, at), value.clone())));
            }
            _ => {}
        }
    }
    if !values.is_empty() {
        for condition in conditions {
            replace(condition, &values);
        }
    }
}

/// The values of an item that has no FROM of its own, and so only these in each of its rows.
fn only_row(rows: &Rows) -> Vec<&Expr> {
    match rows {
        Rows::Values(rows) if rows.len() == 1 => rows.iter().flatten().collect(),
        Rows::Query(nested) if nested.query.from.is_empty() && nested.query.grouping.is_none() => {
            nested.query.visible_targets().map(|target| &target.expr).collect()
        }
        _ => Vec::new(),
    }
}

fn is_copied(value: &Expr) -> bool {
    value.ty == TypeId::TSQUERY
        && !value.reads_columns()
        && !value.has_subquery()
        && !value.may_be_volatile()
}
