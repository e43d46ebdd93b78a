# A volatile set-returning call in a select list runs for each input row, whatever its arguments read.
CREATE SEQUENCE vs_ids

CREATE TABLE vs_rows (k int PRIMARY KEY); INSERT INTO vs_rows VALUES (1), (2), (3)

CREATE FUNCTION vs_pair() RETURNS SETOF int8 LANGUAGE plpgsql AS $$BEGIN RETURN NEXT nextval('vs_ids'); RETURN NEXT nextval('vs_ids'); END$$

SELECT vs_pair() FROM vs_rows

SELECT vs_pair() FROM vs_rows a, vs_rows b

SELECT vs_pair() FROM (SELECT 1 FROM vs_rows) one

SELECT vs_pair() FROM vs_rows a WHERE NOT EXISTS (SELECT FROM vs_rows b WHERE b.k = a.k + 1)

SELECT unnest(ARRAY[k * 0 + nextval('vs_ids')]) FROM vs_rows a WHERE EXISTS (SELECT FROM vs_rows b WHERE b.k = a.k + 2)

SELECT vs_pair() FROM vs_rows GROUP BY k

SELECT vs_pair(), generate_series(1, 3) FROM generate_series(1, 2)

SELECT unnest(ARRAY[nextval('vs_ids')]) FROM vs_rows

SELECT count(DISTINCT id) FROM (SELECT unnest(ARRAY[gen_random_uuid()]) id FROM vs_rows) ids

SELECT id, id FROM (SELECT vs_pair() id) ids

SELECT vs_pair() ORDER BY vs_pair() DESC

# A volatile condition decides the input rows, before a set multiplies them.
SELECT generate_series(1, 3) FROM vs_rows WHERE nextval('vs_ids') % 3 = 0

SELECT count(*), count(DISTINCT (a, b)) FROM (SELECT a.k a, b.k b, generate_series(1, 4) FROM vs_rows a, vs_rows b WHERE nextval('vs_ids') % 3 = 0) kept

SELECT count(*) FROM (SELECT generate_series(1, a.k) FROM vs_rows a, vs_rows b WHERE nextval('vs_ids') + a.k + b.k > 0) kept

SELECT generate_series(1, 3) WHERE nextval('vs_ids') > 0

SELECT generate_series(1, 3) FROM vs_rows GROUP BY k HAVING nextval('vs_ids') % 3 = 0

SELECT k, generate_series(1, 2) FROM vs_rows WHERE nextval('vs_ids') > 0 ORDER BY k

SELECT count(*) FROM (SELECT generate_series(1, 3) FROM vs_rows) multiplied WHERE nextval('vs_ids') % 3 = 0

SELECT generate_series(1, 2) WHERE EXISTS (SELECT FROM vs_rows) AND nextval('vs_ids') > 0

SELECT generate_series(1, 2) n, count(*) FROM vs_rows WHERE nextval('vs_ids') % 3 = 0 GROUP BY 1 ORDER BY 1

# A condition without columns decides before the only source runs.
SELECT vs_pair() WHERE NOT EXISTS (SELECT FROM vs_rows)

SELECT vs_pair() WHERE 1 NOT IN (SELECT k FROM vs_rows)

SELECT vs_pair() WHERE NOT EXISTS (SELECT FROM vs_rows WHERE k = 9)

SELECT * FROM vs_pair() WHERE NOT EXISTS (SELECT FROM vs_rows WHERE k = 1)

SELECT * FROM vs_pair() WHERE (SELECT count(*) FROM vs_rows) = 0

SELECT * FROM vs_pair() WHERE (SELECT count(*) FROM vs_rows) = 3

SELECT count(*) FROM vs_pair() id WHERE NOT EXISTS (SELECT FROM vs_rows WHERE k = id)

SELECT count(*) FROM vs_rows a, LATERAL (SELECT vs_pair() WHERE NOT EXISTS (SELECT FROM vs_rows b WHERE b.k = a.k + 1)) last

# It also decides before subqueries, joins and queries of WITH make their calls.
SELECT * FROM nextval('vs_ids') WHERE NOT EXISTS (SELECT FROM vs_rows WHERE k = 1)

SELECT * FROM set_config('vs.set', 'yes', false) WHERE NOT EXISTS (SELECT FROM vs_rows)

WITH made AS (SELECT set_config('vs.set', 'yes', false)) SELECT * FROM made WHERE NOT EXISTS (SELECT FROM vs_rows)

