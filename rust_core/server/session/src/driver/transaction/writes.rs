//! A transaction's buffered writes in each group, and their rollback to savepoints.

use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Map, Timestamp, sqlstate};
use phantom_catalog::{CatalogSnapshot, Table};
use phantom_distsql::tables_in;
use phantom_groups::entry::{BoundTable, TxnId};
use phantom_leader::ENTRY_BYTES_MAX;
use phantom_leader::read_set::ReadSet;
use phantom_leader::work::{FlowId, Level, UncommittedResult};
use phantom_memory::Share;
use phantom_mvcc::key::RelationId;
use phantom_mvcc::{BufferedRow, Horizon, Mode, Overlay, ReadGuard};
use phantom_statement::routine::view::{OpenView, ViewUse};

use super::repeated_locks::RepeatedLocks;
use super::views::Views;
use crate::driver::catalogs::PrivateCatalog;
use crate::driver::internal_requests::locks::TransactionLocks;

/// Keys of advisory locks, and the modes in which they are still held.
type RemainingLocks = Vec<(Vec<u8>, Option<Mode>)>;

/// A transaction of several statements, or of one that writes in several groups.
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub struct Transaction {
    /// The state that is sent to leaders.
    pub(super) state: phantom_gateway::Transaction,
    /// Whether a leader has run a statement of it, which fixes its isolation level.
    pub(super) has_begun: bool,
    /// Whether it has had its clock round (`run::order`).
    pub is_ordered: bool,
    /// Whether a statement has asked for its number.
    pub is_numbered: bool,
    /// The snapshot, if this node chose it rather than a leader.
    pub(in crate::driver) snapshot: Option<Snapshot>,
    /// Keeps this node's versions at a snapshot that a leader has chosen.
    kept_versions: Option<ReadGuard>,
    /// Set if other sessions can import the snapshot.
    pub(super) exported: Option<super::exports::Export>,
    /// The tables that it has written, by the group of the writes.
    pub(super) tables: Vec<(GroupId, BoundTable)>,
    /// The OIDs of the tables that its own statements may have written, as opposed to its schema changes.
    pub(super) modified: phantom_base::Set<u32>,
    /// The OIDs of the materialized views whose rows its schema changes have written.
    pub(super) refreshed: phantom_base::Set<u32>,
    /// The OIDs of the tables of its LOCK TABLE statements in ACCESS EXCLUSIVE mode.
    pub exclusive: Vec<u32>,
    /// The group and number of each mark that its commit has locked for `holders`.
    pub(super) paired_marks: phantom_base::Set<(GroupId, u32)>,
    /// The plain reads, or the closed tables, that no request has carried yet.
    pub(super) read_checks: super::unlocked::ReadChecks,
    /// The groups that have already checked their plain reads, and hold those tables for the transaction.
    pub(super) checked_groups: Vec<GroupId>,
    /// The primary keys that it has changed, or that its cursors rely on.
    pub key_changes: super::key_changes::KeyChanges,
    /// The transaction-level advisory locks.
    pub locks: TransactionLocks,
    /// The session-level advisory locks of its running statements.
    pub repeated_locks: RepeatedLocks,
    /// Whether it may have changed the catalog.
    pub(in crate::driver) changes_catalog: bool,
    /// Whether it has used temporary objects, and so cannot be prepared.
    pub(super) uses_temporary: bool,
    /// The transaction's view of the catalog.
    pub(in crate::driver) catalog: Option<PrivateCatalog>,
    /// The groups whose buffers are to become intents before the next write.
    pub(super) to_flush: Vec<GroupId>,
    /// The tables, by OID, whose reads only locks protect. A rollback to a savepoint adds them to the read set.
    pub(in crate::driver) locked_reads: Map<u32, Arc<Table>>,
    /// The views of its running statements.
    pub(in crate::driver) views: Views,
    /// The savepoints, innermost last.
    savepoints: Vec<Savepoint>,
    /// Memory for the buffered writes and the savepoints' undo data.
    pub(super) memory: Share,
}

/// A snapshot of all groups.
pub struct Snapshot {
    /// Pins the snapshot's versions on this node.
    pub reading: ReadGuard,
    /// A catalog that is not newer than the snapshot.
    pub catalog: Arc<CatalogSnapshot>,
}

