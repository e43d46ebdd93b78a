# GRANT and REVOKE on types and domains.
CREATE ROLE tp_role

CREATE SCHEMA tp AUTHORIZATION tp_role

CREATE TYPE tp_mood AS ENUM ('calm')

CREATE DOMAIN tp_count AS int

SET ROLE tp_role

CREATE TABLE tp.earlier (id int PRIMARY KEY, m tp_mood, n int)

GRANT USAGE ON TYPE tp_mood TO tp_role

RESET ROLE

GRANT USAGE ON TYPE missing TO tp_role

GRANT USAGE ON TYPE _tp_mood TO tp_role

GRANT USAGE ON DOMAIN tp_mood TO tp_role

GRANT SELECT ON TYPE tp_mood TO tp_role

REVOKE ALL ON TYPE tp_mood FROM PUBLIC

REVOKE USAGE ON DOMAIN tp_count FROM PUBLIC

ALTER DEFAULT PRIVILEGES REVOKE USAGE ON TYPES FROM PUBLIC

CREATE TYPE tp_pair AS (a int, b int)

ALTER DEFAULT PRIVILEGES GRANT USAGE ON TYPES TO PUBLIC

SELECT typname, typacl::text, has_type_privilege('tp_role', oid, 'USAGE') FROM pg_type WHERE typname IN ('tp_mood', '_tp_mood', 'tp_count', 'tp_pair') ORDER BY 1

SET ROLE tp_role

CREATE TABLE tp.denied (m tp_mood[])

CREATE TABLE tp.denied (n tp_count[])

ALTER TABLE tp.earlier ADD other tp_mood

ALTER TABLE tp.earlier ALTER n TYPE tp_count

CREATE VIEW tp.denied AS SELECT m FROM tp.earlier

CREATE DOMAIN tp.denied AS tp_mood

CREATE TYPE tp.denied AS (p tp_pair)

CREATE FUNCTION tp.denied(tp_count) RETURNS int LANGUAGE sql AS 'SELECT 1'

CREATE FUNCTION tp.denied() RETURNS tp_mood LANGUAGE sql AS 'SELECT NULL::tp_mood'

GRANT USAGE ON TYPE tp_mood TO tp_role

# Values and existing columns need no privilege.
INSERT INTO tp.earlier VALUES (1, 'calm'::tp_mood, 1::tp_count)

ALTER TABLE tp.earlier ALTER n TYPE bigint

RESET ROLE

GRANT USAGE ON TYPE tp_mood, tp_count TO tp_role WITH GRANT OPTION

SET ROLE tp_role

ALTER TABLE tp.earlier ADD other tp_mood

RESET ROLE

SELECT typname, typacl::text, has_type_privilege('tp_role', oid, 'USAGE') FROM pg_type WHERE typname IN ('tp_mood', '_tp_mood', 'tp_count', 'tp_pair') ORDER BY 1

DROP OWNED BY tp_role

DROP ROLE tp_role

DROP TYPE tp_mood, tp_count, tp_pair