WITH made AS (SELECT set_config('vs.set', 'yes', false)) INSERT INTO vs_rows SELECT 1 FROM made WHERE NOT EXISTS (SELECT FROM vs_rows)

WITH locked AS (SELECT pg_advisory_xact_lock(1)) INSERT INTO vs_rows SELECT 4 FROM locked WHERE NOT EXISTS (SELECT FROM vs_rows WHERE k = 4)

WITH tried AS (SELECT pg_try_advisory_xact_lock(1) ok) DELETE FROM vs_rows USING tried WHERE ok AND k = 4 AND EXISTS (SELECT FROM vs_rows)

SELECT count(*) FROM vs_rows WHERE k = 9 AND (SELECT k FROM vs_rows) = 1

SELECT set_config('timezone', 'Asia/Tokyo', true), to_timestamp(0)::text, (SELECT count(*) FROM vs_rows WHERE true)

SELECT current_setting('vs.set', true) = 'yes' IS TRUE

SELECT * FROM pg_try_advisory_xact_lock(5) WHERE EXISTS (SELECT FROM vs_rows)

SELECT * FROM (SELECT nextval('vs_ids'), 'x') one WHERE NOT EXISTS (SELECT FROM vs_rows WHERE k = 1) LIMIT 1

SELECT * FROM (VALUES (nextval('vs_ids')), (nextval('vs_ids'))) two WHERE 1 NOT IN (SELECT k FROM vs_rows)

SELECT * FROM vs_pair() WITH ORDINALITY, vs_rows WHERE (SELECT count(*) FROM vs_rows) = 0

SELECT * FROM vs_rows JOIN LATERAL nextval('vs_ids') ON EXISTS (SELECT FROM vs_rows WHERE k = 9)

SELECT * FROM vs_rows a, vs_rows b WHERE b.k < nextval('vs_ids') AND EXISTS (SELECT FROM vs_rows WHERE k = 9)

WITH drawn AS (SELECT nextval('vs_ids') id) INSERT INTO vs_rows SELECT id FROM drawn WHERE NOT EXISTS (SELECT FROM vs_rows)

UPDATE vs_rows SET k = id FROM vs_pair() id WHERE NOT EXISTS (SELECT FROM vs_rows WHERE k = 1)

SELECT k, (SELECT id FROM nextval('vs_ids') id WHERE NOT EXISTS (SELECT FROM vs_rows b WHERE b.k = a.k + 1)) FROM vs_rows a ORDER BY k

SELECT count(*), min(id) FROM vs_pair() id, vs_rows WHERE NOT EXISTS (SELECT FROM vs_rows WHERE k = 9)

SELECT count(*) FROM vs_rows a, vs_rows b WHERE nextval('vs_ids') % 3 IN (SELECT k FROM vs_rows)

# It follows a sort, and stops at the limit.
SELECT k, vs_pair() FROM vs_rows ORDER BY k % 2, -k

SELECT k, vs_pair() FROM vs_rows ORDER BY k % 2, -k LIMIT 3

SELECT k, unnest(ARRAY[nextval('vs_ids')]) FROM vs_rows ORDER BY -k LIMIT 1 OFFSET 1

CREATE FUNCTION vs_next() RETURNS int8 LANGUAGE plpgsql AS $$BEGIN RETURN nextval('vs_ids'); END$$

SELECT k, unnest(ARRAY[vs_next()]) FROM vs_rows ORDER BY -k LIMIT 1 OFFSET 1

SELECT k, length(unnest(ARRAY[gen_random_uuid()::text])) FROM vs_rows ORDER BY -k LIMIT 2

# The other targets are computed once more for each input row, as its sets end.
SELECT nextval('vs_ids'), generate_series(1, n), 'x' FROM generate_series(0, 3) n

SELECT generate_series(1, 2), nextval('vs_ids'), unnest('{1,2,3}'::int[]) FROM vs_rows

SELECT k, nextval('vs_ids'), generate_series(1, 2) FROM vs_rows ORDER BY -k LIMIT 3 OFFSET 1

SELECT * FROM (SELECT nextval('vs_ids'), generate_series(1, 5000)) many LIMIT 2

SELECT DISTINCT nextval('vs_ids') / 4, unnest('{1,1}'::int[]) FROM vs_rows

