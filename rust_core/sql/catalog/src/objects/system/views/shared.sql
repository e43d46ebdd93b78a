-- The parts that several views of information_schema share. Their names begin with an underscore, which
-- keeps them out of pg_class.

-- The relations outside other sessions' temporary schemas, and what the reader's privileges reveal of each.
CREATE VIEW information_schema._relations WITH (oid = 13700) AS
SELECT
    c.oid::oid AS oid,
    n.oid::oid AS schema_oid,
    n.nspname::name AS schema,
    c.relname::name AS name,
    c.relkind::"char" AS kind,
    c.relowner::oid AS owner,
    c.relacl::text[] AS acl,
    c.reloftype::oid AS of_type,
    pg_has_role(c.relowner, 'USAGE')::bool AS is_owned,
    has_table_privilege(c.oid, 'INSERT, UPDATE, DELETE, TRUNCATE, REFERENCES, TRIGGER')::bool AS may_change,
    has_any_column_privilege(c.oid, 'SELECT, INSERT, UPDATE, REFERENCES')::bool AS may_use_columns
FROM pg_class c
JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind NOT IN ('i', 'I') AND NOT pg_is_other_temp_schema(n.oid) AND n.nspname <> 'pg_large_objects';

-- Each type under its standard name.
CREATE VIEW information_schema._types WITH (oid = 13701) AS
SELECT
    t.oid::oid AS oid,
    n.nspname::name AS schema,
    t.typname::name AS name,
    t.typtype::"char" AS kind,
    CASE
        WHEN t.typcategory = 'A' AND t.typtype <> 'd' THEN 'ARRAY'
        WHEN n.nspname <> 'pg_catalog' THEN 'USER-DEFINED'
        ELSE format_type(t.oid, NULL)
    END::text AS data_type,
    nullif(t.typbasetype, 0)::oid AS base,
    t.typtypmod::int4 AS base_modifier,
    t.typnotnull::bool AS is_not_null,
    pg_has_role(t.typowner, 'USAGE')::bool AS is_owned
FROM pg_type t
JOIN pg_namespace n ON n.oid = t.typnamespace;

-- Each column and attribute, with the properties of its type. A domain appears as its own column 0.
CREATE VIEW information_schema._columns WITH (oid = 13703) AS
SELECT
    a.attrelid::oid AS parent,
    a.attnum::int4 AS number,
    a.attname::name AS name,
    (a.attnotnull OR a.is_not_null)::bool AS is_not_null,
    a.attidentity::text AS identity,
    (a.attgenerated <> '')::bool AS is_generated,
    CASE WHEN a.kind = 'd' THEN a.schema END::name AS domain_schema,
    CASE WHEN a.kind = 'd' THEN a.name END::name AS domain_name,
    t.schema::name AS type_schema,
    t.name::name AS type_name,
    t.is_owned::bool AS is_type_owned,
    t.data_type::text AS data_type,
    CASE
        WHEN t.data_type IN ('character', 'character varying') THEN a.modifier - 4
        WHEN t.data_type IN ('bit', 'bit varying') THEN a.modifier
    END::int4 AS character_maximum_length,
    CASE
        WHEN t.data_type IN ('character', 'character varying', 'text', '"text"')
            THEN coalesce(4 * (a.modifier - 4), 1 << 30)
    END::int4 AS character_octet_length,
    CASE t.data_type
        WHEN 'smallint' THEN 16 WHEN 'integer' THEN 32 WHEN 'bigint' THEN 64
        WHEN 'real' THEN 24 WHEN 'double precision' THEN 53
        WHEN 'numeric' THEN (a.modifier - 4) >> 16
    END::int4 AS numeric_precision,
    CASE
        WHEN t.data_type IN ('smallint', 'integer', 'bigint', 'real', 'double precision') THEN 2
        WHEN t.data_type = 'numeric' THEN 10
    END::int4 AS numeric_precision_radix,
    CASE
        WHEN t.data_type IN ('smallint', 'integer', 'bigint') THEN 0
        -- The scale has eleven bits, with a sign.
        WHEN t.data_type = 'numeric' THEN (a.modifier - 4 + 1024) % 2048 - 1024
    END::int4 AS numeric_scale,
    CASE
        WHEN t.data_type IN ('date', '"date"') THEN 0
        -- An interval has its fields in the high bits, and all low bits set if it has no precision.
        WHEN t.data_type LIKE 'time%' OR t.data_type = 'interval' THEN least(a.modifier % 65536, 6)
    END::int4 AS datetime_precision,
    CASE
        WHEN t.data_type = 'interval' THEN upper(substring(format_type(t.oid, a.modifier) FROM ' (.*)'))
    END::text AS interval_type,
    CASE WHEN c.oid IS NOT NULL THEN current_database() END::name AS collation_catalog,
    c.schema::name AS collation_schema,
    c.name::name AS collation_name
