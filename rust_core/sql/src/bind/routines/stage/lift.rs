//! Lifts calls out of expressions that read only slots. Each call becomes an operation, and its result a slot.
//!
//! CASE, COALESCE, AND and OR become jumps, so a call runs only if the expression reaches it.

use phantom_base::Result;
use phantom_query::bound::{Command, Expr, ExprKind, JoinTree, Nested, Query, SubqueryKind};
use phantom_query::catalog::Volatility;

use super::emitter::{Emitter, Jump, slot_of};
use super::{has_call, query_has_call, rows};
use crate::bind::routines::inline::is_repeatable;
use crate::routine::staged::{Op, Reduction, Slot, When};
use crate::simplify::{handed, replace_in};

/// Computes expressions, which may have calls, into new and consecutive slots.
pub(super) fn evaluate(emitter: &mut Emitter<'_, '_>, mut exprs: Vec<Expr>) -> Result<Vec<Expr>> {
    exprs.iter_mut().try_for_each(|expr| lift(emitter, expr))?;
    emitter.compute(exprs)
}

/// Replaces an expression with a slot that holds its value.
pub(super) fn store(emitter: &mut Emitter<'_, '_>, expr: &mut Expr) -> Result<Slot> {
    lift(emitter, expr)?;
    if !matches!(expr.kind, ExprKind::Param(_)) {
        *expr = emitter.compute(vec![expr.clone()])?.remove(0);
    }
    Ok(slot_of(expr))
}

/// Jumps unless a condition is true.
pub(super) fn unless(
    emitter: &mut Emitter<'_, '_>,
    condition: Option<Expr>,
) -> Result<Option<Jump>> {
    let Some(mut condition) = condition else { return Ok(None) };
    let slot = store(emitter, &mut condition)?;
    Ok(Some(emitter.jump(When::NotTrue(slot))))
}

/// The slots that hold the arguments of a call.
pub(super) fn arguments(emitter: &mut Emitter<'_, '_>, exprs: Vec<Expr>) -> Result<Vec<Slot>> {
    let are_stored = exprs.iter().all(|it| matches!(it.kind, ExprKind::Param(_)));
    let values = if are_stored { exprs } else { evaluate(emitter, exprs)? };
    Ok(values.iter().map(slot_of).collect())
}

/// The query of a subquery whose outer references are all in slots, so that it can run alone.
pub(super) fn detached(mut nested: Nested) -> Query {
    let values = handed(&nested);
    replace_in(&mut nested.query, &values);
    nested.query
}

/// Whether an expression has a call or, in a loop, an uncorrelated subquery, which must not run for each row.
fn needs_lifting(emitter: &Emitter<'_, '_>, expr: &Expr) -> bool {
    let mut is_uncorrelated = |node: &Expr| matches!(&node.kind, ExprKind::Subquery(subquery) if subquery.nested.outer.is_empty());
    has_call(expr) || emitter.first_loop_slot.is_some() && expr.any(&mut is_uncorrelated)
}

/// Skips a subquery that has run before, if it reads nothing of the current row.
fn skip_if_known(emitter: &mut Emitter<'_, '_>, query: &Query) -> Option<Jump> {
    let first_changing = emitter.first_loop_slot?;
    let inputs = super::compact_parameters(&mut query.clone());
    let is_constant = inputs.iter().all(|slot| *slot < first_changing);
    is_constant.then(|| emitter.jump(When::Repeated(Vec::new())))
}

