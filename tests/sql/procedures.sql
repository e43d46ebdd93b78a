# Procedures, their outputs, and the transactions that they end.

CREATE SCHEMA procedures

SET search_path = procedures

CREATE TABLE entries (id int PRIMARY KEY, note text)

CREATE PROCEDURE add(id int, note text DEFAULT 'none') LANGUAGE sql AS 'INSERT INTO entries VALUES (id, note)'

CALL add(1)

CALL add(note => 'two', id => 1 + 1)

CALL add(1)

CALL add()

SELECT add(3)

CALL abs(1)

CREATE PROCEDURE measure(INOUT total bigint, OUT top int) LANGUAGE plpgsql AS $$
  BEGIN SELECT total + count(*), max(id) INTO total, top FROM entries; END $$

CALL measure(10, NULL)

DO $$ DECLARE n bigint := 1; m int; BEGIN
    CALL add(3); CALL measure(n, m); CALL measure(top => m, total => n); RAISE NOTICE '% %', n, m; END $$

DO $$ DECLARE m int; BEGIN CALL measure(1, m); END $$

CREATE PROCEDURE batches(first int, last int) LANGUAGE plpgsql AS $$
  BEGIN
    FOR i IN first..last LOOP
      INSERT INTO entries VALUES (i, 'batch');
      IF i % 2 = 0 THEN COMMIT; ELSE ROLLBACK; END IF;
    END LOOP;
  END $$

CALL batches(10, 13)

# The batches before an error stay.

CALL batches(7, 12)

DO $$ DECLARE r record; BEGIN
    FOR r IN SELECT id FROM entries WHERE id < 3 ORDER BY id LOOP CALL batches(r.id * 20, r.id * 20); END LOOP;
    DELETE FROM entries WHERE id = 1; COMMIT; DELETE FROM entries; RAISE 'stop';
  END $$

SELECT * FROM entries ORDER BY id

BEGIN

CALL batches(50, 50)

ROLLBACK

DO $$ BEGIN COMMIT; EXCEPTION WHEN division_by_zero THEN NULL; END $$

CREATE FUNCTION commits() RETURNS void LANGUAGE plpgsql AS $$ BEGIN CALL batches(60, 60); END $$

SELECT commits()

SELECT count(*) FROM entries

SET client_min_messages = warning

DROP SCHEMA procedures CASCADE
