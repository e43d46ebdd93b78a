//! Runs a FROM item that only makes calls with effects before the items with which it is joined.
//!
//! In `FROM set_config(..), orders`, PostgreSQL's planner expects one row of the function, and starts with it. A hash join
//! could read `orders` first, or skip the function if that is empty. So the item moves into WITH, and a gate reads it.

use phantom_base::Set;
use phantom_ir::bound::{
    Cte, Derived, Expr, ExprKind, JoinKind, JoinTree, Nested, Query, Rows, Subquery, SubqueryKind,
    Target,
};
use phantom_types::NO_TYPMOD;

use super::for_all_queries;
use crate::bind::Binder;
use crate::bind::query::rows::column;

/// Adds the gates for such items, at any depth.
pub(super) fn start_first(binder: &mut Binder<'_>, statement: &mut Query) {
    if !statement.has_volatile_call() {
        return;
    }
    let mut early = Set::new();
    for_all_queries(statement, &mut |query| {
        let plain = query.with.iter().filter(|cte| cte.recursion.is_none());
        early.extend(plain.filter(|cte| is_row_of_calls(&cte.query)).map(|cte| cte.number));
        if !matches!(query.from[..], [JoinTree::Join { .. }] | [_, _, ..]) {
            return;
        }

        let mut items = Vec::new();
        query.from.iter_mut().for_each(|tree| add_required_items(tree, &mut items));
        for item in items {
            if let Rows::Query(nested) = &item.rows
                && nested.outer.is_empty()
                && is_row_of_calls(&nested.query)
            {
                let number = binder.range_table.next_cte;
                binder.range_table.next_cte += 1;
                early.insert(number);
                query.with.push(Cte::new(number, nested.query.clone()));
                item.rows = Rows::Cte(number);
            }
            if matches!(item.rows, Rows::Cte(number) if early.contains(&number)) {
                let mut conditions = Expr::split_all(query.filter.take());
                conditions.push(has_row(binder, item));
                query.filter = Expr::all(conditions);
            }
        }
    });
}

/// Whether a query computes at most one row, with a call that may have effects.
fn is_row_of_calls(query: &Query) -> bool {
    query.from.is_empty() && !query.is_write() && query.has_volatile_call()
}

/// Lists the derived items without whose rows a tree has none.
fn add_required_items<'q>(tree: &'q mut JoinTree, items: &mut Vec<&'q mut Derived>) {
    match tree {
        JoinTree::Relation(_) | JoinTree::Join { kind: JoinKind::Full, .. } => {}
        JoinTree::Derived(derived) => items.push(derived),
        JoinTree::Join { kind, left, right, .. } => {
            add_required_items(left, items);
            if *kind == JoinKind::Inner {
                add_required_items(right, items);
            }
        }
    }
}

/// `(SELECT true FROM item)`.
fn has_row(binder: &mut Binder<'_>, item: &Derived) -> Expr {
    let columns = item.types.iter().map(|ty| column("", *ty, NO_TYPMOD)).collect();
    let reader = JoinTree::Derived(Box::new(binder.derived("", item.rows.clone(), columns)));
    let nested = Nested::of(Query::select(vec![reader], vec![Target::of(Expr::truth(true))]));
    let subquery =
        Subquery { number: binder.range_table.next_subquery, kind: SubqueryKind::Scalar, nested };
    binder.range_table.next_subquery += 1;
    Expr::condition(ExprKind::Subquery(Box::new(subquery)))
}
