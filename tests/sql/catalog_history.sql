# The catalogs after changes of types, columns, sequences and partitions.

CREATE TYPE grade AS ENUM ('c', 'f')

ALTER TYPE grade ADD VALUE 'a' BEFORE 'c'

ALTER TYPE grade ADD VALUE 'e' AFTER 'c'

ALTER TYPE grade ADD VALUE 'd' BEFORE 'e'

ALTER TYPE grade ADD VALUE 'g'

SELECT enumlabel, enumsortorder FROM pg_enum WHERE enumtypid = 'grade'::regtype ORDER BY 2

CREATE TABLE marks (id serial PRIMARY KEY, points int)

CREATE TEMP TABLE drafts (id int)

ALTER TABLE drafts ADD mark grade DEFAULT 'd', ADD note text DEFAULT 'a b'

SELECT attname, atthasmissing, attmissingval::text FROM pg_attribute WHERE attrelid = 'drafts'::regclass AND attnum > 0 ORDER BY attnum

ALTER SEQUENCE marks_id_seq SET UNLOGGED

SELECT relpersistence, nextval('marks_id_seq') FROM pg_class WHERE oid = 'marks_id_seq'::regclass

CREATE DOMAIN score AS int CONSTRAINT low CHECK (VALUE > 0) CONSTRAINT high CHECK (VALUE < 9)

COMMENT ON CONSTRAINT low ON DOMAIN score IS 'not zero'

COMMENT ON CONSTRAINT absent ON DOMAIN score IS 'nothing'

ALTER DOMAIN score RENAME CONSTRAINT low TO high

ALTER DOMAIN score RENAME CONSTRAINT low TO positive

SELECT 0::score

SELECT conname, obj_description(oid, 'pg_constraint'), description FROM pg_constraint LEFT JOIN pg_description ON objoid = oid WHERE contypid = 'score'::regtype ORDER BY 1

COMMENT ON CONSTRAINT positive ON DOMAIN score IS NULL

SELECT count(obj_description(oid, 'pg_constraint')) FROM pg_constraint WHERE contypid = 'score'::regtype

CREATE FUNCTION best(bigint DEFAULT nextval('marks_id_seq')) RETURNS int RETURN (SELECT max(points) FROM marks)

CREATE FUNCTION counted() RETURNS bigint RETURN (SELECT count(*) FROM marks)

CREATE FUNCTION of_row(marks) RETURNS int LANGUAGE sql AS 'SELECT 1'

SELECT routine_name, table_name FROM information_schema.routine_table_usage WHERE table_name = 'marks' ORDER BY 1

SELECT routine_name, column_name FROM information_schema.routine_column_usage WHERE table_name = 'marks' ORDER BY 1

SELECT routine_name FROM information_schema.routine_sequence_usage WHERE sequence_name = 'marks_id_seq'

CREATE TABLE terms (name text) PARTITION BY LIST (name)

CREATE TABLE other_terms PARTITION OF terms DEFAULT

CREATE INDEX ON other_terms (name)

CREATE INDEX ON terms (name text_pattern_ops)

SELECT relname, relispartition FROM pg_class WHERE relname LIKE 'other_terms_name%' ORDER BY 1

ALTER TABLE terms DETACH PARTITION other_terms CONCURRENTLY

DROP FUNCTION best, counted, of_row

DROP TABLE marks, drafts, terms

DROP TYPE grade, score
