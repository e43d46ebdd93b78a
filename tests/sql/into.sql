# CREATE TABLE AS and SELECT INTO.

CREATE TABLE source (id int PRIMARY KEY, name varchar(10) NOT NULL, price numeric(6,2) DEFAULT 1, made date)

INSERT INTO source VALUES (1, 'one', 1.5, '2020-01-01'), (2, 'two', NULL, NULL), (3, 'three', 3, '2020-03-03')

CREATE TABLE copied AS SELECT * FROM source WHERE id < 3

SELECT * FROM copied ORDER BY id

SELECT attname, format_type(atttypid, atttypmod), attnotnull, atthasdef FROM pg_attribute WHERE attrelid = 'copied'::regclass AND attnum > 0 ORDER BY attnum

CREATE TABLE copied AS SELECT 1

CREATE TABLE IF NOT EXISTS copied AS SELECT 7, 'x', 1, NULL

SELECT count(*) FROM copied

CREATE TABLE counted (n, total) AS SELECT count(*), sum(price) FROM source

SELECT * FROM counted

CREATE TABLE empty_one AS SELECT id, 'text' AS t, now() AS at FROM source WITH NO DATA

SELECT * FROM empty_one

CREATE TABLE joined AS SELECT a.id, b.name FROM source a JOIN source b ON a.id = b.id + 1 UNION ALL SELECT 0, 'none' ORDER BY 1

SELECT * FROM joined ORDER BY id

SELECT id, name || '!' AS loud INTO taken FROM source WHERE id > 1

SELECT * FROM taken ORDER BY id

SELECT 1 AS a INTO taken

CREATE TABLE wrong AS SELECT 1 AS a, 2 AS a

CREATE TABLE wrong (a, b) AS SELECT 1

CREATE TABLE wrong AS SELECT 1 / (id - 1) AS a FROM source

SELECT * FROM wrong

CREATE TABLE wrong AS SELECT * FROM absent

BEGIN

CREATE TABLE inside AS SELECT g FROM generate_series(1, 5) g

SELECT sum(g) FROM inside

ROLLBACK

SELECT * FROM inside

CREATE TABLE valued AS VALUES (1, 'a'), (2, 'b')

SELECT * FROM valued ORDER BY 1

CREATE TABLE withs AS WITH w AS (SELECT 5 AS five) SELECT * FROM w

SELECT * FROM withs

DROP TABLE taken

# A column keeps the domain of its values.
CREATE DOMAIN above_zero AS int DEFAULT 7 CHECK (VALUE > 0)

CREATE DOMAIN short_code AS varchar(3)

CREATE TABLE measured (id int PRIMARY KEY, v above_zero, code short_code)

INSERT INTO measured VALUES (1, 1, 'a')

CREATE VIEW measured_view AS SELECT v, v::int AS plain FROM measured

CREATE FUNCTION first_code() RETURNS short_code LANGUAGE sql AS $$SELECT 'b'::short_code$$

CREATE FUNCTION all_measured() RETURNS SETOF measured LANGUAGE sql AS 'TABLE measured'

CREATE TABLE measured_copy AS TABLE measured

INSERT INTO measured_copy VALUES (2, -1)

INSERT INTO measured_copy (id) VALUES (2) RETURNING v + 0

ALTER DOMAIN above_zero ADD CHECK (VALUE < 5)

CREATE TABLE measured_values AS SELECT id, v, v::int a, v + 0 b, 2::above_zero c, coalesce(v, v) d, coalesce(v, 0) e, CASE WHEN id = 1 THEN v ELSE v END f, CASE WHEN id = 1 THEN v END g, greatest(v, v) h, (SELECT m.v FROM measured m GROUP BY 1) i, first_code() j, code::varchar(3) k, max(v) l, nullif(v, 3) m FROM measured GROUP BY id

SELECT attname, format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = 'measured_values'::regclass AND attnum > 0 ORDER BY attnum

CREATE TABLE measured_sources (id, a, b, c, d, e, f, g, h) AS WITH w AS (SELECT v FROM measured) SELECT 1, w.*, measured_view.*, u.*, l.*, f.code, c FROM w, measured_view, (SELECT v, v FROM w UNION SELECT v, 1 FROM w) u, (VALUES (1::above_zero)) l, all_measured() f, first_code() c

SELECT attname, format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = 'measured_sources'::regclass AND attnum > 0 ORDER BY attnum

DROP VIEW measured_view

DROP FUNCTION first_code, all_measured

DROP TABLE measured, measured_values, measured_sources

DROP DOMAIN above_zero

DROP TABLE measured_copy

DROP DOMAIN above_zero, short_code

CREATE TABLE own_listing AS SELECT relname FROM pg_class WHERE relname IN ('pg_class', 'own_listing')

SELECT l.relname, reloptions FROM own_listing l, pg_class c WHERE c.relname = 'own_listing'
