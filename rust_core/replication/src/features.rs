//! The capabilities that nodes announce to each other: a release level, and the feature bits of the releases before levels.
//!
//! The list of bits is frozen. A new capability needs `ReleaseLevel::CURRENT`.

use phantom_base::release::ReleaseLevel;

/// The feature word of this release, which is sent in every handshake. An entry is proposed only after all members have
/// announced the level and the features that it needs.
pub const FEATURES: u64 = FEATURE_BITS | ReleaseLevel::CURRENT.bits();

const _: () =
    assert!(FEATURE_BITS & ReleaseLevel::MAX.bits() == 0, "the free bits belong to release levels");

/// The features of release 50ec0068. The control plane adds bits 32 and 42.
const FEATURE_BITS: u64 = PROMISES
    | RUNS
    | TEXT_SEARCH
    | ADDRESSES_AND_BITS
    | INVERTED
    | NUMBERED_PARTS
    | ROUTINES
    | ROW_KEYS
    | RANGES_AND_PATHS
    | USER_TYPES
    | ROW_SECURITY
    | PARTITIONS
    | MATERIALIZED_VIEWS
    | DATABASE_DEFAULTS
    | DECISIONS
    | TABLE_QUEUES
    | SEARCH_TYPES
    | PINNED
    | LOADS
    | KEY_LISTS
    | SUMS
    | KEY_CASTS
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
    | DETOURS
    | PROGRESS
    | RECOVERY
    | SHARDS
    | CACHE
    | SEARCH
    | VECTORS
    | APPLICATION_SQL
    | MEMBERS;

/// Feature bit: promises between nodes, and the leases that rest on them.
const PROMISES: u64 = 1;
/// Feature bit: inverted indexes, and the functions and settings of `pg_trgm`.
pub const INVERTED: u64 = 1 << 50;
/// Feature bit: the types, functions and setting of full-text search.
pub const TEXT_SEARCH: u64 = 1 << 51;
/// Feature bit: `inet`, `cidr`, `macaddr` and bit strings.
pub const ADDRESSES_AND_BITS: u64 = 1 << 52;
/// Feature bit: numbered parts of requests and replies, on either stream.
pub const NUMBERED_PARTS: u64 = 1 << 47;
/// Feature bit: functions, procedures and triggers.
pub const ROUTINES: u64 = 1 << 48;
/// Feature bit: the keys of rows as values, and domains in the signatures of routines.
pub const ROW_KEYS: u64 = 1 << 58;
/// Feature bit: ranges, `jsonpath`, `citext`, `hstore`, `unaccent`, `crypt` and `json_populate_record`.
pub const RANGES_AND_PATHS: u64 = 1 << 59;
/// Feature bit: composite types, row values and domains.
pub const USER_TYPES: u64 = 1 << 49;
/// Feature bit: row security and MERGE.
pub const ROW_SECURITY: u64 = 1 << 54;
/// Feature bit: partitioned tables.
pub const PARTITIONS: u64 = 1 << 55;
/// Feature bit: materialized views.
pub const MATERIALIZED_VIEWS: u64 = 1 << 56;
/// Feature bit: default privileges, and the settings of databases.
pub const DATABASE_DEFAULTS: u64 = 1 << 57;
/// Feature bit: commits across groups are announced to their participants, which release their locks at once.
pub const DECISIONS: u64 = 1 << 45;
/// Feature bit: queues for the locks of distributed tables, and prepared parts that do not list their row locks.
pub const TABLE_QUEUES: u64 = 1 << 46;
/// Feature bit: statements that are pinned to a shard, and fences of many groups in one message.
pub const PINNED: u64 = 1 << 37;
/// Feature bit: sorted rows of a bulk load, which a leader admits under one latch.
pub const LOADS: u64 = 1 << 38;
/// Feature bit: statements by lists of composite keys, and reads of many spans of a shard.
pub const KEY_LISTS: u64 = 268_435_456;
/// Feature bit: foreign keys whose values must be converted, `regprocedure`, hints, and functions such as `corr`.
pub const KEY_CASTS: u64 = 67_108_864;
/// Feature bit: heartbeats summarise idle groups.
pub const SUMS: u64 = 2;
/// Feature bit: entries and requests that carry runs; index builds in shards.
pub const RUNS: u64 = 1 << 39;
/// Feature bit: intents, for transactions that are too large for one entry.
pub const INTENTS: u64 = 4;
/// Feature bit: expression indexes and partial indexes.
pub const FORMULAS: u64 = 8;
/// Feature bit: enumerated types.
pub const ENUMERATIONS: u64 = 16;
/// Feature bit: further foreign key options, and NOT VALID constraints.
pub const CONSTRAINTS: u64 = 32;
/// Feature bit: idempotency keys.
pub const OUTCOMES: u64 = 64;
/// Feature bit: more than one database.
pub const DATABASES: u64 = 128;
/// Feature bit: statements that collect table statistics.
pub const ANALYSES: u64 = 256;
/// Feature bit: writes bound to one term, and queries for their outcome.
pub const TERMS: u64 = 512;
/// Feature bit: a full disk can report that it still accepts entries that free space.
pub const REMOVALS: u64 = 1024;
/// Feature bit: leaders are notified of ROLLBACK TO a savepoint.
pub const SAVEPOINTS: u64 = 2048;
/// Feature bit: `pg_lsn` columns and availability control messages.
pub const LSNS: u64 = 4096;
/// Feature bit: leaders make writers wait for LOCK TABLE in its SHARE and EXCLUSIVE modes.
pub const TABLE_LOCKS: u64 = 8192;
/// Feature bit: retention holds and the read of changes.
pub const CHANGES: u64 = 1_048_576;
/// Feature bit: shard groups and distributed tables.
pub const SHARDS: u64 = 16_384;
/// Feature bit: a node runs fragments for other gateways.
pub const FRAGMENTS: u64 = 65_536;
/// Feature bit: control messages that make a node apply the newest catalog.
pub const CATALOG_BARRIERS: u64 = 16_777_216;
/// Feature bit: frontiers, shards that are founded again, and statement statistics.
pub const RECOVERY: u64 = 134_217_728;
/// Feature bit: links through a third node; replies that report a wait for admission.
pub const DETOURS: u64 = 1 << 53;
/// Feature bit: replies that report the progress of a bulk statement.
pub const PROGRESS: u64 = 1 << 41;
/// Feature bit: key prefixes of tables, and the cache of the Redis protocol.
pub const CACHE: u64 = 131_072;
/// Feature bit: search mappings of format 2; `halfvec`, `sparsevec` and `ivfflat`.
pub const SEARCH_TYPES: u64 = 1 << 44;
/// Feature bit: search indexes.
pub const SEARCH: u64 = 262_144;
/// Feature bit: the type `vector`, and its indexes.
pub const VECTORS: u64 = 524_288;
/// Feature bit: writes in WITH, more places for subqueries, generated columns, INCLUDE, and notifications.
pub const APPLICATION_SQL: u64 = 2_097_152;
/// Feature bit: nodes join and leave, and groups change their members.
pub const MEMBERS: u64 = 32_768;
