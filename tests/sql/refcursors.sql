# Cursors that scroll, that routines share with each other and with the client, and the views of a session.

CREATE TABLE paged (k int PRIMARY KEY, v text)

CREATE TABLE seen (k int PRIMARY KEY)

INSERT INTO paged SELECT n, 'v' || n FROM generate_series(1, 5) n

DECLARE c SCROLL NO SCROLL CURSOR WITH HOLD FOR SELECT 1

BEGIN

DECLARE c SCROLL CURSOR FOR SELECT k FROM paged FOR UPDATE

ROLLBACK

BEGIN

DECLARE c INSENSITIVE CURSOR FOR SELECT k FROM paged FOR SHARE

ROLLBACK

BEGIN

DECLARE c CURSOR FOR WITH d AS (DELETE FROM paged RETURNING k) SELECT * FROM d

ROLLBACK

BEGIN

DECLARE held SCROLL CURSOR WITH HOLD FOR SELECT * FROM paged ORDER BY k

DECLARE plain CURSOR FOR SELECT k FROM paged ORDER BY v

DECLARE counted BINARY CURSOR FOR SELECT count(*) FROM paged

FETCH 3 held

FETCH LAST plain

FETCH PRIOR plain

SELECT name, statement, is_holdable, is_binary, is_scrollable, creation_time >= now() FROM pg_cursors

SAVEPOINT s

MOVE PRIOR counted

ROLLBACK TO s

MOVE counted

ROLLBACK TO s

COMMIT

FETCH 0 held

FETCH BACKWARD ALL held

CLOSE held

PREPARE one (int, text) AS SELECT $1, $2

PREPARE two AS SELECT 2

EXECUTE one (1, 'a')

EXECUTE two

SELECT name, statement, parameter_types, from_sql, generic_plans, custom_plans, prepare_time <= now() FROM pg_prepared_statements

DEALLOCATE ALL

SELECT * FROM pg_prepared_statements

SELECT 'a'::refcursor, ARRAY['b c']::refcursor[], 'a'::refcursor::text, 'a'::refcursor || 'b'

SELECT 'a'::refcursor = 'a'::refcursor

CREATE FUNCTION opened(c refcursor, low int) RETURNS refcursor LANGUAGE plpgsql AS $$BEGIN OPEN c FOR SELECT * FROM paged WHERE k >= low ORDER BY v; RETURN c; END$$

CREATE FUNCTION next_of(c refcursor) RETURNS bigint LANGUAGE plpgsql AS $$DECLARE k bigint; BEGIN FETCH c INTO k; RETURN k; END$$

CREATE FUNCTION closed(c refcursor) RETURNS void LANGUAGE plpgsql AS $$BEGIN CLOSE c; END$$

CREATE FUNCTION rest_of(c refcursor) RETURNS SETOF paged LANGUAGE plpgsql AS $$BEGIN RETURN QUERY EXECUTE format('FETCH ALL FROM %I', c); END$$

CREATE FUNCTION noted(k int) RETURNS int LANGUAGE sql AS 'INSERT INTO seen VALUES (k) RETURNING k'

CREATE FUNCTION lazy() RETURNS SETOF refcursor STABLE LANGUAGE plpgsql AS $$DECLARE a SCROLL CURSOR FOR SELECT noted(k) FROM paged ORDER BY k; b NO SCROLL CURSOR FOR SELECT 1; BEGIN OPEN a; RETURN NEXT a; OPEN b; RETURN NEXT b; END$$

BEGIN

SELECT opened(NULL, 4)::text LIKE '<unnamed portal %>', opened('mine', 1)

SELECT next_of(opened(NULL, 4))

FETCH mine

SELECT next_of('mine')

SELECT * FROM rest_of('mine')

FETCH FIRST mine

SELECT name, statement, is_scrollable FROM pg_cursors WHERE name = 'mine'

SAVEPOINT s

SELECT opened('mine', 1)

ROLLBACK TO s

SELECT opened('undone', 1)

ROLLBACK TO s

SELECT next_of('undone')

ROLLBACK TO s

SELECT closed('mine')

FETCH mine

ROLLBACK

SELECT opened('gone', 1)

FETCH gone

SELECT next_of(NULL)

BEGIN

SELECT lazy()

FETCH a

SELECT next_of('a')

SELECT * FROM seen

FETCH ALL a

FETCH PRIOR b

ROLLBACK

BEGIN

DECLARE locking CURSOR FOR SELECT k FROM paged ORDER BY k FOR UPDATE

SELECT next_of('locking') FROM generate_series(1, 2)

FETCH RELATIVE 2 locking

DO $$BEGIN EXECUTE 'MOVE locking'; EXECUTE 'CLOSE ALL'; END$$

FETCH locking

ROLLBACK

BEGIN

DECLARE own CURSOR FOR SELECT next_of('own')

FETCH own

ROLLBACK

BEGIN

DECLARE own CURSOR FOR SELECT closed('own')

FETCH own

ROLLBACK

DO $$BEGIN PERFORM opened('ended', 1); COMMIT; PERFORM next_of('ended'); END$$

CREATE FUNCTION leaky(n int) RETURNS int LANGUAGE plpgsql AS $$DECLARE c refcursor; BEGIN OPEN c FOR SELECT n + 1; FETCH c INTO n; RETURN n; END$$

SELECT sum(leaky(n)) FROM generate_series(1, 300) n

CREATE ROLE cursor_reader

CREATE FUNCTION granted() RETURNS refcursor SECURITY DEFINER LANGUAGE sql AS $$SELECT opened('lent', 5)$$

BEGIN

SET LOCAL ROLE cursor_reader

SELECT granted()

FETCH lent

SELECT opened('denied', 1)

ROLLBACK

DROP ROLE cursor_reader

CREATE FUNCTION sets() RETURNS text SET lock_timeout = '1s' LANGUAGE sql AS $$SET lock_timeout = '2s'; SELECT current_setting('lock_timeout')$$

BEGIN

SELECT sets()

SHOW lock_timeout

ROLLBACK

SHOW lock_timeout

BEGIN

DECLARE timed CURSOR FOR SELECT k, clock_timestamp() FROM paged ORDER BY k

MOVE timed

DO $$DECLARE c refcursor := 'timed'; k int; t timestamptz; BEGIN
    FETCH c INTO k, t; RAISE NOTICE '% %', k, t >= statement_timestamp(); END$$

COMMIT

DROP FUNCTION opened, next_of, closed, rest_of, noted, lazy, leaky, granted, sets
