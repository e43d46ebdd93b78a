-- The views of information_schema on the routines and triggers of users.

CREATE VIEW information_schema.routines WITH (oid = 13377) AS
SELECT
    current_database()::name AS specific_catalog,
    r.schema::name AS specific_schema,
    r.specific_name::name AS specific_name,
    current_database()::name AS routine_catalog,
    r.schema::name AS routine_schema,
    p.proname::name AS routine_name,
    CASE WHEN p.prokind = 'f' THEN 'FUNCTION' ELSE 'PROCEDURE' END::varchar AS routine_type,
    NULL::name AS module_catalog, NULL::name AS module_schema, NULL::name AS module_name, NULL::name AS udt_catalog,
    NULL::name AS udt_schema, NULL::name AS udt_name,
    CASE WHEN p.prokind = 'f' THEN coalesce(t.data_type, format_type(p.prorettype, NULL)) END::varchar AS data_type,
    NULL::int4 AS character_maximum_length, NULL::int4 AS character_octet_length,
    NULL::name AS character_set_catalog, NULL::name AS character_set_schema, NULL::name AS character_set_name,
    NULL::name AS collation_catalog, NULL::name AS collation_schema, NULL::name AS collation_name,
    NULL::int4 AS numeric_precision, NULL::int4 AS numeric_precision_radix, NULL::int4 AS numeric_scale,
    NULL::int4 AS datetime_precision, NULL::varchar AS interval_type, NULL::int4 AS interval_precision,
    CASE WHEN p.prokind = 'f' THEN current_database() END::name AS type_udt_catalog,
    CASE WHEN p.prokind = 'f' THEN coalesce(t.schema, 'pg_catalog') END::name AS type_udt_schema,
    CASE WHEN p.prokind = 'f' THEN coalesce(t.name, format_type(p.prorettype, NULL)) END::name AS type_udt_name,
    NULL::name AS scope_catalog, NULL::name AS scope_schema, NULL::name AS scope_name,
    NULL::int4 AS maximum_cardinality,
    CASE WHEN p.prokind = 'f' THEN '0' END::name AS dtd_identifier,
    CASE l.lanname WHEN 'sql' THEN 'SQL' ELSE 'EXTERNAL' END::varchar AS routine_body,
    CASE WHEN r.is_owned THEN p.prosrc END::varchar AS routine_definition,
    NULL::varchar AS external_name,
    upper(l.lanname)::varchar AS external_language,
    'GENERAL'::varchar AS parameter_style,
    CASE WHEN p.provolatile = 'i' THEN 'YES' ELSE 'NO' END::varchar(3) AS is_deterministic,
    'MODIFIES'::varchar AS sql_data_access,
    CASE WHEN p.proisstrict THEN 'YES' WHEN p.prokind = 'f' THEN 'NO' END::varchar(3) AS is_null_call,
    NULL::varchar AS sql_path,
    'YES'::varchar(3) AS schema_level_routine,
    0::int4 AS max_dynamic_result_sets,
    NULL::varchar(3) AS is_user_defined_cast, NULL::varchar(3) AS is_implicitly_invocable,
    CASE WHEN p.prosecdef THEN 'DEFINER' ELSE 'INVOKER' END::varchar AS security_type,
    NULL::name AS to_sql_specific_catalog, NULL::name AS to_sql_specific_schema, NULL::name AS to_sql_specific_name,
    'NO'::varchar(3) AS as_locator,
    NULL::timestamptz(2) AS created, NULL::timestamptz(2) AS last_altered, NULL::varchar(3) AS new_savepoint_level,
    'NO'::varchar(3) AS is_udt_dependent,
    NULL::varchar AS result_cast_from_data_type, NULL::varchar(3) AS result_cast_as_locator,
    NULL::int4 AS result_cast_char_max_length, NULL::int4 AS result_cast_char_octet_length,
    NULL::name AS result_cast_char_set_catalog, NULL::name AS result_cast_char_set_schema,
    NULL::name AS result_cast_char_set_name, NULL::name AS result_cast_collation_catalog,
    NULL::name AS result_cast_collation_schema, NULL::name AS result_cast_collation_name,
    NULL::int4 AS result_cast_numeric_precision, NULL::int4 AS result_cast_numeric_precision_radix,
    NULL::int4 AS result_cast_numeric_scale, NULL::int4 AS result_cast_datetime_precision,
    NULL::varchar AS result_cast_interval_type, NULL::int4 AS result_cast_interval_precision,
    NULL::name AS result_cast_type_udt_catalog, NULL::name AS result_cast_type_udt_schema,
    NULL::name AS result_cast_type_udt_name, NULL::name AS result_cast_scope_catalog,
    NULL::name AS result_cast_scope_schema, NULL::name AS result_cast_scope_name,
    NULL::int4 AS result_cast_maximum_cardinality, NULL::name AS result_cast_dtd_identifier
