//! Binds CREATE, ALTER, DROP and COMMENT of functions and procedures.
//!
//! The binder resolves names and types. The control plane applies the options, compiles PL/pgSQL
//! and decides about replacement and dependents.

mod aggregate;
mod create;
pub(super) mod lookup;
pub(super) mod options;
pub(super) mod signature;
mod standard;

pub(super) use lookup::{Consulted, RoutineKind};
use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, DropBehavior, ObjectType};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::temporary::refuse_moves;
use phantom_binder::bind::{Binder, node_of, objects, strings_of};
use phantom_catalog::Routine;
use phantom_statement::Body;
use phantom_statement::schema::{RoutineAction, RoutineChange, SchemaChange};

/// Binds a statement if it is about functions or procedures.
pub(crate) fn routine_statement(binder: &mut Binder<'_>, node: &Node) -> Result<Option<Body>> {
    let kind = match node {
        Node::CreateFunctionStmt(create) => {
            return create::create_routine(binder, create).map(Some);
        }
        Node::DefineStmt(define) if define.kind() == ObjectType::ObjectAggregate => {
            return aggregate::create(binder, define).map(Some);
        }
        Node::AlterFunctionStmt(alter) => alter.objtype(),
        Node::RenameStmt(rename) => rename.rename_type(),
        Node::AlterObjectSchemaStmt(alter) => alter.object_type(),
        Node::AlterOwnerStmt(alter) => alter.object_type(),
        Node::CommentStmt(comment) => comment.objtype(),
        Node::DropStmt(removal) => removal.remove_type(),
        _ => ObjectType::Undefined,
    };
    let Some(kind) = RoutineKind::of(kind) else { return Ok(None) };
    let name = match node {
        Node::DropStmt(drop) => return drop_routines(binder, drop, kind).map(Some),
        Node::AlterFunctionStmt(alter) => alter.func.as_ref(),
        Node::RenameStmt(rename) => with_arguments(rename.object.as_deref()),
        Node::AlterObjectSchemaStmt(alter) => with_arguments(alter.object.as_deref()),
        Node::AlterOwnerStmt(alter) => with_arguments(alter.object.as_deref()),
        Node::CommentStmt(comment) => with_arguments(comment.object.as_deref()),
        _ => None,
    };
    let mut consulted = Consulted::new();
    let name = name.expect("the grammar gives a name");
    let routine = lookup::existing_routine(binder, name, kind, &mut consulted)?;
    let action = routine_action(binder, node, &routine)?;
    let tag = if matches!(action, RoutineAction::Comment(_)) { "COMMENT" } else { kind.tags().0 };
    let (targets, notices) = (vec![routine], Vec::new());
    let qualified = vec![strings_of(&name.objname).join(".")];
    Ok(Some(change(RoutineChange { tag, targets, consulted, qualified, notices, action })))
}

fn routine_action(
    binder: &mut Binder<'_>,
    node: &Node,
    routine: &Routine,
) -> Result<RoutineAction> {
    Ok(match node {
        Node::AlterFunctionStmt(_) if routine.aggregate.is_some() => {
            return Err(aggregate_error(routine));
        }
        Node::AlterFunctionStmt(alter) => RoutineAction::Alter(options::routine_options(
            &binder.context,
            &alter.actions,
            routine.is_procedure,
        )?),
        Node::RenameStmt(rename) => {
            RoutineAction::Move((routine.schema.clone(), rename.newname.clone()))
        }
        Node::AlterObjectSchemaStmt(alter) => {
            refuse_moves(&routine.schema)?;
            refuse_moves(&alter.newschema)?;
            RoutineAction::Move(create::new_routine_name(
                binder.resolver(),
                &[&alter.newschema, &routine.name],
            )?)
        }
        Node::AlterOwnerStmt(alter) => {
            let owner = alter.newowner.as_ref().expect("OWNER TO has a role");
            RoutineAction::SetOwner(objects::existing_role(binder, owner)?.name.clone())
        }
        Node::CommentStmt(comment) => {
            RoutineAction::Comment(Some(comment.comment.clone()).filter(|text| !text.is_empty()))
        }
        _ => unreachable!("the caller matched the variant"),
    })
}

fn drop_routines(
    binder: &mut Binder<'_>,
    drop: &protobuf::DropStmt,
    kind: RoutineKind,
) -> Result<Body> {
    let (mut consulted, mut notices) = (Consulted::new(), Vec::new());
    let mut targets: Vec<Arc<Routine>> = Vec::new();
    for name in drop.objects.iter().filter_map(|node| with_arguments(Some(node))) {
        let found = if drop.missing_ok {
            lookup::find_routine(binder, name, kind, &mut consulted)
        } else {
            lookup::existing_routine(binder, name, kind, &mut consulted).map(Some)
        };
        let absent = [sqlstate::INVALID_SCHEMA_NAME, sqlstate::UNDEFINED_OBJECT];
        match found {
            Ok(Some(routine)) if routine.aggregate.is_some() && kind == RoutineKind::Function => {
                return Err(aggregate_error(&routine)
                    .with_hint("Use DROP AGGREGATE to drop aggregate functions."));
            }
            Ok(Some(routine)) if targets.contains(&routine) => {}
            Ok(Some(routine)) => targets.push(routine),
            Ok(None) => notices.push(lookup::skipped(name, kind)),
            Err(error) if drop.missing_ok && absent.contains(&error.sqlstate) => {
                notices.push(format!("{}, skipping", error.message));
            }
            Err(error) => return Err(error),
        }
    }
    let cascades = drop.behavior() == DropBehavior::DropCascade;
    let action = RoutineAction::Drop { cascades };
    let names = drop.objects.iter().filter_map(|node| with_arguments(Some(node)));
    let qualified = names.map(|name| strings_of(&name.objname).join(".")).collect();
    Ok(change(RoutineChange { tag: kind.tags().1, targets, consulted, qualified, notices, action }))
}

/// The routine's name in a statement.
pub(super) fn with_arguments(node: Option<&protobuf::Node>) -> Option<&protobuf::ObjectWithArgs> {
    match node_of(node)? {
        Node::ObjectWithArgs(name) => Some(name),
        _ => None,
    }
}

fn change(change: RoutineChange) -> Body {
    Body::Schema(SchemaChange::Routine(Box::new(change)))
}

fn invalid(message: impl Into<String>) -> Error {
    Error::new(sqlstate::INVALID_FUNCTION_DEFINITION, message)
}

fn aggregate_error(routine: &Routine) -> Error {
    Error::new(
        sqlstate::WRONG_OBJECT_TYPE,
        format!("\"{}\" is an aggregate function", routine.name),
    )
}
