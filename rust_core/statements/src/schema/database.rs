//! CREATE, ALTER and DROP DATABASE.

use phantom_query::catalog::{Access, CatalogSnapshot, Database, DefaultAccess, Object};

use super::write::Out;
use super::{GrantChange, Granted, Written};

/// A change of a database. Databases share one cluster-wide namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DatabaseChange {
    /// Its name.
    pub name: String,
    /// The action.
    pub action: DatabaseAction,
}

/// An action on a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DatabaseAction {
    /// CREATE DATABASE, with its owner.
    Create(String),
    /// RENAME TO.
    Rename(String),
    /// OWNER TO.
    SetOwner(String),
    /// COMMENT ON DATABASE; `None` removes the comment.
    Comment(Option<String>),
    /// DROP DATABASE, with all its contents.
    Drop {
        /// IF EXISTS.
        if_exists: bool,
        /// FORCE: terminates the sessions that are connected to it.
        is_forced: bool,
    },
    /// SET or RESET, for one role or for all: the name and the value, or `None` for RESET ALL.
    Set(Option<String>, Option<(String, Option<String>)>),
    /// ALTER DEFAULT PRIVILEGES.
    DefaultGrant(DefaultGrant),
}

/// ALTER DEFAULT PRIVILEGES.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DefaultGrant {
    /// The roles whose new objects it concerns.
    pub owners: Vec<String>,
    /// The OIDs of the schemas; 0 is all.
    pub schemas: Vec<u32>,
    /// The GRANT or REVOKE, which names no object.
    pub grant: GrantChange,
}

impl DatabaseChange {
    pub(super) fn tag(&self) -> &'static str {
        match &self.action {
            DatabaseAction::Create(_) => "CREATE DATABASE",
            DatabaseAction::DefaultGrant(_) => "ALTER DEFAULT PRIVILEGES",
            DatabaseAction::Set(Some(_), _) => "ALTER ROLE",
            DatabaseAction::Set(None, _)
            | DatabaseAction::Rename(_)
            | DatabaseAction::SetOwner(_) => "ALTER DATABASE",
            DatabaseAction::Comment(_) => "COMMENT",
            DatabaseAction::Drop { .. } => "DROP DATABASE",
        }
    }

    /// Whether the roles of its settings or default privileges still exist.
    pub(super) fn is_current(&self, catalog: &CatalogSnapshot) -> bool {
        let exists = |name: &String| catalog.role(name).is_some();
        match &self.action {
            DatabaseAction::Set(role, _) => role.iter().all(exists),
            DatabaseAction::DefaultGrant(it) => {
                it.owners.iter().all(exists) && it.grant.is_current(catalog)
            }
            _ => true,
        }
    }

    /// Whether the change cannot run inside a transaction block.
    pub(super) fn is_alone(&self) -> bool {
        matches!(self.action, DatabaseAction::Create(_) | DatabaseAction::Drop { .. })
    }

    /// Whether the database must have no sessions during the change.
    pub fn requires_no_sessions(&self) -> bool {
        matches!(
            self.action,
            DatabaseAction::Rename(_) | DatabaseAction::Drop { is_forced: false, .. }
        )
    }

    /// The existing databases with the current name and with the new one.
    pub fn there<'c>(&self, catalog: &'c CatalogSnapshot) -> Vec<Option<&'c Database>> {
        let new = match &self.action {
            DatabaseAction::Rename(new) => Some(new),
            _ => None,
        };
        let names = [&self.name].into_iter().chain(new);
        names.map(|name| catalog.database_named(name).map(|it| &**it)).collect()
    }

    pub(super) fn write(&self, catalog: &CatalogSnapshot, out: &mut Out<'_>) -> Written {
        let role = |name: &str| catalog.role(name).map_or(0, |role| role.oid);
        let name = &self.name;
        match &self.action {
            DatabaseAction::Create(owner) => {
                out.array(3)?.str("create_database")?.str(name)?.u32(role(owner))?;
            }
            DatabaseAction::Rename(new) => {
                out.array(3)?.str("rename_database")?.str(name)?.str(new)?;
            }
            DatabaseAction::SetOwner(owner) => {
                out.array(3)?.str("own_database")?.str(name)?.u32(role(owner))?;
            }
            DatabaseAction::Set(of, setting) => {
                out.encode(("set_database", name, of.as_deref().map_or(0, role), setting))?;
            }
            DatabaseAction::DefaultGrant(DefaultGrant { owners, schemas, grant }) => {
                let kind = match grant.to {
                    Granted::Routines(_) => "f",
                    Granted::Sequences => "S",
                    Granted::Schemas => "n",
                    Granted::Tables | Granted::Databases => "r",
                };
                let rights = if grant.rights == 0 { grant.to.all() } else { grant.rights };
                let grantees: Vec<u32> = grant.grantees.iter().map(|it| role(it)).collect();
                out.array(4)?.str("grant_in_database")?.str(name)?;
                out.encode((kind, schemas, grantees, rights, grant.is_option, grant.revokes))?;
                out.array(owners.len() as u64)?;
                for owner in owners.iter().map(|it| role(it)) {
                    out.encode(Access {
                        owner,
                        grants: Some(DefaultAccess::built_in(kind, owner)),
                    })?;
                }
            }
            DatabaseAction::Comment(text) => {
                out.array(3)?.str("comment_database")?.str(name)?;
                match text {
                    Some(text) => out.str(text)?,
                    None => out.null()?,
                };
            }
            DatabaseAction::Drop { if_exists, .. } => {
                let inside = self.there(catalog).into_iter().flatten();
                let inside: Vec<u32> =
                    inside.flat_map(|it| objects_inside(catalog, it.oid)).collect();
                out.array(4)?.str("drop_database")?.str(name)?.bool(*if_exists)?;
                out.array(inside.len() as u64)?;
                for oid in inside {
                    out.u32(oid)?;
                }
            }
        }
        Ok(())
    }
}

/// The OIDs of all objects that belong to a database.
fn objects_inside(catalog: &CatalogSnapshot, database: u32) -> Vec<u32> {
    let is_inside = |object: &Object| {
        let seen = object.clone().seen_from(database);
        seen.is_some_and(|seen| seen != *object)
    };
    catalog.objects().filter(is_inside).map(|object| object.oid()).collect()
}
