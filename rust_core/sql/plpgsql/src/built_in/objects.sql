-- For each catalog, the facts about the object $1: its kind, its name, its schema, and whether the search path
-- finds it. Some catalogs add the values that `objects.rs` needs for them.

-- pg_class
SELECT CASE relkind
    WHEN 'i' THEN 'index' WHEN 'I' THEN 'index' WHEN 'S' THEN 'sequence' WHEN 'v' THEN 'view'
    WHEN 'm' THEN 'materialized view' WHEN 'c' THEN 'composite type' ELSE 'table'
END, relname::text, relnamespace, pg_table_is_visible(oid)
FROM pg_catalog.pg_class WHERE oid = $1

-- pg_proc
SELECT CASE prokind WHEN 'a' THEN 'aggregate' WHEN 'p' THEN 'procedure' ELSE 'function' END, proname::text, pronamespace,
    pg_function_is_visible(oid), proargtypes::oid[]
FROM pg_catalog.pg_proc WHERE oid = $1

-- pg_type
SELECT 'type', typname::text, typnamespace, true, format_type(oid, NULL),
    CASE WHEN format_type(oid, NULL) LIKE '%[]' THEN typelem END
FROM pg_catalog.pg_type WHERE oid = $1

-- pg_operator
SELECT 'operator', oprname::text, oprnamespace, true, array_remove(ARRAY[oprleft, oprright], 0::oid)
FROM pg_catalog.pg_operator WHERE oid = $1

-- pg_cast
SELECT 'cast', ''::text, 0::oid, true, ARRAY[castsource, casttarget]
FROM pg_catalog.pg_cast WHERE oid = $1

-- pg_constraint
SELECT CASE contypid WHEN 0 THEN 'table' ELSE 'domain' END || ' constraint', conname::text, connamespace, true,
    greatest(conrelid, contypid)
FROM pg_catalog.pg_constraint WHERE oid = $1

-- pg_attrdef
SELECT 'default value', ''::text, 0::oid, true, adrelid, adnum::int
FROM pg_catalog.pg_attrdef WHERE oid = $1

-- pg_trigger
SELECT 'trigger', tgname::text, 0::oid, true, tgrelid
FROM pg_catalog.pg_trigger WHERE oid = $1

-- pg_policy
SELECT 'policy', polname::text, 0::oid, true, polrelid
FROM pg_catalog.pg_policy WHERE oid = $1

-- pg_rewrite
SELECT 'rule', rulename::text, 0::oid, true, ev_class
FROM pg_catalog.pg_rewrite WHERE oid = $1

-- pg_collation
SELECT 'collation', collname::text, collnamespace, pg_collation_is_visible(oid)
FROM pg_catalog.pg_collation WHERE oid = $1

-- pg_ts_config
SELECT 'text search configuration', cfgname::text, cfgnamespace, true
FROM pg_catalog.pg_ts_config WHERE oid = $1

-- pg_ts_dict
SELECT 'text search dictionary', dictname::text, dictnamespace, true
FROM pg_catalog.pg_ts_dict WHERE oid = $1

-- pg_ts_parser
SELECT 'text search parser', prsname::text, prsnamespace, true
FROM pg_catalog.pg_ts_parser WHERE oid = $1

-- pg_ts_template
SELECT 'text search template', tmplname::text, tmplnamespace, true
FROM pg_catalog.pg_ts_template WHERE oid = $1

-- pg_opclass
SELECT 'operator class', opcname::text, opcnamespace, true,
    (SELECT amname::text FROM pg_catalog.pg_am a WHERE a.oid = opcmethod)
FROM pg_catalog.pg_opclass WHERE oid = $1

-- pg_opfamily
SELECT 'operator family', opfname::text, opfnamespace, true,
    (SELECT amname::text FROM pg_catalog.pg_am a WHERE a.oid = opfmethod)
FROM pg_catalog.pg_opfamily WHERE oid = $1

-- pg_namespace
SELECT 'schema', nspname::text, 0::oid, true
FROM pg_catalog.pg_namespace WHERE oid = $1

-- pg_database
SELECT 'database', datname::text, 0::oid, true
FROM pg_catalog.pg_database WHERE oid = $1

-- pg_tablespace
SELECT 'tablespace', spcname::text, 0::oid, true
FROM pg_catalog.pg_tablespace WHERE oid = $1

-- pg_language
SELECT 'language', lanname::text, 0::oid, true
FROM pg_catalog.pg_language WHERE oid = $1

-- pg_extension
SELECT 'extension', extname::text, 0::oid, true
FROM pg_catalog.pg_extension WHERE oid = $1

-- pg_am
SELECT 'access method', amname::text, 0::oid, true
FROM pg_catalog.pg_am WHERE oid = $1

-- pg_publication
SELECT 'publication', pubname::text, 0::oid, true
FROM pg_catalog.pg_publication WHERE oid = $1

-- pg_subscription
SELECT 'subscription', subname::text, 0::oid, true
FROM pg_catalog.pg_subscription WHERE oid = $1

-- pg_authid
SELECT 'role', rolname::text, 0::oid, true
FROM pg_catalog.pg_roles WHERE oid = $1

-- pg_largeobject
SELECT 'large object', oid::text, 0::oid, true
FROM pg_catalog.pg_largeobject_metadata WHERE oid = $1

-- pg_default_acl
SELECT 'default acl', '', 0::oid, true,
    concat('for role ', quote_ident(role), ' in schema ' || quote_ident(nspname), ' on ',
        replace(objects, 'relations', 'tables')),
    concat('default privileges on new ', objects, ' belonging to role ', role, ' in schema ' || nspname),
    array_remove(ARRAY[role, nspname]::text[], NULL), defaclobjtype::text
FROM (
    SELECT *, pg_get_userbyid(defaclrole) AS role, CASE defaclobjtype
        WHEN 'r' THEN 'relations' WHEN 'S' THEN 'sequences' WHEN 'f' THEN 'functions'
        WHEN 'T' THEN 'types' ELSE 'schemas'
    END AS objects
    FROM pg_catalog.pg_default_acl WHERE oid = $1
) d LEFT JOIN pg_catalog.pg_namespace n ON n.oid = defaclnamespace

-- pg_publication_rel
SELECT 'publication relation', '', 0::oid, true,
    format('%I.%I in publication %s', nspname, relname, pubname),
    format('publication of table %s in publication %s', prrelid::regclass, pubname),
    ARRAY[nspname, relname]::text[], pubname::text
FROM pg_catalog.pg_publication_rel r, pg_catalog.pg_publication p, pg_catalog.pg_class c, pg_catalog.pg_namespace n
WHERE r.oid = $1 AND p.oid = prpubid AND c.oid = prrelid AND n.oid = relnamespace

-- pg_publication_namespace
SELECT 'publication namespace', '', 0::oid, true,
    format('%s in publication %s', nspname, pubname),
    format('publication of schema %s in publication %s', nspname, pubname),
    ARRAY[nspname]::text[], pubname::text
FROM pg_catalog.pg_publication_namespace r, pg_catalog.pg_publication p, pg_catalog.pg_namespace n
WHERE r.oid = $1 AND p.oid = pnpubid AND n.oid = pnnspid
