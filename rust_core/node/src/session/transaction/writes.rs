//! What a transaction has written in each group, and how savepoints take it back.

use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Map, Timestamp, sqlstate};
use phantom_mvcc::key::RelationId;
use phantom_mvcc::{Mode, Overlay, Own, Reading};
use phantom_sql::catalog::{CatalogSnapshot, Table};
use phantom_types::Share;

use crate::gateway;
use crate::leader::ENTRY_BYTES_MAX;
use crate::leader::work::{FlowId, Kept, Level};
use crate::replication::entry::{BoundTable, TxnId};
use crate::session::errands::locks::OwnLocks;
use crate::span::tables_in;

/// Keys of advisory locks, and the modes in which they are still held.
type Left = Vec<(Vec<u8>, Option<Mode>)>;

/// A transaction of several statements, or of one that writes in several groups.
pub struct Transaction {
    /// What leaders must know of it.
    pub(super) state: gateway::Transaction,
    /// Whether a leader has run a statement of it, which fixes its isolation level.
    pub(super) has_begun: bool,
    /// Its snapshot, if this node has chosen that.
    pub(in crate::session) snapshot: Option<Snapshot>,
    /// The tables that it has written, by the group of the writes.
    pub(super) tables: Vec<(GroupId, BoundTable)>,
    /// The advisory locks that it has.
    pub locks: OwnLocks,
    /// Whether it may have changed the catalog.
    pub(in crate::session) changes_catalog: bool,
    /// The catalog as it sees it, made for this applied version and revision of its writes.
    pub(super) catalog: Option<((u64, u64), Arc<CatalogSnapshot>)>,
    /// The innermost is the last.
    savepoints: Vec<Savepoint>,
    /// For its rows, and for those that savepoints bring back.
    pub(super) memory: Share,
}

/// A snapshot of all groups.
pub struct Snapshot {
    /// Keeps its versions on this node.
    pub reading: Reading,
    /// A catalog that is not newer than it.
    pub catalog: Arc<CatalogSnapshot>,
}

/// The state at a savepoint, as far as it has changed since and before the next one.
struct Savepoint {
    /// The former rows under the keys that were written since.
    before: Map<(GroupId, Vec<u8>), Option<Own>>,
    bytes: usize,
    /// How many tables were written then.
    tables: usize,
    /// The intents of each group then.
    intents: Map<GroupId, Arc<[u64]>>,
    /// How many advisory locks it had.
    locks: usize,
    /// Flows from this one on came after it: their leaders know what they have locked.
    flow: FlowId,
}

