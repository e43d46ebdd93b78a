//! Detects statements that fail, or would give a wrong answer, only because their snapshot is old.
//! They get `40001`, so that the client retries the transaction.
//!
//! - TRUNCATE, rewrites and splits give a table new storage, in which an older snapshot would find no rows.
//! - Statements are bound to the newest catalog, in which a name may lead to other tables, partitions or columns.
//! - A constraint is checked against the newest rows. A violation that a concurrent commit has caused is a
//!   serialization failure if the transaction has seen a state in which the write was valid.

use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Result, Set, mutant, sqlstate};
use phantom_catalog::{CatalogSnapshot, NO_COLOCATION, Object, PartitionBound, Table};
use phantom_executor::concurrent_update;
use phantom_lsm::Cached;
use phantom_mvcc::key::RelationId;
use phantom_mvcc::{Reader, RequestId, View};

use super::Transactions;
use super::repeated_reads::MarkCheck;
use super::schema::schema_key;
use crate::catalog::{name_key, number_key, schema_value};
use crate::leader::active::{Active, Job};
use crate::leader::shared::{Shared, stale_schema};
use crate::leader::{Context, GroupLeader, Level};

/// Tables that may have changed since a snapshot. Finding out may read the disk, so a worker does it.
#[derive(Default)]
pub struct StorageCheck {
    /// Their newest committed descriptors.
    tables: Vec<Arc<Table>>,
    /// The catalog of those descriptors, if there are any.
    catalog: Option<Arc<CatalogSnapshot>>,
    /// Whether the statement reads a replica, and can simply start again at a newer timestamp.
    is_follower_read: bool,
    /// The tables that may have had an exclusive holder since an earlier read.
    pub(in crate::leader) marks: MarkCheck,
}

impl StorageCheck {
    /// A check of these tables of the applied catalog against a snapshot.
    pub fn of(tables: Vec<Arc<Table>>, catalog: Arc<CatalogSnapshot>) -> Self {
        Self { tables, catalog: Some(catalog), ..Self::default() }
    }

    /// Whether there is nothing to check.
    pub fn is_empty(&self) -> bool {
        self.tables.is_empty() && self.marks.is_empty()
    }

    /// Checks that each table's descriptor leads to the rows that its name had in the snapshot.
    ///
    /// # Errors
    /// `40001` if one does not.
    pub fn run(&self, snapshot: &Reader) -> Result<()> {
        self.marks.run()?;
        let Some(catalog) = &self.catalog else { return Ok(()) };
        for table in &self.tables {
            if let Some(change) = change_since(snapshot, table, catalog)? {
                return Err(if self.is_follower_read {
                    stale_schema()
                } else {
                    changed_table(table, change)
                });
            }
        }
        Ok(())
    }
}

/// Describes the change, if any, after which a table shows other rows of a snapshot than it did then.
fn change_since(
    snapshot: &Reader,
    table: &Table,
    catalog: &CatalogSnapshot,
) -> Result<Option<&'static str>> {
    let name = snapshot.get(&RelationId::NAMES.key(&name_key(&table.schema, &table.name)))?;
    if name.is_some_and(|row| row.bytes() != u64::from(table.oid).to_be_bytes()) {
        return Ok(Some("was replaced"));
    }
    // A table that is newer than the snapshot is empty in it.
    let Some(then) = table_in(snapshot, table.oid)? else { return Ok(None) };

    let sources = |descriptor: &Table| -> Set<u32> {
        descriptor.view.iter().flat_map(|view| &view.tables).map(|source| source.oid).collect()
    };
    let is_replaced =
        |name: &str| table.attnum(name).is_some_and(|now| then.attnum(name) != Some(now));
    Ok(if then.storage_id != table.storage_id {
        Some("was truncated or rewritten")
    } else if !then.shares_storage_with(table) && !mutant!("old_snapshot_reads_split_shards") {
        Some("had a shard split")
    } else if sources(&then) != sources(table) {
        Some("was replaced")
    } else if then.columns.iter().any(|column| !column.is_dropped && is_replaced(&column.name)) {
        Some("had a column replaced")
    } else if then.version != table.version
        && !has_same_partitions(snapshot, &then, table, catalog)?
    {
        Some("had its partitions changed")
    } else if !has_same_children(snapshot, &then, table, catalog)? {
        Some("had its children changed")
    } else {
        None
    })
}

/// Whether the partitions of `now` divide a snapshot's rows as those of `then` did.
fn has_same_partitions(
    snapshot: &Reader,
    then: &Table,
    now: &Table,
    catalog: &CatalogSnapshot,
) -> Result<bool> {
    let partitions = |table: &Table| -> Set<u32> {
        table
            .partitioning
            .iter()
            .flat_map(|partitioning| &partitioning.partitions)
            .copied()
            .collect()
    };
    let (mut has_new, mut has_default) = (false, false);
    for oid in partitions(then).union(&partitions(now)) {
        let Some(newest) = catalog.table_by_oid(*oid) else { return Ok(false) };
        match table_in(snapshot, *oid)? {
            Some(former) if former.partition == newest.partition => {
                has_default |= former
                    .partition
                    .is_some_and(|partition| partition.bound == PartitionBound::Default);
            }
            // A new partitioned table may have taken over older ones.
            None if newest.partitioning.is_none() => has_new = true,
            _ => return Ok(false),
        }
    }
    // The rows of a new partition's keys were in the default partition.
    Ok(!(has_new && has_default))
}

