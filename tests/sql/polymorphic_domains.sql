# Polymorphic routines and window functions take the domains of their arguments.

CREATE SCHEMA polymorphic_domains

SET search_path = polymorphic_domains

CREATE DOMAIN price AS numeric(5, 2) NOT NULL CHECK (VALUE < 10)

CREATE TABLE goods (id int PRIMARY KEY, cost price)

INSERT INTO goods VALUES (1, 1), (2, 2)

CREATE FUNCTION scaled(anyelement, numeric) RETURNS anyelement IMMUTABLE LANGUAGE sql AS 'SELECT $1 * $2'

CREATE FUNCTION same(OUT anyelement, anyelement) LANGUAGE sql AS 'SELECT $1'

CREATE FUNCTION third(x anyelement) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'DECLARE y x%TYPE := x / 7; BEGIN x := x / 3; RETURN concat(x, y); END'

CREATE FUNCTION parts(x anyelement, OUT a anyelement, OUT b numeric) LANGUAGE plpgsql AS 'BEGIN a := x / 3; b := a * 3; END'

CREATE FUNCTION shares(x anyelement) RETURNS SETOF anyelement STABLE LANGUAGE sql AS 'SELECT x / g FROM generate_series(3, 4) g'

CREATE FUNCTION mean(a anycompatible, b anycompatible) RETURNS anycompatible LANGUAGE sql AS 'SELECT (a + b) / 3'

SELECT scaled(cost, 0.333)::text, pg_typeof(scaled(cost, 1))::text, scaled(cost::numeric, 0.333) FROM goods ORDER BY id

SELECT scaled(cost, 100)::text FROM goods

SELECT third(cost), third(same(cost)), mean(cost, cost)::text, mean(cost, 1)::text FROM goods ORDER BY id

SELECT id, a::text, b, pg_typeof(a)::text FROM goods, parts(cost) ORDER BY id

SELECT s::text FROM goods, shares(cost) s ORDER BY s

SELECT s::text FROM shares(1::price) s ORDER BY s

SELECT same(b.cost)::text FROM goods a LEFT JOIN goods b ON false

DO $$DECLARE p price := 1; BEGIN RAISE NOTICE '%', scaled(p, 0.333); END$$

CREATE TABLE copied AS SELECT id, lag(cost) OVER w, lead(cost, 1, 0) OVER w, first_value(cost) OVER w, scaled(cost, 2) FROM goods WHERE false WINDOW w AS (ORDER BY id)

SELECT attname, atttypid::regtype::text FROM pg_attribute WHERE attrelid = 'copied'::regclass AND attnum > 0 ORDER BY attnum

CREATE TABLE lagged AS SELECT id, lag(cost) OVER (ORDER BY id) FROM goods

SELECT id, lag::text FROM lagged ORDER BY id

SELECT lag(cost, 1, '1.234') OVER (ORDER BY id)::text FROM goods ORDER BY id

SELECT mean(cost, '11')::text FROM goods

CREATE FUNCTION copied(x anyelement) RETURNS anyelement LANGUAGE plpgsql AS 'DECLARE y x%TYPE := x; BEGIN RETURN y; END'

CREATE FUNCTION is_set(x anyelement) RETURNS bool IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN x IS NOT NULL; END'

SELECT copied(b.cost)::text FROM goods a LEFT JOIN goods b ON false

CREATE FUNCTION above_one(anyelement) RETURNS anyelement LANGUAGE sql AS 'SELECT $1 WHERE $1 > 1'

CREATE FUNCTION first_or(a anycompatiblearray, d anycompatible) RETURNS anycompatible LANGUAGE sql AS 'SELECT coalesce(a[1], d)'

SELECT above_one(cost)::text, first_or(ARRAY[1.234], cost)::text FROM goods ORDER BY id

CREATE TABLE sales (id int PRIMARY KEY, cost price CHECK (is_set(cost)), part numeric)

CREATE FUNCTION divide() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.part := scaled(NEW.cost, 0.333); RETURN NEW; END'

CREATE TRIGGER divide BEFORE INSERT ON sales FOR EACH ROW EXECUTE FUNCTION divide()

INSERT INTO sales VALUES (1, 1) RETURNING part

ALTER DOMAIN price ADD CHECK (VALUE > 1) NOT VALID

SELECT same(cost)::text, copied(cost)::text, is_set(cost) FROM goods ORDER BY id

SET client_min_messages = warning

DROP SCHEMA polymorphic_domains CASCADE
