# CREATE, ALTER and DROP STATISTICS.
CREATE TABLE so (id int PRIMARY KEY, a int, b int, "C c" text, j json)

INSERT INTO so VALUES (1, 1, 2, 'x')

CREATE VIEW so_view AS SELECT id FROM so

CREATE SCHEMA so_other

CREATE FUNCTION so_twice(int) RETURNS int IMMUTABLE RETURN $1 * 2

# Wrong definitions.
CREATE STATISTICS s ON a, b FROM missing

CREATE STATISTICS s ON a, missing FROM so

CREATE STATISTICS missing.s ON a, b FROM so

CREATE STATISTICS s ON a, b FROM so, so_view

CREATE STATISTICS s ON a, b FROM so_view

CREATE STATISTICS s ON a, b FROM pg_catalog.missing

CREATE STATISTICS s ON a FROM so

CREATE STATISTICS s ON (a) FROM so

CREATE STATISTICS s ON a, (a) FROM so

CREATE STATISTICS s ON (a + 1), (a+1) FROM so

CREATE STATISTICS s ON a, a, a, a, a, a, a, a, a FROM so

CREATE STATISTICS s ON a, j FROM so

CREATE STATISTICS s ON a, (j -> 'x') FROM so

CREATE STATISTICS s ON a, xmin FROM so

CREATE STATISTICS s ON a, (sum(b)) FROM so

CREATE STATISTICS s ON a, ((SELECT 1)) FROM so

CREATE STATISTICS s (other) ON a, b FROM so

CREATE STATISTICS s (mcv) ON (a + 1) FROM so

# Right ones.
CREATE STATISTICS s ON b, a FROM so

CREATE STATISTICS s ON id, a FROM so

CREATE STATISTICS IF NOT EXISTS s ON id, a FROM so

CREATE STATISTICS so_other.s (mcv, ndistinct, mcv) ON lower("C c"), id, (a + id * 2) FROM so

CREATE STATISTICS so ON so_twice(a) FROM so

CREATE STATISTICS "S s" (dependencies) ON "C c", id FROM so

COMMENT ON STATISTICS s IS 'a and b'

ALTER STATISTICS s SET STATISTICS 50

ALTER STATISTICS so SET STATISTICS 0

ALTER STATISTICS s SET STATISTICS -2

ALTER STATISTICS missing SET STATISTICS 1

ALTER STATISTICS IF EXISTS missing SET STATISTICS 1

ALTER STATISTICS s RENAME TO so

ALTER STATISTICS s SET SCHEMA so_other

ALTER STATISTICS s SET SCHEMA missing

ALTER STATISTICS "S s" RENAME TO renamed

ALTER STATISTICS renamed SET SCHEMA so_other

ALTER TABLE so RENAME a TO first

ALTER TABLE so ALTER b TYPE bigint

CREATE TABLE so_like (extra int, LIKE so INCLUDING STATISTICS INCLUDING COMMENTS)

ANALYZE so

SELECT stxname, stxrelid::regclass::text, stxnamespace::regnamespace::text, pg_get_userbyid(stxowner), stxstattarget, stxkeys::text,
  stxkind::text, pg_get_statisticsobjdef(oid), pg_get_statisticsobjdef_columns(oid), pg_get_statisticsobjdef_expressions(oid),
  pg_statistics_obj_is_visible(oid), obj_description(oid, 'pg_statistic_ext') FROM pg_statistic_ext ORDER BY 1, 3

DROP TABLE so_like

SELECT pg_get_statisticsobjdef(0), pg_statistics_obj_is_visible(0), pg_get_statisticsobjdef_expressions(0)

# Rights.
CREATE ROLE so_role

SET ROLE so_role

CREATE STATISTICS mine ON id, b FROM so

DROP STATISTICS s

DROP STATISTICS so_other.s

ALTER STATISTICS s RENAME TO mine

ALTER STATISTICS s SET STATISTICS 1

ALTER STATISTICS s OWNER TO so_role

COMMENT ON STATISTICS s IS NULL

RESET ROLE

ALTER STATISTICS s OWNER TO so_role

DROP ROLE so_role

REASSIGN OWNED BY so_role TO postgres

DROP ROLE so_role

# An object goes with its column, its function, its schema and its table.
BEGIN

DROP STATISTICS s, so, so_other.s

SELECT stxname, stxnamespace::regnamespace::text, pg_get_userbyid(stxowner) FROM pg_statistic_ext ORDER BY 1, 2

ROLLBACK

DROP STATISTICS s, missing

DROP STATISTICS missing.s

DROP STATISTICS IF EXISTS missing, missing.s

ALTER TABLE so DROP b

DROP FUNCTION so_twice

DROP FUNCTION so_twice CASCADE

ALTER SCHEMA so_other RENAME TO so_moved

SELECT stxname, stxnamespace::regnamespace::text, pg_get_userbyid(stxowner) FROM pg_statistic_ext ORDER BY 1, 2

DROP SCHEMA so_moved

DROP SCHEMA so_moved CASCADE

CREATE STATISTICS s ON id, first FROM so

DROP TABLE so CASCADE

SELECT stxname, stxnamespace::regnamespace::text, pg_get_userbyid(stxowner) FROM pg_statistic_ext ORDER BY 1, 2
