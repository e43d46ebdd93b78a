# Functions and procedures in the catalog: their definitions, changes and dependencies.
CREATE SCHEMA defs

SET search_path = defs

CREATE FUNCTION add(a int, b int DEFAULT 1) RETURNS int LANGUAGE sql IMMUTABLE STRICT AS 'SELECT a + b'

CREATE FUNCTION add(x int, y int) RETURNS int LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION add(text, VARIADIC rest text[]) RETURNS SETOF text LANGUAGE sql STABLE ROWS 5 COST 2.5
  PARALLEL SAFE AS $$ SELECT $1 $$

CREATE FUNCTION halves(n numeric(10, 2), OUT low numeric, INOUT high bigint DEFAULT 7) LANGUAGE plpgsql
  SECURITY DEFINER SET search_path = public, "My Schema", pg_temp SET timezone TO 'UTC'
  AS $$ BEGIN low := n / 2; END $$

CREATE FUNCTION listed(t varchar DEFAULT 'x', j json[] DEFAULT ARRAY[]::json[], n int DEFAULT NULL,
  d timestamptz DEFAULT now(), m int DEFAULT -1) RETURNS TABLE (k int, "V" text) LANGUAGE sql AS $function$ SELECT 1, '$function'::text $function$

CREATE FUNCTION first_of(anyarray) RETURNS anyelement LANGUAGE sql LEAKPROOF AS 'SELECT $1[1]'

CREATE PROCEDURE pay(amount int, OUT total int) LANGUAGE plpgsql AS $$ BEGIN total := amount; END $$

CREATE PROCEDURE nothing() LANGUAGE sql AS ''

CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NEW; END $$

SELECT oid::regprocedure::text, oid::regproc::text, prokind, prosecdef, proleakproof, proisstrict, proretset, provolatile,
  proparallel, pronargs, pronargdefaults, procost, prorows, provariadic, prorettype::regtype, proargtypes, proallargtypes,
  proargmodes, proargnames, prosrc, proconfig, proacl::text, (SELECT lanname FROM pg_language l WHERE l.oid = prolang)
  FROM pg_proc WHERE pronamespace = 'defs'::regnamespace

SELECT pg_get_functiondef(oid), pg_get_function_arguments(oid), pg_get_function_identity_arguments(oid),
  pg_get_function_result(oid), pg_get_function_sqlbody(oid), pg_function_is_visible(oid), pg_get_function_arg_default(oid, 2)
  FROM pg_proc WHERE pronamespace = 'defs'::regnamespace

SELECT routine_name, routine_type, data_type, type_udt_schema, type_udt_name, dtd_identifier, routine_body, routine_definition,
  external_language, parameter_style, is_deterministic, sql_data_access, is_null_call, security_type
  FROM information_schema.routines WHERE routine_schema = 'defs'

SELECT routine_name, ordinal_position, parameter_mode, parameter_name, p.data_type, p.udt_name, parameter_default
  FROM information_schema.parameters p JOIN information_schema.routines r USING (specific_name) WHERE routine_schema = 'defs'

SELECT 'halves'::regproc::text, 'defs.add(int, int4)'::regprocedure::text, to_regproc('add') IS NULL, to_regprocedure('add(int)') IS NULL

SELECT 'add'::regproc

RESET search_path

SELECT 'defs.pay'::regproc::text, 'defs.pay(int)'::regprocedure::text, pg_function_is_visible('defs.pay'::regproc), to_regproc('pay') IS NULL

# Invalid definitions.
CREATE FUNCTION nowhere.f() RETURNS int LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION defs_f() RETURNS int AS 'SELECT 1'

CREATE FUNCTION defs_f() RETURNS int LANGUAGE cobol AS 'SELECT 1'

CREATE FUNCTION defs_f() RETURNS int LANGUAGE sql

CREATE FUNCTION defs_f() RETURNS int LANGUAGE sql AS 'a', 'b'

CREATE FUNCTION defs_f() RETURNS int LANGUAGE sql AS 'SELECT 1' RETURN 1

CREATE FUNCTION defs_f() RETURNS int LANGUAGE plpgsql RETURN 1

CREATE FUNCTION defs_f() LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION defs_f(nothing) RETURNS int LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION defs_f() RETURNS nothing LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION defs_f(SETOF int) RETURNS int LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION defs_f(a int, a text) RETURNS int LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION defs_f(VARIADIC a int) RETURNS int LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION defs_f(VARIADIC a int[], b int) RETURNS int LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION defs_f(a int DEFAULT 1, b int) RETURNS int LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION defs_f(OUT a int DEFAULT 1) LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION defs_f(a int DEFAULT 'x') RETURNS int LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION defs_f(a int DEFAULT true) RETURNS int LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION defs_f(a int DEFAULT (SELECT 1)) RETURNS int LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION defs_f(a int DEFAULT b) RETURNS int LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION defs_f(OUT a int) RETURNS text LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION defs_f(OUT a int, OUT b int) RETURNS int LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION defs_f(int) RETURNS anyelement LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION defs_f(anyelement) RETURNS anycompatible LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION defs_f(anyelement) RETURNS int RETURN 1

