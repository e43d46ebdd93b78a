# Functions that use tables, called for each row of a statement.

CREATE SCHEMA calls_per_row

SET search_path = calls_per_row

CREATE TABLE teams (id int PRIMARY KEY, name text NOT NULL, size int)

CREATE TABLE calls (team int NOT NULL)

INSERT INTO teams VALUES (1, 'red', 3), (2, 'green', 0), (3, 'blue', 5)

CREATE FUNCTION name_of(team int) RETURNS text LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (SELECT name FROM teams WHERE id = team); END $$

CREATE FUNCTION size_of(team int) RETURNS int LANGUAGE sql STABLE AS 'SELECT size FROM teams WHERE id = team'

CREATE FUNCTION noted(team int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN INSERT INTO calls VALUES (team); RETURN team; END $$

SELECT id, name_of(id + 1) FROM teams ORDER BY name_of(id)

SELECT id FROM teams WHERE size_of(id) > 0

SELECT size_of(id) > 0, count(*), max(name_of(id)) FROM teams GROUP BY 1

SELECT name FROM teams WHERE id = size_of(1)

SELECT upper(name_of(size_of(1))) || '!'

SELECT noted(id) FROM teams WHERE size > 0

SELECT CASE WHEN size = 0 THEN noted(id * 10) END FROM teams

SELECT noted(7) FROM teams

SELECT noted(8) FROM teams WHERE false

SELECT noted(n) FROM generate_series(30, 39) n LIMIT 2

SELECT sum(noted(id) / size) FROM teams

WITH gone AS (DELETE FROM calls RETURNING team) SELECT * FROM gone

INSERT INTO teams VALUES (noted(4), name_of(1) || 'dish', size_of(3)) RETURNING *

UPDATE teams SET size = (SELECT coalesce((SELECT noted(9)), 0)) WHERE id = 2 RETURNING size

UPDATE teams SET size = size + noted(id) WHERE size_of(id) = 5

DELETE FROM teams WHERE id = 4 RETURNING noted(-id)

WITH gone AS (DELETE FROM calls RETURNING team) SELECT * FROM gone

# A stable function sees its statement's snapshot, and a volatile one sees the earlier rows too.

UPDATE teams SET size = size_of(id % 3 + 1)

SELECT * FROM teams ORDER BY id

CREATE FUNCTION next_id() RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN (SELECT max(id) + 1 FROM teams); END $$

INSERT INTO teams SELECT next_id(), 'new' FROM generate_series(1, 3) RETURNING id

CREATE FUNCTION copied(team int) RETURNS int LANGUAGE sql AS $$ INSERT INTO teams VALUES (team + 100, 'copy') RETURNING id $$

SELECT count(copied(id)), (SELECT count(*) FROM teams) FROM teams

CREATE FUNCTION smaller(top int) RETURNS SETOF int LANGUAGE plpgsql AS $$ BEGIN RETURN QUERY SELECT id FROM teams WHERE size < top; END $$

SELECT t.id, s FROM teams t LEFT JOIN LATERAL smaller(t.size) s ON true WHERE t.id < 4

SELECT id, smaller(size) FROM teams

CREATE TABLE tickets (id int PRIMARY KEY, team int DEFAULT noted(5))

INSERT INTO tickets (id) VALUES (1), (2) RETURNING team

SELECT * FROM calls

SET client_min_messages = warning

DROP SCHEMA calls_per_row CASCADE

# Calls in the condition of an outer join.

CREATE TABLE rungs (id int PRIMARY KEY, up int)

INSERT INTO rungs VALUES (1, 2), (2, 3), (3, NULL), (4, 9)

CREATE FUNCTION rung_above(n int) RETURNS int LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN (SELECT up FROM rungs WHERE id = n); END $$

SELECT * FROM rungs a LEFT JOIN rungs b ON b.id = rung_above(a.id) ORDER BY a.id

SELECT a.id FROM rungs a LEFT JOIN rungs b ON rung_above(b.id) > a.id + 1 WHERE a.id > 0

SELECT b.id FROM rungs a RIGHT JOIN rungs b ON rung_above(a.id) = b.id WHERE a.id IS NULL

SELECT a.id, count(c.id) FROM rungs a LEFT JOIN rungs b ON b.id = rung_above(a.id) LEFT JOIN rungs c ON c.id >= b.up GROUP BY 1

SELECT * FROM rungs a LEFT JOIN (rungs b JOIN rungs c ON c.id = rung_above(b.id)) ON b.id = a.up JOIN rungs d ON d.id = a.id

DROP TABLE rungs

DROP FUNCTION rung_above
