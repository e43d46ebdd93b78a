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

SET client_min_messages = warning

DROP SCHEMA stored_calls CASCADE
