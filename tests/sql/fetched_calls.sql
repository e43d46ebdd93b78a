# A cursor makes its calls as its rows are fetched, and a volatile value is computed once.

CREATE SCHEMA fetched_calls

SET search_path = fetched_calls

CREATE TABLE t (id int PRIMARY KEY, n int)

INSERT INTO t SELECT g, g FROM generate_series(1, 14) g

CREATE TABLE log (entry int NOT NULL)

CREATE FUNCTION logged(k int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN INSERT INTO log VALUES (k); RETURN k; END $$

CREATE FUNCTION total(k int) RETURNS int8 STABLE LANGUAGE plpgsql AS $$
    DECLARE s int8; BEGIN SELECT sum(n) + k INTO s FROM t; RETURN s; END $$

BEGIN

DECLARE rows_of_t CURSOR FOR SELECT logged(id), n, total(id) FROM t ORDER BY id

DECLARE series CURSOR FOR SELECT g FROM generate_series(1, 9) g WHERE logged(g) % 2 = 0

DECLARE unread CURSOR FOR SELECT logged(1)

WITH gone AS (DELETE FROM log RETURNING *) SELECT count(*) FROM gone

UPDATE t SET n = -n

FETCH 2 FROM rows_of_t

FETCH 1 FROM series

WITH gone AS (DELETE FROM log RETURNING *) SELECT count(*) FROM gone

SAVEPOINT undone

DELETE FROM t

FETCH 1 FROM rows_of_t

ROLLBACK TO undone

MOVE 1 FROM rows_of_t

FETCH 1 FROM rows_of_t

CLOSE rows_of_t

FETCH ALL FROM series

FETCH 1 FROM series

COMMIT

WITH gone AS (DELETE FROM log RETURNING *) SELECT count(*) FROM gone

CREATE FUNCTION first_rows() RETURNS int LANGUAGE plpgsql AS $$
    DECLARE c CURSOR FOR SELECT logged(id) FROM t ORDER BY id; k int; BEGIN
    OPEN c; FETCH c INTO k; MOVE FORWARD 2 FROM c; FETCH c INTO k; CLOSE c; RETURN k; END $$

SELECT first_rows(), first_rows()

WITH gone AS (DELETE FROM log RETURNING *) SELECT count(*) FROM gone

CREATE FUNCTION loop_until(last int) RETURNS int LANGUAGE plpgsql AS $$ DECLARE k int; BEGIN
    FOR k IN SELECT logged(id) FROM t ORDER BY id LOOP EXIT WHEN k = last; END LOOP; RETURN k; END $$

SELECT loop_until(g) FROM unnest(ARRAY[2, 99]) g

WITH gone AS (DELETE FROM log RETURNING *) SELECT count(*) FROM gone

CREATE FUNCTION cursor_loop() RETURNS void LANGUAGE plpgsql AS $$
    DECLARE c CURSOR FOR SELECT logged(id) k FROM t ORDER BY id; BEGIN FOR r IN c LOOP EXIT WHEN r.k = 2; END LOOP; END $$

SELECT cursor_loop()

WITH gone AS (DELETE FROM log RETURNING *) SELECT count(*) FROM gone

DO $$ DECLARE k int; BEGIN FOR k IN SELECT logged(id) FROM t WHERE id < 4 LOOP COMMIT; END LOOP; END $$

WITH gone AS (DELETE FROM log RETURNING *) SELECT count(*) FROM gone

CREATE PROCEDURE commit_now() LANGUAGE plpgsql AS 'BEGIN COMMIT; END'

DO $$ DECLARE k int; BEGIN
    <<left_early>> BEGIN FOR k IN SELECT logged(id) FROM t LOOP EXIT left_early; END LOOP; END;
    FOR k IN SELECT logged(id) FROM t WHERE id < 4 LOOP
        RAISE NOTICE '%', (SELECT count(*) FROM log); CALL commit_now(); END LOOP; END $$

DROP PROCEDURE commit_now

BEGIN

DO $$ BEGIN EXECUTE 'DECLARE for_client CURSOR FOR SELECT logged(id) FROM t ORDER BY id'; END $$

FETCH 2 FROM for_client

COMMIT

WITH gone AS (DELETE FROM log RETURNING *) SELECT count(*) FROM gone

BEGIN

DECLARE locking CURSOR FOR SELECT logged(id) FROM t ORDER BY id FOR UPDATE

DECLARE held NO SCROLL CURSOR WITH HOLD FOR SELECT logged(id) FROM t WHERE id < 5 ORDER BY id

DECLARE failing CURSOR FOR SELECT 1 / (logged(id) - 2) FROM t ORDER BY id

FETCH 2 FROM locking

FETCH 1 FROM held

FETCH 1 FROM failing

SAVEPOINT failed

FETCH 1 FROM failing

ROLLBACK TO failed

FETCH 1 FROM failing

ROLLBACK TO failed

FETCH 1 FROM locking

WITH gone AS (DELETE FROM log RETURNING *) SELECT count(*) FROM gone

COMMIT

WITH gone AS (DELETE FROM log RETURNING *) SELECT count(*) FROM gone

FETCH ALL FROM held

CLOSE held

DO $$ DECLARE k int; BEGIN FOR k IN SELECT logged(id) FROM t FOR UPDATE LOOP UPDATE t SET n = n WHERE id = k; END LOOP; END $$

WITH gone AS (DELETE FROM log RETURNING *) SELECT count(*) FROM gone

# A cursor survives an error behind a later savepoint, and its own error undoes no earlier statement.

BEGIN

DECLARE plain CURSOR FOR SELECT id FROM t ORDER BY id

SAVEPOINT failed

FETCH 1 FROM plain

SELECT 1 / 0

ROLLBACK TO failed

FETCH 1 FROM plain

DECLARE failing CURSOR FOR SELECT 1 / (logged(id) - 2) FROM t ORDER BY id FOR UPDATE

FETCH 1 FROM failing

INSERT INTO log SELECT generate_series(1, 20000)

SAVEPOINT failed

FETCH 1 FROM failing

ROLLBACK TO failed

COMMIT

WITH gone AS (DELETE FROM log RETURNING *) SELECT count(*) FROM gone

DO $$ DECLARE kept CURSOR FOR SELECT 1; lost CURSOR FOR SELECT 2; k int; BEGIN
    BEGIN OPEN kept; EXCEPTION WHEN others THEN NULL; END;
    BEGIN OPEN lost; RAISE 'undone'; EXCEPTION WHEN others THEN NULL; END;
    FETCH kept INTO k; FETCH lost INTO k; END $$

# Volatile values that an expression reads twice.

SELECT count(CASE random() < 0.5 WHEN true THEN random() WHEN false THEN random() END),
    count(CASE random() < 0.5 WHEN true THEN (SELECT g) WHEN false THEN 0 END) FROM generate_series(1, 60) g

SELECT id, (logged(id), logged(1), n) <= (logged(2), 1, NULL) FROM t WHERE id < 4 ORDER BY 1

WITH gone AS (DELETE FROM log RETURNING *) SELECT count(*) FROM gone

SELECT sum(random()) = sum(random()) FROM t

SELECT DISTINCT sum(logged(id)) FROM t WHERE id < 3 ORDER BY sum(logged(id))

WITH gone AS (DELETE FROM log RETURNING *) SELECT count(*) FROM gone

CREATE VIEW barrier WITH (security_barrier) AS SELECT * FROM t WHERE logged(id) <> 2

DELETE FROM barrier WHERE n + 5 > 0

WITH gone AS (DELETE FROM log RETURNING *) SELECT count(*) FROM gone

CREATE FUNCTION unused(k int8) RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN 1; END $$

SELECT unused(1 / (id - 2)) FROM t

CREATE SEQUENCE drawn

SELECT id, (SELECT a + id FROM nextval('drawn') a) FROM t ORDER BY id

SELECT count(DISTINCT (SELECT r + 0 * id FROM random() r)) FROM t

SELECT (nextval('drawn'), nextval('drawn')) < (k, 9) FROM generate_series(2, 7) k

SELECT nextval('drawn'), nextval('drawn') FROM generate_series(1, 3)

WITH RECURSIVE r (i, n) AS (SELECT 1, 0::int8 UNION ALL SELECT i + 1, x FROM r, nextval('drawn') x WHERE i < 4) TABLE r

SELECT * FROM generate_series(1, 3) k, LATERAL (SELECT x + k FROM nextval('drawn') x OFFSET 0) s

DROP SEQUENCE drawn

DROP VIEW barrier

DROP FUNCTION logged, total, first_rows, loop_until, cursor_loop, unused

DROP TABLE t, log

RESET search_path

DROP SCHEMA fetched_calls