FROM _routines r
JOIN pg_proc p ON p.oid = r.oid
JOIN pg_language l ON l.oid = p.prolang
LEFT JOIN _types t ON t.oid = p.prorettype;

CREATE VIEW information_schema.parameters WITH (oid = 13334) AS
SELECT
    current_database()::name AS specific_catalog,
    r.schema::name AS specific_schema,
    r.specific_name::name AS specific_name,
    a.number::int4 AS ordinal_position,
    CASE WHEN a.mode IN ('o', 't') THEN 'OUT' WHEN a.mode = 'b' THEN 'INOUT' ELSE 'IN' END::varchar AS parameter_mode,
    'NO'::varchar(3) AS is_result,
    'NO'::varchar(3) AS as_locator,
    nullif(a.name, '')::name AS parameter_name,
    coalesce(t.data_type, format_type(a.type, NULL))::varchar AS data_type,
    NULL::int4 AS character_maximum_length, NULL::int4 AS character_octet_length,
    NULL::name AS character_set_catalog, NULL::name AS character_set_schema, NULL::name AS character_set_name,
    NULL::name AS collation_catalog, NULL::name AS collation_schema, NULL::name AS collation_name,
    NULL::int4 AS numeric_precision, NULL::int4 AS numeric_precision_radix, NULL::int4 AS numeric_scale,
    NULL::int4 AS datetime_precision, NULL::varchar AS interval_type, NULL::int4 AS interval_precision,
    current_database()::name AS udt_catalog,
    coalesce(t.schema, 'pg_catalog')::name AS udt_schema,
    coalesce(t.name, format_type(a.type, NULL))::name AS udt_name,
    NULL::name AS scope_catalog, NULL::name AS scope_schema, NULL::name AS scope_name,
    NULL::int4 AS maximum_cardinality,
    a.number::name AS dtd_identifier,
    CASE WHEN r.is_owned THEN pg_get_function_arg_default(p.oid, a.number::int4) END::varchar AS parameter_default
FROM _routines r
JOIN pg_proc p ON p.oid = r.oid
CROSS JOIN unnest(
    coalesce(p.proallargtypes, string_to_array(p.proargtypes::text, ' ')::oid[]), p.proargmodes, p.proargnames
) WITH ORDINALITY a (type, mode, name, number)
LEFT JOIN _types t ON t.oid = a.type;

-- A row for each event but TRUNCATE. In tgtype, 1 is the level, and 2 and 64 are the timing.
CREATE VIEW information_schema.triggers WITH (oid = 13440) AS
SELECT
    current_database()::name AS trigger_catalog,
    r.schema::name AS trigger_schema,
    t.tgname::name AS trigger_name,
    event.name::varchar AS event_manipulation,
    current_database()::name AS event_object_catalog,
    r.schema::name AS event_object_schema,
    r.name::name AS event_object_table,
    (row_number() OVER (PARTITION BY r.schema, r.name, event.mask, t.tgtype & 67 ORDER BY t.tgname))::int4 AS action_order,
    CASE WHEN r.is_owned THEN pg_get_expr(t.tgqual, r.oid) END::varchar AS action_condition,
    substring(
        -- The keywords may also occur in a quoted name or a literal.
        pg_get_triggerdef(t.oid) FROM $$^(?:"[^"]*"|'[^']*'|[^"'])* (EXECUTE FUNCTION .*)$$
    )::varchar AS action_statement,
    CASE t.tgtype & 1 WHEN 0 THEN 'STATEMENT' ELSE 'ROW' END::varchar AS action_orientation,
    CASE t.tgtype & 66 WHEN 0 THEN 'AFTER' WHEN 2 THEN 'BEFORE' ELSE 'INSTEAD OF' END::varchar AS action_timing,
    t.tgoldtable::name AS action_reference_old_table,
    t.tgnewtable::name AS action_reference_new_table,
    NULL::name AS action_reference_old_row, NULL::name AS action_reference_new_row, NULL::timestamptz(2) AS created
