-- The views of pg_catalog on relations and roles.

CREATE VIEW pg_catalog.pg_tables WITH (oid = 12033) AS
SELECT
    n.nspname::name AS schemaname,
    c.relname::name AS tablename,
    pg_get_userbyid(c.relowner)::name AS tableowner,
    NULL::name AS tablespace,
    c.relhasindex::bool AS hasindexes,
    c.relhasrules::bool AS hasrules,
    c.relhastriggers::bool AS hastriggers,
    c.relrowsecurity::bool AS rowsecurity
FROM pg_class c
JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'p');

CREATE VIEW pg_catalog.pg_views WITH (oid = 12028) AS
SELECT
    n.nspname::name AS schemaname,
    c.relname::name AS viewname,
    pg_get_userbyid(c.relowner)::name AS viewowner,
    pg_get_viewdef(c.oid)::text AS definition
FROM pg_class c
JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind = 'v';

CREATE VIEW pg_catalog.pg_matviews WITH (oid = 12038) AS
SELECT
    n.nspname::name AS schemaname,
    c.relname::name AS matviewname,
    pg_get_userbyid(c.relowner)::name AS matviewowner,
    NULL::name AS tablespace,
    c.relhasindex::bool AS hasindexes,
    c.relispopulated::bool AS ispopulated,
    pg_get_viewdef(c.oid)::text AS definition
FROM pg_class c
JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind = 'm';

CREATE VIEW pg_catalog.pg_indexes WITH (oid = 12043) AS
SELECT
    n.nspname::name AS schemaname,
    c.relname::name AS tablename,
    i.relname::name AS indexname,
    NULL::name AS tablespace,
    pg_get_indexdef(i.oid)::text AS indexdef
FROM pg_index x
JOIN pg_class i ON i.oid = x.indexrelid
JOIN pg_class c ON c.oid = x.indrelid
JOIN pg_namespace n ON n.oid = c.relnamespace;

CREATE VIEW pg_catalog.pg_policies WITH (oid = 12018) AS
SELECT
    n.nspname::name AS schemaname,
    c.relname::name AS tablename,
    p.polname::name AS policyname,
    CASE WHEN p.polpermissive THEN 'PERMISSIVE' ELSE 'RESTRICTIVE' END::text AS permissive,
    ARRAY(
        SELECT coalesce(pg_get_userbyid(nullif(member, 0)), 'public') FROM unnest(p.polroles) member ORDER BY 1
    )::name[] AS roles,
    CASE p.polcmd
        WHEN 'r' THEN 'SELECT' WHEN 'a' THEN 'INSERT' WHEN 'w' THEN 'UPDATE' WHEN 'd' THEN 'DELETE' ELSE 'ALL'
    END::text AS cmd,
    pg_get_expr(p.polqual, c.oid)::text AS qual,
    pg_get_expr(p.polwithcheck, c.oid)::text AS with_check
FROM pg_policy p
JOIN pg_class c ON c.oid = p.polrelid
JOIN pg_namespace n ON n.oid = c.relnamespace;

-- Only tables and schemas have labels.
CREATE VIEW pg_catalog.pg_seclabels WITH (oid = 12099) AS
SELECT
    l.objoid::oid AS objoid,
    l.classoid::oid AS classoid,
    l.objsubid::int4 AS objsubid,
    CASE WHEN c.oid IS NULL THEN 'schema' ELSE 'table' END::text AS objtype,
    n.oid::oid AS objnamespace,
    concat_ws('.', quote_ident(n.nspname), quote_ident(c.relname))::text AS objname,
    l.provider::text AS provider,
    l.label::text AS label
FROM pg_seclabel l
LEFT JOIN pg_class c ON c.oid = l.objoid
JOIN pg_namespace n ON n.oid = coalesce(c.relnamespace, l.objoid);

CREATE VIEW pg_catalog.pg_roles WITH (oid = 12000) AS
SELECT
    r.rolname::name AS rolname,
    r.rolsuper::bool AS rolsuper,
    r.rolinherit::bool AS rolinherit,
    r.rolcreaterole::bool AS rolcreaterole,
    r.rolcreatedb::bool AS rolcreatedb,
    r.rolcanlogin::bool AS rolcanlogin,
    r.rolreplication::bool AS rolreplication,
    r.rolconnlimit::int4 AS rolconnlimit,
    '********'::text AS rolpassword,
    r.rolvaliduntil::timestamptz AS rolvaliduntil,
    r.rolbypassrls::bool AS rolbypassrls,
    s.setconfig::text[] AS rolconfig,
    r.oid::oid AS oid
FROM pg_authid r
LEFT JOIN pg_db_role_setting s ON s.setrole = r.oid AND s.setdatabase = 0;

CREATE VIEW pg_catalog.pg_user WITH (oid = 12014) AS
SELECT
    r.rolname::name AS usename,
    r.oid::oid AS usesysid,
    r.rolcreatedb::bool AS usecreatedb,
    r.rolsuper::bool AS usesuper,
    r.rolreplication::bool AS userepl,
    r.rolbypassrls::bool AS usebypassrls,
    r.rolpassword::text AS passwd,
    r.rolvaliduntil::timestamptz AS valuntil,
    r.rolconfig::text[] AS useconfig
FROM pg_roles r
WHERE r.rolcanlogin;

-- Like pg_authid, it is not granted to PUBLIC.
CREATE VIEW pg_catalog.pg_shadow WITH (oid = 12005) AS
SELECT
    u.usename::name AS usename,
    u.usesysid::oid AS usesysid,
    u.usecreatedb::bool AS usecreatedb,
    u.usesuper::bool AS usesuper,
    u.userepl::bool AS userepl,
    u.usebypassrls::bool AS usebypassrls,
    r.rolpassword::text AS passwd,
    u.valuntil::timestamptz AS valuntil,
    u.useconfig::text[] AS useconfig
FROM pg_user u
JOIN pg_authid r ON r.oid = u.usesysid;

CREATE VIEW pg_catalog.pg_group WITH (oid = 12010) AS
SELECT
    r.rolname::name AS groname,
    r.oid::oid AS grosysid,
    ARRAY(SELECT m.member FROM pg_auth_members m WHERE m.roleid = r.oid)::oid[] AS grolist
FROM pg_roles r
WHERE NOT r.rolcanlogin;
