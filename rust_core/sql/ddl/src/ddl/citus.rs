//! Citus's statements: the calls that distribute tables, and its functions that return rows.

use pg_query::protobuf::{CallStmt, FuncCall, SelectStmt};
use phantom_base::{Result, sqlstate};
use phantom_binder::bind::query::citus_calls::{self, arguments_by_position, distribution_call};
use phantom_binder::bind::{Binder, Bound, BoundStatement};
use phantom_statement::schema::{DistributionChange, DistributionFunction, SchemaChange};
use phantom_statement::{Body, ResultColumn};
use phantom_types::NO_TYPMOD;

/// Binds a SELECT that is a call of a distribution function, as a schema change with one row.
pub(crate) fn distribution_statement(
    binder: &mut Binder<'_>,
    select: &SelectStmt,
) -> Result<Option<BoundStatement>> {
    let Some((function, call, name)) = distribution_call(select) else { return Ok(None) };
    bind_call(binder, function, call, Some(name))
}

/// Binds a CALL of a distribution procedure.
pub(crate) fn procedure_statement(
    binder: &mut Binder<'_>,
    statement: &CallStmt,
) -> Result<Option<BoundStatement>> {
    let call = statement.funccall.as_deref().expect("CALL has a call");
    let function = citus_calls::name_of(call).and_then(DistributionFunction::named);
    function
        .filter(|function| function.is_procedure())
        .map_or(Ok(None), |function| bind_call(binder, function, call, None))
}

/// `column` is the name of a SELECT's result.
fn bind_call(
    binder: &mut Binder<'_>,
    function: DistributionFunction,
    call: &FuncCall,
    column: Option<&str>,
) -> Result<Option<BoundStatement>> {
    if function.yields_to_routines() {
        if !binder.routines_named(call)?.is_empty() {
            return Ok(None);
        }
        // A cached statement would miss a routine that is created later.
        binder.dependencies.is_single_use = true;
    }
    if function.is_procedure() && column.is_some() {
        let message = format!("{} is a procedure", function.tag());
        return Err(binder
            .error(sqlstate::WRONG_OBJECT_TYPE, call.location, message)
            .with_hint("To call a procedure, use CALL."));
    }

    let (parameters, required) = (function.parameters(), function.required());
    let given = arguments_by_position(&binder.context, call, parameters, required);
    let given = given
        .ok_or_else(|| citus_calls::wrong_arguments(&binder.context, call, parameters, required))?;
    let arguments = citus_calls::call_arguments(binder, call, parameters, &given)?;
    let change = DistributionChange::new(function, arguments);
    let body = Body::Schema(SchemaChange::Distribution(Box::new(change)));
    let column = column.map(|name| ResultColumn {
        collation: phantom_catalog::Collation::Default,
        name: name.to_owned(),
        table: 0,
        attnum: 0,
        ty: function.result_type(),
        typmod: NO_TYPMOD,
        domain: None,
        row_type: None,
        described: None,
    });
    Ok(Some((Bound::Other(Box::new(body)), column.into_iter().collect())))
}
