//! The table of supported settings, and the names of PostgreSQL's other settings.

use phantom_base::{Error, Result, sqlstate};
use phantom_text::config::Config as TextConfig;
use phantom_types::TextSettings;
use phantom_types::vector::SearchSettings;

use super::freshness::{
    FOLLOWER_READS, READ_STALENESS, READ_STALENESS_DEFAULT, SESSION_TOKEN, STRICT_ORDER,
};
use super::networks::LOGIN_FROM;

/// The values that a setting accepts.
pub(super) enum SettingKind {
    Bool,
    /// An integer in an inclusive range, and the unit of a bare number.
    Integer(i64, i64, Unit),
    /// A real number in an inclusive range.
    Real(f64, f64),
    /// Milliseconds with a fraction, up to this many.
    Delay(f64),
    Text,
    /// Text of at most this many bytes.
    Short(usize),
    /// Text that is cut to the length of an identifier.
    Name,
    /// A result of `phantom_session_token()`.
    Token,
    /// Names of schemas.
    Path,
    /// One of these words.
    Word(&'static [&'static str]),
    /// The name of a text search configuration.
    TextConfig,
    DateStyle,
    TimeZone,
    /// A boolean that can only be off here.
    Off,
    /// A role name, which can only be the session's role.
    Role,
    /// Read-only.
    Fixed,
    /// A list of networks. It is set for roles, never in a session.
    Networks,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Unit {
    None,
    Milliseconds,
    Kilobytes,
    Megabytes,
    Pages,
}

pub(super) struct Setting {
    /// The name as SHOW ALL prints it.
    pub(super) name: &'static str,
    pub(super) kind: SettingKind,
    pub(super) default: &'static str,
    /// Whether a change is reported with ParameterStatus.
    pub(super) reported: bool,
    /// Whether SHOW ALL leaves it out.
    pub(super) hidden: bool,
}

const fn setting(name: &'static str, kind: SettingKind, default: &'static str) -> Setting {
    Setting { name, kind, default, reported: false, hidden: false }
}

const fn reported(name: &'static str, kind: SettingKind, default: &'static str) -> Setting {
    Setting { name, kind, default, reported: true, hidden: false }
}

/// Hides a setting from SHOW ALL.
const fn hidden(setting: Setting) -> Setting {
    Setting { name: setting.name, hidden: true, ..setting }
}

/// The key under which a transaction commits at most once.
pub(super) const IDEMPOTENCY_KEY: &str = "phantom.idempotency_key";

/// The most sessions that the node admits.
pub(super) const MAX_CONNECTIONS: &str = "max_connections";

/// The default shard count of `create_distributed_table`.
const SHARD_COUNT: &str = "citus.shard_count";

/// `EF_SEARCH` is the number of candidates that a search of an `hnsw` index begins with, and
/// `MAX_SCAN_TUPLES` the most that it takes.
const EF_SEARCH: &str = "hnsw.ef_search";
const PROBES: &str = "ivfflat.probes";
const MAX_SCAN_TUPLES: &str = "hnsw.max_scan_tuples";

/// The configuration of text search functions that name none.
pub(super) const TEXT_CONFIG: &str = "default_text_search_config";

/// The least similarities for which the operators of `pg_trgm` are true.
pub(super) const THRESHOLDS: [&str; 3] = [
    "pg_trgm.similarity_threshold",
    "pg_trgm.word_similarity_threshold",
    "pg_trgm.strict_word_similarity_threshold",
];

/// Whether queries are split into fragments.
const PUSHDOWN: &str = "phantom.pushdown";

/// Whether a replica calls itself a standby, for drivers that look for the primary.
const SHOW_NODE_ROLE: &str = "phantom.show_node_role";

/// Whether the views of sessions cover the cluster or one node.
const ACTIVITY_SCOPE: &str = "phantom.activity_scope";

/// Whether new schemas get homes.
const SCHEMA_HOMES: &str = "citus.enable_schema_based_sharding";

/// Whether new databases get homes.
const DATABASE_HOMES: &str = "phantom.database_homes";

/// The major version of PostgreSQL that the session reports.
pub(super) const REPORTED_VERSION: &str = "phantom.postgres_version";

/// The switch of a subscription's worker.
pub(super) const APPLIES_CHANGES: &str = "phantom.applies_changes";

/// Whether foreign keys are enforced on the changes that such a session applies.
pub(super) const APPLIED_FOREIGN_KEYS: &str = "phantom.applied_foreign_keys";

/// How many copies each shard gets when a table is distributed.
const SHARD_COPIES: &str = "phantom.shard_copies";

/// How long a node may be unreachable before its copies are replaced.
const REPAIR_AFTER: &str = "phantom.repair_after";

