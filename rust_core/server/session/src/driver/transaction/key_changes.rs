//! Tells locking cursors about changed and reused primary keys.
//!
//! Such a cursor lists keys first, so it would miss a row that has moved, which PostgreSQL follows. The mover therefore
//! leaves a mark, which the cursor's commit checks like those of its plain reads (`unlocked`).
//!
//! The cursor would also take a new row for the deleted one whose key it has. Leaders check that as they lock the key, for
//! which they need the time of the listing, and the reuse marks of transactions that have both deleted and inserted it.

use std::sync::Weak;

use phantom_base::sync::Arc;
use phantom_base::{GroupId, Map, Set, Timestamp};
use phantom_catalog::{CatalogSnapshot, Table};
use phantom_gateway::Written;
use phantom_ir::bound::{CursorLocks, WaitPolicy};
use phantom_leader::work::UncommittedResult;
use phantom_leader::{key_changes_mark, mark_key, reuse_mark};
use phantom_mvcc::key::{RelationId, group_of_set, set_of_group};
use phantom_mvcc::{BufferedRow, COVERED, Overlay, ReadGuard};
use phantom_statement::routine::view::CursorStep;
use phantom_statement::{KeyReuse, Planned};
use phantom_types::is_temporary;

use super::Transaction;
use super::unlocked::checks_of;
use crate::driver::state::Session;
use crate::pg::cursor_step;

/// The limit on a transaction's reuse marks. Further reuses count as changes of primary keys.
const REUSE_MARKS_MAX: usize = 16 << 10;

/// A transaction's changes of primary keys and its cursors' listings of keys, by the OIDs of tables.
#[derive(Default)]
pub struct KeyChanges {
    /// The tables whose rows it may have moved, with the groups that it wrote then.
    made: Set<(GroupId, u32)>,
    /// The entries of `made` whose marks the commit has locked.
    locked: Vec<(GroupId, u32)>,
    /// The tables whose keys its cursors have listed, each with a time from before the first listing.
    listed: Map<u32, Timestamp>,
    /// The snapshot of each open cursor's listing, with the cursor's lease. It keeps the later tombstones on all nodes.
    listings: Vec<(Weak<()>, ReadGuard)>,
    /// The reuse marks for its commit, in the order of its writes.
    pub(super) reuse_marks: Vec<(GroupId, Vec<u8>)>,
    /// Whether it has buffered a deletion.
    has_deleted: bool,
}

fn is_row_of(table: &Table, key: &[u8]) -> bool {
    RelationId::parse(key).is_some_and(|(relation, _)| relation.number == table.storage_id)
}

/// Whether a query lists the keys of a locking cursor. SKIP LOCKED may skip any row that another transaction changes.
pub fn lists_keys(planned: &Planned) -> bool {
    planned.query.cursor_locks() == Some(CursorLocks::AtFetch)
        && planned.locks.iter().any(|lock| lock.wait_policy != WaitPolicy::Skip)
}

impl KeyChanges {
    /// Records a query for which `lists_keys` holds.
    pub fn note_listing(&mut self, planned: &Planned, at: Timestamp) {
        for table in &planned.tables {
            self.listed.entry(table.oid).or_insert(at);
        }
    }

    /// Records the writes of a query. A lone new version of a row is no move, as when a client assigns all columns.
    pub(super) fn note_writes(&mut self, planned: &Planned, kept: &[(GroupId, UncommittedResult)]) {
        for table in &planned.rekeyed {
            let writes = kept.iter().flat_map(|(_, result)| &result.writes);
            let mut rows = writes.filter(|(key, _)| is_row_of(table, key));
            if rows.next().is_some_and(|(_, own)| own.row.is_none())
                || rows.next().is_some()
                || kept.iter().any(|(_, result)| !result.intents.is_empty())
            {
                self.made.extend(kept.iter().map(|(group, _)| (*group, table.oid)));
            }
        }

        // One statement returns the deletion and the insertion of a key as one write.
        for (table, reuse) in &planned.reinserted {
            for (group, kept) in kept {
                if !kept.intents.is_empty() {
                    self.made.insert((*group, table.oid));
                }
                for (key, own) in &kept.writes {
                    if own.row.is_some() && !own.is_new() && is_row_of(table, key) {
                        self.note_reuse(*group, table, key, *reuse);
                    }
                }
            }
        }
    }

