# The text of a view still gives its rows after the tables of its joins have changed.

CREATE FUNCTION rows_by_text(regclass) RETURNS SETOF text LANGUAGE plpgsql AS $$ BEGIN RETURN QUERY EXECUTE format('SELECT to_json(q)::text FROM (%s) q ORDER BY 1', rtrim(pg_get_viewdef($1), ';')); END $$

CREATE TABLE west (k int, unused int, w int)

CREATE TABLE east (k int, e int)

INSERT INTO west VALUES (1, 0, 10), (2, 0, 20)

INSERT INTO east VALUES (2, 200), (3, 300)

CREATE VIEW listed AS SELECT a, c, d, e FROM (west CROSS JOIN east) j (a, b, c, d)

CREATE VIEW nested AS SELECT p, r, s, t FROM ((west JOIN east USING (k)) j (a, b, c, d) CROSS JOIN (SELECT 7) s (n)) j (p, q, r, s, t)

CREATE VIEW merged (a, b, c, d, f, g, h, i, j) AS SELECT * FROM east e1 FULL JOIN east e2 USING (k), east e3, east e4 FULL JOIN east e5 USING (k) FULL JOIN east e6 USING (k) WHERE e3.k = 2

CREATE VIEW derived (a, b, c) AS SELECT * FROM east, (SELECT 1 k) x FULL JOIN (SELECT 2 k) y USING (k)

CREATE VIEW starred (a, b) AS SELECT * FROM (SELECT 0 k) z, (SELECT 1 k) x FULL JOIN (SELECT 2 k) y USING (k)

SELECT v, rows_by_text(v::regclass) FROM unnest('{listed,nested,merged,derived,starred}'::text[]) v

ALTER TABLE west DROP unused, ADD d int, ADD e int

ALTER TABLE east ADD a int, ADD k_1 int

ALTER TABLE east RENAME e TO w

SELECT v, rows_by_text(v::regclass) FROM unnest('{listed,nested,merged,derived,starred}'::text[]) v

SELECT * FROM listed, nested

CREATE VIEW united AS SELECT k, w, d, e FROM west UNION SELECT k, 1, a, k_1 AS other FROM east

SELECT pg_get_viewdef('united'::regclass, width) FROM unnest(ARRAY[-1, 0, 25, 40]) width

CREATE POLICY near ON west USING (k IN (SELECT a FROM east))

ALTER TABLE east RENAME a TO renamed

SELECT qual LIKE '%east.renamed%' FROM pg_policies WHERE policyname = 'near'

DROP VIEW listed, nested, merged, derived, starred, united

DROP POLICY near ON west

DROP FUNCTION rows_by_text
