# Domains inside arrays and composite types, and routines inside domains.
CREATE DOMAIN nd_pos AS int CHECK (VALUE > 0)

CREATE DOMAIN nd_name AS varchar(3) NOT NULL

CREATE DOMAIN nd_price AS numeric(5,1)

CREATE DOMAIN nd_few AS nd_pos[] CHECK (cardinality(VALUE) < 3)

CREATE TYPE nd_line AS (amount nd_pos, name nd_name, price nd_price)

CREATE DOMAIN nd_cheap AS nd_line CHECK ((VALUE).price < 10)

CREATE TYPE nd_order AS (lines nd_cheap[], marks nd_few)

# Casts.
SELECT '{1,2,NULL}'::nd_pos[]::text, ARRAY[1.26]::nd_price[]::text, ARRAY[]::nd_pos[]::text, ARRAY['abcd']::nd_name[]::text

SELECT ARRAY[1, -2]::nd_pos[]::text

SELECT ARRAY[[1], [0]]::nd_pos[]::text

SELECT ARRAY['a', NULL]::nd_name[]::text

SELECT ARRAY[1, 0]::nd_few::text

SELECT ARRAY[1, 2, 3]::nd_few::text

SELECT ROW(1, 'a', 1.26)::nd_line::text, NULL::nd_line::text

SELECT ROW(0, 'a', 1)::nd_line::text

SELECT ROW(1, NULL, 1)::nd_line::text

SELECT '(0,a,1)'::text::nd_line::text

SELECT '("{""(1,a,11)""}",{1})'::text::nd_order::text

SELECT '("{""(1,a,1.26)""}",{1})'::nd_order::text

SELECT pg_typeof('{1}'::nd_pos[])::text, pg_typeof(('{1}'::nd_few)[1])::text, pg_typeof((ROW(1, 'a', 1)::nd_line).name)::text, pg_typeof(ARRAY[1::nd_pos])::text

SELECT json_populate_record(NULL::nd_line, '{"amount": 0, "name": "a"}')::text

SELECT jsonb_populate_record(NULL::nd_cheap, '{"price": 11, "name": "a"}')::text

CREATE SEQUENCE nd_numbers

SELECT nextval('nd_numbers')::nd_pos + 0 FROM generate_series(1, 3)

SELECT (-nextval('nd_numbers'))::nd_pos + 0

# Columns.
CREATE TABLE nd (id int PRIMARY KEY, a nd_pos[] DEFAULT '{7}', p nd_price[], l nd_line, o nd_order)

INSERT INTO nd VALUES (1, '{1,2}', '{1.26}', ROW(1, 'a', 2), ROW(ARRAY[ROW(1, 'b', 3)::nd_cheap], '{1}'))

INSERT INTO nd (id) VALUES (2)

INSERT INTO nd (id, a) VALUES (3, ARRAY[0])

INSERT INTO nd (id, a) SELECT 3, ARRAY[g] FROM generate_series(0, 0) g

INSERT INTO nd (id, l) VALUES (3, ROW(0, 'a', 1))

UPDATE nd SET a[2] = -1

UPDATE nd SET a = a || 0

UPDATE nd SET l.amount = 0 WHERE id = 1

UPDATE nd SET o.lines[1].price = 12 WHERE id = 1

UPDATE nd SET o.marks[2] = 0 WHERE id = 1

UPDATE nd SET p[2] = 3.38, o.lines[1].price = 4.44 WHERE id = 1

SELECT id, a::text, p::text, l::text, o::text, 2 = ANY (a), pg_typeof(a)::text, pg_typeof(a[1])::text FROM nd ORDER BY id

SELECT pg_typeof(x)::text, x + 0 FROM nd, unnest(a) x ORDER BY 2

SELECT attname, format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = 'nd'::regclass AND attnum > 0 ORDER BY attnum

SELECT typname, typtype, typcategory, typelem::regtype::text, typarray::regtype::text, typbasetype::regtype::text FROM pg_type WHERE typname IN ('nd_pos', '_nd_pos', 'nd_few') ORDER BY 1

SELECT pg_typeof(x)::text, pg_typeof(y)::text FROM (SELECT array_agg(a[1]), ARRAY(SELECT 1::nd_pos) FROM nd) s (x, y)

SELECT a + 0 FROM (VALUES ('[{"a": 1}, {"a": 2}]'::json)) v (j), json_to_recordset(j) AS r (a nd_pos)

SELECT a + 0 FROM json_to_recordset('[{"a": 0}]') AS r (a nd_pos)

