//! Checks the domains of the rows that `json_to_recordset`, `json_populate_recordset` and their kin make.

use phantom_base::Result;
use phantom_query::bound::{Expr, ExprKind, JoinTree, Nested, Query, Rows, SetCall, Target};
use phantom_types::catalog::{POPULATE_ROW, POPULATE_ROWS, signature};
use phantom_types::{Datum, TypeId};

use crate::bind::Binder;
use crate::bind::calls::builtin::call_by_name;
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

    let derived = binder.derived("", rows, columns.to_vec());
    let mut targets = Vec::with_capacity(columns.len());
    for (attnum, column) in (1..).zip(columns) {
        let value = binder.ranges[&derived.relation].column(derived.relation, attnum);
        targets.push(Target::of(checked_input(binder, value, column.known_domain())?));
    }
    binder.assign_each(targets.iter_mut().map(|it| &mut it.expr))?;

    // A filter that is always true evaluates the checks of the columns that nobody reads.
    let mut conditions = Vec::new();
    for target in targets.iter().filter(|it| !matches!(it.expr.kind, ExprKind::Column { .. })) {
        let nulls = call_by_name(binder, "num_nulls", vec![target.expr.clone()], -1)?;
        let zero = Expr::constant(Datum::Int4(0), TypeId::INT4);
        conditions.push(binder.binary_operator(">=", nulls, zero, -1)?);
    }
    let from = vec![JoinTree::Derived(Box::new(derived))];
    let query = Query { filter: Expr::all(conditions), ..Query::select(from, targets) };
    Ok(Rows::Query(Box::new(Nested::of(query))))
}
