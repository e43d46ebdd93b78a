//! Homes: new schemas and databases ask for one, and a move is ordered with new relations.

use phantom_base::mutant;
use phantom_catalog::{CatalogSnapshot, Database, FIRST_DATABASE, Object};
use phantom_leader::catalog::{OwnObjects, name_key};
use phantom_leader::work::{Expected, RowPut};
use phantom_mvcc::key::RelationId;
use phantom_statement::Body;
use phantom_statement::schema::{NamespaceChange, SchemaChange, with_home};
use phantom_types::is_temporary;

use super::rows::put;
use crate::driver::catalogs::SessionCatalogs;
use crate::driver::state::Session;

/// Adds the request for a home to the message of the running change, if the session's settings call for one.
pub fn request(message: Vec<u8>, session: &Session, catalogs: &SessionCatalogs) -> Vec<u8> {
    let settings = session.pg.settings();
    let statement = session.running.as_ref().and_then(|running| running.statement.as_ref());
    let choice = match statement.map(|statement| &statement.body) {
        Some(Body::Schema(SchemaChange::Namespace(NamespaceChange::Create { name, .. }))) => {
            Some(settings.has_schema_homes() && name != "public")
        }
        Some(Body::Schema(SchemaChange::Delegated(delegated)))
            if delegated.tag == "CREATE DATABASE" =>
        {
            settings.database_homes()
        }
        _ => Some(false),
    };
    // Python decides what the settings leave open.
    if choice.unwrap_or(true) {
        let is_optional = choice.is_none();
        with_home(message, settings.shard_copies(), is_optional, &catalogs.of_cluster(session))
    } else {
        message
    }
}

/// The put that orders a change of a database's home with the creation of relations in the database. Its row
/// names the home, and is absent while the database is in its first home. A move writes the row, and creators
/// of relations take a shared lock on it.
pub(super) fn database_lock(catalog: &CatalogSnapshot, objects: &OwnObjects) -> Option<RowPut> {
    let name = |oid: u32| name_key("pg_homes", &oid.to_string());
    let row = |database: &Database| {
        (database.home != database.first_home)
            .then(|| database.home.unwrap_or(0).to_be_bytes().to_vec())
    };
    for (oid, object) in objects {
        let new = if let Some(Object::Database(new)) = object { row(new) } else { None };
        if catalog.database_by_oid(*oid).is_some_and(|old| row(old) != new) {
            return Some(put(RelationId::NAMES, name(*oid), new, Expected::Anything));
        }
    }

    let database = catalog.database();
    let may_move = database.oid != FIRST_DATABASE;
    let mut tables = objects.iter().filter_map(|(_, object)| object.as_ref()?.table());
    let creates = tables
        .any(|table| catalog.table_by_oid(table.oid).is_none() && !is_temporary(&table.schema));
    (may_move && creates && !mutant!("move_misses_new_tables")).then(|| {
        put(
            RelationId::NAMES,
            name(database.oid),
            None,
            Expected::Held(row(database).unwrap_or_default()),
        )
    })
}
