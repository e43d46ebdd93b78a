//! Prepares the statements that the control plane interprets from their syntax trees.
//!
//! Most need only a line in `describe`. The binder still resolves names that depend on the search path, reads
//! values that depend on settings, and removes passwords.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{
    self, GrantTargetType, ObjectType, PublicationObjSpecType as TargetSetCalls, VariableSetKind,
};
use phantom_base::cbor::named;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::access::{check_owner, check_usage};
use phantom_binder::bind::resolver::Resolver;
use phantom_binder::bind::utility::setting_words;
use phantom_binder::bind::{BindContext, Binder, node_of, objects, string_of, strings_of};
use phantom_catalog::{Routine, Table};
use phantom_parser::words;
use phantom_statement::Body;
use phantom_statement::dependencies::Dependencies;
use phantom_statement::schema::{
    Delegated, Password, SchemaChange, Scope, SessionNames, TableName,
};
use phantom_types::{Datum, FIRST_USER_OID, NO_TYPMOD, TypeId, format};

use super::like::is_composite_type;
use super::routine::{Consulted, RoutineKind, lookup};

/// The command tag and the scope of a statement, if it is delegated.
fn describe(node: &Node) -> Option<(&'static str, Scope)> {
    use ObjectType as O;
    use Scope::{Cluster, ClusterOutsideTransaction, Database};
    Some(match node {
        Node::CreateRoleStmt(_) => ("CREATE ROLE", Cluster),
        Node::AlterRoleStmt(_) | Node::AlterRoleSetStmt(_) => ("ALTER ROLE", Cluster),
        Node::RenameStmt(rename) if rename.rename_type() == O::ObjectRole => {
            ("ALTER ROLE", Cluster)
        }
        Node::DropRoleStmt(_) => ("DROP ROLE", Cluster),
        Node::GrantRoleStmt(grant) if grant.is_grant => ("GRANT ROLE", Cluster),
        Node::GrantRoleStmt(_) => ("REVOKE ROLE", Cluster),

        Node::GrantStmt(grant) if grant.is_grant => ("GRANT", Database),
        Node::GrantStmt(_) => ("REVOKE", Database),
        Node::AlterDefaultPrivilegesStmt(_) => ("ALTER DEFAULT PRIVILEGES", Database),
        Node::ReassignOwnedStmt(_) => ("REASSIGN OWNED", Database),
        Node::DropOwnedStmt(_) => ("DROP OWNED", Database),

        Node::CreatedbStmt(_) => ("CREATE DATABASE", ClusterOutsideTransaction),
        Node::AlterDatabaseStmt(_) | Node::AlterDatabaseSetStmt(_) => ("ALTER DATABASE", Cluster),
        Node::RenameStmt(rename) if rename.rename_type() == O::ObjectDatabase => {
            ("ALTER DATABASE", Cluster)
        }
        Node::AlterOwnerStmt(alter) if alter.object_type() == O::ObjectDatabase => {
            ("ALTER DATABASE", Cluster)
        }
        Node::DropdbStmt(_) => ("DROP DATABASE", ClusterOutsideTransaction),

        Node::CreatePublicationStmt(_) => ("CREATE PUBLICATION", Database),
        Node::AlterPublicationStmt(_) => ("ALTER PUBLICATION", Database),
        Node::RenameStmt(rename) if rename.rename_type() == O::ObjectPublication => {
            ("ALTER PUBLICATION", Database)
        }
        Node::AlterOwnerStmt(alter) if alter.object_type() == O::ObjectPublication => {
            ("ALTER PUBLICATION", Database)
        }
        Node::DropStmt(removal) if removal.remove_type() == O::ObjectPublication => {
            ("DROP PUBLICATION", Database)
        }

        Node::DefineStmt(define) if define.kind() == O::ObjectCollation => {
            ("CREATE COLLATION", Database)
        }
        Node::AlterCollationStmt(_) => ("ALTER COLLATION", Database),
        Node::RenameStmt(rename) if rename.rename_type() == O::ObjectCollation => {
            ("ALTER COLLATION", Database)
        }
        Node::AlterOwnerStmt(alter) if alter.object_type() == O::ObjectCollation => {
            ("ALTER COLLATION", Database)
        }
        Node::AlterObjectSchemaStmt(alter) if alter.object_type() == O::ObjectCollation => {
            ("ALTER COLLATION", Database)
        }
        Node::DropStmt(removal) if removal.remove_type() == O::ObjectCollation => {
            ("DROP COLLATION", Database)
        }

        Node::ReindexStmt(_) => ("REINDEX", Database),
        Node::ClusterStmt(cluster) if cluster.relation.is_none() => {
            ("CLUSTER", ClusterOutsideTransaction)
        }
        Node::ClusterStmt(_) => ("CLUSTER", Database),
        Node::CreateExtensionStmt(_) => ("CREATE EXTENSION", Database),
        Node::DropStmt(removal) if removal.remove_type() == O::ObjectExtension => {
            ("DROP EXTENSION", Database)
        }
        Node::CommentStmt(comment) => ("COMMENT", scope_of_comment(comment.objtype())?),
        _ => (super::statistics::tag_of(node)?, Database),
    })
}

