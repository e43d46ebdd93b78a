//! A query that its gateway has pinned to one shard runs at that shard's leader, like a query of local tables.
//!
//! - The gateway has proved that all scans of distributed tables stay in the shard. Lookups, writes and
//!   locks are checked here. If one leaves the shard, the query has no effect, and its gateway runs it
//!   over all shards.
//! - Local and reference tables are read from this node's replica, at the same timestamp. The query passes
//!   two barriers for that. After the first, the clock is above every acknowledged commit that the
//!   query must see in the shard. The leader of those tables then chooses a later timestamp, which covers
//!   its own commits too, and the query reads at that timestamp after the second barrier.
//! - Parents in reference tables are read in the same way, and locked by proxy (`leader::proxies`).

use phantom_base::sync::Arc;
use phantom_base::{Error, GroupId, Result, Set, Term, Timestamp, mark, mutant, sqlstate};
use phantom_catalog::Table;
use phantom_executor::{
    Fetch, Finished, KeySpan, LockedRow, Neighbours, RowSource, Storage, StoredRow, VectorSearch,
    concurrent_update,
};
use phantom_ir::bound::LockStrength;
use phantom_mvcc::key::set_of_group;
use phantom_mvcc::{Mode, Overlay, Reader, RequestId, View};
use phantom_optimizer::path::Place;
use phantom_statement::Planned;

use crate::leader::active::{Active, Job, Stage};
use crate::leader::proxies::proxy;
use crate::leader::shared::stale_schema;
use crate::leader::storage::{GroupStorage, TakenRows, relation_in};
use crate::leader::work::KeyRange;
use crate::leader::{Context, Effect, GroupLeader};

const LEAVES_ITS_SHARD: &str = "the statement needs rows outside the shard that it was sent to";

/// The internal error that makes a gateway run a statement over all shards. The client does not see it.
pub fn leaves_its_shard() -> Error {
    Error::new(sqlstate::SERIALIZATION_FAILURE, LEAVES_ITS_SHARD)
}

/// Whether an error, raised here or at a peer, is `leaves_its_shard`.
pub fn has_left_its_shard(error: &Error) -> bool {
    error.sqlstate == sqlstate::SERIALIZATION_FAILURE && error.message == LEAVES_ITS_SHARD
}

/// The shard of a query.
pub struct Pin {
    pub set: u32,
    /// The local and reference tables that the query reads.
    references: Vec<Arc<Table>>,
    /// The timestamp at which this node's replica of those tables is up to date.
    pub references_at: Option<Timestamp>,
    /// The term, and the leader's count of removals of parents, when that timestamp was requested; `None` if
    /// a removal was under way.
    removals_at_read: Option<(Option<Term>, u64)>,
    /// The proxies of the parents that the finished query has found.
    pub proxies: Vec<(Vec<u8>, Mode)>,
}

impl Pin {
    /// `None` for a query without distributed tables.
    pub fn of(planned: &Planned, set: u32) -> Option<Self> {
        planned.tables.iter().any(|table| table.is_distributed()).then(|| {
            let references = planned.read_references().cloned().collect();
            Self {
                set,
                references,
                references_at: None,
                removals_at_read: None,
                proxies: Vec::new(),
            }
        })
    }

    /// Replaces the locks on parents in reference tables by proxies. Returns whether all other writes and locks
    /// lie in the shard.
    pub fn confine_locks(&mut self, finished: &mut Finished) -> bool {
        let mut proxies = Set::new();
        for row in finished.locks.extract_if(.., |row| is_proxied(row)) {
            proxies.extend([&*row.key, &[]].map(|key| proxy(self.set, row.table.oid, key)));
        }
        self.proxies = proxies.into_iter().map(|key| (key, Mode::KeyShare)).collect();
        finished.writes.iter().all(|write| write.table.set_of(&write.key) == self.set)
            && finished.locks.iter().all(|row| row.table.set_of(&row.key) == self.set)
    }

    /// One range over the local and reference tables.
    fn range(&self) -> Option<KeyRange> {
        let relations = self.references.iter().map(|table| relation_in(table.colocation, table));
        Some((relations.clone().min()?.prefix().to_vec(), relations.max()?.end().to_vec()))
    }
}

