# A value that enters an array of a domain is rounded and checked.

CREATE SCHEMA domain_arrays

SET search_path = domain_arrays

CREATE DOMAIN price AS numeric(5, 2) NOT NULL CHECK (VALUE < 10)

CREATE DOMAIN code AS text CHECK (VALUE > 'a')

CREATE TABLE goods (id int PRIMARY KEY, cost price, label code)

INSERT INTO goods VALUES (1, 1, 'b'), (2, 2, 'c')

# Literals beside an array take its domain.
SELECT (ARRAY[cost] || '{1.234}')::text, array_append(ARRAY[cost], '1.234')::text, array_prepend(cost, '{1.234}')::text FROM goods ORDER BY id

SELECT (array_agg(cost ORDER BY id) || '{1.234}' || '{}' || '{2.345}')::text, (array_agg(label ORDER BY id) || '{z,NULL}')::text FROM goods

SELECT (array_agg(cost) OVER (ORDER BY id) || '{1.234}')::text FROM goods ORDER BY id

SELECT (ARRAY(SELECT cost FROM goods ORDER BY id) || '{1.234}')::text, (ARRAY(SELECT id::numeric FROM goods ORDER BY id) || '{1.234}')::text

SELECT (a || '{1.234}')::text FROM (SELECT array_agg(1.5)) other, (SELECT array_agg(cost ORDER BY id) AS a FROM goods) s

SELECT (array_agg(cost ORDER BY id) || '{1.234}')::text FROM goods, (SELECT array_agg(1.5)) other

SELECT id FROM goods WHERE ARRAY[cost] <@ '{1.001}' AND array_position(ARRAY[cost], '1.001') = 1

SELECT array_append(ARRAY[cost], '11')::text FROM goods

SELECT array_append(ARRAY[cost], NULL)::text FROM goods

DO $$ BEGIN PERFORM ARRAY[label] || '{z,a}' FROM goods; EXCEPTION WHEN check_violation THEN RAISE NOTICE '%', SQLERRM; END $$

SELECT ARRAY[cost] IN ('{1.001}', '{3}'), lag(ARRAY[cost], 1, '{1.234}') OVER (ORDER BY id)::text FROM goods ORDER BY id

SELECT (max(ARRAY[cost]) || '{1.234}')::text FROM goods

# A value of the base type makes an array of the base type.
SELECT ARRAY[cost] || 11.234, ARRAY[cost] || ARRAY[11.234], ARRAY[cost, '11.234'], ARRAY[cost]::numeric[] || '{11.234}', ARRAY[cost] || 1.0 || '{11.234}' FROM goods ORDER BY id

# The first of several arrays gives its domain to the others.
SELECT coalesce(array_agg(cost), '{1.234}')::text, coalesce(array_agg(cost), ARRAY[1.234])::text, coalesce(array_agg(cost), '{}')::text, coalesce(ARRAY[11.234], array_agg(cost)) FROM goods WHERE id = 0

SELECT coalesce(array_agg(cost), ARRAY[11])::text FROM goods WHERE id = 0

SELECT CASE WHEN id = 1 THEN ARRAY[1.234] ELSE ARRAY[cost] END::text, CASE WHEN id = 1 THEN ARRAY[cost] ELSE ARRAY[11.234] END, (CASE WHEN id = 1 THEN ARRAY[cost] END || '{1.234}')::text FROM goods ORDER BY id

SELECT greatest(ARRAY[cost], '{1.234}')::text, ARRAY[ARRAY[cost], ARRAY[1.234]]::text FROM goods ORDER BY id

SELECT a::text FROM (VALUES (ARRAY[1::price]), ('{1.234}'), (NULL)) v (a) ORDER BY 1

SELECT a::text FROM (SELECT ARRAY[cost] FROM goods UNION SELECT '{1.001}' UNION SELECT ARRAY[1.234] UNION ALL SELECT NULL) v (a) ORDER BY 1

WITH RECURSIVE r (a) AS (SELECT ARRAY[cost] FROM goods UNION ALL SELECT a || cost FROM r, goods WHERE cardinality(a) < 2) SELECT a::text FROM r ORDER BY 1

WITH RECURSIVE r (a) AS (SELECT ARRAY[label] FROM goods UNION ALL SELECT a || 'a'::text FROM r WHERE cardinality(a) < 2) SELECT a::text FROM r ORDER BY 1

# A cast to the base type does not make another expression.
SELECT lower(label::text), label::text || 'x', array_agg(id) FROM goods GROUP BY lower(label), label || 'x' ORDER BY 1

CREATE UNIQUE INDEX ON goods (id, lower(label::text))

INSERT INTO goods VALUES (1, 1, (ARRAY['b'])[1]) ON CONFLICT (id, lower(label)) DO NOTHING

# Views and the expressions of tables convert too.
CREATE VIEW listed AS SELECT id, ARRAY[cost] || '{1.234}' AS costs FROM goods

SELECT (costs || '{2.345}')::text FROM listed ORDER BY id

CREATE TABLE parts (id int PRIMARY KEY, cost price, extra numeric GENERATED ALWAYS AS ((ARRAY[cost] || '{1.234}')[2]) STORED)

INSERT INTO parts VALUES (1, 1) RETURNING extra

ALTER TABLE parts ADD costs numeric[] DEFAULT ARRAY[1::price] || '{1.234}', ADD CHECK (ARRAY[cost] <@ '{1.001}')

CREATE FUNCTION report() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE NOTICE 'fired'; RETURN NEW; END $$

CREATE TRIGGER report BEFORE INSERT ON parts FOR EACH ROW WHEN (ARRAY[NEW.cost] <@ '{1}') EXECUTE FUNCTION report()

