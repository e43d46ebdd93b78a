# INHERITS. heir_both reaches heir through two parents.

CREATE TABLE heir (id serial PRIMARY KEY, n int DEFAULT 7 CHECK (n > 0), CONSTRAINT heir_small CHECK (n < 1000) NO INHERIT)

CREATE TABLE heir_left (note text, twice int GENERATED ALWAYS AS (2 * n) STORED) INHERITS (heir)

CREATE TABLE heir_right (LIKE heir INCLUDING INDEXES) INHERITS (heir)

CREATE TABLE heir_both () INHERITS (heir_left, heir_right)

CREATE TABLE heir_late (extra int, n int, id int NOT NULL)

CREATE TABLE heir_bad () INHERITS (heir, heir)

ALTER TABLE heir_late INHERIT heir

ALTER TABLE heir_late ADD CONSTRAINT heir_n_check CHECK (n > 0)

ALTER TABLE heir_late INHERIT heir

ALTER TABLE heir INHERIT heir_both

SELECT attrelid::regclass::text, attname, attislocal, attinhcount, attnotnull FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
    WHERE relname LIKE 'heir%' AND relkind = 'r' AND attnum > 0 AND NOT attisdropped ORDER BY 1, attnum

SELECT conrelid::regclass::text, conname, conislocal, coninhcount, connoinherit, pg_get_constraintdef(oid) FROM pg_constraint
    WHERE conrelid::regclass::text LIKE 'heir%' AND contype = 'c' ORDER BY 1, 2

SELECT inhrelid::regclass::text, inhparent::regclass::text, inhseqno FROM pg_inherits WHERE inhrelid::regclass::text LIKE 'heir%' ORDER BY 1, 3

INSERT INTO heir DEFAULT VALUES RETURNING tableoid::regclass::text, *

INSERT INTO heir_left (n, note) VALUES (2000, 'left')

INSERT INTO heir_right VALUES (1, 3)

INSERT INTO heir_both DEFAULT VALUES

INSERT INTO heir_late VALUES (5, 6, 9)

INSERT INTO heir_both (n) VALUES (0)

INSERT INTO heir VALUES (1, 8), (9, 9) ON CONFLICT (id) DO UPDATE SET n = excluded.n

SELECT tableoid::regclass::text, * FROM heir ORDER BY 1, id

SELECT tableoid::regclass::text, * FROM ONLY heir ORDER BY id

SELECT n FROM heir WHERE id = 1 ORDER BY n FOR UPDATE

SELECT (SELECT relname FROM pg_class WHERE oid = h.tableoid), count(*) FROM heir h GROUP BY tableoid ORDER BY 1

SELECT tableoid, count(*) FROM heir

CREATE VIEW heir_view AS SELECT h.tableoid::regclass::text AS source, o.n FROM heir h LEFT JOIN ONLY heir o USING (id)

SELECT * FROM heir_view ORDER BY 1, 2

SELECT pg_get_viewdef('heir_view') LIKE '%ONLY%'

DROP VIEW heir_view

# Each row fires the row triggers of its own table.

CREATE FUNCTION heir_mark() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.note := 'marked'; RETURN NEW; END $$

CREATE FUNCTION heir_bump() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.n := NEW.n + 100; RETURN NEW; END $$

CREATE FUNCTION heir_tell() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN RAISE NOTICE '% %', TG_LEVEL, (SELECT sum(n) FROM changed); RETURN NULL; END $$

CREATE TRIGGER mark BEFORE UPDATE ON heir_left FOR EACH ROW EXECUTE FUNCTION heir_mark()

CREATE TRIGGER bump BEFORE UPDATE ON heir FOR EACH ROW EXECUTE FUNCTION heir_bump()

CREATE TRIGGER each_row AFTER UPDATE ON heir REFERENCING NEW TABLE changed FOR EACH ROW EXECUTE FUNCTION heir_tell()

CREATE TRIGGER whole AFTER UPDATE ON heir REFERENCING NEW TABLE changed EXECUTE FUNCTION heir_tell()

UPDATE heir SET n = n + 1

UPDATE ONLY heir SET n = 1 WHERE id = 1

SELECT * FROM heir_left ORDER BY id

DELETE FROM ONLY heir WHERE id = 9

DELETE FROM heir WHERE tableoid = 'heir_right'::regclass RETURNING tableoid::regclass::text, *

MERGE INTO heir_left USING (VALUES (3), (4)) v (k) ON id = k WHEN MATCHED THEN UPDATE SET n = 30 WHEN NOT MATCHED THEN INSERT (id) VALUES (k)

SELECT tableoid::regclass::text, * FROM heir ORDER BY 1, id

# Changes of a parent reach each descendant once. PostgreSQL has a notice for each further path.

SET client_min_messages = warning

ALTER TABLE heir ADD added int DEFAULT 1 CHECK (added > 0), ADD drawn serial

ALTER TABLE heir ALTER added TYPE int8 USING added + 1

ALTER TABLE heir RENAME added TO renamed

ALTER TABLE heir RENAME CONSTRAINT heir_added_check TO heir_positive

ALTER TABLE heir ADD CHECK (n < 500)

ALTER TABLE heir ADD extra text

ALTER TABLE ONLY heir ADD lone int

ALTER TABLE ONLY heir ADD CHECK (id > 0)

ALTER TABLE ONLY heir RENAME n TO m

ALTER TABLE heir_left DROP n

ALTER TABLE heir_left ALTER id TYPE int8

ALTER TABLE heir_both DROP CONSTRAINT heir_positive

SELECT id, renamed, count(drawn) FROM heir GROUP BY 1, 2 ORDER BY 1

ALTER TABLE ONLY heir DROP renamed

ALTER TABLE heir DROP drawn, DROP CONSTRAINT heir_n_check

ALTER TABLE heir_both NO INHERIT heir_left

SELECT attrelid::regclass::text, attname, attislocal, attinhcount, attnotnull FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
    WHERE relname LIKE 'heir%' AND relkind = 'r' AND attnum > 0 AND NOT attisdropped ORDER BY 1, attnum

SELECT conrelid::regclass::text FROM pg_constraint WHERE conname = 'heir_n_check'

RESET client_min_messages

TRUNCATE ONLY heir_right

SELECT tableoid::regclass::text, * FROM heir ORDER BY 1, id

TRUNCATE heir_right

SELECT tableoid::regclass::text, * FROM heir ORDER BY 1, id

DROP TABLE heir_right

DROP TABLE heir_right CASCADE

SELECT tableoid::regclass::text, * FROM heir ORDER BY 1, id

DROP TABLE heir, heir_left, heir_late

DROP FUNCTION heir_mark, heir_bump, heir_tell

CREATE TABLE heir_keyed (k int)

CREATE TABLE heir_of_keyed () INHERITS (heir_keyed)

ALTER TABLE heir_keyed ADD PRIMARY KEY (k) DEFERRABLE

INSERT INTO heir_of_keyed VALUES (NULL)

DROP TABLE heir_of_keyed, heir_keyed
