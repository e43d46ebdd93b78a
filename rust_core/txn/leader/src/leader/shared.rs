//! State common to all groups of a node: storage, the applied catalog, memory and the plan cache.

use phantom_base::panics::contain;
use phantom_base::read_gate::KeyTable;
use phantom_base::sync::Arc;
use phantom_base::{
    Clock, Error, GroupId, Nanos, NodeId, Result, SecureRandom, SeededRandom, sqlstate,
};
use phantom_catalog::CatalogSnapshot;
use phantom_groups::write_queue::WriteQueue;
use phantom_indexer::{IndexResources, Watcher};
use phantom_ir::bound::codec;
use phantom_lsm::Engine;
use phantom_memory::QueryMemory;
use phantom_mvcc::{Horizon, Overlay, RequestId};
use phantom_runtime::Runtime;
use phantom_statement::Planned;
use phantom_vfs::Vfs;

use super::commit::USUAL_ENTRY_BYTES_MAX;
use super::sequences::Sequences;
use super::transactions::commits::Commits;
use super::work::{Call, Query};
use crate::admission::{HeavyQueue, Ticket, Waiter};
use crate::cache::{Bounds, Cache};
use crate::catalog::Catalog;
use crate::commit_records::Records;

/// The size limit of a cached plan's encoded tree, in bytes. A decoded plan takes several times as
/// much, and statements with many rows are seldom sent twice.
pub const PLAN_BYTES_MAX: usize = 64 << 10;
/// Limits of the cache of plans received from peers.
const PLANS: Bounds = Bounds { count: 4_096, bytes: 8 << 20, largest: PLAN_BYTES_MAX };

/// State common to all groups of a node.
pub struct Shared {
    node: NodeId,
    /// The node's storage engine.
    pub engine: Arc<Engine>,
    /// The garbage collection horizon of row versions.
    pub horizon: Arc<Horizon>,
    /// Recently committed transactions.
    pub commits: Arc<Commits>,
    /// The prepared parts and outcomes of commits across groups.
    pub records: Records,
    /// Whether a request has waited long enough for the deadlock detector to look.
    pub has_long_wait: bool,
    /// Whether gateways announce undisturbed commits across groups.
    pub announces_commits: bool,
    /// How many deadlocks across groups were broken here.
    pub deadlocks: u64,
    /// The applied catalog.
    pub catalog: Catalog,
    /// The vector indexes of this node's replicas.
    pub indexes: Watcher,
    /// The counts of keys read, of the groups that this node leads.
    pub key_counts: super::KeyCounts,
    /// The hash bits that some requests have used.
    pub samples: super::HashSamples,
    /// Memory limits and accounting for queries.
    pub memory: QueryMemory,
    /// The queue of heavy statements; without it, all run at once.
    pub heavy: Option<Arc<HeavyQueue>>,
    /// The writes that wait for compactions.
    pub writes: WriteQueue,
    plans: Cache<u128, Arc<Planned>>,
    next_request: RequestId,
    /// The source of randomness for volatile functions.
    pub random: SecureRandom,
    /// The number of statement restarts.
    pub restarts: u64,
    /// How this node's queries have run.
    pub queries: super::QueryCounts,
    /// Whether a write is waiting for the clock to issue a timestamp.
    pub awaits_timestamps: bool,
    /// Reserved sequence values, by set.
    sequences: phantom_base::Map<u32, Sequences>,
    /// The size in bytes beyond which a transaction's writes are stored as intents.
    pub intents_from_bytes: usize,
    /// The size in bytes beyond which a row is logged in pieces.
    pub pieces_from_bytes: usize,
    /// How long the resolution of a decided part waits for another entry of its group.
    pub resolve_after_ns: Nanos,
    /// The clock for the timings of EXPLAIN ANALYZE.
    pub clock: Option<Arc<dyn Clock>>,
    /// The keys with commits in flight, if the node has session threads.
    pub keys_in_flight: Option<Arc<KeyTable>>,
}

impl Shared {
    /// Creates the shared state of a node.
    pub fn new(
        node: NodeId,
        engine: Arc<Engine>,
        catalog: Catalog,
        horizon: Arc<Horizon>,
        memory: QueryMemory,
    ) -> Self {
        Self {
            node,
            writes: WriteQueue::new(engine.large_write_bytes()),
            engine,
            records: Records::new(Arc::clone(&horizon)),
            has_long_wait: false,
            key_counts: super::KeyCounts::default(),
            samples: super::HashSamples::default(),
            announces_commits: true,
            deadlocks: 0,
            horizon,
            commits: Arc::default(),
            catalog,
            indexes: Watcher::default(),
            memory,
            plans: Cache::new(PLANS),
            next_request: 1,
            random: SecureRandom::seeded_from(&mut SeededRandom::new(node.0.into())),
            restarts: 0,
            queries: super::QueryCounts::default(),
            awaits_timestamps: false,
            sequences: phantom_base::Map::new(),
            intents_from_bytes: USUAL_ENTRY_BYTES_MAX / 2,
            pieces_from_bytes: USUAL_ENTRY_BYTES_MAX,
            resolve_after_ns: 0,
            clock: None,
            heavy: None,
            keys_in_flight: None,
        }
    }