/// The undo data for the changes between a savepoint and the next one.
struct Savepoint {
    /// The former rows under the keys that were written since.
    before: Map<(GroupId, Vec<u8>), Option<BufferedRow>>,
    bytes: usize,
    /// The number of written tables at the savepoint.
    tables: usize,
    /// The length of `Transaction::exclusive`.
    exclusive: usize,
    /// The length of `KeyChanges::reuse_marks`.
    reuse_marks: usize,
    /// The intents of each group at the savepoint.
    intents: Map<GroupId, Arc<[u64]>>,
    /// The number of advisory locks at the savepoint.
    locks: usize,
    /// The first flow after the savepoint. Leaders know which locks each flow took.
    flow: FlowId,
    /// Whether a statement has set it in order to start again under its locks.
    is_restart_point: bool,
}

impl Savepoint {
    /// Records that a row has left the buffer. A key that the buffer lacked at the savepoint needs no undo any more.
    fn note_flushed(&mut self, group: GroupId, key: &[u8], own: &BufferedRow) {
        let name = (group, key.to_vec());
        if self.before.get(&name) == Some(&None) {
            self.before.remove(&name);
            self.bytes -= key.len();
        } else {
            self.note(group, name.1, Some(own.clone()));
        }
    }

    fn note(&mut self, group: GroupId, key: Vec<u8>, before: Option<BufferedRow>) {
        let bytes = before.as_ref().map_or(key.len(), |own| own.size_bytes(&key));
        self.before.entry((group, key)).or_insert_with(|| {
            self.bytes += bytes;
            before
        });
    }
}

impl Transaction {
    pub(super) fn new(txn: TxnId, memory: Share) -> Self {
        let (level, groups) = (Level::ReadCommitted, Map::new());
        Self {
            state: phantom_gateway::Transaction {
                txn,
                level,
                read_ts: None,
                groups,
                reads: ReadSet::default(),
                has_locked_reads: false,
                listed_at: None,
            },
            has_begun: false,
            is_ordered: false,
            is_numbered: false,
            snapshot: None,
            kept_versions: None,
            exported: None,
            tables: Vec::new(),
            modified: phantom_base::Set::new(),
            refreshed: phantom_base::Set::new(),
            paired_marks: phantom_base::Set::new(),
            locks: TransactionLocks::default(),
            exclusive: Vec::new(),
            read_checks: Map::new(),
            checked_groups: Vec::new(),
            key_changes: super::key_changes::KeyChanges::default(),
            repeated_locks: RepeatedLocks::default(),
            changes_catalog: false,
            uses_temporary: false,
            catalog: None,
            to_flush: Vec::new(),
            locked_reads: Map::new(),
            views: Views::default(),
            savepoints: Vec::new(),
            memory,
        }
    }

    /// The transaction's id.
    pub fn id(&self) -> TxnId {
        self.state.txn
    }

    /// The state that is sent to leaders.
    pub fn state(&self) -> &phantom_gateway::Transaction {
        &self.state
    }

    /// Whether it may outlive the failure of a statement.
    pub fn has_savepoint(&self) -> bool {
        !self.savepoints.is_empty()
    }

    /// The number of its savepoints.
    pub(super) fn depth(&self) -> usize {
        self.savepoints.len()
    }

    /// Sets the snapshot that the transaction reads from now on.
    pub fn set_snapshot(&mut self, snapshot: Snapshot) {
        self.state.read_ts = Some(snapshot.reading.at());
        self.snapshot = Some(snapshot);
    }

    /// See `Views::update`.
    pub fn update_views(&mut self, open: &[OpenView], usage: ViewUse) {
        self.views.update(open, usage, &self.state.groups);
    }

    /// Protects a leader's snapshot on this node too, where a later statement with calls would read it.
    pub(in crate::driver) fn keep_versions(&mut self, horizon: &Arc<Horizon>) {
        if let (Some(at), None, None) = (self.state.read_ts, &self.snapshot, &self.kept_versions) {
            self.kept_versions = horizon.read(GroupId::ROWS, at, &Arc::default());
        }
    }

    /// The buffered writes in the catalog's group.
    pub(in crate::driver) fn catalog_rows(&self) -> Option<&Overlay> {
        self.state.groups.get(&GroupId::ROWS).map(|written| &*written.overlay)
    }

