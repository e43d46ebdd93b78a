# A subquery's error is raised wherever its value is read, and nowhere else.
CREATE TABLE failing (k int PRIMARY KEY, n int)

INSERT INTO failing VALUES (1, 1), (2, 0), (3, 1)

CREATE FUNCTION failing_yes() RETURNS bool VOLATILE LANGUAGE plpgsql AS $$ BEGIN PERFORM FROM failing; RETURN FOUND; END $$

# The subquery is the whole condition.
SELECT k FROM failing WHERE (SELECT n = 1 FROM failing)

SELECT k FROM failing WHERE (SELECT 1 / n = 1 FROM failing WHERE k = 2)

SELECT count(*) FROM failing o WHERE (SELECT 1 / i.n = 1 FROM failing i WHERE i.k = o.k)

SELECT count(*) FROM failing WHERE EXISTS (SELECT FROM failing WHERE 1 / n = 5)

SELECT count(*) FROM failing o WHERE EXISTS (SELECT FROM failing i WHERE i.k = o.k HAVING 1 / sum(i.n) = 1)

SELECT count(*) FROM failing o WHERE o.k >= ALL (SELECT 1 / i.n FROM failing i WHERE i.k = o.k)

SELECT count(b.n) FROM failing a LEFT JOIN failing b ON a.k = b.k AND (SELECT 1 / i.n = 1 FROM failing i WHERE i.k = a.k + b.n)

SELECT count(*) FROM failing HAVING (SELECT n = 1 FROM failing)

SELECT count(*) FILTER (WHERE (SELECT n = 1 FROM failing)) FROM failing

SELECT count(*) FILTER (WHERE (SELECT n = 1 FROM failing)) OVER () FROM failing

UPDATE failing o SET n = 7 WHERE (SELECT 1 / i.n = 1 FROM failing i WHERE i.k = o.k)

DELETE FROM failing WHERE (SELECT n = 1 FROM failing)

INSERT INTO failing VALUES (1, 5) ON CONFLICT (k) DO UPDATE SET n = 5 WHERE (SELECT n = 1 FROM failing)

MERGE INTO failing o USING (VALUES (1)) s (k) ON o.k = s.k WHEN MATCHED AND (SELECT n = 1 FROM failing) THEN DELETE

SELECT k, n FROM failing ORDER BY k

# A query with effects that runs before the others.
SELECT k FROM failing LIMIT (SELECT k FROM failing WHERE failing_yes())

SELECT count(*) FROM (SELECT failing_yes(), 1 / (SELECT n FROM failing WHERE k = 2) AS x) a, failing WHERE x IS NULL

# A query of WITH fails for each reader, even if nothing reads the error of the first.
WITH w AS MATERIALIZED (SELECT 1 / n AS x FROM failing) SELECT CASE WHEN k < 0 THEN (SELECT max(x) FROM w) END, (SELECT count(x) FROM w) FROM failing

WITH w AS MATERIALIZED (SELECT 1 / n AS x FROM failing) SELECT count(CASE WHEN k = 3 THEN (SELECT count(x) FROM w WHERE x <= k) END) FROM failing

WITH RECURSIVE w (x) AS (SELECT 2 UNION ALL SELECT x - 1 + 0 / x FROM w) SELECT CASE WHEN k < 0 THEN (SELECT max(x) FROM w) END, (SELECT count(x) FROM w) FROM failing

# No row reads the error.
WITH w AS MATERIALIZED (SELECT 1 / n AS x FROM failing) SELECT CASE WHEN k < 0 THEN (SELECT max(x) FROM w) END, CASE WHEN k > 9 THEN (SELECT min(x) FROM w) END FROM failing

WITH RECURSIVE w (x) AS (SELECT 2 UNION ALL SELECT x - 1 + 0 / x FROM w) SELECT CASE WHEN k < 0 THEN (SELECT max(x) FROM w) END, (SELECT x FROM w LIMIT 1) FROM failing

SELECT k FROM failing o WHERE n <> 0 AND (SELECT 1 / i.n = 1 FROM failing i WHERE i.k = o.k) ORDER BY k

DROP FUNCTION failing_yes

DROP TABLE failing

# MATERIALIZED keeps a reader's conditions and columns out of a WITH query.
CREATE TABLE fenced (kind text PRIMARY KEY, value text)

INSERT INTO fenced VALUES ('number', '7'), ('word', 'seven')

WITH w AS MATERIALIZED (SELECT value FROM fenced WHERE lower(upper(btrim(kind))) LIKE 'n%') SELECT value FROM w WHERE value::int > 0

WITH w AS MATERIALIZED (SELECT kind, value::int AS number FROM fenced) SELECT sum(number) FROM w WHERE kind = 'number'

WITH w AS NOT MATERIALIZED (SELECT kind, value::int AS number FROM fenced) SELECT number FROM w WHERE kind = 'number'

DROP TABLE fenced

# An error is raised although the rows before it were returned first.
CREATE TABLE unparsed (k int PRIMARY KEY, s text)

INSERT INTO unparsed SELECT k, CASE k WHEN 40 THEN 'forty' ELSE k::text END FROM generate_series(1, 60) k

CREATE TABLE vacant (k int PRIMARY KEY)

ANALYZE unparsed, vacant

SELECT count(*) FROM unparsed WHERE s::int > 0

SELECT (SELECT k FROM unparsed WHERE s::int = 39)

SELECT EXISTS (SELECT FROM unparsed WHERE s::int = 0)

WITH w AS MATERIALIZED (SELECT s FROM unparsed) SELECT count(*) FROM w WHERE s::int > 0

WITH w AS MATERIALIZED (SELECT k, s::int AS n FROM unparsed) SELECT sum(n) FROM vacant FULL JOIN w USING (k)

WITH w AS MATERIALIZED (SELECT k, s::int AS n FROM unparsed) SELECT sum(n) FROM vacant RIGHT JOIN w USING (k)

DELETE FROM unparsed WHERE s::int > 0

UPDATE unparsed SET s = s::int + 1

INSERT INTO vacant SELECT s::int FROM unparsed

SELECT count(*), sum(length(s)), (SELECT count(*) FROM vacant) FROM unparsed

DROP TABLE unparsed, vacant
