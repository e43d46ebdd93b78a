# Texts that differ in their literals alone share a statement: each of these has a twin with other values.

CREATE TABLE said (k int PRIMARY KEY, small int2, big int8, price numeric(6, 2), name varchar(5), at date)

INSERT INTO said VALUES (1, 10, 100, 1.5, 'one', '2024-01-01')

INSERT INTO said VALUES (2, 20, 200, 2.5, 'two', '2024-01-02')

INSERT INTO said VALUES (3, 70000, 300, 3.5, 'three', '2024-01-03')

INSERT INTO said VALUES (3, 30, 99999999999, -3, 'it''s', '2024-02-29')

INSERT INTO said VALUES (4, 40, 400, 4, 'longer', '2024-01-04')

INSERT INTO said VALUES (4, 40, 400, 4, 'four', '2023-02-29')

SELECT name, big FROM said WHERE k = 1

SELECT name, big FROM said WHERE k = 2

SELECT name, big FROM said WHERE k = 99999999999

SELECT k, -small FROM said ORDER BY 1

SELECT k, -small FROM said ORDER BY 2

SELECT k, -small FROM said ORDER BY 3

SELECT k FROM said ORDER BY k LIMIT 1

SELECT k FROM said ORDER BY k LIMIT 2

SELECT k FROM said ORDER BY k LIMIT -1

SELECT count(*), k / 2 FROM said GROUP BY 2 ORDER BY 2

SELECT count(*), k / 3 FROM said GROUP BY 2 ORDER BY 2

SELECT name::varchar(1) FROM said WHERE k = 1

SELECT name::varchar(2) FROM said WHERE k = 1

SELECT 7 / 2, 7 / 2.0, 'a' || 1, -5 % 3, 2 - 1, 2 -1

SELECT 7 / 0, 7 / 2.0, 'a' || 1, -5 % 3, 2 - 1, 2 -1

SELECT -1 + -5, 7 % -3

SELECT -1 + -2147483648, 7 % -3

SELECT -1 + -5, 7 %-3

SELECT k FROM said WHERE price > '1.5' ORDER BY k

SELECT k FROM said WHERE price > '2.4' ORDER BY k

SELECT k FROM said WHERE price > 'x' ORDER BY k

SELECT k FROM said WHERE at >= date '2024-01-02' ORDER BY k

SELECT k FROM said WHERE at >= '2024-01-02' ORDER BY k

SELECT k FROM said WHERE at >= '2024-02-01' ORDER BY k

SELECT k FROM said WHERE name IN ('one', 'two') AND k IN (1, 3) ORDER BY k

SELECT k FROM said WHERE name IN ('two', 'it''s') AND k IN (2, 3) ORDER BY k

SELECT 'said'::regclass::text, 'k'

SELECT 'absent'::regclass::text, 'k'

UPDATE said SET small = small + -5, name = 'new' WHERE k = 1

UPDATE said SET small = small + -7, name = 'newer' WHERE k = 2

UPDATE said SET small = small + -7, name = 'newest' WHERE k = 2

UPDATE said SET small = 32768 WHERE k = 2

SELECT * FROM said ORDER BY k

DELETE FROM said WHERE k = 1

DELETE FROM said WHERE k = 7

DROP TABLE said

# A literal may be larger than a folded constant.
DO $$DECLARE words text := (SELECT string_agg('w' || n, ' ') FROM generate_series(1, 2000) n); sizes text; BEGIN EXECUTE format('SELECT ARRAY[length(%L::tsvector), numnode(%L::tsquery), length((%L::tsvector[])[1])]', words, replace(left(words, 1000), ' ', '|'), ARRAY[words]) INTO sizes; RAISE NOTICE '%', sizes; END$$
