# Indexes and UNIQUE constraints: how they are made, what they refuse, what they find.

CREATE TABLE indexed (id int PRIMARY KEY, email text UNIQUE, a int, b text, UNIQUE (a, b))

INSERT INTO indexed VALUES (1, 'ada', 1, 'x'), (2, 'ben', 1, 'y'), (3, NULL, NULL, 'x'), (4, NULL, NULL, 'x')

INSERT INTO indexed VALUES (5, 'ada', 2, 'x')

INSERT INTO indexed VALUES (5, 'cy', 1, 'x')

INSERT INTO indexed VALUES (1, 'ada', 1, 'x')

INSERT INTO indexed VALUES (5, 'cy', 2, 'x'), (6, 'cy', 3, 'x')

INSERT INTO indexed SELECT 7, 'di', 1, 'y'

INSERT INTO indexed SELECT n, 'same', n, 'z' FROM generate_series(10, 11) n

SELECT * FROM indexed ORDER BY id

UPDATE indexed SET email = 'ben' WHERE id = 1

UPDATE indexed SET email = 'ben' WHERE id = 2 RETURNING *

UPDATE indexed SET email = 'eve' WHERE id = 1 RETURNING *

INSERT INTO indexed VALUES (5, 'ada', 5, 'x') RETURNING *

SELECT * FROM indexed WHERE email = 'ada'

SELECT * FROM indexed WHERE email = 'eve'

SELECT * FROM indexed WHERE email IN ('eve', 'ben', 'nobody', NULL) ORDER BY id

SELECT * FROM indexed WHERE email = NULL

SELECT * FROM indexed WHERE email IS NULL ORDER BY id

SELECT id FROM indexed WHERE a = 1 ORDER BY id

SELECT id FROM indexed WHERE a = 1 AND b > 'x' ORDER BY id

SELECT id FROM indexed WHERE b = 'x' AND a = 1

DELETE FROM indexed WHERE email = 'ada' RETURNING id

INSERT INTO indexed VALUES (5, 'ada', 5, 'x') RETURNING *

DELETE FROM indexed WHERE id = 5

SELECT count(*) FROM indexed WHERE email = 'ada'

UPDATE indexed SET id = id + 100 WHERE email = 'ben' RETURNING *

SELECT id FROM indexed WHERE email = 'ben'

SELECT id FROM indexed WHERE a = 1 ORDER BY id

UPDATE indexed SET a = 1, b = 'x' WHERE email = 'ben'

UPDATE indexed SET a = NULL WHERE id = 1 RETURNING *

SELECT id FROM indexed WHERE a = 1 ORDER BY id

# Two rows that come to have the same value.

UPDATE indexed SET email = 'all'

SELECT count(*) FROM indexed WHERE email = 'all'

# ON CONFLICT: any unique index may judge.

INSERT INTO indexed VALUES (50, 'ben', 9, 'q') ON CONFLICT DO NOTHING

INSERT INTO indexed VALUES (50, 'ben', 9, 'q') ON CONFLICT (email) DO NOTHING RETURNING id

INSERT INTO indexed VALUES (50, 'ben', 9, 'q') ON CONFLICT (id) DO NOTHING

INSERT INTO indexed VALUES (50, 'ben', 9, 'q') ON CONFLICT (email) DO UPDATE SET a = excluded.a, b = indexed.b || excluded.b RETURNING *

INSERT INTO indexed VALUES (50, 'ben', 10, 'q') ON CONFLICT ON CONSTRAINT indexed_email_key DO UPDATE SET a = excluded.a RETURNING *

INSERT INTO indexed VALUES (50, 'new', 10, 'yq') ON CONFLICT (b, a) DO UPDATE SET email = excluded.email RETURNING *

INSERT INTO indexed VALUES (50, 'ben', 11, 'q') ON CONFLICT (email) DO UPDATE SET a = excluded.a WHERE indexed.a > 100 RETURNING *

