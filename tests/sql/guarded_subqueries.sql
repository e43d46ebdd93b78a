# A subquery that a condition skips neither fails nor has an effect.
CREATE TABLE skipping (k int PRIMARY KEY, kind text, s text, n int)

INSERT INTO skipping VALUES (1, 'int', '1', 1), (2, 'word', 'abc', 0), (3, 'int', '30', 1)

CREATE TABLE skipped (k int PRIMARY KEY, parent int, ok bool)

INSERT INTO skipped VALUES (1, 1, true), (2, 2, true), (3, 2, false), (4, 3, true)

# The left operand of IN, and other values that a subquery reads.
SELECT k, CASE WHEN kind = 'int' THEN s::int IN (SELECT k FROM skipped) END FROM skipping ORDER BY k

SELECT k FROM skipping WHERE kind <> 'int' OR s::int NOT IN (SELECT k FROM skipped) ORDER BY k

SELECT k, CASE WHEN kind <> 'int' THEN NULL ELSE s::int > ALL (SELECT k FROM skipped) END FROM skipping ORDER BY k

SELECT count(*) FILTER (WHERE kind = 'int'), bool_and(s::int IN (SELECT k FROM skipped)) FILTER (WHERE kind = 'int') FROM skipping

SELECT bool_or(CASE WHEN 1 / n = 1 THEN s::int IN (SELECT k FROM skipped) END) FILTER (WHERE n <> 0) OVER () FROM skipping

SELECT count(CASE WHEN kind = 'word' THEN s::int IN (SELECT k FROM skipped) END) FROM skipping

SELECT k, CASE WHEN kind = 'int' THEN x END, x FROM (SELECT k, kind, k + 2 IN (SELECT k FROM skipped) AS x FROM skipping) s ORDER BY k

SELECT count(*) FROM generate_series(1, 200) g WHERE CASE WHEN random() < 0.5 THEN g + 0 IN (SELECT generate_series(1, 200)) ELSE true END

SELECT k, CASE WHEN kind = 'int' THEN (s::int IN (SELECT k FROM skipped)) BETWEEN true AND k > 0 END FROM skipping ORDER BY k

SELECT k FROM skipping WHERE kind <> 'int' OR (s::int IN (SELECT k FROM skipped)) NOT BETWEEN true AND true ORDER BY k

SELECT k FROM skipping WHERE kind <> 'int' OR (s::int IN (SELECT k FROM skipped), k) IN ((true, 1), (false, 5)) ORDER BY k

SELECT k, kind = 'int' AND (s::int IN (SELECT k FROM skipped), k) < (true, 2) FROM skipping ORDER BY k

# A correlated subquery without FROM costs more than a comparison.
SELECT k FROM skipping WHERE n <> (SELECT 0) AND (SELECT 6 / n > 1) ORDER BY k

SELECT k FROM skipping WHERE lower(kind) = (SELECT 'int') AND (SELECT s::int > 0) ORDER BY k

SELECT k FROM skipping WHERE k NOT IN (SELECT 2 FROM skipped) AND (SELECT s::int > 0) ORDER BY k

# The set of IN.
SELECT k, CASE WHEN k < 0 THEN k IN (SELECT 1 / n FROM skipping) END FROM skipping ORDER BY k

SELECT k FROM skipping WHERE k > 0 OR k IN (SELECT 1 / n FROM skipping) ORDER BY k

SELECT k FROM skipping WHERE k = 99 AND k NOT IN (SELECT 1 / n FROM skipping)

SELECT k FROM skipping WHERE k > 1 OR k IN (SELECT 1 / n FROM skipping)

DO $$ DECLARE is_done bool := true; BEGIN IF is_done OR 1 IN (SELECT 1 / n FROM skipping) THEN RAISE NOTICE 'done'; END IF; END $$

# Conditions without columns.
PREPARE skipping_all (bool) AS SELECT k FROM skipping WHERE $1 AND (SELECT ok FROM skipped)

EXECUTE skipping_all (false)

EXECUTE skipping_all (true)

DEALLOCATE skipping_all

SELECT k FROM skipping WHERE current_setting('skipping.absent', true) = 'on' AND (SELECT ok FROM skipped)

SELECT a.k FROM skipping a JOIN skipped USING (k) WHERE current_setting('skipping.absent', true) = 'on' AND (SELECT ok FROM skipped)

DO $$ DECLARE is_wanted bool := false; BEGIN PERFORM FROM skipping WHERE is_wanted AND (SELECT ok FROM skipped); END $$

# A correlated subquery costs more than a comparison with an uncorrelated one.
SELECT k FROM skipping o WHERE n = (SELECT 1) AND (SELECT ok FROM skipped WHERE parent = o.k) ORDER BY k

