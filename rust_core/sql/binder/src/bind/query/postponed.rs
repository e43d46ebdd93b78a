//! Volatile result columns, such as `nextval('s')`, are computed after ORDER BY, and only for the rows that
//! LIMIT reads. As in PostgreSQL, those include the rows that OFFSET skips.
//!
//! Likewise, set-returning functions expand only the rows that DISTINCT ON with ORDER BY has chosen, and
//! volatile ones follow any ORDER BY.

use phantom_base::Result;
use phantom_ir::bound::{DERIVED, Expr, ExprKind, JoinTree, Nested, Query, Rows, Target};
use phantom_statement::SessionUse;
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use super::rows::{arguments_mut, column};
use super::select::{TARGETS_MAX, too_many_targets};
use super::volatile_sets::has_volatile_call;
use crate::bind::Binder;

/// More rows than any query has; twice this still fits a `bigint`.
const ALL_ROWS: i64 = i64::MAX / 2;

impl Binder<'_> {
    /// Moves the volatile result columns of a sorted or limited query into a query around it.
    pub(super) fn postpone_volatile(&mut self, mut query: Query) -> Result<Query> {
        let is_key = |at: u16| {
            query.sort.iter().any(|key| key.target == at) || query.distinct_on.contains(&at)
        };
        // Without a sort, a target sees the settings that earlier ones have changed.
        let mut may_set = |expr: &Expr| SessionUse::of(expr) == Some(SessionUse::SetSetting);
        let keeps_order = query.sort.is_empty()
            && query
                .targets
                .iter()
                .any(|target| target.expr.has_volatile_call() || target.expr.any(&mut may_set));
        let is_late = |(at, target): (u16, &Target)| {
            (target.expr.may_be_volatile() || keeps_order && target.expr.ty != TypeId::UNKNOWN)
                && !is_key(at)
        };
        let late: Vec<bool> = (0..).zip(&query.targets).map(is_late).collect();
        let is_arranged =
            !query.sort.is_empty() || query.limit.is_some() || !query.distinct_on.is_empty();
        let compares_all = query.distinct && query.distinct_on.is_empty();
        if !late.contains(&true) || !is_arranged || compares_all || query.from.is_empty() {
            return Ok(query);
        }
        let relation = DERIVED + self.range_table.next_derived;
        let mut inputs: Vec<Expr> =
            query.targets.iter().map(|target| target.expr.clone()).collect();
        let mut targets = std::mem::take(&mut query.targets);
        for (at, (target, is_late)) in targets.iter_mut().zip(late).enumerate() {
            if is_late {
                inputs[at] = Expr::null(TypeId::BOOL);
                read_from(&mut target.expr, relation, None, &mut inputs);
            } else if target.expr.ty == TypeId::UNKNOWN {
                // A literal stays outside, where INSERT can still give it a type.
                inputs[at] = Expr::null(TypeId::TEXT);
            } else {
                target.expr.kind = input(relation, at);
            }
        }
        targets.retain(|target| !target.hidden);
        let offset = query.offset.take();
        if let (Some(limit), Some(offset)) = (&mut query.limit, &offset) {
            *limit = self.rows_read(limit.clone(), offset.clone())?;
        }
        let query = Query::select(vec![subquery(self, query, inputs)?], targets);
        if offset.is_none() {
            return Ok(query);
        }
        // The executor skips rows before it computes their columns, so OFFSET needs a query of its own.
        let mut inside = query.clone();
        let mut targets = query.targets;
        for (at, (target, inner)) in targets.iter_mut().zip(&mut inside.targets).enumerate() {
            if target.expr.ty == TypeId::UNKNOWN {
                inner.expr = Expr::null(TypeId::TEXT);
            } else {
                target.expr.kind = input(DERIVED + self.range_table.next_derived, at);
            }
        }
        let columns = inside
            .targets
            .iter()
            .map(|target| column("?column?", target.expr.ty, target.expr.typmod))
            .collect();
        let rows = self.derived("", Rows::Query(Box::new(Nested::of(inside))), columns);
        Ok(Query { offset, ..Query::select(vec![JoinTree::Derived(Box::new(rows))], targets) })
    }

    /// `limit + offset`, where either may be NULL or huge. A negative limit stays negative, and so an error.
    fn rows_read(&mut self, limit: Expr, offset: Expr) -> Result<Expr> {
        let number = |value| Expr::constant(Datum::Int8(value), TypeId::INT8);
        let of = |kind| Expr { kind, ty: TypeId::INT8, typmod: NO_TYPMOD };
        let extreme = |greatest, value, bound| {
            of(ExprKind::Extreme { greatest, of: vec![value, number(bound)] })
        };
        let skipped = extreme(false, extreme(true, offset, 0), ALL_ROWS);
        let sum = self.operator_by_name("+", extreme(false, limit.clone(), ALL_ROWS), skipped)?;
        let is_empty = self.operator_by_name("<=", limit.clone(), number(0))?;
        Ok(of(ExprKind::Case { whens: vec![(is_empty, limit)], otherwise: Some(Box::new(sum)) }))
    }
}

