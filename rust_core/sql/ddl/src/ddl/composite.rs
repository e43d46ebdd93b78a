//! CREATE TYPE .. AS (..), and the changes of its attributes.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::{Binder, node_of};
use phantom_catalog::{BoundName, CatalogSnapshot, Column, Term, UserType, types_in};
use phantom_statement::Body;
use phantom_statement::schema::{TableName, UserTypeAction};
use phantom_types::TypeId;
use phantom_types::codec::row::COLUMNS_MAX;
use phantom_types::record::DEPTH_MAX;

use super::column::Constraints;
use super::user_type::change;
use super::{column, typed, user_type};

/// The levels of rows and arrays in the values of a type.
fn depth(ty: TypeId, catalog: &CatalogSnapshot) -> u8 {
    let of = ty.user_type().and_then(|of| catalog.user_type_by_oid(of.0));
    let mut types: Vec<TypeId> =
        of.iter().flat_map(|user_type| &user_type.columns).map(|column| column.ty).collect();
    types.sort_unstable();
    types.dedup();
    let inside = types.into_iter().map(|ty| depth(ty, catalog)).max().unwrap_or_default();
    inside + u8::from(ty.has_rows()) + u8::from(ty.is_array())
}

pub(super) fn create_composite(
    binder: &mut Binder<'_>,
    create: &protobuf::CompositeTypeStmt,
) -> Result<Body> {
    let range = create.typevar.as_ref().expect("CREATE TYPE has a name");
    let words = words_of(range);
    let name = user_type::new_type_name(binder.resolver(), &words)?;
    check_count(create.coldeflist.len())?;
    let mut columns: Vec<Column> = Vec::with_capacity(create.coldeflist.len());
    for definition in &create.coldeflist {
        let Some(Node::ColumnDef(definition)) = node_of(Some(definition)) else { continue };
        let column = attribute(binder, definition, &name.1)?;
        if columns.iter().any(|other| other.name == column.name) {
            let message = format!("column \"{}\" specified more than once", column.name);
            return Err(Error::new(sqlstate::DUPLICATE_COLUMN, message));
        }
        columns.push(column);
    }
    Ok(change(vec![(name, words.join("."))], UserTypeAction::CreateComposite(columns)))
}

fn attribute(
    binder: &mut Binder<'_>,
    definition: &protobuf::ColumnDef,
    type_name: &str,
) -> Result<Column> {
    // Unlike a column, an attribute cannot be `serial`.
    let ty = definition.type_name.as_ref().expect("an attribute has a type");
    super::domain::column_of_type(binder, ty).map_err(|error| error.with_position(0))?;
    let column =
        column::column_definition(binder, definition, type_name, &mut Constraints::default())?
            .column;
    if !column.collation.is_default() {
        return Err(Error::unsupported("COLLATE in a composite type"));
    }
    if depth(column.ty, binder.context.catalog) >= DEPTH_MAX {
        let message = format!("composite types and arrays can nest at most {DEPTH_MAX} deep");
        return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
    }
    Ok(column)
}

/// The qualified name and the written name of the composite type that ALTER TYPE names, and its descriptor.
fn altered<'c>(
    binder: &mut Binder<'c>,
    range: Option<&protobuf::RangeVar>,
) -> Result<((TableName, String), &'c UserType)> {
    let range = range.expect("ALTER TYPE has a name");
    let catalog = binder.context.catalog;
    let name = user_type::changed_type(binder.resolver(), &words_of(range), |name| {
        format!("\"{name}\" is not a composite type")
    })?;
    let Some(old) =
        catalog.user_type(&name.0.0, &name.0.1).filter(|user_type| user_type.ty().is_composite())
    else {
        return Err(Error::new(
            sqlstate::UNDEFINED_TABLE,
            format!("relation \"{}\" does not exist", name.1),
        ));
    };
    binder.dependencies.add_type(binder.context.catalog, old.ty());

    // Refuse a type that is nested in another type.
    let has_this_type = |column: &Column| column.ty.user_type() == Some(old.ty());
    if let Some(user) =
        catalog.user_types().find(|user_type| user_type.columns.iter().any(has_this_type))
    {
        return Err(Error::unsupported(format!(
            "altering a type that type \"{}\" uses",
            user.name
        )));
    }

    Ok((name, old))
}

/// RENAME ATTRIBUTE.
pub(super) fn rename_attribute(
    binder: &mut Binder<'_>,
    rename: &protobuf::RenameStmt,
) -> Result<Body> {
    let (name, old) = altered(binder, rename.relation.as_ref())?;
    typed::check_unused(&binder.context, old, rename.behavior())?;
    let position = |name: &str| old.columns.iter().position(|column| column.name == name);
    let Some(at) = position(&rename.subname) else {
        return Err(Error::new(
            sqlstate::UNDEFINED_COLUMN,
            format!("column \"{}\" does not exist", rename.subname),
        ));
    };
    if position(&rename.newname).is_some() {
        let message =
            format!("column \"{}\" of relation \"{}\" already exists", rename.newname, old.name);
        return Err(Error::new(sqlstate::DUPLICATE_COLUMN, message));
    }

    check_unnamed(binder.context.catalog, &rename.subname)?;
    let mut columns = old.columns.clone();
    columns[at].name.clone_from(&rename.newname);
    Ok(change(vec![name], UserTypeAction::SetAttributes([old.columns.clone(), columns])))
}