/// How far a replication slot may lag before it is lost.
const SLOT_KEEP_SIZE: &str = "max_slot_wal_keep_size";

/// The settings that only ALTER SYSTEM sets.
pub const CLUSTER_SETTINGS: [&str; 2] = [REPAIR_AFTER, SLOT_KEEP_SIZE];

impl super::Settings {
    /// Sets a setting; `None` resets it to its default.
    ///
    /// # Errors
    /// `42704` for an unknown name, `22023` for a bad value, `55P02` for a read-only setting,
    /// `0A000` for a value whose effect on results is not implemented.
    pub fn set(&mut self, name: &str, value: Option<&str>) -> Result<()> {
        if let Some(name) =
            CLUSTER_SETTINGS.iter().find(|setting| name.eq_ignore_ascii_case(setting))
        {
            let message = format!("parameter \"{name}\" can only be set for the cluster");
            return Err(Error::new(sqlstate::CANT_CHANGE_RUNTIME_PARAM, message)
                .with_hint("Use ALTER SYSTEM SET."));
        }
        self.set_any(name, value)
    }

    /// Whether PL/pgSQL runs ASSERT.
    pub fn checks_asserts(&self) -> bool {
        self.values.get("plpgsql.check_asserts").is_none_or(|value| value == "on")
    }

    /// The value of `max_connections`.
    pub fn sessions_max(&self) -> usize {
        self.sessions_max
    }

    /// Sets the value that `max_connections` shows.
    pub fn show_sessions_max(&mut self, limit: usize) {
        self.sessions_max = limit;
    }

    /// The value of `phantom.shard_copies`.
    pub fn shard_copies(&self) -> u32 {
        let count = self.show(SHARD_COPIES).ok().and_then(|count| count.parse().ok());
        count.expect("the setting was validated")
    }

    /// Adopts the cluster's value of a setting that sessions cannot change; `None` is its default.
    pub fn follow_cluster(&mut self, name: &str, value: Option<&str>) {
        let default = find(name).map_or("", |setting| setting.default);
        // The value was checked before it was stored.
        let _ = self.set_at_startup(name, value.unwrap_or(default));
    }

    /// The settings of vector searches.
    pub(super) fn search_settings(&self) -> SearchSettings {
        let default = SearchSettings::default();
        let number = |name: &str| self.values.get(name).and_then(|value| value.parse::<u32>().ok());
        SearchSettings {
            ef_search: number(EF_SEARCH).unwrap_or(default.ef_search),
            max_scan_tuples: number(MAX_SCAN_TUPLES).unwrap_or(default.max_scan_tuples),
            uses_index: self.values.get("enable_indexscan").is_none_or(|value| value == "on"),
            probes: number(PROBES).unwrap_or(default.probes),
        }
    }

    /// The settings of searches in texts.
    pub(super) fn text_settings(&self) -> TextSettings {
        let mut settings = TextSettings::default();
        for (name, threshold) in THRESHOLDS.into_iter().zip(&mut settings.thresholds) {
            *threshold =
                self.values.get(name).and_then(|value| value.parse().ok()).unwrap_or(*threshold);
        }
        let name = self.values.get(TEXT_CONFIG).and_then(|value| value.strip_prefix("pg_catalog."));
        let config = name.and_then(|name| TextConfig::named(name).ok());
        TextSettings {
            config: config.map_or(settings.config, |text_config| text_config.oid),
            ..settings
        }
    }

    /// The value of `citus.enable_schema_based_sharding`.
    pub fn has_schema_homes(&self) -> bool {
        self.values.get(SCHEMA_HOMES).is_some_and(|value| value == "on")
    }

    /// The value of `phantom.database_homes`; `None` for `auto`.
    pub fn database_homes(&self) -> Option<bool> {
        self.values.get(DATABASE_HOMES).filter(|value| *value != "auto").map(|value| value == "on")
    }

    /// Whether the session presents its node as a standby: always on the listener for readers, and on a
    /// replica if `phantom.show_node_role` is on.
    pub fn presents_standby(&self, is_replica: bool) -> bool {
        let shows_role = || self.values.get(SHOW_NODE_ROLE).is_some_and(|value| value == "on");
        self.refuses_writes() || is_replica && shows_role()
    }

    /// Whether `phantom.activity_scope` is `node`.
    pub fn lists_only_own_node(&self) -> bool {
        self.values.get(ACTIVITY_SCOPE).is_some_and(|value| value == "node")
    }

    /// The value of `phantom.pushdown`.
    pub fn has_pushdown(&self) -> bool {
        self.values.get(PUSHDOWN).is_none_or(|value| value == "on")
    }

