//! `rank`, `dense_rank`, `percent_rank` and `cume_dist` as aggregates WITHIN GROUP.
//!
//! A call counts the rows that sort before its hypothetical row. That needs no sort, and each shard
//! can count its own rows.

use pg_query::protobuf::{FuncCall, SortBy};
use phantom_base::{Result, sqlstate};
use phantom_functions::aggregates::Phase;
use phantom_functions::catalog;
use phantom_ir::bound::{Aggregate, Expr, ExprKind, SortKey, Test};
use phantom_types::TypeId;
use phantom_types::signature::Signature;

use super::array::of_elements;
use super::composites::named_row;
use super::operator::ResolutionFailure;
use super::{location_of, not};
use crate::bind::calls::{CallSite, builtin};
use crate::bind::query::order::order_of;
use crate::bind::scope::NamedValue;
use crate::bind::{Binder, TypedExpr, node_of};

/// PostgreSQL's limit on the arguments of a call, which include the sort keys.
const OPERANDS_MAX: usize = 100;

/// The function that computes such an aggregate from counts; `None` for other names.
pub(super) fn last_step(name: &str) -> Option<&'static Signature> {
    catalog::procedures_named(&format!("{name} of counts")).next()
}

/// Binds a call whose `operands` are the hypothetical row, followed by the sort keys.
pub(super) fn bind(
    binder: &mut Binder<'_>,
    call: &FuncCall,
    last_step: &Signature,
    mut operands: Vec<TypedExpr>,
    order: &[&SortBy],
    filter: Option<Expr>,
) -> Result<Expr> {
    let location = call.location;
    let site = CallSite::of(&binder.context, call)?;
    let name = site.name();
    if operands.len() != 2 * order.len() || operands.len() > OPERANDS_MAX {
        return Err(builtin::no_function(
            binder.resolver(),
            &site,
            &builtin::types_of(&operands),
            ResolutionFailure::Nothing,
        ));
    }
    if call.over.is_some() {
        let message = format!("OVER is not supported for ordered-set aggregate {name}");
        return Err(binder.error(sqlstate::FEATURE_NOT_SUPPORTED, location, message));
    }
    if operands.iter().map(|operand| &operand.expr).chain(&filter).any(Expr::is_volatile) {
        return Err(
            binder.unsupported(location, format!("a volatile operand of {name} WITHIN GROUP"))
        );
    }

    // Build the comparison from the last key outwards. Only `cume_dist` counts equal rows.
    let keys = operands.split_off(order.len());
    binder.level.hypothetical_values.extend(operands.iter().map(|operand| operand.expr.clone()));
    let mut is_before = Expr::truth(name == "cume_dist");
    let mut fields = Vec::new();
    let mut row = Vec::new();
    for (at, (key, value)) in keys.into_iter().zip(operands).enumerate().rev() {
        let location = node_of(call.args.get(at)).map_or(location, location_of);
        let key = binder.resolve_unknown_typed(key, location)?;
        let ty = binder
            .resolver()
            .common_type(&[(&key, location), (&value, location)], "WITHIN GROUP")?;
        binder.context.check_comparable(ty, "ordering", location)?;
        let key = binder.cast_implicitly(key.expr, ty, location)?;
        let value = binder.cast_implicitly(value.expr, ty, location)?;
        is_before = precedes(binder, [&key, &value], order_of(order[at], 0)?, is_before)?;
        fields.push(NamedValue { name: format!("f{at}"), value: key.into() });
        row.push(value);
    }

    let filter = filter.unwrap_or_else(|| Expr::truth(true));
    let counted = both(binder.range_table.copy(&filter)?, is_before);
    // Inside an array or a row, NULL counts as a value. Only an array keeps its collation.
    let peers = match fields[0].value.ty.array().filter(|_| fields.len() == 1) {
        Some(ty) => of_elements(ty, vec![fields.remove(0).value.expr]),
        None => named_row(fields),
    };
    let before = count(binder, (name == "dense_rank").then_some(peers), counted, location)?;
    let all = count(binder, None, filter, location)?;
    Ok(Expr::call(last_step.oid, [before, all].into_iter().chain(row).collect(), last_step.ret))
}

fn both(a: Expr, b: Expr) -> Expr {
    Expr::condition(ExprKind::And(vec![a, b]))
}

/// The condition that `a` sorts before `b`, or that they are equal and `on_tie` holds.
fn precedes(
    binder: &mut Binder<'_>,
    [a, b]: [&Expr; 2],
    order: SortKey,
    on_tie: Expr,
) -> Result<Expr> {
    let mut compare = |operator| {
        let left = binder.range_table.copy(a)?;
        let right = binder.range_table.copy(b)?;
        binder.operator_by_name(operator, left, right)
    };
    let by_value = compare(if order.descending { ">" } else { "<" })?;
    let is_equal = compare("=")?;

    let mut is_null = |of| binder.range_table.copy(of).map(|expr| expr.is(Test::Null));
    let [null, other] = if order.nulls_first { [a, b] } else { [b, a] };
    let by_null = both(is_null(null)?, not(is_null(other)?));
    let is_tie = Expr::condition(ExprKind::Or(vec![is_equal, both(is_null(a)?, is_null(b)?)]));
    Ok(Expr::condition(ExprKind::Or(vec![by_value, by_null, both(is_tie, on_tie)])))
}

/// Counts rows, or the distinct values of an expression.
fn count(
    binder: &mut Binder<'_>,
    distinct: Option<Expr>,
    filter: Expr,
    location: i32,
) -> Result<Expr> {
    let overload = builtin::aggregates("count")
        .find(|signature| signature.args.is_empty() == distinct.is_none());
    let aggregate = Aggregate {
        procedure: overload.expect("count has both overloads").oid,
        distinct: distinct.is_some(),
        arguments: distinct.into_iter().collect(),
        sort: Vec::new(),
        keys: Vec::new(),
        filter: Some(filter),
        ty: TypeId::INT8,
        phase: Phase::Whole,
    };
    if binder.depth_of(&aggregate).is_some() {
        return Err(binder.unsupported(location, "a hypothetical-set aggregate of an outer query"));
    }
    binder.aggregate_reference(aggregate, location)
}
