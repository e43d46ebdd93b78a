# Domains in columns and casts.
CREATE DOMAIN positive AS int CHECK (VALUE > 0)

CREATE DOMAIN code varchar(4) NOT NULL DEFAULT 'none' CONSTRAINT lowercase CHECK (VALUE ~ '^[a-z]+$')
  CHECK (VALUE <> 'bad')

CREATE DOMAIN tags AS text[] CHECK (cardinality(VALUE) < 3)

CREATE DOMAIN positive AS int

CREATE DOMAIN wrong AS missing

CREATE DOMAIN wrong AS int CHECK (other > 0)

CREATE DOMAIN wrong AS int CHECK (VALUE)

CREATE DOMAIN wrong AS int DEFAULT true

CREATE DOMAIN wrong AS int NULL NOT NULL

CREATE DOMAIN wrong AS int UNIQUE

# Casts.
SELECT 1::positive, '2'::positive + 1, NULL::positive, 'abcdef'::code, '{a}'::tags

SELECT 0::positive

SELECT NULL::code

SELECT 'AB'::code

SELECT 'bad'::code

SELECT '{a,b,c}'::tags

SELECT n::positive FROM generate_series(1, 2) n

SELECT n::positive FROM generate_series(0, 2) n

# Columns.
CREATE TABLE items (id int PRIMARY KEY, amount positive, code code, other code DEFAULT 'own')

INSERT INTO items (id, amount) VALUES (1, 5) RETURNING *

INSERT INTO items (id) VALUES (2)

INSERT INTO items VALUES (3, 0)

INSERT INTO items VALUES (3, 1, NULL)

INSERT INTO items VALUES (3, 1, 'toolong')

INSERT INTO items SELECT 3, 1, 'X'

INSERT INTO items VALUES (1, 1) ON CONFLICT (id) DO UPDATE SET amount = items.amount - 5

UPDATE items SET amount = amount - 5

UPDATE items SET amount = amount - 4, other = DEFAULT WHERE id = 1 RETURNING *

ALTER TABLE items ADD COLUMN third code

ALTER TABLE items ADD COLUMN fourth positive DEFAULT 0

ALTER TABLE items ADD COLUMN plain int DEFAULT 0

ALTER TABLE items ALTER COLUMN plain TYPE positive

ALTER TABLE items ALTER COLUMN plain TYPE positive USING plain + 1

UPDATE items SET plain = 0

ALTER TABLE items ALTER COLUMN plain TYPE int

UPDATE items SET plain = 0

SELECT * FROM items ORDER BY id

CREATE TABLE copied (LIKE items)

INSERT INTO copied (id, amount) VALUES (1, 0)

DROP TABLE copied

# The catalog.
SELECT typname, typtype, typcategory, typlen, typnotnull, typdefault, format_type(typbasetype, typtypmod)
  FROM pg_type WHERE typnamespace = 'public'::regnamespace AND typtype = 'd' AND typname IN ('positive', 'code', 'tags', 'wrong') ORDER BY 1

SELECT conname, contype, conrelid, convalidated, pg_get_constraintdef(oid) FROM pg_constraint
  WHERE contypid = 'code'::regtype ORDER BY 1

SELECT attname, format_type(atttypid, atttypmod), attnotnull FROM pg_attribute
  WHERE attrelid = 'items'::regclass AND attnum > 0 ORDER BY attnum

SELECT column_name, data_type, character_maximum_length, domain_name, udt_name, is_nullable
  FROM information_schema.columns WHERE table_name = 'items' ORDER BY ordinal_position

COMMENT ON DOMAIN code IS 'short'

SELECT obj_description('code'::regtype, 'pg_type')

# Changes.
ALTER DOMAIN positive SET NOT NULL

ALTER DOMAIN positive ADD CHECK (VALUE > 1)

ALTER DOMAIN positive ADD CONSTRAINT small CHECK (VALUE < 10)

