//! Removes the columns of subqueries and WITH queries that nothing reads, since computing them might fail.
//!
//! As in PostgreSQL, a column stays if it is volatile, if its query sorts or compares rows by it, or if it belongs to a
//! materialized WITH query. A removed column becomes NULL, so that the others keep their numbers.

use phantom_base::Set;
use phantom_ir::bound::{
    DERIVED, Derived, Expr, ExprKind, JoinTree, Nested, Query, Rows, SetOperation, SubqueryKind,
};

use super::with_queries::is_movable;

/// Columns, by relation and number.
type Columns = Set<(u16, u16)>;

/// Removes the unread columns of a query and of its subqueries. This must run before constants are folded.
pub fn drop_unread_columns(query: &mut Query) {
    if query.derived().next().is_none() && !query.is_nested() {
        return;
    }
    // A LATERAL item that has lost columns may no longer read those of an earlier item.
    while drop_in_from(query) {}
    drop_in_with(query);
    query.for_each_expr_mut(&mut drop_in_exists);
    query.for_each_query_mut(&mut drop_unread_columns);
}

/// Removes the unread columns of a query's FROM items. Returns whether one has lost an outer reference.
fn drop_in_from(query: &mut Query) -> bool {
    if query.derived().next().is_none() {
        return false;
    }
    let read = columns_read(query);
    let mut has_lost_reference = false;
    let mut pending: Vec<&mut JoinTree> = query.from.iter_mut().collect();
    while let Some(tree) = pending.pop() {
        match tree {
            JoinTree::Relation(_) => {}
            JoinTree::Join { left, right, .. } => pending.extend([left.as_mut(), right.as_mut()]),
            JoinTree::Derived(derived) => has_lost_reference |= drop_in_item(derived, &read),
        }
    }
    has_lost_reference
}

fn drop_in_item(derived: &mut Derived, read: &Columns) -> bool {
    let relation = derived.relation;
    let is_read = |attnum: u16| read.contains(&(relation, attnum));
    match &mut derived.rows {
        Rows::Query(nested) => {
            drop_targets(&mut nested.query, &is_read) && drop_unread_references(nested)
        }
        Rows::Set { operation: SetOperation::Union, all: true, of } => {
            for arm in of {
                drop_targets(arm, &is_read);
            }
            false
        }
        // PostgreSQL treats one row as a select list, and scans several.
        Rows::Values(rows) if rows.len() == 1 => {
            for (attnum, value) in (1..).zip(rows.iter_mut().flatten()) {
                if !is_read(attnum) && is_removable(value) {
                    *value = Expr::null(value.ty);
                }
            }
            false
        }
        _ => false,
    }
}

/// Returns whether a subquery had outer references that it no longer reads. A volatile one keeps them, so that it still
/// runs for each outer row.
fn drop_unread_references(nested: &mut Nested) -> bool {
    if nested.outer.is_empty() || nested.query.is_volatile() || nested.query.reads_cte() {
        return false;
    }
    let read = columns_read(&nested.query);
    let before = nested.outer.len();
    nested.outer.retain(|outer| read.contains(&(outer.relation, outer.attnum)));
    nested.outer.len() < before
}

/// Removes the unread columns of the WITH queries that PostgreSQL inlines. Later ones read earlier ones, so they go first.
fn drop_in_with(query: &mut Query) {
    for at in (0..query.with.len()).rev() {
        let cte = &query.with[at];
        if cte.is_materialized == Some(true) || !is_movable(cte) || cte.query.is_merge() {
            continue;
        }
        // The readers may be inside subqueries, whose own unread columns must be gone by then.
        let number = cte.number;
        let mut read = Set::new();
        add_reads_of_cte(query, number, &mut read);
        let body = &mut query.with[at].query;
        drop_targets(body, &|attnum| read.contains(&attnum));
        while drop_in_from(body) {}
    }
}

/// Collects the columns of a WITH query that are read, at any depth.
fn add_reads_of_cte(query: &mut Query, number: u16, attnums: &mut Set<u16>) {
    while drop_in_from(query) {}
    let readers = query.derived().filter(|derived| derived.rows == Rows::Cte(number));
    let readers: Set<u16> = readers.map(|derived| derived.relation).collect();
    if !readers.is_empty() {
        let read = columns_read(query).into_iter();
        attnums.extend(read.filter(|(of, _)| readers.contains(of)).map(|(_, attnum)| attnum));
    }
    query.for_each_query_mut(&mut |inside| add_reads_of_cte(inside, number, attnums));
}

/// Removes the select list of each EXISTS whose rows do not depend on it.
fn drop_in_exists(expr: &mut Expr) {
    if let ExprKind::Subquery(subquery) = &mut expr.kind
        && subquery.kind == SubqueryKind::Exists
        && subquery.nested.query.grouping.is_none()
    {
        drop_targets(&mut subquery.nested.query, &|_| false);
    }
    expr.for_each_operand_mut(&mut drop_in_exists);
}

