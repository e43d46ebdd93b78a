# Privileges that an object's kind lacks are neither granted nor revoked.

CREATE ROLE kinds_user

CREATE SEQUENCE kinds_sequence

GRANT INSERT ON kinds_sequence TO kinds_user

SELECT has_sequence_privilege('kinds_user', 'kinds_sequence', 'usage, select, update')

GRANT SELECT, DELETE ON kinds_sequence TO kinds_user

REVOKE DELETE ON kinds_sequence FROM kinds_user

SELECT relacl::text FROM pg_class WHERE relname = 'kinds_sequence'

DROP SEQUENCE kinds_sequence

DROP ROLE kinds_user
