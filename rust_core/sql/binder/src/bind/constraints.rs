//! SET CONSTRAINTS, which controls when deferrable constraints are checked.
//!
//! The check is itself a statement, which lists constraints by OID (`foreign_keys::due`). A
//! session runs it before commit, or on request.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, Set, sqlstate};
use phantom_catalog::{CatalogSnapshot, Deferral, ForeignKey, Table, Term};
use phantom_ir::bound::{Command, Query, Relation};
use phantom_statement::dependencies::Dependencies;
use phantom_statement::schema::foreign_keys::{BY_OID, TRIGGERS_BY_OID};
use phantom_statement::{Body, Utility};

use super::routines::staged::deferred_firings;
use super::{BindContext, Binder, Bound, BoundStatement, RangeTable, node_of};

pub(super) fn set_constraints(
    binder: &mut Binder<'_>,
    set: &protobuf::ConstraintsSetStmt,
) -> Result<BoundStatement> {
    let mut constraint_oids = Vec::new();
    for range in &set.constraints {
        let Some(Node::RangeVar(range)) = node_of(Some(range)) else { continue };
        // The session refuses these forms if a client sends them itself.
        let may_name_oids = !binder.routines.is_in_users_routine;
        if may_name_oids && range.schemaname == BY_OID {
            return Ok(due_constraints(binder, oids_of(set)));
        }
        if may_name_oids && range.schemaname == TRIGGERS_BY_OID {
            let body = deferred_firings(&binder.context, &mut binder.routines, oids_of(set));
            return Ok((Bound::Other(Box::new(body)), Vec::new()));
        }
        named_constraints(
            &binder.context,
            &mut binder.dependencies,
            range,
            set.deferred,
            &mut constraint_oids,
        )?;
    }
    let constraint_oids = (!set.constraints.is_empty()).then_some(constraint_oids);
    let utility = Utility::Constraints { named: constraint_oids, deferred: set.deferred };
    Ok((Bound::Other(Box::new(Body::Utility(utility))), Vec::new()))
}

/// Finds the constraints with this name, in the first schema that has any.
///
/// # Errors
/// `42704` if none exists, `42809` for deferring a constraint that is not deferrable.
fn named_constraints(
    context: &BindContext<'_>,
    dependencies: &mut Dependencies,
    range: &protobuf::RangeVar,
    deferred: bool,
    constraint_oids: &mut Vec<u32>,
) -> Result<()> {
    let protobuf::RangeVar { catalogname: database, schemaname: schema, relname: name, .. } = range;
    if !database.is_empty() && database != context.database() {
        let shown = format!("{database}.{schema}.{name}");
        let message = format!("cross-database references are not implemented: \"{shown}\"");
        return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
    }
    let schemas = if schema.is_empty() {
        context.settings.path().to_vec()
    } else {
        context.check_schema(schema)?;
        vec![schema.clone()]
    };
    let catalog = context.catalog;
    let has_constraint = |schema: &String| {
        let mut tables = catalog.tables_with(Term::name(schema, name));
        tables.any(|table| table.has_constraint(name))
    };
    let Some(schema) = schemas.iter().find(|schema| has_constraint(schema)) else {
        let message = format!("constraint \"{name}\" does not exist");
        return Err(Error::new(sqlstate::UNDEFINED_OBJECT, message));
    };
    let candidates = catalog.tables_with(Term::name(schema, name));
    for table in candidates.filter(|table| table.has_constraint(name)) {
        if deferred && deferrable_oid(table, name).is_none() {
            let message = format!("constraint \"{name}\" is not deferrable");
            return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
        }
        constraint_oids.extend(deferrable_oid(table, name));
        for partition in catalog.partition_tree(table) {
            constraint_oids.extend(
                partition.name_like(table, name).and_then(|partition_constraint| {
                    deferrable_oid(partition, partition_constraint)
                }),
            );
            // Recreating the constraints changes their OIDs, so depend on the table.
            dependencies.relations.push(partition.clone());
        }
    }
    Ok(())
}

