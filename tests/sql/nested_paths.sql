# The body of an IMMUTABLE function finds other functions on the session's path, which may repeat a schema.
CREATE SCHEMA np

CREATE FUNCTION np_inner(x int) RETURNS int IMMUTABLE RETURN x + 10

CREATE FUNCTION np.np_inner(x int) RETURNS int IMMUTABLE RETURN x + 20

CREATE FUNCTION np.np_outer(x int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT np_inner(x)'

SET search_path = public, public

SELECT np_inner(g), np.np_outer(g) FROM generate_series(1, 2) g

SET search_path = np, public

SELECT np_inner(g), np.np_outer(g) FROM generate_series(1, 2) g

RESET search_path

DROP FUNCTION np_inner, np.np_inner, np.np_outer

DROP SCHEMA np