/// Removes the targets of a query that are not read. Returns whether there was one.
fn drop_targets(query: &mut Query, is_read: &dyn Fn(u16) -> bool) -> bool {
    if query.distinct && query.distinct_on.is_empty() || query.is_write() {
        return false;
    }
    let mut has_dropped = false;
    for (at, target) in (0..).zip(&mut query.targets) {
        // Such a target stands for a function in FROM or a row of VALUES, which is computed in any case.
        let is_scanned = query.from.is_empty() && target.name.is_empty();
        let is_key =
            query.sort.iter().any(|key| key.target == at) || query.distinct_on.contains(&at);
        let is_window_call = matches!(target.expr.kind, ExprKind::Column { relation, .. }
            if query.windows.iter().any(|window| window.relation == relation));
        let is_needed = is_read(at + 1) || target.hidden || is_key || is_scanned;
        if !is_needed && (is_window_call || is_removable(&target.expr)) {
            target.expr = Expr::null(target.expr.ty);
            has_dropped = true;
        }
    }
    if has_dropped {
        drop_window_calls(query);
        drop_aggregates(query);
    }
    has_dropped
}

/// Whether an unread value should become NULL. A column of a table costs nothing, and can be pulled up anywhere.
fn is_removable(value: &Expr) -> bool {
    let is_free = match value.kind {
        ExprKind::Const(_) | ExprKind::Param(_) | ExprKind::GroupKey(_) => true,
        ExprKind::Column { relation, .. } => relation < DERIVED,
        _ => false,
    };
    !is_free && !is_volatile(value)
}

/// Whether an expression is volatile, also in its subqueries.
fn is_volatile(expr: &Expr) -> bool {
    expr.is_volatile()
        || expr.any(
            &mut |node| matches!(&node.kind, ExprKind::Subquery(of) if of.nested.query.is_volatile()),
        )
}

/// Removes the calls of window functions that nothing reads, and the windows without calls.
fn drop_window_calls(query: &mut Query) {
    for at in (0..query.windows.len()).rev() {
        let read = columns_read(query);
        let window = &mut query.windows[at];
        if window.operands().any(is_volatile) {
            continue;
        }
        let relation = window.relation;
        let calls = (1..).zip(std::mem::take(&mut window.calls));
        let kept: Vec<u16>;
        (kept, window.calls) =
            calls.filter(|(attnum, _)| read.contains(&(relation, *attnum))).unzip();
        if kept.is_empty() {
            query.windows.remove(at);
        }
        change_nodes(query, &|kind| match kind {
            ExprKind::Column { relation: of, attnum } if *of == relation => {
                *attnum = position(&kept, *attnum) + 1;
            }
            _ => {}
        });
    }
}

/// Removes the aggregates that nothing reads.
fn drop_aggregates(query: &mut Query) {
    let mut read = Set::new();
    query.for_each_expr(&mut |expr| {
        expr.any(&mut |node| {
            if let ExprKind::AggregateRef(at) = node.kind {
                read.insert(at);
            }
            false
        });
    });
    let Some(grouping) = &mut query.grouping else { return };
    let aggregates = (0..).zip(std::mem::take(&mut grouping.aggregates));
    let kept: Vec<u16>;
    (kept, grouping.aggregates) = aggregates
        .filter(|(at, aggregate)| {
            let mut operands =
                aggregate.arguments.iter().chain(&aggregate.keys).chain(&aggregate.filter);
            read.contains(at) || operands.any(is_volatile)
        })
        .unzip();
    change_nodes(query, &|kind| {
        if let ExprKind::AggregateRef(at) = kind {
            *at = position(&kept, *at);
        }
    });
}

/// The position of a number in a sorted list that has it.
fn position(kept: &[u16], number: u16) -> u16 {
    kept.partition_point(|other| *other < number) as u16
}

/// Calls `change` for each node of a query's own expressions.
fn change_nodes(query: &mut Query, change: &dyn Fn(&mut ExprKind)) {
    fn visit(expr: &mut Expr, change: &dyn Fn(&mut ExprKind)) {
        change(&mut expr.kind);
        expr.for_each_operand_mut(&mut |operand| visit(operand, change));
    }
    query.for_each_expr_mut(&mut |expr| visit(expr, change));
}

/// The columns that a query and its parts read.
fn columns_read(query: &Query) -> Columns {
    fn add(query: &Query, read: &mut Columns) {
        query.for_each_expr(&mut |expr| {
            expr.any(&mut |node| {
                if let ExprKind::Column { relation, attnum } = node.kind {
                    read.insert((relation, attnum));
                }
                false
            });
        });
        query.for_each_part(&mut |part| add(part, read));
    }
    let mut read = Set::new();
    add(query, &mut read);
    read
}
