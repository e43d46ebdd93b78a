//! The message for a delegated statement, and the look-ups that its handler requests
//! (`phantomdb/control/catalog/statements/context.py`).
//!
//! The handler keeps no state. It replies with all its look-ups so far, and receives the statement again with
//! their results, from the same catalog snapshot.

use phantom_base::sync::Arc;
use phantom_base::{Result, Set};
use phantom_query::catalog::{CatalogSnapshot, Object, Role, Term};
use serde::{Deserialize, Serialize};

use super::objects::role_oid;
use super::request::descriptor_named;
use super::{Bytes, encode};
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
    results: Vec<Found<'a>>,
}

/// Decodes the look-ups in a handler's reply.
///
/// # Errors
/// If the bytes are malformed.
pub fn decode_lookups(bytes: &[u8]) -> std::result::Result<Vec<Lookup>, minicbor::decode::Error> {
    minicbor_serde::from_slice(bytes).map_err(minicbor::decode::Error::message)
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
        Password::Kept(verifier) => verifier.as_str(),
        Password::Plaintext(_) => unreachable!("passwords are hashed before they are encoded"),
    });
    encode(&StatementMessage {
        tree: Bytes(statement.tree.clone()),
        session: &statement.session,
        caller: Caller { oid, is_superuser: catalog.is_superuser(oid), inherited },
        existing: statement.names.iter().map(|name| descriptor_named(catalog, name)).collect(),
        verifier,
        valid_until: statement.valid_until,
        collations: statement.collations.as_deref(),
        new_schema: statement.new_schema.as_deref(),
        setting_value: statement.setting_value.as_deref(),
        rebuilt_indexes: statement.reindex.as_ref().map_or(&[], |it| &it.indexes),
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
                    roles.flat_map(|it| catalog.memberships(it.oid, |_, _| true)).collect();
                descriptors(all.into_iter().filter_map(|oid| catalog.role_by_oid(oid)))
            }
            Self::Members(roles) => {
                let is_member = |member: &&Arc<Role>| {
                    member.member_of.iter().any(|it| roles.contains(&it.role))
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
                Found::Oids(catalog.objects().filter(is_inside).map(|it| it.oid()).collect())
            }
            Self::Schemas(names) => {
                Found::Schemas(names.iter().filter_map(|name| schema(catalog, name)).collect())
            }
            Self::SchemaContents(names) => {
                with_terms(catalog, names.iter().cloned().map(Term::Schema))
            }

            Self::Extensions => Found::Extensions(EXTENSIONS.iter().chain([&PLPGSQL]).collect()),
            Self::ExtensionDependent(name) => {
                let table = Extension::named(name).and_then(|it| it.dependent(catalog));
                Found::Name(table.map(|it| it.name.as_str()))
            }

            Self::Position(location) => {
                Found::Position(text.get(..*location).map_or(0, |it| it.chars().count() + 1))
            }
            Self::Require(privileges) => {
                privileges.iter().try_for_each(|it| it.check(catalog, role))?;
                Found::Allowed(true)
            }
        })
    }
}

fn descriptors<'a, T: Clone + Into<Object> + 'a>(
    all: impl Iterator<Item = &'a Arc<T>>,
) -> Found<'a> {
    Found::Descriptors(all.map(|it| Bytes::descriptor(&**it)).collect())
}

fn with_terms(catalog: &CatalogSnapshot, terms: impl Iterator<Item = Term>) -> Found<'_> {
    let objects = catalog.find_any(terms).into_iter().filter_map(|oid| catalog.object_by_oid(oid));
    // A catalog also has the temporary objects of other databases.
    let is_here = |object: &Object| {
        let database = object.schema().and_then(|name| catalog.namespace(name)?.database);
        database.is_none_or(|oid| oid == catalog.database().oid)
    };
    Found::Descriptors(objects.filter(is_here).map(|it| Bytes(it.encode())).collect())
}

fn schema<'a>(catalog: &CatalogSnapshot, name: &'a str) -> Option<Schema<'a>> {
    Some(Schema {
        oid: catalog.schema_oid(name).filter(|_| catalog.has_schema(name))?,
        name,
        access: Bytes::part(&catalog.access_of_schema(name)),
        row: catalog.namespace(name).map(|it| Bytes::descriptor(&**it)),
    })
}
