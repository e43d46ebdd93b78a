//! ALTER TABLE .. SET DATA TYPE and SET NOT NULL: validating and converting existing rows.
//!
//! If values change, the table is rewritten by `rewrite`.

use std::sync::Arc;

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, Set, sqlstate};
use phantom_binder::bind::expr::coerce::can_coerce;
use phantom_binder::bind::expr::location_of;
use phantom_binder::bind::stored::defaults::{self, text_of};
use phantom_binder::bind::stored::row_scope;
use phantom_binder::bind::{BindContext, Binder, node_of};
use phantom_catalog::{Column, ColumnDefault, Table};
use phantom_optimizer::collation::is_collatable;
use phantom_statement::dependencies::Dependencies;
use phantom_statement::schema::foreign_keys::check_types;
use phantom_statement::schema::{Action, NewType, Step, TableName};
use phantom_types::postgres::CastContext;
use phantom_types::{NO_TYPMOD, TypeId, quoted};

use super::rewrite::{is_null, null_values};
use super::{domain, generated, identity};

/// SET DATA TYPE.
///
/// # Errors
/// `42804` if the column's values cannot be cast automatically.
pub(super) fn new_type(
    binder: &mut Binder<'_>,
    definition: &protobuf::ColumnDef,
    column: &str,
    (schema, table): &TableName,
) -> Result<NewType> {
    let specified = definition.type_name.as_ref().expect("SET DATA TYPE has a type");
    // PostgreSQL reports a position only for errors in USING.
    let of_type =
        domain::column_of_type(binder, specified).map_err(|error| error.with_position(0))?;
    let Column { ty, typmod, domain, .. } = of_type;
    let collation = match &definition.coll_clause {
        None => of_type.collation,
        Some(collate) if is_collatable(ty) => binder.collation_named(collate)?,
        Some(_) => {
            let message = format!("collations are not supported by type {}", binder.type_name(ty));
            return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
        }
    };
    let using = node_of(definition.raw_default.as_deref()).map(text_of).transpose()?;
    let column = column.to_owned();
    let new = NewType {
        column,
        ty,
        typmod,
        collation,
        domain,
        using,
        keeps_rows: false,
        changes_values: false,
    };
    let old_column = binder.context.catalog.table(schema, table);
    let old_column = old_column.and_then(|table| table.column(table.attnum(&new.column)?));
    let Some(old_column) = old_column else { return Ok(new) };
    let name = &new.column;
    if new.using.is_none() && !can_coerce(old_column.ty, ty, CastContext::Assignment) {
        let to = binder.type_name(ty);
        let message = format!("column \"{name}\" cannot be cast automatically to type {to}");
        let to = binder.resolver().type_name_with_modifier(ty, typmod);
        let hint = format!("You might need to specify \"USING {}::{to}\".", quoted(name));
        return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message).with_hint(hint));
    }
    let mut keeps_values = keeps_text(old_column, ty, typmod);
    if let Some(using) = node_of(definition.raw_default.as_deref()) {
        let table = binder.context.catalog.table(schema, table).cloned().expect("the table exists");
        check_using(binder, using, &new, &table)?;
        keeps_values &= is_own_value(binder, using, old_column);
    }
    let keeps_rows = new.using.is_none() && is_wider(old_column, &new);
    let changes_values = !keeps_rows && !keeps_values;
    Ok(NewType { keeps_rows, changes_values, ..new })
}

/// Whether a cast of a column to a type leaves the text of every value as it is.
fn keeps_text(column: &Column, ty: TypeId, typmod: i32) -> bool {
    (column.ty, column.typmod) == (ty, typmod) || column.ty.is_integer() && ty.is_integer()
}

