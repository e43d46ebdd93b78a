# The relations of pg_catalog and information_schema: what clients read of them.

CREATE TABLE system_one (id int PRIMARY KEY, name varchar(20) NOT NULL, balance numeric(10,2), tags text[], "At" timestamptz(3), c char(3) COLLATE "C")

CREATE TABLE system_two (a text COLLATE "C", b int8, i interval day to second(2), CONSTRAINT system_key PRIMARY KEY (b, a))

CREATE TABLE system_bare (x float4, j jsonb, n name)

SELECT relname, relkind, relnatts, relhasindex, relpersistence, relchecks, relhasrules, relhastriggers, relrowsecurity, relreplident, relispartition, relnamespace::regnamespace, pg_get_userbyid(relowner), amname FROM pg_class c LEFT JOIN pg_am a ON a.oid = relam WHERE relname LIKE 'system%' ORDER BY relname

SELECT c.relname, a.attname, a.attnum, format_type(a.atttypid, a.atttypmod), a.attnotnull, a.atthasdef, a.attlen, a.attndims, a.attbyval, a.attalign, a.attstorage, a.attidentity, a.attgenerated, a.attcollation FROM pg_attribute a JOIN pg_class c ON c.oid = a.attrelid WHERE c.relname LIKE 'system%' AND a.attnum > 0 AND NOT a.attisdropped ORDER BY c.relname, a.attnum

SELECT c.relname, t.relname, indnatts, indisunique, indisprimary, indisvalid, indkey, indclass, indcollation, indoption, pg_get_indexdef(indexrelid), pg_get_indexdef(indexrelid, 0, true), pg_get_indexdef(indexrelid, 2, false) FROM pg_index JOIN pg_class c ON c.oid = indexrelid JOIN pg_class t ON t.oid = indrelid WHERE t.relname LIKE 'system%' ORDER BY 1

SELECT conname, contype, conkey, condeferrable, convalidated, confupdtype, conrelid::regclass::text, conindid::regclass::text, pg_get_constraintdef(oid), pg_get_constraintdef(oid, true) FROM pg_constraint WHERE conname LIKE 'system%' ORDER BY conname

SELECT 'system_key'::regclass::text, 'public.system_key'::regclass::text, to_regclass('system_one_pkey') IS NULL, 'pg_class'::regclass::oid, 'pg_catalog.pg_class'::regclass, 'information_schema.tables'::regclass, 1259::regclass, 'array_in'::regproc, 750::regproc

SELECT pg_table_is_visible('system_one'::regclass), pg_table_is_visible('information_schema.tables'::regclass), pg_table_is_visible(99), pg_type_is_visible(23), pg_type_is_visible(99), pg_function_is_visible(870), pg_operator_is_visible(96)

SELECT schemaname, tablename, tableowner, tablespace, hasindexes, hasrules, hastriggers, rowsecurity FROM pg_tables WHERE tablename LIKE 'system%' ORDER BY tablename

SELECT * FROM pg_indexes WHERE tablename LIKE 'system%' ORDER BY indexname

SELECT oid, typname, typlen, typbyval, typtype, typcategory, typispreferred, typisdefined, typdelim, typrelid, typelem, typinput, typoutput, typreceive, typsend, typmodin, typmodout, typalign, typstorage, typcollation, typsubscript FROM pg_type WHERE typname IN ('bool', 'bytea', 'char', 'name', 'int8', 'int2', 'int4', 'regproc', 'text', 'oid', 'json', 'float4', 'float8', 'bpchar', 'varchar', 'date', 'time', 'timestamp', 'timestamptz', 'interval', 'numeric', 'regclass', 'uuid', 'jsonb', '_int4', '_text', 'int2vector', 'oidvector', 'any', 'anyarray') ORDER BY oid

SELECT typname, oid, typarray, oid::regtype::text, typdelim FROM pg_type t WHERE t.oid = to_regtype('jsonb') ORDER BY t.oid

SELECT typinput = 'pg_catalog.array_in'::regproc AS is_array, typtype, typname FROM pg_type WHERE oid IN (23, 1007) ORDER BY oid

# Other tests use the shared node's Redis and search listeners, which create schemas and roles.
SELECT oid, nspname, pg_get_userbyid(nspowner) FROM pg_namespace WHERE nspname NOT LIKE 'pg%' AND nspname NOT IN ('public', 'kv', 'es') ORDER BY nspname

SELECT datname, pg_get_userbyid(datdba), pg_encoding_to_char(encoding), datcollate, datctype, datlocprovider, datistemplate FROM pg_database WHERE datname = current_database()

SELECT rolname, rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin, rolconnlimit, rolvaliduntil, rolreplication, rolbypassrls, rolpassword FROM pg_roles WHERE rolname !~ '^pg_' AND rolname NOT IN ('phantom_cache', 'phantom_scripts')

SELECT usename, usesysid, usecreatedb, usesuper, passwd FROM pg_user

