# Hints are checked and kept, though they change nothing.
CREATE TABLE hinted (k int PRIMARY KEY WITH (fillfactor = 80), a text, b int, UNIQUE (b) WITH (deduplicate_items = off)) WITH (fillfactor = 70, autovacuum_enabled = false, toast.vacuum_truncate, oids = false)

CREATE INDEX hinted_a ON hinted (a) WITH (fillfactor = 60) WHERE b > 0

ALTER TABLE hinted SET (autovacuum_vacuum_scale_factor = 0.05, fillfactor = 90, vacuum_index_cleanup = auto), RESET (autovacuum_enabled, parallel_workers)

ALTER TABLE hinted ALTER a SET (n_distinct = -0.5), ALTER a SET STATISTICS 500, ALTER a SET STORAGE EXTERNAL, ALTER a SET COMPRESSION pglz, ALTER b SET STATISTICS 0

ALTER INDEX hinted_pkey SET (fillfactor = 50)

ALTER TABLE hinted CLUSTER ON hinted_pkey

ALTER TABLE hinted CLUSTER ON hinted_b_key, SET WITHOUT OIDS, SET TABLESPACE pg_default

SELECT relname, reloptions FROM pg_class WHERE relname LIKE 'hinted%' ORDER BY 1

SELECT pg_get_indexdef(indexrelid), indisclustered FROM pg_index WHERE indrelid = 'hinted'::regclass ORDER BY 1

SELECT attname, attstattarget, attstorage, attcompression, 'n_distinct=-0.5' = ANY (coalesce(attoptions, '{}')) AS has_option FROM pg_attribute WHERE attrelid = 'hinted'::regclass AND attnum > 0 ORDER BY attnum

ALTER TABLE hinted SET (fillfactor = 7)

ALTER TABLE hinted SET (fillfactor = much)

ALTER TABLE hinted SET (autovacuum_enabled = 3)

ALTER TABLE hinted SET (autovacuum_vacuum_scale_factor = 101)

ALTER TABLE hinted SET (fillfactor = 70, fillfactor = 80)

ALTER TABLE hinted SET (nosuch = 1)

ALTER TABLE hinted SET (nosuch.fillfactor = 10)

ALTER TABLE hinted RESET (fillfactor = 10)

ALTER INDEX hinted_a SET (autovacuum_enabled = off)

ALTER TABLE hinted ALTER nosuch SET STATISTICS 1

ALTER TABLE hinted ALTER a SET STATISTICS -2

ALTER TABLE hinted ALTER b SET STORAGE MAIN

ALTER TABLE hinted ALTER a SET COMPRESSION zip

ALTER TABLE hinted CLUSTER ON nosuch

# They go with their objects.
ALTER TABLE hinted ALTER a TYPE varchar(9), DROP b, ADD b int, DROP CONSTRAINT hinted_pkey, ADD PRIMARY KEY (k) WITH (deduplicate_items), SET WITHOUT CLUSTER

SELECT relname, reloptions FROM pg_class WHERE relname LIKE 'hinted%' ORDER BY 1

SELECT attname, attstattarget, attstorage, attcompression, 'n_distinct=-0.5' = ANY (coalesce(attoptions, '{}')) AS has_option FROM pg_attribute WHERE attrelid = 'hinted'::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attnum

CREATE TABLE hinted_copy WITH (fillfactor = 30) AS SELECT 1 AS k

SELECT reloptions FROM pg_class WHERE relname = 'hinted_copy'

CREATE TABLE hints_reset (id int)

ALTER TABLE hints_reset ALTER nosuch RESET (unknown)

CREATE TABLE IF NOT EXISTS hints_reset () WITH (unknown = 1)

DROP TABLE hints_reset

CREATE TABLE hints_source (gone int, k int PRIMARY KEY WITH (fillfactor = 80), a text)

ALTER TABLE hints_source DROP gone, ALTER a SET STORAGE EXTERNAL, ALTER a SET COMPRESSION pglz, ALTER a SET STATISTICS 5

CREATE TABLE hints_like_all (x int, y int, LIKE hints_source INCLUDING ALL)

CREATE TABLE hints_like_none (LIKE hints_source)

CREATE TABLE hints_like_parent (LIKE hints_source INCLUDING STORAGE) PARTITION BY LIST (k)

CREATE TABLE hints_like_part PARTITION OF hints_like_parent DEFAULT

SELECT relname, reloptions, attname, attstorage, attcompression, attstattarget FROM pg_class c JOIN pg_attribute ON attrelid = c.oid WHERE relname LIKE 'hints_like%' AND attnum > 0