SELECT count(*), vs_next(), generate_series(1, 2) FROM vs_rows GROUP BY k

SELECT nextval('vs_ids'), generate_series(1, 2) + 1 FROM vs_rows

SELECT n, (SELECT sum(id) FROM (SELECT nextval('vs_ids') id, generate_series(1, n)) ids) FROM generate_series(1, 3) n

CREATE TABLE vs_stored (id int8 PRIMARY KEY, n int, day date)

INSERT INTO vs_stored SELECT nextval('vs_ids'), generate_series(1, 2), '2020-01-01' FROM vs_rows RETURNING *

# A STABLE function that draws values returns a new one for each row.
CREATE FUNCTION vs_stable() RETURNS int8 STABLE LANGUAGE plpgsql AS $$BEGIN PERFORM FROM vs_rows; RETURN vs_next(); END$$

INSERT INTO vs_stored SELECT vs_stable() FROM vs_rows RETURNING id

SELECT vs_stable(), vs_stable()

DROP TABLE vs_stored; DROP FUNCTION vs_stable

# EXISTS and LIMIT draw only for the rows that they read.
SELECT EXISTS (SELECT nextval('vs_ids'), generate_series(1, 2) FROM vs_rows)

SELECT currval('vs_ids')

SELECT EXISTS (SELECT FROM (SELECT nextval('vs_ids') id FROM vs_rows) ids WHERE id > 0)

SELECT currval('vs_ids')

SELECT id FROM (SELECT nextval('vs_ids') id FROM vs_rows) ids WHERE id > 0 LIMIT 1

SELECT currval('vs_ids')

# So does a limit that cannot move into the query that draws.
SELECT id FROM vs_rows o, LATERAL (SELECT id FROM (SELECT nextval('vs_ids') id FROM vs_rows) ids LIMIT o.k) l

SELECT currval('vs_ids')

SELECT id FROM (SELECT nextval('vs_ids') id, k FROM vs_rows) ids LEFT JOIN vs_rows USING (k) LIMIT 1

SELECT currval('vs_ids')

SELECT id FROM (SELECT * FROM (SELECT nextval('vs_ids') id, k FROM vs_rows) ids WHERE id > 0) positive LIMIT 1

SELECT currval('vs_ids')

SELECT id FROM (SELECT nextval('vs_ids') id, k FROM vs_rows) ids LIMIT (SELECT 1)

SELECT currval('vs_ids')

SELECT id FROM (SELECT nextval('vs_ids') id, k FROM vs_rows) ids, unnest(ARRAY[k, k]) LIMIT 3

SELECT currval('vs_ids')

SELECT id FROM (SELECT nextval('vs_ids') id FROM vs_rows OFFSET 1) ids LIMIT 1

SELECT currval('vs_ids')

SELECT id FROM (SELECT nextval('vs_ids') id FROM vs_rows LIMIT 2) ids LIMIT 1

SELECT currval('vs_ids')

SELECT id FROM (SELECT nextval('vs_ids') id FROM vs_rows FOR UPDATE) ids LIMIT 1

SELECT currval('vs_ids')

SELECT nextval('vs_ids') FROM vs_rows UNION ALL SELECT nextval('vs_ids') FROM vs_rows LIMIT 1

SELECT currval('vs_ids')

SELECT 1 FROM vs_rows WHERE nextval('vs_ids') > 0 LIMIT 1

SELECT currval('vs_ids')

SELECT id FROM (SELECT * FROM (SELECT nextval('vs_ids') id, k FROM vs_rows) ids) again LIMIT 1 OFFSET 1

SELECT currval('vs_ids')

# A sort or an aggregate reads all rows first.
SELECT * FROM (SELECT nextval('vs_ids'), n FROM generate_series(1, 9) n) ids ORDER BY n DESC LIMIT 2

SELECT * FROM (SELECT (SELECT nextval('vs_ids') + 0 * n), n FROM generate_series(1, 9) n) ids ORDER BY n DESC LIMIT 2

SELECT max(id) FROM (SELECT nextval('vs_ids') id FROM vs_rows) ids WHERE id > 0 LIMIT 1

SELECT currval('vs_ids')

# In FROM it runs once.
SELECT id FROM vs_rows, vs_pair() id

SELECT currval('vs_ids')

DROP FUNCTION vs_pair, vs_next; DROP TABLE vs_rows; DROP SEQUENCE vs_ids