    /// Records a write to one of `tables` or their indexes, which is about to enter the buffer of a group.
    pub(super) fn note_buffered(
        &mut self,
        group: GroupId,
        tables: &[Arc<Table>],
        buffer: &Overlay,
        key: &[u8],
        own: &BufferedRow,
    ) {
        if own.row.is_none() {
            self.has_deleted = true;
        } else if self.has_deleted
            && let Some(table) = tables.iter().find(|table| is_row_of(table, key))
            && buffer.get(key).is_some_and(|before| before.row.is_none() && !before.is_new())
        {
            self.note_reuse(group, table, key, KeyReuse::Certain);
        }
    }

    fn note_reuse(&mut self, group: GroupId, table: &Table, key: &[u8], reuse: KeyReuse) {
        if table.primary_key.is_empty() || is_temporary(&table.schema) {
            return;
        }
        if self.reuse_marks.len() < REUSE_MARKS_MAX {
            self.reuse_marks.push((group, reuse_mark(key, reuse)));
        } else {
            self.made.insert((group, table.oid));
        }
    }
}

impl Transaction {
    /// Keeps the snapshot of a listing that is about to start, and drops those of closed cursors.
    pub(in crate::driver) fn update_listings(&mut self, step: Option<CursorStep>) {
        let listings = &mut self.key_changes.listings;
        listings.retain(|(lease, _)| lease.strong_count() > 0);
        if let Some(CursorStep::Listing(lease)) = step
            && let Some(snapshot) = self.views.innermost_snapshot()
        {
            // A listing that starts again has a new snapshot.
            listings.retain(|(other, _)| !other.ptr_eq(&lease));
            listings.push((lease, snapshot.reading.clone_guard()));
        }
    }
}

impl Session {
    /// If the running statement locks the keys of a cursor: the time of their listing. A transaction with a snapshot
    /// needs none, since it cannot lock any changed row.
    pub(in crate::driver) fn listed_at(&self) -> Option<Timestamp> {
        let CursorStep::Locking(lease) = cursor_step(&self.pg)? else { return None };
        let mut listings = self.transaction.as_ref()?.key_changes.listings.iter();
        listings.find(|(other, _)| other.ptr_eq(&lease)).map(|(_, reading)| reading.at())
    }
}

/// Writes the reuse marks, and the marks of key changes that the commit has locked. This follows the checks,
/// from which these marks would hide those of other transactions.
pub(super) fn add_marks(transaction: &mut Transaction) {
    for (group, mark) in std::mem::take(&mut transaction.key_changes.reuse_marks) {
        let written = transaction.state.groups.entry(group).or_default();
        Arc::make_mut(&mut written.overlay).write(mark, None, COVERED);
    }
    for (group, oid) in std::mem::take(&mut transaction.key_changes.locked) {
        let written = transaction.state.groups.entry(group).or_default();
        let mark = mark_key(set_of_group(group), key_changes_mark(oid));
        Arc::make_mut(&mut written.overlay).write(mark, Some(Arc::default()), COVERED);
    }
}

/// Adds the locks and the checks of a transaction that begins to commit.
pub(super) fn add_checks(transaction: &mut Transaction, committed: &CatalogSnapshot) {
    let KeyChanges { made, locked, listed, .. } = &mut transaction.key_changes;
    for (group, oid) in std::mem::take(made) {
        if transaction.state.groups.get(&group).is_some_and(Written::has_rows)
            && committed.table_by_oid(oid).is_some()
        {
            // This lock orders the writers of the mark.
            checks_of(&mut transaction.read_checks, group).closed.push(key_changes_mark(oid));
            locked.push((group, oid));
        }
    }

    for (oid, at) in std::mem::take(listed) {
        for set in committed.table_by_oid(oid).into_iter().flat_map(|table| table.sets()) {
            checks_of(&mut transaction.read_checks, group_of_set(set))
                .read
                .push((key_changes_mark(oid), at.0));
        }
    }
}
