//! Binds CREATE, ALTER and DROP DATABASE. Further checks follow when the change runs.

use pg_query::protobuf::{self, DefElem, ObjectType};
use phantom_base::{Error, Result, sqlstate};
use phantom_query::catalog::PLACE_MARK;

use super::key;
use crate::bind::{Binder, Node, inner, strings_of, words};
use crate::schema::{DatabaseAction, DatabaseChange, DefaultGrant, Granted, SchemaChange};
use crate::statement::Body;

/// PostgreSQL's template databases. Here every new database starts empty.
const TEMPLATES: [&str; 2] = ["template0", "template1"];

fn change(name: &str, action: DatabaseAction) -> Body {
    let change = DatabaseChange { name: name.to_owned(), action };
    Body::Schema(SchemaChange::Database(Box::new(change)))
}

impl Binder<'_> {
    /// Binds a statement if it is about databases.
    pub(in crate::bind) fn database_statement(&self, node: &Node) -> Result<Option<Body>> {
        Ok(Some(match node {
            Node::CreatedbStmt(create) => self.create_database(create)?,
            Node::AlterDatabaseSetStmt(alter) => {
                self.set_in_database(&alter.dbname, None, alter.setstmt.as_ref())?
            }
            Node::DropdbStmt(drop) => self.drop_database(drop)?,
            Node::AlterOwnerStmt(alter) if alter.object_type() == ObjectType::ObjectDatabase => {
                let (Some(Node::String(name)), Some(owner)) =
                    (inner(alter.object.as_deref()), &alter.newowner)
                else {
                    return Ok(None);
                };
                key::known_role(self, Some(owner))?;
                change(&name.sval, DatabaseAction::SetOwner(self.role_name(owner)?))
            }
            Node::RenameStmt(rename) if rename.rename_type() == ObjectType::ObjectDatabase => {
                if rename.subname == self.database() {
                    let message = "current database cannot be renamed";
                    return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
                }
                refuse_first(&rename.subname)?;
                check_name(&rename.newname)?;
                change(&rename.subname, DatabaseAction::Rename(rename.newname.clone()))
            }
            Node::CommentStmt(comment) if comment.objtype() == ObjectType::ObjectDatabase => {
                let Some(Node::String(name)) = inner(comment.object.as_deref()) else {
                    return Ok(None);
                };
                refuse_first(&name.sval)?;
                let text = Some(comment.comment.clone()).filter(|text| !text.is_empty());
                change(&name.sval, DatabaseAction::Comment(text))
            }
            _ => return Ok(None),
        }))
    }

    /// ALTER DATABASE .. SET, or ALTER ROLE .. IN DATABASE .. SET.
    pub(super) fn set_in_database(
        &self,
        name: &str,
        role: Option<String>,
        set: Option<&protobuf::VariableSetStmt>,
    ) -> Result<Body> {
        let setting = self.initial_setting(set)?;
        // Login rules belong to roles, and a database's owner must not choose the role of other sessions.
        if let Some((name, _)) = &setting
            && [crate::settings::LOGIN_FROM, "role", "session_authorization"]
                .contains(&name.as_str())
        {
            return Err(Error::unsupported(format!("parameter \"{name}\" for a database")));
        }
        Ok(change(name, DatabaseAction::Set(role, setting)))
    }

    /// ALTER DEFAULT PRIVILEGES, which the current database stores.
    pub(super) fn default_privileges(
        &mut self,
        alter: &protobuf::AlterDefaultPrivilegesStmt,
    ) -> Result<Body> {
        let Body::Schema(SchemaChange::Grant(grant)) =
            self.grant_rights(alter.action.as_ref().expect("the grammar gives a grant"))?
        else {
            unreachable!("a grant is bound as one")
        };
        let (mut owners, mut schemas) = (Vec::new(), Vec::new());
        for option in &alter.options {
            let Some(Node::DefElem(option)) = inner(Some(option)) else { continue };
            let Some(Node::List(list)) = inner(option.arg.as_deref()) else { continue };
            for item in &list.items {
                match &item.node {
                    Some(Node::RoleSpec(role)) => {
                        key::known_role(self, Some(role))?;
                        owners.push(self.role_name(role)?);
                    }
                    Some(Node::String(name)) => {
                        self.check_schema(&name.sval)?;
                        schemas.extend(self.context.catalog.schema_oid(&name.sval));
                    }
                    other => return Err(Error::unsupported(words::of(other.as_ref()))),
                }
            }
        }
        let refusal = match grant.to {
            Granted::Schemas if !schemas.is_empty() => {
                "cannot use IN SCHEMA clause when using GRANT/REVOKE ON SCHEMAS"
            }
            to if grant.rights & !to.all() != 0 => "invalid privilege type USAGE for relation",
            _ if grant.is_option
                && !grant.revokes
                && grant.grantees.iter().any(String::is_empty) =>
            {
                "grant options can only be granted to roles"
            }
            _ => "",
        };
        if !refusal.is_empty() {
            return Err(Error::new(sqlstate::INVALID_GRANT_OPERATION, refusal));
        }
        owners.extend(owners.is_empty().then(|| self.context.role.to_owned()));
        schemas.extend(schemas.is_empty().then_some(0));
        self.dependencies.is_single_use = true;
        Ok(change(
            self.database(),
            DatabaseAction::DefaultGrant(DefaultGrant { owners, schemas, grant: *grant }),
        ))
    }

    fn create_database(&self, create: &protobuf::CreatedbStmt) -> Result<Body> {
        check_name(&create.dbname)?;
        let mut owner = self.context.role.to_owned();
        for option in &create.options {
            let Some(Node::DefElem(option)) = inner(Some(option)) else { continue };
            let word = word_of(option);
            let is_known = match option.defname.as_str() {
                "owner" => {
                    if self.context.catalog.role(&word).is_none() {
                        let message = format!("role \"{word}\" does not exist");
                        return Err(Error::new(sqlstate::UNDEFINED_OBJECT, message));
                    }
                    owner.clone_from(&word);
                    true
                }
                "template" => TEMPLATES.contains(&word.as_str()),
                "encoding" => ["utf8", "utf-8", "unicode", "6"].contains(&&*word.to_lowercase()),
                "lc_collate" | "locale" => matches!(word.as_str(), "C" | "POSIX" | "C.UTF-8"),
                "lc_ctype" => matches!(word.as_str(), "C" | "C.UTF-8" | "C.utf8"),
                "locale_provider" => word == "libc",
                "strategy" | "tablespace" | "oid" => true,
                "connection_limit" => word == "-1",
                "is_template" => word == "false",
                "allow_connections" => word == "true",
                _ => false,
            };
            if !is_known && !word.is_empty() {
                let name = option.defname.to_uppercase();
                return Err(Error::unsupported(format!("CREATE DATABASE with {name} {word}")));
            }
        }
        Ok(change(&create.dbname, DatabaseAction::Create(owner)))
    }

    fn drop_database(&self, drop: &protobuf::DropdbStmt) -> Result<Body> {
        let name = &drop.dbname;
        if name == self.database() {
            let message = "cannot drop the currently open database";
            return Err(Error::new(sqlstate::OBJECT_IN_USE, message));
        }
        refuse_first(name)?;
        // FORCE is the only option.
        let (if_exists, is_forced) = (drop.missing_ok, !drop.options.is_empty());
        Ok(change(name, DatabaseAction::Drop { if_exists, is_forced }))
    }
}

/// An option's value as text, whatever its syntax; empty for DEFAULT.
fn word_of(option: &DefElem) -> String {
    match inner(option.arg.as_deref()) {
        Some(Node::String(text)) => text.sval.clone(),
        Some(Node::Integer(number)) => number.ival.to_string(),
        Some(Node::Boolean(value)) => value.boolval.to_string(),
        Some(Node::TypeName(name)) => strings_of(&name.names).join("."),
        None => String::new(),
        absent => words::of(absent).to_owned(),
    }
}

/// Refuses changes to the initial database.
fn refuse_first(name: &str) -> Result<()> {
    if name == phantom_query::catalog::Database::first().name {
        return Err(Error::unsupported(format!("a change of the database {name}")));
    }
    Ok(())
}

fn check_name(name: &str) -> Result<()> {
    if TEMPLATES.contains(&name) {
        let message = format!("database \"{name}\" already exists");
        return Err(Error::new(sqlstate::DUPLICATE_DATABASE, message));
    }
    if name.contains(PLACE_MARK) {
        return Err(Error::new(sqlstate::INVALID_NAME, "a name with a control character"));
    }
    Ok(())
}
