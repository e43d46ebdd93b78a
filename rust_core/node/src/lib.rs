//! NodeCore: storage, replication, requests and sessions of one node behind one object.
//!
//! - `replication` joins the Raft machine, the log, the engine and the clock: groups of replicas
//!   whose committed entries are applied here.
//! - Above it stand `leader`, the work at one group that this node leads; `gateway`, the statements of
//!   this node that leaders carry out; and `session`, its clients. Each knows those below it alone.
//! - `span` runs statements over several groups, and `commit` commits transactions across them.
//! - `core` moves them all. `catalog` is what this node has applied of tables. `health` is what balancers
//!   are told.
//! - `frame`, `link` and `columns` are the bytes between nodes; `runtime` is the threads, or, in a
//!   simulation, the queues of jobs in their place.

/// What this release can read that the first could not, a bit each; part of every handshake. Nothing
/// of it is proposed before all members have named it.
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
/// 1024 answers to heartbeats that tell of a full disk which still takes what makes room
/// 2048 word to a leader that a transaction has gone back to a savepoint
/// 4096 tables with columns of `pg_lsn`; control messages of availability (`NodeReport`, `HandOver`)
/// 8192 writers hold schema keys in SHARE mode, so that LOCK TABLE can keep them out
/// 16384 shard groups, and descriptors of distributed and reference tables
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
    | SHARDS;

/// The second of them.
const SUMS: u64 = 2;
/// The third.
const INTENTS: u64 = 4;
/// The fourth.
const FORMULAS: u64 = 8;
/// The fifth.
const ENUMERATIONS: u64 = 16;
/// The sixth.
const CONSTRAINTS: u64 = 32;
/// The seventh.
const OUTCOMES: u64 = 64;
/// The eighth.
const DATABASES: u64 = 128;
/// The ninth.
const ANALYSES: u64 = 256;
/// The tenth.
const TERMS: u64 = 512;
/// The eleventh.
const REMOVALS: u64 = 1024;
/// The twelfth.
const SAVEPOINTS: u64 = 2048;
/// The thirteenth.
const LSNS: u64 = 4096;
/// Feature bit: leaders make writers wait for LOCK TABLE in its SHARE and EXCLUSIVE modes.
const TABLE_LOCKS: u64 = 8192;
/// Feature bit: shard groups and distributed tables.
const SHARDS: u64 = 16_384;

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
pub mod leader;
pub mod link;
pub mod replication;
pub mod runtime;
#[cfg(test)]
mod scripts;
pub mod session;
pub mod span;
