//! Stored generated columns: their definition, and their values in writes.
//!
//! The expression is stored like a CHECK condition (`check`). A write holds NULL in the column's
//! place, and the executor computes the value once the rest of the row is known.

use pg_query::protobuf::node::Node;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, SqlState, sqlstate};
use phantom_query::bound::{Expr, ExprKind, shown};
use phantom_query::catalog::{Column, Formula, Table};
use phantom_types::{NO_TYPMOD, TypeId};

use super::constants::bind_stored;
use crate::bind::Binder;
use crate::bind::expr::coerce::{Context, can_coerce};
use crate::bind::expr::location_of;
use crate::schema::NewType;

/// The clause name that PostgreSQL uses for these expressions in errors.
pub(in crate::bind) const CLAUSE: &str = "column generation expressions";

const INVALID_COLUMN_DEFINITION: SqlState = SqlState(*b"42611");

/// Marks a new column as generated until its expression is bound.
pub(super) const UNBOUND: Formula = Formula { text: String::new(), shown: String::new() };

/// The error for a statement that gives a generated column a value.
pub(in crate::bind) fn not_writable(message: String, column: &Column) -> Error {
    Error::new(sqlstate::GENERATED_ALWAYS, message)
        .with_detail(format!("Column \"{}\" is a generated column.", column.name))
}

/// Adds the generated columns that depend on assigned ones, so that their indexes and constraints are maintained.
pub(in crate::bind) fn add_affected(assignments: &mut Vec<(u16, Expr)>, table: &Table) {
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

impl Binder<'_> {
    /// Checks the expression of a new generated column, and returns its stored form.
    ///
    /// # Errors
    /// `42P17` if it is not immutable or reads a generated column, `42804` if it has the wrong type.
    pub(super) fn generation(
        &mut self,
        table: &Arc<Table>,
        column: &Column,
        node: &Node,
    ) -> Result<Formula> {
        let asked = std::mem::take(&mut self.asks_session);
        let (bound, settled) = self.over_table(table, |binder| {
            let mut bound = binder.over_row(node, CLAUSE)?;
            if bound.ty == TypeId::UNKNOWN {
                let location = location_of(node);
                bound =
                    binder.coerce(bound, column.ty, NO_TYPMOD, Context::Assignment, location)?;
            }
            Ok((bound.clone(), binder.settled(bound)?.0))
        })?;
        let asks_session = std::mem::replace(&mut self.asks_session, asked);
        let names = |expr: &Expr| match expr.kind {
            ExprKind::Column { attnum, .. } => format!("${attnum}"),
            _ => String::new(),
        };
        let formula =
            Formula { text: shown(&bound, false, &names), shown: shown(&bound, true, &names) };
        self.refuse_nested(table, &formula, node)?;
        if asks_session || !settled.is_immutable() {
            let message = "generation expression is not immutable";
            return Err(Error::new(sqlstate::INVALID_OBJECT_DEFINITION, message));
        }
        if !can_coerce(bound.ty, column.ty, Context::Assignment) {
            return Err(self.wrong_default_type(column, bound.ty));
        }
        if self.generated_value(table, column, &formula).is_err() {
            let what = "an expression that cannot be read again in a generated column";
            return Err(self.unsupported(location_of(node), what));
        }
        Ok(formula)
    }

    fn refuse_nested(&mut self, table: &Table, formula: &Formula, node: &Node) -> Result<()> {
        let mut read = formula.columns().into_iter().filter_map(|attnum| table.column(attnum));
        let Some(nested) = read.find(|column| column.generated.is_some()) else { return Ok(()) };
        // Binding without the generated columns fails at the reference.
        let mut without = table.clone();
        without.columns.iter_mut().for_each(|column| column.is_dropped = !column.is_writable());
        let bound = self.over_table(&Arc::new(without), |binder| binder.over_row(node, CLAUSE));
        let message = format!(
            "cannot use generated column \"{}\" in column generation expression",
            nested.name
        );
        Err(Error::new(sqlstate::INVALID_OBJECT_DEFINITION, message)
            .with_detail("A generated column cannot reference another generated column.")
            .with_position(bound.err().map_or(0, |error| error.position)))
    }

    /// A column's value over relation 0, in the column's type.
    fn generated_value(
        &mut self,
        table: &Arc<Table>,
        column: &Column,
        formula: &Formula,
    ) -> Result<Expr> {
        let text = formula.text(table, false);
        let value = self.over_table(table, |binder| {
            let bound = bind_stored(binder, &text, |binder, node| binder.over_row(node, CLAUSE))?;
            if !can_coerce(bound.ty, column.ty, Context::Assignment) {
                let message = format!(
                    "generation expression for column \"{}\" cannot be cast automatically to type {}",
                    column.name,
                    binder.type_name(column.ty)
                );
                return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
            }
            let mut value = binder.coerce(bound, column.ty, column.typmod, Context::Assignment, -1)?;
            binder.assign_each([&mut value])?;
            Ok(value)
        });
        // Positions in the stored text mean nothing in this statement.
        value.map_err(|error| error.with_position(0))
    }

    /// The generated columns of a table: number and value.
    pub(in crate::bind) fn generated_of(&mut self, table: &Arc<Table>) -> Result<Vec<(u16, Expr)>> {
        let mut values = Vec::new();
        for (attnum, column) in (1..).zip(&table.columns) {
            if let Some(formula) = &column.generated {
                values.push((attnum, self.generated_value(table, column, formula)?));
            }
        }
        Ok(values)
    }

    /// Checks that a generated column can change its type. Other columns always pass.
    pub(super) fn check_generated_type(&mut self, table: &Arc<Table>, new: &NewType) -> Result<()> {
        let column = table.attnum(&new.column).and_then(|attnum| table.column(attnum));
        let Some(column @ Column { generated: Some(formula), .. }) = column else { return Ok(()) };
        if new.using.is_some() {
            let message = "cannot specify USING when altering type of generated column";
            return Err(Error::new(INVALID_COLUMN_DEFINITION, message)
                .with_detail(format!("Column \"{}\" is a generated column.", column.name)));
        }
        let column = Column { ty: new.ty, typmod: new.typmod, ..column.clone() };
        self.generated_value(table, &column, formula).map(drop)
    }
}
