# A RETURN or BEGIN ATOMIC body depends on the columns and types that it uses.

CREATE TYPE needed_mood AS ENUM ('sad')

CREATE TABLE needed (k int PRIMARY KEY, a int, b int, c int, d int, unused int)

INSERT INTO needed VALUES (1, 11, 2, 3, 4, 5)

CREATE FUNCTION needs_column() RETURNS text RETURN (SELECT (a / 2 + (n).c)::text FROM needed n JOIN (SELECT 2 AS b) s USING (b))

CREATE PROCEDURE needs_target() BEGIN ATOMIC UPDATE needed SET d = 1; END

ALTER TABLE needed ALTER a TYPE numeric

ALTER TABLE needed ALTER b TYPE bigint

ALTER TABLE needed ALTER c TYPE smallint

ALTER TABLE needed DROP a

ALTER TABLE needed DROP d

ALTER TABLE needed ALTER unused TYPE text

ALTER TABLE needed DROP unused

SELECT needs_column()

ALTER TABLE needed DROP a CASCADE

DROP PROCEDURE needs_target

CREATE SEQUENCE needless

ALTER TABLE needed ALTER d SET DEFAULT nextval('needless') + 1

CREATE PROCEDURE needs_no_default() BEGIN ATOMIC INSERT INTO needed VALUES (2); END

DROP SEQUENCE needless CASCADE

DROP PROCEDURE needs_no_default

CREATE FUNCTION needs_type() RETURNS text RETURN 'sad'::needed_mood::text

DROP TYPE needed_mood

DROP TYPE needed_mood CASCADE

CREATE FUNCTION needs_nothing() RETURNS text RETURN '/* names 99999999.0.1 */ '

SELECT needs_nothing(), to_regproc('needs_column'), to_regproc('needs_type')

# A row type is found when the function or the view is created.

CREATE FUNCTION needs_row() RETURNS int RETURN (SELECT b / 2 FROM json_populate_record(NULL::needed, '{"b": 3}'))

CREATE VIEW needs_rows AS SELECT (b / 2)::text AS half FROM json_populate_record(NULL::needed, '{"b": 3}')

CREATE TEMP TABLE needed (b numeric)

SELECT needs_row()

TABLE needs_rows

DROP TABLE pg_temp.needed

DROP FUNCTION needs_nothing, needs_row

CREATE VIEW needs_whole AS SELECT to_json(json_populate_record(NULL::needed, '{"b": 3}'))::text AS whole

CREATE VIEW needs_star AS SELECT *, 7 AS last FROM json_populate_record(NULL::needed, '{"b": 3}')

ALTER TABLE needed ADD later int

ALTER TABLE needed RENAME TO needed_renamed

SELECT *, pg_get_viewdef('needs_star') ~ 'needed_renamed' FROM needs_rows, needs_whole, needs_star

DROP VIEW needs_whole, needs_star

DROP TABLE needed_renamed CASCADE
