# What no row reaches, and what nothing reads, neither fails nor has an effect.
CREATE TABLE unread (k int PRIMARY KEY, n int, s text)

INSERT INTO unread VALUES (1, 1, '1'), (2, 0, 'abc'), (3, 1, '3')

CREATE TABLE unread_keys (k int PRIMARY KEY)

INSERT INTO unread_keys VALUES (1), (3)

CREATE TABLE unread_log (k int)

CREATE SEQUENCE unread_numbers

CREATE FUNCTION unread_note(x int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN INSERT INTO unread_log VALUES (x); RETURN x; END $$

CREATE FUNCTION unread_fail(x int) RETURNS int STABLE LANGUAGE plpgsql AS $$ BEGIN PERFORM FROM unread; RAISE 'called'; END $$

# A WITH query runs only if a row reaches its reader.
WITH w AS (SELECT unread_note(1) AS x) SELECT CASE WHEN EXISTS (SELECT FROM unread WHERE k = 1) THEN 0 ELSE (SELECT x FROM w) END

WITH w AS (SELECT unread_note(2) AS x) SELECT k, coalesce(n, (SELECT x FROM w), (SELECT x + 1 FROM w)) FROM unread ORDER BY k

WITH w AS MATERIALIZED (SELECT unread_note(3) AS x) SELECT k FROM unread WHERE k > 0 OR EXISTS (SELECT FROM w WHERE x = k) ORDER BY k

WITH w AS (SELECT unread_note(4) AS x) SELECT k < 0 AND k IN (SELECT x FROM w) FROM unread

WITH w AS (SELECT unread_note(5) AS x) SELECT k FROM unread WHERE k = CASE WHEN (SELECT count(*) FROM unread) > 0 THEN 1 ELSE (SELECT x FROM w) END

WITH w AS (SELECT unread_note(6) AS x), v AS (SELECT x FROM w) SELECT CASE WHEN k > 9 THEN (SELECT x FROM v) END FROM unread

WITH w AS (SELECT unread_note(7) AS x) SELECT * FROM w LIMIT 0

WITH w AS (SELECT unread_note(8) AS x) SELECT (SELECT x FROM w) FROM unread WHERE k > 9

WITH w AS (SELECT unread_note(9) AS x) SELECT sum((SELECT x FROM w)) FILTER (WHERE k > 9) FROM unread

WITH w AS (SELECT unread_note(10) AS x) UPDATE unread SET n = coalesce(n, (SELECT x FROM w))

WITH w AS (SELECT unread_note(11) AS x) INSERT INTO unread_log SELECT CASE WHEN k = 1 THEN 0 ELSE (SELECT x FROM w) END FROM unread WHERE k = 1

WITH w AS (SELECT unread_note(12) AS x) SELECT CASE WHEN unread_note(-1) < 0 THEN 0 ELSE (SELECT x FROM w) END

WITH w AS (SELECT unread_note(13) AS x) SELECT k, CASE WHEN k > 1 THEN (SELECT x FROM w) END FROM unread ORDER BY k

WITH w AS (SELECT unread_note(14) AS x) SELECT CASE WHEN random() < 2 THEN 0 ELSE (SELECT x FROM w) END

SELECT CASE WHEN k > 9 THEN (SELECT unread_note(15)) END, CASE WHEN k > 9 THEN (SELECT x FROM unread_note(16) x WHERE x = k) END FROM unread

SELECT unread_note(17) FROM unread LIMIT 0

SELECT k FROM unread WHERE k = 1 AND EXISTS (SELECT unread_note(18) FROM unread_keys)

SELECT k FROM unread_log ORDER BY k

WITH w AS (SELECT nextval('unread_numbers') AS x) SELECT coalesce(n, (SELECT x FROM w)) FROM unread ORDER BY k

SELECT k FROM unread WHERE k = coalesce((SELECT min(k) FROM unread_keys), (SELECT nextval('unread_numbers')))

SELECT nextval('unread_numbers')

WITH w AS (SELECT set_config('unread.mark', 'x', false) AS x) SELECT coalesce(s, (SELECT x FROM w)) FROM unread

SELECT current_setting('unread.mark', true)

WITH w AS (SELECT pg_advisory_lock(77001)::text AS x) SELECT coalesce(s, (SELECT x FROM w)) FROM unread

SELECT pg_advisory_unlock(77001)

WITH w AS (SELECT unread_fail(1) AS x) SELECT coalesce(k, (SELECT x FROM w), (SELECT x FROM w)) FROM unread

WITH w AS MATERIALIZED (SELECT unread_fail(k) AS x FROM unread) SELECT CASE WHEN k > 9 THEN (SELECT max(x) FROM w) END FROM unread

SELECT CASE WHEN k > 9 THEN (SELECT count(*) FROM unread_keys WHERE unread_fail(1) > 0) END FROM unread

# A routine's branch is not computed for constant arguments.
CREATE FUNCTION unread_ratio(a int, b int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN IF a > 100 THEN RETURN 1 / b; END IF; RETURN 0; END $$

CREATE FUNCTION unread_case(a int, b int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN RETURN CASE WHEN a > 100 THEN 1 / b ELSE 0 END; END $$

CREATE FUNCTION unread_parse(a int, s text) RETURNS int STABLE LANGUAGE plpgsql AS $$ BEGIN IF a = 0 THEN RETURN s::int; END IF; RETURN length(s); END $$

CREATE FUNCTION unread_query(a int, b int) RETURNS int STABLE LANGUAGE sql AS $$ SELECT 1 / b FROM unread WHERE k = a + 100 $$

CREATE FUNCTION unread_strict(a int, b int) RETURNS int STRICT LANGUAGE sql AS $$ SELECT CASE WHEN a > 100 THEN 1 / b END $$

CREATE FUNCTION unread_outer(a int) RETURNS int LANGUAGE sql AS $$ SELECT unread_ratio(a, 0) $$

SELECT unread_ratio(k, 0), unread_case(k, 0), unread_parse(k, 'abc'), unread_outer(k) FROM unread

SELECT unread_query(k, 0), unread_strict(k, 0) FROM unread

SELECT k FROM unread WHERE unread_ratio(k, 0) = 0 AND unread_query(k, 0) IS NULL ORDER BY k

SELECT CASE WHEN k > 9 THEN unread_ratio(200, 0) END FROM unread

SELECT unread_ratio(200, 0) FROM unread WHERE k > 9

SELECT unread_ratio(k * 100, 0) FROM unread

UPDATE unread SET n = n + unread_ratio(k, 0) + unread_case(k, 0)

PREPARE unread_prepared(int) AS SELECT unread_ratio(k, $1), unread_case(k, $1) FROM unread

EXECUTE unread_prepared(0)

DEALLOCATE unread_prepared

# Columns that nothing reads.
SELECT k FROM (SELECT k, (SELECT u.k FROM unread u WHERE u.n = t.n) AS other FROM unread t) s ORDER BY k

SELECT k FROM (SELECT k, 1 / 0 AS q FROM unread) s ORDER BY k

SELECT k FROM (SELECT k, 1 / n AS q, unread_fail(k) AS f FROM unread ORDER BY k LIMIT 3) s ORDER BY k

SELECT k FROM (SELECT k, 1 / n AS q FROM unread ORDER BY q) s ORDER BY k

SELECT k FROM (SELECT DISTINCT k, 1 / n AS q FROM unread) s ORDER BY k

SELECT k FROM (SELECT DISTINCT ON (k) k, 1 / n AS q FROM unread) s ORDER BY k

SELECT n, c FROM (SELECT n, sum(s::int) AS total, count(*) AS c, 1 / n AS q FROM unread GROUP BY n) s ORDER BY n

SELECT count(*) FROM (SELECT sum(1 / n) FROM unread) s

SELECT k, r FROM (SELECT k, sum(1 / n) OVER w AS total, rank() OVER w AS r, min(s::int) OVER () AS other FROM unread WINDOW w AS (ORDER BY k)) s ORDER BY k

SELECT k FROM (SELECT k, 1 / n AS q FROM unread UNION ALL SELECT k, s::int FROM unread) s ORDER BY k

SELECT k FROM (SELECT k, 1 / n AS q FROM unread UNION SELECT 1, 1) s ORDER BY k

SELECT k FROM (SELECT k, q FROM (SELECT k, 1 / n AS q FROM unread OFFSET 0) a OFFSET 0) b ORDER BY k

SELECT a.k, s.k FROM unread_keys a FULL JOIN (SELECT k, 1 / n AS q FROM unread) s USING (k) ORDER BY 2

SELECT k FROM unread, LATERAL (SELECT 1 / n AS q) a, LATERAL (SELECT q + 1 AS r) b ORDER BY k

SELECT a FROM (VALUES (1, 1 / 0)) v (a, b)

SELECT 1 FROM unread_fail(1)

SELECT count(*) FROM (SELECT unread_note(20 + k) FROM unread) s

SELECT count(*) FROM unread_log WHERE k > 20

SELECT k FROM unread WHERE EXISTS (SELECT 1 / 0 FROM unread_keys) ORDER BY k

WITH w AS (SELECT k, 1 / n AS q FROM unread) SELECT (SELECT max(k) FROM w)

WITH w AS NOT MATERIALIZED (SELECT k, 1 / n AS q FROM unread) SELECT count(*) FROM w a, w b WHERE a.k = b.k

WITH w AS MATERIALIZED (SELECT k, 1 / n AS q FROM unread) SELECT max(k) FROM w

WITH w AS (SELECT k, 1 / n AS q FROM unread) SELECT (SELECT q FROM w WHERE k = 1)

CREATE VIEW unread_view AS SELECT k, n, (SELECT u.k FROM unread u WHERE u.k <= t.k AND u.n <> t.n OR u.k = t.k AND t.n = 0) AS other FROM unread t

SELECT count(*), max(k) FROM unread_view

UPDATE unread_keys SET k = v.k FROM unread_view v WHERE v.k = unread_keys.k

INSERT INTO unread_log SELECT k FROM unread_view

# Columns that only some rows need.
SELECT k, CASE WHEN n = 1 THEN other END FROM unread_view ORDER BY k

SELECT sum(CASE WHEN n = 1 THEN other END) FROM unread_view

SELECT k FROM unread_view WHERE n = 0 OR other > 0 ORDER BY k

SELECT k, other FROM unread_view JOIN unread_keys USING (k) ORDER BY k

SELECT k, CASE WHEN n <> 0 THEN q END FROM unread, LATERAL (SELECT 1 / n AS q) a ORDER BY k

SELECT k, q FROM unread_keys LEFT JOIN (SELECT k, 1 / (k - 2) AS q FROM generate_series(1, 3) k) s USING (k) ORDER BY k

SELECT u.k, q, r FROM unread u LEFT JOIN (SELECT k, k + 1 AS q, coalesce(k, 0) + 1 AS r FROM unread_keys) s USING (k) ORDER BY 1

SELECT max(other) FROM unread_view

# The rows that EXCEPT removes meet no condition above it.
SELECT * FROM (SELECT n FROM unread EXCEPT SELECT 0) s WHERE 1 / n > 0

SELECT * FROM (SELECT 1.0 AS x FROM unread EXCEPT SELECT 1.00 FROM unread) s WHERE scale(x) = 1

DROP VIEW unread_view

DROP FUNCTION unread_note, unread_fail, unread_ratio, unread_case, unread_parse, unread_query, unread_strict, unread_outer

DROP SEQUENCE unread_numbers
