//! Homes: new schemas and databases ask for one, and new tables inherit it.

use phantom_base::sync::Arc;
use phantom_query::catalog::{CatalogSnapshot, Distribution, Object, Table};
use phantom_sql::schema::{NamespaceChange, SchemaChange, with_home};
use phantom_sql::statement::Body;
use phantom_txn::catalog::OwnObjects;
use phantom_types::Addition;

use crate::session::catalogs::SessionCatalogs;
use crate::session::state::Session;

/// Adds the request for a home to the message of the running change, if the session's settings call for one.
pub fn request(message: Vec<u8>, session: &Session, catalogs: &SessionCatalogs) -> Vec<u8> {
    let settings = session.pg.settings();
    let is_wanted =
        match session.running.as_ref().and_then(|it| it.statement.as_ref()).map(|it| &it.body) {
            Some(Body::Schema(SchemaChange::Namespace(NamespaceChange::Create {
                name, ..
            }))) => settings.has_schema_homes() && name != "public",
            Some(Body::Schema(SchemaChange::Delegated(it))) => {
                settings.has_database_homes() && it.tag == "CREATE DATABASE"
            }
            _ => false,
        };
    if is_wanted {
        with_home(message, settings.shard_copies(), &catalogs.of_cluster(session))
    } else {
        message
    }
}

/// Puts each new table into the home of its partitioned parent, or else of its schema or database.
pub(super) fn inherit(catalog: &CatalogSnapshot, objects: &mut OwnObjects) {
    let changed: Vec<Arc<Table>> =
        objects.iter().filter_map(|(oid, _)| catalog.table_by_oid(*oid)).cloned().collect();
    for (oid, object) in objects {
        let Some(Object::Table(table)) = object else { continue };
        // The hidden table of a rewrite names rows that exist, and a search index gets shards.
        let is_new = catalog.table_by_oid(*oid).is_none()
            && changed.iter().all(|it| it.storage_id != table.storage_id);
        if !is_new || table.kind() != "table" || table.search_mapping.is_some() {
            continue;
        }
        let home =
            catalog.parent_of(table).map_or_else(|| catalog.home_in(&table.schema), |it| it.home());
        if let Some(set) = home {
            table.distribution = Distribution::home(set);
        }
    }
}

/// The features that all members need before they can read these objects' homes.
pub(super) fn needs(objects: &OwnObjects) -> u64 {
    let home = objects.iter().find_map(|(_, object)| match object.as_ref()? {
        Object::Table(it) => it.home(),
        Object::Namespace(it) => it.home,
        Object::Database(it) => it.home,
        _ => None,
    });
    home.map_or(0, |_| Addition::Level(1).bit())
}
