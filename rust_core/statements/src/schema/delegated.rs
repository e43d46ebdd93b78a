//! Delegated statements: those that the control plane interprets from their syntax trees
//! (`phantomdb/control/catalog/statements`).

use std::fmt;

use phantom_query::catalog::CatalogSnapshot;
use serde::Serialize;

use super::TableName;

/// A statement without expressions, with the few parts that only the binder can resolve.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Delegated {
    /// The command tag.
    pub tag: &'static str,
    /// The part of the catalog that it sees.
    pub scope: Scope,
    /// Its syntax tree as CBOR, without any password.
    pub tree: Vec<u8>,
    /// The session that runs it.
    pub session: SessionNames,
    /// The relations or routines that it names, as found along the search path.
    pub names: Vec<TableName>,
    /// The roles that it drops.
    pub dropped_roles: Vec<String>,
    /// A database that must have no sessions.
    pub unused_database: Option<String>,
    /// The value of PASSWORD, unless it is NULL.
    pub password: Option<Password>,
    /// The value of VALID UNTIL, in microseconds since 2000-01-01 UTC.
    pub valid_until: Option<i64>,
    /// The checked value of its SET clause.
    pub setting_value: Option<String>,
}

/// The part of the catalog that a delegated statement sees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scope {
    /// The objects of the current database, and all roles and databases.
    #[default]
    Database,
    /// The objects of all databases.
    Cluster,
    /// The same, for a statement that cannot run inside a transaction block.
    ClusterOutsideTransaction,
}

/// The names that depend on a session.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct SessionNames {
    /// `CURRENT_ROLE`.
    pub role: String,
    /// `SESSION_USER`.
    pub session_role: String,
    /// The current database.
    pub database: String,
    /// The session's temporary schema, which need not exist.
    pub temporary_schema: String,
}

/// A password, before or after hashing.
#[derive(Clone, PartialEq, Eq)]
pub enum Password {
    /// The plain text, which must not be exposed.
    Plaintext(String),
    /// The stored form.
    Kept(String),
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password")
    }
}

impl Delegated {
    /// Whether the relations and routines that it names still exist.
    pub(super) fn is_current(&self, catalog: &CatalogSnapshot) -> bool {
        self.names.iter().all(|(schema, name)| {
            catalog.holder(schema, name).is_some() || catalog.routine_named(schema, name).is_some()
        })
    }
}