    /// The admission ticket of a new query.
    pub(super) fn ticket(&self, group: GroupId, request: RequestId) -> Ticket {
        self.heavy.as_ref().map_or_default(|queue| queue.ticket(Waiter::Leader(group, request)))
    }

    /// This node.
    #[inline]
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// The resources of this node's indexes, which use the leaders' catalog and horizon.
    pub fn index_resources(
        &self,
        fs: Arc<dyn Vfs>,
        runtime: &Arc<Runtime>,
        clock: &Arc<dyn Clock>,
    ) -> IndexResources {
        IndexResources {
            fs,
            horizon: Arc::clone(&self.horizon),
            catalog: Arc::new(self.catalog.clone()),
            runtime: Arc::clone(runtime),
            clock: Arc::clone(clock),
            watcher: self.indexes.clone(),
            incidents: Arc::clone(self.engine.incidents()),
        }
    }

    /// The reserved values of a set's sequences.
    pub(super) fn sequences(&mut self, set: u32) -> &mut Sequences {
        self.sequences.entry(set).or_default()
    }

    pub(super) fn next_request(&mut self) -> RequestId {
        let next = self.next_request;
        self.next_request += 1;
        next
    }

    /// Whether a gateway is that of this node.
    pub(super) fn is_here(&self, gateway: NodeId) -> bool {
        gateway == self.node
    }

    /// Whether a query names descriptors that this node has not applied yet, but its gateway has.
    pub(super) fn lacks_catalog_of(
        &mut self,
        query: &Query,
        catalog_version: u64,
        overlay: &Overlay,
    ) -> bool {
        let database = query.eval.format.names.database();
        // A local plan was bound to this node's catalog, so only a remote one can be ahead.
        matches!(query.call, Call::Remote { .. })
            && query.indexed_table.is_none()
            && catalog_version > self.catalog.snapshot().version()
            && self
                .planned(&query.call, overlay, database)
                .is_err_and(|error| is_stale_schema(&error))
    }

    /// The plan that a query names, bound to the descriptors that this node has applied or that its
    /// transaction has written; `None` if its gateway has to send it first.
    pub(super) fn planned(
        &mut self,
        call: &Call,
        overlay: &Overlay,
        database: Option<u32>,
    ) -> Result<Option<Arc<Planned>>> {
        let snapshot = self.catalog.seen_by(overlay, database)?;

        // A local call carries its plan, and a remote one names it by hash.
        let (hash, tree) = match call {
            Call::Local { planned, .. } if is_current(planned, &snapshot) => {
                return Ok(Some(planned.clone()));
            }
            Call::Local { .. } => return Err(stale_schema()),
            Call::Remote { hash, tree, .. } => (hash, tree),
        };
        if let Some(cached) = self.plans.get(hash).filter(|cached| is_current(cached, &snapshot)) {
            return Ok(Some(cached.clone()));
        }

        // On a cache miss, decode the plan and resolve its tables in the same versions.
        let Some(tree) = tree else { return Ok(None) };
        let decoded = contain("decoding of a plan", || codec::decode(tree))?;
        let mut tables = Vec::with_capacity(decoded.relations.len());
        for relation in &decoded.relations {
            let table = snapshot
                .table_by_oid(relation.table)
                .filter(|table| table.version == relation.version)
                .ok_or_else(stale_schema)?;
            tables.push(table.clone());
        }
        let classify = || Ok(Planned::from_parts(decoded, tree.clone(), tables));
        let planned = Arc::new(contain("decoding of a plan", classify)?);

        if planned.hash != *hash {
            return Err(Error::internal("plan does not match its hash"));
        }
        let applied = self.catalog.snapshot();
        self.plans.sweep_if_due(|cached| is_current(cached, &applied));
        self.plans.insert(planned.hash, planned.clone(), tree.len());
        Ok(Some(planned))
    }
}

/// Whether a plan's table descriptors match those of the catalog snapshot.
fn is_current(planned: &Planned, snapshot: &CatalogSnapshot) -> bool {
    planned.tables.iter().all(|table| snapshot.holds(table))
}

/// The internal error for descriptors that changed after a statement was bound. The gateway binds
/// the statement again, so the client does not see it.
pub fn stale_schema() -> Error {
    Error::new(sqlstate::SERIALIZATION_FAILURE, STALE_SCHEMA)
}

/// Whether an error, raised here or at a peer, is `stale_schema`.
pub fn is_stale_schema(error: &Error) -> bool {
    error.sqlstate == sqlstate::SERIALIZATION_FAILURE && error.message == STALE_SCHEMA
}

/// The message by which a gateway recognises `stale_schema`.
const STALE_SCHEMA: &str = "the schema changed while the statement was prepared";
