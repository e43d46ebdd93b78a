# A value keeps its domain, row type or collation in every form of expression.

CREATE SCHEMA declared_types

SET search_path = declared_types

CREATE DOMAIN small AS int CHECK (VALUE < 10)

CREATE DOMAIN required AS int NOT NULL

CREATE DOMAIN label AS text

CREATE TYPE pair AS (low int, high int)

CREATE DOMAIN ordered AS pair CHECK ((VALUE).low <= (VALUE).high)

CREATE TABLE goods (id int PRIMARY KEY, size small, stock required, name label)

INSERT INTO goods VALUES (1, 1, 1, 'a'), (2, 2, 2, 'B')

# The parameter of an inlined function has its own type, unless it is polymorphic.
CREATE FUNCTION type_of(int) RETURNS text LANGUAGE sql AS 'SELECT pg_typeof($1)::text'

CREATE FUNCTION type_of_any(anyelement) RETURNS text LANGUAGE sql AS 'SELECT pg_typeof($1)::text'

SELECT type_of(size), type_of_any(size), type_of_any(ARRAY[size]) FROM goods ORDER BY id

# Choices among values.
SELECT pg_typeof(CASE floor(random()) WHEN 1 THEN size WHEN 2 THEN size ELSE size END) FROM goods

SELECT pg_typeof(greatest(g, g)), pg_typeof(nullif(g, NULL)), pg_typeof(coalesce(g, NULL)) FROM goods g

SELECT pg_typeof(size) FROM goods a FULL JOIN goods b USING (size)

# Fields of rows.
SELECT pg_typeof((ROW(size, id)).f1), pg_typeof((g).size), pg_typeof((ROW(1, 2, 3, 'x')::goods).size) FROM goods g

SELECT pg_typeof(f1), pg_typeof(f2) FROM (SELECT (ROW(size, g)).* FROM goods g) fields

# Subqueries, aggregates and windows.
SELECT pg_typeof((SELECT array_agg(size))), pg_typeof(array_agg(id)) FROM goods

SELECT pg_typeof((SELECT array_agg(size) FROM goods)), pg_typeof((SELECT array_agg(id) FROM goods))

SELECT pg_typeof(ARRAY(SELECT size FROM goods)), pg_typeof(ARRAY(SELECT g FROM goods g))

SELECT pg_typeof(mode() WITHIN GROUP (ORDER BY size)), pg_typeof(max(size)) FROM goods

SELECT pg_typeof(lag(size) OVER ()), pg_typeof(first_value(g) OVER ()) FROM goods g

SELECT pg_typeof(size) FROM (SELECT size FROM goods GROUP BY ROLLUP (size)) totals

SELECT collation for ((SELECT name COLLATE "C" FROM goods WHERE id = 1)), collation for ((SELECT 'a'::text))

# A value of the column's domain is not checked again.
CREATE TABLE stocks (stock required)

INSERT INTO stocks SELECT stock FROM goods GROUP BY ROLLUP (stock)

INSERT INTO stocks SELECT id FROM goods GROUP BY ROLLUP (id)

SELECT stock FROM stocks ORDER BY 1

# Rows that are read from JSON are checked against a domain over their type.
SELECT * FROM json_populate_recordset(NULL::ordered, '[{"low": 1, "high": 2}]')

SELECT * FROM json_populate_recordset(NULL::ordered, '[{"low": 2, "high": 1}]')

CREATE TABLE spelled (id small, w text COLLATE "en-x-icu")

INSERT INTO spelled VALUES (1, 'a'), (2, 'B')

SELECT pg_typeof(((ROW(spelled)).f1).id)::text FROM spelled

SELECT DISTINCT ROW((SELECT max(w) FROM spelled))::text, ROW(length((SELECT max(w) FROM spelled))) FROM spelled

SELECT count(*) FROM spelled GROUP BY ROW((SELECT max(w) FROM spelled))

SELECT array_agg(ROW(id, (SELECT max(w) FROM spelled)) ORDER BY id)::text FROM spelled

SELECT id FROM spelled ORDER BY ROW((SELECT other.w FROM spelled other WHERE other.id = spelled.id))

SET client_min_messages = warning

DROP SCHEMA declared_types CASCADE
