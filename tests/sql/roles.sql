# Roles: made, changed, granted to each other, and dropped.
CREATE ROLE roles_ada

CREATE ROLE roles_ada

CREATE USER roles_bob CONNECTION LIMIT 3 VALID UNTIL '2030-01-01 00:00:00+00'

CREATE GROUP roles_team ROLE roles_ada

CREATE ROLE roles_dev CREATEDB CREATEROLE NOINHERIT BYPASSRLS REPLICATION IN ROLE roles_team ADMIN roles_bob

SELECT rolname, rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin, rolreplication, rolbypassrls, rolconnlimit, rolvaliduntil = '2030-01-01 00:00:00+00' FROM pg_roles WHERE rolname LIKE 'roles%' ORDER BY 1

SELECT usename, usecreatedb, usesuper, passwd FROM pg_user WHERE usename LIKE 'roles%' ORDER BY 1

SELECT r.rolname, m.rolname, g.rolname, admin_option FROM pg_auth_members JOIN pg_roles r ON r.oid = roleid JOIN pg_roles m ON m.oid = member JOIN pg_roles g ON g.oid = grantor WHERE r.rolname LIKE 'roles%' ORDER BY 1, 2

SELECT groname, array_length(grolist, 1) FROM pg_group WHERE groname LIKE 'roles%' ORDER BY 1

# test_claimed.py compares all predefined roles.
SELECT rolname FROM pg_roles WHERE rolname IN ('pg_database_owner', 'pg_monitor', 'pg_read_all_data') ORDER BY 1

CREATE ROLE pg_mine

CREATE ROLE public

CREATE ROLE roles_x LOGIN LOGIN

CREATE ROLE roles_x CONNECTION LIMIT -2

CREATE ROLE roles_x VALID UNTIL 'someday'

CREATE ROLE roles_x IN ROLE nobody_at_all

SELECT count(*) FROM pg_roles WHERE rolname = 'roles_x'

# Passwords.
ALTER ROLE roles_ada PASSWORD 'SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU='

SELECT rolpassword FROM pg_authid WHERE rolname = 'roles_ada'

SELECT passwd FROM pg_shadow WHERE usename = 'roles_bob'

ALTER ROLE roles_ada PASSWORD ''

ALTER ROLE roles_bob PASSWORD 'pencil'

SELECT rolname, rolpassword LIKE 'SCRAM-SHA-256$4096:%' FROM pg_authid WHERE rolname LIKE 'roles%' ORDER BY 1

ALTER ROLE roles_bob PASSWORD NULL

SELECT rolpassword FROM pg_authid WHERE rolname = 'roles_bob'

# Changes.
ALTER ROLE roles_ada LOGIN CREATEDB CONNECTION LIMIT 5

ALTER USER roles_ada NOCREATEDB

SELECT rolcanlogin, rolcreatedb, rolconnlimit FROM pg_roles WHERE rolname = 'roles_ada'

ALTER ROLE nobody_at_all LOGIN

ALTER ROLE pg_monitor LOGIN

ALTER ROLE roles_ada RENAME TO roles_bob

ALTER ROLE nobody_at_all RENAME TO roles_x

ALTER ROLE roles_ada RENAME TO pg_ada

ALTER ROLE postgres RENAME TO roles_x

ALTER ROLE roles_ada RENAME TO roles_eve

ALTER ROLE roles_eve RENAME TO roles_ada

ALTER ROLE roles_ada SET work_mem = '5MB'

ALTER ROLE roles_ada SET search_path = roles_ada, public

SELECT rolconfig FROM pg_roles WHERE rolname = 'roles_ada'

ALTER ROLE roles_ada RESET work_mem

SELECT setconfig FROM pg_db_role_setting JOIN pg_roles r ON r.oid = setrole WHERE rolname = 'roles_ada'

ALTER ROLE roles_ada RESET ALL

SELECT rolconfig FROM pg_roles WHERE rolname = 'roles_ada'

ALTER ROLE roles_ada SET no_such_setting = 1

COMMENT ON ROLE roles_ada IS 'the first'

SELECT shobj_description(oid, 'pg_authid') FROM pg_roles WHERE rolname = 'roles_ada'

COMMENT ON ROLE roles_ada IS NULL

SELECT shobj_description(oid, 'pg_authid') FROM pg_roles WHERE rolname = 'roles_ada'