SELECT a::text FROM json_populate_record(NULL::nd, '{"a": [0]}')

SELECT name::text FROM json_populate_recordset(NULL::nd_line, '[{"amount": 0, "name": "a"}]')

CREATE TABLE nd_copy AS SELECT array_agg(id::nd_pos) AS ids FROM nd

INSERT INTO nd_copy VALUES (ARRAY[0])

ALTER TABLE nd_copy ADD b int[] DEFAULT '{0}'

ALTER TABLE nd_copy ALTER b TYPE nd_pos[]

ALTER TABLE nd_copy ADD c nd_pos[] DEFAULT ARRAY[0]

ALTER TABLE nd_copy ADD c nd_line DEFAULT ROW(0, 'a', 1)

CREATE VIEW nd_view AS SELECT ARRAY[id - 1]::nd_pos[] AS ids FROM nd

SELECT array_agg(ids::text) FROM nd_view

DROP VIEW nd_view

# A new constraint reaches every table that stores the domain.
ALTER DOMAIN nd_pos ADD CONSTRAINT small CHECK (VALUE < 50) NOT VALID

INSERT INTO nd (id, a) VALUES (3, ARRAY[50])

UPDATE nd SET o.lines[1].amount = 50 WHERE id = 1

ALTER DOMAIN nd_price ADD CHECK (VALUE > 0)

# Routines.
CREATE FUNCTION nd_append(a nd_pos[], x int) RETURNS nd_pos[] LANGUAGE plpgsql AS $$ BEGIN a[2] := x; RETURN a; END $$

SELECT nd_append('{1}', 2)::text

SELECT nd_append('{1}', 0)::text

SELECT nd_append(ARRAY[0], 1)::text

CREATE FUNCTION nd_fields(x int) RETURNS text LANGUAGE plpgsql AS $$ DECLARE l nd_line; BEGIN l.amount := x; l.name := 'a'; RETURN l; EXCEPTION WHEN check_violation THEN RETURN 'refused'; END $$

CREATE FUNCTION nd_row(x int) RETURNS text LANGUAGE plpgsql AS $$ DECLARE r nd; BEGIN SELECT 1, ARRAY[x] INTO r; r.a[2] := x - 1; RETURN r; EXCEPTION WHEN check_violation THEN RETURN 'refused ' || (r.id IS NULL); END $$

SELECT nd_fields(g), nd_row(g) FROM generate_series(0, 2) g

CREATE FUNCTION nd_made(x int) RETURNS nd_line LANGUAGE sql AS $$ SELECT x, 'a', 1 $$

SELECT nd_made(1)::text

SELECT nd_made(0)::text

DROP FUNCTION nd_append, nd_fields, nd_row, nd_made

DROP TABLE nd, nd_copy

DROP TYPE nd_order

DROP TYPE nd_line

DROP TYPE nd_line CASCADE

# A constraint of the base is validated in the columns of derived domains.
CREATE DOMAIN nd_derived AS nd_pos

CREATE TABLE nd_values (id int PRIMARY KEY, v nd_derived)

INSERT INTO nd_values VALUES (1, 5)

ALTER DOMAIN nd_pos ADD CHECK (VALUE > 5)

ALTER DOMAIN nd_pos ADD CHECK (VALUE > 4)

INSERT INTO nd_values VALUES (2, 4)

CREATE FUNCTION nd_takes(nd_derived) RETURNS int RETURN 1

DROP DOMAIN nd_pos CASCADE

SELECT * FROM nd_values

# A domain can call routines.
CREATE FUNCTION nd_is_even(x int) RETURNS bool LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN RETURN x % 2 = 0; END $$

CREATE FUNCTION nd_two() RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN 2; END $$

CREATE DOMAIN nd_even AS int DEFAULT nd_two() CHECK (nd_is_even(VALUE))

ALTER TABLE nd_values ADD e nd_even, ADD many nd_even[]

INSERT INTO nd_values VALUES (2, 3)

INSERT INTO nd_values VALUES (2, DEFAULT, ARRAY[3])

CREATE OR REPLACE FUNCTION nd_is_even(x int) RETURNS bool LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN RETURN x < 4; END $$

INSERT INTO nd_values VALUES (2, 3)

SELECT id, e + 0 FROM nd_values ORDER BY id

SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conname = 'nd_even_check'

DROP FUNCTION nd_is_even

DROP TABLE nd_values

DROP FUNCTION nd_two

DROP DOMAIN nd_even, nd_name, nd_price

DROP FUNCTION nd_two, nd_is_even

DROP SEQUENCE nd_numbers