/// Refuses to rename an attribute that stored code may select. Such code is a text, which would keep the old name.
fn check_unnamed(catalog: &CatalogSnapshot, attribute: &str) -> Result<()> {
    let forms = [attribute.to_owned(), phantom_types::quoted(attribute).clone()]
        .map(|name| name.to_lowercase());
    let is_in_word = |letter: char| letter.is_alphanumeric() || letter == '_';
    let selects = |text: &str| {
        let text = text.to_lowercase();
        forms.iter().any(|name| {
            text.split(&format!(".{name}")).skip(1).any(|rest| !rest.starts_with(is_in_word))
        })
    };
    let routines = catalog
        .all_routines()
        .filter(|routine| routine.standard_body.is_some() && selects(&routine.source))
        .map(|routine| &routine.name);
    let domains = catalog
        .user_types()
        .filter(|user_type| user_type.checks.iter().any(|check| selects(&check.condition)))
        .map(|user_type| &user_type.name);
    routines.chain(domains).next().map_or(Ok(()), |user| {
        Err(Error::unsupported(format!("renaming an attribute that \"{user}\" may use")))
    })
}

/// Refuses to change the type of an attribute while a default or a standard body of a routine names the composite type.
/// The routine's stored literals would then be read as other values.
fn check_unstored(catalog: &CatalogSnapshot, composite: &UserType) -> Result<()> {
    let is_this_type = |oid: u32| TypeId(oid).user_type() == Some(composite.ty());
    let dependents = catalog.find(Term::DependsOn(composite.oid));
    for routine in dependents.filter_map(|oid| catalog.routine(oid)) {
        let defaults =
            routine.parameters.iter().filter_map(|parameter| parameter.default.as_deref());
        let of_body = routine.bound_names().filter_map(BoundName::dependency);
        if defaults.flat_map(types_in).chain(of_body).any(is_this_type) {
            let user = format!("{} {}", routine.kind(), routine.signature(catalog));
            let message =
                format!("cannot alter type \"{}\" because {user} uses it", composite.name);
            return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
        }
    }
    Ok(())
}

/// ADD, DROP and ALTER ATTRIBUTE. Stored values describe their own fields, so no other object may hold any.
pub(crate) fn alter_composite(
    binder: &mut Binder<'_>,
    alter: &protobuf::AlterTableStmt,
) -> Result<Body> {
    let (name, old) = altered(binder, alter.relation.as_ref())?;
    let mut columns = old.columns.clone();
    for command in &alter.cmds {
        let Some(Node::AlterTableCmd(command)) = node_of(Some(command)) else { continue };
        typed::check_unused(&binder.context, old, command.behavior())?;
        let new = match node_of(command.def.as_deref()) {
            Some(Node::ColumnDef(definition)) => Some(attribute(binder, definition, &old.name)?),
            _ => None,
        };
        let is_added = command.name.is_empty();
        let name =
            new.as_ref().filter(|_| is_added).map_or(&command.name, |column| &column.name).clone();
        let wrong = |code, what| {
            Err(Error::new(code, format!("column \"{name}\" of relation \"{}\" {what}", old.name)))
        };
        match (columns.iter().position(|column| column.name == name), new) {
            (Some(_), _) if is_added => {
                return wrong(sqlstate::DUPLICATE_COLUMN, "already exists");
            }
            (None, new) if is_added || command.missing_ok => columns.extend(new),
            (None, _) => return wrong(sqlstate::UNDEFINED_COLUMN, "does not exist"),
            (Some(at), Some(new)) => {
                check_unstored(binder.context.catalog, old)?;
                columns[at] = Column { name, ..new };
            }
            (Some(at), None) => drop(columns.remove(at)),
        }
    }

    if columns.iter().any(|column| column.ty.user_type() == Some(old.ty())) {
        let message = format!("composite type {} cannot be made a member of itself", old.name);
        return Err(Error::new(sqlstate::INVALID_TABLE_DEFINITION, message));
    }
    check_count(columns.len())?;
    Ok(change(vec![name], UserTypeAction::SetAttributes([old.columns.clone(), columns])))
}

fn words_of(range: &protobuf::RangeVar) -> Vec<&str> {
    [&*range.catalogname, &range.schemaname, &range.relname]
        .into_iter()
        .filter(|word| !word.is_empty())
        .collect()
}

fn check_count(attributes: usize) -> Result<()> {
    if attributes <= COLUMNS_MAX {
        return Ok(());
    }
    Err(Error::new(
        sqlstate::TOO_MANY_COLUMNS,
        format!("tables can have at most {COLUMNS_MAX} columns"),
    ))
}
