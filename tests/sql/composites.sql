# Composite types, row values and their arrays.
CREATE TYPE mood AS ENUM ('low', 'high')

CREATE TYPE job AS (queue varchar(8), priority int, args jsonb, due timestamptz)

CREATE TYPE pair AS (n numeric(4,1), t text)

CREATE TYPE nest AS (p pair, m mood, tags text[])

CREATE TYPE nothing AS ()

CREATE TYPE pair AS (a int)

CREATE TYPE twice AS (a int, a int)

CREATE TYPE wrong AS (a missing)

# Text forms.
SELECT '(1.25,x)'::pair, '(,)'::pair, '(1,"")'::pair, ' ( 2 , a b ) '::pair, '()'::nothing

SELECT '(1,"a,""b""\\c")'::pair, '(1,a\)b)'::pair

SELECT '(1)'::pair

SELECT '(1,a,b)'::pair

SELECT '1,a'::pair

SELECT '(1,a'::pair

SELECT '(1,a)x'::pair

SELECT '(x,a)'::pair

SELECT '(1000,a)'::pair

SELECT '("(1,a b)",high,"{x,y}")'::nest::text

SELECT '(,middle,)'::nest

SELECT '{"(a,1,{},)","(b,2,\"{\"\"k\"\": 1}\",2020-01-01Z)",NULL}'::job[]

SELECT ('(1,a)'::text)::pair, ('(1,a)'::pair)::text

# Constructors and fields.
SELECT ROW(1, 'a'), (1, NULL::text, true), ROW(), ROW(ROW(1, 2), ARRAY[3])

SELECT ROW(1.26, 'a')::pair, ROW(ROW(1, 'a'), 'low', NULL)::nest::text

SELECT ROW(1)::pair

SELECT ROW(1, 'a', 2)::pair

SELECT ROW(true, 'a')::pair

SELECT (ROW(1, 'a')::pair).t, ('(1,a)'::pair).*, (NULL::pair).n

SELECT (ROW(4, 5)).f2

SELECT (('("(1,a)",low,{x})'::nest).p).t, ('("(1,a)",low,{x})'::nest).tags[1]

SELECT ('(1,a)'::pair).missing

SELECT (1).n

SELECT ARRAY[ROW(1, 'a'), ROW(2, 'b')]::pair[], ARRAY[ROW(1, 'a')::pair], ARRAY[]::pair[]

SELECT (p).t, p.n, p FROM unnest('{"(1,a)","(2,b)"}'::pair[]) AS p

SELECT * FROM unnest('{"(1,a)",NULL}'::pair[]) WITH ORDINALITY

SELECT unnest('{"(1,a)","(2,b)"}'::pair[])

SELECT (('{"(1,a)","(2,b)"}'::pair[])[2]).t, cardinality('{"(1,a)"}'::pair[])

SELECT pg_typeof(ROW(1)), pg_typeof(NULL::pair)::text, pg_typeof(NULL::pair[])::text, 'pair'::regtype::text

# Columns.
CREATE TABLE things (id int PRIMARY KEY, p pair DEFAULT ROW(0, 'none'), ps pair[], n nest)

INSERT INTO things VALUES (1, ROW(1, 'a'), ARRAY[ROW(2, 'b')::pair], '("(1,a)",low,{})')

INSERT INTO things VALUES (2, '(1,)', '{}', NULL), (3, '(,)', NULL, NULL), (4, NULL, NULL, NULL)

INSERT INTO things (id) VALUES (5) RETURNING p, (p).t

INSERT INTO things (id, p) VALUES (6, 7)

SELECT id, p, ps, n::text FROM things ORDER BY id

SELECT id, p IS NULL, p IS NOT NULL FROM things ORDER BY id

SELECT id FROM things ORDER BY p, id

SELECT id FROM things WHERE p = '(1,a)'::pair

SELECT id FROM things WHERE p > ROW(1, 'a')::pair ORDER BY id

SELECT id FROM things WHERE p = ROW(1, 'a')::pair OR (n).m = 'low'

SELECT p, count(*) FROM things GROUP BY p ORDER BY p

SELECT array_agg(p ORDER BY id) FROM things

SELECT id, coalesce(p, '(9,z)'), CASE WHEN id = 1 THEN p END FROM things ORDER BY id

SELECT to_json(p), to_jsonb(ps), row_to_json(n) FROM things WHERE id = 1

SELECT t::text FROM things t WHERE id = 2

SELECT t::text FROM (SELECT 1, 'a b') t

UPDATE things SET p = ROW((p).n + 1, (p).t) WHERE id = 1 RETURNING p

CREATE VIEW names AS SELECT id, (p).t FROM things

SELECT * FROM names ORDER BY id

# The catalog.
SELECT typname, typtype, typcategory, typlen, typrelid <> 0 FROM pg_type
  WHERE typnamespace = 'public'::regnamespace AND typname IN ('pair', '_pair') ORDER BY 1

SELECT relkind, relnatts FROM pg_class WHERE oid = (SELECT typrelid FROM pg_type WHERE oid = 'job'::regtype)

SELECT attnum, attname, format_type(atttypid, atttypmod) FROM pg_attribute
  WHERE attrelid = (SELECT typrelid FROM pg_type WHERE oid = 'job'::regtype) AND attnum > 0 ORDER BY 1

SELECT column_name, data_type, udt_name FROM information_schema.columns
  WHERE table_name = 'things' ORDER BY ordinal_position

COMMENT ON TYPE pair IS 'two'

SELECT obj_description('pair'::regtype, 'pg_type')

# Changes.
ALTER TYPE pair RENAME TO couple

ALTER TYPE mood RENAME VALUE 'low' TO 'down'

SELECT p, n::text, pg_typeof(p)::text FROM things WHERE id = 1

ALTER TYPE couple ADD VALUE 'x'

DROP TYPE mood

DROP TYPE nest

DROP TYPE nest CASCADE

DROP TYPE job, nothing

SELECT * FROM things WHERE id = 1

DROP VIEW names

DROP TABLE things

DROP TYPE couple, mood

# A row of NULLs is a value, and satisfies NOT NULL.
CREATE TYPE locality AS (city text, zip text)

CREATE TABLE located (id int PRIMARY KEY, n int, home locality, work locality, other locality)

INSERT INTO located VALUES (1, 1, '(,)', '(,)', NULL)

ALTER TABLE located ALTER home SET NOT NULL

ALTER TABLE located ALTER work SET NOT NULL, ALTER n TYPE text

ALTER TABLE located ALTER other SET NOT NULL

INSERT INTO located VALUES (2, '2', '(,)', '(,)', NULL)

# In FROM, a composite field of a function's row stays one column.
CREATE FUNCTION all_located() RETURNS SETOF located LANGUAGE sql AS 'TABLE located'

CREATE FUNCTION one_located(OUT n int, OUT home locality) LANGUAGE sql AS $$SELECT 1, '(a,b)'::locality$$

SELECT id, home::text FROM all_located()

SELECT n, home::text FROM one_located()

DROP FUNCTION all_located, one_located

DROP TABLE located

DROP TYPE locality
