# A setting that a statement changes holds for the rest of that statement, and not for its earlier parts.
CREATE TABLE cs_rows (k int PRIMARY KEY, zone text, at timestamptz); CREATE TABLE cs_texts (k int PRIMARY KEY, v text); CREATE TABLE cs_none (k int PRIMARY KEY)

INSERT INTO cs_rows VALUES (1, 'Asia/Tokyo', '2020-01-01 20:00Z'), (2, 'America/Lima', '2020-01-01 02:00Z'), (3, 'UTC', '2020-01-01 12:00Z')

CREATE SCHEMA cs_other; CREATE TABLE cs_other.hidden (k int PRIMARY KEY)

CREATE FUNCTION cs_zone(zone text) RETURNS int LANGUAGE plpgsql AS $$BEGIN EXECUTE format('SET LOCAL TIME ZONE %L', zone); RETURN 1; END$$

CREATE FUNCTION cs_enter(k int) RETURNS int LANGUAGE plpgsql AS $$BEGIN PERFORM set_config('cs.key', k::text, true); RETURN k; END$$

CREATE FUNCTION cs_key() RETURNS int STABLE LANGUAGE plpgsql AS $$BEGIN PERFORM FROM cs_none; RETURN current_setting('cs.key'); END$$

SET cs.key = '0'

# Custom settings.
SELECT current_setting('cs.key'), (SELECT count(*) FROM cs_rows) FROM (SELECT set_config('cs.key', '2', true)) x

SELECT (SELECT set_config('cs.key', '2', true)), current_setting('cs.key')

SELECT (SELECT current_setting('CS.key')), set_config('cs.KEY', '2', true)

WITH s AS (SELECT set_config('cs.key', '2', true)) SELECT k FROM s, cs_rows WHERE k <= current_setting('cs.key')::int

SELECT k FROM cs_enter(2) s, cs_rows WHERE k <= current_setting('cs.key')::int

SELECT k FROM cs_enter(2) s, cs_rows WHERE k <= cs_key()

SELECT cs_enter(2), (SELECT count(*) FROM cs_rows WHERE k <= cs_key())

SELECT cs_enter(n), (SELECT count(*) FROM cs_rows WHERE k <= current_setting('cs.key')::int + n / 9) FROM generate_series(1, 3) n

SELECT cs_enter(n), (SELECT count(*) FROM cs_rows WHERE k <= cs_key() + same) FROM (VALUES (1, 0), (2, 0), (3, 0)) v (n, same)

SELECT current_setting('cs.key'), cs_enter(n), current_setting('cs.key') FROM generate_series(1, 9) n LIMIT 3

SELECT cs_enter(n + 1) FROM generate_series(1, 6) n WHERE n > current_setting('cs.key')::int

# Formats.
SELECT to_timestamp(0)::text, set_config('timezone', 'Asia/Tokyo', true), to_timestamp(0)::text

SELECT k, set_config('timezone', zone, true), at::text, at::date, extract(hour FROM at), to_char(at, 'HH24 TZ'), to_json(at), format('%s', at), at < '2020-01-02'::date FROM cs_rows

SELECT k, cs_zone(zone), to_timestamp(0)::text, row_to_json(r)::text, r::text, ARRAY[at]::text, json_build_object('at', at)::text FROM cs_rows r

SELECT json_agg(at ORDER BY k)::text FROM cs_zone('Asia/Tokyo'), cs_rows

SELECT at::date, count(*) FROM cs_zone('Asia/Tokyo'), cs_rows GROUP BY 1

SELECT set_config('datestyle', style, true), extract(month FROM day::date) FROM (VALUES ('ISO, DMY', '1/2/2020'), ('ISO, MDY', '1/2/2020')) v (style, day)

SELECT set_config('extra_float_digits', n::text, true), (n / 3.3::float8)::text FROM generate_series(-9, -8) n

INSERT INTO cs_texts SELECT k, cs_zone(zone) || ' ' || at FROM cs_rows RETURNING *

UPDATE cs_texts SET v = at FROM set_config('datestyle', 'German', true), cs_rows r WHERE r.k = cs_texts.k AND EXISTS (SELECT FROM cs_rows) RETURNING v

INSERT INTO cs_texts VALUES (4, to_timestamp(0)), (5, set_config('timezone', 'Asia/Tokyo', true)), (6, to_timestamp(0)) RETURNING *

