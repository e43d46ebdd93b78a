# REASSIGN OWNED.
CREATE ROLE ro_old

CREATE ROLE ro_new

CREATE ROLE ro_other

CREATE ROLE ro_member IN ROLE ro_old, ro_new

CREATE ROLE ro_noinherit NOINHERIT IN ROLE ro_old, ro_new

CREATE SCHEMA ro AUTHORIZATION ro_old

GRANT ALL ON SCHEMA ro TO ro_other

SET ROLE ro_other

CREATE TABLE ro.others (id int PRIMARY KEY)

GRANT SELECT ON ro.others TO ro_old WITH GRANT OPTION

SET ROLE ro_old

GRANT SELECT ON ro.others TO ro_member

CREATE TABLE ro.t (id serial PRIMARY KEY, n int GENERATED ALWAYS AS IDENTITY, note text)

CREATE INDEX by_note ON ro.t (note)

CREATE TABLE ro.whole (id int PRIMARY KEY) PARTITION BY RANGE (id)

CREATE TABLE ro.low PARTITION OF ro.whole FOR VALUES FROM (0) TO (10)

CREATE TABLE ro.high PARTITION OF ro.whole DEFAULT

CREATE SEQUENCE ro.s

CREATE VIEW ro.v AS SELECT id FROM ro.t

CREATE MATERIALIZED VIEW ro.m AS SELECT 1 AS one

CREATE TYPE ro.mood AS ENUM ('ok')

CREATE TYPE ro.pair AS (a int, b int)

CREATE DOMAIN ro.positive AS int CHECK (VALUE > 0)

CREATE FUNCTION ro.who() RETURNS text LANGUAGE plpgsql SECURITY DEFINER AS 'BEGIN RETURN current_user; END'

CREATE PROCEDURE ro.p() LANGUAGE sql AS 'SELECT 1'

CREATE TEMP TABLE ro_temporary (id int)

CREATE POLICY mine ON ro.t TO ro_old USING (true)

GRANT SELECT ON ro.t TO ro_other, ro_new WITH GRANT OPTION

GRANT EXECUTE ON FUNCTION ro.who TO ro_other

ALTER DEFAULT PRIVILEGES IN SCHEMA ro GRANT SELECT ON TABLES TO ro_other

SET ROLE ro_other

GRANT SELECT ON ro.t TO ro_member, ro_old

RESET ROLE

ALTER TABLE ro.high OWNER TO ro_other

# The roles must exist, and the old ones must not be built in.
REASSIGN OWNED BY ro_old, nosuch TO ro_new

REASSIGN OWNED BY ro_old TO nosuch

REASSIGN OWNED BY PUBLIC TO ro_new

REASSIGN OWNED BY ro_old TO PUBLIC

REASSIGN OWNED BY ro_old, CURRENT_USER TO ro_new

REASSIGN OWNED BY pg_database_owner TO ro_new

REASSIGN OWNED BY ro_old TO ro_old

REASSIGN OWNED BY ro_member TO ro_new

# The caller needs the privileges of both sides, and CREATE on the database for a schema.
SET ROLE ro_old

REASSIGN OWNED BY ro_old TO ro_new

REASSIGN OWNED BY ro_new TO nosuch

SET ROLE ro_noinherit

REASSIGN OWNED BY ro_old TO ro_new

SET ROLE ro_member

DO $$ BEGIN REASSIGN OWNED BY ro_old TO ro_new; EXCEPTION WHEN insufficient_privilege THEN RAISE NOTICE '%', replace(SQLERRM, current_database(), 'this'); END $$

RESET ROLE

# It is part of its transaction.
BEGIN READ ONLY

REASSIGN OWNED BY ro_old TO ro_new

ROLLBACK

BEGIN

CREATE ROLE ro_brief

SAVEPOINT before

REASSIGN OWNED BY ro_old, ro_other, ro_old TO ro_brief

SELECT relname, relowner::regrole::text, relacl::text FROM pg_class WHERE relnamespace = 'ro'::regnamespace

SELECT ro.who()

ROLLBACK TO before

SELECT ro.who()

REASSIGN OWNED BY ro_old TO SESSION_USER

SELECT relname, relowner::regrole::text, relacl::text FROM pg_class WHERE relnamespace = 'ro'::regnamespace

ROLLBACK

# Owners and their grants change. Grants on others' objects, policies and default privileges stay.
REASSIGN OWNED BY ro_old TO ro_new

SELECT relname, relowner::regrole::text, relacl::text FROM pg_class WHERE relnamespace = 'ro'::regnamespace

SELECT relowner::regrole::text FROM pg_class WHERE oid = 'ro_temporary'::regclass

SELECT typname, typowner::regrole::text FROM pg_type WHERE typnamespace = 'ro'::regnamespace AND typname IN ('mood', '_mood', 'pair', 'positive')

SELECT proname, proowner::regrole::text, proacl::text FROM pg_proc WHERE pronamespace = 'ro'::regnamespace

SELECT nspowner::regrole::text, nspacl::text FROM pg_namespace WHERE nspname = 'ro'

SELECT roles::text FROM pg_policies WHERE schemaname = 'ro'

SELECT defaclrole::regrole::text FROM pg_default_acl WHERE defaclnamespace = 'ro'::regnamespace

SELECT ro.who()

SET ROLE ro_new

INSERT INTO ro.t (note) VALUES ('new')

SELECT * FROM ro.v

GRANT USAGE ON SCHEMA ro TO ro_old

SET ROLE ro_old

SELECT * FROM ro.v

RESET ROLE

# Only a routine's new owner needs CREATE on its schema.
ALTER SCHEMA ro OWNER TO ro_other

SET ROLE ro_member

REASSIGN OWNED BY ro_new TO ro_old

RESET ROLE

DROP ROUTINE ro.who, ro.p

SET ROLE ro_member

DO $$ BEGIN REASSIGN OWNED BY ro_new TO CURRENT_ROLE; END $$

RESET ROLE

SELECT relname, relowner::regrole::text, relacl::text FROM pg_class WHERE relnamespace = 'ro'::regnamespace

DROP ROLE ro_new

DROP TABLE ro_temporary

SET client_min_messages = warning

DROP SCHEMA ro CASCADE

RESET client_min_messages

DROP ROLE ro_old, ro_other, ro_member, ro_noinherit