impl Active {
    /// Whether the parents that a query has found are sure to exist still: none can have been removed before
    /// the query locked their proxies.
    pub(super) fn has_current_parents(&mut self, removals: u64) -> bool {
        let now = (self.latched_in, removals);
        let job = self.steps_job();
        let Some(pin) = job.pin.as_ref().filter(|pin| !pin.proxies.is_empty()) else { return true };
        pin.removals_at_read == Some(now)
            || mutant!("parents_not_confirmed")
            || job.record_parent_locks(now.0)
    }

    /// The storage that a query's executor reads, given that of its group. A query in a shard that only
    /// reads also loses its global indexes, so that it never leaves the shard after it has sent rows.
    pub(super) fn confine_to_shard(
        &mut self,
        context: &Context<'_>,
        shard_storage: &Arc<GroupStorage>,
        tables: &mut [Arc<Table>],
    ) -> Result<Arc<dyn Storage>> {
        let snapshot = self.scope.read_ts;
        let job = self.steps_job();
        let Some(pin) = &job.pin else { return Ok(shard_storage.clone()) };
        let (set, is_write) = (pin.set, job.planned.query.is_write());
        for table in tables.iter_mut().filter(|table| !is_write && table.has_global_index()) {
            *table = Arc::new(table.narrowed(|shard| shard == set));
        }
        let storage = |shard_storage, snapshot: Option<Timestamp>, newest| {
            let open = |at| open_references(context, &pin.references, snapshot.unwrap_or(at));
            let references = pin.references_at.map(open).transpose()?;
            Ok::<_, Error>(PinnedStorage {
                set,
                is_write,
                shard: shard_storage,
                references,
                newest,
            })
        };
        let newest =
            shard_storage.shared_newest().map(|newest| storage(newest, None, None)).transpose()?;
        Ok(Arc::new(storage(Arc::clone(shard_storage), snapshot, newest.map(Box::new))?))
    }
}

impl GroupLeader {
    /// Makes an admitted query wait for its local and reference tables, unless they are ready.
    pub(in crate::leader) fn awaits_references(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
    ) -> bool {
        let (group, removals) = (self.group, (self.term, self.shards.removals));
        let active = &mut self.active[request];
        let Job::Steps(job) = &mut active.job else { return false };
        let pin = job.pin.as_mut().filter(|pin| pin.references_at.is_none());
        let Some((range, pin)) = pin.and_then(|pin| Some((pin.range()?, pin))) else {
            return false;
        };
        mark!("a_pinned_query_reads_reference_tables");
        let is_removed_from = |table: &Arc<Table>| {
            let key = proxy(pin.set, table.oid, &[]);
            self.lock_table.is_taken(active.scope.owner, &key, Mode::NoKeyUpdate)
        };
        pin.removals_at_read = (!pin.references.iter().any(is_removed_from)).then_some(removals);
        active.stage = Stage::References;
        context.effects.push_back(Effect::References(group, request, range));
        true
    }

    /// Admits a query again, at the timestamp of its local and reference tables.
    pub(in crate::leader) fn references_are_ready(
        &mut self,
        context: &mut Context<'_>,
        request: RequestId,
        at: Result<Timestamp>,
    ) {
        match at {
            Ok(at) if context.replica.observe(at) => {
                let pin = self.active[request].steps_job().pin.as_mut();
                pin.expect("the query is pinned").references_at = Some(at);
                self.ask_barrier(context, request, Stage::Barrier);
            }
            Ok(_) => self.return_to_gateway(context, request),
            Err(error) => self.fail(context, request, error),
        }
    }
}

/// Whether a lock is that of a foreign key on its parent in a reference table.
fn is_proxied(row: &LockedRow) -> bool {
    row.table.has_proxies() && row.version.is_none()
}

/// Checks that the parents which a query has found in its transaction's snapshot still exist.
///
/// # Errors
/// `40001` if one does not.
pub fn check_parents(storage: &dyn Storage, finished: &Finished) -> Result<()> {
    let Some(newest) = storage.newest() else { return Ok(()) };
    for row in finished.locks.iter().filter(|row| is_proxied(row)) {
        newest.get(&row.table, &row.key)?.ok_or_else(concurrent_update)?;
    }
    Ok(())
}

