# SEARCH and CYCLE.
CREATE TABLE arcs (id int PRIMARY KEY, a int, b int)

INSERT INTO arcs VALUES (1, 1, 2), (2, 1, 3), (3, 2, 10), (4, 2, 4), (5, 3, 4), (6, 4, NULL)

WITH RECURSIVE walk (a, b) AS (SELECT a, b FROM arcs WHERE a = 1 UNION ALL SELECT n.a, n.b FROM arcs n JOIN walk ON n.a = walk.b) SEARCH DEPTH FIRST BY a, b SET place SELECT * FROM walk ORDER BY place

WITH RECURSIVE walk (a, b) AS (SELECT a, b FROM arcs WHERE a = 1 UNION ALL SELECT n.a, n.b FROM arcs n JOIN walk ON n.a = walk.b) SEARCH BREADTH FIRST BY b, a SET place SELECT *, to_json(place) FROM walk ORDER BY place

INSERT INTO arcs VALUES (7, 4, 1), (8, 10, 10)

WITH RECURSIVE walk (a, b) AS (SELECT a, b FROM arcs WHERE a = 1 UNION ALL SELECT n.a, n.b FROM arcs n JOIN walk ON n.a = walk.b) CYCLE a SET looped USING trail SELECT * FROM walk

WITH RECURSIVE walk (a, b) AS (SELECT a, b FROM arcs WHERE a = 1 UNION ALL SELECT n.a, n.b FROM arcs n JOIN walk ON n.a = walk.b WHERE cardinality(trail) < 3) CYCLE a, b SET looped TO 'yes' DEFAULT 'no' USING trail SELECT * FROM walk

WITH RECURSIVE walk (a, b) AS (SELECT a, b FROM arcs WHERE a = 1 UNION SELECT n.a, n.b FROM arcs n JOIN walk ON n.a = walk.b) SEARCH DEPTH FIRST BY b SET place CYCLE b SET looped TO 1 DEFAULT 0.5 USING trail SELECT * FROM walk ORDER BY place

WITH RECURSIVE same AS (SELECT NULL::int AS n, 'x' AS t UNION ALL SELECT * FROM same) CYCLE n, t SET looped USING trail TABLE same

CREATE VIEW walked AS WITH RECURSIVE walk (a, b) AS (SELECT a, b FROM arcs WHERE a = 1 UNION ALL SELECT n.a, n.b FROM arcs n JOIN walk ON n.a = walk.b) CYCLE a SET looped USING trail SELECT a, looped, trail::text FROM walk

ALTER TABLE arcs RENAME b TO target

DO $$ BEGIN EXECUTE 'CREATE OR REPLACE VIEW walked AS ' || pg_get_viewdef('walked'); END $$

TABLE walked

DROP VIEW walked

ALTER TABLE arcs RENAME target TO b

WITH RECURSIVE walk (a, b) AS (SELECT a, b FROM arcs WHERE a = 1 UNION ALL SELECT n.a, n.b FROM arcs n JOIN walk ON n.a = walk.b) SEARCH DEPTH FIRST BY z SET place TABLE walk

WITH RECURSIVE walk (a, b) AS (SELECT a, b FROM arcs WHERE a = 1 UNION ALL SELECT n.a, n.b FROM arcs n JOIN walk ON n.a = walk.b) SEARCH DEPTH FIRST BY a, a SET place TABLE walk

WITH RECURSIVE walk (a, b) AS (SELECT a, b FROM arcs WHERE a = 1 UNION ALL SELECT n.a, n.b FROM arcs n JOIN walk ON n.a = walk.b) SEARCH DEPTH FIRST BY b SET a TABLE walk

WITH RECURSIVE walk (a, b) AS (SELECT a, b FROM arcs WHERE a = 1 UNION ALL SELECT n.a, n.b FROM arcs n JOIN walk ON n.a = walk.b) CYCLE a SET m USING m TABLE walk

WITH RECURSIVE walk (a, b) AS (SELECT a, b FROM arcs WHERE a = 1 UNION ALL SELECT n.a, n.b FROM arcs n JOIN walk ON n.a = walk.b) CYCLE a SET m TO true DEFAULT 1 USING p TABLE walk

WITH once AS (SELECT 1 AS a) CYCLE a SET m USING p TABLE once
