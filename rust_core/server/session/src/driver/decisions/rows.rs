//! The catalog rows that a schema change writes: descriptors, names and schema keys. The schema keys ensure
//! that the objects still have the versions that the change was decided for.

use phantom_base::{Error, Map, Result, Set, mutant, sqlstate};
use phantom_catalog::{Access, CatalogSnapshot, NO_COLOCATION, Object, Role, Table};
use phantom_distsql::TableLocking;
use phantom_leader::catalog::{OwnObjects, name_key, number_key};
use phantom_leader::work::{Expected, RowPut};
use phantom_mvcc::Mode;
use phantom_mvcc::key::RelationId;
use phantom_types::{FIRST_USER_OID, SCHEMAS, is_temporary};

use super::colocation::ColocationGuard;

/// The writes for changed objects of a database: for each, its schema key (conditional on the old version),
/// its descriptor and its names.
///
/// # Errors
/// `XX000` for a descriptor that is not the next version of the one in `catalog`.
pub fn puts(
    (catalog, database): (&CatalogSnapshot, u32),
    mut objects: OwnObjects,
    role: u32,
) -> Result<Vec<RowPut>> {
    set_owners(catalog, &mut objects, role);
    set_databases(catalog, &mut objects);
    let mut puts = dependency_locks(catalog, &objects)?;
    puts.extend(object_puts((catalog, database), objects)?);
    Ok(puts)
}

/// The catalog writes for objects that have their owners already, and whose schemas and types need no locks.
pub(super) fn object_puts(
    (catalog, database): (&CatalogSnapshot, u32),
    objects: OwnObjects,
) -> Result<Vec<RowPut>> {
    let mut puts = role_locks(catalog, &objects)?;
    for (oid, object) in objects {
        let old = catalog.object_by_oid(oid);
        let version = old.as_ref().map_or(0, Object::version);
        let follows = |new: &Object| new.oid() == oid && new.version() == version + 1;
        if !object.as_ref().map_or(old.is_some(), follows) {
            return Err(Error::internal(format!("unexpected change of object {oid}")));
        }
        let set = object
            .as_ref()
            .or(old.as_ref())
            .expect("a change has an old or a new object")
            .colocation();
        let expected = Expected::Row(old.as_ref().map(schema_value));
        let schema = object.as_ref().map(schema_value);
        puts.push(put(RelationId::schema(set), number_key(oid), schema, expected));
        let [before, after] =
            [&old, &object].map(|version| version.clone().map(|object| object.put_into(database)));
        let descriptor = after.as_ref().map(Object::encode);
        puts.push(put(RelationId::TABLES, number_key(oid), descriptor, Expected::Anything));
        let sequence = old
            .as_ref()
            .and_then(Object::table)
            .filter(|table| table.sequence.is_some() && table.home().is_none());
        if let (None, Some(sequence)) = (&object, sequence) {
            let key = number_key(sequence.storage_id);
            puts.push(put(RelationId::sequences(set), key, None, Expected::Anything));
        }
        if old.as_ref().and_then(Object::table).is_some() && object.is_none() {
            let key = number_key(oid);
            puts.push(put(RelationId::STATISTICS, key, None, Expected::Anything));
        }
        let (before, after) = (names(before.as_ref()), names(after.as_ref()));
        for gone in before.difference(&after) {
            // Release 0.1 had names elsewhere.
            puts.push(put(RelationId::NAMES, gone.clone(), None, Expected::Anything));
        }
        for new in after.difference(&before) {
            puts.push(put(
                RelationId::NAMES,
                new.clone(),
                Some(name_value(oid)),
                Expected::Row(None),
            ));
        }
    }
    Ok(puts)
}