# The search path and the role.
SELECT current_schema, set_config('search_path', 'cs_other', true), current_schema(), current_schemas(false)

SELECT to_regclass('hidden') IS NULL, set_config('search_path', path, true), to_regclass('hidden')::text FROM unnest('{cs_other,public}'::text[]) path

SELECT current_user, set_config('role', 'pg_monitor', true), current_user, session_user, has_table_privilege('cs_rows', 'insert')

DO $$DECLARE r record; BEGIN SELECT set_config('role', 'pg_monitor', true), current_user INTO r; RAISE NOTICE '%', r; END$$

# A trigger's change reaches RETURNING and the next row.
CREATE FUNCTION cs_fire() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN PERFORM cs_enter(NEW.k); SET LOCAL timezone = 'Asia/Tokyo'; RETURN NEW; END$$

CREATE TRIGGER fire BEFORE INSERT OR UPDATE ON cs_texts FOR EACH ROW EXECUTE FUNCTION cs_fire()

INSERT INTO cs_texts SELECT n, current_setting('cs.key') || ' ' || to_timestamp(0) FROM generate_series(11, 13) n RETURNING *, current_setting('cs.key')

INSERT INTO cs_texts VALUES (14, cs_key()), (15, cs_key()) RETURNING *

INSERT INTO cs_texts VALUES (16, to_timestamp(0)) RETURNING *, to_timestamp(0)::text

UPDATE cs_texts SET v = current_setting('cs.key') WHERE k = 1 + current_setting('cs.key')::int RETURNING *, current_setting('cs.key')

# A function in FROM runs although its neighbour has no rows, unless a condition without columns is false.
SELECT * FROM set_config('cs.key', '7', false), cs_none

SELECT * FROM set_config('cs.key', '8', false), cs_rows WHERE (SELECT count(*) FROM cs_none) > 0

SHOW cs.key

# A policy or a barrier that follows a setting still precedes the conditions whose errors would show hidden rows.
CREATE TABLE cs_owned (k int PRIMARY KEY, tenant int, v text); INSERT INTO cs_owned VALUES (1, 7, '1'), (2, 8, 'secret')

ALTER TABLE cs_owned ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON cs_owned USING (tenant + 0 = current_setting('cs.key')::int)

CREATE VIEW cs_shown WITH (security_barrier) AS SELECT * FROM cs_owned WHERE tenant + 0 = current_setting('cs.key')::int WITH CHECK OPTION

CREATE FUNCTION cs_set(name text, value text) RETURNS text LANGUAGE plpgsql AS $$BEGIN RETURN set_config(name, value, true); END$$

CREATE ROLE cs_reader; GRANT ALL ON cs_owned, cs_shown TO cs_reader

SET ROLE cs_reader

SELECT set_config('cs.other' || k, '1', true) FROM cs_owned WHERE v::int = 1

SELECT cs_enter(7) FROM cs_shown WHERE v::int = 1

UPDATE cs_owned SET v = set_config('cs.other' || k, '1', true) WHERE v::int = 1

UPDATE cs_shown SET v = set_config('cs.other' || k, '1', true) WHERE v::int = 1

DELETE FROM cs_owned USING generate_series(5, 6) n WHERE v::int = n RETURNING cs_enter(7)

UPDATE cs_owned SET tenant = 8, v = cs_set('cs.other', '1')

INSERT INTO cs_owned VALUES (3, 7, cs_set('TimeZone', 'Japan') || to_timestamp(0)) RETURNING v

RESET ROLE

DROP VIEW cs_shown

DROP TABLE cs_owned

DROP FUNCTION cs_set

DROP ROLE cs_reader

DROP TABLE cs_rows, cs_texts, cs_none, cs_other.hidden

DROP FUNCTION cs_zone, cs_enter, cs_key, cs_fire

DROP SCHEMA cs_other

# A subquery in FROM reads the setting anew in each run of the query around it. A WITH query with two readers does not.
CREATE TABLE cs_runs (k int PRIMARY KEY, n int)

INSERT INTO cs_runs VALUES (1, 1), (2, 2), (3, 3), (4, 4)

SET cs.run = 0

SELECT g, set_config('cs.run', g::text, true), (SELECT g + s FROM (SELECT sum(k) AS s FROM cs_runs WHERE n <= current_setting('cs.run')::int) d) FROM generate_series(1, 4) g

