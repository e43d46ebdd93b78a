# OVER and WINDOW: functions of the rows beside a row.

CREATE TABLE t (k int PRIMARY KEY, g text, v varchar(5), n int, f float8, j json)

SELECT count(*) OVER (), row_number() OVER (ORDER BY k) FROM t

INSERT INTO t VALUES (1, 'a', 'x', 3, 0.5, '1'), (2, 'b', 'y', 1, 1.5, '2'), (3, 'a', 'x', NULL, NULL, NULL), (4, 'b', NULL, 3, -2.25, '4'), (5, NULL, 'z', 2, 1e10, '5'), (6, 'a', 'y', 2, 0.5, '6'), (7, 'b', 'y', 3, 7, '7')

SELECT k, count(*) OVER (), sum(n) OVER (), avg(n) OVER () FROM t ORDER BY k

SELECT k, row_number() OVER (ORDER BY k DESC), row_number() OVER (PARTITION BY g ORDER BY k) FROM t ORDER BY k

SELECT k, rank() OVER (ORDER BY n), dense_rank() OVER (ORDER BY n), percent_rank() OVER (ORDER BY n), cume_dist() OVER (ORDER BY n) FROM t ORDER BY k

SELECT k, rank() OVER (PARTITION BY g ORDER BY n DESC NULLS LAST) FROM t ORDER BY k

SELECT k, ntile(3) OVER (ORDER BY k), ntile(10) OVER (ORDER BY k), ntile(1) OVER (ORDER BY k), ntile(NULL) OVER (ORDER BY k) FROM t ORDER BY k

SELECT k, lag(k) OVER (ORDER BY k), lead(v) OVER (ORDER BY k), lag(k, 2) OVER (ORDER BY k), lead(k, 2, -1) OVER (ORDER BY k), lag(k, 0) OVER (ORDER BY k), lag(k, -1) OVER (ORDER BY k), lag(k, NULL) OVER (ORDER BY k) FROM t ORDER BY k

SELECT k, lag(k, 1, 1.5) OVER (ORDER BY k), lag(n, k, k) OVER (PARTITION BY g ORDER BY k) FROM t ORDER BY k

SELECT k, first_value(v) OVER w, last_value(v) OVER w, nth_value(v, 2) OVER w FROM t WINDOW w AS (PARTITION BY g ORDER BY k) ORDER BY k

SELECT k, last_value(k) OVER (ORDER BY n), last_value(k) OVER (ORDER BY k ROWS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING), first_value(k) OVER (ORDER BY k RANGE BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING) FROM t WHERE k IN (1, 2, 5) ORDER BY k

SELECT k, sum(n) OVER (ORDER BY n), sum(n) OVER (ORDER BY n ROWS UNBOUNDED PRECEDING), count(n) OVER (PARTITION BY g ORDER BY n) FROM t WHERE k IN (1, 2, 5, 7) ORDER BY n, k

SELECT k, sum(k) OVER (ORDER BY k ROWS 1 PRECEDING), sum(k) OVER (ORDER BY k ROWS BETWEEN 1 PRECEDING AND 1 FOLLOWING), sum(k) OVER (ORDER BY k ROWS BETWEEN 2 FOLLOWING AND 3 FOLLOWING), sum(k) OVER (ORDER BY k ROWS BETWEEN 3 PRECEDING AND 2 PRECEDING), count(*) OVER (ORDER BY k ROWS BETWEEN 1 FOLLOWING AND 1 PRECEDING) FROM t ORDER BY k

SELECT k, sum(k) OVER (ORDER BY k ROWS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING), min(v) OVER (PARTITION BY g ORDER BY k ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) FROM t ORDER BY k

SELECT k, sum(k) OVER (ORDER BY k) FILTER (WHERE n > 1) FROM t

SELECT k, sum(k) FILTER (WHERE n > 1) OVER (ORDER BY k), array_agg(k) OVER (PARTITION BY g ORDER BY k), string_agg(v, ',') OVER (ORDER BY k) FROM t ORDER BY k

SELECT g, count(*), sum(count(*)) OVER (ORDER BY g), rank() OVER (ORDER BY count(*) DESC), sum(sum(n)) OVER () FROM t GROUP BY g ORDER BY g

SELECT g, row_number() OVER (ORDER BY g) FROM t GROUP BY g HAVING count(*) > 1 ORDER BY g

SELECT g, row_number() OVER (ORDER BY n) FROM t GROUP BY g

SELECT k FROM t ORDER BY row_number() OVER (ORDER BY k DESC)

