//! Rewrites the clauses that sort or group, so that they compare sort keys. Grouping needs those only under a
//! nondeterministic collation.

use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::Collation;
use phantom_functions::aggregates::Phase;
use phantom_functions::catalog::ROW_FIELD;
use phantom_ir::bound::{
    Aggregate, Expr, ExprKind, Query, SetCall, SortKey, Target, Window, listing_aggregates,
};
use phantom_optimizer::collation::{adapt_set_call, collator_of, is_collatable, nondeterministic};
use phantom_text::collator::Collator;

use super::{common_collation, has_own_order, is_extreme, resolved};
use crate::bind::calls::builtin::aggregates;
use crate::bind::expr::collation::CollationPass;
use crate::bind::scope::RangeColumn;
use crate::bind::{BindContext, RangeTable};

fn collator(
    collations: &mut CollationPass<'_>,
    value: &mut Expr,
) -> Result<Option<&'static Collator>> {
    check_row(collations.context, collations.range_table, value)?;
    let collation = common_collation(collations, [&mut *value])?;
    Ok(collator_of(value.ty, resolved(collations.context, collation)))
}

/// A collation among the fields of a row value whose order differs from the database's.
pub(crate) fn field_collation(
    context: &BindContext<'_>,
    range_table: &RangeTable,
    value: &Expr,
) -> Option<Collation> {
    let collation_of = |expr: &Expr| match expr.kind {
        ExprKind::Collate(collate, _) if subquery_collation(expr).is_none() => {
            Some(collate.collation)
        }
        ExprKind::Column { relation, attnum } => {
            Some(range_table.column(relation, attnum)?.collation)
        }
        _ => None,
    };
    let mut field_collation = None;
    if value.ty.has_rows() {
        value.any(&mut |node| {
            field_collation =
                collation_of(node).filter(|collation| has_own_order(context.catalog, *collation));
            field_collation.is_some()
        });
    }
    field_collation
}

/// Refuses to compare a row with collated fields, or to select a text from it, if it comes from a subquery or an
/// array. A column has only one collation.
pub(super) fn check_returned_rows(
    context: &BindContext<'_>,
    range_table: &RangeTable,
    expr: &Expr,
) -> Result<()> {
    let mut has_row = false;
    expr.for_each_operand(&mut |operand| {
        has_row |= (operand.ty.is_array() || matches!(operand.kind, ExprKind::Column { .. }))
            && field_collation(context, range_table, operand).is_some();
    });
    let is_field = matches!(expr.kind, ExprKind::Call(ROW_FIELD, _)) && is_collatable(expr.ty);
    if has_row && (is_field || super::collated_operation(expr).is_some()) {
        return Err(Error::unsupported(
            "using the collated fields of a row from a subquery or an array",
        )
        .with_hint("Return the fields instead."));
    }
    Ok(())
}

/// The collation that a scalar subquery has from its column; `None` for any other expression.
fn subquery_collation(expr: &Expr) -> Option<Collation> {
    let ExprKind::Collate(collate, operand) = &expr.kind else { return None };
    (collate.location.is_none() && matches!(operand.kind, ExprKind::Subquery(_)))
        .then_some(collate.collation)
}

fn collated_row() -> Error {
    Error::unsupported("sorting or grouping by a row whose fields have collations")
        .with_hint("List the fields instead.")
}

/// Refuses to sort by a row with collated fields. Its sort key would ignore the collations.
fn check_row(context: &BindContext<'_>, range_table: &RangeTable, value: &Expr) -> Result<()> {
    field_collation(context, range_table, value).map_or(Ok(()), |_| Err(collated_row()))
}

/// Refuses a sort key that is a row with a collated subquery as a field. Such rows can still be grouped.
fn check_sort_key(context: &BindContext<'_>, key: &Expr) -> Result<()> {
    let ExprKind::Call(phantom_functions::catalog::MAKE_ROW, fields) = &key.kind else {
        return Ok(());
    };
    let mut collations = fields.iter().filter_map(subquery_collation);
    if collations.any(|collation| has_own_order(context.catalog, collation)) {
        return Err(collated_row());
    }
    Ok(())
}

