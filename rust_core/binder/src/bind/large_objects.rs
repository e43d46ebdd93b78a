//! Binds the functions, system relations and statements that concern large objects.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, ObjectType};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_query::catalog::large_objects::{self, SCHEMA, SET_OWNER};
use phantom_query::catalog::{Role, Routine};
use phantom_types::Addition;

use super::routines::block_statement;
use super::{Binder, BoundStatement, inner, objects, strings_of};
use crate::routine::staged::Verb;
use crate::schema::Step;

/// The users' routines that a call names, or else the functions of large objects with that name.
pub(super) fn or_functions(
    routines: Vec<Arc<Routine>>,
    call: &protobuf::FuncCall,
) -> Vec<Arc<Routine>> {
    match strings_of(&call.funcname)[..] {
        [name] | ["pg_catalog", name] if routines.is_empty() => large_objects::routines_named(name),
        _ => routines,
    }
}

/// Returns whether a called routine is such a function. Stored texts keep its name, and need the release that has it.
pub(super) fn note_call(binder: &mut Binder<'_>, routine: &Routine) -> bool {
    let is_function = large_objects::is_function(routine);
    if is_function {
        binder.dependencies.additions |= Addition::Level(1).bit();
    }
    is_function
}

/// Whether a schema is that of large objects, and the role is a superuser.
pub fn may_create_schema(binder: &Binder<'_>, name: &str) -> bool {
    let catalog = binder.context.catalog;
    name == SCHEMA
        && catalog.role(binder.context.role).is_some_and(|it| catalog.is_superuser(it.oid))
}

/// The FROM item that has the rows of `pg_largeobject` or `pg_largeobject_metadata`, once there are any.
///
/// # Errors
/// `0A000` in a view or policy, which would stay bound to the relation of today.
pub(super) fn stored_range(
    binder: &Binder<'_>,
    range: &protobuf::RangeVar,
) -> Result<Option<Node>> {
    let name = &range.relname;
    if !name.starts_with("pg_largeobject")
        || binder.relation(&range.schemaname, name).is_none_or(|it| it.schema != "pg_catalog")
    {
        return Ok(None);
    }
    binder.looked_for((SCHEMA.to_owned(), name.clone()));
    if binder.context.catalog.table(SCHEMA, name).is_none() {
        return Ok(None);
    }
    if binder.routines.is_printed || !binder.views.is_empty() {
        return Err(binder.unsupported(range.location, format!("{name} in a view")));
    }
    Ok(Some(Node::RangeVar(protobuf::RangeVar { schemaname: SCHEMA.to_owned(), ..range.clone() })))
}

pub(super) fn is_altered(alter: &protobuf::AlterOwnerStmt) -> bool {
    alter.object_type() == ObjectType::ObjectLargeobject
}

/// Binds ALTER LARGE OBJECT.
pub(super) fn set_owner(
    binder: &mut Binder<'_>,
    alter: &protobuf::AlterOwnerStmt,
) -> Result<BoundStatement> {
    let (number, role) = match (inner(alter.object.as_deref()), &alter.newowner) {
        (Some(Node::Integer(number)), Some(role)) => (number.ival.to_string(), role),
        (Some(Node::Float(number)), Some(role)) => (number.fval.clone(), role),
        _ => return Err(Error::internal("ALTER LARGE OBJECT lacks its number or its role")),
    };
    let owner = objects::existing_role(binder, role)?.oid;
    binder.dependencies.is_single_use = true;
    binder.routines.is_used = true;
    let source = format!("BEGIN PERFORM pg_catalog.{SET_OWNER}('{number}', '{owner}'); END");
    Ok(block_statement(&source, Verb::AlterLargeObject))
}

/// The steps with which REASSIGN OWNED moves this database's large objects, DROP OWNED drops them, and DROP ROLE
/// looks for them.
pub fn steps_for_owners(binder: &mut Binder<'_>, node: &Node) -> Vec<Step> {
    let (roles, new) = match node {
        Node::DropRoleStmt(it) => (&it.roles, None),
        Node::DropOwnedStmt(it) => (&it.roles, None),
        Node::ReassignOwnedStmt(it) => (&it.roles, it.newrole.as_ref()),
        _ => return Vec::new(),
    };
    binder.dependencies.is_single_use = true;
    let catalog = binder.context.catalog;
    let keeper =
        catalog.table(SCHEMA, "objects").and_then(|it| catalog.role_by_oid(it.access.owner));
    let Some(keeper) = keeper else { return Vec::new() };

    // The statement itself reports unknown roles, before its steps run.
    let new = new.and_then(|it| objects::existing_role(binder, it).ok());
    let step_for = |old: &Role| {
        let condition = format!("WHERE owner OPERATOR(pg_catalog.=) '{}'", old.oid);
        let step = if let Some(new) = new {
            Step::of(format!("UPDATE {SCHEMA}.objects SET owner = '{}' {condition}", new.oid))
        } else if matches!(node, Node::DropOwnedStmt(_)) {
            Step::of(format!(
                "WITH dropped AS (DELETE FROM {SCHEMA}.objects {condition} RETURNING oid) \
                DELETE FROM {SCHEMA}.pg_largeobject USING dropped WHERE loid OPERATOR(pg_catalog.=) dropped.oid"
            ))
        } else {
            let message = format!(
                "role \"{}\" cannot be dropped because some objects depend on it",
                old.name
            );
            let detail = "pg_catalog.concat('owner of large object ', oid)";
            let refusal = Some(Error::new(sqlstate::DEPENDENT_OBJECTS_STILL_EXIST, message));
            Step {
                refusal,
                ..Step::of(format!("SELECT {detail} FROM {SCHEMA}.objects {condition} LIMIT 1"))
            }
        };
        Step { owner: Some(keeper.name.clone()), ..step }
    };
    let existing = roles.iter().filter_map(|role| match inner(Some(role))? {
        Node::RoleSpec(role) => objects::existing_role(binder, role).ok(),
        _ => None,
    });
    existing.map(step_for).collect()
}
