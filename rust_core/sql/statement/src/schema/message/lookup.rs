//! The message for a delegated statement, and the look-ups that its handler requests
//! (`phantomdb/control/catalog/statements/context.py`).
//!
//! The handler keeps no state. It replies with all its look-ups so far, and receives the statement again with
//! their results, from the same catalog snapshot.

use phantom_base::cbor::named::{self, Bytes};
use phantom_base::sync::Arc;
use phantom_base::{Result, Set};
use phantom_catalog::{CatalogSnapshot, Object, Role, StatisticsObject, Term};
use phantom_types::is_temporary;
use serde::{Deserialize, Serialize};

use super::objects::role_oid;
use super::request::{connected, descriptor_named};
use super::{descriptor, stored};
use crate::schema::rights::Privilege;
use crate::schema::{Delegated, EXTENSIONS, Extension, PLPGSQL, Password, SessionNames};

/// A request of a statement's handler.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Lookup {
    /// The roles with these names, and all roles that they belong to.
    Roles(Vec<String>),
    /// The direct members of these roles.
    Members(Vec<u32>),
    /// For each role, descriptions of the objects that depend on it. This visits all descriptors.
    RoleDependents(Vec<u32>),
    /// The objects that these roles own.
    Owned(Vec<u32>),
    /// The databases with these names. Unknown names are skipped.
    Databases(Vec<String>),
    /// The OIDs of a database's objects. This visits all descriptors.
    DatabaseContents(u32),
    /// The objects of a database but for temporary ones, for a statement of the cluster. This visits all descriptors.
    DatabaseObjects(u32),
    /// The objects that name these roles as owners, as grantees or in policies. This visits all descriptors.
    Naming(Vec<u32>),
    /// These objects, and all that dropping them may reach.
    Reached(Vec<u32>),
    /// The names and input types of these routines.
    Signatures(Vec<u32>),
    /// The tables of the statistics objects with these qualified names.
    Statistics(Vec<(String, String)>),
    /// The schemas with these names. Unknown names are skipped.
    Schemas(Vec<String>),
    /// The objects in these schemas.
    SchemaContents(Vec<String>),
    /// All available extensions.
    Extensions,
    /// The name of a table that needs this extension. This may visit all tables.
    ExtensionDependent(String),
    /// The error position for a location in the syntax tree.
    Position(usize),
    /// Fails the statement unless the current role has these privileges.
    Require(Vec<Privilege>),
}

#[derive(Serialize)]
#[serde(untagged)]
enum Found<'a> {
    Descriptors(Vec<Bytes>),
    Descriptions(Vec<Vec<String>>),
    Oids(Vec<u32>),
    Texts(Vec<String>),
    Schemas(Vec<Schema<'a>>),
    Extensions(Vec<&'static Extension>),
    Name(Option<&'a str>),
    Position(usize),
    Allowed(bool),
}

#[derive(Serialize)]
struct Schema<'a> {
    oid: u32,
    name: &'a str,
    access: Bytes,
    row: Option<Bytes>,
}

#[derive(Serialize)]
struct Caller {
    oid: u32,
    is_superuser: bool,
    inherited: Set<u32>,
}

#[derive(Serialize)]
struct StatementMessage<'a> {
    tree: Bytes,
    session: &'a SessionNames,
    caller: Caller,
    existing: Vec<Option<Bytes>>,
    verifier: Option<&'a str>,
    valid_until: Option<i64>,
    setting_value: Option<&'a str>,
    rebuilt_indexes: &'a [u32],
    collations: Option<&'a [Option<&'a str>]>,
    new_schema: Option<&'a str>,
    search_path: &'a [String],
    keys: Vec<Bytes>,
    results: Vec<Found<'a>>,
}

