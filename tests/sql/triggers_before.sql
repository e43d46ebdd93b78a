# BEFORE ROW triggers that use no table: they change, refuse or skip the row.

CREATE SCHEMA triggers_before

SET search_path = triggers_before

CREATE TABLE users (id int PRIMARY KEY, email text NOT NULL UNIQUE, version int NOT NULL CHECK (version < 5), updated timestamptz,
  host text GENERATED ALWAYS AS (split_part(email, '@', 2)) STORED)

CREATE FUNCTION normalize_user() RETURNS trigger LANGUAGE plpgsql AS $$
  BEGIN
    IF NEW.email NOT LIKE '%@%' THEN RAISE check_violation USING MESSAGE = format('bad address %L', NEW.email); END IF;
    IF NEW.email LIKE 'spam@%' THEN RETURN NULL; END IF;
    NEW.email := lower(NEW.email);
    NEW.version := CASE TG_OP WHEN 'INSERT' THEN 1 ELSE OLD.version + 1 END;
    NEW.updated = now();
    RETURN NEW;
  END $$

CREATE TRIGGER normalize BEFORE INSERT OR UPDATE ON users FOR EACH ROW EXECUTE FUNCTION normalize_user()

INSERT INTO users (id, email) VALUES (1, 'Ann@A.org') RETURNING email, version, host, updated = now()

INSERT INTO users (id, email) VALUES (2, 'Bob@b.org'), (3, 'spam@c.org'), (4, 'Di@d.org') RETURNING id

INSERT INTO users (id, email) SELECT 5, 'ANN@a.org'

INSERT INTO users (id, email) VALUES (5, 'nobody')

UPDATE users SET email = 'Ann@Z.org' WHERE id = 1 RETURNING email, version, host, updated = now()

UPDATE users SET email = 'spam@x' WHERE id = 2

UPDATE users SET updated = NULL

INSERT INTO users (id, email) VALUES (9, 'BOB@b.org') ON CONFLICT (email) DO UPDATE SET email = 'X' || excluded.email RETURNING id, email, version

INSERT INTO users (id, email) VALUES (9, 'DI@d.org') ON CONFLICT DO NOTHING

WITH changed AS (UPDATE users SET email = email WHERE id = 1 RETURNING version) SELECT * FROM changed

DO $$ BEGIN UPDATE users SET email = email WHERE id = 1; EXCEPTION WHEN check_violation THEN RAISE NOTICE '%', SQLERRM; END $$

SELECT id, email, version, host FROM users ORDER BY id

# Triggers fire in the order of their names, and each sees the row of the one before.

CREATE TABLE notes (id int PRIMARY KEY, body text, author int REFERENCES users ON DELETE SET NULL, pinned bool)

CREATE INDEX ON notes (body)

CREATE FUNCTION append() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.body := NEW.body || TG_ARGV[0]; RETURN NEW; END $$

CREATE TRIGGER b BEFORE INSERT ON notes FOR EACH ROW WHEN (NEW.body LIKE '%a') EXECUTE FUNCTION append('b')

CREATE TRIGGER a BEFORE INSERT OR UPDATE OF author ON notes FOR EACH ROW EXECUTE PROCEDURE append('a')

INSERT INTO notes VALUES (1, '', 2, true), (2, '-', 4, false), (3, '+', NULL, false)

UPDATE notes SET pinned = pinned

UPDATE notes SET author = author WHERE id = 2

DELETE FROM users WHERE id = 2

SELECT * FROM notes WHERE body IN ('aba', '-aba', '+ab') ORDER BY id

CREATE FUNCTION describe() RETURNS trigger LANGUAGE plpgsql AS $$
  BEGIN
    RAISE NOTICE '% % % % on %.% % % %: % to %', TG_NAME, TG_WHEN, TG_LEVEL, TG_OP, TG_TABLE_SCHEMA, TG_TABLE_NAME,
      TG_RELID = 'notes'::regclass, TG_NARGS, TG_ARGV[1], OLD, to_jsonb(NEW);
    IF TG_OP = 'DELETE' THEN IF OLD.pinned THEN RETURN NULL; END IF; RETURN OLD; END IF;
    IF NEW IS NOT DISTINCT FROM OLD THEN RETURN NULL; END IF;
    RETURN coalesce(NEW, OLD);
  END $$

CREATE TRIGGER z BEFORE UPDATE OR DELETE ON notes FOR EACH ROW EXECUTE FUNCTION describe(1, 'two')

UPDATE notes SET pinned = true WHERE id = 1

UPDATE notes SET pinned = NULL WHERE id = 2

DELETE FROM notes WHERE id = 1

DELETE FROM notes WHERE id = 3

DROP TRIGGER z ON notes

# A trigger may assign the key, and a foreign key checks the value that it assigned.

CREATE FUNCTION move() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.id := NEW.id + 100; NEW.author := length(NEW.body); RETURN NEW; END $$

CREATE TRIGGER move BEFORE UPDATE ON notes FOR EACH ROW WHEN (OLD.* IS DISTINCT FROM NEW.*) EXECUTE FUNCTION move()

UPDATE notes SET body = 'x' WHERE id = 1 RETURNING *

UPDATE notes SET body = 'xx' WHERE id = 101

SELECT * FROM notes WHERE id IN (1, 101)

ALTER TABLE notes DISABLE TRIGGER a

INSERT INTO notes VALUES (5, 'a') RETURNING body

SET session_replication_role = replica

INSERT INTO notes VALUES (6, 'a') RETURNING body

ALTER TABLE notes ENABLE REPLICA TRIGGER a

INSERT INTO notes VALUES (7, 'a') RETURNING body

RESET session_replication_role

CREATE TRIGGER wrong BEFORE INSERT ON users FOR EACH ROW EXECUTE FUNCTION append()

INSERT INTO users (id, email) VALUES (8, 'h@h')

CREATE OR REPLACE FUNCTION append() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN END $$

INSERT INTO users (id, email) VALUES (8, 'h@h')

SELECT append()

SET client_min_messages = warning

DROP SCHEMA triggers_before CASCADE