INSERT INTO indexed VALUES (51, 'eve', 10, 'yq') ON CONFLICT (email) DO UPDATE SET a = excluded.a, b = excluded.b

INSERT INTO indexed VALUES (52, 'f', 60, 'q'), (53, 'f', 61, 'q') ON CONFLICT (email) DO UPDATE SET a = excluded.a

INSERT INTO indexed VALUES (52, 'f', 60, 'q'), (53, 'f', 61, 'q'), (52, 'g', 62, 'q') ON CONFLICT DO NOTHING RETURNING id

INSERT INTO indexed VALUES (54, 'h', 60, 'q') ON CONFLICT (a) DO NOTHING

INSERT INTO indexed VALUES (54, 'h', 60, 'q') ON CONFLICT ON CONSTRAINT nothing DO NOTHING

SELECT * FROM indexed ORDER BY id

# What a transaction has written.

BEGIN; INSERT INTO indexed VALUES (70, 'own', 70, 'o'); SELECT id FROM indexed WHERE email = 'own'; DELETE FROM indexed WHERE email = 'own'; INSERT INTO indexed VALUES (71, 'own', 70, 'o'); SELECT id FROM indexed WHERE a = 70; COMMIT

SELECT id FROM indexed WHERE email = 'own'

BEGIN

UPDATE indexed SET email = 'other' WHERE email = 'own' RETURNING id

SAVEPOINT s

INSERT INTO indexed VALUES (72, 'other', 72, 'o')

ROLLBACK TO s

INSERT INTO indexed VALUES (72, 'own', 72, 'o') RETURNING id

SELECT id, email FROM indexed WHERE email IN ('own', 'other') ORDER BY id

ROLLBACK

SELECT id, email FROM indexed WHERE email IN ('own', 'other') ORDER BY id

# Indexes by themselves, over rows that are there.

CREATE TABLE plain (a int, b text, c float8, d timestamptz)

INSERT INTO plain SELECT n % 10, 'b' || n % 3, n, '2020-01-01'::timestamptz + n * interval '1 day' FROM generate_series(1, 100) n

CREATE INDEX ON plain (a)

CREATE INDEX ON plain (a, b DESC)

CREATE INDEX named ON plain USING btree (b DESC NULLS LAST, c NULLS FIRST)

CREATE INDEX named ON plain (a)

CREATE INDEX IF NOT EXISTS named ON plain (a)

CREATE INDEX plain ON plain (a)

CREATE UNIQUE INDEX ON plain (c)

CREATE TABLE pairs (a int, b int)

INSERT INTO pairs VALUES (1, 1), (2, 2), (2, 3), (NULL, 4), (NULL, 4)

CREATE UNIQUE INDEX ON pairs (a)

CREATE UNIQUE INDEX twice ON pairs (a, b)

CREATE UNIQUE INDEX none ON pairs (a, b) NULLS NOT DISTINCT

ALTER TABLE pairs ADD CONSTRAINT own UNIQUE (a)

CREATE INDEX ON plain (nothing)

CREATE INDEX ON nothing (a)

CREATE INDEX ON plain USING nothing (a)

CREATE TABLE named (a int)

SELECT indexname, indexdef FROM pg_indexes WHERE tablename = 'plain' ORDER BY 1

SELECT count(*), sum(c) FROM plain WHERE a = 3

SELECT c FROM plain WHERE a = 3 AND b = 'b1' ORDER BY c

SELECT c FROM plain WHERE b = 'b1' AND c BETWEEN 10 AND 30 ORDER BY c

SELECT a, b FROM plain WHERE c = 50

SELECT c FROM plain WHERE a IN (1, 2) AND c < 20 ORDER BY c

INSERT INTO plain VALUES (3, 'new', 50, NULL)

INSERT INTO plain VALUES (3, 'new', 500, NULL), (NULL, NULL, NULL, NULL), (NULL, NULL, NULL, NULL)

SELECT c FROM plain WHERE a = 3 AND b = 'new'

UPDATE plain SET a = 33 WHERE a = 3 AND c > 50 RETURNING c