/// Encodes a statement with the results of look-ups. `text` is its text, and `role` is the current role.
///
/// # Errors
/// `42501` if the role lacks a required privilege.
pub fn answer_lookups(
    statement: &Delegated,
    text: &str,
    catalog: &CatalogSnapshot,
    role: u32,
    lookups: &[Lookup],
) -> Result<Vec<u8>> {
    let results = lookups.iter().map(|lookup| lookup.result(text, catalog, role));
    Ok(encode_with(statement, catalog, results.collect::<Result<_>>()?))
}

/// Encodes a statement before its first look-up.
pub(super) fn encode_statement(statement: &Delegated, catalog: &CatalogSnapshot) -> Vec<u8> {
    encode_with(statement, catalog, Vec::new())
}

fn encode_with(
    statement: &Delegated,
    catalog: &CatalogSnapshot,
    results: Vec<Found<'_>>,
) -> Vec<u8> {
    let oid = role_oid(catalog, &statement.session.role);
    let inherited = catalog.memberships(oid, Role::inherits);
    let verifier = statement.password.as_ref().map(|password| match password {
        Password::Hashed(verifier) => verifier.as_str(),
        Password::Plaintext(_) => unreachable!("passwords are hashed before they are encoded"),
    });
    named::encode(&StatementMessage {
        tree: Bytes(statement.tree.clone()),
        session: &statement.session,
        caller: Caller { oid, is_superuser: catalog.is_superuser(oid), inherited },
        existing: statement.names.iter().map(|name| descriptor_named(catalog, name)).collect(),
        verifier,
        valid_until: statement.valid_until,
        collations: statement.collations.as_deref(),
        new_schema: statement.new_schema.as_deref(),
        search_path: &statement.search_path,
        keys: statement.keys.iter().map(stored).collect(),
        setting_value: statement.setting_value.as_deref(),
        rebuilt_indexes: statement.reindex.as_ref().map_or(&[], |reindex| &reindex.indexes),
        results,
    })
}

impl Lookup {
    fn result<'a>(
        &'a self,
        text: &str,
        catalog: &'a CatalogSnapshot,
        role: u32,
    ) -> Result<Found<'a>> {
        Ok(match self {
            Self::Roles(names) => {
                let roles = names.iter().filter_map(|name| catalog.role(name));
                let all: Set<u32> =
                    roles.flat_map(|role| catalog.memberships(role.oid, |_, _| true)).collect();
                descriptors(all.into_iter().filter_map(|oid| catalog.role_by_oid(oid)))
            }
            Self::Members(roles) => {
                let is_member = |member: &&Arc<Role>| {
                    member.member_of.iter().any(|membership| roles.contains(&membership.role))
                };
                descriptors(catalog.roles().filter(is_member))
            }
            Self::RoleDependents(roles) => {
                Found::Descriptions(roles.iter().map(|oid| catalog.held_by(*oid)).collect())
            }
            Self::Owned(roles) => with_terms(catalog, roles.iter().copied().map(Term::Owner)),

            Self::Databases(names) => {
                descriptors(names.iter().filter_map(|name| catalog.database_named(name)))
            }
            Self::DatabaseContents(database) => {
                let is_inside = |object: &Object| {
                    object.clone().seen_from(*database).is_some_and(|seen| seen != *object)
                };
                let inside = catalog.objects().filter(is_inside);
                Found::Oids(inside.map(|object| object.oid()).collect())
            }
            Self::DatabaseObjects(database) => {
                let inside = catalog
                    .objects()
                    .filter(is_permanent)
                    .filter_map(|object| object.seen_from(*database));
                Found::Descriptors(inside.map(|object| Bytes(object.encode())).collect())
            }
            Self::Naming(roles) => {
                let names_one =
                    |object: &Object| object.roles().iter().any(|oid| roles.contains(oid));
                of_this_database(catalog, catalog.objects().filter(names_one))
            }
            Self::Reached(oids) => {
                let all = reached(catalog, oids).into_iter();
                of_this_database(catalog, all.filter_map(|oid| catalog.object_by_oid(oid)))
            }
            Self::Signatures(oids) => {
                let routines = oids.iter().filter_map(|oid| catalog.routine(*oid));
                Found::Texts(routines.map(|routine| routine.signature(catalog)).collect())
            }
            Self::Statistics(names) => descriptors(names.iter().filter_map(|(schema, name)| {
                catalog.holder(&StatisticsObject::names_of(schema), name)
            })),
            Self::Schemas(names) => {
                Found::Schemas(names.iter().filter_map(|name| schema(catalog, name)).collect())
            }
            Self::SchemaContents(names) => {
                with_terms(catalog, names.iter().cloned().map(Term::Schema))
            }

            Self::Extensions => Found::Extensions(EXTENSIONS.iter().chain([&PLPGSQL]).collect()),
            Self::ExtensionDependent(name) => {
                let table =
                    Extension::named(name).and_then(|extension| extension.dependent(catalog));
                Found::Name(table.map(|table| table.name.as_str()))
            }

            Self::Position(location) => Found::Position(
                text.get(..*location).map_or(0, |before| before.chars().count() + 1),
            ),
            Self::Require(privileges) => {
                privileges.iter().try_for_each(|privilege| privilege.check(catalog, role))?;
                Found::Allowed(true)
            }
        })
    }
}

