//! Checks USAGE on types, which follows from the decided descriptors.

use phantom_base::{Result, Set};
use phantom_catalog::{CatalogSnapshot, Column, Declared, Object};
use phantom_leader::catalog::OwnObjects;

/// Checks USAGE on the types that columns, attributes, domains and signatures start to have.
pub(super) fn check_types(
    catalog: &CatalogSnapshot,
    objects: &OwnObjects,
    role: u32,
) -> Result<()> {
    // The hidden table of a rewrite has a new OID, but names rows that exist.
    let old_tables = objects.iter().filter_map(|(oid, _)| catalog.table_by_oid(*oid));
    let stored: Set<u32> = old_tables.map(|table| table.storage_id).collect();

    for object in objects.iter().filter_map(|(_, new)| new.as_ref()) {
        let now = declared_types(object);
        if now.is_empty() {
            continue;
        }
        let before = match catalog.object_by_oid(object.oid()) {
            Some(old) => declared_types(&old),
            None if object.table().is_some_and(|table| stored.contains(&table.storage_id)) => {
                continue;
            }
            None => Set::new(),
        };
        now.difference(&before).try_for_each(|(_, oid)| catalog.check_type_usage(role, *oid))?;
    }
    Ok(())
}

/// The user-defined types in an object's columns or signature, as pairs of a position and a type's OID.
fn declared_types(object: &Object) -> Set<(usize, u32)> {
    let of_column = |column: &Column| {
        column.declared_type().user_type().map(|ty| ty.0).filter(|_| !column.is_dropped)
    };
    let of_declared = |declared| match declared {
        Declared::Scalar(ty) => ty.user_type().map(|id| id.0),
        Declared::Domain(oid) => phantom_types::TypeId(oid).user_type().map(|id| id.0),
        _ => None,
    };
    let types: Vec<Option<u32>> = match object {
        Object::Table(table) => {
            [table.of_type()].into_iter().chain(table.columns.iter().map(of_column)).collect()
        }
        Object::UserType(user_type) => user_type.columns.iter().map(of_column).collect(),
        Object::Routine(routine) => routine
            .parameters
            .iter()
            .map(|parameter| parameter.declared)
            .chain([routine.result])
            .map(of_declared)
            .collect(),
        _ => Vec::new(),
    };
    types.into_iter().enumerate().filter_map(|(at, oid)| Some((at, oid?))).collect()
}
