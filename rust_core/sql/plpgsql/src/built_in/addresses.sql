-- For each kind of object, the query for its address. $1 is the whole name in SQL, $2 its last part, $3 the other
-- parts in SQL, and $4 the array of arguments.

-- table, index, sequence, view, materialized view
SELECT 'pg_catalog.pg_class'::regclass::oid, oid, 0 FROM pg_catalog.pg_class
WHERE oid = $1::regclass

-- table column
SELECT 'pg_catalog.pg_class'::regclass::oid, attrelid, attnum::int FROM pg_catalog.pg_attribute
WHERE attrelid = $3::regclass AND attname = $2

-- default value
SELECT 'pg_catalog.pg_attrdef'::regclass::oid, oid, 0 FROM pg_catalog.pg_attrdef, pg_catalog.pg_attribute
WHERE adrelid = $3::regclass AND attrelid = adrelid AND attnum = adnum AND attname = $2

-- function, procedure, aggregate
SELECT 'pg_catalog.pg_proc'::regclass::oid, oid, 0 FROM pg_catalog.pg_proc
WHERE oid = ($1 || '(' || array_to_string($4, ', ') || ')')::regprocedure

-- type
SELECT 'pg_catalog.pg_type'::regclass::oid, oid, 0 FROM pg_catalog.pg_type
WHERE oid = $2::regtype

-- cast
SELECT 'pg_catalog.pg_cast'::regclass::oid, oid, 0 FROM pg_catalog.pg_cast
WHERE castsource = $2::regtype AND casttarget = $4[1]::regtype

-- operator
SELECT 'pg_catalog.pg_operator'::regclass::oid, oid, 0 FROM pg_catalog.pg_operator
WHERE oprname = $2 AND coalesce(oprnamespace = $3::regnamespace, true)
    AND oprleft = $4[1]::regtype AND oprright = $4[2]::regtype

-- domain constraint
SELECT 'pg_catalog.pg_constraint'::regclass::oid, oid, 0 FROM pg_catalog.pg_constraint
WHERE contypid = $2::regtype AND conname = $4[1]

-- table constraint
SELECT 'pg_catalog.pg_constraint'::regclass::oid, oid, 0 FROM pg_catalog.pg_constraint
WHERE conrelid = $3::regclass AND conname = $2

-- trigger
SELECT 'pg_catalog.pg_trigger'::regclass::oid, oid, 0 FROM pg_catalog.pg_trigger
WHERE tgrelid = $3::regclass AND tgname = $2

-- policy
SELECT 'pg_catalog.pg_policy'::regclass::oid, oid, 0 FROM pg_catalog.pg_policy
WHERE polrelid = $3::regclass AND polname = $2

-- rule
SELECT 'pg_catalog.pg_rewrite'::regclass::oid, oid, 0 FROM pg_catalog.pg_rewrite
WHERE ev_class = $3::regclass AND rulename = $2

-- collation
SELECT 'pg_catalog.pg_collation'::regclass::oid, oid, 0 FROM pg_catalog.pg_collation
WHERE collname = $2 AND coalesce(collnamespace = $3::regnamespace, pg_collation_is_visible(oid))

-- text search configuration
SELECT 'pg_catalog.pg_ts_config'::regclass::oid, oid, 0 FROM pg_catalog.pg_ts_config
WHERE cfgname = $2 AND coalesce(cfgnamespace = $3::regnamespace, true)

-- text search dictionary
SELECT 'pg_catalog.pg_ts_dict'::regclass::oid, oid, 0 FROM pg_catalog.pg_ts_dict
WHERE dictname = $2 AND coalesce(dictnamespace = $3::regnamespace, true)

-- text search parser
SELECT 'pg_catalog.pg_ts_parser'::regclass::oid, oid, 0 FROM pg_catalog.pg_ts_parser
WHERE prsname = $2 AND coalesce(prsnamespace = $3::regnamespace, true)

-- text search template
SELECT 'pg_catalog.pg_ts_template'::regclass::oid, oid, 0 FROM pg_catalog.pg_ts_template
WHERE tmplname = $2 AND coalesce(tmplnamespace = $3::regnamespace, true)

-- schema
SELECT 'pg_catalog.pg_namespace'::regclass::oid, oid, 0 FROM pg_catalog.pg_namespace
WHERE nspname = $2 AND $3 IS NULL

-- role
SELECT 'pg_catalog.pg_authid'::regclass::oid, oid, 0 FROM pg_catalog.pg_roles
WHERE rolname = $2 AND $3 IS NULL

-- database
SELECT 'pg_catalog.pg_database'::regclass::oid, oid, 0 FROM pg_catalog.pg_database
WHERE datname = $2 AND $3 IS NULL

-- tablespace
SELECT 'pg_catalog.pg_tablespace'::regclass::oid, oid, 0 FROM pg_catalog.pg_tablespace
WHERE spcname = $2 AND $3 IS NULL

-- language
SELECT 'pg_catalog.pg_language'::regclass::oid, oid, 0 FROM pg_catalog.pg_language
WHERE lanname = $2 AND $3 IS NULL

-- extension
SELECT 'pg_catalog.pg_extension'::regclass::oid, oid, 0 FROM pg_catalog.pg_extension
WHERE extname = $2 AND $3 IS NULL

-- access method
SELECT 'pg_catalog.pg_am'::regclass::oid, oid, 0 FROM pg_catalog.pg_am
WHERE amname = $2 AND $3 IS NULL

-- publication
SELECT 'pg_catalog.pg_publication'::regclass::oid, oid, 0 FROM pg_catalog.pg_publication
WHERE pubname = $2 AND $3 IS NULL

-- subscription
SELECT 'pg_catalog.pg_subscription'::regclass::oid, oid, 0 FROM pg_catalog.pg_subscription
WHERE subname = $2 AND $3 IS NULL

-- large object
SELECT 'pg_catalog.pg_largeobject'::regclass::oid, oid, 0 FROM pg_catalog.pg_largeobject_metadata
WHERE oid = $2::oid
