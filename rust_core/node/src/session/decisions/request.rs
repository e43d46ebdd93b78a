//! Encodes a schema change for the control plane, with the descriptors that it needs to decide.

use minicbor::Encoder;
use phantom_base::sync::Arc;
use phantom_base::{Map, Result, Set};
use phantom_query::catalog::{
    CatalogSnapshot, Database, Namespace, Object, PartitionBound, Role, Routine, Table, UserType,
};
use phantom_sql::schema::SchemaChange;
use phantom_sql::schema::foreign_keys::ResolvedKey;

use super::WRITES;

/// Encodes a schema change for the control plane: [change, [descriptor | null..], [descriptor..], [foreign
/// key..], schema | null, [[routine, its signature]..]].
///
/// The first list has, for each name, the table that has the name or whose index has it. The second has the
/// tables that foreign keys connect to those, and the types that move. Then follow the new foreign keys, and
/// the temporary schema that the change creates, and the routines that it may reach.
///
/// # Errors
/// For foreign keys whose target does not exist.
pub(super) fn encode(change: &SchemaChange, catalog: &CatalogSnapshot) -> Result<Vec<u8>> {
    if let SchemaChange::Role(roles) = change {
        return Ok(encode_roles(change, &roles.concerned(catalog), catalog));
    }
    if let Some(there) = change.databases_there(catalog) {
        return Ok(encode_databases(change, &there, catalog));
    }
    change.check_types(catalog)?;
    let foreign_keys = change.foreign_keys(catalog)?;
    let mut bytes = Vec::new();
    let mut out = Encoder::new(&mut bytes);
    let names = change.names();
    out.array(6).expect(WRITES);
    change.write(catalog, &mut out).expect(WRITES);
    out.array(names.len() as u64).expect(WRITES);
    for (schema, name) in &names {
        let namespace = catalog.namespace(name).filter(|_| schema.is_empty());
        let namespace = namespace.map(|it| Object::from(Namespace::clone(it)).encode());
        let of_types = || catalog.user_type_named(schema, name);
        let of_types = || of_types().map(|it| Object::from(UserType::clone(it)).encode());
        let there = namespace.or_else(|| catalog.holder(schema, name).map(|it| it.encode()));
        let routine = || catalog.routine_named(schema, name);
        let routine = || routine().map(|it| Object::from(Routine::clone(it)).encode());
        let there = there.or_else(of_types).or_else(routine);
        match there {
            Some(descriptor) => out.bytes(&descriptor).expect(WRITES),
            None => out.null().expect(WRITES),
        };
    }
    let there = names.iter().filter_map(|(schema, name)| catalog.holder(schema, name));
    let contents = change.contents(catalog);
    let all = there.map(|table| table.oid).chain(contents.iter().map(|table| table.oid));
    let mut connected: Map<u32, &Table> =
        connected(catalog, all, &foreign_keys).into_iter().map(|it| (it.oid, &**it)).collect();
    connected.extend(contents.iter().map(|table| (table.oid, *table)));
    let routines = reached_routines(change, catalog, &mut connected);
    let types = change.types_concerned(catalog);
    out.array((connected.len() + types.len()) as u64).expect(WRITES);
    for table in connected.values() {
        out.bytes(&table.encode()).expect(WRITES);
    }
    for ty in types {
        out.bytes(&Object::from(ty.clone()).encode()).expect(WRITES);
    }
    out.array(foreign_keys.len() as u64).expect(WRITES);
    for key in &foreign_keys {
        key.write(&mut out).expect(WRITES);
    }
    match change.new_schema(catalog) {
        Some(schema) => out.str(schema).expect(WRITES),
        None => out.null().expect(WRITES),
    };
    out.array(routines.len() as u64).expect(WRITES);
    for routine in routines {
        let encoded = Object::from(Routine::clone(routine)).encode();
        out.array(2).expect(WRITES).bytes(&encoded).expect(WRITES);
        out.str(&routine.signature(catalog)).expect(WRITES);
    }
    Ok(bytes)
}