/// Adapts ORDER BY and DISTINCT. A visible target gets a hidden one for its sort key, unless it must be evaluated
/// only once. Returns the positions of such volatile targets, which are replaced by their sort keys.
pub(crate) fn adapt_order(
    context: &BindContext<'_>,
    range_table: &mut RangeTable,
    query: &mut Query,
    collations: &[Collation],
) -> Result<Vec<u16>> {
    if query.distinct
        && query.distinct_on.is_empty()
        && !collations.iter().all(|collation| collation.is_deterministic())
    {
        query.distinct_on = (0..).take(query.visible_targets().count()).collect();
    }
    let mut replaced = Vec::new();
    for (at, collation) in (0..).zip(collations) {
        let is_compared = query.sort.iter().any(|key| key.target == at)
            || query.distinct_on.contains(&at) && !collation.is_deterministic();
        let target = &mut query.targets[usize::from(at)];
        if is_compared {
            check_sort_key(context, &target.expr)?;
        }
        if is_compared || query.distinct {
            check_row(context, range_table, &target.expr)?;
        }
        let Some(collator) =
            collator_of(target.expr.ty, resolved(context, *collation)).filter(|_| is_compared)
        else {
            continue;
        };
        if target.hidden {
            target.expr.collate(collator);
        } else if target.expr.is_volatile() {
            if !collator.is_deterministic() {
                return Err(nondeterministic("sorting by a volatile result column"));
            }
            target.expr.collate(collator);
            replaced.push(at);
        } else {
            let mut key = range_table.copy(&target.expr)?;
            key.collate(collator);
            let uses =
                query.sort.iter_mut().map(|key| &mut key.target).chain(&mut query.distinct_on);
            uses.filter(|target_at| **target_at == at)
                .for_each(|target_at| *target_at = query.targets.len() as u16);
            query.targets.push(Target { hidden: true, ..Target::of(key) });
        }
    }
    Ok(replaced)
}

/// Adapts GROUP BY. If a group contains different texts that compare equal, the result shows one of them.
/// `is_plain` is false if grouping sets or set-returning functions read the keys.
pub(crate) fn adapt_groups(
    collations: &mut CollationPass<'_>,
    query: &mut Query,
    is_plain: bool,
) -> Result<()> {
    let Some(grouping) = &mut query.grouping else { return Ok(()) };
    let mut replacements = Vec::new();
    for (at, key) in (0..).zip(&mut grouping.keys) {
        let Some(collator) =
            collator(collations, key)?.filter(|collator| !collator.is_deterministic())
        else {
            continue;
        };
        if !is_plain || key.is_volatile() {
            return Err(nondeterministic(
                "grouping with grouping sets, set-returning functions or volatile keys",
            ));
        }
        replacements.push((
            ExprKind::GroupKey(at),
            ExprKind::AggregateRef(grouping.aggregates.len() as u16),
        ));
        grouping.aggregates.push(Aggregate {
            procedure: aggregates("value of a group").next().expect("the aggregate exists").oid,
            arguments: vec![key.clone()],
            distinct: false,
            sort: Vec::new(),
            keys: Vec::new(),
            filter: None,
            ty: key.ty,
            phase: Phase::Whole,
        });
        key.collate(collator);
    }
    for (key, aggregate) in &replacements {
        query.for_each_expr_mut(&mut |expr| replace(expr, key, aggregate));
    }
    Ok(())
}

fn replace(expr: &mut Expr, old: &ExprKind, new: &ExprKind) {
    if expr.kind == *old {
        expr.kind = new.clone();
    }
    expr.for_each_operand_mut(&mut |operand| replace(operand, old, new));
}

/// Adapts PARTITION BY and ORDER BY.
pub(crate) fn adapt_window(collations: &mut CollationPass<'_>, window: &mut Window) -> Result<()> {
    window.order.iter().try_for_each(|key| check_sort_key(collations.context, key))?;
    let grouped = window.partition.len();
    for (at, key) in window.partition.iter_mut().chain(&mut window.order).enumerate() {
        if let Some(collator) = collator(collations, key)?
            .filter(|collator| at >= grouped || !collator.is_deterministic())
        {
            key.collate(collator);
        }
    }
    Ok(())
}

