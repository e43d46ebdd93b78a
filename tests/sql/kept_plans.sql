# A kept plan follows the role, the search path and the catalog.
CREATE ROLE kept_north

CREATE ROLE kept_south

CREATE SCHEMA kept_one

CREATE SCHEMA kept_two

CREATE TABLE kept_one.notes (id int PRIMARY KEY, who text)

CREATE TABLE kept_two.notes (id int PRIMARY KEY, who text)

SET search_path = kept_one

PREPARE adding AS INSERT INTO notes VALUES ($1, $2)

EXECUTE adding(1, 'first')

SET search_path = kept_two

EXECUTE adding(2, 'kept_north')

EXECUTE adding(3, 'kept_south')

TABLE kept_one.notes

GRANT USAGE ON SCHEMA kept_two TO PUBLIC

GRANT ALL ON notes TO PUBLIC

ALTER TABLE notes ENABLE ROW LEVEL SECURITY

CREATE POLICY own ON notes USING (who = current_user)

CREATE FUNCTION counted() RETURNS bigint LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT sum(id) FROM notes); END'

CREATE VIEW viewed WITH (security_invoker) AS SELECT id, current_user AS reader FROM notes

GRANT SELECT ON viewed TO PUBLIC

PREPARE plain AS SELECT id, current_user FROM notes

PREPARE calling AS SELECT id, counted() FROM notes

PREPARE viewing AS TABLE viewed

SET ROLE kept_north

EXECUTE plain

EXECUTE calling

EXECUTE viewing

EXECUTE adding(4, 'kept_south')

BEGIN

SET LOCAL ROLE kept_south

EXECUTE plain

EXECUTE calling

ROLLBACK

EXECUTE plain

SET row_security = off

EXECUTE plain

RESET row_security

RESET ROLE

DO $$BEGIN FOR n IN 1..2 LOOP PERFORM set_config('role', (ARRAY['kept_north', 'kept_south'])[n], true); RAISE NOTICE '% %', (SELECT sum(id) FROM notes), counted(); END LOOP; END$$

# Changes of the catalog.
EXECUTE calling

CREATE OR REPLACE FUNCTION counted() RETURNS bigint LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT -count(*) FROM notes); END'

EXECUTE calling

ALTER ROLE kept_north BYPASSRLS

SET ROLE kept_north

EXECUTE calling

RESET ROLE

SELECT lower('A'::varchar)

CREATE FUNCTION lower(varchar) RETURNS text LANGUAGE sql AS 'SELECT ''own'''

SELECT lower('A'::varchar)

# Settings that apply when the statement runs, or when it is prepared.
PREPARE words AS SELECT to_tsvector('cats')::text, '2024-01-01'::timestamptz, '2024-01-01'::date::timestamptz

SET default_text_search_config = simple

SET TimeZone = 'Asia/Tokyo'

EXECUTE words

CREATE TEMP TABLE notes (id int)

EXECUTE plain

ALTER TABLE notes ALTER id TYPE text

EXECUTE plain

DROP TABLE notes

# USAGE on a schema matters, and an unrelated table does not.
CREATE TYPE mood AS ENUM ('a')

SET ROLE kept_south

PREPARE placed AS SELECT '2024-01-01'::timestamptz, current_schema()

RESET ROLE

CREATE TABLE unrelated (id int PRIMARY KEY)

SET ROLE kept_south

SET TimeZone = 'UTC'

EXECUTE placed

SELECT NULL::kept_two.mood::text

SELECT current_schema()

RESET ROLE

REVOKE USAGE ON SCHEMA kept_two FROM PUBLIC

SET ROLE kept_south

SELECT NULL::kept_two.mood::text

SELECT current_schema()

RESET ROLE

RESET search_path

SET client_min_messages = warning

DROP SCHEMA kept_one, kept_two CASCADE

DROP ROLE kept_north, kept_south
