//! Checks the domains of the rows that `json_to_recordset`, `json_populate_recordset` and their kin make.

use pg_query::protobuf::FuncCall;
use phantom_base::Result;
use phantom_functions::catalog::{POPULATE_ROW, POPULATE_ROWS, signature};
use phantom_ir::bound::{Expr, ExprKind, JoinTree, Nested, Query, Rows, SetCall, Target};
use phantom_types::{Datum, TypeId};

use crate::bind::Binder;
use crate::bind::calls::builtin::call_by_name;
use crate::bind::expr::is_null_test;
use crate::bind::routines::presence::PRESENCE;
use crate::bind::scope::RangeColumn;
use crate::bind::stored::domain_rules::checked_input;
use crate::bind::stored::nested_domains::{is_constrained, may_add_checks};

/// Whether a call is of one of those functions.
pub(in crate::bind) fn reads_json(call: &SetCall) -> bool {
    [POPULATE_ROW, POPULATE_ROWS].contains(&call.procedure)
        || signature(call.procedure)
            .is_some_and(|it| it.name.starts_with("json") && it.name.contains("_record"))
}

/// The rows of a FROM item, behind a query that checks them if they need it.
pub(in crate::bind) fn checked(
    binder: &mut Binder<'_>,
    rows: Rows,
    columns: &[RangeColumn],
) -> Result<Rows> {
    let is_needed = matches!(&rows, Rows::Calls { of, .. } if of.iter().any(reads_json))
        && may_add_checks(binder)
        && columns.iter().any(|it| is_constrained(binder, it.ty, it.known_domain()));
    if !is_needed {
        return Ok(rows);
    }

    // Without a source, the result is the base row as it is.
    let source = match &rows {
        Rows::Calls { of, .. } if of.len() == 1 && of[0].procedure == POPULATE_ROW => {
            Some(&of[0].arguments[1])
        }
        _ => None,
    };
    let source = source.map(|it| match &it.kind {
        // `mark_populated` has added a substitute.
        ExprKind::Coalesce(of)
            if columns.last().is_some_and(|it| it.name == PRESENCE)
                && matches!(of[..], [_, Expr { kind: ExprKind::Case { .. }, .. }]) =>
        {
            &of[0]
        }
        _ => it,
    });
    let is_absent = source
        .filter(|it| !it.may_be_volatile() && !it.has_subquery() && !it.has_call())
        .cloned()
        .map(is_null_test);

    let derived = binder.derived("", rows, columns.to_vec());
    let mut targets = Vec::with_capacity(columns.len());
    for (attnum, column) in (1..).zip(columns) {
        let value = binder.ranges[&derived.relation].column(derived.relation, attnum);
        let mut checked = checked_input(binder, value.clone(), column.known_domain())?;
        if let Some(is_absent) = is_absent.as_ref().filter(|_| checked != value) {
            checked.kind = ExprKind::Case {
                whens: vec![(is_absent.clone(), value)],
                otherwise: Some(Box::new(checked.clone())),
            };
        }
        targets.push(Target::of(checked));
    }
    binder.assign_each(targets.iter_mut().map(|it| &mut it.expr))?;

    let filter = evaluating(binder, targets.iter().map(|it| &it.expr))?;
    let from = vec![JoinTree::Derived(Box::new(derived))];
    let query = Query { filter, ..Query::select(from, targets) };
    Ok(Rows::Query(Box::new(Nested::of(query))))
}

/// The columns of a set-returning call in a select list, with the checks that they need.
pub(in crate::bind) fn listed_fields(
    binder: &mut Binder<'_>,
    call: &FuncCall,
    rows: &SetCall,
    columns: &[RangeColumn],
) -> Result<Vec<Expr>> {
    let field = |(at, column): (usize, &RangeColumn)| {
        let value = binder.list_call(call, rows.clone(), at)?;
        if reads_json(rows) {
            checked_input(binder, value, column.known_domain())
        } else {
            Ok(value)
        }
    };
    columns.iter().enumerate().map(field).collect()
}

/// A field of a row, which also evaluates the checks of the `others`.
pub(in crate::bind) fn after_checks(
    binder: &mut Binder<'_>,
    others: &[Expr],
    field: Expr,
) -> Result<Expr> {
    let Some(condition) = evaluating(binder, others)? else { return Ok(field) };
    let kind = ExprKind::Case {
        whens: vec![(condition, field.clone())],
        otherwise: Some(Box::new(field.clone())),
    };
    Ok(Expr { kind, ..field })
}

/// A condition that is always true, and evaluates the checks of columns even if nobody reads them.
fn evaluating<'e>(
    binder: &mut Binder<'_>,
    columns: impl IntoIterator<Item = &'e Expr>,
) -> Result<Option<Expr>> {
    let mut conditions = Vec::new();
    for checked in columns.into_iter().filter(|it| !matches!(it.kind, ExprKind::Column { .. })) {
        let nulls = call_by_name(binder, "num_nulls", vec![checked.clone()], -1)?;
        let zero = Expr::constant(Datum::Int4(0), TypeId::INT4);
        conditions.push(binder.binary_operator(">=", nulls, zero, -1)?);
    }
    Ok(Expr::all(conditions))
}
