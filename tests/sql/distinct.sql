# SELECT DISTINCT ON: the first row of each key, in the order of ORDER BY.

CREATE TABLE t (k int PRIMARY KEY, g int, v varchar(5), w text, j json)

INSERT INTO t VALUES (1, 1, 'a', 'x', '1'), (2, 1, 'b', 'y', '2'), (3, 2, 'c', NULL, '3'), (4, 2, 'a', 'x', '1'), (5, NULL, 'z', 'y', NULL), (6, NULL, 'b', NULL, '5')

SELECT DISTINCT ON (g) g, k FROM t ORDER BY g, k DESC

SELECT DISTINCT ON (g) * FROM t ORDER BY g DESC, k

SELECT DISTINCT ON (g) g, k FROM t ORDER BY g, k DESC LIMIT 1 OFFSET 1

SELECT DISTINCT ON (g, w) g, w, k FROM t ORDER BY w, g, k

SELECT DISTINCT ON (g, g) g, k FROM t ORDER BY g, k

SELECT DISTINCT ON (w) k FROM t ORDER BY w NULLS FIRST, k DESC

SELECT DISTINCT ON (g + 1) g, k FROM t ORDER BY g + 1 DESC, k DESC

SELECT DISTINCT ON (1) v, k FROM t ORDER BY 1, 2

SELECT DISTINCT ON (x) v AS x, k FROM t ORDER BY x, k DESC

SELECT DISTINCT ON (g) g AS k, k AS g FROM t ORDER BY g

SELECT DISTINCT ON (count(*)) g, count(*) FROM t GROUP BY g ORDER BY count(*), g

SELECT DISTINCT ON (g) count(*) FROM t GROUP BY g ORDER BY g

SELECT k FROM (SELECT DISTINCT ON (g) g, k FROM t ORDER BY g, k DESC) q ORDER BY k

SELECT count(*) FROM (SELECT DISTINCT ON (w) * FROM t) q

SELECT DISTINCT ON (g) g, k FROM t ORDER BY k

SELECT DISTINCT ON (g, w) g, k FROM t ORDER BY g, k, w

SELECT DISTINCT ON (w) g, k FROM t ORDER BY g

SELECT DISTINCT ON (w, g) g, k FROM t ORDER BY g, k DESC

SELECT DISTINCT ON (nope) g, k FROM t

SELECT DISTINCT ON (3) g, k FROM t

SELECT DISTINCT ON ('x') g, k FROM t

SELECT DISTINCT ON (a) g AS a, k AS a FROM t

SELECT DISTINCT ON (g) count(*) FROM t

SELECT DISTINCT ON (j) k FROM t

SELECT DISTINCT ON (g) g, k FROM t FOR UPDATE

SELECT DISTINCT ON (g) g FROM t UNION ALL SELECT 7 ORDER BY 1

(SELECT DISTINCT ON (g) k FROM t ORDER BY g, k) UNION ALL SELECT 7 ORDER BY 1

# With ORDER BY, set-returning functions expand the rows that DISTINCT ON has chosen.
CREATE TABLE tagged (id int PRIMARY KEY, author int, tags text[])

INSERT INTO tagged VALUES (1, 1, '{old}'), (2, 1, '{b,a,c}'), (3, 2, '{x}'), (4, 2, '{}'), (5, 3, '{z,y}')

SELECT DISTINCT ON (author) author, unnest(tags) FROM tagged ORDER BY author, id DESC

SELECT DISTINCT ON (author) id || unnest(tags), 'x', generate_series(1, 2) FROM tagged ORDER BY author DESC, id DESC

SELECT DISTINCT ON (author) unnest(tags) FROM tagged ORDER BY author, id DESC LIMIT 3 OFFSET 1

SELECT DISTINCT ON (author) id, generate_series(1, 2), random() < 2 FROM tagged ORDER BY author, id

SELECT DISTINCT ON (author % 2) author, generate_series(1, count(*)) FROM tagged GROUP BY author ORDER BY author % 2, author

SELECT DISTINCT ON (author) (SELECT max(o.id) FROM tagged o WHERE o.author = t.author), unnest(tags) FROM tagged t ORDER BY author, id DESC

SELECT id, ARRAY(SELECT DISTINCT ON (author) unnest(tags) || o.id FROM tagged t WHERE t.id <= o.id ORDER BY author, t.id DESC) FROM tagged o ORDER BY id

SELECT DISTINCT ON (1) 1, generate_series(1, 2) ORDER BY 1

# They expand first if their results are compared, or if nothing is sorted.
SELECT DISTINCT ON (author) author, unnest(tags) FROM tagged ORDER BY 1, 2

SELECT count(*) FROM (SELECT DISTINCT ON (author) unnest(tags) FROM tagged) chosen

DROP TABLE tagged