impl Savepoint {
    fn note(&mut self, group: GroupId, key: Vec<u8>, before: Option<Own>) {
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
            state: gateway::Transaction { txn, level, read_ts: None, groups },
            has_begun: false,
            snapshot: None,
            tables: Vec::new(),
            locks: OwnLocks::default(),
            changes_catalog: false,
            catalog: None,
            savepoints: Vec::new(),
            memory,
        }
    }

    /// Its id.
    pub fn id(&self) -> TxnId {
        self.state.txn
    }

    /// What leaders must know of it.
    pub fn state(&self) -> &gateway::Transaction {
        &self.state
    }

    /// It reads this snapshot from now on.
    pub fn set_snapshot(&mut self, snapshot: Snapshot) {
        self.state.read_ts = Some(snapshot.reading.at());
        self.snapshot = Some(snapshot);
    }

    /// What it has written in the group of the catalog.
    pub(super) fn catalog_rows(&self) -> Option<&Overlay> {
        self.state.groups.get(&GroupId::ROWS).map(|written| &*written.overlay)
    }

    /// Takes what a statement over these tables has written in a group.
    ///
    /// # Errors
    /// `54000` for more than one entry holds, `53200` where the node has no room for it, `XX000` for what
    /// no leader writes.
    pub fn keep(
        &mut self,
        group: GroupId,
        tables: &[Arc<Table>],
        kept: Kept,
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
        // A second grant says that the first was lost, which the commit will find.
        written.grant = written.grant.or(kept.grant);
        if !has_rows {
            return Ok(kept.count);
        }
        if !kept.intents.is_empty() {
            let new = kept.intents.iter().map(|at| at.0);
            written.intents = written.intents.iter().copied().chain(new).collect();
        }
        for (key, own) in kept.writes {
            let overlay = Arc::make_mut(&mut written.overlay);
            if !overlay.allows(&key, own.seen) {
                return Err(Error::internal(
                    "a leader has written over a row that was never there",
                ));
            }
            if let Some(savepoint) = self.savepoints.last_mut() {
                savepoint.note(group, key.clone(), overlay.get(&key).cloned());
            }
            overlay.write(key, own.row, own.seen);
        }
        let bytes = written.overlay.size_bytes();
        if bytes > ENTRY_BYTES_MAX {
            let message = format!(
                "the transaction writes {bytes} bytes; one can write at most {ENTRY_BYTES_MAX}"
            );
            return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message)
                .with_hint("Split it into several transactions."));
        }
        let undo: usize = self.savepoints.iter().map(|savepoint| savepoint.bytes).sum();
        self.memory.resize(2 * self.state.size_bytes() + undo)?;
        for table in tables_in(tables, group) {
            if !self.tables.contains(&(group, table)) {
                self.tables.push((group, table));
            }
        }
        Ok(kept.count)
    }

    /// Sets a savepoint before a flow.
    pub(super) fn save(&mut self, flow: FlowId) {
        let groups = self.state.groups.iter().filter(|(_, written)| !written.intents.is_empty());
        self.savepoints.push(Savepoint {
            before: Map::new(),
            bytes: 0,
            tables: self.tables.len(),
            intents: groups.map(|(group, it)| (*group, Arc::clone(&it.intents))).collect(),
            locks: self.locks.len(),
            flow,
        });
    }

    /// Takes back what was written since a savepoint, which stays. Returns what is left of the
    /// advisory locks that were taken since, and the first flow since.
    pub(super) fn roll_back_to(&mut self, savepoint: usize) -> (Left, FlowId) {
        let (mut has_locked, mut from) = (self.locks.len(), FlowId::MAX);
        for mut undone in self.savepoints.drain(savepoint..).rev() {
            (has_locked, from) = (undone.locks, undone.flow);
            self.tables.truncate(undone.tables);
            for (group, written) in &mut self.state.groups {
                written.intents = undone.intents.remove(group).unwrap_or_default();
            }
            for ((group, key), before) in undone.before {
                let written = self.state.groups.get_mut(&group).expect("it has written there");
                Arc::make_mut(&mut written.overlay).put_back(key, before);
            }
        }
        let left = self.locks.go_back(has_locked);
        self.save(from);
        (left, from)
    }

    /// Forgets a savepoint and those within it; the one around it brings back what they would have.
    pub(super) fn release(&mut self, savepoint: usize) {
        let released = self.savepoints.split_off(savepoint);
        let Some(around) = self.savepoints.last_mut() else { return };
        for ((group, key), before) in released.into_iter().flat_map(|it| it.before) {
            around.note(group, key, before);
        }
    }

    /// Whether it has written a row of the catalog's group under a whole key.
    pub fn has_written_at(&self, key: &[u8]) -> bool {
        self.catalog_rows().is_some_and(|rows| rows.get(key).is_some())
    }

    /// Whether it has written anything.
    pub(super) fn has_written(&self) -> bool {
        self.state.groups.values().any(gateway::Written::has_rows)
    }

    /// Takes its idempotency keys back if it has written nothing else.
    pub(super) fn leave_unused_keys(&mut self) {
        let is_key = |key: &Vec<u8>| key.starts_with(&RelationId::OUTCOMES.prefix());
        let has_only_keys = self.state.groups.values().all(|written| {
            written.intents.is_empty() && written.overlay.iter().all(|(key, _)| is_key(key))
        });
        if let Some(written) = self.state.groups.get_mut(&GroupId::ROWS).filter(|_| has_only_keys) {
            let keys: Vec<Vec<u8>> = written.overlay.iter().map(|(key, _)| key.clone()).collect();
            for key in keys {
                Arc::make_mut(&mut written.overlay).put_back(key, None);
            }
        }
    }
}