/// Opens this node's replica of local and reference tables.
fn open_references(
    context: &Context<'_>,
    tables: &[Arc<Table>],
    at: Timestamp,
) -> Result<GroupStorage> {
    let (shared, set) = (&*context.shared, set_of_group(GroupId::ROWS));
    let unwritten = Arc::<Overlay>::default();
    let version = |table: &Table| shared.catalog.schema_version(set, table.oid, &unwritten);
    if tables.iter().any(|table| version(table) != Some(table.version)) {
        return Err(stale_schema());
    }
    let at = if mutant!("references_read_at_their_newest") { Timestamp::MAX } else { at };
    let reading = shared.horizon.read_replica(GroupId::ROWS, at, &Arc::default());
    let reading = reading.ok_or_else(leaves_its_shard)?;
    let view = View::new(Reader::new(Arc::clone(&shared.engine), reading), &unwritten);
    let storage =
        GroupStorage::over(set, (view, None), TakenRows::new(), Arc::default(), (false, None));
    Ok(storage.searching(&shared.indexes))
}

/// The rows of one shard, and of the local and reference tables.
struct PinnedStorage {
    set: u32,
    /// A read never needs rows of other shards. A write may, to check a constraint.
    is_write: bool,
    shard: Arc<GroupStorage>,
    references: Option<GroupStorage>,
    newest: Option<Box<Self>>,
}

impl PinnedStorage {
    fn storage_of_table(&self, table: &Table) -> Result<&GroupStorage> {
        if table.is_distributed() {
            return Ok(&self.shard);
        }
        self.references.as_ref().ok_or_else(leaves_its_shard)
    }

    fn storage_of_key(&self, table: &Table, key: &[u8]) -> Result<&GroupStorage> {
        if self.is_write && table.is_distributed() && table.set_of(key) != self.set {
            return Err(leaves_its_shard());
        }
        self.storage_of_table(table)
    }

    fn storage_of_span(&self, table: &Table, (start, end): KeySpan<'_>) -> Result<&GroupStorage> {
        if table.is_global_index() && table.sets_of_span(start, end) != (self.set..self.set + 1) {
            return Err(leaves_its_shard());
        }
        self.storage_of_table(table)
    }
}

impl Storage for PinnedStorage {
    fn get(&self, table: &Table, key: &[u8]) -> Result<Option<StoredRow>> {
        self.storage_of_key(table, key)?.get(table, key)
    }

    fn newest(&self) -> Option<&dyn Storage> {
        self.newest.as_deref().map(|newest| newest as &dyn Storage)
    }

    fn get_cached(&self, table: &Table, key: &[u8]) -> Result<Fetch> {
        self.storage_of_key(table, key)?.get_cached(table, key)
    }

    fn may_be_removed(&self, table: &Table, key: &[u8]) -> bool {
        self.shard.may_be_removed(table, key)
    }

    fn is_disk_bound(&self) -> bool {
        self.shard.is_disk_bound()
    }

    fn prefetch(&self, table: &Table, places: &[Place]) -> Result<()> {
        // Only a read may make the statement leave its shard.
        self.storage_of_table(table).map_or(Ok(()), |storage| storage.prefetch(table, places))
    }

    fn is_taken(&self, table: &Table, key: &[u8], strength: LockStrength) -> bool {
        self.shard.is_taken(table, key, strength)
    }

    fn records_reads(&self) -> bool {
        self.shard.records_reads()
    }

    fn is_as_new_as(&self, table: &Table) -> Result<bool> {
        self.storage_of_table(table)?.is_as_new_as(table)
    }

    fn written(&self, table: &Table) -> Option<Vec<Vec<u8>>> {
        // Of any other table, the transaction may have written other shards too.
        table.home().and_then(|_| self.shard.written(table))
    }

    fn before(&self, table: &Table, key: &[u8]) -> Result<Option<StoredRow>> {
        self.storage_of_key(table, key)?.before(table, key)
    }

    fn is_own(&self, version: Timestamp) -> bool {
        self.shard.is_own(version)
    }

    fn size_bytes(&self, table: &Table, span: KeySpan<'_>) -> Result<u64> {
        self.storage_of_table(table)?.size_bytes(table, span)
    }

    fn nearest(&self, table: &Table, search: VectorSearch<'_>) -> Option<Neighbours> {
        self.storage_of_table(table).ok()?.nearest(table, search)
    }

    fn scan(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        self.storage_of_span(table, (start, end))?.scan(table, start, end)
    }

    fn scan_back(
        &self,
        table: &Table,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
    ) -> Result<Box<dyn RowSource>> {
        self.storage_of_span(table, (start, end))?.scan_back(table, start, end)
    }
}
