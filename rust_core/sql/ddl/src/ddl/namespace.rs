//! Binds CREATE, ALTER and DROP SCHEMA. Further checks follow when the change
//! runs.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, DropBehavior, ObjectType};
use phantom_base::{Error, Result, SqlState, sqlstate};
use phantom_binder::bind::cursor::text_of;
use phantom_binder::bind::resolver::Resolver;
use phantom_binder::bind::temporary::refuse_moves;
use phantom_binder::bind::{Binder, node_of, objects, string_of};
use phantom_catalog::DATABASE_SEPARATOR;
use phantom_parser::words;
use phantom_statement::Body;
use phantom_statement::schema::{
    Action, AlterTable, NamespaceChange, NewSchema, SchemaChange, Step, UserTypeAction,
};
use phantom_types::is_temporary;

use super::alter::altered_kind;
use super::{alter, user_type};

/// The system schemas.
const SYSTEM_SCHEMAS: [&str; 3] = ["pg_catalog", "information_schema", "pg_toast"];

pub(super) fn create_schema(
    binder: &Binder<'_>,
    create: &protobuf::CreateSchemaStmt,
) -> Result<Body> {
    let owner = create
        .authrole
        .as_ref()
        .map(|role| objects::existing_role(binder, role).map(|role| role.name.clone()))
        .transpose()?;
    let name = owner.as_ref().filter(|_| create.schemaname.is_empty());
    let name = name.unwrap_or(&create.schemaname).clone();
    if !phantom_binder::bind::large_objects::may_create_schema(&binder.context, &name) {
        check_name(&name)?;
    }
    let if_not_exists = create.if_not_exists;
    let schema = NewSchema { name: name.clone(), owner: owner.clone() };
    let elements = element_steps(&create.schema_elts, &schema)?;
    Ok(change(NamespaceChange::Create { name, if_not_exists, owner, elements }))
}

/// The elements of CREATE SCHEMA, ordered by kind, so that a view may be written before its table.
fn element_steps(elements: &[protobuf::Node], schema: &NewSchema) -> Result<Vec<Step>> {
    let mut ranked = Vec::new();
    for mut element in elements.iter().filter_map(|node| node.node.clone()) {
        let (rank, range) = match &mut element {
            Node::CreateSeqStmt(create) => (0, create.sequence.as_mut()),
            Node::CreateStmt(create) => (1, create.relation.as_mut()),
            Node::ViewStmt(view) => (2, view.view.as_mut()),
            Node::IndexStmt(index) if index.concurrent => {
                let message = "CREATE INDEX CONCURRENTLY cannot be executed from a function";
                return Err(Error::new(sqlstate::ACTIVE_SQL_TRANSACTION, message));
            }
            Node::IndexStmt(index) => (3, index.relation.as_mut()),
            Node::CreateTrigStmt(create) => (4, create.relation.as_mut()),
            _ => (5, None),
        };
        if let Some(range) = range {
            if !range.schemaname.is_empty() && range.schemaname != schema.name {
                let message = format!(
                    "CREATE specifies a schema ({}) different from the one being created ({})",
                    range.schemaname, schema.name
                );
                return Err(Error::new(
                    SqlState::parse("42P15").expect("the code is valid"),
                    message,
                ));
            }
            range.schemaname.clone_from(&schema.name);
        }
        let element_of = Some(schema.clone());
        ranked.push((rank, Step { is_ordinary: true, element_of, ..Step::of(text_of(&element)?) }));
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    Ok(ranked.into_iter().map(|(_, step)| step).collect())
}

pub(super) fn rename_schema(rename: &protobuf::RenameStmt) -> Result<Body> {
    let (old, new) = (&rename.subname, &rename.newname);
    check_name(new)?;
    if is_temporary(old) {
        return Err(Error::unsupported("renaming a temporary schema"));
    }
    if SYSTEM_SCHEMAS.contains(&old.as_str()) || old == phantom_catalog::large_objects::SCHEMA {
        let message = format!("permission denied: \"{old}\" is a system schema");
        return Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message));
    }
    Ok(change(NamespaceChange::Rename([old.clone(), new.clone()])))
}

