//! Records which tables an exclusive lock has covered, so that a concurrent reader without a lock
//! (`unlocked`) can detect the conflict.
//!
//! A *mark* is a row that the lock's holder writes when it commits. A reader of a locked table must see none
//! of the holder's writes. So besides each locked table, the holder marks the other tables that it has
//! written, and repeats in their groups which tables it has locked.

use phantom_base::sync::Arc;
use phantom_base::{GroupId, Set};
use phantom_catalog::{CatalogSnapshot, PartitionBound, Table};
use phantom_gateway::Written;
use phantom_leader::catalog::key_number;
use phantom_leader::{holder_mark, holders_writes_mark, mark_key};
use phantom_mvcc::COVERED;
use phantom_mvcc::key::{RelationId, group_of_set, set_of_group};

use super::Transaction;
use super::unlocked::{
    checks_of, excludes_readers, excludes_readers_of_rows, is_altered_sequence, replaces,
    sets_with_readers,
};

/// The OID under which a holder's writes of a table are marked. One mark serves all partitions of a table.
pub(super) fn marked_for_writes(table: &Table) -> u32 {
    table.partition.as_ref().map_or(table.oid, |partition| partition.parent)
}

/// The OIDs of the relations whose descriptors a transaction has written.
fn changed_descriptors(transaction: &Transaction) -> Vec<u32> {
    let Some(rows) = transaction.catalog.as_ref().and(transaction.catalog_rows()) else {
        return Vec::new();
    };
    rows.iter()
        .filter_map(|(key, _)| RelationId::parse(key))
        .filter(|(relation, _)| *relation == RelationId::TABLES)
        .filter_map(|(_, key)| key_number(key))
        .collect()
}

/// The OIDs of the sequences that a transaction alters, and of the tables that it both writes and alters.
fn altered_relations(transaction: &Transaction, committed: &CatalogSnapshot) -> Vec<u32> {
    let Some(own) = &transaction.catalog else { return Vec::new() };
    let is_altered = |old: &&Arc<Table>| {
        let new = own.catalog.table_by_oid(old.oid);
        if old.sequence.is_some() {
            return new.is_some_and(|table| is_altered_sequence(old, table));
        }
        let is_plain_values = |table: &&Arc<Table>| transaction.modified.contains(&table.oid);
        (committed.family(old).iter().any(is_plain_values)
            || new.is_some_and(|table| own.catalog.family(table).iter().any(is_plain_values)))
            && (excludes_readers(old, new.map(Arc::as_ref))
                || has_other_bound(old, committed, &own.catalog))
    };
    let changed = changed_descriptors(transaction).into_iter();
    let changed = changed.filter_map(|oid| committed.table_by_oid(oid));
    changed.filter(is_altered).map(|table| table.oid).collect()
}

/// Whether a table is a default partition, or a part of one, whose siblings have changed.
fn has_other_bound(
    table: &Table,
    committed: &CatalogSnapshot,
    with_changes: &CatalogSnapshot,
) -> bool {
    let Some(partition) = &table.partition else { return false };
    let (Some(former), Some(now)) =
        (committed.table_by_oid(partition.parent), with_changes.table_by_oid(partition.parent))
    else {
        return false;
    };
    partition.bound == PartitionBound::Default && former.partitioning != now.partitioning
        || has_other_bound(former, committed, with_changes)
}

/// The group and number of each mark that pairs a transaction's locked tables with its written ones. `own` is its catalog.
fn paired_marks(
    transaction: &Transaction,
    committed: &CatalogSnapshot,
    own: &CatalogSnapshot,
) -> Set<(GroupId, u32)> {
    // The descriptors alone show what other schema changes have done.
    if transaction.modified.is_empty() && transaction.refreshed.is_empty()
        || transaction.exclusive.is_empty() && !transaction.changes_catalog
    {
        return Set::new();
    }
    let mut locked: Set<u32> = transaction.exclusive.iter().copied().collect();
    locked.extend(altered_relations(transaction, committed));
    let mut written = &transaction.modified | &transaction.refreshed;
    for oid in changed_descriptors(transaction) {
        let new = own.table_by_oid(oid).map(Arc::as_ref);
        let Some(old) = committed.table_by_oid(oid) else {
            written.insert(oid);
            continue;
        };
        let has_other_query = new.is_some_and(|table| table.view != old.view);
        if has_other_query || new.is_none_or(|table| excludes_readers_of_rows(old, table)) {
            locked.insert(oid);
        }
        if has_other_query || new.is_none_or(|table| replaces(old, table)) {
            // Its former parents have lost its rows.
            written.extend([oid, marked_for_writes(old)]);
            written.extend(old.inheritance.parents.iter().copied());
        }
    }
    let has_readers =
        |table: &Table| table.sequence.is_none() && !sets_with_readers(table).is_empty();
    locked.retain(|oid| committed.table_by_oid(*oid).is_some_and(|table| has_readers(table)));

    // If only one table is locked, its lock mark already tells its readers, so it needs no mark for writes.
    written.retain(|oid| locked.iter().any(|other| other != oid));
    let has_rows =
        |group: &GroupId| transaction.state.groups.get(group).is_some_and(Written::has_rows);
    let mut marks = Set::new();
    for table in
        written.iter().filter_map(|oid| own.table_by_oid(*oid)).filter(|table| has_readers(table))
    {
        let groups = sets_with_readers(table).into_iter().map(group_of_set).filter(has_rows);
        marks.extend(groups.map(|group| (group, holders_writes_mark(marked_for_writes(table)))));
    }
    let groups: Set<GroupId> = marks.iter().map(|(group, _)| *group).collect();
    for group in groups {
        marks.extend(locked.iter().map(|oid| (group, holder_mark(*oid))));
    }
    marks
}

/// Adds the locks that order the writers of the paired marks, once a transaction begins to commit.
pub(super) fn add_locks(
    transaction: &mut Transaction,
    committed: &CatalogSnapshot,
    own: Option<&CatalogSnapshot>,
) {
    if transaction.paired_marks.is_empty() {
        transaction.paired_marks = paired_marks(transaction, committed, own.unwrap_or(committed));
        for (group, number) in &transaction.paired_marks {
            checks_of(&mut transaction.read_checks, *group).closed.push(*number);
        }
    }
}

/// Writes the marks of the locked tables in their own groups, and the paired ones.
pub(super) fn add_marks(transaction: &mut Transaction, committed: &CatalogSnapshot) {
    let mut marks = std::mem::take(&mut transaction.paired_marks);
    let mut locked = std::mem::take(&mut transaction.exclusive);
    locked.extend(altered_relations(transaction, committed));
    for table in locked.iter().filter_map(|oid| committed.table_by_oid(*oid)) {
        marks
            .extend(sets_with_readers(table).into_iter().map(|set| (group_of_set(set), table.oid)));
    }

    for (group, number) in marks {
        if let Some(written) = transaction.state.groups.get_mut(&group) {
            let key = mark_key(set_of_group(group), number);
            Arc::make_mut(&mut written.overlay).write(key, Some(Arc::default()), COVERED);
        }
    }
}
