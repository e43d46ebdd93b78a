//! Binds GRANT and REVOKE of privileges. Further checks follow when the change
//! runs.

use pg_query::protobuf::{self, DropBehavior, GrantTargetType, ObjectType, RoleSpecType};
use phantom_base::{Error, Result, sqlstate};
use phantom_query::catalog::{Database, Routine};
use phantom_types::Right;

use super::key;
use super::routine::{Consulted, RoutineKind, lookup};
use crate::bind::{Binder, Node, inner, string_of, words};
use crate::schema::{GrantChange, Granted, SchemaChange, TableName};
use crate::statement::Body;

impl Binder<'_> {
    pub(super) fn grant_rights(&mut self, grant: &protobuf::GrantStmt) -> Result<Body> {
        let verb = if grant.is_grant { "GRANT" } else { "REVOKE" };
        let to = match grant.objtype() {
            ObjectType::ObjectTable => Granted::Tables,
            ObjectType::ObjectSequence => Granted::Sequences,
            ObjectType::ObjectSchema => Granted::Schemas,
            ObjectType::ObjectDatabase => Granted::Databases,
            other => match RoutineKind::of(other) {
                Some(kind) => Granted::Routines(kind.is_procedure()),
                None => {
                    return Err(Error::unsupported(format!("{verb} ON {}", words::object(other))));
                }
            },
        };
        if grant.grantor.is_some() {
            return Err(Error::unsupported("GRANTED BY"));
        }
        let (mut names, mut all_in) = (Vec::new(), Vec::new());
        if grant.targtype() == GrantTargetType::AclTargetAllInSchema {
            all_in.extend(grant.objects.iter().filter_map(string_of).map(str::to_owned));
            all_in.iter().try_for_each(|schema| self.check_schema(schema))?;
            names = GrantChange::all_of(self.context.catalog, to, &all_in);
        } else {
            for object in &grant.objects {
                names.push(match (inner(Some(object)), RoutineKind::of(grant.objtype())) {
                    (Some(Node::ObjectWithArgs(name)), Some(kind)) => {
                        let routine =
                            lookup::existing_routine(self, name, kind, &mut Consulted::new())?;
                        (Routine::names_of(&routine.schema), routine.unique_name())
                    }
                    _ => self.granted_name(object, to)?,
                });
            }
        }
        let rights = granted_rights(&grant.privileges, to)?;
        let mut grantees = Vec::with_capacity(grant.grantees.len());
        for role in &grant.grantees {
            let Some(Node::RoleSpec(role)) = inner(Some(role)) else { continue };
            if role.roletype() == RoleSpecType::RolespecPublic {
                grantees.push(String::new());
            } else {
                key::known_role(self, Some(role))?;
                grantees.push(self.role_name(role)?);
            }
        }
        Ok(Body::Schema(SchemaChange::Grant(Box::new(GrantChange {
            by: self.context.role.to_owned(),
            to,
            names,
            all_in,
            rights,
            grantees,
            is_option: grant.grant_option,
            revokes: !grant.is_grant,
            cascades: grant.behavior() == DropBehavior::DropCascade,
        }))))
    }

    fn granted_name(&self, object: &protobuf::Node, to: Granted) -> Result<TableName> {
        match inner(Some(object)) {
            Some(Node::RangeVar(range)) => {
                let table = self.relation(&range.schemaname, &range.relname);
                let table = table.ok_or_else(|| {
                    let message = format!("relation \"{}\" does not exist", range.relname);
                    Error::new(sqlstate::UNDEFINED_TABLE, message)
                })?;
                Ok((table.schema.clone(), table.name.clone()))
            }
            Some(Node::String(database)) if to == Granted::Databases => {
                let name = &database.sval;
                if self.context.catalog.database_named(name).is_none() {
                    let message = format!("database \"{name}\" does not exist");
                    return Err(Error::new(sqlstate::INVALID_CATALOG_NAME, message));
                }
                Ok((Database::SCHEMA.to_owned(), name.clone()))
            }
            Some(Node::String(schema)) => {
                self.check_schema(&schema.sval)?;
                Ok((String::new(), schema.sval.clone()))
            }
            absent => Err(Error::unsupported(words::of(absent))),
        }
    }
}

/// The bitmask of the named privileges; 0 means ALL.
fn granted_rights(named: &[protobuf::Node], to: Granted) -> Result<u16> {
    let mut rights = 0;
    for right in named {
        let Some(Node::AccessPriv(right)) = inner(Some(right)) else { continue };
        if !right.cols.is_empty() {
            return Err(Error::unsupported("a column privilege"));
        }
        let name = &right.priv_name;
        let found = Right::named(name).ok_or_else(|| {
            let message = format!("unrecognized privilege type \"{name}\"");
            Error::new(sqlstate::SYNTAX_ERROR, message)
        })?;
        // A table may turn out to be a sequence.
        let (all, kind) = match to {
            Granted::Tables => (Right::OF_TABLES | Right::OF_SEQUENCES, "relation"),
            Granted::Sequences => (Right::OF_SEQUENCES, "sequence"),
            Granted::Schemas => (Right::OF_SCHEMAS, "schema"),
            Granted::Databases => (Right::OF_DATABASES, "database"),
            Granted::Routines(Some(false)) => (to.all(), "function"),
            Granted::Routines(Some(true)) => (to.all(), "procedure"),
            Granted::Routines(None) => (to.all(), "routine"),
        };
        if all & found as u16 == 0 {
            let message = format!("invalid privilege type {} for {kind}", name.to_uppercase());
            return Err(Error::new(sqlstate::INVALID_GRANT_OPERATION, message));
        }
        rights |= found as u16;
    }
    Ok(rights)
}
