# A domain over a domain.
CREATE DOMAIN positive_amount AS numeric(4, 1) NOT NULL DEFAULT 2 CHECK (VALUE > 0)

CREATE DOMAIN small_amount AS positive_amount CHECK (VALUE < 10)

CREATE TABLE amounts (id int PRIMARY KEY, n small_amount)

INSERT INTO amounts VALUES (1, 1.26), (2, DEFAULT) RETURNING *

INSERT INTO amounts VALUES (3, 0)

INSERT INTO amounts VALUES (3, 10)

INSERT INTO amounts VALUES (3, NULL)

SELECT (-1)::small_amount

SELECT (ROW(1, 11)::amounts).*

SELECT (NULL::amounts).id

ALTER DOMAIN positive_amount DROP CONSTRAINT positive_amount_check

INSERT INTO amounts VALUES (3, 0)

SELECT format_type(typbasetype, typtypmod) FROM pg_type WHERE typname = 'small_amount'

DROP TABLE amounts

DROP DOMAIN positive_amount

DROP DOMAIN positive_amount, small_amount

# An SQL function is judged by its body.
CREATE TABLE crates (id int PRIMARY KEY, name text, state text)

CREATE FUNCTION folded(text) RETURNS text LANGUAGE sql AS 'SELECT lower($1)'

CREATE FUNCTION dated(text) RETURNS text LANGUAGE sql AS 'SELECT $1 || now()'

CREATE UNIQUE INDEX crates_folded ON crates (folded(name))

CREATE INDEX ON crates (dated(name))

INSERT INTO crates VALUES (1, 'a', 'live'), (2, 'A', 'live')

SELECT pg_get_indexdef('crates_folded'::regclass), pg_index_column_has_property('crates_folded'::regclass, 1, 'asc')

DROP INDEX crates_folded

DROP FUNCTION folded, dated

# A parameter in the target of an upsert.
CREATE UNIQUE INDEX ON crates (name) WHERE state = 'live'

PREPARE put_crate AS INSERT INTO crates VALUES ($2, 'a', 'live') ON CONFLICT (name) WHERE state = $1 DO NOTHING

EXECUTE put_crate('live', 1)

EXECUTE put_crate('live', 2)

EXECUTE put_crate('gone', 3)

# Functions that return an anonymous record.
CREATE FUNCTION a_pair() RETURNS record LANGUAGE sql AS $$SELECT 7, 'x'::text$$

CREATE FUNCTION a_record() RETURNS record LANGUAGE plpgsql AS $$DECLARE r record; BEGIN SELECT 1 AS a, 'b' AS b INTO r; RETURN r; END$$

SELECT a_pair(), a_record(), to_json(a_record())

DROP FUNCTION a_pair, a_record

# SET DEFAULT takes the default of the table that declares the key.
CREATE TABLE owners (id int PRIMARY KEY)

CREATE TABLE owned (id int, owner int DEFAULT 1 REFERENCES owners ON DELETE SET DEFAULT) PARTITION BY LIST (id)

CREATE TABLE owned_rest PARTITION OF owned (owner DEFAULT 2) DEFAULT

INSERT INTO owners VALUES (1), (2), (3)

INSERT INTO owned VALUES (1, 3)

DELETE FROM owners WHERE id = 3

SELECT * FROM owned

# ON COMMIT reaches partitions.
CREATE TEMP TABLE fleeting (a int) PARTITION BY LIST (a)

CREATE TEMP TABLE fleeting_one PARTITION OF fleeting FOR VALUES IN (1) ON COMMIT DELETE ROWS

INSERT INTO fleeting VALUES (1)

SELECT * FROM fleeting

# The options of an identity that the same statement adds.
CREATE TABLE counted (a int)

ALTER TABLE counted ADD b int NOT NULL, ALTER b ADD GENERATED ALWAYS AS IDENTITY, ALTER b SET INCREMENT 10

INSERT INTO counted VALUES (1), (2) RETURNING *

COPY (SELECT 1 INTO TEMP copied) TO STDOUT

# A lateral function follows the join that guards it.
SELECT e FROM (VALUES ('list', '[1]'::jsonb), ('object', '{}')) d (kind, j) JOIN (VALUES ('li%'), ('x')) p (p) ON kind LIKE p, jsonb_array_elements(j) e
