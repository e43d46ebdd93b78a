# What ANALYZE finds out, and what it and VACUUM refuse.

CREATE TABLE analysed (id int PRIMARY KEY, a text, b numeric, c int, d bool, e real, f int[], j json, n name)

CREATE INDEX analysed_a ON analysed (a)

SELECT relname, reltuples, relpages FROM pg_class WHERE relname = 'analysed'

SELECT count(*) FROM pg_stats WHERE tablename = 'analysed'

ANALYZE analysed

SELECT relname, reltuples, relpages FROM pg_class WHERE relname = 'analysed'

SELECT count(*) FROM pg_stats WHERE tablename = 'analysed'

INSERT INTO analysed SELECT n, 'x' || n % 3, n * 1.5, nullif(n % 4, 0), n % 2 = 0, n, array[n], '1', 'nam' FROM generate_series(1, 12) n

ANALYZE analysed

SELECT relname, reltuples FROM pg_class WHERE relname LIKE 'analysed%' ORDER BY 1

SELECT relpages FROM pg_class WHERE relname = 'analysed'

SELECT attname, inherited, null_frac, avg_width, n_distinct, correlation FROM pg_stats WHERE tablename = 'analysed' ORDER BY attname

SELECT attname, most_common_vals::text, most_common_freqs, histogram_bounds::text FROM pg_stats WHERE schemaname = 'public' AND tablename = 'analysed' ORDER BY attname

UPDATE analysed SET a = 'a, "b" \ {' || id, b = NULL WHERE id < 4

ANALYZE analysed (b)

SELECT attname, null_frac, histogram_bounds::text FROM pg_stats WHERE tablename = 'analysed' AND attname IN ('a', 'b') ORDER BY attname

ANALYZE analysed (a), analysed (c, d)

SELECT attname, null_frac, histogram_bounds::text FROM pg_stats WHERE tablename = 'analysed' AND attname IN ('a', 'b') ORDER BY attname

BEGIN

INSERT INTO analysed (id) VALUES (100), (101), (102), (103)

ANALYZE analysed

SELECT reltuples FROM pg_class WHERE relname = 'analysed'

SELECT null_frac FROM pg_stats WHERE tablename = 'analysed' AND attname = 'd'

ROLLBACK

SELECT null_frac FROM pg_stats WHERE tablename = 'analysed' AND attname = 'd'

BEGIN READ ONLY

ANALYZE analysed

ROLLBACK

ANALYZE analysed; SELECT 1 / 0

ALTER TABLE analysed RENAME c TO cc

ALTER TABLE analysed DROP d

ALTER TABLE analysed ALTER e TYPE float

ALTER TABLE analysed ADD d bool

SELECT attname FROM pg_stats WHERE tablename = 'analysed' ORDER BY attname

ALTER TABLE analysed RENAME TO analysed_too

SELECT reltuples FROM pg_class WHERE relname = 'analysed_too'

SELECT count(*) FROM pg_stats WHERE tablename = 'analysed_too'

CREATE VIEW analysed_view AS SELECT id FROM analysed_too

CREATE SEQUENCE analysed_sequence

ANALYZE analysed_view

ANALYZE analysed_sequence

ANALYZE analysed_a, analysed_too

VACUUM analysed_view

VACUUM ANALYZE analysed_view

VACUUM analysed_too (a)

ANALYZE analysed_too (nothing)

ANALYZE analysed_too (ctid)

ANALYZE analysed_too (a, a)

ANALYZE nothing

ANALYZE nothing (a)

ANALYZE nowhere.nothing

ANALYZE (nothing) analysed_too

VACUUM (nothing) analysed_too

VACUUM (FULL, PARALLEL 2) analysed_too

VACUUM (PARALLEL) analysed_too

VACUUM (PARALLEL -1) analysed_too

VACUUM (DISABLE_PAGE_SKIPPING, FULL) analysed_too

VACUUM (PROCESS_TOAST false, FULL) analysed_too

VACUUM (INDEX_CLEANUP maybe) analysed_too

VACUUM (ANALYZE, VERBOSE false, INDEX_CLEANUP auto, FREEZE) analysed_too

ANALYZE (VERBOSE maybe) analysed_too

ANALYZE (VERBOSE off, SKIP_LOCKED) analysed_too

DELETE FROM analysed_too WHERE id = (SELECT min(id) FROM analysed_too)

VACUUM analysed_too

SELECT reltuples FROM pg_class WHERE relname = 'analysed_too'

ANALYZE pg_class

ANALYZE information_schema.tables

CREATE ROLE analysed_by

SET ROLE analysed_by

ANALYZE analysed_too

VACUUM analysed_too

VACUUM ANALYZE analysed_too, analysed_view

SELECT count(*) FROM pg_stats WHERE tablename = 'analysed_too'

RESET ROLE

GRANT SELECT ON analysed_too TO analysed_by

SET ROLE analysed_by

SELECT count(*) FROM pg_stats WHERE tablename = 'analysed_too'

RESET ROLE

TRUNCATE analysed_too CASCADE

SELECT relname, reltuples, relpages FROM pg_class WHERE relname = 'analysed_too'

SELECT count(*) FROM pg_stats WHERE tablename = 'analysed_too'

DROP VIEW analysed_view

DROP SEQUENCE analysed_sequence

DROP TABLE analysed_too

DROP ROLE analysed_by

SELECT count(*) FROM pg_stats WHERE tablename LIKE 'analysed%'
