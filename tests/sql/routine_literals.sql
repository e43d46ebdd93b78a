# PL/pgSQL reads a literal when a session first reaches it. A body in SQL reads it for each query.

CREATE TABLE visits (id int PRIMARY KEY, at timestamptz)

INSERT INTO visits VALUES (0)

CREATE FUNCTION opening(n int) RETURNS timestamptz STABLE LANGUAGE plpgsql AS $$ BEGIN IF n = 1 THEN RETURN timestamptz '2024-01-02 12:00'; END IF; RETURN timestamptz '2024-01-03 12:00'; END $$

CREATE FUNCTION due_day(n int) RETURNS timestamp LANGUAGE plpgsql AS $$ BEGIN LOOP RETURN date '01/02/2024' + n * interval '-1 2:00'; END LOOP; END $$

CREATE FUNCTION visit(n int) RETURNS void LANGUAGE plpgsql AS $$ BEGIN INSERT INTO visits VALUES (n, '2024-01-02 12:00'); END $$

CREATE FUNCTION converted() RETURNS timestamptz LANGUAGE plpgsql AS $$ BEGIN RETURN '2024-01-02 12:00'; END $$

CREATE FUNCTION assigned() RETURNS timestamptz LANGUAGE plpgsql AS $$ DECLARE t timestamptz; BEGIN t := '2024-01-02 12:00'; RETURN t; END $$

CREATE FUNCTION dynamic(OUT t timestamptz) LANGUAGE plpgsql AS $$ BEGIN EXECUTE $q$ SELECT timestamptz '2024-01-02 12:00' $q$ INTO t; END $$

CREATE FUNCTION stamp_visit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.at := coalesce(NEW.at, '2024-06-01'); RETURN NEW; END $$

CREATE TRIGGER stamp BEFORE INSERT ON visits FOR EACH ROW EXECUTE FUNCTION stamp_visit()

CREATE FUNCTION first_time() RETURNS timestamptz LANGUAGE plpgsql AS $$ BEGIN RETURN timestamptz 'now'; END $$

CREATE FUNCTION assigned_time(OUT t timestamptz) LANGUAGE plpgsql AS $$ BEGIN t := 'now'; END $$

CREATE FUNCTION declared_time() RETURNS timestamptz LANGUAGE plpgsql AS $$ DECLARE t timestamptz := 'now'; BEGIN RETURN t; END $$

CREATE FUNCTION this_time() RETURNS timestamptz LANGUAGE sql AS $$ SELECT 1; SELECT timestamptz 'now' $$

SET TimeZone = 'UTC'

SELECT visit(1), opening(1), converted(), assigned(), dynamic(), first_time() = now(), this_time() = now()

SELECT assigned_time() = now(), declared_time() = now()

DO $$ BEGIN RAISE NOTICE '%', timestamptz 'now' = now(); END $$

SELECT pg_sleep(0.01)

SELECT assigned_time() = now(), declared_time() = now()

DO $$ BEGIN RAISE NOTICE '%', timestamptz 'now' = now(); END $$

SELECT first_time() = now(), this_time() = now()

SELECT due_day(id) FROM visits ORDER BY id

SET TimeZone = 'America/Lima'

SET DateStyle = 'ISO, DMY'

SET IntervalStyle = sql_standard

SELECT visit(2), converted(), assigned(), dynamic(), first_time() = now()

INSERT INTO visits VALUES (3)

SELECT *, opening(id), due_day(id) FROM visits ORDER BY id

# A change of another object does not matter.
CREATE SEQUENCE unvisited

SELECT visit(4), opening(1), first_time() = now()

# A change of the statement's table, of the routine or of the path does.
ALTER TABLE visits ADD note text

SELECT visit(5), opening(1)

CREATE OR REPLACE FUNCTION stamp_visit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.at := coalesce(NEW.at, '2024-07-01'); RETURN NEW; END $$

SET TimeZone = 'Asia/Tokyo'

INSERT INTO visits VALUES (6)

SELECT opening(1)

SET search_path = public, information_schema

SELECT opening(1)

RESET search_path

SELECT opening(1)

SELECT * FROM visits ORDER BY id

DROP TABLE visits

DROP SEQUENCE unvisited

DROP FUNCTION opening, due_day, visit, converted, assigned, dynamic, stamp_visit, first_time, assigned_time, declared_time, this_time