/// Whether USING is just the column, with casts that keep its text, as in `USING id::bigint`.
fn is_own_value(binder: &mut Binder<'_>, using: &Node, column: &Column) -> bool {
    match using {
        Node::ColumnRef(reference) => {
            matches!(node_of(reference.fields.last()), Some(Node::String(word)) if word.sval == column.name)
        }
        Node::TypeCast(cast) => {
            let (Some(value), Some(name)) = (node_of(cast.arg.as_deref()), &cast.type_name) else {
                return false;
            };
            is_own_value(binder, value, column)
                && domain::column_of_type(binder, name)
                    .is_ok_and(|other| keeps_text(column, other.ty, other.typmod))
        }
        _ => false,
    }
}

/// Checks that USING yields one value of the new type per row.
fn check_using(
    binder: &mut Binder<'_>,
    using: &Node,
    new: &NewType,
    table: &Arc<Table>,
) -> Result<()> {
    const WHERE: &str = "transform expressions";
    let outer_clause = binder.level.no_aggregates_in.replace(WHERE);
    // Calls stay calls: the body of an inlined function would look like a subquery.
    let bound = binder.for_printing(|binder| {
        row_scope::over_table(binder, table, |binder| {
            binder.forbidding_set_functions(WHERE, |binder| binder.expr(using))
        })
    });
    binder.level.no_aggregates_in = outer_clause;
    let bound = bound?;
    if bound.has_subquery() {
        let message = "cannot use subquery in transform expression";
        return Err(binder.error(sqlstate::FEATURE_NOT_SUPPORTED, location_of(using), message));
    }
    if can_coerce(bound.ty, new.ty, CastContext::Assignment) {
        return Ok(());
    }
    let (name, to) = (&new.column, binder.type_name(new.ty));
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
pub(super) fn retyping(
    binder: &mut Binder<'_>,
    table: &Arc<Table>,
    actions: &[Action],
) -> Result<Vec<Step>> {
    let (mut steps, mut changed) = (Vec::new(), Vec::new());
    for action in actions {
        let Action::SetType(new) = action else { continue };
        let Some(old) = table.attnum(&new.column).and_then(|attnum| table.column(attnum)) else {
            continue;
        };
        if changed.contains(&&new.column) {
            let message = format!("cannot alter type of column \"{}\" twice", new.column);
            return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
        }
        changed.extend(((old.ty, old.typmod) != (new.ty, new.typmod)).then_some(&new.column));
        check_default(binder, old, new)?;
        generated::check_generated_type(binder, table, new)?;
        if let Some(sequence) = identity::identity_sequence(binder, table, &new.column) {
            let (schema, sequence) = (quoted(&sequence.schema), quoted(&sequence.name));
            steps.push(Step::of(format!(
                "ALTER SEQUENCE {schema}.{sequence} AS {}",
                binder.type_name(new.ty)
            )));
        }
    }
    Ok(steps)
}

/// Checks that a column's DEFAULT, which has the old type, can be cast to the new one.
fn check_default(binder: &mut Binder<'_>, column: &Column, new: &NewType) -> Result<()> {
    let Some(ColumnDefault::Expression(text)) = &column.default else { return Ok(()) };
    if !can_coerce(column.ty, new.ty, CastContext::Assignment) {
        let (name, to) = (&new.column, binder.type_name(new.ty));
        let message =
            format!("default for column \"{name}\" cannot be cast automatically to type {to}");
        return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
    }
    let column = Column { ty: new.ty, typmod: new.typmod, ..column.clone() };
    defaults::default_of_text(binder, text, &column).map(drop)
}

/// Checks the foreign keys on columns whose types change. Returns the actions and steps that revalidate each
/// key whose values may change. `after_drops` is the table after the statement's drops.
///
/// # Errors
/// `42804` for types that a foreign key cannot compare.
pub(super) fn retyped_keys(
    context: &BindContext<'_>,
    dependencies: &mut Dependencies,
    (after_drops, after): (&Table, &Table),
    actions: &[Action],
) -> Result<Vec<(Action, Step)>> {
    // Find the retyped columns. A plain cast between integer types keeps the values.
    let (mut retyped, mut changed) = (Vec::new(), Vec::new());
    for action in actions {
        let Action::SetType(new) = action else { continue };
        let Some(attnum) = after_drops.attnum(&new.column) else { continue };
        let is_integer = new.ty.is_integer()
            && after_drops.column(attnum).is_some_and(|column| column.ty.is_integer());
        retyped.push(attnum);
        changed.extend((!new.keeps_rows && (!is_integer || new.using.is_some())).then_some(attnum));
    }

    // Check the table's own foreign keys, and those that reference it.
    let catalog = context.catalog;
    let table = |oid| {
        if oid == after_drops.oid {
            Some(after)
        } else {
            catalog.table_by_oid(oid).map(|table| &**table)
        }
    };
    let children = after_drops
        .referenced_by
        .iter()
        .filter(|oid| **oid != after_drops.oid)
        .filter_map(|oid| table(*oid));
    let mut revalidations = Vec::new();
    for child in [after].into_iter().chain(children) {
        for key in &child.foreign_keys {
            let referencing = key.columns.iter().filter(|_| child.oid == after_drops.oid);
            let referenced = key.parent_columns.iter().filter(|_| key.parent == after_drops.oid);
            let used: Vec<u16> = referencing.chain(referenced).copied().collect();
            let is_dropped =
                key.parent == after_drops.oid && !is_unique(after_drops, &key.parent_columns);
            let parent =
                table(key.parent).filter(|_| used.iter().any(|attnum| retyped.contains(attnum)));
            let Some(parent) = parent.filter(|_| !is_dropped) else { continue };
            dependencies.is_single_use = true;
            for (column, referenced) in key.columns.iter().zip(&key.parent_columns) {
                if let Some((column, referenced)) =
                    child.column(*column).zip(parent.column(*referenced))
                {
                    check_types(&key.name, column, referenced, catalog)?;
                }
            }

            // A valid key must be validated again if its values may change.
            if !key.is_not_valid && used.iter().any(|attnum| changed.contains(attnum)) {
                let (schema, name, constraint) = (
                    quoted(&child.schema),
                    quoted(&child.name),
                    quoted(&child.declared_key(key).name),
                );
                let text = format!("ALTER TABLE {schema}.{name} VALIDATE CONSTRAINT {constraint}");
                revalidations.push((Action::Invalidate(child.oid, key.oid), Step::of(text)));
            }
        }
    }
    Ok(revalidations)
}

/// Whether the primary key or a unique index has exactly these columns.
fn is_unique(table: &Table, columns: &[u16]) -> bool {
    let wanted: Set<u16> = columns.iter().copied().collect();
    let mut indexes = table.indexes.iter().filter(|index| index.is_referenceable());
    table.primary_key.iter().copied().collect::<Set<u16>>() == wanted
        || indexes.any(|index| index.columns().collect::<Set<u16>>() == wanted)
}

/// The steps that look for NULL in columns that become NOT NULL. `table` lacks the dropped and added columns.
pub(super) fn not_null_probes(table: &Table, actions: &[Action]) -> Vec<Step> {
    let step = |action: &Action| {
        let column_named = |column| table.attnum(column).and_then(|attnum| table.column(attnum));
        let column = match action {
            Action::SetNotNull(column)
                if !column_named(column).is_some_and(|column| column.not_null) =>
            {
                column
            }
            Action::AddColumn { column, missing: None, .. } if column.not_null => &column.name,
            _ => return None,
        };
        let refusal = Some(null_values(table, column));
        let (schema, name, column) = (quoted(&table.schema), quoted(&table.name), quoted(column));
        let text = format!("SELECT 1 FROM {schema}.{name} WHERE {} LIMIT 1", is_null(&column));
        Some(Step { refusal, ..Step::of(text) })
    };
    actions.iter().filter_map(step).collect()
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
