# A view keeps calling the functions that its names meant when it was created.
CREATE SCHEMA called

CREATE FUNCTION called.twice(n numeric) RETURNS numeric LANGUAGE sql AS 'SELECT n * 2'

CREATE FUNCTION called.up_to(n int) RETURNS SETOF int LANGUAGE sql AS 'SELECT generate_series(1, n)'

SET search_path = called, public

CREATE VIEW public.doubled AS SELECT twice, up_to FROM (SELECT twice(up_to), up_to FROM up_to(2)) s

CREATE VIEW public.grouped AS SELECT called.twice(up_to) FROM doubled GROUP BY twice(up_to)

RESET search_path

SELECT * FROM doubled ORDER BY 1

SELECT * FROM grouped ORDER BY 1

CREATE FUNCTION called.twice(n int) RETURNS numeric LANGUAGE sql AS 'SELECT 0.0'

SELECT * FROM doubled ORDER BY 1

CREATE OR REPLACE FUNCTION called.twice(n numeric) RETURNS numeric LANGUAGE sql AS 'SELECT n + n + 1'

ALTER SCHEMA called RENAME TO moved

SELECT * FROM doubled ORDER BY 1

SELECT pg_get_viewdef('grouped') LIKE '%moved.twice(%'

DROP FUNCTION moved.twice(int)

DROP FUNCTION moved.up_to

DROP FUNCTION moved.up_to CASCADE

SET client_min_messages = warning

DROP SCHEMA moved CASCADE

RESET client_min_messages

# A view depends on the columns that it reads from a function which returns a table's rows.
CREATE TABLE listed (id int PRIMARY KEY, a text, b text, c text, d text)

INSERT INTO listed VALUES (1, 'a', 'b', 'c', 'd')

CREATE FUNCTION all_listed() RETURNS SETOF listed LANGUAGE plpgsql AS 'BEGIN RETURN QUERY SELECT * FROM listed; END'

CREATE VIEW listed_b AS SELECT b FROM all_listed()

CREATE VIEW listed_c AS SELECT (all_listed()).c

ALTER TABLE listed DROP b

ALTER TABLE listed DROP c

ALTER TABLE listed ALTER b TYPE varchar(5)

ALTER TABLE listed DROP a

SELECT * FROM listed_b, listed_c

CREATE VIEW listed_star AS SELECT e.*, 'end' AS tail FROM all_listed() e

ALTER TABLE listed DROP d

CREATE VIEW listed_fields AS SELECT (all_listed()).*, 'end' AS tail

CREATE VIEW listed_counted AS SELECT * FROM all_listed() WITH ORDINALITY e (p, q, r, s, n)

ALTER TABLE listed ADD later int DEFAULT 9

SELECT * FROM listed_star, listed_fields, listed_counted

DROP VIEW listed_star, listed_fields, listed_counted

ALTER TABLE listed DROP b CASCADE

ALTER TABLE listed RENAME c TO renamed

TABLE listed_c

DROP VIEW listed_c

DROP FUNCTION all_listed

DROP TABLE listed
