# Deferrable UNIQUE and PRIMARY KEY constraints.

CREATE TABLE seat (id int PRIMARY KEY, place int UNIQUE DEFERRABLE, tag text, CONSTRAINT one_tag UNIQUE (tag) INITIALLY DEFERRED)

INSERT INTO seat VALUES (1, 1, 'a'), (2, 2, 'b'), (3, 3, NULL), (4, NULL, NULL)

INSERT INTO seat VALUES (5, 1, 'e')

INSERT INTO seat VALUES (5, 7, 'e'), (6, 7, 'f')

UPDATE seat SET place = place + 1

UPDATE seat SET place = 3 WHERE id = 1

UPDATE seat SET id = id + 10

WITH gone AS (DELETE FROM seat WHERE id = 13) INSERT INTO seat VALUES (15, 4, 'e')

MERGE INTO seat USING (VALUES (11, 3), (12, 2)) s (i, p) ON id = i WHEN MATCHED THEN UPDATE SET place = p

TABLE seat

# Until the check, queries see the duplicates.

BEGIN

UPDATE seat SET tag = 'a' WHERE id = 12

SELECT id FROM seat WHERE tag = 'a'

SELECT s.id FROM (VALUES ('a')) v (t) JOIN seat s ON s.tag = v.t

SELECT DISTINCT tag FROM seat

UPDATE seat SET tag = 'b' WHERE id = 11

COMMIT

BEGIN

INSERT INTO seat VALUES (20, 20, 'a')

COMMIT

BEGIN

SET CONSTRAINTS seat_place_key DEFERRED

INSERT INTO seat VALUES (20, 2, 'z')

SET CONSTRAINTS one_tag IMMEDIATE

SAVEPOINT s

SET CONSTRAINTS ALL IMMEDIATE

ROLLBACK TO s

UPDATE seat SET tag = 'a' WHERE id = 20

ROLLBACK TO s

DELETE FROM seat WHERE id = 12

SET CONSTRAINTS ALL IMMEDIATE

ROLLBACK TO s

COMMIT

TABLE seat

# They are no arbiters, and cannot be referenced.

INSERT INTO seat VALUES (30, 30) ON CONFLICT (place) DO NOTHING

INSERT INTO seat VALUES (30, 30) ON CONFLICT DO NOTHING

INSERT INTO seat VALUES (30, 30) ON CONFLICT ON CONSTRAINT one_tag DO NOTHING

INSERT INTO seat VALUES (11, 2) ON CONFLICT (id) DO UPDATE SET place = excluded.place

CREATE TABLE ticket (place int REFERENCES seat (place))

ALTER TABLE seat ALTER CONSTRAINT one_tag NOT DEFERRABLE

DROP INDEX one_tag

# A foreign key's action may repeat a value.

CREATE TABLE ticket (id int PRIMARY KEY, seat int DEFAULT 11 REFERENCES seat ON DELETE SET DEFAULT UNIQUE DEFERRABLE)

INSERT INTO ticket VALUES (1, 11), (2, 12)

DELETE FROM seat WHERE id = 12

BEGIN

SET CONSTRAINTS ALL DEFERRED

DELETE FROM seat WHERE id = 12

COMMIT

DROP TABLE ticket

# Primary keys.

CREATE TABLE ranked (rank int PRIMARY KEY DEFERRABLE, name text)

INSERT INTO ranked VALUES (1, 'a'), (2, 'b'), (3, 'c')

UPDATE ranked SET rank = 4 - rank

INSERT INTO ranked VALUES (1, 'd')

INSERT INTO ranked VALUES (NULL, 'd')

BEGIN

SET CONSTRAINTS ranked_pkey DEFERRED

UPDATE ranked SET rank = 2 WHERE name = 'a'

SELECT name FROM ranked WHERE rank = 2

UPDATE ranked SET rank = 3 WHERE name = 'b'

COMMIT

SELECT name FROM ranked GROUP BY rank

ALTER TABLE ranked ALTER rank DROP NOT NULL

ALTER TABLE ranked ADD PRIMARY KEY (name)

ALTER TABLE seat ADD PRIMARY KEY (id) DEFERRABLE

CREATE TABLE ticket (rank int REFERENCES ranked)

CREATE TABLE ranked_too (LIKE ranked INCLUDING ALL)

COMMENT ON CONSTRAINT ranked_pkey ON ranked IS 'may repeat'

# Adding one checks the existing rows.

CREATE TABLE late (id int NOT NULL, a int, "B" bool, n numeric)

INSERT INTO late VALUES (1, 1, true, 1.1), (2, 1, true, 1.2), (3, NULL, false, NULL), (4, NULL, false, NULL)

ALTER TABLE late ADD UNIQUE (a, "B") DEFERRABLE

ALTER TABLE late ADD UNIQUE NULLS NOT DISTINCT (n) DEFERRABLE

ALTER TABLE late ADD PRIMARY KEY (id, a) DEFERRABLE

ALTER TABLE late ADD c int DEFAULT 1 UNIQUE DEFERRABLE

ALTER TABLE late ADD UNIQUE (n) INCLUDE (a) DEFERRABLE INITIALLY DEFERRED

ALTER TABLE late ALTER n TYPE int

CREATE UNIQUE INDEX late_id ON late (id)

ALTER TABLE late ADD CONSTRAINT late_key PRIMARY KEY USING INDEX late_id DEFERRABLE

UPDATE late SET id = 2 WHERE id = 1

DELETE FROM late WHERE id IN (1, 3)

ALTER TABLE late ADD UNIQUE NULLS NOT DISTINCT (a) DEFERRABLE

UPDATE late SET a = NULL

# Partitions.

CREATE TABLE split (k int, n int, PRIMARY KEY (k) DEFERRABLE) PARTITION BY RANGE (k)

CREATE TABLE split_low PARTITION OF split FOR VALUES FROM (0) TO (10)

CREATE TABLE split_high PARTITION OF split DEFAULT

ALTER TABLE split ADD UNIQUE (n) DEFERRABLE

INSERT INTO split VALUES (9, 1), (10, 2), (11, 3)

UPDATE split SET k = k + 1

INSERT INTO split VALUES (10, 4)

BEGIN

SET CONSTRAINTS split_pkey DEFERRED

UPDATE split SET k = 1

COMMIT

SELECT conname, contype, condeferrable, condeferred, pg_get_constraintdef(c.oid), obj_description(c.oid, 'pg_constraint'), indisunique, indisprimary, indimmediate, pg_get_indexdef(indexrelid) FROM pg_constraint c JOIN pg_index ON indexrelid = conindid WHERE conrelid::regclass::text IN ('seat', 'ranked', 'ranked_too', 'late', 'split', 'split_low')

ALTER TABLE ranked DROP CONSTRAINT ranked_pkey

INSERT INTO ranked VALUES (1, 'again')

DROP TABLE seat, ranked, ranked_too, late, split