/// The schema keys that changed tables get or lose in shards, and the positions of dropped sequences, by set.
/// The writes are unconditional, because the schema key beside the descriptor guards them all.
pub fn shard_puts(catalog: &CatalogSnapshot, objects: &OwnObjects) -> Map<u32, Vec<RowPut>> {
    let shards = |table: Option<&Table>| {
        table.filter(|table| table.is_distributed()).map_or_else(|| (0..0).into(), Table::sets)
    };
    let mut puts: Map<u32, Vec<RowPut>> = Map::new();
    for (oid, object) in objects {
        let old = shards(catalog.table_by_oid(*oid).map(|table| &**table));
        let new = shards(object.as_ref().and_then(Object::table));
        let dropped =
            catalog.table_by_oid(*oid).filter(|table| table.sequence.is_some() && object.is_none());
        if let Some((sequence, set)) = dropped.and_then(|table| Some((table, table.home()?))) {
            let key = number_key(sequence.storage_id);
            puts.entry(set).or_default().push(put(
                RelationId::sequences(set),
                key,
                None,
                Expected::Anything,
            ));
        }
        for set in old.clone().chain(new.clone()).collect::<Set<u32>>() {
            if mutant!("split_keeps_versions_in_other_shards")
                && old.contains(&set)
                && new.contains(&set)
            {
                continue;
            }
            let value = object.as_ref().filter(|_| new.contains(&set)).map(schema_value);
            puts.entry(set).or_default().push(put(
                RelationId::schema(set),
                number_key(*oid),
                value,
                Expected::Anything,
            ));
        }
    }
    puts
}

/// The job that locks the changed tables before anything is written, if the write of their descriptors would not suffice.
pub(super) fn table_locking(
    catalog: &CatalogSnapshot,
    objects: &OwnObjects,
    guard: Option<&ColocationGuard>,
) -> Option<TableLocking> {
    let tables = objects.iter().filter_map(|(oid, _)| catalog.table_by_oid(*oid));
    let stored = tables.filter(|table| table.colocation != NO_COLOCATION);

    // The locks on rows of a reference table have proxies in its children's shards, which new shards would lack.
    let new = objects.iter().filter_map(|(_, object)| object.as_ref()?.table());
    let moved = new.filter(|table| table.is_distributed()).filter(|new| {
        catalog.table_by_oid(new.oid).is_some_and(|old| old.shard_map() != new.shard_map())
    });
    let parents = moved
        .flat_map(|table| &table.foreign_keys)
        .filter_map(|key| catalog.table_by_oid(key.parent));
    let mut parents = parents.filter(|parent| parent.has_proxies()).peekable();
    let has_parents = parents.peek().is_some();
    let all: Map<u32, _> = stored.chain(parents).map(|table| (table.oid, table)).collect();

    let is_needed = has_parents || all.values().any(|table| table.is_distributed());
    is_needed.then(|| {
        TableLocking::new(all.into_values(), Mode::Update)
            .with_catalog_key(guard.and_then(|guard| guard.exclusive_key(catalog)))
    })
}

/// The writes that reset the statistics of truncated tables.
pub fn statistics_resets<'o>(
    catalog: &CatalogSnapshot,
    oids: impl Iterator<Item = &'o u32>,
) -> Vec<RowPut> {
    let emptied = oids.filter_map(|oid| {
        let statistics = catalog.statistics_by_oid(*oid)?.emptied().encode();
        let key = number_key(*oid);
        Some(put(RelationId::STATISTICS, key, Some(statistics), Expected::Anything))
    });
    emptied.collect()
}