CREATE POLICY cheap ON parts USING (ARRAY[cost] <@ '{1}')

CREATE INDEX ON parts (id) WHERE ARRAY[cost] <@ '{1.001}'

INSERT INTO parts VALUES (2, 1)

SELECT costs FROM parts

# So do the polymorphic arrays of a routine.
CREATE FUNCTION extended(anyarray, numeric) RETURNS anyarray IMMUTABLE LANGUAGE sql AS 'SELECT $1 || $2'

CREATE FUNCTION thirds(anyelement) RETURNS anyarray LANGUAGE plpgsql AS 'BEGIN RETURN ARRAY[$1 / 3]; END'

CREATE FUNCTION changed(a anyarray, x numeric) RETURNS text LANGUAGE plpgsql AS 'DECLARE b a%TYPE := ARRAY[x]; BEGIN a[2] := x; a := a || x; RETURN concat(a, b); END'

CREATE FUNCTION joined(anyarray, anyarray) RETURNS text LANGUAGE sql AS 'SELECT concat($1, $2)'

CREATE FUNCTION padded(anyarray) RETURNS text LANGUAGE plpgsql AS $$ BEGIN LOOP RETURN $1 || '{1.234}'; END LOOP; END $$

CREATE FUNCTION sorted(anyarray) RETURNS anyarray LANGUAGE sql AS 'SELECT array_agg(x ORDER BY x DESC) FROM unnest($1) x'

SELECT extended(ARRAY[cost], 1.234)::text, thirds(cost)::text, changed(ARRAY[cost], 1.234), joined(ARRAY[cost], '{1.234}'), padded(ARRAY[cost]) FROM goods ORDER BY id

SELECT extended(ARRAY[cost], 11)::text FROM goods

SELECT changed(ARRAY[cost], 11) FROM goods

SELECT sorted(array_agg(cost ORDER BY n))::text FROM generate_series(1, 3) n LEFT JOIN goods ON id = n

# A parameter or a variable of the base type has no domain, but a field of NEW has.
CREATE FUNCTION of_array(a numeric[]) RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN a || '{11.234}'; END $$

CREATE FUNCTION of_value(x numeric) RETURNS text LANGUAGE sql AS $$ SELECT array_append(ARRAY[x], '1.234')::text $$

CREATE FUNCTION of_table() RETURNS text STABLE LANGUAGE sql AS $$ SELECT (array_agg(cost ORDER BY id) || '{1.234}')::text FROM goods $$

SELECT of_array(ARRAY[cost]), of_value(cost), of_table() FROM goods ORDER BY id

CREATE FUNCTION relabel() RETURNS trigger LANGUAGE plpgsql AS $$ DECLARE x numeric := NEW.cost; BEGIN NEW.label := concat('b', ARRAY[NEW.cost] || '{1.234}', ARRAY[x] || '{1.234}'); RETURN NEW; END $$

CREATE TRIGGER relabel BEFORE INSERT ON goods FOR EACH ROW EXECUTE FUNCTION relabel()

INSERT INTO goods VALUES (3, 3) RETURNING label::text

# Triggers, indexes and partition keys convert other arrays too.
CREATE DOMAIN rate AS numeric(3, 1) CHECK (VALUE > 0)

CREATE TABLE mixed (k int DEFAULT 1, rates rate[], plain numeric[], single rate, note text)

CREATE FUNCTION mix() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.note := concat(coalesce(NEW.rates, NEW.plain), NEW.rates || '{1.26}', NEW.rates = '{1.26}'); RETURN NEW; END $$

CREATE TRIGGER mix BEFORE INSERT ON mixed FOR EACH ROW EXECUTE FUNCTION mix()

INSERT INTO mixed (rates, plain) VALUES (NULL, '{1.26}'), ('{1.3}', NULL) RETURNING note

CREATE OR REPLACE FUNCTION mix() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.single := NEW.plain[1]; RETURN NEW; EXCEPTION WHEN check_violation THEN NEW.note := 'caught'; RETURN NEW; END $$

INSERT INTO mixed (rates, plain) VALUES (NULL, '{-1}'), (NULL, '{1.26}') RETURNING single::text, note

CREATE OR REPLACE FUNCTION mix() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.note := 'fired'; RETURN NEW; END $$

CREATE OR REPLACE TRIGGER mix BEFORE INSERT ON mixed FOR EACH ROW WHEN ((coalesce(NEW.rates, NEW.plain))[1] = 1.3 OR NEW.rates @> '{2.26}') EXECUTE FUNCTION mix()

INSERT INTO mixed (rates, plain) VALUES (NULL, '{1.26}'), (NULL, '{1.24}'), ('{2.3}', NULL) RETURNING note

CREATE TABLE keyed (k int DEFAULT 1, rates rate[], plain numeric[])

CREATE UNIQUE INDEX keyed_once ON keyed (k, ((coalesce(rates, plain))[1]))

INSERT INTO keyed (rates, plain) VALUES (NULL, '{1.26}'), (NULL, '{1.24}')

INSERT INTO keyed (rates, plain) VALUES (NULL, '{1.27}') ON CONFLICT (k, ((coalesce(rates, plain))[1])) DO NOTHING

CREATE TABLE parted (k int DEFAULT 1, rates rate[], plain numeric[]) PARTITION BY LIST (((CASE WHEN rates IS NULL THEN plain ELSE rates END)[1]))

CREATE TABLE rounded PARTITION OF parted FOR VALUES IN (1.3)

CREATE TABLE others PARTITION OF parted DEFAULT

INSERT INTO parted (rates, plain) VALUES (NULL, '{1.26}'), (NULL, '{1.24}') RETURNING tableoid::regclass::text

SET client_min_messages = warning

DROP SCHEMA domain_arrays CASCADE
