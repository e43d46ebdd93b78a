# Deferred keys are checked between deferred triggers, in the order of their events.

CREATE TABLE owner (id int PRIMARY KEY)

CREATE TABLE pet (id int PRIMARY KEY, owner int CONSTRAINT owned REFERENCES owner INITIALLY DEFERRED)

CREATE TABLE seat (id int PRIMARY KEY, place int UNIQUE INITIALLY DEFERRED)

CREATE TABLE chore (id int PRIMARY KEY, command text)

CREATE FUNCTION do_chore() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE NOTICE '%', NEW.id; EXECUTE NEW.command; RETURN NULL; END $$

CREATE CONSTRAINT TRIGGER chores AFTER INSERT ON chore INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION do_chore()

# Only an earlier trigger can repair a key.
DO $$ BEGIN INSERT INTO pet VALUES (1, 1); INSERT INTO chore VALUES (1, 'INSERT INTO owner VALUES (1)'); END $$

DO $$ BEGIN INSERT INTO chore VALUES (2, 'INSERT INTO owner VALUES (2)'); INSERT INTO pet VALUES (2, 2); INSERT INTO chore VALUES (3, 'SELECT'); END $$

DO $$ BEGIN INSERT INTO chore VALUES (4, 'SELECT'); DELETE FROM owner WHERE id = 2; INSERT INTO chore VALUES (5, 'DELETE FROM pet'); END $$

DO $$ BEGIN INSERT INTO seat VALUES (1, 1), (2, 1); INSERT INTO chore VALUES (6, 'UPDATE seat SET place = id'); END $$

DO $$ BEGIN INSERT INTO chore VALUES (7, 'UPDATE seat SET place = id'); INSERT INTO seat VALUES (3, 3), (4, 3); END $$

DO $$ BEGIN FOR n IN 10..12 LOOP INSERT INTO chore VALUES (n, format('INSERT INTO owner VALUES (%s)', n)); INSERT INTO pet VALUES (n, n); END LOOP; END $$

# A trigger's own writes are checked after the triggers that were waiting.
DO $$ BEGIN INSERT INTO chore VALUES (13, 'INSERT INTO pet VALUES (13, 13)'); INSERT INTO pet VALUES (14, 2); INSERT INTO chore VALUES (14, 'INSERT INTO owner VALUES (13)'); END $$

# SET CONSTRAINTS checks only the keys that it names.
BEGIN

INSERT INTO pet VALUES (20, 20)

INSERT INTO chore VALUES (20, 'INSERT INTO owner VALUES (20)')

SAVEPOINT s

SET CONSTRAINTS ALL IMMEDIATE

ROLLBACK TO s

SET CONSTRAINTS chores, owned IMMEDIATE

ROLLBACK TO s

SET CONSTRAINTS chores IMMEDIATE

COMMIT

# The events of a statement's calls precede its own.
CREATE FUNCTION promised(n int) RETURNS int LANGUAGE sql AS $$ INSERT INTO chore VALUES (n, format('INSERT INTO owner VALUES (%s)', n)) RETURNING id $$

INSERT INTO pet SELECT n, promised(n) FROM generate_series(21, 23) n

# The names decide among the triggers of one row.
CREATE FUNCTION adopt() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO owner VALUES (NEW.id); RETURN NULL; END $$

CREATE CONSTRAINT TRIGGER adopt AFTER INSERT ON pet INITIALLY DEFERRED FOR EACH ROW WHEN (NEW.id < 100) EXECUTE FUNCTION adopt()

INSERT INTO pet VALUES (30, 30)

INSERT INTO pet VALUES (31, 2), (32, 31)

INSERT INTO pet VALUES (33, 2), (100, 33)

ALTER TRIGGER adopt ON pet RENAME TO "Adopt"

INSERT INTO pet VALUES (34, 34), (35, 35)

# An update of any column postpones the check of a new row.
CREATE TABLE toy (id int, owner int REFERENCES owner INITIALLY DEFERRED, note text) PARTITION BY RANGE (id)

CREATE TABLE small_toy PARTITION OF toy FOR VALUES FROM (0) TO (100)

CREATE TABLE large_toy PARTITION OF toy DEFAULT

DO $$ BEGIN INSERT INTO toy VALUES (50, 50); PERFORM promised(50); END $$

DO $$ BEGIN INSERT INTO toy VALUES (51, 51); PERFORM promised(51); UPDATE small_toy SET note = 'new'; END $$

DO $$ DECLARE n int := 52; BEGIN INSERT INTO toy VALUES (n, n); PERFORM promised(n); UPDATE toy SET note = 'new' WHERE id = n; END $$

DO $$ BEGIN INSERT INTO toy VALUES (53, 53); PERFORM promised(53); MERGE INTO toy USING (SELECT) s ON id = 53 WHEN MATCHED THEN UPDATE SET note = 'new'; END $$

DO $$ BEGIN INSERT INTO toy VALUES (54, 54); PERFORM promised(54); UPDATE toy SET id = 154 WHERE id = 54; END $$

TABLE toy

DROP TABLE toy

# A trigger that another one defers comes too late to repair a key.
DO $$ BEGIN INSERT INTO chore VALUES (80, $c$INSERT INTO chore VALUES (81, 'DELETE FROM seat WHERE id = 81')$c$); INSERT INTO seat VALUES (80, 80), (81, 80); END $$

# A check is no write.
DO $$ BEGIN INSERT INTO seat VALUES (90, 90); INSERT INTO chore VALUES (90, 'SELECT'); SET LOCAL transaction_read_only = on; END $$

# A dropped key needs no check.
DO $$ BEGIN UPDATE pet SET owner = 2 WHERE false; ALTER TABLE pet DROP CONSTRAINT owned; INSERT INTO chore VALUES (40, 'SELECT'); END $$

TABLE pet

TABLE owner

TABLE seat

DROP TABLE pet, owner, seat, chore

DROP FUNCTION do_chore, promised, adopt
