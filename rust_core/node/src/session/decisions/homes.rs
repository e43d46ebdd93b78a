//! Homes: new schemas and databases ask for one, and new tables and sequences inherit it.

use phantom_base::release::ReleaseLevel;
use phantom_base::sync::Arc;
use phantom_base::{Set, mutant};
use phantom_mvcc::key::RelationId;
use phantom_query::catalog::{
    CatalogSnapshot, Database, Distribution, FIRST_DATABASE, Object, Table,
};
use phantom_sql::schema::{NamespaceChange, SchemaChange, with_home};
use phantom_sql::statement::Body;
use phantom_txn::catalog::{OwnObjects, name_key};
use phantom_txn::leader::work::{Expected, RowPut};
use phantom_types::{Addition, is_temporary};

use super::rows::put;
use crate::session::TxnServices;
use crate::session::catalogs::SessionCatalogs;
use crate::session::state::Session;

/// Adds the request for a home to the message of the running change, if the session's settings call for one.
pub fn request(
    message: Vec<u8>,
    session: &Session,
    services: &TxnServices<'_>,
    catalogs: &SessionCatalogs,
) -> Vec<u8> {
    let settings = session.pg.settings();
    let statement = session.running.as_ref().and_then(|it| it.statement.as_ref());
    let choice = match statement.map(|it| &it.body) {
        Some(Body::Schema(SchemaChange::Namespace(NamespaceChange::Create { name, .. }))) => {
            Some(settings.has_schema_homes() && name != "public")
        }
        Some(Body::Schema(SchemaChange::Delegated(it))) if it.tag == "CREATE DATABASE" => {
            settings.database_homes()
        }
        _ => Some(false),
    };
    // Python decides what the settings leave open, once all members can read a home.
    let are_homes_known =
        || ReleaseLevel::of(services.leaders.common_features()) >= ReleaseLevel(1);
    if choice.unwrap_or_else(are_homes_known) {
        let is_optional = choice.is_none();
        with_home(message, settings.shard_copies(), is_optional, &catalogs.of_cluster(session))
    } else {
        message
    }
}

/// Puts each new table or sequence into the home of its partitioned parent, or else of its schema or database.
pub(super) fn inherit(catalog: &CatalogSnapshot, objects: &mut OwnObjects) {
    let changed: Vec<Arc<Table>> =
        objects.iter().filter_map(|(oid, _)| catalog.table_by_oid(*oid)).cloned().collect();
    for (oid, object) in &mut *objects {
        let Some(Object::Table(table)) = object else { continue };
        // The hidden table of a rewrite names rows that exist, and a search index gets shards.
        let is_new = catalog.table_by_oid(*oid).is_none()
            && changed.iter().all(|it| it.storage_id != table.storage_id);
        if !is_new
            || !matches!(table.kind(), "table" | "sequence")
            || table.search_mapping.is_some()
        {
            continue;
        }
        let home =
            catalog.parent_of(table).map_or_else(|| catalog.home_in(&table.schema), |it| it.home());
        if let Some(set) = home {
            table.distribution = Distribution::home(set);
        }
    }
    mark_parents(catalog, objects);
}

/// Marks the local parents that gain a child in a home. The child's writers then lock proxies in their
/// own group, and need no commit across groups.
fn mark_parents(catalog: &CatalogSnapshot, objects: &mut OwnObjects) {
    let mut parents = Set::new();
    for child in
        objects.iter().filter_map(|(_, it)| it.as_ref()?.table()).filter(|it| it.home().is_some())
    {
        let former = catalog.table_by_oid(child.oid).filter(|it| it.home().is_some());
        let known: Set<u32> =
            former.iter().flat_map(|it| &it.foreign_keys).map(|key| key.parent).collect();
        parents.extend(
            child.foreign_keys.iter().map(|key| key.parent).filter(|it| !known.contains(it)),
        );
    }

    let may_mark = |it: &Table| {
        it.distribution == Distribution::Local
            && !(it.is_in_partition_tree() || it.has_inheritance() || is_temporary(&it.schema))
    };
    for parent in
        parents.into_iter().filter_map(|oid| catalog.table_by_oid(oid)).filter(|it| may_mark(it))
    {
        match objects.iter_mut().find(|(oid, _)| *oid == parent.oid) {
            Some((_, Some(Object::Table(changed)))) if may_mark(changed) => {
                changed.distribution = Distribution::Proxied;
            }
            Some(_) => {}
            None => {
                let marked = Table {
                    version: parent.version + 1,
                    distribution: Distribution::Proxied,
                    ..Table::clone(parent)
                };
                objects.push((parent.oid, Some(marked.into())));
            }
        }
    }
}

/// The put that orders a change of a database's home with the creation of relations in it. Its row names the home, and is
/// absent while that is the first one. A move writes the row, and creators hold it.
pub(super) fn database_lock(
    catalog: &CatalogSnapshot,
    objects: &OwnObjects,
    features: u64,
) -> Option<RowPut> {
    let name = |oid: u32| name_key("pg_homes", &oid.to_string());
    let row = |it: &Database| {
        (it.home != it.first_home).then(|| it.home.unwrap_or(0).to_be_bytes().to_vec())
    };
    for (oid, object) in objects {
        let new = if let Some(Object::Database(new)) = object { row(new) } else { None };
        if catalog.database_by_oid(*oid).is_some_and(|old| row(old) != new) {
            return Some(put(RelationId::NAMES, name(*oid), new, Expected::Anything));
        }
    }

    let database = catalog.database();
    let may_move = database.oid != FIRST_DATABASE && ReleaseLevel::of(features) >= ReleaseLevel(1);
    let mut tables = objects.iter().filter_map(|(_, it)| it.as_ref()?.table());
    let creates =
        tables.any(|it| catalog.table_by_oid(it.oid).is_none() && !is_temporary(&it.schema));
    (may_move && creates && !mutant!("move_misses_new_tables")).then(|| {
        put(
            RelationId::NAMES,
            name(database.oid),
            None,
            Expected::Held(row(database).unwrap_or_default()),
        )
    })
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
