-- The views of information_schema on schemas, tables, views, sequences and columns.

CREATE VIEW information_schema.information_schema_catalog_name WITH (oid = 13227) AS
SELECT
    current_database()::name AS catalog_name;

CREATE VIEW information_schema.character_sets WITH (oid = 13250) AS
SELECT
    NULL::name AS character_set_catalog, NULL::name AS character_set_schema,
    'UTF8'::name AS character_set_name,
    'UCS'::name AS character_repertoire,
    'UTF8'::name AS form_of_use,
    current_database()::name AS default_collate_catalog,
    'pg_catalog'::name AS default_collate_schema,
    'C'::name AS default_collate_name;

CREATE VIEW information_schema.schemata WITH (oid = 13382) AS
SELECT
    current_database()::name AS catalog_name,
    n.nspname::name AS schema_name,
    pg_get_userbyid(n.nspowner)::name AS schema_owner,
    NULL::name AS default_character_set_catalog, NULL::name AS default_character_set_schema,
    NULL::name AS default_character_set_name, NULL::varchar AS sql_path
FROM pg_namespace n
WHERE (has_schema_privilege(n.oid, 'USAGE, CREATE') OR pg_has_role(n.nspowner, 'USAGE'))
    AND n.nspname <> 'pg_large_objects';

CREATE VIEW information_schema.tables WITH (oid = 13425) AS
SELECT
    current_database()::name AS table_catalog,
    r.schema::name AS table_schema,
    r.name::name AS table_name,
    CASE
        WHEN r.schema_oid = pg_my_temp_schema() THEN 'LOCAL TEMPORARY' WHEN r.kind = 'v' THEN 'VIEW' ELSE 'BASE TABLE'
    END::varchar AS table_type,
    NULL::name AS self_referencing_column_name, NULL::varchar AS reference_generation,
    CASE WHEN r.of_type <> 0 THEN current_database() END::name AS user_defined_type_catalog,
    t.schema::name AS user_defined_type_schema,
    t.name::name AS user_defined_type_name,
    CASE
        WHEN r.kind <> 'v' OR pg_relation_is_updatable(r.oid, false) & 8 = 8 THEN 'YES' ELSE 'NO'
    END::varchar(3) AS is_insertable_into,
    CASE r.of_type WHEN 0 THEN 'NO' ELSE 'YES' END::varchar(3) AS is_typed,
    NULL::varchar AS commit_action
FROM _relations r
LEFT JOIN _types t ON t.oid = r.of_type
WHERE r.kind IN ('r', 'p', 'v') AND (r.is_owned OR r.may_use_columns OR r.may_change);

CREATE VIEW information_schema.views WITH (oid = 13483) AS
SELECT
    current_database()::name AS table_catalog,
    r.schema::name AS table_schema,
    r.name::name AS table_name,
    CASE WHEN r.is_owned THEN pg_get_viewdef(r.oid) END::varchar AS view_definition,
    upper(coalesce(substring(c.reloptions::text FROM 'check_option=(\w+)'), 'none'))::varchar AS check_option,
    CASE WHEN pg_relation_is_updatable(r.oid, false) & 20 = 20 THEN 'YES' ELSE 'NO' END::varchar(3) AS is_updatable,
    CASE WHEN pg_relation_is_updatable(r.oid, false) & 8 = 8 THEN 'YES' ELSE 'NO' END::varchar(3) AS is_insertable_into,
    CASE WHEN instead.on_update THEN 'YES' ELSE 'NO' END::varchar(3) AS is_trigger_updatable,
    CASE WHEN instead.on_delete THEN 'YES' ELSE 'NO' END::varchar(3) AS is_trigger_deletable,
    CASE WHEN instead.on_insert THEN 'YES' ELSE 'NO' END::varchar(3) AS is_trigger_insertable_into
FROM _relations r
JOIN pg_class c ON c.oid = r.oid
LEFT JOIN (
    SELECT
        tgrelid,
        bool_or(tgtype & 16 <> 0) AS on_update,
        bool_or(tgtype & 8 <> 0) AS on_delete,
        bool_or(tgtype & 4 <> 0) AS on_insert
    FROM pg_trigger
    WHERE tgtype & 64 <> 0
    GROUP BY tgrelid
) instead ON instead.tgrelid = r.oid
WHERE r.kind = 'v' AND (r.is_owned OR r.may_use_columns OR r.may_change);

