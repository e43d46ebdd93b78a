//! Tells locking cursors about changes of primary keys.
//!
//! Such a cursor lists keys first, so it would miss a row that has moved, which PostgreSQL follows. The mover therefore
//! leaves a mark, which the cursor's commit checks like those of its plain reads (`unlocked`).

use phantom_base::sync::Arc;
use phantom_base::{GroupId, Map, Set, Timestamp};
use phantom_mvcc::COVERED;
use phantom_mvcc::key::{RelationId, group_of_set, set_of_group};
use phantom_query::bound::{CursorLocks, WaitPolicy};
use phantom_query::catalog::CatalogSnapshot;
use phantom_sql::statement::Planned;
use phantom_txn::gateway::Written;
use phantom_txn::leader::work::UncommittedResult;
use phantom_txn::leader::{mark_key, of_key_changes};

use super::Transaction;
use super::unlocked::checks_of;

/// A transaction's part in this, by the OIDs of tables.
#[derive(Default)]
pub struct KeyChanges {
    /// The tables whose rows it may have moved, with the groups that it wrote then.
    made: Set<(GroupId, u32)>,
    /// The entries of `made` whose marks the commit has locked.
    locked: Vec<(GroupId, u32)>,
    /// The tables whose keys its cursors have listed, each with a time from before the first listing.
    listed: Map<u32, Timestamp>,
}

/// Whether a query lists the keys of a locking cursor. SKIP LOCKED may skip any row that another transaction changes.
pub fn lists_keys(planned: &Planned) -> bool {
    planned.query.cursor_locks() == Some(CursorLocks::AtFetch)
        && planned.locks.iter().any(|it| it.taken != WaitPolicy::Skip)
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
            let writes = kept.iter().flat_map(|(_, it)| &it.writes);
            let mut rows = writes.filter(|(key, _)| {
                RelationId::parse(key).is_some_and(|(of, _)| of.number == table.storage_id)
            });
            if rows.next().is_some_and(|(_, own)| own.row.is_none())
                || rows.next().is_some()
                || kept.iter().any(|(_, it)| !it.intents.is_empty())
            {
                self.made.extend(kept.iter().map(|(group, _)| (*group, table.oid)));
            }
        }
    }
}

/// Writes the locked marks. This follows the checks, from which they would hide those of other transactions.
pub(super) fn add_marks(transaction: &mut Transaction) {
    for (group, oid) in std::mem::take(&mut transaction.key_changes.locked) {
        let written = transaction.state.groups.entry(group).or_default();
        let mark = mark_key(set_of_group(group), of_key_changes(oid));
        Arc::make_mut(&mut written.overlay).write(mark, Some(Arc::default()), COVERED);
    }
}

/// Adds the locks and the checks of a transaction that begins to commit.
pub(super) fn add_checks(transaction: &mut Transaction, committed: &CatalogSnapshot) {
    let KeyChanges { made, locked, listed } = &mut transaction.key_changes;
    for (group, oid) in std::mem::take(made) {
        if transaction.state.groups.get(&group).is_some_and(Written::has_rows)
            && committed.table_by_oid(oid).is_some()
        {
            // This lock orders the writers of the mark.
            checks_of(&mut transaction.read_checks, group).closed.push(of_key_changes(oid));
            locked.push((group, oid));
        }
    }

    for (oid, at) in std::mem::take(listed) {
        for set in committed.table_by_oid(oid).into_iter().flat_map(|it| it.sets()) {
            checks_of(&mut transaction.read_checks, group_of_set(set))
                .read
                .push((of_key_changes(oid), at.0));
        }
    }
}
