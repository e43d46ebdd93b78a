//! Databases. Each has its own schemas; roles are shared by the whole cluster.
//!
//! All databases share one catalog. A stored schema name ends with its database's number, except in
//! the first database. `seen_from` gives a database's objects under their local names. Temporary
//! schemas belong to sessions, and are visible from every database.

use std::sync::LazyLock;

use minicbor::{Decode, Encode};
use phantom_base::cbor::{self, Read, is_default};
use phantom_base::sync::Arc;
use phantom_types::{Right, is_temporary};

use super::access::{Access, Grant, PUBLIC_ROLE};
use crate::objects::distribution::check_home;
use crate::objects::object::Object;
use crate::objects::{CatalogSnapshot, Collation, Publication, Table, UserCollation};

/// The OID of the database that every cluster has.
pub const FIRST_DATABASE: u32 = 5;
/// Separates a stored schema name from its database's number. No schema name contains it.
pub const DATABASE_SEPARATOR: char = '\u{1}';

/// A database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Database {
    /// Its OID; never reused.
    pub oid: u32,
    /// Incremented by each change.
    pub version: u32,
    /// Its name.
    pub name: String,
    /// The text of COMMENT ON.
    pub comment: Option<String>,
    /// Its owner and grants.
    pub access: Access,
    /// The initial settings of its sessions: the role, or 0 for all, then the name and the value.
    pub settings: Vec<(u32, String, String)>,
    /// The privileges on new objects.
    pub default_access: Vec<DefaultAccess>,
    /// The set that holds its new tables, unless their schemas have homes.
    pub home: Option<u32>,
    /// The home that it was created with. Its advisory locks and idempotency keys stay there for good, since two leaders
    /// could otherwise grant one lock.
    pub first_home: Option<u32>,
    /// Its publications.
    pub publications: Vec<Publication>,
    /// Its default collation.
    pub collation: Collation,
    /// The collations that were created in it.
    pub collations: Vec<UserCollation>,
    /// Whether any role with CREATEDB may copy it. It then cannot be dropped.
    pub is_template: bool,
    /// Whether clients may log in to it.
    pub allows_connections: bool,
}

/// The result of ALTER DEFAULT PRIVILEGES for one creating role, schema and kind of object.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DefaultAccess {
    /// Its OID; never reused.
    #[n(0)]
    pub oid: u32,
    /// The schema's OID. With 0 the grants replace the built-in ones, and otherwise they are added.
    #[n(1)]
    pub schema: u32,
    /// The kind of object, as in `pg_default_acl.defaclobjtype`.
    #[n(2)]
    pub kind: String,
    /// The creating role, and the grants.
    #[n(3)]
    pub access: Access,
}

impl DefaultAccess {
    /// The privileges of the owner and of PUBLIC on a new object of a kind.
    pub fn built_in(kind: &str, owner: u32) -> Vec<Grant> {
        let grant = |grantee, rights| Grant { grantee, grantor: owner, rights, options: 0 };
        match kind {
            "f" => [PUBLIC_ROLE, owner].map(|grantee| grant(grantee, Right::Execute as u16)).into(),
            "T" => [PUBLIC_ROLE, owner].map(|grantee| grant(grantee, Right::Usage as u16)).into(),
            "S" => vec![grant(owner, Right::OF_SEQUENCES)],
            "n" => vec![grant(owner, Right::OF_SCHEMAS)],
            _ => vec![grant(owner, Right::OF_TABLES)],
        }
    }

    /// Its description for messages; `None` once its schema has been dropped.
    pub fn described(&self, catalog: &CatalogSnapshot) -> Option<String> {
        let kind = match &*self.kind {
            "f" => "functions",
            "T" => "types",
            "S" => "sequences",
            "n" => "schemas",
            _ => "relations",
        };
        let role = &catalog.role_by_oid(self.access.owner)?.name;
        let text = format!("default privileges on new {kind} belonging to role {role}");
        if self.schema == 0 {
            return Some(text);
        }
        let schema = catalog.schema_name(self.schema)?;
        Some(format!("{text} in schema {}", schema_shown(schema)))
    }
}

