//! Citus's statements: the calls that distribute tables, and its functions that return rows.

use pg_query::protobuf::SelectStmt;
use phantom_base::Result;
use phantom_types::NO_TYPMOD;

use crate::bind::query::citus_calls::{self, arguments_by_position, distribution_call};
use crate::bind::{Binder, Bound, BoundStatement};
use crate::schema::{DistributionChange, SchemaChange};
use crate::statement::{Body, ResultColumn};

/// Binds a SELECT that is a call of a distribution function, as a schema change with one row.
pub(in crate::bind) fn distribution_statement(
    binder: &mut Binder<'_>,
    select: &SelectStmt,
) -> Result<Option<BoundStatement>> {
    let Some((function, call, name)) = distribution_call(select) else { return Ok(None) };
    let (parameters, required) = (function.parameters(), function.required());
    let given = arguments_by_position(binder, call, parameters, required);
    let given =
        given.ok_or_else(|| citus_calls::wrong_arguments(binder, call, parameters, required))?;
    let arguments = citus_calls::call_arguments(binder, call, parameters, &given)?;
    let change = DistributionChange::new(function, arguments);
    let body = Body::Schema(SchemaChange::Distribution(Box::new(change)));
    let (name, ty) = (name.to_owned(), function.result_type());
    let column = ResultColumn { name, table: 0, attnum: 0, ty, typmod: NO_TYPMOD, domain: None };
    Ok(Some((Bound::Other(Box::new(body)), vec![column])))
}
