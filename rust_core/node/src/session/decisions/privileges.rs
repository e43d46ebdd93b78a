//! The privileges that follow from decided descriptors: USAGE on types, and those that need release level 1. An older
//! node would ignore the latter, and drop them at its next change.

use phantom_base::release::ReleaseLevel;
use phantom_base::{Result, Set};
use phantom_query::catalog::{CatalogSnapshot, Column, Declared, Object, Role};
use phantom_txn::catalog::OwnObjects;
use phantom_types::Right;

/// That level, if an object has grants on columns or on a type, MAINTAIN or options of a membership.
pub(super) fn needs(objects: &OwnObjects) -> u64 {
    let is_needed = objects.iter().any(|(_, object)| match object {
        Some(Object::Table(table)) => {
            table.access.columns.is_some()
                || table.access.all_grants().any(|it| it.rights & Right::Maintain as u16 != 0)
        }
        Some(Object::Role(role)) => role
            .member_of
            .iter()
            .any(|it| it.inherits.or(it.may_set).is_some() || it.role == Role::MAINTAIN),
        Some(Object::UserType(of)) => of.access.grants.is_some(),
        Some(Object::Database(it)) => it.default_access.iter().any(|it| it.kind == "T"),
        _ => false,
    });
    if is_needed { ReleaseLevel(1).bits() } else { 0 }
}

/// Checks USAGE on the types that columns, attributes, domains and signatures start to have.
pub(super) fn check_types(
    catalog: &CatalogSnapshot,
    objects: &OwnObjects,
    role: u32,
) -> Result<()> {
    // The hidden table of a rewrite has a new OID, but names rows that exist.
    let old_tables = objects.iter().filter_map(|(oid, _)| catalog.table_by_oid(*oid));
    let stored: Set<u32> = old_tables.map(|it| it.storage_id).collect();

    for object in objects.iter().filter_map(|(_, it)| it.as_ref()) {
        let now = declared_types(object);
        if now.is_empty() {
            continue;
        }
        let before = match catalog.object_by_oid(object.oid()) {
            Some(old) => declared_types(&old),
            None if object.table().is_some_and(|it| stored.contains(&it.storage_id)) => continue,
            None => Set::new(),
        };
        now.difference(&before).try_for_each(|(_, oid)| catalog.check_type_usage(role, *oid))?;
    }
    Ok(())
}

/// The users' types in an object's columns or signature, each after its position.
fn declared_types(object: &Object) -> Set<(usize, u32)> {
    let of_column =
        |it: &Column| it.declared_type().user_type().map(|ty| ty.0).filter(|_| !it.is_dropped);
    let of_declared = |declared| match declared {
        Declared::Scalar(ty) => ty.user_type().map(|it| it.0),
        Declared::Domain(oid) => phantom_types::TypeId(oid).user_type().map(|it| it.0),
        _ => None,
    };
    let types: Vec<Option<u32>> = match object {
        Object::Table(it) => {
            [it.of_type()].into_iter().chain(it.columns.iter().map(of_column)).collect()
        }
        Object::UserType(it) => it.columns.iter().map(of_column).collect(),
        Object::Routine(routine) => routine
            .parameters
            .iter()
            .map(|it| it.declared)
            .chain([routine.result])
            .map(of_declared)
            .collect(),
        _ => Vec::new(),
    };
    types.into_iter().enumerate().filter_map(|(at, oid)| Some((at, oid?))).collect()
}
