//! ALTER TABLE .. SET DATA TYPE and SET NOT NULL: validating and converting existing rows.
//!
//! If values change, the table is rewritten by `rewrite`.

use std::sync::Arc;

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, sqlstate};
use phantom_query::catalog::{Collation, Column, ColumnDefault, Table};
use phantom_types::{NO_TYPMOD, TypeId, quoted};

use super::default::text_of;
use super::rewrite::null_values;
use crate::bind::expr::coerce::{Context, can_coerce};
use crate::bind::expr::collation::is_collatable;
use crate::bind::expr::location_of;
use crate::bind::{Binder, inner};
use crate::schema::{Action, NewType, Step, TableName};

impl Binder<'_> {
    /// SET DATA TYPE.
    ///
    /// # Errors
    /// `42804` if the column's values cannot be cast automatically.
    pub(super) fn new_type(
        &mut self,
        definition: &protobuf::ColumnDef,
        column: &str,
        (schema, table): &TableName,
    ) -> Result<NewType> {
        let specified = definition.type_name.as_ref().expect("SET DATA TYPE names one");
        // PostgreSQL reports a position only for errors in USING.
        let (ty, typmod) = self.type_name(specified).map_err(|error| error.with_position(0))?;
        let collation = match &definition.coll_clause {
            None => Collation::Default,
            Some(collate) if is_collatable(ty) => self.collation_named(collate)?,
            Some(_) => {
                let message = format!("collations are not supported by type {}", self.called(ty));
                return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
            }
        };
        let using = inner(definition.raw_default.as_deref()).map(text_of).transpose()?;
        let column = column.to_owned();
        let new = NewType { column, ty, typmod, collation, using, keeps_rows: false };
        let known = self.context.catalog.table(schema, table);
        let known = known.and_then(|table| table.column(table.attnum(&new.column)?));
        let Some(known) = known else { return Ok(new) };
        let name = &new.column;
        if new.using.is_none() && !can_coerce(known.ty, ty, Context::Assignment) {
            let to = self.called(ty);
            let message = format!("column \"{name}\" cannot be cast automatically to type {to}");
            let to = self.called_with(ty, typmod);
            let hint = format!("You might need to specify \"USING {}::{to}\".", quoted(name));
            return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message).with_hint(hint));
        }
        if let Some(using) = inner(definition.raw_default.as_deref()) {
            let table = self.context.catalog.table(schema, table).cloned().expect("just seen");
            self.check_using(using, &new, &table)?;
        }
        let keeps_rows = new.using.is_none() && is_wider(known, &new);
        Ok(NewType { keeps_rows, ..new })
    }

    /// Checks that USING yields one value of the new type per row.
    fn check_using(&mut self, using: &Node, new: &NewType, table: &Arc<Table>) -> Result<()> {
        const WHERE: &str = "transform expressions";
        let around = self.no_aggregates_in.replace(WHERE);
        let bound = self
            .over_table(table, |binder| binder.without_sets(WHERE, |binder| binder.expr(using)));
        self.no_aggregates_in = around;
        let bound = bound?;
        if bound.has_subquery() {
            let message = "cannot use subquery in transform expression";
            return Err(self.error(sqlstate::FEATURE_NOT_SUPPORTED, location_of(using), message));
        }
        if can_coerce(bound.ty, new.ty, Context::Assignment) {
            return Ok(());
        }
        let (name, to) = (&new.column, self.called(new.ty));
        let message = format!(
            "result of USING clause for column \"{name}\" cannot be cast automatically to type {to}"
        );
        let hint = "You might need to add an explicit cast.";
        Err(Error::new(sqlstate::DATATYPE_MISMATCH, message).with_hint(hint))
    }

    /// Checks the defaults of columns that get other types. Returns the steps that give identity sequences those types.
    ///
    /// # Errors
    /// `42804` for a DEFAULT that cannot be cast to the new type.
    pub(super) fn retyping(&mut self, table: &Arc<Table>, actions: &[Action]) -> Result<Vec<Step>> {
        let mut steps = Vec::new();
        for action in actions {
            let Action::SetType(new) = action else { continue };
            self.check_default(table, new, actions)?;
            self.check_generated_type(table, new)?;
            if let Some(sequence) = self.identity_sequence(table, &new.column) {
                let (schema, sequence) = (quoted(&sequence.schema), quoted(&sequence.name));
                steps.push(Step::of(format!(
                    "ALTER SEQUENCE {schema}.{sequence} AS {}",
                    self.called(new.ty)
                )));
            }
        }
        Ok(steps)
    }

    /// Checks that a column's DEFAULT, which has the old type, can be cast to the new one.
    fn check_default(&mut self, table: &Table, new: &NewType, actions: &[Action]) -> Result<()> {
        let column = table.attnum(&new.column).and_then(|attnum| table.column(attnum));
        let is_other =
            |it: &Action| matches!(it, Action::SetDefault(name, _) if *name == new.column);
        let Some(column) = column.filter(|_| !actions.iter().any(is_other)) else { return Ok(()) };
        let Some(ColumnDefault::Expression(text)) = &column.default else { return Ok(()) };
        if !can_coerce(column.ty, new.ty, Context::Assignment) {
            let (name, to) = (&new.column, self.called(new.ty));
            let message =
                format!("default for column \"{name}\" cannot be cast automatically to type {to}");
            return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
        }
        let column = Column { ty: new.ty, typmod: new.typmod, ..column.clone() };
        self.default_of_text(text, &column).map(drop)
    }

    /// The steps that look for NULL in columns that become NOT NULL.
    pub(super) fn filling(&self, (schema, name): &TableName, actions: &[Action]) -> Vec<Step> {
        let Some(table) = self.context.catalog.table(schema, name) else { return Vec::new() };
        let step = |action: &Action| {
            let known = |column| table.attnum(column).and_then(|attnum| table.column(attnum));
            let column = match action {
                Action::SetNotNull(column) if !known(column).is_some_and(|it| it.not_null) => {
                    column
                }
                Action::AddColumn { column, missing: None, .. }
                    if column.not_null && known(&column.name).is_none() =>
                {
                    &column.name
                }
                _ => return None,
            };
            let refusal = Some(null_values(table, column));
            let (schema, name, column) = (quoted(schema), quoted(name), quoted(column));
            let text = format!("SELECT 1 FROM {schema}.{name} WHERE {column} IS NULL LIMIT 1");
            Some(Step { refusal, ..Step::of(text) })
        };
        actions.iter().filter_map(step).collect()
    }
}

/// Whether every stored value of a column is valid in the new type without conversion.
fn is_wider(old: &Column, new: &NewType) -> bool {
    const TEXTS: [TypeId; 2] = [TypeId::TEXT, TypeId::VARCHAR];
    let is_same = old.ty == new.ty || TEXTS.contains(&old.ty) && TEXTS.contains(&new.ty);
    let takes_all = new.typmod == NO_TYPMOD
        || old.typmod == new.typmod
        || new.ty == TypeId::VARCHAR && old.typmod != NO_TYPMOD && old.typmod < new.typmod;
    is_same && takes_all && old.collation == new.collation
}