fn scope_of_comment(on: ObjectType) -> Option<Scope> {
    use ObjectType as O;
    match on {
        O::ObjectRole | O::ObjectDatabase => Some(Scope::Cluster),
        O::ObjectSchema
        | O::ObjectExtension
        | O::ObjectCollation
        | O::ObjectStatisticExt
        | O::ObjectTable
        | O::ObjectSequence
        | O::ObjectIndex
        | O::ObjectView
        | O::ObjectMatview
        | O::ObjectColumn
        | O::ObjectTabconstraint => Some(Scope::Database),
        _ => None,
    }
}

/// Binds a statement if it is delegated.
pub(super) fn statement(binder: &mut Binder<'_>, node: &Node) -> Result<Option<Body>> {
    let Some((tag, scope)) = describe(node) else { return Ok(None) };
    let settings = binder.context.settings;
    let database = binder.context.database();
    let session = SessionNames {
        role: binder.context.role.to_owned(),
        session_role: settings.session_role().to_owned(),
        database: database.to_owned(),
        temporary_schema: settings.temporary_schema().to_string(),
    };
    let steps = phantom_binder::bind::large_objects::steps_for_owners(binder, node);
    let mut bound = Delegated { tag, scope, session, steps, ..Delegated::default() };

    let mut tree = node.clone();
    match &mut tree {
        _ if super::collation::resolve(binder, node, &mut bound)?
            || super::statistics::resolve(binder, node, &mut bound)? => {}
        Node::CreateRoleStmt(protobuf::CreateRoleStmt { options, .. })
        | Node::AlterRoleStmt(protobuf::AlterRoleStmt { options, .. }) => {
            role_values(&binder.context, &mut binder.dependencies, options, &mut bound)?;
        }
        Node::AlterRoleSetStmt(alter) => {
            bound.setting_value = setting_value(&binder.context, alter.setstmt.as_ref())?;
        }
        Node::AlterDatabaseSetStmt(alter) => {
            bound.setting_value = setting_value(&binder.context, alter.setstmt.as_ref())?;
        }
        Node::GrantStmt(grant)
        | Node::AlterDefaultPrivilegesStmt(protobuf::AlterDefaultPrivilegesStmt {
            action: Some(grant),
            ..
        }) => {
            bound.names = take_granted(binder, grant)?;
        }
        Node::CreatePublicationStmt(create) => {
            bound.names = take_published(binder, &mut create.pubobjects)?;
        }
        Node::AlterPublicationStmt(alter) => {
            bound.names = take_published(binder, &mut alter.pubobjects)?;
        }
        Node::CommentStmt(comment) => {
            bound.names.extend(commented_relation(binder.resolver(), comment)?);
        }
        Node::ReindexStmt(statement) => {
            let reindex = bound.reindex.insert(super::reindex::bind(binder, statement)?);
            let tables = reindex.tables.iter();
            bound.names = tables.map(|table| (table.schema.clone(), table.name.clone())).collect();
        }
        Node::DropRoleStmt(removal) => {
            bound.searched_tables =
                phantom_binder::bind::large_objects::searched_tables(&binder.context);
            for role in &removal.roles {
                if let Some(Node::RoleSpec(role)) = &role.node {
                    bound.dropped_roles.push(role.rolename.clone());
                }
            }
        }
        Node::DropOwnedStmt(removal) => {
            bound.dropped_owners = roles_with_held_privileges(binder, &removal.roles)?;
        }
        Node::ClusterStmt(protobuf::ClusterStmt { relation: Some(range), .. }) => {
            let table = relation_of(binder.resolver(), range)?;
            bound.names.push((table.schema.clone(), table.name.clone()));
        }
        _ => {}
    }
    // The handler gets the bound keys. Their syntax may be nested deeply.
    if let Node::CreateStatsStmt(create) = &mut tree {
        create.exprs.clear();
    }
    bound.tree = named::encode(&tree);
    Ok(Some(Body::Schema(SchemaChange::Delegated(Box::new(bound)))))
}

