-- The pg_stat_* and pg_statio_* views of tables, indexes, sequences and conflicts.
--
-- They list the objects, and the row count of the last ANALYZE, or 0. Scans, writes and blocks are not counted by
-- object, so those columns are NULL.

CREATE VIEW pg_catalog.pg_stat_all_tables WITH (oid = 12142) AS
SELECT
    c.oid::oid AS relid,
    n.nspname::name AS schemaname,
    c.relname::name AS relname,
    NULL::int8 AS seq_scan, NULL::int8 AS seq_tup_read, NULL::int8 AS idx_scan, NULL::int8 AS idx_tup_fetch,
    NULL::int8 AS n_tup_ins, NULL::int8 AS n_tup_upd, NULL::int8 AS n_tup_del, NULL::int8 AS n_tup_hot_upd,
    greatest(c.reltuples, 0)::int8 AS n_live_tup,
    NULL::int8 AS n_dead_tup, NULL::int8 AS n_mod_since_analyze, NULL::int8 AS n_ins_since_vacuum,
    NULL::timestamptz AS last_vacuum, NULL::timestamptz AS last_autovacuum, NULL::timestamptz AS last_analyze,
    NULL::timestamptz AS last_autoanalyze, NULL::int8 AS vacuum_count, NULL::int8 AS autovacuum_count,
    NULL::int8 AS analyze_count, NULL::int8 AS autoanalyze_count
FROM pg_class c
JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'p', 'm');

CREATE VIEW pg_catalog.pg_stat_sys_tables WITH (oid = 12152) AS
SELECT * FROM pg_stat_all_tables WHERE schemaname = 'pg_catalog';

CREATE VIEW pg_catalog.pg_stat_user_tables WITH (oid = 12161) AS
SELECT * FROM pg_stat_all_tables WHERE schemaname <> 'pg_catalog';

CREATE VIEW pg_catalog.pg_stat_xact_all_tables WITH (oid = 12147) AS
SELECT
    c.oid::oid AS relid,
    n.nspname::name AS schemaname,
    c.relname::name AS relname,
    NULL::int8 AS seq_scan, NULL::int8 AS seq_tup_read, NULL::int8 AS idx_scan, NULL::int8 AS idx_tup_fetch,
    NULL::int8 AS n_tup_ins, NULL::int8 AS n_tup_upd, NULL::int8 AS n_tup_del, NULL::int8 AS n_tup_hot_upd
FROM pg_class c
JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'p', 'm');

CREATE VIEW pg_catalog.pg_stat_xact_sys_tables WITH (oid = 12157) AS
SELECT * FROM pg_stat_xact_all_tables WHERE schemaname = 'pg_catalog';

CREATE VIEW pg_catalog.pg_stat_xact_user_tables WITH (oid = 12166) AS
SELECT * FROM pg_stat_xact_all_tables WHERE schemaname <> 'pg_catalog';

CREATE VIEW pg_catalog.pg_statio_all_tables WITH (oid = 12170) AS
SELECT
    c.oid::oid AS relid,
    n.nspname::name AS schemaname,
    c.relname::name AS relname,
    NULL::int8 AS heap_blks_read, NULL::int8 AS heap_blks_hit, NULL::int8 AS idx_blks_read,
    NULL::int8 AS idx_blks_hit, NULL::int8 AS toast_blks_read, NULL::int8 AS toast_blks_hit,
    NULL::int8 AS tidx_blks_read, NULL::int8 AS tidx_blks_hit
FROM pg_class c
JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'm');

CREATE VIEW pg_catalog.pg_statio_sys_tables WITH (oid = 12175) AS
SELECT * FROM pg_statio_all_tables WHERE schemaname = 'pg_catalog';

CREATE VIEW pg_catalog.pg_statio_user_tables WITH (oid = 12179) AS
SELECT * FROM pg_statio_all_tables WHERE schemaname <> 'pg_catalog';

CREATE VIEW pg_catalog.pg_stat_all_indexes WITH (oid = 12183) AS
SELECT
    c.oid::oid AS relid,
    i.oid::oid AS indexrelid,
    n.nspname::name AS schemaname,
    c.relname::name AS relname,
    i.relname::name AS indexrelname,
    NULL::int8 AS idx_scan, NULL::int8 AS idx_tup_read, NULL::int8 AS idx_tup_fetch
FROM pg_index x
JOIN pg_class i ON i.oid = x.indexrelid
JOIN pg_class c ON c.oid = x.indrelid
JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind <> 'p';

CREATE VIEW pg_catalog.pg_stat_sys_indexes WITH (oid = 12188) AS
SELECT * FROM pg_stat_all_indexes WHERE schemaname = 'pg_catalog';

CREATE VIEW pg_catalog.pg_stat_user_indexes WITH (oid = 12192) AS
SELECT * FROM pg_stat_all_indexes WHERE schemaname <> 'pg_catalog';

CREATE VIEW pg_catalog.pg_statio_all_indexes WITH (oid = 12196) AS
SELECT
    c.oid::oid AS relid,
    i.oid::oid AS indexrelid,
    n.nspname::name AS schemaname,
    c.relname::name AS relname,
    i.relname::name AS indexrelname,
    NULL::int8 AS idx_blks_read, NULL::int8 AS idx_blks_hit
FROM pg_index x
JOIN pg_class i ON i.oid = x.indexrelid
JOIN pg_class c ON c.oid = x.indrelid
JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind <> 'p';

CREATE VIEW pg_catalog.pg_statio_sys_indexes WITH (oid = 12201) AS
SELECT * FROM pg_statio_all_indexes WHERE schemaname = 'pg_catalog';

CREATE VIEW pg_catalog.pg_statio_user_indexes WITH (oid = 12205) AS
SELECT * FROM pg_statio_all_indexes WHERE schemaname <> 'pg_catalog';

CREATE VIEW pg_catalog.pg_statio_all_sequences WITH (oid = 12209) AS
SELECT
    c.oid::oid AS relid,
    n.nspname::name AS schemaname,
    c.relname::name AS relname,
    NULL::int8 AS blks_read, NULL::int8 AS blks_hit
FROM pg_class c
JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind = 'S';

CREATE VIEW pg_catalog.pg_statio_sys_sequences WITH (oid = 12214) AS
SELECT * FROM pg_statio_all_sequences WHERE schemaname = 'pg_catalog';

CREATE VIEW pg_catalog.pg_statio_user_sequences WITH (oid = 12218) AS
SELECT * FROM pg_statio_all_sequences WHERE schemaname <> 'pg_catalog';

CREATE VIEW pg_catalog.pg_stat_database_conflicts WITH (oid = 12271) AS
SELECT
    d.oid::oid AS datid,
    d.datname::name AS datname,
    NULL::int8 AS confl_tablespace, NULL::int8 AS confl_lock, NULL::int8 AS confl_snapshot,
    NULL::int8 AS confl_bufferpin, NULL::int8 AS confl_deadlock
FROM pg_database d;
