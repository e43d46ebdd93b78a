# Row types share the search path with other types, and not with sequences and indexes.
CREATE SCHEMA names_first

CREATE SCHEMA names_second

SET search_path = names_first, names_second

CREATE TABLE names_second.plain (a int); CREATE TABLE names_first.twice (a int); CREATE TABLE names_second.twice (a int)

CREATE SEQUENCE names_first.counted; CREATE TABLE names_second.counted (a int); CREATE INDEX indexed ON names_first.twice (a); CREATE VIEW names_second.indexed AS SELECT 1

CREATE TYPE names_first.mood AS ENUM ('a'); CREATE TABLE names_second.mood (a int); CREATE TABLE names_first.color (a int); CREATE TYPE names_second.color AS ENUM ('a')

CREATE TABLE names_first.date (a int); CREATE TABLE names_first.line (a int); CREATE TABLE names_first.pg_class (a int); CREATE TABLE names_first.z (a int); CREATE TABLE names_second._z (a int)

SELECT nspname, typname, t.oid::regtype::text, typarray::regtype::text, format_type(typarray, NULL) FROM pg_type t JOIN pg_namespace n ON n.oid = typnamespace WHERE nspname IN ('names_first', 'names_second') AND typarray <> 0 ORDER BY 1, 2

SELECT nspname, typname, pg_type_is_visible(t.oid) FROM pg_type t JOIN pg_namespace n ON n.oid = typnamespace WHERE nspname IN ('names_first', 'names_second') AND typarray <> 0 ORDER BY 1, 2

SELECT name, typnamespace::regnamespace::text, typname FROM unnest('{plain,twice,counted,counted[],_counted,indexed,mood,mood[],color,color[],_color,date,z,_z}'::text[]) name JOIN pg_type ON oid = to_regtype(name) ORDER BY 1

# A schema without USAGE is not in the path.
CREATE ROLE names_reader; GRANT USAGE ON SCHEMA names_second TO names_reader; SET ROLE names_reader

SELECT nspname, typname, pg_type_is_visible(t.oid), t.oid::regtype::text FROM pg_type t JOIN pg_namespace n ON n.oid = typnamespace WHERE typname IN ('mood', 'color') AND nspname LIKE 'names%' ORDER BY 1, 2

SELECT name, typnamespace::regnamespace::text FROM unnest('{mood,mood[],color,_color}'::text[]) name LEFT JOIN pg_type ON oid = to_regtype(name) ORDER BY 1

RESET ROLE; REVOKE USAGE ON SCHEMA names_second FROM names_reader; DROP ROLE names_reader

SET search_path = names_second

SELECT 'names_first.twice[]'::regtype::text, 'names_second.twice[]'::regtype::text, 'names_second.mood[]'::regtype::text

RESET search_path

SET client_min_messages = warning

DROP SCHEMA names_first, names_second CASCADE

RESET client_min_messages
