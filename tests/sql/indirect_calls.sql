# The privileges for routines that a statement does not name, and those of the roles for all data.

CREATE ROLE indirect_guest IN ROLE pg_read_all_data, pg_write_all_data

CREATE FUNCTION is_small(int) RETURNS bool IMMUTABLE RETURN $1 < 10

CREATE FUNCTION pure_step(int, int) RETURNS int IMMUTABLE RETURN $1 + $2

CREATE FUNCTION slow_step(int, int) RETURNS int LANGUAGE plpgsql AS 'BEGIN PERFORM FROM pg_am; RETURN $1 + $2; END'

REVOKE EXECUTE ON FUNCTION is_small, pure_step, slow_step FROM PUBLIC

CREATE AGGREGATE pure_sum(int) (sfunc = pure_step, stype = int, initcond = 0)

CREATE AGGREGATE slow_sum(int) (sfunc = slow_step, stype = int, initcond = 0)

CREATE DOMAIN small AS int CHECK (is_small(VALUE))

CREATE TABLE checked (id int PRIMARY KEY CHECK (is_small(id)))

CREATE TABLE typed (id int PRIMARY KEY, a small, b int)

INSERT INTO typed VALUES (1, 1, 1), (2, 2, 2)

CREATE TABLE halves (id int PRIMARY KEY) PARTITION BY LIST (id)

CREATE TABLE checked_half PARTITION OF halves (CHECK (is_small(id))) FOR VALUES IN (1)

CREATE TABLE free_half PARTITION OF halves DEFAULT

CREATE SEQUENCE tickets

REVOKE USAGE ON TYPE small FROM PUBLIC

SET ROLE indirect_guest

SELECT has_type_privilege('small', 'USAGE'), has_sequence_privilege('tickets', 'USAGE'), has_sequence_privilege('pg_read_all_data', 'tickets', 'USAGE, UPDATE')

SELECT pure_sum(b), slow_sum(b) FROM typed

SELECT id, pure_sum(b) FROM typed GROUP BY id ORDER BY id

INSERT INTO checked VALUES (1)

UPDATE checked SET id = 2 WHERE false

UPDATE checked SET id = 2

INSERT INTO halves SELECT id FROM typed WHERE b = 2

INSERT INTO halves VALUES (1)

UPDATE halves SET id = id - 1

DELETE FROM checked

INSERT INTO typed VALUES (3, 3, 3)

UPDATE typed SET a = b

UPDATE typed SET b = a

UPDATE typed SET a = a

SELECT b::small FROM typed

RESET ROLE

ALTER AGGREGATE pure_sum(int) OWNER TO indirect_guest

ALTER AGGREGATE slow_sum(int) OWNER TO indirect_guest

SET ROLE indirect_guest

SELECT id, pure_sum(b) FROM typed GROUP BY id ORDER BY id

SELECT slow_sum(b) FROM typed

RESET ROLE

DROP OWNED BY indirect_guest

DROP ROLE indirect_guest

# A rollback restores the session's role, although a routine has changed a setting under another one.

CREATE ROLE indirect_owner

CREATE FUNCTION marked() RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN set_config('indirect.mark', '1', true); END $$

CREATE MATERIALIZED VIEW marks AS SELECT marked()

ALTER MATERIALIZED VIEW marks OWNER TO indirect_owner

BEGIN

REFRESH MATERIALIZED VIEW marks

ROLLBACK

SELECT current_user

DROP OWNED BY indirect_owner

DROP ROLE indirect_owner

DROP TABLE checked, typed, halves

DROP DOMAIN small

DROP SEQUENCE tickets

DROP FUNCTION is_small, pure_step, slow_step, marked
