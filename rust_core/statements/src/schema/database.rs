//! CREATE, ALTER and DROP DATABASE.

use phantom_query::catalog::{CatalogSnapshot, Database, Object};

use super::Written;
use super::write::Out;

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
}

impl DatabaseChange {
    pub(super) fn tag(&self) -> &'static str {
        match &self.action {
            DatabaseAction::Create(_) => "CREATE DATABASE",
            DatabaseAction::Rename(_) | DatabaseAction::SetOwner(_) => "ALTER DATABASE",
            DatabaseAction::Comment(_) => "COMMENT",
            DatabaseAction::Drop { .. } => "DROP DATABASE",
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
