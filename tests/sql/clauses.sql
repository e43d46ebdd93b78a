# Less common forms of ORDER BY, LIMIT, GROUP BY, windows and VALUES.
CREATE TABLE claused (k int PRIMARY KEY, n int, t text, at timetz)

INSERT INTO claused VALUES (1, 2, '1', '10:00+01'), (2, NULL, 'x', '09:00+00'), (3, 1, '3', '11:00+01'), (4, 2, NULL, '23:30-02'), (5, 0, '5', '10:00+00')

SELECT k FROM claused ORDER BY n USING >, k USING OPERATOR(pg_catalog.<)

SELECT array_agg(k ORDER BY t USING > NULLS LAST), percentile_disc(0.2) WITHIN GROUP (ORDER BY k USING >) FROM claused

SELECT k, rank() OVER (ORDER BY n USING >) FROM claused ORDER BY k

SELECT k FROM claused ORDER BY k USING <=

SELECT k, 'a' FROM claused ORDER BY k DESC LIMIT (SELECT max(n) FROM claused) OFFSET (SELECT 1)

SELECT k FROM claused ORDER BY t LIMIT (SELECT n FROM claused WHERE k = 2)

WITH c AS (SELECT 3 AS size) SELECT k FROM claused UNION SELECT 0 ORDER BY 1 LIMIT (TABLE c)

SELECT k, ARRAY(SELECT i.k FROM claused i ORDER BY 1 DESC LIMIT (SELECT o.n + 1)) FROM claused o ORDER BY k

SELECT k FROM claused ORDER BY k LIMIT (SELECT count(*) / 2 FROM claused) FOR UPDATE

INSERT INTO claused (k, n) SELECT k + 10, '7' FROM claused ORDER BY k LIMIT (SELECT 1) RETURNING k, n

SELECT k FROM claused LIMIT (SELECT k FROM claused)

SELECT k FROM claused LIMIT (SELECT -1)

SELECT k, sum(k) OVER (ORDER BY at RANGE BETWEEN '1 hour' PRECEDING AND '0' FOLLOWING), sum(k) OVER (ORDER BY at DESC RANGE '1 hour' PRECEDING) FROM claused ORDER BY k

SELECT k, ARRAY(SELECT sum(i.k) OVER (ORDER BY i.k ROWS o.k PRECEDING) FROM claused i ORDER BY i.k) FROM claused o ORDER BY k

SELECT sum(t::int) FILTER (WHERE t <> 'x') OVER (), sum(4 / n) FILTER (WHERE n <> 0) OVER () FROM claused

SELECT sum(s) FROM (SELECT stddev(g * g % 97) OVER (ORDER BY g ROWS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING) AS s FROM generate_series(1, 700) g) w

SELECT n AS a, n AS b, n AS c, count(*) FROM claused GROUP BY a, ROLLUP (b, c)

SELECT n AS a, n AS b, grouping(n) FROM claused GROUP BY GROUPING SETS (1, 2)

SELECT n, (SELECT grouping(n, t)), (SELECT (SELECT grouping(t)) FROM generate_series(1, 1) g GROUP BY g) FROM claused GROUP BY ROLLUP (n, t)

SELECT (SELECT grouping(k)) FROM claused GROUP BY n

SELECT n FROM claused WHERE (SELECT grouping(n)) = 0 GROUP BY n

SELECT v.* FROM claused c, LATERAL (VALUES (0, c.*)) v

SELECT coalesce(generate_series(1, 2), 0)

SELECT ROW() = ROW()

CREATE FUNCTION claused_step(text, int, int) RETURNS text LANGUAGE sql AS $$ SELECT concat($1, $2, ':', $3, ' ') $$

CREATE AGGREGATE claused_pairs(int, int) (sfunc = claused_step, stype = text)

SELECT claused_pairs(DISTINCT n, k % 3 ORDER BY k % 3 DESC) FROM claused

SELECT claused_pairs(DISTINCT n, k % 3 ORDER BY k) FROM claused

DROP AGGREGATE claused_pairs(int, int)

DROP FUNCTION claused_step
