//! Encodes a schema change for the control plane, with the descriptors that it needs to decide.

use phantom_base::cbor::named::{Bytes, encode};
use phantom_base::sync::Arc;
use phantom_base::{Map, Result, Set};
use phantom_catalog::{CatalogSnapshot, Object, PartitionBound, Routine, Table, Term};
use serde::Serialize;

use super::descriptor;
use super::lookup::encode_statement;
use super::objects::ObjectMessage;
use super::relations::RelationMessage;
use crate::schema::foreign_keys::ResolvedKey;
use crate::schema::{SchemaChange, StepKind, TableName};

/// `Request` in `phantomdb/control/catalog/changes.py` describes the fields.
#[derive(Serialize)]
struct Request<'a> {
    change: ChangeMessage<'a>,
    existing: Vec<Option<Bytes>>,
    related: Vec<Bytes>,
    types: Vec<Bytes>,
    foreign_keys: Vec<ResolvedKey>,
    new_schema: Option<&'a str>,
    routines: Vec<ReachedRoutine>,
    target_routines: Vec<u32>,
    inherited: Vec<Inherited<'a>>,
    is_step: bool,
    schema_home: Option<u32>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum ChangeMessage<'a> {
    Relation(RelationMessage<'a>),
    Object(ObjectMessage<'a>),
}

#[derive(Serialize)]
struct ReachedRoutine {
    routine: Bytes,
    signature: String,
}

/// A partition's parent, and the parent's name for each index and constraint that the partition inherits.
#[derive(Serialize)]
struct Inherited<'a> {
    partition: u32,
    parent: Bytes,
    names: Map<&'a str, &'a str>,
}

/// Encodes a schema change for the control plane. `step` is set if it is a step of another change.
///
/// # Errors
/// For foreign keys whose target does not exist, and for names that types have.
pub fn encode_request(
    change: &SchemaChange,
    step: Option<StepKind>,
    catalog: &CatalogSnapshot,
) -> Result<Vec<u8>> {
    use ChangeMessage::{Object, Relation};
    let message = match change {
        SchemaChange::Delegated(statement) => return Ok(encode_statement(statement, catalog)),
        SchemaChange::CreateTable(create) => {
            Relation(RelationMessage::create_table(create, catalog))
        }
        SchemaChange::AlterTable(alter) => Relation(RelationMessage::alter_table(alter, catalog)),
        SchemaChange::Truncate(truncate) => Relation(RelationMessage::truncate(truncate, catalog)),
        SchemaChange::Distribution(distribution) => {
            Relation(distribution.split.clone().map_or_else(
                || RelationMessage::Distribute(distribution.message()),
                RelationMessage::SplitShard,
            ))
        }
        SchemaChange::CreateView(create) => Relation(RelationMessage::create_view(create)),
        SchemaChange::CreateSequence(create) => Relation(RelationMessage::create_sequence(create)),
        SchemaChange::AlterSequence(alter) => Relation(RelationMessage::alter_sequence(alter)),
        SchemaChange::CreateIndex(create) => {
            Relation(RelationMessage::create_index(create, catalog))
        }
        SchemaChange::RenameIndex { names: [(_, name), (_, new)], if_exists } => {
            Relation(RelationMessage::RenameIndex { name, new, if_exists: *if_exists })
        }
        SchemaChange::Drop(removal) => Relation(RelationMessage::drop_relations(removal, catalog)),
        SchemaChange::Namespace(change) => Object(ObjectMessage::of_schema(change, catalog)),
        SchemaChange::UserType(change) => Object(ObjectMessage::of_type(change, catalog)),
        SchemaChange::Routine(change) => Object(ObjectMessage::of_routine(change, catalog)),
        SchemaChange::Trigger(change) => Object(ObjectMessage::of_trigger(change)),
    };
    change.check_types(catalog)?;
    let foreign_keys = change.foreign_keys(catalog)?;

    // Collect the tables and routines that the change may reach.
    let names = change.names();
    let tables = names.iter().filter_map(|(schema, name)| catalog.holder(schema, name));
    let contents = change.contents(catalog);
    let all = tables.clone().map(|table| table.oid).chain(contents.iter().map(|table| table.oid));
    let mut related: Map<u32, &Table> = connected(catalog, all, &foreign_keys)
        .into_iter()
        .map(|table| (table.oid, &**table))
        .collect();
    related.extend(contents.iter().map(|table| (table.oid, *table)));
    let routines = reached_routines(change, catalog, &mut related);
    let mut types = catalog.find_any(routines.iter().map(|routine| Term::DependsOn(routine.oid)));
    types.extend(change.types_concerned(catalog).iter().map(|ty| ty.oid));
    let types = types.into_iter().filter_map(|oid| catalog.user_type_by_oid(oid));
    let routines = routines.into_iter().map(|routine| ReachedRoutine {
        routine: descriptor(&**routine),
        signature: routine.signature(catalog),
    });

    // Only steps may change the inherited parts of a partition.
    let guarded = tables.filter(|_| !step.is_some_and(StepKind::covers_all_rows));
    Ok(encode(&Request {
        change: message,
        existing: names.iter().map(|name| descriptor_named(catalog, name)).collect(),
        related: related.values().map(|table| Bytes(table.encode())).collect(),
        types: types.map(|ty| descriptor(&**ty)).collect(),
        foreign_keys,
        new_schema: change.new_schema(catalog),
        routines: routines.collect(),
        target_routines: match change {
            SchemaChange::Routine(change) => {
                change.targets.iter().map(|target| target.oid).collect()
            }
            _ => Vec::new(),
        },
        is_step: step.is_some(),
        schema_home: names.first().and_then(|(schema, _)| catalog.home_in(schema)),
        inherited: guarded.filter_map(|table| inherited(catalog, table)).collect(),
    }))
}