# Members.
GRANT roles_team TO roles_bob

GRANT roles_team TO roles_bob

GRANT roles_team TO roles_bob WITH ADMIN OPTION

GRANT roles_team TO roles_bob WITH ADMIN OPTION

GRANT roles_ada TO roles_team

GRANT roles_ada TO roles_ada

GRANT nobody_at_all TO roles_ada

GRANT roles_team TO nobody_at_all

GRANT roles_team TO PUBLIC

GRANT pg_monitor TO roles_ada

GRANT pg_database_owner TO roles_ada

GRANT roles_ada TO pg_database_owner

REVOKE ADMIN OPTION FOR roles_team FROM roles_bob

SELECT m.rolname, admin_option FROM pg_auth_members JOIN pg_roles r ON r.oid = roleid JOIN pg_roles m ON m.oid = member WHERE r.rolname = 'roles_team' ORDER BY 1

REVOKE roles_team FROM roles_bob

REVOKE roles_team FROM roles_bob

ALTER GROUP roles_team ADD USER roles_bob

ALTER GROUP roles_team DROP USER roles_bob

# Another role for the session.
SELECT current_user, session_user, user, current_role

SET ROLE roles_ada

SELECT current_user, session_user, user, current_role

SHOW is_superuser

SELECT rolpassword FROM pg_authid

SELECT passwd FROM pg_shadow

SELECT count(*) > 0 FROM pg_roles

CREATE ROLE roles_x

CREATE ROLE roles_x SUPERUSER

ALTER ROLE roles_bob LOGIN

ALTER ROLE postgres LOGIN

ALTER ROLE roles_ada CREATEDB

ALTER ROLE roles_ada PASSWORD 'new'

DROP ROLE roles_bob

GRANT roles_team TO roles_bob

ALTER ROLE roles_bob SET work_mem = '5MB'

ALTER ROLE roles_ada SET work_mem = '5MB'

SET ROLE roles_team

SELECT current_user

SET ROLE nobody_at_all

RESET ROLE

SET SESSION AUTHORIZATION roles_ada

SELECT current_user, session_user

SET ROLE postgres

SET ROLE roles_team

SELECT current_user, session_user

SET ROLE roles_bob

SET ROLE NONE

SELECT current_user, session_user

RESET SESSION AUTHORIZATION

SELECT current_user, session_user

SET SESSION AUTHORIZATION nobody_at_all

BEGIN

SET LOCAL ROLE roles_ada

SELECT current_user

COMMIT

SELECT current_user

# One that may make roles, and one that may say who is in a team.
SET ROLE roles_dev

CREATE ROLE roles_x

CREATE ROLE roles_y REPLICATION

CREATE ROLE roles_y BYPASSRLS

ALTER ROLE roles_x NOLOGIN

ALTER ROLE roles_x BYPASSRLS

ALTER ROLE roles_dev LOGIN

DROP ROLE postgres

DROP ROLE roles_dev

GRANT postgres TO roles_x

RESET ROLE

SET ROLE roles_bob

GRANT roles_dev TO roles_ada

GRANT roles_team TO roles_ada

RESET ROLE

# Their end.
DROP ROLE roles_x, nobody_at_all

DROP ROLE IF EXISTS nobody_at_all

DROP ROLE postgres

DROP ROLE pg_monitor

DROP ROLE CURRENT_USER

DROP ROLE roles_x, roles_dev

DROP USER roles_ada

DROP GROUP roles_team

DROP ROLE roles_bob

SELECT count(*) FROM pg_roles WHERE rolname LIKE 'roles%'

SELECT count(*) FROM pg_auth_members JOIN pg_roles r ON r.oid = roleid WHERE rolname NOT LIKE 'pg%'

# The verifier of an empty password clears the password.

CREATE ROLE blank PASSWORD 'something'

ALTER ROLE blank PASSWORD 'SCRAM-SHA-256$4096:cGhhbnRvbS10ZXN0LXNhbHQ=$5wbxVakKNuH+oAvX6R5IwnAB/isVb9P6r9+5iiGEuI4=:WkdimmxfLa2k2bNtwvUtnUQ7FmA/nNpHo2IACBlDdmg='

SELECT rolpassword FROM pg_authid WHERE rolname = 'blank'

DROP ROLE blank
