//! Binds the system relations and statements that concern large objects.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, ObjectType, RoleSpecType};
use phantom_base::{Error, Result, SqlState, sqlstate};
use phantom_catalog::large_objects::{COMMENT, GRANT, SCHEMA, SET_OWNER, object_tables};
use phantom_catalog::{PUBLIC_ROLE, Role};
use phantom_statement::routine::staged::Verb;
use phantom_statement::schema::{Step, StepKind};
use phantom_types::Right;

use super::routines::block_statement;
use super::{BindContext, Binder, BoundStatement, Resolver, node_of, objects};

/// Whether a schema is that of large objects, and the role is a superuser.
pub fn may_create_schema(context: &BindContext<'_>, name: &str) -> bool {
    let catalog = context.catalog;
    name == SCHEMA && catalog.role(context.role).is_some_and(|role| catalog.is_superuser(role.oid))
}

/// The FROM item that has the rows of `pg_largeobject`, `pg_largeobject_metadata` or `pg_description`, once large
/// objects have any.
///
/// # Errors
/// `0A000` in a view or policy, which would stay bound to whichever relation holds the rows now.
pub(super) fn stored_range(
    binder: &Binder<'_>,
    range: &protobuf::RangeVar,
) -> Result<Option<Node>> {
    let name = &range.relname;
    let is_in_view = binder.routines.is_printed || !binder.source.views.is_empty();
    if !(name.starts_with("pg_largeobject") || name == "pg_description" && !is_in_view)
        || binder
            .resolver()
            .relation(&range.schemaname, name)
            .is_none_or(|table| table.schema != "pg_catalog")
    {
        return Ok(None);
    }
    binder.resolver().record_lookup((SCHEMA.to_owned(), name.clone()));
    if binder.context.catalog.table(SCHEMA, name).is_none() {
        return Ok(None);
    }
    if is_in_view {
        return Err(binder.unsupported(range.location, format!("{name} in a view")));
    }
    Ok(Some(Node::RangeVar(protobuf::RangeVar { schemaname: SCHEMA.to_owned(), ..range.clone() })))
}

/// Whether a large object of the database has ever had a comment.
pub(super) fn has_comments(resolver: Resolver<'_>) -> bool {
    resolver.record_lookup((SCHEMA.to_owned(), "pg_description".to_owned()));
    resolver.context.catalog.table(SCHEMA, "pg_description").is_some()
}

/// Whether a statement changes the owner, the privileges or the comment of large objects.
pub(super) fn are_changed_by(node: &Node) -> bool {
    let kind = match node {
        Node::AlterOwnerStmt(alter) => alter.object_type(),
        Node::GrantStmt(grant) => grant.objtype(),
        Node::CommentStmt(comment) => comment.objtype(),
        _ => return false,
    };
    kind == ObjectType::ObjectLargeobject
}

/// Binds such a statement as a call of a function.
pub(super) fn change(binder: &mut Binder<'_>, node: &Node) -> Result<BoundStatement> {
    let (tag, call) = match node {
        Node::AlterOwnerStmt(alter) => {
            let role = alter.newowner.as_ref().expect("OWNER TO names a role");
            let owner = objects::existing_role(binder, role)?.oid;
            (
                "ALTER LARGE OBJECT",
                format!("{SET_OWNER}('{}', '{owner}')", number_of(alter.object.as_deref())),
            )
        }
        Node::CommentStmt(comment) => {
            let text = comment.comment.replace('\'', "''");
            ("COMMENT", format!("{COMMENT}('{}', '{text}')", number_of(comment.object.as_deref())))
        }
        Node::GrantStmt(grant) => {
            (if grant.is_grant { "GRANT" } else { "REVOKE" }, grant_call(binder, grant)?)
        }
        _ => unreachable!("the statement changes no large object"),
    };
    binder.dependencies.is_single_use = true;
    binder.routines.is_used = true;
    Ok(block_statement(&format!("BEGIN PERFORM pg_catalog.{call}; END"), Verb::OnLargeObject(tag)))
}

