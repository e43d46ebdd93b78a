//! Decides whether a call can run inside the executor, inlined or as a pure routine.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result};
use phantom_ir::bound::{Expr, ExprKind};
use phantom_statement::needs::Need;
use phantom_statement::routine::{Callee, Shape};
use phantom_types::signature::Volatility;
use phantom_types::{NO_TYPMOD, TypeId};

use crate::bind::stored::checks;
use crate::bind::{Binder, TypedExpr, exprs_of};

/// A call as an expression that the executor can evaluate; `None` if the session should run it.
///
/// # Errors
/// `0A000` if that is not possible in an expression that a table stores.
pub(super) fn executable_call(
    binder: &mut Binder<'_>,
    name: &[&str],
    callee: &Arc<Callee>,
    arguments: &[TypedExpr],
) -> Result<Option<Expr>> {
    let routine = callee.routine().expect("a call names a routine");
    if binder.routines.is_printed {
        let kind =
            ExprKind::Pure(Arc::new(super::pure::empty(routine)), exprs_of(arguments.to_vec()));
        return Ok(Some(Expr { kind, ty: callee.columns[0].ty, typmod: NO_TYPMOD }));
    }
    let is_immutable = routine.volatility == Volatility::Immutable;
    let clause = binder.level.no_aggregates_in.filter(|_| binder.level.is_table_expression());
    let is_stored = clause.is_some_and(|clause| clause != checks::WHERE);
    if is_stored && !is_immutable {
        // If the body is not immutable either, the caller refuses the call with the message for its clause.
        return Ok(super::zones::immutable_by_body(binder, callee, arguments));
    }
    // The only column of a body in SQL may be the result, or its only field.
    let result = binder.context.catalog.user_type_by_oid(callee.columns[0].ty.0);
    if clause.is_none()
        && result
            .is_some_and(|user_type| user_type.ty().is_composite() && user_type.columns.len() == 1)
    {
        return Ok(None);
    }
    if !callee.domains.is_empty() && !super::pure::applies_domains(binder) {
        return Ok(None);
    }
    // The session reports better errors, so it runs the calls that a statement makes only once.
    let is_repeated = clause.is_some()
        || binder.level.is_default()
        || !binder.routines.inlining.is_empty()
        || arguments.iter().any(|argument| argument.reads_columns());
    let is_scalar = callee.parameters.iter().all(|shape| matches!(shape, Shape::Scalar(..)));
    let may_be_pure = is_repeated && is_scalar && callee.columns[0].ty != TypeId::VOID;
    let mut executable = None;
    if may_be_pure && is_immutable {
        executable = super::zones::immutable_call(binder, name, callee, arguments, is_stored);
    }
    if executable.is_none() && clause.is_none() {
        executable = binder.inlined(callee, arguments, false);
    }
    if executable.is_none() && may_be_pure && !is_immutable {
        let zone = &binder.context.eval.format.time_zone;
        executable = binder.pure_call(callee, arguments, false, zone);
    }
    if executable.is_none() && clause.is_none() {
        executable = super::subqueries::inlined_condition(binder, callee, arguments);
    }
    let Some(clause) = clause.filter(|_| executable.is_none()) else { return Ok(executable) };
    Err(Error::unsupported(format!("a call of function {} in {clause}", routine.name)).with_detail(
        "Such a function can only compute its result from its arguments, with built-in functions and others of its kind.",
    ))
}

/// Records the privilege for a call. In the body of an aggregate, its owner needs it.
pub(super) fn require_execute(binder: &mut Binder<'_>, routine: u32) {
    if let by @ Some(_) = binder.variables().and_then(|variables| variables.aggregate_owner) {
        binder.seen.others.push(Need { by, ..Need::execute(routine) });
    } else if !binder.level.is_table_expression() {
        // The expressions of a table are bound for every statement, also for those that only read it.
        binder.seen.routines.insert(routine);
    }
}
