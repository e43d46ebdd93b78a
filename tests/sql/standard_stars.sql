# A RETURN or BEGIN ATOMIC body keeps the columns that it had, and the relations that it names.

CREATE TABLE starred (k int PRIMARY KEY, "A b" int)

CREATE TABLE starred_copy (k int PRIMARY KEY, a int, b int DEFAULT 7)

INSERT INTO starred VALUES (1, 10)

CREATE FUNCTION star_plain() RETURNS text RETURN (SELECT to_json(s)::text FROM (SELECT * FROM starred) s)

CREATE FUNCTION star_qualified() RETURNS text RETURN (SELECT to_json(s)::text FROM (SELECT x.*, 2 * k AS n FROM starred x) s)

CREATE FUNCTION star_fields() RETURNS text RETURN (SELECT to_json(s)::text FROM (SELECT (x).* FROM starred x) s)

CREATE FUNCTION star_joined() RETURNS text RETURN (SELECT to_json(s)::text FROM (SELECT * FROM starred FULL JOIN (SELECT 1 AS k, 2) o USING (k)) s)

CREATE FUNCTION star_table() RETURNS TABLE (k int, a int) BEGIN ATOMIC WITH w AS (TABLE starred) SELECT * FROM w UNION TABLE starred; END

CREATE FUNCTION star_counted() RETURNS bigint RETURN (SELECT count(*) * 2 FROM starred WHERE EXISTS (SELECT * FROM starred))

CREATE FUNCTION star_row() RETURNS text RETURN (SELECT to_json(x.*)::text FROM starred x)

CREATE FUNCTION star_parameter(r starred) RETURNS text RETURN (SELECT to_json(s)::text FROM (SELECT (r).*) s)

CREATE FUNCTION star_copied() RETURNS TABLE (k int, a int, b int) BEGIN ATOMIC INSERT INTO starred_copy SELECT * FROM starred RETURNING *; END

ALTER TABLE starred ADD later int

UPDATE starred SET later = 99

ALTER TABLE starred_copy ADD later int DEFAULT 98

SELECT star_plain(), star_qualified(), star_fields(), star_joined()

SELECT star_counted(), star_row()

SELECT star_parameter(x) FROM starred x

SELECT * FROM star_table()

SELECT * FROM star_copied()

TABLE starred_copy

DROP FUNCTION star_plain, star_qualified, star_fields, star_joined, star_table, star_counted, star_row, star_parameter, star_copied

CREATE TABLE star_owner (k int PRIMARY KEY, n serial)

CREATE FUNCTION star_next() RETURNS bigint RETURN nextval('star_owner_n_seq')

DROP TABLE star_owner

ALTER TABLE star_owner DROP n

DROP TABLE star_owner CASCADE

SELECT to_regproc('star_next')