CREATE VIEW information_schema.columns WITH (oid = 13295) AS
SELECT
    current_database()::name AS table_catalog,
    r.schema::name AS table_schema,
    r.name::name AS table_name,
    c.name::name AS column_name,
    c.number::int4 AS ordinal_position,
    CASE WHEN NOT c.is_generated THEN pg_get_expr(d.adbin, r.oid) END::varchar AS column_default,
    CASE WHEN NOT c.is_not_null THEN 'YES' ELSE 'NO' END::varchar(3) AS is_nullable,
    c.data_type::varchar AS data_type,
    c.character_maximum_length::int4 AS character_maximum_length,
    c.character_octet_length::int4 AS character_octet_length,
    c.numeric_precision::int4 AS numeric_precision,
    c.numeric_precision_radix::int4 AS numeric_precision_radix,
    c.numeric_scale::int4 AS numeric_scale,
    c.datetime_precision::int4 AS datetime_precision,
    c.interval_type::varchar AS interval_type,
    NULL::int4 AS interval_precision, NULL::name AS character_set_catalog, NULL::name AS character_set_schema,
    NULL::name AS character_set_name,
    c.collation_catalog::name AS collation_catalog,
    c.collation_schema::name AS collation_schema,
    c.collation_name::name AS collation_name,
    CASE WHEN c.domain_name IS NOT NULL THEN current_database() END::name AS domain_catalog,
    c.domain_schema::name AS domain_schema,
    c.domain_name::name AS domain_name,
    current_database()::name AS udt_catalog,
    c.type_schema::name AS udt_schema,
    c.type_name::name AS udt_name,
    NULL::name AS scope_catalog, NULL::name AS scope_schema, NULL::name AS scope_name,
    NULL::int4 AS maximum_cardinality,
    c.number::name AS dtd_identifier,
    'NO'::varchar(3) AS is_self_referencing,
    CASE WHEN c.identity <> '' THEN 'YES' ELSE 'NO' END::varchar(3) AS is_identity,
    CASE c.identity WHEN 'a' THEN 'ALWAYS' WHEN 'd' THEN 'BY DEFAULT' END::varchar AS identity_generation,
    s.seqstart::varchar AS identity_start,
    s.seqincrement::varchar AS identity_increment,
    s.seqmax::varchar AS identity_maximum,
    s.seqmin::varchar AS identity_minimum,
    CASE WHEN s.seqcycle THEN 'YES' ELSE 'NO' END::varchar(3) AS identity_cycle,
    CASE WHEN c.is_generated THEN 'ALWAYS' ELSE 'NEVER' END::varchar AS is_generated,
    CASE WHEN c.is_generated THEN pg_get_expr(d.adbin, r.oid) END::varchar AS generation_expression,
    CASE
        WHEN r.kind <> 'v' THEN 'YES'
        WHEN pg_column_is_updatable(r.oid, c.number::int2, false) THEN 'YES' ELSE 'NO'
    END::varchar(3) AS is_updatable
FROM _columns c
JOIN _relations r ON r.oid = c.parent
LEFT JOIN pg_attrdef d ON d.adrelid = c.parent AND d.adnum = c.number
LEFT JOIN (pg_depend link JOIN pg_sequence s ON s.seqrelid = link.objid)
    ON link.refobjid = c.parent AND link.refobjsubid = c.number AND link.deptype = 'i'
    AND link.classid = 1259 -- pg_class
WHERE r.kind IN ('r', 'p', 'v') AND (r.is_owned OR has_column_privilege(r.oid, c.number::int2, 'SELECT, INSERT, UPDATE, REFERENCES'));

-- The columns from which generated columns are computed.
CREATE VIEW information_schema.column_column_usage WITH (oid = 13275) AS
SELECT
    current_database()::name AS table_catalog,
    r.schema::name AS table_schema,
    r.name::name AS table_name,
    source.attname::name AS column_name,
    result.attname::name AS dependent_column
FROM _relations r
JOIN pg_attrdef formula ON formula.adrelid = r.oid
JOIN pg_attribute result ON result.attrelid = r.oid AND result.attnum = formula.adnum
JOIN pg_depend d ON d.objid = formula.oid AND d.refobjid = r.oid AND d.deptype = 'n'
JOIN pg_attribute source ON source.attrelid = r.oid AND source.attnum = d.refobjsubid
WHERE r.is_owned;

-- The sequence of an identity column is a part of that column, and is left out.
CREATE VIEW information_schema.sequences WITH (oid = 13386) AS
SELECT
    current_database()::name AS sequence_catalog,
    r.schema::name AS sequence_schema,
    r.name::name AS sequence_name,
    format_type(t.oid, NULL)::varchar AS data_type,
    (8 * t.typlen)::int4 AS numeric_precision,
    2::int4 AS numeric_precision_radix,
    0::int4 AS numeric_scale,
    s.seqstart::varchar AS start_value,
    s.seqmin::varchar AS minimum_value,
    s.seqmax::varchar AS maximum_value,
    s.seqincrement::varchar AS increment,
    CASE WHEN s.seqcycle THEN 'YES' ELSE 'NO' END::varchar(3) AS cycle_option
FROM pg_sequence s
JOIN _relations r ON r.oid = s.seqrelid
JOIN pg_type t ON t.oid = s.seqtypid
WHERE (r.is_owned OR has_sequence_privilege(s.seqrelid, 'USAGE, SELECT, UPDATE'))
    AND NOT EXISTS (SELECT FROM pg_depend d WHERE d.objid = r.oid AND d.deptype = 'i');
