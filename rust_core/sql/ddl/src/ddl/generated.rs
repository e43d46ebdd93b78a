//! Stored generated columns: their definition, and their values in writes.
//!
//! The expression is stored like a CHECK condition (`check`). A write holds NULL in the column's
//! place, and the executor computes the value once the rest of the row is known.

use pg_query::protobuf::node::Node;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, SqlState, sqlstate};
use phantom_binder::bind::Binder;
use phantom_binder::bind::expr::coerce::can_coerce;
use phantom_binder::bind::expr::location_of;
use phantom_binder::bind::stored::generation::{self, CLAUSE};
use phantom_binder::bind::stored::type_usage::storing;
use phantom_binder::bind::stored::{defaults, formulas, row_scope};
use phantom_catalog::{Column, Formula, Table};
use phantom_ir::bound::{Expr, ExprKind, shown};
use phantom_statement::schema::NewType;
use phantom_types::postgres::CastContext;
use phantom_types::{NO_TYPMOD, TypeId};

pub(super) const INVALID_COLUMN_DEFINITION: SqlState = SqlState(*b"42611");

/// Marks a new column as generated until its expression is bound.
pub(super) const UNBOUND: Formula = Formula { text: String::new(), shown: String::new() };

/// Checks the expression of a new generated column, and returns its stored form.
///
/// # Errors
/// `42P17` if it is not immutable or reads a generated column, `42804` if it has the wrong type.
pub(super) fn generation(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
    column: &Column,
    node: &Node,
) -> Result<Formula> {
    // Bind the expression, and note whether it reads the session.
    let outer_asks_session = std::mem::take(&mut binder.dependencies.asks_session);
    let (bound, settled) = row_scope::over_table(binder, table, |binder| {
        let bound = storing(binder, |binder| {
            let bound = formulas::over_row(binder, node, CLAUSE)?;
            if bound.ty != TypeId::UNKNOWN {
                return Ok(bound);
            }
            binder.coerce(bound, column.ty, NO_TYPMOD, CastContext::Assignment, location_of(node))
        })?;
        Ok((bound.clone(), formulas::normalized(binder, bound)?.0))
    })?;
    let asks_session = std::mem::replace(&mut binder.dependencies.asks_session, outer_asks_session);

    // Print it with column numbers, which survive a rename.
    let names = |expr: &Expr| match expr.kind {
        ExprKind::Column { attnum, .. } => format!("${attnum}"),
        _ => String::new(),
    };
    let formula =
        Formula { text: shown(&bound, false, &names), shown: shown(&bound, true, &names) };

    refuse_nested(binder, table, &formula, node)?;
    if asks_session || !settled.is_immutable() {
        let message = "generation expression is not immutable";
        return Err(Error::new(sqlstate::INVALID_OBJECT_DEFINITION, message));
    }
    if !can_coerce(bound.ty, column.ty, CastContext::Assignment) {
        return Err(defaults::wrong_default_type(binder.resolver(), column, bound.ty));
    }

    // Bind the stored text again, since later writes will evaluate that.
    if generation::generated_value(binder, table, column, &formula).is_err() {
        let what = "storing this expression in a generated column";
        return Err(binder.unsupported(location_of(node), what));
    }
    Ok(formula)
}

fn refuse_nested(
    binder: &mut Binder<'_>,
    table: &Table,
    formula: &Formula,
    node: &Node,
) -> Result<()> {
    let mut read = formula.columns().into_iter().filter_map(|attnum| table.column(attnum));
    let Some(nested) = read.find(|column| column.generated.is_some()) else { return Ok(()) };
    // Binding without the generated columns fails at the reference.
    let mut table_without_generated = table.clone();
    table_without_generated
        .columns
        .iter_mut()
        .for_each(|column| column.is_dropped = !column.is_writable());
    let bound = row_scope::over_table(binder, &Arc::new(table_without_generated), |binder| {
        formulas::over_row(binder, node, CLAUSE)
    });
    let message =
        format!("cannot use generated column \"{}\" in column generation expression", nested.name);
    Err(Error::new(sqlstate::INVALID_OBJECT_DEFINITION, message)
        .with_detail("A generated column cannot reference another generated column.")
        .with_position(bound.err().map_or(0, |error| error.position)))
}

/// Checks that a generated column can change its type. Other columns always pass.
pub(super) fn check_generated_type(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
    new: &NewType,
) -> Result<()> {
    let column = table.attnum(&new.column).and_then(|attnum| table.column(attnum));
    let Some(column @ Column { generated: Some(formula), .. }) = column else { return Ok(()) };
    if new.using.is_some() {
        let message = "cannot specify USING when altering type of generated column";
        return Err(Error::new(INVALID_COLUMN_DEFINITION, message)
            .with_detail(format!("Column \"{}\" is a generated column.", column.name)));
    }
    let column = Column { ty: new.ty, typmod: new.typmod, ..column.clone() };
    generation::generated_value(binder, table, &column, formula).map(drop)
}