/// The relation that a statement names, which may be of any kind.
pub(super) fn relation_of(
    resolver: Resolver<'_>,
    range: &protobuf::RangeVar,
) -> Result<Arc<Table>> {
    let mut parts = vec![&*range.catalogname, &range.schemaname, &range.relname];
    parts.retain(|part| !part.is_empty());
    objects::existing_relation(resolver, &parts)
}

/// The OIDs of the named roles whose privileges the current role has, except built-in ones.
/// The handler refuses the other roles.
fn roles_with_held_privileges(binder: &Binder<'_>, roles: &[protobuf::Node]) -> Result<Vec<u32>> {
    let mut oids = Vec::new();
    for role in roles {
        let Some(Node::RoleSpec(role)) = &role.node else { continue };
        let role = objects::existing_role(binder, role)?;
        if role.oid >= FIRST_USER_OID
            && check_owner(&binder.context, role.oid, "role", &role.name).is_ok()
        {
            oids.push(role.oid);
        }
    }
    Ok(oids)
}

/// Reads VALID UNTIL, and moves the password out of the syntax tree.
fn role_values(
    context: &BindContext<'_>,
    dependencies: &mut Dependencies,
    options: &mut [protobuf::Node],
    bound: &mut Delegated,
) -> Result<()> {
    for option in options {
        let Some(Node::DefElem(option)) = &mut option.node else { continue };
        if option.defname == "password" {
            // Neither the statement's plan nor its text may be cached.
            dependencies.is_single_use = true;
            bound.password =
                option.arg.take().as_deref().and_then(string_of).map(password).transpose()?;
        } else if option.defname == "validUntil" {
            let text = option.arg.as_deref().and_then(string_of).unwrap_or_default();
            match format::read_text(TypeId::TIMESTAMPTZ, NO_TYPMOD, text, context.eval)? {
                Datum::TimestampTz(instant) => bound.valid_until = Some(instant),
                other => unreachable!("expected a timestamptz, found {other:?}"),
            }
        }
    }
    Ok(())
}

fn password(text: &str) -> Result<Password> {
    let digits = text.strip_prefix("md5").filter(|digits| digits.len() == 32);
    if digits.is_some_and(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit())) {
        return Err(Error::unsupported("a password that was hashed with MD5")
            .with_hint("Give the plain password; it is stored as SCRAM-SHA-256."));
    }
    // An empty password clears the old one, with a notice.
    Ok(if text.is_empty() {
        Password::Hashed(String::new())
    } else {
        Password::Plaintext(text.to_owned())
    })
}

/// The value of a setting that sessions begin with; `None` for RESET, and for one that is not stored.
fn setting_value(
    context: &BindContext<'_>,
    set: Option<&protobuf::VariableSetStmt>,
) -> Result<Option<String>> {
    let set = set.expect("the statement has SET");
    let name = set.name.to_ascii_lowercase();
    let value = match set.kind() {
        VariableSetKind::VarResetAll => return Ok(None),
        VariableSetKind::VarReset | VariableSetKind::VarSetDefault => None,
        VariableSetKind::VarSetValue => Some(setting_words(set, &name)?.join(", ")),
        _ => return Err(Error::unsupported("SET .. FROM CURRENT for a role or a database")),
    };
    // The settings of PostgreSQL's log change no result, and must not stop the restore of a dump.
    if name.starts_with("log_") && phantom_settings::is_foreign(&name) {
        return Ok(None);
    }
    // Report an unknown setting or an invalid value now, not at the next login.
    context.settings.check_for_role(&name, value.as_deref())?;
    Ok(value)
}

