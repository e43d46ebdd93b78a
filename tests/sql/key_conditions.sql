# Statements by key whose filters have, or lack, conditions besides those that name the keys.

CREATE TABLE pairs (a int, b int, v int, note text, PRIMARY KEY (a, b))

INSERT INTO pairs SELECT a, b, 10 * a + b, 'row ' || a || b FROM generate_series(1, 3) a, generate_series(1, 3) b

ALTER TABLE pairs ADD COLUMN later text DEFAULT 'old'

INSERT INTO pairs VALUES (4, 4, NULL, NULL, 'new')

# Only the keys.

SELECT note, note || later, later FROM pairs WHERE a = 1 AND b = 2

SELECT pairs FROM pairs WHERE b = 4::int8 AND 4::int2 = a

SELECT v FROM pairs WHERE a = 4294967297 AND b = 1

SELECT v FROM pairs WHERE a = 1 AND b IN (3, NULL, 1, 1, 9) ORDER BY a, b

SELECT v FROM pairs WHERE (a, b) IN ((1, 2), (2, NULL), (3, 1), (9, 9)) ORDER BY a, b FOR UPDATE

SELECT v FROM pairs WHERE a = 2 AND (b = 1 OR b = 3) ORDER BY b

# A key column has a second condition.

SELECT v FROM pairs WHERE a = 1 AND b = 2 AND a = 2

SELECT v FROM pairs WHERE a = 1 AND b IN (1, 2) AND b IN (2, 3)

SELECT v FROM pairs WHERE a = 1 AND b = 2 AND b IN (1, 3)

SELECT v FROM pairs WHERE a = 1 AND (a, b) IN ((1, 2), (2, 3))

SELECT v FROM pairs WHERE (a = 1 AND b = 1 AND b = 2) OR (a = 2 AND b = 2)

# Another column has a condition.

SELECT note FROM pairs WHERE a = 1 AND b = 2 AND v = 0

SELECT note FROM pairs WHERE a = 1 AND b IN (1, 2) AND v = 12

SELECT note FROM pairs WHERE a = 1 AND (b = 1 AND v = 0 OR b = 2)

SELECT note FROM pairs WHERE (v = 11 OR v = 0) AND (a, b) IN ((1, 1), (2, 2))

UPDATE pairs SET v = -v WHERE a = 3 AND (b = 1 AND v = 0 OR b = 2) RETURNING v

DELETE FROM pairs WHERE (a, b) IN ((2, 1), (2, 2)) AND later = 'new' RETURNING v

DELETE FROM pairs WHERE (a, b) IN ((2, 1), (2, 9)) RETURNING v

SELECT * FROM pairs ORDER BY a, b

CREATE TABLE words (w varchar(3) PRIMARY KEY, v int)

INSERT INTO words VALUES ('a', 1), ('a ', 2), ('abc', 3)

SELECT v FROM words WHERE w = 'a '

SELECT v FROM words WHERE w IN ('a', 'abcd', 'A')

SELECT v FROM words WHERE w IN ('a', 'abc') AND v > 1
