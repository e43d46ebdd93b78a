# Triggers in the catalog: their definitions, changes and dependencies.
CREATE TYPE tdefs_state AS ENUM ('new', 'done')

CREATE TABLE tdefs (id int PRIMARY KEY, a int, "B" text, state tdefs_state, twice int GENERATED ALWAYS AS (id * 2) STORED)

CREATE VIEW tdefs_view AS SELECT id FROM tdefs

CREATE SEQUENCE tdefs_numbers

CREATE FUNCTION tdefs_pass() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NEW; END $$

CREATE FUNCTION tdefs_plain() RETURNS int LANGUAGE sql AS 'SELECT 1'

SELECT relhastriggers FROM pg_class WHERE relname = 'tdefs'

CREATE TRIGGER one BEFORE UPDATE OF "B", a OR INSERT ON tdefs FOR EACH ROW EXECUTE PROCEDURE tdefs_pass('it''s', 2, word)

CREATE TRIGGER "Two" AFTER UPDATE ON tdefs REFERENCING NEW TABLE AS fresh OLD TABLE AS stale EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER three AFTER UPDATE ON tdefs FOR EACH ROW WHEN (OLD.a <> NEW.a AND NEW.state = 'done') EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER four BEFORE TRUNCATE OR DELETE ON tdefs EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER five AFTER UPDATE ON tdefs FOR EACH ROW WHEN (OLD.* IS DISTINCT FROM NEW.*) EXECUTE FUNCTION tdefs_pass()

SELECT relhastriggers FROM pg_class WHERE relname = 'tdefs'

SELECT tgname, tgfoid::regproc::text, tgtype, tgenabled, tgisinternal, tgnargs, tgattr, tgargs, tgoldtable, tgnewtable,
  pg_get_triggerdef(oid), pg_get_triggerdef(oid, true) FROM pg_trigger WHERE tgrelid = 'tdefs'::regclass

SELECT trigger_name, event_manipulation, action_order, action_condition, action_statement, action_orientation, action_timing,
  action_reference_old_table, action_reference_new_table FROM information_schema.triggers WHERE event_object_table = 'tdefs'

SELECT trigger_name, event_object_column FROM information_schema.triggered_update_columns WHERE event_object_table = 'tdefs'

# Invalid definitions.
CREATE TRIGGER one AFTER INSERT ON tdefs EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t AFTER INSERT ON tdefs_missing EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t AFTER INSERT ON tdefs EXECUTE FUNCTION tdefs_missing()

CREATE TRIGGER t AFTER INSERT ON tdefs EXECUTE FUNCTION tdefs_plain()

CREATE TRIGGER t AFTER INSERT ON tdefs_numbers EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t AFTER INSERT ON tdefs_view FOR EACH ROW EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t AFTER INSERT ON pg_class EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t INSTEAD OF INSERT ON tdefs FOR EACH ROW EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER instead INSTEAD OF INSERT ON tdefs_view FOR EACH ROW EXECUTE FUNCTION tdefs_pass()

DROP VIEW tdefs_view

CREATE TRIGGER t AFTER TRUNCATE ON tdefs FOR EACH ROW EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t AFTER UPDATE OF missing ON tdefs EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t AFTER UPDATE OF a, a ON tdefs EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t BEFORE INSERT ON tdefs REFERENCING NEW TABLE AS n EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t AFTER INSERT ON tdefs REFERENCING OLD TABLE AS n EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t AFTER DELETE ON tdefs REFERENCING NEW TABLE AS n EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t AFTER INSERT ON tdefs REFERENCING NEW ROW AS n EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t AFTER INSERT OR UPDATE ON tdefs REFERENCING NEW TABLE AS n EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t AFTER UPDATE OF a ON tdefs REFERENCING NEW TABLE AS n EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t AFTER UPDATE ON tdefs REFERENCING NEW TABLE AS n OLD TABLE AS n EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t AFTER UPDATE ON tdefs REFERENCING NEW TABLE AS n NEW TABLE AS m EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t AFTER TRUNCATE ON tdefs REFERENCING OLD TABLE AS n EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t AFTER INSERT ON tdefs FOR EACH ROW WHEN (OLD.a > 0) EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t AFTER DELETE ON tdefs FOR EACH ROW WHEN (OLD.* IS DISTINCT FROM NEW.*) EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t AFTER UPDATE ON tdefs WHEN (NEW.a > 0) EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t BEFORE UPDATE ON tdefs FOR EACH ROW WHEN (NEW.twice > 0) EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t AFTER UPDATE ON tdefs FOR EACH ROW WHEN (a > 0) EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t AFTER UPDATE ON tdefs FOR EACH ROW WHEN (NEW.a) EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t AFTER UPDATE ON tdefs FOR EACH ROW WHEN (EXISTS (SELECT 1)) EXECUTE FUNCTION tdefs_pass()