    /// False if `max_parallel_workers_per_gather` is 0: queries of local tables then use one worker.
    pub fn has_parallel_scans(&self) -> bool {
        self.values.get("max_parallel_workers_per_gather").is_none_or(|value| value != "0")
    }

    /// The value of `citus.shard_count`.
    pub fn shard_count(&self) -> u32 {
        let count = self.show(SHARD_COUNT).ok().and_then(|count| count.parse().ok());
        count.expect("the setting was validated")
    }
}

pub(super) const INT_MAX: i64 = i32::MAX as i64;

const ISOLATIONS: &[&str] =
    &["serializable", "repeatable read", "read committed", "read uncommitted"];

#[rustfmt::skip] // A line a setting, in the order of SHOW ALL.
pub(super) static SETTINGS: &[Setting] = &[
    reported("application_name", SettingKind::Name, ""),
    setting("backend_flush_after", SettingKind::Integer(0, 256, Unit::Pages), "0"),
    setting("backslash_quote", SettingKind::Word(&["safe_encoding", "on"]), "safe_encoding"),
    setting("bytea_output", SettingKind::Word(&["hex", "escape"]), "hex"),
    setting("check_function_bodies", SettingKind::Bool, "on"),
    reported("client_encoding", SettingKind::Word(&["UTF8", "SQL_ASCII", "LATIN1", "WIN1252"]), "UTF8"),
    setting("client_min_messages", SettingKind::Word(&["debug5", "debug4", "debug3", "debug2", "debug1", "log", "info", "notice", "warning", "error"]), "notice"),
    setting("commit_siblings", SettingKind::Integer(0, 1000, Unit::None), "5"),
    setting("constraint_exclusion", SettingKind::Word(&["partition", "on", "off"]), "partition"),
    setting("cpu_index_tuple_cost", SettingKind::Real(0.0, f64::MAX), "0.005"),
    setting("cpu_operator_cost", SettingKind::Real(0.0, f64::MAX), "0.0025"),
    setting("cpu_tuple_cost", SettingKind::Real(0.0, f64::MAX), "0.01"),
    setting("cursor_tuple_fraction", SettingKind::Real(0.0, 1.0), "0.1"),
    setting("data_directory_mode", SettingKind::Fixed, "0700"),
    reported("DateStyle", SettingKind::DateStyle, "ISO, MDY"),
    setting("default_statistics_target", SettingKind::Integer(1, 10_000, Unit::None), "100"),
    setting("default_table_access_method", SettingKind::Word(&["heap"]), "heap"),
    setting("default_tablespace", SettingKind::Word(&[""]), ""),
    setting(TEXT_CONFIG, SettingKind::TextConfig, "pg_catalog.english"),
    setting("default_toast_compression", SettingKind::Word(&["pglz", "lz4"]), "pglz"),
    setting("default_transaction_deferrable", SettingKind::Bool, "off"),
    setting("default_transaction_isolation", SettingKind::Word(ISOLATIONS), "read committed"),
    reported("default_transaction_read_only", SettingKind::Bool, "off"),
    setting("effective_cache_size", SettingKind::Integer(1, INT_MAX, Unit::Pages), "524288"),
    // Always off since PostgreSQL 12, but older clients still send it.
    hidden(setting("default_with_oids", SettingKind::Off, "off")),
    setting("effective_io_concurrency", SettingKind::Integer(0, 1000, Unit::None), "1"),
    setting("enable_async_append", SettingKind::Bool, "on"),
    setting("enable_bitmapscan", SettingKind::Bool, "on"),
    setting("enable_gathermerge", SettingKind::Bool, "on"),
    setting("enable_hashagg", SettingKind::Bool, "on"),
    setting("enable_hashjoin", SettingKind::Bool, "on"),
    setting("enable_incremental_sort", SettingKind::Bool, "on"),
    setting("enable_indexonlyscan", SettingKind::Bool, "on"),
    setting("enable_indexscan", SettingKind::Bool, "on"),
    setting("enable_material", SettingKind::Bool, "on"),
    setting("enable_memoize", SettingKind::Bool, "on"),
    setting("enable_mergejoin", SettingKind::Bool, "on"),
    setting("enable_nestloop", SettingKind::Bool, "on"),
    setting("enable_parallel_append", SettingKind::Bool, "on"),
    setting("enable_parallel_hash", SettingKind::Bool, "on"),
    setting("enable_partition_pruning", SettingKind::Bool, "on"),
    setting("enable_partitionwise_aggregate", SettingKind::Bool, "off"),
    setting("enable_partitionwise_join", SettingKind::Bool, "off"),
    setting("enable_seqscan", SettingKind::Bool, "on"),
    setting("enable_sort", SettingKind::Bool, "on"),
    setting("enable_tidscan", SettingKind::Bool, "on"),
    setting("escape_string_warning", SettingKind::Bool, "on"),
    setting("extra_float_digits", SettingKind::Integer(-15, 3, Unit::None), "1"),
    setting("force_parallel_mode", SettingKind::Word(&["off", "on", "regress"]), "off"),
    setting("from_collapse_limit", SettingKind::Integer(1, INT_MAX, Unit::None), "8"),
    setting("geqo", SettingKind::Bool, "on"),
    setting("geqo_effort", SettingKind::Integer(1, 10, Unit::None), "5"),
    setting("geqo_generations", SettingKind::Integer(0, INT_MAX, Unit::None), "0"),
    setting("geqo_pool_size", SettingKind::Integer(0, INT_MAX, Unit::None), "0"),
    setting("geqo_seed", SettingKind::Real(0.0, 1.0), "0"),
    setting("geqo_selection_bias", SettingKind::Real(1.5, 2.0), "2"),
    setting("geqo_threshold", SettingKind::Integer(2, 2_147_483_647, Unit::None), "12"),
    setting("gin_pending_list_limit", SettingKind::Integer(64, INT_MAX, Unit::Kilobytes), "4096"),
    setting("hash_mem_multiplier", SettingKind::Real(1.0, 1000.0), "2"),
    setting("idle_in_transaction_session_timeout", SettingKind::Integer(0, INT_MAX, Unit::Milliseconds), "0"),
    setting("idle_session_timeout", SettingKind::Integer(0, INT_MAX, Unit::Milliseconds), "0"),
    reported("in_hot_standby", SettingKind::Fixed, "off"),
    reported("integer_datetimes", SettingKind::Fixed, "on"),
    reported("IntervalStyle", SettingKind::Word(&["postgres", "postgres_verbose", "sql_standard", "iso_8601"]), "postgres"),
    hidden(reported("is_superuser", SettingKind::Fixed, "on")),
    setting("jit", SettingKind::Bool, "on"),
    setting("jit_above_cost", SettingKind::Real(-1.0, f64::MAX), "100000"),
    setting("jit_expressions", SettingKind::Bool, "on"),
    setting("jit_inline_above_cost", SettingKind::Real(-1.0, f64::MAX), "500000"),
    setting("jit_optimize_above_cost", SettingKind::Real(-1.0, f64::MAX), "500000"),
    setting("jit_tuple_deforming", SettingKind::Bool, "on"),
    setting("join_collapse_limit", SettingKind::Integer(1, INT_MAX, Unit::None), "8"),
    setting("lc_collate", SettingKind::Fixed, "C"),
    setting("lc_ctype", SettingKind::Fixed, "C.UTF-8"),
    setting("lc_messages", SettingKind::Text, "C"),
    setting("lc_monetary", SettingKind::Text, "C"),
    setting("lc_numeric", SettingKind::Text, "C"),
    setting("lc_time", SettingKind::Text, "C"),
    setting("lock_timeout", SettingKind::Integer(0, INT_MAX, Unit::Milliseconds), "0"),
    setting("logical_decoding_work_mem", SettingKind::Integer(64, INT_MAX, Unit::Kilobytes), "65536"),
    setting("maintenance_io_concurrency", SettingKind::Integer(0, 1000, Unit::None), "10"),
    setting("maintenance_work_mem", SettingKind::Integer(1024, INT_MAX, Unit::Kilobytes), "65536"),
    setting(MAX_CONNECTIONS, SettingKind::Fixed, "20000"),
    setting("max_identifier_length", SettingKind::Fixed, "63"),
    setting("max_index_keys", SettingKind::Fixed, "32"),
    setting("max_parallel_maintenance_workers", SettingKind::Integer(0, 1024, Unit::None), "2"),
    setting("max_parallel_workers", SettingKind::Integer(0, 1024, Unit::None), "8"),
    setting("max_parallel_workers_per_gather", SettingKind::Integer(0, 1024, Unit::None), "2"),
    setting("max_prepared_transactions", SettingKind::Fixed, "1000"),
    setting("max_replication_slots", SettingKind::Fixed, "64"),
    setting(SLOT_KEEP_SIZE, SettingKind::Integer(-1, INT_MAX, Unit::Megabytes), "10240"),
    setting("max_wal_senders", SettingKind::Fixed, "64"),
    setting("min_parallel_index_scan_size", SettingKind::Integer(0, 715_827_882, Unit::Pages), "64"),
    setting("min_parallel_table_scan_size", SettingKind::Integer(0, 715_827_882, Unit::Pages), "1024"),
    setting("parallel_leader_participation", SettingKind::Bool, "on"),
    setting("parallel_setup_cost", SettingKind::Real(0.0, f64::MAX), "1000"),
    setting("parallel_tuple_cost", SettingKind::Real(0.0, f64::MAX), "0.1"),
    // PhantomDB's own settings are hidden, as PostgreSQL hides such names until an extension
    // defines them.
    hidden(setting(SHARD_COUNT, SettingKind::Integer(1, phantom_catalog::SHARD_COUNT_MAX as i64, Unit::None), "32")),
    // Accepted for scripts written for Citus. `phantom.shard_copies` decides instead.
    hidden(setting("citus.shard_replication_factor", SettingKind::Integer(1, 100, Unit::None), "1")),
    // These only steer how Citus runs a statement, and are ignored.
    hidden(setting("citus.coordinator_aggregation_strategy", SettingKind::Word(&["disabled", "row-gather"]), "row-gather")),
    hidden(setting("citus.create_object_propagation", SettingKind::Word(&["automatic", "deferred", "immediate"]), "immediate")),
    hidden(setting("citus.enable_binary_protocol", SettingKind::Bool, "on")),
    hidden(setting("citus.enable_fast_path_router_planner", SettingKind::Bool, "on")),
    hidden(setting("citus.enable_local_execution", SettingKind::Bool, "on")),
    hidden(setting("citus.enable_repartition_joins", SettingKind::Bool, "off")),
    hidden(setting("citus.enable_repartitioned_insert_select", SettingKind::Bool, "on")),
    hidden(setting("citus.enable_router_execution", SettingKind::Bool, "on")),
    hidden(setting("citus.executor_slow_start_interval", SettingKind::Integer(0, INT_MAX, Unit::Milliseconds), "10ms")),
    hidden(setting("citus.explain_all_tasks", SettingKind::Bool, "off")),
    hidden(setting("citus.force_max_query_parallelization", SettingKind::Bool, "off")),
    hidden(setting("citus.local_table_join_policy", SettingKind::Word(&["auto", "never", "prefer-local", "prefer-distributed"]), "auto")),
    hidden(setting("citus.log_remote_commands", SettingKind::Bool, "off")),
    hidden(setting("citus.max_adaptive_executor_pool_size", SettingKind::Integer(1, INT_MAX, Unit::None), "16")),
    hidden(setting("citus.max_cached_conns_per_worker", SettingKind::Integer(0, INT_MAX, Unit::None), "1")),
    hidden(setting("citus.max_intermediate_result_size", SettingKind::Integer(-1, INT_MAX, Unit::Kilobytes), "1GB")),
    hidden(setting("citus.multi_shard_modify_mode", SettingKind::Word(&["parallel", "sequential"]), "parallel")),
    hidden(setting("citus.node_connection_timeout", SettingKind::Integer(10, 3_600_000, Unit::Milliseconds), "30s")),
    hidden(setting("citus.propagate_set_commands", SettingKind::Word(&["none", "local"]), "none")),
    hidden(setting("citus.task_assignment_policy", SettingKind::Word(&["greedy", "first-replica", "round-robin"]), "greedy")),
    hidden(setting("citus.task_executor_type", SettingKind::Word(&["adaptive"]), "adaptive")),
    hidden(setting(EF_SEARCH, SettingKind::Integer(1, 1000, Unit::None), "40")),
    hidden(setting(MAX_SCAN_TUPLES, SettingKind::Integer(1, INT_MAX, Unit::None), "20000")),
    // Accepted for programs written for pgvector. A search here always goes on until it has enough rows.
    hidden(setting("hnsw.iterative_scan", SettingKind::Word(&["off", "relaxed_order", "strict_order"]), "off")),
    hidden(setting("hnsw.scan_mem_multiplier", SettingKind::Real(1.0, 1000.0), "1")),
    // An index USING ivfflat is a graph. Probing all its lists asks for an exact search.
    hidden(setting("ivfflat.iterative_scan", SettingKind::Word(&["off", "relaxed_order"]), "off")),
    hidden(setting("ivfflat.max_probes", SettingKind::Integer(1, 32_768, Unit::None), "32768")),
    hidden(setting(PROBES, SettingKind::Integer(1, 32_768, Unit::None), "1")),
    hidden(setting(THRESHOLDS[0], SettingKind::Real(0.0, 1.0), "0.3")),
    hidden(setting(THRESHOLDS[1], SettingKind::Real(0.0, 1.0), "0.6")),
    hidden(setting(THRESHOLDS[2], SettingKind::Real(0.0, 1.0), "0.5")),
    hidden(setting(STRICT_ORDER, SettingKind::Word(&["serializable", "on", "off"]), "serializable")),
    hidden(setting(FOLLOWER_READS, SettingKind::Word(&["off", "bounded", "nearest"]), "off")),
    hidden(setting(IDEMPOTENCY_KEY, SettingKind::Short(64), "")),
    hidden(setting(LOGIN_FROM, SettingKind::Networks, "")),
    hidden(setting(SCHEMA_HOMES, SettingKind::Bool, "off")),
    hidden(setting(DATABASE_HOMES, SettingKind::Word(&["auto", "on", "off"]), "auto")),
    hidden(setting(APPLIED_FOREIGN_KEYS, SettingKind::Bool, "on")),
    hidden(setting(APPLIES_CHANGES, SettingKind::Bool, "off")),
    hidden(setting(REPORTED_VERSION, SettingKind::Word(&["15", "17"]), "15")),
    hidden(setting(PUSHDOWN, SettingKind::Bool, "on")),
    hidden(setting(READ_STALENESS, SettingKind::Integer(0, INT_MAX, Unit::Milliseconds), READ_STALENESS_DEFAULT)),
    hidden(setting(REPAIR_AFTER, SettingKind::Integer(1_000, INT_MAX, Unit::Milliseconds), "300000")),
    hidden(setting(SESSION_TOKEN, SettingKind::Token, "0")),
    hidden(setting(SHOW_NODE_ROLE, SettingKind::Bool, "off")),
    hidden(setting(ACTIVITY_SCOPE, SettingKind::Word(&["cluster", "node"]), "cluster")),
    hidden(setting(SHARD_COPIES, SettingKind::Integer(1, 5, Unit::None), "3")),
    setting("password_encryption", SettingKind::Word(&["scram-sha-256"]), "scram-sha-256"),
    setting("plan_cache_mode", SettingKind::Word(&["auto", "force_generic_plan", "force_custom_plan"]), "auto"),
    hidden(setting("plpgsql.check_asserts", SettingKind::Bool, "on")),
    setting("quote_all_identifiers", SettingKind::Bool, "off"),
    setting("random_page_cost", SettingKind::Real(0.0, f64::MAX), "4"),
    hidden(setting("role", SettingKind::Role, "none")),
    setting("recursive_worktable_factor", SettingKind::Real(0.001, 1_000_000.0), "10"),
    setting("row_security", SettingKind::Bool, "on"),
    setting("search_path", SettingKind::Path, "\"$user\", public"),
    setting("seq_page_cost", SettingKind::Real(0.0, f64::MAX), "1"),
    reported("server_encoding", SettingKind::Fixed, "UTF8"),
    reported("server_version", SettingKind::Fixed, ""),
    setting("server_version_num", SettingKind::Fixed, "150014"),
    hidden(reported("session_authorization", SettingKind::Role, "")),
    setting("session_replication_role", SettingKind::Word(&["origin", "replica", "local"]), "origin"),
    hidden(setting("ssl_renegotiation_limit", SettingKind::Integer(0, 0, Unit::Kilobytes), "0")),
    reported("standard_conforming_strings", SettingKind::Word(&["on"]), "on"),
    setting("statement_timeout", SettingKind::Integer(0, INT_MAX, Unit::Milliseconds), "0"),
    setting("superuser_reserved_connections", SettingKind::Fixed, "0"),
    setting("synchronize_seqscans", SettingKind::Bool, "on"),
    setting("synchronous_commit", SettingKind::Word(&["on", "remote_apply", "remote_write", "local"]), "on"),
    setting("tcp_keepalives_count", SettingKind::Integer(0, INT_MAX, Unit::None), "0"),
    setting("tcp_keepalives_idle", SettingKind::Integer(0, INT_MAX, Unit::None), "0"),
    setting("tcp_keepalives_interval", SettingKind::Integer(0, INT_MAX, Unit::None), "0"),
    setting("tcp_user_timeout", SettingKind::Integer(0, INT_MAX, Unit::Milliseconds), "0"),
    setting("temp_buffers", SettingKind::Integer(100, INT_MAX / 2, Unit::Pages), "1024"),
    setting("temp_tablespaces", SettingKind::Word(&[""]), ""),
    reported("TimeZone", SettingKind::TimeZone, "UTC"),
    setting("transaction_deferrable", SettingKind::Bool, "off"),
    setting("transaction_isolation", SettingKind::Word(ISOLATIONS), "read committed"),
    setting("transaction_read_only", SettingKind::Bool, "off"),
    setting("transaction_timeout", SettingKind::Integer(0, INT_MAX, Unit::Milliseconds), "0"),
    setting("vacuum_cost_delay", SettingKind::Delay(100.0), "0"),
    setting("vacuum_cost_limit", SettingKind::Integer(1, 10_000, Unit::None), "200"),
    setting("vacuum_cost_page_dirty", SettingKind::Integer(0, 10_000, Unit::None), "20"),
    setting("vacuum_cost_page_hit", SettingKind::Integer(0, 10_000, Unit::None), "1"),
    setting("vacuum_cost_page_miss", SettingKind::Integer(0, 10_000, Unit::None), "2"),
    setting("vacuum_failsafe_age", SettingKind::Integer(0, 2_100_000_000, Unit::None), "1600000000"),
    setting("vacuum_freeze_min_age", SettingKind::Integer(0, 1_000_000_000, Unit::None), "50000000"),
    setting("vacuum_freeze_table_age", SettingKind::Integer(0, 2_000_000_000, Unit::None), "150000000"),
    setting("vacuum_multixact_failsafe_age", SettingKind::Integer(0, 2_100_000_000, Unit::None), "1600000000"),
    setting("vacuum_multixact_freeze_min_age", SettingKind::Integer(0, 1_000_000_000, Unit::None), "5000000"),
    setting("vacuum_multixact_freeze_table_age", SettingKind::Integer(0, 2_000_000_000, Unit::None), "150000000"),
    setting("wal_level", SettingKind::Fixed, "logical"),
    setting("wal_skip_threshold", SettingKind::Integer(0, INT_MAX, Unit::Kilobytes), "2048"),
    setting("work_mem", SettingKind::Integer(64, INT_MAX, Unit::Kilobytes), "4096"),
    setting("xmloption", SettingKind::Word(&["content", "document"]), "content"),
];