SELECT c FROM plain WHERE a = 33 ORDER BY c

DELETE FROM plain WHERE a = 33

SELECT count(*) FROM plain WHERE a = 33 OR a = 3

ALTER INDEX named RENAME TO renamed

ALTER INDEX named RENAME TO renamed

ALTER INDEX IF EXISTS named RENAME TO renamed

ALTER INDEX renamed RENAME TO plain

DROP INDEX named

DROP INDEX IF EXISTS named, renamed

DROP INDEX plain

DROP TABLE plain_a_idx

DROP INDEX indexed_email_key

DROP INDEX indexed_pkey

# Constraints that come and go.

ALTER TABLE plain ADD CONSTRAINT own UNIQUE (c, a)

ALTER TABLE plain ADD CONSTRAINT own UNIQUE (c)

ALTER TABLE plain ADD UNIQUE (c, b)

ALTER TABLE plain ADD UNIQUE (c, c)

ALTER TABLE plain ADD UNIQUE (c, nothing)

SELECT conname, contype, conkey, pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'plain'::regclass ORDER BY 1

INSERT INTO plain VALUES (1, 'b1', 1, NULL)

ALTER TABLE plain RENAME CONSTRAINT own TO owned

ALTER TABLE plain DROP CONSTRAINT own

ALTER TABLE plain DROP CONSTRAINT IF EXISTS own

ALTER TABLE plain DROP CONSTRAINT owned

ALTER TABLE plain DROP CONSTRAINT renamed

ALTER TABLE plain ADD COLUMN e int UNIQUE, ADD f int

ALTER TABLE plain ADD COLUMN g int DEFAULT 1 UNIQUE

UPDATE plain SET e = 1 WHERE c IN (1, 2)

ALTER TABLE plain DROP COLUMN b

SELECT indexname, indexdef FROM pg_indexes WHERE tablename = 'plain' ORDER BY 1

ALTER TABLE plain RENAME COLUMN c TO renamed_column

SELECT indexdef FROM pg_indexes WHERE indexname = 'plain_c_idx'

TRUNCATE plain

SELECT count(*) FROM plain WHERE renamed_column = 1

INSERT INTO plain (a, renamed_column) VALUES (1, 1), (1, 2) RETURNING a

INSERT INTO plain (a, renamed_column) VALUES (1, 1)

SELECT count(*) FROM plain WHERE a = 1

# NULLS NOT DISTINCT, and types whose values have many forms.

CREATE TABLE forms (n numeric UNIQUE, c char(5) UNIQUE, f float8, t timestamptz, UNIQUE NULLS NOT DISTINCT (f, t))

INSERT INTO forms VALUES (1.0, 'a', 0, NULL)

INSERT INTO forms VALUES (1.00, 'b', 1, NULL)

INSERT INTO forms VALUES (2, 'a  ', 1, NULL)

INSERT INTO forms VALUES (2, 'b', '-0', NULL)

INSERT INTO forms VALUES (NULL, NULL, NULL, NULL)

INSERT INTO forms VALUES (NULL, NULL, NULL, NULL)

SELECT * FROM forms WHERE n = 1

SELECT * FROM forms WHERE c = 'a'

SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'forms'::regclass ORDER BY 1

# A key and a constraint over the same columns are one.

CREATE TABLE same_keys (id int PRIMARY KEY UNIQUE, a int UNIQUE, CONSTRAINT mine UNIQUE (a), UNIQUE (id, a))

SELECT conname, pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'same_keys'::regclass ORDER BY 1

CREATE TABLE bad_keys (a int, UNIQUE (a, nothing))

CREATE TABLE bad_keys (a int, UNIQUE (a, a))

CREATE TABLE bad_keys (a json UNIQUE)

CREATE TABLE bad_keys (a int, CONSTRAINT mine UNIQUE (a))

CREATE TABLE bad_keys (a int, b int, CONSTRAINT theirs UNIQUE (a), CONSTRAINT theirs UNIQUE (b))