fn descriptors<'a, T: Clone + Into<Object> + 'a>(
    all: impl Iterator<Item = &'a Arc<T>>,
) -> Found<'a> {
    Found::Descriptors(all.map(|object| descriptor(&**object)).collect())
}

fn with_terms(catalog: &CatalogSnapshot, terms: impl Iterator<Item = Term>) -> Found<'_> {
    let objects = catalog.find_any(terms).into_iter().filter_map(|oid| catalog.object_by_oid(oid));
    of_this_database(catalog, objects)
}

/// Whether an object belongs to a database, and not to the cluster or to a session.
fn is_permanent(object: &Object) -> bool {
    match object {
        Object::Namespace(schema) => !is_temporary(&schema.name),
        other => other.schema().is_some_and(|schema| !is_temporary(schema)),
    }
}

/// Some objects, their contents and dependents, and the tables that are connected with any of those.
fn reached(catalog: &CatalogSnapshot, oids: &[u32]) -> Set<u32> {
    let mut all: Set<u32> = oids.iter().copied().collect();
    let mut next = oids.to_vec();
    while let Some(oid) = next.pop() {
        let mut terms = vec![Term::DependsOn(oid)];
        if let Some(schema) = catalog.namespace_by_oid(oid) {
            terms.extend([
                Term::Schema(schema.name.clone()),
                Term::StatisticsIn(schema.name.clone()),
            ]);
        }
        next.extend(
            terms.into_iter().flat_map(|term| catalog.find(term)).filter(|oid| all.insert(*oid)),
        );
    }
    let tables = all.iter().copied().filter(|oid| catalog.table_by_oid(*oid).is_some());
    let tables = connected(catalog, tables, &[]);
    all.extend(tables.iter().map(|table| table.oid));
    all
}

fn of_this_database(catalog: &CatalogSnapshot, objects: impl Iterator<Item = Object>) -> Found<'_> {
    // A catalog also has the temporary objects of other databases.
    let is_here = |object: &Object| {
        let database = object.schema().and_then(|name| catalog.namespace(name)?.database);
        database.is_none_or(|oid| oid == catalog.database().oid)
    };
    Found::Descriptors(objects.filter(is_here).map(|object| Bytes(object.encode())).collect())
}

fn schema<'a>(catalog: &CatalogSnapshot, name: &'a str) -> Option<Schema<'a>> {
    Some(Schema {
        oid: catalog.schema_oid(name).filter(|_| catalog.has_schema(name))?,
        name,
        access: stored(&catalog.access_of_schema(name)),
        row: catalog.namespace(name).map(|schema| descriptor(&**schema)),
    })
}
