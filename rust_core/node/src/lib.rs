//! The storage, replication, requests and sessions of one node, behind `NodeCore`.
//!
//! - `replication` combines the Raft machine, the log, the engine and the clock, and applies
//!   committed entries.
//! - Above it are `leader`, which executes requests in a group that this node leads; `gateway`,
//!   which routes this node's statements to leaders; and `session`, which serves clients. Each
//!   depends only on the layers below it.
//! - `span` runs statements over several groups, and `commit` commits transactions across them.
//! - `core` drives them all. `catalog` holds the applied table descriptors, and `indexes` the search
//!   indexes. `health` answers load
//!   balancers.
//! - `frame`, `link` and `columns` carry bytes between nodes. `runtime` provides the worker
//!   threads, or job queues in their place in a simulation.

/// The feature bits that this release supports beyond the first release.
///
/// They are sent in every handshake. An entry that needs a feature is proposed only after all
/// members have announced it.
///
/// ```text
/// 1    promises between nodes, and leases that rest on them
/// 2    heartbeats with a sum, in which idle groups have no line
/// 4    intents of transactions that are too large for one entry
/// 8    tables whose indexes are over expressions, or have conditions
/// 16   enumerated types, and tables with columns of them
/// 32   foreign keys that set defaults or some of their columns, can be deferred, or MATCH FULL; constraints that
///      are NOT VALID
/// 64   idempotency keys: rows that are written where none is that has not expired
/// 128  databases beside the first, whose schemas have its number behind their names
/// 256  statements that find out what is in a table
/// 512  writes for the leader of one term alone, and the question whether one has committed
/// 1024 answers to heartbeats that tell of a full disk which still accepts removals
/// 2048 word to a leader that a transaction has gone back to a savepoint
/// 4096 tables with columns of `pg_lsn`; control messages of availability (`NodeReport`, `HandOver`)
/// 8192 writers hold schema keys in SHARE mode, so that LOCK TABLE can keep them out
/// 16384 shard groups, and descriptors of distributed and reference tables
/// 32768 the list of nodes, joins, changes of a group's members, and snapshots
/// 65536 fragments of distributed plans
/// 131072 descriptors of tables with key prefixes; the `phantom` functions; control messages of the cache
/// 262144 descriptors of tables with a search mapping; control messages of search
/// 1048576 retention holds, the read of changes, snapshots with readable history, and the placement policy
/// 16777216 control messages that make a node apply the newest catalog
/// 524288 columns of `vector`, and `hnsw` indexes
/// ```
pub const FEATURES: u64 = 1
    | SUMS
    | INTENTS
    | FORMULAS
    | ENUMERATIONS
    | CONSTRAINTS
    | OUTCOMES
    | DATABASES
    | ANALYSES
    | TERMS
    | REMOVALS
    | SAVEPOINTS
    | LSNS
    | TABLE_LOCKS
    | CHANGES
    | FRAGMENTS
    | CATALOG_BARRIERS
    | SHARDS
    | CACHE
    | SEARCH
    | VECTORS
    | APPLICATION_SQL
    | MEMBERS;

/// Feature bit: heartbeats summarise idle groups.
const SUMS: u64 = 2;
/// Feature bit: intents, for transactions that are too large for one entry.
const INTENTS: u64 = 4;
/// Feature bit: expression indexes and partial indexes.
const FORMULAS: u64 = 8;
/// Feature bit: enumerated types.
const ENUMERATIONS: u64 = 16;
/// Feature bit: further foreign key options, and NOT VALID constraints.
const CONSTRAINTS: u64 = 32;
/// Feature bit: idempotency keys.
const OUTCOMES: u64 = 64;
/// Feature bit: more than one database.
const DATABASES: u64 = 128;
/// Feature bit: statements that collect table statistics.
const ANALYSES: u64 = 256;
/// Feature bit: writes bound to one term, and queries for their outcome.
const TERMS: u64 = 512;
/// Feature bit: a full disk can report that it still accepts entries that free space.
const REMOVALS: u64 = 1024;
/// Feature bit: leaders are notified of ROLLBACK TO a savepoint.
const SAVEPOINTS: u64 = 2048;
/// Feature bit: `pg_lsn` columns and availability control messages.
const LSNS: u64 = 4096;
/// Feature bit: leaders make writers wait for LOCK TABLE in its SHARE and EXCLUSIVE modes.
const TABLE_LOCKS: u64 = 8192;
/// Feature bit: retention holds and the read of changes.
const CHANGES: u64 = 1_048_576;
/// Feature bit: shard groups and distributed tables.
const SHARDS: u64 = 16_384;
/// Feature bit: a node runs fragments for other gateways.
const FRAGMENTS: u64 = 65_536;
/// Feature bit: control messages that make a node apply the newest catalog.
const CATALOG_BARRIERS: u64 = 16_777_216;
/// Feature bit: key prefixes of tables, and the cache of the Redis protocol.
const CACHE: u64 = 131_072;
/// Feature bit: search indexes.
const SEARCH: u64 = 262_144;
/// Feature bit: the type `vector`, and its indexes.
const VECTORS: u64 = 524_288;
/// Feature bit: writes in WITH, more places for subqueries, generated columns, INCLUDE, and notifications.
const APPLICATION_SQL: u64 = 2_097_152;
/// Feature bit: nodes join and leave, and groups change their members.
pub const MEMBERS: u64 = 32_768;

mod cache;
mod catalog;
mod cbor;
pub mod claim;
mod columns;
pub mod commit;
pub mod control;
pub mod core;
pub mod frame;
pub mod gateway;
pub mod health;
mod indexes;
pub mod leader;
pub mod link;
pub mod replication;
pub mod runtime;
#[cfg(test)]
mod scripts;
pub mod session;
pub mod span;

pub use phantom_types::functions::extensions::set_random_key;
