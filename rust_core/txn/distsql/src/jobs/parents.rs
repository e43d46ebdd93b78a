//! Finds the rows of reference tables that a statement removes, and locks their proxies (`leader::proxies`).

use phantom_base::sync::Arc;
use phantom_base::{GroupId, Map, Set, mark, mutant};
use phantom_catalog::{CatalogSnapshot, Table};
use phantom_executor::{LockedRow, RowWrite, Seen};
use phantom_ir::bound::{LockStrength, WaitPolicy};
use phantom_leader::proxies::locks_of_removal;
use phantom_leader::work::{Apply, ApplyAction};
use phantom_leader::write_modes;
use phantom_mvcc::Mode;
use phantom_mvcc::key::group_of_set;
use phantom_statement::Planned;

use super::writes::empty;

/// Whether a statement locks rows FOR UPDATE that have proxies in shards.
pub fn locks_proxied_rows(planned: &Planned, catalog: &CatalogSnapshot) -> bool {
    let locks = planned.locks.iter().filter(|lock| lock.strength == LockStrength::Update);
    let mut tables = locks.filter_map(|lock| planned.tables.get(usize::from(lock.relation)));
    tables.any(|table| !sets_of_children(table, &[], catalog).is_empty())
}

/// Adds the proxy locks that a statement's writes and locks need to its requests.
pub fn lock_proxies(
    applies: &mut Map<GroupId, Apply>,
    (tables, catalog): (&[Arc<Table>], &CatalogSnapshot),
    (writes, locks): (&[RowWrite], &[LockedRow]),
    then: ApplyAction,
) {
    let is_parent = |table: &&Arc<Table>| table.has_proxies() && !table.referenced_by.is_empty();
    let parents: Map<u32, _> =
        tables.iter().filter(is_parent).map(|table| (table.oid, table)).collect();
    for parent in parents.into_values().filter(|_| !mutant!("no_proxies_of_parents")) {
        let removed = writes.iter().zip(write_modes(tables, writes)).filter(|(write, mode)| {
            let is_new = write.seen == Seen::Nothing && write.row.is_some();
            write.table.oid == parent.oid && *mode == Mode::Update && !is_new
        });
        let locked = locks
            .iter()
            .filter(|row| row.table.oid == parent.oid && row.strength == LockStrength::Update);
        let rows: Vec<(&[u8], WaitPolicy)> = locked
            .map(|row| (&*row.key, row.taken))
            .chain(removed.map(|(write, _)| (write.key.as_slice(), WaitPolicy::Wait)))
            .collect();
        if rows.is_empty() {
            continue;
        }
        for set in sets_of_children(parent, tables, catalog) {
            mark!("a_statement_locks_the_proxies_of_parents");
            let group = group_of_set(set);
            let apply = applies.entry(group).or_insert_with(|| empty(tables, group, then));
            apply.locks.extend(locks_of_removal(set, parent.oid, &rows));
            apply.needs_locks = true;
            if apply.nowait_table.is_empty() {
                apply.nowait_table.clone_from(&parent.name);
            }
        }
    }
}

/// The sets of the distributed tables that refer to a reference table. Those in `bound` may be uncommitted.
fn sets_of_children(parent: &Table, bound: &[Arc<Table>], catalog: &CatalogSnapshot) -> Set<u32> {
    let table =
        |oid: &u32| bound.iter().find(|table| table.oid == *oid).or(catalog.table_by_oid(*oid));
    let children = parent.referenced_by.iter().filter(|_| parent.has_proxies()).filter_map(table);
    children.filter(|child| child.is_distributed()).flat_map(|child| child.sets()).collect()
}