/// Resolves the relations, routines or types that a GRANT names, and removes them from its syntax tree.
fn take_granted(
    binder: &mut Binder<'_>,
    grant: &mut protobuf::GrantStmt,
) -> Result<Vec<TableName>> {
    let routine_kind = RoutineKind::of(grant.objtype());
    match grant.objtype() {
        ObjectType::ObjectSchema | ObjectType::ObjectDatabase => return Ok(Vec::new()),
        ObjectType::ObjectTable
        | ObjectType::ObjectSequence
        | ObjectType::ObjectType
        | ObjectType::ObjectDomain => {}
        _ if routine_kind.is_some() => {}
        other => {
            let verb = if grant.is_grant { "GRANT" } else { "REVOKE" };
            return Err(Error::unsupported(format!("{verb} ON {}", words::object(other))));
        }
    }
    if grant.targtype() == GrantTargetType::AclTargetAllInSchema {
        strings_of(&grant.objects)
            .into_iter()
            .try_for_each(|schema| check_usage(binder.resolver(), schema))?;
        return Ok(Vec::new());
    }

    let resolve = |object: protobuf::Node| match (object.node, routine_kind) {
        (Some(Node::ObjectWithArgs(name)), Some(kind)) => {
            let routine = lookup::existing_routine(binder, &name, kind, &mut Consulted::new())?;
            Ok((Routine::names_of(&routine.schema), routine.unique_name()))
        }
        (Some(Node::List(name)), _) => {
            super::user_type::granted_type(binder.resolver(), &strings_of(&name.items))
        }
        (Some(Node::RangeVar(range)), _) => {
            let table =
                binder.resolver().relation(&range.schemaname, &range.relname).ok_or_else(|| {
                    let message = format!("relation \"{}\" does not exist", range.relname);
                    Error::new(sqlstate::UNDEFINED_TABLE, message)
                })?;
            Ok((table.schema.clone(), table.name.clone()))
        }
        (other, _) => Err(Error::unsupported(words::of(other.as_ref()))),
    };
    std::mem::take(&mut grant.objects).into_iter().map(resolve).collect()
}

/// Resolves the tables of a publication with their children, and removes them from its syntax tree.
fn take_published(
    binder: &mut Binder<'_>,
    publication_objects: &mut [protobuf::Node],
) -> Result<Vec<TableName>> {
    binder.dependencies.is_single_use = true;
    let mut names = Vec::new();
    for object in publication_objects {
        let Some(Node::PublicationObjSpec(object)) = &mut object.node else { continue };
        if object.pubobjtype() == TargetSetCalls::PublicationobjTablesInCurSchema {
            object.name = binder.resolver().first_schema()?;
            object.set_pubobjtype(TargetSetCalls::PublicationobjTablesInSchema);
        }
        let Some(published) = object.pubtable.take() else { continue };
        if published.where_clause.is_some() {
            return Err(Error::unsupported("a row filter in a publication"));
        }
        if !published.columns.is_empty() {
            return Err(Error::unsupported("a column list in a publication"));
        }
        let range = published.relation.expect("a published table has a name");
        let table = relation_of(binder.resolver(), &range)?;
        let has_children = range.inh && table.partitioning.is_none();
        let family =
            if has_children { binder.context.catalog.family(&table) } else { vec![&table] };
        names.extend(family.iter().map(|table| (table.schema.clone(), table.name.clone())));
    }
    Ok(names)
}

/// The table that stores a comment, if its object is a relation or a part of one.
fn commented_relation(
    resolver: Resolver<'_>,
    comment: &protobuf::CommentStmt,
) -> Result<Option<TableName>> {
    let Some(Node::List(list)) = node_of(comment.object.as_deref()) else { return Ok(None) };
    let mut names = strings_of(&list.items);
    if matches!(comment.objtype(), ObjectType::ObjectColumn | ObjectType::ObjectTabconstraint) {
        names.pop();
    }
    if comment.objtype() == ObjectType::ObjectColumn
        && objects::existing_relation(resolver, &names).is_err()
        && let Some((name, qualifiers)) = names.split_last()
        && is_composite_type(resolver, qualifiers.last().copied().unwrap_or_default(), name)
    {
        return Err(Error::unsupported("COMMENT ON COLUMN of a composite type"));
    }
    let table = match comment.objtype() {
        ObjectType::ObjectIndex => objects::indexed_table(resolver, &names)?,
        _ => objects::existing_relation(resolver, &names)?,
    };
    Ok(Some((table.schema.clone(), table.name.clone())))
}
