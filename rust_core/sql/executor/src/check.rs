//! Completes a new row: computes its generated columns, then checks NOT NULL and CHECK.

use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::Table;
use phantom_ir::bound::{Checked, Expr};
use phantom_ir::scalar::Scope;
use phantom_types::{Datum, EvalContext, SessionFormat};

use crate::errors::shown_row;

/// Computes the generated columns of a row from its other columns.
///
/// # Errors
/// Errors from their expressions.
pub(crate) fn generate(
    generated: &[(u16, Expr)],
    row: &mut [Datum],
    eval: &EvalContext,
) -> Result<()> {
    for (attnum, expr) in generated {
        let value = Scope::new(&[], eval).value(expr, &*row)?;
        let slot = usize::from(*attnum).checked_sub(1).and_then(|at| row.get_mut(at));
        *slot.ok_or_else(|| Error::internal("a generated column is not in the row"))? = value;
    }
    Ok(())
}

/// Checks a row against policies, NOT NULL, CHECK constraints and its partition bound, as PostgreSQL does.
///
/// # Errors
/// `23502` and `23514` with the row in DETAIL; those of evaluating a condition.
pub(crate) fn check_row(
    table: &Table,
    (checks, parameters): (&[Checked], &[Datum]),
    row: &[Datum],
    eval: &EvalContext,
) -> Result<()> {
    let metered_bytes = eval.meter.held();
    for check in checks.iter().filter(|check| check.is_of_statement()) {
        Scope::new(parameters, eval).value(&check.condition, row)?;
    }
    check_not_null(table, row, &eval.format)?;
    check_distribution_value(table, row, eval)?;
    for check @ Checked { name, condition } in
        checks.iter().filter(|check| !check.is_of_statement())
    {
        let value = Scope::new(parameters, eval).value(condition, row)?;
        // A NULL result passes.
        if value.as_bool() == Some(false) {
            if check.is_partition_bound() {
                return Err(outside_partition(table, row, eval));
            }
            let message = format!(
                "new row for relation \"{}\" violates check constraint \"{name}\"",
                table.name
            );
            let shown = shown_row(table, row, &eval.format);
            return Err(Error::new(sqlstate::CHECK_VIOLATION, message)
                .with_detail(format!("Failing row contains ({shown})."))
                .with_table(&table.schema, &table.name)
                .with_constraint(name));
        }
    }
    eval.meter.settle(metered_bytes);
    Ok(())
}

/// Refuses NULL in the distribution column, whether or not that is declared NOT NULL.
fn check_distribution_value(table: &Table, row: &[Datum], eval: &EvalContext) -> Result<()> {
    let is_null = |attnum: &u16| row.get(usize::from(*attnum) - 1).is_some_and(Datum::is_null);
    let attnum = table.hashing().map(|sharding| sharding.column).filter(is_null);
    let Some(column) = attnum.and_then(|attnum| table.column(attnum)) else { return Ok(()) };
    let message = format!(
        "null value in distribution column \"{}\" of relation \"{}\"",
        column.name, table.name
    );
    Err(Error::new(sqlstate::NOT_NULL_VIOLATION, message)
        .with_detail(format!("Failing row contains ({}).", shown_row(table, row, &eval.format)))
        .with_hint("The distribution column chooses the shard of a row, so it needs a value.")
        .with_table(&table.schema, &table.name)
        .with_column(&column.name))
}

/// Checks the NOT NULL constraints of a row.
///
/// # Errors
/// `23502` with the row in DETAIL.
fn check_not_null(table: &Table, row: &[Datum], format: &SessionFormat) -> Result<()> {
    for (column, value) in table.columns.iter().zip(row) {
        if column.not_null && value.is_null() {
            let message = format!(
                "null value in column \"{}\" of relation \"{}\" violates not-null constraint",
                column.name, table.name
            );
            return Err(Error::new(sqlstate::NOT_NULL_VIOLATION, message)
                .with_detail(format!("Failing row contains ({}).", shown_row(table, row, format)))
                .with_table(&table.schema, &table.name)
                .with_column(&column.name));
        }
    }
    Ok(())
}

/// The error for a row outside the bound of a partition.
pub(crate) fn outside_partition(table: &Table, row: &[Datum], eval: &EvalContext) -> Error {
    let message = format!("new row for relation \"{}\" violates partition constraint", table.name);
    Error::new(sqlstate::CHECK_VIOLATION, message)
        .with_detail(format!("Failing row contains ({}).", shown_row(table, row, &eval.format)))
        .with_table(&table.schema, &table.name)
}

/// Rewords `outside_partition` for DO UPDATE, which cannot move a row.
pub(crate) fn as_error_of_upsert(error: Error) -> Error {
    if error.sqlstate != sqlstate::CHECK_VIOLATION
        || !error.message.ends_with("violates partition constraint")
    {
        return error;
    }
    Error::new(sqlstate::FEATURE_NOT_SUPPORTED, "invalid ON UPDATE specification").with_detail(
        "The result tuple would appear in a different partition than the original tuple.",
    )
}
