# Tables whose columns are the attributes of a composite type.

CREATE TYPE tool AS (id int, label varchar(8), weight numeric(5, 1))

CREATE TABLE tools OF tool (PRIMARY KEY (id), label WITH OPTIONS NOT NULL DEFAULT 'none', CHECK (weight > 0))

INSERT INTO tools (id, weight) VALUES (1, 2.25), (2, 4) RETURNING *

INSERT INTO tools VALUES (3, 'far too long', 1)

SELECT user_defined_type_name, is_typed FROM information_schema.tables WHERE table_name = 'tools'

SELECT pg_describe_object(refclassid, refobjid, 0) FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = 'tools'::regclass AND refclassid = 'pg_type'::regclass

CREATE FUNCTION heft(tool) RETURNS numeric LANGUAGE sql AS 'SELECT $1.weight'

SELECT heft(tools) FROM tools ORDER BY id

DROP FUNCTION heft

CREATE TABLE wrong OF tools

CREATE TABLE wrong OF tool (colour NOT NULL)

CREATE TABLE wrong (id int) WITH ("OF 1" = 1)

ALTER TABLE tools ADD colour text

ALTER TABLE tools DROP weight

ALTER TABLE tools RENAME weight TO mass

ALTER TABLE tools ALTER weight TYPE float8

ALTER TYPE tool ADD ATTRIBUTE colour text

DROP TYPE tool

CREATE TABLE spares (id serial, gone int, label varchar(8), weight numeric)

ALTER TABLE spares OF tool

ALTER TABLE spares DROP gone

ALTER TABLE spares OF tool

ALTER TABLE spares NOT OF

ALTER TABLE spares ALTER weight TYPE numeric(5, 1), OF tool

ALTER TABLE spares NOT OF

SELECT relname FROM pg_class WHERE reloftype = 'tool'::regtype

ALTER TABLE spares OF tool

CREATE ROLE typed_guest

REVOKE USAGE ON TYPE tool FROM PUBLIC

SET ROLE typed_guest

CREATE TEMP TABLE borrowed OF tool

RESET ROLE

DROP ROLE typed_guest

CREATE VIEW heavy AS SELECT id FROM tools WHERE weight > 3

CREATE TABLE loans (id int PRIMARY KEY REFERENCES tools, number int DEFAULT nextval('spares_id_seq'))

CREATE FUNCTION tool_count() RETURNS bigint RETURN (SELECT count(*) FROM tools)

SET client_min_messages = warning

DROP TYPE tool CASCADE

SELECT to_regclass('tools'), to_regclass('spares'), to_regclass('spares_id_seq'), to_regclass('heavy'), to_regproc('tool_count')

INSERT INTO loans VALUES (9) RETURNING *

CREATE TYPE extent AS (low int, high int)

ALTER TYPE extent RENAME ATTRIBUTE low TO high

ALTER TYPE extent RENAME ATTRIBUTE middle TO centre

ALTER TYPE extent RENAME ATTRIBUTE low TO start

SELECT to_json(ROW(1, 2)::extent)

DROP TYPE extent
