# JSON read into the rows of a composite type or a table, and changes of a type's attributes.

CREATE TYPE spot AS (x int, y numeric(3, 1))

CREATE TYPE job_spec AS (name varchar(4), payload json, due date, tries int, flags text[], place spot)

CREATE TABLE filled (id int PRIMARY KEY, note text, doc jsonb)

SELECT name, payload, due, tries, flags, place::text FROM json_populate_record(NULL::job_spec,
  '{"name": "a", "payload": {"b": [1]}, "due": "2020-01-02", "flags": ["x", null], "place": {"y": 1.26}, "other": 1}')

SELECT jsonb_populate_record((1, 2)::spot, j::jsonb)::text FROM unnest(ARRAY['{}', '{"x": null}', '{"y": "3"}', NULL]) j

SELECT * FROM jsonb_populate_recordset((7, 8)::spot, '[{"x": 1}, {"y": 2}, {}]')

SELECT (json_populate_record(NULL::spot, '{"x": 1}')).*

SELECT array(SELECT json_populate_recordset(NULL::spot, '[{"x": 1}, {"x": 2}]'))::text

SELECT * FROM json_populate_recordset(NULL::spot, NULL)

INSERT INTO filled SELECT * FROM json_populate_recordset(NULL::filled, '[{"id": 1, "doc": "s"}, {"id": 2, "note": "n"}]') RETURNING *

SELECT p.* FROM filled f, jsonb_populate_record(f, '{"note": "new"}') p

DO $$ DECLARE r filled; BEGIN r.id := 5; r := jsonb_populate_record(r, '{"note": "x"}'); RAISE NOTICE '%', r; END $$

SELECT * FROM json_populate_record(NULL::spot, '{"x": "a"}')

SELECT * FROM json_populate_record(NULL::job_spec, '{"name": "too long"}')

SELECT * FROM jsonb_populate_record(NULL::spot, '[]')

SELECT * FROM jsonb_populate_recordset(NULL::spot, '[1]')

CREATE FUNCTION first_tries(specs job_spec[]) RETURNS int LANGUAGE sql AS 'SELECT (specs[1]).tries'

ALTER TYPE job_spec ALTER ATTRIBUTE tries TYPE smallint, DROP ATTRIBUTE place, ADD ATTRIBUTE urgent bool

BEGIN

ALTER TYPE job_spec DROP ATTRIBUTE tries

ROLLBACK

SELECT * FROM json_populate_record(NULL::job_spec, '{"tries": 3, "urgent": true}')

SELECT first_tries(ARRAY[json_populate_record(NULL::job_spec, '{"tries": 3}')])

ALTER TYPE job_spec ADD ATTRIBUTE urgent int

ALTER TYPE job_spec DROP ATTRIBUTE place

ALTER TYPE job_spec ADD ATTRIBUTE self job_spec

ALTER TABLE filled ADD place spot

ALTER TYPE spot ALTER ATTRIBUTE x TYPE text

DROP TABLE filled

DROP FUNCTION first_tries

DROP TYPE job_spec, spot