CREATE TRIGGER t AFTER UPDATE ON tdefs FOR EACH ROW WHEN (count(*) > 0) EXECUTE FUNCTION tdefs_pass()

# Changes.
COMMENT ON TRIGGER one ON tdefs IS 'the first'

COMMENT ON TRIGGER missing ON tdefs IS 'none'

ALTER TRIGGER one ON tdefs RENAME TO three

ALTER TRIGGER missing ON tdefs RENAME TO other

ALTER TRIGGER one ON tdefs RENAME TO first

ALTER TABLE tdefs DISABLE TRIGGER first, ENABLE ALWAYS TRIGGER "Two", ENABLE REPLICA TRIGGER three

ALTER TABLE tdefs DISABLE TRIGGER missing

SELECT tgname, tgenabled, obj_description(oid, 'pg_trigger') FROM pg_trigger WHERE tgrelid = 'tdefs'::regclass

ALTER TABLE tdefs DISABLE TRIGGER USER

SELECT DISTINCT tgenabled FROM pg_trigger WHERE tgrelid = 'tdefs'::regclass

CREATE OR REPLACE TRIGGER first BEFORE UPDATE OF "B" ON tdefs FOR EACH ROW EXECUTE FUNCTION tdefs_pass()

SELECT tgenabled, obj_description(oid, 'pg_trigger') FROM pg_trigger WHERE tgname = 'first'

ALTER TABLE tdefs ENABLE TRIGGER ALL

SELECT DISTINCT tgenabled FROM pg_trigger WHERE tgrelid = 'tdefs'::regclass

CREATE TABLE tdefs_child (id int PRIMARY KEY, parent int REFERENCES tdefs)

CREATE TRIGGER t AFTER DELETE ON tdefs_child EXECUTE FUNCTION tdefs_pass()

ALTER TABLE tdefs_child DISABLE TRIGGER ALL

INSERT INTO tdefs_child VALUES (1, 99)

ALTER TABLE tdefs_child ENABLE TRIGGER ALL

INSERT INTO tdefs_child VALUES (2, 99)

DROP TABLE tdefs_child

# Triggers follow their columns, types and functions.
ALTER TABLE tdefs RENAME COLUMN a TO amount

ALTER TYPE tdefs_state RENAME VALUE 'done' TO 'over'

ALTER FUNCTION tdefs_pass RENAME TO tdefs_through

CREATE OR REPLACE FUNCTION tdefs_through() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN OLD; END $$

ALTER TABLE tdefs ADD COLUMN extra serial

ALTER TABLE tdefs ALTER COLUMN extra TYPE bigint

SELECT pg_get_triggerdef(oid) FROM pg_trigger WHERE tgrelid = 'tdefs'::regclass

ALTER TABLE tdefs ALTER COLUMN amount TYPE bigint

ALTER TABLE tdefs DROP COLUMN extra

ALTER TABLE tdefs DROP COLUMN "B"

ALTER TABLE tdefs DROP COLUMN "B" CASCADE

DROP TYPE tdefs_state CASCADE

CREATE TABLE tdefs_copy (LIKE tdefs INCLUDING ALL)

SELECT tgrelid::regclass::text, tgname FROM pg_trigger WHERE tgfoid = 'tdefs_through'::regproc

# Privileges.
CREATE ROLE tdefs_user

SET ROLE tdefs_user

CREATE TRIGGER t AFTER INSERT ON tdefs EXECUTE FUNCTION tdefs_through()

RESET ROLE

GRANT TRIGGER ON tdefs TO tdefs_user

REVOKE EXECUTE ON FUNCTION tdefs_through FROM PUBLIC

SET ROLE tdefs_user

CREATE TRIGGER t AFTER INSERT ON tdefs EXECUTE FUNCTION tdefs_through()

DROP TRIGGER four ON tdefs

ALTER TRIGGER four ON tdefs RENAME TO other

ALTER TABLE tdefs DISABLE TRIGGER four

RESET ROLE

# DROP.
DROP TRIGGER missing ON tdefs

DROP TRIGGER missing ON tdefs_missing

DROP TRIGGER IF EXISTS missing ON tdefs

DROP TRIGGER IF EXISTS missing ON tdefs_missing

DROP TRIGGER IF EXISTS missing ON nowhere.tdefs

DROP TRIGGER four ON public.tdefs

DROP FUNCTION tdefs_through

DROP FUNCTION tdefs_through, tdefs_plain

DROP FUNCTION tdefs_through, tdefs_plain CASCADE

SELECT count(*) FROM pg_trigger WHERE tgrelid = 'tdefs'::regclass

DROP TABLE tdefs, tdefs_copy

DROP SEQUENCE tdefs_numbers

DROP ROLE tdefs_user
