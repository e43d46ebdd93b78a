//! Repeats the effects of a select list once more for each input row, if it has set-returning calls.
//!
//! PostgreSQL computes the whole list before it finds that the sets have ended. So `nextval` beside a set leaves a gap, and a
//! routine runs once more. Here the sets get one further row, which a query around the list discards.

use phantom_base::Result;
use phantom_ir::bound::{DERIVED, Expr, ExprKind, JoinTree, Query, Rows, SetCall, Test};
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use super::postponed::{input, is_column_of, postpone_sets, subquery};
use super::rows::column;
use crate::bind::routines::Routines;
use crate::bind::routines::lazy_sets::{has_effect, has_expr};
use crate::bind::{BindContext, Binder};

/// Completes a query whose select list may have sets. `calls` is their relation, the last in FROM.
pub(super) fn place_sets(
    binder: &mut Binder<'_>,
    mut query: Query,
    calls: Option<u16>,
) -> Result<Query> {
    let mark = add_end_row(binder, &mut query, calls);
    let query = postpone_sets(binder, query, calls)?;
    discard_end_rows(binder, query, mark)
}

/// Adds the further row, if it could have an effect. Returns the column that marks it.
fn add_end_row(binder: &mut Binder<'_>, query: &mut Query, calls: Option<u16>) -> Option<Expr> {
    let relation =
        calls.filter(|_| has_effect_beside(&binder.context, &binder.routines, query, calls))?;
    let Some(JoinTree::Derived(listed)) = query.from.last_mut() else { return None };
    let Rows::Calls { of, .. } = &mut listed.rows else { return None };
    binder.range_table.entries.get_mut(&relation)?.columns.push(column(
        "",
        TypeId::BOOL,
        NO_TYPMOD,
    ));
    of.push(SetCall::end_row());
    listed.types.push(TypeId::BOOL);
    Some(Expr::column(relation, listed.types.len() as u16, TypeId::BOOL))
}

/// Whether PostgreSQL computes a target with an effect in the same step as the sets. It does so later if an expression
/// uses a set, or if it sorts the sets' results.
fn has_effect_beside(
    context: &BindContext<'_>,
    routines: &Routines,
    query: &Query,
    calls: Option<u16>,
) -> bool {
    let mut is_set = |expr: &Expr| is_column_of(expr, calls);
    let targets = &query.targets;
    let is_sorted = query.sort.iter().any(|key| is_set(&targets[usize::from(key.target)].expr));
    if is_sorted
        || targets.iter().any(|target| !is_set(&target.expr) && target.expr.any(&mut is_set))
    {
        return false;
    }

    // A subquery without outer references runs once anyway.
    let mut is_effect = |expr: &Expr| match &expr.kind {
        ExprKind::Subquery(subquery) => {
            !subquery.nested.outer.is_empty()
                && has_expr(&subquery.nested.query, &|expr| has_effect(context, routines, expr))
        }
        _ => has_effect(context, routines, expr),
    };
    targets.iter().any(|target| target.expr.any(&mut is_effect))
}

/// Wraps a query, so that the rows with a `mark` are discarded once their targets are computed.
fn discard_end_rows(
    binder: &mut Binder<'_>,
    mut query: Query,
    mark: Option<Expr>,
) -> Result<Query> {
    let Some(mark) = mark else { return Ok(query) };
    let relation = DERIVED + binder.range_table.next_derived;
    let mut inputs = Vec::new();
    // A literal stays outside, where INSERT can still give it a type.
    for target in query.targets.iter_mut().filter(|target| target.expr.ty != TypeId::UNKNOWN) {
        inputs.push(target.expr.clone());
        target.expr.kind = input(relation, inputs.len() - 1);
    }
    let is_result = Expr::condition(input(relation, inputs.len())).is(Test::Null);
    inputs.push(mark);

    let list = Query {
        filter: query.filter.replace(is_result),
        // OFFSET keeps that condition from moving inside.
        offset: Some(Expr::constant(Datum::Int8(0), TypeId::INT8)),
        ..Query::select(std::mem::take(&mut query.from), Vec::new())
    };
    query.from = vec![subquery(binder, list, inputs)?];
    Ok(query)
}