/// ALTER SCHEMA and ALTER TYPE .. OWNER TO.
pub(super) fn set_owner(binder: &Binder<'_>, alter: &protobuf::AlterOwnerStmt) -> Result<Body> {
    let kind = alter.object_type();
    if let (ObjectType::ObjectType, Some(owner)) = (kind, &alter.newowner) {
        let action = UserTypeAction::SetOwner(objects::existing_role(binder, owner)?.name.clone());
        return user_type::change_type(binder.resolver(), alter.object.as_deref(), action);
    }
    let (Some(Node::String(name)), Some(owner), ObjectType::ObjectSchema) =
        (node_of(alter.object.as_deref()), alter.newowner.as_ref(), kind)
    else {
        return Err(Error::unsupported(format!("ALTER {} .. OWNER TO", words::object(kind))));
    };
    Ok(change(NamespaceChange::SetOwner(
        name.sval.clone(),
        objects::existing_role(binder, owner)?.name.clone(),
    )))
}

/// ALTER TABLE and ALTER TYPE .. SET SCHEMA.
pub(super) fn set_schema(
    resolver: Resolver<'_>,
    alter: &protobuf::AlterObjectSchemaStmt,
) -> Result<Body> {
    let kind = alter.object_type();
    if kind == ObjectType::ObjectType {
        let action = UserTypeAction::SetSchema(alter.newschema.clone());
        return user_type::change_type(resolver, alter.object.as_deref(), action);
    }
    let (Some(range), Some(specified)) = (&alter.relation, altered_kind(kind)) else {
        return Err(Error::unsupported(format!("ALTER {} .. SET SCHEMA", words::object(kind))));
    };
    let name = alter::changed_name(resolver, range)?;
    alter::check_kind(resolver.context, &name, specified)?;
    let schema = alter.newschema.clone();
    refuse_moves(&name.0)?;
    refuse_moves(&schema)?;
    resolver.context.check_schema(&schema)?;
    if SYSTEM_SCHEMAS.contains(&schema.as_str()) {
        let message = "cannot move objects into or out of system schemas";
        return Err(Error::unsupported(message));
    }
    let bound = resolver.context.catalog.table(&name.0, &name.1).cloned();
    let moved = (schema.clone(), name.1.clone());
    let names = if moved == name { vec![name] } else { vec![name, moved] };
    let (action, if_exists) = (Action::SetSchema(schema), alter.missing_ok);
    let alter = AlterTable { specified, if_exists, ..AlterTable::only(names, bound, action) };
    Ok(Body::Schema(SchemaChange::AlterTable(alter)))
}

pub(super) fn drop_schemas(drop: &protobuf::DropStmt) -> Result<Body> {
    let names: Vec<String> = drop.objects.iter().filter_map(string_of).map(str::to_owned).collect();
    if let Some(name) = names.iter().find(|name| SYSTEM_SCHEMAS.contains(&name.as_str())) {
        let message =
            format!("cannot drop schema {name} because it is required by the database system");
        return Err(Error::new(sqlstate::DEPENDENT_OBJECTS_STILL_EXIST, message));
    }
    let cascades = drop.behavior() == DropBehavior::DropCascade;
    Ok(change(NamespaceChange::Drop { names, if_exists: drop.missing_ok, cascades }))
}

fn change(change: NamespaceChange) -> Body {
    Body::Schema(SchemaChange::Namespace(change))
}

/// # Errors
/// `42939` for a reserved schema name.
fn check_name(name: &str) -> Result<()> {
    if name.contains(DATABASE_SEPARATOR) {
        return Err(Error::new(sqlstate::INVALID_NAME, "a schema name with a control character"));
    }
    if !name.starts_with("pg_") {
        return Ok(());
    }
    Err(Error::new(sqlstate::RESERVED_NAME, format!("unacceptable schema name \"{name}\""))
        .with_detail("The prefix \"pg_\" is reserved for system schemas."))
}
