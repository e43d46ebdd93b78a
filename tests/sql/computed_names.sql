# Names that a query computes, and conditions on system relations.

CREATE ROLE computed_reader

CREATE SCHEMA computed_hidden

CREATE TABLE computed_hidden.t (k serial PRIMARY KEY)

CREATE FUNCTION computed_hidden.f(int) RETURNS int RETURN 1

CREATE TABLE computed_shown (k int PRIMARY KEY)

SELECT table_name FROM information_schema.columns WHERE table_name = 'computed_shown' OR table_schema = 'computed_hidden' AND table_name = 't' ORDER BY 1

SELECT relname FROM pg_class LEFT JOIN pg_attrdef ON adrelid = pg_class.oid WHERE relname = 'computed_shown' OR adrelid = 'computed_hidden.t'::regclass ORDER BY 1

SELECT count(*) FROM information_schema._columns

SELECT pg_ts_config_is_visible(oid) FROM pg_ts_config WHERE cfgname = 'simple'

CREATE TYPE computed_hidden."M" AS ENUM ('computed_hidden.t')

CREATE FUNCTION computed_stored() RETURNS text RETURN 'computed_hidden."M"'::regtype::text || '{computed_hidden.t}'::regclass[]::text

CREATE DOMAIN computed_hidden.d AS int

SET ROLE computed_reader

SELECT to_regtype(n)::text FROM unnest(ARRAY['int ARRAY', 'text[3][]', 'varchar(2) array [4]', 'double precision []']) n

SELECT to_regtype('computed_hidden."M" ARRAY')

SELECT 1::computed_hidden.d

SELECT to_regprocedure('absent(numeric(3, 1), computed_hidden."M"[])')

SELECT * FROM json_populate_record(NULL::computed_hidden.t, '{}')

DO $$DECLARE r computed_hidden.t%ROWTYPE; BEGIN END$$

DO $$DECLARE k computed_hidden.t.k%TYPE; BEGIN END$$

CREATE FUNCTION pg_temp.f(computed_hidden.t) RETURNS int RETURN 1

CREATE FUNCTION pg_temp.f(computed_hidden.t.k%TYPE) RETURNS int RETURN 1

SELECT computed_stored()

SELECT ('computed_hidden.' || n)::regtype FROM unnest(ARRAY['"M"[]']) n

SELECT ('{computed_hidden.' || n || '}')::regclass[] FROM unnest(ARRAY['t']) n

SELECT ARRAY['computed_hidden.' || n]::regproc[] FROM unnest(ARRAY['f']) n

SELECT ('pg_catalog.' || n)::regtype::text FROM unnest(ARRAY['int4']) n

SELECT '{computed_hidden.t}'::regclass[]

SELECT 'computed_hidden.f(int)'::regprocedure

SELECT to_regclass('computed_shown')::text, to_regclass('pg_catalog.pg_class'), to_regclass('information_schema.tables'), to_regclass('absent.t')

SELECT to_regclass('computed_hidden.t')

SELECT to_regclass('computed_hidden.absent')

SELECT to_regtype('computed_hidden.absent')

SELECT to_regprocedure('computed_hidden.f(int)')

SELECT ('computed_hidden.' || 't')::regclass

SELECT has_table_privilege('computed_hidden.t', 'select')

SELECT pg_get_serial_sequence('computed_hidden.t', 'k')

DO $$BEGIN CREATE TEMP TABLE copied AS TABLE computed_hidden.t WITH NO DATA; RAISE 'created'; EXCEPTION WHEN insufficient_privilege THEN END$$

SELECT row_security_active('computed_hidden.t')

GRANT SELECT ON computed_shown, computed_hidden.t TO PUBLIC

RESET ROLE

DROP FUNCTION computed_hidden.f, computed_stored

DROP TYPE computed_hidden."M", computed_hidden.d

DROP TABLE computed_shown, computed_hidden.t

DROP SCHEMA computed_hidden

DROP ROLE computed_reader
