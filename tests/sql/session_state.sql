# When nextval runs, what a session remembers of it, and other state that tools read.
CREATE TABLE names (k int PRIMARY KEY, name text)

INSERT INTO names VALUES (1, 'c'), (2, 'a'), (3, 'b'), (4, 'a')

CREATE SEQUENCE late

SELECT sequencename, last_value FROM pg_sequences WHERE sequencename = 'late'

SELECT nextval('late'), name FROM names ORDER BY name, k

SELECT nextval('late') + k, 'x' FROM names ORDER BY name DESC, k LIMIT 1 OFFSET 1

SELECT name, count(*), nextval('late') * count(*) FROM names GROUP BY name ORDER BY 2, 1 LIMIT 2

SELECT DISTINCT ON (name) name, nextval('late') FROM names ORDER BY name

SELECT g, nextval('late') FROM generate_series(1, 1000) g LIMIT 2

SELECT nextval('late') FROM names ORDER BY k LIMIT 0 OFFSET 2

SELECT currval('late'), last_value FROM pg_sequences WHERE sequencename = 'late'

CREATE TABLE small (n int PRIMARY KEY DEFAULT nextval('late') CHECK (n < 17), u int UNIQUE)

INSERT INTO small (u) VALUES (1)

INSERT INTO small (u) VALUES (1)

SELECT currval('late')

INSERT INTO small (u) VALUES (2)

SELECT currval('late'), lastval()

INSERT INTO small (u) SELECT k + 5 FROM names WHERE name = 'c'

SELECT currval('late')

DROP TABLE small

DROP SEQUENCE late

SELECT lastval()

CREATE SEQUENCE down AS smallint INCREMENT -1

ALTER SEQUENCE down AS int

SELECT min_value, max_value FROM pg_sequences WHERE sequencename = 'down'

DROP SEQUENCE down

PREPARE shaped AS SELECT * FROM names WHERE k = 1

ALTER TABLE names ADD more int

EXECUTE shaped

DEALLOCATE shaped

SHOW password_encryption

SET TIME ZONE INTERVAL '+00:00' HOUR TO MINUTE

SHOW timezone

SET TIME ZONE INTERVAL '-05:30' HOUR TO MINUTE

SELECT current_setting('timezone'), timestamptz '2024-01-01 00:00Z'

RESET timezone