/// Emits the calls of an expression, and replaces them with their results.
pub(super) fn lift(emitter: &mut Emitter<'_, '_>, expr: &mut Expr) -> Result<()> {
    if !needs_lifting(emitter, expr) {
        return Ok(());
    }
    match &mut expr.kind {
        ExprKind::And(of) => in_turn(emitter, of, |slot| When::Is(slot, false)),
        ExprKind::Or(of) => in_turn(emitter, of, |slot| When::Is(slot, true)),
        ExprKind::Coalesce(of) => in_turn(emitter, of, When::NotNull),
        ExprKind::Case { whens, otherwise } => {
            let mut ends = Vec::new();
            for (condition, value) in whens {
                let slot = store(emitter, condition)?;
                let next = emitter.jump(When::NotTrue(slot));
                lift(emitter, value)?;
                ends.push(emitter.jump(When::Always));
                emitter.land([next]);
            }
            otherwise.iter_mut().try_for_each(|value| lift(emitter, value))?;
            emitter.land(ends);
            Ok(())
        }
        ExprKind::Call(number, given) if emitter.callee(*number).is_some() => {
            let callee = emitter.callee(*number).expect("matched above");
            let arguments = arguments(emitter, std::mem::take(given))?;
            let into = emitter.buffer();
            emitter.push(Op::Call { callee, arguments, into });
            *expr = emitter.reduce(into, Reduction::Subquery(SubqueryKind::Scalar), expr.ty)?;
            Ok(())
        }
        ExprKind::Subquery(subquery) if query_has_call(&subquery.nested.query) => {
            for outer in &mut subquery.nested.outer {
                store(emitter, &mut outer.value)?;
            }
            let query = detached(subquery.nested.clone());
            let known = skip_if_known(emitter, &query);
            let into = emitter.buffer();
            rows::emit(emitter, query, into)?;
            *expr = emitter.reduce(into, Reduction::Subquery(subquery.kind), expr.ty)?;
            emitter.land(known);
            Ok(())
        }
        ExprKind::Subquery(subquery) if subquery.nested.outer.is_empty() => {
            let known = skip_if_known(emitter, &subquery.nested.query);
            *expr = emitter.compute(vec![expr.clone()])?.remove(0);
            emitter.land(known);
            Ok(())
        }
        _ => each_operand(expr, &mut |operand| lift(emitter, operand)),
    }
}

/// Lifts operands from left to right, and skips the rest once one `decides`.
fn in_turn(
    emitter: &mut Emitter<'_, '_>,
    of: &mut [Expr],
    decides: fn(Slot) -> When,
) -> Result<()> {
    let last =
        of.iter().rposition(|it| needs_lifting(emitter, it)).expect("an operand needs lifting");
    let mut ends = Vec::new();
    for operand in &mut of[..last] {
        let slot = store(emitter, operand)?;
        ends.push(emitter.jump(decides(slot)));
    }
    lift(emitter, &mut of[last])?;
    emitter.land(ends);
    Ok(())
}

/// Lifts the calls in conditions and assignments that have one value for all rows, such as `tenant = my_tenant()`.
/// The query can then still use its indexes.
pub(super) fn hoist(emitter: &mut Emitter<'_, '_>, query: &mut Query) -> Result<()> {
    let mut exprs: Vec<&mut Expr> = Vec::new();
    let has_rows = !query.from.is_empty();
    let mut pending: Vec<&mut JoinTree> = query.from.iter_mut().collect();
    while let Some(tree) = pending.pop() {
        if let JoinTree::Join { left, right, on, .. } = tree {
            exprs.extend(on);
            pending.extend([left.as_mut(), right]);
        }
    }
    exprs.extend(query.filter.as_mut().filter(|_| has_rows));
    if let Command::Update { assignments } = &mut query.command {
        exprs.extend(assignments.iter_mut().map(|(_, value)| value));
    }
    exprs.into_iter().try_for_each(|expr| hoist_from(emitter, expr))?;
    let mut hoisted = Ok(());
    query.for_each_query_mut(&mut |inside| {
        hoisted = std::mem::replace(&mut hoisted, Ok(())).and_then(|()| hoist(emitter, inside));
    });
    hoisted
}

fn hoist_from(emitter: &mut Emitter<'_, '_>, expr: &mut Expr) -> Result<()> {
    if let ExprKind::Case { whens, .. } = &mut expr.kind
        && let [(guard, _)] = whens.as_mut_slice()
        && guard.is_policy()
    {
        return hoist_from(emitter, guard);
    }
    if matches!(expr.kind, ExprKind::Case { .. } | ExprKind::Coalesce(_)) {
        return Ok(());
    }
    each_operand(expr, &mut |operand| hoist_from(emitter, operand))?;
    let ExprKind::Call(number, given) = &expr.kind else { return Ok(()) };
    let routine = emitter.callee(*number).and_then(|callee| callee.routine().cloned());
    let is_fixed = |it: &Expr| is_repeatable(it) && !it.reads_columns();
    if routine.is_some_and(|it| it.volatility != Volatility::Volatile) && given.iter().all(is_fixed)
    {
        lift(emitter, expr)?;
    }
    Ok(())
}

/// Visits the operands of an expression until one fails.
fn each_operand(expr: &mut Expr, visit: &mut dyn FnMut(&mut Expr) -> Result<()>) -> Result<()> {
    let mut result = Ok(());
    expr.for_each_operand_mut(&mut |operand| {
        if result.is_ok() {
            result = visit(operand);
        }
    });
    result
}
