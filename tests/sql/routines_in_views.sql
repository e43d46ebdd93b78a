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
