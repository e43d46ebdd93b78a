# ROLLUP, CUBE and GROUPING SETS; aggregates of statistics; FETCH .. WITH TIES.

CREATE TABLE sales (k int PRIMARY KEY, region text, item varchar(5), n int, price numeric(6,2), weight float8, took interval)

INSERT INTO sales SELECT k, (ARRAY['north', 'south', NULL])[1 + k % 3], 'i' || k % 2, nullif(k * k % 7, 2), k * 1.25, k / 4.0, k * interval '90 min' FROM generate_series(1, 14) k

SELECT region, item, sum(n), count(*) FROM sales GROUP BY ROLLUP (region, item)

SELECT region, item, GROUPING(region, item), GROUPING(item), avg(price) FROM sales GROUP BY CUBE (region, item) ORDER BY 3, 1, 2

SELECT region, item, max(k) FROM sales GROUP BY GROUPING SETS ((region), (item), (), (region))

SELECT region, item, n, count(*) FROM sales GROUP BY region, ROLLUP ((item, n))

SELECT region, item, count(*) FROM sales GROUP BY DISTINCT ROLLUP (region), ROLLUP (region, item)

SELECT region, item, count(*) FROM sales GROUP BY GROUPING SETS (ROLLUP (region), CUBE (item))

SELECT coalesce(upper(region), 'all') AS r, k % 2 AS odd, count(DISTINCT n) FROM sales GROUP BY ROLLUP (upper(region), odd) HAVING count(*) > 2 OR GROUPING(k % 2) = 1 ORDER BY 1, 2, 3

SELECT region, count(region), string_agg(item, '' ORDER BY k) FROM sales GROUP BY ROLLUP (1) HAVING region IS NULL ORDER BY GROUPING(region)

SELECT region, sum(n), rank() OVER (PARTITION BY GROUPING(region) ORDER BY sum(n)) FROM sales GROUP BY ROLLUP (region) ORDER BY 2, 1 LIMIT 3

SELECT region, (SELECT count(*) FROM sales s WHERE s.region = sales.region) FROM sales GROUP BY ROLLUP (region)

SELECT * FROM (SELECT region, count(*) FROM sales GROUP BY ROLLUP (region)) s WHERE region IS NULL

SELECT DISTINCT region FROM sales GROUP BY CUBE (region, item)

SELECT region, count(*), sum(n) FROM sales WHERE k < 0 GROUP BY GROUPING SETS ((region), (), ())

SELECT count(*) FROM sales GROUP BY ()

SELECT 1 FROM sales WHERE false GROUP BY GROUPING SETS ((), ())

SELECT region, GROUPING(region) FROM sales GROUP BY region

SELECT k, region FROM sales GROUP BY ROLLUP (k)

SELECT GROUPING(item) FROM sales GROUP BY ROLLUP (region)

SELECT region FROM sales WHERE GROUPING(region) = 0 GROUP BY ROLLUP (region)

SELECT 1 FROM sales GROUP BY CUBE (k, k, k, k, k, k, k, k, k, k, k, k, k)

CREATE VIEW totals AS SELECT region, GROUPING(region) AS level, sum(n) FROM sales GROUP BY ROLLUP (region)

SELECT * FROM totals WHERE level = 1

DROP VIEW totals

SELECT stddev(n), stddev_samp(n), stddev_pop(n), variance(n), var_samp(n), var_pop(n) FROM sales

SELECT region, stddev(price), var_pop(price), stddev(k::int2), variance(k * 1000000000000) FROM sales GROUP BY region

SELECT region, round(stddev(weight)::numeric, 10), round(var_pop(weight::float4)::numeric, 10), pg_typeof(variance(weight::float4)) FROM sales GROUP BY ROLLUP (region)

SELECT stddev(n), stddev_pop(n), var_pop(weight), variance(weight) FROM sales WHERE k = 1

SELECT stddev(n), var_pop(weight) FROM sales WHERE k < 0

SELECT stddev(DISTINCT n), variance(n) FILTER (WHERE k > 5) FROM sales

SELECT variance(x), var_pop(x::numeric) FROM (VALUES (1::float8), ('Infinity')) v(x)

SELECT variance(1e9 + x) FROM (VALUES (1::float8), (2), (3)) v(x)

SELECT k, variance(n) OVER (ORDER BY k ROWS 2 PRECEDING) FROM sales ORDER BY k

SELECT stddev(region) FROM sales

SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY n), percentile_disc(0.5) WITHIN GROUP (ORDER BY n) FROM sales

SELECT region, percentile_cont(0.9) WITHIN GROUP (ORDER BY price DESC), percentile_disc(0.3) WITHIN GROUP (ORDER BY item), percentile_cont(0.25) WITHIN GROUP (ORDER BY took) FROM sales GROUP BY region ORDER BY 1

SELECT percentile_cont(ARRAY[0, 0.25, NULL, 1]) WITHIN GROUP (ORDER BY weight), percentile_disc(ARRAY[0.99, 0]) WITHIN GROUP (ORDER BY took) FROM sales

SELECT item, percentile_disc(0.5) WITHIN GROUP (ORDER BY k) FILTER (WHERE k > 8) FROM sales GROUP BY ROLLUP (item) HAVING percentile_cont(1) WITHIN GROUP (ORDER BY k) > 13 ORDER BY 1

SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY n), percentile_disc(NULL::float8) WITHIN GROUP (ORDER BY n) FROM sales WHERE k < 0

SELECT percentile_cont(1.5) WITHIN GROUP (ORDER BY n) FROM sales

SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY region) FROM sales

SELECT percentile_cont(0.5, n) FROM sales

SELECT sum(n) WITHIN GROUP (ORDER BY n) FROM sales

SELECT n FROM sales ORDER BY n FETCH FIRST 3 ROWS WITH TIES

SELECT item FROM sales ORDER BY item DESC FETCH FIRST ROW WITH TIES

SELECT n FROM sales ORDER BY n DESC OFFSET 1 FETCH NEXT 2 ROWS WITH TIES

SELECT k FROM sales ORDER BY k FETCH FIRST 2 ROWS WITH TIES

SELECT n FROM sales ORDER BY n FETCH FIRST 0 ROWS WITH TIES

SELECT sum(k) FROM (SELECT k FROM sales ORDER BY region, item FETCH FIRST 1 ROW WITH TIES) s

SELECT count(*) FROM sales GROUP BY region ORDER BY 1 DESC FETCH FIRST 1 ROW WITH TIES

SELECT n FROM sales UNION ALL SELECT 0 ORDER BY 1 FETCH FIRST 1 ROW WITH TIES

SELECT count(*) FROM (SELECT k FROM generate_series(1, 5000) k ORDER BY k / 3000 FETCH FIRST 1 ROW WITH TIES) s