impl Database {
    /// The reserved schema that holds the names of databases.
    pub const SCHEMA: &str = "pg_database";

    /// The initial database, which every cluster has.
    pub fn first() -> &'static Arc<Self> {
        static FIRST: LazyLock<Arc<Database>> = LazyLock::new(|| {
            let (name, access) = ("postgres".to_owned(), Access::default());
            let (settings, default_access) = Default::default();
            Arc::new(Database {
                oid: FIRST_DATABASE,
                version: 0,
                name,
                comment: None,
                access,
                settings,
                default_access,
                home: None,
                first_home: None,
                publications: Vec::new(),
                collation: Collation::Default,
                collations: Vec::new(),
                is_template: false,
                allows_connections: true,
            })
        });
        &FIRST
    }

    /// The name of the initial database.
    pub fn first_name() -> Arc<str> {
        static NAME: LazyLock<Arc<str>> = LazyLock::new(|| Database::first().name.as_str().into());
        Arc::clone(&NAME)
    }

    /// Whether it has settings or default privileges.
    pub fn has_defaults(&self) -> bool {
        !self.settings.is_empty() || !self.default_access.is_empty()
    }

    /// Whether it has a locale, or collations of its own.
    pub fn has_collations(&self) -> bool {
        self.collation != Collation::Default || !self.collations.is_empty()
    }

    /// Whether it is a template, or closed to clients.
    pub fn has_options(&self) -> bool {
        self.is_template || !self.allows_connections
    }

    /// The access of an object that a role creates, in a schema if it has one.
    pub fn access_of_new(&self, kind: &str, owner: u32, schema: Option<u32>) -> Access {
        let stored = |schema| {
            let mut all = self.default_access.iter();
            all.find(|default| {
                (default.schema, &*default.kind, default.access.owner) == (schema, kind, owner)
            })?
            .access
            .grants
            .clone()
        };
        let built_in = DefaultAccess::built_in(kind, owner);
        let mut grants = stored(0).unwrap_or_else(|| built_in.clone());
        for added in schema.and_then(stored).unwrap_or_default() {
            match grants.iter_mut().find(|grant| grant.grantee == added.grantee) {
                Some(grant) => {
                    (grant.rights, grant.options) =
                        (grant.rights | added.rights, grant.options | added.options);
                }
                None => grants.push(added),
            }
        }
        grants.sort_by_key(|grant| grant.grantee);
        Access { owner, grants: (grants != built_in).then_some(grants), columns: None }
    }

    /// Its effective access. Until the first GRANT or REVOKE, PUBLIC has the default privileges.
    pub fn granted_access(&self) -> Access {
        let Access { owner, grants, .. } = self.access.clone();
        let grant = |grantee, rights| Grant { grantee, grantor: owner, rights, options: 0 };
        let defaults =
            || vec![grant(PUBLIC_ROLE, Right::PUBLIC_DEFAULT), grant(owner, Right::OF_DATABASES)];
        Access { owner, grants: Some(grants.unwrap_or_else(defaults)), columns: None }
    }
}

/// The stored form of a database.
#[derive(Encode, Decode)]
struct StoredDatabase {
    #[n(1)]
    oid: u32,
    #[n(2)]
    version: u32,
    #[n(7)]
    name: String,
    #[n(8)]
    comment: Option<String>,
    #[n(9)]
    access: Access,
    #[cbor(n(10), skip_if = "is_default")]
    settings: Vec<(u32, String, String)>,
    /// `None` only if the array ends with the access.
    #[n(11)]
    default_access: Option<Vec<DefaultAccess>>,
    #[n(12)]
    home: Option<u32>,
    #[cbor(n(13), skip_if = "is_default")]
    publications: Vec<Publication>,
    #[n(14)]
    first_home: Option<u32>,
    #[cbor(n(15), skip_if = "is_default")]
    collations: (Collation, Vec<UserCollation>),
    /// `is_template` and `allows_connections`, unless they have their defaults.
    #[n(16)]
    options: Option<(bool, bool)>,
}

cbor::converted!(
    Database as StoredDatabase,
    StoredDatabase::of,
    StoredDatabase::into_database,
    10 | 12..
);