/// The supported setting with this lower-case name.
pub(super) fn find(lower: &str) -> Option<&'static Setting> {
    SETTINGS.iter().find(|setting| setting.name.eq_ignore_ascii_case(lower))
}

/// Whether this names a setting of PostgreSQL 15 that is unsupported here.
pub fn is_foreign(lower: &str) -> bool {
    FOREIGN.split_whitespace().any(|name| name.eq_ignore_ascii_case(lower))
}

const FOREIGN: &str = "
    allow_in_place_tablespaces allow_system_table_mods archive_cleanup_command archive_command
    archive_library archive_mode archive_timeout array_nulls authentication_timeout autovacuum
    autovacuum_analyze_scale_factor autovacuum_analyze_threshold autovacuum_freeze_max_age
    autovacuum_max_workers autovacuum_multixact_freeze_max_age autovacuum_naptime
    autovacuum_vacuum_cost_delay autovacuum_vacuum_cost_limit autovacuum_vacuum_insert_scale_factor
    autovacuum_vacuum_insert_threshold autovacuum_vacuum_scale_factor autovacuum_vacuum_threshold
    autovacuum_work_mem backtrace_functions bgwriter_delay bgwriter_flush_after
    bgwriter_lru_maxpages bgwriter_lru_multiplier block_size bonjour bonjour_name
    checkpoint_completion_target checkpoint_flush_after checkpoint_timeout checkpoint_warning
    client_connection_check_interval cluster_name commit_delay
    composite_type_mismatch compute_query_id
    config_file data_checksums data_directory data_sync_retry db_user_namespace
    deadlock_timeout debug_assertions debug_discard_caches debug_pretty_print debug_print_parse
    debug_print_plan debug_print_rewritten
    dynamic_library_path dynamic_shared_memory_type
    event_source exit_on_error extension_destdir external_pid_file
    fsync full_page_writes
    gin_fuzzy_search_limit hba_file
    hot_standby hot_standby_feedback huge_page_size huge_pages ident_file ignore_checksum_failure
    ignore_invalid_pages ignore_system_indexes jit_debugging_support jit_dump_bitcode
    jit_profiling_support jit_provider
    krb_caseins_users krb_server_keyfile listen_addresses lo_compat_privileges
    local_preload_libraries log_autovacuum_min_duration log_checkpoints log_connections
    log_destination log_directory log_disconnections log_duration log_error_verbosity
    log_executor_stats log_file_mode log_filename log_hostname log_line_prefix log_lock_waits
    log_min_duration_sample log_min_duration_statement log_min_error_statement log_min_messages
    log_parameter_max_length log_parameter_max_length_on_error log_parser_stats log_planner_stats
    log_recovery_conflict_waits log_replication_commands log_rotation_age log_rotation_size
    log_startup_progress_interval log_statement log_statement_sample_rate log_statement_stats
    log_temp_files log_timezone log_transaction_sample_rate log_truncate_on_rotation
    logging_collector
    max_files_per_process max_function_args max_locks_per_transaction
    max_logical_replication_workers max_pred_locks_per_page max_pred_locks_per_relation
    max_pred_locks_per_transaction
    max_stack_depth max_standby_archive_delay max_standby_streaming_delay
    max_sync_workers_per_subscription max_wal_size max_worker_processes
    min_dynamic_shared_memory min_wal_size
    old_snapshot_threshold output_plugin_libraries port post_auth_delay
    pre_auth_delay primary_conninfo primary_slot_name promote_trigger_file recovery_end_command
    recovery_init_sync_method recovery_min_apply_delay recovery_prefetch recovery_target
    recovery_target_action recovery_target_inclusive recovery_target_lsn recovery_target_name
    recovery_target_time recovery_target_timeline recovery_target_xid
    remove_temp_files_after_crash restart_after_crash restore_command
    restrict_nonsystem_relation_kind seed segment_size session_preload_libraries shared_buffers
    shared_memory_size shared_memory_size_in_huge_pages shared_memory_type shared_preload_libraries
    ssl ssl_ca_file ssl_cert_file ssl_ciphers ssl_crl_dir ssl_crl_file ssl_dh_params_file
    ssl_ecdh_curve ssl_key_file ssl_library ssl_max_protocol_version ssl_min_protocol_version
    ssl_passphrase_command ssl_passphrase_command_supports_reload ssl_prefer_server_ciphers
    stats_fetch_consistency synchronous_standby_names syslog_facility
    syslog_ident syslog_sequence_numbers syslog_split_messages temp_file_limit
    timezone_abbreviations trace_notify trace_recovery_messages trace_sort track_activities
    track_activity_query_size track_commit_timestamp track_counts track_functions track_io_timing
    track_wal_io_timing transform_null_equals unix_socket_directories unix_socket_group
    unix_socket_permissions update_process_title
    vacuum_defer_cleanup_age
    wal_block_size wal_buffers
    wal_compression wal_consistency_checking wal_decode_buffer_size wal_init_zero wal_keep_size
    wal_log_hints wal_receiver_create_temp_slot wal_receiver_status_interval
    wal_receiver_timeout wal_recycle wal_retrieve_retry_interval wal_segment_size wal_sender_timeout
    wal_sync_method wal_writer_delay wal_writer_flush_after xmlbinary
    zero_damaged_pages