    /// Buffers the writes that a statement on these tables has made in a group. Returns its row count.
    ///
    /// # Errors
    /// `54000` if they exceed one entry, `53200` if memory is exhausted, `XX000` for an inconsistent
    /// write.
    pub fn keep(
        &mut self,
        group: GroupId,
        tables: &[Arc<Table>],
        kept: UncommittedResult,
    ) -> Result<u64, Error> {
        // A statement that checks all rows has read no snapshot.
        if self.state.level > Level::ReadCommitted && kept.read_ts > Timestamp::MIN {
            self.state.read_ts = Some(kept.read_ts);
        }
        let has_rows = !kept.writes.is_empty() || !kept.intents.is_empty();
        if !has_rows && kept.grant.is_none() {
            return Ok(kept.count);
        }
        let written = self.state.groups.entry(group).or_default();
        // A different grant means that the first was lost. Keep the first, so that the commit detects
        // that.
        written.grant = written.grant.or(kept.grant);
        if !has_rows {
            return Ok(kept.count);
        }

        // Merge the writes into the overlay, and keep undo records for the newest savepoint.
        self.views.note_writes(tables, &kept);
        if !kept.intents.is_empty() {
            let new = kept.intents.iter().map(|at| at.0);
            written.intents = written.intents.iter().copied().chain(new).collect();
        }
        for (key, own) in kept.writes {
            let overlay = Arc::make_mut(&mut written.overlay);
            if !overlay.allows(&key, own.seen) {
                return Err(Error::internal(
                    "the leader's write does not match the transaction's earlier writes",
                ));
            }
            if let Some(savepoint) = self.savepoints.last_mut() {
                savepoint.note(group, key.clone(), overlay.get(&key).cloned());
            }
            self.key_changes.note_buffered(group, tables, overlay, &key, &own);
            overlay.write(key, own.row, own.seen);
        }

        // Enforce the limits on size and memory.
        let bytes = written.overlay.size_bytes();
        if bytes > ENTRY_BYTES_MAX {
            let message =
                format!("the transaction writes {bytes} bytes; the limit is {ENTRY_BYTES_MAX}");
            return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message)
                .with_hint("Split it into several transactions."));
        }
        let undo: usize = self.savepoints.iter().map(|savepoint| savepoint.bytes).sum();
        self.memory.resize(2 * self.state.size_bytes() + undo)?;

        // Remember the tables, whose versions the commit checks.
        for table in tables_in(tables, group) {
            if !self.tables.contains(&(group, table)) {
                self.tables.push((group, table));
            }
        }
        Ok(kept.count)
    }

    /// The number of entries with intents since a savepoint.
    fn entries_since(&self, savepoint: &Savepoint) -> usize {
        let all: usize = self.state.groups.values().map(|written| written.intents.len()).sum();
        all - savepoint.intents.values().map(|intents| intents.len()).sum::<usize>()
    }

    /// The position of the innermost savepoint after which the transaction has written.
    fn written_savepoint(&self) -> Option<usize> {
        self.savepoints.iter().rposition(|savepoint| {
            !savepoint.before.is_empty() || self.entries_since(savepoint) > 0
        })
    }

    /// The number of entries with intents since that savepoint.
    pub(super) fn entries_under_savepoint(&self) -> Option<usize> {
        Some(self.entries_since(&self.savepoints[self.written_savepoint()?]))
    }

    /// See `Request::RestartPoint`.
    pub fn mark_restart_point(&mut self) {
        self.savepoints.last_mut().expect("a restart point is a savepoint").is_restart_point = true;
        self.repeated_locks.begin(self.savepoints.len() - 1);
    }

    /// Replaces a group's buffer with the rows that a flush has left, and adds the flush's intents. `next_flow` follows
    /// the flush.
    pub(super) fn keep_flushed(
        &mut self,
        group: GroupId,
        rest: Arc<Overlay>,
        kept: UncommittedResult,
        next_flow: FlowId,
    ) -> Result<(), Error> {
        let mut unwritten =
            self.savepoints.split_off(self.written_savepoint().map_or(0, |at| at + 1));
        let written = self.state.groups.entry(group).or_default();
        if let Some(savepoint) = self.savepoints.last_mut() {
            for (key, own) in written.overlay.iter().filter(|(key, _)| rest.get(key).is_none()) {
                savepoint.note_flushed(group, key, own);
            }
        }
        written.overlay = rest;
        let result = self.keep(group, &[], kept);

        // The savepoints without writes now count as set after the flush.
        for savepoint in &mut unwritten {
            savepoint.intents.insert(group, Arc::clone(&self.state.groups[&group].intents));
            savepoint.flow = next_flow;
        }
        self.savepoints.append(&mut unwritten);
        result.map(drop)
    }

    /// Sets a savepoint. `flow` is the first flow that follows it.
    pub(super) fn save(&mut self, flow: FlowId) {
        let groups = self.state.groups.iter().filter(|(_, written)| !written.intents.is_empty());
        self.savepoints.push(Savepoint {
            before: Map::new(),
            bytes: 0,
            tables: self.tables.len(),
            exclusive: self.exclusive.len(),
            reuse_marks: self.key_changes.reuse_marks.len(),
            intents: groups
                .map(|(group, written)| (*group, Arc::clone(&written.intents)))
                .collect(),
            locks: self.locks.len(),
            flow,
            is_restart_point: false,
        });
    }

    /// Undoes the writes since a savepoint, which remains set. Returns the advisory locks to release or
    /// downgrade, and the first flow to undo; `None` for a restart point, whose intents the commit abandons.
    pub(super) fn roll_back_to(
        &mut self,
        savepoint: usize,
        lock_group: GroupId,
    ) -> Option<(RemainingLocks, FlowId)> {
        let keeps_locks = self.savepoints[savepoint].is_restart_point;
        if keeps_locks {
            self.repeated_locks.undo(savepoint);
        } else {
            self.repeated_locks.end(savepoint);
        }
        let (mut lock_count, mut from) = (self.locks.len(), FlowId::MAX);
        for mut undone in self.savepoints.drain(savepoint..).rev() {
            (lock_count, from) = (undone.locks, undone.flow);
            self.tables.truncate(undone.tables);
            self.exclusive.truncate(undone.exclusive);
            self.key_changes.reuse_marks.truncate(undone.reuse_marks);
            self.read_checks.clear();
            for (group, written) in &mut self.state.groups {
                written.intents = undone.intents.remove(group).unwrap_or_default();
            }
            for ((group, key), before) in undone.before {
                let written = self.state.groups.get_mut(&group).expect("the group has writes");
                Arc::make_mut(&mut written.overlay).undo_write(key, before);
            }
        }
        let released =
            (!keeps_locks).then(|| (self.locks.roll_back_to(lock_group, lock_count), from));
        self.save(from);
        released
    }

    /// Releases a savepoint and those within it. The enclosing savepoint inherits their undo data.
    pub(super) fn release(&mut self, savepoint: usize) {
        self.repeated_locks.end(savepoint);
        let released = self.savepoints.split_off(savepoint);
        let Some(around) = self.savepoints.last_mut() else { return };
        for ((group, key), before) in released.into_iter().flat_map(|inner| inner.before) {
            around.note(group, key, before);
        }
    }

    /// Whether the transaction has buffered a write of this storage key in any group.
    pub fn has_written_at(&self, key: &[u8]) -> bool {
        self.state.groups.values().any(|written| written.overlay.get(key).is_some())
    }

    /// Whether a statement that has written was bound to this version of a table.
    pub fn has_written_in(&self, table: &Table) -> bool {
        self.tables
            .iter()
            .any(|(_, bound)| (bound.oid, bound.version) == (table.oid, table.version))
    }

    /// Whether it has written anything.
    pub fn has_written(&self) -> bool {
        self.state.groups.values().any(phantom_gateway::Written::has_rows)
    }

    /// Whether all of its writes are buffered, and have keys that pass a test.
    pub fn has_written_only(&self, is_allowed: impl Fn(&[u8]) -> bool) -> bool {
        self.state.groups.values().all(|written| {
            written.intents.is_empty() && written.overlay.iter().all(|(key, _)| is_allowed(key))
        })
    }

    /// Removes the idempotency keys from the writes if the transaction has written nothing else.
    pub(super) fn leave_unused_keys(&mut self) {
        let has_only_keys = self.has_written_only(RelationId::is_outcome);
        for written in self.state.groups.values_mut().filter(|_| has_only_keys) {
            let keys: Vec<Vec<u8>> = written.overlay.iter().map(|(key, _)| key.clone()).collect();
            for key in keys {
                Arc::make_mut(&mut written.overlay).undo_write(key, None);
            }
        }
    }
}