SELECT DISTINCT g, count(*) OVER (PARTITION BY g) FROM t ORDER BY g

SELECT k, n - lag(n, 1, 0) OVER (ORDER BY k) + 1, CASE WHEN row_number() OVER (ORDER BY k) > 2 THEN 'late' END FROM t ORDER BY k LIMIT 4 OFFSET 1

SELECT k FROM (SELECT k, row_number() OVER (PARTITION BY g ORDER BY k DESC) AS at FROM t) q WHERE at = 1 ORDER BY k

SELECT k, (SELECT count(*) OVER () FROM t o WHERE o.g = t.g LIMIT 1) FROM t ORDER BY k

SELECT k, sum(k) OVER w, count(*) OVER (w ROWS 1 PRECEDING), max(k) OVER (w) FROM t WINDOW w AS (PARTITION BY g ORDER BY k) ORDER BY k

SELECT sum(k) OVER v FROM t WINDOW w AS (PARTITION BY g), v AS (w ORDER BY k) ORDER BY k

SELECT row_number() OVER () FROM t LIMIT 2

SELECT k, sum(f) OVER (ORDER BY k) FROM t WHERE k < 5 ORDER BY k

SELECT max(at) FROM (SELECT row_number() OVER () AS at FROM t) q

SELECT k, sum(k) OVER (ORDER BY 1) FROM t ORDER BY k

SELECT row_number() FROM t

SELECT abs(1) OVER ()

SELECT nope(1) OVER ()

SELECT k FROM t WHERE row_number() OVER () > 1

SELECT g FROM t GROUP BY g HAVING row_number() OVER () > 1

SELECT k FROM t GROUP BY row_number() OVER ()

SELECT row_number() OVER (ORDER BY row_number() OVER ()) FROM t

SELECT sum(sum(k) OVER ()) OVER () FROM t

SELECT 1 LIMIT row_number() OVER ()

UPDATE t SET k = row_number() OVER ()

SELECT count(DISTINCT k) OVER () FROM t

SELECT array_agg(k ORDER BY k) OVER () FROM t

SELECT row_number() FILTER (WHERE true) OVER () FROM t

SELECT row_number() OVER w FROM t

SELECT row_number() OVER w FROM t WINDOW w AS (ORDER BY k), w AS (ORDER BY g)

SELECT row_number() OVER (w ORDER BY k) FROM t WINDOW w AS (ORDER BY k)

SELECT row_number() OVER (w PARTITION BY k) FROM t WINDOW w AS (ORDER BY k)

SELECT sum(k) OVER (w) FROM t WINDOW w AS (ORDER BY k ROWS 1 PRECEDING)

SELECT sum(k) OVER (w ROWS 1 PRECEDING) FROM t WINDOW w AS (ORDER BY k ROWS 1 PRECEDING)

SELECT sum(k) OVER (ROWS -1 PRECEDING) FROM t

SELECT sum(k) OVER (ROWS BETWEEN CURRENT ROW AND NULL FOLLOWING) FROM t

SELECT sum(k) OVER (ROWS k PRECEDING) FROM t

SELECT sum(k) OVER (ROWS 'x' PRECEDING) FROM t

SELECT ntile(0) OVER () FROM t

SELECT nth_value(k, 0) OVER () FROM t

SELECT row_number(1) OVER () FROM t

SELECT lag('a') OVER (ORDER BY k) FROM t

SELECT sum() OVER () FROM t

SELECT count() OVER () FROM t

SELECT row_number() OVER (ORDER BY nope) FROM t

SELECT row_number() OVER (ORDER BY j) FROM t

SELECT row_number() OVER (PARTITION BY j) FROM t

SELECT k, row_number() OVER () FROM t FOR UPDATE

SELECT generate_series(1, 2), row_number() OVER ()

SELECT sum(k) OVER (ORDER BY k GROUPS 1 PRECEDING) FROM t

SELECT sum(k) OVER (ORDER BY k RANGE 1 PRECEDING) FROM t

SELECT sum(k) OVER (ORDER BY k ROWS BETWEEN 1 PRECEDING AND 1 FOLLOWING EXCLUDE CURRENT ROW) FROM t

SELECT i, lag(i, 1, 6 / (i - 2)) OVER w, lead(NULL::int, nullif(i, 2), 6 / (i - 1)) OVER w FROM generate_series(1, 3) i WINDOW w AS (ORDER BY i) ORDER BY i

SELECT lag(sum(i), 1, 6 / (sum(i) - 2)) OVER (ORDER BY i) FROM generate_series(1, 3) i GROUP BY i ORDER BY i