# What the catalog shows.

SELECT c.relname, relkind, relnatts, relhasindex FROM pg_class c WHERE relname LIKE 'indexed%' ORDER BY 1

SELECT indexrelid::regclass::text, indisunique, indisprimary, indnullsnotdistinct, indkey, indoption, indnatts, pg_get_indexdef(indexrelid, 1, false), pg_get_indexdef(indexrelid, 0, true) FROM pg_index WHERE indrelid IN ('indexed'::regclass, 'forms'::regclass) ORDER BY 1

SELECT attname, attnum, atttypid::regtype FROM pg_attribute WHERE attrelid = 'indexed_a_b_key'::regclass ORDER BY 2

SELECT constraint_name, constraint_type, nulls_distinct FROM information_schema.table_constraints WHERE table_name IN ('indexed', 'forms') AND constraint_type <> 'CHECK' ORDER BY 1

SELECT constraint_name, column_name, ordinal_position FROM information_schema.key_column_usage WHERE table_name = 'indexed' ORDER BY 1, 3

SELECT constraint_name, column_name FROM information_schema.constraint_column_usage WHERE table_name = 'indexed' ORDER BY 1, 2

# In a transaction, with its table.

BEGIN; CREATE TABLE young (a int, b int); INSERT INTO young VALUES (1, 1), (2, 1); CREATE UNIQUE INDEX young_a ON young (a); INSERT INTO young VALUES (3, 3); SELECT * FROM young WHERE a = 3; COMMIT

INSERT INTO young VALUES (3, 4)

BEGIN

CREATE INDEX young_b ON young (b)

SELECT a FROM young WHERE b = 1 ORDER BY a

ROLLBACK

SELECT indexname FROM pg_indexes WHERE tablename = 'young'

BEGIN

CREATE INDEX CONCURRENTLY young_b ON young (b)

ROLLBACK

CREATE INDEX CONCURRENTLY young_b ON young (b)

DROP INDEX CONCURRENTLY young_b

DROP TABLE young

CREATE TABLE young_a (a int)

CREATE TABLE rebuilt (k int PRIMARY KEY, v text)

CREATE INDEX rebuilt_v ON rebuilt (v)

ALTER TABLE rebuilt ADD CONSTRAINT rebuilt_once UNIQUE (v) WITH (fillfactor = 70)

COMMENT ON CONSTRAINT rebuilt_once ON rebuilt IS 'kept'

COMMENT ON INDEX rebuilt_once IS 'also kept'

INSERT INTO rebuilt VALUES (1, 'a'), (2, 'b')

CREATE VIEW rebuilt_index AS SELECT relname FROM pg_class WHERE oid = 'rebuilt_v'::regclass

BEGIN READ ONLY

REINDEX TABLE rebuilt

COMMIT

TABLE rebuilt_index

DROP VIEW rebuilt_index

SELECT k FROM rebuilt WHERE v = 'b'

REINDEX TABLE CONCURRENTLY rebuilt

SELECT obj_description(c.oid, 'pg_constraint'), obj_description(conindid, 'pg_class'), pg_get_indexdef(conindid)
FROM pg_constraint c WHERE conname = 'rebuilt_once'

INSERT INTO rebuilt VALUES (3, 'a')

REINDEX (absent) TABLE rebuilt

BEGIN

INSERT INTO rebuilt VALUES (3, 'c')

REINDEX (CONCURRENTLY false) TABLE rebuilt

SELECT k FROM rebuilt WHERE v = 'c'

REINDEX INDEX CONCURRENTLY rebuilt_v

ROLLBACK

REINDEX INDEX rebuilt_v

REINDEX INDEX rebuilt_pkey

REINDEX INDEX rebuilt

REINDEX INDEX absent

REINDEX TABLE absent

REINDEX SCHEMA public

REINDEX SCHEMA absent

REINDEX DATABASE postgres

REINDEX DATABASE absent

DROP TABLE rebuilt
