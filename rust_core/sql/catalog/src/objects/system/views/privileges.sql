-- The views of information_schema on roles and their privileges.

CREATE VIEW information_schema.enabled_roles WITH (oid = 13325) AS
SELECT r.rolname::name AS role_name
FROM pg_roles r
WHERE pg_has_role(r.oid, 'USAGE');

CREATE VIEW information_schema.applicable_roles WITH (oid = 13236) AS
SELECT
    pg_get_userbyid(m.member)::name AS grantee,
    pg_get_userbyid(m.roleid)::name AS role_name,
    CASE WHEN m.admin_option THEN 'YES' ELSE 'NO' END::varchar(3) AS is_grantable
FROM pg_auth_members m
WHERE pg_has_role(m.member, 'USAGE')
UNION
SELECT pg_get_userbyid(d.datdba), 'pg_database_owner', 'NO'::varchar(3)
FROM pg_database d
WHERE d.datname = current_database() AND pg_has_role(d.datdba, 'USAGE');

CREATE VIEW information_schema.administrable_role_authorizations WITH (oid = 13241) AS
SELECT * FROM applicable_roles WHERE is_grantable = 'YES';

-- The access control list of each object, and the letters of the privileges that hold while the list is NULL.
CREATE VIEW information_schema._acls WITH (oid = 13708) AS
SELECT
    'TABLE'::text AS kind,
    r.oid::oid AS oid,
    r.schema::name AS schema,
    r.name::name AS name,
    r.owner::oid AS owner,
    r.acl::text[] AS acl,
    'arwdDxt'::text AS owner_default,
    ''::text AS public_default
FROM _relations r
WHERE r.kind IN ('r', 'p', 'v')
UNION ALL
SELECT 'COLUMN ' || a.attnum, r.oid, r.schema, r.name, r.owner, a.attacl, '', ''
FROM _relations r
JOIN pg_attribute a ON a.attrelid = r.oid AND a.attacl IS NOT NULL
UNION ALL
-- As in PostgreSQL, a sequence is listed only after a GRANT or REVOKE.
SELECT 'SEQUENCE', oid, schema, name, owner, acl, '', '' FROM _relations WHERE kind = 'S'
UNION ALL
SELECT 'ROW TYPE', oid, schema, name, owner, NULL, 'U', 'U' FROM _relations WHERE kind <> 'S'
UNION ALL
SELECT 'DOMAIN', t.oid, n.nspname, t.typname, t.typowner, t.typacl, 'U', 'U'
FROM pg_type t
JOIN pg_namespace n ON n.oid = t.typnamespace
WHERE t.typtype = 'd'
UNION ALL
SELECT 'ROUTINE', p.oid, n.nspname, p.proname, p.proowner, p.proacl, 'X', 'X'
FROM pg_proc p
JOIN pg_namespace n ON n.oid = p.pronamespace;

-- Each privilege that the reader may see. An ACL item reads grantee=letters/grantor; PUBLIC has no name.
CREATE VIEW information_schema._grants WITH (oid = 13707) AS
SELECT
    g.kind::text AS kind,
    g.oid::oid AS oid,
    g.schema::name AS schema,
    g.name::name AS name,
    pg_get_userbyid(g.grantor)::name AS grantor,
    coalesce(pg_get_userbyid(g.grantee), 'PUBLIC')::name AS grantee,
    privilege.name::text AS privilege,
    CASE
        WHEN strpos(g.letters, privilege.letter || '*') > 0 OR pg_has_role(g.grantee, g.owner, 'USAGE') THEN 'YES' ELSE 'NO'
    END::text AS is_grantable
FROM (
    SELECT
        o.kind, o.oid, o.schema, o.name, o.owner,
        to_regrole(nullif(parts[1], ''))::oid AS grantee, parts[2] AS letters, to_regrole(parts[3])::oid AS grantor
    FROM (
        -- Only a quoted name can contain a separator.
        SELECT o.*, CASE
            WHEN strpos(item, '"') = 0 THEN string_to_array(replace(item, '=', '/'), '/')
            ELSE regexp_match(item, '^((?:"[^"]*"|[^"=])*)=([^/]*)/(.*)$')
        END AS parts
        FROM _acls o, unnest(coalesce(o.acl, ARRAY[
            format('=%s/%I', o.public_default, pg_get_userbyid(o.owner)),
            format('%2$I=%1$s/%2$I', o.owner_default, pg_get_userbyid(o.owner))
        ])) item
        WHERE o.oid >= 16384
    ) o
) g
JOIN (
    VALUES ('a', 'INSERT'), ('r', 'SELECT'), ('w', 'UPDATE'), ('d', 'DELETE'), ('D', 'TRUNCATE'), ('x', 'REFERENCES'),
        ('t', 'TRIGGER'), ('U', 'USAGE'), ('X', 'EXECUTE')
) privilege (letter, name) ON strpos(g.letters, privilege.letter) > 0
WHERE g.grantee IS NULL OR pg_has_role(g.grantor, 'USAGE') OR pg_has_role(g.grantee, 'USAGE');

