# The extension bloom, whose indexes serve equality on any of their columns.

CREATE TABLE petals (id int PRIMARY KEY, a int, b text, c varchar(9), d bigint)

INSERT INTO petals SELECT i, nullif(i % 7, 0), 'b' || i % 5, 'c' || i % 3, i FROM generate_series(1, 200) i

CREATE INDEX ON petals USING bloom (a)

CREATE EXTENSION bloom

CREATE INDEX petals_any ON petals USING bloom (a, b text_ops, c) WITH (length = 80, col1 = 2, col3 = 4)

SELECT substring(pg_get_indexdef(c.oid) FROM 'USING.*'), amname, pg_indexam_has_property(relam, 'can_multi_col') FROM pg_class c JOIN pg_am a ON a.oid = relam WHERE relname = 'petals_any'

UPDATE petals SET b = 'b1' WHERE a = 3

SELECT count(*), sum(id) FROM petals WHERE b = 'b1' AND c = 'c2'

CREATE INDEX ON petals USING bloom (d)

CREATE UNIQUE INDEX ON petals USING bloom (id)

CREATE INDEX ON petals USING bloom (a) INCLUDE (b)

CREATE INDEX ON petals USING bloom (a) WITH (length = 0)

CREATE INDEX ON petals USING bloom (a) WITH (col33 = 1)

DO $$ BEGIN DROP EXTENSION bloom; EXCEPTION WHEN dependent_objects_still_exist THEN RAISE 'in use'; END $$

DROP INDEX petals_any

DROP EXTENSION bloom

SELECT count(*) FROM pg_am WHERE amname = 'bloom'
