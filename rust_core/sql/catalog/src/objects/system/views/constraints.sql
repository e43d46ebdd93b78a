-- The views of information_schema on constraints.

CREATE VIEW information_schema.table_constraints WITH (oid = 13411) AS
SELECT
    current_database()::name AS constraint_catalog,
    r.schema::name AS constraint_schema,
    k.conname::name AS constraint_name,
    current_database()::name AS table_catalog,
    r.schema::name AS table_schema,
    r.name::name AS table_name,
    CASE k.contype
        WHEN 'p' THEN 'PRIMARY KEY' WHEN 'u' THEN 'UNIQUE' WHEN 'f' THEN 'FOREIGN KEY' ELSE 'CHECK'
    END::varchar AS constraint_type,
    CASE WHEN k.condeferrable THEN 'YES' ELSE 'NO' END::varchar(3) AS is_deferrable,
    CASE WHEN k.condeferred THEN 'YES' ELSE 'NO' END::varchar(3) AS initially_deferred,
    'YES'::varchar(3) AS enforced,
    CASE
        WHEN k.contype <> 'u' THEN NULL
        WHEN pg_get_constraintdef(k.oid) LIKE 'UNIQUE NULLS NOT DISTINCT%' THEN 'NO'
        ELSE 'YES'
    END::varchar(3) AS nulls_distinct
FROM pg_constraint k
JOIN _relations r ON r.oid = k.conrelid
WHERE k.contype <> 't' AND (r.is_owned OR r.may_change)
UNION ALL
SELECT
    current_database(), schema, name, current_database(), schema, table_name,
    'CHECK', 'NO'::varchar(3), 'NO'::varchar(3), 'YES'::varchar(3), NULL::varchar(3)
FROM _not_null_constraints
WHERE is_owned OR may_change;

CREATE VIEW information_schema.check_constraints WITH (oid = 13260) AS
SELECT
    current_database()::name AS constraint_catalog,
    n.nspname::name AS constraint_schema,
    k.conname::name AS constraint_name,
    regexp_replace(pg_get_constraintdef(k.oid), '^CHECK ', '')::varchar AS check_clause
FROM pg_constraint k
JOIN pg_namespace n ON n.oid = k.connamespace
LEFT JOIN _relations r ON r.oid = k.conrelid
LEFT JOIN _types t ON t.oid = k.contypid
WHERE k.contype = 'c' AND (r.is_owned OR t.is_owned)
UNION
SELECT current_database(), schema, name, (column_name || ' IS NOT NULL')::varchar
FROM _not_null_constraints
WHERE is_owned;

-- The condition with ANY keeps unnest from running for each of the table's other columns.
CREATE VIEW information_schema.key_column_usage WITH (oid = 13329) AS
SELECT
    current_database()::name AS constraint_catalog,
    r.schema::name AS constraint_schema,
    k.conname::name AS constraint_name,
    current_database()::name AS table_catalog,
    r.schema::name AS table_schema,
    r.name::name AS table_name,
    a.attname::name AS column_name,
    part.number::int4 AS ordinal_position,
    array_position(string_to_array(x.indkey::text, ' '), part.referenced::text)::int4 AS position_in_unique_constraint
FROM pg_constraint k
JOIN _relations r ON r.oid = k.conrelid
LEFT JOIN pg_index x ON x.indexrelid = k.conindid AND k.contype = 'f'
CROSS JOIN unnest(k.conkey, k.confkey) WITH ORDINALITY part (own, referenced, number)
JOIN pg_attribute a ON a.attrelid = r.oid AND a.attnum = ANY (k.conkey) AND a.attnum = part.own
WHERE k.contype IN ('p', 'u', 'f') AND (r.is_owned OR has_column_privilege(r.oid, a.attnum, 'SELECT, INSERT, UPDATE, REFERENCES'));

-- A foreign key uses the table that it references, and another key its own table.
CREATE VIEW information_schema.constraint_table_usage WITH (oid = 13305) AS
SELECT
    current_database()::name AS table_catalog,
    r.schema::name AS table_schema,
    r.name::name AS table_name,
    current_database()::name AS constraint_catalog,
    n.nspname::name AS constraint_schema,
    k.conname::name AS constraint_name
FROM pg_constraint k
JOIN pg_namespace n ON n.oid = k.connamespace
JOIN _relations r ON r.oid = coalesce(nullif(k.confrelid, 0), k.conrelid)
WHERE k.contype IN ('p', 'u', 'f') AND r.is_owned;

CREATE VIEW information_schema.constraint_column_usage WITH (oid = 13300) AS
SELECT
    current_database()::name AS table_catalog,
    r.schema::name AS table_schema,
    r.name::name AS table_name,
    a.attname::name AS column_name,
    current_database()::name AS constraint_catalog,
    n.nspname::name AS constraint_schema,
    k.conname::name AS constraint_name
FROM pg_constraint k
JOIN pg_namespace n ON n.oid = k.connamespace
JOIN _relations r ON r.oid = coalesce(nullif(k.confrelid, 0), k.conrelid)
JOIN pg_attribute a ON a.attrelid = r.oid AND a.attnum = ANY (coalesce(k.confkey, k.conkey))
WHERE r.is_owned;

CREATE VIEW information_schema.referential_constraints WITH (oid = 13339) AS
SELECT
    current_database()::name AS constraint_catalog,
    r.schema::name AS constraint_schema,
    k.conname::name AS constraint_name,
    CASE WHEN u.oid IS NOT NULL THEN current_database() END::name AS unique_constraint_catalog,
    n.nspname::name AS unique_constraint_schema,
    u.conname::name AS unique_constraint_name,
    CASE k.confmatchtype WHEN 'f' THEN 'FULL' ELSE 'NONE' END::varchar AS match_option,
    CASE k.confupdtype
        WHEN 'r' THEN 'RESTRICT' WHEN 'c' THEN 'CASCADE' WHEN 'n' THEN 'SET NULL' WHEN 'd' THEN 'SET DEFAULT'
        ELSE 'NO ACTION'
    END::varchar AS update_rule,
    CASE k.confdeltype
        WHEN 'r' THEN 'RESTRICT' WHEN 'c' THEN 'CASCADE' WHEN 'n' THEN 'SET NULL' WHEN 'd' THEN 'SET DEFAULT'
        ELSE 'NO ACTION'
    END::varchar AS delete_rule
FROM pg_constraint k
JOIN _relations r ON r.oid = k.conrelid
LEFT JOIN pg_constraint u ON u.conrelid = k.confrelid AND u.conindid = k.conindid AND u.contype <> 'f'
LEFT JOIN pg_namespace n ON n.oid = u.connamespace
WHERE k.contype = 'f' AND (r.is_owned OR r.may_change);
