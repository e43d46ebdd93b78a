# A whole row in a view or a policy has the present columns of its relation. A star keeps those that it had.

CREATE TABLE grown (k int PRIMARY KEY, gone int, v text)

ALTER TABLE grown DROP gone

INSERT INTO grown VALUES (1, 'a'), (2, 'b')

CREATE FUNCTION grown_text(r grown) RETURNS text LANGUAGE plpgsql AS 'BEGIN RETURN to_json(r); END'

CREATE FUNCTION grown_rows() RETURNS SETOF grown LANGUAGE sql AS 'SELECT * FROM grown'

CREATE VIEW grown_whole AS
SELECT *, to_json(g) AS j, g::text AS t, g IS NOT NULL AS is_full, grown_text(g), ROW(g.*)::text AS spread FROM grown g

CREATE VIEW grown_aliased AS SELECT (g).*, to_jsonb(g.*) FROM grown g (a)

CREATE VIEW grown_joined AS
SELECT a.k, jsonb_agg(b), to_jsonb(a), (SELECT a::text) AS t FROM grown a LEFT JOIN grown b ON b.k = a.k + 1 GROUP BY a.k

CREATE VIEW grown_derived AS SELECT k, to_json(s) FROM (SELECT * FROM grown) s

CREATE VIEW grown_sampled AS SELECT *, to_json(g) FROM grown g TABLESAMPLE bernoulli (100)

CREATE VIEW grown_inner AS SELECT k FROM grown

CREATE VIEW grown_outer AS SELECT *, to_json(i) FROM grown_inner i

CREATE MATERIALIZED VIEW grown_kept AS SELECT k, to_jsonb(grown) FROM grown

SELECT to_json(g), to_json(i), to_json(f) FROM grown g (a), grown_inner i (b), grown_rows() f (c) WHERE a + b + c = 3

ALTER TABLE grown RENAME v TO renamed

CREATE VIEW grown_called AS SELECT *, to_json(f) FROM grown_rows() f

CREATE VIEW grown_cast AS
SELECT *, to_json(r), to_json(json_populate_record(NULL::grown, '{"v": 5}')) AS j, grown_text(ROW(1, 'x')::grown)
FROM json_populate_record(NULL::grown, '{"k": 3, "v": 4}') r

CREATE VIEW grown_fields AS SELECT (json_populate_record(NULL::grown, '{"k": 3}')).*, 7 AS last

CREATE VIEW grown_counted AS SELECT * FROM json_populate_recordset(NULL::grown, '[{"v": 4}]') WITH ORDINALITY r (a, b, n)

CREATE VIEW grown_based AS SELECT r.*, to_json(r), v FROM grown g, json_populate_record(g, '{"v": 4}') r, (SELECT 7 AS v) s

CREATE ROLE grown_reader

GRANT ALL ON grown TO grown_reader

CREATE POLICY unmarked ON grown USING (to_jsonb(grown) ->> 'v' IS NULL)

ALTER TABLE grown ADD dropped int, ADD v int

ALTER TABLE grown DROP dropped

UPDATE grown SET v = 9 WHERE k = 2

CREATE OR REPLACE VIEW grown_inner AS SELECT k, v FROM grown

ALTER VIEW grown_inner RENAME k TO id

REFRESH MATERIALIZED VIEW grown_kept

SELECT * FROM grown_whole ORDER BY 1

SELECT * FROM grown_aliased ORDER BY 1

SELECT * FROM grown_joined ORDER BY 1

SELECT * FROM grown_derived ORDER BY 1

SELECT * FROM grown_sampled ORDER BY 1

SELECT * FROM grown_outer ORDER BY 1

SELECT * FROM grown_kept ORDER BY 1

SELECT * FROM grown_called ORDER BY 1

SELECT * FROM grown_cast ORDER BY 1

SELECT * FROM grown_fields ORDER BY 1

SELECT * FROM grown_counted ORDER BY 1

SELECT * FROM grown_based ORDER BY 1

UPDATE grown_whole SET v = 'c' WHERE j ->> 'v' = '9' RETURNING t

UPDATE grown_inner i SET v = v WHERE id = 2 RETURNING to_json(i)

INSERT INTO grown_inner AS i VALUES (2, 9) ON CONFLICT (id) DO UPDATE SET v = 9 WHERE i = excluded RETURNING to_json(i)

# A prepared statement follows the changes of a later column.

PREPARE grown_plan AS SELECT w.j, c.j FROM grown_whole w, grown_cast c ORDER BY w.k

EXECUTE grown_plan

ALTER TABLE grown ADD late int

UPDATE grown SET late = 1

EXECUTE grown_plan

ALTER TABLE grown DROP late

EXECUTE grown_plan

ALTER TABLE grown ENABLE ROW LEVEL SECURITY

SET ROLE grown_reader

SELECT k FROM grown

INSERT INTO grown VALUES (3, 'c', 1)

INSERT INTO grown VALUES (4, 'd', NULL)

UPDATE grown SET v = 1

RESET ROLE

# A table without columns has a row too.

CREATE TABLE grown_empty ()

INSERT INTO grown_empty DEFAULT VALUES

CREATE VIEW grown_filled AS SELECT to_json(e) FROM grown_empty e

ALTER TABLE grown_empty ADD a int DEFAULT 1

PREPARE grown_retyped AS TABLE grown_filled

EXECUTE grown_retyped

ALTER TABLE grown_empty ALTER a TYPE text

EXECUTE grown_retyped

SET client_min_messages = warning

DROP TABLE grown, grown_empty CASCADE

DROP ROLE grown_reader
