# Domains choose overloads, and pass through arrays and the calls that a table stores.

CREATE SCHEMA carried_domains

SET search_path = carried_domains

CREATE DOMAIN price AS numeric(5, 2) NOT NULL CHECK (VALUE < 10)

CREATE DOMAIN small AS int CHECK (VALUE < 10)

CREATE DOMAIN code AS text

CREATE TABLE goods (id int PRIMARY KEY, cost price, size small, label code, note text)

INSERT INTO goods VALUES (1, 1, 1, 'a'), (2, 2, 2, 'b')

# Only a value of the domain matches its parameter exactly.
CREATE FUNCTION kind(small) RETURNS text LANGUAGE sql AS $$ SELECT 'small' $$

CREATE FUNCTION kind(float8) RETURNS text LANGUAGE sql AS $$ SELECT 'float' $$

CREATE FUNCTION upper(code) RETURNS text LANGUAGE sql AS $$ SELECT 'own' $$

SELECT kind(size), kind(id), kind(size + 1), kind('1'), kind(size::int), upper(label), upper(label::text), upper('x') FROM goods ORDER BY id

SELECT kind(size), upper(label), kind(max(size)) FROM (TABLE goods) g GROUP BY size, label ORDER BY size

SELECT kind((array_agg(size))[1]) FROM goods, (SELECT array_agg(1)) other

CREATE FUNCTION describe() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.note := upper(NEW.label) || kind(NEW.size); RETURN NEW; END'

CREATE TRIGGER describe BEFORE UPDATE ON goods FOR EACH ROW EXECUTE FUNCTION describe()

UPDATE goods SET note = '' RETURNING note

DO $$ DECLARE r record; s small := 1; k text; BEGIN SELECT size, 1::small AS made INTO r FROM goods; EXECUTE 'SELECT kind($1)' INTO k USING s; RAISE NOTICE '% % % %', kind(r.size), kind(r.made), kind(s), k; END $$

CREATE FUNCTION kind_of(anyelement) RETURNS text LANGUAGE sql AS 'SELECT kind($1)'

SELECT kind_of(size), kind_of(id) FROM goods ORDER BY id

CREATE FUNCTION standard_kind(x small) RETURNS text RETURN kind(x)

SELECT standard_kind(size) FROM goods

CREATE FUNCTION report() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE NOTICE '%', (SELECT max(kind(size)) FROM changed); RETURN NULL; END $$

CREATE TRIGGER report AFTER UPDATE ON goods REFERENCING NEW TABLE AS changed EXECUTE FUNCTION report()

UPDATE goods SET note = ''

DROP TRIGGER describe ON goods

MERGE INTO goods g USING goods o ON g.id = o.id WHEN MATCHED THEN UPDATE SET note = kind(g.size) || kind(o.size)

SELECT note FROM goods

# The elements of an array keep their domain.
CREATE FUNCTION scaled(anyelement, numeric) RETURNS anyelement IMMUTABLE LANGUAGE sql AS 'SELECT $1 * $2'

CREATE FUNCTION third_of(anyarray) RETURNS anyelement LANGUAGE sql AS 'SELECT $1[1] / 3'

CREATE FUNCTION ninth(anyarray) RETURNS anyelement LANGUAGE sql AS 'SELECT $1[9]'

CREATE FUNCTION total(VARIADIC anyarray) RETURNS anyelement LANGUAGE sql AS 'SELECT sum(x) * 3 FROM unnest($1) x'

SELECT scaled((ARRAY[cost])[1], 0.333)::text, pg_typeof((ARRAY[cost] || cost)[2])::text, third_of(ARRAY[cost])::text, ninth(ARRAY[cost])::text FROM goods ORDER BY id

SELECT scaled(x, 0.333)::text, pg_typeof(x)::text FROM unnest(ARRAY(SELECT cost FROM goods)) x ORDER BY x

SELECT scaled(x, 0.333)::text FROM (SELECT unnest(array_agg(cost)) AS x FROM goods) s ORDER BY x

SELECT third_of(ARRAY[cost]::numeric[]), third_of(ARRAY[cost, 1]), third_of((ARRAY[cost])[1:1])::text FROM goods ORDER BY id

SELECT total(cost, cost)::text FROM goods WHERE id = 2

# A NULL of another type is checked as a result.
CREATE FUNCTION nothing(x anyelement) RETURNS anyelement LANGUAGE plpgsql AS 'BEGIN RETURN NULL; EXCEPTION WHEN OTHERS THEN RETURN x; END'

CREATE FUNCTION nothings(x anyelement) RETURNS SETOF anyelement LANGUAGE plpgsql AS 'BEGIN RETURN NEXT x + NULL; END'

CREATE FUNCTION missing(x anyelement) RETURNS anyelement LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT x WHERE false); END'

SELECT scaled(cost, NULL)::text FROM goods

SELECT nothing(cost)::text FROM goods

SELECT nothings(cost)::text FROM goods

SELECT missing(cost)::text, nothing(size)::text FROM goods

# Constraints and generated columns convert a polymorphic result.
CREATE TABLE parts (id int PRIMARY KEY, cost price CHECK (scaled(scaled(cost, 0.333), 0.5) = 0.17), size small, twice int GENERATED ALWAYS AS (scaled(size, 2)) STORED)

INSERT INTO parts VALUES (1, 1, 1), (2, 1, NULL)

INSERT INTO parts VALUES (3, 1, 6)

UPDATE parts SET size = 7

ALTER TABLE parts ADD CHECK (scaled(cost, 0.333) = 0.33)

ALTER TABLE parts ALTER twice TYPE bigint

SELECT id, twice FROM parts ORDER BY id

# An element is not checked again.
CREATE FUNCTION pick(a anyarray, n int, OUT x anyelement) LANGUAGE plpgsql AS 'BEGIN x := a[n]; END'

ALTER DOMAIN price ADD CHECK (VALUE > 1) NOT VALID

SELECT pick(ARRAY[cost], 1)::text, pick(ARRAY[cost], 2)::text FROM goods ORDER BY id

# A value that was mixed into an array is checked before it is stored.
CREATE TABLE sizes (size small)

INSERT INTO sizes SELECT unnest(array_agg(size) || 11) FROM goods

INSERT INTO sizes SELECT unnest(ARRAY[ARRAY[size], ARRAY[11]]) FROM goods

SET client_min_messages = warning

DROP SCHEMA carried_domains CASCADE
