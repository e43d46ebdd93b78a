//! Detects statements that fail, or would give a wrong answer, only because their snapshot is old.
//! They get `40001`, so that the client retries the transaction.
//!
//! - TRUNCATE and rewrites give a table new storage, in which an older snapshot would find no rows.
//! - A constraint is checked against the newest rows. A violation that a concurrent commit has caused is a
//!   serialization failure if the transaction has seen a state in which the write was valid.

use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Result, sqlstate};
use phantom_lsm::Cached;
use phantom_mvcc::key::RelationId;
use phantom_mvcc::{Reader, View};
use phantom_query::catalog::{NO_COLOCATION, Object, Table};

use super::schema::schema_key;
use crate::catalog::{number_key, schema_value};
use crate::leader::shared::{Shared, stale_schema};
use crate::leader::{Context, GroupLeader, RequestId};

/// Tables that may have got new storage since a snapshot. Finding out may read the disk, so a worker does it.
#[derive(Default)]
pub struct StorageCheck {
    /// Their newest committed descriptors.
    tables: Vec<Arc<Table>>,
    /// Whether the statement reads a replica, and can simply start again at a newer timestamp.
    is_of_replica: bool,
}

impl StorageCheck {
    /// A check of these committed tables against a transaction's snapshot.
    pub fn of(tables: Vec<Arc<Table>>) -> Self {
        Self { tables, is_of_replica: false }
    }

    /// Whether there is nothing to check.
    pub fn is_empty(&self) -> bool {
        self.tables.is_empty()
    }

    /// Checks that each table had its present storage in the snapshot, if it existed then.
    ///
    /// # Errors
    /// `40001` for a table that was truncated or rewritten since.
    pub fn run(&self, snapshot: &Reader) -> Result<()> {
        for table in &self.tables {
            if snapshot.get(&schema_key(table))?.is_none()
                || storage_in(snapshot, table.oid)? == Some(table.storage_id)
            {
                continue;
            }
            return Err(if self.is_of_replica { stale_schema() } else { rewritten(table) });
        }
        Ok(())
    }
}

/// The storage that a table's descriptor names in a snapshot.
fn storage_in(snapshot: &Reader, oid: u32) -> Result<Option<u32>> {
    for relation in [RelationId::TABLES, RelationId::FORMER_TABLES] {
        if let Some(row) = snapshot.get(&relation.key(&number_key(oid)))? {
            return Ok(Object::decode(row.bytes())?.table().map(|table| table.storage_id));
        }
    }
    Ok(None)
}

impl GroupLeader {
    /// The tables of a request whose storage must be checked before it reads `snapshot`. Usually there are
    /// none: the snapshot has the current schema keys, and they are in memory.
    pub(in crate::leader) fn storage_check(
        &self,
        shared: &Shared,
        request: RequestId,
        snapshot: &Reader,
    ) -> StorageCheck {
        let active = self.active.get(&request).expect("a request in hand is active");
        // A gateway sends a shard only statements whose tables are as old as their snapshot.
        if active.scope.read_ts.is_none() || self.group > GroupId::ROWS {
            return StorageCheck::default();
        }
        let catalog = shared.catalog.snapshot();
        // Storage that the catalog does not name is the transaction's own, and complete.
        let committed = active.job.tables().iter().filter_map(|bound| {
            catalog.table_by_oid(bound.oid).filter(|it| it.storage_id == bound.storage_id)
        });
        let is_unchanged = |table: &Table| match snapshot.get_cached(&schema_key(table)) {
            Ok(Cached::Hit(row)) => {
                row.is_none_or(|row| row.bytes() == schema_value(table.oid, table.version))
            }
            Ok(Cached::Miss) | Err(_) => false,
        };
        let local = committed.filter(|it| it.colocation != NO_COLOCATION && !it.is_distributed());
        let doubtful = local.filter(|it| !is_unchanged(it));
        let is_of_replica = active.scope.staleness.is_some();
        StorageCheck { tables: doubtful.cloned().collect(), is_of_replica }
    }

    /// A view of the transaction's snapshot with its own writes on top, if it has a snapshot.
    pub(in crate::leader) fn snapshot_view(
        &self,
        context: &Context<'_>,
        request: RequestId,
    ) -> Option<View> {
        let active = self.active.get(&request)?;
        // Constraint checks come without the timestamp of their transaction's snapshot.
        let known = || self.transactions.get(&active.scope.txn)?.read_ts;
        let at = active.scope.read_ts.or_else(known)?;
        let reading = context.shared.horizon.read(self.group, at, &active.scope.intents)?;
        Some(View::new(Reader::new(Arc::clone(&context.shared.engine), reading), &active.overlay))
    }

    /// The error to report for a statement that has met a row newer than its snapshot. A constraint violation
    /// becomes `40001` if the transaction is serializable and its reads are out of date.
    pub(in crate::leader) fn conflict_or(&mut self, request: RequestId, error: Error) -> Error {
        let violations = [sqlstate::UNIQUE_VIOLATION, sqlstate::FOREIGN_KEY_VIOLATION];
        if !violations.contains(&error.sqlstate) {
            return error;
        }
        self.check_reads(request).err().unwrap_or(error)
    }
}

/// The error for a serializable transaction whose reads are out of date.
pub fn changed_reads() -> Error {
    let message = "could not serialize access due to read/write dependencies among transactions";
    Error::new(sqlstate::SERIALIZATION_FAILURE, message)
        .with_detail("What the transaction has read was changed by others before it committed.")
        .with_hint("Nothing was done; the transaction might succeed if retried.")
}

fn rewritten(table: &Table) -> Error {
    let message = format!(
        "could not serialize access: table \"{}\" was truncated or rewritten after the \
         transaction's snapshot was taken",
        table.name
    );
    Error::new(sqlstate::SERIALIZATION_FAILURE, message)
        .with_table(&table.schema, &table.name)
        .with_hint("Retry the transaction. LOCK TABLE before its first query prevents this.")
}
