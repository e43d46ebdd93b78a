//! Evaluates a volatile value once where a CASE compares it several times: the subject of a simple CASE, or a field
//! in a comparison of rows.
//!
//! The value becomes the argument of a pure routine whose body is the CASE. If that cannot be pure, the value becomes a
//! subquery, whose copies share one result.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_ir::bound::{Expr, ExprKind, Nested, Outer, PureOp, Query, Rows, SubqueryKind, Target};
use phantom_statement::internal_requests::is_internal_request;
use phantom_statement::{SessionUse, is_session_call};
use phantom_types::NO_TYPMOD;
use phantom_types::signature::Volatility;

use super::pure::{DEPTH_MAX, depth_of, unnamed};
use crate::bind::Binder;
use crate::bind::expr::collation;
use crate::bind::query::rows::column;
use crate::bind::rewrite::substituted;

/// The relation whose columns stand for the subjects.
const SUBJECTS: u16 = u16::MAX - 2;
const ARGUMENTS_MAX: usize = 100;

/// A CASE in which each of `subjects` is evaluated once. Each condition has one copy of them, and so has ELSE if
/// `else_compares`.
///
/// # Errors
/// `0A000` in a default whose CASE cannot be pure.
pub(crate) fn with_subjects_once(
    binder: &mut Binder<'_>,
    mut subjects: Vec<Expr>,
    case: Expr,
    else_compares: bool,
) -> Result<Expr> {
    subjects.retain(Expr::may_be_volatile);
    let routines = &binder.routines;
    if subjects.is_empty()
        || routines.is_printed
        || routines.is_explained
        || binder.level.is_table_expression()
    {
        return Ok(case);
    }

    // Replace the copies with placeholders.
    let mut marked = case.clone();
    let ExprKind::Case { whens, otherwise } = &mut marked.kind else { return Ok(case) };
    if whens.len() == 1 && !else_compares {
        return Ok(case);
    }
    let mut arguments: Vec<_> =
        (1..).zip(&subjects).map(|(at, expr)| Expr::column(SUBJECTS, at, expr.ty)).collect();
    let conditions = whens.iter_mut().map(|(condition, _)| condition);
    for comparison in conditions.chain(otherwise.as_deref_mut().filter(|_| else_compares)) {
        for (subject, placeholder) in subjects.iter().zip(&arguments) {
            replace_first(comparison, subject, &mut Some(placeholder.clone()));
        }
    }

    let mut body = marked.clone();
    extract(&mut body, &mut arguments);
    let mut uses_session = |expr: &Expr| {
        is_session_call(expr) || is_internal_request(expr) || SessionUse::of(expr).is_some()
    };
    let is_pure = !body.has_call() && !body.has_subquery() && !body.any(&mut uses_session);
    if is_pure && depth_of(&body) <= DEPTH_MAX && arguments.len() <= ARGUMENTS_MAX {
        arguments.splice(..subjects.len(), subjects);
        return pure_call(binder, body, arguments);
    }

    if !subjects.iter().any(Expr::is_volatile) {
        return Ok(case);
    }
    if binder.level.is_default() {
        return Err(Error::unsupported(
            "a default that compares a volatile value and also calls a routine",
        ));
    }
    let values = (1..).zip(subjects).map(|(at, expr)| ((SUBJECTS, at), shared(binder, expr)));
    Ok(substituted(marked, &values.collect()))
}

fn replace_first(expr: &mut Expr, old: &Expr, new: &mut Option<Expr>) {
    match new.take_if(|_| expr == old) {
        Some(new) => *expr = new,
        None => expr.for_each_operand_mut(&mut |operand| replace_first(operand, old, new)),
    }
}

/// Replaces each value from outside the expression with a parameter.
fn extract(expr: &mut Expr, arguments: &mut Vec<Expr>) {
    if !matches!(
        expr.kind,
        ExprKind::Column { .. }
            | ExprKind::Param(_)
            | ExprKind::GroupKey(_)
            | ExprKind::AggregateRef(_)
    ) {
        return expr.for_each_operand_mut(&mut |operand| extract(operand, arguments));
    }
    let slot = arguments.iter().position(|argument| argument == expr).unwrap_or_else(|| {
        arguments.push(expr.clone());
        arguments.len() - 1
    });
    expr.kind = ExprKind::Param(slot as u16);
}

fn pure_call(binder: &mut Binder<'_>, mut body: Expr, arguments: Vec<Expr>) -> Result<Expr> {
    binder.collations().assign_each([&mut body])?;
    collation::strip_from(&mut body);
    let ty = body.ty;
    let pure = unnamed(Volatility::Volatile, arguments.len() as u16, vec![PureOp::Return(body)]);
    Ok(Expr { kind: ExprKind::Pure(Arc::new(pure), arguments), ty, typmod: NO_TYPMOD })
}

/// A subquery that returns its outer value.
fn shared(binder: &mut Binder<'_>, value: Expr) -> Expr {
    let ty = value.ty;
    let relation =
        binder.derived("", Rows::Values(Vec::new()), vec![column("", ty, NO_TYPMOD)]).relation;
    let query = Query::select(Vec::new(), vec![Target::of(Expr::column(relation, 1, ty))]);
    let nested = Nested { query, outer: vec![Outer { relation, attnum: 1, value }] };
    binder.range_table.subquery(SubqueryKind::Scalar, nested, (ty, NO_TYPMOD))
}
