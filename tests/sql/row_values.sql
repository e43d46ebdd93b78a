# Rows that are compared field by field.
CREATE TABLE paged (a int, b int, c text, PRIMARY KEY (a, b))

INSERT INTO paged SELECT x / 4, x % 4, 'v' || x FROM generate_series(0, 15) AS x

INSERT INTO paged VALUES (9, 9, NULL)

SELECT a, b FROM paged WHERE (a, b) > (1, 2) ORDER BY a, b LIMIT 4

SELECT a, b FROM paged WHERE (a, b) >= (1, 2) ORDER BY a, b LIMIT 2

SELECT count(*) FROM paged WHERE (a, b, c) < (2, 1, 'v9')

SELECT count(*) FROM paged WHERE (a, b, c) <= (2, 1, 'v9')

SELECT c FROM paged WHERE (a, b) = (1, 1)

SELECT count(*) FROM paged WHERE (a, b) <> (1, 1)

SELECT c FROM paged WHERE (a, b) IN ((1, 1), (2, 3), (7, 7)) ORDER BY 1

SELECT count(*) FROM paged WHERE (a, b) NOT IN ((1, 1), (2, 3), (7, 7))

SELECT c FROM paged WHERE (a, b) IN (SELECT b, a FROM paged WHERE a < 2) ORDER BY 1

SELECT count(*) FROM paged WHERE (a, c) NOT IN (SELECT a, c FROM paged WHERE a < 2)

SELECT count(*) FROM paged WHERE (a, c) NOT IN (SELECT a, c FROM paged WHERE a = 1 OR a = 9)

SELECT p.c FROM paged p WHERE ROW(p.a, p.b) = ANY (SELECT max(q.a), max(q.b) FROM paged q WHERE q.a = p.a) ORDER BY 1

SELECT (1, NULL) = (1, 2), (1, NULL) = (2, 2), (1, 2) < (1, NULL), (0, 2) < (1, NULL), (1, NULL) <> (2, 1)

SELECT (1, NULL) IS NULL, (NULL, NULL) IS NULL, (1, NULL) IS NOT NULL, (1, 2) IS NOT NULL

SELECT (1, 'b') > (1, 'a'), (1, 2.5) >= (1::smallint, 2.5::float8)

SELECT (1, 2) = (1, 2, 3)

SELECT (1, 2) IN (SELECT 1)

SELECT (1, 2) IN (SELECT 1, 2, 3)

SELECT (1, 2) = (1, 'x')

UPDATE paged SET c = 'found' WHERE (a, b) IN ((0, 1), (0, 2))

SELECT a, b FROM paged WHERE c = 'found' ORDER BY b

# BETWEEN compares rows field by field.
SELECT (1, NULL::int) BETWEEN (1, 1) AND (2, 1), (1, NULL::int) NOT BETWEEN (1, 1) AND (2, 1), (1::bigint, 1) BETWEEN (1, 1) AND (2, 1)

SELECT (1, 5) BETWEEN SYMMETRIC (2, 1) AND (1, 1), (1, 5) NOT BETWEEN SYMMETRIC (2, 1) AND (1, 1), (1, 'b') BETWEEN (SELECT 1, 'a') AND (SELECT 1, 'c')

SELECT (1, 2) BETWEEN (1, 1) AND (2, 1, 0)

SELECT (1, 2) BETWEEN 1 AND 2

SELECT a, b FROM paged WHERE (a, b) BETWEEN (1, 2) AND (2, 1) ORDER BY a, b

CREATE VIEW paged_range AS SELECT a, b FROM paged WHERE (a, b) NOT BETWEEN (1, 2) AND (2, 1)

SELECT count(*) FROM paged_range

DROP VIEW paged_range

DELETE FROM paged WHERE (a, b) < (2, 0)

SELECT count(*) FROM paged

DROP TABLE paged
