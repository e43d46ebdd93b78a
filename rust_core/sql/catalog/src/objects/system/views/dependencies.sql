-- The views of information_schema on the objects that views, routines and constraints use.

CREATE VIEW information_schema.view_table_usage WITH (oid = 13478) AS
SELECT DISTINCT
    current_database()::name AS view_catalog,
    v.schema::name AS view_schema,
    v.name::name AS view_name,
    current_database()::name AS table_catalog,
    r.schema::name AS table_schema,
    r.name::name AS table_name
FROM _view_uses v
JOIN _relations r ON r.oid = v.used
WHERE r.kind IN ('r', 'p', 'v') AND r.is_owned;

CREATE VIEW information_schema.view_column_usage WITH (oid = 13468) AS
SELECT
    current_database()::name AS view_catalog,
    v.schema::name AS view_schema,
    v.name::name AS view_name,
    current_database()::name AS table_catalog,
    r.schema::name AS table_schema,
    r.name::name AS table_name,
    a.attname::name AS column_name
FROM _view_uses v
JOIN _relations r ON r.oid = v.used
JOIN pg_attribute a ON a.attrelid = r.oid AND a.attnum = v.used_column
WHERE r.kind IN ('r', 'p', 'v') AND r.is_owned;

CREATE VIEW information_schema.view_routine_usage WITH (oid = 13473) AS
SELECT DISTINCT
    current_database()::name AS table_catalog,
    v.schema::name AS table_schema,
    v.name::name AS table_name,
    current_database()::name AS specific_catalog,
    r.schema::name AS specific_schema,
    r.specific_name::name AS specific_name
FROM _view_uses v
JOIN _routines r ON r.oid = v.used
WHERE r.is_owned;

CREATE VIEW information_schema.routine_routine_usage WITH (oid = 13362) AS
SELECT DISTINCT
    current_database()::name AS specific_catalog,
    r.schema::name AS specific_schema,
    r.specific_name::name AS specific_name,
    current_database()::name AS routine_catalog,
    used.schema::name AS routine_schema,
    used.specific_name::name AS routine_name
FROM _all_routines r
JOIN pg_depend d ON d.objid = r.oid
JOIN _all_routines used ON used.oid = d.refobjid
WHERE used.is_owned;

CREATE VIEW information_schema.check_constraint_routine_usage WITH (oid = 13255) AS
SELECT DISTINCT
    current_database()::name AS constraint_catalog,
    n.nspname::name AS constraint_schema,
    k.conname::name AS constraint_name,
    current_database()::name AS specific_catalog,
    r.schema::name AS specific_schema,
    r.specific_name::name AS specific_name
FROM pg_constraint k
JOIN pg_namespace n ON n.oid = k.connamespace
JOIN pg_depend d ON d.objid = k.oid
JOIN _all_routines r ON r.oid = d.refobjid
WHERE k.contype = 'c' AND r.is_owned;
