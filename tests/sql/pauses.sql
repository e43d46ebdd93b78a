# Calls that pause a query. The log shows which calls were made, in any order of the rows.

CREATE SCHEMA pauses

SET search_path = pauses

CREATE TABLE t (id int PRIMARY KEY, n int)

INSERT INTO t VALUES (1, 10), (2, 20), (3, 30)

CREATE TABLE log (entry text NOT NULL)

CREATE FUNCTION logged(x int) RETURNS int LANGUAGE plpgsql AS $$
BEGIN INSERT INTO log VALUES (x); RETURN x; END $$

CREATE FUNCTION same(x int) RETURNS int STABLE LANGUAGE plpgsql AS $$
BEGIN PERFORM FROM log LIMIT 1; RETURN x; END $$

CREATE FUNCTION inverse(x int) RETURNS int STABLE LANGUAGE plpgsql AS $$
BEGIN PERFORM FROM log LIMIT 1; RETURN 1 / x; END $$

CREATE FUNCTION run(command text) RETURNS int LANGUAGE plpgsql AS $$
BEGIN EXECUTE command; RETURN 1; END $$

CREATE FUNCTION up_to(x int) RETURNS SETOF int LANGUAGE plpgsql AS $$
BEGIN PERFORM FROM log; RETURN QUERY SELECT generate_series(1, x); END $$

# A call runs only for the rows and branches that reach it.
SELECT logged(n) FROM t WHERE id > 1

DELETE FROM log RETURNING *

SELECT CASE WHEN id = 1 THEN logged(n) END, coalesce(nullif(id, 2), logged(id)) FROM t

DELETE FROM log RETURNING *

SELECT sum(logged(n)) FILTER (WHERE id <> 2) FROM t

DELETE FROM log RETURNING *

SELECT CASE WHEN id > 5 THEN (SELECT logged(1)) END FROM t

DELETE FROM log RETURNING *

SELECT id FROM t WHERE logged(id) > 1 AND logged(n) > 0

DELETE FROM log RETURNING *

SELECT id FROM t WHERE logged(id) BETWEEN 2 AND 3

DELETE FROM log RETURNING *

SELECT id FROM t WHERE NOT (logged(id) = 1 OR logged(n) = 0)

DELETE FROM log RETURNING *

SELECT id FROM t WHERE id <> 1 AND inverse(id - 1) = 1

SELECT id FROM t WHERE id > 0 OR inverse(0) = 1

SELECT count(*) FROM (SELECT inverse(0) FROM t) unread

# No call runs once the reader has its rows.
SELECT logged(n) FROM t ORDER BY id DESC LIMIT 1 OFFSET 1

DELETE FROM log RETURNING *

SELECT logged(1) UNION ALL SELECT logged(2) LIMIT 1

DELETE FROM log RETURNING *

WITH RECURSIVE r (i) AS (SELECT logged(1) UNION ALL SELECT logged(i + 1) FROM r) SELECT * FROM r
  LIMIT 3

DELETE FROM log RETURNING *

DO $$ DECLARE k int; BEGIN SELECT logged(id) INTO k FROM t ORDER BY id; END $$

DELETE FROM log RETURNING *

DO $$ DECLARE k int; BEGIN SELECT logged(id) INTO k FROM t ORDER BY id FOR UPDATE; END $$

WITH locked AS (DELETE FROM log RETURNING *) SELECT count(*) FROM locked

# A volatile call is not copied, merged or moved.
SELECT k, k FROM (SELECT logged(id) AS k FROM t) once WHERE k > 1

DELETE FROM log RETURNING *

SELECT id FROM t WHERE logged(id) IN (SELECT id FROM t)

DELETE FROM log RETURNING *

SELECT id FROM t WHERE logged(id) NOT IN (SELECT id + 1 FROM t)

DELETE FROM log RETURNING *

SELECT CASE logged(id) WHEN 1 THEN 0 WHEN logged(2) THEN logged(9) END FROM t

DELETE FROM log RETURNING *

SELECT (logged(id), logged(n)) < (2, 21) FROM t

WITH compared AS (DELETE FROM log RETURNING *) SELECT count(*) FROM compared

SELECT sum(logged(id)), sum(logged(id)) FROM t

WITH summed AS (DELETE FROM log RETURNING *) SELECT count(*) FROM summed

SELECT id FROM t ORDER BY id LIMIT logged(1) OFFSET logged(1)

WITH counted AS (DELETE FROM log RETURNING *) SELECT count(*) FROM counted

SELECT count(*) FROM t a, t b WHERE logged(1) = 1

DELETE FROM log RETURNING *

SELECT (SELECT count(*) FROM logged(1) k WHERE k = id) FROM t

WITH rescanned AS (DELETE FROM log RETURNING *) SELECT count(*) FROM rescanned

# Any clause may have calls.
SELECT same(id), grouping(same(id)), sum(same(n)) FROM t GROUP BY ROLLUP (same(id))

SELECT sum(same(n)) OVER (PARTITION BY same(id) % 2 ORDER BY same(id)) FROM t ORDER BY id

SELECT * FROM t a FULL JOIN t b ON a.id = b.id AND same(a.n + b.n) > 20

SELECT * FROM t LEFT JOIN up_to(id - 1) k ON k > same(1)

SELECT * FROM t, LATERAL (VALUES (same(id)), (same(n))) pair

SELECT (SELECT n FROM t ORDER BY id LIMIT 1 OFFSET same(a.id)) FROM t a ORDER BY id

SELECT id, up_to(id), generate_series(1, same(2)) FROM t

SELECT up_to(generate_series(1, 2))

# The session's functions take their arguments from rows.
CREATE SEQUENCE counter

SELECT nextval(name::regclass), currval(name::regclass) FROM unnest('{counter,counter}'::text[])
  name

SELECT set_config('pauses.key' || id, n::text, true), current_setting('pauses.key' || id) FROM t

SELECT id FROM t WHERE n > 10 AND pg_try_advisory_xact_lock(id)

BEGIN

SET TRANSACTION READ ONLY

SELECT nextval(name::regclass) FROM unnest('{counter}'::text[]) name

ROLLBACK

# A query does not see the writes of its calls.
SELECT id, run('UPDATE t SET n = n + 1'), n FROM t

TABLE t

SET client_min_messages = warning

DROP SCHEMA pauses CASCADE