/// Adapts the argument of `min` or `max`. Returns whether the result is a sort key.
pub(crate) fn adapt_extreme(
    collations: &mut CollationPass<'_>,
    procedure: u32,
    arguments: &mut [Expr],
    is_ordered: bool,
) -> Result<bool> {
    let ([argument], true) = (arguments, is_extreme(procedure)) else { return Ok(false) };
    let Some(collator) = collator(collations, argument)? else { return Ok(false) };
    if is_ordered && !collator.is_deterministic() {
        // PostgreSQL returns the last of equal texts, and sort keys would choose by bytes.
        return Err(nondeterministic("min and max with ORDER BY"));
    }
    argument.collate(collator.deterministic());
    Ok(true)
}

/// Adapts an aggregate with its ORDER BY and DISTINCT. Returns whether the result is a sort key.
pub(crate) fn adapt_aggregate(
    collations: &mut CollationPass<'_>,
    aggregate: &mut Aggregate,
) -> Result<bool> {
    let Aggregate { procedure, arguments, distinct, sort, keys, .. } = aggregate;
    if is_extreme(*procedure) {
        return adapt_extreme(collations, *procedure, arguments, !sort.is_empty());
    }
    for key in &mut *keys {
        check_sort_key(collations.context, key)?;
        if let Some(collator) = collator(collations, key)? {
            key.collate(collator);
        }
    }
    if sort.is_empty() && !*distinct {
        return Ok(false);
    }
    let collators: Vec<_> = arguments
        .iter_mut()
        .map(|argument| collator(collations, argument))
        .collect::<Result<_>>()?;

    // DISTINCT sorts by the arguments, after the keys of ORDER BY.
    if *distinct
        && collators.iter().any(Option::is_some)
        && listing_aggregates().any(|oid| oid == *procedure)
    {
        let ascending = |target| SortKey { target, descending: false, nulls_first: false };
        sort.extend((0..).take(arguments.len()).map(ascending));
    }
    for (at, collator) in collators.into_iter().enumerate() {
        let Some(collator) = collator else { continue };
        if *distinct && !collator.is_deterministic() {
            if aggregates("count").all(|signature| signature.oid != *procedure) {
                return Err(nondeterministic("DISTINCT in an aggregate other than count"));
            }
            arguments[at].collate(collator);
        } else if let Some(by) = sort.iter_mut().find(|key| usize::from(key.target) == at) {
            if arguments[at].is_volatile() {
                let error = Error::unsupported(
                    "sorting the volatile argument of an aggregate by a language",
                );
                return Err(
                    error.with_hint("Compute the argument in a subquery, or use COLLATE \"C\".")
                );
            }
            let mut key = collations.range_table.copy(&arguments[at])?;
            key.collate(collator);
            by.target = (arguments.len() + keys.len()) as u16;
            keys.push(key);
        }
    }
    Ok(false)
}

/// The collation of a column of a set operation.
pub(crate) fn set_column_collation(left: Collation, right: Collation) -> Result<Collation> {
    match (left.is_default(), right.is_default()) {
        (_, true) => Ok(left),
        (true, false) => Ok(right),
        _ if left.collator() == right.collator() => Ok(left),
        _ => {
            let message = format!(
                "collation mismatch between implicit collations \"{}\" and \"{}\"",
                left.name(),
                right.name()
            );
            Err(Error::new(sqlstate::COLLATION_MISMATCH, message)
                .with_hint("Give both sides the same collation."))
        }
    }
}

/// Refuses a set operation that compares its rows under a nondeterministic collation.
pub(crate) fn check_compared(operation: &str, columns: &[RangeColumn]) -> Result<()> {
    if columns.iter().all(|column| column.collation.is_deterministic()) {
        Ok(())
    } else {
        Err(nondeterministic(operation))
    }
}

/// Gives each set-returning call, and its only column, the collation of the call's arguments.
pub(crate) fn pass_to_columns(
    collations: &mut CollationPass<'_>,
    calls: &mut [SetCall],
    columns: &mut [RangeColumn],
) {
    let mut at = 0;
    for call in calls {
        // A conflict was reported when the call was bound.
        let collation =
            common_collation(collations, &mut call.arguments).unwrap_or(Collation::Default);
        adapt_set_call(call, resolved(collations.context, collation).ctype());
        if let ([ty], Some(column)) = (&call.types[..], columns.get_mut(at))
            && is_collatable(*ty)
            && column.collation.is_default()
        {
            column.collation = collation;
        }
        at += call.types.len();
    }
}
