# Materialized views.
CREATE TABLE readings (id int PRIMARY KEY, place text, value numeric)

INSERT INTO readings VALUES (1, 'a', 1), (2, 'a', 2), (3, 'b', 3), (4, NULL, 4)

CREATE MATERIALIZED VIEW totals (place, total) AS SELECT place, sum(value), json_build_array(count(*)) AS n FROM readings GROUP BY 1

CREATE MATERIALIZED VIEW totals AS SELECT 1

CREATE MATERIALIZED VIEW IF NOT EXISTS totals AS SELECT 1

CREATE MATERIALIZED VIEW places WITH (fillfactor = 70) AS SELECT place FROM readings WHERE id > 1 WITH NO DATA

SELECT * FROM places

REFRESH MATERIALIZED VIEW CONCURRENTLY places

SELECT matviewname, hasindexes, ispopulated FROM pg_matviews

SELECT relkind, reloptions FROM pg_class WHERE relname = 'places'

SELECT count(*) FROM information_schema.columns WHERE table_name = 'places'

REFRESH MATERIALIZED VIEW places

CREATE UNIQUE INDEX ON places (place)

INSERT INTO readings VALUES (5, 'c', 5), (6, 'b', 0.0)

SELECT * FROM totals

REFRESH MATERIALIZED VIEW CONCURRENTLY totals

REFRESH MATERIALIZED VIEW places

SELECT * FROM places

DELETE FROM totals

INSERT INTO places VALUES ('x')

SELECT * FROM places FOR UPDATE

TRUNCATE places

COPY places TO STDOUT

REFRESH MATERIALIZED VIEW readings

DROP VIEW places

DROP MATERIALIZED VIEW readings

ALTER TABLE readings RENAME value TO amount

BEGIN

REFRESH MATERIALIZED VIEW totals

SELECT * FROM totals

ROLLBACK

SELECT * FROM totals

DELETE FROM readings WHERE id IN (2, 3)

REFRESH MATERIALIZED VIEW CONCURRENTLY places

SELECT * FROM places

SELECT * FROM places WHERE place = 'c'

ALTER MATERIALIZED VIEW totals RENAME total TO amount

ALTER MATERIALIZED VIEW totals RENAME TO sums

COMMENT ON MATERIALIZED VIEW sums IS 'by place'

ANALYZE sums

# The query runs as the owner.
CREATE ROLE mv_owner

CREATE FUNCTION mv_who(int) RETURNS text LANGUAGE plpgsql AS $$BEGIN PERFORM FROM readings; RETURN current_user; END$$

CREATE MATERIALIZED VIEW who AS SELECT id, mv_who(id) FROM readings

CREATE UNIQUE INDEX ON who (id)

ALTER MATERIALIZED VIEW who OWNER TO mv_owner

REFRESH MATERIALIZED VIEW who

GRANT SELECT ON readings TO mv_owner

REFRESH MATERIALIZED VIEW CONCURRENTLY who

SELECT current_user, * FROM who

SET ROLE mv_owner

REFRESH MATERIALIZED VIEW sums

SELECT * FROM sums

REFRESH MATERIALIZED VIEW who WITH NO DATA

SELECT * FROM who

RESET ROLE

DROP FUNCTION mv_who CASCADE

ALTER TABLE readings DROP amount

DROP TABLE readings

DROP MATERIALIZED VIEW sums

DROP TABLE readings CASCADE

DROP ROLE mv_owner
