# Stored generated columns.

CREATE TABLE sized (k int PRIMARY KEY, area int GENERATED ALWAYS AS (w * h) STORED CHECK (area < 1000), w int, h int DEFAULT 2, name varchar(8), folded text GENERATED ALWAYS AS (lower(name)) STORED, half numeric(6,1) GENERATED ALWAYS AS (w / 2.0) STORED)

CREATE INDEX ON sized (area)

CREATE UNIQUE INDEX ON sized (k, folded)

INSERT INTO sized (k, w, name) VALUES (1, 3, 'Ab') RETURNING *

INSERT INTO sized VALUES (2, DEFAULT, 4, 5), (3, DEFAULT, NULL, 1) RETURNING *

INSERT INTO sized (k, w) SELECT k, k FROM generate_series(4, 6) k

INSERT INTO sized VALUES (7, 1)

INSERT INTO sized (k, area) OVERRIDING SYSTEM VALUE SELECT 7, 1

INSERT INTO sized (k, w) VALUES (7, 500)

UPDATE sized SET w = 10 WHERE k = 1 RETURNING *

UPDATE sized SET h = h + 1, name = 'X' || k WHERE k > 1 RETURNING *

UPDATE sized SET area = DEFAULT WHERE k = 2 RETURNING area

UPDATE sized SET area = 1

UPDATE sized SET w = 999 WHERE k = 1

INSERT INTO sized (k, w) VALUES (1, 21) ON CONFLICT (k) DO UPDATE SET w = excluded.area RETURNING *

INSERT INTO sized (k, name) VALUES (1, 'AB') ON CONFLICT (k, folded) DO UPDATE SET name = 'Cd' RETURNING *

INSERT INTO sized (k) VALUES (1) ON CONFLICT (k) DO UPDATE SET area = excluded.area

SELECT k FROM sized WHERE area = 84

SELECT k FROM sized WHERE area = 20

SELECT * FROM sized ORDER BY area, k

SELECT attname, attgenerated, atthasdef, pg_get_expr(adbin, adrelid) FROM pg_attribute LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum WHERE attrelid = 'sized'::regclass AND attnum > 0 ORDER BY attnum

SELECT column_name::text, is_generated::text, generation_expression::text, column_default::text FROM information_schema.columns WHERE table_name = 'sized' ORDER BY ordinal_position

COPY sized (k, area) TO STDOUT

# ALTER TABLE.

ALTER TABLE sized ADD COLUMN edge int GENERATED ALWAYS AS (2 * (w + h)) STORED

ALTER TABLE sized ADD COLUMN depth int DEFAULT 3, ADD COLUMN volume int GENERATED ALWAYS AS (w * h * depth) STORED

ALTER TABLE sized RENAME COLUMN w TO width

UPDATE sized SET width = 1 WHERE k = 3

ALTER TABLE sized ALTER edge TYPE bigint

ALTER TABLE sized ALTER width TYPE bigint

ALTER TABLE sized ALTER area SET DEFAULT 1

ALTER TABLE sized DROP COLUMN name

ALTER TABLE sized DROP COLUMN name CASCADE

ALTER TABLE sized DROP COLUMN half

SELECT * FROM sized ORDER BY k

# A generated column in the primary key, and one that follows a foreign key.

CREATE TABLE owners (tenant int, id int, PRIMARY KEY (tenant, id))

CREATE TABLE pets (tenant int, name text, owner int, key text GENERATED ALWAYS AS (upper(name)) STORED, label text GENERATED ALWAYS AS ('of ' || owner::text) STORED, PRIMARY KEY (tenant, key), FOREIGN KEY (tenant, owner) REFERENCES owners ON UPDATE CASCADE ON DELETE SET NULL (owner))

CREATE INDEX ON pets (label)

INSERT INTO owners VALUES (1, 1), (1, 2)

INSERT INTO pets VALUES (1, 'rex', 1)

INSERT INTO pets VALUES (1, 'tom', 2), (1, 'kit', 2)

INSERT INTO pets VALUES (1, 'Rex', 1)

UPDATE pets SET name = 'max' WHERE tenant = 1 AND key = 'REX'

UPDATE pets SET name = 'max' WHERE name = 'kit'

UPDATE owners SET id = 7 WHERE id = 1

DELETE FROM owners WHERE id = 2

SELECT * FROM pets ORDER BY key

SELECT name FROM pets WHERE label = 'of 7'

DROP TABLE pets

# What an expression cannot be.

CREATE TABLE wrong (a int, b float8 GENERATED ALWAYS AS (random()) STORED)

CREATE TABLE wrong (a int, b text GENERATED ALWAYS AS (current_user) STORED)

CREATE TABLE wrong (a int, b int GENERATED ALWAYS AS (a) STORED, c int GENERATED ALWAYS AS (a + b) STORED)

CREATE TABLE wrong (a int GENERATED ALWAYS AS (a) STORED)

CREATE TABLE wrong (a int, b int GENERATED ALWAYS AS ((SELECT 1)) STORED)

CREATE TABLE wrong (a int, b int GENERATED ALWAYS AS (sum(a)) STORED)

CREATE TABLE wrong (a int, b int GENERATED ALWAYS AS (c) STORED)

CREATE TABLE wrong (a int, b date GENERATED ALWAYS AS (a) STORED)

CREATE TABLE wrong (a int DEFAULT 1 GENERATED ALWAYS AS (2) STORED)

CREATE TABLE wrong (a int GENERATED ALWAYS AS (2) STORED GENERATED ALWAYS AS IDENTITY)

CREATE TABLE wrong (a int PRIMARY KEY, b int GENERATED ALWAYS AS (a) STORED REFERENCES wrong ON DELETE SET NULL)
