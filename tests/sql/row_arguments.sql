# Rows as the arguments and results of routines and aggregates.
CREATE DOMAIN ra_pos AS int NOT NULL CHECK (VALUE > 0)

CREATE TABLE ra (a ra_pos, b varchar(3))

INSERT INTO ra VALUES (1, 'x'), (2, 'y')

CREATE FUNCTION ra_first(ra) RETURNS int LANGUAGE sql AS 'SELECT $1.a'

SELECT ra_first(ROW(-1, NULL))

SELECT ra_first(ROW(3, NULL)), ra_first(NULL), ra_first(ra) FROM ra ORDER BY a

SELECT (ROW(1, 'abcdef')::ra)::text, (NULL::ra)::text

SELECT (ROW(1, 2.0)).f2, (ROW(3, true)).*

SELECT (ROW(1)).other

CREATE TYPE ra_key AS (id int)

CREATE FUNCTION ra_key_of(int) RETURNS ra_key LANGUAGE sql AS 'SELECT $1'

SELECT ra_key_of(a)::text FROM ra ORDER BY a

CREATE FUNCTION ra_keep(anyelement, anyelement) RETURNS anyelement STRICT IMMUTABLE LANGUAGE sql AS 'SELECT $1'

CREATE AGGREGATE ra_any(anyelement) (sfunc = ra_keep, stype = anyelement)

SELECT ra_any(ra ORDER BY a DESC)::text, ra_any(ROW(b, 1) ORDER BY a)::text FROM ra

CREATE FUNCTION ra_skip() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'

CREATE TRIGGER t BEFORE INSERT ON ra FOR EACH ROW WHEN (NEW.tableoid <> 0) EXECUTE FUNCTION ra_skip()

DROP AGGREGATE ra_any(anyelement)

DROP FUNCTION ra_first, ra_key_of, ra_keep, ra_skip

DROP TABLE ra

DROP TYPE ra_key, ra_pos
