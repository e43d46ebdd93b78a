# EXECUTE inside other statements.
CREATE TABLE executed (id int PRIMARY KEY, word text)

INSERT INTO executed VALUES (1, 'a'), (2, 'b'), (3, 'c')

PREPARE above (int, bpchar, int[]) AS SELECT id, word, $2, $3[1] AS first, '$1' AS plain FROM executed WHERE id > $1 ORDER BY $1, id

PREPARE adding AS INSERT INTO executed VALUES ($1, $2) RETURNING id

CREATE TEMP TABLE executed_copy (k) AS EXECUTE above (0.6, 'it''s \', ARRAY[7])

TABLE executed_copy

CREATE TEMP TABLE executed_empty AS EXECUTE above (0, NULL, NULL) WITH NO DATA

TABLE executed_empty

CREATE TEMP TABLE executed_bad AS EXECUTE above (1)

CREATE TEMP TABLE executed_bad AS EXECUTE above (true, '', NULL)

CREATE TEMP TABLE executed_bad AS EXECUTE above ('x', '', NULL)

CREATE TEMP TABLE executed_bad AS EXECUTE adding (4, 'd')

EXPLAIN EXECUTE nothing

PREPARE trivial (int) AS SELECT $1

EXPLAIN (COSTS OFF) EXECUTE trivial (1)

CREATE FUNCTION first_executed(query text) RETURNS json LANGUAGE plpgsql AS $$ DECLARE c refcursor; r record; BEGIN OPEN c FOR EXECUTE query; FETCH c INTO r; RETURN to_json(r); END $$

SELECT first_executed('EXECUTE above (2, ''x'', ''{5}'')')

DO $$ BEGIN EXECUTE 'EXECUTE adding (4, ''d'')'; EXECUTE 'EXPLAIN ANALYZE EXECUTE adding (5, ''e'')'; DEALLOCATE above; PREPARE above AS TABLE executed ORDER BY id DESC; END $$

SELECT first_executed('EXECUTE above')

DO $$ BEGIN PREPARE above AS SELECT 1; END $$

DO $$ BEGIN PREPARE broken AS SELECT nothing; EXCEPTION WHEN undefined_column THEN RAISE NOTICE 'caught'; END $$

SET ROLE pg_monitor

SELECT first_executed('EXECUTE above')

RESET ROLE

ALTER TABLE executed ADD extra int

SELECT first_executed('EXECUTE above')

DEALLOCATE ALL

SELECT first_executed('EXECUTE above')

DROP FUNCTION first_executed

DROP TABLE executed_copy, executed_empty
