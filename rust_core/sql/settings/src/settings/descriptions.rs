//! What `pg_settings` and SHOW ALL say about each setting.

/// The description of the settings that are only accepted.
const IGNORED: &str = "Accepted for compatibility with PostgreSQL; it has no effect.";

/// A setting's description.
pub fn description(name: &str) -> &'static str {
    match name {
        "application_name" => "The client's name in pg_stat_activity and in logs.",
        "bytea_output" => "How bytea values are printed.",
        "client_encoding" => "The encoding of the client's text.",
        "client_min_messages" => "The lowest level of the notices that the client receives.",
        "DateStyle" => "How dates are printed and read.",
        "default_text_search_config" => {
            "The configuration of text search functions that name none."
        }
        "default_transaction_isolation" => "The isolation level of new transactions.",
        "default_transaction_read_only" => "Whether new transactions are read-only.",
        "check_function_bodies" => "Whether a routine's body is checked when it is created.",
        "enable_indexscan" => "Whether vector indexes serve queries.",
        "extra_float_digits" => "How many digits of a float are printed.",
        "idle_in_transaction_session_timeout" => {
            "How long a session may be idle inside a transaction."
        }
        "idle_session_timeout" => "How long a session may be idle outside a transaction.",
        "in_hot_standby" => "Whether this session presents its node as a standby.",
        "integer_datetimes" => "Whether times are stored as integers.",
        "IntervalStyle" => "How intervals are printed.",
        "lc_collate" | "lc_ctype" => "The database's locale.",
        "transaction_timeout" => "How long a transaction may last.",
        "lock_timeout" => "How long a statement may wait for a lock.",
        "max_connections" => "The most sessions that this node admits.",
        "max_identifier_length" => "The most bytes of a name.",
        "max_index_keys" => "The most columns of an index.",
        "max_parallel_workers_per_gather" => "0 keeps queries of local tables on one worker.",
        "max_prepared_transactions" => "The most prepared transactions in the cluster.",
        "password_encryption" => "How passwords are stored.",
        "row_security" => "Off makes a query fail instead of applying policies.",
        "search_path" => "The schemas in which unqualified names are looked up.",
        "server_encoding" => "The database's encoding.",
        "server_version" | "server_version_num" => {
            "The release of PostgreSQL whose interface is served."
        }
        "session_replication_role" => "Which triggers fire.",
        "standard_conforming_strings" => "Whether a backslash in an ordinary string is plain text.",
        "statement_timeout" => "How long a statement may run.",
        "superuser_reserved_connections" => "How many sessions only superusers may open.",
        "TimeZone" => "The time zone in which times are printed and read.",
        "transaction_isolation" => "The isolation level of the current transaction.",
        "transaction_read_only" => "Whether the current transaction is read-only.",
        _ => IGNORED,
    }
}
