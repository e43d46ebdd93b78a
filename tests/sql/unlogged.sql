# Unlogged tables in the catalog.
CREATE UNLOGGED TABLE unlogged_a (k int PRIMARY KEY, n serial, i int GENERATED ALWAYS AS IDENTITY) WITH (fillfactor = 50)

INSERT INTO unlogged_a VALUES (1), (2)

SELECT count(*) FROM unlogged_a

CREATE TABLE unlogged_b (LIKE unlogged_a)

SELECT 1 AS k INTO UNLOGGED unlogged_c

SELECT relname, relpersistence, reloptions FROM pg_class WHERE relname ~ '^unlogged_[abc](_pkey|_._seq)?$' ORDER BY 1

ALTER TABLE unlogged_a SET LOGGED

ALTER TABLE unlogged_b SET UNLOGGED

ALTER TABLE unlogged_b ALTER n TYPE text

SELECT relname, relpersistence FROM pg_class WHERE relname ~ '^unlogged_[abc](_pkey|_._seq)?$' ORDER BY 1

CREATE TABLE unlogged_d (k int) WITH ("UNLOGGED" = '')

DROP TABLE unlogged_a, unlogged_b, unlogged_c

CREATE UNLOGGED SEQUENCE unlogged_s

CREATE UNLOGGED TABLE unlogged_e (k int)

CREATE SEQUENCE unlogged_t OWNED BY unlogged_e.k

SELECT relname, relpersistence, reloptions, nextval(oid) FROM pg_class WHERE relname IN ('unlogged_s', 'unlogged_t') ORDER BY 1

ALTER SEQUENCE unlogged_s SET LOGGED

SELECT relpersistence FROM pg_class WHERE relname = 'unlogged_s'

DROP SEQUENCE unlogged_s

DROP TABLE unlogged_e
