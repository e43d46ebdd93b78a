-- The built-in functions that are one query, by name. An omitted second argument is NULL.

-- current_user
SELECT current_user

-- session_user
SELECT session_user

-- current_schema
SELECT current_schema

-- current_schemas
SELECT CASE WHEN $1 THEN pg_catalog.current_schemas(true) ELSE pg_catalog.current_schemas(false) END

-- obj_description
SELECT description FROM pg_catalog.pg_description
WHERE objoid = $1 AND objsubid = 0
    AND ($2 IS NULL OR classoid = to_regclass('pg_catalog.' || quote_ident($2)))

-- pg_collation_actual_version
SELECT collversion FROM pg_catalog.pg_collation WHERE oid = $1

-- pg_database_collation_actual_version
SELECT datcollversion FROM pg_catalog.pg_database WHERE oid = $1

-- pg_indexam_has_property
SELECT CASE lower($2)
    WHEN 'can_order' THEN amname = 'btree'
    WHEN 'can_unique' THEN amname = 'btree'
    WHEN 'can_multi_col' THEN amname IN ('btree', 'bloom', 'brin', 'gin', 'gist')
    WHEN 'can_exclude' THEN amname NOT IN ('bloom', 'brin', 'gin')
    WHEN 'can_include' THEN amname IN ('btree', 'gist', 'spgist')
END
FROM pg_catalog.pg_am WHERE oid = $1 AND amtype = 'i'

-- pg_index_has_property
SELECT CASE lower($2)
    WHEN 'clusterable' THEN amname IN ('btree', 'gist')
    WHEN 'index_scan' THEN amname NOT IN ('bloom', 'brin', 'gin')
    WHEN 'bitmap_scan' THEN amname NOT IN ('hnsw', 'ivfflat')
    WHEN 'backward_scan' THEN amname IN ('btree', 'hash')
END
FROM pg_catalog.pg_class c JOIN pg_catalog.pg_am a ON a.oid = c.relam WHERE c.oid = $1 AND amtype = 'i'

-- pg_isolation_test_session_is_blocked
SELECT pg_blocking_pids($1) && $2

-- pg_notification_queue_usage
SELECT coalesce(max(queued_bytes::float8 / max_bytes), 0) FROM pg_catalog.phantom_notification_queues

-- pg_sleep_for
SELECT pg_sleep(date_part('epoch', statement_timestamp() + $1 - statement_timestamp()))

-- pg_sleep_until
SELECT pg_sleep(seconds) FROM (SELECT date_part('epoch', $1) - date_part('epoch', clock_timestamp())) t (seconds)

-- pg_stat_get_backend_activity
SELECT query FROM pg_catalog.pg_stat_activity WHERE pid = $1

-- pg_stat_get_backend_activity_start
SELECT query_start FROM pg_catalog.pg_stat_activity WHERE pid = $1

-- pg_stat_get_backend_client_addr
SELECT client_addr::inet FROM pg_catalog.pg_stat_activity WHERE pid = $1

-- pg_stat_get_backend_client_port
SELECT client_port FROM pg_catalog.pg_stat_activity WHERE pid = $1

-- pg_stat_get_backend_dbid
SELECT datid FROM pg_catalog.pg_stat_activity WHERE pid = $1

-- pg_stat_get_backend_pid
SELECT pid FROM pg_catalog.pg_stat_activity WHERE pid = $1

-- pg_stat_get_backend_start
SELECT backend_start FROM pg_catalog.pg_stat_activity WHERE pid = $1

-- pg_stat_get_backend_userid
SELECT usesysid FROM pg_catalog.pg_stat_activity WHERE pid = $1

-- pg_stat_get_backend_wait_event
SELECT wait_event FROM pg_catalog.pg_stat_activity WHERE pid = $1

-- pg_stat_get_backend_wait_event_type
SELECT wait_event_type FROM pg_catalog.pg_stat_activity WHERE pid = $1

-- pg_stat_get_backend_xact_start
SELECT xact_start FROM pg_catalog.pg_stat_activity WHERE pid = $1
