# Cursors and statements by name: DECLARE, FETCH, MOVE, CLOSE, PREPARE, EXECUTE.

CREATE TABLE listed (k int PRIMARY KEY, v text)

INSERT INTO listed SELECT n, 'v' || n FROM generate_series(1, 2500) n

DECLARE c CURSOR FOR SELECT * FROM listed ORDER BY k

BEGIN

DECLARE c CURSOR FOR SELECT * FROM listed ORDER BY k

DELETE FROM listed WHERE k = 2

FETCH c

FETCH FORWARD 3 FROM c

SELECT count(*) FROM listed

MOVE 1000 IN c

FETCH NEXT FROM c

MOVE FORWARD ALL IN c

FETCH c

FETCH ALL FROM c

CLOSE c

SAVEPOINT before

FETCH c

ROLLBACK TO before

DECLARE c NO SCROLL CURSOR FOR SELECT k FROM listed WHERE k > 2000 ORDER BY k

FETCH 1 FROM c

SAVEPOINT inner_one

DECLARE d INSENSITIVE CURSOR WITHOUT HOLD FOR VALUES (1), (2)

FETCH 1 FROM d

ROLLBACK TO inner_one

FETCH d

ROLLBACK TO inner_one

FETCH BACKWARD 1 FROM c

ROLLBACK

FETCH c

BEGIN

DECLARE kept CURSOR WITH HOLD FOR SELECT k FROM listed WHERE k > 2497 ORDER BY k

DECLARE kept CURSOR FOR SELECT 1

ROLLBACK

FETCH kept

DECLARE kept CURSOR WITH HOLD FOR SELECT k FROM listed WHERE k > 2497 ORDER BY k

FETCH kept

BEGIN

DELETE FROM listed WHERE k > 2498

FETCH kept

ROLLBACK

FETCH ALL IN kept

CLOSE ALL

FETCH kept

CLOSE kept

PREPARE one (int, text) AS SELECT $1 + 1 AS n, upper($2) AS t

EXECUTE one (1, 'a')

EXECUTE one (NULL, NULL)

EXECUTE one ('41', 'b' || 'c')

EXECUTE one (1)

EXECUTE one ('x', 'a')

PREPARE one AS SELECT 1

PREPARE untyped AS SELECT v FROM listed WHERE k = $1

EXECUTE untyped (17)

EXECUTE untyped (2 * 3)

PREPARE change (int) AS UPDATE listed SET v = 'changed' WHERE k < $1 RETURNING k

EXECUTE change (4)

SELECT * FROM listed ORDER BY k LIMIT 3

DEALLOCATE one

EXECUTE one (1, 'a')

EXECUTE none_such

DEALLOCATE ALL

EXECUTE untyped (17)

DROP TABLE listed

# A routine can declare a cursor for its caller.
CREATE FUNCTION open_page(unused text, first int) RETURNS void LANGUAGE sql AS 'DECLARE page CURSOR FOR SELECT generate_series($2, first + 2)'

BEGIN

SELECT open_page('', 5)

FETCH page

FETCH ALL page

SELECT open_page('', 1)

ROLLBACK

SELECT open_page('', 1)

FETCH page

DO $$BEGIN EXECUTE 'DECLARE page CURSOR WITH HOLD FOR SELECT $1 + 1' USING 1; END$$

FETCH page

CLOSE page

BEGIN

DO $$BEGIN PERFORM open_page('', 1); RAISE 'undone'; EXCEPTION WHEN raise_exception THEN PERFORM open_page('', 2); END$$

FETCH page

COMMIT

DO $$BEGIN EXECUTE 'DECLARE page CURSOR FOR SELECT $1 + 1'; END$$

DROP FUNCTION open_page
