//! Repeats the volatile set-returning calls of a select list for each input row.
//!
//! Those calls are a FROM item, which the executor repeats only if an argument reads a column. So a volatile call
//! without such an argument gets a neighbour that reads one, and returns no rows.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_query::bound::{
    Derived, Expr, JoinKind, JoinTree, Query, Rows, SetCall, Test, is_volatile_call,
};
use phantom_query::catalog::Table;
use phantom_types::{Datum, TypeId};

use crate::bind::Binder;
use crate::bind::rewrite::items;

/// The OID of `generate_series(int4, int4)`.
const SERIES: u32 = 1067;
/// The OID of `int4(bool)`.
const BOOL_TO_INT4: u32 = 2558;

/// Ties such calls to the input rows, at any depth. It must follow simplification, which may fold the neighbour.
///
/// # Errors
/// `0A000` if the input has no column.
pub(in crate::bind) fn tie_to_rows(
    binder: &Binder<'_>,
    query: &mut Query,
    tables: &[Arc<Table>],
) -> Result<()> {
    let mut result = Ok(());
    query.for_each_query_mut(&mut |inside| {
        if result.is_ok() {
            result = tie_to_rows(binder, inside, tables);
        }
    });
    result?;
    if !query.derived().any(|it| is_volatile_list(binder, it)) {
        return Ok(());
    }

    // The calls must follow the joins that stand for conditions, unless those read their results.
    if let [tree] = query.from.as_mut_slice() {
        let mut rest = tree.clone();
        if let Some(list) = take_list(binder, &mut rest)
            && rest.relations().1.is_disjoint(&list.relations().0)
        {
            query.from = vec![rest, list];
        }
    }

    // Choose a column of the input.
    let own: Vec<u16> = query.from.iter().flat_map(|tree| tree.relations().0).collect();
    let mut inputs = Vec::new();
    query.from.iter().for_each(|tree| add_inputs(binder, tree, &mut inputs));
    if inputs.is_empty() {
        return Ok(());
    }
    let column = inputs.iter().find_map(|input| any_column(input, tables));

    for item in items(&mut query.from) {
        let is_lateral = item.relations().1.iter().any(|relation| own.contains(relation));
        if let JoinTree::Derived(derived) = item
            && !is_lateral
            && is_volatile_list(binder, derived)
            && let Rows::Calls { of, .. } = &mut derived.rows
        {
            of.push(no_rows(column.clone().ok_or_else(without_columns)?));
            derived.types.push(TypeId::INT4);
        }
    }
    Ok(())
}

/// Whether a FROM item has the calls of a select list, which have no name, and one of them is volatile.
fn is_volatile_list(binder: &Binder<'_>, derived: &Derived) -> bool {
    let Rows::Calls { of, counted: false } = &derived.rows else { return false };
    let is_volatile = |call: &SetCall| {
        is_volatile_call(call.procedure) || call.arguments.iter().any(Expr::is_volatile)
    };
    of.iter().any(is_volatile)
        && binder.ranges.get(&derived.relation).is_some_and(|it| it.name.is_empty())
}

/// Removes the volatile calls of a select list from the left side of a join.
fn take_list(binder: &Binder<'_>, tree: &mut JoinTree) -> Option<JoinTree> {
    let JoinTree::Join { kind, left, right, on } = tree else { return None };
    let is_list = matches!(right.as_ref(), JoinTree::Derived(it) if is_volatile_list(binder, it));
    match kind {
        JoinKind::Inner if is_list && on.is_none() => {
            let (rest, list) = (JoinTree::clone(left), JoinTree::clone(right));
            *tree = rest;
            Some(list)
        }
        JoinKind::Full => None,
        _ => take_list(binder, left),
    }
}

/// Lists the other FROM items whose columns the select list can read.
fn add_inputs<'q>(binder: &Binder<'_>, tree: &'q JoinTree, inputs: &mut Vec<&'q JoinTree>) {
    match tree {
        JoinTree::Join { kind, left, right, .. } => {
            add_inputs(binder, left, inputs);
            if !matches!(kind, JoinKind::Semi | JoinKind::Anti) {
                add_inputs(binder, right, inputs);
            }
        }
        JoinTree::Derived(derived) if is_volatile_list(binder, derived) => {}
        _ => inputs.push(tree),
    }
}

fn any_column(item: &JoinTree, tables: &[Arc<Table>]) -> Option<Expr> {
    match item {
        JoinTree::Relation(relation) => {
            let mut columns = (1..).zip(&tables.get(usize::from(*relation))?.columns);
            let (attnum, column) = columns.find(|(_, it)| !it.is_dropped)?;
            Some(Expr::column(*relation, attnum, column.ty))
        }
        JoinTree::Derived(derived) => {
            Some(Expr::column(derived.relation, 1, *derived.types.first()?))
        }
        JoinTree::Join { .. } => None,
    }
}

/// `generate_series(2, (column IS NULL)::int)`
fn no_rows(column: Expr) -> SetCall {
    let start = Expr::constant(Datum::Int4(2), TypeId::INT4);
    let stop = Expr::call(BOOL_TO_INT4, vec![column.is(Test::Null)], TypeId::INT4);
    SetCall { procedure: SERIES, arguments: vec![start, stop], types: vec![TypeId::INT4] }
}

fn without_columns() -> Error {
    Error::unsupported("a volatile set-returning function over rows without columns")
}