CREATE FUNCTION defs_f() RETURNS trigger LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION defs_f(record) RETURNS int LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION defs_f(trigger) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 1; END'

CREATE FUNCTION defs_f(int) RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'

CREATE FUNCTION defs_f() RETURNS int LANGUAGE sql STABLE IMMUTABLE AS 'SELECT 1'

CREATE FUNCTION defs_f() RETURNS int LANGUAGE sql COST 0 AS 'SELECT 1'

CREATE FUNCTION defs_f() RETURNS int LANGUAGE sql ROWS 3 AS 'SELECT 1'

CREATE FUNCTION defs_f() RETURNS int LANGUAGE sql PARALLEL often AS 'SELECT 1'

CREATE FUNCTION defs_f() RETURNS int LANGUAGE sql SET no_such_setting = 1 AS 'SELECT 1'

CREATE PROCEDURE defs_f() LANGUAGE sql STRICT AS 'SELECT 1'

CREATE PROCEDURE defs_f(a int DEFAULT 1, OUT b int) LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION defs_f() RETURNS int LANGUAGE sql AS $$ SELECT 1 FORM x y $$

CREATE FUNCTION defs_f() RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN 1 + + FROM; END $$

CREATE FUNCTION defs_f() RETURNS int LANGUAGE plpgsql AS $$ BEGIN UPDATE t SET WHERE a; END $$

CREATE FUNCTION defs_f() RETURNS int LANGUAGE plpgsql AS $$ BEGIN missing := 1; END $$

CREATE FUNCTION defs_f() RETURNS int LANGUAGE c AS 'library', 'symbol'

SET check_function_bodies = off

CREATE FUNCTION defs_f() RETURNS int LANGUAGE plpgsql AS $$ BEGIN missing := 1; END $$

CREATE OR REPLACE FUNCTION defs_f() RETURNS int LANGUAGE sql AS $$ SELECT 1 FORM x y $$

RESET check_function_bodies

# OR REPLACE keeps the calls valid.
CREATE OR REPLACE FUNCTION defs_f() RETURNS bigint LANGUAGE sql AS 'SELECT 1'

CREATE OR REPLACE FUNCTION defs_f() RETURNS SETOF int LANGUAGE sql AS 'SELECT 1'

CREATE OR REPLACE PROCEDURE defs_f() LANGUAGE sql AS 'SELECT 1'

CREATE OR REPLACE FUNCTION defs.add(x int, b int DEFAULT 1) RETURNS int LANGUAGE sql AS 'SELECT 1'

CREATE OR REPLACE FUNCTION defs.add(a int, b int) RETURNS int LANGUAGE sql AS 'SELECT 1'

CREATE OR REPLACE FUNCTION defs.halves(n numeric, OUT other numeric, INOUT high bigint DEFAULT 7) LANGUAGE sql AS 'SELECT 1.0, 1::int8'

CREATE OR REPLACE PROCEDURE defs.pay(amount int) LANGUAGE sql AS 'SELECT 1'

COMMENT ON FUNCTION defs.add(int, int) IS 'adds'

CREATE OR REPLACE FUNCTION defs.add(a int DEFAULT 0, b int DEFAULT 2) RETURNS int LANGUAGE sql AS 'SELECT a - b'

SELECT pg_get_functiondef(oid), obj_description(oid, 'pg_proc') FROM pg_proc WHERE oid = 'defs.add(int, int)'::regprocedure

# ALTER.
ALTER FUNCTION defs_f STABLE STRICT SECURITY DEFINER COST 3 PARALLEL RESTRICTED SET search_path = pg_catalog, pg_temp SET lock_timeout = '1s'

SELECT pg_get_functiondef('defs_f'::regproc)

ALTER ROUTINE defs_f() CALLED ON NULL INPUT RESET search_path SET datestyle FROM CURRENT

SELECT proisstrict, proconfig FROM pg_proc WHERE proname = 'defs_f'

ALTER FUNCTION defs_f() RESET ALL

SELECT proconfig FROM pg_proc WHERE proname = 'defs_f'

ALTER FUNCTION defs_f() ROWS 4

ALTER FUNCTION defs_f(int) STABLE

ALTER FUNCTION defs_missing STABLE

ALTER FUNCTION defs.add STABLE

ALTER PROCEDURE defs_f() SECURITY DEFINER

ALTER FUNCTION defs.pay(int) SECURITY DEFINER

ALTER PROCEDURE defs.pay(int, int) SECURITY DEFINER

ALTER PROCEDURE defs.pay(IN int, OUT int) STABLE

ALTER FUNCTION defs_f() RENAME TO stamp

