CREATE SCHEMA "Named"

CREATE DOMAIN "Named".small AS int CONSTRAINT low CHECK (VALUE < 9)

CREATE TABLE "Named".things (id serial PRIMARY KEY, "Size" int) PARTITION BY LIST (id)

CREATE TABLE named_part PARTITION OF "Named".things DEFAULT

CREATE VIEW named_view AS SELECT 1 AS one

CREATE FUNCTION "Named".f(int, text[], "Named".small, "char", numeric, timestamp) RETURNS int RETURN 1

CREATE POLICY "Open" ON named_part USING (true)

CREATE TRIGGER quiet BEFORE UPDATE ON named_part FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()

SELECT pg_describe_object(classid, objid, objsubid), i.*, (pg_identify_object_as_address(classid, objid, objsubid)).* FROM (VALUES ('table', '{Named,things}', '{}'), ('table', '{pg_class}', '{}'), ('index', '{named_part_pkey}', '{}'), ('sequence', '{Named,things_id_seq}', '{}'), ('view', '{named_view}', '{}'), ('table column', '{named_part,Size}', '{}'), ('default value', '{Named,things,id}', '{}'), ('table constraint', '{Named,things,things_pkey}', '{}'), ('domain constraint', '{\"Named\".small}', '{low}'), ('function', '{Named,f}', '{int,text[],\"Named\".small,\"char\",numeric,timestamp}'), ('aggregate', '{sum}', '{int}'), ('type', '{int[]}', '{}'), ('type', '{text}', '{}'), ('type', '{named_view}', '{}'), ('cast', '{int}', '{int8}'), ('operator', '{||}', '{text,text}'), ('policy', '{named_part,Open}', '{}'), ('trigger', '{named_part,quiet}', '{}'), ('rule', '{named_view,_RETURN}', '{}'), ('collation', '{C}', '{}'), ('schema', '{Named}', '{}'), ('role', '{postgres}', '{}'), ('database', '{postgres}', '{}'), ('language', '{sql}', '{}'), ('extension', '{plpgsql}', '{}'), ('tablespace', '{pg_default}', '{}'), ('access method', '{btree}', '{}'), ('text search configuration', '{english}', '{}'), ('text search dictionary', '{simple}', '{}'), ('text search parser', '{default}', '{}')) v (k, n, a), pg_get_object_address(k, n::text[], a::text[]), pg_identify_object(classid, objid, objsubid) i

SELECT pg_describe_object(c, 0, 0), pg_identify_object(c, 0, 0)::text, pg_identify_object_as_address(c, 0, 0)::text FROM unnest('{pg_class,pg_proc,pg_type,pg_constraint,pg_opclass,pg_opfamily,pg_largeobject,pg_publication}'::regclass[]) c

SELECT pg_describe_object(0, 0, 0), pg_describe_object(2616, 1978, 0), pg_identify_object(2753, 1976, 0)::text, pg_identify_object(1259, 1259, 99)::text

SELECT pg_get_object_address('table', '{named_view}', '{}')

SELECT pg_get_object_address('table', '{nothing}', '{}')

SELECT pg_get_object_address('trigger', '{named_part,nothing}', '{}')

SELECT pg_get_object_address('table', '{}', '{}')

SELECT pg_get_object_address('table', '{NULL}', '{}')

SET ROLE pg_monitor

SELECT pg_describe_object(1260, 10, 0)

SELECT pg_get_object_address('table', '{Named,things}', '{}')

RESET ROLE

# Users' functions replace neither these functions nor those that they call.
CREATE FUNCTION pg_describe_object(oid, oid, int) RETURNS text RETURN 'replaced'

CREATE FUNCTION array_remove(oid[], oid) RETURNS oid[] RETURN NULL::oid[]

SELECT pg_describe_object(2617, 96, 0)

DROP FUNCTION public.pg_describe_object, public.array_remove

SELECT relid::text, parentrelid::text, isleaf, level, pg_partition_root(relid)::text, relhassubclass, connoinherit FROM pg_partition_tree('"Named".things_pkey') JOIN pg_class c ON c.oid = relid JOIN pg_constraint ON conindid = relid

ALTER DEFAULT PRIVILEGES IN SCHEMA "Named" GRANT SELECT ON TABLES TO pg_monitor

SET client_min_messages = error

CREATE PUBLICATION named_changes FOR TABLE named_part, TABLES IN SCHEMA "Named"

SELECT pg_describe_object(c, o, 0), pg_identify_object(c, o, 0)::text, pg_identify_object_as_address(c, o, 0)::text FROM (SELECT tableoid, oid FROM pg_default_acl UNION ALL SELECT tableoid, oid FROM pg_publication_rel UNION ALL SELECT tableoid, oid FROM pg_publication_namespace) t (c, o) WHERE pg_describe_object(c, o, 0) ILIKE '%named%'

DROP PUBLICATION named_changes

SELECT 'setseed'::regproc::oid, 'ts_stat(text)'::regprocedure::regproc::text

DROP VIEW named_view

DROP TABLE "Named".things

DROP FUNCTION "Named".f

DROP DOMAIN "Named".small

DROP SCHEMA "Named"

CREATE TABLE "Listed" (a int)

SELECT to_regtype(name)::text FROM unnest(ARRAY['"_Listed"', 'public."_Listed"', '_listed', '"__Listed"']) name

DROP TABLE "Listed"