";

/// A row of `pg_settings`, without the value.
pub struct PgSettingsRow {
    /// `name`
    pub name: &'static str,
    /// `unit`
    pub unit: Option<&'static str>,
    /// `vartype`
    pub ty: &'static str,
    /// `min_val`
    pub min: Option<String>,
    /// `max_val`
    pub max: Option<String>,
    /// `enumvals`
    pub words: Option<&'static [&'static str]>,
    /// `boot_val`
    pub default: &'static str,
    /// True if no session can change it.
    pub is_fixed: bool,
}

/// The rows for the settings that SHOW ALL lists.
pub fn facts() -> impl Iterator<Item = PgSettingsRow> {
    SETTINGS.iter().filter(|setting| !setting.hidden).map(|setting| {
        let (ty, min, max) = match setting.kind {
            SettingKind::Bool | SettingKind::Off => ("bool", None, None),
            SettingKind::Integer(min, max, _) => {
                ("integer", Some(min.to_string()), Some(max.to_string()))
            }
            SettingKind::Real(min, max) => ("real", Some(min.to_string()), Some(max.to_string())),
            SettingKind::Delay(max) => ("real", Some("0".to_owned()), Some(max.to_string())),
            SettingKind::Word(words) if words.len() > 1 => ("enum", None, None),
            SettingKind::Fixed if setting.default.parse::<u32>().is_ok() => ("integer", None, None),
            _ => ("string", None, None),
        };
        let unit = match setting.kind {
            SettingKind::Integer(_, _, Unit::Milliseconds) | SettingKind::Delay(_) => Some("ms"),
            SettingKind::Integer(_, _, Unit::Kilobytes) => Some("kB"),
            SettingKind::Integer(_, _, Unit::Megabytes) => Some("MB"),
            SettingKind::Integer(_, _, Unit::Pages) => Some("8kB"),
            _ => None,
        };
        let words = match setting.kind {
            SettingKind::Word(words) if words.len() > 1 => Some(words),
            _ => None,
        };
        let is_fixed = matches!(setting.kind, SettingKind::Fixed);
        PgSettingsRow {
            name: setting.name,
            unit,
            ty,
            min,
            max,
            words,
            default: setting.default,
            is_fixed,
        }
    })
}