FROM pg_trigger t
JOIN _relations r ON r.oid = t.tgrelid
JOIN (VALUES (4, 'INSERT'), (8, 'DELETE'), (16, 'UPDATE')) event (mask, name) ON t.tgtype & event.mask <> 0
WHERE NOT t.tgisinternal AND (r.is_owned OR r.may_change);

CREATE VIEW information_schema.triggered_update_columns WITH (oid = 13435) AS
SELECT
    current_database()::name AS trigger_catalog,
    r.schema::name AS trigger_schema,
    t.tgname::name AS trigger_name,
    current_database()::name AS event_object_catalog,
    r.schema::name AS event_object_schema,
    r.name::name AS event_object_table,
    a.attname::name AS event_object_column
FROM pg_trigger t
JOIN _relations r ON r.oid = t.tgrelid
JOIN pg_attribute a ON a.attrelid = r.oid AND a.attnum = ANY (t.tgattr)
WHERE r.is_owned OR has_any_column_privilege(r.oid, 'INSERT, UPDATE, REFERENCES');

-- The relations that a routine's defaults and its standard body use. The number is 0 if they use no column.
CREATE VIEW information_schema._routine_relations WITH (oid = 13719) AS
SELECT
    r.schema::name AS routine_schema,
    r.specific_name::name AS specific_name,
    p.proname::name AS routine_name,
    c.oid::oid AS oid,
    n.nspname::name AS schema,
    c.relname::name AS name,
    (c.relkind = 'S')::bool AS is_sequence,
    d.refobjsubid::int4 AS number
FROM _all_routines r
JOIN pg_proc p ON p.oid = r.oid
JOIN pg_depend d ON d.objid = r.oid AND d.refclassid = 1259
JOIN pg_class c ON c.oid = d.refobjid
JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'p', 'v', 'S') AND pg_has_role(c.relowner, 'USAGE');

CREATE VIEW information_schema.routine_table_usage WITH (oid = 13372) AS
SELECT DISTINCT
    current_database()::name AS specific_catalog,
    u.routine_schema::name AS specific_schema,
    u.specific_name::name AS specific_name,
    current_database()::name AS routine_catalog,
    u.routine_schema::name AS routine_schema,
    u.routine_name::name AS routine_name,
    current_database()::name AS table_catalog,
    u.schema::name AS table_schema,
    u.name::name AS table_name
FROM _routine_relations u
WHERE NOT u.is_sequence;

CREATE VIEW information_schema.routine_column_usage WITH (oid = 13348) AS
SELECT
    current_database()::name AS specific_catalog,
    u.routine_schema::name AS specific_schema,
    u.specific_name::name AS specific_name,
    current_database()::name AS routine_catalog,
    u.routine_schema::name AS routine_schema,
    u.routine_name::name AS routine_name,
    current_database()::name AS table_catalog,
    u.schema::name AS table_schema,
    u.name::name AS table_name,
    a.attname::name AS column_name
FROM _routine_relations u
JOIN pg_attribute a ON a.attrelid = u.oid AND a.attnum = u.number
WHERE NOT u.is_sequence;

CREATE VIEW information_schema.routine_sequence_usage WITH (oid = 13367) AS
SELECT DISTINCT
    current_database()::name AS specific_catalog,
    u.routine_schema::name AS specific_schema,
    u.specific_name::name AS specific_name,
    current_database()::name AS routine_catalog,
    u.routine_schema::name AS routine_schema,
    u.routine_name::name AS routine_name,
    current_database()::name AS sequence_catalog,
    u.schema::name AS sequence_schema,
    u.name::name AS sequence_name
FROM _routine_relations u
WHERE u.is_sequence;