SELECT oid, collname, collprovider, collencoding, collcollate, collctype FROM pg_collation WHERE oid < 1000 ORDER BY oid

SELECT oid, * FROM pg_am WHERE amname IN ('heap', 'btree') ORDER BY oid

SELECT oid, oprname, oprkind, oprleft, oprright, oprresult, oprcom, oprnegate, oprcode FROM pg_operator WHERE oid IN (96, 97, 551) ORDER BY oid

SELECT oid, proname, prokind, provolatile, proisstrict, proretset, pronargs, prorettype::regtype, proargtypes, pg_get_function_arguments(oid), pg_get_function_result(oid) FROM pg_proc WHERE oid IN (870, 1481, 2331, 3059, 1299) ORDER BY oid

SELECT castsource::regtype, casttarget::regtype, castfunc::regproc, castcontext, castmethod FROM pg_cast WHERE castsource IN (16, 23, 114) AND casttarget IN (20, 23, 25, 3802) ORDER BY 1, 2

SELECT opcname, opcmethod, opcfamily, opcintype::regtype, opcdefault, opfname FROM pg_opclass JOIN pg_opfamily f ON f.oid = opcfamily WHERE opcmethod = 403 AND opcintype IN (23, 25, 1184, 1700) AND opcdefault ORDER BY 1

SELECT count(*) FROM pg_attrdef WHERE adrelid = 'system_one'::regclass

SELECT (SELECT count(*) FROM pg_trigger), (SELECT count(*) FROM pg_inherits), (SELECT count(*) FROM pg_enum), (SELECT count(*) FROM pg_policy), (SELECT count(*) FROM pg_sequence), (SELECT count(*) FROM pg_publication), (SELECT count(*) FROM pg_foreign_table), (SELECT count(*) FROM pg_partitioned_table), (SELECT count(*) FROM pg_auth_members WHERE member = 10)

SELECT table_catalog, table_schema, table_name, table_type, is_insertable_into, is_typed, commit_action FROM information_schema.tables WHERE table_name LIKE 'system%' ORDER BY table_name

SELECT table_name, column_name, ordinal_position, column_default, is_nullable, data_type, character_maximum_length, character_octet_length, numeric_precision, numeric_precision_radix, numeric_scale, datetime_precision, interval_type, interval_precision, collation_catalog, collation_schema, collation_name, udt_catalog, udt_schema, udt_name, dtd_identifier, is_identity, is_generated, is_updatable FROM information_schema.columns WHERE table_name LIKE 'system%' ORDER BY table_name, ordinal_position

SELECT constraint_catalog, constraint_schema, constraint_name, table_name, constraint_type, is_deferrable, enforced FROM information_schema.table_constraints WHERE table_name LIKE 'system%' AND constraint_type = 'PRIMARY KEY' ORDER BY table_name

SELECT table_name, constraint_type, count(*) FROM information_schema.table_constraints WHERE table_name LIKE 'system%' GROUP BY 1, 2 ORDER BY 1, 2

SELECT * FROM information_schema.key_column_usage WHERE table_name LIKE 'system%' ORDER BY table_name, ordinal_position

SELECT * FROM information_schema.constraint_column_usage WHERE table_name LIKE 'system%' ORDER BY table_name, column_name

SELECT schema_name, default_character_set_name FROM information_schema.schemata WHERE schema_name NOT LIKE '%temp%' AND schema_name NOT IN ('kv', 'es') ORDER BY 1

SELECT * FROM information_schema.information_schema_catalog_name

SELECT has_table_privilege('system_one', 'SELECT, INSERT'), has_table_privilege('postgres', 'system_one', 'select'), has_schema_privilege('public', 'USAGE'), has_database_privilege('postgres', 'CONNECT'), has_table_privilege(99, 'SELECT')

SELECT has_table_privilege('system_one', 'FLY')

SELECT has_table_privilege('nowhere', 'SELECT')

SELECT has_schema_privilege('nowhere', 'USAGE')

SELECT obj_description('system_one'::regclass, 'pg_class'), col_description('system_one'::regclass, 1), shobj_description(10, 'pg_authid'), pg_get_userbyid(99)

SELECT pg_get_serial_sequence('system_one', 'id')

SELECT pg_get_serial_sequence('system_one', 'nothing')

INSERT INTO system_one (id, name) SELECT attnum, attname FROM pg_attribute WHERE attrelid = 'system_two'::regclass AND attnum > 0

SELECT t.id, t.name, a.attname FROM system_one t JOIN pg_attribute a ON a.attnum = t.id AND a.attrelid = 'system_two'::regclass ORDER BY t.id

DROP TABLE pg_catalog.pg_class

BEGIN

CREATE TABLE system_new (n int PRIMARY KEY)

SELECT relname FROM pg_class WHERE relname LIKE 'system_new%' ORDER BY 1

ROLLBACK

SELECT relname FROM pg_class WHERE relname LIKE 'system_new%' ORDER BY 1

SELECT nothing FROM pg_class

SELECT 1 FROM pg_catalog.nothing