SELECT k FROM skipping o WHERE (SELECT ok FROM skipped WHERE parent = o.k) AND n + 0 > (SELECT 0) ORDER BY k

# Values of a sequence.
CREATE SEQUENCE skipping_draws

UPDATE skipping o SET n = coalesce(n, (SELECT nextval('skipping_draws') + o.k))

SELECT coalesce((SELECT n FROM skipping WHERE k = 1), (SELECT nextval('skipping_draws')))

SELECT k FROM skipping WHERE k = coalesce((SELECT 1), (SELECT nextval('skipping_draws')))

SELECT k FROM skipping WHERE k > 0 OR k IN (SELECT nextval('skipping_draws')) ORDER BY k

INSERT INTO skipping AS o VALUES (1) ON CONFLICT (k) DO UPDATE SET n = (SELECT nextval('skipping_draws') + o.k) WHERE o.n < 0

SELECT k, CASE WHEN k = 3 THEN (SELECT nextval('skipping_draws') + o.k) END FROM skipping o ORDER BY k

SELECT k, CASE WHEN k = 3 THEN CASE (SELECT nextval('skipping_draws') + o.k) WHEN 1 THEN 1 WHEN 5 THEN 2 END END FROM skipping o ORDER BY k

SELECT k, CASE WHEN k = 3 THEN (k, n) = (SELECT nextval('skipping_draws'), o.n) END FROM skipping o ORDER BY k

SELECT (4, 5) = (SELECT nextval('skipping_draws'), nextval('skipping_draws'))

SELECT count(*) FROM skipped WHERE (6, 6, 1) <= (SELECT nextval('skipping_draws'), currval('skipping_draws'), 1)

SELECT nextval('skipping_draws')

# Without a row to compare with, only an uncorrelated query lets the left side be evaluated.
SELECT (nextval('skipping_draws'), 1) = (SELECT 1, 1 WHERE random() > 2)

SELECT (nextval('skipping_draws'), 1) = (SELECT k, 1 WHERE false) FROM skipping

SELECT k FROM skipping WHERE kind = (SELECT 'int') AND (SELECT nextval('skipping_draws') + k > 0) ORDER BY k

SELECT nextval('skipping_draws')

# A view's check runs the query once, too.
CREATE VIEW skipping_next AS SELECT * FROM skipping WHERE (k, 0) = (SELECT nextval('skipping_draws'), 0) WITH CHECK OPTION

SELECT setval('skipping_draws', 100)

INSERT INTO skipping_next VALUES (102)

SELECT setval('skipping_draws', 101)

INSERT INTO skipping_next VALUES (102)

DELETE FROM skipping WHERE k = 102

DROP VIEW skipping_next

DROP SEQUENCE skipping_draws

# A row that is compared with a subquery.
SELECT k FROM skipping WHERE (k, n) = (SELECT k, parent - 1 FROM skipped WHERE k = 3)

SELECT k FROM skipping o WHERE (n, k) > (SELECT 1, min(k) FROM skipped WHERE parent = o.k - 1) ORDER BY k

SELECT (1, 'a') <> (SELECT k, kind FROM skipping WHERE k = 9), (1, 'int') <= (SELECT k, kind FROM skipping WHERE k = 1), ROW(2) = (SELECT 2.0)

SELECT ('B', 1) < (SELECT s, k FROM skipping WHERE k = 2), ('B', 1) < (SELECT s COLLATE "en-x-icu", k FROM skipping WHERE k = 2)

SELECT (1, 1) = (SELECT k, n FROM skipping)

SELECT ROW() = (SELECT)

SELECT (1, 2) = (SELECT ROW(1, 2))

SELECT (1, 2) < (SELECT r FROM (SELECT 1, 2) r)

SELECT ROW(1) = (SELECT ROW(1))

CREATE VIEW row_as_record AS SELECT (1, 2) = (SELECT ROW(1, 2))

SELECT ROW(ROW(1, 2)) = (SELECT ROW(1, 2))

SELECT (1, 1) = (SELECT k FROM skipping)

SELECT (1, 1) = (SELECT k, n, n FROM skipping)

# The subqueries of DO UPDATE do not read a row that a policy hides.
CREATE ROLE skipping_role

GRANT ALL ON skipping, skipped TO skipping_role

ALTER TABLE skipping ENABLE ROW LEVEL SECURITY

CREATE POLICY of_numbers ON skipping USING (kind = 'int')

SET ROLE skipping_role

INSERT INTO skipping AS o VALUES (2, 'int') ON CONFLICT (k) DO UPDATE SET n = (o.s::int IN (SELECT 1))::int

INSERT INTO skipping AS o VALUES (3, 'int') ON CONFLICT (k) DO UPDATE SET n = (o.s::int IN (SELECT 1))::int RETURNING n

RESET ROLE

DROP TABLE skipping, skipped

DROP ROLE skipping_role