fn number_of(object: Option<&protobuf::Node>) -> String {
    match node_of(object) {
        Some(Node::Integer(number)) => number.ival.to_string(),
        Some(Node::Float(number)) => number.fval.clone(),
        _ => unreachable!("a number names a large object"),
    }
}

/// The call for each object and role of a GRANT or REVOKE.
fn grant_call(binder: &Binder<'_>, grant: &protobuf::GrantStmt) -> Result<String> {
    if grant.grant_option || grant.grantor.is_some() {
        return Err(Error::unsupported("GRANT OPTION or GRANTED BY for a large object"));
    }
    let mut roles = Vec::new();
    for role in &grant.grantees {
        let Some(Node::RoleSpec(role)) = node_of(Some(role)) else { continue };
        let oid = if role.roletype() == RoleSpecType::RolespecPublic {
            PUBLIC_ROLE
        } else {
            objects::existing_role(binder, role)?.oid
        };
        roles.push(oid.to_string());
    }

    let invalid = |message: String| Err(Error::new(SqlState(*b"0LP01"), message));
    let mut rights =
        if grant.privileges.is_empty() { Right::Select as u16 | Right::Update as u16 } else { 0 };
    for privilege in &grant.privileges {
        let Some(Node::AccessPriv(privilege)) = node_of(Some(privilege)) else { continue };
        rights |= match privilege.priv_name.as_str() {
            _ if !privilege.cols.is_empty() => {
                return invalid("column privileges are only valid for relations".into());
            }
            "select" => Right::Select as u16,
            "update" => Right::Update as u16,
            other => {
                return invalid(format!(
                    "invalid privilege type {} for large object",
                    other.to_uppercase()
                ));
            }
        };
    }

    let objects: Vec<_> = grant.objects.iter().map(|node| number_of(Some(node))).collect();
    let [objects, roles] = [objects, roles]
        .map(|oids| format!("pg_catalog.unnest('{{{}}}'::pg_catalog.oid[])", oids.join(",")));
    Ok(format!("{GRANT}(o, r, {rights}, {}) FROM {objects} o, {roles} r", grant.is_grant))
}

/// The steps with which REASSIGN OWNED moves this database's large objects, DROP OWNED drops them, and DROP ROLE
/// looks for them in all databases.
pub fn steps_for_owners(binder: &mut Binder<'_>, node: &Node) -> Vec<Step> {
    let (roles, new) = match node {
        Node::DropRoleStmt(removal) => (&removal.roles, None),
        Node::DropOwnedStmt(removal) => (&removal.roles, None),
        Node::ReassignOwnedStmt(reassign) => (&reassign.roles, reassign.newrole.as_ref()),
        _ => return Vec::new(),
    };
    binder.dependencies.is_single_use = true;
    let catalog = binder.context.catalog;

    let drops_role = matches!(node, Node::DropRoleStmt(_));

    // Find the tables of objects, each with its database unless that is the session's.
    let mut stores: Vec<_> =
        catalog.table(SCHEMA, "objects").map(|table| (table, None)).into_iter().collect();
    if let Some(cluster) =
        binder.context.session.map(|session| &session.cluster).filter(|_| drops_role)
    {
        for table in
            object_tables(cluster).filter(|table| catalog.table_by_oid(table.oid).is_none())
        {
            let database = cluster.database_by_oid(cluster.database_of(table));
            stores.extend(
                database.map(|database| (table, Some((database.name.clone(), database.oid)))),
            );
        }
    }

    // The statement itself reports unknown roles, before its steps run.
    let new = new.and_then(|role| objects::existing_role(binder, role).ok());
    let existing = roles.iter().filter_map(|role| match node_of(Some(role))? {
        Node::RoleSpec(role) => objects::existing_role(binder, role).ok(),
        _ => None,
    });
    let mut steps = Vec::new();
    for old in existing {
        for (table, database) in &stores {
            let owner = catalog.role_by_oid(table.access.owner).map(|role| role.name.clone());
            let role_steps = match new {
                Some(new) => moves(old, new),
                None if matches!(node, Node::DropOwnedStmt(_)) => removals(old),
                None => vec![search_for(old, database.clone())],
            };
            steps.extend(role_steps.into_iter().map(|step| Step {
                owner: owner.clone(),
                owners_purpose: StepKind::Maintenance,
                ..step
            }));
        }
    }
    steps
}