ALTER FUNCTION stamp() SET SCHEMA defs

ALTER FUNCTION stamp() RENAME TO defs_g

ALTER FUNCTION defs_g SET SCHEMA defs

ALTER FUNCTION defs.defs_g SET SCHEMA nowhere

ALTER FUNCTION defs.defs_g RENAME TO nothing

BEGIN; DROP FUNCTION defs.defs_g; ROLLBACK

ALTER SCHEMA defs RENAME TO defs_moved

SELECT 'defs_moved.defs_g'::regproc::text

ALTER SCHEMA defs_moved RENAME TO defs

# Privileges.
CREATE ROLE defs_user

GRANT USAGE, CREATE ON SCHEMA defs TO defs_user

SELECT has_function_privilege('defs_user', 'defs.defs_g()', 'execute'), has_function_privilege('lower(text)', 'execute')

REVOKE ALL ON FUNCTION defs.defs_g() FROM PUBLIC

SELECT has_function_privilege('defs_user', oid, 'execute'), proacl::text FROM pg_proc WHERE proname = 'defs_g'

SELECT has_function_privilege('defs.defs_g()', 'select')

GRANT SELECT ON FUNCTION defs.defs_g() TO defs_user

GRANT EXECUTE ON TABLE pg_class TO defs_user

GRANT EXECUTE ON FUNCTION defs.pay(int) TO defs_user

GRANT EXECUTE ON ALL PROCEDURES IN SCHEMA defs TO defs_user WITH GRANT OPTION

SELECT proname, proacl::text FROM pg_proc WHERE pronamespace = 'defs'::regnamespace

SET ROLE defs_user

CREATE FUNCTION defs.own() RETURNS int LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION public.own() RETURNS int LANGUAGE sql AS 'SELECT 1'

ALTER FUNCTION defs.own LEAKPROOF

CREATE OR REPLACE FUNCTION defs.defs_g() RETURNS int LANGUAGE sql AS 'SELECT 1'

ALTER FUNCTION defs.defs_g STABLE

ALTER FUNCTION defs.own OWNER TO postgres

DROP PROCEDURE defs.pay

GRANT EXECUTE ON FUNCTION defs.defs_g TO defs_user

RESET ROLE

REVOKE ALL ON SCHEMA defs FROM defs_user

DROP ROLE defs_user

REVOKE ALL ON ALL ROUTINES IN SCHEMA defs FROM defs_user

ALTER FUNCTION defs.own OWNER TO postgres

DROP ROLE defs_user

# DROP, and the objects that a signature depends on.
DROP FUNCTION defs_missing(int, text)

DROP PROCEDURE defs_missing

DROP FUNCTION IF EXISTS defs_missing(int, text), defs_missing, nowhere.f(), defs_missing(nothing), defs.own

DROP ROUTINE IF EXISTS defs_missing(varchar[])

DROP FUNCTION IF EXISTS defs.add

DROP FUNCTION IF EXISTS defs.nothing()

DROP ROUTINE defs.nothing(), defs.defs_g, defs.defs_g()

CREATE TYPE defs_mood AS ENUM ('sad', 'glad')

CREATE TABLE defs_people (id int PRIMARY KEY, name varchar(9))

CREATE VIEW defs_names AS SELECT name FROM defs_people

CREATE FUNCTION defs_cheer(m defs_mood DEFAULT 'sad') RETURNS int LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION defs_moods() RETURNS defs_mood[] LANGUAGE sql AS 'SELECT NULL::defs_mood[]'

CREATE FUNCTION defs_find(p defs_people, n defs_people.name%TYPE) RETURNS SETOF defs_people LANGUAGE sql AS 'SELECT * FROM defs_people'

CREATE FUNCTION defs_named() RETURNS defs_names LANGUAGE sql AS 'SELECT * FROM defs_names'

ALTER TYPE defs_mood RENAME VALUE 'sad' TO 'low'

SELECT oid::regprocedure::text, pg_get_function_arguments(oid), pg_get_function_result(oid), format_type(prorettype, NULL)
  FROM pg_proc WHERE proname LIKE 'defs\_%'

SELECT 'defs_find(defs_people, varchar)'::regprocedure::text

DROP TYPE defs_mood

DROP TYPE defs_mood CASCADE

DROP VIEW defs_names

ALTER TABLE defs_people DROP COLUMN name CASCADE

DROP TABLE defs_people

DROP TABLE defs_people CASCADE

SELECT count(*) FROM pg_proc WHERE proname LIKE 'defs\_%'

CREATE FUNCTION pg_temp.defs_scratch() RETURNS int LANGUAGE sql AS 'SELECT 1'

DROP FUNCTION defs_scratch

COMMENT ON FUNCTION pg_temp.defs_scratch IS 'short-lived'

DISCARD TEMP

SELECT count(*) FROM pg_proc WHERE proname = 'defs_scratch'

DROP SCHEMA defs

DROP SCHEMA defs CASCADE
