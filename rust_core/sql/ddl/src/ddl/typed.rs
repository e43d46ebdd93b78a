//! Typed tables, whose columns are the attributes of a composite type: CREATE TABLE .. OF, and ALTER TABLE .. OF.
//!
//! A hint records the type. The control plane keeps the columns from changing
//! (`phantomdb/control/catalog/typed_tables.py`).

use pg_query::protobuf::{DropBehavior, TypeName};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::access::check_usage;
use phantom_binder::bind::{BindContext, Binder, strings_of};
use phantom_catalog::{Column, Hint, Table, UserType};
use phantom_statement::schema::{Action, CreateTable, HintTarget};

use super::{hints, user_type};

fn composite_named(binder: &mut Binder<'_>, name: &TypeName) -> Result<Arc<UserType>> {
    let wrong_kind = |name: &str| format!("type {name} is not a composite type");
    let ((schema, name), written) =
        user_type::changed_type(binder.resolver(), &strings_of(&name.names), wrong_kind)?;
    check_usage(binder.resolver(), &schema)?;
    let Some(composite) = binder.context.catalog.user_type(&schema, &name) else {
        return Err(Error::new(
            sqlstate::UNDEFINED_OBJECT,
            format!("type \"{written}\" does not exist"),
        ));
    };
    if !composite.ty().is_composite() {
        return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, wrong_kind(&written)));
    }
    binder.dependencies.add_type(binder.context.catalog, composite.ty());
    Ok(Arc::clone(composite))
}

/// Gives a new table the columns of a type.
pub(super) fn add_columns(
    binder: &mut Binder<'_>,
    table: &mut CreateTable,
    name: &TypeName,
) -> Result<()> {
    let composite = composite_named(binder, name)?;
    table.columns.clone_from(&composite.columns);
    table.hints.extend(hints::on(Hint::TABLE, vec![(Hint::of_type(composite.oid), String::new())]));
    Ok(())
}

/// Binds NOT OF.
pub(super) fn drop_of_type(table: &Table) -> Result<Action> {
    let oid = table.of_type().ok_or_else(|| {
        Error::new(sqlstate::WRONG_OBJECT_TYPE, format!("\"{}\" is not a typed table", table.name))
    })?;
    Ok(Action::SetHint(HintTarget::Table, Hint::of_type(oid), None))
}

/// Binds OF.
pub(super) fn set_of_type(
    binder: &mut Binder<'_>,
    table: &Table,
    name: &TypeName,
) -> Result<Vec<Action>> {
    let composite = composite_named(binder, name)?;
    if table.kind() != "table" {
        return Err(Error::new(
            sqlstate::WRONG_OBJECT_TYPE,
            format!("\"{}\" is not a table", table.name),
        ));
    }
    if table.partition.is_some() || !table.inheritance.parents.is_empty() {
        return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, "typed tables cannot inherit"));
    }
    if let Some(message) = mismatch(table, &composite) {
        return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
    }
    let new = Action::SetHint(HintTarget::Table, Hint::of_type(composite.oid), Some(String::new()));
    Ok(drop_of_type(table).into_iter().chain([new]).collect())
}

/// Describes the first difference between a table's columns and a type's attributes.
fn mismatch(table: &Table, composite: &UserType) -> Option<String> {
    let type_of = |column: &Column| (column.declared_type(), column.typmod, column.collation);
    let mut columns = table.columns.iter().filter(|column| !column.is_dropped);
    for attribute in &composite.columns {
        let name = &attribute.name;
        return Some(match columns.next() {
            None => format!("table is missing column \"{name}\""),
            Some(actual) if actual.name != *name => {
                format!("table has column \"{}\" where type requires \"{name}\"", actual.name)
            }
            Some(actual) if type_of(actual) != type_of(attribute) => {
                format!("table \"{}\" has different type for column \"{name}\"", table.name)
            }
            Some(_) => continue,
        });
    }
    columns.next().map(|column| format!("table has extra column \"{}\"", column.name))
}

/// Refuses to change the attributes of a type that has typed tables.
pub(super) fn check_unused(
    context: &BindContext<'_>,
    composite: &UserType,
    behavior: DropBehavior,
) -> Result<()> {
    let tables = context.catalog.dependent_tables([composite.oid]);
    let Some(table) = tables.iter().find(|table| table.of_type() == Some(composite.oid)) else {
        return Ok(());
    };
    let error = if behavior == DropBehavior::DropCascade {
        Error::unsupported("ALTER TYPE .. CASCADE with a typed table")
    } else {
        let message = format!(
            "cannot alter type \"{}\" because it is the type of a typed table",
            composite.name
        );
        Error::new(sqlstate::DEPENDENT_OBJECTS_STILL_EXIST, message)
    };
    Err(error.with_hint(format!("Run ALTER TABLE {} NOT OF, and alter both.", table.name)))
}