/// Whether `now` has all children of `then`, and no further descendant with rows in a snapshot.
fn has_same_children(
    snapshot: &Reader,
    then: &Table,
    now: &Table,
    catalog: &CatalogSnapshot,
) -> Result<bool> {
    let [before, after] =
        [then, now].map(|table| table.inheritance.children.iter().copied().collect::<Set<_>>());
    for new in after
        .difference(&before)
        .filter_map(|oid| catalog.table_by_oid(*oid))
        .flat_map(|child| catalog.family(child))
    {
        if table_in(snapshot, new.oid)?.is_some() {
            return Ok(false);
        }
    }
    Ok(before.is_subset(&after))
}

/// A table's descriptor in a snapshot.
fn table_in(snapshot: &Reader, oid: u32) -> Result<Option<Table>> {
    for relation in [RelationId::TABLES, RelationId::FORMER_TABLES] {
        if let Some(row) = snapshot.get(&relation.key(&number_key(oid)))? {
            return Ok(Object::decode(row.bytes())?.table().cloned());
        }
    }
    Ok(None)
}

impl Active {
    /// The tables of a request whose storage must be checked before it reads `snapshot`. Usually there are
    /// none: the snapshot has the current schema keys, and they are in memory.
    pub(in crate::leader) fn storage_check(
        &self,
        shared: &Shared,
        group: GroupId,
        snapshot: &Reader,
    ) -> StorageCheck {
        // A gateway sends a shard only statements whose tables are as old as their snapshot.
        if self.scope.read_ts.is_none() || group > GroupId::ROWS {
            return StorageCheck::default();
        }
        let catalog = shared.catalog.snapshot();
        // Storage that the catalog does not name is the transaction's own, and complete.
        let committed = self.job.tables().iter().filter_map(|bound| {
            catalog.table_by_oid(bound.oid).filter(|table| table.storage_id == bound.storage_id)
        });
        let is_unchanged = |table: &Table| match snapshot.get_cached(&schema_key(table)) {
            Ok(Cached::Hit(row)) => {
                row.is_some_and(|row| row.bytes() == schema_value(table.oid, table.version))
            }
            Ok(Cached::Miss) | Err(_) => false,
        };
        let local =
            committed.filter(|table| table.colocation != NO_COLOCATION && !table.is_distributed());
        let doubtful = local.filter(|table| !is_unchanged(table));
        let is_of_replica = self.scope.staleness.is_some();
        let tables = doubtful.cloned().collect();
        StorageCheck { is_follower_read: is_of_replica, ..StorageCheck::of(tables, catalog) }
    }
}

impl Transactions {
    /// The snapshot of a request that may insert rows at REPEATABLE READ. At SERIALIZABLE, a transaction that reads a
    /// reused key fails at its commit.
    pub(in crate::leader) fn snapshot_of_inserter(
        &self,
        context: &Context<'_>,
        active: &Active,
    ) -> Option<View> {
        active.scope.read_ts.filter(|_| active.scope.level == Level::RepeatableRead)?;
        let may_insert = match &active.job {
            Job::Point(job) => job.is_insert(),
            Job::Steps(_) => true,
            _ => active.as_apply().is_some(),
        };
        may_insert.then(|| self.snapshot_view(context, active))?
    }

    /// A view of the transaction's snapshot with its own writes on top, if it has a snapshot.
    pub(in crate::leader) fn snapshot_view(
        &self,
        context: &Context<'_>,
        active: &Active,
    ) -> Option<View> {
        // Constraint checks come without the timestamp of their transaction's snapshot.
        let registered_ts = || self.open.get(&active.scope.txn)?.read_ts;
        let at = active.scope.read_ts.or_else(registered_ts)?;
        let reading = context.shared.horizon.read(self.group, at, &active.scope.intents)?;
        Some(View::new(Reader::new(Arc::clone(&context.shared.engine), reading), &active.overlay))
    }
}

impl GroupLeader {
    /// The error to report for a statement that has met a row newer than its snapshot. A constraint violation
    /// becomes `40001` if the transaction is serializable and its reads are out of date.
    pub(in crate::leader) fn serialization_failure_or(
        &mut self,
        request: RequestId,
        error: Error,
    ) -> Error {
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
        .with_detail("Another transaction changed rows that this one had read.")
        .with_hint("Nothing was done; the transaction might succeed if retried.")
}

/// Whether an error reports a row or a table that has changed since the snapshot. No result rows precede it.
pub fn is_snapshot_conflict(error: &Error) -> bool {
    error.sqlstate == sqlstate::SERIALIZATION_FAILURE
        && (error.message == concurrent_update().message || error.message.ends_with(AFTER_SNAPSHOT))
}

const AFTER_SNAPSHOT: &str = "after the transaction's snapshot was taken";

fn changed_table(table: &Table, change: &str) -> Error {
    let (kind, name) = (table.kind(), &table.name);
    let message =
        format!("could not serialize access: {kind} \"{name}\" {change} {AFTER_SNAPSHOT}");
    Error::new(sqlstate::SERIALIZATION_FAILURE, message)
        .with_table(&table.schema, &table.name)
        .with_hint("Retry the transaction. LOCK TABLE before its first query prevents this.")
}
