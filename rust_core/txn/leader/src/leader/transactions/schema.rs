//! Table locks, which order schema changes against concurrent statements.
//!
//! The lock on a table's schema key is its table lock. A schema change holds it in UPDATE mode until it
//! commits. A transaction that writes or locks rows holds it in SHARE mode, so neither begins before the
//! other has ended, as in PostgreSQL. LOCK TABLE uses all four modes. Plain reads take no lock.
//!
//! An autocommit statement normally takes no table lock. It waits for a schema change in progress. If one
//! begins before the statement is proposed, the statement is refused, is bound again, and then waits.

use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId};
use phantom_catalog::Table;
use phantom_groups::entry::BoundTable;
use phantom_mvcc::key::{RelationId, set_of_group};
use phantom_mvcc::{LockTable, Mode, Overlay, Owner, Reads, RequestId};

use crate::catalog::number_key;
use crate::leader::GroupLeader;
use crate::leader::active::{Active, Job};
use crate::leader::shared::{Shared, stale_schema};
use crate::leader::work::{ApplyAction, ShardWork};

/// The mode in which writers hold the schema keys of their tables.
pub const WRITER: Mode = Mode::Share;

/// The key of the row that stores a table's schema version, apart from its descriptor.
pub fn schema_key(table: &Table) -> Vec<u8> {
    schema_key_in(table.colocation, table.oid)
}

/// A table's schema key in a given set. Each shard of a distributed table has its own.
pub fn schema_key_in(set: u32, oid: u32) -> Vec<u8> {
    RelationId::schema(set).key(&number_key(oid))
}

/// Whether a storage key is the schema key of some table.
pub fn is_schema_key(key: &[u8]) -> bool {
    RelationId::parse(key).is_some_and(|(relation, _)| relation == RelationId::schema(relation.set))
}

/// The locks on schema keys, from the point of view of one owner.
#[derive(Clone, Copy)]
pub struct SchemaLocks<'a> {
    lock_table: &'a LockTable,
    set: u32,
    owner: Owner,
}

impl<'a> SchemaLocks<'a> {
    pub fn new(admissions: &'a LockTable, group: GroupId, owner: Owner) -> Self {
        Self { lock_table: admissions, set: set_of_group(group), owner }
    }

    /// The set whose schema keys these are.
    pub fn set(self) -> u32 {
        self.set
    }

    /// Whether another owner keeps writers out of a table or sequence, or waits to.
    pub fn blocks_writers(self, oid: u32) -> bool {
        let schema = RelationId::schema(self.set);
        !self.lock_table.is_free(&schema.prefix(), &schema.end())
            && self.lock_table.is_taken(self.owner, &schema_key_in(self.set, oid), WRITER)
    }
}

impl Active {
    /// Widens the reads of a request with a snapshot while one of its tables is being changed, so that it waits
    /// for a change that commits below the snapshot. Otherwise it could see rows that its next statement misses.
    pub(in crate::leader) fn with_schema_changes(
        &self,
        group: GroupId,
        lock_table: &LockTable,
        reads: Reads,
    ) -> Reads {
        let locks = SchemaLocks::new(lock_table, group, self.scope.owner);
        let is_changing = |table: &Arc<Table>| locks.blocks_writers(table.oid);
        if self.scope.read_ts.is_some() && self.job.tables().iter().any(is_changing) {
            return Reads::Span(Vec::new(), vec![u8::MAX]);
        }
        reads
    }

    /// The table locks that a request takes in addition to its row locks.
    pub(in crate::leader) fn schema_locks(
        &self,
        group: GroupId,
        lock_table: &LockTable,
    ) -> Vec<(Vec<u8>, Mode)> {
        let mode = match &self.job {
            Job::Steps(job) if job.takes_tables() => Mode::Update,
            Job::Shard(ShardWork::Apply(apply, _)) if apply.then == ApplyAction::HoldTables => {
                Mode::Update
            }
            _ => WRITER,
        };
        let is_autocommit =
            !self.scope.stays_open() && !matches!(self.job, Job::Commit(_)) && mode == WRITER;
        let locks = SchemaLocks::new(lock_table, group, self.scope.owner);
        let is_wanted = |table: &BoundTable| !is_autocommit || locks.blocks_writers(table.oid);
        let tables = self.job.bound_tables().into_iter().filter(is_wanted);
        let written = tables.map(|table| (schema_key_in(set_of_group(group), table.oid), mode));
        written.chain(self.unlocked_reads.iter().flat_map(|reads| reads.locks())).collect()
    }

    /// Whether the request's transaction still holds exclusive locks on the tables that it has given a new
    /// version, so that no other transaction writes their rows.
    pub(in crate::leader) fn has_exclusive_tables(&self, lock_table: &LockTable) -> bool {
        let owner = self.scope.owner;
        let keys = self.job.tables().iter().map(|table| schema_key(table));
        keys.filter(|key| self.overlay.get(key).is_some())
            .all(|key| lock_table.holds(owner, &key, Mode::Update))
    }

    /// Whether a request's tables still have the schema versions that it was bound to.
    pub(in crate::leader) fn has_current_schema(&self, shared: &Shared, group: GroupId) -> bool {
        let tables = self.job.bound_tables();
        tables.iter().all(|table| is_current(set_of_group(group), shared, &self.overlay, *table))
    }
}

impl GroupLeader {
    /// Checks that the tables still have their bound versions and that no schema change is pending. Nothing
    /// can come between this check and the proposal, because a step's effects are carried out before the next
    /// step.
    ///
    /// # Errors
    /// `stale_schema`, which makes the gateway bind the statement again.
    pub(in crate::leader) fn check_schema(
        &self,
        shared: &Shared,
        request: RequestId,
        tables: &[BoundTable],
    ) -> Result<(), Error> {
        let active = &self.active[request];
        let locks = SchemaLocks::new(&self.lock_table, self.group, active.scope.owner);
        let is_stale = |table: &BoundTable| {
            !is_current(self.set(), shared, &active.overlay, *table)
                || locks.blocks_writers(table.oid)
        };
        if tables.iter().any(is_stale) { Err(stale_schema()) } else { Ok(()) }
    }
}

/// Whether a table's schema key in a set has the version that a statement was bound to.
fn is_current(set: u32, shared: &Shared, overlay: &Overlay, table: BoundTable) -> bool {
    shared.catalog.schema_version(set, table.oid, overlay) == Some(table.version)
}