/// Sets the owner of new objects: the creating role or, for a column's sequence, the table's owner.
fn set_owners(catalog: &CatalogSnapshot, objects: &mut OwnObjects, role: u32) {
    for (oid, object) in objects {
        // A dropped `public` keeps its row, but is created again like any other schema.
        if let Some(Object::Namespace(schema)) = object
            && !schema.is_dropped
            && catalog.namespace_by_oid(*oid).is_some_and(|old| old.is_dropped)
        {
            schema.access.get_or_insert_with(|| catalog.database().access_of_new("n", role, None));
        }

        let Some(object) = object.as_mut().filter(|_| catalog.object_by_oid(*oid).is_none()) else {
            continue;
        };
        let sequence = object.table().and_then(|table| table.sequence);
        let table = sequence.and_then(|sequence| catalog.table_by_oid(sequence.owner?.0));
        let owner = table.map_or(role, |table| table.access.owner);
        let schema = object.schema().and_then(|name| catalog.schema_oid(name));
        let access = |kind, owner| catalog.database().access_of_new(kind, owner, schema);
        match object {
            // Default privileges must not open the storage of large objects.
            Object::Table(table) if table.schema == phantom_catalog::large_objects::SCHEMA => {
                table.access = Access::of(owner);
            }
            Object::Table(table) => {
                table.access = access(if sequence.is_some() { "S" } else { "r" }, owner);
            }
            Object::Namespace(namespace)
                if SCHEMAS.iter().all(|(_, built_in)| *built_in != namespace.name) =>
            {
                let current_access = namespace.access.get_or_insert_with(|| Access::of(owner));
                if current_access.grants.is_none() && !namespace.name.starts_with("pg_") {
                    *current_access = access("n", current_access.owner);
                }
            }
            Object::UserType(user_type) => user_type.access = access("T", owner),
            Object::Routine(routine) => routine.access = access("f", owner),
            Object::Namespace(_) | Object::Role(_) | Object::Database(_) => {}
        }
    }
}

/// Records the database of each temporary schema, which its name does not show.
fn set_databases(catalog: &CatalogSnapshot, objects: &mut OwnObjects) {
    for (oid, object) in objects {
        if let Some(Object::Namespace(schema)) = object
            && is_temporary(&schema.name)
        {
            let old = catalog.namespace_by_oid(*oid);
            schema.database = old.map_or(Some(catalog.database().oid), |old| old.database);
        }
    }
}

pub fn put(
    relation: RelationId,
    key: Vec<u8>,
    value: Option<Vec<u8>>,
    expected: Expected,
) -> RowPut {
    let relation = u64::from(relation.set) << 32 | u64::from(relation.number);
    RowPut { relation, key, value, expected }
}

/// The writes that lock an object against transactions that would start to depend on it.
pub fn locking_puts(object: &Object) -> Vec<RowPut> {
    let mut puts = vec![schema_put(object)];
    if let Object::Role(role) = object {
        let value = Some(name_value(role.oid));
        let key = name_key(Role::SCHEMA, &role.name);
        puts.push(put(RelationId::NAMES, key, value.clone(), Expected::Row(value)));
    }
    puts
}

/// A conditional write of an object's schema key with its current value, which serves to lock the key.
fn schema_put(object: &Object) -> RowPut {
    let relation = RelationId::schema(object.colocation());
    let value = schema_value(object);
    put(relation, number_key(object.oid()), Some(value.clone()), Expected::Row(Some(value)))
}

/// The lock that keeps an object unchanged until the transaction ends.
fn shared_lock(object: &Object) -> RowPut {
    RowPut { value: None, expected: Expected::Held(schema_value(object)), ..schema_put(object) }
}

