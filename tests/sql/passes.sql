# ALTER TABLE runs its commands in passes: drops, types, new columns, then constraints and defaults.
CREATE TABLE passes (k int PRIMARY KEY, a int CHECK (a > 0), b text UNIQUE, swipe bool DEFAULT true)

INSERT INTO passes VALUES (1, 1, 'x', true), (2, 2, 'y', false)

ALTER TABLE passes ADD f int DEFAULT 3, ALTER f TYPE bigint

ALTER TABLE passes ADD g int, DROP g

ALTER TABLE passes ALTER a TYPE bigint, DROP a

ALTER TABLE passes ALTER a TYPE bigint, ALTER a TYPE numeric

ALTER TABLE passes ALTER swipe SET DEFAULT 'left', ALTER swipe TYPE text USING CASE WHEN swipe THEN 'left' END

ALTER TABLE passes ALTER swipe TYPE int USING length(swipe), ALTER swipe SET DEFAULT 0

ALTER TABLE passes ALTER swipe SET DEFAULT 0, ALTER swipe TYPE int USING length(swipe), ALTER swipe DROP DEFAULT

ALTER TABLE passes ADD CHECK (a < 9), ADD UNIQUE (b), DROP CONSTRAINT passes_a_check, DROP CONSTRAINT passes_b_key

SELECT conname, pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'passes'::regclass ORDER BY 1

ALTER TABLE passes ADD CONSTRAINT passes_b_key UNIQUE (b, a), DROP CONSTRAINT passes_b_key

ALTER TABLE passes ALTER c SET NOT NULL, ALTER c SET DEFAULT 2, ADD c int DEFAULT 1, ALTER a TYPE bigint

INSERT INTO passes (k) VALUES (3)

SELECT * FROM passes ORDER BY k

# A column is replaced under its name, and its old values feed another.
ALTER TABLE passes ADD b int NOT NULL DEFAULT 7, DROP b, ALTER a TYPE int USING length(b)

SELECT * FROM passes ORDER BY k

ALTER TABLE passes ADD n serial

ALTER TABLE passes ADD n serial, DROP n

SELECT sum(n) FROM passes

ALTER TABLE passes VALIDATE CONSTRAINT late, ADD CONSTRAINT late CHECK (c = 1) NOT VALID

ALTER TABLE passes ADD FOREIGN KEY (up) REFERENCES passes (n), ADD UNIQUE (n), ADD up int

SELECT conname, pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'passes'::regclass ORDER BY 1

# A rewrite checks the valid constraints of the columns that change, and no NOT VALID one.
ALTER TABLE passes ADD CONSTRAINT old CHECK (c > 5) NOT VALID

ALTER TABLE passes ALTER c TYPE bigint

ALTER TABLE passes ALTER c TYPE text

ALTER TABLE passes ALTER a TYPE int USING a * 100

ALTER TABLE passes ALTER b TYPE bigint, ADD CONSTRAINT new CHECK (b > 7)

ALTER TABLE passes ALTER b TYPE bigint, ADD UNIQUE (b)

ALTER TABLE passes ALTER b TYPE bigint, ADD FOREIGN KEY (b) REFERENCES passes NOT VALID

ALTER TABLE passes ALTER b TYPE int, VALIDATE CONSTRAINT old

INSERT INTO passes (k, b) VALUES (4, 1)

# USING INDEX
CREATE TABLE adopted (k int, a int, b text)

INSERT INTO adopted VALUES (1, 1, 'a'), (2, NULL, 'b')

CREATE UNIQUE INDEX adopted_k ON adopted (k)

CREATE UNIQUE INDEX adopted_a ON adopted (k, a) WITH (fillfactor = 70)

CREATE UNIQUE INDEX adopted_desc ON adopted (k, b DESC)

CREATE UNIQUE INDEX adopted_lower ON adopted (lower(b))

CREATE UNIQUE INDEX adopted_some ON adopted (b) WHERE a > 0

CREATE INDEX adopted_plain ON adopted (b)

CREATE TABLE adopting (id int PRIMARY KEY, k int REFERENCES adopted (k))

ALTER TABLE adopted ADD UNIQUE USING INDEX adopted_desc

ALTER TABLE adopted ADD UNIQUE USING INDEX adopted_lower

ALTER TABLE adopted ADD UNIQUE USING INDEX adopted_some

ALTER TABLE adopted ADD UNIQUE USING INDEX adopted_plain

ALTER TABLE adopted ADD UNIQUE USING INDEX adopted_none

ALTER TABLE adopting ADD UNIQUE USING INDEX adopted_k

ALTER TABLE adopted ADD PRIMARY KEY USING INDEX adopted_a

ALTER TABLE adopted ADD CONSTRAINT adopted_pair UNIQUE USING INDEX adopted_a

ALTER TABLE adopted ADD UNIQUE USING INDEX adopted_pair

ALTER TABLE adopted ADD PRIMARY KEY USING INDEX adopted_k

SELECT conname, pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'adopted'::regclass ORDER BY 1

SELECT indexdef FROM pg_indexes WHERE tablename = 'adopted' ORDER BY 1

INSERT INTO adopted VALUES (1, 5, 'c')

INSERT INTO adopting VALUES (1, 2)

INSERT INTO adopting VALUES (2, 3)

DROP INDEX adopted_pair

DROP TABLE adopting

# The usual way to replace a primary key.
CREATE UNIQUE INDEX adopted_next ON adopted (k, b)

ALTER TABLE adopted DROP CONSTRAINT adopted_k, ADD CONSTRAINT adopted_k PRIMARY KEY USING INDEX adopted_next

SELECT conname, pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'adopted'::regclass ORDER BY 1

# DROP EXPRESSION
CREATE TABLE frozen (k int PRIMARY KEY, a int, twice int GENERATED ALWAYS AS (a * 2) STORED, half int GENERATED ALWAYS AS (k / 2) STORED)

INSERT INTO frozen VALUES (4, 1)

ALTER TABLE frozen ALTER a DROP EXPRESSION

ALTER TABLE frozen ALTER a DROP EXPRESSION IF EXISTS

ALTER TABLE frozen ALTER a TYPE bigint USING a + 10, ALTER twice DROP EXPRESSION

ALTER TABLE frozen ALTER half DROP EXPRESSION, ALTER half SET DEFAULT 9

INSERT INTO frozen VALUES (5, 1, 0)

SELECT * FROM frozen ORDER BY k

# Generated names avoid those of other relations.
ALTER TABLE frozen RENAME TO thawed

CREATE TABLE frozen (k int PRIMARY KEY)

CREATE TABLE frozen_n_seq (k int)

ALTER TABLE frozen ADD n serial, ADD nothing int DEFAULT NULL, DROP CONSTRAINT frozen_pkey1, ADD PRIMARY KEY (k)

SELECT relname FROM pg_class WHERE relname LIKE 'frozen%' ORDER BY 1

DROP TABLE frozen

ALTER TABLE thawed RENAME TO frozen

# Commands that name an index, and a definition that is never read.
ALTER TABLE frozen_pkey OWNER TO postgres

ALTER INDEX frozen_pkey OWNER TO postgres

ALTER INDEX frozen SET (fillfactor = 50)

CREATE TABLE IF NOT EXISTS frozen (a nosuch)

CREATE TABLE IF NOT EXISTS unfrozen (a nosuch)

WITH RECURSIVE r AS (INSERT INTO frozen SELECT * FROM r RETURNING *) SELECT * FROM r
