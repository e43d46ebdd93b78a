# Domains as the types of parameters, results and variables.

CREATE DOMAIN above_zero AS int CHECK (VALUE > 0)

CREATE DOMAIN short_name AS varchar(3) NOT NULL

CREATE DOMAIN few AS int[] CHECK (cardinality(VALUE) < 3)

CREATE TABLE stock (id int PRIMARY KEY, amount above_zero)

INSERT INTO stock VALUES (1, 5), (2, 1)

CREATE FUNCTION less(n above_zero, step above_zero DEFAULT 1) RETURNS above_zero LANGUAGE sql IMMUTABLE AS 'SELECT n - step'

SELECT less(3), less('5', 2), less(NULL), less(amount) FROM stock WHERE id = 1

SELECT less(0, 1)

SELECT less(amount) FROM stock WHERE id > 1

SELECT pg_get_function_arguments(oid), pg_get_function_result(oid), oid::regprocedure::text, prorettype::regtype::text
FROM pg_proc WHERE oid = 'less(above_zero, above_zero)'::regprocedure

SELECT data_type::text, type_udt_name::text FROM information_schema.routines WHERE routine_name = 'less'

CREATE FUNCTION named(t text, OUT name short_name, OUT size stock.amount%TYPE) LANGUAGE plpgsql AS
$$ BEGIN name := t; size := length(t); END $$

SELECT name::text, size FROM named('abc')

SELECT * FROM named('abcd')

SELECT * FROM named('')

SELECT * FROM named(NULL)

CREATE FUNCTION counted(low int) RETURNS SETOF above_zero LANGUAGE sql AS 'SELECT generate_series(low, 2)'

SELECT * FROM counted(1)

SELECT * FROM counted(0)

CREATE FUNCTION uncaught() RETURNS above_zero LANGUAGE plpgsql AS $$ BEGIN RETURN 0; EXCEPTION WHEN OTHERS THEN RETURN 1; END $$

SELECT uncaught()

DO $$ DECLARE n above_zero := 5; BEGIN LOOP n := n - 1; END LOOP; EXCEPTION WHEN check_violation THEN RAISE NOTICE '%', n; END $$

DO $$ DECLARE n stock.amount%TYPE; m n%TYPE; BEGIN SELECT -1 INTO m; END $$

DO $$ DECLARE n short_name; BEGIN END $$

DO $$ DECLARE a few := '{}'; BEGIN FOR i IN 1..5 LOOP a[i] := i; END LOOP; END $$

DO $$ DECLARE a few := '{}'; BEGIN FOR i IN 1..5 LOOP a := a || i; END LOOP; END $$

ALTER DOMAIN above_zero ADD CONSTRAINT digit CHECK (VALUE < 10)

SELECT less(10)

DROP DOMAIN short_name

DROP DOMAIN short_name CASCADE

DROP FUNCTION less(above_zero, above_zero), counted, uncaught

DROP TABLE stock

DROP DOMAIN above_zero, few

# pg_typeof names a value's domain.

CREATE DOMAIN named_int AS int

CREATE TABLE typed_values (k int PRIMARY KEY, v named_int)

INSERT INTO typed_values VALUES (1, 1)

SELECT pg_typeof(v)::text, pg_typeof(v + 1)::text, pg_typeof(v::int)::text, pg_typeof(k::named_int)::text FROM (TABLE typed_values) s

CREATE VIEW typed_view AS SELECT v, pg_typeof(v)::text AS name FROM (TABLE typed_values) s

SELECT name FROM typed_view

SELECT PG_TYPEOF(v)::text FROM typed_view

CREATE FUNCTION types_of(given named_int) RETURNS text LANGUAGE plpgsql AS $$ DECLARE own named_int; whole typed_values; BEGIN RETURN concat(pg_typeof(given), pg_typeof(own), pg_typeof(whole.v), pg_typeof(whole.k)); END $$

SELECT types_of(1)

CREATE FUNCTION stores_type() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.v := length(pg_typeof(NEW.v)::text); RETURN NEW; END $$

CREATE TRIGGER stores_type BEFORE INSERT ON typed_values FOR EACH ROW EXECUTE FUNCTION stores_type()

INSERT INTO typed_values VALUES (2, 2) RETURNING v

CREATE FUNCTION type_of_any(anyelement) RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN pg_typeof($1); END $$

CREATE FUNCTION passes_any(anyelement) RETURNS text LANGUAGE sql AS 'SELECT type_of_any($1)'

SELECT type_of_any(v), type_of_any(k), type_of_any(v::int), passes_any(v), passes_any(k) FROM (TABLE typed_values) s

SELECT pg_typeof(ARRAY[v::int])::text, pg_typeof(lag(k) OVER ())::text FROM typed_values

DROP FUNCTION passes_any, type_of_any

DROP VIEW typed_view

DROP TABLE typed_values

DROP FUNCTION types_of, stores_type

DROP DOMAIN named_int
