//! The values of generated columns, as writes compute them.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::{Column, Formula, Table, Timing};
use phantom_ir::bound::{Command, Expr};
use phantom_types::STORED_ROUTINE_SCHEMA;
use phantom_types::postgres::CastContext;

use super::{formulas, row_scope};
use crate::bind::expr::coerce::can_coerce;
use crate::bind::routines::zones::checked_against_writer;
use crate::bind::stored::constants::bind_stored;
use crate::bind::{Binder, NO_LOCATION};

/// The clause name that PostgreSQL uses for these expressions in errors.
pub const CLAUSE: &str = "column generation expressions";

/// The error for a statement that gives a generated column a value.
pub(crate) fn not_writable(message: String, column: &Column) -> Error {
    Error::new(sqlstate::GENERATED_ALWAYS, message)
        .with_detail(format!("Column \"{}\" is a generated column.", column.name))
}

/// Adds the generated columns that depend on assigned ones, so that their indexes and constraints are maintained.
pub(crate) fn add_affected(assignments: &mut Vec<(u16, Expr)>, table: &Table) {
    if has_before_update(table) {
        add_recomputed(assignments, table);
    }
    for (attnum, column) in (1..).zip(&table.columns) {
        let is_assigned = |attnum: u16| assignments.iter().any(|(other, _)| *other == attnum);
        if let Some(formula) = &column.generated
            && !is_assigned(attnum)
            && formula.columns().into_iter().any(is_assigned)
        {
            assignments.push((attnum, Expr::null(column.ty)));
        }
    }
}

/// PostgreSQL assigns all generated columns in MERGE and after a BEFORE trigger. Adds those for which that matters:
/// they call routines, or a trigger's UPDATE OF names them.
pub(crate) fn add_recomputed(assignments: &mut Vec<(u16, Expr)>, table: &Table) {
    for (attnum, column) in (1..).zip(&table.columns) {
        let Some(formula) = &column.generated else { continue };
        let is_watched =
            table.triggers.iter().any(|trigger| trigger.columns.contains(&usize::from(attnum - 1)));
        if (is_watched || formula.text.contains(STORED_ROUTINE_SCHEMA))
            && assignments.iter().all(|(other, _)| *other != attnum)
        {
            assignments.push((attnum, Expr::null(column.ty)));
        }
    }
}

fn has_before_update(table: &Table) -> bool {
    table.triggers.iter().any(|trigger| {
        trigger.timing == Timing::Before && trigger.on_update && trigger.is_for_each_row
    })
}

/// A column's value over relation 0, in the column's type.
pub fn generated_value(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
    column: &Column,
    formula: &Formula,
) -> Result<Expr> {
    let text = formula.text(table, false);
    let value = row_scope::over_table(binder, table, |binder| {
        let bound =
            bind_stored(binder, &text, |binder, node| formulas::over_row(binder, node, CLAUSE))?;
        if !can_coerce(bound.ty, column.ty, CastContext::Assignment) {
            let message = format!(
                "generation expression for column \"{}\" cannot be cast automatically to type {}",
                column.name,
                binder.type_name(column.ty)
            );
            return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
        }
        let mut value =
            binder.coerce(bound, column.ty, column.typmod, CastContext::Assignment, NO_LOCATION)?;
        binder.collations().assign_each([&mut value])?;
        Ok(value)
    });
    // Positions in the stored text mean nothing in this statement.
    value.map_err(|error| error.with_position(0))
}

/// Whether a command may give a column a new value. Without a command, the action of a foreign key writes.
fn may_change(table: &Table, command: Option<&Command>, attnum: u16) -> bool {
    has_before_update(table)
        || match command {
            Some(Command::Update { assignments }) => {
                assignments.iter().any(|(assigned, _)| *assigned == attnum)
            }
            Some(_) => true,
            None => table.foreign_keys.iter().any(|key| key.columns.contains(&attnum)),
        }
}

/// The generated columns of a table that a command or a foreign key's action writes: number and value.
pub(crate) fn generated_of(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
    command: Option<&Command>,
) -> Result<Vec<(u16, Expr)>> {
    // Rewrites, links and subscriptions repeat rows that other sessions have written.
    let is_copy =
        binder.context.step_kind().is_some() || binder.context.settings.is_applying_changes();
    let mut values = Vec::new();
    for (attnum, column) in (1..).zip(&table.columns) {
        let Some(formula) = &column.generated else { continue };
        let bind = |binder: &mut Binder<'_>| generated_value(binder, table, column, formula);
        let mut columns = formula.columns().into_iter().chain([attnum]);
        let value = if !is_copy && columns.any(|column| may_change(table, command, column)) {
            checked_against_writer(binder, &column.name, bind)?
        } else {
            bind(binder)?
        };
        values.push((attnum, value));
    }
    Ok(values)
}
