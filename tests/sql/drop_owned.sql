# DROP OWNED.
CREATE ROLE do_owner

CREATE ROLE do_other

CREATE ROLE do_member IN ROLE do_owner

CREATE SCHEMA do_shared

GRANT ALL ON SCHEMA do_shared TO do_owner, do_other

CREATE SCHEMA do_own AUTHORIZATION do_owner

CREATE TABLE do_kept (id int PRIMARY KEY, n int)

GRANT SELECT, REFERENCES ON do_kept TO do_owner WITH GRANT OPTION

CREATE VIEW do_columns AS SELECT 1 AS n

GRANT SELECT (n) ON do_columns TO do_owner

CREATE POLICY alone ON do_kept TO do_owner USING (true)

CREATE POLICY shared ON do_kept TO do_owner, do_other USING (true)

CREATE STATISTICS do_statistics ON id, n FROM do_kept

ALTER STATISTICS do_statistics OWNER TO do_owner

ALTER DEFAULT PRIVILEGES IN SCHEMA do_shared GRANT SELECT ON TABLES TO do_owner

SET ROLE do_owner

GRANT SELECT ON do_kept TO do_other

ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO PUBLIC

CREATE TYPE do_shared.mood AS ENUM ('calm')

CREATE DOMAIN do_shared.moods AS do_shared.mood

CREATE COLLATION do_shared.bytes FROM "C"

CREATE TABLE do_shared.do_table (id serial PRIMARY KEY REFERENCES do_kept, m do_shared.moods)

CREATE FUNCTION do_shared.of_row(do_shared.do_table) RETURNS int LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION do_shared.one() RETURNS int IMMUTABLE RETURN 1

ALTER TABLE do_shared.do_table ADD CHECK (id >= do_shared.one())

CREATE VIEW do_own.do_view AS SELECT id FROM do_shared.do_table

RESET ROLE

# Wrong roles, and missing rights.
DROP OWNED BY missing

DROP OWNED BY PUBLIC

DROP OWNED BY postgres

SET ROLE do_other

DROP OWNED BY do_owner

RESET ROLE

# The role's objects may depend on each other.
BEGIN

DROP OWNED BY do_owner

SELECT relname, relacl::text FROM pg_class WHERE relname LIKE 'do\_%' AND relkind IN ('r', 'v', 'S', 'm') ORDER BY 1

SELECT polname, polroles::regrole[]::text FROM pg_policy WHERE polrelid = 'do_kept'::regclass

SELECT count(*) FROM pg_default_acl WHERE defaclacl::text LIKE '%do\_o%'

DROP ROLE do_owner

ROLLBACK

# Those of other roles need CASCADE.
CREATE VIEW do_reader AS SELECT id FROM do_own.do_view

DROP OWNED BY do_owner

BEGIN

DROP OWNED BY do_owner CASCADE

SELECT relname, relacl::text FROM pg_class WHERE relname LIKE 'do\_%' AND relkind IN ('r', 'v', 'S', 'm') ORDER BY 1

ROLLBACK

DROP VIEW do_reader

CREATE SEQUENCE do_own.do_guest

DROP OWNED BY do_owner RESTRICT

ALTER SEQUENCE do_own.do_guest OWNER TO do_other

ALTER TABLE do_kept ALTER n SET DEFAULT do_shared.one()

DROP OWNED BY do_owner, do_other

ALTER TABLE do_kept ALTER n DROP DEFAULT, ADD m do_shared.mood

DROP OWNED BY do_owner, do_other

DROP OWNED BY do_owner, do_other CASCADE

INSERT INTO do_kept VALUES (1, 1) RETURNING *

DELETE FROM do_kept

# A member drops objects too, but cannot revoke another role's grants.
GRANT ALL ON SCHEMA do_shared TO do_owner

SET ROLE do_owner

CREATE SEQUENCE do_shared.do_sequence

SET ROLE do_member

DROP OWNED BY do_owner

RESET ROLE

SELECT relname, relacl::text FROM pg_class WHERE relname LIKE 'do\_%' AND relkind IN ('r', 'v', 'S', 'm') ORDER BY 1

DROP OWNED BY do_owner, do_member

DROP ROLE do_owner, do_other, do_member

DROP VIEW do_columns

DROP SCHEMA do_shared
