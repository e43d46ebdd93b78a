//! Lets a vector index serve a query that ranks its nearest rows, as in `rank() OVER (ORDER BY v <-> $1) .. LIMIT 20`.
//!
//! A window function that reads only earlier rows has the same values for the first rows as for all. So FROM and WHERE
//! move into a subquery with the window's order and the query's limit, which indexes and shards can serve.

use phantom_base::sync::Arc;
use phantom_base::{Result, Set};
use phantom_catalog::{Hnsw, Table};
use phantom_ir::bound::{
    DERIVED, Expr, ExprKind, FrameEnd, FrameMode, Query, SortKey, Window, WindowCall,
};
use phantom_ir::window_functions::{WINDOW_FUNCTIONS, WindowFunction};
use phantom_optimizer::simplify::rows_needed;
use phantom_types::{Datum, TypeId};

use super::postponed::{input, subquery};
use crate::bind::Binder;

/// Sort keys with their expressions. Their `target` is 0, so that they can be compared.
type Order = Vec<(Expr, SortKey)>;

/// Rewrites each such query of a simplified statement over these tables.
pub(crate) fn limit_ranked_rows(
    binder: &mut Binder<'_>,
    query: &mut Query,
    tables: &[Arc<Table>],
) -> Result<()> {
    let indexes = tables.iter().flat_map(|table| &table.indexes);
    let distances: Set<u32> =
        indexes.filter_map(|index| index.method.hnsw()).map(Hnsw::procedure).collect();
    if distances.is_empty() { Ok(()) } else { rewrite(binder, query, &distances) }
}

fn rewrite(binder: &mut Binder<'_>, query: &mut Query, distances: &Set<u32>) -> Result<()> {
    let mut result = Ok(());
    query.for_each_query_mut(&mut |inside| {
        if result.is_ok() {
            result = rewrite(binder, inside, distances);
        }
    });
    result?;

    let Some((order, limit)) = input_order(query).zip(input_limit(query)) else { return Ok(()) };
    if !matches!(order.first().map(|key| &key.0.kind), Some(ExprKind::Call(arguments, _)) if distances.contains(arguments))
    {
        return Ok(());
    }

    // The subquery returns the sort keys, and then the columns that the query reads.
    let first_rows = Query {
        filter: query.filter.take(),
        sort: (0..).zip(&order).map(|(target, key)| SortKey { target, ..key.1 }).collect(),
        limit: Some(limit),
        ..Query::select(std::mem::take(&mut query.from), Vec::new())
    };
    let moved: Set<u16> = first_rows.from.iter().flat_map(|tree| tree.relations().0).collect();
    let relation = DERIVED + binder.range_table.next_derived;
    let mut inputs: Vec<Expr> = order.into_iter().map(|key| key.0).collect();
    let operands = query.windows.iter_mut().flat_map(Window::operands_mut);
    for expr in operands.chain(query.targets.iter_mut().map(|target| &mut target.expr)) {
        read_inputs(expr, relation, &moved, &mut inputs);
    }
    query.from.push(subquery(binder, first_rows, inputs)?);
    Ok(())
}

/// Makes an expression read the `inputs` of `relation`, to which it adds its columns of the `moved` relations.
fn read_inputs(expr: &mut Expr, relation: u16, moved: &Set<u16>, inputs: &mut Vec<Expr>) {
    if let Some(at) = inputs.iter().position(|value| value == expr) {
        expr.kind = input(relation, at);
    } else if matches!(expr.kind, ExprKind::Column { relation, .. } if moved.contains(&relation)) {
        inputs.push(expr.clone());
        expr.kind = input(relation, inputs.len() - 1);
    } else {
        expr.for_each_operand_mut(&mut |operand| read_inputs(operand, relation, moved, inputs));
    }
}

/// LIMIT plus OFFSET. A sum of constants is computed, so that the planner can pass it to shards.
fn input_limit(query: &Query) -> Option<Expr> {
    let constant = |clause: &Option<Expr>| match clause.as_ref()?.kind {
        ExprKind::Const(Datum::Int8(count @ 0..)) => Some(count),
        _ => None,
    };
    match (constant(&query.limit), constant(&query.offset)) {
        (Some(limit), Some(offset)) => {
            Some(Expr::constant(Datum::Int8(limit.saturating_add(offset)), TypeId::INT8))
        }
        _ => rows_needed(query),
    }
}

/// An order of FROM whose first rows give the query's first rows, if it has windows.
fn input_order(query: &Query) -> Option<Order> {
    let can_stop = !query.windows.is_empty()
        && query.windows.iter().all(reads_no_later_row)
        && query.grouping.is_none()
        && !(query.distinct || query.with_ties || query.has_locks())
        && !(query.is_volatile() || query.has_call());
    can_stop.then_some(())?;

    let mut orders = query.windows.iter().map(window_order).collect::<Option<Vec<_>>>()?;
    orders.push(result_order(query)?);
    let longest = orders.iter().max_by_key(|order| order.len())?;
    let reads_window =
        longest.iter().any(|(key, _)| key.any(&mut |node| call_of(query, node).is_some()));
    (!reads_window && orders.iter().all(|order| longest.starts_with(order)))
        .then(|| longest.clone())
}

fn window_order(window: &Window) -> Option<Order> {
    let keyed = |key: &SortKey| {
        Some((window.order.get(usize::from(key.target))?.clone(), SortKey { target: 0, ..*key }))
    };
    window.sort.iter().map(keyed).collect::<Option<Order>>().filter(|order| !order.is_empty())
}

/// ORDER BY, with the order of its window in place of an ascending rank.
fn result_order(query: &Query) -> Option<Order> {
    let mut order = Order::new();
    for key in &query.sort {
        let expr = &query.targets.get(usize::from(key.target))?.expr;
        let Some((window, call)) = call_of(query, expr) else {
            order.push((expr.clone(), SortKey { target: 0, ..*key }));
            continue;
        };
        order.extend(window_order(window)?);
        match function_of(call).filter(|_| !key.descending)? {
            WindowFunction::RowNumber => break,
            WindowFunction::Rank | WindowFunction::DenseRank => {}
            _ => return None,
        }
    }
    Some(order)
}

/// The window call whose value an expression is.
fn call_of<'q>(query: &'q Query, expr: &Expr) -> Option<(&'q Window, &'q WindowCall)> {
    let ExprKind::Column { relation, attnum } = expr.kind else { return None };
    let window = query.windows.iter().find(|window| window.relation == relation)?;
    Some((window, window.calls.get(usize::from(attnum).checked_sub(1)?)?))
}

/// `None` for an aggregate.
fn function_of(call: &WindowCall) -> Option<WindowFunction> {
    WINDOW_FUNCTIONS
        .iter()
        .find(|function| function.oid == call.procedure)
        .map(|found| found.function)
}

fn reads_no_later_row(window: &Window) -> bool {
    use WindowFunction::{DenseRank, FirstValue, Lag, LastValue, NthValue, Rank, RowNumber};

    // Outside ROWS, a frame has the later peers of its row.
    let frame_ends_here = window.frame.mode == FrameMode::Rows
        && matches!(window.frame.end, FrameEnd::Current | FrameEnd::Preceding(_));
    let reads_only_earlier_rows = |call: &WindowCall| match function_of(call) {
        Some(RowNumber | Rank | DenseRank) => true,
        // An offset may be negative.
        Some(Lag) => call.arguments.len() == 1,
        None | Some(FirstValue | LastValue | NthValue) => frame_ends_here,
        Some(_) => false,
    };
    window.partition.is_empty() && window.calls.iter().all(reads_only_earlier_rows)
}
