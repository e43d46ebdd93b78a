//! Checks that a statement's shape (`phantom_parser::Shape`), its text without literals, is safe to reuse.
//!
//! A literal is not always a value: `ORDER BY 1` names a column, and `date '2024-01-01'` is one
//! constant. So the shape is bound and its literals are substituted, and the result must equal the
//! bound original. Names and types do not depend on values, so this then holds for all other
//! values.

use phantom_binder::bind::{SessionContext, prepare, prepare_partitions};
use phantom_ir::bound::{Expr, ExprKind, Query};
use phantom_memory::Meter;
use phantom_optimizer::simplify::{fold, simplify};
use phantom_parser::Shape;
use phantom_statement::{Body, Planned, Prepared};
use phantom_types::{Datum, EvalContext};

/// Prepares a shape, and returns it with the text's literal values. `None` unless substituting them
/// gives the same plan as `whole`, the bound original.
pub(super) fn prepare_shape(
    shape: &Shape,
    whole: &Prepared,
    context: SessionContext<'_>,
) -> Option<(Prepared, Vec<Datum>)> {
    let wanted = plain(whole)?;
    let prepared = prepare(&shape.text, &shape.types(), context).ok()?;
    let values = shape.values(&prepared.parameters, context.eval)?;
    let chosen = match &plain(&prepared)?.choice {
        Some(choice) => Some(
            prepare_partitions(&prepared, choice.select(&values, context.eval), context).ok()?,
        ),
        None => None,
    };
    let query = plain(chosen.as_deref().unwrap_or(&prepared))?.query.as_ref().clone();
    let is_same = with_values(query, &values, context.eval)? == *wanted.query
        && prepared.columns == whole.columns
        && prepared.needs == whole.needs;
    is_same.then_some((prepared, values))
}

/// The statement's plan, if it is a cacheable query without subqueries.
fn plain(statement: &Prepared) -> Option<&Planned> {
    let is_plain = !statement.is_single_use
        && !statement.explains
        && statement.cluster_call.is_none()
        && statement.plan_error.is_none()
        && statement.named.is_empty()
        && statement.types.is_empty();
    let Body::Query(planned) = &statement.body else { return None };
    (is_plain && !planned.query.is_nested()).then_some(planned)
}

/// The query as it would be bound with constants in place of its parameters.
fn with_values(mut query: Query, values: &[Datum], eval: &EvalContext) -> Option<Query> {
    query.for_each_expr_mut(&mut |expr| substitute_parameters(expr, values));
    query.parameters.clear();
    // Nothing can cancel this thread, so the folding needs the budget of any other binding.
    let eval = EvalContext { meter: Meter::folding(), ..eval.clone() };
    fold::fold_query(&mut query, &eval).ok()?;
    simplify(&mut query).ok()?;
    Some(query)
}

fn substitute_parameters(expr: &mut Expr, values: &[Datum]) {
    if let ExprKind::Param(index) = expr.kind
        && let Some(value) = values.get(usize::from(index))
    {
        expr.kind = ExprKind::Const(value.clone());
    }
    expr.for_each_operand_mut(&mut |operand| substitute_parameters(operand, values));
}