/// The OID of the foreign key, index or trigger of a table's constraint, if that is deferrable.
fn deferrable_oid(table: &Table, name: &str) -> Option<u32> {
    let keys = table.foreign_keys.iter().map(|key| (key.oid, &key.name, key.deferral));
    let indexes = table.checked_keys().map(|index| (index.oid, &index.name, index.deferral()));
    let triggers = table
        .constraint_triggers()
        .map(|(trigger, constraint)| (trigger.oid, &constraint.name, constraint.deferral));
    keys.chain(indexes).chain(triggers).find_map(|(oid, constraint_name, deferral)| {
        (constraint_name == name && deferral != Deferral::Never).then_some(oid)
    })
}

/// The OIDs that a statement lists in place of names.
fn oids_of(set: &protobuf::ConstraintsSetStmt) -> Set<u32> {
    let oid = |node| match node_of(Some(node))? {
        Node::RangeVar(range) => range.relname.parse().ok(),
        _ => None,
    };
    set.constraints.iter().filter_map(oid).collect()
}

/// Binds the statement that checks deferred keys. Keys that were dropped are skipped.
fn due_constraints(binder: &mut Binder<'_>, oids: Set<u32>) -> BoundStatement {
    let catalog = binder.context.catalog;
    let mut keys = Vec::with_capacity(oids.len());
    for oid in oids {
        if let Some((table, _)) = catalog.index_by_oid(oid) {
            keys.push(oid);
            connect_table(&mut binder.range_table, table);
            continue;
        }
        let Some((table, key)) = catalog.foreign_key_by_oid(oid) else {
            // The transaction that dropped the key may roll back, so this plan must not be
            // cached.
            binder.dependencies.is_single_use = true;
            continue;
        };
        keys.push(key.oid);
        if may_reference_own_writes(catalog, table, key) {
            keys.push(key.oid);
            binder.dependencies.is_single_use = true;
        }
        let parents = catalog
            .table_by_oid(key.parent)
            .into_iter()
            .flat_map(|table| catalog.partition_tree(table));
        for table in [table].into_iter().chain(parents) {
            connect_table(&mut binder.range_table, table);
        }
    }
    if keys.is_empty() {
        return (Bound::Other(Box::new(Body::Empty)), Vec::new());
    }
    let relations = std::mem::take(&mut binder.range_table.tables);
    let command = Command::Settle(keys);
    let query = Query { command, relations, ..Query::select(Vec::new(), Vec::new()) };
    (Bound::Query(Box::new(query)), Vec::new())
}

/// Whether older rows of a table may reference parents that the transaction has written, because it has added the
/// foreign key or rewritten the parent.
fn may_reference_own_writes(catalog: &CatalogSnapshot, child: &Table, key: &ForeignKey) -> bool {
    let Some(committed) = &catalog.committed else { return false };
    let Some(old_child) =
        committed.table_by_oid(child.oid).filter(|old| old.shares_storage_with(child))
    else {
        return false;
    };
    let is_new = !old_child.foreign_keys.iter().any(|foreign_key| {
        (foreign_key.oid, foreign_key.is_not_valid) == (key.oid, key.is_not_valid)
    });
    let mut branches = child.foreign_keys.iter().filter(|foreign_key| foreign_key.oid == key.oid);
    is_new
        || branches.any(|key| {
            let parent = committed.table_by_oid(key.parent).zip(catalog.table_by_oid(key.parent));
            parent.is_some_and(|(old, new)| key.is_moved_by(old, new))
        })
}

/// Adds a table to the statement's relations, unless it is already there.
pub(super) fn connect_table(range_table: &mut RangeTable, table: &Table) {
    if range_table.tables.iter().all(|relation| relation.table != table.oid) {
        range_table.tables.push(Relation { table: table.oid, version: table.version });
    }
}
