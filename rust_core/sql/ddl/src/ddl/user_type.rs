//! Enum types: resolves their names and labels, and binds CREATE, ALTER and DROP TYPE.
//!
//! Labels are resolved in the statement's catalog snapshot, so the statement depends on their
//! types. In a view, labels keep the meaning that they had at its creation. A table's stored
//! expressions refer to types and labels by number.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, DropBehavior};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::names::qualified;
use phantom_binder::bind::resolver::Resolver;
use phantom_binder::bind::temporary::refuse_moves;
use phantom_binder::bind::{Binder, node_of, strings_of};
use phantom_catalog::{UserType, ViewType};
use phantom_statement::Body;
use phantom_statement::schema::{SchemaChange, TableName, UserTypeAction, UserTypeChange};
use phantom_types::{TypeId, is_temporary};

use super::{composite, table};

/// PostgreSQL's limit on the length of a label, in bytes.
const LABEL_BYTES_MAX: usize = 63;

/// The current state of the enum types that a new view uses.
pub(super) fn seen_types(resolver: Resolver<'_>) -> Vec<ViewType> {
    let seen = |user_type: &Arc<UserType>| ViewType {
        schema: user_type.schema.clone(),
        name: user_type.name.clone(),
        oid: user_type.oid,
        labels: user_type.labels.iter().map(|label| (label.position, label.text.clone())).collect(),
    };
    resolver.dependencies.types.iter().map(seen).collect()
}

/// Binds a statement if it is about enumerated types.
pub(crate) fn type_statement(binder: &mut Binder<'_>, node: &Node) -> Result<Option<Body>> {
    match node {
        Node::CreateEnumStmt(create) => create_type(binder.resolver(), create).map(Some),
        Node::CompositeTypeStmt(create) => composite::create_composite(binder, create).map(Some),
        Node::AlterEnumStmt(alter) => alter_labels(binder.resolver(), alter).map(Some),
        _ => Ok(None),
    }
}

fn create_type(resolver: Resolver<'_>, create: &protobuf::CreateEnumStmt) -> Result<Body> {
    let words = strings_of(&create.type_name);
    let name = new_type_name(resolver, &words)?;
    let labels: Vec<String> = strings_of(&create.vals).into_iter().map(str::to_owned).collect();
    labels.iter().try_for_each(|label| check_label(label))?;
    Ok(change(vec![(name, words.join("."))], UserTypeAction::Create(labels)))
}

/// The schema and name of a new type.
pub(super) fn new_type_name(resolver: Resolver<'_>, words: &[&str]) -> Result<TableName> {
    let (schema, name) = qualified(words, resolver.context.database())?;
    let range = protobuf::RangeVar {
        schemaname: schema.unwrap_or_default().to_owned(),
        relname: name.to_owned(),
        location: -1,
        ..protobuf::RangeVar::default()
    };
    let name = (table::creation_schema(resolver, &range)?, name.to_owned());
    if is_temporary(&name.0) {
        return Err(Error::unsupported("a temporary type"));
    }
    Ok(name)
}

fn alter_labels(resolver: Resolver<'_>, alter: &protobuf::AlterEnumStmt) -> Result<Body> {
    let words = strings_of(&alter.type_name);
    let name = changed_type(resolver, &words, |name| format!("{name} is not an enum"))?;
    let found = resolver.context.catalog.user_type(&name.0.0, &name.0.1);
    if let Some(other) = found.filter(|user_type| !user_type.ty().is_enum()) {
        let message = format!("{} is not an enum", resolver.type_name(other.ty()));
        return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
    }
    check_label(&alter.new_val)?;
    let (old, label) = (alter.old_val.clone(), alter.new_val.clone());
    let action = if old.is_empty() {
        let beside = alter.new_val_neighbor.clone();
        let beside = (!beside.is_empty()).then_some((beside, alter.new_val_is_after));
        let if_not_exists = alter.skip_if_new_val_exists;
        UserTypeAction::AddLabel { label, beside, if_not_exists }
    } else {
        UserTypeAction::RenameLabel([old, label])
    };
    Ok(change(vec![name], action))
}