/// The OIDs of the tables that the steps of DROP ROLE search.
pub fn searched_tables(context: &BindContext<'_>) -> Vec<u32> {
    let of_cluster =
        context.session.into_iter().flat_map(|session| object_tables(&session.cluster));
    of_cluster.chain(context.catalog.table(SCHEMA, "objects")).map(|table| table.oid).collect()
}

/// The steps that give a role's objects to another. Those with grants are changed one at a time.
fn moves(old: &Role, new: &Role) -> Vec<Step> {
    let is_owned = format!("owner OPERATOR(pg_catalog.=) '{}'", old.oid);
    let new = new.oid;
    let texts = [
        format!("SELECT WHERE phantom.hold_role('{new}') IS NULL"),
        format!(
            "UPDATE {SCHEMA}.objects SET owner = '{new}' WHERE {is_owned} AND grantees IS NULL"
        ),
        format!(
            "SELECT FROM {SCHEMA}.objects WHERE CASE WHEN {is_owned} THEN pg_catalog.{SET_OWNER}(oid, '{new}') IS NULL END"
        ),
    ];
    texts.map(Step::of).into()
}

/// The steps that drop a role's objects, and revoke its privileges on the others.
fn removals(role: &Role) -> Vec<Step> {
    let role = role.oid;
    let is_role = format!("'{role}' OPERATOR(pg_catalog.=)");
    let rights = Right::Select as u16 | Right::Update as u16;
    let texts = [
        format!(
            "WITH dropped AS (DELETE FROM {SCHEMA}.objects WHERE {is_role} owner RETURNING oid), \
             uncommented AS (DELETE FROM {SCHEMA}.comments c USING dropped WHERE c.oid OPERATOR(pg_catalog.=) dropped.oid) \
             DELETE FROM {SCHEMA}.pg_largeobject USING dropped WHERE loid OPERATOR(pg_catalog.=) dropped.oid"
        ),
        format!(
            "SELECT FROM {SCHEMA}.objects WHERE CASE WHEN {is_role} ANY (grantees) \
             THEN pg_catalog.{GRANT}(oid, '{role}', {rights}, false) IS NULL END"
        ),
    ];
    texts.map(Step::of).into()
}

/// The step that fails if a role owns an object, or has privileges on one.
fn search_for(role: &Role, database: Option<(String, u32)>) -> Step {
    let is_role = format!("'{}' OPERATOR(pg_catalog.=)", role.oid);
    let rows = format!("{SCHEMA}.objects WHERE {is_role} owner OR {is_role} ANY (grantees)");
    let text = if database.is_some() {
        format!(
            "SELECT pg_catalog.concat('large objects in database ', pg_catalog.current_database()) FROM {rows} LIMIT 1"
        )
    } else {
        let how = format!("CASE WHEN {is_role} owner THEN 'owner of' ELSE 'privileges for' END");
        format!("SELECT pg_catalog.concat({how}, ' large object ', oid) FROM {rows} LIMIT 1")
    };
    let message =
        format!("role \"{}\" cannot be dropped because some objects depend on it", role.name);
    let refusal = Some(Error::new(sqlstate::DEPENDENT_OBJECTS_STILL_EXIST, message));
    Step { refusal, database, ..Step::of(text) }
}
