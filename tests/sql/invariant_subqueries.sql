# A query that reads no outer value runs once, even inside a query that runs for each outer row.
CREATE TABLE rerun (k int PRIMARY KEY, n int, s text)

INSERT INTO rerun VALUES (1, 1, 'a'), (2, 0, 'b'), (3, 3, 'c'), (4, NULL, NULL), (5, 2, 'e')

CREATE SEQUENCE rerun_draws

CREATE FUNCTION rerun_draw() RETURNS bigint LANGUAGE plpgsql AS $$ BEGIN RETURN nextval('rerun_draws'); END $$

SELECT k, (SELECT k + 10 * (SELECT nextval('rerun_draws'))) FROM rerun ORDER BY k

SELECT k, (SELECT k + 10 * (SELECT rerun_draw())) FROM rerun ORDER BY k

# Equal text does not make two subqueries one.
SELECT k, (SELECT k + 10 * (SELECT nextval('rerun_draws')) + 10 * (SELECT nextval('rerun_draws'))) FROM rerun ORDER BY k

SELECT k, (SELECT (SELECT o.k + i.k + 10 * (SELECT nextval('rerun_draws'))) FROM rerun i WHERE i.k = o.k) FROM rerun o ORDER BY k

SELECT k, (WITH drawn AS (SELECT nextval('rerun_draws') AS n) SELECT k + 10 * drawn.n FROM drawn) FROM rerun ORDER BY k

SELECT k, (SELECT k + 4 IN (SELECT nextval('rerun_draws'))) FROM rerun ORDER BY k

SELECT k, (SELECT k > 0 AND EXISTS (SELECT WHERE nextval('rerun_draws') = 8)) FROM rerun ORDER BY k

SELECT k, x FROM rerun, LATERAL (SELECT k + 10 * (SELECT nextval('rerun_draws')) AS x OFFSET 0) l ORDER BY k

WITH RECURSIVE r (n) AS (SELECT 0::bigint UNION ALL SELECT n + (SELECT nextval('rerun_draws')) FROM r WHERE n < 30) SELECT n FROM r ORDER BY n

UPDATE rerun SET (n, s) = (SELECT n, (SELECT nextval('rerun_draws'))::text)

SELECT * FROM rerun ORDER BY k

# It does not run unless some run needs it.
SELECT k, (SELECT CASE WHEN k < 0 THEN (SELECT nextval('rerun_draws')) END) FROM rerun ORDER BY k

SELECT nextval('rerun_draws')

# Each execution of a statement runs it anew.
PREPARE rerun_sum (int) AS SELECT k, (SELECT k + (SELECT sum(k) FROM rerun WHERE k > $1)) FROM rerun ORDER BY k

EXECUTE rerun_sum (1)

EXECUTE rerun_sum (4)

DEALLOCATE rerun_sum

# A WITH query that reads an outer value has other rows in each run, and so have its readers.
SELECT k, (WITH w AS (SELECT k FROM rerun WHERE k <= o.k) SELECT (SELECT sum(k) FROM w)) FROM rerun o ORDER BY k

SELECT k, (WITH w AS (SELECT k FROM rerun WHERE k <= o.k) SELECT count(*) FILTER (WHERE k + 1 IN (SELECT k FROM w)) FROM rerun) FROM rerun o ORDER BY k

SELECT k, (WITH w AS (SELECT k FROM rerun WHERE k <= o.k), v AS (SELECT sum(w.k) AS k FROM w, w x) SELECT v.k + y.k FROM v, v y) FROM rerun o ORDER BY k

SELECT k, (WITH w AS (SELECT k FROM rerun WHERE k <= o.k) SELECT max(c) FROM (SELECT count(*) AS c FROM w JOIN w x USING (k) GROUP BY k % 2) g) FROM rerun o ORDER BY k

SELECT k, (WITH w AS (SELECT k FROM rerun WHERE k <= o.k) SELECT sum((SELECT w.k + (SELECT count(*) FROM w))) FROM w) FROM rerun o ORDER BY k

SELECT k, (WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < o.k) SELECT sum(n) FROM r) FROM rerun o ORDER BY k

WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM (SELECT n FROM r ORDER BY n LIMIT 1) w WHERE n < 5) SELECT n FROM r ORDER BY n

WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL (WITH w AS (SELECT n FROM r) SELECT n + (SELECT max(n) FROM w) FROM w WHERE n < 20)) SELECT n FROM r ORDER BY n

# Runs that read only some of the shared rows, and errors that only some runs raise.
SELECT k, (WITH w AS (SELECT generate_series(1, 5000) AS g) SELECT g + (SELECT g FROM w LIMIT 1) FROM w WHERE g > o.k * 900 LIMIT 1) FROM rerun o ORDER BY k

SELECT k, k > ALL (SELECT count(*) FROM rerun GROUP BY k % 2) FROM rerun ORDER BY k

SELECT k, (SELECT CASE WHEN k > 9 THEN (SELECT 1 / min(n) FROM rerun) END) FROM rerun ORDER BY k

SELECT count((SELECT CASE WHEN k > 4 THEN (SELECT 1 / min(n) FROM rerun) END)) FROM rerun

SELECT count((SELECT CASE WHEN k > 4 THEN (SELECT k FROM rerun) END)) FROM rerun

SELECT count((SELECT CASE WHEN k > 4 THEN k IN (SELECT 1 / n FROM rerun) END)) FROM rerun

DROP FUNCTION rerun_draw

DROP SEQUENCE rerun_draws

# A policy follows a setting that changes between the runs.
CREATE ROLE rerun_reader

GRANT SELECT ON rerun TO rerun_reader

ALTER TABLE rerun ENABLE ROW LEVEL SECURITY

CREATE POLICY own ON rerun USING (n = current_setting('app.owner')::int)

SET app.owner = 1

SET ROLE rerun_reader

SELECT g, set_config('app.owner', g::text, true), (SELECT sum(k) FROM rerun WHERE g > 0) FROM generate_series(1, 4) g

RESET ROLE

DROP TABLE rerun

DROP ROLE rerun_reader
