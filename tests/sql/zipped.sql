# Functions of every kind in ROWS FROM, and WITH ORDINALITY.
CREATE TABLE zip_rows (k int PRIMARY KEY, t text)

INSERT INTO zip_rows VALUES (1, 'a'), (2, 'b'), (3, NULL)

CREATE TYPE zip_pair AS (x int, y text)

CREATE FUNCTION zip_table(n int) RETURNS SETOF zip_rows LANGUAGE sql AS 'SELECT * FROM zip_rows WHERE k <= n ORDER BY k'

CREATE FUNCTION zip_records(n int) RETURNS SETOF record LANGUAGE sql AS 'SELECT g, -g FROM generate_series(1, n) g'

CREATE FUNCTION zip_one(n int) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT max(k) + n FROM zip_rows); END'

SELECT * FROM zip_one(1) WITH ORDINALITY

SELECT * FROM lower(NULL) WITH ORDINALITY AS f (v, n)

SELECT * FROM ROWS FROM (zip_one(1), zip_table(2), generate_series(1, 3), upper('a'), coalesce(1, 2)) WITH ORDINALITY

SELECT * FROM ROWS FROM (zip_records(2) AS (p int, q int)) WITH ORDINALITY

SELECT * FROM ROWS FROM (zip_records(2)) AS (p int, q int)

SELECT * FROM zip_rows r, ROWS FROM (zip_records(r.k) AS (p int, q int), json_to_recordset('[{"j": 5}]') AS (j int), zip_one(r.k)) f

SELECT * FROM ROWS FROM (unnest(ARRAY[(1, 'a')::zip_pair]), zip_table(0), abs(-1)) f (a, b, c)

SELECT * FROM zip_records(2) WITH ORDINALITY AS (p int, q int)

SELECT * FROM ROWS FROM (zip_records(2), zip_one(1)) AS (p int, q int)

SELECT * FROM ROWS FROM (zip_records(2) AS (p int, q int)) AS (p int, q int)

SELECT * FROM ROWS FROM (zip_records(2), zip_one(1))

# The text of a view follows a renamed function, and keeps the names that were derived from it.
CREATE VIEW zip_view AS SELECT zip_one(k), zip_table.t, f.* FROM zip_table(2), ROWS FROM (zip_records(1) AS (p int, q int), abs(-1)) f

ALTER FUNCTION zip_one RENAME TO zip_single

ALTER FUNCTION zip_table RENAME TO "Zip"

DO $$ BEGIN EXECUTE 'CREATE OR REPLACE VIEW zip_view AS ' || pg_get_viewdef('zip_view'); END $$

TABLE zip_view

DROP VIEW zip_view

DROP FUNCTION zip_single, "Zip", zip_records

DROP TYPE zip_pair

# A large argument is not repeated for each row of the result.
SELECT count(*) FROM (SELECT array_agg(repeat('x', 200) || g) AS a FROM generate_series(1, 10000) g) s, unnest(a)
