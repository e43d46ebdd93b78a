//! Rewrites a bound query for row security and for partitions.
//!
//! Both rewrites run after the statement's privileges are known, so neither policies nor partitions add to
//! the privileges that its own tables need.

pub mod bounds;
pub(super) mod partitions;
pub(super) mod policies;
pub(super) mod selectors;
pub(super) mod shared;

use phantom_base::{Map, Result};
use phantom_ir::bound::{
    Derived, Expr, ExprKind, JoinKind, JoinTree, Query, ROW_KEY, Rows, Target,
};
use phantom_optimizer::simplify::{Values, replace, replace_in};

use super::Binder;
use super::scope::RangeEntry;

/// Visits the queries directly inside a query, until one fails.
pub(super) fn try_inside(
    query: &mut Query,
    visit: &mut dyn FnMut(&mut Query) -> Result<()>,
) -> Result<()> {
    let mut result = Ok(());
    query.for_each_query_mut(&mut |inside| {
        if result.is_ok() {
            result = visit(inside);
        }
    });
    result
}

/// The items of FROM, without their joins.
pub(super) fn items(from: &mut [JoinTree]) -> Vec<&mut JoinTree> {
    let (mut pending, mut items): (Vec<_>, _) = (from.iter_mut().collect(), Vec::new());
    while let Some(tree) = pending.pop() {
        match tree {
            JoinTree::Join { left, right, .. } => pending.extend([left.as_mut(), right]),
            item => items.push(item),
        }
    }
    items
}

/// The tables in a query's own FROM.
fn tables_in_from(query: &mut Query) -> Vec<u16> {
    let number = |tree: &mut JoinTree| {
        if let JoinTree::Relation(number) = tree { Some(*number) } else { None }
    };
    items(&mut query.from).into_iter().rev().filter_map(number).collect()
}

/// The conditions of WHERE and ON that a row of a table in FROM must satisfy in order to matter.
fn conditions_on(query: &Query, relation: u16) -> Vec<Expr> {
    let has_relation = |tree: &JoinTree| tree.relations().0.contains(&relation);
    let (mut conditions, mut tree) =
        (Expr::split_all(query.filter.clone()), query.from.iter().find(|tree| has_relation(tree)));
    while let Some(JoinTree::Join { kind, left, right, on }) = tree {
        let is_left = has_relation(left);
        match kind {
            JoinKind::Inner => conditions.extend(Expr::split_all(on.clone())),
            JoinKind::Full => conditions.clear(),
            _ if is_left => {}
            _ => conditions = Expr::split_all(on.clone()),
        }
        tree = Some(if is_left { left } else { right });
    }
    conditions
}

/// Runs `change` on a query without its checks and generated columns, whose relation 0 is the new row.
fn without_rules(query: &mut Query, change: impl FnOnce(&mut Query)) {
    let take = |query: &mut Query| {
        (std::mem::take(&mut query.checks), std::mem::take(&mut query.generated))
    };
    let (query_rules, cte_rules) =
        (take(query), query.with.iter_mut().map(|cte| take(&mut cte.query)).collect::<Vec<_>>());
    change(query);
    (query.checks, query.generated) = query_rules;
    for (cte, rules) in query.with.iter_mut().zip(cte_rules) {
        (cte.query.checks, cte.query.generated) = rules;
    }
}

/// Replaces a table in FROM with another item, and its columns with `values`.
fn replace_item(query: &mut Query, relation: u16, item: JoinTree, values: &Values) {
    without_rules(query, |query| replace_in(query, values));
    if let Some(place) =
        items(&mut query.from).into_iter().find(|tree| **tree == JoinTree::Relation(relation))
    {
        *place = item;
    }
}

/// An expression with `values` in place of columns.
pub(super) fn substituted(mut expr: Expr, values: &Values) -> Expr {
    replace(&mut expr, values);
    expr
}

fn select(from: JoinTree, values: impl IntoIterator<Item = Expr>, filter: Option<Expr>) -> Query {
    Query { filter, ..Query::select(vec![from], values.into_iter().map(Target::of).collect()) }
}

fn add_columns(query: &Query, source_relation: u16, columns: &mut Map<u16, Expr>) {
    query.for_each_expr(&mut |expr| {
        expr.any(&mut |node| {
            if let ExprKind::Column { relation, attnum } = node.kind
                && relation == source_relation
            {
                columns.entry(attnum).or_insert_with(|| node.clone());
            }
            false
        });
    });
    query.for_each_part(&mut |part| add_columns(part, source_relation, columns));
}

/// Replaces a table in FROM with derived rows. `rows` receives the columns that the query reads.
fn derive_item(
    binder: &mut Binder<'_>,
    query: &mut Query,
    (relation, range): (u16, &RangeEntry),
    rows: impl FnOnce(Vec<Expr>) -> Rows,
) {
    let mut read = Map::new();
    without_rules(query, |query| add_columns(query, relation, &mut read));
    let columns = read
        .keys()
        .filter_map(|attnum| range.columns.get(usize::from(*attnum) - 1).cloned())
        .collect();
    let column = |attnum: &u16| {
        if *attnum == ROW_KEY { bounds::row_key(relation) } else { range.column(relation, *attnum) }
    };
    let mut exprs: Vec<Expr> = read.keys().map(column).collect();
    exprs.extend(exprs.is_empty().then(|| Expr::truth(true)));
    let types = exprs.iter().map(|expr| expr.ty).collect();
    let derived = Derived { types, ..binder.derived(&range.name, rows(exprs), columns) };
    let moved = |attnum| ExprKind::Column { relation: derived.relation, attnum };
    let values = read
        .keys()
        .zip(1..)
        .map(|(attnum, at)| ((relation, *attnum), Expr { kind: moved(at), ..column(attnum) }))
        .collect();
    replace_item(query, relation, JoinTree::Derived(Box::new(derived)), &values);
}