CREATE VIEW information_schema.table_privileges WITH (oid = 13416) AS
SELECT
    g.grantor::name AS grantor,
    g.grantee::name AS grantee,
    current_database()::name AS table_catalog,
    g.schema::name AS table_schema,
    g.name::name AS table_name,
    g.privilege::varchar AS privilege_type,
    g.is_grantable::varchar(3) AS is_grantable,
    CASE WHEN g.privilege = 'SELECT' THEN 'YES' ELSE 'NO' END::varchar(3) AS with_hierarchy
FROM _grants g
WHERE g.kind = 'TABLE';

CREATE VIEW information_schema.column_privileges WITH (oid = 13285) AS
SELECT
    g.grantor::name AS grantor,
    g.grantee::name AS grantee,
    current_database()::name AS table_catalog,
    g.schema::name AS table_schema,
    g.name::name AS table_name,
    a.attname::name AS column_name,
    g.privilege::varchar AS privilege_type,
    g.is_grantable::varchar(3) AS is_grantable
FROM _grants g
JOIN pg_attribute a ON a.attrelid = g.oid AND a.attnum > 0 AND NOT a.attisdropped
WHERE g.kind IN ('TABLE', 'COLUMN ' || a.attnum) AND g.privilege IN ('SELECT', 'INSERT', 'UPDATE', 'REFERENCES')
GROUP BY g.grantor, g.grantee, g.schema, g.name, a.attname, g.privilege, g.is_grantable;

CREATE VIEW information_schema.routine_privileges WITH (oid = 13353) AS
SELECT
    g.grantor::name AS grantor,
    g.grantee::name AS grantee,
    current_database()::name AS specific_catalog,
    r.schema::name AS specific_schema,
    r.specific_name::name AS specific_name,
    current_database()::name AS routine_catalog,
    g.schema::name AS routine_schema,
    g.name::name AS routine_name,
    g.privilege::varchar AS privilege_type,
    g.is_grantable::varchar(3) AS is_grantable
FROM _grants g
JOIN _all_routines r ON r.oid = g.oid
WHERE g.kind = 'ROUTINE';

CREATE VIEW information_schema.udt_privileges WITH (oid = 13445) AS
SELECT
    g.grantor::name AS grantor,
    g.grantee::name AS grantee,
    current_database()::name AS udt_catalog,
    g.schema::name AS udt_schema,
    g.name::name AS udt_name,
    'TYPE USAGE'::varchar AS privilege_type,
    g.is_grantable::varchar(3) AS is_grantable
FROM _grants g
WHERE g.kind = 'ROW TYPE';

CREATE VIEW information_schema.usage_privileges WITH (oid = 13454) AS
SELECT
    g.grantor::name AS grantor,
    g.grantee::name AS grantee,
    current_database()::name AS object_catalog,
    g.schema::name AS object_schema,
    g.name::name AS object_name,
    g.kind::varchar AS object_type,
    g.privilege::varchar AS privilege_type,
    g.is_grantable::varchar(3) AS is_grantable
FROM _grants g
WHERE g.kind IN ('DOMAIN', 'SEQUENCE') AND g.privilege = 'USAGE'
UNION ALL
SELECT pg_get_userbyid(c.owner), 'PUBLIC', current_database(), c.schema, c.name, 'COLLATION', 'USAGE', 'NO'::varchar(3)
FROM _collations c;

-- These leave out the privileges that other roles have granted to PUBLIC.

CREATE VIEW information_schema.role_table_grants WITH (oid = 13421) AS
SELECT * FROM table_privileges WHERE grantee <> 'PUBLIC' OR pg_has_role(grantor, 'USAGE');

CREATE VIEW information_schema.role_column_grants WITH (oid = 13344) AS
SELECT * FROM column_privileges WHERE grantee <> 'PUBLIC' OR pg_has_role(grantor, 'USAGE');

CREATE VIEW information_schema.role_routine_grants WITH (oid = 13358) AS
SELECT * FROM routine_privileges WHERE grantee <> 'PUBLIC' OR pg_has_role(grantor, 'USAGE');

CREATE VIEW information_schema.role_udt_grants WITH (oid = 13450) AS
SELECT * FROM udt_privileges WHERE grantee <> 'PUBLIC' OR pg_has_role(grantor, 'USAGE');

CREATE VIEW information_schema.role_usage_grants WITH (oid = 13459) AS
SELECT * FROM usage_privileges WHERE grantee <> 'PUBLIC' OR pg_has_role(grantor, 'USAGE');
