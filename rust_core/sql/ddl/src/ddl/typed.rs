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
    let Some(found) = binder.context.catalog.user_type(&schema, &name) else {
        return Err(Error::new(
            sqlstate::UNDEFINED_OBJECT,
            format!("type \"{written}\" does not exist"),
        ));
    };
    if !found.ty().is_composite() {
        return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, wrong_kind(&written)));
    }
    binder.dependencies.add_type(binder.context.catalog, found.ty());
    Ok(Arc::clone(found))
}

/// Gives a new table the columns of a type.
pub(super) fn add_columns(
    binder: &mut Binder<'_>,
    table: &mut CreateTable,
    name: &TypeName,
) -> Result<()> {
    let of = composite_named(binder, name)?;
    table.columns.clone_from(&of.columns);
    table.hints.extend(hints::on(Hint::TABLE, vec![(Hint::of_type(of.oid), String::new())]));
    Ok(())
}

/// Binds NOT OF.
pub(super) fn untie(table: &Table) -> Result<Action> {
    let oid = table.of_type().ok_or_else(|| {
        Error::new(sqlstate::WRONG_OBJECT_TYPE, format!("\"{}\" is not a typed table", table.name))
    })?;
    Ok(Action::SetHint(HintTarget::Table, Hint::of_type(oid), None))
}

/// Binds OF.
pub(super) fn tie(binder: &mut Binder<'_>, table: &Table, name: &TypeName) -> Result<Vec<Action>> {
    let of = composite_named(binder, name)?;
    if table.kind() != "table" {
        return Err(Error::new(
            sqlstate::WRONG_OBJECT_TYPE,
            format!("\"{}\" is not a table", table.name),
        ));
    }
    if table.partition.is_some() || !table.inheritance.parents.is_empty() {
        return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, "typed tables cannot inherit"));
    }
    if let Some(message) = mismatch(table, &of) {
        return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
    }
    let new = Action::SetHint(HintTarget::Table, Hint::of_type(of.oid), Some(String::new()));
    Ok(untie(table).into_iter().chain([new]).collect())
}

/// Describes the first difference between a table's columns and a type's attributes.
fn mismatch(table: &Table, of: &UserType) -> Option<String> {
    let type_of = |column: &Column| (column.declared_type(), column.typmod, column.collation);
    let mut columns = table.columns.iter().filter(|column| !column.is_dropped);
    for wanted in &of.columns {
        let name = &wanted.name;
        return Some(match columns.next() {
            None => format!("table is missing column \"{name}\""),
            Some(own) if own.name != *name => {
                format!("table has column \"{}\" where type requires \"{name}\"", own.name)
            }
            Some(own) if type_of(own) != type_of(wanted) => {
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
    of: &UserType,
    behavior: DropBehavior,
) -> Result<()> {
    let tables = context.catalog.dependent_tables([of.oid]);
    let Some(table) = tables.iter().find(|table| table.of_type() == Some(of.oid)) else {
        return Ok(());
    };
    let error = if behavior == DropBehavior::DropCascade {
        Error::unsupported("ALTER TYPE .. CASCADE with a typed table")
    } else {
        let message =
            format!("cannot alter type \"{}\" because it is the type of a typed table", of.name);
        Error::new(sqlstate::DEPENDENT_OBJECTS_STILL_EXIST, message)
    };
    Err(error.with_hint(format!("Run ALTER TABLE {} NOT OF, and alter both.", table.name)))
}