SELECT g, set_config('cs.run', g::text, true), (WITH d AS (SELECT sum(k) AS s FROM cs_runs WHERE n <= current_setting('cs.run')::int) SELECT g + s FROM d) FROM generate_series(1, 4) g

SELECT g, set_config('cs.run', g::text, true), (WITH d AS (SELECT current_setting('cs.run')::int AS s) SELECT g + d.s + e.s FROM d, d e) FROM generate_series(1, 4) g

# A WITH query that PostgreSQL inlines reads the setting anew, wherever its readers are. A MATERIALIZED one does not.
WITH d AS (SELECT k FROM cs_runs WHERE n = current_setting('cs.run')::int) SELECT g, set_config('cs.run', g::text, true), (SELECT sum(k) FROM d WHERE g > 0) FROM generate_series(1, 4) g

WITH d AS (SELECT k FROM cs_runs WHERE n = current_setting('cs.run')::int), e AS (SELECT k + 1 AS k FROM d) SELECT g, set_config('cs.run', g::text, true), (SELECT sum(k) FROM e WHERE g > 0) FROM generate_series(1, 4) g

WITH d AS NOT MATERIALIZED (SELECT k FROM cs_runs WHERE n <= current_setting('cs.run')::int) SELECT g, set_config('cs.run', g::text, true), (SELECT sum(d.k * 10 + e.k) FROM d, d e WHERE d.k = 1 AND e.k <= g) FROM generate_series(1, 4) g

SELECT g, set_config('cs.run', g::text, true), (WITH d AS NOT MATERIALIZED (SELECT current_setting('cs.run')::int AS s) SELECT g + d.s + e.s FROM d, d e) FROM generate_series(1, 4) g

SELECT g, set_config('cs.run', g::text, true), (WITH d AS MATERIALIZED (SELECT current_setting('cs.run')::int AS s) SELECT g + s FROM d) FROM generate_series(1, 4) g

SELECT o, (WITH d AS (SELECT k FROM cs_runs WHERE n = current_setting('cs.run')::int AND k <= o) SELECT array_agg(v) FROM (SELECT set_config('cs.run', g::text, true), (SELECT sum(k) FROM d WHERE g > 0) AS v FROM generate_series(1, 4) g) x) FROM generate_series(2, 3) o

WITH c AS (SELECT k FROM cs_runs WHERE n = current_setting('cs.run')::int), d AS NOT MATERIALIZED (SELECT k FROM c) SELECT set_config('cs.run', g::text, true), (SELECT sum(k) + g FROM d), (SELECT sum(k) * g FROM d) FROM generate_series(1, 3) g

WITH c AS (SELECT k FROM cs_runs WHERE n = current_setting('cs.run')::int), unread AS (SELECT k FROM c) SELECT set_config('cs.run', g::text, true), (SELECT sum(k) + g FROM c) FROM generate_series(1, 3) g

# CASE and IN reference it once, and BETWEEN twice.
WITH c AS (SELECT k FROM cs_runs WHERE n = current_setting('cs.run')::int) SELECT set_config('cs.run', g::text, true), CASE (SELECT sum(k) + 0 * g FROM c) WHEN (SELECT max(k) FROM cs_runs WHERE n = 1) THEN 1 WHEN (SELECT max(k) FROM cs_runs WHERE n = 2) THEN 2 END FROM generate_series(1, 3) g

WITH c AS (SELECT k FROM cs_runs WHERE n = current_setting('cs.run')::int) SELECT set_config('cs.run', g::text, true), (SELECT sum(k) + 0 * g FROM c) IN (-g, (SELECT max(k) FROM cs_runs WHERE n = g)) FROM generate_series(1, 3) g

WITH c AS (SELECT k FROM cs_runs WHERE n = current_setting('cs.run')::int) SELECT set_config('cs.run', g::text, true), (SELECT sum(k) + 0 * g FROM c) BETWEEN (SELECT max(k) FROM cs_runs WHERE n = g) AND (SELECT max(k) FROM cs_runs WHERE n = g) FROM generate_series(1, 3) g

WITH c AS (SELECT k FROM cs_runs WHERE n = current_setting('cs.run')::int) SELECT set_config('cs.run', g::text, true), g BETWEEN SYMMETRIC 0 AND (SELECT sum(k) + 0 * g FROM c) FROM generate_series(1, 3) g
