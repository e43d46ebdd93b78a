# A prepared statement keeps the values of its literals until its own objects or the search path change.

CREATE TABLE moments (id int PRIMARY KEY, at timestamptz)

INSERT INTO moments VALUES (1, '2024-01-02 20:00Z')

GRANT SELECT ON moments TO PUBLIC

CREATE FUNCTION day_of(timestamptz) RETURNS date IMMUTABLE LANGUAGE sql AS 'SELECT $1::date'

CREATE FUNCTION noon() RETURNS timestamptz STABLE LANGUAGE sql AS $$ SELECT timestamptz '2024-01-02 12:00' $$

CREATE FUNCTION is_late(int) RETURNS bool STABLE LANGUAGE sql AS $$ SELECT EXISTS (SELECT FROM moments WHERE id = $1 AND at > '2024-01-02 18:00') $$

SET TimeZone = 'UTC'

PREPARE plain AS SELECT timestamptz '2024-01-02 12:00', date '01/02/2024', interval '-1 2:00' FROM moments

PREPARE calling AS SELECT day_of(at), timestamptz '2024-01-02 12:00', date '01/02/2024' FROM moments

PREPARE clock AS SELECT day_of('2024-01-02 12:00'), at > 'now' FROM moments

PREPARE inlined AS SELECT noon()

PREPARE replanned(int) AS SELECT noon(), timestamptz '2024-01-02 12:00', $1

PREPARE nested AS SELECT id FROM moments WHERE is_late(id)

EXECUTE inlined

EXECUTE nested

SET TimeZone = 'America/Lima'

SET DateStyle = 'ISO, DMY'

SET IntervalStyle = sql_standard

EXECUTE calling

EXECUTE inlined

EXECUTE replanned(1)

EXECUTE nested

# Other objects do not matter, nor does the role without row security.
CREATE SEQUENCE unrelated

EXECUTE calling

EXECUTE inlined

SET ROLE pg_read_all_data

EXECUTE plain

RESET ROLE

SET row_security = off

EXECUTE plain

RESET row_security

SELECT timestamptz '2024-01-02 12:00', date '01/02/2024', interval '-1 2:00' FROM moments

UPDATE moments SET at = now()

EXECUTE clock

UPDATE moments SET at = '2024-01-02 20:00Z'

# These changes read the literals again.
SET TimeZone = 'Asia/Tokyo'

SET search_path = public, information_schema

EXECUTE calling

EXECUTE plain

SET TimeZone = 'Europe/Paris'

ALTER FUNCTION day_of STRICT

EXECUTE calling

EXECUTE plain

SET TimeZone = 'UTC'

ALTER TABLE moments ADD note text

EXECUTE calling

EXECUTE plain

# Under row security, the role matters.
ALTER TABLE moments ENABLE ROW LEVEL SECURITY

CREATE POLICY everything ON moments USING (true)

EXECUTE plain

SET TimeZone = 'Asia/Tokyo'

SET ROLE pg_read_all_data

EXECUTE plain

RESET ROLE

DEALLOCATE ALL

DROP TABLE moments

DROP SEQUENCE unrelated

DROP FUNCTION day_of, noon, is_late