/// Locks for the schemas that gain an object, and for the types and routines that objects start to use, with their schemas.
/// They keep those from being dropped until the transaction ends.
///
/// # Errors
/// `3F000` or `42704` if one was dropped after the statement was bound.
fn dependency_locks(catalog: &CatalogSnapshot, objects: &OwnObjects) -> Result<Vec<RowPut>> {
    let changed = || objects.iter().filter_map(|(_, object)| object.as_ref());

    // Each object's schema must exist, or be created by this change.
    let makes = |name: &str| {
        changed().any(|object| matches!(object, Object::Namespace(schema) if schema.name == name && !schema.is_dropped))
    };
    let mut schemas = changed().filter_map(Object::schema);
    if let Some(schema) = schemas.find(|schema| !catalog.has_schema(schema) && !makes(schema)) {
        let message = format!("schema \"{schema}\" does not exist");
        return Err(Error::new(sqlstate::INVALID_SCHEMA_NAME, message));
    }

    // Collect only the schemas and dependencies that are new to an object.
    let of_schema = |name: &str| catalog.namespace(name).map(|namespace| namespace.oid);
    let mut locked: Set<u32> = Set::new();
    for object in changed() {
        let old = catalog.object_by_oid(object.oid());
        if old.as_ref().and_then(Object::schema) != object.schema() {
            locked.extend(object.schema().and_then(of_schema));
        }
        let statistics = object.table().into_iter().flat_map(|table| &table.statistics);
        locked.extend(statistics.filter_map(|statistics| of_schema(&statistics.schema)));
        let before = old.as_ref().map_or_default(dependencies);
        for new in dependencies(object).difference(&before) {
            let Some(dependency) = catalog.object_by_oid(*new) else {
                let message = "a type or function that the statement names does not exist any more";
                return Err(Error::new(sqlstate::UNDEFINED_OBJECT, message));
            };
            locked.insert(*new);
            locked.extend(dependency.schema().and_then(of_schema));
        }
    }

    // A row that the change writes needs no separate lock.
    let is_plain_values = |oid: &u32| objects.iter().any(|(written, _)| written == oid);
    let locked = locked
        .into_iter()
        .filter(|oid| !is_plain_values(oid))
        .filter_map(|oid| catalog.object_by_oid(oid))
        .map(|object| shared_lock(&object));
    Ok(locked.collect())
}

/// Locks for the roles that objects start to name. They are on the roles' names, so that ALTER ROLE and changes of
/// membership do not wait.
///
/// # Errors
/// `42704` if one has been dropped.
fn role_locks(catalog: &CatalogSnapshot, objects: &OwnObjects) -> Result<Vec<RowPut>> {
    let mut named_roles: Set<u32> = Set::new();
    for object in objects.iter().filter_map(|(_, object)| object.as_ref()) {
        let before = catalog.object_by_oid(object.oid()).as_ref().map_or_default(Object::roles);
        named_roles.extend(object.roles().difference(&before));
    }

    let created = named_roles.into_iter().filter(|oid| *oid >= FIRST_USER_OID);
    created.map(|oid| role_lock(catalog, oid)).collect()
}

/// The lock that keeps a role from being dropped or renamed.
///
/// # Errors
/// `42704` if it has been dropped.
pub fn role_lock(catalog: &CatalogSnapshot, oid: u32) -> Result<RowPut> {
    let role = catalog.role_by_oid(oid).ok_or_else(|| {
        let message = "a role that the statement needs was concurrently dropped";
        Error::new(sqlstate::UNDEFINED_OBJECT, message)
    })?;
    let key = name_key(Role::SCHEMA, &role.name);
    Ok(put(RelationId::NAMES, key, None, Expected::Held(name_value(oid))))
}

/// The OIDs of the types, row types and routines that an object uses.
fn dependencies(object: &Object) -> Set<u32> {
    match object {
        Object::Table(table) => table.user_types().into_iter().chain(table.routines()).collect(),
        Object::Routine(routine) => routine.dependencies(),
        Object::UserType(user_type) => user_type.dependencies(),
        _ => Set::new(),
    }
}

/// The value stored under an object's schema key.
pub fn schema_value(object: &Object) -> Vec<u8> {
    phantom_leader::catalog::schema_value(object.oid(), object.version())
}

/// The value stored under each of an object's names.
fn name_value(oid: u32) -> Vec<u8> {
    u64::from(oid).to_be_bytes().to_vec()
}

/// The keys of the names that an object takes.
fn names(object: Option<&Object>) -> Set<Vec<u8>> {
    let names = object.into_iter().flat_map(Object::names);
    names.map(|(schema, name)| name_key(&schema, &name)).collect()
}