/// Binds ALTER TYPE and COMMENT ON TYPE. The grammar gives the name as a list or as a type
/// name.
pub(super) fn change_type(
    resolver: Resolver<'_>,
    object: Option<&protobuf::Node>,
    action: UserTypeAction,
) -> Result<Body> {
    let words = match node_of(object) {
        Some(Node::List(list)) => strings_of(&list.items),
        Some(Node::TypeName(name)) => strings_of(&name.names),
        _ => return Err(Error::unsupported("ALTER TYPE without a type name")),
    };
    if let UserTypeAction::SetSchema(schema) = &action {
        refuse_moves(schema)?;
        resolver.context.check_schema(schema)?;
    }
    let name = changed_type(resolver, &words, |name| format!("{name} is a table's row type"))?;
    Ok(change(vec![name], action))
}

pub(crate) fn drop_types(resolver: Resolver<'_>, drop: &protobuf::DropStmt) -> Result<Body> {
    let mut names = Vec::with_capacity(drop.objects.len());
    for object in &drop.objects {
        let Some(Node::TypeName(name)) = node_of(Some(object)) else { continue };
        let words = strings_of(&name.names);
        let refused = |what: &str, by: &str| {
            let message = format!("cannot drop type {what} because {by}");
            Error::new(sqlstate::DEPENDENT_OBJECTS_STILL_EXIST, message)
        };

        // IF EXISTS also covers a missing schema.
        let found = match (resolve_changed_type(resolver, &words), words.as_slice()) {
            (Err(error), [.., schema, name])
                if drop.missing_ok && error.sqlstate == sqlstate::INVALID_SCHEMA_NAME =>
            {
                ResolvedType::Named((((*schema).to_owned(), (*name).to_owned()), words.join(".")))
            }
            (found, _) => found?,
        };

        // Built-in types, row types and array types cannot be dropped on their own.
        names.push(match found {
            ResolvedType::Named(name) => name,
            ResolvedType::BuiltIn(ty) => {
                let by = "it is required by the database system";
                return Err(refused(ty.sql_name(), by));
            }
            ResolvedType::Table(table) => {
                return Err(refused(&table, &format!("table {table} requires it"))
                    .with_hint(format!("You can drop table {table} instead.")));
            }
            ResolvedType::Array(element) => {
                return Err(refused(
                    &format!("{element}[]"),
                    &format!("type {element} requires it"),
                )
                .with_hint(format!("You can drop type {element} instead.")));
            }
        });
    }

    let cascades = drop.behavior() == DropBehavior::DropCascade;
    let if_exists = drop.missing_ok;
    Ok(change(names, UserTypeAction::Drop { if_exists, cascades }))
}

/// The type that ALTER or COMMENT names, which need not exist.
///
/// # Errors
/// `42809` for a type that is not an enum. `wrong_kind_message` builds the message for a built-in type or
/// a table's row type.
pub(super) fn changed_type(
    resolver: Resolver<'_>,
    words: &[&str],
    wrong_kind_message: impl Fn(&str) -> String,
) -> Result<(TableName, String)> {
    let wrong = |message: String| Error::new(sqlstate::WRONG_OBJECT_TYPE, message);
    match resolve_changed_type(resolver, words)? {
        ResolvedType::Named(name) => Ok(name),
        ResolvedType::BuiltIn(ty) => Err(wrong(wrong_kind_message(ty.sql_name()))),
        ResolvedType::Table(table) => {
            let error = wrong(wrong_kind_message(&table));
            let is_row = error.message.ends_with("row type");
            Err(if is_row { error.with_hint("Use ALTER TABLE instead.") } else { error })
        }
        ResolvedType::Array(element) => {
            let message = format!("cannot alter array type {element}[]");
            Err(wrong(message).with_hint(format!(
                "You can alter type {element}, which will alter the array type as well."
            )))
        }
    }
}

