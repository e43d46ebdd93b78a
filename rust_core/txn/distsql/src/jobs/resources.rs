//! The parts of a node that spanning jobs share with its leaders.

use phantom_base::sync::Arc;
use phantom_base::{Clock, SecureRandom};
use phantom_leader::admission::HeavyQueue;
use phantom_leader::catalog::Catalog;
use phantom_leader::{KeyCounts, Shared};
use phantom_lsm::Engine;
use phantom_memory::QueryMemory;
use phantom_mvcc::Horizon;
use phantom_runtime::Runtime;

use super::remote::Fetchers;

/// The resources of the node that jobs use.
pub struct Resources {
    /// The rows.
    pub engine: Arc<Engine>,
    /// Keeps the versions that a job reads.
    pub horizon: Arc<Horizon>,
    /// The applied catalog.
    pub catalog: Catalog,
    /// The memory of one query.
    pub memory: QueryMemory,
    /// The queue of heavy statements.
    pub heavy: Arc<HeavyQueue>,
    /// The SQL workers.
    pub runtime: Arc<Runtime>,
    /// The vector indexes of this node's replicas.
    pub(crate) indexes: phantom_indexer::Watcher,
    /// The counts of keys read, of the groups that this node leads.
    pub key_counts: KeyCounts,
    /// Reads of remote shards.
    pub fetchers: Fetchers,
    /// The clock of EXPLAIN ANALYZE.
    pub clock: Arc<dyn Clock>,
    /// The source for volatile functions.
    pub random: SecureRandom,
    /// A transaction that has written more bytes than this writes intents.
    pub intents_from_bytes: usize,
    /// How many runs were repeated.
    pub repeats: u64,
}

impl Resources {
    /// Takes the engine, the catalog and the limits that this node's leaders use.
    pub fn beside(
        leaders: &mut Shared,
        runtime: &Arc<Runtime>,
        clock: &Arc<dyn Clock>,
        fetchers: Fetchers,
    ) -> Self {
        Self {
            fetchers,
            key_counts: leaders.key_counts.clone(),
            heavy: leaders.heavy.clone().expect("a node has a queue of heavy statements"),
            engine: Arc::clone(&leaders.engine),
            horizon: Arc::clone(&leaders.horizon),
            catalog: leaders.catalog.clone(),
            indexes: leaders.indexes.clone(),
            memory: leaders.memory.clone(),
            runtime: Arc::clone(runtime),
            clock: Arc::clone(clock),
            intents_from_bytes: leaders.intents_from_bytes,
            repeats: 0,
            random: SecureRandom::seeded_from(&mut leaders.random),
        }
    }
}