/// The routines that a change names, and those that depend on its objects. Adds their callers to `tables`.
fn reached_routines<'c>(
    change: &SchemaChange,
    catalog: &'c CatalogSnapshot,
    tables: &mut Map<u32, &'c Table>,
) -> Vec<&'c Arc<Routine>> {
    if !catalog.has_routines() || !change.reaches_routines() {
        return Vec::new();
    }
    let mut reached: Set<u32> = change.taken(catalog).iter().map(Object::oid).collect();
    reached.extend(change.named_routines(catalog).iter().map(|it| it.oid));
    reached.extend(change.types_inside(catalog).iter().map(|it| it.oid));
    loop {
        reached.extend(tables.keys());
        let callers = phantom_sql::schema::callers(catalog, &mut reached);
        if callers.is_empty() {
            return reached.into_iter().filter_map(|oid| catalog.routine(oid)).collect();
        }
        let more = connected(catalog, callers.iter().map(|it| it.oid), &[]);
        tables.extend(more.into_iter().map(|it| (it.oid, &**it)));
    }
}

/// Like `encode`, for a change of roles: it names no tables, and carries the roles concerned.
fn encode_roles(change: &SchemaChange, roles: &[&Arc<Role>], catalog: &CatalogSnapshot) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut out = Encoder::new(&mut bytes);
    out.array(5).expect(WRITES);
    change.write(catalog, &mut out).expect(WRITES);
    out.array(0).expect(WRITES).array(roles.len() as u64).expect(WRITES);
    for role in roles {
        out.bytes(&Object::from(Role::clone(role)).encode()).expect(WRITES);
    }
    out.array(0).expect(WRITES).null().expect(WRITES);
    bytes
}

/// Like `encode`, for a change of databases: it carries the databases that have the given names.
fn encode_databases(
    change: &SchemaChange,
    there: &[Option<&Database>],
    catalog: &CatalogSnapshot,
) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut out = Encoder::new(&mut bytes);
    out.array(5).expect(WRITES);
    change.write(catalog, &mut out).expect(WRITES);
    out.array(there.len() as u64).expect(WRITES);
    for database in there {
        match database {
            Some(it) => out.bytes(&Object::from(Database::clone(it)).encode()).expect(WRITES),
            None => out.null().expect(WRITES),
        };
    }
    out.array(0).expect(WRITES).array(0).expect(WRITES).null().expect(WRITES);
    bytes
}

/// The tables to which foreign keys lead from some, now or after a change, all that lead to those, and the
/// partitions, views and policies that depend on any of them.
fn connected<'c>(
    catalog: &'c CatalogSnapshot,
    named: impl Iterator<Item = u32>,
    new: &[ResolvedKey],
) -> Vec<&'c Arc<Table>> {
    let mut next: Vec<u32> = named.collect();
    let mut found: Set<u32> = new.iter().map(|key| key.parent).collect();
    let mut seen: Set<u32> = next.iter().copied().collect();
    while let Some(table) = next.pop().and_then(|oid| catalog.table_by_oid(oid)) {
        found.extend(table.foreign_keys.iter().map(|key| key.parent));
        found.extend(&table.referenced_by);
        found.extend(catalog.ancestors(table).map(|it| it.oid));
        // The bound of a default partition changes with its siblings.
        let siblings = catalog
            .parent_of(table)
            .filter(|it| !seen.contains(&it.oid))
            .into_iter()
            .flat_map(|it| catalog.partitions(it));
        let default = siblings.filter(|it| {
            it.partition.as_ref().is_some_and(|it| it.bound == PartitionBound::Default)
        });
        let partitions: Vec<u32> =
            default.chain(catalog.partitions(table)).map(|it| it.oid).collect();
        next.extend(partitions.into_iter().filter(|it| seen.insert(*it)));
        next.extend(table.referenced_by.iter().filter(|child| seen.insert(**child)));
    }
    found.extend(seen);
    // Views that read any of these, and views that read those.
    loop {
        let reads = |table: &&Arc<Table>| {
            let tables = table.stored_queries().flat_map(|view| &view.tables);
            !found.contains(&table.oid) && tables.map(|it| it.oid).any(|oid| found.contains(&oid))
        };
        let dependents = catalog.dependent_tables(found.iter().copied());
        let views: Vec<u32> = dependents.into_iter().filter(reads).map(|table| table.oid).collect();
        if views.is_empty() {
            break;
        }
        found.extend(views);
    }
    found.into_iter().filter_map(|oid| catalog.table_by_oid(oid)).collect()
}