/// Moves DISTINCT ON below the select list's set-returning functions, and ORDER BY below volatile ones, unless it
/// compares their results.
/// `calls` is their relation, the last in FROM.
pub(super) fn postpone_sets(
    binder: &mut Binder<'_>,
    mut query: Query,
    calls: Option<u16>,
) -> Result<Query> {
    let is_volatile = !query.distinct
        && matches!(query.from.as_slice(), [_, .., JoinTree::Derived(derived)] if has_volatile_call(derived));
    if calls.is_none() || query.sort.is_empty() || query.distinct_on.is_empty() && !is_volatile {
        return Ok(query);
    }
    let sorted = query.sort.iter().map(|key| key.target);
    let keys: Vec<usize> = sorted.chain(query.distinct_on.clone()).map(usize::from).collect();
    if keys.iter().any(|at| query.targets[*at].expr.any(&mut |node| is_column_of(node, calls))) {
        return Ok(query);
    }
    let Some(JoinTree::Derived(mut expanded)) = query.from.pop() else {
        unreachable!("the calls are the last item of FROM")
    };

    // The keys keep their positions in the subquery, and the other inputs follow.
    let relation = DERIVED + binder.range_table.next_derived;
    let mut targets = std::mem::take(&mut query.targets);
    let mut inputs = vec![Expr::null(TypeId::BOOL); targets.len()];
    for (at, target) in targets.iter_mut().enumerate() {
        if keys.contains(&at) {
            inputs[at] = target.expr.clone();
            target.expr.kind = input(relation, at);
        } else {
            read_from(&mut target.expr, relation, calls, &mut inputs);
        }
    }
    arguments_mut(&mut expanded).for_each(|expr| read_from(expr, relation, None, &mut inputs));

    // A second sort would need all calls before LIMIT. Volatile calls keep the order of their input.
    let stops_early = has_volatile_call(&expanded) && query.limit.is_some() && !query.with_ties;
    let mut outer_query = Query {
        sort: if stops_early { Vec::new() } else { query.sort.clone() },
        limit: query.limit.take(),
        offset: query.offset.take(),
        with_ties: std::mem::take(&mut query.with_ties),
        ..Query::select(Vec::new(), targets)
    };
    outer_query.from = vec![subquery(binder, query, inputs)?, JoinTree::Derived(expanded)];
    Ok(outer_query)
}

/// Wraps a query whose targets at the positions `as_keys` are sort keys, and returns their values instead.
pub(super) fn postpone_values(
    binder: &mut Binder<'_>,
    query: Query,
    as_keys: &[u16],
) -> Result<Query> {
    if as_keys.is_empty() {
        return Ok(query);
    }
    let query = binder.postpone_volatile(query)?;
    let mut inputs: Vec<Expr> = query.targets.iter().map(|target| target.expr.clone()).collect();
    let mut targets: Vec<Target> = query.visible_targets().cloned().collect();
    for (at, target) in targets.iter_mut().enumerate() {
        if target.expr.ty == TypeId::UNKNOWN {
            inputs[at] = Expr::null(TypeId::TEXT);
        } else {
            target.expr.kind = input(DERIVED + binder.range_table.next_derived, at);
        }
        if as_keys.contains(&(at as u16)) {
            target.expr.uncollate();
        }
    }
    Ok(Query::select(vec![subquery(binder, query, inputs)?], targets))
}

/// Makes a query a FROM item whose columns are `inputs`.
pub(super) fn subquery(
    binder: &mut Binder<'_>,
    mut query: Query,
    inputs: Vec<Expr>,
) -> Result<JoinTree> {
    if inputs.len() > TARGETS_MAX {
        return Err(too_many_targets(TARGETS_MAX));
    }
    let columns = inputs.iter().map(|expr| column("?column?", expr.ty, expr.typmod)).collect();
    let target = Target::of;
    query.targets = inputs.into_iter().map(target).collect();
    let rows = binder.derived("", Rows::Query(Box::new(Nested::of(query))), columns);
    Ok(JoinTree::Derived(Box::new(rows)))
}

pub(super) fn is_column_of(expr: &Expr, of: Option<u16>) -> bool {
    matches!(expr.kind, ExprKind::Column { relation, .. } if Some(relation) == of)
}

pub(super) fn input(relation: u16, at: usize) -> ExprKind {
    ExprKind::Column { relation, attnum: u16::try_from(at + 1).unwrap_or(u16::MAX) }
}

/// Makes an expression read its columns, keys and aggregates from a relation, whose `inputs` gain them.
/// The columns of relation `except` stay.
fn read_from(expr: &mut Expr, relation: u16, except: Option<u16>, inputs: &mut Vec<Expr>) {
    if is_column_of(expr, except) {
        return;
    }
    if !matches!(
        expr.kind,
        ExprKind::Column { .. } | ExprKind::GroupKey(_) | ExprKind::AggregateRef(_)
    ) {
        return expr
            .for_each_operand_mut(&mut |operand| read_from(operand, relation, except, inputs));
    }
    inputs.push(expr.clone());
    expr.kind = input(relation, inputs.len() - 1);
}
