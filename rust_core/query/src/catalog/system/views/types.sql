-- The views of information_schema on domains and composite types. Every role may use every type.

CREATE VIEW information_schema.domains WITH (oid = 13320) AS
SELECT
    current_database()::name AS domain_catalog,
    n.nspname::name AS domain_schema,
    t.typname::name AS domain_name,
    CASE WHEN c.type_schema = 'pg_catalog' THEN format_type(t.typbasetype, NULL) ELSE 'USER-DEFINED' END::varchar AS data_type,
    c.character_maximum_length::int4 AS character_maximum_length,
    c.character_octet_length::int4 AS character_octet_length,
    NULL::name AS character_set_catalog, NULL::name AS character_set_schema, NULL::name AS character_set_name,
    c.collation_catalog::name AS collation_catalog,
    c.collation_schema::name AS collation_schema,
    c.collation_name::name AS collation_name,
    c.numeric_precision::int4 AS numeric_precision,
    c.numeric_precision_radix::int4 AS numeric_precision_radix,
    c.numeric_scale::int4 AS numeric_scale,
    c.datetime_precision::int4 AS datetime_precision,
    c.interval_type::varchar AS interval_type,
    NULL::int4 AS interval_precision,
    pg_get_expr(t.typdefaultbin, 0)::varchar AS domain_default,
    current_database()::name AS udt_catalog,
    c.type_schema::name AS udt_schema,
    c.type_name::name AS udt_name,
    NULL::name AS scope_catalog, NULL::name AS scope_schema, NULL::name AS scope_name,
    NULL::int4 AS maximum_cardinality,
    '1'::name AS dtd_identifier
FROM pg_type t
JOIN _columns c ON c.parent = t.oid
JOIN pg_namespace n ON n.oid = t.typnamespace
WHERE t.typtype = 'd';

CREATE VIEW information_schema.domain_constraints WITH (oid = 13310) AS
SELECT
    current_database()::name AS constraint_catalog,
    t.schema::name AS constraint_schema,
    k.conname::name AS constraint_name,
    current_database()::name AS domain_catalog,
    t.schema::name AS domain_schema,
    t.name::name AS domain_name,
    'NO'::varchar(3) AS is_deferrable,
    'NO'::varchar(3) AS initially_deferred
FROM pg_constraint k
JOIN _types t ON t.oid = k.contypid;

CREATE VIEW information_schema.column_domain_usage WITH (oid = 13280) AS
SELECT
    current_database()::name AS domain_catalog,
    t.schema::name AS domain_schema,
    t.name::name AS domain_name,
    current_database()::name AS table_catalog,
    r.schema::name AS table_schema,
    r.name::name AS table_name,
    a.attname::name AS column_name
FROM pg_attribute a
JOIN _types t ON t.oid = a.atttypid
JOIN _relations r ON r.oid = a.attrelid
WHERE r.kind IN ('r', 'p', 'v') AND t.kind = 'd' AND t.is_owned;

CREATE VIEW information_schema.column_udt_usage WITH (oid = 13290) AS
SELECT
    current_database()::name AS udt_catalog,
    c.type_schema::name AS udt_schema,
    c.type_name::name AS udt_name,
    current_database()::name AS table_catalog,
    r.schema::name AS table_schema,
    r.name::name AS table_name,
    c.name::name AS column_name
FROM _columns c
JOIN _relations r ON r.oid = c.parent
WHERE r.kind IN ('r', 'p', 'v') AND c.is_type_owned;

CREATE VIEW information_schema.user_defined_types WITH (oid = 13463) AS
SELECT
    current_database()::name AS user_defined_type_catalog,
    t.schema::name AS user_defined_type_schema,
    t.name::name AS user_defined_type_name,
    'STRUCTURED'::varchar AS user_defined_type_category,
    'YES'::varchar(3) AS is_instantiable,
    NULL::varchar(3) AS is_final, NULL::varchar AS ordering_form, NULL::varchar AS ordering_category,
    NULL::name AS ordering_routine_catalog, NULL::name AS ordering_routine_schema,
    NULL::name AS ordering_routine_name, NULL::varchar AS reference_type, NULL::varchar AS data_type,
    NULL::int4 AS character_maximum_length, NULL::int4 AS character_octet_length,
    NULL::name AS character_set_catalog, NULL::name AS character_set_schema, NULL::name AS character_set_name,
    NULL::name AS collation_catalog, NULL::name AS collation_schema, NULL::name AS collation_name,
    NULL::int4 AS numeric_precision, NULL::int4 AS numeric_precision_radix, NULL::int4 AS numeric_scale,
    NULL::int4 AS datetime_precision, NULL::varchar AS interval_type, NULL::int4 AS interval_precision,
    NULL::name AS source_dtd_identifier, NULL::name AS ref_dtd_identifier
FROM _types t
WHERE t.kind = 'c';

CREATE VIEW information_schema.attributes WITH (oid = 13245) AS
SELECT
    current_database()::name AS udt_catalog,
    r.schema::name AS udt_schema,
    r.name::name AS udt_name,
    c.name::name AS attribute_name,
    c.number::int4 AS ordinal_position,
    NULL::varchar AS attribute_default,
    CASE WHEN NOT c.is_not_null THEN 'YES' ELSE 'NO' END::varchar(3) AS is_nullable,
    CASE WHEN c.domain_name IS NULL THEN c.data_type ELSE 'USER-DEFINED' END::varchar AS data_type,
    c.character_maximum_length::int4 AS character_maximum_length,
    c.character_octet_length::int4 AS character_octet_length,
    NULL::name AS character_set_catalog, NULL::name AS character_set_schema, NULL::name AS character_set_name,
    c.collation_catalog::name AS collation_catalog,
    c.collation_schema::name AS collation_schema,
    c.collation_name::name AS collation_name,
    c.numeric_precision::int4 AS numeric_precision,
    c.numeric_precision_radix::int4 AS numeric_precision_radix,
    c.numeric_scale::int4 AS numeric_scale,
    c.datetime_precision::int4 AS datetime_precision,
    c.interval_type::varchar AS interval_type,
    NULL::int4 AS interval_precision,
    current_database()::name AS attribute_udt_catalog,
    coalesce(c.domain_schema, c.type_schema)::name AS attribute_udt_schema,
    coalesce(c.domain_name, c.type_name)::name AS attribute_udt_name,
    NULL::name AS scope_catalog, NULL::name AS scope_schema, NULL::name AS scope_name,
    NULL::int4 AS maximum_cardinality,
    c.number::name AS dtd_identifier,
    'NO'::varchar(3) AS is_derived_reference_attribute
FROM _columns c
JOIN _relations r ON r.oid = c.parent
WHERE r.kind = 'c';