/// The schema, relation, type or routine with a name. The name of an index finds its table.
pub(super) fn descriptor_named(
    catalog: &CatalogSnapshot,
    (schema, name): &TableName,
) -> Option<Bytes> {
    let namespace = catalog.namespace(name).filter(|_| schema.is_empty());
    namespace
        .map(|table| descriptor(&**table))
        .or_else(|| catalog.holder(schema, name).map(|holder| Bytes(holder.encode())))
        .or_else(|| catalog.user_type_named(schema, name).map(|ty| descriptor(&**ty)))
        .or_else(|| catalog.routine_named(schema, name).map(|routine| descriptor(&**routine)))
}

fn inherited<'c>(catalog: &'c CatalogSnapshot, table: &'c Table) -> Option<Inherited<'c>> {
    let parent = catalog.parent_of(table)?;
    let mut own = vec![table.primary_key_name.as_str()];
    own.extend(table.indexes.iter().map(|index| index.name.as_str()));
    own.extend(table.checks.iter().map(|check| check.name.as_str()));
    own.extend(table.foreign_keys.iter().map(|key| key.name.as_str()));
    let names = own.into_iter().filter_map(|name| Some((name, parent.name_like(table, name)?)));
    Some(Inherited { partition: table.oid, parent: Bytes(parent.encode()), names: names.collect() })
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
    let mut reached: Set<u32> = change.objects_to_lock(catalog).iter().map(Object::oid).collect();
    reached.extend(change.named_routines(catalog).iter().map(|routine| routine.oid));
    reached.extend(change.types_inside(catalog).iter().map(|ty| ty.oid));
    loop {
        reached.extend(tables.keys());
        let callers = crate::schema::callers(catalog, &mut reached);
        if callers.is_empty() {
            return reached.into_iter().filter_map(|oid| catalog.routine(oid)).collect();
        }
        let more = connected(catalog, callers.iter().map(|caller| caller.oid), &[]);
        tables.extend(more.into_iter().map(|table| (table.oid, &**table)));
    }
}

/// The tables that the given ones reference by foreign keys, now or after a change, all tables that reference
/// those, and the partitions, views and policies that depend on any of them.
pub(super) fn connected<'c>(
    catalog: &'c CatalogSnapshot,
    named: impl Iterator<Item = u32>,
    new: &[ResolvedKey],
) -> Vec<&'c Arc<Table>> {
    let mut next: Vec<u32> = named.collect();
    let parents = new.iter().filter_map(|key| catalog.table_by_oid(key.parent));
    let mut found: Set<u32> = parents
        .flat_map(|parent| catalog.partition_tree(parent))
        .map(|member| member.oid)
        .collect();
    let mut seen: Set<u32> = next.iter().copied().collect();
    while let Some(table) = next.pop().and_then(|oid| catalog.table_by_oid(oid)) {
        found.extend(table.foreign_keys.iter().map(|key| key.parent));
        found.extend(&table.referenced_by);
        found.extend(catalog.ancestors(table).map(|ancestor| ancestor.oid));
        found.extend(&table.inheritance.parents);
        next.extend(table.inheritance.children.iter().filter(|child| seen.insert(**child)));
        // The bound of a default partition changes with its siblings.
        let siblings = catalog
            .parent_of(table)
            .filter(|parent| !seen.contains(&parent.oid))
            .into_iter()
            .flat_map(|parent| catalog.partitions(parent));
        let default = siblings.filter(|sibling| {
            sibling
                .partition
                .as_ref()
                .is_some_and(|partition| partition.bound == PartitionBound::Default)
        });
        let partitions: Vec<u32> =
            default.chain(catalog.partitions(table)).map(|partition| partition.oid).collect();
        next.extend(partitions.into_iter().filter(|oid| seen.insert(*oid)));
        next.extend(table.referenced_by.iter().filter(|child| seen.insert(**child)));
    }
    found.extend(seen);
    // Views, policies and constraint triggers that name any of these, and views that read those.
    loop {
        let reads = |table: &&Arc<Table>| {
            let tables = table.stored_queries().flat_map(|view| &view.tables);
            let of_triggers =
                table.constraint_triggers().map(|(_, constraint)| constraint.referenced);
            !found.contains(&table.oid)
                && tables.map(|table| table.oid).chain(of_triggers).any(|oid| found.contains(&oid))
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
