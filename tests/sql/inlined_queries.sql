# Stable functions of one query become subqueries, and keep their role and their search path.

CREATE SCHEMA inlined_open

CREATE SCHEMA inlined_closed

CREATE ROLE inlined_reader

CREATE ROLE inlined_owner

SET search_path = inlined_open

CREATE TABLE doc (id int PRIMARY KEY, team int)

CREATE TABLE member (team int PRIMARY KEY, name text)

CREATE TABLE inlined_closed.secret (team int PRIMARY KEY, name text)

INSERT INTO doc VALUES (1, 1), (2, 2), (3, 3), (4, NULL)

INSERT INTO member VALUES (1, 'one')

INSERT INTO inlined_closed.secret VALUES (1, 'inlined_reader'), (2, 'inlined_owner'), (3, '3')

GRANT USAGE ON SCHEMA inlined_open TO inlined_reader, inlined_owner

GRANT USAGE ON SCHEMA inlined_closed TO inlined_owner

GRANT SELECT ON inlined_closed.secret TO inlined_owner

GRANT SELECT, UPDATE ON doc TO inlined_reader

CREATE FUNCTION is_member(wanted int) RETURNS bool STABLE LANGUAGE plpgsql AS $$
    BEGIN RETURN EXISTS (SELECT FROM member WHERE team = wanted); END $$

CREATE FUNCTION is_own(wanted int) RETURNS bool STABLE SECURITY DEFINER SET search_path = inlined_closed LANGUAGE sql
    AS 'SELECT EXISTS (SELECT FROM secret WHERE team = wanted AND name = current_user)'

CREATE FUNCTION names_from(first int) RETURNS TABLE (team int, name text) STABLE SECURITY DEFINER LANGUAGE sql
    AS 'SELECT team, name FROM inlined_closed.secret WHERE team + 0 + 0 + 0 >= first ORDER BY team DESC'

CREATE FUNCTION docs(last int) RETURNS SETOF doc STABLE LANGUAGE sql AS 'SELECT * FROM doc WHERE id <= last'

ALTER FUNCTION is_own OWNER TO inlined_owner

ALTER FUNCTION names_from OWNER TO inlined_owner

SELECT id FROM doc WHERE NOT is_member(team) ORDER BY 1

SELECT d.id, e.id, e::text FROM doc d LEFT JOIN docs(d.team) e ON e.id > 1 ORDER BY 1, 2

SELECT id, (docs(id)).team FROM doc WHERE id < 3 ORDER BY 1, 2

SELECT * FROM docs(2) WITH ORDINALITY WHERE id = 9

SET ROLE inlined_reader

SELECT id FROM doc WHERE id > 9 AND is_member(team)

SELECT id FROM doc WHERE is_member(team)

SELECT id FROM doc WHERE is_own(team)

SELECT array_agg(team) FROM names_from(1)

SELECT * FROM names_from(3) WHERE name::int = 3

SELECT * FROM member WHERE is_own(team)

RESET ROLE

ALTER TABLE doc ENABLE ROW LEVEL SECURITY

CREATE POLICY own ON doc USING (is_own(team))

SET ROLE inlined_reader

PREPARE inlined_docs AS SELECT * FROM docs(4) UNION ALL SELECT * FROM doc

EXECUTE inlined_docs

UPDATE doc SET team = 1

RESET ROLE

REVOKE SELECT ON inlined_closed.secret FROM inlined_owner

REVOKE EXECUTE ON FUNCTION names_from FROM PUBLIC

SET ROLE inlined_reader

EXECUTE inlined_docs

SELECT * FROM names_from(3)

RESET ROLE

DEALLOCATE inlined_docs

DROP POLICY own ON doc

DROP FUNCTION is_member, is_own, names_from, docs

DROP TABLE doc, member, inlined_closed.secret

RESET search_path

DROP SCHEMA inlined_open, inlined_closed

DROP ROLE inlined_reader, inlined_owner
