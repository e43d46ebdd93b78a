# MAINTAIN, and the options of memberships.
CREATE ROLE newer_group

CREATE ROLE newer_member

CREATE TABLE kept (a int UNIQUE)

CREATE MATERIALIZED VIEW kept_view AS SELECT * FROM kept

GRANT MAINTAIN ON kept, kept_view TO newer_group

GRANT newer_group TO newer_member WITH INHERIT FALSE GRANTED BY postgres

SELECT inherit_option, set_option, admin_option FROM pg_auth_members WHERE member = 'newer_member'::regrole

SET SESSION AUTHORIZATION newer_member

REINDEX TABLE kept

SET ROLE newer_group

REINDEX TABLE kept

REFRESH MATERIALIZED VIEW kept_view

ANALYZE kept

BEGIN; LOCK TABLE kept; COMMIT

SELECT * FROM kept

ALTER TABLE kept ADD b int

RESET SESSION AUTHORIZATION

SELECT reltuples FROM pg_class WHERE relname = 'kept'

GRANT newer_group TO newer_member WITH INHERIT TRUE, SET FALSE, ADMIN OPTION

SELECT pg_has_role('newer_member', 'newer_group', p) FROM unnest('{member,usage,set,member with admin option}'::text[]) p

SET SESSION AUTHORIZATION newer_member

SET ROLE newer_group

SELECT has_table_privilege('kept', 'maintain')

RESET SESSION AUTHORIZATION

REVOKE INHERIT OPTION FOR newer_group FROM newer_member

SELECT has_table_privilege('newer_member', 'kept', 'maintain')

GRANT newer_group TO newer_member WITH OTHER TRUE

REVOKE ALL ON kept, kept_view FROM newer_group

DROP ROLE newer_member, newer_group

CREATE ROLE newer_janitor IN ROLE pg_maintain

CREATE TABLE swept (a int)

SELECT rolname, has_table_privilege('newer_janitor', 'swept', 'MAINTAIN'), has_table_privilege('newer_janitor', 'swept', 'SELECT') FROM pg_roles WHERE oid = 6337

SET ROLE newer_janitor

REINDEX TABLE swept

ANALYZE swept

RESET ROLE

DROP ROLE newer_janitor

DROP TABLE swept
