# regprocedure names a function with its argument types.
SELECT 'lower(text)'::regprocedure, 'pg_catalog.round( numeric(10,2), int )'::regprocedure, 'now()'::regprocedure::oid

SELECT 'array_in(cstring,oid,integer)'::regprocedure::oid, 'sum(int4)'::regprocedure, 'generate_series(int, int)'::regprocedure

SELECT 870::regprocedure, 1::regprocedure, 0::regprocedure, 'now'::regproc::regprocedure, ARRAY['abs(int8)'::regprocedure]

SELECT count(*) > 0 FROM pg_type WHERE typinput = 'array_in(cstring,oid,integer)'::regprocedure

SELECT to_regprocedure('lower(int)'), to_regprocedure('upper(text)')

SELECT 'lower(int)'::regprocedure

SELECT 'lower'::regprocedure

SELECT 'lower(text'::regprocedure

SELECT 'lower(nosuch)'::regprocedure

SELECT pg_get_functiondef('lower(text)'::regprocedure), pg_get_functiondef(1)

SELECT pg_get_functiondef('sum(int4)'::regprocedure)

CREATE FUNCTION signed() RETURNS int LANGUAGE sql AS 'SELECT 1'

SELECT pg_get_functiondef(oid) FROM pg_proc WHERE pronamespace = 'public'::regnamespace AND proname = 'signed'

DROP FUNCTION signed

SELECT pg_get_function_arguments(2108), pg_get_function_result(2108), pg_get_function_arguments(750)

# oidvector
SELECT count(*) FROM pg_proc WHERE proname = 'lower' AND proargtypes = ARRAY['text'::regtype]::oidvector

SELECT ARRAY[23, 25]::oidvector::text, ARRAY[1, 2]::int2vector::text

# Names of types, and names with a database.
SELECT format_type(1042, -1), format_type(1042, NULL), format_type(1014, -1), format_type(1042, 7), format_type(869, NULL)
SELECT format_type(1560, -1), format_type(1560, NULL), format_type(1561, -1), '101'::text::"bit"

SELECT 'inet[]'::regtype, 'inet[]'::regtype::oid, '"pg_catalog"."int4"'::regtype, '"pg_catalog"."_text"'::regtype

SELECT count(*) FROM pg_settings WHERE short_desc IS NULL

CREATE TABLE signed (k int PRIMARY KEY, s serial)

SELECT (quote_ident(current_database()) || '.public.signed')::regclass::text

SELECT to_regclass('elsewhere.public.signed')

SELECT pg_database_size('postgres') >= 0, pg_database_size(oid) >= 0 FROM pg_database WHERE datname = 'postgres'

SELECT pg_database_size('nosuch')

# The views of statistics list their objects.
SELECT schemaname, relname, indexrelname, indexrelid::regclass::text FROM pg_stat_user_indexes WHERE relname = 'signed'

SELECT relid::regclass::text FROM pg_stat_user_tables JOIN pg_statio_all_tables USING (relid) WHERE relid = 'signed'::regclass

SELECT relname FROM pg_statio_user_sequences WHERE relname = 'signed_s_seq'

SELECT relname FROM pg_stat_sys_tables WHERE relname IN ('signed', 'pg_class')

SELECT archived_count, last_archived_wal, stats_reset <= now() FROM pg_stat_archiver

SELECT count(*) FROM pg_stat_bgwriter, pg_stat_database_conflicts WHERE datname = current_database()

CREATE EXTENSION IF NOT EXISTS plpgsql

CREATE EXTENSION plpgsql

SELECT extname, extversion, extnamespace::regnamespace FROM pg_extension WHERE extname = 'plpgsql'

# Correlated subqueries over catalogs run often enough to get a transient index.
SELECT count(*) FROM pg_proc p WHERE pronargs = 99 OR NOT EXISTS (SELECT FROM pg_proc q WHERE q.oid = p.oid)

SELECT bool_and(proname = (SELECT q.proname FROM pg_proc q WHERE q.oid = p.oid)) FROM pg_proc p