/// The name under which the type of a GRANT or REVOKE is stored.
pub(super) fn granted_type(resolver: Resolver<'_>, words: &[&str]) -> Result<TableName> {
    match resolve_changed_type(resolver, words)? {
        ResolvedType::Named(((schema, name), shown)) => {
            phantom_binder::bind::access::check_usage(resolver, &schema)?;
            if resolver.context.catalog.user_type(&schema, &name).is_none() {
                return Err(Error::new(
                    sqlstate::UNDEFINED_OBJECT,
                    format!("type \"{shown}\" does not exist"),
                ));
            }
            Ok((phantom_catalog::UserType::names_of(&schema), name))
        }
        ResolvedType::Array(_) => {
            let code = phantom_base::SqlState::parse("0LP01").expect("the code is valid");
            Err(Error::new(code, "cannot set privileges of array types")
                .with_hint("Name the element type."))
        }
        ResolvedType::BuiltIn(_) | ResolvedType::Table(_) => {
            Err(Error::unsupported("a privilege on a built-in type or on a table's row type"))
        }
    }
}

fn resolve_changed_type(resolver: Resolver<'_>, words: &[&str]) -> Result<ResolvedType> {
    let (schema, name) = qualified(words, resolver.context.database())?;
    let of_system =
        TypeId::from_name(name).filter(|_| schema.is_none_or(|schema| schema == "pg_catalog"));
    if let Some(ty) = of_system {
        return Ok(ResolvedType::BuiltIn(ty));
    }
    if let Some(schema) = schema {
        resolver.context.check_schema(schema)?;
    }
    let catalog = resolver.context.catalog;
    let found = match schema {
        Some(schema) => resolver.context.user_type_in(schema, name),
        None => resolver.user_type_on_path(name),
    };
    let user_type = found.and_then(|ty| catalog.user_type_by_oid(ty.user_type()?.0));
    if let (Some(user_type), Some(ty)) = (user_type, found) {
        if ty.is_array() {
            return Ok(ResolvedType::Array(resolver.type_name(user_type.ty())));
        }
        return Ok(ResolvedType::Named((
            (user_type.schema.clone(), user_type.name.clone()),
            words.join("."),
        )));
    }
    let table = resolver.relation(schema.unwrap_or_default(), name);
    if let Some(table) = table.filter(|table| table.sequence.is_none()) {
        return Ok(ResolvedType::Table(table.name.clone()));
    }
    let first = || resolver.path().first().map_or("public", |first| first).to_owned();
    let schema = schema.map_or_else(first, str::to_owned);
    Ok(ResolvedType::Named(((schema, name.to_owned()), words.join("."))))
}

/// The kind of object that a name in ALTER or DROP TYPE resolves to.
enum ResolvedType {
    /// An enum type, or an unknown name: the qualified name, and the name as written.
    Named((TableName, String)),
    /// A built-in type.
    BuiltIn(TypeId),
    /// A table's row type.
    Table(String),
    /// The array type of an enum.
    Array(String),
}

pub(super) fn change(names: Vec<(TableName, String)>, action: UserTypeAction) -> Body {
    let (names, specified) = names.into_iter().unzip();
    let change = UserTypeChange { names, specified, action, says_domain: false };
    Body::Schema(SchemaChange::UserType(Box::new(change)))
}

/// # Errors
/// `42602` for a label that is too long.
fn check_label(label: &str) -> Result<()> {
    if label.len() <= LABEL_BYTES_MAX {
        return Ok(());
    }
    Err(Error::new(sqlstate::INVALID_NAME, format!("invalid enum label \"{label}\""))
        .with_detail(format!("Labels must be {LABEL_BYTES_MAX} bytes or less.")))
}
