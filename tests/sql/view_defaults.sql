# Defaults of a view's columns, ctid in views, and LOCK of views.
CREATE TABLE under_views (k int PRIMARY KEY, a text DEFAULT 'table', b int DEFAULT 1)

CREATE VIEW lower_view AS SELECT k, a, b, -k AS computed FROM under_views

CREATE VIEW upper_view AS SELECT b AS n, k, a AS t FROM lower_view

CREATE SEQUENCE view_numbers START 50

ALTER VIEW lower_view ALTER a SET DEFAULT 'lower'

ALTER TABLE upper_view ALTER n SET DEFAULT nextval('view_numbers')

INSERT INTO lower_view (k) VALUES (1) RETURNING *

INSERT INTO upper_view VALUES (DEFAULT, 2, DEFAULT), (7, 3, 'given') RETURNING *

UPDATE upper_view SET n = DEFAULT WHERE k = 3 RETURNING *

UPDATE upper_view SET t = DEFAULT WHERE k = 3 RETURNING *

INSERT INTO upper_view (k, n) VALUES (2, 0) ON CONFLICT (k) DO UPDATE SET t = DEFAULT, n = DEFAULT RETURNING *

CREATE OR REPLACE VIEW upper_view AS SELECT b AS n, k, a AS t, 0 AS added FROM lower_view

SELECT table_name::text, column_name::text, column_default::text FROM information_schema.columns WHERE table_name IN ('lower_view', 'upper_view')

DROP SEQUENCE view_numbers

DROP SEQUENCE view_numbers CASCADE

INSERT INTO upper_view (k) SELECT 4 RETURNING *

ALTER VIEW lower_view ALTER computed SET DEFAULT 1

INSERT INTO upper_view (k) VALUES (5)

ALTER VIEW lower_view ALTER computed DROP DEFAULT

ALTER VIEW lower_view ALTER b SET DEFAULT true

ALTER VIEW lower_view ALTER missing SET DEFAULT 1

COPY upper_view TO STDOUT

CREATE VIEW placed_view AS SELECT ctid, k, b FROM under_views

SELECT v.k FROM placed_view v JOIN under_views t ON t.ctid = v.ctid AND t.k = v.k

UPDATE placed_view SET b = 9 WHERE k = 1 AND ctid IS NOT NULL RETURNING k

SELECT pg_get_viewdef('placed_view'), pg_get_viewdef('upper_view', true)

CREATE VIEW joined_view AS SELECT l.k, g, count(*) AS n FROM lower_view l NATURAL LEFT JOIN under_views u, generate_series(1, 2) g WHERE u.b > 0 GROUP BY l.k, g HAVING count(*) > 0 ORDER BY l.k LIMIT 5

SELECT pg_get_viewdef('joined_view', true)

CREATE ROLE view_locker

GRANT UPDATE, INSERT (k) ON upper_view TO view_locker

GRANT SELECT (b) ON under_views TO view_locker

SET ROLE view_locker

INSERT INTO upper_view (k) VALUES (6)

SELECT b FROM under_views TABLESAMPLE BERNOULLI (100) REPEATABLE (1)

SELECT b FROM under_views TABLESAMPLE BERNOULLI (100) WHERE a = ''

SELECT to_json(u) FROM under_views u TABLESAMPLE SYSTEM (100)

SELECT 1 FROM under_views TABLESAMPLE SYSTEM (100) JOIN (SELECT 1 AS k) s USING (k)

BEGIN

LOCK upper_view IN EXCLUSIVE MODE

SELECT DISTINCT relation::regclass::text FROM pg_locks WHERE mode = 'ExclusiveLock' AND locktype = 'relation' AND pid = pg_backend_pid()

LOCK lower_view

ROLLBACK

RESET ROLE

ALTER VIEW upper_view SET (security_invoker)

BEGIN

SET LOCAL ROLE view_locker

LOCK upper_view

ROLLBACK

DROP VIEW joined_view, upper_view, lower_view, placed_view

DROP TABLE under_views

DROP ROLE view_locker