ALTER DOMAIN positive ADD CONSTRAINT small CHECK (VALUE < 11)

INSERT INTO items VALUES (3, 10)

ALTER DOMAIN positive DROP CONSTRAINT small

ALTER DOMAIN positive DROP CONSTRAINT IF EXISTS small

ALTER DOMAIN positive DROP CONSTRAINT small

INSERT INTO items VALUES (3, 10)

ALTER DOMAIN positive ADD CONSTRAINT small CHECK (VALUE < 10) NOT VALID

ALTER DOMAIN positive VALIDATE CONSTRAINT small

DELETE FROM items WHERE id > 1

ALTER DOMAIN positive VALIDATE CONSTRAINT small

ALTER DOMAIN positive SET NOT NULL

INSERT INTO items (id) VALUES (4)

ALTER DOMAIN positive SET DEFAULT 7

INSERT INTO items (id) VALUES (4) RETURNING amount

ALTER DOMAIN positive DROP DEFAULT

ALTER DOMAIN positive DROP NOT NULL

INSERT INTO items (id) VALUES (5) RETURNING amount

ALTER DOMAIN positive RENAME TO digit

INSERT INTO items VALUES (6, 0)

ALTER DOMAIN items SET NOT NULL

DROP DOMAIN digit

DROP DOMAIN digit CASCADE

DROP DOMAIN IF EXISTS digit, tags

DROP DOMAIN digit

SELECT * FROM items ORDER BY id

DROP TABLE items

DROP DOMAIN code

# CREATE TABLE AS does not check a domain's values again.

BEGIN

CREATE DOMAIN required AS int NOT NULL

CREATE TEMP TABLE requiring (v required)

CREATE TEMP TABLE padded AS SELECT (SELECT v FROM requiring)

INSERT INTO padded VALUES (NULL)

ROLLBACK

# A value that already has its column's domain is not checked again. Every other value is.
CREATE DOMAIN required AS int NOT NULL CHECK (VALUE > 0)

CREATE TABLE sources (id int PRIMARY KEY, r required)

INSERT INTO sources VALUES (1, 1)

DO $$DECLARE n int := 2; BEGIN CREATE TABLE copies AS SELECT g, r FROM generate_series(1, n) g LEFT JOIN sources ON id = g; END$$

DO $$BEGIN EXECUTE 'CREATE TABLE passed AS SELECT $1::int AS n' USING 4; END$$

UPDATE copies SET g = g + n FROM passed

UPDATE copies SET r = r - 1 WHERE g = 5

INSERT INTO copies SELECT g, r - 1 FROM copies WHERE g = 5

INSERT INTO copies SELECT id, r FROM sources UNION ALL SELECT 2, 0

INSERT INTO copies SELECT id, r FROM sources UNION ALL SELECT 2, NULL

INSERT INTO copies SELECT 1, r FROM sources FULL JOIN (SELECT 0 AS r) zero USING (r)

INSERT INTO copies SELECT * FROM (VALUES (1, 1::required), (2, 0)) v

INSERT INTO copies (g) SELECT id FROM sources

CREATE FUNCTION bad_source() RETURNS sources LANGUAGE plpgsql AS $$DECLARE s sources; BEGIN SELECT * INTO s FROM sources; s.r := 0; RETURN s; END$$

DO $$BEGIN INSERT INTO copies SELECT * FROM bad_source(); EXCEPTION WHEN OTHERS THEN RAISE NOTICE 'refused'; END$$

DO $$BEGIN INSERT INTO copies WITH RECURSIVE down AS (SELECT r FROM sources UNION SELECT r - 1 FROM down WHERE r > 0) SELECT 1, r FROM down; EXCEPTION WHEN OTHERS THEN RAISE NOTICE 'refused'; END$$

SELECT g, r::int FROM copies ORDER BY g

DROP FUNCTION bad_source

DROP TABLE sources, copies, passed

DROP DOMAIN required
