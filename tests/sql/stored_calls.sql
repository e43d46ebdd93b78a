# Functions in indexes, checks, defaults, generated columns and changes of type.

CREATE SCHEMA stored_calls

SET search_path = stored_calls

CREATE FUNCTION folded(t text) RETURNS text LANGUAGE sql IMMUTABLE RETURN lower(trim(t))

CREATE FUNCTION digits(t text) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$
  BEGIN RETURN t::int; EXCEPTION WHEN invalid_text_representation THEN RETURN NULL; END $$

CREATE FUNCTION code() RETURNS text LANGUAGE plpgsql AS $$ DECLARE t text := ''; BEGIN FOR i IN 1..3 LOOP t := t || i; END LOOP; RETURN t; END $$

CREATE TABLE tags (id int PRIMARY KEY, name text CHECK (folded(name) <> ''), code text DEFAULT code(),
  number int GENERATED ALWAYS AS (digits(code)) STORED)

CREATE UNIQUE INDEX tags_folded ON tags (folded(name))

INSERT INTO tags (id, name) VALUES (1, ' Red') RETURNING *

INSERT INTO tags VALUES (2, 'Blue', 'x') RETURNING *

INSERT INTO tags VALUES (3, 'RED ')

INSERT INTO tags VALUES (3, ' ')

INSERT INTO tags VALUES (3, 'blue', '7') ON CONFLICT (folded(name)) DO UPDATE SET code = excluded.code RETURNING *

CREATE INDEX ON tags (digits(code)) WHERE digits(code) > 0

SELECT id FROM tags WHERE folded(name) = 'red' OR digits(code) = 7

CREATE INDEX ON tags (code())

DROP FUNCTION folded

ALTER FUNCTION folded RENAME TO plain

UPDATE tags SET name = 'red' WHERE id = 2

BEGIN

CREATE FUNCTION parsed(t text) RETURNS jsonb LANGUAGE plpgsql IMMUTABLE AS $$
  BEGIN RETURN t::jsonb; EXCEPTION WHEN invalid_text_representation THEN RETURN NULL; END $$

ALTER TABLE tags ADD COLUMN extra text DEFAULT '[1]'

UPDATE tags SET extra = '[' WHERE id = 1

ALTER TABLE tags ALTER COLUMN extra DROP DEFAULT, ALTER COLUMN extra TYPE jsonb USING parsed(extra)

COMMIT

SELECT * FROM tags ORDER BY id

# An IMMUTABLE function that depends on the time zone gives one value in queries, indexes, checks and columns.
SET TimeZone = 'Asia/Tokyo'

CREATE FUNCTION local_day(at timestamptz) RETURNS date IMMUTABLE LANGUAGE sql AS 'SELECT at::date'

CREATE FUNCTION is_recent(at timestamptz) RETURNS bool IMMUTABLE LANGUAGE sql AS $$SELECT at >= '2024-01-02'$$

CREATE TABLE visits (who int, at timestamptz CHECK (local_day(at) > '2024-01-01'), day date GENERATED ALWAYS AS (local_day(at)) STORED)

INSERT INTO visits VALUES (1, '2024-01-02 03:00') RETURNING day, local_day(at), is_recent(at)

CREATE UNIQUE INDEX visits_daily ON visits (who, local_day(at)) WHERE is_recent(at)

SELECT pg_get_indexdef('visits_daily'::regclass), pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = 'visits'::regclass

SELECT count(*) FROM visits WHERE who = 1 AND local_day(at) = '2024-01-02' AND is_recent(at)

INSERT INTO visits VALUES (1, '2024-01-02 15:00')

INSERT INTO visits VALUES (1, '2024-01-02 15:00'), (1, '2024-01-03 01:00') ON CONFLICT (who, local_day(at)) WHERE is_recent(at) DO NOTHING RETURNING day

DO $$BEGIN DROP FUNCTION is_recent; EXCEPTION WHEN dependent_objects_still_exist THEN RAISE NOTICE 'in use'; END$$

# A prepared statement follows the session's zone, but its literals keep their values.
PREPARE visited AS SELECT local_day(at), at > '2024-01-02 23:00' FROM visits ORDER BY at

EXECUTE visited

SET TimeZone = 'America/Lima'

EXECUTE visited

SET TimeZone = 'UTC'

EXECUTE visited

SELECT local_day(at), at > '2024-01-02 23:00' FROM visits ORDER BY at

DEALLOCATE visited

# MERGE, and an update with a BEFORE trigger, count as assigning all generated columns.
CREATE TABLE doubled (k int, n int, twice int GENERATED ALWAYS AS (2 * k) STORED)

CREATE FUNCTION announce() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE NOTICE '%', TG_NAME; RETURN NEW; END$$

CREATE TRIGGER late AFTER UPDATE OF twice ON doubled FOR EACH ROW EXECUTE FUNCTION announce()

INSERT INTO doubled VALUES (1, 1)

MERGE INTO doubled USING (SELECT) s ON true WHEN MATCHED THEN UPDATE SET n = 2

CREATE TRIGGER early BEFORE UPDATE ON doubled FOR EACH ROW EXECUTE FUNCTION announce()

UPDATE doubled SET n = 3

TABLE doubled

DROP TABLE doubled

DROP FUNCTION announce

DROP TABLE visits

DROP FUNCTION local_day, is_recent

RESET TimeZone

SET client_min_messages = warning

DROP SCHEMA stored_calls CASCADE