FROM (
    SELECT a.*, declared.*, nullif(greatest(a.atttypmod, declared.base_modifier), -1) AS modifier
    FROM (
        SELECT attrelid, attnum, attname, atttypid, atttypmod, attcollation, attnotnull, attidentity, attgenerated
        FROM pg_attribute
        WHERE attnum > 0 AND NOT attisdropped
        UNION ALL
        SELECT oid, 0::int2, typname, oid, -1, typcollation, false, '', '' FROM pg_type WHERE typtype = 'd'
    ) a
    JOIN _types declared ON declared.oid = a.atttypid
) a
JOIN _types t ON t.oid = coalesce(a.base, a.atttypid)
LEFT JOIN _collations c ON c.oid = a.attcollation AND (c.schema, c.name) <> ('pg_catalog', 'default');

-- The standard counts NOT NULL as a CHECK constraint, which needs a name.
CREATE VIEW information_schema._not_null_constraints WITH (oid = 13704) AS
SELECT
    r.schema::name AS schema,
    concat_ws('_', r.schema_oid, r.oid, a.attnum, 'not_null')::name AS name,
    r.name::name AS table_name,
    a.attname::name AS column_name,
    r.is_owned::bool AS is_owned,
    r.may_change::bool AS may_change
FROM pg_attribute a
JOIN _relations r ON r.oid = a.attrelid
WHERE a.attnotnull AND a.attnum > 0 AND NOT a.attisdropped AND r.kind IN ('r', 'p') AND r.schema <> 'pg_catalog';

-- The relations, columns and routines that the query of each view uses.
CREATE VIEW information_schema._view_uses WITH (oid = 13705) AS
SELECT
    v.schema::name AS schema,
    v.name::name AS name,
    d.refobjid::oid AS used,
    d.refobjsubid::int4 AS used_column
FROM _relations v
JOIN pg_rewrite w ON w.ev_class = v.oid
JOIN pg_depend d ON d.objid = w.oid
WHERE v.kind = 'v' AND d.deptype = 'n';

-- The routines of users. The OID in the specific name tells overloads apart.
CREATE VIEW information_schema._all_routines WITH (oid = 13709) AS
SELECT
    p.oid::oid AS oid,
    n.nspname::name AS schema,
    -- The cast to name shortens the routine's name so that the suffix fits.
    regexp_replace((p.oid || '_' || p.proname)::name, '^(\d+)_(.*)$', '\2_\1')::name AS specific_name,
    pg_has_role(p.proowner, 'USAGE')::bool AS is_owned
FROM pg_proc p
JOIN pg_namespace n ON n.oid = p.pronamespace
WHERE p.oid >= 16384;

-- Those that the reader owns or may call.
CREATE VIEW information_schema._routines WITH (oid = 13706) AS
SELECT * FROM _all_routines WHERE is_owned OR has_function_privilege(oid, 'EXECUTE');

-- Each collation. All suit UTF8, the only encoding of databases.
CREATE VIEW information_schema._collations WITH (oid = 13710) AS
SELECT c.oid::oid AS oid, n.nspname::name AS schema, c.collname::name AS name, c.collowner::oid AS owner
FROM pg_collation c
JOIN pg_namespace n ON n.oid = c.collnamespace;
