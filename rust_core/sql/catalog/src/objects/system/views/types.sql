-- The views of information_schema on domains, composite types, arrays and collations. Every role may use every type.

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
FROM _relations t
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

CREATE VIEW information_schema.domain_udt_usage WITH (oid = 13315) AS
SELECT
    current_database()::name AS udt_catalog,
    base.schema::name AS udt_schema,
    base.name::name AS udt_name,
    current_database()::name AS domain_catalog,
    t.schema::name AS domain_schema,
    t.name::name AS domain_name
FROM _types t
JOIN _types base ON base.oid = t.base
WHERE base.is_owned;

-- Each place in which an object that the reader may see declares a type.
CREATE VIEW information_schema._type_uses WITH (oid = 13711) AS
SELECT
    table_schema::name AS schema,
    table_name::name AS name,
    'TABLE'::text AS kind,
    dtd_identifier::name AS place,
    coalesce(domain_schema, udt_schema)::name AS type_schema,
    coalesce(domain_name, udt_name)::name AS type_name,
    collation_schema::name AS collation_schema,
    collation_name::name AS collation_name
FROM columns
UNION ALL
SELECT
    udt_schema, udt_name, 'USER-DEFINED TYPE', dtd_identifier, attribute_udt_schema, attribute_udt_name,
    collation_schema, collation_name
FROM attributes
UNION ALL
SELECT domain_schema, domain_name, 'DOMAIN', dtd_identifier, udt_schema, udt_name, collation_schema, collation_name
FROM domains
UNION ALL
SELECT specific_schema, specific_name, 'ROUTINE', dtd_identifier, udt_schema, udt_name, NULL, NULL
FROM parameters
UNION ALL
SELECT specific_schema, specific_name, 'ROUTINE', dtd_identifier, type_udt_schema, type_udt_name, NULL, NULL
FROM routines;

CREATE VIEW information_schema.data_type_privileges WITH (oid = 13488) AS
SELECT
    current_database()::name AS object_catalog,
    u.schema::name AS object_schema,
    u.name::name AS object_name,
    u.kind::varchar AS object_type,
    u.place::name AS dtd_identifier
FROM _type_uses u;

CREATE VIEW information_schema.element_types WITH (oid = 13493) AS
SELECT
    current_database()::name AS object_catalog,
    u.schema::name AS object_schema,
    u.name::name AS object_name,
    u.kind::varchar AS object_type,
    u.place::name AS collection_type_identifier,
    element.data_type::varchar AS data_type,
    NULL::int4 AS character_maximum_length, NULL::int4 AS character_octet_length,
    NULL::name AS character_set_catalog, NULL::name AS character_set_schema, NULL::name AS character_set_name,
    CASE WHEN u.collation_name IS NOT NULL THEN current_database() END::name AS collation_catalog,
    u.collation_schema::name AS collation_schema,
    u.collation_name::name AS collation_name,
    NULL::int4 AS numeric_precision, NULL::int4 AS numeric_precision_radix, NULL::int4 AS numeric_scale,
    NULL::int4 AS datetime_precision, NULL::varchar AS interval_type, NULL::int4 AS interval_precision,
    NULL::varchar AS domain_default,
    current_database()::name AS udt_catalog,
    element.schema::name AS udt_schema,
    element.name::name AS udt_name,
    NULL::name AS scope_catalog, NULL::name AS scope_schema, NULL::name AS scope_name,
    NULL::int4 AS maximum_cardinality,
    ('a' || u.place)::name AS dtd_identifier
FROM _type_uses u
JOIN pg_type t ON t.typname = u.type_name AND t.typcategory = 'A'
JOIN pg_namespace n ON n.oid = t.typnamespace AND n.nspname = u.type_schema
JOIN _types element ON element.oid = t.typelem;

CREATE VIEW information_schema.collations WITH (oid = 13265) AS
SELECT
    current_database()::name AS collation_catalog,
    c.schema::name AS collation_schema,
    c.name::name AS collation_name,
    'NO PAD'::varchar AS pad_attribute
FROM _collations c;

CREATE VIEW information_schema.collation_character_set_applicability WITH (oid = 13270) AS
SELECT
    current_database()::name AS collation_catalog,
    c.schema::name AS collation_schema,
    c.name::name AS collation_name,
    NULL::name AS character_set_catalog, NULL::name AS character_set_schema,
    'UTF8'::name AS character_set_name
FROM _collations c;
