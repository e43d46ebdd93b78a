# Constraint triggers, which may wait for the end of their transaction.

CREATE TABLE posting (id int PRIMARY KEY, amount int)

CREATE TABLE journal (id int PRIMARY KEY)

CREATE FUNCTION balanced() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE NOTICE '% % % %', TG_NAME, TG_OP, OLD, NEW; IF (SELECT sum(amount) FROM posting) <> 0 THEN RAISE 'unbalanced'; END IF; RETURN NULL; END $$

CREATE FUNCTION noted() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE NOTICE '% % %', TG_NAME, TG_OP, NEW; IF TG_NARGS > 0 THEN EXECUTE TG_ARGV[0]; END IF; RETURN NULL; END $$

CREATE CONSTRAINT TRIGGER balance AFTER INSERT OR UPDATE OR DELETE ON posting INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION balanced()

CREATE CONSTRAINT TRIGGER large AFTER INSERT OR UPDATE OF amount ON posting FROM journal DEFERRABLE FOR EACH ROW WHEN (NEW.amount > 50) EXECUTE FUNCTION noted()

CREATE CONSTRAINT TRIGGER plain AFTER DELETE ON posting FOR EACH ROW EXECUTE FUNCTION noted()

SELECT tgname, tgdeferrable, tginitdeferred, tgconstrrelid::regclass::text, pg_get_triggerdef(t.oid), conname, contype, condeferrable, condeferred, connoinherit, conkey, pg_get_constraintdef(c.oid) FROM pg_trigger t JOIN pg_constraint c ON c.oid = tgconstraint WHERE tgrelid = 'posting'::regclass

SELECT constraint_name FROM information_schema.table_constraints WHERE table_name = 'posting' AND constraint_name NOT LIKE '%not_null'

INSERT INTO posting VALUES (1, 5)

BEGIN

INSERT INTO posting VALUES (1, 100)

INSERT INTO posting VALUES (2, -100)

COMMIT

BEGIN

DELETE FROM posting WHERE id = 1

COMMIT

TABLE posting

# SET CONSTRAINTS fires them, and a rollback makes them pending again.

BEGIN

SET CONSTRAINTS large DEFERRED

UPDATE posting SET amount = 60 WHERE id = 1

UPDATE posting SET amount = -60 WHERE id = 2

SAVEPOINT s

SET CONSTRAINTS large IMMEDIATE

SET CONSTRAINTS ALL IMMEDIATE

INSERT INTO posting VALUES (3, 1)

ROLLBACK TO s

INSERT INTO posting VALUES (4, 1)

ROLLBACK TO s

SET CONSTRAINTS plain DEFERRED

ROLLBACK TO s

ALTER TABLE posting ADD note text

ROLLBACK TO s

TRUNCATE posting

ROLLBACK TO s

DROP TABLE posting

ROLLBACK TO s

CREATE INDEX ON posting (amount)

ROLLBACK TO s

COMMIT

DO $$ BEGIN INSERT INTO posting VALUES (5, 1); SET CONSTRAINTS balance IMMEDIATE; EXCEPTION WHEN raise_exception THEN RAISE NOTICE 'caught'; END $$

DO $$ BEGIN INSERT INTO posting VALUES (5, 0); COMMIT; RAISE NOTICE 'committed'; INSERT INTO posting VALUES (6, 1); COMMIT; RAISE NOTICE 'not reached'; END $$

# A deferred trigger may defer further work.

CREATE CONSTRAINT TRIGGER post AFTER INSERT ON journal INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION noted('INSERT INTO posting VALUES (7, 1); INSERT INTO posting VALUES (8, -1)')

INSERT INTO journal VALUES (1)

TABLE posting

# The function's newest body runs.

BEGIN

INSERT INTO posting VALUES (9, 1)

CREATE OR REPLACE FUNCTION balanced() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE NOTICE 'replaced'; RETURN NULL; END $$

COMMIT

# The trigger and its constraint each have a name.

ALTER TABLE posting DROP CONSTRAINT balance

CREATE OR REPLACE TRIGGER balance AFTER INSERT ON posting FOR EACH ROW EXECUTE FUNCTION noted()

ALTER TABLE posting ADD CONSTRAINT balance CHECK (true)

ALTER TRIGGER balance ON posting RENAME TO even

ALTER TABLE posting RENAME CONSTRAINT plain TO simple

COMMENT ON CONSTRAINT simple ON posting IS 'at once'

DROP TABLE journal

SELECT tgname, conname, obj_description(c.oid, 'pg_constraint') FROM pg_trigger t JOIN pg_constraint c ON c.oid = tgconstraint WHERE tgrelid = 'posting'::regclass

# Partitions and cascades.

CREATE TABLE detail (id int, posting int REFERENCES posting ON UPDATE CASCADE) PARTITION BY LIST (id)

CREATE TABLE detail_1 PARTITION OF detail FOR VALUES IN (1)

CREATE CONSTRAINT TRIGGER late AFTER INSERT OR UPDATE ON detail DEFERRABLE FOR EACH ROW EXECUTE FUNCTION noted()

CREATE TABLE detail_2 PARTITION OF detail FOR VALUES IN (2)

BEGIN

SET CONSTRAINTS late DEFERRED

INSERT INTO detail VALUES (1, 1)

INSERT INTO detail VALUES (2, 2)

UPDATE posting SET id = 20 WHERE id = 2

COMMIT

DROP TABLE detail, posting

DROP FUNCTION balanced, noted