impl StoredDatabase {
    fn of(database: &Database) -> Self {
        let has_options = database.has_options();
        let is_long = database.has_defaults()
            || database.home.or(database.first_home).is_some()
            || !database.publications.is_empty()
            || database.has_collations()
            || has_options;
        let database = database.clone();
        Self {
            oid: database.oid,
            version: database.version,
            name: database.name,
            comment: database.comment,
            access: database.access,
            settings: database.settings,
            default_access: is_long.then_some(database.default_access),
            home: database.home,
            publications: database.publications,
            first_home: database.first_home,
            collations: (database.collation, database.collations),
            options: has_options.then_some((database.is_template, database.allows_connections)),
        }
    }

    fn into_database(self) -> Read<Database> {
        check_home(self.home)?;
        check_home(self.first_home)?;
        let (collation, collations) = self.collations;
        let (is_template, allows_connections) = self.options.unwrap_or((false, true));
        Ok(Database {
            oid: self.oid,
            version: self.version,
            name: self.name,
            comment: self.comment,
            access: self.access,
            settings: self.settings,
            default_access: self.default_access.unwrap_or_default(),
            home: self.home,
            first_home: self.first_home,
            publications: self.publications,
            collation,
            collations,
            is_template,
            allows_connections,
        })
    }
}

/// A stored schema name without its database suffix.
pub fn schema_shown(name: &str) -> &str {
    name.split(DATABASE_SEPARATOR).next().unwrap_or_default()
}

impl CatalogSnapshot {
    /// The OID of a table's database, in the catalog of all databases.
    pub fn database_of(&self, table: &Table) -> u32 {
        let marked =
            table.schema.split_once(DATABASE_SEPARATOR).and_then(|(_, number)| number.parse().ok());
        marked.or_else(|| self.namespace(&table.schema)?.database).unwrap_or(FIRST_DATABASE)
    }
}

impl Object {
    /// The name that carries the database suffix; `None` for a cluster-wide object.
    fn place_mut(&mut self) -> Option<&mut String> {
        match self {
            Self::Table(table) => Some(&mut table.schema),
            Self::UserType(of) => Some(&mut of.schema),
            Self::Routine(routine) => Some(&mut routine.schema),
            Self::Namespace(namespace) => Some(&mut namespace.name),
            Self::Role(_) | Self::Database(_) => None,
        }
    }

    /// Converts an object of `database` to its stored form.
    #[must_use]
    pub fn put_into(mut self, database: u32) -> Self {
        let place = self.place_mut().filter(|name| !is_temporary(name));
        if let (Some(name), true) = (place, database != FIRST_DATABASE) {
            name.push(DATABASE_SEPARATOR);
            name.push_str(&database.to_string());
        }
        self
    }

    /// Converts a stored object to its form within `database`; `None` if it belongs to another one.
    pub fn seen_from(mut self, database: u32) -> Option<Self> {
        if let Some(name) = self.place_mut().filter(|name| !is_temporary(name)) {
            let of = name.split_once(DATABASE_SEPARATOR);
            let of = of.map_or(Some(FIRST_DATABASE), |(_, number)| number.parse().ok());
            if of != Some(database) {
                return None;
            }
            name.truncate(schema_shown(name).len());
        }
        Some(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::{Namespace, Table};

    #[test]
    fn an_object_is_visible_only_in_its_database() {
        let table =
            |schema: &str| Object::from(Table { schema: schema.into(), ..Table::default() });
        let sales = Object::from(Namespace { name: "sales".into(), ..Namespace::default() });
        for object in [table("public"), sales] {
            for database in [FIRST_DATABASE, 16_400] {
                let stored = object.clone().put_into(database);
                assert_eq!(stored == object, database == FIRST_DATABASE);
                assert_eq!(stored.clone().seen_from(database), Some(object.clone()));
                assert_eq!(stored.seen_from(16_401), None);
            }
        }
        let temporary = table("pg_temp_1_2_3");
        assert_eq!(temporary.clone().put_into(16_400).seen_from(FIRST_DATABASE), Some(temporary));
    }
}
