//! Refuses a schema change of a table that one of the session's locking cursors or deferred triggers uses.
//!
//! Such a cursor keeps only keys, and runs a query for each FETCH. A changed table would give it
//! other rows. Other cursors have buffered their rows before a schema change starts.

use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::{CatalogSnapshot, ForeignKey, Object, Table};
use phantom_leader::catalog::OwnObjects;
use phantom_statement::schema::{Action, SchemaChange};

use crate::pg::{
    PgSession, has_deferred_check, owes_unique_check, tables_of_deferred_triggers,
    unfetched_cursor_with_calls,
};

/// Checks the descriptors that a change would write over the catalog.
///
/// # Errors
/// `55006` if it alters, indexes, empties or drops the table of an open locking cursor or of a deferred trigger.
pub(super) fn check_unused(
    pg: &PgSession,
    change: &SchemaChange,
    catalog: &CatalogSnapshot,
    objects: &OwnObjects,
) -> Result<()> {
    for (cursor, oid) in pg.tables_of_locking_cursors() {
        let written = objects.iter().find(|(changed, _)| *changed == oid);
        let (Some(old), Some((_, new))) = (catalog.table_by_oid(oid), written) else { continue };
        let is_kept = new.as_ref().and_then(Object::table).is_some_and(|new| reads_alike(old, new));
        if !is_kept || is_target(change, oid) {
            let message = format!(
                "cannot {} \"{}\" because it is being used by active queries in this session",
                change.tag(),
                old.name
            );
            let hint = format!("Close the cursor \"{cursor}\" first.");
            return Err(Error::new(sqlstate::OBJECT_IN_USE, message).with_hint(hint));
        }
    }
    check_routines_unused(pg, catalog, objects)?;
    check_detachable(pg, change, catalog)?;
    check_reindexable(pg, change)?;
    check_rewritable(pg, change, catalog, objects)?;
    check_no_pending_triggers(pg, change, catalog, objects)
}

/// A cursor binds its routines when it is opened, and PostgreSQL at its first fetch.
fn check_routines_unused(
    pg: &PgSession,
    catalog: &CatalogSnapshot,
    objects: &OwnObjects,
) -> Result<()> {
    let Some(cursor) = unfetched_cursor_with_calls(pg) else { return Ok(()) };
    let changed = objects.iter().find_map(|(oid, new)| {
        let Some(Object::Routine(new)) = new else { return None };
        catalog.routine(*oid).filter(|old| {
            (&old.source, old.is_strict, &old.settings)
                != (&new.source, new.is_strict, &new.settings)
        })
    });
    let Some(routine) = changed else {
        return Ok(());
    };
    let message = format!(
        "cannot change {} {} before the first fetch of cursor \"{cursor}\"",
        routine.kind(),
        routine.name
    );
    Err(Error::new(sqlstate::OBJECT_IN_USE, message).with_hint("Close the cursor first."))
}

/// A deferred check would miss the rows that were deleted from a partition which has left.
fn check_detachable(
    pg: &PgSession,
    change: &SchemaChange,
    catalog: &CatalogSnapshot,
) -> Result<()> {
    let SchemaChange::AlterTable(alter) = change else { return Ok(()) };
    let ([Action::SetPartition { bound: None, .. }], Some(table)) =
        (alter.actions.as_slice(), &alter.bound)
    else {
        return Ok(());
    };
    if keys_to(catalog, table).any(|key| has_deferred_check(pg, key)) {
        return Err(pending_events(change.tag(), table));
    }
    Ok(())
}

/// A rebuild would report the duplicates whose check is deferred.
fn check_reindexable(pg: &PgSession, change: &SchemaChange) -> Result<()> {
    let Some(reindex) = change.reindex() else { return Ok(()) };
    let is_owed = |oid| owes_unique_check(pg, oid) && reindex.indexes.contains(&oid);
    match reindex.tables.iter().find(|table| table.indexes.iter().any(|index| is_owed(index.oid))) {
        Some(table) => Err(pending_events(change.tag(), table).with_hint("Commit first.")),
        None => Ok(()),
    }
}

/// A rewrite forgets the deleted parents, and no scan can find their children under a key that is NOT VALID.
fn check_rewritable(
    pg: &PgSession,
    change: &SchemaChange,
    catalog: &CatalogSnapshot,
    objects: &OwnObjects,
) -> Result<()> {
    for table in objects.iter().filter_map(|(_, object)| object.as_ref()?.table()) {
        let Some(old) = catalog.table_by_oid(table.oid) else { continue };
        let moved =
            keys_to(catalog, table).filter(|key| key.is_not_valid && key.is_moved_by(old, table));

        // Another deferral would hide the pending check from this guard, and from that of DETACH.
        let guarded =
            old.foreign_keys.iter().filter(|key| key.is_not_valid || key.branch.is_some());
        let retimed = guarded.filter(|key| {
            table
                .foreign_keys
                .iter()
                .any(|new_key| new_key.oid == key.oid && new_key.deferral != key.deferral)
        });
        if moved.chain(retimed).any(|key| has_deferred_check(pg, key)) {
            return Err(pending_events(change.tag(), table));
        }
    }
    Ok(())
}

fn keys_to<'c>(
    catalog: &'c CatalogSnapshot,
    parent: &'c Table,
) -> impl Iterator<Item = &'c ForeignKey> {
    let children = parent.referenced_by.iter().filter_map(|oid| catalog.table_by_oid(*oid));
    children.flat_map(|child| &child.foreign_keys).filter(|key| key.parent == parent.oid)
}

/// Deferred triggers keep encoded rows, which only the same columns can decode.
fn check_no_pending_triggers(
    pg: &PgSession,
    change: &SchemaChange,
    catalog: &CatalogSnapshot,
    objects: &OwnObjects,
) -> Result<()> {
    let command = match change {
        SchemaChange::AlterTable(alter)
            if matches!(
                alter.actions.as_slice(),
                [Action::Rename(_) | Action::RenameColumn(..) | Action::RenameConstraint(..)]
            ) =>
        {
            return Ok(());
        }
        SchemaChange::Truncate(_) => "TRUNCATE",
        SchemaChange::Distribution(_) => "distribute",
        _ => change.tag(),
    };
    let pending = tables_of_deferred_triggers(pg);
    for (oid, new) in objects.iter().filter(|(oid, _)| pending.contains(oid)) {
        let Some(old) = catalog.table_by_oid(*oid) else { continue };
        let is_kept = new.as_ref().and_then(Object::table).is_some_and(|new| reads_alike(old, new));
        if !is_kept || is_target(change, *oid) {
            return Err(pending_events(command, old));
        }
    }
    Ok(())
}

/// Whether a query's text finds the same rows and columns under both descriptors.
fn reads_alike(old: &Table, new: &Table) -> bool {
    (&old.schema, &old.name, old.storage_id) == (&new.schema, &new.name, new.storage_id)
        && old.columns == new.columns
}

/// Whether a change that writes the table's descriptor is an ALTER TABLE or an index build of it.
fn is_target(change: &SchemaChange, oid: u32) -> bool {
    match change {
        SchemaChange::AlterTable(alter) => {
            alter.bound.as_ref().is_some_and(|table| table.oid == oid)
                && !matches!(alter.actions.as_slice(), [Action::Comment(_)])
        }
        _ => change.is_index_build(),
    }
}

fn pending_events(command: &str, table: &Table) -> Error {
    let message =
        format!("cannot {command} \"{}\" because it has pending trigger events", table.name);
    Error::new(sqlstate::OBJECT_IN_USE, message)
        .with_hint("Run SET CONSTRAINTS ALL IMMEDIATE first.")
}
