//! Checks the domains of the rows that `json_to_recordset`, `json_populate_recordset` and similar functions
//! return.

use pg_query::protobuf::FuncCall;
use phantom_base::Result;
use phantom_functions::catalog::{POPULATE_ROW, POPULATE_ROWS, signature};
use phantom_ir::bound::{Expr, ExprKind, JoinTree, Nested, Query, Rows, SetCall, Target};

use crate::bind::calls::builtin::call_by_name;
use crate::bind::expr::{int4, is_null_test};
use crate::bind::routines::presence::PRESENCE;
use crate::bind::scope::RangeColumn;
use crate::bind::stored::domain_rules::checked_input;
use crate::bind::stored::nested_domains::{is_constrained, may_add_checks};
use crate::bind::{Binder, DeclaredType, NO_LOCATION, TypedExpr};

/// Whether a call is of one of those functions.
pub(crate) fn reads_json(call: &SetCall) -> bool {
    [POPULATE_ROW, POPULATE_ROWS].contains(&call.procedure)
        || signature(call.procedure).is_some_and(|signature| {
            signature.name.starts_with("json") && signature.name.contains("_record")
        })
}

/// The rows of a FROM item, wrapped in a query that checks their domains if necessary.
pub(crate) fn with_domain_checks(
    binder: &mut Binder<'_>,
    rows: Rows,
    columns: &[RangeColumn],
) -> Result<Rows> {
    let is_needed = matches!(&rows, Rows::Calls { of, .. } if of.iter().any(reads_json))
        && may_add_checks(binder)
        && columns.iter().any(|column| {
            is_constrained(
                &binder.context,
                &mut binder.dependencies,
                column.ty,
                column.declared.domain(),
            )
        });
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
    let source = source.map(|expr| match &expr.kind {
        // `mark_populated` has added a substitute.
        ExprKind::Coalesce(of)
            if columns.last().is_some_and(|column| column.name == PRESENCE)
                && matches!(of[..], [_, Expr { kind: ExprKind::Case { .. }, .. }]) =>
        {
            &of[0]
        }
        _ => expr,
    });
    let is_absent = source
        .filter(|expr| !expr.may_be_volatile() && !expr.has_subquery() && !expr.has_call())
        .cloned()
        .map(is_null_test);

    let derived = binder.derived("", rows, columns.to_vec());
    let mut targets = Vec::with_capacity(columns.len());
    for attnum in (1..).take(columns.len()) {
        let value =
            binder.range_table.entries[&derived.relation].typed_column(derived.relation, attnum);
        let mut checked = checked_input(binder, value.clone())?.expr;
        if let Some(is_absent) = is_absent.as_ref().filter(|_| checked != value.expr) {
            checked.kind = ExprKind::Case {
                whens: vec![(is_absent.clone(), value.expr)],
                otherwise: Some(Box::new(checked.clone())),
            };
        }
        targets.push(Target::of(checked));
    }
    binder.collations().assign_each(targets.iter_mut().map(|target| &mut target.expr))?;

    let filter = condition_forcing_checks(binder, targets.iter().map(|target| &target.expr))?;
    let from = vec![JoinTree::Derived(Box::new(derived))];
    let query = Query { filter, ..Query::select(from, targets) };
    Ok(Rows::Query(Box::new(Nested::of(query))))
}

/// The columns of a set-returning call in a select list, with the checks that they need.
pub(crate) fn listed_fields(
    binder: &mut Binder<'_>,
    call: &FuncCall,
    rows: &SetCall,
    columns: &[RangeColumn],
) -> Result<Vec<TypedExpr>> {
    let field = |(at, column): (usize, &RangeColumn)| {
        let value = binder.add_target_set_call(call, rows.clone(), at)?;
        if reads_json(rows) {
            checked_input(
                binder,
                TypedExpr::new(value, DeclaredType::of_domain(column.declared.domain())),
            )
        } else {
            Ok(TypedExpr::new(value, column.declared))
        }
    };
    columns.iter().enumerate().map(field).collect()
}

/// A field of a row, which also evaluates the checks of the `others`.
pub(crate) fn after_checks(binder: &mut Binder<'_>, others: &[Expr], field: Expr) -> Result<Expr> {
    let Some(condition) = condition_forcing_checks(binder, others)? else { return Ok(field) };
    let kind = ExprKind::Case {
        whens: vec![(condition, field.clone())],
        otherwise: Some(Box::new(field.clone())),
    };
    Ok(Expr { kind, ..field })
}

/// A condition that is always true, and evaluates the checks of columns even if nobody reads them.
fn condition_forcing_checks<'e>(
    binder: &mut Binder<'_>,
    columns: impl IntoIterator<Item = &'e Expr>,
) -> Result<Option<Expr>> {
    let mut conditions = Vec::new();
    for checked in columns.into_iter().filter(|expr| !matches!(expr.kind, ExprKind::Column { .. }))
    {
        let nulls = call_by_name(binder, "num_nulls", vec![checked.clone()], NO_LOCATION)?;
        let zero = int4(0);
        conditions.push(binder.operator_by_name(">=", nulls, zero)?);
    }
    Ok(Expr::all(conditions))
}
